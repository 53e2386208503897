//! Finds the pods that a rollback has not healed, and chooses those to replace.
//!
//! Guarantees that the first replacement is an experiment: more pods of a workload follow only as
//! their successors prove healthy, and pods that are still ready go one at a time. So an outage
//! with another cause costs one pod.

use std::collections::BTreeMap;

use super::{Exposure, WATCH, restarted::ANSWER_AGE};
use crate::{
    decide::rollout::{HELD, RolloutInputs, inputs::name_list},
    store::Pod,
};

/// How long a pod gets to recover on its old files, in seconds.
const PATIENCE: i64 = 20;

/// How long after a rollback trouble may begin, and still be the work of its content, in seconds.
const AFTERMATH: i64 = 60;

/// How long after a rollback a pod may be reported as having gone down before it, in seconds.
const LAG: i64 = 5;

/// How a pod is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// It is not ready.
    Unready,
    /// It cannot reload, so it may run the content that was taken back.
    Reload,
    /// A gate fails on it.
    Gate,
}

/// The pods of a config since its last rollback.
#[derive(Clone, Copy)]
pub struct Victims<'a> {
    inputs: &'a RolloutInputs,
    at: i64,
}

impl<'a> Victims<'a> {
    /// Returns `None` if nothing was rolled back.
    #[must_use]
    pub fn of(inputs: &'a RolloutInputs) -> Option<Self> {
        let at = inputs.victims.as_ref()?.at.as_second();
        Some(Self { inputs, at })
    }

    /// Whether the rollback is so recent that any trouble may stem from its content.
    #[must_use]
    pub fn is_recent(self) -> bool {
        self.inputs.now.as_second() - self.at < WATCH
    }

    /// Whether a pod had the content.
    #[must_use]
    pub fn has(self, pod: &Pod) -> bool {
        self.inputs.victims.iter().any(|all| all.has(&pod.uid))
    }

    fn staying(self) -> impl Iterator<Item = &'a Pod> {
        self.inputs.pods.iter().filter(|pod| !pod.terminating)
    }

    fn is_successor(self, pod: &Pod) -> bool {
        pod.health.created_at >= self.at && !self.has(pod)
    }

    /// How a pod is broken, and since when by the operator's clock.
    fn damage(self, pod: &Pod) -> Option<(Damage, i64)> {
        self.damage_until(pod, i64::MAX)
    }

    /// The same, without readiness that was lost after `latest`.
    fn damage_until(self, pod: &Pod, latest: i64) -> Option<(Damage, i64)> {
        let (health, report) = (&pod.health, self.inputs.replicas.get(&pod.uid));
        let counts = |began: i64| self.is_recent() || began <= self.at + AFTERMATH;
        let unready = (health.lasting()).filter(|down| counts(down.from) && down.from <= latest);
        let reload = report.filter(|of| of.reload.error.is_some());
        let reload = reload.filter(|of| of.switched_at().is_some_and(counts));
        let oldest = (self.inputs.now.as_second() - ANSWER_AGE).max(self.at);
        let recheck = health.recheck.filter(|of| of.at >= oldest);
        let (damage, since) = (unready.map(|down| (Damage::Unready, down.seen_at)))
            .or(reload.map(|_| (Damage::Reload, self.at)))
            .or_else(|| Some((Damage::Gate, recheck?.failing_since?)))?;
        Some((damage, since.max(self.at)))
    }

    /// How a pod that had the content is still broken, although it has had time to recover.
    #[must_use]
    pub fn lasting(self, pod: &Pod) -> Option<Damage> {
        let (damage, since) = self.damage(pod).filter(|_| self.has(pod))?;
        let health = &pod.health;
        let is_starting = !health.is_backing_off
            && (health.lasting()).is_some_and(|down| health.start.running_since >= Some(down.from));
        let usual = health.start.ready.map_or(0, |first| first.took);
        let due = if is_starting {
            let start = health.probes.startup.max(usual.saturating_mul(3));
            since.max(health.start.running_seen_at) + start
        } else {
            since
        };
        (self.inputs.now.as_second() >= due + PATIENCE + health.probes.recovery).then_some(damage)
    }

    /// The pods that had the content, and are still broken. One that has gone down since may have
    /// another trouble, which must not hold a correction back.
    pub fn down(self) -> impl Iterator<Item = &'a Pod> {
        self.staying()
            .filter(move |pod| self.damage_until(pod, self.at + LAG).is_some() && self.has(pod))
    }

    /// Why no healthy pod may try a candidate now.
    #[must_use]
    pub fn obstacle(self) -> Option<String> {
        let all = self.inputs.victims.as_ref()?.pods.len();
        let awaits_successors =
            self.is_recent() && self.staying().filter(|pod| self.has(pod)).count() < all;
        let starting = self.staying().filter(|pod| {
            let is_down = pod.health.is_pending || pod.health.lasting().is_some();
            awaits_successors && is_down && self.is_successor(pod)
        });
        let names = name_list(self.down().chain(starting).map(|pod| pod.name.as_str()));
        (!names.is_empty()).then(|| {
            format!(
                "{HELD} pods have not recovered from the last rollback: {names}; delete those that \
                 stay broken, or go on with `kubectl quorate promote`"
            )
        })
    }

    /// The ready pods that the gates must still be asked about.
    pub fn unchecked(self) -> impl Iterator<Item = &'a Pod> {
        self.staying().filter(move |pod| {
            let is_due = match pod.health.recheck.filter(|of| of.at >= self.at) {
                Some(last) => last.failing_since.is_some(),
                None => self.is_recent() && Exposure { pod, since: 0 }.is_steady(0),
            };
            pod.ready && is_due && (self.has(pod) || self.is_successor(pod))
        })
    }

    /// The pods to replace now.
    #[must_use]
    pub fn to_replace(self) -> Vec<&'a Pod> {
        let mut workloads = BTreeMap::<&str, Vec<&Pod>>::new();
        for pod in self.inputs.pods.iter().filter(|_| self.is_recent()) {
            workloads.entry(&pod.health.workload).or_default().push(pod);
        }
        // Nobody would make these again.
        workloads.remove("");
        let all = workloads.into_values();
        all.flat_map(|pods| self.to_replace_among(&pods)).collect()
    }

    fn to_replace_among(self, pods: &[&'a Pod]) -> Vec<&'a Pod> {
        let staying = || pods.iter().copied().filter(|pod| !pod.terminating);
        let (healthy, unproven): (Vec<_>, Vec<_>) = staying()
            .filter(|pod| self.is_successor(pod))
            .partition(|pod| Exposure { pod, since: 0 }.is_steady(0) && self.damage(pod).is_none());
        let leaving = pods.iter().filter(|pod| pod.terminating && self.has(pod));
        let under_way = unproven.len().max(leaving.count());
        let broken = || staying().filter_map(|pod| Some((pod, self.lasting(pod)?)));
        let unready = broken().filter(|(_, damage)| *damage == Damage::Unready);
        let room = (healthy.len() + 1).saturating_sub(under_way);
        let mut chosen: Vec<_> = unready.map(|(pod, _)| pod).take(room).collect();
        if chosen.is_empty() && under_way == 0 {
            // The gate may be what is wrong, which must not cost a workload its only pod.
            let has_others = staying().filter(|pod| pod.ready).count() > 1;
            let first = broken().find(|(_, damage)| *damage == Damage::Reload || has_others);
            chosen.extend(first.map(|(pod, _)| pod));
        }
        chosen
    }
}
