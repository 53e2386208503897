//! Decides which pod the operator may end, and when a new template would end pods that must stay.
//!
//! | The pod | May be ended |
//! |---|---|
//! | Is ready | Only by an eviction, within its budget |
//! | Keeps crashing, cannot be created, or has yet to run | Even if others are down |
//! | Has been ready, and is not now | While no outage is likely, if its content was rejected or the deadline has passed; at once if the change cures it |
//! | Runs, and has yet to become ready | After a crash on rejected content, or when the time for its start is over |
//! | Has started on a rejected change, and has never worked | Together with all others like it |
//!
//! A *member* is a pod of a StatefulSet, which may be waiting for a quorum of the others.
//! Guarantees that a workload loses one working pod at a time, and only a pod whose successor is
//! created at once, or as soon as the broken members below it are replaced.

use std::collections::BTreeMap;

use quorate_crds::{RestartStatus, head::Head};

use crate::{
    decide::{
        facts::{PodRow, RolloutInputs},
        pods::{
            Damage, Exposure, Stage, Starts, Victims,
            stage::{down_for, running_for},
        },
    },
    observed::{Availability, Part, Pod, Succession, Template},
};

/// Why the operator ends a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// A rollback has not healed the pod.
    StaysBroken,
    /// The pod would serve although its release has failed.
    FailedRelease,
    /// The pod is down on an earlier template, or on sources that were rejected.
    Outdated,
    /// The pod lacks a Secret that was rotated during a halt.
    LacksSecret,
    /// The pod has missed its copies.
    LacksCopies,
    /// The halt that has kept the pod from running is over.
    WasShutOut,
}

/// The pods of one workload.
pub struct Peers<'a> {
    /// The pods, with those that are being deleted.
    pub pods: Vec<&'a Pod>,
    /// How many the workload wants, if that is known.
    pub desired: Option<usize>,
}

impl<'a> Peers<'a> {
    fn staying(&self) -> impl Iterator<Item = &'a Pod> {
        self.pods.iter().copied().filter(|pod| !pod.terminating)
    }

    fn beside(&self, pod: &Pod) -> impl Iterator<Item = &'a Pod> {
        self.staying().filter(move |other| other.uid != pod.uid)
    }

    fn are_complete(&self) -> bool {
        Some(self.staying().count()) >= self.desired
    }

    fn is_alone(&self, pod: &Pod) -> bool {
        self.are_complete() && self.beside(pod).next().is_none()
    }

    /// Whether all other pods exist and serve. Pods leave an outage one by one, so those that have
    /// only just recovered do not count.
    fn are_well_beside(&self, pod: &Pod) -> bool {
        let is_steady = |pod| Exposure { pod, since: 0 }.is_steady(0);
        self.are_complete() && self.beside(pod).all(is_steady)
    }

    /// Whether a pod is still ending. One on a lost node never finishes.
    fn has_one_ending(&self) -> bool {
        let mut all = self.pods.iter();
        all.any(|pod| pod.terminating && !Stage::of(pod).lacks_node())
    }

    /// Whether all members below this one exist and are ready, from the ordinal `first` on.
    fn are_ready_below(&self, pod: &Pod, first: Option<i64>) -> bool {
        let lower = || self.staying().filter(|other| ordinal(other) < ordinal(pod));
        let expected = ordinal(pod).zip(first).map(|(own, first)| own - first);
        lower().all(|other| other.ready) && i64::try_from(lower().count()).ok() >= expected
    }
}

/// The number at the end of a member's name.
pub(crate) fn ordinal(pod: &Pod) -> Option<i64> {
    pod.name.rsplit('-').next()?.parse().ok()
}

/// Why the pods that have the published content must not be replaced now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// Several members are down without a crash.
    Quorum,
    /// No pod can be spared, and one that is down without a crash has yet to reach the deadline.
    Recovery,
}

