//! The parts of a lock's state: claims, holders and their heartbeats.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::expiry::provisional_ttl;
use crate::{Process, Random};

/// The random bits at the end of a renewal's number, unless the claim is exclusive.
const NONCE_BITS: u32 = 32;

/// How much of the lock a claim takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Mode {
    /// The whole lock.
    Exclusive,
    /// The lock, shared with other [`Mode::Shared`] claims.
    Shared,
    /// Some permits of a semaphore.
    Permits {
        /// The permits claimed.
        take: u32,
        /// All permits of the semaphore. Claims with different numbers never hold it together.
        of: u32,
    },
}

impl Mode {
    /// Returns the number of the renewal after `last`. A relay copies any number that it finds in a
    /// mailbox. So only a number that nobody could guess proves that the lock did not show it
    /// earlier. An exclusive holder has no relay.
    pub(super) fn next_renewal(self, last: u64, random: &Random) -> u64 {
        match self {
            Self::Exclusive => last.saturating_add(1),
            Self::Shared | Self::Permits { .. } => {
                let count = (last >> NONCE_BITS) + 1;
                (count << NONCE_BITS) | (random.bits() >> (u64::BITS - NONCE_BITS))
            }
        }
    }
}

/// A client's request for the lock. A state may have hundreds and is copied for each operation,
/// so an anonymous claim has nothing on the heap.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// A unique id that is never reused.
    pub id: SmolStr,
    /// The id of the [`crate::Session`].
    pub client: SmolStr,
    /// The client's name, shown to users.
    pub identity: SmolStr,
    /// How much of the lock is claimed.
    pub mode: Mode,
    /// The TTL in milliseconds.
    pub ttl_millis: u64,
    /// The client's process. When it ends, the claim may be removed.
    // Earlier builds fail on this form under the key `process`, and ignore other keys.
    #[serde(rename = "runsIn", alias = "process")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<Box<Process>>,
}

impl Claim {
    /// Returns the TTL.
    #[must_use]
    pub const fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_millis)
    }

    /// Returns the claim's size, including what a holder adds.
    pub(super) fn bytes(&self) -> usize {
        serde_json::to_string(self).map_or(0, |text| text.len()) + 40
    }
}

/// A claim that holds the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Holder {
    /// The claim.
    #[serde(flatten)]
    pub claim: Claim,
    /// The number of the last renewal. If it does not rise for the claim's TTL, others may take the
    /// lock.
    pub renewals: u64,
    /// Whether the claim was granted while it waited, and has not been renewed since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// The numbers of its permits, from 0. A shared holder has one too, for its mailbox.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<u32>,
}

impl Holder {
    /// Records the renewal with this number. Returns whether it is new.
    pub(super) const fn renew(&mut self, number: u64) -> bool {
        let is_new = number > self.renewals;
        if is_new {
            (self.renewals, self.provisional) = (number, false);
        }
        is_new
    }

    /// Returns how often the claim was renewed, for people.
    #[must_use]
    pub const fn renewal_count(&self) -> u64 {
        match self.renewals >> NONCE_BITS {
            0 => self.renewals,
            count => count,
        }
    }

    /// Returns the TTL of its current heartbeat.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        if self.provisional {
            provisional_ttl(self.claim.ttl())
        } else {
            self.claim.ttl()
        }
    }
}

/// A holder that does not use this crate: client-go's leader election, or a person.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Foreign {
    /// The holder's identity.
    pub identity: String,
    /// The holder's TTL.
    pub ttl: Duration,
    /// The time of its last renewal by its own clock. Only a change is meaningful.
    pub renewed: Option<Timestamp>,
}

/// A client's heartbeat, which changes with every sign of life.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Heartbeat {
    /// The claim's id and the number of its last renewal.
    Claim(String, u64),
    /// A foreign holder's state.
    Foreign(Foreign),
    /// The id of a waiting claim, and the round of the probe that it has not answered.
    Probed(String, u32),
}
