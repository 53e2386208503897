//! A member of a RedLock: a Lease on one API server, and its cached state.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::{sync::Mutex, time::timeout};

use super::{
    call_limit,
    state::{Heartbeat, Holder, MemberState},
};
use crate::{
    Register, RegisterError, Session, Step, Version, Versioned,
    lock::{micros, observer_ttl},
};

/// Reasons why a member did not do what it was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum MemberError {
    /// The member's register failed.
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// The member did not reply within this time.
    #[error("no answer within {} ms", .0.as_millis())]
    Silent(Duration),
}

/// Whether a member can be granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MemberStatus {
    /// The member can be granted.
    Free,
    /// The client with this name holds the member.
    Held(String),
    /// The member takes no part since this time: its Lease is missing or older than it was.
    Absent(Duration),
}

/// The state of a member at one moment.
#[derive(Clone, Debug)]
pub(super) struct MemberSnapshot {
    pub status: MemberStatus,
    pub token: u64,
    /// The highest token that this client has seen here.
    pub highest_token: u64,
    pub longest: Duration,
}

/// A member of a RedLock.
pub(super) struct Member<R: Register<State = MemberState>> {
    pub name: String,
    register: R,
    session: Session,
    /// The time limit of a call.
    limit: Duration,
    known: Mutex<CachedMember<R>>,
}

struct CachedMember<R: Register<State = MemberState>> {
    at: Option<Versioned<MemberState, R::Version>>,
    /// The holder's heartbeat, and since when it has not changed.
    heartbeat: Option<(Heartbeat, Duration)>,
    /// The version at which the member takes no part, and since when it has not changed.
    absent: Option<(u64, Duration)>,
    /// The highest token seen here.
    highest: u64,
}

impl<R: Register<State = MemberState>> CachedMember<R> {
    /// Records a state that was read or written. The reply came at `now`.
    fn record(&mut self, at: Versioned<MemberState, R::Version>, now: Duration) {
        let state = &at.state;
        let since = |heartbeat: &Heartbeat| {
            self.heartbeat
                .as_ref()
                .filter(|(seen, _)| seen == heartbeat)
                .map_or(now, |(_, since)| *since)
        };
        self.heartbeat = state
            .heartbeat()
            .map(|heartbeat| (heartbeat.clone(), since(&heartbeat)));
        // A lower token means that the member was restored from a backup, which lacks later grants.
        let takes_part = state.joined && state.token >= self.highest;
        // Between two reads, the member may have joined, granted the lock, and lost its Lease
        // again. The same version of a Lease rules that out, unless etcd was restored.
        let version = at.version.token();
        let unchanged = (self.absent).filter(|(seen, _)| *seen == version && !state.is_missing());
        self.absent = (!takes_part).then(|| unchanged.unwrap_or((version, now)));
        self.highest = self.highest.max(state.token);
        self.at = Some(at);
    }

    /// Returns the holder's heartbeat if the holder has expired.
    fn expired(&self, state: &MemberState, now: Duration) -> Option<&Heartbeat> {
        let holder = state.holder.as_ref()?;
        self.heartbeat
            .as_ref()
            .filter(|(_, since)| *since + observer_ttl(holder.ttl) <= now)
            .map(|(heartbeat, _)| heartbeat)
    }

    fn snapshot(&self, state: &MemberState, now: Duration) -> MemberSnapshot {
        let status = match (&self.absent, &state.holder) {
            (Some((_, since)), _) => MemberStatus::Absent(*since),
            (None, Some(holder)) if self.expired(state, now).is_none() => {
                MemberStatus::Held(holder.identity.clone())
            }
            (None, _) => MemberStatus::Free,
        };
        MemberSnapshot {
            status,
            token: state.token,
            highest_token: self.highest,
            longest: state.longest,
        }
    }

    /// Writes `next` if the member takes part and the claim has not `ended`. Each request is a task
    /// of its own, so a release may overtake a grant or a renewal.
    fn if_wanted(&self, next: Option<MemberState>, ended: &AtomicBool) -> Step<MemberState, bool> {
        write_or_decline(next.filter(|_| self.absent.is_none() && !ended.load(Ordering::SeqCst)))
    }
}

impl<R: Register<State = MemberState>> Member<R> {
    pub fn new(name: &str, register: R, session: Session, ttl: Duration) -> Self {
        let known = CachedMember {
            at: None,
            heartbeat: None,
            absent: None,
            highest: 0,
        };
        Self {
            name: name.to_owned(),
            register,
            session,
            limit: call_limit(ttl),
            known: Mutex::new(known),
        }
    }

    /// Returns the cached state, if there is one.
    pub fn cached_snapshot(&self) -> Option<MemberSnapshot> {
        let known = self.known.try_lock().ok()?;
        let state = &known.at.as_ref()?.state;
        Some(known.snapshot(state, self.session.clock.now()))
    }

    /// Reads the claim that holds the member, if it answers.
    pub async fn holding_claim(&self) -> Option<String> {
        let read = tokio::time::timeout(self.limit, self.register.read()).await;
        Some(read.ok()?.ok()?.state.holder?.claim)
    }

