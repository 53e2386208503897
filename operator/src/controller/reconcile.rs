//! One run for one config: read its inputs, resolve the layers, decide, apply, and report.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt;
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{
        ApplyOutcome, BlockReason, NoOpReason, RestoreReason, delivery::pin::named, rollout_of,
    },
    observed::{AccessStatus, ObservedCandidate},
    status,
};

use super::{
    RunError, account, counters,
    deliver::{deliver, yielding},
    evaluate::{PODS_AGE, assess_at_rest},
    failure::Attempt,
    polling,
    publish::publish,
    report::{Report, refresh_volumes, write_status},
    run::Run,
    victims,
};
use crate::{
    Operator, access, agreement, apply,
    observe::{ReadError, pods, starting_pods},
    protection,
    store::{STATUS_INTERVAL, has_same_spec, shows_failure},
    workloads::pins,
};

/// How often every config is reconciled without any event.
pub(super) const RESYNC: Duration = Duration::from_secs(300);

/// The oldest list of pods that is used at rest, where only the status shows it.
const IDLE_PODS_AGE: Duration = Duration::from_secs(30);

/// How long a burst puts off the rest of a publication. That is then routine work, which lets
/// changes go first.
const DEFERRAL: Duration = Duration::from_secs(1);

/// How often a log entry that could not be written is tried again.
const ARCHIVE_RETRY: Duration = Duration::from_secs(10);

/// Reconciles a config once. Returns when the next run is due.
///
/// # Errors
/// [`RunError`]. The caller retries after a back-off.
pub async fn run(operator: &Arc<Operator>, key: &Key) -> Result<Option<Duration>, RunError> {
    if operator.store.withheld(key).is_some() {
        operator.store.take_trigger(key);
        return Box::pin(super::withheld::run(operator, key)).await;
    }
    let Some(config) = operator
        .store
        .config(key)
        .filter(|c| c.metadata.deletion_timestamp.is_none())
    else {
        operator.agreements.close(key);
        operator.store.list_pace.stretched(key, None);
        return Ok(None);
    };
    let (attempt, mut access) = (Attempt::begin(operator, &config), None);
    let steps = Box::pin(take_steps(operator, &config, &attempt, &mut access));
    let result = tokio::select! {
        biased;
        result = AssertUnwindSafe(steps).catch_unwind() => result.unwrap_or(Err(RunError::Bug)),
        never = attempt.watchdog() => match never {},
    };
    let (run, mut next) = match result {
        Ok(Some((run, next))) if run.is_deferred => return Ok(Some(next)),
        Ok(Some(reported)) => reported,
        Ok(None) => return Ok(Some(Duration::ZERO)),
        Err(error) => {
            if !matches!(error, RunError::Apply(apply::ApplyError::Conflict)) {
                operator.store.give_up_on_peer(key);
            }
            attempt.failed(&error, access.as_ref()).await;
            return Err(error);
        }
    };
    let store = &operator.store;
    if let Some(newest) = store
        .config(key)
        .filter(|newest| has_same_spec(newest, &config))
    {
        // The watchdog's write may have overtaken the run's.
        if shows_failure(&newest) && store.failures(key).is_none() {
            next = next.min(STATUS_INTERVAL);
        }
        // Pruning comes after the events, which are derived from the log.
        match Box::pin(pins::confirm_retained(operator, &config, &run.snapshot)).await {
            Ok(retained) => apply::prune(operator, &config, &run.snapshot, &retained).await,
            Err(error) => {
                tracing::warn!(config = %key, %error, "old history entries stay for now");
            }
        }
    }
    if config.spec.workload.is_some() {
        let is_urgent = matches!(
            run.outcome,
            ApplyOutcome::Blocked(BlockReason::AwaitingArchive(_))
        );
        Box::pin(protection::make_room(
            operator,
            &config,
            &run.snapshot,
            is_urgent,
        ))
        .await;
    }
    assess_at_rest(operator, &config, &run, attempt.began);
    Ok(Some(next))
}

