//! Replaces *strays*: pods that have missed their copies, as while the operator was away, and that
//! may have other content than their version.
//!
//! | A stray | Is replaced |
//! |---|---|
//! | Crashes or hangs | At once |
//! | Serves beside others | By an eviction, while all those are well |
//! | Serves alone, or only beside other strays | By a new stamp, if successors are ready first |
//! | Serves alone, and has no such successor | By a person |
//!
//! Guarantees that no other pod is ended, and that the attempts get ever rarer while successors
//! miss their copies too.

use quorate_crds::head::Head;
use quorate_protection::restart::RestartCost;

use super::{halt, replace::Replacement, rotation};
use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, Times, proofs},
        pods::{
            Exposure, Stage, Starts,
            stage::{down_for, running_for},
        },
    },
    observed::{Part, Pod, plain_pods::Attempts},
};

/// How often the pause between attempts that are in vain doubles.
const MAX_DOUBLINGS: u32 = 12;

/// Why a pod is a stray.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// It has started on other content.
    Started,
    /// Kubelet updates its files, or what it has started on is not known.
    Possible,
}

/// The strays of a protected workload.
pub struct Strays<'a> {
    head: &'a Head,
    inputs: &'a RolloutInputs,
}

impl<'a> Strays<'a> {
    /// The strays among these pods.
    #[must_use]
    pub const fn of(head: &'a Head, inputs: &'a RolloutInputs) -> Self {
        Self { head, inputs }
    }

    /// Returns `None` for a pod that is no stray, or that a rollout is going to replace.
    #[must_use]
    pub fn evidence(&self, row: &PodRow) -> Option<Evidence> {
        let (head, inputs, plain) = (self.head, self.inputs, &self.inputs.protected.plain);
        let read = plain.reads.get(&row.pod.uid)?;
        let wanted = self.content_of_successor(row)?;
        let is_stalled =
            halt::standing(head, inputs).is_some() || proofs::owed(head, inputs.code()).is_some();
        let stays = if row.is_current() {
            *wanted == head.hash || inputs.is_held
        } else {
            is_stalled || self.fails_beside_the_canary(row)
        };
        let has_only_newer_secrets =
            rotation::content_before(head) == Some(wanted) && plain.present == head.hash;
        let is_change_on_its_way = plain.present != head.hash && !plain.is_change_withheld;
        if !stays || has_only_newer_secrets || (is_change_on_its_way && row.pod.ready) {
            return None;
        }
        let has_restarted_on_change =
            plain.is_change_withheld && plain.follows_last_change(read.started_at);
        // The sources have been corrected since, but had the rejected change until then.
        let follows_take_back =
            head.restored.is_some() && row.pod.health.created_at >= head.decided_at.as_second();
        match row.hash() {
            Some(hash) if hash == wanted => plain.is_change_mounted.then_some(Evidence::Possible),
            None if !has_restarted_on_change && !follows_take_back => Some(Evidence::Possible),
            _ => Some(Evidence::Started),
        }
    }

