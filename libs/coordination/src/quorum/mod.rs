//! A register that spans N independent API servers. It survives the loss of any minority of them,
//! and its safety does not depend on clocks.
//!
//! Source: Rystsov, "CASPaxos: Replicated State Machines without logs", 2018. A write takes two
//! rounds of requests to all members, prepare and accept, and succeeds when a majority has replied.
//! A **stable leader**, the proposer that also wrote the value before, needs one round only,
//! because each accept promises the next ballot to the same proposer. A read takes one round if a
//! majority shows the same value. Otherwise it first completes the write that it finds unfinished.
//!
//! A stable leader sends its requests to the **fast quorum**, the majority that replied first last
//! time. It asks the other members only if one of these is late. This saves work on the other API
//! servers, whose replies would come too late to matter. They receive the last value shortly
//! afterwards.
//!
//! Unlike in plain CASPaxos, each round chooses at most one value, so the round can serve as a
//! fencing token.

mod acceptor;
mod catch_up;
mod learner;
mod member;
mod object;
mod open;
mod open_error;
mod proposer;
mod reconfigure;
mod registry;
mod round;
mod status;
mod survey;
mod transport;

use std::{fmt::Debug, sync::Arc, time::Duration};

use futures::stream::BoxStream;
use tokio::{sync::Mutex, time::sleep};

pub use acceptor::{Accepted, AcceptorState, AcceptorUids, Ballot, HigherPromise, Membership};
pub use member::{AcceptorReply, Member};
pub use object::InvalidAcceptor;
pub use open::{KubeQuorum, QuorumClient};
pub use open_error::OpenError;
pub use proposer::{Prepared, Proposer};
pub use reconfigure::{
    Chosen, JoinError, NextEpoch, ReconfigurableRegister, ReconfigureError, RegisterOptions,
    Transport,
};
pub use registry::ForgetError;
pub use status::{RegisterStatus, list_registers};
pub use transport::KubeTransport;

use crate::{Register, RegisterError, Session, Version, Versioned};
use acceptor::majority_of;
use catch_up::{CatchUp, CatchUpWrite};
use round::{FastQuorum, RoundError};

/// The most attempts of a read or a write while others propose too.
const TRIES: usize = 16;

impl Version for Ballot {
    fn token(&self) -> u64 {
        self.round
    }
}

/// A value that acceptors can hold.
pub trait Value: Clone + Debug + PartialEq + Send + Sync + 'static {}
impl<S: Clone + Debug + PartialEq + Send + Sync + 'static> Value for S {}

/// A register over the acceptors of several members.
pub struct QuorumRegister<S, R: Register> {
    members: Vec<Arc<Member<S, R>>>,
    initial: S,
    name: String,
    session: Session,
    proposer: Mutex<Proposer<S>>,
    /// The majority that accepted this proposer's last value.
    fast: parking_lot::Mutex<FastQuorum>,
    /// The ballot of the value that this proposer's last conflict was with.
    conflict: parking_lot::Mutex<Ballot>,
    catch_up: CatchUp<S, R>,
}

/// Reasons why the register of one epoch cannot serve a request.
#[derive(Debug)]
pub(crate) enum EpochError<S> {
    /// Nothing was written. The register has new members, and one of them has this state.
    Moved(Box<AcceptorState<S>>),
    /// The request failed as on any register.
    Failed(RegisterError),
}

impl<S> From<RegisterError> for EpochError<S> {
    fn from(failure: RegisterError) -> Self {
        Self::Failed(failure)
    }
}

impl<S> From<EpochError<S>> for RegisterError {
    fn from(error: EpochError<S>) -> Self {
        match error {
            EpochError::Failed(failure) => failure,
            EpochError::Moved(there) => {
                Self::Refused(format!("its members were changed to {}", there.membership))
            }
        }
    }
}

impl<S: Value, R: Register<State = AcceptorState<S>>> QuorumRegister<S, R> {
    /// Creates a register over these members. It has the value `initial` until one is chosen. Error
    /// messages call it `name`.
    #[must_use]
    pub fn new(members: Vec<Arc<Member<S, R>>>, initial: S, name: &str, session: Session) -> Self {
        let proposer = Proposer::new(session.random.id(), members.len());
        Self {
            members,
            initial,
            name: name.to_owned(),
            session,
            proposer: Mutex::new(proposer),
            fast: parking_lot::Mutex::default(),
            conflict: parking_lot::Mutex::default(),
            catch_up: CatchUp::default(),
        }
    }

