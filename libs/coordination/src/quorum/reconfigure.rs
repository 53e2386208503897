//! A register whose members can be replaced, any number at a time.
//!
//! Each set of members is an **epoch**. The last value of an epoch names the members of the next
//! one. It is chosen like any other value, so an epoch has exactly one successor, even if several
//! clients propose a change at once. Nothing is chosen after it. A client that reads it continues
//! in the next epoch. Two changes are two epochs, and the next reader completes a change that its
//! author left unfinished. The members of two epochs need not overlap.
//!
//! Acceptors of the next epoch start with the register's value, accepted under the ballot of the
//! value *before* the last one. That ballot is part of the last value, so all clients use the same.
//! They cannot use the last value's own ballot: a client that completes its write again chooses it
//! under a higher ballot. An acceptor that started with the higher ballot would outbid values
//! already chosen in the next epoch.
//!
//! Sources: Lamport, Malkhi and Zhou, "Stoppable Paxos", 2008, and "Vertical Paxos", 2009. The
//! procedure of CASPaxos itself (section 2.3 of its paper) changes one member at a time and must
//! know all proposers. Here, any client of an API server is a proposer.

use std::{collections::BTreeMap, future::Future, sync::Arc, time::Duration};

use futures::{StreamExt, future::join_all, stream::BoxStream};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{
    Accepted, AcceptorState, Ballot, EpochError, InvalidAcceptor, Member, Membership,
    QuorumRegister, Value, object::RECREATED,
};
use crate::{Register, RegisterError, Session, Versioned};

/// The most epochs that one read follows.
const MAX_EPOCH_HOPS: usize = 64;

/// A value of a register with changing members.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Chosen<S> {
    /// The value; `None` if the members were changed before a value was chosen.
    pub value: Option<S>,
    /// The next epoch. Only the last value of an epoch has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextEpoch>,
}

/// The epoch that follows the last value of another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NextEpoch {
    /// Its members.
    #[serde(alias = "place")]
    pub membership: Membership,
    /// The ballot of the value before the last one. Acceptors of the next epoch start with it.
    pub after: Ballot,
}

impl NextEpoch {
    /// Returns whether a client of these members may have written this.
    fn follows(&self, present: &Membership) -> bool {
        let Self { membership, after } = self;
        (membership.epoch, &membership.first) == (present.epoch + 1, &present.first)
            && membership.is_within_limits()
            && after.is_within_limits()
    }

    /// Returns the state that this epoch's acceptors start with, if the register has this value.
    #[must_use]
    pub fn first_state<S>(self, value: Option<S>) -> AcceptorState<Chosen<S>> {
        let accepted = value.is_some().then_some(Accepted {
            ballot: self.after,
            value: Chosen { value, next: None },
        });
        AcceptorState {
            membership: self.membership,
            accepted,
            ..AcceptorState::default()
        }
    }
}

/// Access to the acceptors on all clusters.
pub trait Transport<S: Value>: Send + Sync + 'static {
    /// An acceptor's register.
    type Acceptor: Register<State = AcceptorState<Chosen<S>>>;

    /// Returns the acceptor in this cluster. Every call fails with a reason if the cluster is
    /// unknown.
    fn acceptor(&self, cluster: &str) -> Self::Acceptor;

    /// Reserves the acceptor in `cluster` for this register, and returns its uid. Creates the
    /// acceptor if there is none. `present` are the current members.
    ///
    /// # Errors
    /// See [`JoinError`].
    fn joinable(
        &self,
        cluster: &str,
        present: &Membership,
    ) -> impl Future<Output = Result<String, JoinError>> + Send;
}

/// Reasons why a cluster cannot become a member.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The cluster cannot be reached, or rejects the call.
    #[error(transparent)]
    Call(#[from] RegisterError),
    /// The cluster does not reply.
    #[error("no answer")]
    Silent,
    /// The API server is broken.
    #[error("the API server returned an acceptor without a uid")]
    NoUid,
    /// Another program wrote the acceptor.
    #[error(transparent)]
    Invalid(#[from] InvalidAcceptor),
    /// The acceptor was a member and lost its data.
    #[error("{RECREATED}; delete it there to let it join again")]
    Recreated,
    /// The acceptor has not kept its reservation.
    #[error(
        "its acceptor has no spec.firstMembers: install the CustomResourceDefinitions of this version there"
    )]
    NotReserved,
    /// The acceptor belongs to another register.
    #[error(
        "its acceptor {acceptor} belongs to another register, created on {clusters}: delete it there if that register is not used any more"
    )]
    OtherRegister {
        /// Namespace and name.
        acceptor: String,
        /// The first members of the other register.
        clusters: String,
    },
}

