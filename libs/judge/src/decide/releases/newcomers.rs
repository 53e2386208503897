//! Gives the change that is on trial to a new pod that cannot start on the published files.
//!
//! A deploy that adds a member to a StatefulSet often adds its name to the config too. The template
//! stays as it is, so the new member gets the change at once, and any other new pod when it fails
//! to start. Such a *newcomer* may be down for any other reason, so it judges nothing until it
//! works, and a workload has one at a time.

use quorate_crds::{Release, Turnover, pod_id};

use super::{Step, change::Change, content::fails_to_start};
use crate::{
    decide::{facts::Times, pods::Exposure},
    observed::{Part, ReplicaReport},
};

impl Step<'_> {
    /// Chooses the newcomer of a workload, or ends its part.
    pub(super) fn follow_newcomer(
        self,
        release: &mut Release,
        change: &Change<'_>,
        turnover: Option<&Turnover>,
    ) {
        let (inputs, present) = (self.context.inputs, release.newcomer.take());
        let Some(active) = (self.head.rollout_state.rollout.as_ref())
            .filter(|_| change.step.is_some() && !change.is_withheld())
        else {
            return;
        };
        let pods = self.new_pods(release);
        let replaces_a_pod =
            |uid: &str| turnover.is_some_and(|of| of.replacements.contains(&pod_id(uid)));
        let is_down = |id: &String| {
            let mut working = pods.iter().filter(|(exposure, _)| exposure.works());
            inputs.pods.templates().any(|pod| pod_id(&pod.pod) == *id)
                && !working.any(|(exposure, _)| pod_id(&exposure.pod.uid) == *id)
        };
        // If no other pod can judge the change, the step chooses among the pods that are down.
        let has_judges = (inputs.following()).any(|(pod, _)| pod.ready && pod.rights().tries);
        let earliest = change.proposed_at().as_second() - Times::RELEASE_LEAD;
        let needs_change = |(exposure, report): &&(Exposure<'_>, &ReplicaReport)| {
            let (pod, health) = (exposure.pod, &exposure.pod.health);
            let has_worked = Exposure { pod, since: 0 }.has_worked() || exposure.works();
            pod.part == Part::Ordinary
                && health.created_at >= earliest
                && !active.selects(&pod.uid, report.created_at)
                && !has_worked
                && fails_to_start(*exposure, report)
        };
        let next = || {
            let oldest = (pods.iter().filter(needs_change))
                .min_by_key(|(exposure, _)| exposure.pod.health.created_at)?;
            Some(pod_id(&oldest.0.pod.uid))
        };
        // A member that replaces no pod belongs to a scale-up. Its first start may store
        // what it has read, so it must not have to fail first.
        let new_member = || {
            let is_ordinary = !release.tries(change.hash) && !inputs.has_lost_pods;
            let member = inputs.pods.starting().find(|pod| {
                pod.workload == self.workload
                    && pod.kind == Some("statefulset")
                    && pod.created_at >= change.written_at(false) - Times::RELEASE_LAG
                    && release.current.has(&pod.hash)
                    && !inputs.replicas.contains_key(&pod.pod)
                    && !replaces_a_pod(&pod.pod)
            });
            member.filter(|_| is_ordinary).map(|pod| pod_id(&pod.pod))
        };
        if has_judges {
            release.newcomer = present.filter(is_down).or_else(next).or_else(new_member);
        }
    }
}
