//! Chooses the few pods whose logs are read, and the part of each log that counts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use quorate_crds::{Rollout, Span, head::Head};
use quorate_logs::WINDOW;

use super::{is_implied, is_soon_after, standing_verdict, trial};
use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, Times},
        pods::{self, Exposure, Groups, Victims},
        rejections::LAST_EXCUSE,
    },
    observed::{Pod, health::Lifetime, logs::Topic},
};

/// The most pods with the change.
const MAX_NEW: usize = 4;

/// The most old pods of one workload, and of all.
const MAX_OLD_EACH: usize = 3;
const MAX_OLD: usize = 6;

/// The most further old pods of a StatefulSet or DaemonSet, which are read once.
const MAX_PREDECESSORS: usize = 16;

/// The most pods that are read because they had a change which was rolled back.
const MAX_VICTIMS: usize = 2;

/// Why a pod's log is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It has got the change while it ran.
    Reloads {
        /// When it got the files.
        switch: Timestamp,
        /// The time before that in which its log shows what is normal for it.
        past: Option<(Timestamp, Timestamp)>,
    },
    /// It has started with the change.
    Started,
    /// It lacks the change.
    Old,
    /// It lacks the change, and a new pod is going to take its place.
    Predecessor,
    /// It had the change, and got its old files back at this time.
    Victim(Timestamp),
}

/// A pod whose log is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// metadata.uid.
    pub uid: String,
    /// metadata.name.
    pub name: String,
    /// The name of its workload, if the config has several.
    pub workload: String,
    /// Why it is read.
    pub role: Role,
    /// The time of the first line that counts.
    pub from: Timestamp,
    /// The Unix second until which it may log the noise of a start or a recovery.
    pub warm_at: i64,
}

/// The logs to read now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// What they are read for.
    pub topic: Topic,
    /// The pods.
    pub pods: Vec<Watched>,
    /// The digests of the lines that name a file, and that every load gives.
    pub usual_lines: BTreeSet<String>,
    /// The failures of an old pod in a minute, when the logs stopped this change.
    pub usual_failures: Option<u32>,
}

impl Assignment {
    /// Returns `None` if no log can say anything now.
    #[must_use]
    pub fn of(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<Self> {
        if !is_implied(rollout, inputs) {
            return None;
        }
        let (state, chooser) = (&head.rollout_state, Chooser { head, inputs });
        let (topic, pods, usual_failures) = if let Some(topic) = trial(head, inputs) {
            let tried = (state.rollout.as_ref()).map_or(&head.hash, |of| &of.proposal.hash);
            let returned = state.rejected(tried);
            // Content whose tries are used up stays, as it would without Quorate.
            if returned.is_some_and(|returned| returned.excuses >= LAST_EXCUSE) {
                return None;
            }
            let earlier = returned
                .filter(|returned| !returned.is_first_failure())
                .and_then(|returned| returned.logs.clone());
            let flood = (inputs.logs.verdict().or(earlier)).filter(|of| of.lines.is_empty());
            let usual_failures = flood.map(|verdict| verdict.usual_failures);
            (topic, chooser.for_trial(rollout), usual_failures)
        } else {
            let usual_failures = standing_verdict(head)?.usual_failures;
            let at = state.rolled_back.as_ref()?.at;
            (
                Topic::Rollback(at),
                chooser.after_rollback(at),
                Some(usual_failures),
            )
        };
        (!pods.is_empty()).then(|| Self {
            topic,
            pods,
            usual_lines: state.health.usual_lines.iter().cloned().collect(),
            usual_failures,
        })
    }
}

struct Chooser<'a> {
    head: &'a Head,
    inputs: &'a RolloutInputs,
}

