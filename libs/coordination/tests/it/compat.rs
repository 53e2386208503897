//! The deprecated methods that do more than call their successors.
#![allow(deprecated)]

use std::time::Duration;

use jiff::Timestamp;
use quorate_coordination::{
    LockState, Mode, Step,
    clusters::identities,
    lock::{Claim, Observer},
    queue::QueueState,
};
use quorate_crds::QueueCounts;
use quorate_testing::api_server::ApiServer;
use serde_json::json;

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn written<S, O>(step: Step<S, O>) -> S {
    let Step::Write(next, _) = step else {
        panic!("nothing is written")
    };
    next
}

#[test]
fn a_stolen_lock_goes_to_the_next_waiter() {
    let mut state = LockState::default();
    for id in ["a", "b"] {
        let claim = Claim {
            id: id.into(),
            client: id.into(),
            identity: id.into(),
            mode: Mode::Exclusive,
            ttl_millis: 20_000,
            process: None,
        };
        state = written(state.acquire(&claim, true, NOW));
    }
    let mut observer = Observer::default();
    observer.see(&state, Duration::ZERO);
    assert_eq!(observer.next(&state), Some(Duration::from_secs(21)));
    assert!(matches!(state.settle(NOW), Step::Answer(false)));

    let (sign, _) = state.signs().next().unwrap();
    let stolen = written(state.steal(&sign, NOW));
    assert!(stolen.holds("b") && !stolen.has("a"));
    let renewed = written(state.renew("a", 1, NOW));
    assert!(matches!(renewed.steal(&sign, NOW), Step::Answer(false)));
}

#[test]
fn a_queue_numbers_as_many_messages_as_fit() {
    let queue = written(QueueState::default().number(3, None));
    assert_eq!(queue.status.sequence, 3);
    let full = written(queue.number(i64::MAX, None));
    assert_eq!(full.status.sequence, 1000);
    assert!(matches!(full.number(1, None), Step::Answer(_)));
    let counts = QueueCounts {
        sequence: 1000,
        ..QueueCounts::default()
    };
    assert_eq!(written(full.counted(counts)).longest(), 0);
}

#[tokio::test]
async fn identities_include_the_clusters_that_fail() {
    let [eu, us] = [ApiServer::default(), ApiServer::default()];
    let namespace = json!({"metadata": {"name": "kube-system", "uid": "u"}});
    eu.put("/api/v1/namespaces", namespace);
    let found = identities(&[("eu".into(), eu.client()), ("us".into(), us.client())]).await;
    assert_eq!(found[0], ("eu".to_owned(), Ok("u".to_owned())));
    assert!(found[1].1.is_err());
}
