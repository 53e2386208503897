//! Model checks the lock's state machine: several clients, and a register that replies late, twice
//! or never. `make soak` searches deeper.
//!
//! The model has no clocks. It relies on what `lock/expiry.rs` guarantees: before an observer sees
//! a heartbeat expire, the holder has stopped to consider that heartbeat, or an older one, valid.

use std::{collections::BTreeSet, hash::Hash};

use crate::search::{search, soak_depth};
use jiff::Timestamp;
use quorate_coordination::{
    LockState, Mode, Step,
    lock::{Claim, Heartbeat, Repair},
};
use stateright::{Checker, HasDiscoveries, Model, Property};

const CLIENTS: usize = 3;
/// The number of consecutive claims of a client.
const CLAIMS: u8 = 2;
/// The number of renewals of a holder.
const RENEWALS: u64 = 1;
/// The depth of the search.
const DEPTH: usize = 12;
const EXCLUSIVE: &str = "at most one client considers the lock its own";

/// The correct lock, or one with a defect that must be detected.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Right,
    /// The register does not compare versions.
    Unchecked,
    /// Clients take the lock without waiting for its expiry.
    Thief,
}

struct Locks(Variant);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct System {
    register: (u64, LockState),
    clients: [Client; CLIENTS],
    /// Writes that may still land, once or several times.
    in_flight: Vec<Write>,
    /// The heartbeats that an observer has seen expire. No grant is valid after that.
    expired: BTreeSet<(String, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Client {
    /// The number of its current claim.
    claim: u8,
    /// The version it has read.
    known: Option<(u64, LockState)>,
    /// Whether the result of its write is unknown.
    waiting: bool,
    /// The renewal since which it considers the lock its own.
    valid_since: Option<u64>,
    /// Whether it is releasing its claim for good.
    releasing: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Write {
    client: usize,
    base: u64,
    next: LockState,
    /// The renewal that becomes valid with a successful reply.
    renewal: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Action {
    /// The client reads the register.
    Read(usize),
    Acquire(usize),
    Renew(usize),
    Release(usize),
    /// The client releases the lock, and makes its next claim in the same write.
    PassOn(usize),
    /// The client answers its probe, takes a vacant lock, or sees the known holder expire.
    Repair(usize),
    /// A write arrives, and its sender gets a reply or not.
    Land(usize, bool),
    /// A write never arrives.
    Lose(usize),
}

fn claim(client: usize, number: u8) -> Claim {
    let id = format!("{client}-{number}");
    let (client, mode) = (format!("c{client}"), Mode::Exclusive);
    Claim {
        id: id.into(),
        client: client.into(),
        identity: "p".into(),
        mode,
        ttl_millis: 15_000,
        process: None,
    }
}

impl System {
    /// Sends a write based on the state that the client knows. Returns whether there was anything
    /// to write.
    fn send(
        &mut self,
        client: usize,
        step: impl FnOnce(&LockState) -> (Step<LockState, ()>, Option<u64>),
    ) -> bool {
        let Some((base, known)) = self.clients[client].known.clone() else {
            return false;
        };
        let (Step::Write(next, ()), renewal) = step(&known) else {
            return false;
        };
        self.clients[client].waiting = true;
        self.in_flight.push(Write {
            client,
            base,
            next,
            renewal,
        });
        true
    }

    /// Updates what a client knows after it saw a state.
    fn see(&mut self, client: usize, at: (u64, LockState)) {
        let own = &mut self.clients[client];
        let id = claim(client, own.claim).id.to_string();
        match at.1.holders.iter().find(|holder| holder.claim.id == id) {
            // A read shows a grant that the client did not know of yet.
            Some(holder)
                if own.valid_since.is_none()
                    && !own.releasing
                    && !self.expired.contains(&(id, holder.renewals)) =>
            {
                own.valid_since = Some(holder.renewals);
            }
            Some(_) => {}
            None => own.valid_since = None,
        }
        own.known = Some(at);
    }
}

fn plain<O>(step: Step<LockState, O>) -> Step<LockState, ()> {
    match step {
        Step::Write(next, _) => Step::Write(next, ()),
        Step::Answer(_) => Step::Answer(()),
    }
}

impl Model for Locks {
    type State = System;
    type Action = Action;

    fn init_states(&self) -> Vec<System> {
        let register = (0, LockState::default());
        vec![System {
            register,
            clients: Default::default(),
            in_flight: Vec::new(),
            expired: BTreeSet::new(),
        }]
    }

    fn actions(&self, system: &System, actions: &mut Vec<Action>) {
        for (number, client) in system.clients.iter().enumerate() {
            let id = claim(number, client.claim).id;
            if client
                .known
                .as_ref()
                .is_none_or(|known| known.0 != system.register.0)
            {
                actions.push(Action::Read(number));
            }
            if client.waiting || client.known.is_none() {
                continue;
            }
            let known = &client.known.as_ref().unwrap().1;
            let enters = client.claim < CLAIMS && !client.releasing && !known.has(&id);
            // A client that holds the lock can only renew or release it.
            match client.valid_since {
                Some(renewals) => {
                    if renewals < RENEWALS {
                        actions.push(Action::Renew(number));
                    }
                    actions.push(Action::Release(number));
                    if client.claim + 1 < CLAIMS {
                        actions.push(Action::PassOn(number));
                    }
                }
                None if client.releasing => actions.push(Action::Release(number)),
                None => {
                    if enters {
                        actions.push(Action::Acquire(number));
                    }
                    if known.position(&id).is_some() {
                        actions.push(Action::Repair(number));
                    }
                }
            }
        }
        for number in 0..system.in_flight.len() {
            actions.extend([
                Action::Land(number, true),
                Action::Land(number, false),
                Action::Lose(number),
            ]);
        }
    }

    fn next_state(&self, system: &System, action: Action) -> Option<System> {
        let (mut system, now) = (system.clone(), Timestamp::UNIX_EPOCH);
        match action {
            Action::Read(client) => {
                let at = system.register.clone();
                // A write is settled as soon as another version is read.
                let base = system
                    .in_flight
                    .iter()
                    .find(|write| write.client == client)
                    .map(|write| write.base);
                if base.is_none_or(|base| base != at.0) {
                    system.clients[client].waiting = false;
                }
                if !system.clients[client].waiting {
                    system.left(client);
                }
                system.see(client, at);
            }
            Action::Acquire(client) => {
                let own = claim(client, system.clients[client].claim);
                system
                    .send(client, |state| {
                        (plain(state.acquire(&own, true, now)), Some(0))
                    })
                    .then_some(())?;
            }
            Action::Renew(client) => {
                let id = claim(client, system.clients[client].claim).id;
                let renewals = system.clients[client].valid_since? + 1;
                system
                    .send(client, |state| {
                        (plain(state.renew(&id, renewals, now)), Some(renewals))
                    })
                    .then_some(())?;
            }
            Action::Release(client) => {
                let id = claim(client, system.clients[client].claim).id;
                system.clients[client].valid_since = None;
                system.clients[client].releasing = true;
                system
                    .send(client, |state| (plain(state.release(&id, now)), None))
                    .then_some(())?;
            }
            Action::PassOn(client) => {
                let id = claim(client, system.clients[client].claim).id;
                let again = claim(client, system.clients[client].claim + 1);
                system.clients[client].valid_since = None;
                system.clients[client].releasing = true;
                system
                    .send(client, |state| {
                        (plain(state.pass_on(&id, &again, now)), Some(0))
                    })
                    .then_some(())?;
            }
            Action::Repair(client) => {
                let (_, known) = system.clients[client].known.clone()?;
                let id = claim(client, system.clients[client].claim).id;
                let repair = if known.is_passed_over(&id) {
                    Repair::Answer
                } else if known.is_vacant() {
                    Repair::PassOver(known.front()?)
                } else {
                    let (heartbeat, _) = known.heartbeats().next()?;
                    if let Heartbeat::Claim(id, renewals) = &heartbeat
                        && self.0 != Variant::Thief
                    {
                        system.expire(id, *renewals);
                    }
                    Repair::Expire(vec![heartbeat])
                };
                system
                    .send(client, |state| {
                        (plain(state.repair(&repair, &id, now)), Some(0))
                    })
                    .then_some(())?;
            }
            Action::Land(number, acknowledged) => {
                let write = system.in_flight[number].clone();
                let lands = write.base == system.register.0 || self.0 == Variant::Unchecked;
                if lands {
                    system.register = (system.register.0 + 1, write.next.clone());
                }
                if acknowledged {
                    // The sender got the reply, so the write does not arrive again.
                    system.in_flight.remove(number);
                    system.learn_result(&write, lands);
                } else if !lands {
                    return None;
                }
            }
            Action::Lose(number) => {
                let write = system.in_flight.remove(number);
                // The driver repeats the write until it is settled.
                system.clients[write.client].waiting = false;
            }
        }
        system
            .in_flight
            .sort_by_key(|write| (write.client, write.base));
        Some(system)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(EXCLUSIVE, |_, system: &System| {
                let holders = system.clients.iter();
                let holders = holders.filter(|client| client.valid_since.is_some());
                holders.count() <= 1
            }),
            Property::always("the lock has at most one holder", |_, system: &System| {
                system.register.1.holders.len() <= 1
            }),
            Property::sometimes("the lock changes hands", |_, system: &System| {
                system.register.1.transitions >= 2
            }),
            Property::sometimes("all clients hold it or wait", |_, system: &System| {
                system.register.1.holders.len() + system.register.1.waiters.len() == CLIENTS
            }),
        ]
    }
}

impl System {
    /// An observer sees this heartbeat expire. Grants based on it, or on an older one, ended
    /// before.
    fn expire(&mut self, id: &str, renewals: u64) {
        for earlier in 0..=renewals {
            self.expired.insert((id.to_owned(), earlier));
        }
        for (number, client) in self.clients.iter_mut().enumerate() {
            if claim(number, client.claim).id == id
                && client.valid_since.is_some_and(|since| since <= renewals)
            {
                client.valid_since = None;
            }
        }
    }

    /// After its claim is gone, a client continues with its next one.
    fn left(&mut self, client: usize) {
        let own = &mut self.clients[client];
        if own.releasing && !self.register.1.has(&claim(client, own.claim).id) {
            own.releasing = false;
            own.claim += 1;
        }
    }

    /// A client gets the reply to its write.
    fn learn_result(&mut self, write: &Write, done: bool) {
        let client = write.client;
        self.clients[client].waiting = false;
        // After a conflict, or with an outdated state, it reads.
        self.clients[client].known = done.then(|| self.register.clone());
        if !done {
            return;
        }
        self.left(client);
        let id = claim(client, self.clients[client].claim).id.to_string();
        if let Some(renewals) = write.renewal
            && self.register.1.holds(&id)
            && !self.expired.contains(&(id, renewals))
        {
            self.clients[client].valid_since = Some(renewals);
        }
    }
}

#[test]
fn no_two_clients_consider_the_lock_theirs() {
    let depth = soak_depth().unwrap_or(DEPTH);
    search(Locks(Variant::Right), depth, HasDiscoveries::All).assert_properties();
}

#[test]
fn a_model_without_version_checks_fails() {
    let checker = search(
        Locks(Variant::Unchecked),
        DEPTH,
        HasDiscoveries::AnyFailures,
    );
    assert!(checker.discovery(EXCLUSIVE).is_some());
}

#[test]
fn a_model_with_premature_stealing_fails() {
    let checker = search(Locks(Variant::Thief), DEPTH, HasDiscoveries::AnyFailures);
    assert!(checker.discovery(EXCLUSIVE).is_some());
}
