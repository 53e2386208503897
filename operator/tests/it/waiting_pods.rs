//! Pods that wait for their first files.

use jiff::Timestamp;
use quorate_crds::names;
use serde_json::{Value, json};

use crate::support::shop::{PODS, REPLICAS, Shop, pass};

const GREEN: &str = "True Published";
const NO_ACCESS: &str = "False PodsUnready: pods are failing: pods cannot read it and \
    do not start: a; for a, add its service account shop to spec.access.serviceAccounts";

/// Pod `a`, whose sidecar has waited for this many seconds.
fn waiting(seconds: i64) -> Value {
    let since = Timestamp::from_second(Timestamp::now().as_second() - seconds).unwrap();
    let sidecar = json!({"name": "quorate-sidecar", "ready": false, "state": {"running": {"startedAt": since}}});
    json!({
        "apiVersion": "v1", "kind": "Pod", "spec": {"serviceAccountName": "shop"},
        "metadata": {"name": "a", "uid": "a", "namespace": "shop", "labels": {"app": "web"},
            "annotations": {"quorate.io/config": "db, web"}},
        "status": {"phase": "Pending", "initContainerStatuses": [sidecar]},
    })
}

fn with(pointer: &str, value: Value) -> Value {
    let mut pod = waiting(60);
    *pod.pointer_mut(pointer).unwrap() = value;
    pod
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_cannot_read_takes_ready_away() {
    let annotations = "/metadata/annotations";
    let pinned = json!({"quorate.io/config": "web", names::pin("web"): "1"});
    let other = json!({"quorate.io/config": "db"});
    let has_files = with("/status/initContainerStatuses/0/ready", json!(true));
    for (case, pod, account, expected) in [
        ("no access", waiting(60), None, NO_ACCESS),
        ("another account", waiting(60), Some("db"), NO_ACCESS),
        ("another cause", waiting(60), Some("shop"), "see the log"),
        ("pinned", with(annotations, pinned.clone()), None, NO_ACCESS),
        ("may read", with(annotations, pinned), Some("shop"), GREEN),
        ("just started", waiting(0), None, GREEN),
        ("a Role of its own", has_files, None, GREEN),
        ("another config", with(annotations, other), None, GREEN),
    ] {
        let shop = Shop::new();
        shop.api.put(PODS, pod);
        shop.change("web", |spec| {
            spec["access"] = json!(account.map(|name| json!({"serviceAccounts": [name]})));
        })
        .await;
        let _operator = shop.operator().await;
        let ready = shop.condition("web", "Ready");
        assert!(ready.contains(expected), "{case}: {ready}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_after_its_config_shows_until_it_reports() {
    let shop = Shop::new();
    shop.api.remove(&format!("{PODS}/a"));
    let _operator = shop.operator().await;
    shop.shows("Ready", GREEN);
    shop.api.put(PODS, waiting(60));
    pass(35).await;
    shop.shows("Ready", NO_ACCESS);
    shop.report("a", 1, "Applied").await;
    shop.shows("Ready", GREEN);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_pod_shows_without_a_selector() {
    let shop = Shop::new();
    shop.api.put(PODS, waiting(60));
    shop.change("web", |spec| spec["selector"] = Value::Null)
        .await;
    let _operator = shop.operator().await;
    pass(35).await;
    shop.shows("Ready", NO_ACCESS);
    shop.api.remove(&format!("{PODS}/a"));
    pass(35).await;
    shop.shows("Ready", GREEN);
}

fn labelled(seconds: i64) -> Value {
    let mut pod = waiting(seconds);
    pod["metadata"]["labels"]["quorate.io/inject"] = json!("true");
    pod
}

#[tokio::test(start_paused = true)]
async fn a_late_pod_without_access_shows_at_once() {
    for (has_selector, account) in [(true, "db"), (false, "db"), (false, "shop")] {
        let shop = Shop::new();
        shop.api.remove(&format!("{PODS}/a"));
        shop.change("web", |spec| {
            spec["access"] = json!({"serviceAccounts": [account]});
            if !has_selector {
                spec["selector"] = Value::Null;
            }
        })
        .await;
        let _operator = shop.operator().await;
        pass(100).await;
        let (state, pending) = (
            || shop.status("web")["account"]["state"].clone(),
            || {
                shop.status("web")["pods"]["pending"]
                    .as_i64()
                    .unwrap_or_default()
            },
        );
        assert_eq!(state(), "Stable");

        // It may yet turn out to have a Role of its own, so only the account says so.
        shop.api.put(PODS, labelled(3));
        pass(4).await;
        let ready = shop.condition("web", "Ready");
        if account == "shop" {
            assert_eq!((state(), pending()), (json!("Stable"), 0));
            continue;
        }
        assert!(
            ready.starts_with("True") && ready.contains("first files: a; for a, add"),
            "{ready}"
        );
        assert!(
            state() != "Stable" && pending() == 1,
            "{}",
            shop.status("web")
        );

        shop.api.put(PODS, labelled(60));
        pass(4).await;
        shop.shows("Ready", NO_ACCESS);
        // The advice is followed, and the sidecar has yet to try again.
        shop.change("web", |spec| {
            spec["access"]["serviceAccounts"][0] = json!("shop");
        })
        .await;
        pass(35).await;
        let ready = shop.condition("web", "Ready");
        assert!(
            ready.starts_with("True") && ready.contains("have got access"),
            "{ready}"
        );
        assert!(
            state() != "Failing" && pending() == 1,
            "{}",
            shop.status("web")
        );
        shop.api.edit(
            &format!("{PODS}/a"),
            |pod| {
                pod["status"] =
                    json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
            },
        );
        shop.report("a", 1, "Applied").await;
        pass(4).await;
        shop.shows("Ready", GREEN);
        assert_eq!(state(), "Stable", "{}", shop.status("web"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_vote_of_a_pod_without_files_counts() {
    for (state, published) in [("Staged", "r2 x: 2"), ("Stale", "r1 x: 1")] {
        let shop = Shop::new();
        shop.api.put(PODS, waiting(0));
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Quorum"});
        })
        .await;
        let _operator = shop.operator().await;
        shop.set(2).await;
        shop.put_report("a", 1, state);
        shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
            report["spec"]["runningRevision"] = Value::Null;
        });
        pass(6).await;
        assert_eq!(shop.published(), published);
    }
}
