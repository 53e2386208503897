//! Says which changed sources the operator holds, and which content it asks for instead.

use quorate_crds::head::Bundle;

use super::{Comparison, Hold, Holds, choose::Occasion, pace::Pace, rejected::Review};
use crate::decide::{
    delivery::first_copies::has_no_way_back,
    facts::{Desired, proofs},
};

impl Pace<'_> {
    /// The occasion on which the operator brings a change to the workload.
    #[must_use]
    pub fn occasion(&self) -> Occasion {
        Occasion::of(self.head, &self.workload.template.code, false)
    }

    /// The holds that apply to all sources alike; `None` if each is judged by itself. While no
    /// content is known to work with the pod spec, all changes wait or none does.
    #[must_use]
    pub fn common_holds(&self, comparison: &Comparison<'_>, is_restored: bool) -> Option<Holds> {
        let (head, inputs) = (self.head, self.inputs);
        if self.spec.pin.is_some() || self.spec.suspend {
            return Some(Holds::new());
        }
        if self.occasion() != Occasion::NewPodSpec {
            return None;
        }
        let is_retried = inputs.control.retry == Some(head.revision);
        let hold = if self.is_rollback_retried() {
            None
        } else if is_restored || self.awaits_release() {
            Some(Hold::FirstPods)
        } else {
            let hash = comparison.content.bundle.hash();
            (!is_retried && has_no_way_back(head, inputs, &hash)).then_some(Hold::NoWayBack)
        };
        let all = comparison.changed();
        Some((all.filter_map(|source| Some((source.clone(), hold.clone()?)))).collect())
    }

    fn is_rollback_retried(&self) -> bool {
        let mut last = self.head.rollout_state.rolled_back.iter();
        last.any(|last| Some(last.revision) == self.inputs.control.retry)
    }

    /// Whether the changes without a hold wait for their deploy tool and for other workloads.
    #[must_use]
    pub fn may_wait(&self, comparison: &Comparison<'_>, review: &Review, holds: &Holds) -> bool {
        let (head, retry) = (self.head, self.inputs.control.retry);
        let wanted = self.occasion().content(comparison, holds).hash();
        let current = self.workload.current().and_then(|version| version.hash());
        let has_returned = review.blocking(retry).tries().next().is_some()
            || (head.rollout_state.rejected(&wanted)).is_some_and(|of| !of.stands());
        let is_retried = self.is_rollback_retried() || retry == Some(head.revision);
        current != Some(&wanted) && !has_returned && !is_retried && !self.has_nothing_to_lose()
    }

    /// The hash of a proven version to which somebody has sent the workload back.
    #[must_use]
    pub fn earlier_version(&self) -> Option<&String> {
        let (head, workload) = (self.head, self.workload);
        let (hash, fixed_at) = workload.current()?.content.as_ref()?;
        let mut contents = (workload.versions.iter()).filter_map(|other| other.content.as_ref());
        let is_return = *hash != head.hash
            && head.rollout_state.rejected(hash).is_none()
            && head.restored.is_none()
            && contents.any(|(_, at)| at > fixed_at)
            && proofs::of_content(head, hash, &workload.template.code).is_some();
        is_return.then_some(hash)
    }

    /// The contents that follow from these holds.
    #[must_use]
    pub fn select(&self, comparison: &Comparison<'_>, holds: &Holds) -> Selection {
        let for_pods = self.occasion().content(comparison, holds);
        let is_change = for_pods.hash() != self.head.hash;
        let waits = |source: &_| holds.get(source).is_some_and(|of| *of != Hold::Rejected);
        Selection {
            desired: if is_change {
                for_pods.clone()
            } else {
                comparison.without(waits)
            },
            keeps_rollback: is_change && holds.values().any(|hold| *hold == Hold::Rejected),
            for_pods,
        }
    }

    /// Tells the rules how the desired content of a selection stands to the rejections.
    #[must_use]
    pub fn describe(
        &self,
        comparison: &Comparison<'_>,
        selection: &Selection,
        mut desired: Desired,
    ) -> Desired {
        let state = &self.head.rollout_state;
        desired.keeps_rollback = selection.keeps_rollback;
        if !state.health.rejections.is_empty() {
            desired.split = comparison.split(state).into();
            desired.parts = comparison.parts_of(&selection.desired);
        }
        desired
    }
}

/// What the sources amount to while some are held.
pub struct Selection {
    /// What new pods get.
    pub for_pods: Bundle,
    /// The same, unless only rejected changes are left. Those are then desired, so that the status
    /// reports them and they can return.
    pub desired: Bundle,
    keeps_rollback: bool,
}
