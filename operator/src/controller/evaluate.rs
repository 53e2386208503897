//! Decides on a run's action, from pods, reports and gate results that are recent enough.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, Strategy};
use quorate_judge::{
    Key,
    decide::{
        Action, ApplyOutcome, Decision, DecisionInput, Desired, decide,
        facts::{Preliminary, RolloutInputs},
        releases, rollout_of,
    },
    observed::{Assessment, HeadSnapshot},
};
use quorate_resolve::Problems;
use tokio::time::Instant;

use super::{RunError, gates, polling, run::Run, sharing::Sharer};
use crate::{
    Operator, compat,
    observe::{ReadError, logs, pods, starting_pods},
    store::Store,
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
    mut preliminary: Option<Preliminary>,
    sharer: &Sharer<'_>,
) -> Result<(Decision, RolloutInputs), RunError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    if preliminary.is_none() {
        refresh_pods(operator, config, snapshot).await?;
        let recognized = compat::rollouts::with_inputs(client, config, snapshot, desired).await;
        let recognized = recognized.map_err(ReadError::Head)?;
        preliminary = recognized.map(|state| Preliminary::OutdatedRecords(Box::new(state)));
    }
    let (mut relisted, mut starting) = (false, BTreeSet::new());
    loop {
        let mut inputs = RolloutInputs {
            relisted,
            changes_only_secrets: desired.as_ref().is_ok_and(|new| new.changes_only_secrets),
            preliminary: preliminary.clone(),
            has_awaited_trial: (snapshot.head())
                .is_some_and(|head| polling::has_awaited_trial(store, config, head)),
            ..pods::rollout_inputs(store, config, snapshot)
        };
        inputs.starting_workloads.append(&mut starting);
        sharer.add_to(&mut inputs, snapshot, desired.as_ref().ok());
        let context = DecisionInput {
            spec: &config.spec,
            observed: &snapshot.observed,
            candidate: &snapshot.candidate,
            log: &snapshot.log,
            is_archiving: snapshot.is_archiving(),
            desired,
            inputs: &inputs,
        };
        let decision = decide(&context);
        tracing::debug!(config = %key, rule = ?decision.rule, action = decision.action.name(), "decided");
        if let Some(progress) = &decision.progress
            && let Some(mut step_state) = pods::last_step(store, config, snapshot)
        {
            step_state.baking_since = progress.baking_since;
            store.keep_step_state(&key, step_state.clone());
            if !progress.gates_due.is_empty() {
                let due = (progress.gates_due.as_slice(), &step_state);
                gates::start(operator, config, (snapshot, &inputs), due);
            }
        }
        if (decision.progress.as_ref()).is_some_and(|progress| progress.are_logs_due) {
            crate::logs::start(operator, config, snapshot, desired.as_ref().ok(), &inputs);
        } else {
            store.drop_idle_readings(&key, inputs.now);
        }
        if matches!(decision.action, Action::Relist) && !relisted && preliminary.is_none() {
            // This list comes first, since a pod leaves it by getting its files and reporting.
            if inputs.has_no_pod_for_steps() && may_hide_starting_pods(config) {
                starting = Box::pin(starting_pods::list_workloads(client, config))
                    .await
                    .map_err(ReadError::Head)?;
            }
            // Boxed because the future is large, and each run holds it.
            Box::pin(strong_reads(operator, config, snapshot)).await?;
            relisted = true;
            continue;
        }
        return Ok((decision, inputs));
    }
}

/// Whether the config is meant for pods, and knows them only by their reports.
const fn may_hide_starting_pods(config: &DistributedConfig) -> bool {
    config.spec.selector.is_none() && config.spec.access.is_some()
}

/// Lists the pods again if the decision depends on their health, or an unknown pod has reported.
async fn refresh_pods(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Result<(), ReadError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    let has_news = store.pods_age(&key).is_none() && !store.replicas(&key).is_empty();
    let is_judging = snapshot.is_active() || snapshot.head().is_some_and(releases::is_probing);
    // The pods of a protected workload were listed with it.
    if (is_judging || has_news) && config.spec.workload.is_none() {
        pods::refresh_pods(client, store, config, polling::while_active(store, config)).await?;
    }
    Ok(())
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
            .then(|| Assessment::Unreported(Instant::now().into_std()))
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
    config: &DistributedConfig,
    run: &Run,
    began: Instant,
) {
    let (store, key) = (&operator.store, Key::of(config));
    let has_published = matches!(run.outcome, ApplyOutcome::Published { .. });
    let turn = match expected_assessment(store, config, &run.snapshot) {
        Some(Assessment::Good) => {
            // A batch lists no pods, so this run must have, unless there can be none.
            let knows_pods = match store.pods_age(&key) {
                Some(age) => age <= began.elapsed(),
                None => !config.spec.selects_pods() && store.replicas(&key).is_empty(),
            };
            if let Some(revision) = run.snapshot.published().filter(|_| knows_pods)
                && store.assessments.join_batch(&key, revision)
            {
                return;
            }
            None
        }
        // This one expires in seconds. So it only helps a series of changes, and is not worth a
        // wait.
        Some(Assessment::Unreported(_)) if has_published => {
            match store.assessments.free_turn(&key) {
                None => return,
                turn => turn,
            }
        }
        Some(Assessment::Unreported(_)) | None => return,
    };
    let operator = Arc::clone(operator);
    tokio::spawn(async move {
        let turn = match turn {
            None => operator.store.assessments.turn(&key).await,
            taken => taken,
        };
        // Boxed, so that a waiting task holds little more than its key.
        if turn.is_some()
            && let Err(error) = Box::pin(assess(&operator, &key)).await
        {
            tracing::debug!(config = %key, %error, "the published revision could not be assessed; the next change tries again");
        }
    });
}

/// Assesses the revision that is published now, if it still needs that.
async fn assess(operator: &Operator, key: &Key) -> Result<(), ReadError> {
    let store = &operator.store;
    // The API server refreshes its watch cache for lists at most every 100 ms. Among thousands of
    // assessments, the list of a change would wait for that, and for a busy server as well.
    store.queue.after_first_runs().await;
    if let (Some(config), Some(mut snapshot)) = (store.config(key), store.head(key).1)
        && config.metadata.uid.as_ref() == Some(&snapshot.config_uid)
        && expected_assessment(store, &config, &snapshot).is_some()
    {
        strong_reads(operator, &config, &mut snapshot).await?;
    }
    Ok(())
}

/// What lists by quorum would show if the watches are right; `None` if they are of no use now.
pub(super) fn expected_assessment(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<Assessment> {
    let rolls_back = rollout_of(&config.spec).strategy == Strategy::Immediate;
    if !rolls_back
        || config.spec.workload.is_some()
        || snapshot.published().is_none()
        || snapshot.active_rollout().is_some()
    {
        return None;
    }
    let (inputs, key) = (
        pods::rollout_inputs(store, config, snapshot),
        Key::of(config),
    );
    // A list in progress triggers a run if it has news, and outdated pods have scheduled one.
    if inputs.published_is_assessed || store.is_listing(&key) || store.pods_are_outdated(&key) {
        None
    } else if pods::is_good(config, snapshot, &inputs) {
        Some(Assessment::Good)
    } else {
        inputs
            .replicas
            .is_empty()
            .then(|| Assessment::Unreported(Instant::now().into_std()))
    }
}
