//! `history` without a name: the changes of many configs in one list, newest first.

use std::cmp::Reverse;

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, HistoryEntry, WorkloadChange, WorkloadVersion,
};
use serde::Serialize;

use crate::{
    account::tables,
    cluster::Cluster,
    exit::{Exit, Result},
    format::{Cell, Style},
    options::HistoryArgs,
    printer::{Printer, note},
    protection::argument,
    values::catalog,
};

#[derive(Serialize)]
struct Timeline {
    changes: Vec<Event>,
}

#[derive(Serialize)]
struct Event {
    namespace: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    workload: Option<String>,
    #[serde(flatten)]
    change: WorkloadChange,
}

pub async fn run(
    cluster: &Cluster,
    printer: Printer,
    options: &HistoryArgs,
    since: Option<Timestamp>,
) -> Result {
    let selector = options.selector.as_deref();
    let (configs, left_out) = catalog::list(cluster, options.all_namespaces, selector).await?;
    let since = since.unwrap_or(Timestamp::MIN);
    let mut changes: Vec<_> = configs.iter().flat_map(|of| events(of, since)).collect();
    changes.sort_by_key(|event| Reverse(event.change.time.0));
    if let Some(text) = left_out {
        note(&text);
    }
    if changes.is_empty() {
        note("no change was found");
    }
    let timeline = Timeline { changes };
    printer.print(&timeline, |style| {
        text(style, &timeline, options.all_namespaces)
    })?;
    Ok(Exit::Ok)
}

fn revision_of(change: &WorkloadChange) -> Option<i64> {
    change.to.as_ref()?.revision
}

/// When a change was written or, if that came later, published.
pub fn last_event(config: &DistributedConfig, change: &WorkloadChange) -> Timestamp {
    let mut revisions = config.status.iter().flat_map(|status| &status.history);
    let published = revisions.find(|entry| Some(entry.revision) == revision_of(change));
    published.map_or(change.time.0, |entry| entry.time.0.max(change.time.0))
}

/// The changes of a config, and the revisions that none of them explains, such as a rollback.
fn events(config: &DistributedConfig, since: Timestamp) -> Vec<Event> {
    let Some(status) = &config.status else {
        return Vec::new();
    };
    let changes = status.account.as_deref().map_or_default(Account::changes);
    let is_listed = |entry: &&HistoryEntry| {
        let mut revisions = changes.iter().map(revision_of);
        revisions.any(|revision| revision == Some(entry.revision))
    };
    let others = status.history.iter().filter(|entry| !is_listed(entry));
    let mut all: Vec<_> = changes
        .iter()
        .cloned()
        .chain(others.map(as_change))
        .collect();
    all.retain(|change| last_event(config, change) >= since);
    // Times have whole seconds. A change without a revision is the newest.
    all.sort_by_key(|change| Reverse((change.time.0, revision_of(change).unwrap_or(i64::MAX))));
    let event = |mut change: WorkloadChange| {
        change.forget_secret_keys();
        Event {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            workload: (config.spec.workload.as_ref()).map(|of| argument(&of.reference())),
            change,
        }
    };
    all.into_iter().map(event).collect()
}

fn as_change(entry: &HistoryEntry) -> WorkloadChange {
    let (what, outcome) = match entry.restored {
        Some(earlier) => (
            format!("back to revision {earlier}"),
            ChangeOutcome::Reverted,
        ),
        None => (format!("revision {}", entry.revision), ChangeOutcome::First),
    };
    WorkloadChange {
        time: entry.time.clone(),
        by: None,
        change_cause: None,
        fields: vec![what],
        sources: Vec::new(),
        outcome,
        earlier_outcomes: Vec::new(),
        cause: None,
        witness: None,
        from: None,
        to: Some(WorkloadVersion {
            hash: Some(entry.hash.clone()),
            revision: Some(entry.revision),
            ..WorkloadVersion::default()
        }),
    }
}

fn text(style: Style, timeline: &Timeline, has_namespaces: bool) -> String {
    if timeline.changes.is_empty() {
        return String::new();
    }
    let first = usize::from(!has_namespaces);
    let rows = timeline.changes.iter().map(|event| {
        let name = event.workload.as_ref().unwrap_or(&event.name);
        let cells = [Cell::from(&event.namespace), name.into()];
        (cells[first..].to_vec(), &event.change)
    });
    let rows: Vec<_> = rows.collect();
    tables::changes_of(
        style,
        &["NAMESPACE", "NAME"][first..],
        &rows,
        Timestamp::now(),
    )
}
