//! Lets a change that comes with a restart be the first files of the restarted pods.
//!
//! A *restart* is a new template with an unchanged pod spec, as after `kubectl rollout restart` or
//! a chart's checksum. Its pods can use the published files too, so the change keeps its canary:
//! one pod starts on it, and all do once the first step has passed. Until then, the further pods of
//! a Deployment wait for their files, as long as that costs no capacity. Under the default steps, a
//! pod that cannot wait starts on the change.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{
    Deploy, FirstPod, FurtherPods, RESTART_WAIT_SECONDS, Release, ReleaseStage, RestartTrial,
    Strategy, pod_id,
};

use super::{Step, change::Change, template_in};
use crate::{
    decide::facts::{Times, rollout_of},
    observed::health::PodTemplate,
};

impl<'a> Step<'a> {
    /// The templates of the workload's staying pods, one for each pod.
    fn templates(self) -> Vec<&'a PodTemplate> {
        let all = self.context.inputs.pods.templates();
        let own = all.filter(|template| template.workload == self.workload);
        let by_pod: BTreeMap<_, _> = own.map(|template| (&template.pod, template)).collect();
        by_pod.into_values().collect()
    }

    /// The hashes of the templates that have any pod, also one that is being deleted.
    fn templates_in_use(self) -> impl Iterator<Item = &'a str> {
        let inputs = self.context.inputs;
        let listed = inputs.pods.enrolled();
        let listed = listed.filter_map(move |pod| template_in(self.workload, pod));
        listed.chain(self.templates().into_iter().map(|of| of.hash.as_str()))
    }

    /// Records the newest template of the workload, which is the one whose oldest pod is youngest.
    pub(super) fn note_deploy(self, release: &mut Release, change: &Change<'_>) {
        let mut first_pods = BTreeMap::new();
        for pod in self.templates() {
            let first = first_pods.entry(&pod.hash).or_insert(pod.created_at);
            *first = pod.created_at.min(*first);
        }
        first_pods.retain(|template, _| release.current.has(template));
        let known = release.deploy.as_ref().map(|deploy| &deploy.template);
        let Some((newest, created_at)) = (first_pods.into_iter())
            .max_by_key(|(template, created_at)| (*created_at, Some(*template) == known))
        else {
            return;
        };
        let now = self.context.inputs.now;
        let since = Timestamp::from_second(created_at).map_or(now, |at| at.min(now));
        let before = self.head.rollout_state.health.releases.get(self.workload);
        let is_new = match &release.deploy {
            // An older template is the newest again only when the newer one gets no more pods.
            Some(deploy) if since < deploy.since && release.current.has(&deploy.template) => {
                let has_pods = self.templates_in_use().any(|hash| hash == deploy.template);
                !has_pods && !self.context.inputs.has_lost_pods
            }
            Some(deploy) => deploy.template != *newest,
            None => before.map_or(release.since.is_some(), |of| !of.current.has(newest)),
        };
        if is_new {
            release.deploy = Some(Deploy {
                template: newest.clone(),
                since,
                restart: None,
                older_starts: None,
            });
        }
        // A rollback of a checksum brings an earlier template back. Its sidecars wait for the
        // operator only if that template is no longer listed.
        if change.is_pending() && rollout_of(self.context.spec).strategy != Strategy::Immediate {
            let in_use: Vec<_> = self.templates_in_use().collect();
            let deployed = release.deploy.as_ref().map(|deploy| &deploy.template);
            (release.current.templates)
                .retain(|hash| in_use.contains(&hash.as_str()) || Some(hash) == deployed);
        }
    }

    /// Whether the workload is still replacing its pods with those of this template.
    pub(super) fn is_rolling_out(self, deploy: &Deploy) -> bool {
        let inputs = self.context.inputs;
        let mut new = self.templates();
        new.retain(|pod| pod.hash == deploy.template);
        let deadline = rollout_of(self.context.spec).progress_deadline().seconds();
        let is_moving = (new.iter())
            .any(|pod| inputs.now.as_second() - pod.created_at < deadline.cast_signed());
        let has_old_pods = self.templates().len() > new.len();
        let working = self.pods(|template| template == deploy.template);
        let working = working.iter().filter(|(pod, _)| pod.works()).count();
        let is_recent = inputs.seconds_since(deploy.since).cast_signed() < Times::RELEASE_LEAD;
        is_moving && (has_old_pods || (is_recent && working < new.len()))
    }

    /// Begins, continues or ends the trial of a change with a restart.
    pub(super) fn follow_restart(self, release: &mut Release, change: &Change<'_>) {
        let is_release = release.since.is_some()
            || (release.stage()).is_some_and(|stage| stage != ReleaseStage::Over);
        let Some(deploy) = &mut release.deploy else {
            return;
        };
        let earlier = deploy.restart.take();
        if !change.is_pending() || change.hash.is_empty() {
            // The record of a change that has failed names the pods that have started on it.
            let failed = earlier.filter(|trial| trial.hash != self.head.hash);
            deploy.restart = failed.map(|trial| RestartTrial {
                has_ended: true,
                ..trial
            });
            return;
        }
        let going_on = earlier.filter(|trial| !trial.has_ended);
        let is_in_window = self.context.inputs.defaults.has_default_steps
            || change.proposed_at().as_second() >= deploy.since.as_second() - Times::RELEASE_LEAD;
        let came_with_it = going_on.iter().any(|trial| trial.hash == change.hash)
            || (is_in_window && self.is_rolling_out(deploy));
        let has_trial = rollout_of(self.context.spec).strategy != Strategy::Immediate;
        if is_release || !came_with_it || !has_trial || change.is_withheld() {
            return;
        }
        let mut trial = going_on.unwrap_or(RestartTrial {
            hash: String::new(),
            first_pod: None,
            further_pods: FurtherPods::Wait,
            began: None,
            size: 0,
            has_ended: false,
        });
        // A first pod that has started already would only reload a newer change.
        if trial.hash != change.hash {
            change.hash.clone_into(&mut trial.hash);
            trial.first_pod.take_if(|first| self.has_files(&first.id));
            if trial.further_pods == FurtherPods::StartOnChange {
                trial.further_pods = FurtherPods::Wait;
            }
        }
        if self.admits_all_pods(change) {
            trial.further_pods = FurtherPods::StartOnChange;
        } else {
            self.choose_first_pod(&mut trial, &deploy.template);
            trial.further_pods = self.further_pods(&trial, &deploy.template);
        }
        deploy.restart = Some(trial);
    }

    /// Whether no first pod is needed. Under Quorum, pods wait for the vote by themselves. A
    /// protected Deployment needs one, since it has no canary for a new annotation.
    fn admits_all_pods(self, change: &Change<'_>) -> bool {
        change.step > Some(0) || rollout_of(self.context.spec).strategy == Strategy::Quorum
    }

    fn has_files(self, id: &str) -> bool {
        let mut reports = self.context.inputs.replicas.values();
        reports.any(|report| pod_id(&report.pod_uid) == id && report.running_revision.is_some())
    }

    /// Chooses a pod that has no files yet, unless the first pod exists and can start.
    fn choose_first_pod(self, trial: &mut RestartTrial, template: &str) {
        let inputs = self.context.inputs;
        let starting = inputs.pods.starting();
        let best = starting
            .filter(|pod| pod.workload == self.workload && pod.hash == template)
            .filter(|pod| !self.has_files(&pod_id(&pod.pod)))
            .min_by_key(|pod| (!pod.start.has_node, pod.created_at, &pod.pod));
        if let Some(first) = &trial.first_pod {
            let is_it = |uid: &str| pod_id(uid) == first.id;
            let age = inputs.seconds_since(first.chosen_at).cast_signed();
            let must_go = if let Some(pod) = inputs.pods.templates().find(|pod| is_it(&pod.pod)) {
                let is_overtaken = best.is_some_and(|best| best.start.has_node);
                !pod.start.has_node && is_overtaken && age >= Times::CONFIRMATION
            } else {
                // Without a selector, a pod is in no list between its start and its first report.
                let is_ending = inputs.pods.followers().any(|pod| is_it(&pod.uid));
                is_ending || age >= Times::SHORTEST_START
            };
            if must_go {
                trial.first_pod = None;
            }
        }
        if let Some(best) = best.filter(|_| trial.first_pod.is_none()) {
            trial.first_pod = Some(FirstPod {
                id: pod_id(&best.pod),
                chosen_at: inputs.now,
            });
            trial.began.get_or_insert(inputs.now);
        }
        // A Deployment takes a moment to create all the pods that its strategy allows.
        let is_beginning = |began| inputs.seconds_since(began).cast_signed() <= Times::REPORT_LAG;
        if trial.began.is_some_and(is_beginning) {
            trial.size = trial.size.max(self.templates().len());
        }
    }

    /// What the pods beside the first one do during the first step.
    fn further_pods(self, trial: &RestartTrial, template: &str) -> FurtherPods {
        let templates = self.templates();
        let Some(pod) = templates.iter().find(|pod| pod.hash == template) else {
            return trial.further_pods;
        };
        // Until a first pod is chosen, the next pod that starts must wait to learn that it is one.
        let awaits_first_pod = trial.began.is_none();
        let goes_on = trial.further_pods == FurtherPods::Wait
            && pod.start.can_wait
            && self.can_afford_wait(trial, template);
        if awaits_first_pod || goes_on {
            FurtherPods::Wait
        } else if pod.start.is_told && !self.context.inputs.defaults.has_default_steps {
            FurtherPods::StartOnPublished
        } else {
            FurtherPods::StartOnChange
        }
    }

    /// Whether old pods serve while the new pods wait, and nothing urgent waits with them.
    fn can_afford_wait(self, trial: &RestartTrial, template: &str) -> bool {
        let inputs = self.context.inputs;
        let mut staying = inputs.pods.staying_followers();
        let has_old_pod = staying.any(|pod| {
            let is_old = template_in(self.workload, pod).is_some_and(|hash| hash != template);
            is_old && pod.ready
        });
        // The successor of an old pod may be seen a moment before the end of that pod is.
        let settled_before = inputs.now.as_second() - Times::CONFIRMATION;
        let mut settled = self.templates();
        settled.retain(|pod| pod.created_at < settled_before);
        let has_grown = settled.len() > trial.size;
        let has_time =
            (trial.began).is_none_or(|began| inputs.seconds_since(began) < RESTART_WAIT_SECONDS);
        let has_password = self.context.desired.iter().any(|new| new.is_rotation);
        has_old_pod && !has_grown && has_time && !has_password
    }
}
