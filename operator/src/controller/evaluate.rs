//! Decides on a run's action, from pods, reports and gate results that are recent enough.

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, Strategy};
use quorate_resolve::Problems;
use tokio::time::Instant;

use super::RunError;
use crate::{
    Key, Operator,
    decide::{
        Action, Decision, DecisionInput, Desired, decide, rollout::RolloutInputs, rollout_of,
    },
    observe::{ReadError, logs, pods},
    store::{Assessment, HeadSnapshot, StepState},
};

/// The oldest list of pods that is used during a rollout.
pub(super) const PODS_AGE: Duration = Duration::from_secs(5);

/// Decides on an action, after lists by quorum if the decision requires them. Also starts the gate
/// checks that are due.
pub(super) async fn decide_run(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    snapshot: &mut HeadSnapshot,
    desired: &Result<Desired, Problems>,
) -> Result<(Decision, RolloutInputs), RunError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    let is_active = snapshot.active_rollout().is_some() || snapshot.baking_since().is_some();
    // An unknown pod that reported may count.
    if is_active || store.pods_age(&key).is_none() && !store.replicas(&key).is_empty() {
        pods::refresh_pods(client, store, config, PODS_AGE)
            .await
            .map_err(ReadError::Head)?;
    }
    let mut relisted = false;
    loop {
        let inputs = RolloutInputs {
            relisted,
            ..pods::rollout_inputs(store, config, snapshot)
        };
        let context = DecisionInput {
            spec: &config.spec,
            observed: &snapshot.observed,
            candidate: &snapshot.candidate,
            log: &snapshot.log,
            desired,
            inputs: &inputs,
        };
        let decision = decide(&context);
        if let Some(progress) = &decision.progress
            && let Some(mut step_state) = pods::current_step(store, config, snapshot)
        {
            step_state.baking_since = progress.baking_since;
            store.keep_step_state(&key, step_state.clone());
            check_gates(operator, config, &progress.gates_due, &step_state);
        }
        if matches!(decision.action, Action::Relist) && !relisted {
            // Boxed because the future is large, and each run holds it.
            Box::pin(strong_reads(operator, config, snapshot)).await?;
            relisted = true;
            continue;
        }
        return Ok((decision, inputs));
    }
}

/// Reads pods, ConfigReplicas and the log by quorum, and caches the assessment of the published
/// revision.
async fn strong_reads(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &mut HeadSnapshot,
) -> Result<(), ReadError> {
    let (client, store) = (&operator.client, &operator.store);
    // During a rollout the log is not needed: a rollback keeps the published revision.
    if snapshot.active_rollout().is_some() {
        return Ok(pods::list(client, store, config).await?);
    }
    let ((), listed) = futures::try_join!(
        pods::list(client, store, config),
        logs::confirm(client, config, snapshot)
    )?;
    let is_listed = listed.is_some();
    if let Some((log, highest)) = listed {
        snapshot.log = log;
        snapshot.highest = snapshot.highest.max(highest);
    }
    let inputs = pods::rollout_inputs(store, config, snapshot);
    let assessment = if pods::is_good(config, snapshot, &inputs) {
        Some(Assessment::Good)
    } else {
        store
            .replicas(&Key::of(config))
            .is_empty()
            .then(|| Assessment::Unreported(Instant::now()))
    };
    snapshot.assessment = snapshot.published().zip(assessment);
    store.keep_assessment(&Key::of(config), snapshot, is_listed);
    Ok(())
}

/// Assesses the published revision in the background, as soon as the watches suggest that it is
/// good. The next change then need not wait for lists by quorum. After an error, the next change
/// lists by itself.
pub(super) fn assess_at_rest(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    snapshot: &HeadSnapshot,
) {
    let inputs = pods::rollout_inputs(&operator.store, config, snapshot);
    let may_be_good = inputs.replicas.is_empty() || pods::is_good(config, snapshot, &inputs);
    let rolls_back = rollout_of(&config.spec).strategy == Strategy::Immediate;
    let is_assessed = snapshot.published().is_none() || inputs.published_is_assessed;
    if !rolls_back || is_assessed || !may_be_good || snapshot.active_rollout().is_some() {
        return;
    }
    // A list in progress triggers a run if it has news, and outdated pods have scheduled one.
    let (store, key) = (&operator.store, Key::of(&**config));
    if store.is_listing(&key) || store.pods_are_outdated(&key) {
        return;
    }
    // This only saves time later, so it is left out while the namespace is busy.
    let Some(turn) = store.assessments.try_take(&key.namespace, 1) else {
        return;
    };
    let (operator, config, mut snapshot) =
        (Arc::clone(operator), Arc::clone(config), snapshot.clone());
    tokio::spawn(async move {
        let _turn = turn;
        if let Err(error) = Box::pin(strong_reads(&operator, &config, &mut snapshot)).await {
            tracing::debug!(config = %Key::of(&*config), %error, "the published revision could not be assessed; the next change tries again");
        }
    });
}

/// Starts the gate checks, each in its own task, so that a gate that hangs blocks nothing. Each
/// result triggers a run.
fn check_gates(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    due: &[String],
    step_state: &StepState,
) {
    let key = Key::of(config);
    let due = operator.store.start_gates(&key, step_state, due);
    for gate in rollout_of(&config.spec)
        .gates
        .iter()
        .filter(|gate| due.contains(&gate.name))
    {
        let (operator, key, gate, step_state) = (
            Arc::clone(operator),
            key.clone(),
            gate.clone(),
            step_state.clone(),
        );
        tokio::spawn(async move {
            let _turn = operator.store.gate_checks.take(&key.namespace).await;
            // The checks of steps that have ended must not pile up.
            if operator
                .store
                .step_state(&key)
                .is_none_or(|now| now.of != step_state.of)
            {
                return;
            }
            let result = operator
                .gates
                .check(&operator.client, &key.namespace, &gate)
                .await;
            operator
                .store
                .gate_checked(&key, &step_state, (&gate.name, result));
        });
    }
}
