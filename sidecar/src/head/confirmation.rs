//! The time limit of a canary step. A pod that hears no confirmation in time leaves the candidate,
//! as a router undoes a change that nobody confirms.
//!
//! Guarantees that a wrong clock of the node delays neither the return nor the next try for longer
//! than one limit.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use quorate_crds::CONFIRMATION_SECONDS;
use tokio::time::Instant;

/// What a pod knows of the operator's confirmations.
#[derive(Default)]
pub struct Confirmation {
    /// The last one, and when it ends.
    last: Option<(Timestamp, Instant)>,
    /// When a failed return is tried again.
    retry_at: Option<Instant>,
    has_read_a_head: bool,
}

impl Confirmation {
    /// Takes in what a head says. A confirmation counts from when it is first seen, unless it is
    /// older than this process, which may have left the candidate before its restart.
    pub fn observe(&mut self, confirmed_at: Option<Timestamp>) {
        let is_first = !std::mem::replace(&mut self.has_read_a_head, true);
        if confirmed_at == self.last.map(|(at, _)| at) {
            return;
        }
        self.last = confirmed_at.map(|at| {
            let age = Timestamp::now().as_second() - at.as_second();
            let spent = if is_first {
                age.clamp(0, CONFIRMATION_SECONDS)
            } else {
                0
            };
            let left = Duration::from_secs((CONFIRMATION_SECONDS - spent).cast_unsigned());
            (at, Instant::now() + left)
        });
    }

    /// When the pod must leave the candidate; `None` if the step has no limit.
    pub fn end(&self) -> Option<Instant> {
        self.last
            .map(|(_, end)| self.retry_at.map_or(end, |at| at.max(end)))
    }

    /// The same by the clock of the node, which a restart of the sidecar does not reset.
    pub fn end_on_node(&self) -> Option<Timestamp> {
        let left = self.end()?.saturating_duration_since(Instant::now());
        Timestamp::now().checked_add(left).ok()
    }

    /// Goes on with a confirmation whose end an earlier sidecar has saved.
    pub fn resume(&mut self, confirmed_at: Timestamp, end_on_node: Timestamp) {
        let limit = SignedDuration::from_secs(CONFIRMATION_SECONDS);
        let left = end_on_node.duration_since(Timestamp::now());
        let left = left.clamp(SignedDuration::ZERO, limit).unsigned_abs();
        self.last = Some((confirmed_at, Instant::now() + left));
    }

    /// Has a return that failed tried again after this time.
    pub fn put_off(&mut self, delay: Duration) {
        self.retry_at = Some(Instant::now() + delay);
    }

    /// Whether the limit has passed.
    pub fn has_lapsed(&self) -> bool {
        self.last.is_some_and(|(_, end)| end <= Instant::now())
    }
}
