//! The inputs of a rollout decision: pods and their reports, gate results, commands, and the time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::Timestamp;
use quorate_crds::{
    PodSet, RestartState, RestartStatus, Rollout, RolloutControl, RolloutState, WorkloadRef,
    head::Head, pod_id,
};

use super::{Defaults, PodRow, PodTable, Sharing, Timeline, Times, Verdict, proofs};
use crate::observed::{
    GateState, ObservedWorkload, Pod, RefusedPods, ReplicaReport, Sight,
    health::Lifetime,
    logs::Logs,
    plain_pods::PlainPods,
    protections::{CopyObstacle, Guard},
};

/// What the restarts say about the published revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RestartOutcome {
    /// The config restarts no workload.
    #[default]
    NoWorkloads,
    /// Restarts are due or in progress.
    Unfinished,
    /// All workloads are paused, or held at other revisions.
    Untried,
    /// Workloads run the revision.
    Succeeded,
    /// A workload was not available in time.
    Failed(WorkloadRef),
    /// The checks of pods with fixed content reject the revision, with this verdict.
    Rejected(Verdict),
}

impl RestartOutcome {
    /// The outcome for the content with this hash.
    #[must_use]
    pub fn of(restarts: &[RestartStatus], hash: &str) -> Self {
        use RestartState::{Failed, Missing, Pending, Restarted, Restarting, Unchanged};
        let all = || restarts.iter().filter(|restart| restart.state != Missing);
        // A workload that restarts only for its outputs has already run the content, so that
        // restart does not count for or against the content.
        let state = |r: &RestartStatus| if r.outputs_only { Unchanged } else { r.state };
        if let Some(failed) = all().find(|r| state(r) == Failed && r.hash == hash) {
            Self::Failed(failed.workload.clone())
        } else if all().any(|r| r.hash != hash || matches!(state(r), Pending | Restarting)) {
            Self::Unfinished
        } else if all().any(|r| matches!(state(r), Restarted | Unchanged)) {
            Self::Succeeded
        } else if all().next().is_some() {
            Self::Untried
        } else {
            Self::NoWorkloads
        }
    }
}

/// The facts that only a protected workload has, and the command `undo`.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct ProtectedFacts {
    /// What its pods without copies have read.
    pub plain: Arc<PlainPods>,
    /// Whether only the label of the namespace asks for the workload's protection.
    pub is_by_label: bool,
    /// Whether the workload is among the few that may be restarted for their first copies now.
    pub has_turn: bool,
    /// Whether the user has set the bake time.
    pub has_own_bake_time: bool,
    /// Whether a person has asked to roll the published revision back.
    pub is_undone: bool,
    /// The Job that a pending release of the workload runs as a hook.
    pub running_hook: Option<String>,
    /// Why a new version can get no copies. It is looked for only while that matters.
    pub copy_obstacle: Option<CopyObstacle>,
}

/// What the search for the desired content has found, and what must be settled before any judging.
#[derive(Clone, Debug)]
pub enum Preliminary {
    /// The records of the published Secret lag behind the sources, or behind this version of the
    /// operator. This state is up to date.
    OutdatedRecords(Box<RolloutState>),
    /// The candidate has values that the sources no longer have, or that must not go on alone.
    UnwantedCandidate,
    /// A change of the inputs shows in no file, and is stored. The next run will know that.
    InputsStored,
    /// An independent value is about to pass a pin whose content has no revision of its own yet.
    /// With such a revision, `undo` can pin that content in the value's place.
    PinLacksRevision,
}

