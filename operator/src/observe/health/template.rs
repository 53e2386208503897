//! Reads which pod template a pod was made from. Pure.

use kube::api::ObjectMeta;
use quorate_crds::{TEMPLATE_LABELS, head::hex};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{Container, INJECTED, PodSpec, readers, second};
use crate::store::health::PodTemplate;

/// Returns `None` for a pod that no Deployment, StatefulSet or similar workload has made.
pub(in crate::observe) fn read(metadata: &ObjectMeta, spec: &PodSpec) -> Option<PodTemplate> {
    let labels = metadata.labels.as_ref()?;
    let hash = TEMPLATE_LABELS.iter().find_map(|name| labels.get(*name))?;
    let workload = readers::workload(metadata);
    let mut owners = metadata.owner_references.iter().flatten();
    let has_replica_set = owners.any(|owner| owner.kind == "ReplicaSet");
    (!workload.is_empty()).then(|| PodTemplate {
        workload,
        hash: hash.clone(),
        spec: digest(spec),
        created_at: second(metadata.creation_timestamp.as_ref()).unwrap_or_default(),
        ends_at: second(metadata.deletion_timestamp.as_ref()).filter(|_| !has_replica_set),
    })
}

/// A digest of what decides which files an application can use. It leaves out Quorate's own
/// containers, and the names of volumes, some of which are random.
fn digest(spec: &PodSpec) -> String {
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
    let all = spec.init_containers.iter().chain(&spec.containers);
    let own = all.filter(|container| !container.name.starts_with(INJECTED));
    let text = json!(own.map(describe).collect::<Vec<_>>()).to_string();
    hex(&Sha256::digest(text)[..8])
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
