//! Tests the limits of what a queue stores.

use futures::future::join_all;
use quorate_coordination::{
    KubeState, QueueError,
    queue::{Item, QueueState, SimStore},
};
use quorate_crds::{
    DistributedQueue, DistributedQueueSpec, MAX_QUEUE_PAYLOAD, QueueItem, QueueItemSpec,
};

use super::{NOW, handle, queue_state};

#[tokio::test(start_paused = true)]
async fn dead_and_acknowledged_messages_take_space() {
    let spec = DistributedQueueSpec {
        max_bytes: 1 << 20,
        max_attempts: Some(1),
        ..DistributedQueueSpec::default()
    };
    let store = SimStore::new(queue_state("u", spec));
    let queues = ["a", "b", "c"].map(|name| handle(store.clone(), name));
    let large = "x".repeat(MAX_QUEUE_PAYLOAD);
    join_all((0..30).map(|number| queues[number % 3].send(large.as_str(), None))).await;
    assert_eq!(store.items().len(), 1024 / 66);
    let queue = &queues[0];
    while let Some(got) = queue.receive(None, NOW).await.unwrap() {
        if got.sequence() % 2 == 0 {
            got.acknowledge().await.unwrap();
        } else {
            got.release(None).await.unwrap();
        }
    }
    let (large, small) = tokio::join!(queue.send(large, None), queue.send("x", None));
    let error = large.unwrap_err();
    assert!(
        matches!(error, QueueError::NoSpace { .. }) && !error.is_final(),
        "{error}"
    );
    small.unwrap();

    // A purge frees the space of the dead letters, and no more, without an operator.
    let purged = queue.purge_dead(None).await.unwrap();
    let sent = join_all((0..30).map(|_| queue.send("x".repeat(MAX_QUEUE_PAYLOAD), None))).await;
    assert_eq!((purged, sent.iter().flatten().count()), (8, 8));
}

#[test]
fn queues_beyond_their_limits_are_not_believed() {
    let mut queue = DistributedQueue::new("q", DistributedQueueSpec::default());
    queue.status.get_or_insert_default().sequence = 1 << 60;
    QueueState::from_object(&queue).unwrap();
    queue.status.get_or_insert_default().sequence = i64::MAX;
    let error = QueueState::from_object(&queue).unwrap_err().to_string();
    assert!(error.starts_with("status.sequence is 9223"), "{error}");

    let mut item = QueueItem::new("q.a", QueueItemSpec::default());
    let status = item.status.get_or_insert_default();
    (status.extensions, status.visibility_seconds) = (i64::MAX, Some(i64::MAX));
    let Ok(Item { status, .. }) = Item::from_object(&item);
    assert!(status.extensions < i64::MAX && status.visibility_seconds == Some(43_200));
}
