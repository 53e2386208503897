//! A queue item as a pure state machine: send, claim, extend, acknowledge, release, expire,
//! redrive.
//!
//! Each claim is a numbered attempt, and its number is part of the receipt. So no receipt is issued
//! twice, and an outdated receipt is recognised and rejected. An operation whose reply was lost is
//! recognised by its receipt, or by the random id of the send.

use std::fmt;

use quorate_crds::{QueueDelay, QueueItemSpec, QueueItemState, QueueItemStatus};

use super::attempts::{self, Failure};
use crate::{Stamped, Stamps, Step};

/// The most characters of a message.
const LONGEST_MESSAGE: usize = 1024;

/// How many times a message can be given back without spending an attempt. Without a limit, one
/// that ends each of its consumers would stay first in its queue forever.
pub(super) const FREE_GIVE_BACKS: i64 = 3;

/// The state of a queue item. The default is an item that does not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Item {
    /// The uid of the queue that owns it.
    pub queue_uid: String,
    /// The message as it was sent.
    pub spec: QueueItemSpec,
    /// Its delivery state.
    pub status: QueueItemStatus,
}

/// A consumer's heartbeat, which changes with every extension.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Heartbeat {
    /// The claim's receipt.
    pub receipt: String,
    /// The number of extensions.
    pub extensions: i64,
}

/// The result of sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    /// The item exists.
    Sent,
    /// Another item has the name.
    Duplicate,
    /// A dead letter has the name.
    Dead,
    /// An item of a deleted queue has the name.
    Leftover,
}

/// A consumer's claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The random part of the receipt.
    pub id: String,
    /// The consumer's name, shown to users.
    pub by: String,
    /// The random id of the consumer.
    pub consumer: String,
    /// Whether the consumers before this one have missed their turns.
    pub out_of_turn: bool,
    /// How long the item is hidden from other consumers.
    pub visibility_seconds: i64,
    /// The queue's limit of attempts, if it has one.
    pub max_attempts: Option<u32>,
    /// The heartbeat of another consumer's claim that has expired, if the item is claimed.
    pub expired: Option<Heartbeat>,
}

/// The result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claimed {
    /// The consumer has the item.
    Acquired,
    /// The item had no attempts left and was dead-lettered.
    DeadLettered,
    /// Another consumer was first.
    Taken,
}

/// Why a receipt is outdated: the item's current state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StaleReason {
    /// The item does not exist.
    Gone,
    /// The item is ready for redelivery.
    Ready,
    /// The item was redelivered.
    Claimed {
        /// The consumer that has it.
        by: String,
        /// The delivery count, from 1.
        attempt: i64,
    },
    /// The item was acknowledged.
    Acknowledged {
        /// The consumer that acknowledged it.
        by: String,
    },
    /// The item was dead-lettered.
    Dead,
}

impl fmt::Display for StaleReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gone => {
                f.write_str("it does not exist: it was acknowledged long ago or purged, or its queue was deleted")
            }
            Self::Ready => f.write_str("it expired or was released, and is ready for redelivery"),
            Self::Claimed { by, attempt } => {
                write!(f, "it expired or was released, and {by} has it now (attempt {attempt})")
            }
            Self::Acknowledged { by } => write!(f, "{by} has acknowledged it"),
            Self::Dead => {
                f.write_str("it expired or was released after its last attempt, and is a dead letter now")
            }
        }
    }
}

impl Item {
    /// Returns whether the item exists.
    #[must_use]
    pub const fn exists(&self) -> bool {
        self.spec.sequence > 0
    }

    /// Returns the item's state.
    #[must_use]
    pub const fn state(&self) -> QueueItemState {
        self.status.state
    }

