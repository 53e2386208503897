//! One protected workload tries a shared change first.

use quorate_crds::{WorkloadKind, names};
use quorate_operator::Settings;
use serde_json::{Value, json};

use crate::support::shop::{CONFIGS, PODS, Shop, for_configs, pass};

const APPS: &str = "/apis/apps/v1/namespaces/shop";
const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

/// Adds a protected Deployment, whose one pod is ready and reads the ConfigMap `shared`.
fn deploy(shop: &Shop, name: &str, strategy: &Value) {
    let metadata = |kind: &str, owner: &str| {
        json!({
            "name": name, "uid": format!("{name}-{kind}"), "namespace": "shop", "generation": 1,
            "labels": {"app": name}, "annotations": {names::PROTECT: "true"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "Any", "name": name,
                "uid": format!("{name}-{owner}"), "controller": true}],
        })
    };
    let pod =
        json!({"containers": [{"name": "app", "envFrom": [{"configMapRef": {"name": "shared"}}]}]});
    let since = "2026-01-01T00:00:00Z";
    let ready = json!({
        "phase": "Running", "startTime": since,
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}],
        "containerStatuses": [{"name": "app", "image": "app", "imageID": "", "ready": true,
            "restartCount": 0, "state": {"running": {"startedAt": since}}}],
    });
    let object = json!({"metadata": metadata("pod", "replicasets"), "spec": pod, "status": ready});
    shop.api.put(PODS, object);
    let spec = json!({"replicas": 1, "selector": {"matchLabels": {"app": name}}, "strategy": strategy,
        "template": {"metadata": {"annotations": {names::STAMP: "0"}}, "spec": pod}});
    let status = json!({"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1});
    for (resource, owner) in [("replicasets", "deployments"), ("deployments", "none")] {
        let object = json!({"metadata": metadata(resource, owner), "spec": spec, "status": status});
        shop.api.put(&format!("{APPS}/{resource}"), object);
    }
}

#[tokio::test(start_paused = true)]
async fn a_workload_counts_from_its_first_revision() {
    let shop = Shop::new();
    shop.api.remove(&format!("{CONFIGS}/web"));
    let map = |mode: &str| json!({"metadata": {"name": "shared", "namespace": "shop"}, "data": {"mode": mode}});
    shop.api.put(MAPS, map("good"));
    deploy(&shop, "fragile", &json!({"type": "Recreate"}));
    let settings = Settings {
        workload_kinds: vec![WorkloadKind::Deployment],
        protect_workloads: true,
        ..for_configs()
    };
    let _operator = shop.operator_with(settings).await;
    pass(120).await;

    // The ConfigMap changes while the safer workload gets its first revision.
    let (api, mut change) = (shop.api.clone(), Some(map("bad")));
    shop.api.inject_faults(move |call| {
        if call.body["metadata"]["name"] == "deployment-safe.quorate"
            && let Some(change) = change.take()
        {
            api.put(MAPS, change);
        }
        None
    });
    let surge =
        json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    deploy(&shop, "safe", &surge);
    pass(5).await;
    assert_eq!(shop.status("deployment-safe")["revision"], 2);
    assert_eq!(shop.status("deployment-fragile")["revision"], 1);
    let ready = shop.condition("deployment-fragile", "Ready");
    assert!(ready.contains("Deployment safe tries it first"), "{ready}");
}
