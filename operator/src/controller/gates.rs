//! Starts the checks of `http` and `prometheus` gates.

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, Gate, Span};

use crate::{
    Key, Operator,
    decide::{
        health::{self, Baseline},
        rollout::RolloutInputs,
        rollout_of,
    },
    gates::{GateError, GateResult, Subject},
    observe::pods,
    store::{HeadSnapshot, StepState},
};

/// The pods that gates ask, or ask about: those that have the revision.
pub(super) fn subjects(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    inputs: &RolloutInputs,
) -> Arc<[Subject]> {
    let mut pods = match (snapshot.active_rollout(), snapshot.head()) {
        (Some(active), _) => health::canaries(active, inputs),
        (None, Some(head)) => health::readers(head, inputs),
        (None, None) => Vec::new(),
    };
    // A `podsReady` gate knows better whose fault it is that a pod is not ready.
    let is_gated = rollout_of(&config.spec).health_gate().is_some();
    pods.retain(|one| match one.baseline() {
        Baseline::Healthy => one.pod.ready || !is_gated,
        Baseline::Unhealthy | Baseline::Unknown => one.is_steady(0),
    });
    let started = snapshot
        .head()
        .filter(|_| snapshot.active_rollout().is_none());
    let started = started
        .into_iter()
        .flat_map(|head| health::started(head, inputs));
    // Without a readiness probe, a pod is ready before its application listens.
    let patience = rollout_of(&config.spec).bake_time.map_or(0, Span::seconds) / 2;
    pods.extend(started.filter(|one| match one.pod.health.probes.recovery {
        0 => one.is_steady(patience.cast_signed()),
        _ => one.pod.ready,
    }));
    pods.iter()
        .map(|one| Subject {
            name: one.pod.name.clone(),
            address: one.pod.health.address,
        })
        .collect()
}

/// Starts the checks that are due, each in its own task, so that a gate that hangs blocks nothing.
/// Each result triggers a run.
pub(super) fn start(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    (due, pods): (&[String], &Arc<[Subject]>),
    step: &StepState,
) {
    let key = Key::of(config);
    for gate in &rollout_of(&config.spec).gates {
        if !due.contains(&gate.name)
            || gate.needs_pods() && pods.is_empty()
            || operator
                .store
                .start_gates(&key, step, std::slice::from_ref(&gate.name))
                .is_empty()
        {
            continue;
        }
        let (operator, pods) = (Arc::clone(operator), Arc::clone(pods));
        let (key, gate, step) = (key.clone(), gate.clone(), step.clone());
        tokio::spawn(async move {
            let store = &operator.store;
            let _turn = store.gate_checks.take(&key.namespace).await;
            // The checks of steps that have ended must not pile up.
            if store.step_state(&key).is_none_or(|now| now.of != step.of) {
                return;
            }
            match Box::pin(check(&operator, &key, &gate, &pods)).await {
                Some(result) => store.gate_checked(&key, &step, (&gate.name, result)),
                None => store.gate_abandoned(&key, &step, &gate.name),
            }
        });
    }
}

/// Returns `None` if the check failed on a pod that has left since the last list.
async fn check(
    operator: &Operator,
    key: &Key,
    gate: &Gate,
    pods: &[Subject],
) -> Option<GateResult> {
    let (client, store) = (&operator.client, &operator.store);
    let result = operator
        .gates
        .check_pods(client, &key.namespace, (gate, pods))
        .await;
    if let Err(GateError::Pod { name, .. }) = &result {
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
