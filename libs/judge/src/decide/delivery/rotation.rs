//! Brings a Secret to the old pods of a stalled release, which no rollout is going to replace.
//!
//! New pods of their version use such a Secret directly, as on plain Kubernetes.
//!
//! | An old pod that lacks it | Is replaced |
//! |---|---|
//! | Fails | At once |
//! | Mounts it whole, so that kubelet would have updated it | While another pod serves |
//! | Any other | When a successor has shown that the Secret works |
//!
//! Guarantees that one pod goes at a time, and that a wrong password costs at most one that works.

use quorate_crds::{RolloutState, Rotation, head::Head};
use quorate_resolve::workload::Source;

use super::halt;
use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, Times, proofs},
        pods::{self, Exposure, Row, Sides, Stage, Starts, stage::down_for},
    },
    observed::{GateState, ObservedWorkload, Pod},
};

/// The state to write before the content with this hash is published, if these changed sources
/// include a Secret that would wait behind a release.
#[must_use]
pub fn note(
    head: &Head,
    inputs: &RolloutInputs,
    changed: &[&Source],
    hash: &str,
) -> Option<RolloutState> {
    let (known, secrets) = (active(head), || {
        changed.iter().filter(|source| source.is_secret)
    });
    let is_new = secrets().next().is_some() && known.is_none_or(|known| known.hash != hash);
    if !is_new || hash == head.hash || !is_stalled(head, inputs) {
        return None;
    }
    let earlier = known
        .into_iter()
        .flat_map(|known| known.secrets.iter().cloned());
    let from = content_before(head).unwrap_or(&head.hash);
    let mut state = head.rollout_state.clone();
    state.health.rotation = Some(Box::new(Rotation {
        secrets: secrets().map(ToString::to_string).chain(earlier).collect(),
        at: inputs.now,
        hash: hash.to_owned(),
        from: (secrets().count() == changed.len()).then(|| from.clone()),
    }));
    Some(state)
}

/// A release also stalls without a verdict, as for lack of its image.
fn is_stalled(head: &Head, inputs: &RolloutInputs) -> bool {
    let is_stuck = inputs.workload.as_ref().is_some_and(|workload| {
        inputs
            .seconds_since(workload.template_seen_at)
            .cast_signed()
            >= Times::SHORTEST_START
            && proofs::of_code(head, &workload.template.code).is_none()
            && !pods::started(head, inputs)
                .iter()
                .any(|new| new.is_steady(0))
    });
    let has_verdict =
        halt::standing(head, inputs).is_some() || proofs::owed(head, inputs.code()).is_some();
    (has_verdict || is_stuck || active(head).is_some())
        && halt::is_possible(head, inputs)
        && head.restored.is_none()
}

fn active(head: &Head) -> Option<&Rotation> {
    (head.rollout_state.health.rotation.as_deref()).filter(|_| head.restored.is_none())
}

/// Whether the Secrets have arrived with this head, or have become an ordinary change.
#[must_use]
pub fn has_ended(before: &Head, head: &Head, inputs: &RolloutInputs) -> bool {
    let is_proven = inputs
        .code()
        .is_some_and(|code| proofs::of_content(head, &head.hash, code).is_some());
    let has_arrived = is_proven
        && head.rollout_state.baking_since.is_none()
        && before.rollout_state.health.rotation == head.rollout_state.health.rotation;
    head.restored.is_none() && (before.restored.is_some() || has_arrived)
}

/// The hash of the content from which the published one differs only in such Secrets.
#[must_use]
pub fn content_before(head: &Head) -> Option<&String> {
    active(head)
        .filter(|rotation| rotation.hash == head.hash)?
        .from
        .as_ref()
}

/// The Secrets that new pods with this content and this pod spec use directly.
#[must_use]
pub fn for_version<'a>(head: &'a Head, hash: &str, code: &str) -> Option<&'a Rotation> {
    active(head)
        .filter(|rotation| rotation.hash != hash && proofs::of_content(head, hash, code).is_some())
}