/// Everything that a rollout decision depends on, except the spec and the stored objects.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct RolloutInputs {
    /// The pods.
    pub pods: PodTable,
    /// The controllers that lack pods, because the webhook for sidecars did not answer.
    pub refused: Vec<RefusedPods>,
    /// The pods that had the content of the last rollback.
    pub victims: Option<PodSet>,
    /// Whether a pod has ended so lately that its successor may not exist yet.
    pub has_lost_pods: bool,
    /// The name of the oldest pod that asks for the config, and has no files yet.
    pub oldest_starting_pod: Option<String>,
    /// By their names, the protected Deployments whose sidecars read the config.
    pub guards: BTreeMap<String, Guard>,
    /// The rules that follow from what the config leaves out. `interpret` sets them.
    pub defaults: Defaults,
    /// The workloads of the pods that are about to follow the published Secret, and have no files
    /// yet. A pod without a workload has an empty name. The pods of Jobs are left out.
    pub starting_workloads: BTreeSet<String>,
    /// The names of the workloads that the config restarts for each change.
    pub restarted_workloads: BTreeSet<String>,
    /// Whether the desired content differs from the published one only in values of Secrets.
    pub changes_only_secrets: bool,
    /// The reports of the living pods, by pod uid.
    pub replicas: BTreeMap<String, ReplicaReport>,
    /// By pod uid, the published revision that the operator announced to pods without a sidecar.
    pub notified_revisions: BTreeMap<String, i64>,
    /// The protected workload.
    pub workload: Option<Arc<ObservedWorkload>>,
    /// What else is known of the protected workload.
    pub protected: ProtectedFacts,
    /// Whether somebody holds that workload on an earlier template.
    pub is_held: bool,
    /// Whether Helm still waits for a release of that workload that is halted.
    pub has_waiting_tool: bool,
    /// What restarted workloads say about the published revision.
    pub restarts: RestartOutcome,
    /// The seconds since a workload has last been restarting, or about to.
    pub last_restart_age: Option<u64>,
    /// When a restarted workload last got a new template, if its pods had rejected the content that
    /// was rolled back.
    pub template_changed_at: Option<Timestamp>,
    /// The pods that were ready when the candidate was created, as [`encode_voters`] writes them.
    pub eligible_voters: BTreeSet<String>,
    /// The gate results of the current bake time, or else of the last one.
    pub gates: BTreeMap<String, GateState>,
    /// What the logs of the pods have shown.
    pub logs: Logs,
    /// When the step's bake time began.
    pub baking_since: Option<Timestamp>,
    /// The rollout commands in the config's annotations.
    pub control: RolloutControl,
    /// Whether the status shows the present pin as carried out.
    pub was_pinned: bool,
    /// The config or its workload, as commands take it: `deployment/web -n shop`.
    pub target: String,
    /// The author of the last change to the config or its sources.
    pub changed_by: Option<String>,
    /// The time of that change.
    pub changed_at: Option<Timestamp>,
    /// The term of this operator's leadership; 0 without leader election.
    pub term: u64,
    /// The current time.
    pub now: Timestamp,
    /// The times in which nobody has seen the pods.
    pub sight: Sight,
    /// The windows of time.
    pub times: Times,
    /// Whether pods and ConfigReplicas come from a consistent read in this run. Only then may the
    /// content change.
    pub relisted: bool,
    /// Whether an earlier consistent read has shown if the published revision is good to roll back
    /// to, and the watches have reported no change since.
    pub published_is_assessed: bool,
    /// What must be settled before any judging.
    pub preliminary: Option<Preliminary>,
    /// Whether another config waits for the open trial of the published revision.
    pub has_awaited_trial: bool,
    /// What other configs and workloads mean for the change.
    pub sharing: Sharing,
}

impl RolloutInputs {
    /// A command of the plugin for this config, as people can paste it.
    #[must_use]
    pub fn command(&self, verb: &str) -> String {
        format!("`kubectl quorate {verb} {}`", self.target)
    }

    /// Whether a protected workload serves while one pod tries other content; `None` without one.
    #[must_use]
    pub fn can_spare_a_pod(&self) -> Option<bool> {
        Some(self.workload.as_ref()?.state.can_spare_a_pod())
    }

