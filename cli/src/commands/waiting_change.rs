//! Lets a change go on that no pod has tried, because another reader or a release holds it.

use std::time::Duration;

use futures::StreamExt;
use kube::{api::ListParams, runtime::watcher::Event};
use quorate_crds::{DistributedConfig, RollbackCause, WorkloadAction};

use super::{
    rollout_control::{second_try_intent, stopped},
    watch::ConfigTarget,
};
use crate::{account::Subject, exit::Result, goal::baking_revision, revision_store};

/// How long the operator has to begin a trial that is to be skipped.
const PATIENCE: Duration = Duration::from_secs(20);

/// The revision of a candidate that another reader tries first.
pub(super) fn waiting_candidate(config: &DistributedConfig) -> Option<i64> {
    let candidate = config.status.as_ref()?.candidate.as_ref()?;
    let waits = candidate.total == 0 && Subject::of(config)?.offers(WorkloadAction::Retry);
    waits.then_some(candidate.revision)
}

fn is_tried(config: &DistributedConfig) -> bool {
    (config.status.as_ref())
        .is_some_and(|of| of.candidate.is_some() || baking_revision(of).is_some())
}

/// Has such a change tried, so that there is one to promote. Returns the config as it is then.
pub(super) async fn end_wait(
    target: ConfigTarget<'_>,
    seen: DistributedConfig,
) -> Result<DistributedConfig> {
    let ConfigTarget { cluster, name, .. } = target;
    let subject =
        Subject::of(&seen).filter(|of| of.offers(WorkloadAction::Retry) && !is_tried(&seen));
    let Some(subject) = subject else {
        return Ok(seen);
    };
    let head = revision_store::head_annotations(cluster, name)
        .await?
        .unwrap_or_default();
    let state = &head.rollout_state;
    let is_untried = match &state.rolled_back {
        Some(last) => state.rollback_cause(last) == RollbackCause::Elsewhere,
        None => subject.workload.is_some() && stopped(&seen).is_some(),
    };
    if !is_untried {
        return Ok(seen);
    }
    second_try_intent(&seen, &head)?
        .apply(cluster, name)
        .await?;
    let fields = ListParams::default().fields(&format!("metadata.name={name}"));
    let events = quorate_client::watch(cluster.configs(), fields, Duration::from_secs(5));
    let has_begun = |config: DistributedConfig| {
        is_tried(&config) || config.status.and_then(|status| status.revision) != subject.revision
    };
    let beginning = events.any(async |event| {
        matches!(event, Ok(Event::Apply(raw) | Event::InitApply(raw)) if raw.parse().is_ok_and(has_begun))
    });
    // The read below decides, however the wait ends.
    let _ = tokio::time::timeout(PATIENCE, beginning).await;
    cluster.config(name).await
}
