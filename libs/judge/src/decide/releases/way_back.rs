//! Returns the new pods of a release to the published files, after its content was rolled back or
//! reverted.
//!
//! Those files were written for the predecessor, so they might stop every new pod. One pod, the
//! *probe*, therefore tries them while the others keep the content of their release:
//!
//! | What happens | What follows |
//! |---|---|
//! | A pod starts on the published files | All new pods follow the published revision |
//! | The probe goes on running with them | All become probes. A program may ignore files that it cannot start on, so the way back to the content stays open |
//! | A probe fails on them | It gets the content back, and only a person can roll back the pod spec with it |
//! | Another pod recovers with the content | An outage was the cause, so the content gets one more try |
//!
//! A pod that serves becomes a probe only if its own pod spec has failed, or a person has asked.

use quorate_crds::{
    ContentRef, Release, ReleaseContent, ReleaseStage, ReplicaState, RollbackCause, RolloutState,
    pod_id,
};

use super::Step;
use crate::{
    decide::{facts::Times, pods::Exposure, rejections::Facts},
    observed::{ObservedCandidate, ReplicaReport},
};

/// The most pods that the published Secret names as probes.
const MAX_PROBES: usize = 100;

/// Why the content of a release is no longer on trial.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ground {
    /// A person has aborted or reverted it.
    Command,
    /// The new pods have failed with it.
    OwnFailure(RollbackCause),
    /// They have failed together with the pods that lack it.
    Outage,
    /// Only the pods of another workload have failed with it.
    FailureOfOthers,
}

impl Ground {
    fn of(release: &Release, state: &RolloutState) -> Self {
        let Some(rollback) = &state.rolled_back else {
            return Self::Command;
        };
        let cause = state.rollback_cause(rollback);
        match state.rejected(&rollback.hash) {
            _ if cause == RollbackCause::Aborted => Self::Command,
            Some(record) if record.is_withdrawn() => Self::Outage,
            Some(record)
                if !record.pod_specs.is_empty()
                    && !record.pod_specs.contains(&release.current.digest) =>
            {
                Self::FailureOfOthers
            }
            _ => Self::OwnFailure(cause),
        }
    }

    /// Whether anything speaks against the content for the new pods.
    fn blames_content(self) -> bool {
        matches!(self, Self::Command | Self::OwnFailure(_))
    }
}

