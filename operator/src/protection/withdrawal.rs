//! Removes what would hinder a workload that is no longer protected: its wait, its small batch, its
//! verdict, and the pods that a halt keeps from running.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams},
    core::PartialObjectMeta,
};
use quorate_crds::{WorkloadKind, WorkloadRef, names};

use super::{pacing, verdict, workload::Workload};
use crate::{
    api::{ApiError, call, found, scopes},
    decide::delivery::batch,
    store::TemplateKind,
    workloads::{resource, template},
};

/// How often a workload is tried that its controller keeps changing.
const ATTEMPTS: usize = 5;

/// Withdraws from one workload.
pub(super) async fn withdraw(api: &Workload<'_>) -> Result<(), ApiError> {
    let Some(read) = api.get(Timestamp::now()).await? else {
        return Ok(());
    };
    let waits = read.template.stamp.is_some() && read.wait.is_some_and(|wait| wait.seconds > 0);
    let usual = batch::wanted([&read.batch; 2], 0, false);
    let patch = pacing::patch(
        None,
        waits.then_some(0),
        (usual != read.batch).then_some(&usual),
    );
    if !patch.is_null() {
        api.patch(&read, patch).await?;
    }
    if read.shown.is_some() {
        delete_shut_off_pods(api, &read.state.selector).await?;
        verdict::show(api, None, None).await?;
    }
    Ok(())
}

async fn delete_shut_off_pods(api: &Workload<'_>, selector: &str) -> Result<(), ApiError> {
    let pods = Api::<PartialObjectMeta<Pod>>::namespaced(api.client.clone(), api.namespace);
    let (params, mut names) = (
        ListParams::default().labels(&format!("{selector},{}", names::HALTED)),
        Vec::new(),
    );
    let listed = quorate_client::list(&pods, &params, |raw| {
        names.extend(raw.identity().name.clone());
    });
    call(|| format!("list the pods of {}", api.reference), listed).await?;
    let (pods, params) = (
        Api::<Pod>::namespaced(api.client.clone(), api.namespace),
        DeleteParams::default(),
    );
    for name in names {
        found(call(|| format!("delete Pod {name}"), pods.delete(&name, &params)).await)?;
    }
    Ok(())
}

/// Withdraws from all workloads of these kinds in these namespaces (none is all), after an
/// uninstallation.
///
/// # Errors
/// The last one of the API server. The other workloads are still dealt with.
pub async fn withdraw_from_all(
    client: &Client,
    namespaces: &[String],
    kinds: &[WorkloadKind],
) -> Result<(), ApiError> {
    let mut result = Ok(());
    for &kind in kinds.iter().filter(|kind| **kind != WorkloadKind::Rollout) {
        let template_kind = TemplateKind::Workload(kind);
        for scope in scopes(namespaces) {
            let api: Api<kube::api::DynamicObject> = match scope {
                Some(namespace) => {
                    Api::namespaced_with(client.clone(), namespace, &resource(template_kind))
                }
                None => Api::all_with(client.clone(), &resource(template_kind)),
            };
            let (params, mut hindered) = (ListParams::default(), Vec::new());
            let listed = quorate_client::list(&api, &params, |raw| {
                let marks = template::parse(template_kind, raw.json()).map(|read| read.marks);
                if marks.is_some_and(|marks| marks.may_wait || marks.has_verdict) {
                    let identity = raw.identity().clone();
                    hindered.extend(identity.namespace.zip(identity.name));
                }
            });
            call(|| format!("list {kind:?}s"), listed).await?;
            for (namespace, name) in hindered {
                let workload = Workload {
                    client,
                    namespace: &namespace,
                    reference: &WorkloadRef { kind, name },
                };
                result = persist(&workload).await.and(result);
            }
        }
    }
    result
}

async fn persist(workload: &Workload<'_>) -> Result<(), ApiError> {
    for _ in 1..ATTEMPTS {
        match Box::pin(withdraw(workload)).await {
            Err(error) if error.code() == Some(409) => {}
            result => return result,
        }
    }
    Box::pin(withdraw(workload)).await
}
