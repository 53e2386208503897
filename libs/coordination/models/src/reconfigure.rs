//! Model checks a change of members with the register's own acceptors and proposers: three
//! acceptors are replaced by one of them and two new ones, while two proposers append to the value.
//! `make soak` searches deeper.
//!
//! A sent request stays available: it may arrive at any time, never, or repeatedly, and its reply
//! may be lost. A late reply needs no state of its own: it equals one in time to a slow proposer.

use std::collections::{BTreeMap, BTreeSet};

use crate::search::{search, soak_depth};
use quorate_coordination::quorum::{
    Accepted, AcceptorState, Ballot, Chosen, Membership, NextEpoch, Prepared, Proposer,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

const BEFORE: [&str; 3] = ["a", "b", "c"];
const AFTER: [&str; 3] = ["c", "d", "e"];
const MAJORITY: usize = 2;
/// The first proposer changes the members with its first value.
const PROPOSERS: usize = 2;
/// The rounds of each proposer, all above that of the initial value.
const ROUNDS: [&[u64]; PROPOSERS] = [&[2, 3, 4], &[2, 3, 4]];
/// The depth of the search.
const DEPTH: usize = 10;
const AGREES: &str = "chosen values are final and in one order, also after a change of members";
const CHANGED: &str = "values are chosen after the change of members";
const UNCHANGED: &str = "values are chosen before the change of members";

/// The correct register, or one with a defect that must be detected.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Variant {
    Right,
    /// New members start empty.
    Empty,
    /// Proposers follow the last value before it is chosen.
    Early,
    /// New members start with the last value's own ballot.
    Higher,
}

/// What has happened before the search begins.
#[derive(Clone, Copy, PartialEq)]
enum Start {
    /// Two of the members have a value.
    FirstValue,
    /// The first proposer has changed the members in its first round, and none of its requests
    /// arrives late.
    ChangedMembers,
}

/// The proposers that appended to the list, in order.
type Value = Chosen<Vec<u8>>;
type State = AcceptorState<Value>;

