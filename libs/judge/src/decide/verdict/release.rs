//! Follows a *release*: a pod template that the user's deploy tool has brought.
//!
//! 1. A verdict during the release's bake time is recorded, which halts a rolling Deployment.
//! 2. The tool acts on a failure at once, so it is told only when waiting is unlikely to help.
//! 3. The content alone is rolled back when the tool has had its answer.
//! 4. The record ends with the template, by a command, or when the new pods have been healthy for a
//!    bake time. Pods that have failed a gate get that chance only while the old pods fail.
//!
//! Guarantees that a trial belongs to one pod spec and one content, so no time is carried over to
//! another. What the pod spec has failed is kept by [`halt::next_stall`].

use quorate_crds::{FailedRelease, RollbackCause, RolloutState, WorkloadKind};

use super::{Case, Obstacle, Remedy, good};
use crate::decide::{
    delivery::{halt, rotation},
    facts::{Action, PodRow, Times, Traits, Verdict, proofs},
    pods::{self, Exposure, Row, Sides, Stage, stage::running_for},
};
use crate::observed::{Part, Pod, health::Incident};

/// The most characters of the reason that the published Secret keeps.
const MAX_REASON: usize = 600;

impl Case<'_> {
    /// Whether the published content has come with another template than the one that ran before.
    fn is_release(&self) -> bool {
        let Some(workload) = &self.inputs.workload else {
            return false;
        };
        let version_of = |row: &PodRow| row.version(workload);
        let old = self.inputs.pods.staying_fixed();
        let serving = old.filter(|row| row.pod.ready && !row.has(self.head));
        let mut earlier = serving.filter_map(version_of).chain(workload.predecessor());
        // If no content has worked on a workload yet, there is nothing to roll back to, and only a
        // halt can stop its first change. So that change counts as a release if the workload is
        // protected by the label of its namespace.
        let is_unproven_under_label =
            self.inputs.protected.is_by_label && self.head.rollout_state.proven.is_empty();
        let content = workload.current().and_then(|version| version.hash());
        workload.reference.kind == WorkloadKind::Deployment
            && content == Some(&self.head.hash)
            && earlier.any(|version| {
                !version.template.is_like(&workload.template)
                    || (is_unproven_under_label && version.template.stamp.is_none())
            })
    }

    pub(super) fn sides(&self) -> Sides {
        Sides::of(&self.rollout, self.head, self.inputs)
    }

    /// Whether a release stays at its canary through an outage. The release may be what overloads
    /// the database of the old pods, so after the deadline it is treated like a change of content
    /// alone.
    #[must_use]
    pub fn sits_out_outages(&self) -> bool {
        self.is_release()
            && halt::is_possible(self.head, self.inputs)
            && self
                .sides()
                .old_failing_for
                .is_none_or(|seconds| seconds < self.deadline())
    }

    /// Records the first verdict on a release in its bake time. A gate's verdict also replaces a
    /// milder verdict.
    pub(super) fn record_failed_release(
        &self,
        verdict: &Verdict,
        remedy: Remedy,
    ) -> Option<Action> {
        let (head, inputs) = (self.head, self.inputs);
        // The deploy tool must not succeed for content that is rolled back, so a rollback is
        // recorded whatever its cause. A mere report of an outage or a hindrance does not fail the
        // release.
        let is_another_cause = match remedy {
            Remedy::Report(Obstacle::Hindered(_)) => true,
            Remedy::Report(_) => verdict.cause == RollbackCause::SharedOutage,
            Remedy::Halt | Remedy::TakeBack(_) => false,
        };
        let is_milder = |earlier: &FailedRelease| {
            earlier.revision == head.revision
                && verdict.cause == RollbackCause::Gate
                && !Traits::of(earlier.cause).outlasts_readiness
        };
        let is_news = head.rollout_state.baking_since.is_some()
            && halt::failure(head, inputs).is_none_or(is_milder);
        if is_another_cause || !is_news || !self.is_release() {
            return None;
        }
        Some(self.with_failure(Some(FailedRelease {
            template: inputs.workload.as_ref()?.template.digest(),
            revision: head.revision,
            cause: verdict.cause,
            reason: verdict.reason.chars().take(MAX_REASON).collect(),
            failed_at: Some(inputs.now),
            told_at: self.goes_back_unhalted(remedy).then_some(inputs.now),
            is_closed: false,
        })))
    }

    /// The verdict of a release that has failed, which outlasts its pods.
    pub(in crate::decide) fn verdict_of_failed_release(&self) -> Option<Verdict> {
        halt::standing(self.head, self.inputs).map(|failure| Verdict {
            cause: failure.cause,
            reason: failure.reason.clone(),
        })
    }

    /// Whether content is rolled back from a Deployment that cannot wait at a canary, as under
    /// `Recreate`. The restored pods may be ready within seconds, and would let the deploy tool
    /// succeed. So the Deployment shows the failure before the rollback.
    fn goes_back_unhalted(&self, remedy: Remedy) -> bool {
        matches!(remedy, Remedy::TakeBack(_)) && !halt::is_possible(self.head, self.inputs)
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
        if self.goes_back_unhalted(remedy) {
            let shown = (inputs.workload.as_ref())
                .and_then(|workload| workload.shown.as_ref()?.failed_template.as_ref());
            return shown != Some(&failure.template)
                && failure.told_at.is_some_and(|at| !has_seen_it(at));
        }
        let has_answer = failure.told_at.is_some_and(has_seen_it) && !inputs.has_waiting_tool;
        let goes_back = matches!(remedy, Remedy::TakeBack(_))
            && (has_answer || verdict.cause == RollbackCause::Aborted);
        let sides = self.sides();
        let has_nothing_to_keep =
            sides.old_failing_for.is_some() && (sides.old.is_lost() || !self.sits_out_outages());
        !goes_back && !has_nothing_to_keep && halt::is_possible(head, inputs)
    }

    /// The next step of a release, which comes before all judging.
    #[must_use]
    pub fn advance_release(&self) -> Option<Action> {
        let (head, inputs, state) = (self.head, self.inputs, &self.head.rollout_state);
        let Some(failure) = &state.health.failed_release else {
            return self.begin_trial();
        };
        if halt::standing(head, inputs).is_some() {
            return self.advance_failure(failure);
        }
        let is_baking = state.baking_since.is_some();
        if halt::failure(head, inputs).is_some() {
            // A person who aborts a release has seen something that no canary can disprove. So the
            // failure carries over to the revision that now bakes.
            if failure.cause == RollbackCause::Aborted
                && is_baking
                && state.rolled_back.is_none()
                && head.previous_hash.as_ref() != Some(&head.hash)
                && rotation::content_before(head).is_some()
            {
                return Some(self.with_failure(Some(FailedRelease {
                    revision: head.revision,
                    ..failure.clone()
                })));
            }
            let has_returned =
                (state.rejected(&head.hash)).is_some_and(|rejected| !rejected.stands());
            let is_taken_back = state.rolled_back.is_some();
            let is_open = is_taken_back || (has_returned && is_baking);
            return if is_open {
                self.tell(failure)
            } else {
                Some(self.with_failure(None))
            };
        }
        let code = inputs.code()?;
        // The failed template is gone, and the results of the gates were about that template. So a
        // revision that is still baking and has not worked with the present pod spec starts anew.
        Some(if !is_baking || failure.revision != head.revision {
            self.with_failure(None)
        } else if proofs::of_content(head, &head.hash, code).is_some() {
            self.let_through()
        } else {
            self.publish_again()
                .unwrap_or_else(|| self.with_failure(None))
        })
    }

    /// Gives a pod spec a bake time of its own. That happens if it arrives in the bake time of
    /// another pod spec, if a change gets its first pods, or if the config asks for releases to be
    /// tried.
    fn begin_trial(&self) -> Option<Action> {
        let (head, state, code) = (self.head, &self.head.rollout_state, self.inputs.code()?);
        let is_other_code = state.health.baked_code.as_ref() != Some(code);
        let needs_trial = proofs::of_content(head, &head.hash, code).is_none();
        let anew = || {
            let baking_since = needs_trial.then_some(self.inputs.now);
            Action::UpdateRollout(Box::new(RolloutState {
                baking_since,
                ..state.clone()
            }))
        };
        let is_change =
            head.previous_hash.is_some() && head.restored.is_none() && !state.proven.is_empty();
        match (state.baking_since, &state.health.baked_code) {
            (Some(_), Some(_)) if is_other_code => return Some(anew()),
            (Some(_), _) => return None,
            (None, _) if self.inputs.wants_no_pods() => return None,
            (None, None) if is_change && proofs::with_any_code(head, &head.hash).is_none() => {
                return Some(anew());
            }
            (None, _) => {}
        }
        let is_wanted = self.context.spec.workload.as_ref()?.releases;
        let is_new = is_other_code && proofs::of_code(head, code).is_none();
        // A release can follow the first pods so closely that they have no record of a successful
        // start yet. So a ready pod with an earlier pod spec also counts as a predecessor.
        let serves_earlier_code = |row: &PodRow| {
            row.pod.ready
                && (row.hash().is_some() || self.inputs.protected.is_by_label)
                && !row.has_current_code()
        };
        let has_predecessor =
            !state.proven.is_empty() || self.inputs.pods.staying_fixed().any(serves_earlier_code);
        let is_due = is_wanted && is_new && has_predecessor;
        is_due.then(|| self.publish_again()).flatten()
    }

    fn advance_failure(&self, failure: &FailedRelease) -> Option<Action> {
        let (head, inputs) = (self.head, self.inputs);
        if inputs.control.force_promote == Some(head.revision) {
            return Some(self.let_through());
        }
        if inputs.control.retry == Some(head.revision) {
            return self.publish_again();
        }
        let sides = self.sides();
        if Traits::of(failure.cause).outlasts_readiness {
            return self
                .advance_closure(failure, &sides)
                .or_else(|| self.tell(failure));
        }
        let mut new = pods::started(head, inputs);
        new.retain(|exposure| !Stage::of(exposure.pod).lacks_node());
        // Kubelet may report the next crash late, and a crashing pod would look recovered. So a pod
        // must also run clearly longer than it did before its last crash.
        let has_recovered = |exposure: &Exposure<'_>| {
            let last_crash = exposure.pod.health.ends().rfind(|end| end.is_crash());
            let last_run = last_crash.and_then(Incident::run_time).unwrap_or_default();
            exposure.is_steady(
                sides
                    .needed
                    .max(last_run + last_run.min(Times::WAIT_MARGIN)),
            )
        };
        if !new.is_empty() && new.iter().all(has_recovered) {
            return Some(self.with_failure(None));
        }
        let failed_at = failure.failed_at.or(head.rollout_state.baking_since)?;
        let due = failed_at.as_second() + sides.needed;
        let still_fails =
            |exposure: &Exposure<'_>| self.still_fails(exposure.pod, due, sides.needed);
        let is_known = sides.row != Row::Outage || sides.old.had_failed;
        let is_due = inputs.now.as_second() >= due
            && (new.iter().any(still_fails) || inputs.pods.playing(Part::Failed).next().is_some());
        self.tell(failure).filter(|_| is_known && is_due)
    }

    /// Keeps new pods from running if they would be ready in spite of their verdict. When the old
    /// pods fail, the release may have migrated their database. So a new pod may then start, and
    /// show that it is healthy.
    fn advance_closure(&self, failure: &FailedRelease, sides: &Sides) -> Option<Action> {
        let (head, inputs) = (self.head, self.inputs);
        let has_lasted =
            sides.new_well_for.min(sides.old_failing_for) >= Some(sides.needed.max(Times::GRACE));
        if has_lasted && sides.owed_gate.is_none() {
            return Some(self.let_through());
        }
        let is_closed = if failure.is_closed {
            halt::is_possible(head, inputs)
                && sides
                    .old_failing_for
                    .is_none_or(|seconds| seconds < Times::GRACE)
        } else {
            halt::can_do_without_new_pods(sides, head, inputs)
        };
        (is_closed != failure.is_closed).then(|| {
            self.with_failure(Some(FailedRelease {
                is_closed,
                ..failure.clone()
            }))
        })
    }

    /// Whether a pod fails at the Unix second `due` or later. A pod that only waits for its restart
    /// shows nothing new. It counts once the restart is overdue, since kubelet's pauses only
    /// double.
    fn still_fails(&self, pod: &Pod, due: i64, bake: i64) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        let has_crashed_again = pod
            .health
            .ends()
            .any(|end| end.is_crash() && end.seen_at >= due);
        // A new pod spec may simply start more slowly than the old one, so a pod spec without a
        // record of a successful start gets the whole deadline.
        let longest_start = match inputs.code().and_then(|code| proofs::of_code(head, code)) {
            Some(_) => pods::starts(&self.rollout, head, inputs).expected(pod),
            None => self.deadline(),
        };
        match Stage::of(pod) {
            Stage::Ready | Stage::Resting | Stage::Unscheduled | Stage::Lost | Stage::Preparing => {
                false
            }
            Stage::Unready | Stage::Uncreatable => true,
            Stage::Starting => has_crashed_again || running_for(pod) >= longest_start,
            Stage::Crashing => {
                has_crashed_again || inputs.now.as_second() >= due + bake + Times::RECOVERY
            }
        }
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
        if failure.is_some() {
            good::take_back_early_proof(self.head, &mut state);
        }
        state.health.failed_release = failure;
        state
    }
}