impl<'a> Chooser<'a> {
    fn for_trial(&self, rollout: &Rollout) -> Vec<Watched> {
        let groups = Groups::of(self.head, self.inputs);
        let warm_up = self.warm_up(rollout);
        let new = groups.new.iter().filter(|new| can_be_read(new.pod));
        let mut new: Vec<_> = new.filter_map(|new| self.new_pod(*new, warm_up)).collect();
        new.sort_by_key(|pod| (pod.from, pod.name.clone()));
        let mut chosen = in_turns(new, MAX_NEW, MAX_NEW);
        let first = chosen.iter().map(|pod| pod.from).min();
        let first = first
            .unwrap_or(self.inputs.now)
            .max(later(self.inputs.now, -WINDOW));

        let old = self.old_pods(&groups);
        let old = old.iter().map(|pod| {
            // A pod that had a rejected change may go on failing for a moment.
            let recovered = self.switch_of(pod).map(|at| later(at, Times::RECOVERY));
            let from = later(first, -WINDOW).max(recovered.unwrap_or_default().min(first));
            self.watched(pod, Role::Old, from)
        });
        let old: Vec<_> = old.collect();
        let is_peer = |old: &&Watched| chosen.iter().any(|new| new.workload == old.workload);
        let peers = old.iter().filter(is_peer).cloned().collect();
        chosen.extend(in_turns(peers, MAX_OLD_EACH, MAX_OLD));

        // A StatefulSet or DaemonSet deletes a pod, and its log, before the successor starts.
        let has_members = (self.inputs.workload.as_ref()).is_some_and(|workload| workload.is_set());
        let is_unread = |old: &Watched| has_members && chosen.iter().all(|of| of.uid != old.uid);
        let mut members: Vec<_> = old.into_iter().filter(is_unread).collect();
        members.sort_by_key(|pod| (pod.name.len(), pod.name.clone()));
        let next = members.into_iter().rev().take(MAX_PREDECESSORS);
        chosen.extend(next.map(|pod| Watched {
            role: Role::Predecessor,
            ..pod
        }));
        chosen
    }

    /// For how many seconds a pod that has just started may log noise.
    fn warm_up(&self, rollout: &Rollout) -> i64 {
        let active = self.head.rollout_state.rollout.as_ref();
        let step = active.and_then(|active| rollout.steps.get(active.mode.step()?));
        let bake = step.map_or(rollout.bake_time, |step| step.bake_time);
        let longest = bake.map_or(u64::MAX, Span::seconds) / 3;
        Times::WARM_UP.min(longest).cast_signed()
    }

    fn new_pod(&self, new: Exposure<'_>, warm_up: i64) -> Option<Watched> {
        let (pod, health) = (new.pod, &new.pod.health);
        if health.origin.is_some() || new.has_started_with_files() {
            let ready = health.start.ready?;
            return Some(Watched {
                warm_at: ready.seen_at + warm_up,
                ..self.watched(pod, Role::Started, Timestamp::from_second(ready.at).ok()?)
            });
        }
        let switch = self.switch_of(pod).filter(|_| health.lapse.is_none())?;
        // What an earlier change did to the pod must not excuse this one.
        let unproven = (health.unproven_since).and_then(|at| Timestamp::from_second(at).ok());
        let until = unproven.map_or(switch, |at| at.min(switch));
        let rejected = self.head.rollout_state.health.rejections.iter();
        let rollbacks = rejected.map(|rejected| rejected.rollback.at.as_second());
        let earlier_switch = unproven
            .is_none()
            .then(|| health.remembered_from(new.since));
        let recovered = rollbacks
            .chain(earlier_switch)
            .map(|at| at + Times::RECOVERY);
        let from = recovered.fold(until.as_second() - WINDOW, i64::max);
        let past = (until.as_second() - from >= Times::GRACE)
            .then_some((Timestamp::from_second(from).ok()?, until));
        // Some applications exit to reload their files.
        let has_restarted = health.start.running_since >= Some(new.since);
        let started_at = has_restarted.then_some(health.start.running_seen_at);
        Some(Watched {
            warm_at: started_at.map_or(switch.as_second(), |at| at + warm_up),
            ..self.watched(pod, Role::Reloads { switch, past }, switch)
        })
    }

