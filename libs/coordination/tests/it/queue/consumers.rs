//! Counts the conflicts and the shares of consumers that compete, in virtual time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_coordination::{Queue, Random, queue::SimStore};
use quorate_crds::{DistributedQueueSpec, QueueItemState};
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{Broken, LIMIT, handle, queue_state, seconds};

/// Consumers at work, each with a handle of its own.
struct Crowd {
    store: SimStore,
    producer: Queue<Broken>,
    /// A permit for each acknowledgement.
    done: Arc<Semaphore>,
    tasks: Vec<JoinHandle<()>>,
}

impl Crowd {
    fn new(consumers: u32, callers: u32) -> Self {
        Self::with_lag(consumers, callers, Duration::from_millis(10))
    }

    /// Each request, reply and event of a consumer takes up to `lag`.
    fn with_lag(consumers: u32, callers: u32, lag: Duration) -> Self {
        let spec = DistributedQueueSpec {
            max_length: 10_000,
            ..DistributedQueueSpec::default()
        };
        let store = SimStore::new(queue_state("u", spec));
        let mut crowd = Self {
            producer: handle(store.clone(), "p"),
            store,
            done: Arc::new(Semaphore::new(0)),
            tasks: Vec::new(),
        };
        for number in 0..consumers {
            crowd.add(&format!("c{number}"), callers, lag);
        }
        crowd
    }

    fn add(&mut self, name: &str, callers: u32, lag: Duration) {
        let random = Arc::new(Random::from_seed(&format!("lag {name}")));
        let queue = handle(self.store.clone().far(random, lag), name);
        for _ in 0..callers {
            let (queue, done) = (queue.clone(), Arc::clone(&self.done));
            self.tasks.push(tokio::spawn(async move {
                while let Some(got) = queue.receive(None, LIMIT).await.unwrap() {
                    // This consumer is lost, as far as this message knows.
                    if got.name() != Some("abandoned") || got.attempts() > 1 {
                        got.acknowledge().await.unwrap();
                        done.add_permits(1);
                    }
                }
            }));
        }
    }

    /// Returns the fewest and the most acknowledgements of a consumer, after so many `writes`.
    fn shares(&self, consumers: u32, writes: usize) -> (usize, usize) {
        let mut shares: BTreeMap<_, _> = (0..consumers)
            .map(|number| (format!("c{number}"), 0))
            .collect();
        let items = self.store.log().into_iter().skip(writes);
        for item in items.filter_map(|written| written.after) {
            if item.state() == QueueItemState::Acknowledged {
                *shares.get_mut(&item.status.claimed_by.unwrap()).unwrap() += 1;
            }
        }
        (
            *shares.values().min().unwrap(),
            *shares.values().max().unwrap(),
        )
    }

    /// Passes messages through the queue, at most `ahead` at a time.
    async fn pass(&self, messages: u32, ahead: u32) {
        for sent in 0..messages {
            if sent >= ahead {
                self.done.acquire().await.unwrap().forget();
            }
            self.producer.send("x", None).await.unwrap();
        }
        self.done.acquire_many(ahead).await.unwrap().forget();
    }
}

