//! Checks the locks, counters and queues of a history.

use std::{collections::BTreeMap, time::Duration};

use quorate_coordination::{KubeState, LockState, queue::Item};
use quorate_crds::names;
use serde::Deserialize;
use serde_json::Value;

use super::{Counted, Entry, Event, meta, stored};
use crate::{
    lock::history::{self as lock, Grant, LeaseSeen},
    queue::history::{History, ItemChange},
    require,
};

/// Checks the events that `select` returns, for each name apart.
fn each<T>(
    history: &[Entry],
    select: impl Fn(&Entry) -> Option<(&String, T)>,
    check: impl Fn(&str, Vec<T>) -> Result<(), String>,
) -> Result<(), String> {
    let mut by_name = BTreeMap::<_, Vec<T>>::new();
    for (name, event) in history.iter().filter_map(select) {
        by_name.entry(name).or_default().push(event);
    }
    by_name
        .into_iter()
        .try_for_each(|(name, events)| check(name, events).map_err(|why| format!("{name}: {why}")))
}

fn each_lock(
    history: &[Entry],
    check: impl Fn(&str, &[Grant]) -> Result<(), String>,
) -> Result<(), String> {
    each(
        history,
        |entry| match &entry.event {
            Event::Lock(name, event) => Some((name, event.clone())),
            _ => None,
        },
        |name, events| check(name, &lock::grants(&events)),
    )
}

/// Returns the state in a version, or `None` for a deletion.
fn state<S: KubeState>(object: &Value, deleted: bool) -> Result<Option<S>, String> {
    let object = S::Object::deserialize(object).map_err(|error| error.to_string())?;
    let state = S::from_object(&object).map_err(|error| error.to_string())?;
    Ok((!deleted).then_some(state))
}

pub fn lock_exclusion(history: &[Entry]) -> Result<(), String> {
    each_lock(history, |_, grants| {
        lock::exclusion(grants)?;
        lock::succession(grants)
    })
}

pub fn lock_tokens(history: &[Entry]) -> Result<(), String> {
    each_lock(history, |_, grants| lock::tokens(grants))
}

pub fn lease_versions(history: &[Entry], name: &str) -> Result<Vec<LeaseSeen>, String> {
    let mut versions = Vec::new();
    for (lease, deleted) in stored(history, "Lease") {
        if meta(lease, "name") == name {
            versions.push(LeaseSeen {
                token: meta(lease, "resourceVersion").parse().unwrap_or_default(),
                state: state::<LockState>(lease, deleted)?.unwrap_or_default(),
            });
        }
    }
    Ok(versions)
}

/// Compares the grants with the versions of the Lease. A lock across clusters has none.
pub fn lock_order(history: &[Entry]) -> Result<(), String> {
    each_lock(history, |name, grants| {
        let versions = lease_versions(history, name)?;
        if versions.is_empty() {
            return Ok(());
        }
        lock::versions(&versions)?;
        lock::shown(grants, &versions)?;
        lock::token_order(grants, &versions)
    })
}

pub fn counter_linearizable(history: &[Entry]) -> Result<(), String> {
    each(
        history,
        |entry| match &entry.event {
            Event::Counted(call) => Some((&call.counter, (call.clone(), entry.at))),
            _ => None,
        },
        |_, calls| counts(calls),
    )
}

/// The values give the only possible order of the calls. It must agree with their times, and each
/// value that no increment returned needs an increment with an unknown result.
fn counts(mut calls: Vec<(Counted, Duration)>) -> Result<(), String> {
    calls.sort_by_key(|(call, _)| (call.value, !call.increments, call.invoked));
    let all = calls.iter().map(|(call, _)| call);
    let mut unknown = all.filter(|call| call.value.is_none() && call.increments);
    let (mut reached, mut latest_start) = (0, Duration::ZERO);
    for (call, answered) in &calls {
        let Some(value) = call.value else { continue };
        let before = value - i64::from(call.increments);
        require!(before >= reached, "a value was given twice: {call:?}");
        for _ in reached..before {
            let Some(other) = unknown.next() else {
                return Err(format!("more was counted than added: {call:?}"));
            };
            latest_start = latest_start.max(other.invoked);
        }
        require!(
            *answered >= latest_start,
            "a call at {latest_start:?} found less than {call:?}"
        );
        (reached, latest_start) = (value, latest_start.max(call.invoked));
    }
    Ok(())
}

/// Needs the versions of the queue's items, and one version of the queue.
pub fn queue_delivery(history: &[Entry]) -> Result<(), String> {
    let check = |queue: &str, events| {
        let max_attempts = stored(history, "DistributedQueue")
            .find(|(object, _)| meta(object, "name") == queue)
            .and_then(|(object, _)| object["spec"]["maxAttempts"].as_i64())
            .ok_or("the history lacks the DistributedQueue")?;
        let (mut present, mut changes) = (BTreeMap::new(), Vec::new());
        for (item, deleted) in stored(history, "QueueItem") {
            if item["metadata"]["labels"][names::LABEL_QUEUE] == queue {
                let (name, after) = (meta(item, "name"), state::<Item>(item, deleted)?);
                changes.push(ItemChange {
                    name: name.to_owned(),
                    before: present.insert(name, after.clone()).flatten(),
                    after,
                    at: None,
                });
            }
        }
        let checked = History::of(events).check(&changes, max_attempts);
        checked.map_err(|violation| format!("{violation:?}"))
    };
    each(
        history,
        |entry| match &entry.event {
            Event::Queue(name, event) => Some((name, event.clone())),
            _ => None,
        },
        check,
    )
}
