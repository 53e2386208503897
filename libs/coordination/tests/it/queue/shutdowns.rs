//! Tests messages that their consumers give back.

use quorate_coordination::queue::{MessageFilter, SimStore};
use quorate_crds::DistributedQueueSpec;

use super::{NOW, handle, queue_state};

fn store() -> SimStore {
    let spec = DistributedQueueSpec {
        max_attempts: Some(2),
        ..DistributedQueueSpec::default()
    };
    SimStore::new(queue_state("u", spec))
}

#[tokio::test(start_paused = true)]
async fn endless_give_backs_do_not_block_the_queue() {
    let queue = handle(store(), "a");
    queue.send("ends its handler", None).await.unwrap();
    // A redrive brings the free shutdowns back, like the attempts.
    for _ in 0..2 {
        queue.send("behind it", None).await.unwrap();
        for attempt in [1, 1, 1, 1, 2] {
            let got = queue.receive(None, NOW).await.unwrap().unwrap();
            assert_eq!((got.sequence(), got.attempts()), (1, attempt));
            got.give_back().await.unwrap();
        }
        let behind = queue.receive(None, NOW).await.unwrap().unwrap();
        assert_ne!(behind.sequence(), 1);
        behind.acknowledge().await.unwrap();
        let dead = format!("{:?}", queue.peek(MessageFilter::Dead, 9).await.unwrap());
        assert!(
            dead.contains("ended during the work more than 3 times"),
            "{dead}"
        );
        assert_eq!(queue.redrive(None).await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unseen_message_keeps_its_free_shutdowns() {
    let queue = handle(store(), "a");
    queue.send("x", None).await.unwrap();
    for round in 0..13 {
        let got = queue.receive(None, NOW).await.unwrap().unwrap();
        assert_eq!(got.attempts(), 1);
        if round < 10 {
            got.give_back_unseen().await.unwrap();
        } else {
            got.give_back().await.unwrap();
        }
    }
    assert_eq!(
        queue.receive(None, NOW).await.unwrap().unwrap().attempts(),
        1
    );
}
