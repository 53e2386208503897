//! Finds the pods that get a candidate because of what was deployed with it or because they replace
//! another pod, and not by the choice of a step. A step lists them among its canary pods before
//! they have any files, so that sidecars of earlier versions start on the candidate too.

use std::collections::BTreeSet;

use quorate_crds::{
    ActiveRollout, ContentRef, RESTART_WAIT_SECONDS, Release, RestartTrial, head::Head, pod_id,
};

use crate::{
    decide::facts::{RolloutInputs, Traits},
    observed::{Pod, health::PodTemplate, jobs::JobState, protections::Guard},
};

/// The guests of one candidate.
#[derive(Clone, Copy)]
pub(super) struct Guests<'a> {
    pub head: &'a Head,
    pub proposal: &'a ContentRef,
    pub inputs: &'a RolloutInputs,
}

impl<'a> Guests<'a> {
    fn releases(self) -> impl Iterator<Item = (&'a String, &'a Release)> {
        self.head.rollout_state.health.releases.iter()
    }

    /// The restart of a workload, if the candidate came with it.
    pub fn restart(self, workload: &str) -> Option<&'a RestartTrial> {
        let release = self.head.rollout_state.health.releases.get(workload)?;
        release.restart_with(&self.proposal.hash)
    }

    /// The ids of all guests.
    pub fn all(self) -> BTreeSet<String> {
        let mut ids = self.of_restarts();
        ids.extend(self.newcomers().chain(self.of_jobs()));
        ids.extend(self.replacements().cloned());
        ids
    }

    /// The ids of the pods that start on the candidate in the place of a pod that has ended.
    pub fn replacements(self) -> impl Iterator<Item = &'a String> {
        let turnover = self.head.rollout_state.health.turnover.iter();
        let open = turnover.filter(|turnover| turnover.is_open());
        open.flat_map(|turnover| &turnover.replacements)
    }

    /// Those pods that have yet to report. One that does not start in time must not keep the change
    /// from the others.
    pub fn starting_replacements(self) -> impl Iterator<Item = &'a PodTemplate> {
        let (inputs, ids) = (self.inputs, self.replacements().collect::<BTreeSet<_>>());
        inputs.pods.starting().filter(move |pod| {
            let age = inputs.now.as_second() - pod.created_at;
            age < RESTART_WAIT_SECONDS.cast_signed()
                && !inputs.replicas.contains_key(&pod.pod)
                && ids.contains(&pod_id(&pod.pod))
        })
    }

    /// Whether a step without canary pods is about to get one that starts on the candidate. Another
    /// choice would put a second pod at risk.
    pub fn is_replacement_coming(self, active: &ActiveRollout) -> bool {
        let (inputs, turnover) = (self.inputs, &self.head.rollout_state.health.turnover);
        // A StatefulSet or a DaemonSet makes the successor of a pod only when that pod is gone.
        let is_ending_canary = |pod: &Pod| {
            let report = inputs.replicas.get(&pod.uid);
            let ends_at = pod.template().and_then(|template| template.ends_at);
            ends_at.is_some_and(|end| inputs.now.as_second() <= end)
                && report.is_some_and(|report| active.selects(&pod.uid, report.created_at))
        };
        turnover.as_ref().is_some_and(|turnover| turnover.is_open())
            && (self.starting_replacements().next().is_some()
                || inputs.pods.followers().any(is_ending_canary))
    }

    /// The ids of those guests that do not judge the candidate.
    pub fn bystanders(self) -> BTreeSet<String> {
        let of_jobs = self.of_jobs().filter(|_| self.inputs.has_serving_pods());
        self.newcomers().chain(of_jobs).collect()
    }

    fn newcomers(self) -> impl Iterator<Item = String> {
        (self.releases()).filter_map(|(_, release)| release.newcomer.clone())
    }

    fn of_jobs(self) -> impl Iterator<Item = String> {
        let jobs = &self.head.rollout_state.health.jobs;
        let pods = self.inputs.pods.jobs().filter(move |pod| {
            let has_ended = matches!(pod.state, JobState::Failed | JobState::Succeeded);
            let job = jobs.get(&pod.job).filter(|job| job.gets_change);
            !has_ended && job.is_some_and(|job| job.change == self.proposal.hash)
        });
        pods.map(|pod| pod_id(&pod.uid))
    }

    /// The pods of restarts that are about to start on the candidate.
    fn of_restarts(self) -> BTreeSet<String> {
        let inputs = self.inputs;
        let is_deployed = |workload: &String, hash: &String| {
            let release = self.head.rollout_state.health.releases.get(workload);
            let deploy = release.and_then(|release| release.deploy.as_ref());
            deploy.is_some_and(|deploy| deploy.template == *hash)
        };
        let starting = inputs.pods.starting().filter_map(|pod| {
            let (trial, id) = (self.restart(&pod.workload)?, pod_id(&pod.pod));
            (is_deployed(&pod.workload, &pod.hash) && trial.admits(&id)).then_some(id)
        });
        let first_pods = (self.releases()).filter_map(|(workload, _)| {
            Some(self.restart(workload)?.first_pod.as_ref()?.id.clone())
        });
        starting.chain(first_pods).collect()
    }

    /// Whether a pod of a restart is about to start on the candidate, so that the first step needs
    /// no other pod. A pod that does not come in time must not keep the change from the others.
    pub fn is_first_pod_coming(self, step_began: jiff::Timestamp) -> bool {
        let inputs = self.inputs;
        let reporting = inputs.reporting().map(|(pod, _)| pod_id(&pod.uid));
        let reporting: BTreeSet<_> = reporting.collect();
        inputs.seconds_since(step_began) < RESTART_WAIT_SECONDS
            && !self.of_restarts().is_subset(&reporting)
    }

    /// A protected Deployment that still judges the release with which the candidate came. That
    /// includes one whose halt ends when its pods recover, since the candidate may be their cure.
    pub fn undecided_guard(self) -> Option<&'a String> {
        let is_undecided = |guard: &Guard| match guard {
            Guard::Idle => false,
            Guard::Judging => true,
            Guard::Halted(failure) => !Traits::of(failure.cause).outlasts_readiness,
        };
        let mut releases = self.releases();
        let (workload, _) = releases.find(|(workload, release)| {
            self.inputs.guards.get(*workload).is_some_and(is_undecided)
                && release.tries(&self.proposal.hash)
        })?;
        Some(workload)
    }
}
