//! Finds the state of a protected workload, and the other details of its status.
//!
//! `changes` continues the list of changes, `state` reads the decision of a run, and the other
//! modules describe the pods, the release and the configs that its sidecars read.

mod changes;
mod helm;
mod lost_node;
mod missing_copies;
mod notes;
mod plain_pods;
mod pods;
mod read_configs;
mod release;
mod slow_start;
mod state;
mod stranded;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{
    Account, BakeProgress, ChangeOutcome, ChangedSource, DistributedConfig, PinEffect, PodVersion,
    RestartState, RestartStatus, WorkloadChange, WorkloadState, head::Head,
};
use quorate_resolve::{Problems, workload::Live};

use self::changes::Changes;
pub use self::{
    notes::{add_readers, rejected_sources},
    read_configs::{Neighbour, news_for_readers},
};
use super::{About, Advice, Builder, Detail, PinnedSources, Reading, Told, Wait, is_return};
use crate::{
    Reason,
    decide::{
        ApplyOutcome,
        delivery::rotation::ServingPods,
        facts::{PodRow, RolloutInputs, Times, rollout_of},
        pods::{Row, Sides, starts, working_times},
        sources::Hold,
    },
    observed::{GateState, Log, ObservedWorkload, SourceWrite, Tool, protections::HelmRevision},
    status::{ConditionSet, Findings, LackingSource, count, grounds},
};

/// What a run knows of a protected workload.
pub struct Facts<'a> {
    /// Its config, as the run has read it.
    pub config: &'a DistributedConfig,
    /// The conditions that follow from the decision.
    pub conditions: &'a ConditionSet,
    /// The result of the decision.
    pub outcome: &'a ApplyOutcome,
    /// The problems of the sources, while an earlier change is tried.
    pub problems: Option<&'a Problems>,
    /// What was found of the sources.
    pub findings: &'a Findings,
    /// The published revision.
    pub head: &'a Head,
    /// The history.
    pub log: &'a Log,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
    /// The workload.
    pub workload: &'a ObservedWorkload,
    /// How far the workload has come with the published revision.
    pub restart: Option<&'a RestartStatus>,
    /// The configs that its sidecars read.
    pub configs: &'a [Neighbour],
    /// The revisions of its Helm release, oldest first.
    pub helm_history: &'a [HelmRevision],
    /// The status of the previous run.
    pub previous: Option<&'a Account>,
}