    /// Reads the member.
    pub async fn refresh(&self) -> Result<MemberSnapshot, MemberError> {
        self.limited(async {
            let mut known = self.known.lock().await;
            let at = self.register.read().await?;
            let (state, now) = (at.state.clone(), self.session.clock.now());
            known.record(at, now);
            Ok(known.snapshot(&state, now))
        })
        .await
    }

    /// Grants the member to this holder if it is free.
    pub async fn grant(
        &self,
        holder: &Holder,
        token: u64,
        ended: &AtomicBool,
    ) -> Result<bool, MemberError> {
        self.update(|known, state, now| {
            // The grant landed earlier, and its reply was lost.
            if state
                .holder
                .as_ref()
                .is_some_and(|present| present.claim == holder.claim)
            {
                return Step::Answer(true);
            }
            known.if_wanted(state.grant(holder, token, known.expired(state, now)), ended)
        })
        .await
    }

    /// Renews the holder, or grants it the member again after the member was absent.
    pub async fn renew(
        &self,
        holder: &Holder,
        token: u64,
        ended: &AtomicBool,
    ) -> Result<bool, MemberError> {
        self.update(|known, state, now| {
            known.if_wanted(state.renew(holder, token, known.expired(state, now)), ended)
        })
        .await
    }

    /// Releases the member if this claim holds it. Returns whether it did.
    pub async fn release(&self, claim: &str) -> Result<bool, MemberError> {
        self.update(|_, state, _| write_or_decline(state.release(claim)))
            .await
    }

    /// Creates a missing Lease as a placeholder, which takes no part. The absence counts from then.
    pub async fn create_placeholder(&self) -> Result<bool, MemberError> {
        self.update(|_, state, _| write_or_decline(state.is_missing().then(|| state.clone())))
            .await
    }

    /// Lets the member take part again, if it has been absent since `absent_by` or longer.
    pub async fn join(
        &self,
        token: u64,
        longest: Duration,
        absent_by: Duration,
    ) -> Result<bool, MemberError> {
        self.update(|known, state, _| {
            let is_due = known.absent.is_some_and(|(_, since)| since <= absent_by);
            write_or_decline(is_due.then(|| state.join(token.max(known.highest), longest)))
        })
        .await
    }

    /// Raises the token of a member that takes part. Its holder stays.
    pub async fn raise(&self, token: u64) -> Result<bool, MemberError> {
        self.update(|known, state, _| {
            let is_due = known.absent.is_none() && state.token < token;
            write_or_decline(is_due.then(|| MemberState {
                token,
                ..state.clone()
            }))
        })
        .await
    }

    /// Applies a change to the cached state, and again to a fresh one if the cached state was
    /// outdated.
    async fn update(
        &self,
        change: impl Fn(&CachedMember<R>, &MemberState, Duration) -> Step<MemberState, bool>,
    ) -> Result<bool, MemberError> {
        let clock = &*self.session.clock;
        self.limited(async {
            let mut known = self.known.lock().await;
            let mut fresh = false;
            loop {
                if known.at.is_none() {
                    known.record(self.register.read().await?, clock.now());
                    fresh = true;
                }
                let Some(at) = known.at.take() else { continue };
                let (mut next, outcome) = match change(&known, &at.state, clock.now()) {
                    // The cached state may be outdated.
                    Step::Answer(_) if !fresh => continue,
                    Step::Answer(outcome) => {
                        known.at = Some(at);
                        return Ok(outcome);
                    }
                    Step::Write(next, outcome) => (next, outcome),
                };
                next.written = Some(micros(clock.wall()));
                match self.register.compare_and_swap(&at.version, &next).await {
                    Ok(version) => {
                        let written = Versioned {
                            state: next,
                            version,
                        };
                        known.record(written, clock.now());
                        return Ok(outcome);
                    }
                    Err(RegisterError::Conflict) => {}
                    Err(failure) => return Err(failure.into()),
                }
            }
        })
        .await
    }

    async fn limited<T>(
        &self,
        call: impl Future<Output = Result<T, MemberError>>,
    ) -> Result<T, MemberError> {
        let answer = timeout(self.limit, call).await;
        answer.unwrap_or(Err(MemberError::Silent(self.limit)))
    }
}

/// Writes `next` if there is one; declines otherwise.
fn write_or_decline(next: Option<MemberState>) -> Step<MemberState, bool> {
    next.map_or(Step::Answer(false), |next| Step::Write(next, true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SimRegister;

    #[tokio::test(start_paused = true)]
    async fn a_request_after_its_release_is_declined() {
        let ttl = Duration::from_secs(1);
        let register = SimRegister::new(MemberState::default().join(0, ttl));
        let member = Member::new("eu", register, Session::new("a").unwrap(), ttl);
        let holder = Holder {
            claim: "c".into(),
            identity: "a".into(),
            ttl,
            renewals: 0,
        };
        for ended in [true, false] {
            assert_eq!(member.grant(&holder, 1, &ended.into()).await, Ok(!ended));
            assert_eq!(member.renew(&holder, 1, &ended.into()).await, Ok(!ended));
        }
    }
}
