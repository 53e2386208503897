//! The lock as a pure state machine: its holders, its waiters and its operations.
//!
//! A claim is granted in the write that adds it, if the current holders allow it and nobody waits.
//! A release grants the lock to the next waiter in the same write. Invariants, checked by
//! `tests/it/lock_state.rs`: an exclusive holder is alone; the holders never exceed the permits;
//! claims are granted in the order of their arrival, except for waiters that are passed over; the
//! lock is free while the first waiter could hold it only after an expiry (see `repair.rs`).

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    claim::{Claim, Foreign, Heartbeat, Holder, Mode},
    limits,
    repair::Probe,
};
use crate::{Stamp, Stamped, Stamps, Step};

/// The most waiters. It bounds the size of the object.
pub const MAX_WAITERS: usize = 512;
/// The most bytes of all claims as JSON. An object's annotations have 256 KiB, and the rest is for
/// what grants and probes add.
pub const MAX_BYTES: usize = 220 * 1024;
/// The most holders of a shared lock or a semaphore.
pub const MAX_HOLDERS: usize = 512;

/// The state of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct LockState {
    /// The holders, in the order of their grants.
    #[serde(deserialize_with = "limits::holders")]
    pub holders: Vec<Holder>,
    /// The waiters, in the order of their arrival. Copies of the state share them: a hand-over
    /// makes a dozen copies, and changes two.
    #[serde(flatten, with = "super::anonymous")]
    pub waiters: Arc<Vec<Claim>>,
    /// The unanswered probes, by the id of the waiter's claim.
    #[serde(deserialize_with = "limits::probes")]
    pub probes: BTreeMap<String, Probe>,
    /// The number of the last round of probes.
    pub round: u32,
    /// The fencing token of all shared holders.
    pub shared_token: Option<u64>,
    /// The claim that last wrote the renewals of other holders.
    pub relay: Option<String>,
    /// The foreign holder. There is no other holder then.
    pub foreign: Option<Foreign>,
    /// The client that is notified of this version, usually of its grant, or [`MANY`].
    pub granted: Option<String>,
    /// How often a write granted the lock, as in a Lease's `leaseTransitions`.
    pub transitions: i32,
    /// The highest Lamport stamp of its operations.
    pub lamport: i64,
    /// The highest hybrid logical clock stamp of its operations.
    pub hlc: Stamp,
    /// The time of the last grant by the writer's clock, which is only displayed. A holder with a
    /// minimum hold time replaces it by the start of that time.
    pub acquired: Option<Timestamp>,
    /// The time of the last renewal by the writer's clock. Each renewal has a later second.
    pub renewed: Option<Timestamp>,
}

impl Stamped for LockState {
    fn stamps(&self) -> Stamps {
        Stamps {
            lamport: self.lamport,
            hlc: self.hlc,
        }
    }

    fn stamp(&mut self, Stamps { lamport, hlc }: Stamps) {
        (self.lamport, self.hlc) = (lamport, hlc);
    }
}

/// The value of [`LockState::granted`] that notifies all clients.
pub const MANY: &str = "many";

/// The result of a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claimed {
    /// The claim holds the lock.
    Granted,
    /// The claim waits behind this number of others.
    Waiting(usize),
    /// These clients hold the lock, and the claim was not to wait.
    Busy(String),
    /// The queue is full.
    Full,
    /// The semaphore is in use with this number of permits, and the claim was not to wait.
    OtherPermits(u32),
    /// The claim to be replaced does not hold the lock.
    Lost,
}

impl LockState {
    /// Returns whether this claim holds the lock.
    #[must_use]
    pub fn holds(&self, id: &str) -> bool {
        self.holder(id).is_some()
    }

