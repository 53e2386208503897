//! The loop that runs every operation of every primitive: read the register, apply the operation,
//! compare-and-swap, and settle writes whose result is unknown.
//!
//! An operation is a pure function from a state to a [`Step`]. The driver calls it again for each
//! state it reads. The operation must therefore recognise, by its id, a state that already contains
//! its effect. That is how an operation whose reply was lost takes effect exactly once.
//!
//! **Unknown results.** After a time-out, the write may still land, even if the register still
//! shows the version the write was based on. The driver therefore repeats the *same* write until it
//! reads another version. A conflict proves that the write did not land only if it was sent once:
//! later, the conflicting write may be the operation's own.
//!
//! The driver reads after the first failure, which is most often a lost reply. After that it only
//! repeats the write until there is a reply, so an overloaded server gets one request a retry.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    Clock, Random, Register, RegisterError, RetryPolicy, Version as _, Versioned,
    register::congestion::{Attempt, Congestion},
    register::throttle::OVERLOADED,
    time::clock::LONGEST_LIMIT,
};

/// A wait after a conflict that is longer than this leaves half of the remaining time for retries.
const SHORT_WAIT: Duration = Duration::from_millis(64);

/// The effect of an operation on a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<S, O> {
    /// Writes nothing and returns this result.
    Answer(O),
    /// Writes this state, and returns this result once it is written.
    Write(S, O),
}

/// An operation that has completed.
#[derive(Clone, Debug)]
pub struct Completed<R: Register, O> {
    /// The operation's result.
    pub outcome: O,
    /// The state that held the result, or that was written.
    pub at: Versioned<R::State, R::Version>,
    /// When the write that landed was first sent, by the caller's clock. If nothing was written,
    /// when the operation began. Everything this operation wrote was written after this moment. It
    /// says nothing about a result that an earlier operation with the same id had written.
    pub sent: Duration,
    /// How often another writer came first.
    pub conflicts: u32,
    /// Whether a write got no definite reply, so that a later state may be its effect.
    pub had_unknown_write: bool,
}

/// Reasons why an operation did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    /// The register rejected the operation. A retry would fail in the same way.
    #[error("{register}: {why}")]
    Refused {
        /// The register's name.
        register: String,
        /// The API server's reason.
        why: String,
    },
    /// The object does not exist, and users must create it. Nothing was changed.
    #[error("{register}: {}", RegisterError::Missing)]
    Missing {
        /// The register's name.
        register: String,
    },
    /// The time limit passed. Nothing was changed.
    #[error("{register}: not done within {} ms, and nothing was changed: {why}", limit.as_millis())]
    TimedOut {
        /// The register's name.
        register: String,
        /// The time limit.
        limit: Duration,
        /// The cause of the delay.
        why: String,
    },
    /// The time limit passed, and the write may have landed or may still land.
    #[error("{register}: no definite answer within {} ms, so it may have been done: {why}", limit.as_millis())]
    Unknown {
        /// The register's name.
        register: String,
        /// The time limit.
        limit: Duration,
        /// The cause of the delay.
        why: String,
    },
}

/// Runs operations for one client.
pub struct Driver<'a> {
    /// The clock that [`Completed::sent`] is measured by.
    pub clock: &'a dyn Clock,
    /// The source of jitter.
    pub random: &'a Random,
    /// The time limit of an operation, including retries and waits.
    pub limit: Duration,
    /// How long to wait between attempts.
    pub retry: RetryPolicy,
}

