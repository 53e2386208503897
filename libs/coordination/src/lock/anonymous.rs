//! Keeps a crowded lock small. Behind the first few waiters, a claim is **anonymous**: the lock has
//! its id, mode and TTL, and only its client knows its identity and process. Neighbours with the
//! same mode and TTL are stored together, so each takes 16 bytes instead of about 300.
//!
//! Grants, expiry and repairs need nothing else, and treat it like any other claim. If it holds the
//! lock for more than a moment, its client **introduces** it by one more write.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;
use tokio::time::sleep;

use super::{Claim, Inner, LockState, MAX_HOLDERS, MAX_WAITERS, Mode, limits, state::MAX_BYTES};
use crate::{Register, RetryPolicy, Step};

/// A claim that finds this many waiters is anonymous.
pub const FEW_WAITERS: usize = 32;
/// The identity of an anonymous claim.
pub(super) const IDENTITY: &str = "(anonymous)";
/// The length of an [`address`].
const ADDRESS_BYTES: usize = 4;
/// The size of an anonymous holder.
const HOLDER_BYTES: usize = 172;
/// The size of a [`Run`] without its ids.
const RUN_BYTES: usize = 84;
/// The room that named claims leave for anonymous waiters.
const QUEUE_BYTES: usize = 16 * 1024;
/// A holder introduces itself after this time, and up to as much again for each holder: hundreds
/// may have been granted at once.
const INTRODUCE_AFTER: Duration = Duration::from_millis(200);

/// Returns the prefix that the ids of a session and of its claims share. The grant of an anonymous
/// claim notifies all clients with this prefix, which is rarely more than one.
#[must_use]
pub fn address(id: &str) -> &str {
    id.get(..ADDRESS_BYTES).unwrap_or(id)
}

impl Claim {
    fn anonymous(id: &str, mode: Mode, ttl_millis: u64) -> Self {
        Self {
            id: id.into(),
            client: address(id).into(),
            identity: SmolStr::new_static(IDENTITY),
            mode,
            ttl_millis,
            process: None,
        }
    }

    /// Returns whether the claim says nothing about its client.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.identity == IDENTITY && self.client == address(&self.id) && self.process.is_none()
    }
}

impl LockState {
    /// Adds identity and process to an anonymous holder, if there is room. Its heartbeat stays.
    #[must_use]
    pub fn introduce(&self, claim: &Claim) -> Step<Self, ()> {
        let mut next = self.clone();
        match next.holders.iter_mut().find(|h| h.claim.id == claim.id) {
            Some(own) if own.claim.is_anonymous() && self.has_room_to_name(claim) => {
                own.claim.clone_from(claim);
                next.notify_holder();
                Step::Write(next, ())
            }
            _ => Step::Answer(()),
        }
    }

    /// Returns a new claim in the form in which the lock stores it.
    pub(super) fn entry(&self, claim: &Claim) -> Claim {
        let can_be_notified = address(&claim.id) == address(&claim.client);
        let is_far = self.eligible().count() >= FEW_WAITERS;
        if can_be_notified && (is_far || !self.has_room_to_name(claim)) {
            Claim::anonymous(&claim.id, claim.mode, claim.ttl_millis)
        } else {
            claim.clone()
        }
    }

    /// Returns the size of all claims, including what grants will add.
    pub(super) fn bytes(&self) -> usize {
        let anonymous = self.claims().filter(|claim| claim.is_anonymous()).count();
        self.bytes_with_holders(anonymous) + self.run_bytes()
    }

    /// Returns whether the lock could still be filled with anonymous claims after this named one.
    fn has_room_to_name(&self, claim: &Claim) -> bool {
        let queue = self.run_bytes().max(QUEUE_BYTES);
        self.bytes_with_holders(MAX_HOLDERS) + queue + claim.bytes() <= MAX_BYTES
    }