/// Whether the published revision takes back several changes, as after a late failure.
#[must_use]
pub fn skips_a_change(head: &Head) -> bool {
    let last = head.rollout_state.standing_rejection();
    head.restored.is_some() && last.is_some_and(|last| last.alternative > head.restored)
}

/// Whether a Secret was no part of the change that has just been taken back with it.
#[must_use]
pub fn is_bystander(head: &Head, source: &Source) -> bool {
    let rotation = head.rollout_state.health.rotation.as_ref();
    let is_rotated =
        rotation.is_some_and(|rotation| rotation.secrets.contains(&source.to_string()));
    source.is_secret && (is_rotated || skips_a_change(head))
}

fn has(pod: &Pod, rotation: &Rotation) -> bool {
    (pod.health.origin.as_ref()).is_some_and(|origin| {
        let has_read_sources =
            origin.copies.is_none() && origin.created_at >= rotation.at.as_second();
        has_read_sources || origin.rotated_at == Some(rotation.at)
    })
}

/// Those of the old pods that gates ask: the ones with the new Secrets, as soon as one is ready.
pub fn witnesses<'a>(
    head: &Head,
    old: impl Iterator<Item = &'a PodRow>,
) -> std::vec::IntoIter<&'a PodRow> {
    let is_successor = |row: &&PodRow| {
        row.pod.ready && active(head).is_some_and(|rotation| has(&row.pod, rotation))
    };
    let (successors, others): (Vec<_>, Vec<_>) = old.partition(is_successor);
    if successors.is_empty() {
        others
    } else {
        successors
    }
    .into_iter()
}

/// The old pods during a rotation.
pub struct ServingPods<'a> {
    /// The rotation.
    pub rotation: &'a Rotation,
    head: &'a Head,
    inputs: &'a RolloutInputs,
    workload: &'a ObservedWorkload,
    starts: Starts,
    /// With those that are being deleted.
    all: Vec<&'a Pod>,
}

impl<'a> ServingPods<'a> {
    /// Returns `None` without a rotation.
    #[must_use]
    pub fn of(head: &'a Head, inputs: &'a RolloutInputs, starts: Starts) -> Option<Self> {
        let (rotation, workload) = (active(head)?, inputs.workload.as_deref()?);
        let is_old = |row: &&PodRow| {
            let version =
                (row.pod.health.origin.as_ref()).and_then(|origin| workload.version_of(origin));
            let content =
                version.and_then(|version| Some((version.hash()?, &version.template.code)));
            let is_outdated = content.is_some_and(|(hash, code)| {
                *hash != head.hash && for_version(head, hash, code).is_some()
            });
            let is_gone = row.pod.terminating && Stage::of(&row.pod).lacks_node();
            is_outdated && !is_gone
        };
        let all = inputs
            .pods
            .fixed()
            .filter(is_old)
            .map(|row| &row.pod)
            .collect();
        Some(Self {
            rotation,
            head,
            inputs,
            workload,
            starts: starts.at_any_time(),
            all,
        })
    }