    /// The ready old pods, oldest first. Those with content that has never worked show nothing.
    fn old_pods(&self, groups: &Groups<'a>) -> Vec<&'a Pod> {
        let (head, inputs) = (self.head, self.inputs);
        let is_doubtful = |row: &&PodRow| {
            row.hash().is_some_and(|hash| {
                let proven = &head.rollout_state.proven;
                let is_unproven = !proven.is_empty() && proven.iter().all(|of| of.hash != *hash);
                let is_rejected = (head.rollout_state.rejected(hash))
                    .is_some_and(quorate_crds::Rejection::stands);
                is_rejected || (inputs.workload.is_some() && is_unproven)
            })
        };
        let doubtful = inputs.pods.staying_fixed().filter(is_doubtful);
        let doubtful: BTreeSet<_> = doubtful.map(|row| &row.pod.uid).collect();
        let is_witness = |pod: &&Pod| {
            let is_harmed = inputs.logs.harmed_since(&pod.uid).is_some();
            pod.ready && can_be_read(pod) && !doubtful.contains(&pod.uid) && !is_harmed
        };
        let mut old: Vec<_> = groups.old.iter().copied().filter(is_witness).collect();
        old.sort_by_key(|pod| (pod.health.created_at, &pod.name));
        old
    }

    /// At first these are the pods that had the change and one that had not. Later, the pods take
    /// turns, because only one of them may have work.
    fn after_rollback(&self, at: Timestamp) -> Vec<Watched> {
        let (head, inputs) = (self.head, self.inputs);
        let mut all = pods::readers(head, inputs);
        all.extend(pods::started(head, inputs));
        let mut all: Vec<_> = all.into_iter().map(|exposure| exposure.pod).collect();
        all.retain(|pod| pod.ready && can_be_read(pod));
        all.sort_by_key(|pod| (pod.health.created_at, &pod.name));
        let is_victim = |pod: &Pod| Victims::of(inputs).is_some_and(|victims| victims.has(pod));
        let known = inputs.logs.old.as_ref();
        let is_restless =
            |pod: &&Pod| known.is_some_and(|of| of.restless().any(|uid| *uid == pod.uid));
        let is_fresh = is_soon_after(at, inputs.now);
        let culprit = (head.rollout_state.rolled_back.as_ref())
            .and_then(|last| inputs.logs.culprit(last.revision));

        let mut victims: Vec<_> = all.iter().copied().filter(|pod| is_victim(pod)).collect();
        victims.retain(|pod| is_fresh || is_restless(pod));
        victims.sort_by_key(|pod| culprit.is_none_or(|culprit| culprit.pod != pod.name));
        victims.truncate(MAX_VICTIMS);
        let mut others = all.iter().copied().filter(|pod| !is_victim(pod));
        let other = match others.clone().find(is_restless) {
            Some(restless) => Some(restless),
            None if is_fresh || !victims.is_empty() => others.next(),
            None => {
                let minute = usize::try_from(inputs.now.as_second() / WINDOW).unwrap_or_default();
                all.get(minute % all.len().max(1)).copied()
            }
        };
        let from = at.max(later(inputs.now, -WINDOW));
        let watch = |pod: &Pod| {
            let switch = self.switch_of(pod).filter(|_| is_victim(pod));
            let role = switch.map_or(Role::Old, Role::Victim);
            let ready_at = pod.health.start.ready.map(|ready| ready.seen_at);
            let began = switch.map(Timestamp::as_second).max(ready_at);
            Watched {
                warm_at: began.unwrap_or_default() + Times::RECOVERY,
                ..self.watched(pod, role, from)
            }
        };
        victims.into_iter().chain(other).map(watch).collect()
    }

    fn switch_of(&self, pod: &Pod) -> Option<Timestamp> {
        self.inputs.replicas.get(&pod.uid)?.reload.applied_at
    }

    fn watched(&self, pod: &Pod, role: Role, from: Timestamp) -> Watched {
        let is_one_workload = self.inputs.workload.is_some();
        let workload = if is_one_workload {
            ""
        } else {
            &pod.health.workload
        };
        Watched {
            uid: pod.uid.clone(),
            name: pod.name.clone(),
            workload: workload.to_owned(),
            role,
            from,
            warm_at: from.as_second(),
        }
    }
}

/// A Job's pods do different work, so their logs cannot be compared.
fn can_be_read(pod: &Pod) -> bool {
    pod.health.lifetime == Lifetime::Service && !pod.terminating && pod.health.lost_at.is_none()
}

/// The first pod of each workload, then the second one, and so on.
fn in_turns(pods: Vec<Watched>, most_each: usize, most: usize) -> Vec<Watched> {
    let mut counts = BTreeMap::<String, usize>::new();
    let ranked = pods.into_iter().map(|pod| {
        let count = counts.entry(pod.workload.clone()).or_default();
        *count += 1;
        (*count, pod)
    });
    let mut ranked: Vec<_> = ranked.filter(|(rank, _)| *rank <= most_each).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(most).map(|(_, pod)| pod).collect()
}

fn later(time: Timestamp, seconds: i64) -> Timestamp {
    (time.checked_add(SignedDuration::from_secs(seconds))).unwrap_or(time)
}
