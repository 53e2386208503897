//! Reads the health of an application from its pod. Pure.

pub(super) mod ends;
pub(super) mod jobs;
pub(super) mod readers;
mod start;
pub(super) mod template;
pub(super) mod waiting;
mod waits;

use k8s_openapi::{
    api::core::v1::{ContainerState, ContainerStateTerminated, PodCondition},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::api::ObjectMeta;
use quorate_crds::head::hex;
use quorate_judge::observed::health::{
    Exit, ExitCause, Incident, Lifetime, PodHealth, Probes, Readiness,
};
use quorate_protection::bake::{STATUS_DELAY, seconds_to_fail};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::volumes::PodSpec;

/// How the names of injected containers begin. They are not the application.
const INJECTED: &str = "quorate-";

/// The shortest run of a container that counts as work, in seconds.
const SHORTEST_WORK: i64 = 10;

/// How long a container may take to end after a probe has failed, in seconds.
const SHUTDOWN: i64 = 5;

/// The part of a container's spec that is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Container {
    name: String,
    image: String,
    command: Vec<String>,
    args: Vec<String>,
    env: Value,
    env_from: Value,
    resources: Value,
    restart_policy: Option<String>,
    resize_policy: Vec<ends::ResizePolicy>,
    readiness_probe: Option<Probe>,
    liveness_probe: Option<Probe>,
    startup_probe: Option<Probe>,
    volume_mounts: Vec<readers::Mount>,
    pub(super) ports: Vec<super::endpoints::Port>,
}

impl Container {
    /// Whether an init container runs beside the others.
    fn is_sidecar(&self) -> bool {
        self.restart_policy.as_deref() == Some("Always")
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Probe {
    initial_delay_seconds: i32,
    period_seconds: i32,
    timeout_seconds: i32,
    failure_threshold: i32,
    success_threshold: i32,
    tcp_socket: Value,
    http_get: Value,
    exec: Value,
    grpc: Value,
}

impl Default for Probe {
    fn default() -> Self {
        Self {
            initial_delay_seconds: 0,
            period_seconds: 10,
            timeout_seconds: 1,
            failure_threshold: 3,
            success_threshold: 1,
            tcp_socket: Value::Null,
            http_get: Value::Null,
            exec: Value::Null,
            grpc: Value::Null,
        }
    }
}

impl Probe {
    /// The longest time until it fails: each attempt may run into its time-out.
    fn notice(&self) -> i64 {
        seconds_to_fail(
            self.period_seconds.into(),
            self.timeout_seconds.into(),
            self.failure_threshold.into(),
        )
    }
}

/// The part of a pod's status that is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodStatus {
    pub phase: Option<String>,
    reason: String,
    message: String,
    conditions: Vec<PodCondition>,
    #[serde(rename = "podIP")]
    address: String,
    container_statuses: Vec<ContainerStatus>,
    init_container_statuses: Vec<ContainerStatus>,
}

impl PodStatus {
    fn condition(&self, type_: &str) -> Option<&PodCondition> {
        self.conditions.iter().find(|one| one.type_ == type_)
    }

    /// Whether a condition is true.
    pub fn is(&self, type_: &str) -> bool {
        self.condition(type_)
            .is_some_and(|one| one.status == "True")
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    name: String,
    ready: bool,
    restart_count: i32,
    state: ContainerState,
    last_state: ContainerState,
}

impl ContainerStatus {
    fn ends(&self) -> impl Iterator<Item = &ContainerStateTerminated> {
        self.last_state
            .terminated
            .iter()
            .chain(&self.state.terminated)
    }

    fn starts(&self) -> impl Iterator<Item = i64> {
        let running = self.state.running.iter().map(|run| &run.started_at);
        let all = self.ends().map(|end| &end.started_at).chain(running);
        all.filter_map(|time| second(time.as_ref()))
    }

