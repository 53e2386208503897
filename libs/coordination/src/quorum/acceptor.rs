//! A Paxos acceptor as a pure state machine: its promise and its accepted value.
//!
//! Source: Rystsov, "CASPaxos: Replicated State Machines without logs", 2018. The invariants are
//! those of Paxos: promises only rise, nothing is accepted below a promise, and one ballot has one
//! value.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// The highest round and epoch that is read. A higher one is not reached by counting, and would
/// leave no room to go on.
const HIGHEST_NUMBER: u64 = 1 << 53;
/// The most members of a register.
const MOST_MEMBERS: usize = 15;
/// The most bytes of a cluster's name, a uid and a proposer's id.
const LONGEST_ID: usize = 64;

/// Orders the attempts of all proposers. No two proposers use the same ballot.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round. Each chosen value has a higher round than the value before it, so the round is
    /// its fencing token.
    pub round: u64,
    /// The proposer's id.
    pub proposer: String,
}

impl Ballot {
    /// Returns whether a client may have written this.
    pub(super) const fn is_within_limits(&self) -> bool {
        self.round <= HIGHEST_NUMBER && self.proposer.len() <= LONGEST_ID
    }

    /// Returns this proposer's ballot in the next round.
    #[must_use]
    pub fn next(&self) -> Self {
        Self {
            round: self.round.saturating_add(1),
            proposer: self.proposer.clone(),
        }
    }
}

/// A value and the ballot that it was accepted under.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Accepted<S> {
    /// The ballot.
    pub ballot: Ballot,
    /// The value.
    pub value: S,
}

/// The uids of acceptors by cluster name.
pub type AcceptorUids = BTreeMap<String, String>;

/// Lists the names of the clusters, for messages.
pub fn cluster_names(uids: &AcceptorUids) -> String {
    uids.keys().cloned().collect::<Vec<_>>().join(", ")
}

/// The members of a register during one epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The number of the epoch, from 1; 0 means that the acceptor is not a member yet.
    pub epoch: u64,
    /// The uids of the register's acceptors by cluster name. An acceptor that was deleted and
    /// created again has another uid and is no member.
    pub members: AcceptorUids,
    /// The members of the first epoch. They tell the register from others of the same name.
    #[serde(default)]
    pub first: AcceptorUids,
}

impl Membership {
    /// Returns whether a client may have written this.
    pub(super) fn is_within_limits(&self) -> bool {
        let fits = |uids: &AcceptorUids| {
            let mut ids = uids.keys().chain(uids.values());
            uids.len() <= MOST_MEMBERS && ids.all(|id| id.len() <= LONGEST_ID)
        };
        self.epoch <= HIGHEST_NUMBER
            && (self.epoch == 0) == self.members.is_empty()
            && fits(&self.members)
            && fits(&self.first)
    }

    /// Returns the names of the clusters.
    pub fn clusters(&self) -> impl Iterator<Item = &str> {
        self.members.keys().map(String::as_str)
    }

    /// Returns the size of a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        majority_of(self.members.len())
    }
}

/// Returns the size of a majority of this many members.
pub const fn majority_of(members: usize) -> usize {
    members / 2 + 1
}

/// Lists the names of the clusters, for messages.
impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&cluster_names(&self.members))
    }
}

/// The state of an acceptor.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AcceptorState<S> {
    /// The members it belongs to. It is empty for acceptors that cannot be replaced, such as those
    /// in memory.
    pub membership: Membership,
    /// The promise: nothing below this ballot is accepted.
    pub promised: Ballot,
    /// The last accepted value.
    pub accepted: Option<Accepted<S>>,
    /// The accepted value's text as it was read. A promise writes it back unchanged, whichever
    /// version of this program wrote it.
    #[serde(skip)]
    pub text: Option<String>,
    /// The acceptor's uid, if it can be deleted and created again.
    #[serde(skip)]
    pub uid: Option<String>,
}

