//! Decides what the pre-publish checks of pods with fixed content mean for a restart.
//!
//! Guarantees that a restart waits at most [`Times::CHECKS`] beyond its settle time, and that no
//! pod's check decides for pods of another template. Assumes that an upgrade changes its workloads
//! within the settle time of its content: after a later change, the content returns.

use std::{collections::BTreeMap, time::Duration};

use quorate_crds::{ReplicaState, RestartState, RestartStatus, RollbackCause};

use super::{pin::RestartInputs, settle_time};
use crate::{
    decide::facts::{Times, rollout_of, words::rejection_reasons},
    observed::{Checks, ReplicaReport},
};

/// A pod with fixed content that is not being deleted.
pub struct Checker {
    /// Its uid.
    pub uid: String,
    /// The revision that its annotation names.
    pub pin: i64,
    /// Whether it is ready.
    pub ready: bool,
}

/// The reports of a config's pods with fixed content, and the config's restarts.
pub struct Verdicts<'a> {
    /// The restarts' inputs.
    pub inputs: &'a RestartInputs<'a>,
    /// The reports, by pod uid.
    pub reports: &'a BTreeMap<String, ReplicaReport>,
}

impl Verdicts<'_> {
    /// Whether the reports may stop or delay a restart, so that its pods are needed.
    #[must_use]
    pub fn concern(&self, restart: &RestartStatus) -> bool {
        let RestartInputs { head, spec, .. } = self.inputs;
        // Checks never delay or stop a rollback or a pin.
        if head.restored.is_some() || head.is_pinned(spec) {
            return false;
        }
        let any = |holds: fn(&Self, &ReplicaReport) -> bool| {
            self.reports.values().any(|report| holds(self, report))
        };
        match restart.state {
            RestartState::Restarting => {
                restart.hash == head.hash && !restart.outputs_only && any(Self::rejects)
            }
            RestartState::Pending => {
                let is_uniform =
                    (self.inputs.template(&restart.workload)).is_some_and(|of| of.is_uniform);
                restart.hash != head.hash
                    && is_uniform
                    && self.inputs.time_left(restart).is_none()
                    && (any(Self::rejects)
                        || self.patience(restart).is_some() && any(Self::is_open))
            }
            _ => false,
        }
    }

    /// Judges a restart that the reports [concern](Self::concern), by the pods of its workload.
    #[must_use]
    pub fn judge(&self, restart: &RestartStatus, pods: &[Checker]) -> Checks {
        let (head, workload) = (self.inputs.head, &restart.workload);
        let judges = pods.iter().filter_map(|pod| {
            // Once the restart has begun, only its new pods count.
            let has_pin = Some(pod.pin) == restart.pinned;
            Some((pod, self.reports.get(&pod.uid).filter(|_| has_pin)?))
        });
        let judges: Vec<_> = judges.collect();
        let reports = judges.iter().map(|(_, report)| *report);
        let rejections: Vec<_> = reports.filter(|report| self.rejects(report)).collect();
        let (total, rejected) = (judges.len(), rejections.len());
        let reasons = rejection_reasons(rejections.into_iter());
        let allowed = rollout_of(self.inputs.spec).max_rejected().at_most(total);
        let is_awaited =
            |(pod, report): &(&Checker, &ReplicaReport)| pod.ready && self.is_open(report);
        let (cause, reason) = match restart.state {
            // A single new pod that rejects the revision keeps its workload from becoming
            // available, so `maxRejected` does not apply.
            RestartState::Restarting if rejected > 0 => (
                RollbackCause::Rejected,
                format!("new pods of {workload} do not start with it: {reasons}"),
            ),
            RestartState::Pending if rejected > allowed => (
                RollbackCause::RefusedBeforeRestart,
                format!(
                    "{rejected} of {total} pods of {workload} rejected it before their restart \
                     (allowed: {allowed}): {reasons}"
                ),
            ),
            RestartState::Pending if judges.iter().any(is_awaited) => {
                return self
                    .patience(restart)
                    .map_or(Checks::Passed, Checks::Awaited);
            }
            _ => return Checks::Passed,
        };
        Checks::Rejected(head.revision, cause, reason)
    }

    /// Whether a report rejects the published revision. A retry has the same content under a new
    /// number, so the number must match too, or the earlier rejection would fail the retry.
    fn rejects(&self, report: &ReplicaReport) -> bool {
        let head = self.inputs.head;
        report.state == ReplicaState::Rejected
            && report.revision == Some(head.revision)
            && report.hash.as_ref() == Some(&head.hash)
    }

    /// Whether a pod has yet to answer.
    fn is_open(&self, report: &ReplicaReport) -> bool {
        let accepts = matches!(report.state, ReplicaState::Staged | ReplicaState::Applied)
            && report.hash.as_ref() == Some(&self.inputs.head.hash);
        !accepts && !self.rejects(report)
    }

    /// How much longer a pending restart may wait.
    fn patience(&self, restart: &RestartStatus) -> Option<Duration> {
        let passed = self
            .inputs
            .now
            .duration_since(restart.since.0)
            .unsigned_abs();
        let limit =
            Duration::from(settle_time(self.inputs.spec)) + Duration::from_secs(Times::CHECKS);
        limit.checked_sub(passed).filter(|left| !left.is_zero())
    }
}
