//! What restarts and outputs must never do.

use std::time::Duration;

use quorate_crds::head::Head;
use quorate_testing::{history::Check, require};
use serde_json::Value;

use crate::{node, trace::Trace};

pub const CHECKS: &[Check<Trace>] = &[
    ("restart-needs-change", restart_needs_change),
    ("undo-stays", undo_stays),
    ("outputs-first", outputs_first),
    ("foreign-objects-stay", foreign_objects_stay),
];

/// A change of the pin by the operator.
#[derive(Debug)]
struct Restart {
    at: Duration,
    to: i64,
    /// The pin of the restart before.
    last: Option<i64>,
    /// Whether a person has changed the pin since.
    was_undone: bool,
}

fn restarts(trace: &Trace) -> Vec<Restart> {
    let (mut all, mut was_undone) = (Vec::<Restart>::new(), false);
    let pin = |workload: &Value| node::pin(&workload["spec"]["template"]);
    for write in trace
        .of("Deployment")
        .filter(|write| pin(&write.before) != pin(&write.after))
    {
        if write.is_by_operator() {
            let (to, last) = (pin(&write.after).unwrap(), all.last().map(|last| last.to));
            all.push(Restart {
                at: write.at,
                to,
                last,
                was_undone,
            });
        }
        was_undone = !write.is_by_operator();
    }
    all
}

/// Returns whether other content was published since the restart before, or ever.
fn follows_change(trace: &Trace, restart: &Restart) -> bool {
    let between = restart.last.unwrap_or(0)..restart.to;
    let hash = trace.hash_of(restart.to);
    trace
        .heads()
        .any(|(_, head)| between.contains(&head.revision) && Some(&head.hash) != hash)
}

fn restart_needs_change(trace: &Trace) -> Result<(), String> {
    for restart in restarts(trace).iter().filter(|restart| !restart.was_undone) {
        let had = restart.last.and_then(|last| trace.hash_of(last));
        require!(
            follows_change(trace, restart) && had != trace.hash_of(restart.to),
            "{restart:?}"
        );
    }
    Ok(())
}

fn undo_stays(trace: &Trace) -> Result<(), String> {
    for restart in restarts(trace).iter().filter(|restart| restart.was_undone) {
        require!(follows_change(trace, restart), "{restart:?}");
    }
    Ok(())
}

/// New content restarts a workload only after the output has had it.
fn outputs_first(trace: &Trace) -> Result<(), String> {
    if trace.configs().next().unwrap().after["spec"]["outputs"].is_null() {
        return Ok(());
    }
    for restart in restarts(trace) {
        let is_new = |head: &Head| head.revision == restart.to && head.restored.is_none();
        let mut heads = trace.named("Secret", "web.quorate");
        if let Some(head) = heads.find(|write| write.content.as_ref().is_some_and(is_new)) {
            let was_written = trace.named("Secret", "output").any(|write| {
                write.at <= restart.at
                    && write.after["data"]["app.json"] == head.after["data"]["app.json"]
            });
            require!(was_written, "{restart:?}");
        }
    }
    Ok(())
}

pub fn is_foreign(secret: &Value) -> bool {
    secret["data"]["mine"].is_string()
}

fn foreign_objects_stay(trace: &Trace) -> Result<(), String> {
    for write in trace.of("Secret").filter(|write| write.is_by_operator()) {
        require!(
            !is_foreign(&write.before),
            "{} at {:?}",
            write.name(),
            write.at
        );
    }
    Ok(())
}
