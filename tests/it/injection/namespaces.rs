//! Pods without the label, in a namespace that has one.

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::Value;

use super::{PARAMETERS, SERVED, UNSERVED, create, has_sidecar, pod, table};

pub const ENABLED: &str = "quorate.io/injection=enabled";

/// Returns a pod with these annotations, and no labels.
pub fn annotated(annotations: &[(&str, &str)]) -> String {
    let mut pod: Value = serde_json::from_str(&pod("web", annotations)).unwrap();
    pod["metadata"].as_object_mut().unwrap().remove("labels");
    pod.to_string()
}

async fn until_rejected(cluster: &Cluster, manifest: &str, reason: &str) {
    let rejected = wait_for(reason, || async {
        match create(cluster, SERVED, manifest) {
            Err(rejection) if rejection.contains(reason) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    rejected.await.unwrap();
}

/// Leaves the cluster without a working injection.
pub async fn only_annotated_pods_depend_on_the_policy(cluster: &Cluster) {
    let kubectl = |line: &str| {
        let arguments: Vec<_> = line.split(' ').collect();
        cluster.kubectl(&arguments).unwrap()
    };
    let is_injected =
        |namespace, manifest: &str| has_sidecar(&create(cluster, namespace, manifest).unwrap());
    let (asks, other) = (annotated(&[("config", "web")]), annotated(&[]));
    assert!(!is_injected(SERVED, &asks));
    kubectl(&format!("label namespace {SERVED} {UNSERVED} {ENABLED}"));
    let invalid = annotated(&[("config", "web"), ("port", "80")]);
    until_rejected(cluster, &invalid, "quorate.io/port must be").await;
    let labelled = pod("web", &[("config", "web")]);
    assert_eq!(
        create(cluster, SERVED, &asks).unwrap(),
        create(cluster, SERVED, &labelled).unwrap()
    );
    for (name, manifest, _) in table() {
        let unlabelled = manifest.replace(r#", quorate.io/inject: "true""#, "");
        if ["replaced-companion", "lock", "pod-resources"].contains(&name.as_str()) {
            assert_ne!(unlabelled, manifest);
            let by_namespace = create(cluster, SERVED, &unlabelled).unwrap();
            assert_eq!(by_namespace, create(cluster, SERVED, &manifest).unwrap());
        }
    }
    assert!(!is_injected(UNSERVED, &asks) && !is_injected(SERVED, &other));
    assert!(!is_injected(SERVED, &labelled.replace("true", "false")));

    kubectl(&format!(
        "-n quorate-system delete configmap -l {PARAMETERS}"
    ));
    until_rejected(cluster, &asks, "no params found").await;
    assert!(!is_injected(SERVED, &other));
    kubectl("delete mutatingadmissionpolicybinding quorate-injection-namespaces");
    until_rejected(cluster, &asks, "but it got no sidecar").await;
    assert!(!is_injected(SERVED, &other));
}
