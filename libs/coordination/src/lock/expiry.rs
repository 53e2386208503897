//! Expiry by local observation: a holder has expired if its heartbeat has not changed for its whole
//! TTL, measured by the observer's own clock. Wall clocks play no part.
//!
//! **Why there are no two holders.** A holder treats its lock as expired after 95 % of its TTL,
//! counted from before it sent the write that granted or renewed it ([`holder_ttl`]). An observer
//! declares it dead after 105 %, counted from after it saw that write ([`observer_ttl`]). So even
//! if the rates of both clocks are off by [`DRIFT_PERCENT`], the lock ends for its holder first.
//! Everything else in this crate relies on these two functions. Source: Gray and Cheriton,
//! "Leases", 1989.

use std::{collections::BTreeMap, time::Duration};

use super::{
    claim::{Claim, Heartbeat},
    repair::{Front, Repair},
    state::{LockState, MAX_WAITERS},
};

/// The longest time that a waiter leaves to those before it, to remove what has expired.
const EXPIRY_STAGGER: Duration = Duration::from_millis(150);
/// The longest time that a waiter leaves to those before it, to take a vacant lock.
const VACANCY_STAGGER: Duration = Duration::from_millis(250);

/// How far the rate of a clock may be off, in percent. Real clocks are off by less than a tenth of
/// this.
pub const DRIFT_PERCENT: u32 = 5;

/// Returns how long a holder may consider its lock valid after it began to send a grant or a
/// renewal.
#[must_use]
pub fn holder_ttl(ttl: Duration) -> Duration {
    ttl.saturating_sub(margin(ttl))
}

/// Returns how long an observer waits for a new heartbeat before it declares a holder dead.
#[must_use]
pub fn observer_ttl(ttl: Duration) -> Duration {
    ttl.saturating_add(margin(ttl))
}

fn margin(ttl: Duration) -> Duration {
    ttl.saturating_mul(DRIFT_PERCENT) / 100
}

/// Returns the time between two reads of a waiter.
#[must_use]
pub fn poll_interval(ttl: Duration) -> Duration {
    ttl / 4
}

/// Returns the TTL of a grant to a waiter, until its first renewal. The other waiters learn of the
/// grant only by their next read, so it is shorter by that time.
pub(super) fn provisional_ttl(ttl: Duration) -> Duration {
    ttl.saturating_sub(poll_interval(ttl))
}

/// Returns a delay below `longest` that rises with the rank: steeply at first, since the first
/// waiters are usually alive.
pub(super) fn stagger(longest: Duration, rank: usize) -> Duration {
    share(longest, rank, rank + 3)
}

pub(super) fn share(time: Duration, part: usize, of: usize) -> Duration {
    let small = |number| u32::try_from(number).unwrap_or(u32::MAX);
    time * small(part) / small(of)
}

/// What one observer has seen of a lock, and since when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Observer {
    since: BTreeMap<Heartbeat, Duration>,
    front: Option<(Front, Duration)>,
}

impl Observer {
    /// Records the current state, which was known at `now` at the latest.
    pub fn observe(&mut self, state: &LockState, now: Duration) {
        let since = state.expiring().map(|(heartbeat, _)| {
            let first = self.since.get(&heartbeat).copied().unwrap_or(now);
            (heartbeat, first)
        });
        self.since = since.collect();
        let front = state.front();
        if self.front.as_ref().map(|(known, _)| known) != front.as_ref() {
            self.front = front.map(|front| (front, now));
        }
    }

    /// Returns the holders and waiters of this state that have expired.
    #[must_use]
    pub fn expired(&self, state: &LockState, now: Duration) -> Vec<Heartbeat> {
        let expired = self.expiries(state).filter(|(_, due)| *due <= now);
        expired.map(|(heartbeat, _)| heartbeat).collect()
    }