impl Step<'_> {
    /// Moves the release to its next stage, if its content is no longer on trial.
    pub(super) fn find_way_back(self, release: &mut Release, state: &mut RolloutState) {
        let Some(mut content) = release.content.clone() else {
            return;
        };
        let is_on_trial = matches!(content.stage, ReleaseStage::Trying | ReleaseStage::Yielding);
        if is_on_trial && !self.is_wanted(&content, state) {
            content.stage = ReleaseStage::Probing;
            release.current.starts_on = None;
        }
        if matches!(
            content.stage,
            ReleaseStage::Probing | ReleaseStage::Stranded
        ) {
            let ground = Ground::of(release, state);
            content.stage = self.next_stage(release, &content, (ground, state));
            if content.stage == ReleaseStage::Probing {
                self.choose_probes(release, &mut content, (ground, state));
            } else {
                // The content may be bad, so a pod that serves without it does not get it back.
                let pods = self.new_pods(release);
                let serving = pods.iter().filter(|(pod, _)| pod.works());
                let serving: Vec<_> = serving.map(|(pod, _)| pod_id(&pod.pod.uid)).collect();
                let is_over = content.stage == ReleaseStage::Over;
                (content.probes).retain(|probe| !is_over && serving.contains(probe));
            }
            // Pods that are created meanwhile must not start on files that were not written for
            // them, unless the content is the likelier cause of the failure.
            let needs_content = content.stage == ReleaseStage::Stranded || !ground.blames_content();
            release.current.needs = self.kept_candidate(release).filter(|_| needs_content);
            let is_untried = content.stage == ReleaseStage::Probing && content.probes.is_empty();
            if content.stage == ReleaseStage::Stranded || is_untried {
                self.try_once_more(release, &mut content, (ground, state));
            }
        }
        if content.stage == ReleaseStage::Over {
            release.current.follow_published();
        }
        release.content = Some(content);
    }

    fn next_stage(
        self,
        release: &Release,
        content: &ReleaseContent,
        (ground, state): (Ground, &RolloutState),
    ) -> ReleaseStage {
        let (pods, published) = (self.new_pods(release), self.head.revision);
        let refuses = |report: &ReplicaReport| {
            report.state == ReplicaState::Rejected && report.revision == Some(published)
        };
        let is_refused = pods.iter().any(|(_, report)| refuses(report));
        let (with_old_files, with_content): (Vec<_>, Vec<_>) =
            (pods.into_iter()).partition(|(_, report)| report.has_files_of(published));
        // After a revert, the sources have the published files, so no other content is left.
        let is_proof = |(pod, report): &(Exposure<'_>, &ReplicaReport)| {
            runs_on_its_files(*pod, report) && (has_started(*pod) || state.rolled_back.is_none())
        };
        // A pod that crashes from time to time is ready in between, which proves nothing.
        let was_only_unready = matches!(
            ground,
            Ground::Outage | Ground::OwnFailure(RollbackCause::Unready)
        );
        let has_recovered = |(pod, _): &(Exposure<'_>, _)| {
            let rolled_back_at = state.rolled_back.as_ref().map(|of| of.at.as_second());
            pod.works() && pod.incidents().any(|loss| loss.until >= rolled_back_at)
        };
        let was_outage =
            was_only_unready && !content.is_retried && with_content.iter().any(has_recovered);
        if with_old_files.iter().any(is_proof) {
            ReleaseStage::Over
        } else if is_refused || was_outage || with_old_files.iter().any(|(pod, _)| has_failed(*pod))
        {
            ReleaseStage::Stranded
        } else {
            content.stage
        }
    }

    fn choose_probes(
        self,
        release: &Release,
        content: &mut ReleaseContent,
        (ground, state): (Ground, &RolloutState),
    ) {
        let pods = self.new_pods(release);
        let id = |exposure: &Exposure<'_>| pod_id(&exposure.pod.uid);
        let all = || pods.iter().map(|(exposure, _)| exposure);
        (content.probes).retain(|probe| all().any(|pod| id(pod) == *probe));
        let has_probe_lasted = pods.iter().any(|(pod, report)| {
            report.has_files_of(self.head.revision) && runs_on_its_files(*pod, report)
        });
        if has_probe_lasted && ground.blames_content() {
            let others: Vec<_> = (all().map(id))
                .filter(|id| !content.probes.contains(id))
                .take(MAX_PROBES.saturating_sub(content.probes.len()))
                .collect();
            content.probes.extend(others);
        } else if content.probes.is_empty() {
            // A revert in the middle of a release is most likely the rollback of both, which ends
            // the new pods anyway.
            let may_risk_any_pod =
                ground.blames_content() && (state.rolled_back.is_some() || release.since.is_none());
            let is_down = |pod: &Exposure<'_>| {
                let health = &pod.pod.health;
                let has_run = health.start.ready.is_some() || health.crashes() > 0;
                !pod.works() && (has_run || ground.blames_content())
            };
            let probe = all()
                .filter(|pod| may_risk_any_pod || is_down(pod))
                .max_by_key(|pod| (is_down(pod), pod.pod.health.created_at));
            content.probes.extend(probe.map(id));
        }
    }

    /// The candidate of the release, if pods can still read it.
    fn kept_candidate(self, release: &Release) -> Option<ContentRef> {
        let ObservedCandidate::Owned { version, head, .. } = self.context.candidate else {
            return None;
        };
        (release.current.keeps.contains(&head.revision)).then(|| ContentRef {
            uid: version.uid.clone(),
            revision: head.revision,
            hash: head.hash.clone(),
        })
    }

    /// An outage makes pods fail on any files. So if all recover with the content of their release,
    /// that content gets one more try. It also does whenever a password is rotated, because the
    /// password reaches these pods only together with it.
    fn try_once_more(
        self,
        release: &mut Release,
        content: &mut ReleaseContent,
        (ground, state): (Ground, &mut RolloutState),
    ) {
        use RollbackCause::{Crashed, Deadline, NeverWorked, SharedOutage, Unready};
        let Some(rollback) = state.rolled_back.clone() else {
            return;
        };
        let pods = self.new_pods(release);
        let have_recovered = matches!(
            ground,
            Ground::Outage
                | Ground::OwnFailure(Crashed | Deadline | NeverWorked | SharedOutage | Unready)
        ) && content.stage == ReleaseStage::Stranded
            && !pods.is_empty()
            && pods.iter().all(|(pod, _)| pod.is_steady(Times::RECOVERY));
        if self.context.spec.suspend {
            return;
        }
        let password = self.context.desired.iter().find(|new| new.is_rotation);
        let lacks_password = password.is_some_and(|desired| {
            let was_tried = desired.is_known_as(&rollback.hash, rollback.inputs.as_ref());
            !was_tried || !content.is_retried
        });
        let facts = Facts {
            has_changed: lacks_password,
            is_outage_over: have_recovered && !content.is_retried,
            ..Facts::NONE
        };
        if self.bring_back(state, &rollback, facts) {
            content.after = state.highest.max(self.head.revision);
            content.is_retried = true;
            content.probes.clear();
            content.stage = if lacks_password {
                ReleaseStage::Yielding
            } else {
                ReleaseStage::Trying
            };
            release.current.needs = None;
        }
    }
}

/// Whether the application of a pod has started on its present files.
fn has_started(exposure: Exposure<'_>) -> bool {
    exposure.has_started_with_files() || exposure.pod.health.start.oldest_run > Some(exposure.since)
}

/// Whether a pod works with its files: it has started on them, or its probes have had the time to
/// notice a failure.
pub(super) fn runs_on_its_files(exposure: Exposure<'_>, report: &ReplicaReport) -> bool {
    let needed = exposure.notice().cast_signed().max(Times::GRACE);
    let has_lasted =
        exposure.pod.health.listed_at - exposure.since >= needed && exposure.is_steady(needed);
    report.state == ReplicaState::Applied
        && exposure.works()
        && (has_started(exposure) || has_lasted)
}

/// Whether a pod has had its chance with its files, and is down.
pub(super) fn has_failed(exposure: Exposure<'_>) -> bool {
    let health = &exposure.pod.health;
    let cannot_start =
        exposure.has_crashed_anew() || exposure.has_started_with_files() && health.crashes() > 1;
    // A loss of readiness long after the switch of files has another cause.
    let latest = exposure.since + exposure.notice().cast_signed() + Times::STRAY;
    let mut losses = exposure
        .incidents()
        .filter(|incident| incident.until.is_none() && incident.from <= latest);
    let hangs = !health.is_backing_off && losses.any(|loss| exposure.is_overdue(loss));
    !exposure.pod.ready && (cannot_start || hangs)
}
