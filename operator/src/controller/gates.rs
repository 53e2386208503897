//! Starts the checks of the gates other than `podsReady`.

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, Gate, Rollout, Span};

use super::both_sides::BothSides;
use crate::{
    Key, Operator,
    decide::{
        delivery::rotation,
        facts::{RolloutInputs, Times, rollout_of},
        pods::{Baseline, canaries, readers, started},
        verdict::implied_gates::{COMMAND, with_implied},
    },
    gates::{Check, GateError, GateResult, Pods, Subject},
    observe::pods,
    store::{HeadSnapshot, Pod, StepState},
};

/// The pods that gates ask, or ask about.
fn subjects(config: &DistributedConfig, snapshot: &HeadSnapshot, inputs: &RolloutInputs) -> Pods {
    let mut pods = match (snapshot.active_rollout(), snapshot.head()) {
        (Some(active), _) => canaries(active, inputs),
        (None, Some(head)) => readers(head, inputs),
        (None, None) => Vec::new(),
    };
    // A `podsReady` gate knows better whose fault it is that a pod is not ready.
    let is_gated = rollout_of(&config.spec).health_gate().is_some();
    pods.retain(|one| match one.baseline() {
        Baseline::Healthy => one.pod.ready || !is_gated,
        Baseline::Unhealthy | Baseline::Unknown => one.is_steady(0),
    });
    let baking = snapshot
        .head()
        .filter(|_| snapshot.active_rollout().is_none());
    let started = baking.into_iter().flat_map(|head| started(head, inputs));
    // Without a readiness probe, a pod is ready before its application listens.
    let patience = rollout_of(&config.spec).bake_time.map_or(0, Span::seconds) / 2;
    pods.extend(started.filter(|one| match one.pod.health.probes.recovery {
        0 => one.is_steady(patience.cast_signed()),
        _ => one.pod.ready,
    }));
    let has_started = pods.iter().any(|one| one.pod.health.origin.is_some());
    Pods {
        changed: pods.iter().map(|one| subject(one.pod)).collect(),
        baseline: baseline(snapshot, inputs),
        warm_up: if has_started {
            warm_up(&rollout_of(&config.spec))
        } else {
            Duration::ZERO
        },
        outlives_baseline: inputs.workload.is_some(),
    }
}

/// How long the errors of a pod that has just started do not count.
pub(super) fn warm_up(rollout: &Rollout) -> Duration {
    let longest = Duration::from_secs(Times::WARM_UP);
    rollout
        .bake_time
        .map_or(longest, |time| longest.min(Duration::from(time) / 3))
}

/// The ready pods that are known to lack the revision.
fn baseline(snapshot: &HeadSnapshot, inputs: &RolloutInputs) -> Vec<Subject> {
    let (active, Some(head)) = (snapshot.active_rollout(), snapshot.head()) else {
        return Vec::new();
    };
    let revision = active.map_or(head.revision, |active| active.proposal.revision);
    let following = inputs.following();
    let following = following.filter(|(_, report)| !report.has_files_of(revision));
    let pinned = inputs.staying_pinned();
    let pinned = rotation::witnesses(
        head,
        pinned.filter(|pod| active.is_some() || !pod.has(head)),
    );
    let all = following
        .map(|(pod, _)| pod)
        .chain(pinned.map(|of| &of.pod));
    all.filter(|pod| pod.ready).map(subject).collect()
}

pub(super) fn subject(pod: &Pod) -> Subject {
    Subject {
        name: pod.name.clone(),
        address: pod.health.address,
        endpoints: pod.health.endpoints.as_deref().cloned().unwrap_or_default(),
    }
}

/// The gate that a pod's command implies says nothing about pods without one.
pub(super) fn concerned(gate: &Gate, mut pods: Pods) -> Pods {
    if gate.name == COMMAND {
        pods.changed.retain(|pod| pod.endpoints.command.is_some());
    }
    pods
}

/// Starts the checks that are due, each in its own task, so that a gate that hangs blocks nothing.
/// Each result triggers a run.
pub(super) fn start(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    (snapshot, inputs): (&HeadSnapshot, &RolloutInputs),
    (due, step): (&[String], &StepState),
) {
    let (key, pods) = (Key::of(config), subjects(config, snapshot, inputs));
    let rollout = rollout_of(&config.spec);
    for gate in with_implied(&rollout.gates, inputs).iter() {
        let sides =
            (snapshot.head()).and_then(|head| BothSides::of(gate, (&rollout, head), inputs));
        let has_subjects = match &sides {
            Some(sides) => sides.is_due(gate, &pods),
            None => !gate.needs_pods() || !pods.changed.is_empty(),
        };
        if !due.contains(&gate.name)
            || !has_subjects
            || operator
                .store
                .start_gates(&key, step, std::slice::from_ref(&gate.name))
                .is_empty()
        {
            continue;
        }
        let (operator, pods) = (Arc::clone(operator), concerned(gate, pods.clone()));
        let (key, gate, step) = (key.clone(), gate.clone(), step.clone());
        tokio::spawn(async move {
            let store = &operator.store;
            let _turn = store.gate_checks.take(&key.namespace).await;
            // The checks of steps that have ended must not pile up.
            if store.step_state(&key).is_none_or(|now| now.of != step.of) {
                return;
            }
            let asked = Check {
                gate: &gate,
                pods: &pods,
                readings: &step.readings,
            };
            if let Some(sides) = sides {
                return match Box::pin(sides.ask(&operator, &key, asked)).await {
                    Some(answers) => store.amend_gate((&key, &step), &gate.name, |state| {
                        answers.add_to(state, jiff::Timestamp::now());
                    }),
                    None => store.gate_abandoned(&key, &step, &gate.name),
                };
            }
            match Box::pin(check(&operator, &key, asked)).await {
                Some(result) => store.gate_checked(&key, &step, (&gate.name, result)),
                None => store.gate_abandoned(&key, &step, &gate.name),
            }
        });
    }
}

/// Returns `None` if the check failed on a pod that has left since the last list.
pub(super) async fn check(operator: &Operator, key: &Key, check: Check<'_>) -> Option<GateResult> {
    let (client, store, pods) = (&operator.client, &operator.store, &check.pods.changed);
    if check.gate.name == COMMAND && pods.is_empty() {
        let reason = "no pod that has the change names a command";
        return Some(Err(GateError::Inconclusive(reason.into())));
    }
    let result = operator.gates.check(client, &key.namespace, check).await;
    if let Err(GateError::Pod { name, .. } | GateError::Silent { name, .. }) = &result {
        let asked = pods.iter().find(|pod| pod.name == *name)?;
        let config = store.config(key)?;
        pods::refresh_pods(client, store, &config, Duration::ZERO)
            .await
            .ok()?;
        let mut staying = store.pods(key).into_iter().filter(|pod| !pod.terminating);
        staying.find(|pod| pod.name == *name && pod.health.address == asked.address)?;
    }
    Some(result)
}
