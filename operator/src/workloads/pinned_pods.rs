//! Lists the pods whose checks may judge the restart of their workload.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::names;
use quorate_judge::{Key, decide::delivery::checks::Checker};

use crate::api::call;

/// Lists the pods with these labels that pin a config and stay, by quorum.
pub(super) async fn list(
    client: &Client,
    config: &Key,
    selector: &str,
) -> Result<Vec<Checker>, ApiError> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &config.namespace);
    let (pin, params) = (
        names::pin(&config.name),
        ListParams::default().labels(selector),
    );
    let mut found = Vec::new();
    let listed = quorate_client::list(&pods, &params, |raw| {
        found.extend(raw.parse().ok().and_then(|pod| checker(pod, &pin)));
    });
    call(|| format!("list the pods that {config} restarts"), listed).await?;
    Ok(found)
}

fn checker(pod: Pod, pin: &str) -> Option<Checker> {
    let (metadata, status) = (pod.metadata, pod.status.unwrap_or_default());
    let has_ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    if has_ended || metadata.deletion_timestamp.is_some() {
        return None;
    }
    let mut conditions = status.conditions.iter().flatten();
    Some(Checker {
        uid: metadata.uid?,
        pin: names::pinned_revision(metadata.annotations?.get(pin)?)?,
        ready: conditions.any(|one| one.type_ == "Ready" && one.status == "True"),
    })
}
