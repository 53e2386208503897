//! Gives a next step to a wait that is late.
//!
//! A state without a next step tells people that it goes on by itself. That is true while a timer
//! runs, such as a bake time, and for a while after the last progress. After that, the next step
//! names what is awaited.

use std::time::Duration;

use quorate_crds::{Account, RestartState, RestartStatus, WorkloadAction, WorkloadState};

use super::advice::{Advice, Terms};
use crate::{
    decide::{
        delivery::settle_time,
        facts::{RolloutInputs, Times},
        pods::Stage,
    },
    observed::{Pod, health::Lifetime},
};

/// What a change waits for.
pub(super) struct Wait<'a> {
    pub inputs: &'a RolloutInputs,
    /// The Unix second at which the last timer ends, or the last step of the change began.
    pub timer: Option<i64>,
    /// The restarts, each of which waits for a settle time first.
    pub restarts: &'a [RestartStatus],
    /// A pod that has yet to take the files, or to report on them.
    pub reader: Option<&'a Pod>,
    /// What to do if something other than a pod is awaited.
    pub other: Option<Advice>,
}

impl Wait<'_> {
    /// Adds the next step if the wait is late. Otherwise returns the time until it is.
    pub fn advise(&self, account: &mut Account, terms: &Terms<'_>) -> Option<Duration> {
        let is_waiting = account.state != WorkloadState::Stable && !account.state.needs_person();
        if !is_waiting || account.next.is_some() {
            return None;
        }
        let rest = self.due(account, terms) - self.inputs.now.as_second();
        if rest > 0 {
            return Some(Duration::from_secs(rest.cast_unsigned()));
        }
        let mut next = self.advice().next_step(terms);
        let is_on_trial = account.state == WorkloadState::Trying;
        if is_on_trial && account.actions.contains(&WorkloadAction::Undo) {
            next += &format!(", or roll the change back with {}", terms.command("undo"));
        }
        (account.next, account.late) = (Some(next), true);
        None
    }

    fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.inputs.pods.taking_part()
    }

    /// The Unix second from which the wait is late.
    fn due(&self, account: &Account, terms: &Terms<'_>) -> i64 {
        let settle = settle_time(&terms.config.spec).seconds().cast_signed();
        let pending = (self.restarts.iter()).filter(|of| of.state == RestartState::Pending);
        let settled_at = pending.map(|restart| restart.since.0.as_second() + settle);
        let mut last = settled_at
            .chain(self.timer)
            .fold(account.since.0.as_second(), i64::max);
        // A workload that replaces its pods makes progress with each of them. That progress is of
        // no use while one certain pod is awaited.
        if self.reader.is_none() && self.other.is_none() {
            let services = self
                .pods()
                .filter(|pod| pod.health.lifetime == Lifetime::Service);
            last = services.map(progress_of).fold(last, i64::max);
        }
        last + Times::REPORT_TIMEOUT.cast_signed()
    }

    fn advice(&self) -> Advice {
        if let Some(pod) = self.reader {
            return awaiting(pod);
        }
        if let Some(other) = &self.other {
            return other.clone();
        }
        // The youngest pod is the one that a rollout waits for.
        let stuck = self.pods().filter(|pod| !pod.ready || pod.terminating);
        let pod = stuck.max_by_key(|pod| (!pod.terminating, pod.health.created_at, &pod.name));
        pod.map_or(Advice::Inspect(None), awaiting)
    }
}

/// When a pod became ready, or else when its own probes expect it to have started.
fn progress_of(pod: &Pod) -> i64 {
    let health = &pod.health;
    let expected = health.created_at + health.probes.startup;
    health.start.ready.map_or(expected, |ready| ready.at)
}

/// The advice for a pod that keeps a change waiting.
pub(super) fn awaiting(pod: &Pod) -> Advice {
    let name = pod.name.clone();
    match &pod.health.node {
        Some(node) if Stage::of(pod).lacks_node() => Advice::AwaitNode {
            pod: name,
            node: node.to_string(),
        },
        _ if pod.terminating => Advice::AwaitEnd(name),
        _ if pod.ready => Advice::AwaitReport(name),
        _ => Advice::AwaitReadiness(name),
    }
}