/// What keeps the operator from giving a workload a new template of its own accord. Its controller
/// would end pods that are down, which an outage with another cause may have taken down.
#[must_use]
pub fn hindrance(head: &Head, inputs: &RolloutInputs, deadline: i64) -> Option<Hindrance> {
    let workload = inputs.workload.as_ref().map(|workload| &workload.state);
    let holders = inputs.pods.staying_fixed().filter(|row| row.has(head));
    let holders: Vec<_> = holders.map(|row| &row.pod).collect();
    let surges = |pod: &Pod| match workload {
        Some(workload) => workload.succession == Succession::Surge,
        // Only the pods of ReplicaSets have no version.
        None => (pod.health.origin.as_ref()).is_some_and(|origin| origin.version.is_empty()),
    };
    if holders.iter().any(|pod| Stage::of(pod).is_broken()) {
        return None;
    }
    let mut down = holders.into_iter().filter(|pod| !pod.ready && !surges(pod));
    down.find_map(|pod| {
        let all = inputs.pods.fixed().map(|row| &row.pod);
        let peers = Peers {
            pods: all
                .filter(|peer| peer.health.workload == pod.health.workload)
                .collect(),
            desired: workload.map(|workload| workload.desired),
        };
        hindrance_of(pod, &peers, deadline)
    })
}

fn hindrance_of(pod: &Pod, peers: &Peers<'_>, deadline: i64) -> Option<Hindrance> {
    let is_member = pod.health.is_member;
    match Stage::of(pod) {
        Stage::Unready if !peers.is_alone(pod) && peers.are_well_beside(pod) => None,
        Stage::Unready if is_member && !peers.is_alone(pod) => Some(Hindrance::Quorum),
        Stage::Unready => (down_for(pod) < deadline).then_some(Hindrance::Recovery),
        Stage::Starting
            if is_member
                && peers
                    .beside(pod)
                    .any(|peer| Stage::of(peer) == Stage::Unready) =>
        {
            Some(Hindrance::Quorum)
        }
        Stage::Starting if peers.beside(pod).any(|peer| peer.ready) => None,
        Stage::Starting => (running_for(pod) < deadline).then_some(Hindrance::Recovery),
        _ => None,
    }
}

/// The pods of one workload during its restart.
pub struct Replacement<'a> {
    /// The workload.
    pub workload: &'a Template,
    /// Its restart.
    pub restart: &'a RestartStatus,
    /// The published revision.
    pub head: &'a Head,
    /// What is expected of its pods.
    pub starts: Starts,
    /// Whether the pods with that revision are healthy, while most others fail.
    pub is_cure: bool,
    /// Its pods.
    pub peers: Peers<'a>,
}

