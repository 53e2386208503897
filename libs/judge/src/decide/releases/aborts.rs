//! Brings the published files to the older pods of a release that was aborted.
//!
//! Those pods were held on their files, because the published files were written for their
//! successor. When their pod spec becomes the newest again, the published files might stop them all
//! at once. So they keep their hold while one of them, the *probe*, tries the published files:
//!
//! | What happens | What follows |
//! |---|---|
//! | The probe works | All pods follow the published revision |
//! | It fails | It gets its files back, and the health gate rolls the published revision back |
//! | A later change passes its canary steps, or has other Secrets | All pods get that change |

use std::collections::BTreeSet;

use quorate_crds::{Release, ReleaseContent, ReleaseStage, ReplicaState, RolloutState, pod_id};

use super::{
    Step,
    change::Change,
    holds::secrets_since,
    way_back::{has_failed, runs_on_its_files},
};
use crate::observed::health::Incident;

impl Step<'_> {
    /// Follows the return of a pod spec that has a hold. Returns whether that return is going on.
    pub(super) fn follow_abort(
        self,
        release: &mut Release,
        change: &Change<'_>,
        state: &RolloutState,
    ) -> bool {
        let head = self.head;
        let before = head.rollout_state.health.releases.get(self.workload);
        let has_returned = before.is_some_and(|of| of.current.digest != release.current.digest);
        let going_on = release.content.take_if(|content| content.follows_abort);
        let Some(hold) = (release.current.hold).filter(|_| has_returned || going_on.is_some())
        else {
            return false;
        };
        // A deploy tool that rolls back both the pod spec and the files makes a release like any
        // other.
        let has_password = self.context.desired.iter().any(|new| new.is_rotation);
        if change.is_pending()
            && !change.hash.is_empty()
            && release.since.is_some()
            && !has_password
        {
            return false;
        }
        let mut content = going_on
            .filter(|content| content.after == head.revision)
            .unwrap_or_else(|| ReleaseContent {
                hash: head.hash.clone(),
                stage: ReleaseStage::Probing,
                after: head.revision,
                harms_predecessors: false,
                is_retried: false,
                follows_abort: true,
                probes: BTreeSet::new(),
            });
        if content.stage == ReleaseStage::Probing {
            self.probe(release, &mut content, change);
        }
        if content.stage == ReleaseStage::Over || hold.secrets_of < secrets_since(state, head) {
            release.current.follow_published();
            return false;
        }
        release.content = Some(content);
        true
    }

    /// Chooses the probe, or draws the conclusion from what it has done.
    fn probe(self, release: &Release, content: &mut ReleaseContent, change: &Change<'_>) {
        let (pods, published) = (self.new_pods(release), self.head.revision);
        let probe = (pods.iter()).find(|(of, _)| content.probes.contains(&pod_id(&of.pod.uid)));
        let Some((exposure, report)) = probe else {
            // While pods of the aborted pod spec are left, a revert of the files may still follow.
            let is_at_rest = release.since.is_none() && !change.is_pending();
            let youngest = (pods.iter().map(|(exposure, _)| exposure))
                .filter(|_| is_at_rest)
                .max_by_key(|exposure| (exposure.works(), exposure.pod.health.created_at));
            content.probes = youngest.iter().map(|of| pod_id(&of.pod.uid)).collect();
            return;
        };
        let has_refused =
            report.state == ReplicaState::Rejected && report.revision == Some(published);
        let has_them = report.has_files_of(published);
        // One crash is enough, since the probe has served with the same pod spec until now.
        let has_crashed = exposure.incidents().any(Incident::is_crash);
        if has_refused || (has_them && (has_crashed || has_failed(*exposure))) {
            content.stage = ReleaseStage::Stranded;
            content.probes.clear();
        } else if has_them && runs_on_its_files(*exposure, report) && exposure.is_steady(0) {
            content.stage = ReleaseStage::Over;
        }
    }
}
