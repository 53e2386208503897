//! The calls that pods wait for: those between a change and the write of its head.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_crds::{
    head::Head,
    names::{LABEL_CONFIG, revision_name},
};
use quorate_testing::api_server::Fault;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::shop::{REPLICAS, SECRETS, Shop, pass};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

/// Returns the calls that a change causes.
async fn calls(shop: &Shop, change: impl Future<Output = ()>) -> Vec<String> {
    let before = shop.api.log().len();
    change.await;
    let mut calls = shop.api.log().split_off(before);
    // These come by the clock.
    calls.retain(|call| call != "list clusterquorums" && call != "list version");
    calls
}

/// Writes the source `base`. The value is also valid as base64.
async fn set_base(shop: &Shop, collection: &str, value: &str) {
    let path = format!("{collection}/base");
    if shop.api.get(&path).is_some() {
        shop.api
            .edit(&path, |base| base["data"]["x"] = json!(value));
    } else {
        shop.api.put(
            collection,
            json!({"metadata": {"name": "base", "namespace": "shop"}, "data": {"x": value}}),
        );
    }
    pass(3).await;
}

fn base_layer(kind: &str) -> Value {
    json!([{"name": "a", kind: {"name": "base"}}])
}

#[tokio::test(start_paused = true)]
async fn the_head_is_the_first_call_of_a_change() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    let bodies = Arc::new(Mutex::new(Vec::new()));
    let sent = Arc::clone(&bodies);
    shop.api.inject_faults(move |call| {
        sent.lock()
            .extend(call.body.is_object().then(|| call.body.clone()));
        None
    });
    assert_eq!(
        calls(&shop, shop.set(2)).await,
        [
            "put web.quorate",
            "post secrets",
            "get web.quorate-r1",
            "post events",
            "put web"
        ]
    );
    assert_eq!(bodies.lock()[0]["metadata"]["managedFields"], json!([{}]));
    assert_eq!(bodies.lock()[3]["spec"], json!(null));
    // The control: no list has shown whether pods run revision 2.
    assert_ne!(calls(&shop, shop.set(3)).await[0], "put web.quorate");
}