/// A request to the members of an epoch, with the initial state for those that join late.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Prepare(Ballot, State),
    Accept(Ballot, Value, State),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Client {
    round: u64,
    /// The latest known members, as the state of one of them.
    there: State,
    changed: bool,
    /// The proposer of the write in progress.
    proposer: Option<Proposer<Value>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct System {
    acceptors: BTreeMap<&'static str, State>,
    proposers: Vec<Client>,
    sent: BTreeSet<Message>,
    /// Everything that was ever accepted, by epoch and ballot, and by which acceptors.
    accepted: BTreeMap<(u64, Ballot), (Value, BTreeSet<&'static str>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    /// A proposer starts or restarts in this round.
    Start(usize, u64),
    /// A request arrives, and its reply does or does not.
    Arrive(Box<Message>, &'static str, bool),
}

/// An acceptor's reply.
enum Answer {
    Has(State),
    Refused,
    /// The acceptor belongs to a later epoch.
    Moved(State),
}

struct MemberChange {
    variant: Variant,
    start: Start,
    /// The rounds of each proposer.
    rounds: [&'static [u64]; PROPOSERS],
    /// Whether replies are lost.
    lossy: bool,
}

/// Returns the membership of an epoch. The epoch determines the members.
fn membership(epoch: u64) -> Membership {
    Membership {
        epoch,
        ..Membership::default()
    }
}

fn ballot(round: u64, proposer: usize) -> Ballot {
    Ballot {
        round,
        proposer: proposer.to_string(),
    }
}

impl MemberChange {
    /// Delivers a request to an acceptor, and returns its reply.
    fn arrive(&self, system: &mut System, message: &Message, to: &'static str) -> Answer {
        let (Message::Prepare(ballot, begins) | Message::Accept(ballot, _, begins)) = message;
        let mut state = system.acceptors[to].clone();
        if state.membership.epoch > begins.membership.epoch {
            return Answer::Moved(state);
        }
        if state.membership.epoch < begins.membership.epoch {
            state = begins.joined();
            if self.variant == Variant::Empty {
                state = State {
                    membership: state.membership,
                    ..State::default()
                };
            }
        }
        system.acceptors.insert(to, state.clone());
        let next = match message {
            Message::Prepare(..) => state.prepare(ballot),
            Message::Accept(_, value, _) => state.accept(ballot, value, &ballot.next()),
        };
        let Ok(next) = next else {
            return Answer::Refused;
        };
        let next = next.unwrap_or(state);
        if let Message::Accept(_, value, _) = message {
            let of = (next.membership.epoch, ballot.clone());
            system
                .accepted
                .entry(of)
                .or_insert_with(|| (value.clone(), BTreeSet::new()))
                .1
                .insert(to);
        }
        system.acceptors.insert(to, next.clone());
        Answer::Has(next)
    }

    /// Delivers an acceptor's reply to its proposer.
    fn answered(
        &self,
        system: &mut System,
        message: &Message,
        (from, state): (&'static str, State),
    ) {
        let (Message::Prepare(ballot, begins) | Message::Accept(ballot, _, begins)) = message;
        let number: usize = ballot.proposer.parse().unwrap();
        let mut own = system.proposers[number].clone();
        if begins.membership != own.there.membership {
            return;
        }
        let Some(proposer) = &mut own.proposer else {
            return;
        };
        let member = usize::from(from.as_bytes()[0]);
        match message {
            Message::Prepare(..) => match proposer.promised(ballot, member, state.accepted) {
                Some(Prepared::After(latest)) => {
                    let latest = latest.unwrap_or_else(nothing);
                    system
                        .sent
                        .extend(self.proposed(&mut own, ballot.clone(), latest));
                }
                Some(Prepared::RoundUsed) => own.proposer = None,
                None => {}
            },
            Message::Accept(_, value, _) => {
                if proposer.accepted(ballot, member) {
                    self.followed(&mut own, ballot.clone(), value.clone());
                }
            }
        }
        system.proposers[number] = own;
    }

    /// Lets a proposer that knows the latest value propose the next one. Returns its request.
    fn proposed(
        &self,
        own: &mut Client,
        round: Ballot,
        latest: Accepted<Value>,
    ) -> Option<Message> {
        let number: u8 = round.proposer.parse().unwrap();
        let Accepted { ballot, mut value } = latest;
        if value.next.is_some() && self.variant == Variant::Early {
            self.followed(own, round, value);
            return None;
        }
        if value.next.is_none() && number == 0 && !own.changed {
            own.changed = true;
            value.next = Some(NextEpoch {
                membership: membership(2),
                after: ballot,
            });
        } else if value.next.is_none() {
            value.value.get_or_insert_default().push(number);
        }
        Some(Message::Accept(round, value, own.there.clone()))
    }

    /// Lets a proposer continue after a chosen value, in the next epoch if the value names one.
    fn followed(&self, own: &mut Client, ballot: Ballot, chosen: Value) {
        own.proposer = None;
        if let Some(mut next) = chosen.next {
            if self.variant == Variant::Higher {
                next.after = ballot;
            }
            own.there = next.first_state(chosen.value);
        }
    }

    /// Lets the first proposer change the members with the votes of a majority.
    fn changed_members(&self, system: System) -> System {
        let advance = |system: System, action| self.next_state(&system, action).unwrap_or(system);
        let mut system = advance(system, Action::Start(0, self.rounds[0][0]));
        for _phase in 1..=2 {
            for message in system.sent.clone() {
                for to in &BEFORE[..MAJORITY] {
                    system = advance(system, Action::Arrive(message.clone().into(), to, true));
                }
            }
        }
        system.sent.clear();
        system
    }
}

/// The value of a proposer that finds none. That happens only if new members start empty.
fn nothing() -> Accepted<Value> {
    Accepted {
        ballot: Ballot::default(),
        value: Chosen {
            value: None,
            next: None,
        },
    }
}

impl System {
    /// Returns the values that a majority accepted, in the order of their epochs and ballots.
    fn chosen(&self) -> impl Iterator<Item = (u64, &Value)> {
        let by_many = self
            .accepted
            .iter()
            .filter(|(_, (_, by))| by.len() >= MAJORITY);
        by_many.map(|((epoch, _), (value, _))| (*epoch, value))
    }

    fn agrees(&self) -> bool {
        let list = |value: &Value| value.value.clone().unwrap_or_default();
        let chosen: Vec<_> = self.chosen().collect();
        let in_order = |pair: &[(u64, &Value)]| {
            let ((epoch, value), (later, next)) = (pair[0], pair[1]);
            // The last value of an epoch may be chosen again, and then the next epoch follows.
            let ended = value.next.is_some() && epoch == later;
            list(next).starts_with(&list(value)) && (!ended || value == next)
        };
        chosen.windows(2).all(in_order)
            && chosen
                .iter()
                .all(|(_, value)| list(value).starts_with(&[9]))
    }
}

impl Model for MemberChange {
    type State = System;
    type Action = Action;

    fn init_states(&self) -> Vec<System> {
        let first = Chosen {
            value: Some(vec![9]),
            next: None,
        };
        let member = State {
            membership: membership(1),
            ..State::default()
        };
        let with_value = member
            .accept(&ballot(1, 9), &first, &ballot(1, 9))
            .unwrap()
            .unwrap();
        let proposer = Client {
            round: 0,
            there: with_value.clone(),
            changed: false,
            proposer: None,
        };
        let system = System {
            acceptors: BTreeMap::from([
                ("a", with_value.clone()),
                ("b", with_value),
                ("c", member),
                ("d", State::default()),
                ("e", State::default()),
            ]),
            proposers: vec![proposer; PROPOSERS],
            sent: BTreeSet::new(),
            accepted: BTreeMap::new(),
        };
        vec![match self.start {
            Start::FirstValue => system,
            Start::ChangedMembers => self.changed_members(system),
        }]
    }

    fn actions(&self, system: &System, actions: &mut Vec<Action>) {
        for (number, proposer) in system.proposers.iter().enumerate() {
            let rounds = self.rounds[number]
                .iter()
                .filter(|round| **round > proposer.round);
            actions.extend(rounds.map(|round| Action::Start(number, *round)));
        }
        for message in &system.sent {
            let (Message::Prepare(_, begins) | Message::Accept(_, _, begins)) = message;
            let members = if begins.membership.epoch == 1 {
                BEFORE
            } else {
                AFTER
            };
            for to in members {
                actions.push(Action::Arrive(message.clone().into(), to, true));
                if self.lossy {
                    actions.push(Action::Arrive(message.clone().into(), to, false));
                }
            }
        }
    }

    fn next_state(&self, system: &System, action: Action) -> Option<System> {
        let mut next = system.clone();
        match action {
            Action::Start(number, round) => {
                let own = &mut next.proposers[number];
                own.round = round;
                let proposer = own
                    .proposer
                    .insert(Proposer::new(number.to_string(), BEFORE.len()));
                proposer.observe(round - 1);
                next.sent
                    .insert(Message::Prepare(proposer.prepare(), own.there.clone()));
            }
            Action::Arrive(message, to, answered) => match self.arrive(&mut next, &message, to) {
                Answer::Has(state) if answered => self.answered(&mut next, &message, (to, state)),
                Answer::Moved(moved) if answered => {
                    let (Message::Prepare(ballot, _) | Message::Accept(ballot, ..)) = &*message;
                    let own = &mut next.proposers[ballot.proposer.parse::<usize>().unwrap()];
                    if own.there.membership.epoch < moved.membership.epoch {
                        (own.there, own.proposer) = (moved, None);
                    }
                }
                _ => {}
            },
        }
        (next != *system).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(AGREES, |_, system: &System| system.agrees()),
            Property::sometimes(CHANGED, |_, system: &System| {
                system.chosen().any(|(epoch, _)| epoch == 2)
            }),
            Property::sometimes(UNCHANGED, |_, system: &System| {
                system
                    .chosen()
                    .any(|(epoch, value)| epoch == 1 && value.next.is_none())
            }),
        ]
    }
}

/// Returns the depth at which the model violates its invariant, if it does within `limit`.
fn depth_of_violation(model: MemberChange, limit: usize) -> Option<usize> {
    search(model, limit, HasDiscoveries::AnyFailures)
        .discovery(AGREES)
        .map(|path| path.into_actions().len())
}

/// Returns a model without losses in which the proposers have these rounds.
const fn lossless(variant: Variant, rounds: [&'static [u64]; PROPOSERS]) -> MemberChange {
    MemberChange {
        variant,
        start: Start::FirstValue,
        rounds,
        lossy: false,
    }
}

#[test]
fn chosen_values_survive_a_change_of_members() {
    let model = MemberChange {
        lossy: true,
        ..lossless(Variant::Right, ROUNDS)
    };
    let depth = soak_depth().unwrap_or(DEPTH);
    assert_eq!(depth_of_violation(model, depth), None);
}

#[test]
fn values_are_chosen_before_and_after_a_change() {
    let both = HasDiscoveries::AllOf([CHANGED, UNCHANGED].into());
    // The other proposer writes before the change, or the first one after it.
    let model = lossless(Variant::Right, [&[2, 3], &[2]]);
    let checker = search(model, usize::MAX, both);
    checker.assert_any_discovery(CHANGED);
    checker.assert_any_discovery(UNCHANGED);
}

#[test]
fn a_model_with_empty_new_members_fails() {
    assert!(depth_of_violation(lossless(Variant::Empty, [&[2, 3], &[]]), usize::MAX).is_some());
}

#[test]
fn a_model_that_follows_an_unchosen_change_fails() {
    assert!(depth_of_violation(lossless(Variant::Early, [&[2, 4], &[3, 5]]), usize::MAX).is_some());
}

#[test]
fn a_model_that_joins_under_the_last_ballot_fails() {
    // The fault is 20 steps from the first value. Only `make soak` searches all of them.
    let start = match soak_depth() {
        Some(_) => Start::FirstValue,
        None => Start::ChangedMembers,
    };
    let model = |variant| MemberChange {
        start,
        ..lossless(variant, [&[2, 3], &[4, 5]])
    };
    let depth = depth_of_violation(model(Variant::Higher), usize::MAX).unwrap();
    let depth = soak_depth().unwrap_or(depth + 2);
    assert_eq!(depth_of_violation(model(Variant::Right), depth), None);
}
