//! `start`: removes what keeps the pods of a config from their files when its history is gone.

use std::fmt::Debug;

use k8s_openapi::{
    NamespaceResourceScope,
    api::apps::v1::{DaemonSet, Deployment, StatefulSet},
};
use kube::{
    Api, Resource, ResourceExt,
    api::{ListParams, Patch},
};
use quorate_crds::names;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    cluster::{Cluster, call, list_views},
    commands::{rollout_control::report, watch::ConfigTarget},
    exit::Result,
    goal::Goal,
    intent::AppliedChange,
    options::FollowArgs,
    patch::{PatchPlan, command_params, patch_config},
};

pub async fn run(target: ConfigTarget<'_>, follow: FollowArgs) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let seen = cluster.config(name).await?;
    let mut removed = Vec::new();
    // A pin or a suspension of published content keeps no pod from starting.
    if !exists(cluster, &names::head_name(name)).await? {
        let mut spec = json!({});
        if let Some(pin) = &seen.spec.pin
            && !exists(cluster, &names::revision_name(name, pin.revision)).await?
        {
            spec["pin"] = json!(null);
            removed.push("spec.pin".to_owned());
        }
        if seen.spec.suspend {
            spec["suspend"] = json!(null);
            removed.push("spec.suspend".to_owned());
        }
        if !removed.is_empty() {
            let patch = PatchPlan::Merge(json!({"spec": spec}));
            patch_config(cluster, name, |_| Ok(patch.clone())).await?;
        }
    }
    removed.extend(unpin::<Deployment>(cluster, name).await?);
    removed.extend(unpin::<StatefulSet>(cluster, name).await?);
    removed.extend(unpin::<DaemonSet>(cluster, name).await?);
    let effect = if removed.is_empty() {
        "no pin and no suspension keeps its pods from starting".to_owned()
    } else {
        format!("removed {}; do the same in Git", removed.join(", "))
    };
    let change = AppliedChange {
        changed: !removed.is_empty(),
        revision: None,
        effect,
    };
    report(target, change, Goal::Finished, follow).await
}

async fn exists(cluster: &Cluster, secret: &str) -> Result<bool> {
    let what = format!("get Secret {}/{secret}", cluster.namespace);
    let found = call(&what, cluster.secrets().get_metadata_opt(secret)).await?;
    Ok(found.is_some())
}

/// Removes the pins of missing revisions from the workloads of a kind, and describes them.
async fn unpin<K>(cluster: &Cluster, config: &str) -> Result<Vec<String>>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let key = names::pin(config);
    let pin_of = |workload: K| {
        let object = serde_json::to_value(&workload).ok()?;
        let pin = object["spec"]["template"]["metadata"]["annotations"][&key].as_str()?;
        Some((workload.name_any(), names::pinned_revision(pin)?))
    };
    let mut removed = Vec::new();
    let pinned = list_views(&api, &ListParams::default(), pin_of).await?;
    for (name, revision) in pinned.readable {
        if exists(cluster, &names::revision_name(config, revision)).await? {
            continue;
        }
        let template = json!({"metadata": {"annotations": {key.as_str(): null}}});
        let patch = Patch::Merge(json!({"spec": {"template": template}}));
        let what = format!("{} {name}", K::kind(&()));
        let params = command_params();
        call(&format!("patch {what}"), api.patch(&name, &params, &patch)).await?;
        removed.push(format!("the pin of {what}"));
    }
    Ok(removed)
}
