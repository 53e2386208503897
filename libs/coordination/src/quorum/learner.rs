//! A Paxos learner: it watches the acceptors, and reports a value when a majority has shown its
//! ballot. Such a value is chosen, so waiters need no read.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::time::{Instant, timeout_at};

use super::{Accepted, AcceptorReply, Ballot, Value, majority_of};
use crate::{Versioned, register::kube_register::watch_seconds};

/// How long a ballot may lack a majority before a read must decide on it: a watch may be broken, or
/// its proposer may have crashed.
const UNDECIDED: Duration = Duration::from_millis(500);
/// The most ballots without a majority that are remembered.
const MOST_BALLOTS: usize = 64;

/// Counts the members that accepted each ballot.
struct Learner {
    majority: usize,
    /// The latest ballot known to be chosen.
    chosen: Ballot,
    /// The members that have shown each later ballot.
    votes: BTreeMap<Ballot, BTreeSet<usize>>,
    /// When to ask for a read, unless a value is chosen before.
    read_at: Option<Instant>,
}

impl Learner {
    /// Counts a member's ballot. Returns whether that shows a new chosen value.
    fn count(&mut self, member: usize, ballot: &Ballot, now: Instant) -> bool {
        if *ballot <= self.chosen {
            return false;
        }
        let by = self.votes.entry(ballot.clone()).or_default();
        if !by.insert(member) {
            return false;
        }
        let is_chosen = by.len() >= self.majority;
        if is_chosen {
            self.votes.retain(|other, _| other > ballot);
            (self.chosen, self.read_at) = (ballot.clone(), None);
        } else if self.votes.len() > MOST_BALLOTS {
            self.votes.pop_first();
        }
        if !self.votes.is_empty() {
            self.read_at.get_or_insert(now + UNDECIDED);
        }
        is_chosen
    }
}

/// Streams the values chosen after `from`, as [`crate::Register::watch`] does, from the changes of
/// each member. The stream ends with the epoch, and lasts no longer than a watch of one object.
pub(super) fn watch<S: Value>(
    changes: Vec<BoxStream<'static, AcceptorReply<S>>>,
    from: &Ballot,
) -> BoxStream<'static, Option<Versioned<S, Ballot>>> {
    let learner = Learner {
        majority: majority_of(changes.len()),
        chosen: from.clone(),
        votes: BTreeMap::new(),
        read_at: None,
    };
    let numbered = changes.into_iter().enumerate();
    let events = stream::select_all(
        numbered.map(|(member, changes)| changes.map(move |change| (member, change))),
    );
    let end = Instant::now() + Duration::from_secs(watch_seconds().into());
    stream::unfold(Some((learner, events)), move |state| async move {
        let (mut learner, mut events) = state?;
        while Instant::now() < end {
            let Ok(event) = timeout_at(learner.read_at.unwrap_or(end), events.next()).await else {
                learner.read_at.take()?;
                return Some((None, Some((learner, events))));
            };
            match event? {
                (member, AcceptorReply::Has(Some(Accepted { ballot, value })))
                    if learner.count(member, &ballot, Instant::now()) =>
                {
                    let chosen = Versioned {
                        state: value,
                        version: ballot,
                    };
                    return Some((Some(chosen), Some((learner, events))));
                }
                (_, AcceptorReply::Moved(_)) => return Some((None, None)),
                _ => {}
            }
        }
        None
    })
    .boxed()
}
