//! What a waiting client does about dead ones, as pure operations. [`super::Observer`] says when.
//!
//! Waiters write no heartbeats, so nobody knows which of them are alive. An expiry therefore grants
//! the lock to no other client. It leaves the lock **vacant** and notifies all waiters. They take
//! it in the order of the queue, a moment apart. The first one that acts is alive, and **passes
//! over** those before it.
//!
//! A waiter that is passed over gets a [`Probe`]. It keeps its place, and is served again once it
//! has answered. Without an answer for its TTL, it is removed.
//!
//! Only the expiry of a holder matters for safety. The rest decides who is next.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    claim::{Claim, Heartbeat, Mode},
    state::LockState,
};
use crate::Step;

/// A question to a waiter whether it is alive, with the round in which it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Probe {
    /// The waiter blocks a claim that could hold the lock. It goes on doing so.
    Asked(u32),
    /// The waiter did not take a vacant lock. It is passed over until it answers.
    Passed(u32),
}

impl Probe {
    pub(super) const fn round(self) -> u32 {
        let (Self::Asked(round) | Self::Passed(round)) = self;
        round
    }
}

/// The front of the queue. While it stays the same, the queue makes no progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Front {
    first: String,
    vacant: bool,
    round: u32,
}

/// A write that keeps the queue moving.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Repair {
    /// Answers the probe of the writer's own claim.
    Answer,
    /// Removes the holders and waiters that still have these heartbeats.
    Expire(Vec<Heartbeat>),
    /// Notifies all waiters of a foreign holder or its release, since client-go does not.
    Announce,
    /// Passes over the waiters before the writer, who left the lock vacant.
    PassOver(Front),
    /// Asks the waiters before the writer, who keep it from joining the holders.
    Ask(Front),
}

impl LockState {
    /// Repairs the lock for the claim `by`, which need not be in the queue. Returns whether the
    /// repair was still needed.
    #[must_use]
    pub fn repair(&self, repair: &Repair, by: &str, now: Timestamp) -> Step<Self, bool> {
        let mut next = self.clone();
        match repair {
            Repair::Answer => {
                next.probes.remove(by);
            }
            Repair::Expire(heartbeats) => next.remove_unchanged(heartbeats),
            Repair::Announce if self.needs_announcement() => {
                next.round = next.round.wrapping_add(1);
            }
            Repair::PassOver(front) if self.front().as_ref() == Some(front) => {
                next.probe(self.ahead_of(by), Probe::Passed);
            }
            Repair::Ask(front) if self.front().as_ref() == Some(front) => {
                // Each answer is a write. So the others are asked only if the first one is silent.
                let is_silent = self.probes.contains_key(&front.first);
                let count = if is_silent { usize::MAX } else { 1 };
                next.probe(self.ahead_of(by).take(count), Probe::Asked);
            }
            Repair::Announce | Repair::PassOver(_) | Repair::Ask(_) => {}
        }
        if next == *self {
            return Step::Answer(false);
        }
        next.notify_holder();
        if next.eligible().next().is_some_and(|first| first.id == by) {
            next.promote(now);
        }
        if *repair != Repair::Answer {
            next.notify_all();
        }
        Step::Write(next, true)
    }

    /// Returns whether the first waiter could hold the lock, but has to take it by itself.
    #[must_use]
    pub fn is_vacant(&self) -> bool {
        let first = self.eligible().next();
        first.is_some_and(|first| self.fits(first.mode))
    }

    /// Returns whether this holder is the one to ask the waiters if they are alive, because they
    /// keep newcomers from joining it. Those may never wait long enough to ask.
    pub(super) fn is_to_ask(&self, holder: &str) -> bool {
        let Some(first) = self.holders.first().filter(|h| h.claim.id == holder) else {
            return false;
        };
        let smallest = match first.claim.mode {
            Mode::Permits { of, .. } => Mode::Permits { take: 1, of },
            mode @ (Mode::Exclusive | Mode::Shared) => mode,
        };
        let is_unasked = |claim: &Claim| !self.probes.contains_key(claim.id.as_str());
        self.fits(smallest) && !self.is_vacant() && self.eligible().any(is_unasked)
    }

    /// Returns whether this waiter gets no grant until it has shown that it is alive.
    #[must_use]
    pub fn is_passed_over(&self, id: &str) -> bool {
        matches!(self.probes.get(id), Some(Probe::Passed(_)))
    }

    /// Returns the waiters that are not passed over.
    pub(super) fn eligible(&self) -> impl Iterator<Item = &Claim> {
        let waiters = self.waiters.iter();
        waiters.filter(|claim| !self.is_passed_over(&claim.id))
    }

    /// Returns the eligible waiters before this claim; all of them if it does not wait.
    pub(super) fn ahead_of<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Claim> {
        let before = self.waiters.iter().take_while(move |claim| claim.id != id);
        before.filter(|claim| !self.is_passed_over(&claim.id))
    }

    /// Returns the front of the queue; `None` if no waiter is eligible.
    #[must_use]
    pub fn front(&self) -> Option<Front> {
        Some(Front {
            first: self.eligible().next()?.id.to_string(),
            vacant: self.is_vacant(),
            round: self.round,
        })
    }

    /// Returns the heartbeat and TTL of all that can expire: holders, and waiters with a probe.
    pub(super) fn expiring(&self) -> impl Iterator<Item = (Heartbeat, Duration)> {
        let probed = self.waiters.iter().filter_map(|claim| {
            let round = self.probes.get(claim.id.as_str())?.round();
            Some((Heartbeat::Probed(claim.id.to_string(), round), claim.ttl()))
        });
        self.heartbeats().chain(probed)
    }

    /// Returns whether some waiters may not know of a state that concerns them all.
    pub(super) fn needs_announcement(&self) -> bool {
        self.concerns_all() && !self.notifies_all()
    }

    /// Removes the holders and waiters that still have one of these heartbeats.
    fn remove_unchanged(&mut self, heartbeats: &[Heartbeat]) {
        let present = self.expiring().map(|(heartbeat, _)| heartbeat);
        let unchanged: Vec<_> = present.filter(|one| heartbeats.contains(one)).collect();
        for heartbeat in unchanged {
            match heartbeat {
                Heartbeat::Claim(id, _) | Heartbeat::Probed(id, _) => {
                    self.remove(&id, Duration::ZERO);
                }
                Heartbeat::Foreign(_) => self.foreign = None,
            }
        }
    }

    /// Begins a round of probes. A waiter that is silent already keeps its round, and so its time.
    fn probe<'a>(&mut self, waiters: impl Iterator<Item = &'a Claim>, kind: fn(u32) -> Probe) {
        self.round = self.round.wrapping_add(1);
        for Claim { id, .. } in waiters {
            let round = self
                .probes
                .get(id.as_str())
                .map_or(self.round, |old| old.round());
            self.probes.insert(id.to_string(), kind(round));
        }
    }
}
