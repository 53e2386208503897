//! What is published, and what the status says about it.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_testing::{history::Check, require};

use super::{PASSWORD, values};
use crate::{node, trace::Trace};

pub const CHECKS: &[Check<Trace>] = &[
    ("content-forward", content_forward),
    ("valid-only", valid_only),
    ("checked-only", checked_only),
    ("true-status", true_status),
    ("events-once", events_once),
    ("secrets-stay", secrets_stay),
    ("newer-fields-stay", newer_fields_stay),
];

/// Only a restore publishes older layers than those of an earlier revision. A new password may then
/// go on with the restored layers.
fn content_forward(trace: &Trace) -> Result<(), String> {
    for layer in ["spec", "source"] {
        let (mut newest, mut last) = (0, 0);
        for (at, head) in trace.heads() {
            let edit = values(head)[layer].as_u64().unwrap_or(last);
            let is_in_order = head.restored.is_some() || edit >= newest || edit == last;
            require!(is_in_order, "at {at:?}, {layer} {edit} follows {newest}");
            (newest, last) = (newest.max(edit), edit);
        }
    }
    Ok(())
}

pub(super) fn valid_only(trace: &Trace) -> Result<(), String> {
    for head in trace
        .writes
        .iter()
        .filter_map(|write| write.content.as_ref())
    {
        require!(
            values(head)["quality"] != "invalid",
            "revision {}",
            head.revision
        );
    }
    Ok(())
}

/// No application sees content that its check rejects.
fn checked_only(trace: &Trace) -> Result<(), String> {
    for (_, files) in trace.files() {
        if let Some((_, hash)) = &files.set {
            require!(node::accepts(&files.pod, &trace.values(hash)), "{files:?}");
        }
    }
    Ok(())
}

/// A status may be late, but never early.
fn true_status(trace: &Trace) -> Result<(), String> {
    for write in trace.configs().filter(|write| write.is_by_operator()) {
        let (status, at) = (&write.after["status"], write.at);
        let Some(revision) = status["revision"].as_i64() else {
            continue;
        };
        let head = trace
            .heads()
            .find(|(since, head)| *since <= at && head.revision == revision);
        let (_, head) = head.ok_or_else(|| format!("at {at:?}, no such revision: {status}"))?;
        let is_current = status["observedGeneration"] == write.after["metadata"]["generation"];
        if is_current && status["phase"] == "Published" {
            let edit = &write.after["spec"]["layers"][0]["inline"]["spec"];
            require!(
                values(head)["spec"] == *edit,
                "at {at:?}, spec {edit} is not published: {status}"
            );
        }
        let had_it = trace.files().filter(|(since, files)| {
            *since <= at && files.set.as_ref().is_some_and(|set| set.0 == revision)
        });
        let (pods, had_it) = (&status["pods"], had_it.count() as u64);
        require!(
            pods["applied"].as_u64() <= Some(had_it),
            "at {at:?}, {had_it} pods had revision {revision}: {pods}"
        );
    }
    Ok(())
}

fn events_once(trace: &Trace) -> Result<(), String> {
    /// `Paused` is missing, since a rollout may be paused several times.
    const ONCE: &[&str] = &[
        "Proposed",
        "StepStarted",
        "Superseded",
        "RolledBack",
        "Published",
        "Restored",
    ];
    let mut seen = BTreeSet::new();
    for event in trace.of("Event").map(|write| &write.after) {
        if ONCE.iter().any(|reason| event["reason"] == *reason) {
            require!(
                seen.insert((event["regarding"]["name"].as_str(), event["note"].as_str())),
                "twice: {event}"
            );
        }
    }
    Ok(())
}

/// No object shows a value of a Secret. The data of Secrets are encoded, and so do not match.
pub(super) fn secrets_stay(trace: &Trace) -> Result<(), String> {
    // Base64 encodes groups of three bytes, so a password within a file has one of three forms.
    let encoded: Vec<_> = format!("{PASSWORD}-")
        .as_bytes()
        .windows(6)
        .map(|part| BASE64_STANDARD.encode(part))
        .collect();
    for write in trace
        .writes
        .iter()
        .filter(|write| write.kind != "Lease" && write.by != "admin")
    {
        let text = write.after.to_string();
        require!(!text.contains(PASSWORD), "{text}");
        require!(
            write.kind == "Secret" || !encoded.iter().any(|part| text.contains(part)),
            "in base64: {text}"
        );
    }
    Ok(())
}

/// The operator leaves a head alone that it does not fully understand.
fn newer_fields_stay(trace: &Trace) -> Result<(), String> {
    for step in trace.transitions() {
        require!(
            step.before.unknown.is_none(),
            "overwritten at {:?}",
            step.at
        );
    }
    Ok(())
}
