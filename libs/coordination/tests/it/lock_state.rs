//! Tests the lock's state machine with random operations: its invariants, and the round trip of
//! each state through a Lease.

use jiff::{SignedDuration, Timestamp};
use kube::api::ObjectMeta;
use proptest::prelude::*;
use quorate_coordination::{
    KubeState, LockState, Mode, Step,
    lock::{Claim, Claimed, Foreign, Heartbeat, MAX_WAITERS, Observer, Probe, Repair},
};
use quorate_testing::lock::history::{LeaseSeen, versions};
use std::{sync::Arc, time::Duration};

use crate::support::cases;

#[derive(Clone, Debug)]
enum Operation {
    Acquire(Mode, bool),
    /// Renews the claim with this number.
    Renew(usize),
    Release(usize),
    PassOn(usize),
    Steal(usize),
    /// The waiter at this position writes its next repair, after this many seconds.
    Repair(usize, u64),
    /// client-go takes or releases the Lease.
    ForeignTakes,
    ForeignLeaves,
    /// Somebody deletes the Lease.
    Deleted,
}

fn mode() -> impl Strategy<Value = Mode> {
    prop_oneof![
        3 => Just(Mode::Exclusive),
        3 => Just(Mode::Shared),
        3 => (1..5_u32, 3..5_u32).prop_map(|(take, of)| Mode::Permits { take: take.min(of), of }),
    ]
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        8 => (mode(), any::<bool>()).prop_map(|(mode, waits)| Operation::Acquire(mode, waits)),
        2 => (0..30_usize).prop_map(Operation::Renew),
        6 => (0..30_usize).prop_map(Operation::Release),
        3 => (0..30_usize).prop_map(Operation::PassOn),
        2 => (0..4_usize).prop_map(Operation::Steal),
        8 => (0..5_usize, 0..20_u64).prop_map(|(by, after)| Operation::Repair(by, after)),
        1 => Just(Operation::ForeignTakes),
        1 => Just(Operation::ForeignLeaves),
        1 => Just(Operation::Deleted),
    ]
}

fn claim(number: usize, mode: Mode) -> Claim {
    let (client, identity) = (format!("client-{}", number % 5), format!("pod-{number}"));
    Claim {
        id: format!("id-{number}").into(),
        client: client.into(),
        identity: identity.into(),
        mode,
        ttl_millis: 15_000,
        process: None,
    }
}