    fn has_succeeded(&self) -> bool {
        self.state
            .terminated
            .as_ref()
            .is_some_and(|end| end.exit_code == 0)
    }
}

fn second(time: Option<&Time>) -> Option<i64> {
    time.map(|time| time.0.as_second())
        .filter(|second| *second > 0)
}

/// What one list shows of a pod at `now`.
pub(super) fn read(
    (metadata, spec, status): (&ObjectMeta, &PodSpec, &PodStatus),
    now: i64,
) -> PodHealth {
    let initialized = status.condition("Initialized");
    let mut health = PodHealth {
        created_at: second(metadata.creation_timestamp.as_ref()).unwrap_or_default(),
        initialized_at: initialized
            .filter(|done| done.status == "True")
            .and_then(|done| second(done.last_transition_time.as_ref())),
        ready_since: (status.condition("Ready"))
            .filter(|ready| ready.status == "True")
            .and_then(|ready| second(ready.last_transition_time.as_ref())),
        listed_at: now,
        is_pending: status.phase.as_deref() == Some("Pending"),
        lifetime: lifetime(spec, status),
        address: status.address.parse().ok(),
        waits: waits::read(spec, status),
        ..PodHealth::default()
    };
    let is_job = health.lifetime != Lifetime::Service;
    if !is_job {
        health.workload = readers::workload(metadata).into();
        let mut owners = metadata.owner_references.iter().flatten();
        health.is_member = owners.any(|owner| owner.kind == "StatefulSet");
    }
    let init = spec
        .init_containers
        .iter()
        .filter(|one| !one.name.starts_with(INJECTED));
    let init = init.map(|one| (one, is_job || !one.is_sidecar()));
    for (container, may_finish) in spec.containers.iter().map(|one| (one, is_job)).chain(init) {
        let mut all = status
            .container_statuses
            .iter()
            .chain(&status.init_container_statuses);
        let state = all.find(|one| one.name == container.name);
        add_probes(&mut health.probes, container, state);
        if let Some(state) = state.filter(|state| !(may_finish && state.has_succeeded())) {
            add_runs(&mut health, state, ends::resize(metadata, spec, container));
        }
    }
    // Ready also turns false when the node is lost, which kubelet gives no reason for.
    let with_gates = status.condition("Ready").filter(|ready| {
        let reason = ready.reason.as_deref().unwrap_or_default();
        !spec.readiness_gates.is_empty()
            && (ready.status == "True"
                || ["ReadinessGatesNotReady", "ContainersNotReady"].contains(&reason))
    });
    let ready = with_gates
        .or_else(|| status.condition("ContainersReady"))
        .or_else(|| status.condition("Ready"));
    // A Job's pod is not ready once its first container has finished.
    let is_finishing = is_job
        && status
            .container_statuses
            .iter()
            .any(ContainerStatus::has_succeeded);
    if let Some(ready) = ready.filter(|_| !is_finishing) {
        health.transition = second(ready.last_transition_time.as_ref());
        if let Some(from) = health.transition.filter(|_| ready.status != "True") {
            health.incidents.push(Incident {
                exit: None,
                from,
                until: None,
                seen_at: now,
            });
        }
    }
    if !is_job && status.is("ContainersReady") && health.lasting().is_none() {
        let marked = status
            .condition("Ready")
            .filter(|ready| ready.status != "True");
        health.lost_at = marked.and_then(|ready| second(ready.last_transition_time.as_ref()));
    }
    mark_finished_runs(&mut health, status.is("Ready"));
    ends::add_eviction(&mut health, status);
    ends::add_failure(&mut health, metadata, status);
    health.incidents.sort_by_key(|incident| incident.from);
    health.start = start::read(spec, status, &health);
    health
}

/// A digest of the images and commands of the application's containers.
pub(super) fn code(spec: &PodSpec) -> Box<str> {
    let all = spec.init_containers.iter().chain(&spec.containers);
    let own = all.filter(|one| !one.name.starts_with(INJECTED));
    let own: Vec<_> = own.map(|of| (&of.image, &of.command, &of.args)).collect();
    // Strings: serializing them cannot fail.
    let digest = Sha256::digest(serde_json::to_vec(&own).unwrap_or_default());
    hex(&digest[..8]).into()
}

fn lifetime(spec: &PodSpec, status: &PodStatus) -> Lifetime {
    let containers = &status.container_statuses;
    // The phase changes only after the sidecars have ended too.
    let is_done = !containers.is_empty() && containers.iter().all(ContainerStatus::has_succeeded);
    match spec.restart_policy.as_deref() {
        None | Some("Always") => Lifetime::Service,
        _ if is_done || status.phase.as_deref() == Some("Succeeded") => Lifetime::Succeeded,
        _ => Lifetime::Job,
    }
}

fn add_probes(probes: &mut Probes, container: &Container, state: Option<&ContainerStatus>) {
    let started = state.and_then(|state| state.starts().max());
    if started.is_some() {
        probes.notice = probes.notice.max(STATUS_DELAY);
    }
    for probe in container
        .readiness_probe
        .iter()
        .chain(&container.liveness_probe)
    {
        let delay = i64::from(probe.initial_delay_seconds);
        probes.notice = probes.notice.max(probe.notice() + STATUS_DELAY);
        probes.begin_at = probes.begin_at.max(started.unwrap_or_default() + delay);
        probes.startup = probes.startup.max(delay);
    }
    if let Some(probe) = &container.liveness_probe {
        let delay = i64::from(probe.initial_delay_seconds);
        let fewest =
            delay + i64::from(probe.failure_threshold - 1) * i64::from(probe.period_seconds);
        let most = delay + probe.notice() + SHUTDOWN;
        let (low, high) = probes.fatal.unwrap_or((fewest, most));
        probes.fatal = Some((low.min(fewest), high.max(most)));
    }
    if let Some(probe) = &container.readiness_probe {
        let recovery = i64::from(probe.period_seconds) * i64::from(probe.success_threshold);
        probes.readiness_notice = probes.readiness_notice.max(probe.notice() + STATUS_DELAY);
        probes.recovery = probes.recovery.max(recovery);
        let readiness = if probe.tcp_socket.is_null() {
            Readiness::Answer
        } else {
            Readiness::Port
        };
        probes.readiness = probes.readiness.max(readiness);
    }
    if let Some(probe) = &container.startup_probe {
        probes.startup = probes
            .startup
            .max(i64::from(probe.initial_delay_seconds) + probe.notice());
    }
}

fn add_runs(health: &mut PodHealth, container: &ContainerStatus, resize: Option<ends::Resize>) {
    let first = container.starts().min();
    health.first_start = first.into_iter().chain(health.first_start).min();
    // The count can fall to 0, so it is no evidence of a crash, only of a gap in the history.
    if usize::try_from(container.restart_count)
        .is_ok_and(|count| count >= container.starts().count())
    {
        health.unknown_until = health.unknown_until.max(first);
    }
    for end in container.ends() {
        health.is_backing_off |= container.state.running.is_none();
        // Kubelet says so of containers that it has lost, as in a restart of the node.
        let is_lost = matches!(
            end.reason.as_deref(),
            Some("Unknown" | "ContainerStatusUnknown")
        );
        if let Some(at) = second(end.finished_at.as_ref()).filter(|_| is_lost) {
            health.absence = health.absence.max(Some((at - SHUTDOWN, at)));
        }
        if let Some(at) = second(end.finished_at.as_ref()).filter(|_| !is_lost) {
            let started_at = second(end.started_at.as_ref()).unwrap_or(at);
            let exit = Exit {
                container: container.name.clone(),
                code: end.exit_code,
                started_at,
                cause: if end.reason.as_deref() == Some("OOMKilled") {
                    ExitCause::OutOfMemory
                } else if resize.is_some_and(|resize| resize.has_ended(started_at, at)) {
                    ExitCause::Resize
                } else {
                    ExitCause::Own
                },
            };
            health.incidents.push(Incident {
                exit: Some(exit),
                from: at,
                until: Some(at),
                seen_at: health.listed_at,
            });
        }
    }
}

/// An end with code 0 is no crash if the pod has been ready in that run, and the run was too long
/// for a failed start. An application also ends with 0 when its liveness probe fails from the
/// start.
fn mark_finished_runs(health: &mut PodHealth, is_ready: bool) {
    let fatal = health.probes.fatal;
    let is_work = |seconds: i64| {
        seconds >= SHORTEST_WORK
            && fatal.is_none_or(|(fewest, most)| !(fewest..most).contains(&seconds))
    };
    for incident in &mut health.incidents {
        let has_run_long = incident.run_time().is_some_and(is_work);
        let Some(exit) = &mut incident.exit else {
            continue;
        };
        let was_ready = is_ready || health.transition > Some(exit.started_at + STATUS_DELAY);
        if exit.cause == ExitCause::Own && exit.code == 0 && has_run_long && was_ready {
            exit.cause = ExitCause::Finished;
        }
    }
}

#[cfg(test)]
mod tests;
