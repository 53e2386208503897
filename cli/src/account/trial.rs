//! Says what a change must pass, how far it has come, and what has judged it. Pure.

use jiff::Timestamp;
use quorate_crds::{Account, CandidateStatus, ChangeOutcome, GateStatus, WorkloadState};

use crate::format::{Style, age};

/// The step or the vote of a config's change, or else its bake time.
pub fn progress(
    style: Style,
    account: &Account,
    candidate: Option<&CandidateStatus>,
) -> Option<String> {
    let progress = account.progress.as_ref()?;
    let Some(CandidateStatus {
        strategy,
        step,
        accepted,
        rejected,
        total,
        ..
    }) = candidate
    else {
        return Some(progress.clone());
    };
    let bar = Style {
        colour: false,
        ..style
    }
    .bar(*accepted, *rejected, *total);
    // The progress of a vote names its rejections itself.
    let tolerated = (*rejected > 0 && step.is_some()).then(|| format!("; {rejected} rejected it"));
    Some(format!(
        "{bar}{strategy}, {progress}{}",
        tolerated.unwrap_or_default()
    ))
}

/// The bake time of a workload's change, or what has judged a change.
pub fn grounds(style: Style, account: &Account, now: Timestamp) -> Vec<String> {
    let bake = account.bake.as_ref().map(|bake| {
        let left =
            (bake.ends_at.as_ref()).map_or(bake.seconds, |end| end.0.as_second() - now.as_second());
        let [done, all] = [bake.seconds - left.max(0), bake.seconds]
            .map(|seconds| seconds.try_into().unwrap_or(0));
        let bar = Style {
            colour: false,
            ..style
        }
        .bar(done, 0, all);
        format!(
            "{bar}the change passes if a new pod stays healthy for {}s",
            bake.seconds
        )
    });
    let verdict = match (
        account.state,
        account.change.as_ref().map(|change| change.outcome),
    ) {
        (WorkloadState::RollingOut, Some(ChangeOutcome::Trying))
        | (_, Some(ChangeOutcome::Passed)) => "passed; ",
        _ => "",
    };
    let judged = account
        .judged
        .iter()
        .map(|judged| format!("{verdict}{judged}"));
    bake.into_iter().chain(judged).collect()
}

/// Describes the last check of a gate: `errors passed 5s ago, value 0.1, max 0.5`.
pub fn gate(gate: &GateStatus, now: Timestamp) -> String {
    let (name, ago) = (&gate.name, age(gate.checked_at.0, now));
    if let Some(message) = &gate.message {
        return format!("{name} failed {ago} ago: {message}");
    }
    if let Some(reason) = &gate.inconclusive {
        return format!("{name} was inconclusive {ago} ago: {reason}");
    }
    let parts = [
        Some(format!("{name} passed {ago} ago")),
        gate.value.as_ref().map(|value| format!("value {value}")),
        gate.min.map(|min| format!("min {min}")),
        gate.max.map(|max| format!("max {max}")),
        gate.warning
            .as_ref()
            .map(|warning| format!("but {warning}")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