/// Returns the state after an operation.
fn applied(state: &LockState, operation: &Operation, number: usize, now: Timestamp) -> LockState {
    let step = match operation {
        Operation::Acquire(mode, waits) => {
            let claim = claim(number, *mode);
            let step = state.acquire(&claim, *waits, now);
            match &step {
                // The result agrees with the new state.
                Step::Write(next, Claimed::Granted) => assert!(next.holds(&claim.id)),
                Step::Write(next, Claimed::Waiting(before)) => {
                    assert_eq!(next.position(&claim.id), Some(*before));
                }
                Step::Write(..) => panic!("{step:?}"),
                Step::Answer(answer) => {
                    assert!(!matches!(answer, Claimed::Granted | Claimed::Waiting(_)));
                }
            }
            // A repetition, as after a lost reply, writes nothing.
            if let Step::Write(next, outcome) = &step {
                assert_eq!(
                    next.acquire(&claim, *waits, now),
                    Step::Answer(outcome.clone())
                );
            }
            return next(state, step);
        }
        Operation::Renew(which) => {
            let id = format!("id-{which}");
            let renewals = state
                .holders
                .iter()
                .find(|holder| holder.claim.id == id)
                .map_or(1, |h| h.renewals + 1);
            state.renew(&id, renewals, now)
        }
        Operation::Release(which) => state.release(&format!("id-{which}"), now),
        Operation::PassOn(which) => {
            let held = state
                .holders
                .iter()
                .find(|holder| holder.claim.id == format!("id-{which}"));
            let mode = held.map_or(Mode::Exclusive, |holder| holder.claim.mode);
            let (claim, id) = (claim(number, mode), format!("id-{which}"));
            let step = state.pass_on(&id, &claim, now);
            match &step {
                // One write has the same effect as a release and a new claim.
                Step::Write(passed, _) => {
                    let free = next(state, state.release(&id, now));
                    let apart = next(&free, free.acquire(&claim, true, now));
                    let ids = |all: &[Claim]| {
                        all.iter().map(|claim| claim.id.clone()).collect::<Vec<_>>()
                    };
                    let held = |state: &LockState| {
                        state
                            .holders
                            .iter()
                            .map(|h| h.claim.id.clone())
                            .collect::<Vec<_>>()
                    };
                    assert_eq!(
                        (ids(&passed.waiters), held(passed)),
                        (ids(&apart.waiters), held(&apart))
                    );
                    // A repetition, as after a lost reply, writes nothing.
                    assert!(matches!(passed.pass_on(&id, &claim, now), Step::Answer(_)));
                }
                Step::Answer(answer) => assert!(
                    matches!(answer, Claimed::Lost | Claimed::Full),
                    "{answer:?}"
                ),
            }
            return next(state, step);
        }
        Operation::Steal(which) => {
            let unknown = (Heartbeat::Claim("nobody".to_owned(), 0), Duration::ZERO);
            let (heartbeat, _) = state.heartbeats().nth(*which).unwrap_or(unknown);
            state.repair(&Repair::Expire(vec![heartbeat]), "outsider", now)
        }
        Operation::Repair(by, after) => {
            let outside = claim(number, Mode::Shared);
            let by = state.waiters.get(*by).unwrap_or(&outside);
            let (mut observer, after) = (Observer::default(), Duration::from_secs(*after));
            observer.observe(state, Duration::ZERO);
            let due = observer.next_repair(state, by, after);
            let Some((_, repair)) = due.filter(|(due, _)| *due <= after) else {
                return state.clone();
            };
            let repaired = next(state, state.repair(&repair, &by.id, now));
            assert_ne!(
                repaired, *state,
                "its client would repeat {repair:?} forever"
            );
            // A repetition, as after a lost reply, writes nothing.
            assert_eq!(repaired.repair(&repair, &by.id, now), Step::Answer(false));
            return repaired;
        }
        Operation::ForeignTakes => {
            let foreign = Foreign {
                identity: format!("go-{number}"),
                ttl: Duration::from_secs(9),
                renewed: Some(now),
            };
            return LockState {
                holders: Vec::new(),
                foreign: Some(foreign),
                renewed: Some(now),
                ..state.clone()
            };
        }
        Operation::ForeignLeaves => {
            return LockState {
                foreign: None,
                ..state.clone()
            };
        }
        Operation::Deleted => return LockState::default(),
    };
    next(state, step)
}

fn next<O>(state: &LockState, step: Step<LockState, O>) -> LockState {
    match step {
        Step::Write(next, _) => {
            assert_ne!(next, *state, "a write must change the state");
            next
        }
        Step::Answer(_) => state.clone(),
    }
}

fn through_its_lease(state: &LockState) -> LockState {
    LockState::from_object(&state.to_object(ObjectMeta::default())).unwrap()
}

proptest! {
    #![proptest_config(cases(256))]

    #[test]
    fn every_sequence_of_operations_keeps_the_invariants(operations in prop::collection::vec(operation(), 1..60)) {
        let (mut state, mut history) = (LockState::default(), Vec::new());
        for (number, operation) in operations.iter().enumerate() {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(i64::try_from(number).unwrap());
            let after = applied(&state, operation, number, now);
            let back = through_its_lease(&after);
            prop_assert_eq!(&back.holders, &after.holders);
            prop_assert_eq!(&back.waiters, &after.waiters);
            prop_assert_eq!(&back.foreign, &after.foreign);
            prop_assert_eq!((&back.probes, back.round), (&after.probes, after.round));
            prop_assert!(after.probes.keys().all(|id| after.position(id).is_some()));
            let may_vacate = matches!(operation, Operation::Steal(_) | Operation::Repair(..) | Operation::ForeignLeaves);
            prop_assert!(!after.is_vacant() || state.is_vacant() || may_vacate);
            if after != state {
                history.push(LeaseSeen { token: u64::try_from(number).unwrap() + 1, state: after.clone() });
            }
            state = after;
        }
        prop_assert_eq!(versions(&history), Ok(()));
    }

    #[test]
    fn renewals_always_change_the_leases_renew_time(seconds in prop::collection::vec(-5000..5000_i64, 1..20)) {
        let Step::Write(mut state, _) = LockState::default().acquire(&claim(0, Mode::Exclusive), true, Timestamp::UNIX_EPOCH)
        else { panic!("it is free") };
        // The wall clock may go backwards.
        for (renewals, second) in seconds.into_iter().enumerate() {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second);
            let Step::Write(next, true) = state.renew("id-0", u64::try_from(renewals).unwrap() + 1, now) else { panic!("held") };
            // client-go compares whole seconds.
            prop_assert!(next.renewed.map(Timestamp::as_second) > state.renewed.map(Timestamp::as_second));
            state = next;
        }
    }
}

