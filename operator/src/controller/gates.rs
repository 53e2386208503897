//! Starts the checks of the gates other than `podsReady`.

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, Gate, Rollout};
use quorate_judge::{
    Key,
    decide::{
        facts::{RolloutInputs, Times, rollout_of},
        verdict::implied_gates::{COMMAND, with_implied},
    },
    observed::{GateError, GateResult, HeadSnapshot, Pod},
};

use super::both_sides::BothSides;
use crate::{
    Operator,
    gates::{Check, Pods, Subject},
    observe::pods,
    store::StepState,
};

/// How long the errors of a pod that has just started do not count.
pub(super) fn warm_up(rollout: &Rollout) -> Duration {
    let longest = Duration::from_secs(Times::WARM_UP);
    rollout
        .bake_time
        .map_or(longest, |time| longest.min(Duration::from(time) / 3))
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
    let (key, rollout) = (Key::of(config), rollout_of(&config.spec));
    let Some(head) = snapshot.head() else {
        return;
    };
    let gates = with_implied(&rollout.gates, inputs);
    for gate in gates.iter().filter(|gate| due.contains(&gate.name)) {
        let sides = BothSides::of(gate, (&rollout, head), inputs);
        let name = std::slice::from_ref(&gate.name);
        if !sides.is_due(gate) || operator.store.start_gates(&key, step, name).is_empty() {
            continue;
        }
        let (operator, key, gate, step) = (
            Arc::clone(operator),
            key.clone(),
            gate.clone(),
            step.clone(),
        );
        tokio::spawn(async move {
            let store = &operator.store;
            let _turn = store.gate_checks.take(&key.namespace).await;
            // The checks of steps that have ended must not pile up.
            if store.step_state(&key).is_none_or(|now| now.of != step.of) {
                return;
            }
            match Box::pin(sides.ask(&operator, &key, &gate, &step.readings)).await {
                Some(answers) => store.amend_gate((&key, &step), &gate.name, |state| {
                    answers.add_to(state, jiff::Timestamp::now());
                }),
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
