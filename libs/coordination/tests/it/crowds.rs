//! Tests crowds that start at once and never pause, on a server that conflicts slow down.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use quorate_coordination::{
    Counter, CounterState, Lock, LockState, Mode, Random, Session, Step, Virtual,
};
use quorate_crds::DistributedCounterSpec;
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::support::{
    boxed::boxed,
    busy::{BusyServer, Connection},
    lease::TTL,
};

const CROWD: usize = 96;
const WARM_UP: Duration = Duration::from_secs(20);
const SECONDS: u8 = 6;

#[derive(Debug)]
struct Throughput {
    /// Operations a second, after the warm-up.
    rate: usize,
    /// The fewest and the most operations of a client, after the warm-up.
    fewest: usize,
    most: usize,
}

/// Lets each client repeat its operation, which returns whether it succeeded.
async fn measure<O, F>(clients: usize, client: impl Fn(Session) -> O) -> Throughput
where
    O: Fn() -> F + Send + Sync + 'static,
    F: Future<Output = bool> + Send,
{
    let began = Instant::now();
    let compete = |number| {
        let name = format!("c{number}");
        let random = Arc::new(Random::from_seed(&name));
        let operate = client(Session::with(&name, Arc::new(Virtual::default()), random));
        tokio::spawn(async move {
            let mut times = Vec::new();
            let repeat = async {
                loop {
                    if operate().await {
                        times.push(began.elapsed());
                    }
                }
            };
            let _ = timeout(WARM_UP + Duration::from_secs(SECONDS.into()), repeat).await;
            times
        })
    };
    let times = try_join_all((0..clients).map(compete)).await.unwrap();
    let share = |own: &Vec<Duration>| own.iter().filter(|at| **at > WARM_UP).count();
    let shares = || times.iter().map(share);
    Throughput {
        rate: shares().sum::<usize>() / usize::from(SECONDS),
        fewest: shares().min().unwrap(),
        most: shares().max().unwrap(),
    }
}

impl Throughput {
    /// Returns whether all clients had the same number of turns, apart from the last round.
    const fn is_fair(&self) -> bool {
        self.fewest > 0 && self.most <= self.fewest + 1
    }
}

async fn cycles(clients: usize, mode: Mode) -> Throughput {
    let server = BusyServer::new(LockState::default());
    let client = |session: Session| {
        let connection = boxed(Connection(Arc::clone(&server), session.id.clone()));
        let lock = Lock::new(connection, session, "n/l", TTL).unwrap();
        move || {
            let lock = lock.clone();
            async move {
                lock.acquire(mode, None)
                    .await
                    .unwrap()
                    .release()
                    .await
                    .is_ok()
            }
        }
    };
    measure(clients, client).await
}

#[tokio::test(start_paused = true)]
async fn a_crowd_keeps_the_rate_and_starves_nobody() {
    let (few, many) = (
        cycles(8, Mode::Exclusive).await,
        cycles(CROWD, Mode::Exclusive).await,
    );
    assert!(many.rate * 10 >= few.rate * 7, "{few:?} {many:?}");
    assert!(few.is_fair() && many.is_fair(), "{few:?} {many:?}");
}

#[tokio::test(start_paused = true)]
async fn a_semaphore_does_not_collapse_in_a_crowd() {
    let many = cycles(CROWD, Mode::Permits { take: 1, of: 64 }).await;
    assert!(many.rate >= 50 && many.is_fair(), "{many:?}");
}

#[tokio::test(start_paused = true)]
async fn a_counter_does_not_collapse_in_a_crowd() {
    let server = BusyServer::new(CounterState::new(DistributedCounterSpec::default()));
    let client = |session| {
        let counter = Counter::new(
            boxed(Connection(Arc::clone(&server), String::new())),
            session,
            TTL,
        );
        move || {
            let counter = counter.clone();
            async move { counter.add(1).await.is_ok() }
        }
    };
    let many = measure(CROWD, client).await;
    assert!(many.rate >= 100 && many.is_fair(), "{many:?}");
}

#[tokio::test(start_paused = true)]
async fn a_crowd_of_skipped_writers_returns_at_once() {
    let server = BusyServer::new(CounterState::new(DistributedCounterSpec::default()));
    let [pause, resume] = [7, 14].map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let client = |session: Session| {
        // One writer goes on, and skips the others.
        let pauses = session.identity != "c0";
        let counter = Counter::new(
            boxed(Connection(Arc::clone(&server), String::new())),
            session,
            TTL * 4,
        );
        move || {
            let counter = counter.clone();
            async move {
                if pauses && Instant::now() > pause {
                    sleep_until(resume).await;
                }
                counter.add(1).await.is_ok()
            }
        }
    };
    let many = measure(CROWD, client).await;
    assert!(many.rate >= 100 && many.is_fair(), "{many:?}");
}

