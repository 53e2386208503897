//! A member of a quorum: an acceptor in a register of its own, which is one object on one API
//! server.
//!
//! Each step of the acceptor is a compare-and-swap of that register. If the reply is lost, the step
//! counts as unanswered. It may have taken effect or not, and both are safe.

use std::{sync::Arc, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::{
    sync::{Mutex, Semaphore},
    time::{sleep, timeout},
};

use super::{
    acceptor::{Accepted, AcceptorState, Ballot, HigherPromise, Membership},
    object::{OTHER_REGISTER, RECREATED},
};
use crate::{Register, RegisterError, Version as _, Versioned};

/// The most pending requests to a member. An unresponsive member gets no more.
const PENDING: usize = 4;
/// The most attempts of a step that conflicts with other writers.
const TRIES: usize = 8;
/// The wait before a member is watched again.
const WATCH_PAUSE: Duration = Duration::from_secs(1);
const BUSY: &str = "other writers keep changing it";

/// A member's reply.
#[derive(Clone, Debug, PartialEq)]
pub enum AcceptorReply<S> {
    /// The member promised the ballot, or was read. This is the value that it accepted last.
    Has(Option<Accepted<S>>),
    /// The member accepted the value.
    Accepted,
    /// The member rejected the request.
    Refused(HigherPromise),
    /// The epoch has ended. This is the member's state in a later epoch.
    Moved(Box<AcceptorState<S>>),
    /// The member sent no reply, or an inconclusive one, for this reason.
    Silent(String),
    /// The member's server did nothing and would do so again, for a reason such as missing rights.
    Denied(String),
}

impl<S> From<RegisterError> for AcceptorReply<S> {
    fn from(failure: RegisterError) -> Self {
        match failure {
            RegisterError::Refused(why) => Self::Denied(why),
            failure => Self::Silent(failure.to_string()),
        }
    }
}

/// A member of a quorum.
pub struct Member<S, R: Register> {
    /// The name used in error messages.
    pub name: String,
    register: R,
    /// The register's members. An acceptor with other members does not count.
    membership: Membership,
    /// The initial state of an acceptor that has not joined these members yet. Without one, such an
    /// acceptor does not count.
    initial_state: Option<AcceptorState<S>>,
    limit: Duration,
    pending: Semaphore,
    /// The newest known version, which saves most reads.
    known: Mutex<Known<R>>,
}

struct Known<R: Register> {
    at: Option<Versioned<R::State, R::Version>>,
    /// The highest version seen.
    highest: u64,
}

impl<S: Clone + PartialEq + Send + Sync + 'static, R: Register<State = AcceptorState<S>>>
    Member<S, R>
{
    /// Creates a member for the acceptor in this register. `limit` is the time limit of a step.
    #[must_use]
    pub fn new(name: &str, register: R, limit: Duration) -> Arc<Self> {
        Arc::new(Self::unbound(name, register, limit))
    }

    /// Creates a member of the epoch that an acceptor with this state belongs to. If the member has
    /// not joined the epoch yet, it starts with the same value.
    #[must_use]
    pub fn of(state: &AcceptorState<S>, name: &str, register: R, limit: Duration) -> Arc<Self> {
        Arc::new(Self {
            membership: state.membership.clone(),
            initial_state: Some(state.joined()),
            ..Self::unbound(name, register, limit)
        })
    }

    /// Creates a member of a register without epochs.
    fn unbound(name: &str, register: R, limit: Duration) -> Self {
        Self {
            name: name.to_owned(),
            register,
            membership: Membership::default(),
            initial_state: None,
            limit,
            pending: Semaphore::new(PENDING),
            known: Mutex::new(Known {
                at: None,
                highest: 0,
            }),
        }
    }

    /// Checks that an acceptor is this member, and has not left the epoch.
    fn check_identity(&self, state: &AcceptorState<S>) -> Result<(), AcceptorReply<S>> {
        let Membership { epoch, first, .. } = &state.membership;
        let is_ours = *first == self.membership.first;
        if is_ours && *epoch > self.membership.epoch {
            return Err(AcceptorReply::Moved(state.clone().into()));
        }
        match state.is_member(&self.membership, &self.name) {
            true if is_ours => Ok(()),
            false if is_ours || first.is_empty() => Err(silent(RECREATED)),
            _ => Err(silent(OTHER_REGISTER)),
        }
    }

    /// Reads the acceptor, and lets it join the epoch if it has not yet. An acceptor that belongs
    /// to another register, or that went back to an older version, does not count.
    async fn read(
        &self,
        highest: &mut u64,
    ) -> Result<Versioned<AcceptorState<S>, R::Version>, AcceptorReply<S>> {
        for _ in 0..TRIES {
            let at = self.register.read().await?;
            if at.version.token() < *highest {
                return Err(silent(
                    "it was restored from a backup and lacks later votes, so it no longer counts: the other members continue without it",
                ));
            }
            *highest = at.version.token();
            self.check_identity(&at.state)?;
            if at.state.membership == self.membership {
                return Ok(at);
            }
            let Some(initial_state) = self
                .initial_state
                .as_ref()
                .filter(|_| at.state.membership.epoch < self.membership.epoch)
            else {
                return Err(silent("its acceptor belongs to other members"));
            };
            let initial_state = AcceptorState {
                uid: at.state.uid,
                ..initial_state.clone()
            };
            match self
                .register
                .compare_and_swap(&at.version, &initial_state)
                .await
            {
                Ok(version) => {
                    *highest = version.token();
                    return Ok(Versioned {
                        state: initial_state,
                        version,
                    });
                }
                // Another client may have done the same.
                Err(RegisterError::Conflict) => {}
                Err(failure) => return Err(failure.into()),
            }
        }
        Err(silent(BUSY))
    }

    /// Reads the accepted value.
    pub async fn read_accepted(&self) -> AcceptorReply<S> {
        self.limited(async {
            let mut highest = self.known.lock().await.highest;
            match self.read(&mut highest).await {
                Ok(at) => {
                    let accepted = at.state.accepted.clone();
                    let mut known = self.known.lock().await;
                    // Another task may have read a newer version in the meantime.
                    if highest >= known.highest {
                        *known = Known {
                            at: Some(at),
                            highest,
                        };
                    }
                    AcceptorReply::Has(accepted)
                }
                Err(other) => other,
            }
        })
        .await
    }

    /// Phase 1.
    pub async fn prepare(&self, ballot: &Ballot) -> AcceptorReply<S> {
        self.step(
            |state| state.prepare(ballot),
            |state| AcceptorReply::Has(state.accepted.clone()),
        )
        .await
    }

    /// Phase 2.
    pub async fn accept(&self, ballot: &Ballot, value: &S, next: &Ballot) -> AcceptorReply<S> {
        self.step(
            |state| state.accept(ballot, value, next),
            |_| AcceptorReply::Accepted,
        )
        .await
    }

    /// Streams what the acceptor has accepted, now and after each change. A broken watch is opened
    /// again.
    ///
    /// The stream waits for no lock of the member: it would block others while nobody polls it.
    pub fn changes(self: &Arc<Self>) -> BoxStream<'static, AcceptorReply<S>> {
        let cached = self
            .known
            .try_lock()
            .ok()
            .and_then(|known| known.at.clone());
        let first = Arc::clone(self).watch_from(cached);
        let later = stream::repeat(Arc::clone(self)).then(|member| async move {
            sleep(WATCH_PAUSE).await;
            member.watch_from(None).await
        });
        stream::once(first).chain(later).flatten().boxed()
    }

    /// Streams this state, or the current one, and those after it until the watch ends.
    async fn watch_from(
        self: Arc<Self>,
        cached: Option<Versioned<AcceptorState<S>, R::Version>>,
    ) -> BoxStream<'static, AcceptorReply<S>> {
        let from = match cached {
            Some(at) => at,
            None => match timeout(self.limit, self.register.read()).await {
                Ok(Ok(at)) => at,
                _ => return stream::empty().boxed(),
            },
        };
        let later = self
            .register
            .watch(&from.version)
            .filter_map(std::future::ready);
        stream::iter([from])
            .chain(later)
            .map(move |at| self.observe(at))
            .boxed()
    }

    /// Returns what a watched state says, and caches it for the next step.
    fn observe(&self, at: Versioned<AcceptorState<S>, R::Version>) -> AcceptorReply<S> {
        if let Err(reply) = self.check_identity(&at.state) {
            return reply;
        }
        if at.state.membership != self.membership {
            return silent("it has not joined these members");
        }
        let accepted = at.state.accepted.clone();
        if let Ok(mut known) = self.known.try_lock()
            && at.version.token() > known.highest
        {
            known.highest = at.version.token();
            known.at = Some(at);
        }
        AcceptorReply::Has(accepted)
    }

    async fn step(
        &self,
        apply: impl Fn(&AcceptorState<S>) -> Result<Option<AcceptorState<S>>, HigherPromise>,
        answer: impl Fn(&AcceptorState<S>) -> AcceptorReply<S>,
    ) -> AcceptorReply<S> {
        self.limited(async {
            let mut known = self.known.lock().await;
            for _ in 0..TRIES {
                let remembered = known.at.is_some();
                let at = match known.at.take() {
                    Some(at) => at,
                    None => match self.read(&mut known.highest).await {
                        Ok(at) => at,
                        Err(other) => return other,
                    },
                };
                match apply(&at.state) {
                    // The cached state may be outdated. Only a read or a successful write is a
                    // definite reply.
                    Ok(None) | Err(_) if remembered => {}
                    Ok(None) => {
                        let given = answer(&at.state);
                        known.at = Some(at);
                        return given;
                    }
                    Err(refusal) => {
                        known.at = Some(at);
                        return AcceptorReply::Refused(refusal);
                    }
                    Ok(Some(next)) => {
                        match self.register.compare_and_swap(&at.version, &next).await {
                            Ok(version) => {
                                let given = answer(&next);
                                known.highest = version.token();
                                known.at = Some(Versioned {
                                    state: next,
                                    version,
                                });
                                return given;
                            }
                            Err(RegisterError::Conflict) => {}
                            Err(failure) => return failure.into(),
                        }
                    }
                }
            }
            silent(BUSY)
        })
        .await
    }

    async fn limited(&self, step: impl Future<Output = AcceptorReply<S>>) -> AcceptorReply<S> {
        let Ok(_permit) = self.pending.try_acquire() else {
            return AcceptorReply::Silent("it has not answered earlier requests yet".to_owned());
        };
        match timeout(self.limit, step).await {
            Ok(answer) => answer,
            Err(_) => {
                AcceptorReply::Silent(format!("no answer within {} ms", self.limit.as_millis()))
            }
        }
    }
}

fn silent<S>(why: &str) -> AcceptorReply<S> {
    AcceptorReply::Silent(why.to_owned())
}