    /// A version whose pods have all missed the webhook has no content yet. It gets the published
    /// one if that has worked with its pod spec, or if its stamp asks for that, as a canary's does.
    fn content_of_successor(&self, row: &PodRow) -> Option<&'a String> {
        let (head, version) = (self.head, row.version(self.inputs.workload.as_ref()?)?);
        let lacks_head = row.is_current()
            && version.template.stamp.is_some()
            && !version.template.is_aside()
            && row.hash().is_some_and(|hash| *hash != head.hash)
            && (version.template.is_stamped_for(head.revision)
                || proofs::of_content(head, &head.hash, &version.template.code).is_some());
        version.hash().or(lacks_head.then_some(&head.hash))
    }

    /// Whether an old pod that should serve during a trial is down, and has read the change.
    fn fails_beside_the_canary(&self, row: &PodRow) -> bool {
        !row.pod.ready
            && row.hash() == Some(&self.head.hash)
            && self.head.rollout_state.baking_since.is_some()
            && halt::is_possible(self.head, self.inputs)
    }

    /// All of them.
    pub fn all(&self) -> impl Iterator<Item = &'a PodRow> {
        self.inputs
            .pods
            .staying_fixed()
            .filter(|row| self.evidence(row).is_some())
    }

    /// Whether one is known to run other content.
    #[must_use]
    pub fn run_other_content(&self) -> bool {
        self.all()
            .any(|row| self.evidence(row) == Some(Evidence::Started))
    }

    /// Whether all pods are strays that serve, and a rollout would start each successor first. That
    /// needs no room in a disruption budget.
    #[must_use]
    pub fn need_a_surplus_pod(&self) -> bool {
        let (inputs, pods) = (self.inputs, self.inputs.pods.staying_fixed().count());
        let can_surge = inputs.workload.as_ref().is_some_and(|workload| {
            workload.state.desired == pods
                && !workload.state.is_paused
                && workload.restart_cost == RestartCost::Nothing
        });
        let must_go = |row: &PodRow| {
            row.is_current()
                && row.pod.ready
                && self
                    .evidence(row)
                    .is_some_and(|evidence| pods == 1 || evidence == Evidence::Started)
        };
        can_surge && !inputs.is_held && pods > 0 && inputs.pods.staying_fixed().all(must_go)
    }

    /// Whether a stray serves that the operator must leave to a person.
    #[must_use]
    pub fn need_a_person(&self) -> bool {
        let is_paused = self
            .inputs
            .workload
            .as_ref()
            .is_some_and(|workload| workload.state.is_paused);
        let must_stay =
            |row: &PodRow| row.pod.ready && (is_paused || self.siblings(&row.pod).next().is_none());
        self.all().any(must_stay) && !self.need_a_surplus_pod()
    }

    /// The pod to delete, or to evict if it is ready, and the attempts after that.
    #[must_use]
    pub fn next_to_end(
        &self,
        replacement: &Replacement<'_>,
        attempts: Attempts,
    ) -> Option<(&'a Pod, Attempts)> {
        let now = self.inputs.now.as_second();
        let since_last = attempts.last_at.map_or(i64::MAX, |at| now - at);
        let was_in_vain = attempts
            .last_at
            .is_some_and(|at| self.all().any(|row| row.pod.health.created_at >= at));
        if was_in_vain && since_last < Times::GRACE << attempts.in_vain.min(MAX_DOUBLINGS) {
            return None;
        }
        let failed = self
            .all()
            .filter(|row| self.has_failed(row, replacement.starts));
        let failed = failed
            .map(|row| &row.pod)
            .find(|pod| replacement.replaces_at_once(pod));
        let spare = || {
            self.all()
                .map(|row| &row.pod)
                .find(|pod| since_last >= Times::REPORT_LAG && self.can_spare(pod))
        };
        let in_vain = if was_in_vain {
            attempts.in_vain.saturating_add(1)
        } else {
            0
        };
        Some((
            failed.or_else(spare)?,
            Attempts {
                last_at: Some(now),
                in_vain,
            },
        ))
    }

    fn has_failed(&self, row: &PodRow, starts: Starts) -> bool {
        let pod = &row.pod;
        // A member may be recovering, or waiting for its quorum.
        let is_hang_its_fault = !pod.health.is_member
            || self.evidence(row) == Some(Evidence::Started)
            || self.are_siblings_well(pod);
        match Stage::of(pod) {
            Stage::Crashing | Stage::Uncreatable => true,
            Stage::Starting => is_hang_its_fault && running_for(pod) >= starts.expected(pod),
            Stage::Unready => is_hang_its_fault && down_for(pod) >= Times::GRACE,
            Stage::Ready | Stage::Resting | Stage::Preparing | Stage::Unscheduled | Stage::Lost => {
                false
            }
        }
    }

    fn can_spare(&self, pod: &Pod) -> bool {
        let pods = self.inputs.pods.staying_fixed().count()
            + self.inputs.pods.playing(Part::ShutOut).count();
        let is_complete = self.inputs.workload.as_ref().is_some_and(|workload| {
            !workload.state.is_paused
                && workload.refused_since.is_none()
                && pods >= workload.state.desired
        });
        pod.ready && is_complete && self.are_siblings_well(pod)
    }

    fn are_siblings_well(&self, pod: &Pod) -> bool {
        let is_well = |pod: &Pod| !pod.terminating && Exposure { pod, since: 0 }.is_steady(0);
        self.siblings(pod).next().is_some() && self.siblings(pod).all(is_well)
    }

    /// The pods that can stand in for this one. The canary of a halt cannot for an old pod, but old
    /// pods can for a canary.
    fn siblings(&self, pod: &Pod) -> impl Iterator<Item = &'a Pod> {
        fn owner(pod: &Pod) -> Option<&String> {
            pod.health.origin.as_ref().map(|origin| &origin.owner)
        }
        let is_current = self
            .inputs
            .pods
            .staying_fixed()
            .any(|row| row.is_current() && row.pod.uid == pod.uid);
        let all = self.inputs.pods.fixed().map(|row| &row.pod);
        all.filter(move |other| {
            let is_gone = other.terminating && Stage::of(other).lacks_node();
            other.uid != pod.uid && (is_current || owner(other) == owner(pod)) && !is_gone
        })
    }
}
