//! Tests the queue: its state machine, and handles over a store in memory, in virtual time and with
//! faults.

mod attempts;
mod broken;
mod consumers;
mod delays;
mod limits;
mod machine;
mod shutdowns;

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use proptest::prelude::*;
use quorate_coordination::{
    Fault, Payload, Queue, QueueError, Random, Session, Virtual,
    queue::{Item, MessageFilter, QueueState, SimStore, Written, item::StaleReason},
};
use quorate_crds::{DistributedQueueSpec, MAX_QUEUE_PAYLOAD, QueueItemState, Span};
use quorate_testing::queue::{
    history::{History, ItemChange, Violation},
    worker::{Consumer, Habits, Shared, Skewed, consume, produce},
};
use tokio::time::{Instant, sleep, timeout};

use self::broken::{Broken, intact};
use crate::support::cases;

/// Long enough to settle every operation despite faults.
const LIMIT: Duration = Duration::from_secs(600);
const NOW: Duration = Duration::ZERO;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn queue_state(uid: &str, spec: DistributedQueueSpec) -> QueueState {
    QueueState {
        uid: uid.into(),
        spec,
        ..QueueState::default()
    }
}

fn store() -> SimStore {
    SimStore::new(queue_state("u", five_attempts()))
}

fn five_attempts() -> DistributedQueueSpec {
    DistributedQueueSpec {
        max_attempts: Some(5),
        ..DistributedQueueSpec::default()
    }
}

fn session(name: &str, rate: f64) -> Session {
    Session::with(
        name,
        Arc::new(Skewed(Virtual::default(), rate)),
        Arc::new(Random::from_seed(name)),
    )
}

fn handle(store: SimStore, name: &str) -> Queue<Broken> {
    Queue::new(intact(store), "q", session(name, 1.0), LIMIT).unwrap()
}

fn item(store: &SimStore, name: &str) -> Item {
    store.items().remove(name).unwrap()
}

#[tokio::test(start_paused = true)]
async fn acknowledged_messages_are_not_redelivered() {
    let store = store();
    let queue = handle(store.clone(), "a");
    let sent = queue.send("hello", Some("order-7")).await.unwrap();
    assert_eq!(
        (sent.id.as_str(), sent.sequence, sent.duplicate),
        ("q.order-7", 1, false)
    );
    let got = queue.receive(None, NOW).await.unwrap().unwrap();
    assert_eq!(
        (got.name(), got.payload(), got.attempts(), got.sequence()),
        (Some("order-7"), Payload::from("hello"), 1, 1)
    );
    assert_eq!(
        (got.sent_by(), got.receipt().starts_with("1-")),
        ("a", true)
    );
    assert!(
        got.token() > sent.token && got.valid_for() > seconds(28) && got.valid_for() < seconds(30)
    );
    assert!(
        queue.receive(None, NOW).await.unwrap().is_none(),
        "it is hidden from others"
    );
    got.acknowledge().await.unwrap();
    got.acknowledge().await.unwrap();
    assert_eq!(
        item(&store, "q.order-7").state(),
        QueueItemState::Acknowledged
    );
    assert!(queue.receive(None, seconds(60)).await.unwrap().is_none());
    // The name stays in use.
    let again = queue.send("hello again", Some("order-7")).await.unwrap();
    assert_eq!(
        (again.duplicate, again.sequence, again.state),
        (true, 1, QueueItemState::Acknowledged)
    );
    assert_eq!(
        item(&store, "q.order-7").spec.payload.as_deref(),
        Some("hello")
    );
}

#[tokio::test(start_paused = true)]
async fn a_single_consumer_receives_in_order() {
    let store = store();
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    for number in 0..50 {
        producer.send(format!("{number}"), None).await.unwrap();
    }
    for number in 0..50 {
        let got = consumer.receive(None, seconds(1)).await.unwrap().unwrap();
        assert_eq!(got.payload().as_text(), Some(format!("{number}").as_str()));
        got.acknowledge().await.unwrap();
    }
    assert_eq!(store.log().len(), 150, "created, claimed, acknowledged");
}

