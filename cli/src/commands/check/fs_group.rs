//! Names the workloads that may rely on the `fsGroup` that injection of 0.5.0 has added.
//!
//! With an `fsGroup`, kubelet makes persistent volumes writable for the group, and lets it read
//! files whose mode is private. A program that is not root may need either.

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    api::{DynamicObject, ListParams},
};
use quorate_client::ApiError;
use serde_json::{Value, json};

use super::{Checked, Finding, everywhere};
use crate::{
    cluster::{Cluster, call, list_views},
    manifest::pods::{CONFIGS, makes},
    options::{Workload, WorkloadKind},
};

/// The kinds of volume whose owner an `fsGroup` changes for good.
const PERSISTENT: [&str; 3] = ["persistentVolumeClaim", "ephemeral", "csi"];

pub(super) async fn check(cluster: &Cluster) -> Checked {
    let (mut names, mut place) = (Vec::new(), String::new());
    for kind in WorkloadKind::ALL {
        let (client, resource) = (|| cluster.client.clone(), kind.api_resource());
        let (what, params) = (format!("list {}", kind.resource), ListParams::default());
        let all = Api::<DynamicObject>::all_with(client(), &resource);
        let own = Api::<DynamicObject>::namespaced_with(client(), &cluster.namespace, &resource);
        let (all, own) = (
            call(&what, all.list(&params)),
            call(&what, own.list(&params)),
        );
        let listed;
        (listed, place) = everywhere(cluster, all, own).await?;
        for object in listed.iter().filter(|object| may_rely(kind, &object.data)) {
            let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
            let workload = Workload { kind, name };
            if !runs_without(&cluster.within(&namespace), &workload).await? {
                names.push(format!("{workload} -n {namespace}"));
            }
        }
    }
    Ok(if names.is_empty() {
        Finding::Ok(format!("no workload {place} may rely on an added fsGroup"))
    } else {
        Finding::Warning(format!(
            "new pods get no fsGroup from injection, and these workloads have volumes that may \
             need one: {}. Give each securityContext.fsGroup: 65532 if it does, or else the \
             annotation quorate.io/group-as: supplementalGroups",
            names.join(", ")
        ))
    })
}

fn may_rely(kind: WorkloadKind, workload: &Value) -> bool {
    let template = workload.pointer(kind.template).unwrap_or(&Value::Null);
    let annotations = template["metadata"]["annotations"].as_object();
    let has =
        |start: &str| annotations.is_some_and(|all| all.keys().any(|key| key.starts_with(start)));
    let got_one = template["metadata"]["annotations"][CONFIGS].is_string()
        && template["spec"]["securityContext"]["fsGroup"].is_null()
        && !has("quorate.io/group-as")
        && !has("quorate.io/volume.");
    let is_changed = |volume: &Value| {
        PERSISTENT.iter().any(|kind| !volume[kind].is_null()) || has_private_mode(volume)
    };
    let mut volumes = template["spec"]["volumes"].as_array().into_iter().flatten();
    got_one && (workload["spec"]["volumeClaimTemplates"][0].is_object() || volumes.any(is_changed))
}

/// Whether a part of a volume has a mode that keeps other users out.
fn has_private_mode(part: &Value) -> bool {
    let is_private = |field: &&str| part[field].as_i64().is_some_and(|mode| mode & 0o004 == 0);
    match part {
        Value::Array(items) => items.iter().any(has_private_mode),
        Value::Object(fields) => {
            ["defaultMode", "mode"].iter().any(is_private) || fields.values().any(has_private_mode)
        }
        _ => false,
    }
}

/// Whether a pod of the workload is ready without an `fsGroup`, which shows that it needs none.
async fn runs_without(cluster: &Cluster, workload: &Workload) -> Result<bool, ApiError> {
    let pods = Api::<Pod>::namespaced(cluster.client.clone(), &cluster.namespace);
    let proof = |pod: Pod| {
        let pod = json!(pod);
        let mut conditions = pod["status"]["conditions"].as_array()?.iter();
        let is_proof = makes(workload, &pod["metadata"]["ownerReferences"][0])
            && pod["spec"]["securityContext"]["fsGroup"].is_null()
            && conditions.any(|one| one["type"] == "Ready" && one["status"] == "True");
        is_proof.then_some(())
    };
    let proofs = list_views(&pods, &ListParams::default(), proof).await?;
    Ok(!proofs.readable.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_workload_that_got_an_fs_group_and_has_volumes_that_it_changes_is_named() {
        let (config, claim) = (
            "quorate.io/config: a",
            "volumes: [{persistentVolumeClaim: {}}]",
        );
        let projected = "volumes: [{projected: {sources: [{secret: {items: [{mode: 256}]}}]}}]";
        let own = "securityContext: {fsGroup: 1}, volumes: [{persistentVolumeClaim: {}}]";
        for (annotations, spec, expected) in [
            (config, claim, true),
            (config, "volumes: [{secret: {defaultMode: 288}}]", true),
            (config, projected, true),
            (
                config,
                "volumes: [{secret: {defaultMode: 420}}, {emptyDir: {}}]",
                false,
            ),
            (config, own, false),
            ("other: a", claim, false),
            (
                "quorate.io/config: a, quorate.io/group-as: fsGroup",
                claim,
                false,
            ),
            (
                "quorate.io/config: a, quorate.io/volume.a: files",
                claim,
                false,
            ),
        ] {
            let text = format!(
                "spec: {{template: {{metadata: {{annotations: {{{annotations}}}}}, spec: {{{spec}}}}}}}"
            );
            let workload = serde_yaml::from_str(&text).unwrap();
            assert_eq!(
                may_rely(WorkloadKind::ALL[0], &workload),
                expected,
                "{text}"
            );
        }
    }
}
