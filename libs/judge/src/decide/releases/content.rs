//! Decides which content comes with a new pod spec.
//!
//! Content does if it was written while that pod spec replaces a predecessor, or shortly before. If
//! the new pods cannot start, the newest content gets one try whatever its age. Content that only
//! the predecessors have rejected returns for that trial.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec, RejectedKind, Rejection, Release, ReleaseContent, ReleaseStage,
    Releases, ReplicaState, RolledBack, RolloutState, Strategy,
};

use super::{NEW_PODS, Step, change::Standing};
use crate::{
    decide::{
        facts::{Desired, RolloutInputs, Times, rollout_of},
        pods::Exposure,
        rejections::Rejections,
        rollout,
    },
    observed::{ObservedCandidate, ReplicaReport},
};

/// The rule of a user that keeps a candidate from pods which no step has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restraint {
    /// `spec.pin`.
    Pin,
    /// `spec.suspend`.
    Suspension,
    /// The command `pause`, or a pause step that is still ahead.
    Pause,
    /// A step by label, zone or node that is not complete.
    TargetedStep,
}

/// The rule that keeps unpublished content from the starting pods of a release.
#[must_use]
pub fn restraint(
    spec: &DistributedConfigSpec,
    step: Option<usize>,
    inputs: &RolloutInputs,
) -> Option<Restraint> {
    let rollout = rollout_of(spec);
    let ahead = || rollout.steps.iter().skip(step.unwrap_or_default());
    if spec.pin.is_some() {
        Some(Restraint::Pin)
    } else if spec.suspend {
        Some(Restraint::Suspension)
    } else if rollout.strategy == Strategy::Immediate {
        None
    } else if inputs.control.paused || ahead().any(|step| step.pause.is_some()) {
        Some(Restraint::Pause)
    } else {
        (ahead().any(quorate_crds::Step::is_targeted)).then_some(Restraint::TargetedStep)
    }
}

/// The digests of all pod specs that are being replaced. One chart may replace several at once.
pub(super) fn replaced_specs(releases: &Releases) -> BTreeSet<String> {
    let open = releases.values().filter(|release| release.since.is_some());
    open.flat_map(|release| &release.predecessors)
        .map(|spec| spec.digest.clone())
        .collect()
}

/// Whether a pod has refused its first files, has crashed, or hangs in its start.
pub(super) fn fails_to_start(exposure: Exposure<'_>, report: &ReplicaReport) -> bool {
    let health = &exposure.pod.health;
    let has_no_files = report.state == ReplicaState::Rejected && report.running_revision.is_none();
    let hangs = (health.start.running_since)
        .is_some_and(|start| health.listed_at - start >= Times::STRAY + health.probes.startup);
    has_no_files || health.crashes() > 0 || hangs
}

impl<'a> Step<'a> {
    /// Records which content is on trial with the newest pod spec, and whether its pods start on
    /// it. `replaced` has the digests of the pod specs that no longer judge.
    pub(super) fn follow_content(
        self,
        release: &mut Release,
        replaced: &BTreeSet<String>,
        state: &mut RolloutState,
    ) {
        if let Ok(desired) = self.context.desired {
            match self.standing(desired) {
                Standing::Published => self.take_published(release, state),
                Standing::Pending => self.take_pending(release, desired),
                Standing::Rejected(rollback) => {
                    self.take_rejected(release, (desired, rollback), replaced, state);
                }
            }
            if desired.is_rotation && !self.context.spec.suspend {
                self.take_edit_behind_rotation(release, replaced, state);
            }
        }
        let active = state.rollout.as_ref();
        let on_trial = release.content.as_ref().filter(|content| {
            content.stage == ReleaseStage::Trying && content.hash != self.head.hash
        });
        release.current.starts_on = on_trial.map(|content| content.hash.clone()).filter(|hash| {
            let own = active.filter(|active| active.proposal.hash == *hash);
            let step = own.and_then(|active| active.mode.step());
            restraint(self.context.spec, step, self.context.inputs).is_none()
        });
    }

