//! Model checks the quorum register with its own acceptors and proposers: three and two of them,
//! and messages that are lost, duplicated and reordered. `make soak` searches deeper.
//!
//! A sent message stays available: it may arrive at any time, never, or repeatedly. This also
//! covers an acceptor that restarts: its state is stored, and its replies are lost. The CRD's
//! validation rules check the acceptors' steps once more.

use std::collections::{BTreeMap, BTreeSet};

use crate::search::{search, soak_depth};
use quorate_coordination::quorum::{Accepted, AcceptorState, Ballot, Prepared, Proposer};
use stateright::{Checker, HasDiscoveries, Model, Property};

const ACCEPTORS: usize = 3;
const MAJORITY: usize = 2;
const PROPOSERS: usize = 2;
/// The depth of the search.
const DEPTH: usize = 16;

/// The correct register, or one with a defect that must be detected.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Right,
    /// Acceptors ignore their promises.
    NoPromise,
    /// A missing acceptor is created again, empty.
    Forgetful,
    /// A majority of the replies is enough, instead of one of the members.
    AnyMajority,
}

/// The proposers that appended to the list, in order.
type List = Vec<u8>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Prepare(Ballot),
    Promised(Ballot, usize, Option<Accepted<List>>),
    Accept(Ballot, List),
    Accepted(Ballot, usize),
}

/// A proposer, and how often it has begun a write with and without a prepare.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Client {
    starts: u8,
    steady: u8,
    proposer: Proposer<List>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct System {
    acceptors: Vec<AcceptorState<List>>,
    clients: Vec<Client>,
    sent: BTreeSet<Message>,
    /// Everything that was ever accepted, and by which acceptor.
    accepted: BTreeSet<(Ballot, List, usize)>,
    forgot: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    /// A proposer starts or restarts.
    Start(usize),
    /// The stable leader writes the next value in the promised round.
    Next(usize),
    /// A message arrives at an acceptor.
    Arrive(Message, usize),
    /// A reply arrives at its proposer.
    Answer(Message),
    Forget(usize),
}

struct Quorum {
    variant: Variant,
    /// The most rounds that each proposer starts with a prepare.
    starts: [u8; PROPOSERS],
    /// The most values that a proposer writes without a prepare.
    steady: u8,
    /// The acceptors that each proposer reaches.
    reaches: [&'static [usize]; PROPOSERS],
}

fn proposer(ballot: &Ballot) -> usize {
    ballot.proposer.parse().unwrap()
}

impl Quorum {
    fn arrive(&self, system: &mut System, message: &Message, to: usize) -> Option<()> {
        let state = system.acceptors[to].clone();
        let blind = AcceptorState {
            promised: Ballot::default(),
            ..state.clone()
        };
        let state = if self.variant == Variant::NoPromise {
            blind
        } else {
            state
        };
        let answer = match message {
            Message::Prepare(ballot) => {
                let next = state.prepare(ballot).ok()?.unwrap_or(state);
                let had = next.accepted.clone();
                system.acceptors[to] = next;
                Message::Promised(ballot.clone(), to, had)
            }
            Message::Accept(ballot, value) => {
                system.acceptors[to] = state
                    .accept(ballot, value, &ballot.next())
                    .ok()?
                    .unwrap_or(state);
                system.accepted.insert((ballot.clone(), value.clone(), to));
                Message::Accepted(ballot.clone(), to)
            }
            _ => return None,
        };
        system.sent.insert(answer);
        Some(())
    }
}

impl System {
    fn answer(&mut self, message: Message) {
        match message {
            Message::Promised(ballot, from, had) => {
                let own = &mut self.clients[proposer(&ballot)].proposer;
                if let Some(Prepared::After(latest)) = own.promised(&ballot, from, had) {
                    self.append(ballot, latest.map_or_default(|latest| latest.value));
                }
            }
            Message::Accepted(ballot, from) => {
                self.clients[proposer(&ballot)]
                    .proposer
                    .accepted(&ballot, from);
            }
            Message::Prepare(_) | Message::Accept(..) => {}
        }
    }

    /// Proposes a list, with the ballot's proposer appended.
    fn append(&mut self, ballot: Ballot, mut list: List) {
        list.push(u8::try_from(proposer(&ballot)).unwrap());
        self.sent.insert(Message::Accept(ballot, list));
    }

    /// Returns the values that a majority accepted, in the order of their ballots.
    fn chosen(&self) -> BTreeMap<&Ballot, &List> {
        let by_many = |ballot: &Ballot| {
            self.accepted
                .iter()
                .filter(|(other, ..)| other == ballot)
                .count()
                >= MAJORITY
        };
        self.accepted
            .iter()
            .filter(|(ballot, ..)| by_many(ballot))
            .map(|(ballot, list, _)| (ballot, list))
            .collect()
    }