    /// Whether the protected workload is scaled to zero.
    #[must_use]
    pub fn wants_no_pods(&self) -> bool {
        (self.workload.as_ref()).is_some_and(|workload| workload.state.desired == 0)
    }

    /// The times of the published revision.
    #[must_use]
    pub const fn timeline<'a>(&self, rollout: &'a Rollout, head: &'a Head) -> Timeline<'a> {
        Timeline {
            rollout,
            head,
            times: self.times,
            now: self.now,
        }
    }

    /// The digest of the protected workload's pod spec.
    #[must_use]
    pub fn code(&self) -> Option<&String> {
        Some(&self.workload.as_ref()?.template.code)
    }

    /// Whether the pods of the protected workload use their sources, because they were refused with
    /// copies.
    #[must_use]
    pub fn is_aside(&self) -> bool {
        let is_plain = |row: &PodRow| row.is_current() && !row.has_copies();
        (self.workload.as_ref()).is_some_and(|workload| workload.template.is_aside())
            || (self.pods.staying_fixed().any(PodRow::was_refused)
                && self.pods.staying_fixed().all(is_plain))
    }

    /// Whether changes are kept from pods that use their sources. Without copies nothing can be
    /// rolled back, so only a Deployment that waits at its canary can afford to try a change.
    #[must_use]
    pub fn stays_aside(&self) -> bool {
        let has_canary = self
            .workload
            .as_ref()
            .is_some_and(|workload| !workload.template.is_aside() && workload.can_halt());
        self.is_aside() && !(has_canary && self.can_spare_a_pod() == Some(true))
    }

    /// Whether the pod spec of a protected workload's pod has worked with that pod's content.
    #[must_use]
    pub fn is_proven(&self, row: &PodRow, head: &Head) -> bool {
        let proof = || {
            let version = self
                .workload
                .as_ref()?
                .version_of(row.pod.health.origin.as_ref()?)?;
            proofs::of_content(head, row.hash()?, &version.template.code)
        };
        proof().is_some()
    }

    /// The pods that report and are not being deleted, with their reports.
    pub fn reporting(&self) -> impl Iterator<Item = (&Pod, &ReplicaReport)> {
        let staying = self.pods.staying_followers();
        staying.filter_map(|pod| Some((pod, self.replicas.get(&pod.uid)?)))
    }

    /// Whether only restarts can try a revision, since no pod follows the published Secret.
    #[must_use]
    pub fn is_for_restarts(&self) -> bool {
        let has_no_canary = !self.pods.has_followers() || self.has_no_pod_for_steps();
        has_no_canary && self.restarts != RestartOutcome::NoWorkloads
    }

    /// Whether the default steps have no pod that could try a change, now or in a moment. Such a
    /// pod has a sidecar and follows the published Secret, and the config does not restart it.
    #[must_use]
    pub fn has_no_pod_for_steps(&self) -> bool {
        let is_spared = |workload: &str| !self.restarted_workloads.contains(workload);
        let can_try = |pod: &Pod| {
            let has_sidecar = pod.health.has_sidecar || self.replicas.contains_key(&pod.uid);
            has_sidecar && is_spared(&pod.health.workload)
        };
        let expects_successor = self.has_lost_pods && self.restarted_workloads.is_empty();
        self.defaults.has_default_steps
            && !expects_successor
            && !self.pods.enrolled().any(can_try)
            && !self.starting_workloads.iter().any(|name| is_spared(name))
    }

    /// The reporting pods that can follow the published Secret.
    pub fn following(&self) -> impl Iterator<Item = (&Pod, &ReplicaReport)> {
        self.reporting().filter(|(_, replica)| !replica.is_stale())
    }

    /// The reporting pods whose health and refusals count against their files.
    pub fn judging(&self) -> impl Iterator<Item = (&Pod, &ReplicaReport)> {
        self.reporting().filter(|(pod, _)| pod.rights().judges)
    }

