//! Tests idempotency keys with buckets in memory, in virtual time.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use proptest::prelude::*;
use quorate_coordination::{
    Clock, Counter, CounterError, Fault, Random, Session, SimRegister, Virtual,
    counter::{Bucket, IdempotencyKey, KEY_LIFETIME, KeyStore, Operation},
};
use quorate_crds::MAX_BUCKET_KEYS;
use tokio::time::{Instant, sleep};

use super::{LIMIT, Sim, fault, free, handle, session, value};
use crate::support::{boxed::boxed, cases, paused};

/// The buckets and the clock of an API server.
#[derive(Clone, Default)]
struct Server {
    buckets: Arc<Mutex<BTreeMap<String, SimRegister<Bucket>>>>,
    clock: Virtual,
    /// The faults of each bucket.
    faults: Vec<Fault>,
}

impl Server {
    fn handle(&self, register: &Sim, session: Session) -> Counter {
        let Self {
            buckets,
            clock,
            faults,
        } = self.clone();
        let open = move |name: &str| {
            let new = || {
                let bucket = SimRegister::new(Bucket::default());
                bucket.inject(faults.clone());
                bucket.lose_reads(faults.iter().map(|fault| *fault == Fault::LostReply));
                bucket
            };
            buckets
                .lock()
                .unwrap()
                .entry(name.to_owned())
                .or_insert_with(new)
                .clone()
        };
        let keys = KeyStore::new(move || ready(Ok(clock.wall()))).with_buckets("c", open);
        Counter::with_keys(register.clone(), keys, session, LIMIT)
    }
}

fn key(number: i64) -> IdempotencyKey {
    IdempotencyKey::new(&number.to_string()).unwrap()
}

async fn add(counter: &Counter, number: i64) -> Result<i64, CounterError> {
    Ok(counter
        .perform(Operation::Add(1), Some(key(number)))
        .await?
        .after)
}

#[tokio::test(start_paused = true)]
async fn a_counter_keeps_100_000_keys_for_an_hour() {
    let (register, server) = (free(), Server::default());
    let counter = server.handle(&register, session("a"));
    for first in (0..100_000).step_by(25) {
        let added = join_all((first..first + 25).map(|number| add(&counter, number))).await;
        assert!(added.iter().all(Result::is_ok), "{added:?}");
        sleep(Duration::from_millis(900)).await;
        assert!(register.now().state.status.keys.len() < 16);
    }
    let other = server.handle(&register, session("b"));
    for number in (0..100_000).step_by(97) {
        assert_eq!((add(&other, number).await.unwrap() - 1) / 25, number / 25);
    }
    assert_eq!(value(&register), 100_000);
    let blind = add(&handle(register, "c"), 0).await.unwrap_err();
    assert!(blind.to_string().contains("are in buckets"), "{blind}");
}

#[tokio::test(start_paused = true)]
async fn a_full_bucket_rejects_keys_until_they_expire() {
    let (register, server) = (free(), Server::default());
    let counter = server.handle(&register, session("a"));
    let mut numbers = (0..).filter(|number| key(*number).hash().starts_with("000"));
    for number in numbers.by_ref().take(MAX_BUCKET_KEYS) {
        add(&counter, number).await.unwrap();
    }
    sleep(KEY_LIFETIME).await;
    let full = add(&counter, numbers.next().unwrap()).await.unwrap_err();
    assert!(full.to_string().contains("no room for this key"), "{full}");
    sleep(Duration::from_secs(301)).await;
    for number in numbers.take(17) {
        add(&counter, number).await.unwrap();
    }
    assert_eq!(
        server.buckets.lock().unwrap()[".000"]
            .now()
            .state
            .keys
            .len(),
        16
    );
}

#[tokio::test(start_paused = true)]
async fn a_failing_bucket_stops_no_other_move_or_call() {
    let (register, server) = (free(), Server::default());
    let broken = SimRegister::new(Bucket::default());
    broken.inject(vec![Fault::LostRequest; 10_000]);
    let name = format!(".{}", &key(0).hash()[..3]);
    server.buckets.lock().unwrap().insert(name, broken);
    let (counter, began) = (server.handle(&register, session("a")), Instant::now());
    for number in 0..17 {
        add(&counter, number).await.unwrap();
    }
    assert!(began.elapsed() < LIMIT / 2);
    assert_eq!(register.now().state.status.keys.len(), 2);

    // This handle cannot read buckets.
    let blind = handle(register, "b");
    let (keyed, plain) = tokio::join!(add(&blind, 99), blind.perform(Operation::Add(1), None));
    assert!(keyed.is_err());
    assert_eq!(plain.unwrap().after, 18);
}

struct HoursAhead(Virtual);

impl Clock for HoursAhead {
    fn now(&self) -> Duration {
        self.0.now()
    }

    fn wall(&self) -> Timestamp {
        self.0.wall() + 4 * KEY_LIFETIME
    }
}

#[tokio::test(start_paused = true)]
async fn a_fast_clock_does_not_expire_keys_of_others() {
    let repeated = async |open: &dyn Fn(&Sim, Session) -> Counter| {
        let (register, clock) = (free(), Arc::new(HoursAhead(Virtual::default())));
        let fast = Session::with("fast", clock, Arc::new(Random::from_seed("fast")));
        let (right, fast) = (open(&register, session("a")), open(&register, fast));
        add(&right, 1).await.unwrap();
        add(&fast, 2).await.unwrap();
        add(&right, 1).await.unwrap()
    };
    let server = Server::default();
    assert_eq!(
        repeated(&|register, session| server.handle(register, session)).await,
        1
    );
    // Negative control: by the writers' own clocks, the repetition counts.
    assert_eq!(
        repeated(&|register, session| Counter::new(boxed(register.clone()), session, LIMIT)).await,
        3
    );
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_a_batch_go_into_the_next() {
    let register = free();
    let counter = Server::default().handle(&register, session("a"));
    let added = join_all((0..2_000).map(|number| add(&counter, number))).await;
    assert!(added.iter().all(Result::is_ok));
    assert_eq!(value(&register), 2_000);
}

proptest! {
    #![proptest_config(cases(30))]

    #[test]
    fn moved_keys_count_once_despite_faults(
        of_counter in prop::collection::vec(fault(), 0..150),
        faults in prop::collection::vec(fault(), 0..4),
        lag in 0..10_u64,
    ) {
        paused().block_on(async {
            let (register, server) = (free(), Server { faults, ..Server::default() });
            register.inject(of_counter);
            // Each writer uses all keys, in its own order.
            let answers = join_all([1, 7, 11, 59].map(async |stride: i64| {
                let name = stride.to_string();
                let random = Arc::new(Random::from_seed(&name));
                let far = register.clone().far(random, Duration::from_millis(lag));
                let (counter, mut answers) = (server.handle(&far, session(&name)), BTreeMap::new());
                for number in (0..60).map(|step| step * stride % 60) {
                    answers.insert(number, add(&counter, number).await.unwrap());
                }
                answers
            }))
            .await;
            assert!(answers.iter().all(|answer| *answer == answers[0]));
            assert_eq!(value(&register), 60);
            assert!(register.now().state.status.key_moves > 0);
        });
    }
}
