//! Containers that started on older content of a volume that a config replaces.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::support::shop::{PODS, REPLICAS, Shop, pass};

const NAMED: &str = "False RestartNeeded: a (app, copy) started on older content";

/// Pod `a` of the Deployment `one` has these annotations, and has just started its containers.
fn start(shop: &Shop, annotations: &Value, mount: &Value, at: Timestamp) {
    let running = |name| json!({"name": name, "state": {"running": {"startedAt": at}}});
    let copied = json!({"name": "copy", "state": {"terminated": {"startedAt": at, "exitCode": 0}}});
    let reader = |name| json!({"name": name, "volumeMounts": [mount]});
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "one-5d9c", "uid": "r", "controller": true});
    shop.api.edit(&format!("{PODS}/a"), |pod| {
        pod["metadata"]["annotations"] = annotations.clone();
        pod["metadata"]["ownerReferences"] = json!([owner]);
        pod["spec"] = json!({
            "containers": [reader("app"), {"name": "logs"}],
            "initContainers": [reader("quorate-sidecar"), reader("copy")],
        });
        pod["status"]["containerStatuses"] = json!([running("app"), running("logs")]);
        pod["status"]["initContainerStatuses"] = json!([running("quorate-sidecar"), copied]);
    });
}

fn ago(seconds: i64) -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second() - seconds).unwrap()
}

/// Pod `a` gets revision 2, now.
async fn switch(shop: &Shop) {
    shop.set(2).await;
    shop.put_report("a", 2, "Applied");
    shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
        report["spec"]["appliedAt"] = json!(format!("{:.6}", ago(0)));
    });
    pass(6).await;
}

fn replaced() -> (Value, Value) {
    (
        json!({"quorate.io/volume.web": "conf"}),
        json!({"name": "conf", "subPath": "files"}),
    )
}

#[tokio::test(start_paused = true)]
async fn old_content_is_named_until_a_restart() {
    let (shop, (annotations, mount)) = (Shop::new(), replaced());
    start(&shop, &annotations, &mount, ago(60));
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.shows("PodsHealthy", "absent");
    switch(&shop).await;
    shop.shows("PodsHealthy", NAMED);
    assert_eq!(shop.status("web")["pods"]["summary"], "1/1 (1 unhealthy)");
    assert_eq!(shop.published(), "r2 x: 2");
    // A restart is advised only once a pod has shown that it can start.
    shop.shows("PodsHealthy", "so the change is untried");
    shop.pod("b", "web");
    shop.api.edit(&format!("{PODS}/b"), |pod| {
        let running = json!({"running": {"startedAt": ago(-1)}});
        pod["status"]["containerStatuses"] = json!([{"name": "app", "state": running}]);
    });
    shop.report("b", 2, "Applied").await;
    shop.shows("PodsHealthy", "restart these pods now");

    start(&shop, &annotations, &mount, ago(-60));
    pass(310).await;
    shop.shows("PodsHealthy", "absent");
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_counts_as_a_reload_hook() {
    for (features, sub_path, is_tried) in [
        (json!(["gzip", "subscriber"]), "files", true),
        (json!(["gzip", "subscriber"]), "files/f", false),
        (json!(["gzip"]), "files", false),
    ] {
        let (shop, mount) = (Shop::new(), json!({"name": "conf", "subPath": sub_path}));
        start(&shop, &replaced().0, &mount, ago(60));
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        switch(&shop).await;
        shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
            report["spec"]["features"] = features;
        });
        pass(60).await;
        shop.shows("PodsHealthy", if is_tried { "absent" } else { NAMED });
        let conditions = shop.status("web")["conditions"].to_string();
        assert_eq!(conditions.contains("untried"), !is_tried, "{conditions}");
    }
}

#[tokio::test(start_paused = true)]
async fn pods_that_learn_of_changes_are_not_named() {
    let (hook, file) = (
        "quorate.io/notify-signal",
        json!({"name": "conf", "subPath": "files/f"}),
    );
    for (key, value, mount, expected) in [
        ("quorate.io/volume.web", Value::Null, None, "absent"),
        ("quorate.io/watches-files", json!("true"), None, "absent"),
        ("quorate.io/watches-files", json!("false"), None, NAMED),
        (hook, json!("HUP:app"), None, "absent"),
        (
            hook,
            json!("db -> HUP:db\ndb, web/*.yaml -> HUP:app"),
            None,
            "absent",
        ),
        (hook, json!("db -> HUP:db\n"), None, NAMED),
        (hook, json!("HUP:app"), Some(file.clone()), NAMED),
        ("quorate.io/watches-files", json!("true"), Some(file), NAMED),
    ] {
        let (shop, (mut annotations, whole)) = (Shop::new(), replaced());
        annotations[key] = value;
        annotations
            .as_object_mut()
            .unwrap()
            .retain(|_, value| !value.is_null());
        let has_sub_path = mount.is_some();
        start(&shop, &annotations, &mount.unwrap_or(whole), ago(60));
        let _operator = shop.operator().await;
        switch(&shop).await;
        shop.shows("PodsHealthy", expected);
        let conditions = shop.status("web")["conditions"].to_string();
        assert_eq!(conditions.contains("subPath"), has_sub_path, "{conditions}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_pods_own_restart_excuses_it() {
    for (restarted, expected) in [("one", "absent"), ("two", NAMED)] {
        let (shop, (annotations, mount)) = (Shop::with_deployments(&[restarted]), replaced());
        start(&shop, &annotations, &mount, ago(60));
        let _operator = shop.restarter().await;
        switch(&shop).await;
        shop.shows("PodsHealthy", expected);
        let events = json!(shop.api.under("/events/")).to_string();
        assert_eq!(events.contains("RestartNeeded"), expected == NAMED);
    }
}

#[tokio::test(start_paused = true)]
async fn turning_restarts_on_hides_no_old_content() {
    let (shop, (annotations, mount)) = (Shop::with_deployments(&["one"]), replaced());
    start(&shop, &annotations, &mount, ago(60));
    let operator = shop.operator().await;
    switch(&shop).await;
    drop(operator);
    let _operator = shop.restarter().await;
    assert_eq!(shop.status("web")["restarts"][0]["state"], "Unchanged");
    shop.shows("PodsHealthy", NAMED);
}
