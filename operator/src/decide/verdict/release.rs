//! Follows a *release*: a pod template that the user's tool has brought.
//!
//! 1. A verdict during its bake time is recorded, which halts a rolling Deployment.
//! 2. The tool is told once waiting is unlikely to help, because it acts on that at once.
//! 3. Content alone is taken back when the tool has had its answer.
//! 4. The record ends with the template, by a command, when the new pods recover, or when the old
//!    pods fail while the new ones are well.
//!
//! Guarantees that each template is judged anew, so no verdict outlives the template that earned
//! it.

use quorate_crds::{FailedRelease, RollbackCause, RolloutState, WorkloadKind};

use super::{Case, Obstacle, Remedy};
use crate::decide::{
    delivery::halt,
    facts::{Action, PinnedPod, Verdict, proofs},
    pods::{self, Exposure, Stage},
};

/// The most characters of the reason that a head keeps.
const MAX_REASON: usize = 600;

impl Case<'_> {
    /// Whether the published content has come with another template than the one that ran before.
    fn is_release(&self) -> bool {
        let Some(workload) = &self.inputs.workload else {
            return false;
        };
        let version_of =
            |pinned: &PinnedPod| workload.version_of(pinned.pod.health.origin.as_ref()?);
        let old = self.inputs.staying_pinned();
        let serving = old.filter(|pinned| pinned.pod.ready && !pinned.has(self.head));
        let mut earlier = serving.filter_map(version_of).chain(workload.predecessor());
        let content = workload.current().and_then(|version| version.hash());
        workload.reference.kind == WorkloadKind::Deployment
            && content == Some(&self.head.hash)
            && earlier.any(|version| !version.template.is_like(&workload.template))
    }

    /// Records the first verdict on a release that bakes.
    pub(super) fn record_failed_release(
        &self,
        verdict: &Verdict,
        remedy: Remedy,
    ) -> Option<Action> {
        let (head, inputs) = (self.head, self.inputs);
        // Whatever the cause, the tool must not succeed for content that is taken back.
        let is_another_cause = match remedy {
            Remedy::Report(Obstacle::Hindered(_)) => true,
            Remedy::Report(_) => verdict.cause == RollbackCause::SharedOutage,
            Remedy::Halt | Remedy::TakeBack(_) => false,
        };
        let is_first =
            head.rollout_state.baking_since.is_some() && halt::failure(head, inputs).is_none();
        if is_another_cause || !is_first || !self.is_release() {
            return None;
        }
        let is_closed = verdict.cause == RollbackCause::Gate
            && halt::is_possible(&self.rollout, head, inputs)
            && halt::can_do_without_new_pods(head, inputs);
        Some(self.with_failure(Some(FailedRelease {
            template: inputs.workload.as_ref()?.template.digest(),
            revision: head.revision,
            cause: verdict.cause,
            reason: verdict.reason.chars().take(MAX_REASON).collect(),
            told_at: None,
            is_closed,
        })))
    }

    /// The verdict of a release that has failed, which outlasts its pods.
    pub(super) fn verdict_of_failed_release(&self) -> Option<Verdict> {
        halt::standing(self.head, self.inputs).map(|failure| Verdict {
            cause: failure.cause,
            reason: failure.reason.clone(),
        })
    }

    /// Whether a release is halted in place of this remedy.
    pub(super) fn is_halted(&self, verdict: &Verdict, remedy: Remedy) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        let Some(failure) = halt::standing(head, inputs) else {
            return false;
        };
        let has_seen_it = |at: jiff::Timestamp| {
            inputs.seconds_since(at).cast_signed() >= inputs.times.tool_answer()
        };
        let has_answer = failure.told_at.is_some_and(has_seen_it) && !inputs.has_waiting_tool;
        let goes_back = matches!(remedy, Remedy::TakeBack(_))
            && (has_answer || verdict.cause == RollbackCause::Aborted);
        !goes_back && halt::is_possible(&self.rollout, head, inputs)
    }

    /// The next step of a release, which comes before all judging.
    #[must_use]
    pub fn advance_release(&self) -> Option<Action> {
        let (head, inputs, state) = (self.head, self.inputs, &self.head.rollout_state);
        let Some(failure) = &state.health.failed_release else {
            return self.begin_trial().or_else(|| self.forget_gates());
        };
        if halt::standing(head, inputs).is_some() {
            return self.advance_failure(failure);
        }
        let is_baking = state.baking_since.is_some();
        if halt::failure(head, inputs).is_some() {
            let has_returned = (state.rejected(&head.hash))
                .is_some_and(|rejected| rejected.standing.has_returned());
            let is_taken_back = state.rolled_back.is_some();
            let is_open = is_taken_back || (has_returned && is_baking);
            return if is_open {
                self.tell(failure)
            } else {
                Some(self.with_failure(None))
            };
        }
        let code = inputs.code()?;
        // What gates have said was about the template that is gone.
        Some(if !is_baking || failure.revision != head.revision {
            self.with_failure(None)
        } else if proofs::of_content(head, &head.hash, code).is_some() {
            self.let_through()
        } else {
            self.publish_again()
                .unwrap_or_else(|| self.with_failure(None))
        })
    }

    /// Gives a new pod spec a bake time although the content stays, if the config asks for that.
    fn begin_trial(&self) -> Option<Action> {
        let (state, code) = (&self.head.rollout_state, self.inputs.code()?);
        let is_wanted = self.context.spec.workload.as_ref()?.releases;
        let is_new = proofs::of_code(self.head, code).is_none()
            && state.health.baked_code.as_ref() != Some(code);
        // A release can follow the first pods so closely that they have no proof yet.
        let serves_earlier_code = |pinned: &PinnedPod| {
            pinned.pod.ready && pinned.hash.is_some() && !pinned.has_current_code
        };
        let has_predecessor =
            !state.proven.is_empty() || self.inputs.staying_pinned().any(serves_earlier_code);
        let is_due = is_wanted && is_new && has_predecessor && state.baking_since.is_none();
        is_due.then(|| self.publish_again()).flatten()
    }

    /// Begins the bake time anew if a gate has failed with a pod spec that is gone.
    fn forget_gates(&self) -> Option<Action> {
        let (state, code) = (&self.head.rollout_state, self.inputs.code()?);
        let is_other_code = state.health.baked_code.as_ref()? != code;
        let is_outdated = is_other_code && halt::has_gate_failed(self.head, self.inputs);
        is_outdated.then(|| self.publish_again()).flatten()
    }

    fn advance_failure(&self, failure: &FailedRelease) -> Option<Action> {
        let (head, inputs) = (self.head, self.inputs);
        if inputs.control.force_promote == Some(head.revision) {
            return Some(self.let_through());
        }
        if inputs.control.retry == Some(head.revision) {
            return self.publish_again();
        }
        let new: Vec<_> = (pods::started(head, inputs).into_iter())
            .filter(|exposure| Stage::of(exposure.pod) != Stage::Stranded)
            .collect();
        let have_been_well_for = |seconds| {
            let is_steady = |exposure: &Exposure<'_>| exposure.is_steady(seconds);
            !new.is_empty() && new.iter().all(is_steady)
        };
        let bake = pods::bake_time(&self.rollout, self.rollout.bake_time, &new).cast_signed();
        if !is_final(failure.cause) && have_been_well_for(bake) {
            return Some(self.with_failure(None));
        }
        // The release may have migrated their database.
        let are_needed = halt::old_pods_fail(&self.rollout, head, inputs)
            && (failure.is_closed || halt::old_pods(head, inputs).next().is_some());
        if are_needed && (failure.is_closed || have_been_well_for(0)) {
            return Some(self.let_through());
        }
        self.is_time_to_tell(failure, bake)
            .then(|| self.tell(failure))
            .flatten()
    }

    /// Pods that crash may have met a brief outage, and new code that only runs may be a slow
    /// start.
    fn is_time_to_tell(&self, failure: &FailedRelease, bake: i64) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        let since = head.rollout_state.baking_since.unwrap_or(inputs.now);
        let age = inputs.seconds_since(since).cast_signed();
        let is_broken = |exposure: &Exposure<'_>| {
            exposure.pod.health.crashes() > 0 || Stage::of(exposure.pod).is_broken()
        };
        let has_known_code = inputs
            .code()
            .is_some_and(|code| proofs::of_code(head, code).is_some());
        let is_plain = has_known_code
            || failure.cause != RollbackCause::NeverWorked
            || pods::started(head, inputs).iter().any(is_broken);
        is_final(failure.cause) || age >= if is_plain { bake } else { self.deadline() }
    }

    fn tell(&self, failure: &FailedRelease) -> Option<Action> {
        failure.told_at.is_none().then(|| {
            self.with_failure(Some(FailedRelease {
                told_at: Some(self.inputs.now),
                ..failure.clone()
            }))
        })
    }

    /// A new revision of the same content, which has a bake time, events and commands of its own.
    fn publish_again(&self) -> Option<Action> {
        let desired = self.context.desired.as_ref().ok()?;
        let is_same = desired.is_known_as(&self.head.hash, self.head.inputs.as_ref());
        is_same.then(|| Action::Publish(desired.clone()))
    }

    fn with_failure(&self, failure: Option<FailedRelease>) -> Action {
        Action::UpdateRollout(Box::new(self.state_with(failure)))
    }

    /// Ends the failure together with the bake time.
    fn let_through(&self) -> Action {
        Action::UpdateRollout(Box::new(RolloutState {
            baking_since: None,
            ..self.state_with(None)
        }))
    }

    fn state_with(&self, failure: Option<FailedRelease>) -> RolloutState {
        let mut state = self.head.rollout_state.clone();
        state.health.failed_release = failure;
        state
    }
}

/// Whether the pods cannot refute a verdict by staying ready.
const fn is_final(cause: RollbackCause) -> bool {
    matches!(cause, RollbackCause::Gate | RollbackCause::Aborted)
}