/// Publishes, updates `access`, and reports. Returns the result and the time until the next run, or
/// `None` if the next step is due at once.
async fn take_steps(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    attempt: &Attempt<'_>,
    access: &mut Option<AccessStatus>,
) -> Result<Option<(Run, Duration)>, RunError> {
    let key = Key::of(&**config);
    let mut triggered_at = operator.store.take_trigger(&key);
    let result = Box::pin(publish(operator, config, attempt, &mut triggered_at)).await;
    let is_over = matches!(result, Ok(Some(_)));
    if let Some(triggered_at) = triggered_at.filter(|_| !is_over) {
        operator.store.restore_trigger(&key, triggered_at);
    }
    let Some(result) = result.transpose() else {
        return Ok(None);
    };
    // Access comes after the head, since pods wait for that. It is also updated after a failure,
    // since invalid layers must not delay a revocation.
    attempt.step("applying spec.access");
    let next_access_check;
    (*access, next_access_check) = access::reconcile(operator, config).await;
    let mut run = result?;
    if run.is_deferred {
        if operator.refresh_volumes {
            operator.store.expire_pods(&key);
        }
        return Ok(Some((run, DEFERRAL)));
    }
    attempt.step("writing outputs and restarting workloads");
    let next_delivery = deliver(operator, config, &run).await;
    protection::watch_pods(operator, config, run.snapshot.head());
    if config.spec.workload.is_none() && !operator.store.delivery(config).restarts.is_empty() {
        let templates = operator.store.templates(&key, named(&config.spec));
        let limits = status::restart_limits(config, templates);
        run.findings.warnings.extend(limits);
    }
    run.findings.later_wave = super::sync_order::later_wave(&operator.store, config, &run);
    attempt.step("counting pods, and writing events and status");
    // Before the status, so that no moment falls between the two.
    let next_overdue_pod = starting_pods::next_change(&operator.store, config);
    let next = match super::sync_order::time_for_successor(&operator.store, config, &run) {
        Some(wait) => Some(wait),
        None => finish(operator, config, &mut run, access.as_ref()).await?,
    };
    attempt.step("checking the pods of the last rollback");
    let mend = victims::mend(operator, config, &run.snapshot);
    let next_mending = yielding(operator, &key, Box::pin(mend)).await;
    let next = next
        .into_iter()
        .chain(next_mending)
        .chain(next_overdue_pod)
        .chain(next_access_check)
        .chain(next_delivery)
        .chain(polling::interval(&operator.store, config, &run.snapshot))
        .fold(next_run(config, &run), Duration::min);
    Ok(Some((run, next)))
}

