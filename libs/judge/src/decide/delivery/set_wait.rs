//! Decides how long a StatefulSet or DaemonSet, a *set*, waits with its first new pod.
//!
//! A pod is *young* until it has been ready for `minReadySeconds`, and its controller counts it as
//! unavailable. A DaemonSet or a parallel StatefulSet deletes all young pods of other versions at
//! once, and an ordered StatefulSet does nothing above a young member. Guarantees that the wait
//! makes no more pods young than the strategy may end, and keeps no member from being created.

use quorate_crds::{Rejection, WorkloadKind, head::Head};

use super::{halt, renewals, replace::ordinal};
use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, Times, proofs},
        pods::{self, Row, Sides, stage::ready_for},
    },
    observed::{ObservedWorkload, Succession, health::Lifetime},
};

/// How far the controller's clock may be behind.
const CLOCK_MARGIN: i64 = 5;

/// The longest wait that is safe beside ready pods of other versions with these ages in seconds.
/// The youngest are left out as far as the controller may end them anyway.
#[must_use]
pub fn longest_beside(workload: &ObservedWorkload, mut ages: Vec<i64>) -> i64 {
    let unavailable = workload.state.desired.saturating_sub(ages.len());
    let spare = match workload.state.succession {
        Succession::Ordered => 0,
        _ => workload.max_unavailable.saturating_sub(unavailable),
    };
    ages.sort_unstable();
    (ages.get(spare)).map_or(i64::MAX, |age| (age - CLOCK_MARGIN).max(0))
}

/// A protected set with its published revision.
pub struct SetWait<'a> {
    /// The published revision.
    pub head: &'a Head,
    /// The set.
    pub workload: &'a ObservedWorkload,
    /// Its pods.
    pub inputs: &'a RolloutInputs,
    /// What they say of the revision.
    pub sides: &'a Sides,
}

