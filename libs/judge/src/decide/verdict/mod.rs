//! Judges a published revision, and chooses the remedy.
//!
//! 1. A [`Case`] turns what pods, gates and people say into at most one [`Verdict`].
//! 2. [`Case::remedy`] answers the verdict with the mildest [`Remedy`] that ends the damage. A
//!    release that has failed is halted first, so that its deploy tool can fail.
//! 3. [`returns`] says when content that was rolled back is tried again.
//!
//! Guarantees that a later change does not hide the failure of an earlier change. A revision stays
//! under observation while a candidate is tried, and a late failure rolls back to content that has
//! passed its own observation.

pub mod aftermath;
pub mod archive;
pub mod baseline;
pub mod comparisons;
pub mod fallback;
pub mod gates;
pub mod gates_after_rollback;
pub mod good;
pub mod implied_gates;
pub mod offers;
pub mod rejected;
mod release;
mod remedy;
pub mod returns;

pub mod shared_undo;

use std::borrow::Cow;

use quorate_crds::{RejectedKind, RollbackCause, Rollout, RolloutState, head::Head};

use self::gates::{Bake, GateResults};
use super::{
    facts::{
        Action, DecisionInput, Desired, RestartOutcome, RolloutInputs, Times, Verdict, rollout_of,
    },
    pods::{self, Finding, Stage, rejections},
};

pub use remedy::{Obstacle, Remedy};

/// The published revision of a config, with all that can be held against it.
pub struct Case<'a> {
    /// The facts.
    pub context: &'a DecisionInput<'a>,
    /// The published revision.
    pub head: &'a Head,
    /// The config's rules.
    pub rollout: Cow<'a, Rollout>,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
}

impl<'a> Case<'a> {
    /// The case of this published revision.
    #[must_use]
    pub fn new(context: &'a DecisionInput<'a>, head: &'a Head) -> Self {
        Self {
            context,
            head,
            rollout: rollout_of(context.spec),
            inputs: context.inputs,
        }
    }

