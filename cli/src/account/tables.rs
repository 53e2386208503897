//! The lists of configs and of protected workloads, and the list of one's changes. Pure.

use std::cmp::Reverse;

use jiff::Timestamp;
use quorate_crds::{ChangeOutcome, WorkloadChange, WorkloadState};

use super::{
    Subject,
    layout::{COLUMNS, wrap},
    view::StatusView,
};
use crate::format::{Cell, Style, Tone, age, printable, table};

/// Lists workloads, or else configs. Those that need a person come first.
pub fn subjects(
    style: Style,
    statuses: &[StatusView],
    has_namespaces: bool,
    now: Timestamp,
) -> String {
    let mut all: Vec<_> = (statuses.iter())
        .filter_map(|status| Some((status, status.subject.as_ref()?)))
        .collect();
    let Some(are_workloads) = all.first().map(|(status, _)| status.workload.is_some()) else {
        return String::new();
    };
    all.sort_by_key(|(_, subject)| {
        let state = subject.account.state;
        Reverse((
            state == WorkloadState::Failing,
            state.needs_person(),
            state != WorkloadState::Stable,
        ))
    });
    let row = |(status, subject): (&StatusView, &Subject)| {
        let account = &subject.account;
        let state = if status.is_outdated() {
            Cell::toned("waiting for the operator", Tone::Busy)
        } else {
            let step = status
                .candidate
                .as_ref()
                .and_then(|candidate| candidate.step.zip(candidate.steps));
            let step = step.map(|(step, steps)| format!(", step {step} of {steps}"));
            Cell::toned(
                account.summary.clone() + &step.unwrap_or_default(),
                subject.tone(),
            )
        };
        let ready = match account.state {
            WorkloadState::Unknown => "?".to_owned(),
            WorkloadState::Unprotected if account.pods.is_empty() => "?".to_owned(),
            _ => format!("{}/{}", account.ready_pods(), account.desired),
        };
        let cells = [
            Cell::from(&subject.namespace),
            subject.argument().into(),
            state,
            age(account.since.0, now).into(),
            ready.into(),
            account
                .change
                .as_ref()
                .map(|change| brief(style, change))
                .filter(|what| !what.is_empty())
                .unwrap_or_else(|| "-".to_owned())
                .into(),
            if are_workloads {
                (&status.name).into()
            } else {
                status
                    .revision
                    .map_or_default(|number| number.to_string())
                    .into()
            },
            status.hash.as_deref().unwrap_or_default().into(),
            (&status.message).into(),
        ];
        cells[usize::from(!has_namespaces)..].to_vec()
    };
    let head = [
        "NAMESPACE",
        if are_workloads { "WORKLOAD" } else { "NAME" },
        "STATE",
        "SINCE",
        "READY",
        "LAST CHANGE",
        if are_workloads { "CONFIG" } else { "REVISION" },
        "HASH",
        "MESSAGE",
    ];
    let head = style.columns(&head[usize::from(!has_namespaces)..], 3);
    table(style, head, &all.into_iter().map(row).collect::<Vec<_>>())
}

/// The changes, newest first.
pub fn changes(style: Style, changes: &[WorkloadChange], now: Timestamp) -> String {
    let rows = changes.iter().map(|change| (Vec::new(), change));
    changes_of(style, &[], &rows.collect::<Vec<_>>(), now)
}

/// The same with further first columns. The change-cause and the cause of a failure stand below
/// their change.
pub fn changes_of(
    style: Style,
    first_columns: &[&str],
    changes: &[(Vec<Cell>, &WorkloadChange)],
    now: Timestamp,
) -> String {
    let row = |(first, change): &(Vec<Cell>, &WorkloadChange)| {
        let outcomes = change.earlier_outcomes.iter().chain([&change.outcome]);
        let outcomes: Vec<_> = outcomes.map(ToString::to_string).collect();
        let tone = match change.outcome {
            ChangeOutcome::Passed => Tone::Good,
            ChangeOutcome::Waiting | ChangeOutcome::Trying => Tone::Busy,
            outcome if outcome.is_failure() => Tone::Bad,
            _ => Tone::Faint,
        };
        let what = Some(brief(style, change)).filter(|what| !what.is_empty());
        let revision = change.to.as_ref().and_then(|to| to.revision);
        let mut cells = first.clone();
        cells.extend([
            Cell::from(change.time.0.strftime("%F %R").to_string()),
            age(change.time.0, now).into(),
            change.by.as_deref().unwrap_or("-").into(),
            what.as_deref().unwrap_or("-").into(),
            Cell::toned(outcomes.join(", then "), tone),
            revision
                .map_or_default(|number| {
                    format!("{}{number}", if is_return(change) { "stays " } else { "" })
                })
                .into(),
        ]);
        cells
    };
    let rows: Vec<_> = changes.iter().map(row).collect();
    let own = ["TIME (UTC)", "AGE", "BY", "CHANGE", "OUTCOME", "REVISION"];
    let head = [first_columns, &own].concat();
    let text = table(style, style.columns(&head, 1), &rows);
    let details = changes.iter().map(|(_, change)| details(style, change));
    let rows = text
        .split_inclusive('\n')
        .zip([Vec::new()].into_iter().chain(details));
    let mut all = String::new();
    for (row, details) in rows {
        all += row;
        for line in details
            .iter()
            .flat_map(|text| wrap(&printable(text), COLUMNS - 4))
        {
            all += &format!("    {line}\n");
        }
    }
    all
}

/// Whether the sources have only returned to a revision that an earlier change has made.
fn is_return(change: &WorkloadChange) -> bool {
    let outcomes = [ChangeOutcome::Reverted, ChangeOutcome::Untried];
    change.from.is_none() && !change.sources.is_empty() && outcomes.contains(&change.outcome)
}

/// What a row has no room for. It names three sources with three keys each, and `-o wide` the rest.
fn details(style: Style, change: &WorkloadChange) -> Vec<String> {
    let is_cut = change.fields.len() + change.sources.len() > 3
        || change.sources.iter().any(|source| source.keys.len() > 3);
    let cut = change.sources.iter().filter(|_| is_cut && style.wide);
    let keys = cut.map(|source| format!("{}: {}", source.name, source.keys.join(", ")));
    let commit = change
        .change_cause
        .iter()
        .map(|text| format!("Change-cause: {text}"));
    let label = match change.outcome {
        ChangeOutcome::Untried if change.earlier_outcomes.is_empty() => "Not tried, because",
        _ => "Cause:",
    };
    let cause = change.cause.iter().map(|cause| format!("{label} {cause}"));
    keys.chain(commit).chain(cause).collect()
}

/// Names a change in a cell. The object implies the layer, which only `-o wide` has room for.
fn brief(style: Style, change: &WorkloadChange) -> String {
    let mut change = change.clone();
    for source in change.sources.iter_mut().filter(|_| !style.wide) {
        source.layer = None;
    }
    change.what()
}