impl Facts<'_> {
    /// The two revisions whose difference [`Self::tell`] needs, if there is a new change.
    #[must_use]
    pub fn revisions_to_compare(&self) -> Option<[i64; 2]> {
        Changes::continued(self).revisions_to_compare()
    }

    /// Builds the status. `changed` is the difference between those revisions.
    #[must_use]
    pub fn tell(&self, changed: Option<Vec<ChangedSource>>) -> Told {
        let mut changes = Changes::continued(self);
        changes.record(changed);
        let mut reading = state::read(self, changes.current());
        let change = changes.settle(&reading);
        let (state, subject, history) = (reading.state, change.as_ref(), changes.into_changes());
        let is_degraded = reading.detail == Some(Detail::Degraded);
        if is_degraded || (state, reading.about) == (WorkloadState::Failing, About::Pods) {
            reading = read_configs::suspect(reading, self.configs);
        }
        let is_return = subject.is_some_and(|change| is_return(change, &history));
        // A return brings the old version back, so the pods that have this change count as old.
        let version = |row: &PodRow| match (pods::has_change(self, &reading, row), is_return) {
            (true, false) | (false, true) => PodVersion::New,
            _ => PodVersion::Old,
        };
        let pods = pods::groups(self.inputs, version);
        let builder = Builder {
            config: self.config,
            conditions: self.conditions,
            previous: self.previous,
            rollback: Some(self.head).zip(self.head.rollout_state.rolled_back.as_ref()),
            reading: &reading,
            now: self.inputs.now,
        };
        let account = Account {
            serving: pods::serving(
                &pods,
                self.workload.state.desired,
                &reading,
                pods::has_later_change(self, &reading),
            ),
            next: release::next_step(self, &reading, subject),
            way_back: (release::brought_template(self, subject) && !is_return)
                .then(|| release::way_back(self, subject)),
            judged: [self.judged(state, subject), self.lack_of_sources(state)]
                .into_iter()
                .flatten()
                .reduce(|judged, lack| format!("{judged}; {lack}")),
            bake: (state == WorkloadState::Trying).then(|| self.bake()),
            desired: count(self.workload.state.desired),
            pods,
            notes: notes::of(self, &reading, (subject, history.first())),
            actions: release::actions(self, &reading, subject),
            pin: self.pin(),
            lacking_secrets: self
                .without_rotated_secrets()
                .map_or_default(|old| old.rotation.secrets.iter().cloned().collect()),
            configs: self.configs.iter().map(Neighbour::describe).collect(),
            history,
            ..builder.begin(subject)
        };
        let has_later_change = (self.lacking()).any(|of| of.hold != Some(Hold::Rejected));
        let told = builder.finish_with_pods(account, Some(self.head), &self.wait(&reading));
        let is_change = subject.is_some_and(|change| change.outcome != ChangeOutcome::First);
        let told = told.with_stall(&self.config.spec, has_later_change);
        Told {
            is_pending: is_change && self.goes_on_by_itself(&reading),
            answer: helm::answer(
                self,
                &reading,
                told.account.changes().first(),
                &told.conditions,
            ),
            ..told
        }
    }

    /// Whether the workload replaces its pods without anybody's help.
    fn replaces_pods(&self) -> bool {
        let state = &self.workload.state;
        let has_pod_to_replace =
            usize::try_from(state.partition).is_ok_and(|kept| kept < state.desired);
        has_pod_to_replace && !state.is_paused && !self.config.spec.suspend
    }

    /// Whether the change that the state is about reaches its verdict without anybody's help.
    fn goes_on_by_itself(&self, reading: &Reading) -> bool {
        // Helm may be waiting for this workload, while the change waits for the end of its release.
        let waits_for_helm = self.lacking().any(|lacking| {
            let tool = self
                .findings
                .writes
                .get(&lacking.source)
                .map(|write| &write.tool);
            lacking.hold == Some(Hold::PendingRelease)
                && matches!(tool, Some(Tool::Helm | Tool::Flux))
        });
        let is_stopped =
            !self.replaces_pods() || (waits_for_helm && self.findings.awaiting_release.is_none());
        let awaits_restart =
            (self.restart).is_some_and(|restart| restart.state == RestartState::Pending);
        let is_open = match reading.state {
            WorkloadState::Trying => true,
            WorkloadState::Waiting => reading.about != About::Pods && reading.advice.is_none(),
            WorkloadState::RollingOut => awaits_restart || self.is_baking(),
            _ => false,
        };
        is_open && !is_stopped && self.conditions.reason == Reason::RolloutProgressing
    }

    /// What the state waits for, if it is a wait.
    fn wait(&self, reading: &Reading) -> Wait<'_> {
        let tried = working_times(self.head, self.inputs)
            .max()
            .filter(|_| self.is_baking());
        let now = self.inputs.now.as_second();
        let of_hold = |lacking: &LackingSource| match lacking.hold.as_ref()? {
            Hold::PendingRelease => Some(Advice::AwaitRelease(
                self.inputs.protected.running_hook.clone(),
            )),
            Hold::Pioneer(Some(other)) => Some(Advice::SeeOther(other.clone())),
            _ => None,
        };
        let is_lacking = reading.about == About::Lacking;
        let is_in_doubt = tried.is_some() && self.inputs.gates.values().any(GateState::is_suspect);
        let hold = self.lacking().filter(|_| is_lacking).find_map(of_hold);
        Wait {
            inputs: self.inputs,
            timer: (tried.map(|tried| now + self.sides().needed - tried.cast_signed()))
                .or_else(|| self.latest_start()),
            restarts: self.restart.map_or(&[], std::slice::from_ref),
            reader: None,
            other: hold.or_else(|| is_in_doubt.then_some(Advice::AskGates)),
        }
    }

    /// The Unix second by which a StatefulSet or DaemonSet begins a change that waits for older
    /// pods.
    fn latest_start(&self) -> Option<i64> {
        let restart = self
            .restart
            .filter(|of| of.state == RestartState::Pending)?;
        (self.workload.is_set() && self.workload.can_wait() && self.is_baking())
            .then(|| restart.since.0.as_second() + Times::AGEING.cast_signed())
    }

    fn pin(&self) -> Option<Box<PinEffect>> {
        let pinned_at = SourceWrite::of(self.config).map(|write| write.at);
        let mut writes =
            (self.lacking()).filter_map(|lacking| self.findings.writes.get(&lacking.source));
        let sources = PinnedSources {
            digest: self.findings.behind_pin.as_deref()?,
            predate_pin: writes
                .all(|write| pinned_at.is_none_or(|pinned_at| write.at <= pinned_at)),
            are_only_rendered_anew: false,
            are_published: self.lacking().next().is_none(),
        };
        sources.effect(self.config, self.previous)
    }

    fn serving_pods(&self) -> Option<ServingPods<'_>> {
        let starts = starts(&rollout_of(&self.config.spec), self.head, self.inputs);
        ServingPods::of(self.head, self.inputs, starts)
    }

    /// The old pods, if some of them lack a Secret that was written while a release was stalled.
    fn without_rotated_secrets(&self) -> Option<ServingPods<'_>> {
        self.serving_pods()
            .filter(|old| old.lacking().next().is_some())
    }

    fn is_baking(&self) -> bool {
        self.head.rollout_state.baking_since.is_some() && self.config.spec.pin.is_none()
    }

    fn sides(&self) -> Sides {
        Sides::of(&rollout_of(&self.config.spec), self.head, self.inputs)
    }

    /// The sources whose changes the published content lacks. They were found before this run's
    /// decision. If that decision has published, only the sources that are held still count.
    fn lacking(&self) -> impl Iterator<Item = &LackingSource> {
        let has_published = matches!(self.outcome, ApplyOutcome::Published { .. });
        let all = self.findings.lacking.iter();
        all.filter(move |lacking| lacking.hold.is_some() || !has_published)
    }

    fn bake(&self) -> BakeProgress {
        let sides = self.sides();
        let tried = working_times(self.head, self.inputs).max();
        let end = |tried: u64| self.inputs.now.as_second() + sides.needed - tried.cast_signed();
        let end = tried.filter(|_| sides.row == Row::Open).map(end);
        BakeProgress {
            seconds: sides.needed,
            ends_at: end.and_then(|end| Timestamp::from_second(end).ok().map(Time)),
        }
    }

    /// Why no pod has tried a change that the workload now has.
    fn why_untried(&self, change: &WorkloadChange) -> &'static str {
        let tries_releases = (self.config.spec.workload.as_ref()).is_some_and(|of| of.releases);
        if self.workload.state.desired == 0 {
            "the workload had no pods"
        } else if change.sources.is_empty() && !tries_releases {
            "only `quorate.io/protect: releases` tries a pod spec"
        } else if self.inputs.is_held {
            "the workload's rollout was paused or held"
        } else {
            "no pod was watched with it for a bake time"
        }
    }

    /// Says so if protection has nothing to protect, as for a controller that reads its ConfigMap
    /// through the API. "Up to date" would otherwise seem to speak for an edit of that ConfigMap.
    fn lack_of_sources(&self, state: WorkloadState) -> Option<String> {
        let live = &self.findings.sources.as_ref()?.live;
        let is_untried = |source| live.get(source).is_some_and(|why| *why != Live::Delivered);
        let has_none = self.configs.is_empty() && self.workload.uses.keys().all(is_untried);
        (has_none && state == WorkloadState::Stable).then(|| {
            "no edit is tried, because the pods mount no protected ConfigMap or Secret, and get no \
             variable from one"
                .into()
        })
    }

    fn judged(&self, state: WorkloadState, change: Option<&WorkloadChange>) -> Option<String> {
        let change = change.filter(|_| !state.needs_person())?;
        let tries_releases = self.config.spec.workload.as_ref()?.releases;
        let is_restart = change.fields == [WorkloadChange::RESTART];
        match change.outcome {
            ChangeOutcome::Trying | ChangeOutcome::Passed | ChangeOutcome::Promoted => {
                grounds::line(self.config, self.head, self.inputs)
            }
            ChangeOutcome::Untried
                if change.sources.is_empty() && !tries_releases && !is_restart =>
            {
                Some(
                    "not judged, because only `quorate.io/protect: releases` tries a pod spec"
                        .into(),
                )
            }
            _ => None,
        }
    }
}

/// Adds what is known of the pods to a status that has no verdict.
pub(super) fn count_pods(account: &mut Account, inputs: &RolloutInputs, reading: &Reading) {
    account.pods = pods::groups(inputs, |_| PodVersion::New);
    if let Some(workload) = &inputs.workload {
        account.desired = count(workload.state.desired);
        account.serving = pods::serving(&account.pods, workload.state.desired, reading, false);
    }
}