#[test]
fn claims_are_limited_by_the_size_of_the_object() {
    let now = Timestamp::UNIX_EPOCH;
    let full = |identity: &str| {
        let mut state = LockState::default();
        for number in 0.. {
            let claim = Claim {
                identity: identity.into(),
                ..claim(number, Mode::Exclusive)
            };
            match state.acquire(&claim, true, now) {
                Step::Write(next, _) => state = next,
                Step::Answer(answer) => {
                    assert_eq!(answer, Claimed::Full);
                    break;
                }
            }
        }
        let annotations = state
            .to_object(ObjectMeta::default())
            .metadata
            .annotations
            .unwrap();
        (
            state.waiters.len(),
            annotations.values().map(String::len).sum::<usize>(),
        )
    };
    let (claims, bytes) = full("web-0");
    assert!(
        claims == MAX_WAITERS && bytes < 256 * 1024,
        "{claims} {bytes}"
    );
    // A quote takes two bytes in JSON.
    let (claims, bytes) = full(&"\"".repeat(400));
    assert!(
        claims < MAX_WAITERS && bytes > 200 * 1024 && bytes < 256 * 1024,
        "{claims} {bytes}"
    );
}

#[test]
fn grants_and_probes_fit_into_a_full_lease() {
    let (mut state, now) = (LockState::default(), Timestamp::UNIX_EPOCH);
    // With this length, both the number of claims and their size are at the limit.
    for number in 0..1024 {
        let claim = Claim {
            id: format!("{number:020}").into(),
            identity: "p".repeat(62).into(),
            ..claim(number, Mode::Permits { take: 1, of: 512 })
        };
        // Only the last claims can be rejected, and each check measures all others.
        if number < 990 {
            Arc::make_mut(&mut state.waiters).push(claim);
        } else {
            if let Some(front) = state.front().filter(|_| state.is_vacant()) {
                let first = &state.waiters[0].id;
                state = next(&state, state.repair(&Repair::PassOver(front), first, now));
            }
            state = next(&state, state.acquire(&claim, true, now));
        }
    }
    assert!(
        (490..MAX_WAITERS).contains(&state.waiters.len()),
        "{}",
        state.waiters.len()
    );
    let ids = state.waiters.iter().map(|claim| claim.id.clone());
    state.probes = ids.map(|id| (id.into(), Probe::Passed(u32::MAX))).collect();
    let annotations = state.to_object(ObjectMeta::default()).metadata.annotations;
    let bytes: usize = annotations.unwrap().values().map(String::len).sum();
    assert!(bytes < 240 * 1024, "{bytes}");
}

#[test]
fn a_grant_out_of_order_is_detected() {
    let now = Timestamp::UNIX_EPOCH;
    let mut state = LockState::default();
    let mut history = Vec::new();
    for number in 0..3 {
        state = next(
            &state,
            state.acquire(&claim(number, Mode::Exclusive), true, now),
        );
        history.push(LeaseSeen {
            token: u64::try_from(number).unwrap() + 1,
            state: state.clone(),
        });
    }
    assert_eq!(versions(&history), Ok(()));
    // The last claim moves to the front.
    Arc::make_mut(&mut state.waiters).swap(0, 1);
    let passed = next(&state, state.release("id-0", now));
    history.push(LeaseSeen {
        token: 9,
        state: passed,
    });
    assert!(versions(&history).is_err());
}