#[tokio::test(start_paused = true)]
async fn a_changed_source_adds_one_read() {
    // The content of a Secret is published only after its inputs are stored.
    for (collection, kind, before) in [
        (MAPS, "configMapRef", &["get base"][..]),
        (SECRETS, "secretRef", &["get base", "post secrets"]),
    ] {
        let shop = Shop::new();
        set_base(&shop, collection, "YWFh").await;
        shop.change("web", |spec| spec["layers"] = base_layer(kind))
            .await;
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        let calls = calls(&shop, set_base(&shop, collection, "YmJi")).await;
        assert_eq!(
            calls[..=before.len()],
            [before, &["put web.quorate"]].concat()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_change_of_a_secret_needs_no_list_either() {
    let shop = Shop::new();
    set_base(&shop, SECRETS, "YWFh").await;
    shop.change("web", |spec| spec["layers"] = base_layer("secretRef"))
        .await;
    let _operator = shop.operator().await;
    // No pod reports, so the lists are made in advance, after each publication.
    set_base(&shop, SECRETS, "YmJi").await;
    let calls = calls(&shop, set_base(&shop, SECRETS, "Y2Nj")).await;
    assert_eq!(calls[..3], ["get base", "post secrets", "put web.quorate"]);
}

/// Returns a shop with 30 good configs of the ConfigMap `base`, its operator, and their names.
async fn many_configs() -> (Shop, JoinSet<anyhow::Result<()>>, Vec<String>) {
    let shop = Shop::new();
    set_base(&shop, MAPS, "one").await;
    let names: Vec<String> = (0..30).map(|number| format!("c{number}")).collect();
    for name in &names {
        shop.create(name, &json!({}));
        shop.change(name, |spec| spec["layers"] = base_layer("configMapRef"))
            .await;
        shop.pod(name, name);
    }
    let operator = shop.operator().await;
    // All revisions become good while the first of them is being assessed.
    shop.api
        .inject_faults(|call| (call.name == "list configreplicas").then_some(Fault::Held));
    for name in &names {
        shop.api.put(REPLICAS, json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
            "metadata": {"name": name, "namespace": "shop", "labels": {LABEL_CONFIG: name}},
            "spec": {"config": name, "pod": name, "podUID": name, "runningRevision": 1, "revision": 1,
                "state": "Applied", "since": "2026-01-01T00:00:00.000000Z"}
        }));
    }
    pass(2).await;
    shop.api.inject_faults(|_| None);
    pass(5).await;
    (shop, operator, names)
}

#[tokio::test(start_paused = true)]
async fn after_a_start_first_runs_come_before_assessments() {
    let (shop, operator, names) = many_configs().await;
    drop(operator);
    let calls = calls(&shop, async { drop(shop.operator().await) }).await;
    let last_head = calls.iter().rposition(|call| call.ends_with(".quorate"));
    let assessments = calls[last_head.unwrap()..].iter();
    let assessments = assessments.filter(|call| *call == "list configreplicas");
    assert_eq!(assessments.count(), names.len(), "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn a_change_does_not_wait_for_the_list_of_all_logs() {
    let (shop, operator, _) = many_configs().await;
    drop(operator);
    shop.api.inject_faults(|call| {
        let is_of_all = call.query.contains("kind%3Drevision") && !call.query.contains("%2Fconfig");
        (call.name == "list secrets" && is_of_all).then_some(Fault::Held)
    });
    let reads = shop.api.calls("get c");
    let _operator = shop.operator().await;
    // Four first runs have read head and candidate, and wait for the list.
    assert_eq!(shop.api.calls("get c") - reads, 4 * 2);
    shop.set(2).await;
    assert_eq!(shop.head().revision, 2);
}

#[tokio::test(start_paused = true)]
async fn in_a_burst_heads_come_before_logs_and_reports() {
    let (shop, _operator, names) = many_configs().await;
    let calls = calls(&shop, set_base(&shop, MAPS, "two")).await;
    let last_head = calls
        .iter()
        .rposition(|call| call.contains(".quorate") && call.starts_with("put"));
    let count = |start| {
        calls[..last_head.unwrap()]
            .iter()
            .filter(|call| call.starts_with(start))
            .count()
    };
    // The last eight that wait and the four that run are no burst.
    let posts = count("post secrets").max(count("post events"));
    assert!(count("list") == 0 && posts < 12, "{calls:?}");
    for write in ["post secrets", "post events"] {
        assert_eq!(calls.iter().filter(|call| *call == write).count(), 30);
    }
    assert!(names.iter().all(|name| shop.status(name)["revision"] == 2));
}

#[tokio::test(start_paused = true)]
async fn a_crash_in_a_burst_leaves_no_gap_in_the_log() {
    let (shop, operator, names) = many_configs().await;
    let logged = |revision| {
        let entries = names.iter().map(|name| revision_name(name, revision));
        let found = entries.filter_map(|entry| shop.api.get(&format!("{SECRETS}/{entry}")));
        found.count()
    };
    shop.api
        .inject_faults(|call| (call.name == "post secrets").then_some(Fault::Ignored));
    let calls = calls(&shop, set_base(&shop, MAPS, "two")).await;
    drop(operator);
    let heads = calls.iter().filter(|call| call.starts_with("put c"));
    let heads = heads.count();
    assert!(heads > 20 && logged(2) == 0, "{calls:?}");

    shop.api.inject_faults(|_| None);
    set_base(&shop, MAPS, "three").await;
    let _operator = shop.operator().await;
    assert_eq!([2, 3].map(logged), [30, heads]);
}

#[tokio::test(start_paused = true)]
async fn a_head_lost_in_a_burst_takes_no_number_along() {
    let (shop, _operator, names) = many_configs().await;
    let (head, base) = (format!("{SECRETS}/c0.quorate"), format!("{MAPS}/base"));
    shop.api
        .edit(&base, |base| base["data"]["x"] = json!("two"));
    tokio::time::sleep(Duration::from_millis(500)).await;
    let revision = || {
        let secret = serde_json::from_value(shop.api.get(&head).unwrap()).unwrap();
        Head::from_secret(&secret).unwrap().revision
    };
    let entry = format!("{SECRETS}/{}", revision_name(&names[0], 2));
    assert_eq!((revision(), shop.api.get(&entry)), (2, None));

    shop.api.remove(&head);
    set_base(&shop, MAPS, "three").await;
    assert!(revision() > 2 && shop.api.get(&entry).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_quorum_lists_once_to_ask_and_once_to_decide() {
    let shop = Shop::new();
    shop.change("web", |spec| {
        spec["rollout"] = json!({"strategy": "Quorum"});
    })
    .await;
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    let lists = ["list configreplicas", "list pods"];
    let asked = calls(&shop, shop.set(2)).await;
    assert_eq!(
        asked[..5],
        [
            &lists[..],
            &["get web.quorate-r1", "post secrets", "patch web.quorate"]
        ]
        .concat()
    );
    let decided = calls(&shop, shop.report("a", 1, "Staged")).await;
    assert_eq!(
        decided[..4],
        [lists, ["get web.quorate-next", "put web.quorate"]].concat()
    );
}
