//! What reloads, quick changes and deletions do to a config. Crashes need a wall clock that runs
//! in virtual time, so the simulator has those.

use jiff::Timestamp;
use quorate_crds::names;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::shop::{CONFIGS, HEAD, PODS, REPLICAS, Shop, pass};

/// Pod `a` runs revision 1 under these rules.
async fn running(rollout: Value) -> (Shop, JoinSet<anyhow::Result<()>>) {
    let shop = Shop::new();
    shop.change("web", |spec| spec["rollout"] = rollout).await;
    let operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    (shop, operator)
}

/// Pod `a` reports with one more field.
async fn report(shop: &Shop, running: i64, state: &str, (field, value): (&str, Value)) {
    shop.put_report("a", running, state);
    shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
        report["spec"][field] = value;
    });
    pass(6).await;
}

fn events(shop: &Shop, reason: &str) -> usize {
    shop.api
        .under("/events/")
        .iter()
        .filter(|event| event["reason"] == reason)
        .count()
}

#[tokio::test(start_paused = true)]
async fn a_refused_reload_rolls_a_vote_back() {
    for (by, allowed, published) in [
        ("ReloadHook", 0, "r3 x: 1"),
        ("ReloadHook", 1, "r2 x: 2"),
        ("Check", 0, "r2 x: 2"),
    ] {
        let (shop, _operator) =
            running(json!({"strategy": "Quorum", "maxRejected": allowed})).await;
        shop.set(2).await;
        shop.report("a", 1, "Staged").await;
        assert_eq!(shop.published(), "r2 x: 2");
        report(&shop, 1, "Rejected", ("refusedBy", json!(by))).await;
        assert_eq!(shop.published(), published, "{by}");
    }
}

#[tokio::test(start_paused = true)]
async fn hooks_that_are_due_or_broken_are_shown() {
    let (shop, _operator) = running(json!({"strategy": "Immediate"})).await;
    shop.set(2).await;
    report(&shop, 1, "Staged", ("reloadingRevision", json!(2))).await;
    assert_eq!(shop.status("web")["pods"]["pending"], 1);
    report(&shop, 2, "Applied", ("reloadError", json!("404"))).await;
    shop.shows(
        "PodsHealthy",
        "False ReloadFailing: a fails to reload (404)",
    );
    shop.shows("Ready", "True");
    assert_eq!(shop.status("web")["pods"]["summary"], "1/1 (1 unhealthy)");
    shop.report("a", 2, "Applied").await;
    shop.shows("PodsHealthy", "absent");
    assert_eq!(events(&shop, "ReloadFailing"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_canary_names_the_reload_that_it_waits_for() {
    let (shop, _operator) = running(json!({"strategy": "Canary"})).await;
    shop.set(2).await;
    report(&shop, 1, "Staged", ("reloadingRevision", json!(2))).await;
    pass(60).await;
    shop.shows("Ready", "waiting for a (still reloading)");
    assert_eq!(shop.published(), "r1 x: 1");
}

#[tokio::test(start_paused = true)]
async fn quick_changes_starve_a_canary_visibly() {
    let (shop, _operator) = running(json!({"onChange": "Supersede"})).await;
    for x in 2..=7 {
        shop.set(x).await;
        shop.shows(
            "Ready",
            if x < 6 {
                "RolloutProgressing"
            } else {
                "RolloutStarved"
            },
        );
    }
    shop.shows("Ready", "step 1 of 2");
    assert_eq!(shop.status("web")["phase"], "Progressing");
    assert_eq!(events(&shop, "RolloutStarved"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_can_finish_before_newer_content() {
    let (shop, _operator) = running(json!({"strategy": "Canary", "onChange": "Finish"})).await;
    for x in 2..=4 {
        shop.set(x).await;
    }
    shop.shows("Ready", "newer content waits");
    shop.command(names::PROMOTE, "2").await;
    assert_eq!(shop.published(), "r2 x: 2");
    shop.command(names::PROMOTE, "3").await;
    assert_eq!(shop.published(), "r3 x: 4");
    // Taking a change back does not wait.
    shop.set(5).await;
    shop.set(4).await;
    shop.shows("Ready", "True Published");
    assert_eq!(shop.status("web")["revision"], 3);
}

#[tokio::test(start_paused = true)]
async fn pods_outside_the_selector_get_no_candidate() {
    for steps in [json!([{"pods": 1}]), json!([{"pods": 1}, {"pause": {}}])] {
        let (shop, _operator) = running(json!({"strategy": "Canary", "steps": steps})).await;
        shop.set(2).await;
        let active = shop.head().rollout_state.rollout.unwrap();
        assert!(active.selects("a", Timestamp::MIN));
        let has_stranger = (0..1000).any(|uid| active.selects(&uid.to_string(), Timestamp::MIN));
        assert!(!has_stranger);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_succeeds_passes_its_step() {
    for (phase, published) in [("Succeeded", "r2 x: 2"), ("Failed", "r1 x: 1")] {
        let gates = json!([{"name": "up", "podsReady": {}}]);
        let (shop, _operator) =
            running(json!({"strategy": "Canary", "steps": [{"pods": 1}], "gates": gates})).await;
        shop.set(2).await;
        shop.api.edit(&format!("{PODS}/a"), |pod| {
            pod["spec"]["restartPolicy"] = json!("Never");
            pod["status"] = json!({"phase": phase});
        });
        shop.report("a", 2, "Applied").await;
        assert_eq!(shop.published(), published);
    }
}

#[tokio::test(start_paused = true)]
async fn reports_on_a_deleted_config_are_removed() {
    let (shop, _operator) = running(json!({})).await;
    shop.report("b", 1, "Orphaned").await;
    let reports = || ["a", "b"].map(|pod| shop.api.get(&format!("{REPLICAS}/web.{pod}")).is_some());
    shop.api.remove(&format!("{CONFIGS}/web"));
    pass(60).await;
    assert_eq!(reports(), [true, true], "the head still serves its pods");
    shop.api.remove(HEAD);
    pass(300).await;
    assert_eq!(reports(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn the_status_names_the_versions_of_its_sources() {
    let (shop, _operator) = running(json!({})).await;
    let layer = json!({"name": "a", "configMapRef": {"name": "m"}});
    shop.change("web", |spec| spec["layers"][0] = layer).await;
    assert_eq!(
        shop.status("web")["observedSources"],
        json!({"ConfigMap shop/m": ""})
    );
    // The second version changes no file.
    for label in ["a", "b"] {
        let map = json!({"metadata": {"name": "m", "namespace": "shop", "labels": {"l": label}}});
        let map = shop.api.put("/api/v1/namespaces/shop/configmaps", map);
        pass(3).await;
        assert_eq!(
            shop.status("web")["observedSources"]["ConfigMap shop/m"],
            map["metadata"]["resourceVersion"]
        );
    }
}
