//! Decides when a workload gets its first copies, if only its namespace's label asks for them.
//!
//! Guarantees that the label alone restarts a workload only while all its pods are ready, if it
//! keeps serving meanwhile, and on content with which those pods have started.

use quorate_crds::{RestartStatus, head::Head};
use quorate_protection::restart::RestartCost;
use quorate_resolve::workload::Source;

use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, proofs},
        pods::{Stage, plain},
    },
    observed::Availability,
};

/// Why a workload has no copies yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// Its pods have started before a source was last written.
    ChangedSources,
    /// A restart may interrupt its service, for this reason.
    Outage(&'static str),
    /// It has been promised no restart, for a reason that has passed since.
    Promised,
    /// Not all its pods are ready.
    UnreadyPods,
    /// Other workloads are getting theirs.
    Turn,
}

impl Delay {
    /// Returns `None` if the workload has its stamp, or is to get it now. `restart` is the state
    /// that the operator has last recorded.
    #[must_use]
    pub fn of(
        head: &Head,
        inputs: &RolloutInputs,
        restart: Option<&RestartStatus>,
    ) -> Option<Self> {
        let workload = inputs.workload.as_ref()?;
        if workload.template.stamp.is_some()
            || !inputs.protected.is_by_label
            || inputs.wants_no_pods()
        {
            return None;
        }
        let pods = || inputs.pods.staying_fixed();
        let outdated = || pods().filter(|row| row.hash() != Some(&head.hash));
        let is_new_content =
            head.previous_hash.is_some() && restart.is_none_or(|restart| restart.hash != head.hash);
        let crashes_on_withheld_change = inputs.protected.plain.is_change_withheld
            && proofs::of_content(head, &head.hash, &workload.template.code).is_some()
            && outdated().any(|row| Stage::of(&row.pod).is_broken());
        if (is_new_content && outdated().next().is_some()) || crashes_on_withheld_change {
            return None;
        }
        let was_promised =
            restart.is_some_and(|restart| !restart.hash.is_empty() && restart.due.is_none());
        let has_yet_to_run = pods().next().is_some()
            && pods().all(|row| !row.pod.ready && row.pod.health.first_start.is_none());
        match workload.restart_cost {
            _ if outdated().next().is_some() => Some(Self::ChangedSources),
            RestartCost::Outage(reason) => Some(Self::Outage(reason)),
            _ if was_promised => Some(Self::Promised),
            _ if workload.state.availability != Availability::Available && !has_yet_to_run => {
                Some(Self::UnreadyPods)
            }
            _ => (!inputs.protected.has_turn).then_some(Self::Turn),
        }
    }

    /// Whether it ends without a change, and without a restart by the user.
    #[must_use]
    pub const fn ends_by_itself(self) -> bool {
        matches!(self, Self::UnreadyPods | Self::Turn)
    }
}

/// The sources that were written after a plain pod had started.
pub fn changed_sources(inputs: &RolloutInputs) -> impl Iterator<Item = &Source> {
    let pods = inputs
        .pods
        .staying_fixed()
        .filter(|row| plain::is_plain(&row.pod));
    let first_start = pods
        .filter_map(|row| plain::first_read_at(&row.pod))
        .min()
        .unwrap_or(i64::MAX);
    let all = inputs.protected.plain.changed_at.iter();
    all.filter(move |(_, changed_at)| **changed_at > first_start)
        .map(|(source, _)| source)
}

/// Whether the content with this hash would end serving pods that nothing could bring back: they
/// have no copies, and no content is known to work with their pod spec.
#[must_use]
pub fn has_no_way_back(head: &Head, inputs: &RolloutInputs, hash: &str) -> bool {
    let Some(workload) = &inputs.workload else {
        return false;
    };
    let current = || inputs.pods.staying_fixed().filter(|row| row.is_current());
    let would_end = |row: &PodRow| row.pod.ready && row.hash().map(String::as_str) != Some(hash);
    let acts_at_once = workload.template.stamp.is_none() && !inputs.protected.is_by_label;
    !acts_at_once
        && workload.restart_cost != RestartCost::Nothing
        && proofs::of_code(head, &workload.template.code).is_none()
        && current().all(|row| plain::is_plain(&row.pod))
        && current().any(would_end)
}
