//! The arithmetic of docs/config/rollouts.md, and what the operator can have known of pods.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use quorate_crds::ActiveRollout;
use quorate_sim_kernel::EPOCH;
use quorate_testing::history::meta;
use serde_json::Value;

use super::Transition;
use crate::{node, trace::Trace};

pub const ZONE: &str = "topology.kubernetes.io/zone";

/// `spec.rollout`, which no scenario changes.
#[derive(Clone, Copy)]
pub struct Rules<'a>(pub &'a Value);

impl<'a> Rules<'a> {
    pub fn is(self, strategy: &str) -> bool {
        self.0["strategy"] == strategy
    }

    pub fn steps(self) -> &'a [Value] {
        self.0["steps"].as_array().map_or(&[], Vec::as_slice)
    }

    /// Returns the step of a Canary, or null.
    pub fn step(self, active: &ActiveRollout) -> &'a Value {
        let index = active.mode.step();
        index.map_or(&Value::Null, |index| &self.steps()[index])
    }

    /// Returns how long a vote or a step may take.
    pub fn time_limit(self, active: &ActiveRollout) -> Duration {
        self.deadline() + span(&self.step(active)["bakeTime"])
    }

    pub fn deadline(self) -> Duration {
        span(&self.0["progressDeadline"])
    }

    /// Returns how many of these pods may reject a revision.
    pub fn tolerated(self, pods: usize) -> usize {
        match &self.0["maxRejected"] {
            Value::Null if self.is("Immediate") => pods / 5,
            Value::Null => 0,
            amount => hundredths(amount, pods) / 100,
        }
    }

    /// Returns how many of these pods are a quorum.
    pub fn quorum(self, pods: usize) -> usize {
        match &self.0["quorum"] {
            all if all == "All" => pods.max(1),
            majority if majority == "Majority" => pods / 2 + 1,
            amount => hundredths(amount, pods).div_ceil(100).max(1),
        }
    }
}

/// Returns a number, or a percentage of `total`, times 100.
fn hundredths(amount: &Value, total: usize) -> usize {
    match amount.as_str() {
        Some(text) => text.trim_end_matches('%').parse::<usize>().unwrap() * total,
        None => usize::try_from(amount.as_u64().unwrap()).unwrap() * 100,
    }
}

/// Reads a time such as `3s` or `5m`. Null is zero.
pub fn span(text: &Value) -> Duration {
    let time: jiff::SignedDuration = text.as_str().unwrap_or("0s").parse().unwrap();
    time.unsigned_abs()
}

/// Returns the virtual time at which a right clock shows this.
pub fn virtual_time(time: Timestamp) -> Duration {
    let start = Timestamp::from_second(EPOCH).unwrap();
    time.duration_since(start).unsigned_abs()
}

pub fn is_pause(step: &Value) -> bool {
    !step["pause"].is_null()
}

/// Returns whether a pod matches all fields of a step.
pub fn matches(step: &Value, pod: &Value) -> bool {
    let labels = &pod["metadata"]["labels"];
    let lists = |field: &str, name| step[field].as_array().is_none_or(|all| all.contains(name));
    let wanted = step["selector"]["matchLabels"].as_object();
    let mut wanted = wanted.into_iter().flatten();
    wanted.all(|(key, value)| labels[key] == *value)
        && lists("zones", &labels[ZONE])
        && lists("nodes", &pod["spec"]["nodeName"])
}

/// Returns how many of the pods that match a step it asks for.
pub fn asked(step: &Value, matching: usize) -> usize {
    match &step["pods"] {
        _ if is_pause(step) => 0,
        Value::Null => matching,
        amount => hundredths(amount, matching).div_ceil(100).min(matching),
    }
}

/// A pod that lived at some time between two writes of the head. The operator has listed pods and
/// reports in between, so it has seen one of the versions of each.
pub struct PodView<'a> {
    pub name: &'a str,
    /// The pod as it was created.
    pub pod: &'a Value,
    pub has_always_lived: bool,
    /// The versions of its ConfigReplica. Null stands for none.
    reports: Vec<&'a Value>,
}

impl PodView<'_> {
    fn states(&self) -> impl Iterator<Item = &Value> {
        self.reports.iter().map(|report| &report["spec"]["state"])
    }

    pub fn may_report(&self) -> bool {
        self.states().any(Value::is_string)
    }

    pub fn surely_reports(&self) -> bool {
        self.has_always_lived && self.states().all(Value::is_string)
    }

    pub fn surely_follows(&self) -> bool {
        let follows = |state: &Value| state != "Stale" && state != "Orphaned";
        self.surely_reports() && self.states().all(follows)
    }

    /// Returns whether the pod may have reported this state for a revision.
    pub fn may_say(&self, state: &str, revision: i64) -> bool {
        self.reports.iter().any(|one| says(one, state, revision))
    }

    pub fn surely_says(&self, state: &str, revision: i64) -> bool {
        self.has_always_lived && self.reports.iter().all(|one| says(one, state, revision))
    }

    /// Returns whether the head names the pod as a canary pod.
    pub fn is_chosen(&self, active: &ActiveRollout) -> bool {
        let mut reports = self.reports.iter();
        let created = reports.find_map(|report| meta(report, "creationTimestamp").parse().ok());
        active.selects(meta(self.pod, "uid"), created.unwrap_or(Timestamp::MAX))
    }
}

fn says(report: &Value, state: &str, revision: i64) -> bool {
    report["spec"]["state"] == state && report["spec"]["revision"] == revision
}

pub fn count<'a>(pods: &[PodView<'a>], is_counted: impl Fn(&PodView<'a>) -> bool) -> usize {
    pods.iter().filter(|pod| is_counted(pod)).count()
}

impl Trace {
    pub fn rules(&self) -> Rules<'_> {
        Rules(&self.configs().next().unwrap().after["spec"]["rollout"])
    }

    /// Returns all versions that an object had between two times. Null stands for none.
    pub(super) fn versions<'a>(
        &'a self,
        (kind, name): (&'a str, &str),
        (from, to): (Duration, Duration),
    ) -> Vec<&'a Value> {
        let mut versions = vec![&Value::Null];
        for write in self.of(kind).take_while(|write| write.at <= to) {
            if write.name() == name {
                if write.at < from {
                    versions.clear();
                }
                versions.push(Arc::as_ref(&write.after));
            }
        }
        versions
    }

    /// Returns the pods on which a write of the head can have been decided.
    pub(super) fn pods_before(&self, write: &Transition<'_>) -> Vec<PodView<'_>> {
        // A rollout begins after its candidate was created.
        let active = write.after.rollout_state.rollout.as_ref();
        let candidate = active.and_then(|active| {
            let mut candidates = self.named("Secret", "web.quorate-next");
            candidates.find(|one| meta(&one.after, "uid") == active.proposal.uid)
        });
        let from = candidate.map_or(write.since, |created| created.at.max(write.since));
        let created = self.of("Pod").filter(|one| one.before.is_null());
        let views = created.filter_map(|created| {
            let (name, pod) = (created.name(), &*created.after);
            let versions = self.versions(("Pod", name), (from, write.at));
            let report = format!("web.{}", meta(pod, "uid"));
            versions
                .iter()
                .any(|pod| node::is_live(pod))
                .then(|| PodView {
                    name,
                    pod,
                    has_always_lived: versions.iter().all(|pod| node::is_live(pod)),
                    reports: self.versions(("ConfigReplica", &report), (from, write.at)),
                })
        });
        views.collect()
    }
}
