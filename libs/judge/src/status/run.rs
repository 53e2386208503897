//! Derives the conditions Ready, Reconciling and Stalled from all that a run knows.
//!
//! The result of the decision comes first. Each later rule replaces those conditions if they would
//! hide something from a deploy tool, so the order of the rules is behaviour.

use quorate_crds::{DistributedConfig, head::Head};
use quorate_resolve::Problems;

use super::{
    ConditionSet, Findings, conditions,
    nodes::with_nodes,
    refused_pods::with_refused_pods,
    with_differing_secrets, with_health, with_holds, with_leftovers, with_rejected_outputs,
    with_releases, with_restart, with_start_command, with_waiting_pods,
    without_effect::{with_hidden_change, with_jobs},
};
use crate::{
    decide::{
        ApplyOutcome,
        facts::{Progress, RolloutInputs},
    },
    observed::{Delivery, HeadSnapshot},
};

/// The state of a config at the end of a run.
pub struct RunState<'a> {
    /// The config.
    pub config: &'a DistributedConfig,
    /// The result of the decision.
    pub outcome: &'a ApplyOutcome,
    /// The revisions.
    pub snapshot: &'a HeadSnapshot,
    /// The progress of a rollout or a bake time.
    pub progress: Option<&'a Progress>,
    /// The problems of the layers, while an earlier state of them is rolled out.
    pub problems: Option<&'a Problems>,
    /// What was found of the sources.
    pub findings: &'a Findings,
    /// The files of a sidecar's config as its sources have them, or their problems.
    pub written: Option<&'a super::account::config::Written>,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
    /// The pods that cannot read the config, each with its remedy.
    pub pods_without_files: Vec<(String, String)>,
    /// Outputs and restarts.
    pub delivery: &'a Delivery,
}

impl RunState<'_> {
    /// The conditions that follow from this state.
    #[must_use]
    pub fn conditions(&self) -> ConditionSet {
        let Self {
            config,
            snapshot,
            inputs,
            ..
        } = *self;
        let mut all = self.of_decision();
        all = with_waiting_pods(all, self.pods_without_files.clone(), &inputs.pods);
        if let Some(head) = snapshot.head() {
            all = self.with_pods(all, head);
            all = with_releases(all, config, head, inputs);
            all = with_nodes(all, head, inputs);
            all = with_refused_pods(all, inputs);
            all = with_jobs(all, head);
            all = with_hidden_change(all, config, head, inputs);
        }
        all = with_rejected_outputs(all, config, self.delivery, snapshot.published());
        with_start_command(all, config, snapshot)
    }

    /// The conditions of the decision, or of the change that is stuck behind new values.
    fn of_decision(&self) -> ConditionSet {
        let decided = conditions(self.outcome, self.snapshot, self.progress, self.problems);
        match self.findings.independence.as_ref().zip(self.written) {
            Some((independence, written)) if self.config.spec.pin.is_none() => {
                independence.conditions(decided, written.content.as_ref().err())
            }
            _ => decided,
        }
    }

    /// Adds what the health and the content of the pods say.
    fn with_pods(&self, mut all: ConditionSet, head: &Head) -> ConditionSet {
        let (inputs, restarts) = (self.inputs, &self.delivery.restarts);
        all = with_health(all, head, inputs);
        all = with_leftovers(all, restarts, head, inputs);
        if self.config.spec.workload.is_some() {
            all = with_holds(all, &self.findings.lacking);
            all = with_restart(all, restarts.first(), head, inputs);
            all = with_differing_secrets(all, self.findings);
        }
        all
    }
}