    /// Returns the next repair by the client with this claim, and when it is due unless the state
    /// changes. It must not be written earlier.
    #[must_use]
    pub fn next_repair(
        &self,
        state: &LockState,
        claim: &Claim,
        now: Duration,
    ) -> Option<(Duration, Repair)> {
        if state.probes.contains_key(claim.id.as_str()) {
            return Some((self.answer_due(state, claim)?, Repair::Answer));
        }
        let rank = state.ahead_of(&claim.id).count();
        let delay = stagger(EXPIRY_STAGGER, rank);
        let expiry = self.next_expiry(state);
        let expiry = expiry.map(|due| {
            (
                due.saturating_add(delay),
                Repair::Expire(self.expired(state, now)),
            )
        });
        let front = self.front.clone();
        let front = front.filter(|(known, _)| state.front().as_ref() == Some(known));
        let stall = front.and_then(|(front, since)| {
            if state.needs_announcement() {
                Some((since + delay, Repair::Announce))
            } else if state.is_vacant() {
                let due = since + stagger(VACANCY_STAGGER, rank);
                Some((due, Repair::PassOver(front)))
            } else {
                let due = since + claim.ttl() / 2 + delay;
                state.fits(claim.mode).then_some((due, Repair::Ask(front)))
            }
        });
        expiry.into_iter().chain(stall).min_by_key(|(due, _)| *due)
    }

    /// Returns the front of the queue, if it has not moved since this time.
    pub(super) fn front_since(&self, time: Duration) -> Option<Front> {
        let (front, since) = self.front.as_ref()?;
        (*since <= time).then(|| front.clone())
    }

    /// Spreads the answers over a poll interval: hundreds at once would conflict with each other.
    fn answer_due(&self, state: &LockState, claim: &Claim) -> Option<Duration> {
        let round = state.probes.get(claim.id.as_str())?.round();
        let since = self
            .since
            .get(&Heartbeat::Probed(claim.id.to_string(), round))?;
        let position = state.position(&claim.id)?;
        Some(*since + share(poll_interval(claim.ttl()), position, MAX_WAITERS))
    }

    pub(crate) fn next_expiry(&self, state: &LockState) -> Option<Duration> {
        self.expiries(state).map(|(_, due)| due).min()
    }

    fn expiries(&self, state: &LockState) -> impl Iterator<Item = (Heartbeat, Duration)> {
        state.expiring().filter_map(|(heartbeat, ttl)| {
            let due = self
                .since
                .get(&heartbeat)?
                .saturating_add(observer_ttl(ttl));
            Some((heartbeat, due))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Mode, Step};
    use jiff::Timestamp;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn written<O>(step: Step<LockState, O>) -> LockState {
        let Step::Write(next, _) = step else {
            panic!("nothing to write")
        };
        next
    }

    fn held() -> LockState {
        let claim = Claim {
            id: "a".into(),
            client: "c".into(),
            identity: "p".into(),
            mode: Mode::Exclusive,
            ttl_millis: 10_000,
            process: None,
        };
        written(LockState::default().acquire(&claim, true, Timestamp::UNIX_EPOCH))
    }

    #[test]
    fn only_the_holders_own_renewal_prevents_expiry() {
        let (mut observer, state) = (Observer::default(), held());
        observer.observe(&state, seconds(100));
        let waiter = Claim {
            id: "b".into(),
            ..state.holders[0].claim.clone()
        };
        let waited = written(state.acquire(&waiter, true, Timestamp::UNIX_EPOCH));
        observer.observe(&waited, seconds(105));
        assert_eq!(
            observer.next_expiry(&waited),
            Some(seconds(110) + Duration::from_millis(500))
        );
        assert_eq!(observer.expired(&waited, seconds(110)), []);
        assert_eq!(
            observer.expired(&waited, seconds(111)),
            [Heartbeat::Claim("a".into(), 0)]
        );
        let renewed = written(waited.renew("a", 1, Timestamp::UNIX_EPOCH));
        observer.observe(&renewed, seconds(111));
        assert_eq!(observer.expired(&renewed, seconds(121)), []);
    }

    #[test]
    fn a_grant_ends_before_observers_see_it_expire() {
        let ttl = seconds(10);
        // The holder's clock is as slow, and the observer's as fast, as allowed.
        let rate = f64::from(DRIFT_PERCENT) / 100.0;
        assert!(
            holder_ttl(ttl).as_secs_f64() / (1.0 - rate)
                <= observer_ttl(ttl).as_secs_f64() / (1.0 + rate) + 1e-9
        );
    }
}
