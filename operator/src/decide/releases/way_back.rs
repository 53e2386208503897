//! Takes the new pods of a release back to the published files, after its content was rolled back
//! or reverted.
//!
//! Those files were written for the predecessor, so they might take down every new pod that still
//! serves. The pods that are down try them first, or else a single one. If that works, the others
//! follow. If it fails, all new pods keep the content of their release, and only a person can take
//! both back.

use quorate_crds::{
    ContentRef, Release, ReleaseContent, ReleaseStage, ReplicaState, RollbackCause, RolloutState,
    pod_id,
};

use super::{Step, content::give_another_try};
use crate::{
    decide::{facts::Times, pods::Exposure},
    store::{ObservedCandidate, ReplicaReport},
};

/// The most pods that a head names as probes.
const MAX_PROBES: usize = 100;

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
        match content.stage {
            ReleaseStage::Probing => self.probe(release, &mut content, state),
            ReleaseStage::Stranded => self.wait_for_person(release, &mut content, state),
            ReleaseStage::Trying | ReleaseStage::Yielding | ReleaseStage::Over => {}
        }
        if content.stage != ReleaseStage::Probing {
            content.probes.clear();
        }
        if content.stage == ReleaseStage::Over {
            release.current.follow_published();
        }
        release.content = Some(content);
    }

    fn probe(self, release: &mut Release, content: &mut ReleaseContent, state: &RolloutState) {
        let (pods, published) = (self.new_pods(release), self.head.revision);
        let with_old_files = || {
            pods.iter()
                .filter(|(_, report)| report.has_files_of(published))
        };
        let refuses = |report: &ReplicaReport| {
            report.state == ReplicaState::Rejected && report.revision == Some(published)
        };
        if with_old_files().any(|(exposure, report)| has_passed(*exposure, report)) {
            content.stage = ReleaseStage::Over;
        } else if with_old_files().any(|(exposure, _)| has_failed(*exposure))
            || pods.iter().any(|(_, report)| refuses(report))
        {
            content.stage = ReleaseStage::Stranded;
            release.current.needs = self.kept_candidate(release);
        } else {
            let id = |exposure: &Exposure<'_>| pod_id(&exposure.pod.uid);
            let all = || pods.iter().map(|(exposure, _)| exposure);
            content
                .probes
                .retain(|probe| all().any(|pod| id(pod) == *probe));
            let room = MAX_PROBES.saturating_sub(content.probes.len());
            content
                .probes
                .extend(all().filter(|pod| !pod.works()).take(room).map(id));
            // A revert in the middle of a release is most likely the rollback of both, which ends
            // the new pods anyway.
            let may_risk_a_pod = state.rolled_back.is_some() || release.since.is_none();
            if content.probes.is_empty() && may_risk_a_pod {
                content
                    .probes
                    .extend(all().max_by_key(|pod| pod.pod.health.created_at).map(id));
            }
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
    /// that gets one more try. It also does when a password is rotated, which reaches these pods
    /// only together with it.
    fn wait_for_person(
        self,
        release: &mut Release,
        content: &mut ReleaseContent,
        state: &mut RolloutState,
    ) {
        use RollbackCause::{Crashed, Deadline, NeverWorked, SharedOutage, Unready};
        let (pods, published) = (self.new_pods(release), self.head.revision);
        if (pods.iter())
            .any(|(pod, report)| report.has_files_of(published) && has_passed(*pod, report))
        {
            content.stage = ReleaseStage::Over;
            return;
        }
        if release.current.needs != self.kept_candidate(release) {
            release.current.needs = None;
        }
        let Some(rollback) = state.rolled_back.clone().filter(|_| !content.is_retried) else {
            return;
        };
        let cause = state.rollback_cause(&rollback);
        let have_recovered = matches!(
            cause,
            Crashed | Deadline | NeverWorked | SharedOutage | Unready
        ) && !pods.is_empty()
            && pods.iter().all(|(pod, _)| pod.is_steady(Times::RECOVERY));
        let lacks_password = (self.context.desired.iter()).any(|desired| desired.is_rotation);
        let may_return = cause != RollbackCause::Aborted && !self.context.spec.suspend;
        if may_return && (have_recovered || lacks_password) {
            give_another_try(state, self.head, &rollback);
            content.after = state.highest.max(published);
            content.is_retried = true;
            content.stage = if lacks_password {
                ReleaseStage::Yielding
            } else {
                ReleaseStage::Trying
            };
            release.current.needs = None;
        }
    }
}

/// Whether a pod works with its files: it has started on them, or its probes have had the time to
/// notice a failure.
fn has_passed(exposure: Exposure<'_>, report: &ReplicaReport) -> bool {
    let health = &exposure.pod.health;
    let has_started =
        exposure.has_started_with_files() || health.start.oldest_run > Some(exposure.since);
    let needed = exposure.notice().cast_signed().max(Times::GRACE);
    let has_lasted = health.listed_at - exposure.since >= needed && exposure.is_steady(0);
    report.state == ReplicaState::Applied && exposure.works() && (has_started || has_lasted)
}

/// Whether a pod has had its chance with its files, and is down.
fn has_failed(exposure: Exposure<'_>) -> bool {
    let health = &exposure.pod.health;
    let cannot_start =
        exposure.has_crashed_anew() || exposure.has_started_with_files() && health.crashes() > 1;
    let mut losses = exposure
        .incidents()
        .filter(|incident| incident.until.is_none());
    let hangs = !health.is_backing_off && losses.any(|loss| exposure.is_overdue(loss));
    !exposure.pod.ready && (cannot_start || hangs)
}