#[tokio::test(start_paused = true)]
async fn a_list_in_pages_keeps_the_order() {
    let store = store();
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    assert!(consumer.receive(None, NOW).await.unwrap().is_none());
    store.stall_watches(seconds(100_000));
    store.page_lists(seconds(1));
    // A list has them in the opposite order.
    let names = ["e", "d", "c", "b", "a"];
    for name in names {
        producer.send(name, Some(name)).await.unwrap();
    }
    let mut received = Vec::new();
    for _ in 0..200 {
        let wait = Duration::from_millis(300);
        if let Some(got) = consumer.receive(None, wait).await.unwrap() {
            received.push(got.payload().as_text().unwrap().to_owned());
            got.acknowledge().await.unwrap();
        }
    }
    assert_eq!(received, names);
}

#[tokio::test(start_paused = true)]
async fn concurrent_sends_share_a_write_of_the_queue() {
    let store = store();
    let queue = handle(store.clone(), "a");
    let sent = join_all((0..100).map(|_| queue.send("x", None))).await;
    let mut sequences: Vec<i64> = sent
        .into_iter()
        .map(|sent| sent.unwrap().sequence)
        .collect();
    sequences.sort_unstable();
    assert_eq!(sequences, (1..=100).collect::<Vec<_>>());
    let last = store
        .log()
        .iter()
        .map(|written| written.revision)
        .max()
        .unwrap();
    assert!(
        last <= 1 + 100 + 2,
        "{last}: the items, and at most two writes of the queue"
    );
}

