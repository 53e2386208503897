//! Paces restarts: one workload tries a shared change first, and one trial ends before the next.
//!
//! Guarantees that each wait ends. Only a ConfigMap that has failed elsewhere waits for a person. A
//! Secret waits for no verdict, because a server and its client must change together.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec, ObjectVersion, Span, WorkloadKind, WorkloadRef, head::Head,
};
use quorate_resolve::workload::Source;

use super::{Hold, Holds};
use crate::{
    decide::{
        delivery::{halt, settle_time},
        facts::{RolloutInputs, Times, proofs, rollout_of},
        pods::{self, Stage, stage::running_for},
    },
    observed::{
        Log, ObservedWorkload, Pod, Succession,
        peers::{Outcome, Peer, Risk, Stance},
        protections::Lack,
    },
};

/// This many changes in a short time show that a source keeps changing.
const RESTLESS_CHANGES: i64 = 5;

/// Has a Secret wait with a ConfigMap that was written at the same time, and that another workload
/// tries first. They may be a login and its password.
pub fn keep_together(holds: &mut Holds, changed: &[(&Source, &Lack)]) {
    for (secret, own) in changed.iter().filter(|(source, _)| source.is_secret) {
        let is_close = |other: &Lack| {
            other.since.duration_since(own.since).as_secs().abs() < Times::NEXT_RELEASE_STEP
        };
        let maps = changed
            .iter()
            .filter(|(source, other)| !source.is_secret && is_close(other));
        let mut waits = maps.filter_map(|(map, _)| holds.get(*map));
        if let Some(wait) = waits.find(|hold| matches!(hold, Hold::Pioneer(_))).cloned() {
            holds.entry((*secret).clone()).or_insert(wait);
        }
    }
}

/// A protected workload with its published revision.
pub struct Pace<'a> {
    /// The config's spec.
    pub spec: &'a DistributedConfigSpec,
    /// The published revision.
    pub head: &'a Head,
    /// The workload.
    pub workload: &'a ObservedWorkload,
    /// Its pods.
    pub inputs: &'a RolloutInputs,
}

/// The change of a source that other workloads may use too.
pub struct SharedChange<'a> {
    /// The source.
    pub source: &'a Source,
    /// Its version.
    pub version: ObjectVersion,
    /// The keys that have changed.
    pub keys: BTreeSet<String>,
    /// When the operator first saw it.
    pub seen_at: Timestamp,
}

