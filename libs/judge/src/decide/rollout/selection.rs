//! Chooses the canary pods of a step among the pods that follow the published Secret now. Healthy
//! pods come first, in the order of their ranks. A canary pod stays a canary pod, even if a newer
//! candidate replaces its candidate. While pods have not recovered from the last rollback, only
//! those pods are chosen.
//!
//! If the candidate came with a release, its new pods join each step, and the pods that they
//! replace are never chosen. The first pod of a restart takes the place of the older pods in the
//! first step. Under the default steps, all pods that start on the candidate count towards the size
//! of a step.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{
    ActiveRollout, ContentRef, IntOrPercent, Rollout, RolloutMode, Step, head::Head, pod_id, rank,
};

use super::guests::Guests;
use crate::{
    decide::{
        facts::RolloutInputs,
        pods::{Exposure, Victims, is_unhealthy},
        verdict::offers,
    },
    observed::{Part, Pod, ReplicaReport},
};

/// The longest list of canary pods. It takes 150 kB of the 256 KiB that the annotations of the
/// published Secret may have.
const MAX_LISTED: usize = 10_000;

/// The most pods for which a rollout lists its canary pods although no step requires that. Every
/// pod receives the list with each step.
const LISTED_BY_DEFAULT: usize = 1000;

/// The first step, before it has chosen pods.
pub(super) fn nobody(rollout: &Rollout, inputs: &RolloutInputs) -> RolloutMode {
    // A threshold on ranks would also give the candidate to pods outside the selector, which a
    // pause must not allow. So a rollout with a pause lists its pods, as does a rollout with
    // targeted steps or with pods that have a role in a release.
    let needs_list = rollout
        .steps
        .iter()
        .any(|step| step.is_targeted() || step.pause.is_some())
        || inputs
            .pods
            .followers()
            .any(|pod| pod.part != Part::Ordinary);
    let allows_list = (1..=LISTED_BY_DEFAULT).contains(&inputs.following().count());
    if needs_list || allows_list {
        RolloutMode::CanaryPods {
            step: 0,
            pods: BTreeSet::new(),
        }
    } else {
        RolloutMode::CanaryStep {
            step: 0,
            threshold: 0,
            created_before: Timestamp::UNIX_EPOCH,
        }
    }
}

/// Whether any pod was chosen.
pub(super) fn has_pods(mode: &RolloutMode) -> bool {
    match mode {
        RolloutMode::Vote => false,
        RolloutMode::CanaryStep { threshold, .. } => *threshold > 0,
        RolloutMode::CanaryPods { pods, .. } => !pods.is_empty(),
    }
}

/// Whether the step `next` has more pods than the step before it.
pub(super) fn adds_pods(before: &RolloutMode, next: &RolloutMode) -> bool {
    use RolloutMode::{CanaryPods, CanaryStep};
    match (before, next) {
        (CanaryPods { pods: before, .. }, CanaryPods { pods, .. }) => !pods.is_subset(before),
        (CanaryStep { threshold: old, .. }, CanaryStep { threshold, .. }) => threshold > old,
        _ => true,
    }
}

/// The choice of canary pods for one candidate.
#[derive(Clone, Copy)]
pub(super) struct Choice<'a> {
    pub head: &'a Head,
    pub proposal: &'a ContentRef,
    pub inputs: &'a RolloutInputs,
}

/// How well a pod suits as a canary, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    /// The pod has tried the candidate that this candidate replaces, or has refused the values of
    /// this offer. Choosing it again puts no second pod at risk, and keeps a second edit from
    /// hiding what the first edit has done. A new pod of a release that is down without the
    /// candidate is involved too, and so is a canary pod of another config, since the two changes
    /// may need each other.
    Involved,
    Healthy,
    /// The pod has trouble already, so it would say little about the candidate.
    Impaired,
}

