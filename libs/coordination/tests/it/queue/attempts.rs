//! Tests how long a queue without `maxAttempts` retries, and the names of dead letters.

use std::time::Duration;

use quorate_coordination::{
    Delivery, Queue, QueueError,
    queue::{Delay, SimStore},
};
use quorate_crds::DistributedQueueSpec;
use tokio::time::Instant;

use super::{NOW, broken::Broken, handle, queue_state, seconds};

const HOUR: Duration = Duration::from_secs(3600);

fn queue(max_attempts: Option<u32>) -> Queue<Broken> {
    let spec = DistributedQueueSpec {
        max_attempts,
        ..DistributedQueueSpec::default()
    };
    handle(SimStore::new(queue_state("u", spec)), "a")
}

/// Fails a message until it is dead. Returns the number of deliveries, and the time of the last.
async fn exhaust(queue: &Queue<Broken>, fail: impl AsyncFn(Delivery<Broken>)) -> (usize, Duration) {
    let (began, mut deliveries, mut last) = (Instant::now(), 0, NOW);
    while let Some(got) = queue.receive(None, 3 * HOUR).await.unwrap() {
        (deliveries, last) = (deliveries + 1, began.elapsed());
        fail(got).await;
    }
    assert_eq!(queue.length().await.unwrap().dead, 1);
    (deliveries, last)
}

async fn exhaust_new(
    max_attempts: Option<u32>,
    fail: impl AsyncFn(Delivery<Broken>),
) -> (usize, Duration) {
    let queue = queue(max_attempts);
    queue.send("x", None).await.unwrap();
    exhaust(&queue, fail).await
}

async fn release(got: Delivery<Broken>) {
    got.release(None).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_default_queue_retries_for_an_hour_again_after_a_redrive() {
    let queue = queue(None);
    queue.send("x", None).await.unwrap();
    for _ in 0..2 {
        let (deliveries, last) = exhaust(&queue, release).await;
        assert_eq!(deliveries, 20);
        assert!((HOUR..HOUR + seconds(600)).contains(&last), "{last:?}");
        assert_eq!(queue.redrive(None).await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_queue_with_a_number_has_only_so_many_attempts() {
    let (deliveries, last) = exhaust_new(Some(5), release).await;
    assert!(
        deliveries == 5 && last < seconds(1),
        "{deliveries} {last:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_handlers_own_delays_neither_shorten_the_hour_nor_take_the_five_attempts() {
    for (length, expected) in [(30, 121), (7200, 5), (0, 5)] {
        let delay = Delay::try_from(seconds(length)).unwrap();
        let fail = async |got: Delivery<Broken>| got.release_after(None, delay).await.unwrap();
        assert_eq!(exhaust_new(None, fail).await.0, expected, "{length}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_ends_its_workers_is_set_aside_soon() {
    assert_eq!(exhaust_new(None, async |got| drop(got)).await.0, 5);
    let exit = async |got: Delivery<Broken>| got.give_back().await.unwrap();
    assert_eq!(exhaust_new(None, exit).await.0, 3 + 5);
    // Earlier failures take none of the five.
    let mixed = async |got: Delivery<Broken>| {
        if got.attempts() <= 7 {
            release(got).await;
        }
    };
    assert_eq!(exhaust_new(None, mixed).await.0, 7 + 5);
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_dead_letter_is_refused() {
    let queue = queue(Some(1));
    queue.send("paid", Some("order-7")).await.unwrap();
    assert!(
        queue
            .send("other", Some("order-7"))
            .await
            .unwrap()
            .duplicate
    );
    exhaust(&queue, release).await;
    let error = queue.send("paid", Some("order-7")).await.unwrap_err();
    assert!(matches!(error, QueueError::DeadLetter { .. }) && error.is_final());
    assert!(error.to_string().contains("queue redrive"), "{error}");
    queue.purge_dead(None).await.unwrap();
    assert!(!queue.send("paid", Some("order-7")).await.unwrap().duplicate);
}
