//! Pods without the label, whose annotations and namespace decide.

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::{Value, json};

use super::{PARAMETERS, SERVED, UNSERVED, create, has_sidecar, plugin, pod, table};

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

pub fn the_annotation_is_enough_outside_two_namespaces(cluster: &Cluster) {
    let is_injected =
        |namespace, manifest: &str| has_sidecar(&create(cluster, namespace, manifest).unwrap());
    for annotation in [("config", "web"), ("api", "unix")] {
        let (asks, labelled) = (annotated(&[annotation]), pod("web", &[annotation]));
        assert_eq!(
            create(cluster, SERVED, &asks).unwrap(),
            create(cluster, SERVED, &labelled).unwrap()
        );
        assert!(is_injected(SERVED, &asks) && !is_injected(UNSERVED, &asks));
        // The operator finds starting pods and the pods of Jobs by this label.
        let by_plugin = plugin(&asks, &[]).unwrap();
        for (namespace, manifest, label) in [
            (SERVED, &asks, json!("true")),
            (UNSERVED, &by_plugin, json!("true")),
            (UNSERVED, &asks, Value::Null),
        ] {
            let pod = create(cluster, namespace, manifest).unwrap();
            assert_eq!(pod["metadata"]["labels"]["quorate.io/inject"], label);
        }
        for namespace in ["kube-system", "quorate-system"] {
            assert!(!is_injected(namespace, &asks), "{namespace}");
            assert!(is_injected(namespace, &labelled), "{namespace}");
        }
    }
    for (name, manifest, _) in table() {
        let unlabelled = manifest.replace(r#", quorate.io/inject: "true""#, "");
        if ["replaced-companion", "lock", "pod-resources"].contains(&name.as_str()) {
            assert_ne!(unlabelled, manifest);
            let by_annotation = create(cluster, SERVED, &unlabelled).unwrap();
            assert_eq!(by_annotation, create(cluster, SERVED, &manifest).unwrap());
        }
    }
    let invalid = annotated(&[("config", "web"), ("port", "80")]);
    let rejection = create(cluster, SERVED, &invalid).unwrap_err();
    assert!(rejection.contains("quorate.io/port must be"), "{rejection}");
}

/// Leaves the cluster without a working injection.
pub async fn only_annotated_pods_depend_on_the_policy(cluster: &Cluster) {
    let fails =
        json!([{"op": "replace", "path": "/spec/variables/0/expression", "value": "{'a':'b'}"}]);
    let policy = "quorate-injection-namespaces";
    let asks = annotated(&[("config", "web")]);
    let declines = pod("web", &[("config", "web")]).replace("true", "false");
    for (fault, reason) in [
        (
            format!("-n quorate-system delete configmap -l {PARAMETERS}"),
            "no params found",
        ),
        (
            format!("patch mutatingadmissionpolicy {policy} --type=json -p {fails}"),
            "no such key",
        ),
        (
            format!("delete mutatingadmissionpolicybinding {policy}"),
            "but it got no sidecar",
        ),
    ] {
        let arguments: Vec<_> = fault.split(' ').collect();
        cluster.kubectl(&arguments).unwrap();
        until_rejected(cluster, &asks, reason).await;
        for (namespace, manifest) in [
            (SERVED, &annotated(&[])),
            (SERVED, &declines),
            ("kube-system", &asks),
            ("quorate-system", &asks),
        ] {
            let pod = create(cluster, namespace, manifest).unwrap();
            assert!(!has_sidecar(&pod), "{fault}");
        }
    }
}
