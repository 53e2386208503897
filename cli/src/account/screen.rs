//! The account as `status` and `watch` show it. Pure.

use jiff::Timestamp;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, PodGroup, PodVersion, WorkloadChange, WorkloadState,
};
use quorate_resolve::{failure::FailedContainer, workload::FieldChange};

use super::{
    Protected,
    evidence::Evidence,
    layout::{COLUMNS, Keep, Line, Part, cut_pair, fit, wrap},
    sentence,
};
use crate::{
    commands::diff::{FileDiff, files_text},
    format::{Cell, Style, Tone, age, table},
};

/// The most columns of a field's value, without `-o wide`.
const MAX_VALUE: usize = 60;

/// What is shown of one workload.
#[derive(Clone, Debug, PartialEq)]
pub struct Screen {
    pub protected: Protected,
    /// The values, the difference and the log of the change.
    pub evidence: Evidence,
    /// Why the account is outdated, if it is.
    pub awaited: Option<String>,
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
    /// The sources that pods read directly, each with the reason.
    pub live_sources: Vec<String>,
}

impl Screen {
    pub fn of(config: &DistributedConfig) -> Option<Self> {
        let status = config.status.as_ref()?;
        let live = status.live_sources.iter();
        Some(Self {
            protected: Protected::of(config)?,
            evidence: Evidence::default(),
            awaited: None,
            warnings: status.warnings.clone(),
            live_sources: (live.map(|(source, why)| format!("{source} is not protected: {why}")))
                .collect(),
        })
    }

    pub fn text(&self, style: Style, now: Timestamp) -> String {
        let (protected, account) = (&self.protected, &self.protected.account);
        let (headline, tone, parts) = match &self.awaited {
            Some(awaited) => {
                let earlier = format!(
                    "the last state that Quorate has reported was: {}",
                    account.summary
                );
                let next = format!(
                    "look at the pods with `kubectl get pods -n {}`, and at Quorate's installation with `kubectl quorate check`",
                    protected.namespace
                );
                let parts = vec![Part::prose("Next", [next]), Part::prose("Note", [earlier])];
                (
                    format!("state unknown. {}", sentence(awaited)),
                    Tone::Busy,
                    parts,
                )
            }
            None => (
                format!("{}. {}", state(account, now), sentence(&account.serving)),
                protected.tone(),
                self.details(style, now),
            ),
        };
        let headline = wrap(&format!("{}: {headline}", protected.title()), COLUMNS);
        let headline = headline.into_iter().map(|line| (line, Some(tone)));
        let headline = Part::plain(headline.chain([blank()])).keeping(Keep::All);
        let text = fit(style, [headline].into_iter().chain(parts).collect());
        text.trim_end().to_owned() + "\n"
    }

    fn details(&self, style: Style, now: Timestamp) -> Vec<Part> {
        let account = &self.protected.account;
        let change = self.protected.shown_change();
        let reverted = self.protected.reverted_change();
        let cause = match reverted {
            Some(failed) => failed.cause.clone(),
            None => account.cause.clone(),
        };
        let label = if reverted.is_some() {
            "Failed"
        } else {
            "Change"
        };
        let rollback = (reverted.and(account.change.as_ref()))
            .map(|rollback| format!("rolled back{}", made(rollback, now)));
        let retry = (account.retry_at.as_ref())
            .map(|at| format!("the next try begins by itself in {}", age(now, at.0)));
        let of_return = (reverted.and(account.cause.clone())).into_iter();
        let notes = of_return.chain(retry).chain(account.notes.iter().cloned());
        let changes = change.map(|change| self.changes(style, change, now));
        vec![
            Part::prose("Change", rollback),
            Part::prose(label, changes.into_iter().flatten()),
            Part::quoted(difference(style, &self.evidence.content.files)),
            Part::prose("Cause", cause),
            Part::quoted(self.log()).keeping(Keep::End),
            Part::prose("Trial", trial(style, account, now)),
            Part::prose("Next", next_step(account, reverted)).keeping(Keep::All),
            Part::prose("Note", notes),
            Part::prose("Warning", self.warnings.iter().cloned()),
            Part::prose("Live", self.live_sources.iter().cloned()),
            Part::plain(pods(account)),
        ]
    }

    /// One line for each field and each source, and who has made the change.
    fn changes(&self, style: Style, change: &WorkloadChange, now: Timestamp) -> Vec<String> {
        if change.outcome == ChangeOutcome::First {
            return vec![format!(
                "none since protection began {} ago",
                age(change.time.0, now)
            )];
        }
        let limit = if style.wide { usize::MAX } else { MAX_VALUE };
        let with_values = |field: &FieldChange| match &field.values {
            Some([old, new]) => {
                let [old, new] = cut_pair([old, new], limit);
                format!("{}: {old} -> {new}", field.field)
            }
            None => field.name.clone(),
        };
        let mut lines: Vec<String> = self.evidence.fields.iter().map(with_values).collect();
        if lines.is_empty() {
            lines.clone_from(&change.fields);
        }
        lines.extend(change.sources.iter().map(ToString::to_string));
        match lines.as_mut_slice() {
            [] => {}
            [only] => *only += &format!(", changed{}", made(change, now)),
            _ => lines.push(format!("last changed{}", made(change, now))),
        }
        lines
    }

