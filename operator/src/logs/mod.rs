//! Reads the logs of a few pods for the gate `podLogs`.
//!
//! The judge says which pods to read, and the crate `quorate-logs` says what their logs mean.
//! Guarantees that reads are bounded in bytes, time and number, and that they never run inside a
//! reconcile.

mod containers;
mod read;
mod readings;

use std::{collections::BTreeSet, sync::Arc};

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{
        Desired,
        facts::{RolloutInputs, rollout_of},
        logs::Assignment,
    },
    observed::{HeadSnapshot, ObservedCandidate},
};

use crate::Operator;

pub use read::{Turns, bounded};
pub use readings::{Readings, Shown};

/// Starts the reads that are due, unless the last ones are still running.
pub fn start(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    desired: Option<&Desired>,
    inputs: &RolloutInputs,
) {
    let (key, rollout) = (Key::of(config), rollout_of(&config.spec));
    let assignment = (snapshot.head()).and_then(|head| Assignment::of(&rollout, head, inputs));
    let Some(assignment) = assignment else {
        return;
    };
    let Some(known) = operator.store.begin_log_reads(&key) else {
        return;
    };
    let mut readings = known.for_topic(&assignment.topic, &rollout.ignore_logs);
    let files = match config.spec.workload {
        Some(_) => BTreeSet::new(),
        None => file_names(snapshot, desired),
    };
    let (operator, began) = (Arc::clone(operator), inputs.now);
    tokio::spawn(async move {
        let reader = read::Reader::new(&operator, &key);
        Box::pin(readings.update(&reader, &assignment, &files)).await;
        let shown = readings.conclude(&assignment, began);
        operator.store.end_log_reads(&key, readings, shown, began);
    });
}

/// The files with and without the change, since an application may also miss a removed one.
fn file_names(snapshot: &HeadSnapshot, desired: Option<&Desired>) -> BTreeSet<String> {
    let candidate = match &snapshot.candidate {
        ObservedCandidate::Owned { head, .. } => Some(&head.bundle),
        _ => None,
    };
    let published = snapshot.head().map(|head| &head.bundle);
    let bundles = [published, candidate, desired.map(|new| &new.bundle)];
    let names = bundles.into_iter().flatten().flat_map(|of| of.files.keys());
    names.cloned().collect()
}