#[tokio::test(start_paused = true)]
async fn consumers_choose_apart_and_get_equal_shares() {
    let mut failed = Vec::new();
    for (consumers, callers) in [(1, 1), (4, 1), (16, 1), (64, 1), (4, 4)] {
        // Consumers that wait for messages, and messages that wait for consumers.
        for ahead in [2, 4 * consumers * callers] {
            let (crowd, messages) = (Crowd::new(consumers, callers), 10 * consumers.max(32));
            // Each consumer needs a few messages to find its place.
            crowd
                .pass(if ahead == 2 { messages } else { 320 }, ahead)
                .await;
            let (conflicts, writes, began) = (
                crowd.store.conflicts(),
                crowd.store.log().len(),
                Instant::now(),
            );
            crowd.pass(messages, ahead).await;
            let conflicts = crowd.store.conflicts() - conflicts;
            let (least, most) = crowd.shares(consumers, writes);
            let row = format!(
                "{consumers} x {callers}, {ahead} ahead: {conflicts} conflicts, {least} to {most} each, in {:?}",
                began.elapsed()
            );
            println!("{row}");
            if conflicts > 16 || 2 * most > 3 * least {
                failed.push(row);
            }
            crowd.tasks.iter().for_each(JoinHandle::abort);
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test(start_paused = true)]
async fn ended_consumers_are_waited_for_only_once() {
    let crowd = Crowd::new(32, 1);
    crowd.pass(320, 128).await;
    sleep(seconds(1)).await;
    crowd.tasks[2..].iter().for_each(JoinHandle::abort);
    let mut times = Vec::new();
    for _ in 0..30 {
        let began = Instant::now();
        crowd.pass(1, 1).await;
        times.push(began.elapsed().as_millis());
    }
    assert!(times.iter().all(|time| *time < 700), "{times:?}");
    assert!(times[4..].iter().all(|time| *time < 60), "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn the_first_in_line_redelivers_without_a_wait() {
    let crowd = Crowd::new(16, 1);
    crowd.pass(320, 64).await;
    let (began, conflicts) = (Instant::now(), crowd.store.conflicts());
    crowd.producer.send("x", Some("abandoned")).await.unwrap();
    crowd.done.acquire().await.unwrap().forget();
    // The timeout, its margin, and the calls.
    assert!(
        (31_500..31_570).contains(&began.elapsed().as_millis()),
        "{:?}",
        began.elapsed()
    );
    // The consumer that abandoned it has no place, and competes.
    assert!(crowd.store.conflicts() <= conflicts + 1);
}

/// The queue is never drained, and has no spare message for a consumer without a place.
#[tokio::test(start_paused = true)]
async fn on_a_slow_server_every_consumer_gets_a_place() {
    let crowd = Crowd::with_lag(64, 1, Duration::from_millis(300));
    let warm_up = async {
        sleep(seconds(12)).await;
        crowd.store.log().len()
    };
    let ((), writes) = tokio::join!(crowd.pass(1_800, 64), warm_up);
    let (least, most) = crowd.shares(64, writes);
    assert!(least * 2 >= most, "{least} to {most}");
}

/// The others keep up, so there is no spare message, and they win most races.
#[tokio::test(start_paused = true)]
async fn a_slower_newcomer_gets_a_place() {
    for name in (0..24).map(|seed| format!("new-{seed}")) {
        let mut crowd = Crowd::new(3, 1);
        crowd.pass(50, 1).await;
        crowd.add(&name, 1, Duration::from_millis(18));
        crowd.pass(400, 1).await;
        let items = crowd.store.items().into_values();
        let mut consumers = items.filter_map(|item| item.status.claimed_by);
        assert!(consumers.any(|consumer| consumer == name), "{name}");
        crowd.tasks.iter().for_each(JoinHandle::abort);
    }
}

#[tokio::test(start_paused = true)]
async fn delayed_messages_do_not_disturb_the_line() {
    let crowd = Crowd::new(16, 1);
    crowd.pass(320, 64).await;
    let delay = seconds(60).try_into().unwrap();
    for _ in 0..100 {
        crowd.producer.send_after("x", None, delay).await.unwrap();
    }
    let (began, conflicts) = (Instant::now(), crowd.store.conflicts());
    crowd.pass(320, 64).await;
    assert!(began.elapsed() < seconds(2), "{:?}", began.elapsed());
    crowd.done.acquire_many(100).await.unwrap().forget();
    assert!(
        (60..66).contains(&began.elapsed().as_secs()),
        "{:?}",
        began.elapsed()
    );
    let conflicts = crowd.store.conflicts() - conflicts;
    assert!(conflicts < 50, "{conflicts}");
}

#[tokio::test(start_paused = true)]
async fn the_last_consumer_receives_in_order() {
    for (consumers, passed) in (2..8).flat_map(|all| (1..12).map(move |passed| (all, passed))) {
        let crowd = Crowd::new(consumers, 1);
        sleep(seconds(1)).await;
        crowd.pass(passed, 1).await;
        crowd.tasks[1..].iter().for_each(JoinHandle::abort);
        sleep(seconds(2)).await;
        let writes = crowd.store.log().len();
        crowd.pass(12, 12).await;
        let items =
            (crowd.store.log().into_iter().skip(writes)).filter_map(|written| written.after);
        let claims = items.filter(|item| item.state() == QueueItemState::Claimed);
        let order: Vec<_> = claims.map(|item| item.spec.sequence).collect();
        assert!(
            order.len() == 12 && order.is_sorted(),
            "{consumers}, {passed}: {order:?}"
        );
        crowd.tasks[0].abort();
    }
}

#[tokio::test(start_paused = true)]
async fn rare_messages_cause_no_conflicts() {
    let crowd = Crowd::new(8, 1);
    crowd.pass(320, 32).await;
    let (conflicts, writes) = (crowd.store.conflicts(), crowd.store.log().len());
    for _ in 0..16 {
        sleep(seconds(5)).await;
        crowd.pass(3, 3).await;
    }
    assert_eq!(crowd.store.conflicts(), conflicts);
    let (least, most) = crowd.shares(8, writes);
    assert!(2 * most <= 3 * least, "{least} to {most}");
}
