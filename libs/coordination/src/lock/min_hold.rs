//! The minimum hold time: a lock stays taken for a while after its grant, however its holder ends.
//!
//! The claim's id ends with the minimum hold time, and its first renewal sets
//! [`LockState::acquired`] by the API server's clock. The write that removes the holder puts a
//! **remainder** in its place: a [`Foreign`] holder whose identity names the end. Client-go waits
//! for it as for any holder that does not renew. Quorate's clients read the end, and remove the
//! remainder by the API server's clock, so a new process need not observe it.
//!
//! A wrong clock can only make the remainder too short or too long. Exclusion never depends on it.

use std::time::Duration;

use jiff::Timestamp;
use smol_str::{SmolStr, format_smolstr};
use tokio::time::{Instant, sleep};

use super::{
    Claim, Foreign, Heartbeat, Held, Holder, Inner, Lock, LockError, LockState, Mode, Repair,
    claiming::{Claiming, Deadline},
    holder_ttl,
    lease::{micros, whole_seconds},
    limits::longest_call,
};
use crate::{KubeNamespace, OperationError, Register, RegisterError, time::server_time};

/// The longest minimum hold time.
pub const LONGEST_MIN_HOLD: Duration = Duration::from_secs(366 * 24 * 3600);
/// Separates the minimum hold time, in milliseconds, from the rest of a claim's id.
const SEPARATOR: char = '~';
/// Follows the former holder's name in the identity of a remainder.
const UNTIL: &str = " (minimum hold until ";
/// The API server's clock shows whole seconds.
const RESOLUTION: Duration = Duration::from_secs(1);
/// The wait after a failed request for the time.
const RETRY: Duration = Duration::from_millis(250);

/// How long a lock stays taken after its grant, even if it is released or its holder dies. The
/// default is no time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MinHold(Duration);

/// A minimum hold time is longer than [`LONGEST_MIN_HOLD`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the minimum hold time of a lock must be at most 366 days, not {0:?}")]
pub struct MinHoldTooLong(Duration);

impl MinHold {
    /// Checks a minimum hold time.
    ///
    /// # Errors
    /// If it is longer than [`LONGEST_MIN_HOLD`].
    pub fn new(time: Duration) -> Result<Self, MinHoldTooLong> {
        if time > LONGEST_MIN_HOLD {
            return Err(MinHoldTooLong(time));
        }
        Ok(Self(time))
    }

    /// Returns whether a release frees the lock at once.
    #[must_use]
    pub const fn is_zero(self) -> bool {
        self.0.as_millis() == 0
    }

    /// Returns the id of a claim with this minimum hold time.
    pub(super) fn append_to(self, id: SmolStr) -> SmolStr {
        if self.is_zero() {
            return id;
        }
        format_smolstr!("{id}{SEPARATOR}{}", self.0.as_millis())
    }
}

impl Claim {
    pub(super) fn min_hold(&self) -> MinHold {
        let suffix = self.id.split_once(SEPARATOR);
        let millis = suffix.and_then(|(_, millis)| millis.parse().ok());
        MinHold::new(Duration::from_millis(millis.unwrap_or(0))).unwrap_or_default()
    }
}

impl LockState {
    /// Returns when the minimum hold time of a former holder ends, if that keeps the lock taken.
    #[must_use]
    pub fn min_hold_end(&self) -> Option<Timestamp> {
        let (_, end) = self.foreign.as_ref()?.identity.rsplit_once(UNTIL)?;
        end.strip_suffix(')')?.parse().ok()
    }

    /// Returns what takes the place of a holder that has held the lock for at least `held_for`. One
    /// that has never renewed has not begun its work.
    pub(super) fn remainder(&self, holder: &Holder, held_for: Duration) -> Option<Foreign> {
        let MinHold(time) = holder.claim.min_hold();
        let left = time.saturating_sub(held_for);
        if left.is_zero() || holder.renewals == 0 || holder.claim.mode != Mode::Exclusive {
            return None;
        }
        let end = self.acquired?.checked_add(time).ok()?;
        let end = end.as_second() + i64::from(end.subsec_nanosecond() > 0);
        let (name, end) = (&holder.claim.identity, Timestamp::from_second(end).ok()?);
        Some(Foreign {
            identity: format!("{name}{UNTIL}{end})"),
            ttl: Duration::from_secs(whole_seconds(left).unsigned_abs().into()),
            renewed: self.renewed,
        })
    }
}

