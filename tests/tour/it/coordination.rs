//! Two pods use a counter, a queue and a lock through their sidecars, with the chart's roles.

use quorate_harness::{installation, pages::Shell};
use serde_json::{Value, json};

use crate::site;

fn start_two_pods(shell: &Shell<'_>) {
    let pod = |name: &str| {
        installation::pod(&json!({
            "name": name,
            "labels": {"quorate.io/inject": "true"},
            "annotations": {"quorate.io/api": "127.0.0.1:8082"},
        }))
    };
    let empty = |kind: &str, name: &str| json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": {}});
    let items = [
        empty("DistributedCounter", "orders"),
        empty("DistributedQueue", "mails"),
        pod("a"),
        pod("b"),
    ];
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": items});
    let commands = format!(
        "for role in quorate-locks quorate-counters quorate-queues; do
            kubectl create rolebinding $role --clusterrole=$role --serviceaccount=shop:default
        done
        kubectl apply -f - <<<'{objects}'
        kubectl wait pods --all --for=condition=Ready --timeout=2m"
    );
    shell.run(&commands).unwrap();
}

/// Calls the local API from a pod's application. An error has the status line.
fn post(shell: &Shell<'_>, pod: &str, path: &str, body: &Value) -> anyhow::Result<Value> {
    let response = shell.run(&format!(
        "kubectl exec {pod} -c app -- wget -qO- --header 'Content-Type: application/json' \
         --post-data '{body}' http://127.0.0.1:8082/v1/{path}"
    ))?;
    Ok(serde_json::from_str(&response).unwrap_or_default())
}

#[track_caller]
fn assert_conflict(response: anyhow::Result<Value>) {
    let error = response.unwrap_err().to_string();
    assert!(error.contains("409 Conflict"), "{error}");
}

fn only_one_of_two_equal_swaps_counts(shell: &Shell<'_>) {
    let (path, swap) = (
        "counters/orders/compare-and-set",
        json!({"expected": 0, "new": 1}),
    );
    assert_eq!(post(shell, "a", path, &swap).unwrap()["value"], 1);
    assert_conflict(post(shell, "b", path, &swap));
    let added = post(shell, "b", "counters/orders/add", &json!({"by": 1}));
    assert_eq!(added.unwrap()["value"], 2);
}

fn each_message_goes_to_one_pod(shell: &Shell<'_>) {
    for payload in ["first", "second"] {
        post(
            shell,
            "a",
            "queues/mails/messages",
            &json!({"payload": payload}),
        )
        .unwrap();
    }
    for (pod, payload) in [("b", "first"), ("a", "second")] {
        let received = post(shell, pod, "queues/mails/receive", &json!({"wait": 30})).unwrap();
        let message = &received["messages"][0];
        assert_eq!(message["payload"], payload, "{received}");
        let acknowledgement = format!("queues/mails/{}/ack", message["receipt"].as_str().unwrap());
        post(shell, pod, &acknowledgement, &json!({})).unwrap();
    }
}

fn the_lock_passes_on_when_its_holder_ends(shell: &Shell<'_>) {
    let token = |grant: anyhow::Result<Value>| grant.unwrap()["token"].as_u64().unwrap();
    let first = token(post(shell, "a", "locks/nightly", &json!({"ttl": 60})));
    assert_conflict(post(shell, "b", "locks/nightly", &json!({})));
    shell.run("kubectl delete pod a --wait=false").unwrap();
    assert!(token(post(shell, "b", "locks/nightly", &json!({"wait": 120}))) > first);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_pods_share_a_counter_a_queue_and_a_lock() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let shell = site::shell(&cluster, "shop");
    start_two_pods(&shell);
    only_one_of_two_equal_swaps_counts(&shell);
    each_message_goes_to_one_pod(&shell);
    the_lock_passes_on_when_its_holder_ends(&shell);
}