impl Replacement<'_> {
    /// The pod to delete among those that have an earlier template. The controller of a StatefulSet
    /// replaces no pod while one is not ready, not even that one.
    pub fn stuck<'p>(&self, outdated: impl Iterator<Item = &'p PodRow>) -> Option<&'p Pod> {
        let lowest_updated = self.workload.first_ordinal + self.workload.partition;
        let gets_template =
            |pod: &Pod| !pod.health.is_member || ordinal(pod) >= Some(lowest_updated);
        self.broken(outdated.filter(|row| gets_template(&row.pod)))
    }

    /// The same for pods with a pin, which keep the template that their controller gives them. If
    /// it would give the lower members their rejected content again, they go from the top.
    #[must_use]
    pub fn stuck_with_pin<'p>(&self, outdated: &[&'p PodRow]) -> Option<&'p Pod> {
        let top = self.workload.remade_below;
        let would_return = |row: &PodRow| ordinal(&row.pod) < top && self.has_rejected_content(row);
        let all = || outdated.iter().copied();
        let replaceable = all().filter(|row| !would_return(row));
        self.stuck(replaceable).or_else(|| {
            let highest = all().find(|row| top.is_some() && ordinal(&row.pod) == top)?;
            let goes_next =
                |pod: &Pod| all().any(|other| other.pod.uid == pod.uid && self.may_go(other));
            let mut lower = self.peers.staying().filter(|pod| ordinal(pod) < top);
            let clears_the_way = self.workload.succession == Succession::Ordered
                && lower.all(|pod| pod.ready || goes_next(pod));
            (clears_the_way && self.may_go(highest)).then_some(&highest.pod)
        })
    }

    /// Whether a parallel StatefulSet with a bare `type: RollingUpdate` is caught in a loop. Its
    /// controller makes a lower member from the old version, and deletes it as outdated and
    /// unready.
    #[must_use]
    pub fn remakes_a_member_for_ever(&self) -> bool {
        let Template {
            first_ordinal,
            remade_below,
            ..
        } = *self.workload;
        let is_ready =
            |member| (self.peers.staying()).any(|pod| pod.ready && ordinal(pod) == Some(member));
        let is_observed = self.workload.progress.is_some();
        let lacks_member = remade_below.is_some_and(|top| !(first_ordinal..=top).all(is_ready));
        let has_higher_one = self
            .peers
            .staying()
            .any(|pod| pod.ready && ordinal(pod) > remade_below);
        self.workload.succession == Succession::Parallel
            && is_observed
            && lacks_member
            && has_higher_one
    }

    /// The first of these pods that will not recover by itself, and may be deleted.
    pub fn broken<'p>(&self, pods: impl Iterator<Item = &'p PodRow>) -> Option<&'p Pod> {
        let lost = pods.filter(|row| self.may_go(row));
        lost.map(|row| &row.pod)
            .filter(|pod| self.gets_a_successor(pod))
            .min_by_key(|pod| ordinal(pod))
    }

    fn may_go(&self, row: &PodRow) -> bool {
        // Until the controller has seen the template, it would make the same pod again.
        let is_observed = self.workload.progress.is_some();
        is_observed && self.is_due(row) && self.is_lost(row) && !self.peers.has_one_ending()
    }

    fn has_rejected_content(&self, row: &PodRow) -> bool {
        let rolled_back = self.head.rollout_state.rolled_back.as_ref();
        rolled_back.is_some_and(|rollback| Some(&rollback.hash) == row.hash())
    }

    /// Whether the restart concerns the pod. A successor is not deleted for the same restart.
    fn is_due(&self, row: &PodRow) -> bool {
        let origin = row.pod.health.origin.as_ref();
        let is_earlier =
            origin.is_some_and(|origin| origin.created_at <= self.restart.since.0.as_second());
        let is_wanted = match self.workload.availability {
            Availability::Progressing => true,
            // A person replaces its pods, but has not asked for one that a rollback leaves broken.
            Availability::Paused => !row.is_current() && self.has_rejected_content(row),
            Availability::Available => false,
        };
        is_earlier && is_wanted && !row.pod.terminating
    }

    fn is_lost(&self, row: &PodRow) -> bool {
        let (pod, deadline) = (&row.pod, self.starts.deadline);
        match Stage::of(pod) {
            Stage::Crashing | Stage::Uncreatable | Stage::Preparing | Stage::Unscheduled => true,
            Stage::Ready | Stage::Resting | Stage::Lost => false,
            Stage::Unready => {
                let is_given_up = self.has_rejected_content(row) || down_for(pod) >= deadline;
                (is_given_up && self.peers.are_well_beside(pod)) || self.has_healthy_successors()
            }
            // By its next crash, a lower member may be down too, and it would get no successor.
            Stage::Starting if self.has_rejected_content(row) && self.has_crashed_at_work(pod) => {
                true
            }
            Stage::Starting => {
                let waits_for_quorum = hindrance_of(pod, &self.peers, deadline).is_some();
                let patience = if self.starts.have_nothing_to_recover {
                    self.starts.expected(pod).min(deadline)
                } else {
                    deadline
                };
                running_for(pod) >= patience.max(pod.health.probes.startup) && !waits_for_quorum
            }
        }
    }

    fn has_crashed_at_work(&self, pod: &Pod) -> bool {
        pod.health.start.ready.is_some() && self.starts.unusual_crashes(pod) > 0
    }

    /// Whether the change is what the old pods need, as after their password was revoked, and each
    /// pod that has replaced one of them is ready.
    fn has_healthy_successors(&self) -> bool {
        let began = self.restart.since.0.as_second();
        let mut successors = (self.peers.staying()).filter(|pod| pod.health.created_at > began);
        let is_change = self.head.restored.is_none();
        is_change && self.is_cure && successors.all(|pod| pod.ready)
    }

    /// Whether a pod that is deleted now gets its successor at once, and is the only member to go.
    #[must_use]
    pub fn replaces_at_once(&self, pod: &Pod) -> bool {
        self.gets_a_successor(pod) && !(pod.health.is_member && self.peers.has_one_ending())
    }

    fn gets_a_successor(&self, pod: &Pod) -> bool {
        match self.workload.succession {
            Succession::Ordered => {
                (self.peers).are_ready_below(pod, Some(self.workload.first_ordinal))
            }
            _ => self.peers.are_complete(),
        }
    }
}