    /// Returns the value before any was chosen.
    fn none(&self) -> Accepted<S> {
        Accepted {
            ballot: Ballot::default(),
            value: self.initial.clone(),
        }
    }

    /// Phase 1: returns a promised ballot, and the latest value that may have been chosen.
    async fn prepare(
        &self,
        proposer: &mut Proposer<S>,
    ) -> Result<(Ballot, Accepted<S>), RoundError<S>> {
        let ballot = proposer.prepare();
        let ask = |member: Arc<Member<S, R>>| {
            let ballot = ballot.clone();
            async move { member.prepare(&ballot).await }
        };
        let count = |member, accepted| proposer.promised(&ballot, member, accepted);
        let (prepared, _) = round::run(&self.members, None, ask, count).await?;
        match prepared {
            Prepared::After(latest) => Ok((ballot, latest.unwrap_or_else(|| self.none()))),
            Prepared::RoundUsed => Err(RoundError::Outbid(ballot.round)),
        }
    }

    /// Phase 2: returns the proposal once it is chosen.
    async fn accept(
        &self,
        proposer: &mut Proposer<S>,
        proposal: Accepted<S>,
        fast: Option<&FastQuorum>,
    ) -> Result<Accepted<S>, RoundError<S>> {
        let ask = |member: Arc<Member<S, R>>| {
            let Accepted { ballot, value } = proposal.clone();
            async move { member.accept(&ballot, &value, &ballot.next()).await }
        };
        let count = |member, _| proposer.accepted(&proposal.ballot, member).then_some(());
        let ((), by) = round::run(&self.members, fast, ask, count).await?;
        if !by.unasked.is_empty() {
            let member = |number: &usize| Arc::clone(&self.members[*number]);
            self.catch_up.schedule(CatchUpWrite {
                members: by.unasked.iter().map(member).collect(),
                ballot: proposal.ballot.clone(),
                value: proposal.value.clone(),
                next: proposal.ballot.next(),
            });
        }
        *self.fast.lock() = by;
        Ok(proposal)
    }

    /// Returns the value that a majority shows under one ballot, if there is one.
    async fn read_majority(&self, fast: Option<&FastQuorum>) -> Result<Accepted<S>, RoundError<S>> {
        let mut shown = Vec::new();
        let count = |_, accepted: Option<Accepted<S>>| {
            let accepted = accepted.unwrap_or_else(|| self.none());
            shown.push(accepted.ballot.clone());
            let same = shown.iter().filter(|ballot| **ballot == accepted.ballot);
            (same.count() >= majority_of(self.members.len())).then_some(accepted)
        };
        let ask = |member: Arc<Member<S, R>>| async move { member.read_accepted().await };
        Ok(round::run(&self.members, fast, ask, count).await?.0)
    }

    /// Completes an unfinished write, and returns the value that is chosen now.
    async fn settle(&self, proposer: &mut Proposer<S>) -> Result<Accepted<S>, EpochError<S>> {
        for _ in 0..TRIES {
            let chosen = match self.prepare(proposer).await {
                Ok((ballot, Accepted { value, .. })) => {
                    self.accept(proposer, Accepted { ballot, value }, None)
                        .await
                }
                Err(error) => Err(error),
            };
            match chosen {
                Ok(chosen) => return Ok(chosen),
                Err(error) => self.back_off(proposer, error).await?,
            }
        }
        Err(RegisterError::Unknown("other proposers keep changing it".to_owned()).into())
    }

    /// Returns a promised ballot for the value after `base`, if `base` is still the latest.
    async fn prepare_after(
        &self,
        proposer: &mut Proposer<S>,
        base: &Ballot,
    ) -> Result<Ballot, EpochError<S>> {
        // The author of `base` was promised the round after it.
        proposer.observe(base.next().round);
        for _ in 0..TRIES {
            match self.prepare(proposer).await {
                Ok((ballot, latest)) if latest.ballot == *base => return Ok(ballot),
                Ok((
                    ballot,
                    Accepted {
                        ballot: found,
                        value,
                    },
                )) => {
                    let before = std::mem::replace(&mut *self.conflict.lock(), found.clone());
                    // Reads do not show this value, so its proposer has left it on a minority. It
                    // blocks every write until it is completed.
                    if found == before && found > *base {
                        let _ = self
                            .accept(proposer, Accepted { ballot, value }, None)
                            .await;
                    }
                    break;
                }
                Err(error) => self.back_off(proposer, error).await?,
            }
        }
        // The new value was not sent. A read returns the current one.
        Err(RegisterError::Conflict.into())
    }