impl Pace<'_> {
    /// Whether a change waits for nothing, because it can only help. Pods that are merely being
    /// replaced, as by a restart or a drain, need no help.
    #[must_use]
    pub fn has_nothing_to_lose(&self) -> bool {
        let has_failed = (self.inputs.pods.staying_fixed()).any(|row| !self.goes_well(&row.pod));
        !self.is_serving() && (has_failed || self.workload.state.desired == 0)
    }

    fn goes_well(&self, pod: &Pod) -> bool {
        let starts = pods::starts(&rollout_of(self.spec), self.head, self.inputs);
        match Stage::of(pod) {
            Stage::Ready | Stage::Resting | Stage::Unscheduled | Stage::Lost | Stage::Preparing => {
                true
            }
            Stage::Starting => running_for(pod) < starts.expected(pod),
            Stage::Unready | Stage::Crashing | Stage::Uncreatable => false,
        }
    }

    fn is_serving(&self) -> bool {
        let mut all = self.inputs.pods.staying_fixed();
        all.any(|row| matches!(Stage::of(&row.pod), Stage::Ready | Stage::Resting))
    }

    fn restarts(&self) -> bool {
        let state = &self.workload.state;
        let is_stopped = self.spec.suspend || self.spec.pin.is_some() || self.inputs.is_aside();
        !is_stopped && !state.is_paused && state.desired > 0
    }

    /// Whether the workload can be the first to try a change.
    #[must_use]
    pub fn can_try(&self) -> bool {
        self.restarts() && self.is_serving()
    }

    /// What a bad change would cost the workload.
    #[must_use]
    pub fn risk(&self) -> Risk {
        match self.workload.state.succession {
            Succession::Surge => Risk::SurplusPod,
            Succession::Recreate => Risk::Outage,
            _ if self.workload.state.desired > 1 => Risk::OnePod,
            _ => Risk::Outage,
        }
    }

    /// How far the published content has come.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let (head, inputs, state) = (self.head, self.inputs, &self.head.rollout_state);
        if state.baking_since.is_none() {
            let proof = proofs::with_any_code(head, &head.hash);
            return proof.map_or(Outcome::Untried, |_| Outcome::Passed);
        }
        let has_failed = state.rejected(&head.hash).is_some()
            || halt::standing(head, inputs).is_some()
            || pods::of_head(&rollout_of(self.spec), head, inputs)
                .blame()
                .is_some();
        match (has_failed, self.restarts()) {
            (true, _) => Outcome::Failed,
            (false, true) => Outcome::Baking,
            (false, false) => Outcome::Untried,
        }
    }

    /// Why a change waits for another workload. `peers` has `None` for each that is not known yet.
    #[must_use]
    pub fn hold_for_peers(
        &self,
        change: &SharedChange<'_>,
        peers: &[Option<&Peer>],
    ) -> Option<Hold> {
        let age = self.inputs.seconds_since(change.seen_at);
        let is_overdue = age >= rollout_of(self.spec).progress_deadline().seconds();
        let uses_it = |stance: &&Stance| {
            let keys = stance.only_keys.as_ref();
            keys.is_none_or(|keys| !keys.is_disjoint(&change.keys))
        };
        let sharing = peers.iter().flatten().filter_map(|peer| {
            let stance = peer.sources.get(change.source).filter(uses_it)?;
            let is_current = stance.version == change.version;
            Some((
                *peer,
                if is_current {
                    stance.outcome
                } else {
                    Outcome::Lacking
                },
            ))
        });
        let sharing: Vec<_> = sharing.collect();
        if change.source.is_secret {
            return self.turn_for_secret(&sharing).filter(|_| !is_overdue);
        }
        let first_with = |wanted: Outcome| -> Option<WorkloadRef> {
            let found = sharing.iter().find(|(_, outcome)| *outcome == wanted);
            found.map(|(peer, _)| peer.workload.clone())
        };
        if first_with(Outcome::Passed).is_some() {
            return None;
        }
        if let Some(workload) = first_with(Outcome::Failed) {
            return Some(Hold::RejectedBy(workload));
        }
        if is_overdue {
            return None;
        }
        if age.cast_signed() < Times::FIRST_RUNS && peers.contains(&None) {
            return Some(Hold::Pioneer(None));
        }
        let able =
            (sharing.iter()).filter(|(peer, outcome)| peer.can_try && *outcome == Outcome::Lacking);
        let safest = able.map(|(peer, _)| (peer.risk, &peer.workload)).min();
        let goes_first = safest
            .filter(|other| !self.can_try() || *other < (self.risk(), &self.workload.reference));
        let pioneer = first_with(Outcome::Baking).or_else(|| Some(goes_first?.1.clone()))?;
        Some(Hold::Pioneer(Some(pioneer)))
    }

    /// Workloads without a surplus pod take a Secret one at a time. A StatefulSet goes first, since
    /// it is likely to be the server.
    fn turn_for_secret(&self, sharing: &[(&Peer, Outcome)]) -> Option<Hold> {
        let place =
            |workload: &WorkloadRef| (workload.kind != WorkloadKind::StatefulSet, workload.clone());
        let goes_before = |(peer, outcome): &&(&Peer, Outcome)| match outcome {
            _ if [peer.risk, self.risk()].contains(&Risk::SurplusPod) => false,
            // Whoever goes first with a ConfigMap must not wait for those that follow.
            Outcome::Lacking => {
                !peer.follows_another
                    && peer.can_try
                    && place(&peer.workload) < place(&self.workload.reference)
            }
            Outcome::Baking => peer.is_starting,
            Outcome::Untried | Outcome::Passed | Outcome::Failed => false,
        };
        let (first, _) = sharing.iter().find(goes_before)?;
        Some(Hold::Pioneer(Some(first.workload.clone())))
    }

    /// Whether no pod works with the published content yet. That holds others for at most a bake
    /// time, since the pod may be waiting for one of them.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        let limit = rollout_of(self.spec).bake_time.map_or(0, Span::seconds)
            + settle_time(self.spec).seconds();
        self.inputs.seconds_since(self.head.decided_at) < limit
            && pods::working_times(self.head, self.inputs).next().is_none()
    }

    /// Whether a release that goes well must pass its bake time before the next change. That change
    /// could otherwise not be taken back, since no content is known to work with a new pod spec. A
    /// workload that can be halted keeps its old pods instead.
    #[must_use]
    pub fn awaits_release(&self) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        // A later release brings its own content, which must not wait.
        let has_published_content =
            self.workload.current().and_then(|version| version.hash()) == Some(&head.hash);
        let new = pods::started(head, inputs);
        !head.rollout_state.proven.is_empty()
            && has_published_content
            && !halt::is_possible(head, inputs)
            && self.outcome() == Outcome::Baking
            && new.iter().any(|new| new.pod.ready)
            && new.iter().all(|new| self.goes_well(new.pod))
    }

    /// Whether the first settle time after a pause still runs. What is written during it is one
    /// change, such as a login and its password.
    fn is_settling(&self, log: &Log) -> bool {
        let settle = settle_time(self.spec).seconds();
        let earlier = (1..RESTLESS_CHANGES).map_while(|back| log.get(&(self.head.revision - back)));
        let mut ages = earlier.map(|entry| self.inputs.seconds_since(entry.time));
        self.inputs.seconds_since(self.head.decided_at) < settle
            && ages.find(|age| *age >= settle) >= Some(2 * settle)
    }

    /// Whether changes come so fast that the present trial must end first. A trial that goes badly
    /// does not hold them, since one may be the correction.
    #[must_use]
    pub fn is_restless(&self, log: &Log) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        let window = inputs.times.restlessness(settle_time(self.spec));
        let recent = || {
            let all = log.iter().filter(|(revision, _)| **revision > 1);
            all.filter(|(_, entry)| inputs.seconds_since(entry.time).cast_signed() < window)
        };
        let Some((first, _)) = recent().next() else {
            return false;
        };
        // Each rollback follows a change that a person is likely to correct.
        let rollbacks = recent()
            .filter(|(_, entry)| entry.restored.is_some())
            .count();
        let changes = head.revision - first + 1 - 2 * i64::try_from(rollbacks).unwrap_or_default();
        changes >= RESTLESS_CHANGES
            && !self.is_settling(log)
            && self.outcome() == Outcome::Baking
            && pods::started(head, inputs)
                .iter()
                .all(|new| self.goes_well(new.pod))
    }
}
