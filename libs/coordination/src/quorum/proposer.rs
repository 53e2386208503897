//! A Paxos proposer as a pure state machine: its ballots, and what the replies of members allow.
//!
//! The register sends the requests, and the model checker searches the same code.

use std::collections::BTreeSet;

use super::{Accepted, Ballot, acceptor::majority_of};

/// The proposer of one client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposer<S> {
    id: String,
    majority: usize,
    /// The highest round seen.
    round: u64,
    phase: Phase<S>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase<S> {
    Idle,
    /// These members have promised the ballot, and this is the latest of their values.
    Preparing(Ballot, BTreeSet<usize>, Option<Accepted<S>>),
    /// These members have accepted the ballot's value.
    Accepting(Ballot, BTreeSet<usize>),
    /// The ballot's value is chosen, and its majority has promised the next ballot.
    Leading(Ballot),
}

/// The result of a majority's promises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Prepared<S> {
    /// The ballot may carry one value. It must follow from this one, the latest that may have been
    /// chosen.
    After(Option<Accepted<S>>),
    /// The ballot's round has a value already. A round is a fencing token, so it gets no other.
    RoundUsed,
}

impl<S> Proposer<S> {
    /// Creates a proposer for this number of members. No other proposer may have its id.
    #[must_use]
    pub const fn new(id: String, members: usize) -> Self {
        Self {
            id,
            majority: majority_of(members),
            round: 0,
            phase: Phase::Idle,
        }
    }

    /// Records a round that is in use, so that the next ballot is higher.
    pub fn observe(&mut self, round: u64) {
        self.round = self.round.max(round);
    }

    /// Begins phase 1, and returns its ballot.
    pub fn prepare(&mut self) -> Ballot {
        self.round = self.round.saturating_add(1);
        let ballot = Ballot {
            round: self.round,
            proposer: self.id.clone(),
        };
        self.phase = Phase::Preparing(ballot.clone(), BTreeSet::new(), None);
        ballot
    }

    /// Counts a member's promise. Returns the result if that completes a majority.
    pub fn promised(
        &mut self,
        ballot: &Ballot,
        member: usize,
        accepted: Option<Accepted<S>>,
    ) -> Option<Prepared<S>> {
        let Phase::Preparing(own, by, latest) = &mut self.phase else {
            return None;
        };
        if own != ballot || !by.insert(member) {
            return None;
        }
        if accepted.as_ref().map(|one| &one.ballot) > latest.as_ref().map(|one| &one.ballot) {
            *latest = accepted;
        }
        if by.len() < self.majority {
            return None;
        }
        let latest = latest.take();
        if latest
            .as_ref()
            .is_some_and(|latest| latest.ballot.round >= ballot.round)
        {
            self.phase = Phase::Idle;
            return Some(Prepared::RoundUsed);
        }
        self.phase = Phase::Accepting(ballot.clone(), BTreeSet::new());
        Some(Prepared::After(latest))
    }

    /// Counts a member that accepted the ballot's value. Returns whether that chooses the value.
    pub fn accepted(&mut self, ballot: &Ballot, member: usize) -> bool {
        let Phase::Accepting(own, by) = &mut self.phase else {
            return false;
        };
        let is_chosen = own == ballot && by.insert(member) && by.len() >= self.majority;
        if is_chosen {
            self.phase = Phase::Leading(ballot.clone());
        }
        is_chosen
    }

    /// Returns the ballot of this proposer's last value, if that makes it the stable leader.
    #[must_use]
    pub const fn leads(&self) -> Option<&Ballot> {
        match &self.phase {
            Phase::Leading(ballot) => Some(ballot),
            _ => None,
        }
    }

    /// Begins phase 2 for the value after `base`, if this proposer wrote `base` and so has the
    /// promises already. Returns its ballot.
    pub fn resume(&mut self, base: &Ballot) -> Option<Ballot> {
        let ballot = self.leads().filter(|last| *last == base)?.next();
        self.observe(ballot.round);
        self.phase = Phase::Accepting(ballot.clone(), BTreeSet::new());
        Some(ballot)
    }
}