    fn agrees(&self) -> bool {
        let chosen = self.chosen();
        let mut confirmed = self.clients.iter().filter_map(|own| own.proposer.leads());
        let are_chosen = confirmed.all(|ballot| chosen.contains_key(ballot));
        let chosen: Vec<_> = chosen.into_iter().collect();
        are_chosen
            && chosen
                .windows(2)
                .all(|pair| pair[1].1.starts_with(pair[0].1) && pair[0].0.round < pair[1].0.round)
    }
}

impl Model for Quorum {
    type State = System;
    type Action = Action;

    fn init_states(&self) -> Vec<System> {
        let members = if self.variant == Variant::AnyMajority {
            1
        } else {
            ACCEPTORS
        };
        let client = |number: usize| Client {
            starts: 0,
            steady: 0,
            proposer: Proposer::new(number.to_string(), members),
        };
        vec![System {
            acceptors: vec![AcceptorState::default(); ACCEPTORS],
            clients: (0..PROPOSERS).map(client).collect(),
            sent: BTreeSet::new(),
            accepted: BTreeSet::new(),
            forgot: false,
        }]
    }

    fn actions(&self, system: &System, actions: &mut Vec<Action>) {
        for (number, client) in system.clients.iter().enumerate() {
            let leads = client.proposer.leads().is_some();
            if client.starts < self.starts[number] && !leads {
                actions.push(Action::Start(number));
            }
            if client.steady < self.steady && leads {
                actions.push(Action::Next(number));
            }
        }
        for message in &system.sent {
            match message {
                Message::Prepare(ballot) | Message::Accept(ballot, _) => {
                    let reached = self.reaches[proposer(ballot)].iter();
                    actions.extend(reached.map(|to| Action::Arrive(message.clone(), *to)));
                }
                Message::Promised(..) | Message::Accepted(..) => {
                    actions.push(Action::Answer(message.clone()));
                }
            }
        }
        if self.variant == Variant::Forgetful && !system.forgot {
            actions.extend((0..ACCEPTORS).map(Action::Forget));
        }
    }

    fn next_state(&self, system: &System, action: Action) -> Option<System> {
        let mut next = system.clone();
        match action {
            Action::Start(number) => {
                let own = &mut next.clients[number];
                // The rounds of the two proposers are equal or differ, so each may or may not know
                // of the other's.
                own.proposer.observe(2 * u64::from(own.starts));
                own.starts += 1;
                next.sent.insert(Message::Prepare(own.proposer.prepare()));
            }
            Action::Next(number) => {
                let own = &mut next.clients[number];
                own.steady += 1;
                let base = own.proposer.leads()?.clone();
                let ballot = own.proposer.resume(&base)?;
                next.append(ballot, system.chosen().remove(&base)?.clone());
            }
            Action::Arrive(message, to) => self.arrive(&mut next, &message, to)?,
            Action::Answer(message) => next.answer(message),
            Action::Forget(acceptor) => {
                next.acceptors[acceptor] = AcceptorState::default();
                next.forgot = true;
            }
        }
        (next != *system).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(
                "chosen values are final and in one order",
                |_, system: &System| system.agrees(),
            ),
            Property::sometimes(
                "values of both proposers are chosen",
                |_, system: &System| {
                    system
                        .chosen()
                        .values()
                        .any(|list| list.contains(&0) && list.contains(&1))
                },
            ),
            Property::sometimes(
                "a stable leader writes without a prepare",
                |_, system: &System| {
                    system
                        .chosen()
                        .values()
                        .any(|list| list.starts_with(&[0, 0]))
                },
            ),
        ]
    }
}

/// Returns whether the model violates its invariant if each proposer reaches another majority.
fn is_detected(variant: Variant, starts: [u8; PROPOSERS]) -> bool {
    let model = Quorum {
        variant,
        starts,
        steady: 0,
        reaches: [&[0, 1], &[1, 2]],
    };
    search(model, usize::MAX, HasDiscoveries::AnyFailures)
        .discovery("chosen values are final and in one order")
        .is_some()
}

#[test]
fn chosen_values_are_never_lost_or_contradicted() {
    let model = Quorum {
        variant: Variant::Right,
        starts: [2, 2],
        steady: 1,
        reaches: [&[0, 1, 2]; PROPOSERS],
    };
    let depth = soak_depth().unwrap_or(DEPTH);
    search(model, depth, HasDiscoveries::All).assert_properties();
}

#[test]
fn a_model_with_broken_promises_fails() {
    assert!(is_detected(Variant::NoPromise, [1, 1]));
    assert!(!is_detected(Variant::Right, [1, 1]));
}

#[test]
fn a_model_with_a_recreated_acceptor_fails() {
    assert!(is_detected(Variant::Forgetful, [1, 1]));
}

#[test]
fn a_model_with_a_minority_quorum_fails() {
    assert!(is_detected(Variant::AnyMajority, [1, 2]));
}
