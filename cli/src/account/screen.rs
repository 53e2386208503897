//! The account as `status` and `watch` show it. Pure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, PodGroup, PodVersion, Rollout, WorkloadChange,
    WorkloadState,
};
use quorate_resolve::{failure::FailedContainer, workload::FieldChange};

use super::{
    Subject,
    evidence::Evidence,
    layout::{COLUMNS, Keep, Line, Part, QUOTE_COLUMNS, cut_pair, fit, wrap},
    pod_log::COMPANION,
    quotes, sentence, trial,
    view::{KSTATUS, StatusView},
};
use crate::{
    difference::{FileDiff, files_text},
    format::{Cell, Style, Tone, age, table},
    goal::Goal,
    outcome::{ConfigOutcome, awaits_trial_elsewhere},
    pause::PauseState,
};

/// The most columns of a field's value, without `-o wide`.
const MAX_VALUE: usize = 60;

/// What is shown of one config or workload.
#[derive(Clone, Debug, PartialEq)]
pub struct Screen {
    pub subject: Subject,
    /// The steps, votes and gates of a config.
    pub status: StatusView,
    /// The values, the difference and the log of the change.
    pub evidence: Evidence,
    /// Why the account is outdated, if it is.
    pub awaited: Option<String>,
    /// What to say in place of the config's own state, if other configs decide the outcome.
    pub lagging_users: Option<&'static str>,
    /// The same if a promoted change decides it, while another change stays rolled back.
    pub promoted: Option<String>,
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
    /// The sources that pods read directly, each with the reason.
    pub live_sources: Vec<String>,
}

impl Screen {
    pub fn of(config: &DistributedConfig) -> Self {
        let (status, stored) = (StatusView::of(config), config.status.as_ref());
        let live = stored.into_iter().flat_map(|stored| &stored.live_sources);
        let subject = status.subject.clone();
        let subject = subject.unwrap_or_else(|| Subject::from_conditions(config, &status));
        let warnings = stored
            .into_iter()
            .flat_map(|stored| stored.warnings.clone());
        Self {
            warnings: unmet_conditions(config, &subject).chain(warnings).collect(),
            subject,
            status,
            evidence: Evidence::default(),
            awaited: None,
            lagging_users: None,
            promoted: None,
            live_sources: (live.map(|(source, why)| format!("{source} is not protected: {why}")))
                .collect(),
        }
    }

    /// The screen of a command that follows the config until this goal.
    pub fn watched(config: &DistributedConfig, goal: Goal) -> Self {
        let mut screen = Self::of(config);
        screen.status.outcome = goal.outcome(config);
        screen.lagging_users = match (ConfigOutcome::in_own_pods(config), screen.status.outcome) {
            (ConfigOutcome::Ready, ConfigOutcome::InProgress) if awaits_trial_elsewhere(config) => {
                Some("a change follows when it has passed its trial in another config")
            }
            (ConfigOutcome::Ready, ConfigOutcome::Failed) => {
                Some("a dependent config has rejected the published files")
            }
            (ConfigOutcome::Ready, ConfigOutcome::InProgress) => {
                Some("dependent configs have yet to take the published files")
            }
            _ => None,
        };
        let published = goal
            .beside_rollback(config)
            .and_then(|status| status.revision);
        screen.promoted = published.and_then(|revision| {
            let change = screen.subject.account.change_of(revision);
            let subject = change.map_or_else(|| "the change".to_owned(), WorkloadChange::subject);
            match screen.status.outcome {
                ConfigOutcome::Ready => Some(format!("{subject} has reached all pods")),
                ConfigOutcome::InProgress => Some(format!("{subject} is on its way to all pods")),
                ConfigOutcome::Failed => None,
            }
        });
        screen
    }

    pub fn text(&self, style: Style, now: Timestamp) -> String {
        let (subject, account) = (&self.subject, &self.subject.account);
        let (headline, tone, parts) = match &self.awaited {
            Some(awaited) => {
                let earlier = format!(
                    "the last state that Quorate has reported was: {}",
                    account.summary
                );
                let next = format!(
                    "look at the pods with `kubectl get pods -n {}`, and at Quorate's installation with `kubectl quorate check`",
                    subject.namespace
                );
                let parts = vec![Part::prose("Next", [next]), Part::prose("Note", [earlier])];
                (
                    format!("state unknown. {}", sentence(awaited)),
                    Tone::Busy,
                    parts,
                )
            }
            None if let Some(promoted) = &self.promoted => {
                let note = Part::prose("Note", [self.status.message.clone()]);
                (format!("{promoted}."), self.status.tone(), vec![note])
            }
            None if let Some(users) = self.lagging_users => (
                format!("{users}. {}", sentence(&account.serving)),
                self.status.tone(),
                self.details(style, now),
            ),
            None => (
                format!("{}. {}", state(account, now), sentence(&account.serving)),
                subject.tone(),
                self.details(style, now),
            ),
        };
        let headline = wrap(&format!("{}: {headline}", subject.title()), COLUMNS);
        let headline = headline.into_iter().map(|line| (line, Some(tone)));
        let headline = Part::plain(headline.chain([blank()])).keeping(Keep::All);
        let text = fit(style, [headline].into_iter().chain(parts).collect());
        text.trim_end().to_owned() + "\n"
    }

