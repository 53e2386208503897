//! Tests crowds that start at once and never pause, on a server that conflicts slow down.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use quorate_coordination::{
    Counter, CounterState, Lock, LockState, Mode, Random, Session, Step, Virtual,
};
use quorate_crds::DistributedCounterSpec;
use tokio::time::{Instant, timeout};

use crate::support::{
    busy::{BusyServer, Connection},
    lease::TTL,
};

const CROWD: usize = 96;
const WARM_UP: Duration = Duration::from_secs(9);
const SECONDS: u8 = 6;

#[derive(Debug)]
struct Throughput {
    /// Operations a second, after the warm-up.
    rate: usize,
    /// The clients without any operation.
    starved: usize,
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
    Throughput {
        rate: times.iter().flatten().filter(|at| **at > WARM_UP).count() / usize::from(SECONDS),
        starved: times.iter().filter(|own| own.is_empty()).count(),
    }
}

async fn cycles(clients: usize, mode: Mode) -> Throughput {
    let server = BusyServer::new(LockState::default());
    let client = |session: Session| {
        let connection = Connection(Arc::clone(&server), session.id.clone());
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
    assert_eq!((few.starved, many.starved), (0, 0));
}

/// Holders release in no order, so some are unlucky for this long.
#[tokio::test(start_paused = true)]
async fn a_semaphore_does_not_collapse_in_a_crowd() {
    let many = cycles(CROWD, Mode::Permits { take: 1, of: 64 }).await;
    assert!(many.rate >= 25 && many.starved < CROWD / 10, "{many:?}");
}

#[tokio::test(start_paused = true)]
async fn a_counter_does_not_collapse_in_a_crowd() {
    let server = BusyServer::new(CounterState::new(DistributedCounterSpec::default()));
    let client = |session| {
        let counter = Counter::new(Connection(Arc::clone(&server), String::new()), session, TTL);
        move || {
            let counter = counter.clone();
            async move { counter.add(1).await.is_ok() }
        }
    };
    let many = measure(CROWD, client).await;
    assert!(many.rate >= 60 && many.starved == 0, "{many:?}");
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
                Connection(Arc::clone(&server), String::new()),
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