impl Driver<'_> {
    /// Returns a driver for operations that hundreds of clients may run at once.
    pub(crate) fn crowded(self, congestion: &Congestion) -> Self {
        Self {
            retry: RetryPolicy::crowded(congestion),
            ..self
        }
    }

    /// Runs an operation. `known` is a state to start from and may be stale: a write based on a
    /// stale state is rejected, and a result found in it is confirmed by a read. Without `known`,
    /// the driver reads the register first.
    ///
    /// # Errors
    /// See [`OperationError`].
    pub async fn run<R: Register, O>(
        &self,
        register: &R,
        known: Option<Versioned<R::State, R::Version>>,
        operation: impl FnMut(&Versioned<R::State, R::Version>) -> Step<R::State, O>,
    ) -> Result<Completed<R, O>, OperationError> {
        let mut known = known;
        self.run_with(register, || known.take(), operation).await
    }

    /// Runs an operation like [`Driver::run`], and calls `newest` before each attempt. If `newest`
    /// returns a newer state than the last attempt used, for example from a watch, the driver skips
    /// a read.
    ///
    /// # Errors
    /// See [`OperationError`].
    pub async fn run_with<R: Register, O>(
        &self,
        register: &R,
        mut newest: impl FnMut() -> Option<Versioned<R::State, R::Version>>,
        mut operation: impl FnMut(&Versioned<R::State, R::Version>) -> Step<R::State, O>,
    ) -> Result<Completed<R, O>, OperationError> {
        let mut run = Run::new(self, register);
        let (mut tried, mut just_read, mut conflicts) = (None, None, 0);
        let mut had_unknown_write = false;
        loop {
            let newer = |known: &Versioned<_, R::Version>| {
                tried.is_none_or(|tried| known.version.token() > tried)
            };
            let known = newest().filter(newer);
            let remembered = known.is_some() && just_read.is_none();
            let at = match just_read.take().or(known) {
                Some(known) => known,
                None => run.read().await?,
            };
            tried = Some(at.version.token());
            let (next, outcome) = match operation(&at) {
                Step::Answer(_) if remembered => continue,
                Step::Answer(outcome) => {
                    return Ok(Completed {
                        outcome,
                        at,
                        sent: run.began,
                        conflicts,
                        had_unknown_write,
                    });
                }
                // An earlier write has not landed, or this state would show it.
                Step::Write(next, outcome) => {
                    run.ambiguous = false;
                    (next, outcome)
                }
            };
            let sent = self.clock.now();
            match run.write(&at.version, &next).await? {
                WriteOutcome::Written(version) => {
                    return Ok(Completed {
                        outcome,
                        at: Versioned {
                            state: next,
                            version,
                        },
                        sent,
                        conflicts,
                        had_unknown_write,
                    });
                }
                WriteOutcome::Conflict => run.wait_after_conflict().await?,
                WriteOutcome::Superseded(now) => (just_read, had_unknown_write) = (Some(now), true),
            }
            conflicts += 1;
        }
    }

    /// Reads a register within the time limit.
    ///
    /// # Errors
    /// See [`OperationError`]; never [`OperationError::Unknown`].
    pub async fn read<R: Register>(
        &self,
        register: &R,
    ) -> Result<Versioned<R::State, R::Version>, OperationError> {
        Run::new(self, register).read().await
    }
}

/// What became of a write.
enum WriteOutcome<R: Register> {
    /// The write landed as this version.
    Written(R::Version),
    /// The write did not land, and never will.
    Conflict,
    /// The write landed earlier, or never will. This newer state shows which.
    Superseded(Versioned<R::State, R::Version>),
}

/// An operation in progress.
struct Run<'a, R> {
    driver: &'a Driver<'a>,
    register: &'a R,
    began: Duration,
    until: Instant,
    retry: RetryPolicy,
    /// Why the last request failed.
    last_error: Option<String>,
    /// Whether an earlier write may have landed, or may still land.
    ambiguous: bool,
}

impl<'a, R: Register> Run<'a, R> {
    fn new(driver: &'a Driver<'a>, register: &'a R) -> Self {
        let limit = driver.limit.min(LONGEST_LIMIT);
        let (began, until) = (driver.clock.now(), Instant::now() + limit);
        Self {
            driver,
            register,
            began,
            until,
            retry: driver.retry.clone(),
            last_error: None,
            ambiguous: false,
        }
    }

    async fn read(&mut self) -> Result<Versioned<R::State, R::Version>, OperationError> {
        loop {
            let Ok(answer) = timeout_at(self.until, self.register.read()).await else {
                return Err(self.timed_out("no answer to a read"));
            };
            match answer {
                Ok(at) => return Ok(at),
                Err(error @ (RegisterError::Refused(_) | RegisterError::Missing)) => {
                    return Err(self.refused(&error));
                }
                Err(RegisterError::Unknown(why)) => {
                    self.last_error = Some(why);
                    let wait = self.retry.after_failure(self.driver.random);
                    self.wait(wait, "it cannot be read").await?;
                }
                Err(RegisterError::Conflict) => self.wait_after_conflict().await?,
            }
        }
    }