    /// Returns whether the item is ready for delivery.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        matches!(self.status.state, QueueItemState::Ready)
    }

    /// Returns whether the item is ready or claimed, and so counts towards the queue's length.
    #[must_use]
    pub const fn is_live(&self) -> bool {
        matches!(
            self.status.state,
            QueueItemState::Ready | QueueItemState::Claimed
        )
    }

    /// Returns the delay before the next delivery of a ready item. It may have ended.
    #[must_use]
    pub const fn delay(&self) -> Option<&QueueDelay> {
        match (self.status.state, self.status.attempts) {
            (QueueItemState::Ready, 0) => self.spec.delay.as_ref(),
            (QueueItemState::Ready, _) => self.status.delay.as_ref(),
            _ => None,
        }
    }

    /// Returns the sequence number and the attempts, which tell one delay from the next.
    pub(super) const fn progress(&self) -> (i64, i64) {
        (self.spec.sequence, self.status.attempts)
    }

    /// Returns the deliveries that count as attempts.
    pub(super) const fn counted_attempts(&self) -> i64 {
        attempts::counted(&self.status)
    }

    /// Returns the heartbeat of the current claim.
    #[must_use]
    pub fn heartbeat(&self) -> Option<Heartbeat> {
        let receipt = self
            .status
            .receipt
            .clone()
            .filter(|_| self.state() == QueueItemState::Claimed)?;
        Some(Heartbeat {
            receipt,
            extensions: self.status.extensions,
        })
    }

    /// Sends `new` under a name that should be free.
    #[must_use]
    pub fn send(&self, new: &Self) -> Step<Self, SendOutcome> {
        if !self.exists() {
            return Step::Write(new.clone(), SendOutcome::Sent);
        }
        Step::Answer(if self.spec.operation == new.spec.operation {
            SendOutcome::Sent
        } else if self.queue_uid != new.queue_uid {
            SendOutcome::Leftover
        } else if self.state() == QueueItemState::Dead {
            SendOutcome::Dead
        } else {
            SendOutcome::Duplicate
        })
    }

    /// Claims the item if it is ready, or if its claim has expired. The caller waits for a delay.
    #[must_use]
    pub fn claim(&self, claim: &Claim) -> Step<Self, Claimed> {
        if self.status.receipt == Some(receipt(self.status.attempts, &claim.id)) {
            return Step::Answer(Claimed::Acquired);
        }
        let free = match self.state() {
            QueueItemState::Ready => self.exists(),
            QueueItemState::Claimed => claim.expired.is_some() && self.heartbeat() == claim.expired,
            QueueItemState::Acknowledged | QueueItemState::Dead => false,
        };
        if !free {
            return Step::Answer(Claimed::Taken);
        }
        if self.is_exhausted(claim.max_attempts) {
            return Step::Write(self.dead_letter(None), Claimed::DeadLettered);
        }
        let attempts = self.status.attempts + 1;
        let status = QueueItemStatus {
            state: QueueItemState::Claimed,
            attempts,
            attempts_before_redrive: self.status.attempts_before_redrive,
            given_back: self.status.given_back,
            retries: self.status.retries,
            receipt: Some(receipt(attempts, &claim.id)),
            claimed_by: Some(claim.by.clone()),
            consumer: Some(claim.consumer.clone()),
            out_of_turn: claim.out_of_turn,
            visibility_seconds: Some(claim.visibility_seconds),
            ..QueueItemStatus::default()
        };
        Step::Write(
            Self {
                status,
                ..self.clone()
            },
            Claimed::Acquired,
        )
    }

    /// Extends the visibility timeout of the claim with this receipt. `extension` is the number of
    /// this extension.
    #[must_use]
    pub fn extend(
        &self,
        receipt: &str,
        extension: i64,
        seconds: i64,
    ) -> Step<Self, Result<(), StaleReason>> {
        if let Err(now) = self.held_by(receipt) {
            return Step::Answer(Err(now));
        }
        if self.status.extensions >= extension && self.status.visibility_seconds == Some(seconds) {
            return Step::Answer(Ok(()));
        }
        let mut next = self.clone();
        next.status.extensions += 1;
        next.status.visibility_seconds = Some(seconds);
        Step::Write(next, Ok(()))
    }

    /// Acknowledges the item.
    #[must_use]
    pub fn acknowledge(&self, receipt: &str) -> Step<Self, Result<(), StaleReason>> {
        if self.state() == QueueItemState::Acknowledged
            && self.status.receipt.as_deref() == Some(receipt)
        {
            return Step::Answer(Ok(()));
        }
        if let Err(now) = self.held_by(receipt) {
            return Step::Answer(Err(now));
        }
        let mut next = self.clone();
        next.status.state = QueueItemState::Acknowledged;
        next.status.visibility_seconds = None;
        Step::Write(next, Ok(()))
    }

    /// Releases the item: it is ready again, or dead if it has no attempts left.
    #[must_use]
    pub fn release(
        &self,
        receipt: &str,
        max_attempts: Option<u32>,
        failure: Failure,
        why: Option<&str>,
    ) -> Step<Self, Result<(), StaleReason>> {
        match self.held_by(receipt) {
            Ok(()) => Step::Write(self.failed(max_attempts, failure, why), Ok(())),
            Err(now) => Step::Answer(Err(now)),
        }
    }

    /// Makes the item ready again, and does not count its delivery as an attempt.
    #[must_use]
    pub fn give_back(&self, receipt: &str) -> Step<Self, Result<(), StaleReason>> {
        if let Err(now) = self.held_by(receipt) {
            return Step::Answer(Err(now));
        }
        let mut next = self.unclaimed(QueueItemState::Ready, None);
        next.status.attempts_before_redrive += 1;
        Step::Write(next, Ok(()))
    }

    /// Like [`Item::give_back`], for a consumer that has begun the work. Answers `None` if the
    /// message was given back too often, so that the consumer must release it.
    pub(super) fn give_back_begun(
        &self,
        receipt: &str,
    ) -> Step<Self, Option<Result<(), StaleReason>>> {
        let before = self.status.given_back.unwrap_or_default();
        match self.give_back(receipt) {
            Step::Answer(outcome) => Step::Answer(Some(outcome)),
            Step::Write(..) if before >= FREE_GIVE_BACKS => Step::Answer(None),
            Step::Write(mut next, outcome) => {
                next.status.given_back = Some(before + 1);
                Step::Write(next, Some(outcome))
            }
        }
    }

    /// Releases the item of an expired claim. Returns whether the claim was still the same.
    #[must_use]
    pub fn expire(&self, heartbeat: &Heartbeat, max_attempts: Option<u32>) -> Step<Self, bool> {
        if self.heartbeat().as_ref() != Some(heartbeat) {
            return Step::Answer(false);
        }
        let by = self.status.claimed_by.as_deref().unwrap_or_default();
        let why = format!("{by} did not acknowledge it within the visibility timeout");
        Step::Write(self.failed(max_attempts, Failure::CutOff, Some(&why)), true)
    }

    /// Makes a dead item ready again, with all its attempts. Returns whether it was dead.
    #[must_use]
    pub fn redrive(&self) -> Step<Self, bool> {
        if self.state() != QueueItemState::Dead {
            return Step::Answer(false);
        }
        let attempts = self.status.attempts;
        let status = QueueItemStatus {
            attempts,
            attempts_before_redrive: attempts,
            ..QueueItemStatus::default()
        };
        Step::Write(
            Self {
                status,
                ..self.clone()
            },
            true,
        )
    }

    /// Returns whether the item may not be claimed again.
    #[must_use]
    pub fn is_exhausted(&self, max_attempts: Option<u32>) -> bool {
        attempts::are_exhausted(&self.status, max_attempts, Failure::CutOff)
    }

    fn held_by(&self, receipt: &str) -> Result<(), StaleReason> {
        let by = || self.status.claimed_by.clone().unwrap_or_default();
        Err(match self.state() {
            _ if !self.exists() => StaleReason::Gone,
            QueueItemState::Claimed if self.status.receipt.as_deref() == Some(receipt) => {
                return Ok(());
            }
            QueueItemState::Claimed => StaleReason::Claimed {
                by: by(),
                attempt: self.status.attempts,
            },
            QueueItemState::Ready => StaleReason::Ready,
            QueueItemState::Acknowledged => StaleReason::Acknowledged { by: by() },
            QueueItemState::Dead => StaleReason::Dead,
        })
    }

    /// Returns the item after a failed delivery: ready, or dead if it has no attempts left.
    fn failed(&self, max_attempts: Option<u32>, failure: Failure, why: Option<&str>) -> Self {
        if attempts::are_exhausted(&self.status, max_attempts, failure) {
            return self.dead_letter(why);
        }
        let mut ready = self.unclaimed(QueueItemState::Ready, why);
        ready.status.retries = failure.added_to(self.status.retries);
        ready
    }

    fn dead_letter(&self, why: Option<&str>) -> Self {
        let times = self.counted_attempts();
        let why = why.map_or_default(|why| format!(": {why}"));
        let message = format!("delivered {times} times, which is the limit{why}");
        self.unclaimed(QueueItemState::Dead, Some(&message))
    }

    /// Returns the item without its claim.
    fn unclaimed(&self, state: QueueItemState, message: Option<&str>) -> Self {
        let status = QueueItemStatus {
            state,
            attempts: self.status.attempts,
            attempts_before_redrive: self.status.attempts_before_redrive,
            given_back: self.status.given_back,
            retries: self.status.retries,
            message: message.map(|message| message.chars().take(LONGEST_MESSAGE).collect()),
            ..QueueItemStatus::default()
        };
        Self {
            status,
            ..self.clone()
        }
    }
}

impl Stamped for Item {
    fn stamps(&self) -> Stamps {
        let hlc = self.spec.hlc.as_str().max(&self.status.hlc);
        Stamps {
            lamport: self.spec.lamport.max(self.status.lamport),
            hlc: hlc.parse().unwrap_or_default(),
        }
    }

    fn stamp(&mut self, Stamps { lamport, hlc }: Stamps) {
        (self.status.lamport, self.status.hlc) = (lamport, hlc.to_string());
    }
}

/// Returns the receipt of an attempt.
fn receipt(attempt: i64, id: &str) -> String {
    format!("{attempt}-{id}")
}
