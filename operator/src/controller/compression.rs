//! Holds compressed content back while a pod could not read it.

use std::time::Duration;

use quorate_crds::DistributedConfig;
use quorate_judge::{Key, decide::Desired, observed::HeadSnapshot};
use quorate_resolve::{Problem, ProblemKind, Problems};

use super::{RunError, hold::is_new};
use crate::{
    Operator,
    observe::{ReadError, pods},
};

/// When the pods are listed again, since no event tells of a pod without a sidecar.
const RECHECK: Duration = Duration::from_secs(30);

/// The most pods that a message names for each reason.
const NAMED_PODS: usize = 3;

/// Passes the desired content on, unless it is new, needs compression, and has such a pod.
pub(super) async fn screen(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    desired: Result<Desired, Problems>,
) -> Result<Result<Desired, Problems>, RunError> {
    let is_due = |new: &Desired| {
        new.bundle.is_compressed() && snapshot.head().is_none_or(|head| is_new(new, head))
    };
    let spec = &config.spec;
    if spec.compression.is_none() || spec.pin.is_some() || !desired.as_ref().is_ok_and(is_due) {
        return Ok(desired);
    }
    let (store, key) = (&operator.store, Key::of(config));
    let listed = Box::pin(pods::list(&operator.client, store, config)).await;
    listed.map_err(ReadError::Head)?;
    let inputs = pods::rollout_inputs(store, config, snapshot);
    let older = inputs.reporting().filter(|(_, report)| !report.reads_gzip);
    let older = older.map(|(pod, _)| pod.name.clone()).collect();
    let plain = store
        .volume_pods(&key)
        .into_iter()
        .map(|pod| pod.name)
        .collect();
    let problems: Vec<Problem> = [
        (
            older,
            "their sidecars are too old (restart them with the current image)",
        ),
        (
            plain,
            "they mount the published Secret as a plain volume (give them a sidecar)",
        ),
    ]
    .into_iter()
    .filter_map(|(pods, reason)| problem(pods, reason))
    .collect();
    if problems.is_empty() {
        return Ok(desired);
    }
    store.queue.add_after(key, RECHECK);
    Ok(Err(Problems(problems)))
}

fn problem(mut pods: Vec<String>, reason: &str) -> Option<Problem> {
    pods.sort();
    let more = pods.len().checked_sub(1)?.saturating_sub(NAMED_PODS - 1);
    pods.truncate(NAMED_PODS);
    pods.extend((more > 0).then(|| format!("and {more} more")));
    let reason = format!(
        "the files exceed 1 MiB and need compression, which these pods cannot read, because {reason}: {}",
        pods.join(", ")
    );
    Some(Problem::new(ProblemKind::TooLarge, reason))
}