    /// What the health of the pods says.
    #[must_use]
    pub fn finding(&self) -> Finding<'a> {
        pods::of_head(&self.rollout, self.head, self.inputs)
    }

    /// Whether this content replaces the published revision at once, since it follows an undo.
    #[must_use]
    pub fn skips_trial(&self, desired: &Desired) -> bool {
        shared_undo::skips_trial(
            self.context.spec,
            desired,
            (self.head, self.context.log),
            self.inputs,
        )
    }

    /// Whether the content that the sources ask for has values of Secrets, which may be newer than
    /// those of the pods.
    fn withholds_secrets(&self) -> bool {
        let mut files = self
            .context
            .desired
            .iter()
            .flat_map(|desired| desired.bundle.files.values());
        files.any(|file| file.secret)
    }

    /// Whether a rollback keeps values of Secrets from the pods. A protected workload records that
    /// for each source.
    pub(super) fn holds_a_secret_back(&self) -> bool {
        if self.inputs.workload.is_none() {
            return self.withholds_secrets();
        }
        self.context.desired.iter().any(|desired| {
            let blocking = desired.blocking(&self.head.rollout_state, self.inputs);
            blocking
                .standing()
                .any(|of| of.kind != RejectedKind::Settings)
        })
    }

    fn deadline(&self) -> i64 {
        self.rollout.progress_deadline().seconds().cast_signed()
    }

    /// The verdict that holds in every phase.
    #[must_use]
    pub fn verdict(&self) -> Option<Verdict> {
        let has_way_back = good::restorable(self.head, self.context.log).is_some();
        self.verdict_of_restarts()
            .or_else(|| rejections::verdict(&self.rollout, self.head, has_way_back, self.inputs))
            .or_else(|| self.verdict_of_health())
    }

    /// The verdict during the bake time, in which one failure beyond `maxRejected` is enough.
    #[must_use]
    pub fn verdict_while_baking(&self, bake: &Bake<'_>, gates: &GateResults) -> Option<Verdict> {
        let (head, inputs) = (self.head, self.inputs);
        if inputs.control.abort == Some(head.revision) {
            return Some(Verdict::aborted());
        }
        // The deadline applies only while pods are not ready. Other gates end by their failure
        // limit, because a deadline would blame the change for the time in which the operator was
        // absent.
        let deadline = self.rollout.progress_deadline();
        let is_late = gates.has_unready_pods
            && inputs.seen_since(bake.since) >= bake.seconds + deadline.seconds();
        let lateness = || Verdict {
            cause: RollbackCause::Deadline,
            reason: format!("{deadline} after the bake time: {}", gates.unmet.join("; ")),
        };
        let counts = |verdict: &Verdict| {
            verdict.cause != RollbackCause::SharedOutage || !self.sits_out_outages()
        };
        self.verdict()
            .or_else(|| rejections::excess(&self.rollout, head, inputs))
            .or_else(|| {
                let shared = || self.sides().shared_gate_failure(Times::GRACE, inputs);
                gates.failure.clone().or_else(shared).filter(counts)
            })
            .or_else(|| self.verdict_of_failed_release())
            .or_else(|| is_late.then(lateness))
    }

    fn verdict_of_restarts(&self) -> Option<Verdict> {
        match &self.inputs.restarts {
            RestartOutcome::Failed(workload)
                if self.head.restored.is_none()
                    && !self.lacks_only_nodes()
                    && !self.inputs.defaults.tolerates_all =>
            {
                let deadline = self.rollout.progress_deadline();
                Some(Verdict {
                    cause: RollbackCause::Deadline,
                    reason: format!(
                        "{workload} was not available within {deadline} of its restart's last progress"
                    ),
                })
            }
            RestartOutcome::Rejected(verdict) => Some(verdict.clone()),
            _ => None,
        }
    }

    /// Whether some pods with fixed content work with the revision, and all that are down lack a
    /// node.
    fn lacks_only_nodes(&self) -> bool {
        let staying = || self.inputs.pods.staying_fixed();
        let down = || staying().filter(|row| !row.pod.ready);
        staying().any(|row| row.pod.ready && row.has(self.head))
            && down().next().is_some()
            && down().all(|row| Stage::of(&row.pod).lacks_node())
    }

    /// The verdict of grave failures in the observation period, or of a restart that cannot
    /// succeed. Without a revision to roll back to there is no verdict, because the status shows
    /// such failures anyway.
    #[must_use]
    pub fn verdict_of_health(&self) -> Option<Verdict> {
        let (head, inputs) = (self.head, self.inputs);
        let heeds_health = inputs.defaults.heeds_health(head.revision);
        let is_chosen =
            head.restored.is_some() || inputs.control.force_promote == Some(head.revision);
        let is_restarting = inputs.restarts == RestartOutcome::Unfinished;
        let is_judged = !inputs.defaults.tolerates_all && !is_chosen && !inputs.is_aside();
        let way_back = good::restorable(head, self.context.log).filter(|_| is_judged)?;
        if !good::suits(way_back, head, self.context.log, inputs) {
            return None;
        }
        if let Some(earlier) = rejected::verdict_for_other_code(head, inputs) {
            return Some(earlier);
        }
        let finding = self.finding();
        if returns::excuses(head, &finding, inputs) {
            return None;
        }
        let of_restart = || {
            finding
                .blame()
                .filter(|_| is_restarting && finding.cannot_start())
        };
        self.verdict_of_observation(&finding)
            .or_else(|| self.verdict_after_abort())
            .filter(|_| heeds_health)
            .or_else(of_restart)
    }

    /// The verdict of the older pods of an aborted release, which cannot use the files that came
    /// with it.
    fn verdict_after_abort(&self) -> Option<Verdict> {
        let mut releases = self.head.rollout_state.health.releases.iter();
        let (workload, _) = releases.find(|(_, of)| of.fails_after_abort(self.head.revision))?;
        Some(Verdict {
            cause: RollbackCause::Crashed,
            reason: format!(
                "the release of {workload} was aborted, and one of its older pods has failed with it"
            ),
        })
    }

    fn verdict_of_observation(&self, finding: &Finding<'_>) -> Option<Verdict> {
        let is_observed = finding.window().covers(self.inputs.now.as_second());
        let suspicion = || fallback::suspicion(self.head, self.inputs).filter(|_| is_observed);
        let verdict = self.grave_failure(finding).or_else(suspicion)?;
        Some(finding.by_gate(self.rollout.health_gate_name(), verdict))
    }

    /// Grave failures count unless an operator that was away finds them long after the observation.
    fn grave_failure(&self, finding: &Finding<'_>) -> Option<Verdict> {
        let lately = self.inputs.now.as_second() - self.inputs.times.observation();
        let is_recent = self.inputs.pods.has_fixed() || finding.window().covers(lately);
        finding.blame().filter(|_| is_recent && finding.is_grave())
    }

    /// Records in the published Secret that pods have failed with its revision. Those pods may be
    /// gone when the next revision needs to know whether this revision was good. An action that
    /// replaces the revision comes first.
    #[must_use]
    pub fn record_blame(&self, action: &Action) -> Option<Action> {
        let (head, inputs, state) = (self.head, self.inputs, &self.head.rollout_state);
        let stays = matches!(
            action,
            Action::NoOp(_) | Action::Block(_) | Action::CreateCandidate(_)
        );
        // A protected workload needs no record of blame, because its content counts as good only
        // with a record of a successful start.
        if !stays || state.blamed.is_some() || self.context.spec.workload.is_some() {
            return None;
        }
        // The candidate may be the cause of the failure, which the next seconds will show. So the
        // published revision gets no blame during a rollout.
        if state.rollout.is_some() || inputs.defaults.is_inherited(head.revision) {
            return None;
        }
        let finding = self.finding();
        let blame = if returns::excuses(head, &finding, inputs) {
            None
        } else if inputs.defaults.tolerates_all {
            self.grave_failure(&self.finding().without_tolerance())
        } else if state.baking_since.is_none() {
            self.grave_failure(&finding)
        } else {
            finding.blame()
        };
        let blame = blame.or_else(|| fallback::suspicion(head, inputs));
        // Members that may recover by themselves have not failed with the revision, so the revision
        // gets no blame for them.
        if blame
            .as_ref()
            .is_some_and(|verdict| self.hindrance(verdict).is_some())
        {
            return None;
        }
        // New pods that crash may also have a new image, which older content need not suit. So
        // their crashes mark the change as failed, and never roll it back. A bake time has a
        // verdict of its own.
        let is_change =
            head.previous_hash.is_some() && head.restored.is_none() && state.baking_since.is_none();
        let reason = (blame.map(|verdict| verdict.reason))
            .or_else(|| finding.failed_starts().filter(|_| is_change))?;
        Some(Action::UpdateRollout(Box::new(RolloutState {
            blamed: Some(reason),
            ..state.clone()
        })))
    }
}