    /// Returns the holder with this claim.
    #[must_use]
    pub fn holder(&self, id: &str) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.claim.id == id)
    }

    /// Returns whether this claim holds the lock or waits for it.
    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.holds(id) || self.position(id).is_some()
    }

    /// Returns how many claims wait before this one; `None` if it does not wait.
    #[must_use]
    pub fn position(&self, id: &str) -> Option<usize> {
        self.waiters.iter().position(|claim| claim.id == id)
    }

    /// Returns whether nobody holds the lock.
    #[must_use]
    pub const fn is_free(&self) -> bool {
        self.holders.is_empty() && self.foreign.is_none()
    }

    /// Returns the heartbeat and TTL of each holder.
    pub fn heartbeats(&self) -> impl Iterator<Item = (Heartbeat, Duration)> {
        let ours = self.holders.iter().map(|h| {
            (
                Heartbeat::Claim(h.claim.id.to_string(), h.renewals),
                h.ttl(),
            )
        });
        ours.chain(
            self.foreign
                .iter()
                .map(|foreign| (Heartbeat::Foreign(foreign.clone()), foreign.ttl)),
        )
    }

    /// Returns the holders' names, for messages.
    #[must_use]
    pub fn held_by(&self) -> String {
        if let Some(foreign) = &self.foreign {
            return foreign.identity.clone();
        }
        let mut names: Vec<_> = self
            .holders
            .iter()
            .take(3)
            .map(|holder| holder.claim.identity.as_str())
            .collect();
        let more = format!("{} more", self.holders.len().saturating_sub(3));
        if self.holders.len() > 3 {
            names.push(&more);
        }
        names.join(", ")
    }

    /// Claims the lock. Unless the claim `waits`, it is granted at once or not at all.
    #[must_use]
    pub fn acquire(&self, claim: &Claim, waits: bool, now: Timestamp) -> Step<Self, Claimed> {
        if self.holds(&claim.id) {
            return Step::Answer(Claimed::Granted);
        }
        if let Some(before) = self.position(&claim.id) {
            return Step::Answer(Claimed::Waiting(before));
        }
        if !waits && !self.is_available(claim.mode) {
            let others = self.other_permits(claim.mode);
            let busy = || Claimed::Busy(self.held_by());
            return Step::Answer(others.map_or_else(busy, Claimed::OtherPermits));
        }
        self.clone().enqueue(self, claim, now)
    }

    /// Renews a holder unless it has this many renewals already. Returns whether it still holds the
    /// lock.
    #[must_use]
    pub fn renew(&self, id: &str, renewals: u64, now: Timestamp) -> Step<Self, bool> {
        let mut next = self.clone();
        let Some(holder) = next.holders.iter_mut().find(|holder| holder.claim.id == id) else {
            return Step::Answer(false);
        };
        if !holder.renew(renewals) {
            return Step::Answer(true);
        }
        next.stamp_renewal(now);
        // Any waiter may be the first live one, and counts the TTL from this event.
        if !next.waiters.is_empty() {
            next.notify_all();
        }
        Step::Write(next, true)
    }

    /// Removes a claim, whether it holds or waits, and grants the lock to the next waiter. Returns
    /// whether there was such a claim. A minimum hold time keeps the lock taken.
    #[must_use]
    pub fn release(&self, id: &str, now: Timestamp) -> Step<Self, bool> {
        self.release_after(id, Duration::ZERO, now)
    }

    /// Releases a claim that has served `held_for` of its minimum hold time.
    pub(super) fn release_after(
        &self,
        id: &str,
        held_for: Duration,
        now: Timestamp,
    ) -> Step<Self, bool> {
        if !self.has(id) {
            return Step::Answer(false);
        }
        let mut next = self.clone();
        next.remove(id, held_for);
        next.hand_over(self, now);
        Step::Write(next, true)
    }

    /// Replaces a held claim by a new one at the end of the queue, in a single write.
    #[must_use]
    pub fn pass_on(&self, id: &str, claim: &Claim, now: Timestamp) -> Step<Self, Claimed> {
        if self.has(&claim.id) {
            return self.acquire(claim, true, now);
        }
        if !self.holds(id) {
            return Step::Answer(Claimed::Lost);
        }
        let mut next = self.clone();
        next.remove(id, Duration::ZERO);
        next.enqueue(self, claim, now)
    }

    /// Gives shared holders their token, in a state that replaces the version with the token
    /// `base`. No earlier holder has seen a version above `base`, and every later one will see a
    /// version above this one. A missing Lease has no version, so the next write does it then.
    pub(super) fn issue_shared_token(&mut self, base: u64) {
        let first = self.holders.first();
        if base > 0 && first.is_some_and(|first| first.claim.mode == Mode::Shared) {
            self.shared_token.get_or_insert(base.saturating_add(1));
        }
    }

    /// Removes a claim, whether it holds or waits. What `held_for` leaves of its minimum hold time
    /// takes its place.
    pub(super) fn remove(&mut self, id: &str, held_for: Duration) {
        if let Some(remainder) = self.holder(id).and_then(|h| self.remainder(h, held_for)) {
            self.foreign = Some(remainder);
        }
        self.holders.retain(|holder| holder.claim.id != id);
        Arc::make_mut(&mut self.waiters).retain(|claim| claim.id != id);
        self.probes.remove(id);
        self.relay.take_if(|relay| relay == id);
        if self.holders.is_empty() {
            self.shared_token = None;
        }
    }

    fn enqueue(mut self, before: &Self, claim: &Claim, now: Timestamp) -> Step<Self, Claimed> {
        let entry = self.entry(claim);
        if self.is_full_for(&entry) {
            return Step::Answer(Claimed::Full);
        }
        Arc::make_mut(&mut self.waiters).push(entry);
        self.hand_over(before, now);
        if let Some(own) = self.holders.last_mut().filter(|h| h.claim.id == claim.id) {
            own.provisional = false;
            // The writer sees its grant in the reply, so this notifies the next holder to release.
            if !self.notifies_all() {
                self.granted = self.next_to_release();
            }
        }
        let claimed = self
            .position(&claim.id)
            .map_or(Claimed::Granted, Claimed::Waiting);
        Step::Write(self, claimed)
    }

    /// Grants the lock to the first waiters, unless it was vacant `before`: they may be dead then.
    fn hand_over(&mut self, before: &Self, now: Timestamp) {
        let holders = self.holders.len();
        if !before.is_vacant() {
            self.promote(now);
        }
        if self.holders.len() == holders {
            self.notify_holder();
        }
    }

    /// Returns whether there are waiters, and no client of this crate will hand the lock to them.
    pub(super) fn concerns_all(&self) -> bool {
        self.is_vacant() || (self.foreign.is_some() && !self.waiters.is_empty())
    }

    pub(super) fn notifies_all(&self) -> bool {
        self.granted.as_deref() == Some(MANY)
    }

    pub(super) fn notify_all(&mut self) {
        self.granted = Some(MANY.to_owned());
    }

    /// Spares the waiters the event of this write, unless it concerns them.
    pub(super) fn notify_holder(&mut self) {
        if self.concerns_all() {
            self.notify_all();
        } else if let Some(next) = self.next_to_release().filter(|_| !self.waiters.is_empty()) {
            self.granted = Some(next);
        }
    }

    /// Returns the client of the holder that probably releases next.
    fn next_to_release(&self) -> Option<String> {
        let next = self.brief_holders().next().or(self.holders.last())?;
        Some(next.claim.client.to_string())
    }

    /// Returns the lowest slots that no holder has, as many as this mode needs.
    fn free_slots(&self, mode: Mode) -> Vec<u32> {
        let take = match mode {
            Mode::Exclusive => 0,
            Mode::Shared => 1,
            Mode::Permits { take, .. } => take,
        };
        let used: HashSet<_> = self.holders.iter().flat_map(|h| &h.slots).collect();
        let free = (0..limits::MOST_PERMITS).filter(|slot| !used.contains(slot));
        free.take(take as usize).collect()
    }

    /// Grants the lock to the first waiters, as far as the current holders allow.
    pub(crate) fn promote(&mut self, now: Timestamp) {
        let mut granted = Vec::new();
        while let Some(first) = (self.waiters.iter()).position(|c| !self.is_passed_over(&c.id))
            && self.fits(self.waiters[first].mode)
        {
            let claim = Arc::make_mut(&mut self.waiters).remove(first);
            self.probes.remove(claim.id.as_str());
            granted.push(claim.client.clone());
            self.holders.push(Holder {
                slots: self.free_slots(claim.mode),
                claim,
                renewals: 0,
                provisional: true,
            });
        }
        let Some(first) = granted.first() else { return };
        self.granted = Some(if granted.len() == 1 {
            first.to_string()
        } else {
            MANY.to_owned()
        });
        self.transitions = self.transitions.saturating_add(1);
        // The number of transitions shows a grant to all, so a time that ran ahead may fall back.
        (self.acquired, self.renewed) = (Some(now), Some(now));
    }

    /// Clients that do not read the annotation recognise a renewal by this time, so it must change.
    /// client-go compares whole seconds.
    fn stamp_renewal(&mut self, now: Timestamp) {
        let next = self
            .renewed
            .and_then(|last| Timestamp::from_second(last.as_second() + 1).ok());
        self.renewed = Some(next.map_or(now, |next| next.max(now)));
    }

    /// Returns whether a new claim with this mode would be granted at once.
    pub(super) fn is_available(&self, mode: Mode) -> bool {
        self.eligible().next().is_none() && self.fits(mode)
    }

    /// Returns whether there is no room for this claim. Waiters that are passed over never keep it
    /// from a free lock.
    pub(super) fn is_full(&self, claim: &Claim) -> bool {
        self.is_full_for(&self.entry(claim))
    }

    fn is_full_for(&self, claim: &Claim) -> bool {
        let too_large = || self.bytes() + claim.bytes() > MAX_BYTES;
        if self.is_available(claim.mode) {
            !self.is_free() && too_large()
        } else {
            self.waiters.len() >= MAX_WAITERS || too_large()
        }
    }

    /// Returns whether the current holders allow another one with this mode.
    pub(super) fn fits(&self, mode: Mode) -> bool {
        let held = self.holders.iter().map(|holder| holder.claim.mode);
        if self.foreign.is_some() || self.holders.len() >= MAX_HOLDERS {
            return false;
        }
        match mode {
            Mode::Exclusive => self.holders.is_empty(),
            Mode::Shared => held.into_iter().all(|held| held == Mode::Shared),
            Mode::Permits { take, of } => held
                .into_iter()
                .try_fold(take, |sum, held| match held {
                    Mode::Permits { take, of: same } if same == of => sum.checked_add(take),
                    _ => None,
                })
                .is_some_and(|sum| sum <= of),
        }
    }

    /// Returns the number of permits that current clients of the semaphore use, if it differs.
    pub(super) fn other_permits(&self, mode: Mode) -> Option<u32> {
        let Mode::Permits { of, .. } = mode else {
            return None;
        };
        let used = self
            .holders
            .iter()
            .map(|holder| &holder.claim)
            .chain(self.eligible());
        used.into_iter().find_map(|claim| match claim.mode {
            Mode::Permits { of: others, .. } if others != of => Some(others),
            _ => None,
        })
    }
}