    /// The pods that lack the Secrets.
    pub fn lacking(&self) -> impl Iterator<Item = &'a Pod> {
        (self.all.iter().copied()).filter(|pod| !pod.terminating && !has(pod, self.rotation))
    }

    fn successors(&self) -> impl Iterator<Item = &'a Pod> {
        (self.all.iter().copied()).filter(|pod| has(pod, self.rotation))
    }

    /// Whether a pod that has got the Secrets is not ready, so that no other should be deleted.
    #[must_use]
    pub fn have_unready_successor(&self) -> bool {
        self.successors().any(|pod| !pod.ready)
    }

    /// Whether such a pod has failed, and none works.
    #[must_use]
    pub fn fail_with_the_secrets(&self) -> bool {
        self.successors().all(|pod| !pod.ready)
            && self
                .successors()
                .any(|pod| self.starts.failure(pod).is_some())
    }

    fn are_complete(&self) -> bool {
        self.workload.refused_since.is_none() && self.all.iter().all(|pod| !pod.terminating)
    }

    /// Whether the canary for the Secrets must wait. The controller makes room for it by ending
    /// unready pods of the oldest version, and would never make them again.
    #[must_use]
    pub fn delay_the_canary(&self) -> bool {
        let is_starting = |pod: &Pod| !pod.ready && self.starts.failure(pod).is_none();
        let patience = if self.successors().any(is_starting) {
            self.starts.deadline.max(Times::LOOKBACK)
        } else {
            Times::LOOKBACK
        };
        let has_stalled_version =
            proofs::owed(self.head, self.inputs.code()).is_some() || self.has_new_pod_spec();
        let are_ready = self.are_complete() && self.all.iter().all(|pod| pod.ready);
        !are_ready
            && has_stalled_version
            && content_before(self.head).is_some()
            && self.inputs.seconds_since(self.rotation.at).cast_signed() < patience
    }

    fn has_new_pod_spec(&self) -> bool {
        proofs::of_code(self.head, &self.workload.template.code).is_none()
    }

    /// The pod to delete, or to evict if it is ready.
    #[must_use]
    pub fn next_to_end(&self, sides: &Sides) -> Option<&'a Pod> {
        // A later pod that lacks them shows that its successor would too.
        let latest = self.rotation.at.as_second() + Times::CLOCK_SKEW;
        if !self.are_complete() || self.lacking().any(|pod| pod.health.created_at > latest) {
            return None;
        }
        let may_help = self.successors().next().is_none() || self.successors().any(|pod| pod.ready);
        let fails = |pod: &&Pod| match Stage::of(pod) {
            Stage::Crashing | Stage::Uncreatable => true,
            Stage::Unready => may_help && down_for(pod) >= Times::CONFIRMATION,
            Stage::Starting => may_help && self.starts.failure(pod).is_some(),
            _ => false,
        };
        self.lacking().find(fails).or_else(|| {
            self.lacking()
                .next()
                .filter(|_| self.may_lose_a_ready_one(sides))
        })
    }

    fn may_lose_a_ready_one(&self, sides: &Sides) -> bool {
        let (head, inputs) = (self.head, self.inputs);
        let has_canary =
            self.workload.current().and_then(|version| version.hash()) == Some(&head.hash);
        // Content alone is about to be taken back, and a canary that is well replaces them anyway.
        let is_stuck = halt::standing(head, inputs).is_some()
            || sides.row == Row::Outage
            || (sides.new_well_for.is_none()
                && inputs.seconds_since(self.rotation.at).cast_signed() >= Times::LOOKBACK);
        let stay = inputs.is_held || (has_canary && is_stuck && self.has_new_pod_spec());
        if !stay || !self.all.iter().all(|pod| pod.ready) {
            return false;
        }
        let Some(last_start) = self.successors().map(|pod| pod.health.changed_at).max() else {
            let fail_a_gate = sides.old_failing_for >= Some(Times::REPORT_LAG);
            return fail_a_gate
                || (self.all.len() > 1
                    && (inputs.is_held
                        || (self.mount_one_whole() && !self.came_with_a_release())));
        };
        let has_asked_them = |gate: &GateState| {
            gate.old
                .is_none_or(|old| old.at.as_second() >= last_start + Times::REPORT_LAG)
        };
        let pass_the_gates =
            sides.old_failing_for.is_none() && inputs.gates.values().all(has_asked_them);
        self.successors()
            .all(|pod| Exposure { pod, since: 0 }.is_steady(0))
            && (inputs.is_held || pass_the_gates)
    }

    /// Such Secrets may be made for the new version alone.
    fn came_with_a_release(&self) -> bool {
        let write = self.workload.template_write.as_ref();
        write.is_some_and(|write| {
            self.rotation.at.duration_since(write.at).as_secs() < Times::NEXT_RELEASE_STEP
        })
    }

    fn mount_one_whole(&self) -> bool {
        let mut uses = self.workload.uses.iter();
        uses.any(|(source, usage)| {
            !usage.is_read_once && self.rotation.secrets.contains(&source.to_string())
        })
    }
}