    /// Returns the size of the named claims, and of up to this many anonymous holders beside them.
    fn bytes_with_holders(&self, anonymous: usize) -> usize {
        let named = self.claims().filter(|claim| !claim.is_anonymous());
        let holders = self.holders.iter().filter(|h| !h.claim.is_anonymous());
        let places = MAX_HOLDERS.saturating_sub(holders.count());
        named.map(Claim::bytes).sum::<usize>() + anonymous.min(places) * HOLDER_BYTES
    }

    fn run_bytes(&self) -> usize {
        runs(&self.waiters)
            .iter()
            .map(|run| RUN_BYTES + run.ids.len())
            .sum()
    }

    fn claims(&self) -> impl Iterator<Item = &Claim> {
        self.holders
            .iter()
            .map(|h| &h.claim)
            .chain(self.waiters.iter())
    }
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Introduces an anonymous holder, for people and for the operator.
    pub(super) async fn introduce(&self, claim: &Claim) {
        loop {
            let holders =
                (self.cache.latest.borrow().as_ref()).map_or(1, |at| at.state.holders.len());
            let spread = INTRODUCE_AFTER * u32::try_from(holders).unwrap_or(1);
            sleep(INTRODUCE_AFTER + self.session.random.up_to(spread)).await;
            let done = self.run(
                limits::longest_call(self.ttl),
                RetryPolicy::default(),
                |state, _| state.introduce(claim),
            );
            if done.await.is_ok() {
                return;
            }
            sleep(self.ttl / 3).await;
        }
    }
}

/// The stored form of the waiters. Earlier builds drop the anonymous ones, which then claim again.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    waiters: Vec<Claim>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    anonymous: Vec<Run>,
}

/// Anonymous waiters that follow each other, and differ only in their ids.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Run {
    /// The position of the first one among all waiters.
    at: usize,
    mode: Mode,
    ttl_millis: u64,
    /// The ids, separated by spaces. The API server would have to escape the quotes of a list.
    ids: String,
}

fn runs(waiters: &[Claim]) -> Vec<Run> {
    let kind = |claim: &Claim| (claim.is_anonymous(), claim.mode, claim.ttl_millis);
    let (mut runs, mut at) = (Vec::new(), 0);
    for alike in waiters.chunk_by(|a, b| kind(a) == kind(b)) {
        if let Some((true, mode, ttl_millis)) = alike.first().map(kind) {
            let ids: Vec<_> = alike.iter().map(|claim| claim.id.as_str()).collect();
            let ids = ids.join(" ");
            runs.push(Run {
                at,
                mode,
                ttl_millis,
                ids,
            });
        }
        at += alike.len();
    }
    runs
}

pub(super) fn serialize<S: Serializer>(all: &[Claim], to: S) -> Result<S::Ok, S::Error> {
    let named = all.iter().filter(|claim| !claim.is_anonymous());
    let (waiters, anonymous) = (named.cloned().collect(), runs(all));
    Stored { waiters, anonymous }.serialize(to)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<Vec<Claim>>, D::Error> {
    let Stored {
        mut waiters,
        anonymous,
    } = Stored::deserialize(from)?;
    let ids = anonymous.iter().flat_map(|run| run.ids.split(' '));
    let more = ids.count();
    limits::at_most(MAX_WAITERS, waiters.len() + more, "waiters")?;
    waiters.iter().try_for_each(limits::claim)?;
    waiters.reserve_exact(more);
    for run in anonymous {
        let at = run.at.min(waiters.len());
        let claim = |id| Claim::anonymous(id, run.mode, run.ttl_millis);
        let ids: Vec<_> = run.ids.split(' ').collect();
        // Only the length of its id can set one claim apart from the others.
        let longest = ids.iter().copied().max_by_key(|id| id.len());
        limits::claim(&claim(longest.unwrap_or_default()))?;
        waiters.splice(at..at, ids.into_iter().map(claim));
    }
    Ok(Arc::new(waiters))
}
