//! Lets a workload's service account read a config, and finds out who else could then read it.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};
use quorate_client::{ApiError, read_patiently};
use quorate_crds::DistributedConfig;
use serde_json::json;

use super::workloads;
use crate::{
    cluster::{Cluster, request_timeout},
    exit::Result,
    format::some_of,
    manifest::pods::{account, makes},
    options::{Workload, WorkloadKind},
    patch::PatchPlan,
    printer::note,
};

/// Returns `spec.access.serviceAccounts` with one more account, or `None` if it is there already.
pub fn with(config: &DistributedConfig, account: &str) -> Option<Vec<String>> {
    let access = config.spec.access.clone().unwrap_or_default();
    let mut accounts = access.service_accounts;
    if accounts.iter().any(|named| named == account) {
        return None;
    }
    accounts.push(account.to_owned());
    Some(accounts)
}

/// Plans to let a service account read the config.
pub fn grant(config: &DistributedConfig, account: &str) -> PatchPlan {
    with(config, account).map_or(PatchPlan::NoOp, |accounts| {
        PatchPlan::Merge(json!({"spec": {"access": {"serviceAccounts": accounts}}}))
    })
}

/// Says who uses the account besides the workload, if anybody does.
///
/// # Errors
/// Fails when the API server does. A list that is forbidden gets a warning instead.
pub async fn others(cluster: &Cluster, own: &Workload, name: &str) -> Result<Option<String>> {
    if name == "default" {
        return Ok(Some("every pod that names no account".into()));
    }
    let mut users = Vec::new();
    for kind in WorkloadKind::ALL {
        let listed = list(
            &workloads(cluster, kind),
            kind.resource,
            ListParams::default(),
        )
        .await?;
        let uses_it =
            |of: &&DynamicObject| of.data.pointer(kind.template).map(account) == Some(name);
        users.extend(listed.iter().filter(uses_it).map(|of| Workload {
            kind,
            name: of.name_any(),
        }));
    }
    let resource = ApiResource::erase::<Pod>(&());
    let pods = Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource);
    let fields =
        format!("spec.serviceAccountName={name},status.phase!=Succeeded,status.phase!=Failed");
    let pods = list(&pods, "pod", ListParams::default().fields(&fields)).await?;
    let loose = pods.iter().filter(|pod| {
        let owner = &json!(pod.owner_references())[0];
        !users.iter().chain([own]).any(|user| makes(user, owner))
    });
    let mut others: BTreeSet<String> = loose.map(|pod| format!("pod/{}", pod.name_any())).collect();
    others.extend(users.iter().map(ToString::to_string));
    others.remove(&own.to_string());
    Ok((!others.is_empty()).then(|| some_of(&Vec::from_iter(others))))
}

async fn list(
    api: &Api<DynamicObject>,
    resource: &str,
    params: ListParams,
) -> std::result::Result<Vec<DynamicObject>, ApiError> {
    match read_patiently(request_timeout(), || api.list(&params)).await {
        Err(error) if error.code() == Some(403) => {
            note(&format!(
                "warning: you may not list {resource}: one that shares the account could read the secret files too"
            ));
            Ok(Vec::new())
        }
        Err(cause) => Err(ApiError {
            call: format!("list {resource}"),
            cause,
        }),
        Ok(listed) => Ok(listed.items),
    }
}
