//! Random histories of the quorum register in virtual time. They must be linearizable, and defects
//! must be detected.

use std::{sync::Mutex, time::Duration};

use futures::{future::join_all, stream::BoxStream};
use proptest::prelude::*;
use quorate_coordination::{
    Counter, CounterState, Random, Register, RegisterError, Versioned,
    quorum::{AcceptorState, Ballot},
};
use quorate_testing::counter::history::{History, Violation, random_operation};
use tokio::time::{Instant, sleep};

use crate::{
    quorum::{CALL, clusters, counter, free, quorum_of, session},
    support::{cases, clusters::Link, paused},
};

/// The time limit of a history.
const PATIENCE: Duration = Duration::from_secs(3600);

/// Reads and changes a counter, while a minority at a time is down and calls meet faults.
async fn counted<R: Register<State = AcceptorState<CounterState>, Version = u64>>(
    members: usize,
    seed: u64,
    acceptor: impl Fn(Link<AcceptorState<CounterState>>) -> R,
) -> Result<(), Violation> {
    let clusters = clusters(members, seed);
    let random = Random::from_seed(&seed.to_string());
    let history = History::default();
    let counters = (0..3).map(|number| {
        let session = session(&format!("{seed}-{number}"));
        Counter::new(
            quorum_of(&clusters, free(), &session, &acceptor),
            session,
            PATIENCE,
        )
    });
    let counters: Vec<_> = counters.collect();
    let faults = async {
        for _ in 0..10 {
            let first = usize::try_from(random.bits() % members as u64).unwrap();
            let unlucky: Vec<_> = (0..(members - 1) / 2)
                .map(|n| &clusters[(first + n) % members])
                .collect();
            for cluster in &unlucky {
                cluster.set_down(random.bits().is_multiple_of(2));
            }
            for _ in 0..8 {
                clusters[usize::try_from(random.bits() % members as u64).unwrap()]
                    .inject_fault(&random);
                sleep(random.up_to(Duration::from_millis(300))).await;
            }
            for cluster in unlucky {
                cluster.set_down(false);
            }
        }
        // Without further faults, all calls complete.
        std::future::pending::<()>().await;
    };
    let work = join_all(counters.iter().map(|counter| {
        let (history, random) = (&history, &random);
        async move {
            for _ in 0..8 {
                let operation = random_operation(random);
                history
                    .record(operation, counter.perform(operation, None))
                    .await;
                sleep(random.up_to(CALL / 2)).await;
            }
        }
    }));
    tokio::select! {
        () = faults => unreachable!("this loop never ends"),
        _ = work => {}
    }
    let value = counter(&clusters, "last", PATIENCE)
        .get()
        .await
        .unwrap()
        .after;
    history.check(0, (None, None), value)
}

proptest! {
    #![proptest_config(cases(60))]

    #[test]
    fn counters_stay_linearizable_while_minorities_fail(seed: u64, members in 1..=5_usize) {
        paused().block_on(async {
            prop_assert_eq!(counted(members, seed, |link| link).await, Ok(()));
            Ok(())
        })?;
    }

    #[test]
    fn values_are_chosen_once_and_in_one_order(seed: u64, members in 2..=5_usize) {
        paused().block_on(async {
            prop_assert_eq!(appended(members, seed, |link| link).await, Ok(()));
            Ok(())
        })?;
    }
}

