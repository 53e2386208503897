//! Lets a StatefulSet begin its release although its old pods fail on the new files.
//!
//! Its controller creates no pod while a member is down, so the operator would never see the pod
//! spec for which the files were written. The health gate ends that deadlock by its rollback.
//! Without the gate, the members get their earlier files for as long as a release may follow its
//! content. If none follows, they get the published files again, and their failure is reported.

use quorate_crds::{Hold, Release, RolloutState, Strategy};

use super::{
    Step,
    holds::{has_own_files, secrets_since},
    way_back::has_failed,
};
use crate::{
    decide::{
        facts::{Times, rollout_of, words::name_list},
        pods::{Baseline, Exposure},
    },
    observed::ReplicaReport,
};

impl Step<'_> {
    /// Begins or ends that wait. Returns whether the members are to have their earlier files.
    pub(super) fn await_release(self, release: &mut Release, state: &mut RolloutState) -> bool {
        let (head, inputs) = (self.head, self.context.inputs);
        let keeps_secrets = |hold: &Hold| hold.secrets_of >= secrets_since(state, head);
        let Some(since) = release.awaited_since else {
            let earlier = self.revision_before_deploy().map(|revision| Hold {
                revision,
                secrets_of: revision,
            });
            let hold = earlier.filter(|hold| {
                self.is_blocked(release)
                    && keeps_secrets(hold)
                    && self.may_still_follow(release, *hold, 0)
            });
            if hold.is_some() {
                (release.current.hold, release.awaited_since) = (hold, Some(inputs.now));
            }
            return hold.is_some();
        };
        let hold = release.current.hold.filter(keeps_secrets);
        let waited = inputs.seconds_since(since).cast_signed();
        if hold.is_some_and(|hold| self.may_still_follow(release, hold, waited)) {
            return true;
        }
        (release.current.hold, release.awaited_since) = (None, None);
        // These pods have just been down, so their next failure would not count by itself.
        if head.decided_at <= since {
            let pods = self.new_pods(release);
            let names = name_list(pods.iter().map(|(member, _)| member.pod.name.as_str()));
            (state.blamed).get_or_insert_with(|| format!("{names} went down with it"));
        }
        false
    }

    /// The revision on which the members ran before the change. One deploy may write several
    /// sources, so a revision that was replaced within moments does not count.
    fn revision_before_deploy(self) -> Option<i64> {
        let mut replaced_at = self.head.decided_at;
        let earlier = || self.context.log.range(..self.head.revision);
        let lasting = earlier().rfind(|(_, entry)| {
            let lasted = replaced_at.as_second() - entry.time.as_second();
            replaced_at = entry.time;
            lasted > Times::NEXT_RELEASE_STEP
        });
        let (revision, entry) = lasting.or_else(|| earlier().next())?;
        (entry.hash != self.head.hash).then_some(*revision)
    }

    /// Whether at least half of the members have failed on a recent change that nothing rolls back.
    fn is_blocked(self, release: &Release) -> bool {
        let (head, inputs) = (self.head, self.context.inputs);
        let rollout = rollout_of(self.context.spec);
        let is_unguarded = rollout.health_gate().is_none() && rollout.strategy != Strategy::Canary;
        let is_recent_change = head.restored.is_none()
            && inputs.seconds_since(head.decided_at).cast_signed() < Times::RELEASE_LEAD;

        let fails = |(member, report): &&(Exposure<'_>, &ReplicaReport)| {
            let incidents: Vec<_> = member.incidents().collect();
            member.pod.health.is_member
                && report.has_files_of(head.revision)
                && member.baseline() != Baseline::Unhealthy
                && !member.has_started_with_files()
                && member.failure(&incidents).is_some()
        };
        let pods = self.new_pods(release);
        let failing = pods.iter().filter(fails).count();
        is_unguarded
            && is_recent_change
            && !has_own_files(release)
            && failing > 0
            && failing * 2 >= pods.len()
    }

    /// Whether the earlier files may help, and the controller has yet to have its chance.
    fn may_still_follow(self, release: &Release, hold: Hold, waited: i64) -> bool {
        let pods = self.new_pods(release);
        let is_futile = pods.iter().any(|(member, report)| {
            let still_hangs = !member.pod.ready && member.hangs_on_from(Some(member.since));
            report.has_files_of(hold.revision) && (has_failed(*member) || still_hangs)
        });
        let is_settled = !self.context.inputs.has_lost_pods
            && (pods.iter()).all(|(member, _)| member.is_steady(0) && !member.pod.terminating);
        let deadline = rollout_of(self.context.spec).progress_deadline().seconds();
        let has_time =
            waited < Times::RELEASE_LEAD || (!is_settled && waited < deadline.cast_signed());
        has_time && !is_futile
    }
}
