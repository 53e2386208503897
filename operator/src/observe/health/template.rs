//! Reads which pod template a pod was made from. Pure.

use std::collections::BTreeSet;

use kube::api::ObjectMeta;
use quorate_crds::{TEMPLATE_LABELS, head::hex};
use quorate_judge::observed::health::{PodTemplate, StartTraits};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{Container, INJECTED, PodSpec, readers, second, waiting};

/// Returns `None` for a pod that no Deployment, StatefulSet or similar workload has made.
pub(in crate::observe) fn read(metadata: &ObjectMeta, spec: &PodSpec) -> Option<PodTemplate> {
    let labels = metadata.labels.as_ref()?;
    let hash = TEMPLATE_LABELS.iter().find_map(|name| labels.get(*name))?;
    let workload = readers::workload(metadata);
    let mut owners = metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true))?;
    let has_replica_set = owner.kind == "ReplicaSet";
    let kind = match owner.kind.as_str() {
        // The ReplicaSets of Argo Rollouts have a label of their own.
        "ReplicaSet" if labels.contains_key(TEMPLATE_LABELS[0]) => Some("deployment"),
        "StatefulSet" => Some("statefulset"),
        "DaemonSet" => Some("daemonset"),
        _ => None,
    };
    (!workload.is_empty()).then(|| PodTemplate {
        pod: metadata.uid.clone().unwrap_or_default(),
        name: metadata.name.clone().unwrap_or_default(),
        kind,
        workload,
        hash: hash.clone(),
        spec: digest(spec),
        images: images(spec),
        start: StartTraits {
            can_wait: kind == Some("deployment") && waiting::can_wait(metadata, spec),
            // That depends on the config, which the caller knows.
            is_told: false,
            has_node: spec.node_name.is_some(),
        },
        node: spec.node_name.as_deref().map(Box::from),
        created_at: second(metadata.creation_timestamp.as_ref()).unwrap_or_default(),
        ends_at: second(metadata.deletion_timestamp.as_ref()).filter(|_| !has_replica_set),
        deleted_at: second(metadata.deletion_timestamp.as_ref())
            .map(|end| end - metadata.deletion_grace_period_seconds.unwrap_or_default()),
    })
}

fn own_containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let all = spec.init_containers.iter().chain(&spec.containers);
    all.filter(|container| !container.name.starts_with(INJECTED))
}

fn short_digest(text: &str) -> String {
    hex(&Sha256::digest(text)[..8])
}

/// A digest of each image of the application.
pub(super) fn images(spec: &PodSpec) -> Vec<String> {
    let images = own_containers(spec).map(|container| short_digest(&container.image));
    images.collect::<BTreeSet<_>>().into_iter().collect()
}

/// A digest of what decides which files an application can use. It leaves out Quorate's own
/// containers, and the names of volumes, some of which are random. The probes come last, because
/// earlier operators have recorded the digest without them.
pub(super) fn digest(spec: &PodSpec) -> String {
    let describe = |container: &Container| {
        let mounts = container.volume_mounts.iter();
        let mounts: Vec<_> = mounts.map(readers::Mount::place).collect();
        json!([
            container.image,
            container.command,
            container.args,
            container.env,
            container.env_from,
            container.resources,
            container.ports,
            mounts
        ])
    };
    let program = json!(own_containers(spec).map(describe).collect::<Vec<_>>());
    let mut digest = short_digest(&program.to_string());
    let probes = own_containers(spec)
        .flat_map(|of| [&of.readiness_probe, &of.liveness_probe, &of.startup_probe]);
    let probes: Vec<_> = probes.collect();
    if probes.iter().any(|probe| probe.is_some()) {
        digest += &short_digest(&json!(probes).to_string())[..8];
    }
    digest
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value};

    use super::*;

    fn of(change: fn(&mut Value)) -> Option<PodTemplate> {
        let mut pod = json!({
            "metadata": {
                "labels": {"pod-template-hash": "abc"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet",
                    "name": "web-abc", "uid": "u", "controller": true}],
            },
            "spec": {
                "initContainers": [{"name": "quorate-sidecar", "image": "sidecar:1"}],
                "containers": [{"name": "app", "image": "web:1",
                    "volumeMounts": [{"name": "kube-api-access-x", "mountPath": "/token"}]}],
            },
        });
        change(&mut pod);
        let metadata = from_value(pod["metadata"].take()).unwrap();
        read(&metadata, &from_value(pod["spec"].take()).unwrap())
    }

    #[test]
    fn only_a_change_of_the_application_makes_a_new_pod_spec() {
        let first = of(|_| {}).unwrap();
        assert_eq!((&*first.workload, &*first.hash), ("web", "abc"));
        let is_new = |change| of(change).unwrap().spec != first.spec;
        assert!(is_new(
            |pod| pod["spec"]["containers"][0]["image"] = json!("web:2")
        ));
        assert!(is_new(
            |pod| pod["spec"]["containers"][0]["env"] = json!([{"name": "A"}])
        ));
        assert!(is_new(|pod| {
            pod["spec"]["containers"][0]["volumeMounts"][0]["mountPath"] = json!("/tls");
        }));
        let asks = of(|pod| {
            pod["spec"]["containers"][0]["readinessProbe"] = json!({"httpGet": {"path": "/a"}});
        });
        let asks_elsewhere = of(|pod| {
            pod["spec"]["containers"][0]["readinessProbe"] = json!({"httpGet": {"path": "/b"}});
        });
        let (asks, asks_elsewhere) = (asks.unwrap().spec, asks_elsewhere.unwrap().spec);
        assert!(asks != asks_elsewhere && asks != first.spec);
        // Earlier operators have recorded this digest for all three.
        assert!(asks.starts_with(&first.spec) && first.spec.len() == 16);
        assert!(!is_new(
            |pod| pod["metadata"]["labels"]["pod-template-hash"] = json!("def")
        ));
        assert!(!is_new(
            |pod| pod["spec"]["initContainers"][0]["image"] = json!("sidecar:2")
        ));
        assert!(!is_new(|pod| {
            pod["spec"]["containers"][0]["volumeMounts"][0]["name"] = json!("kube-api-access-y");
        }));
        assert_eq!(of(|pod| pod["metadata"]["labels"] = json!({})), None);
    }
}
