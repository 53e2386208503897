//! The memory of a sidecar that works on a backlog of large messages.

use futures::{StreamExt, stream};
use quorate_coordination::{KubeNamespace, Queue, Session};
use quorate_harness::wait::DEADLINE;
use serde_json::json;

use super::{Pod, make, new_env, pod, shared};

/// By how much the backlog may raise the sidecar's peak. The fewest messages have 7 MiB.
const MOST_MIB: f64 = 6.0;

/// Receives and acknowledges this many messages, which must have this payload.
async fn drain(pod: &Pod, queue: &str, payload: &str, mut left: usize) {
    let path = format!("/v1/queues/{queue}");
    while left > 0 {
        let received = pod
            .post(
                &format!("{path}/receive"),
                &json!({"wait": 50, "visibility": 600}),
            )
            .await;
        // On a busy machine, the list outlasts the time limit of a request, and goes on.
        if received.status == 503 && received.detail().contains("could not be listed in time") {
            continue;
        }
        let message = received.is(200).json()["messages"][0].take();
        assert_eq!(
            message["payload"].as_str().map(str::len),
            Some(payload.len())
        );
        let ack = format!("{path}/{}/ack", message["receipt"].as_str().unwrap());
        pod.post(&ack, &json!({})).await.is(204);
        left -= 1;
    }
}

/// With `QUORATE_BACKLOG`, the queue gets that many messages, and all of them are received.
#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_does_not_fill_the_sidecars_memory() {
    let (sent, received) = std::env::var("QUORATE_BACKLOG").map_or((120, 5), |count| {
        let count = count.parse().unwrap();
        (count, count)
    });
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    let row =
        "<tr><td class=\"item\"><a href=\"/p?id=1&amp;c=2\">A product of the week</a></td></tr>\n";
    let mail = &row.repeat(1000)[..60_000];
    let namespace = KubeNamespace::new(cluster.client().await.unwrap(), &env.namespace);
    for (name, count) in [("first", 1), ("backlog", sent)] {
        make(&env, "DistributedQueue", name, &json!({}));
        let queue =
            Queue::on_object(&namespace, name, Session::new("a").unwrap(), DEADLINE).unwrap();
        let send = async |_| drop(Box::pin(queue.send(mail, None)).await.unwrap());
        stream::iter(0..count).for_each_concurrent(4, send).await;
    }
    let pod = pod(&env, "web-1").await;
    // The first message loads the code.
    drain(&pod, "first", mail, 1).await;
    let before = pod.sidecar.process.peak_mib().unwrap();
    drain(&pod, "backlog", mail, received).await;
    let after = pod.sidecar.process.peak_mib().unwrap();
    println!("peak with one message: {before:.1} MiB; with {sent}: {after:.1} MiB");
    // A message also takes some memory without its payload.
    let allowed = MOST_MIB + f64::from(u32::try_from(sent).unwrap()) / 400.0;
    assert!(after - before < allowed, "from {before} to {after} MiB");
}