    fn log(&self) -> Vec<Line> {
        let containers = &self.evidence.content.containers;
        let lines = containers
            .iter()
            .flat_map(|FailedContainer { name, message, log }| {
                let name = if containers.len() > 1 { name } else { "log" };
                let lines = log.lines().chain(message.lines());
                lines.map(move |line| (format!("{name}| {line}"), None))
            });
        lines.collect()
    }
}

/// Who has made a change, and when: ` by Helm 2m ago`.
fn made(change: &WorkloadChange, now: Timestamp) -> String {
    let by = change.by.as_ref().map(|tool| format!(" by {tool}"));
    format!("{} {} ago", by.unwrap_or_default(), age(change.time.0, now))
}

const fn blank() -> Line {
    (String::new(), None)
}

/// The state with its time: `release halted 2m ago`.
fn state(account: &Account, now: Timestamp) -> String {
    let (summary, lasted) = (&account.summary, age(account.since.0, now));
    let end = account.bake.as_ref().and_then(|bake| bake.ends_at.as_ref());
    match (account.state, end.filter(|end| end.0 > now)) {
        (_, Some(end)) => format!("{summary}, {} to go", age(now, end.0)),
        (state, _) if !state.needs_person() => summary.clone(),
        (WorkloadState::Halted | WorkloadState::TakenBack, _) => format!("{summary} {lasted} ago"),
        _ => format!("{summary} for {lasted}"),
    }
}

/// What a change must pass, or what has judged it.
fn trial(style: Style, account: &Account, now: Timestamp) -> Vec<String> {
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
            "{bar}the change passes if a new pod stays well for {}s",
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

fn next_step(account: &Account, reverted: Option<&WorkloadChange>) -> Option<String> {
    let of_state = match account.state {
        WorkloadState::Stable => {
            reverted.map(|_| "look into the cause before that change is deployed again")
        }
        state if state.needs_person() => None,
        _ if account.ready_pods() * 2 < account.desired => {
            Some("few pods are ready, so look at their events and logs unless that ends soon")
        }
        _ => Some("nothing; this goes on by itself"),
    };
    account.next.clone().or(of_state.map(Into::into))
}

/// The changed lines of each file. `-o wide` has the whole unified diff.
fn difference(style: Style, files: &[FileDiff]) -> Vec<Line> {
    let toned = |line: &str| {
        let tone = match line.chars().next() {
            Some('+') => Some(Tone::Good),
            Some('-') => Some(Tone::Bad),
            _ => None,
        };
        (line.to_owned(), tone)
    };
    let of_file = |file: &FileDiff| -> Vec<Line> {
        let Some(diff) = file.diff.as_ref().filter(|_| !style.wide) else {
            let text = files_text(Style::default(), std::slice::from_ref(file));
            return text.lines().map(toned).collect();
        };
        let changed = diff
            .lines()
            .skip(2)
            .filter(|line| line.starts_with(['+', '-']));
        let path = (files.len() > 1).then(|| (format!("{}:", file.path), Some(Tone::Faint)));
        path.into_iter().chain(changed.map(toned)).collect()
    };
    // A source without keys is a file without content.
    let has_lines =
        |file: &&FileDiff| (file.diff.as_ref()).is_none_or(|diff| diff.lines().nth(2).is_some());
    files.iter().filter(has_lines).flat_map(of_file).collect()
}

/// The table of the pods, unless the first line has said it all.
fn pods(account: &Account) -> Vec<Line> {
    let has_both_versions = account
        .pods
        .windows(2)
        .any(|pair| pair[0].version != pair[1].version);
    if !has_both_versions && account.pods.iter().all(|group| group.ready) {
        return Vec::new();
    }
    let row = |group: &PodGroup| {
        let name = group.names.first().cloned().unwrap_or_default();
        let others = (group.count > 1).then(|| format!(" and {} more", group.count - 1));
        let version = match group.version {
            PodVersion::New => "new",
            PodVersion::Old => "old",
        };
        let version = has_both_versions.then(|| version.to_owned());
        let cells = [
            Some(name + &others.unwrap_or_default()),
            version,
            Some(group.state.clone()),
        ];
        cells.into_iter().flatten().map(Cell::from).collect()
    };
    let head: &[&str] = if has_both_versions {
        &["POD", "VERSION", "STATE"]
    } else {
        &["POD", "STATE"]
    };
    let text = table(
        Style::default(),
        head,
        &account.pods.iter().map(row).collect::<Vec<_>>(),
    );
    let tones = account
        .pods
        .iter()
        .map(|group| (!group.ready).then_some(Tone::Busy));
    let lines = text
        .lines()
        .map(str::to_owned)
        .zip([Some(Tone::Strong)].into_iter().chain(tones));
    [blank()].into_iter().chain(lines).collect()
}
