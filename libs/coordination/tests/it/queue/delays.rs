//! Tests delays and the back-off. The wall clocks of these clients are decades ahead of the
//! store's.

use std::time::Duration;

use quorate_coordination::{
    Fault, Queue,
    queue::{Delay, MessageFilter, SimStore},
};
use quorate_crds::{DistributedQueueSpec, QueueBackoff, Span};
use tokio::time::{Instant, sleep};

use super::{LIMIT, NOW, handle, intact, queue_state, seconds, session, store};

fn delay(length: u64) -> Delay {
    seconds(length).try_into().unwrap()
}

fn store_with_backoff(initial: u64, max: Option<u64>) -> SimStore {
    let spec = DistributedQueueSpec {
        backoff: Some(QueueBackoff {
            initial: Span::of_seconds(initial),
            max: max.map(Span::of_seconds),
        }),
        ..super::five_attempts()
    };
    SimStore::new(queue_state("u", spec))
}

#[tokio::test(start_paused = true)]
async fn a_delayed_message_is_passed_and_keeps_its_place() {
    let queue = handle(store(), "a");
    queue.send_after("1", Some("n"), delay(60)).await.unwrap();
    assert!(queue.send("again", Some("n")).await.unwrap().duplicate);
    for payload in ["2", "3"] {
        queue.send(payload, None).await.unwrap();
    }
    let peeked = queue.peek(MessageFilter::Live, 2).await.unwrap();
    let ends: Vec<_> = peeked
        .iter()
        .map(|(_, end)| end.map(jiff::Timestamp::as_second))
        .collect();
    assert_eq!(ends, [Some(61), None]);
    let mut received = Vec::new();
    for pause in [59, 4, 0] {
        sleep(seconds(pause)).await;
        let got = queue.receive(None, NOW).await.unwrap().unwrap();
        got.acknowledge().await.unwrap();
        received.push(got.sequence());
    }
    assert_eq!(received, [2, 1, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_delay_ends_in_time_whenever_a_consumer_starts() {
    for rate in [0.951, 1.0, 1.049] {
        for start in [0, 1_900, 500_300, 3_599_900, 3_601_000] {
            let store = store();
            sleep(Duration::from_millis(start % 997)).await;
            let began = Instant::now();
            let producer = handle(store.clone(), "a");
            producer.send_after("x", None, delay(3600)).await.unwrap();
            sleep(Duration::from_millis(start)).await;
            let consumer = Queue::new(intact(store), "q", session("b", rate), LIMIT).unwrap();
            let wait = if start > 3_600_000 {
                NOW
            } else {
                seconds(4000)
            };
            assert!(consumer.receive(None, wait).await.unwrap().is_some());
            let after = began.elapsed();
            assert!(
                (3600..3603).contains(&after.as_secs()),
                "{rate} {start}: {after:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_backoff_outlasts_a_short_failure() {
    for (store, outlasts) in [(store_with_backoff(1, None), true), (store(), false)] {
        let (queue, began) = (handle(store, "a"), Instant::now());
        for _ in 0..20 {
            queue.send("x", None).await.unwrap();
        }
        let mut done = 0;
        while let Some(got) = queue.receive(None, seconds(60)).await.unwrap() {
            sleep(Duration::from_millis(30)).await;
            if began.elapsed() < seconds(3) {
                got.release(Some("no database")).await.unwrap();
            } else {
                got.acknowledge().await.unwrap();
                done += 1;
            }
        }
        assert_eq!(done + queue.length().await.unwrap().dead, 20);
        assert_eq!(done == 20, outlasts, "{done}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_backoff_doubles_and_starts_anew_by_a_redrive() {
    let store = store_with_backoff(2, Some(10));
    let queue = handle(store.clone(), "a");
    queue.send_after("x", None, delay(1)).await.unwrap();
    for first in [1, 0] {
        let (mut waits, mut announced) = (Vec::new(), Vec::new());
        for _ in 0..5 {
            let began = Instant::now();
            let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
            waits.push(began.elapsed().as_secs());
            announced.extend(got.backoff());
            got.release(None).await.unwrap();
        }
        assert_eq!(waits, [first, 2, 4, 8, 10]);
        assert_eq!(announced, [2, 4, 8, 10, 10].map(delay));
        assert_eq!(queue.redrive(None).await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chosen_delay_replaces_the_backoff() {
    let store = store_with_backoff(100, None);
    let queue = handle(store.clone(), "a");
    queue.send("x", None).await.unwrap();
    let mut got = queue.receive(None, NOW).await.unwrap().unwrap();
    for length in [0, 7, 3] {
        let began = Instant::now();
        store.inject([Fault::LostReply]);
        store.lose_reads([true]);
        got.release_after(None, delay(length)).await.unwrap();
        got = queue.receive(None, LIMIT).await.unwrap().unwrap();
        assert_eq!(began.elapsed().as_secs(), length);
    }
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_missed_a_release_keeps_its_delay() {
    let store = store();
    let (first, second) = (handle(store.clone(), "a"), handle(store.clone(), "b"));
    assert!(second.receive(None, NOW).await.unwrap().is_none());
    // The second consumer knows the message as ready, and learns nothing more.
    second.send_after("x", None, delay(1)).await.unwrap();
    sleep(seconds(2)).await;
    store.stall_watches(seconds(1000));
    let got = first.receive(None, NOW).await.unwrap().unwrap();
    got.release_after(None, delay(5)).await.unwrap();
    let began = Instant::now();
    assert!(second.receive(None, LIMIT).await.unwrap().is_some());
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn without_the_stores_time_nothing_is_sent() {
    let store = store();
    let queue = Queue::new(intact(store.clone()), "q", session("a", 1.0), seconds(2)).unwrap();
    store.lose_reads([true; 1000]);
    let error = queue.send_after("x", None, delay(1)).await.unwrap_err();
    assert!(!error.is_unknown() && !error.is_final(), "{error}");
    assert!(store.items().is_empty());
}