/// Reports the result of a run without further steps. Returns when the rest of the report is due.
async fn finish(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    run: &mut Run,
    access: Option<&AccessStatus>,
) -> Result<Option<Duration>, RunError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(&**config));
    // The workload is read again around each of its writes.
    let workload = store.protections.get(&key).workload;
    if workload.is_some_and(|workload| run.findings.has_missed_a_release(&workload)) {
        return Ok(Some(Duration::ZERO));
    }
    let is_active = run.snapshot.active_rollout().is_some();
    // Pods that appear meanwhile are counted from the next run on.
    let age = match run.outcome {
        _ if is_active => PODS_AGE.max(polling::while_active(store, config)),
        // These pods are about to be annotated.
        ApplyOutcome::Published { .. } if operator.refresh_volumes => Duration::ZERO,
        _ => IDLE_PODS_AGE,
    };
    // The status of a protected workload shows the pods that its decision has seen.
    if config.spec.workload.is_none() {
        if !matches!(run.outcome, ApplyOutcome::Published { .. }) {
            polling::poll(operator, config, &run.snapshot).await;
        }
        pods::refresh_pods(client, store, config, age)
            .await
            .map_err(ReadError::Head)?;
    }
    if config.spec.agreement.is_some() {
        agreement::catch_up(operator, config).await;
    }
    let next_volume_refresh = refresh_volumes(operator, config, &run.snapshot)
        .await
        .map_err(RunError::Report)?;
    let inputs = pods::rollout_inputs(store, config, &run.snapshot);
    if let Some(head) = run.snapshot.head() {
        let warnings = &mut run.findings.warnings;
        warnings.extend(status::start_warnings(config, head));
        warnings.extend(status::node_warning(&inputs));
        warnings.extend(counters::warning(operator, config, head, &inputs));
    }
    let run = &*run;
    let conditions = status::RunState {
        config,
        outcome: &run.outcome,
        snapshot: &run.snapshot,
        progress: run.progress.as_ref(),
        problems: run.problems.as_ref(),
        findings: &run.findings,
        written: run.written.as_deref(),
        inputs: &inputs,
        pods_without_files: store.pods_without_files(&key),
        delivery: &store.delivery(config),
    }
    .conditions();
    let mut next_verdict = None;
    let told = Box::pin(account::tell(operator, config, run, &conditions, &inputs)).await;
    if let Some(workload) = inputs.workload.as_ref() {
        let verdict = match run.snapshot.head() {
            Some(head) => status::workload_verdict((config, &told), &run.findings, head, &inputs),
            None => workload.shown.clone(),
        };
        let wanted = protection::Wanted {
            verdict,
            answer: told.answer,
        };
        let show = protection::show_verdict(operator, config, &run.snapshot.view, wanted);
        next_verdict = yielding(operator, &key, Box::pin(show)).await;
    }
    drop(inputs);
    let report = Report {
        run: Some(run),
        access,
        told: &told,
    };
    let wait = write_status(operator, config, report)
        .await
        .map_err(RunError::Report)?;
    // A write that has to wait may be the one that fails each time.
    if wait.is_none() {
        store.run_completed(&key);
    }
    Ok(wait
        .into_iter()
        .chain(next_volume_refresh)
        .chain(next_verdict)
        .chain(told.recheck_after)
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
        // A bake time begins or goes on, or newer content has waited for a failed one.
        ApplyOutcome::Published { .. }
            if rollout_of(&config.spec).bake_time.is_some() || run.snapshot.is_active() =>
        {
            Some(Duration::ZERO)
        }
        // The candidate is deleted next. If all pods were canary pods, no report triggers that run.
        ApplyOutcome::Published { .. }
            if matches!(run.snapshot.candidate, ObservedCandidate::Owned { .. }) =>
        {
            Some(Duration::ZERO)
        }
        ApplyOutcome::NoOp(NoOpReason::Current) => {
            run.snapshot.baking_since().map(|_| Duration::ZERO)
        }
        ApplyOutcome::Blocked(BlockReason::AwaitingPredecessor) => Some(Duration::from_secs(1)),
        _ => None,
    };
    let progress = run.progress.as_ref();
    let next_evaluation = progress
        .and_then(|progress| progress.recheck_after)
        .map(Duration::from_secs);
    let next_agreement = config.spec.agreement.as_ref().map(|_| agreement::RESYNC);
    let next_archiving = run.snapshot.unarchived().map(|_| match run.outcome {
        // A first failure is most often the only one.
        ApplyOutcome::Published { .. } => Duration::from_secs(1),
        ApplyOutcome::Blocked(BlockReason::AwaitingArchive(_)) if run.snapshot.is_archiving() => {
            Duration::from_secs(1)
        }
        _ => ARCHIVE_RETRY,
    });
    [
        next_step,
        next_archiving,
        run.findings.recheck_after,
        next_evaluation,
        next_agreement,
    ]
    .into_iter()
    .flatten()
    .fold(RESYNC, Duration::min)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use jiff::Timestamp;
    use quorate_crds::{
        Cause,
        head::{Bundle, Head},
    };
    use quorate_judge::observed::{HeadSnapshot, Log, ObservedHead, Version};

    use super::*;

    #[test]
    fn a_published_candidate_is_deleted_at_once() {
        let config = serde_json::json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "a"}, "spec": {"layers": [], "files": []}
        });
        let config = serde_json::from_value(config).unwrap();
        let owned = ObservedCandidate::Owned {
            version: Version {
                uid: "c".into(),
                resource_version: "1".into(),
            },
            head: Box::new(Head::next(
                None,
                2,
                Bundle::default(),
                Timestamp::UNIX_EPOCH,
            )),
            eligible_voters: BTreeSet::new(),
        };
        for (candidate, next) in [(owned, Duration::ZERO), (ObservedCandidate::Absent, RESYNC)] {
            let run = Run {
                snapshot: HeadSnapshot {
                    config_uid: "u".into(),
                    observed: ObservedHead::Absent,
                    view: Cause::default(),
                    candidate,
                    log: Log::new(),
                    archive_failure: None,
                    highest: 2,
                    assessment: None,
                },
                outcome: ApplyOutcome::Published {
                    restored: None,
                    repaired: None,
                },
                progress: None,
                problems: None,
                findings: status::Findings::default(),
                written: None,
                is_deferred: false,
            };
            assert_eq!(next_run(&config, &run), next);
        }
    }
}