impl<'a> Choice<'a> {
    pub const fn guests(self) -> Guests<'a> {
        Guests {
            head: self.head,
            proposal: self.proposal,
            inputs: self.inputs,
        }
    }

    /// Whether a step has chosen any pod that judges the candidate.
    pub fn has_judges(self, mode: &RolloutMode) -> bool {
        match mode {
            RolloutMode::CanaryPods { pods, .. } => !pods.is_subset(&self.guests().bystanders()),
            other => has_pods(other),
        }
    }

    /// Whether the first step, which began at this time, must not choose pods yet. If the candidate
    /// is meant for a release, an old pod may crash on it just while the release ends another old
    /// pod. So the step waits while the first pod of a release may still come.
    pub fn awaits_release(self, since: Timestamp) -> bool {
        let state = &self.head.rollout_state;
        if self.guests().is_first_pod_coming(since) {
            return true;
        }
        let has_its_pods = state.comes_with_release(&self.proposal.hash)
            || state.health.interrupted.is_some()
            || offers::running(self.head, &self.proposal.hash).is_some();
        !state.health.releases.is_empty() && !has_its_pods && self.inputs.may_precede_release(since)
    }

    /// Whether the first step has no canary pod, and leaves the change to another reader.
    pub fn awaits_turn(self, active: &ActiveRollout) -> bool {
        self.inputs.sharing.holds()
            && active.mode.step() == Some(0)
            && !self.has_judges(&active.mode)
    }

    /// Chooses the pods of a step that has none. An offer begins with a single pod.
    pub fn first_pods(self, mode: RolloutMode, (index, rules): (usize, &Step)) -> RolloutMode {
        let mut rules = rules.clone();
        if index == 0 && offers::running(self.head, &self.proposal.hash).is_some() {
            rules.pods = Some(IntOrPercent::Count(1));
        }
        self.extend(mode, (index, &rules))
    }

    fn fitness(self, pod: &Pod, report: &ReplicaReport) -> Fitness {
        let interrupted = self.head.rollout_state.health.interrupted.as_ref();
        let offer = offers::running(self.head, &self.proposal.hash);
        let has_refused = offer
            .and_then(|offer| offer.refused_by.as_ref())
            .is_some_and(|id| *id == pod_id(&pod.uid));
        let needs_it = pod.part == Part::New && !pod.ready;
        let has_other_half = self.inputs.sharing.other_canaries.contains(&pod.uid);
        if has_refused
            || needs_it
            || has_other_half
            || interrupted.is_some_and(|canaries| canaries.has(&pod.uid))
        {
            Fitness::Involved
        } else if is_unhealthy(pod) || report.reload.error.is_some() {
            Fitness::Impaired
        } else {
            Fitness::Healthy
        }
    }

    /// Whether a pod gets the candidate because of its pod spec, and not by the choice of a step.
    /// Such a pod has started on the candidate, or does not work yet.
    fn joins_by_release(self, pod: &Pod, report: &ReplicaReport) -> bool {
        let Some(template) = pod.health.template.as_ref() else {
            return false;
        };
        let release = self
            .head
            .rollout_state
            .health
            .releases
            .get(&template.workload);
        if self.guests().restart(&template.workload).is_some() {
            return pod.part == Part::New;
        }
        let starts_on = release.and_then(|release| release.current.starts_on.as_ref());
        let since = report.switched_at().unwrap_or_default();
        let exposure = Exposure { pod, since };
        let has_started_on_it =
            report.has_files_of(self.proposal.revision) && exposure.has_started_with_files();
        pod.part == Part::New
            && starts_on == Some(&self.proposal.hash)
            && (has_started_on_it || !exposure.works())
    }

    /// Whether a pod leaves the first step, because a pod of its restart has started on the
    /// candidate. A pod in trouble stays, since it may be about to give the verdict.
    fn hands_over(self, pod: &Pod, active: &ActiveRollout) -> bool {
        let (inputs, workload) = (self.inputs, &pod.health.workload);
        let has_successor = || {
            inputs.following().any(|(other, report)| {
                other.part == Part::New
                    && other.health.workload == *workload
                    && report.has_files_of(self.proposal.revision)
            })
        };
        let is_victim = Victims::of(inputs).is_some_and(|victims| victims.damage(pod).is_some());
        active.mode.step() == Some(0)
            && self.guests().restart(workload).is_some()
            && offers::running(self.head, &self.proposal.hash).is_none()
            && !is_unhealthy(pod)
            && !is_victim
            && has_successor()
    }

    /// The canary pods with the pods that were deployed with the candidate, and without those that
    /// they replace. Returns `None` if that changes nothing.
    pub fn with_release(self, active: &ActiveRollout) -> Option<RolloutMode> {
        let guests = self.guests().all();
        let is_chosen =
            |pod: &Pod, report: &ReplicaReport| active.selects(&pod.uid, report.created_at);
        let belongs = |pod: &Pod, report: &ReplicaReport| {
            let stays = || pod.rights().tries && !self.hands_over(pod, active);
            self.joins_by_release(pod, report)
                || guests.contains(&pod_id(&pod.uid))
                || is_chosen(pod, report) && stays()
        };
        let pods = || self.inputs.following();
        let lacks_guest = match &active.mode {
            RolloutMode::CanaryPods { pods, .. } => !guests.is_subset(pods),
            _ => !guests.is_empty(),
        };
        if !lacks_guest
            && pods().all(|(pod, report)| belongs(pod, report) == is_chosen(pod, report))
        {
            return None;
        }
        let members = pods().filter(|(pod, report)| belongs(pod, report));
        let members = members.map(|(pod, _)| pod_id(&pod.uid));
        let mode = RolloutMode::CanaryPods {
            step: active.mode.step()?,
            pods: guests
                .iter()
                .cloned()
                .chain(members)
                .take(MAX_LISTED)
                .collect(),
        };
        (mode != active.mode).then_some(mode)
    }

    /// Adds the pods that the step waits for, because they have not recovered from the last
    /// rollback. The candidate may be all that they need, for example if their password was
    /// revoked.
    pub fn with_awaited_pods(self, mut mode: RolloutMode, rules: &Step) -> RolloutMode {
        let matches = rules.matcher();
        let awaited = Victims::of(self.inputs)
            .into_iter()
            .flat_map(Victims::awaited);
        let awaited = awaited
            .filter(|pod| matches(&pod.placement) && self.inputs.replicas.contains_key(&pod.uid));
        if let RolloutMode::CanaryPods { pods, .. } = &mut mode {
            let room = MAX_LISTED.saturating_sub(pods.len());
            pods.extend(awaited.take(room).map(|pod| pod_id(&pod.uid)));
        }
        mode
    }

    /// How many pods count towards the size of a step, although it cannot choose them: they start
    /// on the candidate with their release, or have yet to report.
    fn count_of_starts(self) -> usize {
        if !self.inputs.defaults.has_default_steps {
            return 0;
        }
        let following = self.inputs.following();
        let of_releases = following.filter(|(pod, report)| self.joins_by_release(pod, report));
        of_releases.count() + self.guests().starting_replacements().count()
    }

    /// Moves `mode` to a step, and adds the pods that the step needs.
    pub fn extend(self, mut mode: RolloutMode, (index, rules): (usize, &Step)) -> RolloutMode {
        let (inputs, matches) = (self.inputs, rules.matcher());
        if let RolloutMode::CanaryPods { pods, .. } = &mut mode {
            pods.extend(self.guests().replacements().cloned());
        }
        let matching = inputs.following().filter(|(pod, report)| {
            matches(&pod.placement) && may_try(pod, inputs) && !self.joins_by_release(pod, report)
        });
        let mut ranked: Vec<_> = matching
            .map(|(pod, report)| {
                (
                    self.fitness(pod, report),
                    order(&mode, self.proposal, pod),
                    &pod.uid,
                )
            })
            .collect();
        ranked.sort_unstable();
        let started = self.count_of_starts();
        let needed = rules.size(ranked.len() + started).saturating_sub(started);
        let victims = Victims::of(inputs);
        if victims.is_some_and(Victims::are_most_pods_down) {
            // Most pods are down since the last rollback, and a bad candidate could break the few
            // that still serve. So the pods that are not ready are chosen first.
            let ready: BTreeSet<_> = inputs
                .pods
                .followers()
                .filter(|pod| pod.ready)
                .map(|pod| &pod.uid)
                .collect();
            ranked.sort_by_key(|(.., uid)| ready.contains(uid));
        }
        let Some(victims) = victims.filter(|all| all.obstacle().is_some()) else {
            return add(mode, index, (&ranked, needed), inputs);
        };
        let down: BTreeSet<_> = victims.down().map(|pod| &pod.uid).collect();
        // While pods have not recovered from the last rollback, only those pods may try the
        // candidate. A threshold on ranks would also give it to healthy pods, so a step that has no
        // list chooses nobody.
        let is_list = matches!(mode, RolloutMode::CanaryPods { .. });
        ranked.retain(|(.., uid)| is_list && needed > 0 && down.contains(uid));
        add(mode, index, (&ranked, ranked.len()), inputs)
    }
}