/// With a whole window for each attempt of a newcomer, this takes over 30 s.
#[tokio::test(start_paused = true)]
async fn busy_writers_let_a_burst_of_newcomers_in() {
    let server = BusyServer::new(CounterState::new(DistributedCounterSpec::default()));
    let (mut writers, served) = (JoinSet::new(), Arc::new(Semaphore::new(0)));
    for number in 0..256 {
        let name = format!("c0-{number}");
        let random = Arc::new(Random::from_seed(&name));
        let session = Session::with(&name, Arc::new(Virtual::default()), random);
        let connection = boxed(Connection(Arc::clone(&server), String::new()));
        let counter = Counter::new(connection, session, TTL * 4);
        let served = Arc::clone(&served);
        writers.spawn(async move {
            counter.add(1).await.unwrap();
            served.add_permits(1);
            while counter.add(1).await.is_ok() {}
        });
    }
    let all = timeout(Duration::from_secs(25), served.acquire_many(256)).await;
    assert!(all.is_ok() && writers.try_join_next().is_none());
}

/// A writer that has missed its turn loses most attempts. If the server is slow for a moment, these
/// conflicts look like those of a crowd.
#[tokio::test(start_paused = true)]
async fn a_skipped_writer_soon_has_a_turn_again() {
    let server = BusyServer::new(CounterState::new(DistributedCounterSpec::default()));
    let handle = |name: &str| {
        let random = Arc::new(Random::from_seed(name));
        let session = Session::with(name, Arc::new(Virtual::default()), random);
        let connection = boxed(Connection(Arc::clone(&server), String::new()));
        Counter::new(connection, session, TTL * 4)
    };
    let (pausing, mut writers) = (handle("pausing"), JoinSet::new());
    pausing.add(1).await.unwrap();
    for number in 1..32 {
        let counter = handle(&format!("c{number}"));
        writers.spawn(async move { while counter.add(1).await.is_ok() {} });
    }
    let mut waits = Vec::new();
    for _ in 0..20 {
        sleep(Duration::from_secs(1)).await;
        let began = Instant::now();
        let load = timeout(Duration::from_millis(700), server.load(8));
        let add = async { pausing.add(1).await.map(|_| began.elapsed()) };
        waits.push(tokio::join!(load, add).1.unwrap());
    }
    assert!(waits.iter().all(|wait| wait.as_secs() < 2), "{waits:?}");
    assert!(writers.try_join_next().is_none());
}

/// Holders that work for a while are not about to release, although they have not renewed yet.
#[tokio::test(start_paused = true)]
async fn brief_holders_do_not_wait_for_long_ones() {
    let server = BusyServer::new(LockState::default());
    let client = |session: Session| {
        let is_brief = ["c0", "c1"].contains(&session.identity.as_str());
        let work = Duration::from_secs(if is_brief { 0 } else { 3 });
        let connection = boxed(Connection(Arc::clone(&server), session.id.clone()));
        let lock = Lock::new(connection, session, "n/l", TTL).unwrap();
        move || {
            let lock = lock.clone();
            async move {
                let held = lock.acquire(Mode::Shared, None).await.unwrap();
                sleep(work).await;
                held.release().await.is_ok()
            }
        }
    };
    let mixed = measure(18, client).await;
    assert!(mixed.rate >= 30, "{mixed:?}");
}

/// The control: the smallest possible writes, retried without congestion control.
#[tokio::test(start_paused = true)]
async fn plain_retries_collapse_in_a_crowd() {
    let server = BusyServer::new(LockState::default());
    let client = |session: Session| {
        let server = Arc::clone(&server);
        move || {
            let (session, connection) = (
                session.clone(),
                boxed(Connection(Arc::clone(&server), String::new())),
            );
            async move {
                let driver = session.driver(TTL);
                let written = driver.run(&connection, None, |at| Step::Write(at.state.clone(), ()));
                written.await.is_ok()
            }
        }
    };
    let many = measure(CROWD, client).await;
    assert!(many.rate < 10, "{many:?}");
}
