//! The list of protected workloads, and the list of one's changes. Pure.

use std::cmp::Reverse;

use jiff::Timestamp;
use quorate_crds::{ChangeOutcome, WorkloadChange, WorkloadState};

use super::{
    Protected,
    layout::{COLUMNS, wrap},
};
use crate::{
    commands::status::StatusView,
    format::{Cell, Style, Tone, age, table},
    protection::argument,
};

/// The workloads among these configs. Those that need a person come first.
pub fn workloads(
    style: Style,
    statuses: &[StatusView],
    has_namespaces: bool,
    now: Timestamp,
) -> String {
    let mut all: Vec<_> = (statuses.iter())
        .filter_map(|status| Some((status, status.protected.as_ref()?)))
        .collect();
    if all.is_empty() {
        return String::new();
    }
    all.sort_by_key(|(_, protected)| {
        let state = protected.account.state;
        Reverse((
            state == WorkloadState::Failing,
            state.needs_person(),
            state != WorkloadState::Stable,
        ))
    });
    let row = |(status, protected): (&StatusView, &Protected)| {
        let account = &protected.account;
        let state = if status.is_outdated() {
            Cell::toned("waiting for the operator", Tone::Busy)
        } else {
            Cell::toned(&account.summary, protected.tone())
        };
        let ready = match account.state {
            WorkloadState::Unknown => "?".to_owned(),
            WorkloadState::Unprotected if account.pods.is_empty() => "?".to_owned(),
            _ => format!("{}/{}", account.ready_pods(), account.desired),
        };
        let cells = [
            Cell::from(&protected.namespace),
            argument(&protected.workload).into(),
            state,
            age(account.since.0, now).into(),
            ready.into(),
            account
                .change
                .as_ref()
                .map(WorkloadChange::what)
                .filter(|what| !what.is_empty())
                .unwrap_or_else(|| "-".to_owned())
                .into(),
            (&status.name).into(),
            (&status.message).into(),
        ];
        cells[usize::from(!has_namespaces)..].to_vec()
    };
    let head = [
        "NAMESPACE",
        "WORKLOAD",
        "STATE",
        "SINCE",
        "READY",
        "LAST CHANGE",
        "CONFIG",
        "MESSAGE",
    ];
    let head = style.columns(&head[usize::from(!has_namespaces)..], 2);
    table(style, head, &all.into_iter().map(row).collect::<Vec<_>>())
}

/// The changes, newest first. A failure has its cause below it.
pub fn changes(style: Style, changes: &[WorkloadChange], now: Timestamp) -> String {
    let row = |change: &WorkloadChange| {
        let outcomes = change.earlier_outcomes.iter().chain([&change.outcome]);
        let outcomes: Vec<_> = outcomes.map(ToString::to_string).collect();
        let tone = match change.outcome {
            ChangeOutcome::Passed => Tone::Good,
            ChangeOutcome::Waiting | ChangeOutcome::Trying => Tone::Busy,
            outcome if outcome.is_failure() => Tone::Bad,
            _ => Tone::Faint,
        };
        let what = Some(change.what()).filter(|what| !what.is_empty());
        vec![
            Cell::from(change.time.0.strftime("%F %R").to_string()),
            age(change.time.0, now).into(),
            change.by.as_deref().unwrap_or("-").into(),
            what.as_deref().unwrap_or("-").into(),
            Cell::toned(outcomes.join(", then "), tone),
        ]
    };
    let rows: Vec<_> = changes.iter().map(row).collect();
    let text = table(
        style,
        &["TIME (UTC)", "AGE", "BY", "CHANGE", "OUTCOME"],
        &rows,
    );
    let causes = [None]
        .into_iter()
        .chain(changes.iter().map(|change| change.cause.as_ref()));
    let with_cause = |(row, cause): (&str, Option<&String>)| {
        let lines = cause
            .into_iter()
            .flat_map(|cause| wrap(&format!("Cause: {cause}"), COLUMNS - 4));
        lines.fold(row.to_owned(), |text, line| format!("{text}    {line}\n"))
    };
    text.split_inclusive('\n')
        .zip(causes)
        .map(with_cause)
        .collect()
}