/// Runs proposers that each append unique items to a list, and record every version they see.
/// Checks that each version extends the one before, and that no call returns an older version than
/// one that had returned before it began.
async fn appended<R: Register<State = AcceptorState<Vec<u32>>, Version = u64>>(
    members: usize,
    seed: u64,
    acceptor: impl Fn(Link<AcceptorState<Vec<u32>>>) -> R,
) -> Result<(), String> {
    let clusters = clusters::<Vec<u32>>(members, seed);
    let random = Random::from_seed(&seed.to_string());
    let seen = Mutex::new(Vec::new());
    let record = |began: Instant, version: Ballot, list: Vec<u32>| {
        seen.lock()
            .unwrap()
            .push((version, list, began, Instant::now()));
    };
    let registers = [0, 1, 2].map(|proposer| {
        let session = session(&format!("{seed}-{proposer}"));
        quorum_of(&clusters, Vec::new(), &session, &acceptor)
    });
    let work = join_all(registers.iter().enumerate().map(|(proposer, register)| {
        let record = &record;
        async move {
            for item in 0..4 {
                let item = u32::try_from(proposer * 10 + item).unwrap();
                for _ in 0..20 {
                    let began = Instant::now();
                    let Ok(at) = register.read().await else {
                        continue;
                    };
                    record(began, at.version.clone(), at.state.clone());
                    if at.state.contains(&item) {
                        break;
                    }
                    let next: Vec<u32> = at.state.iter().copied().chain([item]).collect();
                    let began = Instant::now();
                    if let Ok(version) = register.compare_and_swap(&at.version, &next).await {
                        record(began, version, next);
                    }
                }
            }
        }
    }));
    let faults = async {
        loop {
            clusters[usize::try_from(random.bits() % members as u64).unwrap()]
                .inject_fault(&random);
            sleep(random.up_to(Duration::from_millis(200))).await;
        }
    };
    tokio::select! {
        () = faults => unreachable!("this loop never ends"),
        _ = work => {}
    }
    let mut seen = seen.into_inner().unwrap();
    seen.sort();
    for pair in seen.windows(2) {
        let ((earlier, before, ..), (later, after, ..)) = (&pair[0], &pair[1]);
        if !after.starts_with(before)
            || earlier.round == later.round && (earlier != later || before != after)
        {
            return Err(format!(
                "{earlier:?} {before:?} and then {later:?} {after:?}"
            ));
        }
    }
    for (version, _, began, _) in &seen {
        if let Some((newer, ..)) = seen
            .iter()
            .find(|(other, .., ended)| ended < began && other > version)
        {
            return Err(format!("stale: {version:?} after {newer:?}"));
        }
    }
    Ok(())
}

/// An acceptor that is read from a cache, which only this client's writes clear. Values keep their
/// order, so only real time shows the defect.
struct Cached<R: Register>(R, Mutex<Option<At<R>>>);

type At<R> = Versioned<<R as Register>::State, <R as Register>::Version>;

fn cached<R: Register>(register: R) -> Cached<R> {
    Cached(register, Mutex::default())
}

impl<R: Register> Register for Cached<R> {
    type State = R::State;
    type Version = R::Version;

    async fn read(&self) -> Result<At<R>, RegisterError> {
        let fresh = self.0.read().await?;
        Ok(self.1.lock().unwrap().get_or_insert(fresh).clone())
    }

    async fn compare_and_swap(
        &self,
        base: &R::Version,
        next: &R::State,
    ) -> Result<R::Version, RegisterError> {
        let written = self.0.compare_and_swap(base, next).await;
        *self.1.lock().unwrap() = None;
        written
    }

    fn watch(&self, _: &R::Version) -> BoxStream<'static, Option<At<R>>> {
        // Events would show the client that its reads are old.
        Box::pin(futures::stream::pending())
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

#[test]
fn stale_reads_of_a_quorum_are_detected() {
    let mut lists = (0..300).filter_map(|seed| paused().block_on(appended(3, seed, cached)).err());
    assert!(lists.any(|why| why.starts_with("stale")));
    let mut counters = (0..300).map(|seed| paused().block_on(counted(3, seed, cached)));
    assert!(counters.any(|result| result == Err(Violation::NotLinearizable)));
}

/// An acceptor that forgets its promises.
struct Promiseless(Link<AcceptorState<Vec<u32>>>);

impl Register for Promiseless {
    type State = AcceptorState<Vec<u32>>;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<Self::State, u64>, RegisterError> {
        let at = self.0.read().await?;
        Ok(Versioned {
            state: AcceptorState {
                promised: Ballot::default(),
                ..at.state
            },
            ..at
        })
    }

    async fn compare_and_swap(&self, base: &u64, next: &Self::State) -> Result<u64, RegisterError> {
        self.0.compare_and_swap(base, next).await
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<Self::State, u64>>> {
        self.0.watch(from)
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

/// A register that ignores the base version.
struct Unconditional(Link<AcceptorState<Vec<u32>>>);

impl Register for Unconditional {
    type State = AcceptorState<Vec<u32>>;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<Self::State, u64>, RegisterError> {
        self.0.read().await
    }

    async fn compare_and_swap(&self, _: &u64, next: &Self::State) -> Result<u64, RegisterError> {
        let now = self.0.cluster.register.now().version;
        self.0.compare_and_swap(&now, next).await
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<Self::State, u64>>> {
        self.0.watch(from)
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

/// Returns whether one of many histories shows a violation.
fn is_detected<R: Register<State = AcceptorState<Vec<u32>>, Version = u64>>(
    acceptor: impl Fn(Link<AcceptorState<Vec<u32>>>) -> R + Copy,
) -> bool {
    (0..300).any(|seed| paused().block_on(appended(3, seed, acceptor)).is_err())
}

#[test]
fn faulty_acceptors_are_detected() {
    assert!(!is_detected(|link| link));
    assert!(is_detected(Promiseless), "promises");
    assert!(is_detected(Unconditional), "versions");
}
