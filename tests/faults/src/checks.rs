//! Judges a history by the simulator's checks, and by those that know this workload. Pure.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::{head::Head, names};
use quorate_testing::{
    history::{
        self as shared, Check, Entry, Event, Violation, annotation, lease_versions, meta, stored,
        violations,
    },
    lock, require,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    author::{CONFIGS, FILE},
    client,
    history::Mark,
};

/// What must hold at all times.
const SAFETY: &[Check<[Entry]>] = &[
    ("changes-forward", changes_forward),
    ("rejected-never-runs", rejected_never_runs),
    ("fenced-writes", fenced_writes),
    ("no-crash", no_crash),
];

/// What must hold some time after the faults.
pub const LIVENESS: &[Check<[Entry]>] = &[
    ("last-change-arrives", last_change_arrives),
    ("status-converges", status_converges),
    ("clients-progress", clients_progress),
    ("queue-drains", queue_drains),
];

/// The checks whose promises hold even when etcd forgets writes.
const ACROSS_A_RESTORE: [&str; 4] = [
    "whole-files",
    "pods-converge",
    "rejected-never-runs",
    "no-crash",
];

pub fn all(history: &[Entry]) -> Vec<Violation> {
    let restored = Mark::Restored.time(history);
    let before = history
        .iter()
        .filter(|entry| restored.is_none_or(|at| entry.at < at));
    let (across, others): (Vec<_>, Vec<_>) = shared::CHECKS
        .iter()
        .chain(SAFETY)
        .copied()
        .partition(|(name, _)| ACROSS_A_RESTORE.contains(name));
    let before = without_answered_starts(before.cloned().collect());
    [
        violations(&others, &before[..]),
        violations(&across, history),
        pending(history),
    ]
    .concat()
}

/// Returns what has not recovered.
pub fn pending(history: &[Entry]) -> Vec<Violation> {
    violations(LIVENESS, history)
}

/// A client prints each increment before it begins, without a result, since it may be killed.
fn without_answered_starts(mut history: Vec<Entry>) -> Vec<Entry> {
    let call = |entry: &Entry, is_answered| match &entry.event {
        Event::Counted(call) if call.value.is_some() == is_answered => {
            Some((call.counter.clone(), call.invoked))
        }
        _ => None,
    };
    let answered: BTreeSet<_> = history
        .iter()
        .filter_map(|entry| call(entry, true))
        .collect();
    history.retain(|entry| call(entry, false).is_none_or(|start| !answered.contains(&start)));
    history
}

/// Returns the objects of a kind that exist in the end.
fn present<'a>(history: &'a [Entry], kind: &'a str) -> BTreeMap<&'a str, &'a Value> {
    let restored = Mark::Restored.time(history).unwrap_or_default();
    let first = history
        .iter()
        .position(|entry| entry.at >= restored)
        .unwrap_or_default();
    let mut present = BTreeMap::new();
    for (object, deleted) in stored(&history[first..], kind) {
        if deleted {
            present.remove(meta(object, "name"));
        } else {
            present.insert(meta(object, "name"), object);
        }
    }
    present
}

fn content(secret: &Value) -> Option<Head> {
    Head::from_secret(&Secret::deserialize(secret).ok()?).ok()
}

fn values(head: &Head) -> Value {
    let file = head.bundle.files.get(FILE);
    file.and_then(|file| serde_json::from_slice(&file.bytes).ok())
        .unwrap_or_default()
}

/// Returns all versions of heads, each with its config.
pub fn heads(history: &[Entry]) -> impl Iterator<Item = (&str, Head)> {
    stored(history, "Secret").filter_map(|(secret, _)| {
        Some((
            meta(secret, "name").strip_suffix(".quorate")?,
            content(secret)?,
        ))
    })
}

/// Except for a rollback, no publication returns to an older spec or ConfigMap.
fn changes_forward(history: &[Entry]) -> Result<(), String> {
    let mut highest = BTreeMap::new();
    for (config, head) in heads(history).filter(|(_, head)| head.restored.is_none()) {
        for source in ["spec", "map"] {
            let (change, revision) = (values(&head)[source].as_u64(), head.revision);
            let before = highest.insert((config, source), change).flatten();
            require!(
                before <= change,
                "{config}: revision {revision} has {source} {change:?} after {before:?}"
            );
        }
    }
    Ok(())
}

fn rejected_never_runs(history: &[Entry]) -> Result<(), String> {
    let contents = stored(history, "Secret").filter_map(|(secret, _)| content(secret));
    let bad: BTreeSet<_> = contents
        .filter(|head| values(head)["bad"] == true)
        .map(|head| head.hash)
        .collect();
    for entry in history {
        if let Event::Files(files) = &entry.event
            && let Some((_, hash)) = &files.set
        {
            require!(!bad.contains(hash), "{files:?}");
        }
    }
    Ok(())
}