/// Reasons why members were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReconfigureError {
    /// Another client changed the members at the same time.
    #[error("another client changed the members to {at} (epoch {}): check whether your change is still needed", at.epoch)]
    Moved {
        /// The current members.
        at: Membership,
    },
    /// Some of the new members are unreachable or cannot join. Each must reply once, since a member
    /// without an acceptor would count as lost.
    #[error("nothing was changed, since these clusters cannot become members: {why}")]
    Unready {
        /// The reason for each.
        why: String,
    },
    /// No majority of the current members is available.
    #[error(transparent)]
    Failed(#[from] RegisterError),
}

/// How a client uses a register.
#[derive(Clone)]
pub struct RegisterOptions {
    /// The register's name in error messages.
    pub name: String,
    /// The participant.
    pub session: Session,
    /// The time limit of a call.
    pub limit: Duration,
}

/// A register whose members can be replaced.
pub struct ReconfigurableRegister<S: Value, L: Transport<S>> {
    transport: L,
    initial: S,
    options: RegisterOptions,
    now: watch::Sender<Arc<Epoch<S, L>>>,
}

struct Epoch<S: Value, L: Transport<S>> {
    membership: Membership,
    register: QuorumRegister<Chosen<S>, L::Acceptor>,
}

impl<S: Value, L: Transport<S>> ReconfigurableRegister<S, L> {
    /// Creates a register from the state of an acceptor that is or was a member. It has the value
    /// `initial` until one is chosen.
    ///
    /// This does not contact any cluster.
    #[must_use]
    pub fn new(
        transport: L,
        state: &AcceptorState<Chosen<S>>,
        initial: S,
        options: RegisterOptions,
    ) -> Self {
        let now = watch::Sender::new(Arc::new(Epoch::new(&transport, state, &options)));
        Self {
            transport,
            initial,
            options,
            now,
        }
    }

    /// Returns the latest members known to this client.
    #[must_use]
    pub fn membership(&self) -> Membership {
        self.now().membership.clone()
    }

    /// Replaces the members by the acceptors in these clusters. All of them must be reachable, and
    /// a majority of the current members.
    ///
    /// # Errors
    /// See [`ReconfigureError`]. The next reader completes an unfinished change.
    pub async fn reconfigure(&self, clusters: &[String]) -> Result<Membership, ReconfigureError> {
        let from = self.current().await?.0.membership.clone();
        let to = Membership {
            epoch: from.epoch + 1,
            members: self.joinable(clusters, &from).await?,
            first: from.first.clone(),
        };
        if !to.is_within_limits() {
            let why = "they are more than 15, or a name is too long".to_owned();
            return Err(ReconfigureError::Unready { why });
        }
        if to.members == from.members {
            return Ok(from);
        }
        let mut why = "other writers keep changing it".to_owned();
        for _ in 0..MAX_EPOCH_HOPS {
            // After the change, this read lets the new members join.
            let (now, at) = self.current().await?;
            if now.membership == to {
                return Ok(to);
            }
            if now.membership.epoch > from.epoch {
                return Err(ReconfigureError::Moved {
                    at: now.membership.clone(),
                });
            }
            let next = NextEpoch {
                membership: to.clone(),
                after: at.version.clone(),
            };
            let last = Chosen {
                value: (at.version.round > 0).then_some(at.state),
                next: Some(next),
            };
            match now.register.swap_epoch(&at.version, &last).await {
                Ok(_) | Err(EpochError::Moved(_) | EpochError::Failed(RegisterError::Conflict)) => {
                }
                Err(EpochError::Failed(RegisterError::Unknown(unknown))) => why = unknown,
                Err(EpochError::Failed(refused)) => return Err(refused.into()),
            }
        }
        Err(RegisterError::Unknown(why).into())
    }

    async fn joinable(
        &self,
        clusters: &[String],
        present: &Membership,
    ) -> Result<BTreeMap<String, String>, ReconfigureError> {
        let asked = clusters.iter().map(|cluster| async move {
            // It may take three calls: a read, a create and an update.
            let uid = self.transport.joinable(cluster, present);
            let uid = tokio::time::timeout(self.options.limit.saturating_mul(3), uid).await;
            (cluster.clone(), uid.unwrap_or(Err(JoinError::Silent)))
        });
        let (mut members, mut unready) = (BTreeMap::new(), Vec::new());
        for (cluster, uid) in join_all(asked).await {
            match uid {
                Ok(uid) => match members.iter().find(|(_, other)| **other == uid) {
                    Some((one, _)) => {
                        unready.push(format!("{cluster}: it is the same cluster as {one}"));
                    }
                    None => drop(members.insert(cluster, uid)),
                },
                Err(why) => unready.push(format!("{cluster}: {why}")),
            }
        }
        if clusters.is_empty() {
            unready.push("no cluster was named".to_owned());
        }
        if unready.is_empty() {
            Ok(members)
        } else {
            Err(ReconfigureError::Unready {
                why: unready.join("; "),
            })
        }
    }