/// Whether a step may choose a pod. A pod that needs the content of its own release would fail on
/// any other candidate. So such a pod is chosen only if it is down and no ordinary pod is ready.
fn may_try(pod: &Pod, inputs: &RolloutInputs) -> bool {
    let can_judge = |other: &Pod| other.ready && other.part == Part::Ordinary;
    let is_last_resort = || !pod.ready && !inputs.pods.followers().any(can_judge);
    pod.rights().can_be_chosen || (pod.part == Part::Unsuited && is_last_resort())
}

/// Whether a step that has lost its canary pods must wait for their successors. Somebody may have
/// deleted those pods because the candidate broke them. So the candidate must not go to the last
/// serving pod of a workload while another pod is on its way.
pub(super) fn awaits_successor(
    active: &ActiveRollout,
    next: &RolloutMode,
    inputs: &RolloutInputs,
) -> bool {
    let next = ActiveRollout {
        mode: next.clone(),
        ..active.clone()
    };
    let mut chosen = inputs
        .following()
        .filter(|(pod, report)| next.selects(&pod.uid, report.created_at));
    chosen.any(|(pod, _)| {
        let peers = || {
            inputs
                .pods
                .followers()
                .filter(|peer| peer.uid != pod.uid && peer.health.workload == pod.health.workload)
        };
        let is_on_its_way = |peer: &Pod| {
            peer.terminating
                || (peer.health.start.ready.is_none()
                    && peer.health.created_at >= active.since.as_second())
        };
        let expects_a_pod = inputs.has_lost_pods
            || inputs.oldest_starting_pod.is_some()
            || peers().any(is_on_its_way);
        expects_a_pod && !peers().any(|peer| peer.ready && !peer.terminating)
    })
}

