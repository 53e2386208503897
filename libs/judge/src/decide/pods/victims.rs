//! Finds the pods with a sidecar that a rollback has not healed.

use super::Exposure;
use crate::{
    decide::facts::{RolloutInputs, Times, words::name_list},
    observed::{Part, Pod},
};

/// How a pod is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// It is not ready.
    Unready,
    /// It cannot reload, so it may still run the content that was rolled back.
    Reload,
    /// A gate fails on it.
    Gate,
    /// It has started on the content that was rolled back, and may have read it only then.
    Start,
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
        self.inputs.now.as_second() - self.at < self.inputs.times.observation()
    }

    /// Whether a pod had the content.
    #[must_use]
    pub fn has(self, pod: &Pod) -> bool {
        self.inputs.victims.iter().any(|all| all.has(&pod.uid))
    }

    fn staying(self) -> impl Iterator<Item = &'a Pod> {
        self.inputs.pods.staying_followers()
    }

    /// Whether a pod was created after the rollback.
    #[must_use]
    pub fn is_successor(self, pod: &Pod) -> bool {
        pod.health.created_at >= self.at && !self.has(pod)
    }

    /// How a pod is broken, and since when by the operator's clock.
    #[must_use]
    pub fn damage(self, pod: &Pod) -> Option<(Damage, i64)> {
        self.damage_until(pod, i64::MAX)
    }

    /// The same, without readiness that was lost after `latest`.
    fn damage_until(self, pod: &Pod, latest: i64) -> Option<(Damage, i64)> {
        let (health, report) = (&pod.health, self.inputs.replicas.get(&pod.uid));
        let counts = |began: i64| self.is_recent() || began <= self.at + Times::STRAY;
        let unready = (health.lasting()).filter(|down| counts(down.from) && down.from <= latest);
        let reload = report.filter(|of| of.reload.error.is_some());
        let reload = reload.filter(|of| of.switched_at().is_some_and(counts));
        let oldest = (self.inputs.now.as_second() - Times::GATE_ANSWER_AGE).max(self.at);
        let recheck = health.recheck.filter(|of| of.at >= oldest);
        let (damage, since) = (unready.map(|down| (Damage::Unready, down.seen_at)))
            .or(reload.map(|_| (Damage::Reload, self.at)))
            .or_else(|| Some((Damage::Gate, recheck?.failing_since?)))
            .or_else(|| Some((Damage::Gate, self.inputs.logs.harmed_since(&pod.uid)?)))
            .or(health
                .has_rejected_start
                .then_some((Damage::Start, self.at)))?;
        Some((damage, since.max(self.at)))
    }

    /// Whether a pod has started on the content, has never worked, and has had its time with the
    /// old files. It serves nobody, so replacing it costs nothing.
    #[must_use]
    pub fn has_failed_start(self, pod: &Pod) -> bool {
        let has_never_worked = !pod.ready && !Exposure { pod, since: 0 }.has_worked();
        let is_due = self.inputs.now.as_second() >= self.at + Times::RECOVERY;
        pod.health.has_rejected_start && has_never_worked && is_due && self.has(pod)
    }

    /// The pods that had the content, and must be replaced.
    pub fn beyond_recovery(self) -> impl Iterator<Item = &'a Pod> {
        self.staying()
            .filter(move |pod| self.lasting(pod).is_some())
    }

    /// How a pod that had the content is still broken, although it has had time to recover.
    #[must_use]
    pub fn lasting(self, pod: &Pod) -> Option<Damage> {
        // A pod that needs the content of its release might get a successor that cannot start on
        // the published files. So while the pod is ready, it does not count as broken, and is not
        // evicted.
        let must_stay = pod.ready && pod.part == Part::Unsuited;
        let (damage, since) = self.damage(pod).filter(|_| self.has(pod) && !must_stay)?;
        let health = &pod.health;
        let is_starting = !health.is_backing_off
            && (health.lasting()).is_some_and(|down| health.start.running_since >= Some(down.from));
        let usual = health.start.ready.map_or(0, |first| first.took);
        if self.has_failed_start(pod) {
            return Some(damage);
        }
        let due = if is_starting {
            let start = health.probes.startup.max(usual.saturating_mul(3));
            since.max(health.start.running_seen_at) + start
        } else if self.staying().count() == 1 {
            // Nothing serves while the successor of the only pod starts. So an outage gets as much
            // more time to end as that start would cost.
            since + usual.min(Times::STRAY)
        } else {
            since
        };
        (self.inputs.now.as_second() >= due + Times::RECOVERY + health.probes.recovery)
            .then_some(damage)
    }

    /// The pods that had the content, and are still broken. A pod that has gone down only after the
    /// rollback may have another problem. It is left out, so that it does not delay a correction.
    pub fn down(self) -> impl Iterator<Item = &'a Pod> {
        self.staying().filter(move |pod| {
            let damage = self.damage_until(pod, self.at + Times::REPORT_LAG);
            damage.is_some_and(|(damage, _)| damage != Damage::Start) && self.has(pod)
        })
    }

    /// Whether most pods are down. A change may be their cure, so it must not wait for their
    /// recovery.
    #[must_use]
    pub fn are_most_pods_down(self) -> bool {
        self.staying().filter(|pod| !pod.ready).count() * 2 > self.staying().count()
    }

    /// The affected pods that are still broken, and the successors that have yet to become ready.
    /// The pods of a release are not awaited, because they may only lack the release's content.
    pub fn awaited(self) -> impl Iterator<Item = &'a Pod> {
        let all = self.inputs.victims.as_ref().map_or(0, |all| all.pods.len());
        let awaits_successors =
            self.is_recent() && self.staying().filter(|pod| self.has(pod)).count() < all;
        let starting = self.staying().filter(move |pod| {
            let is_down = pod.health.is_pending || pod.health.lasting().is_some();
            awaits_successors && is_down && self.is_successor(pod)
        });
        (self.down().chain(starting)).filter(|pod| pod.part == Part::Ordinary)
    }

    /// Why no healthy pod may try a candidate now.
    #[must_use]
    pub fn obstacle(self) -> Option<String> {
        let names = name_list(self.awaited().map(|pod| pod.name.as_str()));
        let is_held = !names.is_empty() && !self.are_most_pods_down();
        is_held.then(|| {
            let promote = self.inputs.command("promote");
            format!(
                "held, since pods have not recovered from the last rollback: {names}; delete those \
                 that stay broken, or go on with {promote}"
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
}
