//! The checks of pinned pods judge a revision before their restart.

use jiff::Timestamp;
use quorate_crds::names;
use serde_json::{Value, json};

use super::{DEPLOYMENTS, REPLICA_SETS, pinning};
use crate::support::shop::{PODS, REPLICAS, Shop, pass};

/// The Deployment `one`, whose pod `a` is pinned to revision 1.
fn pinned() -> Shop {
    let shop = Shop::with_deployments(&["one"]);
    shop.choose(pinning(1));
    shop.has_pods(1, 1);
    shop.pin("a", 1);
    shop
}

impl Shop {
    fn pin(&self, pod: &str, revision: i64) {
        self.api.edit(&format!("{PODS}/{pod}"), |pod| {
            pod["metadata"]["annotations"] = json!({names::pin("web"): revision.to_string()});
        });
    }

    /// Sets how many pods `one` has, and how many of them have its template.
    fn has_pods(&self, all: i64, updated: i64) {
        self.api.edit(&format!("{DEPLOYMENTS}/one"), |one| {
            one["status"] = json!({"observedGeneration": one["metadata"]["generation"],
                "replicas": all, "updatedReplicas": updated, "availableReplicas": all});
        });
    }

    /// A pinned pod reports its state for the published revision.
    fn verdict(&self, pod: &str, state: &str) {
        let head = self.head();
        let spec = json!({
            "config": "web.quorate", "pod": pod, "podUID": pod, "features": ["pinned"],
            "state": state, "revision": head.revision, "hash": head.hash, "message": "too many",
            "since": "2026-01-01T00:00:00.000000Z",
        });
        let metadata = json!({"name": format!("web.quorate.{pod}"), "namespace": "shop",
            "labels": {names::LABEL_CONFIG: "web.quorate"}});
        let report = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
            "metadata": metadata, "spec": spec});
        self.api.put(REPLICAS, report);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejection_rolls_back_and_ends_no_pod() {
    for rollout in [json!({}), json!({"strategy": "Quorum"})] {
        for (state, published, patches) in [("Rejected", "r3 x: 1", 0), ("Staged", "r2 x: 2", 1)] {
            let shop = pinned();
            shop.change("web", |spec| spec["rollout"] = rollout.clone())
                .await;
            let _operator = shop.restarter().await;
            shop.verdict("a", "Applied");
            pass(3).await;
            assert_eq!(shop.status("web")["pods"]["summary"], "0/0 (1 pinned)");
            shop.settle(2).await;
            pass(20).await;
            shop.shows("WorkloadsRestarted", "waits for the checks of running pods");
            shop.verdict("a", state);
            pass(3).await;
            assert_eq!(
                (shop.published().as_str(), shop.api.calls("patch one")),
                (published, patches)
            );
            if state == "Rejected" {
                shop.shows("Ready", "1 of 1 pods of Deployment one rejected it before their restart (allowed: 0): a: too many");
                pass(900).await;
                assert_eq!(shop.restarts("web"), "one Unchanged 1");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_without_an_answer_delays_little() {
    for (case, after_settling) in [
        ("silent", "one Pending 1"),
        ("stale", "one Pending 1"),
        ("unready", "one Restarting 2"),
        ("gone", "one Restarting 2"),
        ("no check", "one Restarting 2"),
    ] {
        let shop = pinned();
        let _operator = shop.restarter().await;
        shop.verdict("a", "Applied");
        shop.set(2).await;
        let pod = format!("{PODS}/a");
        match case {
            "stale" => shop.verdict("a", "Stale"),
            "unready" => shop
                .api
                .edit(&pod, |pod| pod["status"]["conditions"] = json!([])),
            "gone" => shop.api.remove(&pod),
            "no check" => shop.api.remove(&format!("{REPLICAS}/web.quorate.a")),
            _ => {}
        }
        pass(5).await;
        assert_eq!(shop.restarts("web"), after_settling, "{case}");
        pass(45).await;
        assert_eq!(shop.restarts("web"), "one Restarting 2", "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn old_pods_do_not_judge_for_other_pods() {
    for (case, published) in [
        ("control", "r3 x: 1"),
        ("new template", "r2 x: 2"),
        ("new template, lagging watch", "r2 x: 2"),
        ("another config", "r2 x: 2"),
        ("promoted", "r2 x: 2"),
    ] {
        let shop = pinned();
        shop.create("db", &json!({"x": 1}));
        if case.ends_with("lagging watch") {
            shop.fail("watch deployments", super::Fault::Stalled);
        }
        let _operator = shop.restarter().await;
        if case == "promoted" {
            shop.command(names::FORCE_PROMOTE, "2").await;
        }
        let db = shop.change("db", |spec| {
            spec["layers"][0]["inline"]["x"] = json!(1 + i64::from(case == "another config"));
        });
        tokio::join!(shop.set(2), db);
        shop.verdict("a", "Rejected");
        // The rest of the upgrade comes after the verdict.
        pass(1).await;
        if case.starts_with("new template") {
            shop.has_pods(2, 1);
        }
        pass(10).await;
        assert_eq!(shop.published(), published, "{case}");
        let has_restarted = shop.restarts("web") == "one Restarting 2";
        assert_eq!(has_restarted, case != "control", "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_workload_restarts_before_a_later_rejects() {
    let shop = pinned();
    let mut first = shop.api.get(&format!("{DEPLOYMENTS}/one")).unwrap();
    (first["metadata"]["name"], first["metadata"]["uid"]) = (json!("first"), json!("first"));
    first["spec"]["selector"] = json!({"matchLabels": {"app": "first"}});
    shop.api.put(DEPLOYMENTS, first);
    let _operator = shop.restarter().await;
    shop.set(2).await;
    shop.verdict("a", "Rejected");
    pass(10).await;
    assert_eq!(shop.published(), "r3 x: 1");
    assert_eq!(shop.restarts("web"), "first Unchanged 1, one Unchanged 1");
}

#[tokio::test(start_paused = true)]
async fn a_new_pod_that_refuses_rolls_back_at_once() {
    // An old pod has no say once the restart has begun.
    for (pin, published) in [(2, "r3 x: 1"), (1, "r2 x: 2")] {
        let shop = pinned();
        shop.change("web", |spec| spec["selector"] = Value::Null)
            .await;
        let _operator = shop.restarter().await;
        shop.settle(2).await;
        assert_eq!(shop.restarts("web"), "one Restarting 2");
        shop.pod("b", "web");
        shop.pin("b", pin);
        shop.verdict("b", "Rejected");
        pass(3).await;
        assert_eq!(shop.published(), published);
        if pin == 2 {
            shop.shows(
                "Ready",
                "new pods of Deployment one do not start with it: b: too many",
            );
            pass(8).await;
            assert_eq!(shop.restarts("web"), "one Restarting 3");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_template_gets_the_rejected_content() {
    let source = |text: &str| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"f.yaml": text},
            "metadata": {"name": "m", "namespace": "shop"}})
    };
    let maps = "/api/v1/namespaces/shop/configmaps";
    for (age, published) in [(0, "r4 new"), (60, "r3 old")] {
        let shop = pinned();
        shop.api.put(maps, source("old"));
        let spec = json!({"filesFrom": [{"configMapRef": {"name": "m"}}]});
        shop.change("web", |old| *old = spec).await;
        let _operator = shop.restarter().await;
        shop.api.put(maps, source("new"));
        pass(3).await;
        shop.verdict("a", "Rejected");
        pass(10).await;
        assert_eq!(shop.published(), "r3 old");
        let created = Timestamp::from_second(Timestamp::now().as_second() - age).unwrap();
        shop.has_pods(2, 1);
        let metadata = json!({"name": "one-new", "namespace": "shop", "creationTimestamp": created,
            "ownerReferences": [{"uid": "one"}]});
        shop.api.put(
            REPLICA_SETS,
            json!({"metadata": metadata, "spec": pinning(1)}),
        );
        pass(10).await;
        assert_eq!(shop.published(), published);
        assert_eq!(shop.api.calls("patch one"), usize::from(age == 0));
    }
}
