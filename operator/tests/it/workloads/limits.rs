//! The warnings about workloads that only `quorate.io/protect` can protect.

use quorate_crds::names;
use serde_json::{Value, json};

use super::DEPLOYMENTS;
use crate::support::shop::{Shop, pass};

fn warnings(shop: &Shop) -> Vec<String> {
    serde_json::from_value(shop.status("web")["warnings"].clone()).unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn the_status_says_what_a_pin_cannot_protect() {
    let whole = |field: &str, name: &str| json!({"spec": {"containers": [{"envFrom": [{field: {"name": name}}]}]}});
    let single = json!({"spec": {"initContainers": [{"env": [
        {"name": "A", "value": "a"}, {"name": "B", "valueFrom": {"secretKeyRef": {"name": "out", "key": "f.yaml"}}},
    ]}]}});
    let annotated = |key: &str| json!({"metadata": {"annotations": {key: "1"}}});
    let mounted = json!({"spec": {"volumes": [{"secret": {"secretName": "out"}}]}});
    let variables = Some("Deployment one takes variables from the output Secret out");
    let shop = Shop::with_deployments(&["one"]);
    shop.change("web", |spec| {
        spec["outputs"] = json!([{"kind": "Secret", "name": "out"}]);
    })
    .await;
    let _operator = shop.restarter().await;
    for (template, expected) in [
        (whole("secretRef", "out"), variables),
        (whole("secretRef", "other"), None),
        (single, variables),
        (whole("configMapRef", "out"), None),
        (mounted, None),
        (annotated("prometheus.io/port"), None),
        (
            annotated("checksum/conf"),
            Some("Deployment one has the annotation checksum/conf"),
        ),
    ] {
        shop.choose(json!({"template": template}));
        pass(3).await;
        let shown = warnings(&shop);
        assert_eq!(shown.len(), usize::from(expected.is_some()), "{template}");
        for (warning, start) in shown.iter().zip(expected) {
            assert!(warning.starts_with(start), "{warning}");
            assert!(warning.contains(names::PROTECT), "{warning}");
        }
    }
    // The workload is no longer restarted.
    shop.api.edit(&format!("{DEPLOYMENTS}/one"), |object| {
        object["metadata"]["annotations"] = json!({});
    });
    pass(3).await;
    assert_eq!(shop.status("web")["warnings"], Value::Null);
}