    /// Whether any pod with a sidecar is meant to run until it is deleted.
    #[must_use]
    pub fn has_serving_pods(&self) -> bool {
        let mut reporting = self.reporting().map(|(pod, _)| pod).chain(self.pods.away());
        reporting.any(|pod| pod.health.lifetime == Lifetime::Service)
            || self.pods.starting().next().is_some()
    }

    /// Whether the first pod of a release that began at this time may be yet to come.
    ///
    /// A deploy tool writes the workload a moment after the ConfigMap. A StatefulSet or a DaemonSet
    /// then ends an old pod first, and only its successor shows whether the pod spec is new.
    #[must_use]
    pub fn may_precede_release(&self, at: Timestamp) -> bool {
        let (now, age) = (self.now.as_second(), self.seconds_since(at).cast_signed());
        let is_ending = |pod: &Pod| {
            let ends_at = pod.health.template.as_ref().and_then(|of| of.ends_at);
            ends_at.is_some_and(|end| now <= end + Times::REPORT_LAG)
                || (self.has_lost_pods && pod.health.is_member)
        };
        let has_successor = || {
            self.pods
                .templates()
                .any(|pod| pod.created_at >= at.as_second())
        };
        age < Times::RELEASE_LAG
            || (age < Times::RELEASE_LEAD
                && self.pods.followers().any(is_ending)
                && !has_successor())
    }

    /// Whether a pod is an eligible voter: it was ready when the candidate was created, is ready
    /// now, or has reported before. A silent pod stays a voter until it ends.
    #[must_use]
    pub fn is_eligible(&self, pod: &Pod) -> bool {
        pod.ready && !pod.terminating
            || self.replicas.contains_key(&pod.uid)
            || self.eligible_voters.contains(&pod_id(&pod.uid))
    }

    /// The term to write over an object of term `before`.
    ///
    /// This operator writes its own term even if that term is lower than `before`. The API server
    /// then rejects the write, as it must for a leader that was replaced.
    #[must_use]
    pub const fn term_after(&self, before: u64) -> u64 {
        if self.term == 0 { before } else { self.term }
    }

    /// The next Lamport stamp, above those of all reports.
    #[must_use]
    pub fn lamport(&self, own: i64) -> i64 {
        let seen = self
            .replicas
            .values()
            .map(|replica| replica.lamport)
            .max()
            .unwrap_or_default();
        seen.max(own).saturating_add(1)
    }

    /// The whole seconds since `then`; 0 if the clock was set back.
    #[must_use]
    pub fn seconds_since(&self, then: Timestamp) -> u64 {
        u64::try_from(self.now.duration_since(then).as_secs()).unwrap_or_default()
    }

    /// Those of them in which the pods were seen. Bake times and deadlines count only these.
    #[must_use]
    pub fn seen_since(&self, then: Timestamp) -> u64 {
        self.seconds_since(self.shift(then))
    }

    /// `then`, moved by the time since in which nobody has seen the pods.
    #[must_use]
    pub fn shift(&self, then: Timestamp) -> Timestamp {
        self.sight.shift(then, self.now)
    }

    /// The seconds until kubelet has reported all that has happened since `then`.
    #[must_use]
    pub fn report_delay(&self, then: Timestamp) -> u64 {
        self.sight.report_delay(then, self.now)
    }
}

/// Lists the ready pods as the candidate's annotation stores them, with about 13 bytes for each
/// pod.
#[must_use]
pub fn encode_voters(pods: &PodTable) -> String {
    let voters: Vec<String> = pods
        .staying_followers()
        .filter(|pod| pod.ready)
        .map(|pod| pod_id(&pod.uid))
        .collect();
    voters.join(",")
}

/// Reads the output of [`encode_voters`].
#[must_use]
pub fn decode_voters(text: &str) -> BTreeSet<String> {
    text.split(',')
        .filter(|voter_id| !voter_id.is_empty())
        .map(str::to_owned)
        .collect()
}
