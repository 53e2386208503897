//! Finds the ends of containers and pods that kubelet has caused. Pure.

use kube::api::ObjectMeta;
use quorate_judge::observed::health::{Exit, ExitCause, Incident, Lifetime, PodHealth};
use serde::Deserialize;

use super::{Container, ContainerStatus, PodSpec, PodStatus, second};

/// How long kubelet may take to act on a resize, beside the pod's grace period, in seconds.
const RESIZE_DELAY: i64 = 60;

/// How long a failed pod counts, in seconds. It stays in the API until somebody deletes it.
const FAILURE_AGE: i64 = 1200;

/// What a container does when one of its resources changes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ResizePolicy {
    restart_policy: String,
}

/// The last resize of a container that restarts for it.
#[derive(Clone, Copy)]
pub(super) struct Resize {
    asked_at: i64,
    done_by: i64,
}

impl Resize {
    /// Whether this resize, or an earlier one, can have ended a run of the container.
    pub const fn has_ended(self, started_at: i64, ended_at: i64) -> bool {
        started_at <= self.asked_at && ended_at <= self.done_by
    }
}

/// Only `managedFields` has the time of a resize, and keeps it.
pub(super) fn resize(metadata: &ObjectMeta, spec: &PodSpec, of: &Container) -> Option<Resize> {
    let mut policies = of.resize_policy.iter();
    policies.find(|policy| policy.restart_policy == "RestartContainer")?;
    let writers = metadata.managed_fields.iter().flatten();
    let resizes = writers.filter(|writer| writer.subresource.as_deref() == Some("resize"));
    let asked_at = resizes.filter_map(|one| second(one.time.as_ref())).max()?;
    let grace = spec.termination_grace_period_seconds.unwrap_or(30);
    Some(Resize {
        asked_at,
        done_by: (asked_at + RESIZE_DELAY).saturating_add(grace),
    })
}

/// Records a recent eviction for the pod's own storage as a crash. Kubelet tells it from one for
/// the node's pressure only by the message.
pub(super) fn add_eviction(health: &mut PodHealth, status: &PodStatus) {
    let says = |word| status.message.contains(word);
    if status.reason != "Evicted" || !says("exceed") || !says("limit") || says("The node") {
        return;
    }
    let containers = || status.container_statuses.iter();
    let ends = containers().flat_map(ContainerStatus::ends);
    let ends = ends.filter_map(|end| second(end.finished_at.as_ref()));
    let at = ends.chain(health.transition).max();
    let Some(at) = at.filter(|at| health.listed_at - at < FAILURE_AGE) else {
        return;
    };
    let starts = containers().flat_map(ContainerStatus::starts);
    let exit = Exit {
        container: String::new(),
        code: 0,
        started_at: starts.max().unwrap_or(at),
        cause: ExitCause::Eviction,
    };
    // The eviction has ended the containers.
    health.incidents.retain(|one| one.exit.is_none());
    health.incidents.push(Incident {
        exit: Some(exit),
        from: at,
        until: Some(at),
        seen_at: health.listed_at,
    });
    health.lifetime = Lifetime::Failed;
}

/// Records the recent end of a pod in the phase Failed as a crash, if a container has run and
/// failed, as one with `restartPolicy: Never` does. The containers of a pod that somebody ends may
/// fail too, which says nothing about its content.
pub(super) fn add_failure(health: &mut PodHealth, metadata: &ObjectMeta, status: &PodStatus) {
    let is_ended_by_others = metadata.deletion_timestamp.is_some()
        || status.is("DisruptionTarget")
        || status.reason == "Evicted";
    let has_failed = status.phase.as_deref() == Some("Failed");
    if !has_failed || is_ended_by_others || health.lifetime != Lifetime::Service {
        return;
    }
    let containers = || (status.container_statuses.iter()).chain(&status.init_container_statuses);
    let is_last_run = |exit: &Exit| {
        let own = containers().filter(|container| container.name == exit.container);
        let mut ends = own.filter_map(|container| container.state.terminated.as_ref());
        ends.any(|end| second(end.started_at.as_ref()) == Some(exit.started_at))
    };
    let is_fatal = |end: &&Incident| {
        let is_recent = health.listed_at - end.from < FAILURE_AGE;
        is_recent && (end.exit.as_ref()).is_some_and(|exit| exit.code != 0 && is_last_run(exit))
    };
    // Kubelet has ended the other containers after that one.
    let Some(first) = health
        .ends()
        .filter(is_fatal)
        .min_by_key(|end| end.from)
        .cloned()
    else {
        return;
    };
    health.incidents.retain(|one| one.exit.is_none());
    health.incidents.push(first);
    health.lifetime = Lifetime::Failed;
}