    /// Returns the current epoch and its value.
    async fn current(&self) -> Result<(Arc<Epoch<S, L>>, Versioned<S, Ballot>), RegisterError> {
        for _ in 0..MAX_EPOCH_HOPS {
            let now = self.now();
            let there = match now.register.read_epoch().await {
                Ok(Versioned {
                    state: Chosen { value, next: None },
                    version,
                }) => {
                    let state = value.unwrap_or_else(|| self.initial.clone());
                    return Ok((now, Versioned { state, version }));
                }
                Ok(Versioned {
                    state:
                        Chosen {
                            value,
                            next: Some(next),
                        },
                    ..
                }) if next.follows(&now.membership) => next.first_state(value),
                Ok(_) => {
                    let why = "its value names members that cannot follow its own: another program has written its acceptors";
                    return Err(RegisterError::Refused(why.to_owned()));
                }
                Err(EpochError::Moved(there)) => *there,
                Err(EpochError::Failed(failure)) => return Err(failure),
            };
            self.enter_epoch(&there);
        }
        Err(RegisterError::Unknown(
            "its members keep changing".to_owned(),
        ))
    }

    fn enter_epoch(&self, there: &AcceptorState<Chosen<S>>) {
        self.now.send_if_modified(|now| {
            let is_later = now.membership.epoch < there.membership.epoch;
            if is_later {
                *now = Arc::new(Epoch::new(&self.transport, there, &self.options));
            }
            is_later
        });
    }

    fn now(&self) -> Arc<Epoch<S, L>> {
        Arc::clone(&self.now.borrow())
    }
}

impl<S: Value, L: Transport<S>> Epoch<S, L> {
    fn new(transport: &L, state: &AcceptorState<Chosen<S>>, options: &RegisterOptions) -> Self {
        let RegisterOptions {
            name,
            session,
            limit,
        } = options;
        let membership = state.membership.clone();
        let member =
            |cluster: &str| Member::of(state, cluster, transport.acceptor(cluster), *limit);
        let members = membership.clusters().map(member).collect();
        let none = Chosen {
            value: None,
            next: None,
        };
        Self {
            register: QuorumRegister::new(members, none, name, session.clone()),
            membership,
        }
    }
}

impl<S: Value, L: Transport<S>> Register for ReconfigurableRegister<S, L> {
    type State = S;
    type Version = Ballot;

    async fn read(&self) -> Result<Versioned<S, Ballot>, RegisterError> {
        Ok(self.current().await?.1)
    }

    async fn compare_and_swap(&self, base: &Ballot, next: &S) -> Result<Ballot, RegisterError> {
        match self
            .now()
            .register
            .swap_epoch(
                base,
                &Chosen {
                    value: Some(next.clone()),
                    next: None,
                },
            )
            .await
        {
            Ok(ballot) => Ok(ballot),
            // Nothing was written. The next read continues in the new epoch.
            Err(EpochError::Moved(_)) => Err(RegisterError::Conflict),
            Err(EpochError::Failed(failure)) => Err(failure),
        }
    }

    fn watch(&self, from: &Ballot) -> BoxStream<'static, Option<Versioned<S, Ballot>>> {
        let mut epochs = self.now.subscribe();
        let values = self.now().register.watch(from).map(|chosen| {
            // Only a read leads from an epoch's last value to the next epoch.
            let Versioned { state, version } = chosen.filter(|at| at.state.next.is_none())?;
            state.value.map(|state| Versioned { state, version })
        });
        values
            .take_until(async move { epochs.changed().await })
            .boxed()
    }

    fn name(&self) -> String {
        self.options.name.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::Chosen;

    #[test]
    fn a_stored_change_of_members_with_the_field_place_is_read() {
        let text = r#"{"value":7,"next":{"place":{"epoch":2,"members":{"eu":"u"}},"after":{"round":1,"proposer":"p"}}}"#;
        let next = serde_json::from_str::<Chosen<i64>>(text).unwrap().next;
        assert_eq!(next.unwrap().membership.members["eu"], "u");
    }
}
