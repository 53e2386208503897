//! `spec.freshness`: compares what a sidecar says of itself with the reads that it has made.

use std::time::Duration;

use quorate_testing::{
    history::{Check, Event},
    require,
};

use super::rules::span;
use crate::trace::Trace;

pub const CHECKS: &[Check<Trace>] = &[("on-stale", on_stale)];

/// What `/readyz` and `/metrics` of a sidecar answer, once it has been ready.
#[derive(Debug)]
pub struct Probe {
    pub pod: String,
    pub at: Duration,
    /// When the sidecar started.
    pub started: Duration,
    /// The time by the sidecar's clock since it sent its last successful read of the head.
    pub age: Duration,
    pub is_stale: bool,
    pub is_ready: bool,
}

/// A pod is stale exactly when no read has succeeded for `maxAge`. Only with `Unready` is it
/// unready then.
fn on_stale(trace: &Trace) -> Result<(), String> {
    let freshness = &trace.configs().next().unwrap().after["spec"]["freshness"];
    let (max_age, is_strict) = (
        span(&freshness["maxAge"]),
        freshness["onStale"] == "Unready",
    );
    for probe in &trace.probes {
        let is_old = probe.age >= max_age;
        require!(
            probe.is_ready != (probe.is_stale && is_strict),
            "{freshness}: {probe:?}"
        );
        require!(
            match (probe.is_stale, is_old) {
                (true, false) => was_damaged(trace, probe.at.saturating_sub(max_age * 2), probe.at),
                (false, true) => may_lack_the_rule(trace, probe),
                _ => true,
            },
            "{freshness}: {probe:?}"
        );
    }
    Ok(())
}

/// The read of a damaged head confirms nothing.
fn was_damaged(trace: &Trace, from: Duration, to: Duration) -> bool {
    let is_damaged = |head: &serde_json::Value| head["data"]["app.json"] == "e30=";
    let versions = trace.versions(("Secret", "web.quorate"), (from, to));
    versions.into_iter().any(is_damaged)
}

/// A sidecar that could not save `spec.freshness` knows it again from the next head.
fn may_lack_the_rule(trace: &Trace, probe: &Probe) -> bool {
    let mut earlier = trace
        .history
        .iter()
        .take_while(|one| one.at <= probe.started);
    earlier.any(|one| matches!(&one.event, Event::Note(note) if note.starts_with("fault: disk")))
}
