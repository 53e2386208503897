//! One run for one config: read its inputs, resolve the layers, decide, apply, and report.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_crds::DistributedConfig;

use super::{
    RunError,
    evaluate::{PODS_AGE, assess_at_rest},
    publish::{Run, publish},
    report::{Report, refresh_volumes, write_status},
};
use crate::{
    Key, Operator, access, agreement, apply,
    decide::{ApplyOutcome, BlockReason, RestoreReason},
    observe::{ReadError, pods},
    status,
    store::{AccessStatus, has_same_spec},
};

/// How often every config is reconciled without any event.
const RESYNC: Duration = Duration::from_secs(300);

/// The oldest list of pods that is used at rest, where only the status shows it.
const IDLE_PODS_AGE: Duration = Duration::from_secs(30);

/// Reconciles a config once. Returns when the next run is due.
///
/// # Errors
/// [`RunError`]. The caller retries after a back-off.
pub async fn run(operator: &Arc<Operator>, key: &Key) -> Result<Option<Duration>, RunError> {
    let mut triggered_at = operator.store.take_trigger(key);
    let Some(config) = operator
        .store
        .config(key)
        .filter(|c| c.metadata.deletion_timestamp.is_none())
    else {
        // A run that began before the deletion may have recorded them again.
        operator.store.set_references(key, BTreeSet::new());
        operator.agreements.close(key);
        return Ok(None);
    };
    let result = Box::pin(publish(operator, &config, &mut triggered_at)).await;
    let is_over = result
        .as_ref()
        .is_ok_and(|run| !matches!(run.outcome, ApplyOutcome::Continue));
    if let Some(triggered_at) = triggered_at.filter(|_| !is_over) {
        operator.store.restore_trigger(key, triggered_at);
    }
    // The next step is due at once.
    if result.is_ok() && !is_over {
        return Ok(Some(Duration::ZERO));
    }
    // Access comes after the head, since pods wait for that. It is also updated after a failure,
    // since invalid layers must not delay a revocation.
    let (access, next_access_check) = access::reconcile(operator, &config).await;
    let access = access.as_ref();
    match result {
        Ok(run) => Ok([
            finish(operator, &config, run, access).await?,
            next_access_check,
        ]
        .into_iter()
        .flatten()
        .min()),
        Err(error) => {
            let conditions = error.conditions(&config);
            let report = conditions.as_ref().map(|conditions| Report {
                run: None,
                access,
                conditions,
            });
            if let Some(report) = report
                && let Err(status_error) = write_status(operator, &config, report).await
            {
                tracing::warn!(config = %key, error = %status_error, "a failed run could not be reported in the status");
            }
            Err(error)
        }
    }
}

/// Reports the result of a run without further steps. Returns when the next run is due.
async fn finish(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    run: Run,
    access: Option<&AccessStatus>,
) -> Result<Option<Duration>, RunError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(&**config));
    let is_active = run.snapshot.active_rollout().is_some();
    // Pods that appear meanwhile are counted from the next run on.
    let age = match run.outcome {
        _ if is_active => PODS_AGE,
        // These pods are about to be annotated.
        ApplyOutcome::Published { .. } if operator.refresh_volumes => Duration::ZERO,
        _ => IDLE_PODS_AGE,
    };
    pods::refresh_pods(client, store, config, age)
        .await
        .map_err(ReadError::Head)?;
    if config.spec.agreement.is_some() {
        agreement::catch_up(operator, config).await;
    }
    let next_volume_refresh = refresh_volumes(operator, config, &run.snapshot)
        .await
        .map_err(RunError::Report)?;
    let conditions = status::conditions(
        &run.outcome,
        &run.snapshot,
        run.progress.as_ref(),
        run.problems.as_ref(),
    );
    let report = Report {
        run: Some(&run),
        access,
        conditions: &conditions,
    };
    let wait = write_status(operator, config, report)
        .await
        .map_err(RunError::Report)?;
    // Pruning comes after the events, which are derived from the log.
    if store
        .config(&key)
        .is_some_and(|newest| has_same_spec(&newest, config))
    {
        apply::prune(client, store, config, &run.snapshot).await;
    }
    assess_at_rest(operator, config, &run.snapshot);
    Ok([wait, next_volume_refresh, Some(next_run(config, &run))]
        .into_iter()
        .flatten()
        .min())
}

/// The time until the next run, as far as it depends on the result of this one.
fn next_run(config: &DistributedConfig, run: &Run) -> Duration {
    let next_step = match run.outcome {
        // The content of the layers comes next, unless it is what was restored.
        ApplyOutcome::Published {
            restored: Some(RestoreReason::HeadLost),
            ..
        } => Some(Duration::ZERO),
        ApplyOutcome::Blocked(BlockReason::AwaitingPredecessor) => Some(Duration::from_secs(1)),
        _ => None,
    };
    let progress = run.progress.as_ref();
    let next_evaluation = progress
        .and_then(|progress| progress.recheck_after)
        .map(Duration::from_secs);
    let next_listing = run.snapshot.active_rollout().map(|_| PODS_AGE);
    let next_agreement = config.spec.agreement.as_ref().map(|_| agreement::RESYNC);
    [next_step, next_evaluation, next_listing, next_agreement]
        .into_iter()
        .flatten()
        .fold(RESYNC, Duration::min)
}
