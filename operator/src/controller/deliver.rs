//! Brings the published revision to outputs and workloads, without delaying the next one.

use std::time::Duration;

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{ApplyOutcome, BlockReason},
};
use tokio::time::{sleep, timeout};

use super::run::Run;
use crate::{
    Operator,
    observe::pods,
    outputs, protection,
    store::OUTPUT_INTERVAL,
    workloads::{restart::Restarter, stuck},
};

/// The longest time for the outputs of a run, and for its restarts. The status waits for both.
const STEP_LIMIT: Duration = Duration::from_secs(3);

/// How often a step that waits for the API server looks for a newer change.
const YIELD_INTERVAL: Duration = Duration::from_millis(20);

/// Writes the outputs, and then restarts workloads. Returns when to continue.
pub(super) async fn deliver(
    operator: &Operator,
    config: &DistributedConfig,
    run: &Run,
) -> Option<Duration> {
    let (key, revision) = (Key::of(config), run.snapshot.published()?);
    if config.spec.workload.is_some() {
        let restarter = protection::Restarter {
            operator,
            config,
            snapshot: &run.snapshot,
            sources: run.findings.sources.as_ref(),
        };
        return yielding(operator, &key, Box::pin(restarter.reconcile())).await;
    }
    let outputs = outputs::reconcile(operator, config, revision);
    let outputs = yielding(operator, &key, Box::pin(outputs)).await;
    let restarter = Restarter {
        operator,
        config,
        snapshot: &run.snapshot,
        is_rejected: matches!(
            run.outcome,
            ApplyOutcome::Blocked(BlockReason::NoGoodRevision(_))
        ),
    };
    let restarts = yielding(operator, &key, Box::pin(restarter.reconcile())).await;
    if operator.store.delivery(config).is_restarting() {
        let inputs = pods::rollout_inputs(&operator.store, config, &run.snapshot);
        let replace = async {
            if let Err(error) = Box::pin(stuck::replace_pinned(
                operator,
                config,
                (&run.snapshot, &inputs),
            ))
            .await
            {
                tracing::warn!(config = %key, %error, "a StatefulSet stays on a stuck pod");
            }
            None
        };
        yielding(operator, &key, Box::pin(replace)).await;
    }
    outputs.into_iter().chain(restarts).min()
}

/// Gives a step up if it takes long, or a change waits for the end of the run. Others' admission
/// webhooks may hang on these objects. A later run continues the step.
pub(super) async fn yielding(
    operator: &Operator,
    key: &Key,
    step: impl Future<Output = Option<Duration>>,
) -> Option<Duration> {
    let changed = async {
        sleep(YIELD_INTERVAL).await;
        while !operator.store.is_triggered(key) {
            sleep(YIELD_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        next = step => next,
        _ = timeout(STEP_LIMIT, changed) => Some(OUTPUT_INTERVAL),
    }
}