#[tokio::test(start_paused = true)]
async fn a_waiting_consumer_receives_the_next_message() {
    let store = store();
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    let began = Instant::now();
    let (got, ()) = tokio::join!(consumer.receive(None, seconds(60)), async {
        sleep(seconds(7)).await;
        producer.send("x", None).await.unwrap();
    });
    assert!(got.unwrap().is_some() && began.elapsed() < seconds(8));
    let began = Instant::now();
    assert!(consumer.receive(None, seconds(5)).await.unwrap().is_none());
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn unacknowledged_messages_are_redelivered() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    first.send("x", None).await.unwrap();
    let got = first
        .receive(Some(seconds(10)), NOW)
        .await
        .unwrap()
        .unwrap();
    let began = Instant::now();
    let again = second.receive(None, seconds(60)).await.unwrap().unwrap();
    assert!(
        began.elapsed() >= Duration::from_millis(10_500) && began.elapsed() < seconds(11),
        "{:?}",
        began.elapsed()
    );
    assert_eq!((again.attempts(), got.valid_for()), (2, Duration::ZERO));
    assert!(again.token() > got.token());
    let stale = got.acknowledge().await.unwrap_err();
    let error = stale.to_string();
    assert!(
        matches!(stale, QueueError::Stale { .. }) && error.contains("b has it now (attempt 2)"),
        "{error}"
    );
    assert!(stale.is_final() && !stale.is_unknown());
    again.acknowledge().await.unwrap();
    let error = got.release(None).await.unwrap_err().to_string();
    assert!(error.contains("b has acknowledged it"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn extensions_keep_a_message_from_other_consumers() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    first.send("x", None).await.unwrap();
    let mut got = first
        .receive(Some(seconds(10)), NOW)
        .await
        .unwrap()
        .unwrap();
    for _ in 0..5 {
        assert!(second.receive(None, seconds(8)).await.unwrap().is_none());
        got.extend(Some(seconds(10))).await.unwrap();
    }
    got.extend(Some(seconds(100))).await.unwrap();
    assert!(got.valid_for() > seconds(90));
    assert!(second.receive(None, seconds(90)).await.unwrap().is_none());
    got.extend(Some(seconds(1))).await.unwrap();
    assert!(second.receive(None, seconds(2)).await.unwrap().is_some());
    assert!(matches!(
        got.extend(None).await,
        Err(QueueError::Stale { .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_extension_may_shorten_the_validity() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    first.send("x", None).await.unwrap();
    let received = first.receive(Some(seconds(600)), NOW).await;
    let mut got = received.unwrap().unwrap();
    store.inject([Fault::LostReply]);
    let written = async {
        while store
            .items()
            .values()
            .all(|item| item.status.extensions == 0)
        {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        () = written => {}
        answered = got.extend(Some(seconds(10))) => unreachable!("{answered:?}"),
    }
    assert!(second.receive(None, seconds(20)).await.unwrap().is_some());
    assert_eq!(got.valid_for(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_shared_receipt_does_not_confuse_two_processes() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    first.send("x", Some("n")).await.unwrap();
    let mut got = first
        .receive(Some(seconds(10)), NOW)
        .await
        .unwrap()
        .unwrap();
    // The first client learns nothing of what the second does.
    store.stall_watches(seconds(1000));
    second
        .extend(got.id(), got.receipt(), Some(seconds(10)))
        .await
        .unwrap();
    sleep(seconds(8)).await;
    got.extend(Some(seconds(10))).await.unwrap();
    assert_eq!(
        item(&store, "q.n").status.extensions,
        2,
        "the timeout starts anew, so others must see a new heartbeat"
    );
    second.acknowledge(got.id(), got.receipt()).await.unwrap();
    let error = got.release(None).await.unwrap_err().to_string();
    assert!(error.contains("a has acknowledged it"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_needs_neither_room_nor_a_number() {
    let spec = DistributedQueueSpec {
        max_length: 1,
        ..DistributedQueueSpec::default()
    };
    let store = SimStore::new(queue_state("u", spec));
    let queue = handle(store.clone(), "a");
    for duplicate in [false, true] {
        let sent = queue.send("x", Some("n")).await.unwrap();
        assert_eq!((sent.duplicate, sent.sequence), (duplicate, 1));
    }
    assert_eq!(store.state().unwrap().status.sequence, 1);
    let other = queue.send("x", Some("other")).await;
    assert!(matches!(other, Err(QueueError::Full { .. })), "{other:?}");
}

#[tokio::test(start_paused = true)]
async fn a_late_release_names_the_next_consumer() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    first.send("x", None).await.unwrap();
    let got = first.receive(Some(seconds(1)), NOW).await.unwrap().unwrap();
    // The first client keeps the state with its own claim.
    store.stall_watches(seconds(1000));
    let next = second.receive(None, seconds(10)).await.unwrap().unwrap();
    let Err(QueueError::Stale { now, .. }) = got.release(None).await else {
        panic!("an old receipt has released the message");
    };
    assert!(matches!(now, StaleReason::Claimed { by, .. } if by == "b"));
    next.acknowledge().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn released_messages_return_until_the_last_attempt() {
    let store = SimStore::new(queue_state(
        "u",
        DistributedQueueSpec {
            max_attempts: Some(3),
            ..DistributedQueueSpec::default()
        },
    ));
    let queue = handle(store.clone(), "a");
    queue.send("x", Some("n")).await.unwrap();
    for attempt in 1..=3 {
        let got = queue.receive(None, seconds(1)).await.unwrap().unwrap();
        assert_eq!(got.attempts(), attempt);
        got.release(Some("no such order")).await.unwrap();
    }
    assert!(queue.receive(None, seconds(100)).await.unwrap().is_none());
    let dead = queue.peek(MessageFilter::Dead, 10).await.unwrap();
    assert_eq!(
        (dead.len(), dead[0].0.attempts, dead[0].0.id.as_str()),
        (1, 3, "q.n")
    );
    assert_eq!(
        dead[0].0.message.as_deref(),
        Some("delivered 3 times, which is the limit: no such order")
    );
    assert_eq!(queue.length().await.unwrap().dead, 1);
    let repeated = queue.send("y", Some("n")).await;
    assert!(matches!(repeated, Err(QueueError::DeadLetter { .. })));
    assert_eq!(queue.redrive(None).await.unwrap(), 1);
    let again = queue.receive(None, seconds(1)).await.unwrap().unwrap();
    assert_eq!(
        (again.attempts(), again.receipt().starts_with("4-")),
        (1, true)
    );
    let error = queue.redrive(Some("q.n")).await.unwrap_err().to_string();
    assert!(
        error.contains("not a dead letter: a consumer is working on it"),
        "{error}"
    );
    // Two consumers die without releasing it.
    for _ in 0..2 {
        assert!(queue.receive(None, seconds(40)).await.unwrap().is_some());
    }
    assert!(queue.receive(None, seconds(40)).await.unwrap().is_none());
    assert_eq!(queue.length().await.unwrap().dead, 1);
    assert_eq!(
        (queue.purge_dead(None).await.unwrap(), store.items().len()),
        (1, 0)
    );
    assert!(
        queue
            .redrive(Some("q.n"))
            .await
            .unwrap_err()
            .to_string()
            .contains("it does not exist")
    );
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_rejects_messages_until_it_has_room() {
    let store = SimStore::new(queue_state(
        "u",
        DistributedQueueSpec {
            max_length: 3,
            ..DistributedQueueSpec::default()
        },
    ));
    let queue = handle(store.clone(), "a");
    let sent = join_all((0..5).map(|_| queue.send("x", None))).await;
    assert_eq!(sent.iter().filter(|sent| sent.is_ok()).count(), 3);
    let full = queue.send("x", None).await.unwrap_err();
    let error = full.to_string();
    assert!(
        matches!(
            full,
            QueueError::Full {
                length: 3,
                max: 3,
                ..
            }
        ) && error.contains("nothing was sent"),
        "{error}"
    );
    let got = queue.receive(None, NOW).await.unwrap().unwrap();
    assert!(
        queue.send("x", None).await.is_err(),
        "claimed messages count"
    );
    got.acknowledge().await.unwrap();
    queue.send("x", None).await.unwrap();
    // Acknowledged messages that were never counted do not fill the queue for a new client.
    let other = handle(store.clone(), "b");
    other
        .receive(None, NOW)
        .await
        .unwrap()
        .unwrap()
        .acknowledge()
        .await
        .unwrap();
    handle(store.clone(), "c").send("x", None).await.unwrap();
    assert!(handle(store.clone(), "d").send("x", None).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn faults_cause_no_duplicate_sends_or_deliveries() {
    for fault in [
        Fault::LostReply,
        Fault::LostRequest,
        Fault::Delayed,
        Fault::FalseConflict,
    ] {
        for before in 0..4 {
            let store = store();
            let queue = handle(store.clone(), "a");
            store.inject((0..before).map(|_| Fault::None).chain([fault, fault]));
            store.lose_reads([true, false, true]);
            let sent = queue.send("x", Some("n")).await.unwrap();
            assert!(!sent.duplicate, "{fault:?} {before}");
            let got = queue.receive(None, seconds(5)).await.unwrap().unwrap();
            assert_eq!(got.attempts(), 1, "{fault:?} {before}");
            got.acknowledge().await.unwrap();
            assert_eq!(
                (store.items().len(), store.log().len()),
                (1, 3),
                "{fault:?} {before}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn errors_tell_whether_a_change_may_have_landed() {
    let store = store();
    let queue = Queue::new(intact(store.clone()), "q", session("a", 1.0), seconds(2)).unwrap();
    queue.send("x", None).await.unwrap();
    let got = queue.receive(None, NOW).await.unwrap().unwrap();
    store.lose_reads([true; 10_000]);
    store.inject([Fault::LostReply]);
    let error = got.acknowledge().await.unwrap_err();
    assert!(
        error.is_unknown() && error.to_string().contains("may have been done"),
        "{error}"
    );
    let fresh = Queue::new(intact(store.clone()), "q", session("b", 1.0), seconds(2)).unwrap();
    let error = fresh.receive(None, NOW).await.unwrap_err();
    assert!(!error.is_unknown() && !error.is_final(), "{error}");
    assert!(fresh.length().await.is_err());
    while fresh.length().await.is_err() {}
    got.acknowledge().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_broken_watch_only_delays_messages() {
    let store = store();
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    producer.send("x", None).await.unwrap();
    consumer
        .receive(None, NOW)
        .await
        .unwrap()
        .unwrap()
        .acknowledge()
        .await
        .unwrap();
    store.stall_watches(seconds(100_000));
    producer.send("y", None).await.unwrap();
    // The queue's sequence shows a message that the watch has not reported.
    let began = Instant::now();
    assert!(
        consumer
            .receive(None, seconds(300))
            .await
            .unwrap()
            .is_some()
    );
    assert!(began.elapsed() < seconds(31), "{:?}", began.elapsed());
    for _ in 0..3 {
        store.stall_watches(NOW);
        store.break_watches();
        producer.send("z", None).await.unwrap();
        assert!(consumer.receive(None, seconds(60)).await.unwrap().is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_recreated_queue_starts_empty() {
    let store = store();
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    producer.send("x", None).await.unwrap();
    let got = consumer.receive(None, NOW).await.unwrap().unwrap();
    store.replace_queue(None);
    let error = got.acknowledge().await.unwrap_err().to_string();
    assert!(error.contains("it does not exist"), "{error}");
    for error in [
        producer.send("y", None).await.unwrap_err(),
        producer.length().await.unwrap_err(),
        consumer.receive(None, seconds(60)).await.err().unwrap(),
    ] {
        assert!(
            error.is_final()
                && error
                    .to_string()
                    .contains("does not exist: create it first"),
            "{error}"
        );
    }
    store.replace_queue(Some(queue_state("v", DistributedQueueSpec::default())));
    assert_eq!(producer.send("z", None).await.unwrap().sequence, 1);
    assert_eq!(
        consumer
            .receive(None, seconds(60))
            .await
            .unwrap()
            .unwrap()
            .payload()
            .as_text(),
        Some("z")
    );
}

#[tokio::test(start_paused = true)]
async fn invalid_parameters_are_rejected_with_advice() {
    let queue = handle(store(), "a");
    let name = |name: &str| {
        Queue::new(intact(store()), name, session("a", 1.0), LIMIT)
            .err()
            .unwrap()
            .to_string()
    };
    for bad in ["", "No", "a.b", "a/b", &"x".repeat(64)] {
        assert!(name(bad).contains("is not a valid queue name"), "{bad}");
    }
    let error = queue
        .send("x".repeat(MAX_QUEUE_PAYLOAD + 1), None)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("65537 bytes is too large") && error.contains("store it elsewhere"),
        "{error}"
    );
    assert!(queue.send("x", Some("")).await.is_err());
    let odd = queue
        .send(vec![0_u8, 255], Some("Order 7/ä"))
        .await
        .unwrap();
    assert!(odd.id.starts_with("q.sha256-"), "{odd:?}");
    let got = queue.receive(None, NOW).await.unwrap().unwrap();
    assert_eq!(
        (got.name(), got.payload()),
        (Some("Order 7/ä"), Payload::Binary(vec![0, 255]))
    );
    for bad in [Duration::ZERO, Duration::from_secs(365 * 86_400)] {
        let error = queue
            .receive(Some(bad), NOW)
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("from 1 s to 12 h"), "{error}");
        assert!(
            queue
                .extend(got.id(), got.receipt(), Some(bad))
                .await
                .is_err()
        );
    }
    let error = queue
        .acknowledge("other.x", "1-r")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("is not a message of queue q"), "{error}");
    let error = queue
        .acknowledge(got.id(), "1-forged")
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("receipt 1-forged is no longer valid"),
        "{error}"
    );
    // An unlimited wait does not overflow.
    assert!(
        timeout(seconds(1), queue.receive(None, Duration::MAX))
            .await
            .is_err()
    );
}

#[tokio::test(start_paused = true)]
async fn messages_beyond_the_cache_limit_are_received() {
    let store = SimStore::new(queue_state(
        "u",
        DistributedQueueSpec {
            max_length: 1000,
            ..DistributedQueueSpec::default()
        },
    ));
    let (producer, consumer) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    let payload = "x".repeat(MAX_QUEUE_PAYLOAD);
    let sends = (0..300).map(|_| producer.send(payload.clone(), None));
    assert!(join_all(sends).await.iter().all(Result::is_ok));
    for _ in 0..300 {
        let got = consumer.receive(None, NOW).await.unwrap().unwrap();
        assert_eq!(got.payload().as_bytes().len(), MAX_QUEUE_PAYLOAD);
    }
}

#[tokio::test(start_paused = true)]
async fn contending_consumers_avoid_each_others_items() {
    let store = store();
    let producer = handle(store.clone(), "p");
    for _ in 0..200 {
        producer.send("x", None).await.unwrap();
    }
    let done = AtomicUsize::new(0);
    let consumers = (0..8).map(|number| {
        let name = format!("c{number}");
        let random = Arc::new(Random::from_seed(&name));
        let queue = handle(store.clone().far(random, Duration::from_millis(4)), &name);
        let done = &done;
        async move {
            let mut own = 0;
            while done.load(Ordering::SeqCst) < 200 {
                if let Some(got) = queue.receive(None, seconds(1)).await.unwrap() {
                    got.acknowledge().await.unwrap();
                    done.fetch_add(1, Ordering::SeqCst);
                    own += 1;
                }
            }
            own
        }
    });
    let own: Vec<usize> = join_all(consumers).await;
    assert!(own.iter().all(|own| *own >= 10), "each gets some: {own:?}");
    assert_eq!(store.log().len(), 600, "no message was delivered twice");
}

#[tokio::test(start_paused = true)]
async fn senders_in_many_processes_send_equally_often() {
    for senders in [2, 4, 16] {
        let spec = DistributedQueueSpec {
            max_length: 10_000,
            ..DistributedQueueSpec::default()
        };
        let store = SimStore::new(queue_state("u", spec));
        let until = Instant::now() + seconds(60);
        let sent: Vec<usize> = join_all((0..senders).map(|number| {
            let name = format!("p{number}");
            let random = Arc::new(Random::from_seed(&name));
            let queue = handle(store.clone().far(random, Duration::from_millis(10)), &name);
            async move {
                let mut sent = 0;
                while Instant::now() < until {
                    queue.send("x", None).await.unwrap();
                    sent += 1;
                }
                sent
            }
        }))
        .await;
        let (least, most) = (*sent.iter().min().unwrap(), *sent.iter().max().unwrap());
        assert!(2 * least >= most, "{sent:?}");
        // There are few conflicts: a single sender would send 3000.
        assert!(sent.iter().sum::<usize>() > 2000, "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_consumers_do_not_all_claim_the_same_item() {
    let store = store();
    let began = Instant::now();
    let consumers = (0..16).map(|number| {
        let name = format!("c{number}");
        let random = Arc::new(Random::from_seed(&name));
        let queue = handle(store.clone().far(random, Duration::from_millis(5)), &name);
        async move {
            let mut own = 0;
            while began.elapsed() < seconds(60) {
                if let Some(got) = queue.receive(None, seconds(1)).await.unwrap() {
                    got.acknowledge().await.unwrap();
                    own += 1;
                }
            }
            own
        }
    });
    let producer = handle(store.clone(), "p");
    let produce = async {
        let mut sent = 0;
        while began.elapsed() < seconds(55) {
            producer.send("x", None).await.unwrap();
            sleep(Duration::from_millis(50)).await;
            sent += 1;
        }
        sent
    };
    let (own, sent): (Vec<usize>, usize) = tokio::join!(join_all(consumers), produce);
    assert_eq!(own.iter().sum::<usize>(), sent);
    assert!(
        store.conflicts() < sent,
        "{} conflicts for {sent} messages",
        store.conflicts()
    );
}

/// The parameters of a history with producers and consumers.
#[derive(Clone, Debug)]
struct Plan {
    producers: usize,
    consumers: usize,
    items: usize,
    habits: Habits,
    faults: Vec<Fault>,
    lost: Vec<bool>,
    lag: Duration,
    /// The largest drift of the clocks.
    drift: f64,
    /// Whether watches are sometimes silent and sometimes end.
    stalls: bool,
    broken: broken::Fault,
}

impl Plan {
    /// A plan without faults.
    fn calm(consumers: usize) -> Self {
        let habits = Habits {
            visibility: seconds(10),
            work: seconds(1),
            abandons: 0,
            releases: 0,
            extends: 0,
        };
        Self {
            producers: 2,
            consumers,
            items: 8,
            habits,
            faults: Vec::new(),
            lost: Vec::new(),
            lag: Duration::from_millis(5),
            drift: 0.0,
            stalls: false,
            broken: broken::Fault::None,
        }
    }
}

/// Runs a plan. Returns what the clients saw, and what the store did.
async fn play(plan: &Plan) -> (Arc<History>, Vec<ItemChange>) {
    let spec = DistributedQueueSpec {
        visibility_timeout: Span::of_seconds(10),
        ..five_attempts()
    };
    let store = SimStore::new(queue_state("u", spec));
    store.inject(plan.faults.clone());
    store.lose_reads(plan.lost.clone());
    let (history, began, producing) = (
        Arc::new(History::default()),
        Instant::now(),
        AtomicUsize::new(plan.producers),
    );
    let notes = history.notes();
    let now: Shared = Arc::new(move || began.elapsed());
    let far = |name: &str| {
        store
            .clone()
            .far(Arc::new(Random::from_seed(name)), plan.lag)
    };
    let producers = join_all((0..plan.producers).map(|number| {
        let name = format!("p{number}");
        let store = Broken(far(&name), plan.broken);
        let queue = Queue::new(store, "q", session(&name, 1.0), LIMIT).unwrap();
        let (notes, producing) = (&notes, &producing);
        async move {
            produce(&queue, &name, (plan.items, Duration::ZERO), notes).await;
            producing.fetch_sub(1, Ordering::SeqCst);
        }
    }));
    let done =
        || producing.load(Ordering::SeqCst) == 0 && !store.items().values().any(Item::is_live);
    let consumers = join_all((0..plan.consumers).map(|number| {
        let name = format!("c{number}");
        // The first clock is the slowest, and the last one the fastest.
        #[expect(clippy::cast_precision_loss, reason = "they are few")]
        let place = number as f64 / (plan.consumers.max(2) - 1) as f64;
        let rate = 1.0 + plan.drift * (2.0 * place - 1.0);
        let queue = Queue::new(
            Broken(far(&name), plan.broken),
            "q",
            session(&name, rate),
            LIMIT,
        )
        .unwrap();
        let random = Random::from_seed(&format!("habits {name}"));
        let (notes, now) = (&notes, now.clone());
        async move {
            let consumer = Consumer {
                queue: &queue,
                habits: plan.habits,
                random: &random,
                rate,
                now: &now,
                note: notes,
            };
            consume(consumer, done).await;
        }
    }));
    let watch_faults = async {
        while plan.stalls && !done() {
            sleep(seconds(11)).await;
            store.stall_watches(seconds(7));
            sleep(seconds(13)).await;
            store.break_watches();
        }
    };
    tokio::join!(producers, consumers, watch_faults);
    let changes = store.log().into_iter().map(
        |Written {
             at,
             name,
             before,
             after,
             ..
         }| {
            let at = Some(at.duration_since(began));
            ItemChange {
                name,
                before,
                after,
                at,
            }
        },
    );
    (history, changes.collect())
}

fn paused() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}

/// Runs a plan, and checks its history.
fn checked(plan: &Plan) -> Result<(), Violation> {
    paused().block_on(async {
        let played = timeout(seconds(24 * 3600), play(plan)).await;
        let Ok((history, changes)) = played else {
            panic!("it does not end: {plan:?}")
        };
        history.check(&changes, 5)
    })
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        4 => Just(Fault::None),
        2 => Just(Fault::LostReply),
        1 => Just(Fault::LostRequest),
        1 => Just(Fault::Delayed),
        1 => Just(Fault::FalseConflict),
    ]
}

fn plan() -> impl Strategy<Value = Plan> {
    let habits = (0..40_u64, 0..30_u64, 0..30_u64, 1..20_u64).prop_map(
        |(abandons, releases, extends, work)| Habits {
            visibility: seconds(10),
            work: seconds(work),
            abandons,
            releases,
            extends,
        },
    );
    let faults = (
        prop::collection::vec(fault(), 0..60),
        prop::collection::vec(prop::bool::weighted(0.3), 0..60),
        0..40_u64,
        0.0..0.05,
        any::<bool>(),
    );
    (1..4_usize, 1..5_usize, 1..8_usize, habits, faults).prop_map(
        |(producers, consumers, items, habits, faults)| {
            let (faults, lost, lag, drift, stalls) = faults;
            let lag = Duration::from_millis(lag);
            let broken = broken::Fault::None;
            Plan {
                producers,
                consumers,
                items,
                habits,
                faults,
                lost,
                lag,
                drift,
                stalls,
                broken,
            }
        },
    )
}

proptest! {
    #![proptest_config(cases(150))]

    #[test]
    fn queue_histories_are_valid_despite_faults(plan in plan()) {
        prop_assert_eq!(checked(&plan), Ok(()));
    }

    #[test]
    fn without_faults_delivery_is_in_order_and_once(producers in 1..5_usize, items in 1..12_usize, lag in 0..30_u64) {
        let lag = Duration::from_millis(lag);
        let plan = Plan { producers, items, lag, ..Plan::calm(1) };
        let (history, changes) = paused().block_on(play(&plan));
        prop_assert_eq!(history.check(&changes, 5), Ok(()));
        prop_assert_eq!(history.deliveries().len(), producers * items);
        // Messages of concurrent producers may become visible out of order.
        if producers == 1 {
            prop_assert_eq!(history.check_order(), Ok(()));
        }
    }
}

#[test]
fn the_checks_detect_broken_stores() {
    let busy = Habits {
        visibility: seconds(10),
        work: seconds(8),
        abandons: 20,
        releases: 10,
        extends: 20,
    };
    let plan = Plan {
        habits: busy,
        drift: 0.05,
        ..Plan::calm(4)
    };
    assert_eq!(checked(&plan), Ok(()));
    // Without version checks, two consumers receive the same delivery.
    let found = checked(&Plan {
        broken: broken::Fault::Unconditional,
        ..plan.clone()
    })
    .unwrap_err();
    assert!(matches!(found, Violation::Unlawful(_)), "{found:?}");
    let found = checked(&Plan {
        broken: broken::Fault::Reverted,
        ..plan.clone()
    })
    .unwrap_err();
    assert!(matches!(found, Violation::Unlawful(_)), "{found:?}");
    let one = |broken| Plan {
        producers: 1,
        consumers: 1,
        items: 1,
        broken,
        ..Plan::calm(1)
    };
    let (history, changes) = paused().block_on(play(&one(broken::Fault::Forgetful)));
    assert!(matches!(
        history.check(&changes, 5),
        Err(Violation::Lost(_))
    ));
    // With too much clock drift, a consumer receives a message too early. Receipts still protect
    // it.
    let slow = Habits {
        work: seconds(20),
        ..busy
    };
    let found = checked(&Plan {
        drift: 0.3,
        habits: slow,
        items: 20,
        ..plan
    })
    .unwrap_err();
    assert!(matches!(found, Violation::Early(_)), "{found:?}");
}