fn fenced_writes(history: &[Entry]) -> Result<(), String> {
    let claims: Vec<_> = stored(history, "Secret")
        .filter_map(|(secret, _)| annotation(secret, client::WRITTEN_BY))
        .collect();
    lock::history::no_stale_writes(&claims, &lease_versions(history, client::MUTEX)?)?;
    let of_mutex = history.iter().filter_map(|entry| match &entry.event {
        Event::Lock(name, event) if name == client::MUTEX => Some(event.clone()),
        _ => None,
    });
    let events: Vec<_> = of_mutex.collect();
    lock::history::no_valid_holder_rejected(&lock::history::grants(&events), &events)
}

fn no_crash(history: &[Entry]) -> Result<(), String> {
    Mark::Crashed
        .find(history)
        .next()
        .map_or(Ok(()), |(_, what)| Err(what.to_owned()))
}

/// The head of each config has the last spec and ConfigMap, and each pod has the head's files.
fn last_change_arrives(history: &[Entry]) -> Result<(), String> {
    let [configs, maps, secrets] =
        ["DistributedConfig", "ConfigMap", "Secret"].map(|kind| present(history, kind));
    for name in CONFIGS {
        let found = || {
            let mut wanted = configs.get(name)?["spec"]["layers"][0]["inline"].clone();
            let map: Value = serde_json::from_str(maps.get(name)?["data"][FILE].as_str()?).ok()?;
            wanted["map"] = map["map"].clone();
            Some((
                wanted,
                values(&content(secrets.get(names::head_name(name).as_str())?)?),
            ))
        };
        let (wanted, published) = found().ok_or(format!("{name} has no valid head"))?;
        require!(
            wanted == published,
            "{name} is {wanted}, but its head {published}"
        );
    }
    let is_complete = history
        .iter()
        .any(|entry| matches!(entry.event, Event::Settled { .. }));
    require!(is_complete, "the history lacks its end");
    shared::pods_converge(history)
}

/// Each status shows the published revision in all pods, and no candidate is left.
fn status_converges(history: &[Entry]) -> Result<(), String> {
    let [configs, pods, secrets] =
        ["DistributedConfig", "Pod", "Secret"].map(|kind| present(history, kind));
    for name in CONFIGS {
        let config = configs.get(name).ok_or(format!("{name} does not exist"))?;
        let head = secrets
            .get(names::head_name(name).as_str())
            .and_then(|head| content(head));
        let own = pods
            .values()
            .filter(|pod| pod["metadata"]["labels"]["app"] == name)
            .count();
        for (field, wanted) in [
            (
                "/observedGeneration",
                config["metadata"]["generation"].clone(),
            ),
            ("/revision", json!(head.map(|head| head.revision))),
            ("/phase", json!("Published")),
            ("/pods/summary", json!(format!("{own}/{own}"))),
        ] {
            let found = config["status"].pointer(field).unwrap_or(&Value::Null);
            require!(
                *found == wanted,
                "{name}: status{field} is {found}, not {wanted}"
            );
        }
        require!(
            !secrets.contains_key(names::candidate_name(name).as_str()),
            "{name} still has a candidate"
        );
    }
    Ok(())
}

/// Each client completes an operation on each primitive.
fn clients_progress(history: &[Entry]) -> Result<(), String> {
    let healed = Mark::Healed.time(history).unwrap_or_default();
    let mut stuck: BTreeSet<_> = Mark::Expected.find(history).map(|(_, task)| task).collect();
    for (_, task) in Mark::Done.find(history).filter(|(at, _)| *at > healed) {
        stuck.remove(task);
    }
    require!(stuck.is_empty(), "{stuck:?}");
    Ok(())
}

/// Each message from before the end of the faults is acknowledged, or a dead letter.
fn queue_drains(history: &[Entry]) -> Result<(), String> {
    let healed = Mark::Healed.time(history).unwrap_or_default();
    let before = history.iter().take_while(|entry| entry.at < healed).count();
    let items = present(history, "QueueItem");
    for (item, _) in stored(&history[..before], "QueueItem") {
        if let Some((name, item)) = items.get_key_value(meta(item, "name")) {
            let state = item["status"]["state"].as_str().unwrap_or("Ready");
            require!(
                matches!(state, "Acknowledged" | "Dead"),
                "{name} is {state}"
            );
        }
    }
    Ok(())
}
