//! Prints a survey: the table, what its obstacles mean, today's risks, and the summary. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::Span;

use super::{Outcome, Row, Summary, Survey};
use crate::{
    account::layout::{COLUMNS, wrap},
    format::{Cell, Style, Tone, count, printable, table},
};

const HEAD: [&str; 8] = [
    "NAMESPACE",
    "WORKLOAD",
    "BAD CONFIG",
    "BAD RELEASE",
    "CANARY",
    "ADDS",
    "JUDGED BY",
    "IN THE WAY",
];

/// The most wordings of one obstacle.
const MAX_WORDINGS: usize = 3;

pub(super) fn of(survey: &Survey, style: Style, namespace: Option<&str>) -> String {
    let rows = &survey.workloads;
    let first_column = usize::from(namespace.is_some());
    let cells: Vec<_> = rows
        .iter()
        .map(|row| cells(row).split_off(first_column))
        .collect();
    let mut text = match namespace {
        _ if !rows.is_empty() => table(style, &HEAD[first_column..], &cells),
        Some(name) => format!(
            "No Deployment, StatefulSet or DaemonSet was found in {}. -A looks in all namespaces.\n",
            printable(name)
        ),
        None => "No Deployment, StatefulSet or DaemonSet was found.\n".to_owned(),
    };
    let sections = [
        ("In the way:", obstacles(rows)),
        ("At risk at their next restart:", risks(rows)),
        (
            "With a namespace's label, these wait for their next change or restart:",
            waiting(rows),
        ),
        ("Summary:", summary(&survey.summary)),
    ];
    for (title, items) in sections.iter().filter(|(_, items)| !items.is_empty()) {
        text += &format!("\n{}\n", style.paint(Tone::Strong, title));
        for item in items {
            text += &format!("- {}\n", wrap(item, COLUMNS - 2).join("\n  "));
        }
    }
    text
}

fn cells(row: &Row) -> Vec<Cell> {
    let forecast = &row.forecast;
    let outcome = |outcome: Outcome| {
        let tone = match outcome {
            Outcome::TakenBack | Outcome::Halted => Tone::Good,
            Outcome::TakenBackAfterOutage | Outcome::ReportedDuringOutage => Tone::Bad,
            Outcome::Reported | Outcome::NotTried | Outcome::NotCovered => Tone::Busy,
            Outcome::NoSources => Tone::Faint,
        };
        Cell::toned(outcome.text(), tone)
    };
    let mut obstacles: Vec<_> = row.obstacles.iter().map(|caveat| caveat.reason).collect();
    obstacles.dedup();
    let mark = if row.requested { " *" } else { "" };
    vec![
        (&row.namespace).into(),
        format!("{:?}/{}{mark}", row.kind, row.name)
            .to_lowercase()
            .into(),
        outcome(forecast.bad_change),
        outcome(forecast.bad_release),
        format!("{} of {}", forecast.canary, forecast.pods).into(),
        Span::of_seconds(forecast.added_seconds).to_string().into(),
        forecast.judges.join(",").into(),
        obstacles.join(",").into(),
    ]
}

fn obstacles(rows: &[Row]) -> Vec<String> {
    let mut wordings = BTreeMap::<_, BTreeSet<_>>::new();
    for caveat in rows.iter().flat_map(|row| &row.obstacles) {
        wordings
            .entry(caveat.reason)
            .or_default()
            .insert(&caveat.message);
    }
    let lines = wordings.into_iter().flat_map(|(reason, messages)| {
        (messages.into_iter().take(MAX_WORDINGS)).map(move |message| format!("{reason}: {message}"))
    });
    lines.collect()
}

/// Guesses come last.
fn risks(rows: &[Row]) -> Vec<String> {
    let mut all: Vec<_> = (rows
        .iter()
        .flat_map(|row| row.risks.iter().map(move |risk| (row, risk))))
    .collect();
    all.sort_by_key(|(_, risk)| risk.guess);
    (all.into_iter())
        .map(|(row, risk)| {
            format!(
                "{:?} {}/{}: {}",
                row.kind, row.namespace, row.name, risk.message
            )
        })
        .collect()
}

fn waiting(rows: &[Row]) -> Vec<String> {
    let line = |row: &Row| {
        Some(format!(
            "{:?} {}/{}: {}",
            row.kind, row.namespace, row.name, row.waits_because?
        ))
    };
    let mut lines: Vec<_> = rows.iter().filter_map(line).collect();
    if !lines.is_empty() {
        lines.push(
            "To begin sooner, run `kubectl rollout restart WORKLOAD` after the labelling, when you \
             have checked its sources and can afford an interruption."
                .to_owned(),
        );
    }
    lines
}

fn summary(summary: &Summary) -> Vec<String> {
    let Summary {
        requested,
        taken_back,
        taken_back_after_outage,
        halted,
        with_obstacles,
        at_risk,
        ..
    } = summary;
    let mut lines = Vec::new();
    if summary.workloads > 0 {
        let all = count(summary.workloads, "workload", "workloads");
        let after_outage = (*taken_back_after_outage > 0)
            .then(|| format!(", and in {taken_back_after_outage} more after an outage"));
        let own = (*requested > 0)
            .then(|| format!(" A * marks workloads that already ask for protection ({requested}), whose rows are for their own settings."));
        lines.extend([
            format!("A bad edit would be rolled back in {taken_back} of {all}{}. A bad release would be halted in {halted}.", after_outage.unwrap_or_default()),
            format!("Workloads with an obstacle to protection: {with_obstacles}. Workloads whose next pod may fail on an edit that is already there: {at_risk}. This survey may miss an edit that only removed a key."),
            format!("The rows show what the annotation `quorate.io/protect: releases` would do.{} `kubectl quorate protect WORKLOAD` has the details of one.", own.unwrap_or_default()),
        ]);
    }
    let kinds: Vec<_> = (summary.not_covered.iter())
        .map(|(kind, number)| format!("{kind} ({number})"))
        .collect();
    if !kinds.is_empty() {
        lines.push(format!(
            "These kinds cannot be protected: {}.",
            kinds.join(", ")
        ));
    }
    let unread = summary.unread.iter();
    lines.extend(
        unread.filter_map(|kind| Some(format!("You may not list {kind}s, so {}.", gap(kind)?))),
    );
    lines
}

/// What the survey lacks without a kind.
fn gap(kind: &str) -> Option<&'static str> {
    Some(match kind {
        "Secret" | "ConfigMap" => {
            "they were not checked for risks, and the rows assume that they can be protected"
        }
        "Pod" => "it is unknown which have started before a change",
        "PersistentVolumeClaim" => "ExclusiveVolume is a guess",
        "Namespace" => "their label quorate.io/protect is unknown",
        // The API server also refuses kinds that are not installed.
        "DistributedConfig" | "Rollout" => return None,
        _ => "they are left out",
    })
}