impl<S> Default for AcceptorState<S> {
    fn default() -> Self {
        Self {
            membership: Membership::default(),
            promised: Ballot::default(),
            accepted: None,
            text: None,
            uid: None,
        }
    }
}

/// The acceptor has promised this higher ballot, so it rejects the request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HigherPromise(pub Ballot);

impl<S: Clone> AcceptorState<S> {
    /// Returns the initial state of an acceptor that joins the members of this one. The state is
    /// the same as if it had accepted the same value.
    #[must_use]
    pub fn joined(&self) -> Self {
        let promised = self
            .accepted
            .as_ref()
            .map_or_default(|accepted| accepted.ballot.clone());
        Self {
            promised,
            uid: None,
            ..self.clone()
        }
    }

    /// Returns whether this acceptor is the member in `cluster`.
    #[must_use]
    pub fn is_member(&self, membership: &Membership, cluster: &str) -> bool {
        self.uid.is_none() || membership.members.get(cluster) == self.uid.as_ref()
    }

    /// Phase 1: promises the ballot. Returns `Ok(None)` if it has promised this ballot already.
    ///
    /// # Errors
    /// If it has promised a higher ballot.
    pub fn prepare(&self, ballot: &Ballot) -> Result<Option<Self>, HigherPromise> {
        self.answers(ballot)?;
        if self.promised == *ballot {
            return Ok(None);
        }
        Ok(Some(Self {
            promised: ballot.clone(),
            ..self.clone()
        }))
    }

    /// Phase 2: accepts a value, and promises `next` to the same proposer, whose next value then
    /// needs no phase 1. Returns `Ok(None)` if it has accepted this ballot already.
    ///
    /// # Errors
    /// If it has promised a higher ballot.
    pub fn accept(
        &self,
        ballot: &Ballot,
        value: &S,
        next: &Ballot,
    ) -> Result<Option<Self>, HigherPromise> {
        if self
            .accepted
            .as_ref()
            .is_some_and(|accepted| accepted.ballot == *ballot)
        {
            return Ok(None);
        }
        self.answers(ballot)?;
        let accepted = Some(Accepted {
            ballot: ballot.clone(),
            value: value.clone(),
        });
        Ok(Some(Self {
            promised: next.clone().max(ballot.clone()),
            accepted,
            text: None,
            ..self.clone()
        }))
    }

    fn answers(&self, ballot: &Ballot) -> Result<(), HigherPromise> {
        if *ballot < self.promised {
            Err(HigherPromise(self.promised.clone()))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(round: u64, proposer: &str) -> Ballot {
        Ballot {
            round,
            proposer: proposer.to_owned(),
        }
    }

    #[test]
    fn nothing_is_accepted_below_a_promise() {
        let fresh = AcceptorState::<u8>::default();
        let promised = fresh.prepare(&ballot(2, "a")).unwrap().unwrap();
        assert_eq!(promised.prepare(&ballot(2, "a")), Ok(None));
        let higher = HigherPromise(ballot(2, "a"));
        assert_eq!(promised.prepare(&ballot(1, "z")), Err(higher.clone()));
        assert_eq!(
            promised.accept(&ballot(1, "z"), &7, &ballot(2, "z")),
            Err(higher)
        );
        let accepted = promised
            .accept(&ballot(2, "a"), &7, &ballot(3, "a"))
            .unwrap()
            .unwrap();
        assert_eq!(
            (
                accepted.promised.clone(),
                accepted.accepted.clone().unwrap().value
            ),
            (ballot(3, "a"), 7)
        );
        // A repeated request changes nothing, and another proposer's in this round is too late.
        assert_eq!(
            accepted.accept(&ballot(2, "a"), &7, &ballot(3, "a")),
            Ok(None)
        );
        assert!(
            accepted
                .accept(&ballot(2, "b"), &8, &ballot(3, "b"))
                .is_err()
        );
    }
}
