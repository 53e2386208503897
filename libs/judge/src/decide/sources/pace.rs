//! Paces the restarts of a protected workload: says what it is to the other readers of its sources,
//! and has one trial end before the next.

use jiff::Timestamp;
use quorate_crds::{DistributedConfigSpec, Rejection, Span, head::Head};
use quorate_resolve::workload::Source;

use super::{Hold, Holds, rejected};
use crate::{
    decide::{
        delivery::{halt, renewals, settle_time, stamp},
        facts::{RolloutInputs, Times, proofs, rollout_of},
        pods::{self, Stage, stage::running_for},
    },
    observed::{
        Log, ObservedWorkload, Pod, Succession,
        peers::{Outcome, Peer, Risk},
        protections::Lack,
    },
};

/// This many changes in a short time show that a source keeps changing.
const RESTLESS_CHANGES: i64 = 5;

/// Has a Secret wait with a ConfigMap that was written at the same time, and that another reader
/// tries first or has failed with. They may be a login and its password.
pub fn keep_together(
    holds: &mut Holds,
    changed: &[(&Source, &Lack)],
    last_write: impl Fn(&Source) -> Option<Timestamp>,
) {
    for (secret, own) in changed.iter().filter(|(source, _)| source.is_secret) {
        // A later rotation is a change of its own, which must arrive.
        let written = last_write(secret).unwrap_or(own.since);
        let is_close = |map: &Source, other: &Lack| {
            let mut writes = last_write(map).into_iter().chain([other.since]);
            writes.any(|at| at.duration_since(written).as_secs().abs() < Times::NEXT_RELEASE_STEP)
        };
        let maps = changed
            .iter()
            .filter(|(source, other)| !source.is_secret && is_close(source, other));
        let mut waits = maps.filter_map(|(map, _)| holds.get(*map));
        let is_for_another = |hold: &&Hold| matches!(hold, Hold::Pioneer(_) | Hold::RejectedBy(_));
        if let Some(wait) = waits.find(is_for_another).cloned() {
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

/// What the rejection of a source says to its other readers. Another change or an outage may have
/// been the cause.
#[must_use]
pub fn outcome_of(rejection: &Rejection, changed_sources: usize) -> Outcome {
    if changed_sources == 1 && rejection.outage.is_none() {
        Outcome::Failed
    } else {
        Outcome::Untried
    }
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

    /// The workload as the other readers of its sources see it, without those sources.
    #[must_use]
    pub fn peer(&self) -> Peer {
        let mut pods = self.inputs.pods.staying_fixed();
        Peer {
            can_try: self.restarts() && self.is_serving(),
            risk: self.risk(),
            is_blind: rollout_of(self.spec).own_gates().next().is_none()
                && pods.all(|row| row.pod.health.probes.recovery == 0),
            is_starting: self.is_starting(),
            ..Peer::unknown(self.workload.reference.clone().into())
        }
    }

    /// Whether a change that was first seen at this time has waited long enough for other readers.
    #[must_use]
    pub fn is_overdue(&self, seen_at: Timestamp) -> bool {
        self.inputs.seconds_since(seen_at) >= rollout_of(self.spec).progress_deadline().seconds()
    }

    fn risk(&self) -> Risk {
        match self.workload.state.succession {
            Succession::Surge => Risk::SurplusPod,
            _ if self.workload.state.can_spare_a_pod() => Risk::OnePod,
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

    /// What the published content says to the other readers of its sources. A new pod spec may be
    /// what has failed.
    #[must_use]
    pub fn shared_outcome(&self) -> Outcome {
        let is_new_spec = proofs::of_code(self.head, &self.workload.template.code).is_none();
        match self.outcome() {
            Outcome::Failed if is_new_spec => Outcome::Untried,
            outcome => outcome,
        }
    }

    /// The same for a source whose change was rolled back.
    #[must_use]
    pub fn outcome_of_rejected(&self, source: &Source) -> Outcome {
        // Right after a rollback, the blame has yet to be recorded, and the others must still wait.
        if rejected::unblamed(self.head).is_some() {
            return Outcome::Baking;
        }
        let all = self.head.rollout_state.health.rejections.iter();
        let own = all.filter(|rejection| rejection.stands() && rejected::blames(rejection, source));
        let last = own.max_by_key(|rejection| rejection.rollback.revision);
        last.map_or(Outcome::Untried, |last| outcome_of(last, last.parts.len()))
    }

    /// Whether no pod works with the published content yet. That holds others for at most a bake
    /// time, since the pod may be waiting for one of them.
    fn is_starting(&self) -> bool {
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
        let is_delivered_renewal =
            renewals::is_routine(head) && stamp::has_settled(&rollout_of(self.spec), head, inputs);
        changes >= RESTLESS_CHANGES
            && !is_delivered_renewal
            && !self.is_settling(log)
            && self.outcome() == Outcome::Baking
            && pods::started(head, inputs)
                .iter()
                .all(|new| self.goes_well(new.pod))
    }
}