    /// Repeats a write until it has landed, or can no longer land.
    async fn write(
        &mut self,
        base: &R::Version,
        next: &R::State,
    ) -> Result<WriteOutcome<R>, OperationError> {
        loop {
            // A write that is never sent has certainly not landed.
            if let Some(wait) = self.register.retry_after()
                && timeout_at(self.until, sleep(wait)).await.is_err()
            {
                return Err(self.timed_out(OVERLOADED));
            }
            // Until the reply arrives, the write may have landed.
            let maybe_landed = std::mem::replace(&mut self.ambiguous, true);
            let sent = Instant::now();
            let Ok(answer) =
                timeout_at(self.until, self.register.compare_and_swap(base, next)).await
            else {
                return Err(self.timed_out("no answer to a write"));
            };
            if let Ok(_) | Err(RegisterError::Conflict) = answer {
                self.retry.record(Attempt {
                    took: sent.elapsed(),
                    conflicted: answer.is_err(),
                    limit: self.driver.limit,
                });
            }
            let still_unknown = maybe_landed && matches!(answer, Err(RegisterError::Unknown(_)));
            match answer {
                Ok(version) => {
                    self.ambiguous = false;
                    return Ok(WriteOutcome::Written(version));
                }
                Err(RegisterError::Conflict) if !maybe_landed => {
                    self.ambiguous = false;
                    return Ok(WriteOutcome::Conflict);
                }
                Err(error @ (RegisterError::Refused(_) | RegisterError::Missing))
                    if !maybe_landed =>
                {
                    self.ambiguous = false;
                    return Err(self.refused(&error));
                }
                Err(error) => self.last_error = Some(error.to_string()),
            }
            let wait = self.retry.after_failure(self.driver.random);
            self.wait(wait, "it cannot be written").await?;
            if !still_unknown {
                let now = self.read().await?;
                if now.version != *base {
                    return Ok(WriteOutcome::Superseded(now));
                }
            }
        }
    }

    async fn wait_after_conflict(&mut self) -> Result<(), OperationError> {
        let wait = self.retry.after_conflict(self.driver.random);
        let left = self.until.saturating_duration_since(Instant::now());
        let wait = wait.min(SHORT_WAIT.max(left / 2));
        self.wait(wait, "other writers keep changing it").await
    }

    async fn wait(&mut self, wait: Duration, why: &str) -> Result<(), OperationError> {
        if Instant::now() + wait >= self.until {
            return Err(self.timed_out(why));
        }
        sleep(wait).await;
        Ok(())
    }

    fn refused(&self, error: &RegisterError) -> OperationError {
        let (register, limit, why) = (self.register.name(), self.driver.limit, error.to_string());
        match error {
            _ if self.ambiguous => OperationError::Unknown {
                register,
                limit,
                why,
            },
            RegisterError::Missing => OperationError::Missing { register },
            _ => OperationError::Refused { register, why },
        }
    }

    fn timed_out(&self, why: &str) -> OperationError {
        let (register, limit) = (self.register.name(), self.driver.limit);
        let why = self.last_error.clone().unwrap_or_else(|| why.to_owned());
        if self.ambiguous {
            OperationError::Unknown {
                register,
                limit,
                why,
            }
        } else {
            OperationError::TimedOut {
                register,
                limit,
                why,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{iter::repeat_n, sync::Arc};

    use crate::{Fault, Session, SimRegister, Virtual};

    #[tokio::test(start_paused = true)]
    async fn a_write_that_landed_is_never_denied() {
        let register = SimRegister::new(0_u32);
        register.inject([Fault::LostReply]);
        register.lose_reads([false].into_iter().chain(repeat_n(true, 1_000)));
        let random = Arc::new(Random::from_seed("a"));
        let session = Session::with("a", Arc::new(Virtual::default()), random);
        let increment = |at: &Versioned<u32, u64>| Step::Write(at.state + 1, ());
        let driver = session.driver(Duration::from_secs(1));
        let error = driver.run(&register, None, increment).await.err().unwrap();
        assert!(matches!(error, OperationError::Unknown { .. }), "{error}");
        assert_eq!(register.now().state, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_of_a_write_cost_one_read_in_all() {
        for faults in [vec![Fault::LostReply], vec![Fault::LostRequest; 8]] {
            let register = SimRegister::new(false);
            register.inject(faults);
            register.lose_reads([false].into_iter().chain(repeat_n(true, 1_000)));
            let set = |at: &Versioned<bool, u64>| {
                if at.state {
                    Step::Answer(())
                } else {
                    Step::Write(true, ())
                }
            };
            let session = Session::new("a").unwrap();
            let driver = session.driver(Duration::from_secs(60));
            let done = driver.run(&register, Some(register.now()), set).await;
            assert_eq!(done.unwrap().at.version, 1);
        }
    }
}
