//! Reads how the application of a pod has started. Pure.

use quorate_judge::observed::health::{FirstReady, PodHealth, Start};

use super::{ContainerStatus, INJECTED, PodSpec, PodStatus, second};

pub(super) fn read(spec: &PodSpec, status: &PodStatus, health: &PodHealth) -> Start {
    let own = |one: &&ContainerStatus| !one.name.starts_with(INJECTED);
    let main = || status.container_statuses.iter().filter(own);
    let init = || status.init_container_statuses.iter().filter(own);
    let is_step = |one: &&ContainerStatus| {
        let mut all = spec.init_containers.iter();
        all.any(|of| of.name == one.name && !of.is_sidecar())
    };
    let running = |one: &ContainerStatus| second(one.state.running.as_ref()?.started_at.as_ref());
    let latest_starts = main().map(|one| one.starts().max());
    let running_since = init()
        .filter(is_step)
        .find_map(running)
        .or_else(|| latest_starts.collect::<Option<Vec<_>>>()?.into_iter().max());
    let steps = init().filter(is_step).filter_map(|one| {
        let end = one.state.terminated.as_ref()?;
        Some(second(end.finished_at.as_ref())? - second(end.started_at.as_ref())?)
    });
    let ready = health.transition.filter(|_| status.is("Ready"));
    // The time that a load balancer takes to meet its readiness gate is not the application's.
    let containers = status.condition("ContainersReady");
    let containers_ready_at =
        containers.and_then(|ready| second(ready.last_transition_time.as_ref()));
    let ready = ready.map(|at| FirstReady {
        at,
        seen_at: health.listed_at,
        took: steps
            .fold(
                containers_ready_at.unwrap_or(at) - running_since.unwrap_or(at),
                i64::max,
            )
            .max(0),
    });
    let unfinished = init().filter(|one| !(is_step(one) && one.has_succeeded()));
    let ends = main().chain(unfinished).map(|one| {
        let is_down = one.state.running.is_none() && one.ends().next().is_some();
        one.restart_count.saturating_add(is_down.into())
    });
    let waits_for = |reasons: &[&str]| {
        let mut waiting =
            (main().chain(init())).filter_map(|container| container.state.waiting.as_ref());
        waiting.any(|state| reasons.contains(&state.reason.as_deref().unwrap_or_default()))
    };
    let is_uncreatable = waits_for(&["CreateContainerConfigError", "CreateContainerError"]);
    let lasting = || main().chain(init().filter(|container| !is_step(container)));
    let has_starting_container = main().any(|container| container.ends().next().is_some())
        && lasting().any(|container| !container.ready && container.ends().next().is_none());
    let runs = main().map(|container| container.restart_count.saturating_add(1));
    Start {
        running_since,
        has_ready_containers: status.is("ContainersReady"),
        has_starting_container,
        has_several_containers: lasting().count() > 1,
        early_runs: runs
            .max()
            .filter(|_| has_starting_container)
            .unwrap_or_default(),
        running_seen_at: health.listed_at,
        oldest_run: main().map(running).min().flatten(),
        crashes: ends.max().unwrap_or_default(),
        lacks_source: waits_for(&["CreateContainerConfigError"]),
        uncreatable_since: is_uncreatable.then_some(health.listed_at),
        is_unplaced: (status.condition("PodScheduled"))
            .is_some_and(|placed| placed.status == "False"),
        ready,
    }
}
