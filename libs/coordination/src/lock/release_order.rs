//! The order in which brief holders of a semaphore or a shared lock release it. Dozens that release
//! at once would conflict with each other, and the unlucky ones would starve.
//!
//! They release in the order of their grants. A claim notifies the first of them, so in a steady
//! crowd claims and releases take turns without conflicts. A holder that hears nothing reads the
//! lock when its turn should have come, and skips the others if they are not moving.
//!
//! The order only saves conflicts: each release is still a compare-and-swap.

use std::{ops::Range, sync::atomic::Ordering, time::Duration};

use tokio::time::{Instant, sleep_until, timeout_at};

use super::{FEW_WAITERS, Holder, Inner, LockState};
use crate::{OperationError, Register, RetryPolicy, Step};

/// The writes of a release between two waits. The first may be based on an outdated cache.
const ATTEMPTS: u32 = 2;
/// Even a healthy API server is sometimes this late.
const GRACE: Duration = Duration::from_millis(20);
/// Failed tries double the waits up to this factor.
const MAX_SLOWNESS: u32 = 4;
/// The longest wait of a release. The plugin and the local API wait a little longer for it.
const LONGEST_WAIT: Duration = Duration::from_secs(4);
/// A turn shows a crowd for this long.
const CROWD_LASTS: Duration = Duration::from_secs(10);

impl LockState {
    /// Returns the holders in the order of their turns. One that has renewed is not about to
    /// release, so nobody waits for it.
    pub(super) fn brief_holders(&self) -> impl Iterator<Item = &Holder> {
        self.holders.iter().filter(|holder| holder.renewals == 0)
    }

    /// Returns how many holders release before this one.
    fn releases_before(&self, id: &str) -> u32 {
        let before = self.brief_holders().position(|one| one.claim.id == id);
        before.map_or(0, |count| u32::try_from(count).unwrap_or(u32::MAX))
    }
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Releases a claim that has held the lock `since` then, and is valid for this much longer.
    /// Returns whether the claim was there.
    pub(super) async fn release_in_turn(
        &self,
        claim: &str,
        since: Instant,
        valid_for: Duration,
    ) -> Result<bool, OperationError> {
        let until = Instant::now() + LONGEST_WAIT.min(valid_for / 2);
        let is_brief = |state: &LockState| state.brief_holders().any(|one| one.claim.id == claim);
        // Conflicts of the claim show a crowd too, and so does a long queue.
        let mut waits = self.had_turn_within(CROWD_LASTS)
            || self.contended.load(Ordering::Relaxed)
            || self.latest_is(|at| at.state.waiters.len() >= FEW_WAITERS);
        let (mut since, mut slowness, mut was_seen) = (since, 1, false);
        while Instant::now() < until
            && self.has_other_holders(claim)
            && self.latest_is(|at| is_brief(&at.state))
        {
            let mut has_turn = false;
            if waits {
                has_turn = self.wait_for_turn(claim, slowness, since..until).await;
                slowness = MAX_SLOWNESS.min(slowness * 2);
            }
            if let Some(was_there) = self.try_release(claim).await? {
                *self.last_turn.lock() = has_turn.then(Instant::now);
                return Ok(was_there || was_seen);
            }
            // Leaves room for claims: each one that lands is a rival less.
            if self.releases_before(claim) == 0 {
                sleep_until(until.min(Instant::now() + GRACE * slowness)).await;
            }
            // The claim has outlasted its holder's work, even if it is revoked from now on.
            (waits, since, was_seen) = (true, Instant::now(), true);
        }
        Ok(self.release(claim, self.ttl).await? || was_seen)
    }

    /// Returns whether this handle has just released in its turn. The next holder then waits for
    /// the event of its claim.
    pub(super) fn has_just_had_turn(&self) -> bool {
        self.had_turn_within(GRACE)
    }

    fn had_turn_within(&self, time: Duration) -> bool {
        self.last_turn.lock().is_some_and(|at| at.elapsed() < time)
    }

    /// Returns how many holders release before this one, as far as this process knows.
    fn releases_before(&self, claim: &str) -> u32 {
        let latest = self.cache.latest.borrow();
        (latest.as_ref()).map_or(0, |at| at.state.releases_before(claim))
    }

    /// Releases a claim, and returns whether it was there. Returns `None` after a few conflicts.
    async fn try_release(&self, claim: &str) -> Result<Option<bool>, OperationError> {
        // If the reply to the write was lost, a later read shows only that the claim is gone.
        let (mut attempts, mut was_there) = (0, false);
        let done = self.run(self.ttl, RetryPolicy::urgent(), |state, now| {
            attempts += 1;
            match state.release(claim, now) {
                Step::Write(..) if attempts > ATTEMPTS => Step::Answer(None),
                Step::Write(next, _) => {
                    was_there = true;
                    Step::Write(next, Some(true))
                }
                Step::Answer(_) => Step::Answer(Some(was_there)),
            }
        });
        Ok(done.await?.outcome)
    }

    /// Waits while the holders before this one release at the pace of the API server. Returns
    /// whether all of them have.
    async fn wait_for_turn(&self, claim: &str, slowness: u32, time: Range<Instant>) -> bool {
        let (mut since, until) = (time.start, time.end);
        let write = *self.usual_write.lock();
        // A release and a claim.
        let turn = write.min(self.congestion.fastest_write() * 4) * 2;
        let mut updates = self.subscribe();
        let mut before = self.releases_before(claim);
        while before > 0 {
            let wait = (GRACE + turn.saturating_mul(before)).saturating_mul(slowness);
            let due = since + wait.min(until.saturating_duration_since(since));
            if due <= Instant::now() {
                return false;
            }
            let notified = updates.wait_for(|at| {
                (at.as_ref()).is_some_and(|at| at.state.releases_before(claim) == 0)
            });
            if timeout_at(due, notified).await.is_ok() {
                return true;
            }
            // The release will meet the same error and report it.
            let Ok(at) = self.read(until.saturating_duration_since(due)).await else {
                return false;
            };
            let left = at.state.releases_before(claim);
            if left > before - before.div_ceil(4) {
                return false;
            }
            (before, since) = (left, Instant::now());
        }
        true
    }
}
