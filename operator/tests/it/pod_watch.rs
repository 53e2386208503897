//! The pods of a protected workload are watched while they are judged.

use std::sync::{Arc, Mutex};

use quorate_crds::{WorkloadKind, names};
use quorate_operator::Settings;
use quorate_testing::api_server::Fault;
use serde_json::json;
use tokio::task::JoinSet;

use crate::support::shop::{CONFIGS, PODS, Shop, pass};

const APPS: &str = "/apis/apps/v1/namespaces/shop";

/// A Deployment that wants two pods, and has one.
struct Judged {
    shop: Shop,
    calls: Arc<Mutex<Vec<String>>>,
    _operator: JoinSet<anyhow::Result<()>>,
}

impl Judged {
    async fn with_watches(fault: Option<Fault>) -> Self {
        let (shop, calls) = (Shop::new(), Arc::new(Mutex::new(Vec::new())));
        shop.api.remove(&format!("{CONFIGS}/web"));
        let metadata = |uid: &str, owner: &str| {
            json!({
                "name": "app", "uid": uid, "namespace": "shop", "generation": 1, "labels": {"app": "app"},
                "annotations": {names::PROTECT: "true"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "Any", "name": "app", "uid": owner, "controller": true}],
            })
        };
        let spec = json!({"replicas": 2, "selector": {"matchLabels": {"app": "app"}},
            "template": {"metadata": {"annotations": {names::STAMP: "0"}}, "spec": {"containers": [{}]}}});
        let status = json!({"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1});
        for (resource, owner) in [("deployments", "none"), ("replicasets", "deployments")] {
            shop.api.put(
                &format!("{APPS}/{resource}"),
                json!({"metadata": metadata(resource, owner), "spec": spec, "status": status}),
            );
        }
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        shop.api.put(
            PODS,
            json!({"metadata": metadata("pod", "replicasets"), "spec": {}, "status": ready}),
        );
        let seen = Arc::clone(&calls);
        shop.api.inject_faults(move |call| {
            // The watch on pending pods with a sidecar has nothing to do with the workload.
            if call.query.contains("inject") {
                return None;
            }
            seen.lock().unwrap().push(call.name.clone());
            fault.filter(|_| call.name == "watch pods")
        });
        let mut settings = Settings::from(vec!["shop".to_owned()]);
        (settings.workload_kinds, settings.protect_workloads) =
            (vec![WorkloadKind::Deployment], true);
        settings.disable_coordination = true;
        let judged = Self {
            _operator: shop.operator_with(settings).await,
            shop,
            calls,
        };
        pass(10).await;
        assert!(judged.shows_a_pod());
        judged.calls.lock().unwrap().clear();
        judged
    }

    fn count(&self, name: &str) -> usize {
        self.calls
            .lock()
            .unwrap()
            .iter()
            .filter(|call| *call == name)
            .count()
    }

    fn shows_a_pod(&self) -> bool {
        self.shop.status("deployment-app")["account"]["pods"][0]["ready"] == true
    }

    async fn lose_the_pod(&self) {
        self.shop.api.remove(&format!("{PODS}/app"));
        pass(5).await;
    }

    async fn report(&self, replicas: i64) {
        self.shop
            .api
            .edit(&format!("{APPS}/deployments/app"), |deployment| {
                for field in [
                    "replicas",
                    "updatedReplicas",
                    "readyReplicas",
                    "availableReplicas",
                ] {
                    deployment["status"][field] = json!(replicas);
                }
            });
        pass(5).await;
    }
}

#[tokio::test(start_paused = true)]
async fn pods_are_listed_only_if_they_cannot_be_watched() {
    for (fault, lists) in [(None, 0..1), (Some(Fault::Status(403)), 20..200)] {
        let judged = Judged::with_watches(fault).await;
        pass(100).await;
        judged.lose_the_pod().await;
        assert!(!judged.shows_a_pod());
        assert!(
            lists.contains(&judged.count("list pods")),
            "{:?}",
            judged.calls
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_workloads_status_exposes_a_silent_watch() {
    let judged = Judged::with_watches(Some(Fault::Stalled)).await;
    judged.lose_the_pod().await;
    assert!(judged.shows_a_pod());
    judged.report(0).await;
    assert!(!judged.shows_a_pod());
}

#[tokio::test(start_paused = true)]
async fn the_watch_ends_when_the_workload_is_idle() {
    for (replicas, is_watched) in [(1, true), (2, false)] {
        let judged = Judged::with_watches(None).await;
        judged.report(replicas).await;
        judged.calls.lock().unwrap().clear();
        pass(1200).await;
        assert_eq!(judged.count("watch pods") > 0, is_watched);
    }
}