/// The pods with a sidecar to evict now, because a rollback has not healed them: those that have
/// never worked, or else one of each workload. That one is an experiment, so an outage with another
/// cause costs one pod.
#[must_use]
pub fn victims_to_evict(inputs: &RolloutInputs, deadline: i64) -> Vec<&Pod> {
    let Some((victims, recorded)) = Victims::of(inputs).zip(inputs.victims.as_ref()) else {
        return Vec::new();
    };
    let mut workloads = BTreeMap::<&str, Vec<&Pod>>::new();
    for pod in inputs.pods.followers() {
        workloads.entry(&pod.health.workload).or_default().push(pod);
    }
    // Nobody would make these again.
    workloads.remove("");
    let is_going_on = |peers: &Peers<'_>| {
        let creations = peers.staying().map(|pod| pod.health.created_at);
        let last_step = creations.fold(recorded.at.as_second(), i64::max);
        inputs.now.as_second() - last_step < inputs.times.observation() + deadline
    };
    let all = workloads.into_values().map(|pods| Peers {
        pods,
        desired: None,
    });
    all.filter(is_going_on)
        .flat_map(|peers| match failed_starts(victims, &peers) {
            none if none.is_empty() => Vec::from_iter(victim_to_evict(victims, &peers, deadline)),
            failed => failed,
        })
        .collect()
}

/// The pods that have never worked since they started on the rejected change. A member gets no
/// successor while a lower one is down, so it goes only with that one.
fn failed_starts<'a>(victims: Victims<'a>, peers: &Peers<'a>) -> Vec<&'a Pod> {
    let has_failed = |pod: &Pod| victims.has_failed_start(pod) && !Stage::of(pod).lacks_node();
    let gets_successor = |pod: &Pod| {
        let mut lower = (peers.staying()).filter(|other| ordinal(other) < ordinal(pod));
        !pod.health.is_member || lower.all(|other| other.ready || has_failed(other))
    };
    let staying = peers.staying();
    staying
        .filter(|pod| has_failed(pod) && gets_successor(pod))
        .collect()
}

/// Whether a pod has lost its readiness together with all its peers, although the change cannot
/// explain that alone: a peer has never had the change, or the pod has worked after starting on it.
/// The pod may then recover by itself, while its successor may be unable to start.
fn is_outage_likely(pod: &Pod, victims: Victims<'_>, peers: &Peers<'_>) -> bool {
    let has_worked_with_it = pod.part == Part::Unsuited;
    let has_untouched_peer = peers.beside(pod).any(|peer| !victims.has(peer));
    (has_worked_with_it || has_untouched_peer)
        && peers
            .beside(pod)
            .all(|peer| Stage::of(peer) == Stage::Unready)
}

fn victim_to_evict<'a>(victims: Victims<'a>, peers: &Peers<'a>, deadline: i64) -> Option<&'a Pod> {
    let successors = || peers.staying().filter(|pod| victims.is_successor(pod));
    let have_helped = successors().all(|pod| pod.ready && victims.damage(pod).is_none())
        && (successors().next().is_none()
            || successors().any(|pod| Exposure { pod, since: 0 }.is_steady(0)));
    if peers.has_one_ending() || !have_helped {
        return None;
    }
    let may_end = |(pod, damage): &(&Pod, Damage)| {
        let (is_member, has_ready_peer) = (
            pod.health.is_member,
            peers.beside(pod).any(|peer| peer.ready),
        );
        match Stage::of(pod) {
            // The gate may be what is wrong, which must not cost a workload its only pod.
            Stage::Ready => *damage == Damage::Reload || has_ready_peer,
            Stage::Crashing | Stage::Uncreatable | Stage::Preparing => {
                !is_member || peers.are_ready_below(pod, None)
            }
            Stage::Unready if is_outage_likely(pod, victims, peers) && down_for(pod) < deadline => {
                false
            }
            Stage::Unready => !is_member || peers.are_well_beside(pod),
            Stage::Starting if !is_member && has_ready_peer => true,
            Stage::Starting => {
                running_for(pod) >= deadline && hindrance_of(pod, peers, deadline).is_none()
            }
            Stage::Unscheduled | Stage::Lost | Stage::Resting => false,
        }
    };
    let broken = peers
        .staying()
        .filter_map(|pod| Some((pod, victims.lasting(pod)?)));
    let first = broken.filter(may_end).min_by_key(|(_, damage)| *damage);
    first.map(|(pod, _)| pod)
}