/// Moves `mode` to a step that adds a healthy pod of each workload without a canary pod. Returns
/// `None` if there is no such workload.
pub(super) fn for_other_workloads(
    active: &ActiveRollout,
    index: usize,
    inputs: &RolloutInputs,
) -> Option<RolloutMode> {
    let (mut tried, mut first) = (BTreeSet::new(), BTreeMap::<&str, Ranked<'_>>::new());
    for (pod, report) in inputs.following() {
        let workload = &*pod.health.workload;
        if active.selects(&pod.uid, report.created_at) {
            tried.insert(workload);
        } else if !workload.is_empty() && pod.ready && !is_unhealthy(pod) && may_try(pod, inputs) {
            let own = (
                Fitness::Healthy,
                order(&active.mode, &active.proposal, pod),
                &pod.uid,
            );
            let best = first.entry(workload).or_insert(own);
            *best = own.min(*best);
        }
    }
    first.retain(|workload, _| !tried.contains(workload));
    let ranked: Vec<_> = first.into_values().collect();
    (!ranked.is_empty()).then(|| add(active.mode.clone(), index, (&ranked, ranked.len()), inputs))
}

/// A pod's place among equally fit ones. A list does not depend on the candidate, so that all
/// configs of a pod choose the same pods. A threshold needs the rank that the sidecars compute.
fn order(mode: &RolloutMode, proposal: &ContentRef, pod: &Pod) -> u64 {
    match mode {
        RolloutMode::CanaryPods { .. } => rank("", &pod.uid),
        RolloutMode::CanaryStep { .. } | RolloutMode::Vote => rank(&proposal.uid, &pod.uid),
    }
}

/// A pod's fitness, its rank, and its uid.
type Ranked<'a> = (Fitness, u64, &'a String);

/// Moves `mode` to a step, in which `needed` of these pods are chosen.
fn add(
    mut mode: RolloutMode,
    index: usize,
    (ranked, needed): (&[Ranked<'_>], usize),
    inputs: &RolloutInputs,
) -> RolloutMode {
    match &mut mode {
        RolloutMode::Vote => {}
        RolloutMode::CanaryStep {
            step,
            threshold,
            created_before,
        } => {
            *step = index;
            if let Some(last) = ranked.iter().take(needed).map(|(_, rank, _)| rank).max() {
                let created = inputs.reporting().map(|(_, replica)| replica.created_at);
                *threshold = (*threshold).max(*last);
                *created_before = created.fold(*created_before, Timestamp::max);
            }
        }
        RolloutMode::CanaryPods { step, pods } => {
            *step = index;
            let ids = ranked.iter().map(|(.., uid)| pod_id(uid));
            let (chosen, others): (Vec<_>, Vec<_>) = ids.partition(|id| pods.contains(id));
            let room = MAX_LISTED.saturating_sub(pods.len());
            pods.extend(
                others
                    .into_iter()
                    .take(needed.saturating_sub(chosen.len()).min(room)),
            );
        }
    }
    mode
}
