//! Finds a pod that has not got its first files. Pure.

use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{DistributedConfig, names};
use quorate_injection::request::LABEL;

use super::{PodSpec, PodStatus};
use crate::{observe::pods::PodObject, store::Pod};

/// The name of the injected sidecar.
const SIDECAR: &str = "quorate-sidecar";

/// How long a sidecar may take for its first files, in seconds.
pub(in crate::observe) const PATIENCE: i64 = 20;

/// Whether the pod was injected for this config.
pub(in crate::observe) fn has_sidecar(metadata: &ObjectMeta, spec: &PodSpec, config: &str) -> bool {
    names_config(metadata, config) && spec.init_containers.iter().any(|one| one.name == SIDECAR)
}

/// Whether a pod asks for this config's files, but has no label that would bring it a sidecar.
pub(in crate::observe) fn lacks_label(pod: &PodObject, config: &str) -> bool {
    let metadata = &pod.metadata;
    let mut containers = pod
        .status
        .iter()
        .flat_map(|status| &status.init_container_statuses);
    names_config(metadata, config)
        && metadata
            .labels
            .as_ref()
            .is_none_or(|labels| !labels.contains_key(LABEL))
        && !containers.any(|container| container.name == SIDECAR)
        && !has_sidecar(metadata, &pod.spec, config)
}

/// Such a pod says nothing about the content, so it is not compared with its predecessors. If it
/// does not start, its owner learns why.
pub(in crate::observe) fn note_missing_label(pod: &mut Pod) {
    let health = &mut pod.health;
    let is_overdue = health.start.crashes > 0 || health.listed_at - health.created_at >= PATIENCE;
    health.code = None;
    health.lacks_files = (is_overdue && !pod.ready && !pod.terminating)
        .then(|| format!("add the label {LABEL}: \"true\" to its pod template").into());
}

fn names_config(metadata: &ObjectMeta, config: &str) -> bool {
    let named = (metadata.annotations.as_ref()).and_then(|all| all.get(names::LABEL_CONFIG));
    named.is_some_and(|configs| configs.split(',').any(|one| one.trim() == config))
}

/// Says why a pod that names this config cannot start, as far as the pod shows it. The caller must
/// prefer the pod's own report.
pub(in crate::observe) fn read(
    config: &DistributedConfig,
    (metadata, spec, status): (&ObjectMeta, &PodSpec, &PodStatus),
    now: i64,
) -> Option<Box<str>> {
    let mut containers = status.init_container_statuses.iter();
    let sidecar = containers.find(|one| one.name == SIDECAR && !one.ready)?;
    // A failing startup probe restarts the sidecar.
    let since = sidecar.starts().min()?;
    let (name, annotations) = (config.name_any(), metadata.annotations.as_ref()?);
    if status.phase.as_deref() != Some("Pending")
        || now - since < PATIENCE
        || !names_config(metadata, &name)
    {
        return None;
    }
    let account = spec.service_account_name.as_deref().unwrap_or("default");
    let mut named = config
        .spec
        .access
        .iter()
        .flat_map(|of| &of.service_accounts);
    let cause = if named.all(|one| one != account) {
        format!("add its service account {account} to spec.access.serviceAccounts")
    } else if annotations.contains_key(&names::pin(&name)) {
        // Its silence is no sign, and it may wait for another config.
        return None;
    } else {
        format!("see the log of its container {SIDECAR}")
    };
    Some(cause.into())
}