    fn standing(self, desired: &Desired) -> Standing<'a> {
        Standing::of(desired, self.context, self.head)
    }

    /// Whether the content of the release is on trial, or is about to be.
    pub(super) fn is_wanted(self, content: &ReleaseContent, state: &RolloutState) -> bool {
        let mut active = state.rollout.iter();
        let is_desired = self.context.desired.as_ref().is_ok_and(|desired| {
            let is_rejected = matches!(self.standing(desired), Standing::Rejected(_));
            let is_held = is_rejected && state.rolled_back.is_some();
            (desired.hash == content.hash && !is_held)
                || (desired.is_rotation && content.stage == ReleaseStage::Yielding)
        });
        is_desired
            || content.hash == self.head.hash
            || active.any(|of| of.proposal.hash == content.hash)
    }

    fn came_with(release: &Release, written_at: Timestamp) -> bool {
        (release.since)
            .is_some_and(|since| written_at.as_second() >= since.as_second() - Times::RELEASE_LEAD)
    }

    /// Whether the new pods have failed on the published files, and none has worked.
    fn cannot_start(self, release: &Release) -> bool {
        let pods = self.new_pods(release);
        let has_failed = (pods.iter()).any(|(exposure, report)| fails_to_start(*exposure, report));
        release.since.is_some() && has_failed && !pods.iter().any(|(exposure, _)| exposure.works())
    }

    /// When the content of this revision was first proposed or published.
    fn written_at(self, revision: i64) -> Option<Timestamp> {
        match self.context.candidate {
            ObservedCandidate::Owned { head, .. } if head.revision == revision => {
                Some(head.decided_at)
            }
            _ => Some(self.context.log.get(&revision)?.time),
        }
    }

    /// The old pods have the content already. From now on, the new pods judge it.
    fn take_published(self, release: &mut Release, state: &RolloutState) {
        let head = self.head;
        let is_change = head.previous_hash.is_some() && head.restored.is_none();
        // A bad image must not take back a password that was rotated just before it.
        let is_rotation = self.context.spec.has_independent_source()
            && (state.health.secrets.as_ref()).is_none_or(|secrets| secrets.since == head.revision);
        let came_with_it = is_change && !is_rotation && Self::came_with(release, head.decided_at);
        if came_with_it && release.content.is_none() {
            release.content = Some(trial(&head.hash, head.revision - 1));
        }
    }

    fn take_pending(self, release: &mut Release, desired: &Desired) {
        let (head, state) = (self.head, &self.head.rollout_state);
        let active = state.rollout.as_ref();
        let own = active.filter(|of| desired.is_known_as(&of.proposal.hash, of.inputs.as_ref()));
        let hash = own.map_or(&desired.hash, |active| &active.proposal.hash);
        let after = own.map_or(state.highest.max(head.revision), |of| {
            of.proposal.revision - 1
        });
        let Some(content) =
            (release.content.as_mut()).filter(|content| content.stage != ReleaseStage::Over)
        else {
            let written_at = own.and_then(|active| self.written_at(active.proposal.revision));
            let inputs = self.context.inputs;
            let admits_every_start = inputs.defaults.has_default_steps && !inputs.control.paused;
            let came_with_it = (admits_every_start && release.since.is_some())
                || Self::came_with(release, written_at.unwrap_or(inputs.now));
            if !desired.is_rotation && (came_with_it || self.cannot_start(release)) {
                release.content = Some(trial(hash, after));
            }
            return;
        };
        let is_on_trial = content.stage == ReleaseStage::Trying;
        let rules = rollout_of(self.context.spec);
        let finishes_first = active.is_some_and(|active| {
            active.proposal.hash == content.hash
                && rollout::finishes_first((&rules, head), active, self.context.inputs)
        });
        if is_on_trial && (content.hash == *hash || finishes_first) {
            return;
        }
        if content.hash == head.hash && release.since.is_none() {
            release.content = None;
        } else if desired.is_rotation && content.hash != head.hash {
            if is_on_trial {
                content.stage = ReleaseStage::Yielding;
            }
        } else {
            *content = ReleaseContent {
                harms_predecessors: content.harms_predecessors,
                is_retried: content.is_retried && content.stage == ReleaseStage::Yielding,
                ..trial(hash, after)
            };
            release.current.needs = None;
            // Pods that have left the rejected content must not return to it for its correction.
            let pods = self.new_pods(release);
            let has_left = |(pod, report): &(Exposure<'_>, &ReplicaReport)| {
                report.has_files_of(head.revision) && pod.works()
            };
            if !pods.is_empty() && pods.iter().all(has_left) {
                release.current.hold = None;
            }
        }
    }

    fn take_rejected(
        self,
        release: &mut Release,
        (desired, rollback): (&Desired, &RolledBack),
        replaced: &BTreeSet<String>,
        state: &mut RolloutState,
    ) {
        let (spec, before) = (self.context.spec, &self.head.rollout_state);
        let own = (release.content.as_ref())
            .filter(|content| content.hash == desired.hash || content.hash == rollback.hash);
        let came_with_it = match &release.content {
            _ if own.is_some() => true,
            Some(content) if content.stage != ReleaseStage::Over => return,
            _ => Self::came_with(
                release,
                self.written_at(rollback.revision).unwrap_or(rollback.at),
            ),
        };
        let record = before.rejected(&rollback.hash);
        let is_verdict_outdated = record.is_none_or(|record| record.pod_specs.is_subset(replaced));
        // Under Immediate, a try costs all pods of the other workloads.
        let costs_little = rollout_of(spec).strategy != Strategy::Immediate;
        let has_new_judges = (came_with_it && is_verdict_outdated)
            || (self.cannot_start(release) && (is_verdict_outdated || costs_little));
        let may_try = !desired.is_rotation && !spec.suspend && is_untried(own, rollback);
        if has_new_judges && may_try && self.bring_back(state, rollback, NEW_PODS) {
            release.content = Some(ReleaseContent {
                harms_predecessors: true,
                ..trial(&desired.hash, before.highest.max(self.head.revision))
            });
        }
    }

    /// While an edit is rejected, a new password goes out with the old files. The new pods may be
    /// the only ones left, and cannot start on those, so neither would ever pass. An edit that only
    /// the predecessors have rejected therefore returns at once.
    fn take_edit_behind_rotation(
        self,
        release: &mut Release,
        replaced: &BTreeSet<String>,
        state: &mut RolloutState,
    ) {
        if release
            .stage()
            .is_some_and(|stage| stage != ReleaseStage::Over)
        {
            return;
        }
        let before = &self.head.rollout_state;
        let has_parts = |rejection: &Rejection| rejection.stands() && !rejection.parts.is_empty();
        let mut all = before.health.rejections.iter();
        let Some(edit) = all.find(|of| has_parts(of) && of.kind != RejectedKind::Independent)
        else {
            return;
        };
        let rollback = &edit.rollback;
        let written_at = self.written_at(rollback.revision).unwrap_or(rollback.at);
        let is_verdict_outdated = !edit.pod_specs.is_empty() && edit.pod_specs.is_subset(replaced);
        let is_needed = Self::came_with(release, written_at) || self.cannot_start(release);
        let own = (release.content.as_ref()).filter(|content| content.hash == rollback.hash);
        let is_due = is_verdict_outdated && is_needed && is_untried(own, rollback);
        if !is_due || !self.bring_back(state, rollback, NEW_PODS) {
            return;
        }
        // Whatever the new pods have rejected, they lacked the edit.
        Rejections::of(state)
            .forget(|other| has_parts(other) && other.pod_specs.contains(&release.current.digest));
        release.content = Some(ReleaseContent {
            stage: ReleaseStage::Yielding,
            harms_predecessors: true,
            ..trial(&rollback.hash, before.highest.max(self.head.revision))
        });
    }
}

/// Whether a release has yet to try the change of a rollback, given its record of that change. One
/// that was rejected before may have been written again for this release.
fn is_untried(own: Option<&ReleaseContent>, rollback: &RolledBack) -> bool {
    own.is_none_or(|own| own.stage == ReleaseStage::Trying && rollback.revision <= own.after)
}

fn trial(hash: &str, after: i64) -> ReleaseContent {
    ReleaseContent {
        hash: hash.to_owned(),
        stage: ReleaseStage::Trying,
        after,
        harms_predecessors: false,
        is_retried: false,
        follows_abort: false,
        probes: BTreeSet::new(),
    }
}
