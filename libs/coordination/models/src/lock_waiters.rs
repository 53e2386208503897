//! Model checks the lock's queue with time: any waiters die, and one of them stalls, at any moment.
//! The clients use the real state machine and the real [`Observer`], and see only what their reads
//! and the label of the Lease show them. The search is complete.
//!
//! Writes take no time here, and clocks agree. `lock.rs` has the network, and the simulations in
//! `tests/it` have both.
//!
//! **The fairness that can be lost:** a waiter that stalls while the lock is vacant is overtaken
//! ([`OVERTAKEN`]). No other waiter is ([`IN_ORDER`]), and it keeps its place ([`KEEPS_PLACE`]).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use jiff::Timestamp;
use quorate_coordination::{
    LockState, Mode, Step,
    lock::{Claim, Heartbeat, MANY, Observer, Repair, holder_ttl, observer_ttl, poll_interval},
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::search::search;

/// The first client holds the lock, and the others wait.
const CLIENTS: usize = 4;
const TTL: Duration = Duration::from_secs(16);
const STALL: Duration = Duration::from_secs(6);
/// More steps than any path has.
const DEPTH: usize = 1000;

const EXCLUSIVE: &str = "at most one client considers the lock its own";
const IN_TIME: &str = "a live waiter holds the lock within 1.05 TTL + 0.5 s";
const IN_ORDER: &str = "a waiter that never stalls is not overtaken";
const KEEPS_PLACE: &str = "a live waiter is not removed";
const OVERTAKEN: &str = "a stalled waiter is overtaken";

/// The correct lock, or one with a defect that must be detected.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Right,
    /// An expiry grants the lock to the first waiter, dead or not.
    OneByOne,
    /// Waiters learn of renewals only by their reads.
    NoEvents,
    /// A grantee counts the whole TTL.
    WholeTtl,
    /// Waiters take a vacant lock without leaving time to those before them.
    NoStagger,
    /// Waiters that are passed over are removed at once.
    Impatient,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct System {
    now: Duration,
    lock: LockState,
    /// The live clients that wait.
    waiters: [Option<Waiter>; CLIENTS],
    /// The last client that took the lock, and until when it considers the lock its own.
    holder: Option<(usize, Duration)>,
    /// The time of the last release, or the last sign of life of a holder.
    last_sign: Duration,
    /// The waiter that has stalled, and until when.
    stalled: Option<(usize, Duration)>,
    /// The properties that a step has violated or shown.
    findings: BTreeSet<&'static str>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Waiter {
    known: LockState,
    observer: Observer,
    /// The time of the last read that showed it waiting.
    since: Duration,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    /// The waiter does what is due.
    Act(usize),
    /// The waiter dies instead. Nobody could tell that from an earlier death.
    Die(usize),
    /// The waiter stalls instead.
    Stall(usize),
    Renew,
    Release,
    /// Time passes until something is due. A holder that does nothing is a dead one.
    Wait,
}

fn claim(client: usize) -> Claim {
    Claim {
        id: client.to_string().into(),
        client: client.to_string().into(),
        identity: "".into(),
        mode: Mode::Exclusive,
        ttl_millis: TTL.as_secs() * 1000,
        process: None,
    }
}

impl Waiter {
    fn see(&mut self, lock: &LockState, now: Duration) {
        self.observer.observe(lock, now);
        self.known = lock.clone();
    }
}

impl System {
    /// Returns the time before which this client does nothing.
    fn awake_at(&self, client: usize) -> Duration {
        let stall = self.stalled.filter(|(who, _)| *who == client);
        stall.map_or(self.now, |(_, until)| until.max(self.now))
    }

    fn is_punctual(&self, client: usize) -> bool {
        self.waiters[client].is_some() && self.stalled.is_none_or(|(who, _)| who != client)
    }

    fn valid_holder(&self) -> Option<usize> {
        let valid = self.holder.filter(|(_, until)| self.now < *until);
        valid.map(|(client, _)| client)
    }

    /// Writes a step, and notifies the waiters that its label names.
    fn write<O>(&mut self, step: Step<LockState, O>) {
        let Step::Write(next, _) = step else { return };
        self.lock = next;
        for client in 0..CLIENTS {
            let named = |to: &String| to == MANY || *to == client.to_string();
            if self.lock.granted.as_ref().is_some_and(named)
                && self.awake_at(client) == self.now
                && let Some(waiter) = &mut self.waiters[client]
            {
                waiter.see(&self.lock, self.now);
            }
        }
    }
}

impl Variant {
    fn next_repair(self, system: &System, client: usize) -> Option<(Duration, Repair)> {
        let Waiter {
            known, observer, ..
        } = system.waiters[client].as_ref()?;
        match (
            self,
            observer.next_repair(known, &claim(client), system.now)?,
        ) {
            (Self::NoStagger, (_, repair @ Repair::PassOver(_))) => Some((system.now, repair)),
            (_, next) => Some(next),
        }
    }

    /// Returns when a waiter acts next.
    fn due(self, system: &System, client: usize) -> Option<Duration> {
        let waiter = system.waiters[client].as_ref()?;
        let read = waiter.since + poll_interval(TTL);
        let due = match self.next_repair(system, client) {
            _ if waiter.known.holds(&client.to_string()) => system.now,
            Some((due, _)) => due.min(read),
            None => read,
        };
        Some(due.max(system.awake_at(client)))
    }

    /// Writes a due repair or reads the lock, and takes it if it is granted.
    fn act(self, system: &mut System, client: usize) -> Option<()> {
        let (id, now, wall) = (client.to_string(), system.now, Timestamp::UNIX_EPOCH);
        if !system.lock.has(&id) {
            system.findings.insert(KEEPS_PLACE);
        }
        if !system.lock.holds(&id) {
            match self
                .next_repair(system, client)
                .filter(|(due, _)| *due <= now)
            {
                Some((_, Repair::Expire(all))) if self == Self::OneByOne => {
                    if let Heartbeat::Claim(dead, _) | Heartbeat::Probed(dead, _) = &all[0] {
                        system.write(system.lock.release(dead, wall));
                    }
                }
                Some((_, repair)) => system.write(system.lock.repair(&repair, &id, wall)),
                None => {}
            }
            if self == Self::Impatient {
                let probes = std::mem::take(&mut system.lock.probes);
                Arc::make_mut(&mut system.lock.waiters)
                    .retain(|claim| !probes.contains_key(claim.id.as_str()));
            }
            system.waiters[client].as_mut()?.since = now;
        }
        system.waiters[client].as_mut()?.see(&system.lock, now);
        let Some(holder) = system.lock.holder(&id) else {
            return Some(());
        };
        let ttl = if self == Self::WholeTtl {
            TTL
        } else {
            holder.ttl()
        };
        if system.valid_holder().is_some() {
            system.findings.insert(EXCLUSIVE);
        }
        for earlier in (0..client).filter(|earlier| system.waiters[*earlier].is_some()) {
            let finding = if system.is_punctual(earlier) {
                IN_ORDER
            } else {
                OVERTAKEN
            };
            system.findings.insert(finding);
        }
        let since = system.waiters[client].take()?.since;
        (system.holder, system.last_sign) = (Some((client, since + holder_ttl(ttl))), now);
        Some(())
    }
}

impl Model for Variant {
    type State = System;
    type Action = Action;

    fn init_states(&self) -> Vec<System> {
        let mut system = System::default();
        // They arrive a second apart, so they read at different times.
        for client in 0..CLIENTS {
            system.now += Duration::from_secs(1);
            system.write(
                system
                    .lock
                    .acquire(&claim(client), true, Timestamp::UNIX_EPOCH),
            );
            if client == 0 {
                system.holder = Some((0, system.now + holder_ttl(TTL)));
                continue;
            }
            let waiter = system.waiters[client].insert(Waiter::default());
            waiter.since = system.now;
            waiter.see(&system.lock, system.now);
        }
        // Nobody can count from before its arrival.
        system.last_sign = system.now;
        vec![system]
    }

    fn actions(&self, system: &System, actions: &mut Vec<Action>) {
        if system.waiters.iter().all(Option::is_none) {
            return;
        }
        for client in (0..CLIENTS).filter(|client| self.due(system, *client) == Some(system.now)) {
            actions.extend([Action::Act(client), Action::Die(client)]);
            if system.stalled.is_none() {
                actions.push(Action::Stall(client));
            }
        }
        if actions.is_empty() {
            actions.push(Action::Wait);
            // Reads repeat, so one interval has all cases.
            if system.now < system.last_sign + poll_interval(TTL) {
                actions.extend([Action::Renew, Action::Release]);
            }
        }
    }

    fn next_state(&self, system: &System, action: Action) -> Option<System> {
        let (mut system, now, wall) = (system.clone(), system.now, Timestamp::UNIX_EPOCH);
        match action {
            Action::Act(client) => self.act(&mut system, client)?,
            Action::Die(client) => system.waiters[client] = None,
            Action::Stall(client) => system.stalled = Some((client, now + STALL)),
            Action::Renew => {
                // One renewal of the first holder keeps the model small.
                system.valid_holder().filter(|holder| *holder == 0)?;
                let Step::Write(mut next, _) = system.lock.renew("0", 1, wall) else {
                    return None;
                };
                next.granted.take_if(|_| *self == Self::NoEvents);
                system.write(Step::Write(next, ()));
                (system.holder, system.last_sign) = (Some((0, now + holder_ttl(TTL))), now);
            }
            Action::Release => {
                let id = system.valid_holder()?.to_string();
                system.write(system.lock.release(&id, wall));
                (system.holder, system.last_sign) = (None, now);
            }
            Action::Wait => {
                let due = (0..CLIENTS).filter_map(|client| self.due(&system, client));
                system.now = due.min()?;
            }
        }
        Some(system)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(EXCLUSIVE, |_, s: &System| !s.findings.contains(EXCLUSIVE)),
            Property::always(IN_ORDER, |_, s: &System| !s.findings.contains(IN_ORDER)),
            Property::always(KEEPS_PLACE, |_, s: &System| {
                !s.findings.contains(KEEPS_PLACE)
            }),
            Property::always(IN_TIME, |_, s: &System| {
                s.now <= s.last_sign + observer_ttl(TTL) + Duration::from_millis(500)
                    || !(0..CLIENTS).any(|client| s.is_punctual(client))
            }),
            Property::sometimes(OVERTAKEN, |_, s: &System| s.findings.contains(OVERTAKEN)),
        ]
    }
}

#[test]
fn dead_waiters_cost_one_ttl_in_every_order() {
    let checker = search(Variant::Right, DEPTH, HasDiscoveries::AnyFailures);
    checker.assert_properties();
    assert!(checker.max_depth() < DEPTH, "some waiter waits forever");
}

#[test]
fn models_with_a_defective_queue_fail() {
    for (variant, property) in [
        (Variant::OneByOne, IN_TIME),
        (Variant::NoEvents, IN_TIME),
        (Variant::WholeTtl, EXCLUSIVE),
        (Variant::NoStagger, IN_ORDER),
        (Variant::Impatient, KEEPS_PLACE),
    ] {
        let checker = search(variant, DEPTH, HasDiscoveries::AnyOf([property].into()));
        assert!(checker.discovery(property).is_some(), "{property}");
    }
}