    /// Waits after a round that another proposer won. Returns any other failure.
    async fn back_off(
        &self,
        proposer: &mut Proposer<S>,
        error: RoundError<S>,
    ) -> Result<(), EpochError<S>> {
        match error {
            RoundError::Outbid(round) => proposer.observe(round),
            RoundError::Silent(why) => return Err(RegisterError::Unknown(why).into()),
            RoundError::Denied { why, .. } => return Err(RegisterError::Refused(why).into()),
            RoundError::Moved(there) => return Err(EpochError::Moved(there)),
        }
        // The random wait keeps two proposers from outbidding each other forever.
        sleep(self.session.random.up_to(Duration::from_millis(20))).await;
        Ok(())
    }

    /// Reads the value, unless the register has moved to a later epoch.
    pub(crate) async fn read_epoch(&self) -> Result<Versioned<S, Ballot>, EpochError<S>> {
        // The last writer usually wrote the latest value, and knows which members have it.
        let leads = self
            .proposer
            .try_lock()
            .is_ok_and(|proposer| proposer.leads().is_some());
        let fast = leads.then(|| self.fast.lock().clone());
        let found = match self.read_majority(fast.as_ref()).await {
            Ok(found) => found,
            Err(RoundError::Outbid(_)) => self.settle(&mut *self.proposer.lock().await).await?,
            Err(RoundError::Silent(why)) => return Err(RegisterError::Unknown(why).into()),
            Err(RoundError::Denied { why, .. }) => return Err(RegisterError::Refused(why).into()),
            Err(RoundError::Moved(there)) => return Err(EpochError::Moved(there)),
        };
        // A proposer that is busy learns the round by itself.
        if let Ok(mut proposer) = self.proposer.try_lock() {
            proposer.observe(found.ballot.round);
        }
        Ok(Versioned {
            state: found.value,
            version: found.ballot,
        })
    }

    /// Writes the value, unless the register has moved to a later epoch.
    pub(crate) async fn swap_epoch(
        &self,
        base: &Ballot,
        next: &S,
    ) -> Result<Ballot, EpochError<S>> {
        let mut proposer = self.proposer.lock().await;
        let (ballot, fast) = match proposer.resume(base) {
            Some(ballot) => (ballot, Some(self.fast.lock().clone())),
            None => (self.prepare_after(&mut proposer, base).await?, None),
        };
        let proposal = Accepted {
            ballot,
            value: next.clone(),
        };
        let unknown = match self.accept(&mut proposer, proposal, fast.as_ref()).await {
            Ok(chosen) => return Ok(chosen.ballot),
            // Some members may have accepted it, so it may still be chosen.
            Err(RoundError::Outbid(round)) => {
                proposer.observe(round);
                "another proposer intervened".to_owned()
            }
            Err(RoundError::Denied { why, by_all: true }) => {
                return Err(RegisterError::Refused(why).into());
            }
            Err(RoundError::Silent(why) | RoundError::Denied { why, .. }) => why,
            // The value may have been chosen before the change, and be the new members' first one.
            Err(RoundError::Moved(_)) => "its members were changed at the same time".to_owned(),
        };
        Err(RegisterError::Unknown(unknown).into())
    }
}

impl<S: Value, R: Register<State = AcceptorState<S>>> Register for QuorumRegister<S, R> {
    type State = S;
    type Version = Ballot;

    async fn read(&self) -> Result<Versioned<S, Ballot>, RegisterError> {
        Ok(self.read_epoch().await?)
    }

    async fn compare_and_swap(&self, base: &Ballot, next: &S) -> Result<Ballot, RegisterError> {
        Ok(self.swap_epoch(base, next).await?)
    }

    fn watch(&self, from: &Ballot) -> BoxStream<'static, Option<Versioned<S, Ballot>>> {
        learner::watch(self.members.iter().map(Member::changes).collect(), from)
    }

    fn name(&self) -> String {
        self.name.clone()
    }
}