impl<R: Register<State = LockState>> Lock<R> {
    /// Acquires the exclusive lock like [`Lock::acquire`], and keeps it from all clients, this one
    /// included, until `min_hold` after the grant. The process may release the lock and end before
    /// that. With a `limit` of zero, a job on several replicas runs once in each period.
    ///
    /// # Errors
    /// See [`Lock::acquire`].
    pub async fn acquire_with_min_hold(
        &self,
        min_hold: MinHold,
        limit: Option<Duration>,
    ) -> Result<Held<R>, LockError> {
        let claiming = Claiming::new(&self.0, Mode::Exclusive, Deadline::after(limit));
        claiming.with_min_hold(min_hold).held().await
    }

    /// Measures minimum hold times by the clock of this API server, unless the lock has one
    /// already, as that of [`Lock::on_lease`] does. Without one, the session's wall clock counts.
    #[must_use]
    pub fn with_clock_of(self, server: &KubeNamespace) -> Self {
        self.0.time_server.get_or_init(|| server.clone());
        self
    }

    /// Frees the lock if the minimum hold time of its former holder is over. Returns whether it
    /// did. A claim does this by itself.
    ///
    /// # Errors
    /// If the API server cannot be reached.
    pub async fn expire_min_hold(&self) -> Result<bool, LockError> {
        let state = self.state().await?.state;
        match (
            self.0.min_hold_left(&state, self.0.ttl).await?,
            state.foreign,
        ) {
            (Some(Duration::ZERO), Some(remainder)) => {
                self.steal(&Heartbeat::Foreign(remainder)).await
            }
            _ => Ok(false),
        }
    }
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Records that the caller has got a claim with a minimum hold time.
    pub(super) fn begin_min_hold(&self, claim: &Claim) {
        if !claim.min_hold().is_zero() {
            *self.min_hold_began.lock() = Some((claim.id.clone(), self.session.clock.now()));
        }
    }

    /// Returns how much of its minimum hold time a claim of this handle has certainly served. A
    /// claim that no caller has got owes nothing.
    pub(super) fn held_for(&self, claim: &str) -> Duration {
        match &*self.min_hold_began.lock() {
            Some((id, began)) if id == claim => {
                holder_ttl(self.session.clock.now().saturating_sub(*began))
            }
            _ => Duration::MAX,
        }
    }

    /// Returns a time that is not before the present, from which a minimum hold time counts.
    pub(super) async fn min_hold_start(
        &self,
        limit: Duration,
    ) -> Result<Timestamp, OperationError> {
        let time = self.time(limit).await?;
        Ok(match self.time_server.get() {
            Some(_) => time.checked_add(RESOLUTION).unwrap_or(time),
            None => time,
        })
    }

    /// Returns the removal of a remainder, and the time until it is due. Without the API server's
    /// time, the remainder expires like any silent holder.
    pub(super) async fn min_hold_expiry(
        &self,
        state: &LockState,
        limit: Duration,
    ) -> Option<(Duration, Repair)> {
        let left = self.min_hold_left(state, limit).await.ok()??;
        let remainder = Heartbeat::Foreign(state.foreign.clone()?);
        Some((left, Repair::Expire(vec![remainder])))
    }

    async fn min_hold_left(
        &self,
        state: &LockState,
        limit: Duration,
    ) -> Result<Option<Duration>, OperationError> {
        let Some(end) = state.min_hold_end() else {
            return Ok(None);
        };
        let left = end.duration_since(self.time(limit).await?);
        Ok(Some(left.try_into().unwrap_or_default()))
    }

    /// Returns a time that is not after the present.
    async fn time(&self, limit: Duration) -> Result<Timestamp, OperationError> {
        let Some(server) = self.time_server.get() else {
            return Ok(micros(self.session.clock.wall()));
        };
        let until = Instant::now() + limit;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let asked = server_time::server_time(server.client(), left.min(longest_call(self.ttl)));
            let register = || format!("the clock of {}", self.register.name());
            match Box::pin(asked).await {
                Ok(time) => return Ok(time),
                Err(RegisterError::Refused(why)) => {
                    let register = register();
                    return Err(OperationError::Refused { register, why });
                }
                Err(error) if Instant::now() + RETRY >= until => {
                    return Err(OperationError::TimedOut {
                        register: register(),
                        limit,
                        why: error.to_string(),
                    });
                }
                Err(_) => sleep(RETRY).await,
            }
        }
    }
}