impl SetWait<'_> {
    /// The wait that the trial asks for. A new pod spec is never rolled back, so no wait is
    /// prolonged for its failure.
    #[must_use]
    pub fn wanted(&self) -> i64 {
        let (head, code) = (self.head, &self.workload.template.code);
        let is_tried = halt::is_trial(head, (&head.hash, code), false) && !self.sides.old.is_lost();
        let Some(wait) = self.workload.wait.filter(|wait| wait.limit > 0 && is_tried) else {
            return 0;
        };
        let first = self.sides.needed + Times::WAIT_MARGIN;
        match self.sides.row {
            Row::Passed | Row::Cure => 0,
            Row::Failing | Row::Outage if proofs::of_code(head, code).is_none() => wait.seconds,
            Row::Open if self.is_second_witness_due() => self.sides.needed,
            Row::Open if pods::needs_second_witness(head, self.inputs) => first,
            _ if self.is_running_out() => {
                first.max(wait.limit.min(self.canary_age() + Times::WAIT_MARGIN))
            }
            _ => first.max(wait.seconds),
        }
    }

    /// Whether the controller is to replace one more pod now. A shorter wait makes it do so at
    /// once, whereas its own timer can take twice the wait.
    fn is_second_witness_due(&self) -> bool {
        pods::needs_second_witness(self.head, self.inputs)
            && self.canary_age() >= self.sides.needed
            && !pods::has_second_witness(&pods::started(self.head, self.inputs))
    }

    /// What is safe of a wanted wait. `stamp` is written together with it.
    #[must_use]
    pub fn confine(&self, wanted: i64, stamp: Option<&str>) -> i64 {
        let present = self.present();
        let is_outdated = |row: &&PodRow| self.is_outdated(row, stamp);
        if self.ends_a_rejected_canary(&self.pods().filter(is_outdated).collect::<Vec<_>>()) {
            return present;
        }
        // A young member makes an ordered set end no pod, so it can only delay the canary.
        let is_ordered = self.workload.state.succession == Succession::Ordered;
        let safe = if is_ordered && !self.pods().all(|row| is_outdated(&row)) {
            wanted
        } else {
            wanted.min(self.longest(self.pods().filter(is_outdated)))
        };
        // While the old pods age, each second would otherwise cost a write.
        let is_needless_step = (present..wanted).contains(&safe) && !self.is_running_out();
        match () {
            () if is_ordered && self.keeps_a_member_away(safe) => 0,
            () if is_needless_step && stamp.is_none() => present,
            () => safe,
        }
    }

    /// Whether a change should not begin yet, because pods that serve are too young for its wait.
    /// A Secret does not wait for that, since its old value may be about to expire.
    #[must_use]
    pub fn has_only_to_age(&self) -> bool {
        self.workload.is_set()
            && renewals::of_head(self.head).is_none()
            && self.pods().all(|row| row.pod.ready && row.is_current())
            && self.longest(self.pods()) < self.wanted()
    }

    /// The pods that the controller counts, which include standbys.
    fn pods(&self) -> impl Iterator<Item = &PodRow> {
        self.inputs.pods.rows.iter().filter(|PodRow { pod, .. }| {
            let owner = pod.health.origin.as_ref().map(|origin| &origin.owner);
            owner == Some(&self.workload.state.uid)
                && !pod.terminating
                && pod.health.lifetime != Lifetime::Failed
        })
    }

    fn present(&self) -> i64 {
        self.workload.wait.map_or(0, |wait| wait.seconds)
    }

    fn longest<'p>(&self, pods: impl Iterator<Item = &'p PodRow>) -> i64 {
        let ages = pods.filter_map(|row| ready_for(&row.pod, self.inputs.now));
        longest_beside(self.workload, ages.collect())
    }

    fn canary_age(&self) -> i64 {
        let new = pods::started(self.head, self.inputs).into_iter();
        let ages = new.filter_map(|new| ready_for(new.pod, self.inputs.now));
        ages.fold(0, i64::max)
    }

    fn is_running_out(&self) -> bool {
        self.canary_age() + Times::WAIT_RENEWAL >= self.present()
    }

    /// Whether the controller is to replace a pod, once the template has this stamp.
    fn is_outdated(&self, row: &PodRow, stamp: Option<&str>) -> bool {
        let Some(stamp) = stamp else {
            return !row.is_current();
        };
        row.version(self.workload).is_none_or(|version| {
            !version.template.is_like(&self.workload.template)
                || version.template.stamp.as_deref() != Some(stamp)
        })
    }

    /// Whether these pods are the first batch of a DaemonSet's rejected change. While another pod
    /// is unready, the controller replaces them only if they stay young.
    fn ends_a_rejected_canary(&self, outdated: &[&PodRow]) -> bool {
        let is_rejected = |row: &&PodRow| {
            let rejection = (row.hash()).and_then(|hash| self.head.rollout_state.rejected(hash));
            rejection.is_some_and(Rejection::stands)
        };
        self.workload.reference.kind == WorkloadKind::DaemonSet
            && self.head.restored.is_some()
            && (1..=self.workload.max_unavailable).contains(&outdated.len())
            && outdated.iter().all(is_rejected)
    }

    /// Whether an ordered set lacks a member above one that is young under this wait.
    fn keeps_a_member_away(&self, seconds: i64) -> bool {
        let is_young = |row: &&PodRow| ready_for(&row.pod, self.inputs.now) < Some(seconds);
        let young = self.pods().filter(is_young);
        let Some(lowest) = young.filter_map(|row| ordinal(&row.pod)).min() else {
            return false;
        };
        let state = &self.workload.state;
        let above = lowest + 1
            ..state
                .first_ordinal
                .saturating_add_unsigned(state.desired as u64);
        let members = self.pods().filter_map(|row| ordinal(&row.pod));
        members.filter(|member| above.contains(member)).count() < above.count()
    }
}