    fn details(&self, style: Style, now: Timestamp) -> Vec<Part> {
        let account = &self.subject.account;
        let change = self.subject.shown_change();
        let reverted = self.subject.reverted_change();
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
        let notes = of_return
            .chain(retry)
            .chain(account.notes.iter().cloned())
            .chain(self.pause());
        let progress = trial::progress(style, account, self.status.candidate.as_ref());
        let gates = self
            .status
            .gates
            .iter()
            // The cause or the trial says what the logs have shown.
            .filter(|gate| {
                style.wide || (self.subject.workload.is_none() && gate.name != Rollout::LOG_GATE)
            });
        let configs =
            (account.configs.iter()).map(|config| format!("{}: {}", config.name, config.message));
        let dependents = (account.users.as_ref())
            .map(|users| format!("of the dependent configs, {}", users.message));
        // Only the operator knows whether a state goes on by itself.
        let next = next_step(account, reverted).filter(|_| self.status.subject.is_some());
        let changes = change.map(|change| self.changes(style, change, now));
        vec![
            Part::prose("Change", rollback),
            Part::prose(label, changes.into_iter().flatten()),
            Part::quoted(difference(style, &self.evidence.content.files)),
            Part::prose("Cause", cause).keeping(Keep::More),
            Part::quoted(self.log(style)).keeping(Keep::End),
            Part::prose(
                "Trial",
                progress
                    .into_iter()
                    .chain(trial::grounds(style, account, now)),
            ),
            Part::prose("Gate", gates.map(|gate| trial::gate(gate, now))),
            Part::prose("Sharing", dependents),
            Part::prose("Next", next).keeping(Keep::All),
            Part::prose("Config", configs),
            Part::prose("Note", notes),
            Part::prose("Warning", self.warnings.iter().cloned()),
            Part::prose("Live", self.live_sources.iter().cloned()),
            Part::plain(pods(account)),
        ]
    }

    /// A pause that no account shows.
    fn pause(&self) -> Option<String> {
        match self.status.paused {
            PauseState::Active if self.status.subject.is_none() => Some(format!(
                "rollouts are paused until {}",
                self.subject.command("resume")
            )),
            PauseState::Ignored => Some(
                "the pause has no effect, because the strategy Immediate has no steps; use \
                 `spec.suspend: true`"
                    .to_owned(),
            ),
            PauseState::Active | PauseState::NotPaused => None,
        }
    }

    /// One line for each field and each source, and who has made the change.
    fn changes(&self, style: Style, change: &WorkloadChange, now: Timestamp) -> Vec<String> {
        if has_earlier_changes(change) {
            return vec![format!(
                "none on record; {} lists earlier ones",
                self.subject.command("history")
            )];
        }
        if change.outcome == ChangeOutcome::First {
            return vec![format!(
                "none since the record began {} ago",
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
            [only] if change.outcome == ChangeOutcome::Reverted => {
                *only += &format!(", changed back{}", made(change, now));
            }
            [only] => *only += &format!(", changed{}", made(change, now)),
            _ => lines.push(format!("last changed{}", made(change, now))),
        }
        lines
    }

    fn log(&self, style: Style) -> Vec<Line> {
        let containers = &self.evidence.content.containers;
        let lines = containers
            .iter()
            .flat_map(|FailedContainer { name, message, log }| {
                let name = match name.as_str() {
                    COMPANION => "output",
                    name if containers.len() > 1 => name,
                    _ => "log",
                };
                let lines: Vec<_> = log.lines().chain(message.lines()).collect();
                let prefix = format!("{name}| ");
                let rows = if style.wide {
                    lines.into_iter().map(str::to_owned).collect()
                } else {
                    let columns = QUOTE_COLUMNS.saturating_sub(prefix.len());
                    quotes::with_whole_errors(&quotes::without_frames(&lines), columns)
                };
                rows.into_iter()
                    .map(move |row| (format!("{prefix}{row}"), None))
            });
        lines.collect()
    }
}

/// Whether the record begins with this entry, although the sources had changed before.
pub fn has_earlier_changes(change: &WorkloadChange) -> bool {
    let revision = change.to.as_ref().and_then(|to| to.revision);
    change.outcome == ChangeOutcome::First && revision.is_some_and(|revision| revision > 1)
}

/// The conditions of a config that are False, and that its account does not cover.
fn unmet_conditions(config: &DistributedConfig, subject: &Subject) -> impl Iterator<Item = String> {
    let account = &subject.account;
    let is_covered = |condition: &Condition| match condition.type_.as_str() {
        _ if subject.workload.is_some() => true,
        "PodsHealthy" => account.state == WorkloadState::Failing,
        "SourcesPublished" => true,
        type_ => KSTATUS.contains(&type_) || account.cause.as_ref() == Some(&condition.message),
    };
    let conditions = config.status.iter().flat_map(|status| &status.conditions);
    let unmet =
        conditions.filter(move |condition| condition.status == "False" && !is_covered(condition));
    unmet.map(|condition| condition.message.clone())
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
    let rejecting = account.users.as_ref().filter(|users| users.rejected > 0);
    let of_user = rejecting.and_then(|users| users.names.first()).map(|user| {
        format!(
            "see why with `kubectl quorate status {} -n {}`",
            user.name, user.namespace
        )
    });
    account
        .next
        .clone()
        .or(of_user)
        .or(of_state.map(Into::into))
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
        let hidden = (file.hidden_change).then(|| {
            (
                "(values from a Secret have changed too)".to_owned(),
                Some(Tone::Faint),
            )
        });
        path.into_iter()
            .chain(
                quotes::from_first_difference(&changed.collect::<Vec<_>>())
                    .iter()
                    .map(|line| toned(line)),
            )
            .chain(hidden)
            .collect()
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
    if account.pods.len() < 2 && account.pods.iter().all(|group| group.ready) {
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
