//! Finds a pod that has not got its first files. Pure.

use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{DistributedConfig, names};
use quorate_injection::request::LABEL;
use quorate_judge::observed::{
    Pod,
    jobs::{JobPod, JobState},
};

use super::{PodSpec, PodStatus};
use crate::{observe::pods::PodObject, store::starting_pods::StartingPod};

/// The name of the injected sidecar.
const SIDECAR: &str = "quorate-sidecar";

/// How long a sidecar may take for its first files, in seconds.
pub(in crate::observe) const PATIENCE: i64 = 20;

/// The most configs that are kept of a pod, and the longest name that a config can have.
pub const MAX_CONFIGS: usize = 32;
const MAX_NAME: usize = 63;

/// Whether the pod was injected for this config.
pub(in crate::observe) fn has_sidecar(metadata: &ObjectMeta, spec: &PodSpec, config: &str) -> bool {
    names_config(metadata, config) && spec.init_containers.iter().any(|one| one.name == SIDECAR)
}

/// Whether a pod can wait for its files without harm. The first pods of several configs could block
/// each other, and only a startup probe keeps a pod from looking broken meanwhile.
pub(super) fn can_wait(metadata: &ObjectMeta, spec: &PodSpec) -> bool {
    let mut sidecars = spec
        .init_containers
        .iter()
        .filter(|one| one.name == SIDECAR);
    named_configs(metadata).count() == 1 && sidecars.any(|one| one.startup_probe.is_some())
}

/// Whether a pod asks for this config's files, but has got neither a sidecar nor its label.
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
    health.lacks_files = (is_overdue && !pod.ready && !pod.terminating).then(|| {
        format!(
            "it got no sidecar. In kube-system and Quorate's own namespace, add the label \
             {LABEL}: \"true\" to its pod template. Elsewhere, run `kubectl quorate check`, and \
             replace the pod"
        )
        .into()
    });
}

/// The configs that a pod asks for.
pub fn named_configs(metadata: &ObjectMeta) -> impl Iterator<Item = &str> {
    let named = (metadata.annotations.as_ref()).and_then(|all| all.get(names::LABEL_CONFIG));
    named
        .into_iter()
        .flat_map(|configs| configs.split(',').map(str::trim))
}

fn names_config(metadata: &ObjectMeta, config: &str) -> bool {
    named_configs(metadata).any(|named| named == config)
}

/// Returns the pod if it stays, and its sidecar has no files.
pub(in crate::observe) fn starting(pod: &PodObject) -> Option<StartingPod> {
    let is_leaving = pod.metadata.deletion_timestamp.is_some();
    with_waiting_sidecar((&pod.metadata, &pod.spec, pod.status.as_ref()?)).filter(|_| !is_leaving)
}

fn with_waiting_sidecar(
    (metadata, spec, status): (&ObjectMeta, &PodSpec, &PodStatus),
) -> Option<StartingPod> {
    if status.phase.as_deref() != Some("Pending") {
        return None;
    }
    let mut containers = status.init_container_statuses.iter();
    let sidecar = containers.find(|one| one.name == SIDECAR);
    let is_injected = spec.init_containers.iter().any(|one| one.name == SIDECAR);
    if sidecar.map_or(!is_injected, |sidecar| sidecar.ready) {
        return None;
    }
    let configs = named_configs(metadata).filter(|name| name.len() <= MAX_NAME);
    let annotations = metadata.annotations.iter().flatten();
    let pinned = annotations.filter_map(|(key, _)| key.strip_prefix(names::PIN_PREFIX));
    let account = spec.service_account_name.as_deref().unwrap_or("default");
    let configs: Vec<_> = configs.take(MAX_CONFIGS).map(str::to_owned).collect();
    let told_of = configs
        .iter()
        .filter(|config| super::readers::is_told(metadata, config));
    Some(StartingPod {
        name: metadata.name.clone()?,
        told_of: told_of.cloned().collect(),
        job: super::jobs::read(metadata, spec, status).map(|pod| JobPod {
            state: JobState::Starting,
            ..pod
        }),
        configs,
        account: account.to_owned(),
        created_at: (metadata.creation_timestamp.as_ref()).map_or(0, |time| time.0.as_second()),
        // A failing startup probe restarts the sidecar.
        started_at: sidecar.and_then(|sidecar| sidecar.starts().min()),
        template: super::template::read(metadata, spec),
        labels: metadata.labels.clone().unwrap_or_default(),
        pins: pinned.take(MAX_CONFIGS).map(str::to_owned).collect(),
    })
}

/// Says why a pod that names this config cannot start, as far as the pod shows it. The caller must
/// prefer the pod's own report.
pub(in crate::observe) fn read(
    config: &DistributedConfig,
    (metadata, spec, status): (&ObjectMeta, &PodSpec, &PodStatus),
    now: i64,
) -> Option<Box<str>> {
    let (name, pod) = (
        config.name_any(),
        with_waiting_sidecar((metadata, spec, status))?,
    );
    if now - pod.started_at? < PATIENCE || !names_config(metadata, &name) {
        return None;
    }
    let cause = if pod.is_left_out_by(config) {
        pod.remedy()
    } else if (metadata.annotations.as_ref()?).contains_key(&names::pin(&name)) {
        // Its silence is no sign, and it may wait for another config.
        return None;
    } else {
        format!("see the log of its container {SIDECAR}")
    };
    Some(cause.into())
}
