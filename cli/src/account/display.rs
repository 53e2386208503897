//! Follows an account: one display on a terminal, and one line for each change of state in a pipe.
//!
//! Guarantees that a verdict from before the last command or change is neither shown nor returned,
//! and that a pipe, which may be the log of a build, gets no value of a variable or a source.

use jiff::Timestamp;
use quorate_crds::{Account, CandidateStatus, DistributedConfig, WorkloadState};
use tokio::time::Instant;

use super::{
    evidence::Evidence,
    freshness,
    screen::Screen,
    sentence, upstream,
    view::{StatusView, describe_rollout},
};
use crate::{
    cluster::Cluster,
    exit::{Exit, Result},
    format::printable,
    goal::Goal,
    observed::Awaited,
    printer::{Printer, note, write_stdout},
};

/// What `watch` has shown of a config or a workload.
pub struct AccountDisplay<'a> {
    cluster: &'a Cluster,
    printer: Printer,
    sources: Awaited,
    shown: Option<Screen>,
    /// An outdated state, which is shown at this time unless the operator has answered.
    overdue: Option<(Instant, Screen)>,
    /// Since when a success has been in doubt, if it has ever been.
    doubted_at: Option<Timestamp>,
    /// Whether it is now. The end of a doubt may change nothing in the config.
    pub is_in_doubt: bool,
    /// The height of the display on the terminal.
    lines: usize,
}

impl<'a> AccountDisplay<'a> {
    pub fn new(cluster: &'a Cluster, printer: Printer) -> Self {
        Self {
            cluster,
            printer,
            sources: Awaited::default(),
            shown: None,
            overdue: None,
            doubted_at: None,
            is_in_doubt: false,
            lines: 0,
        }
    }

    /// Shows a state. Returns the exit code if it is current, and has reached the goal.
    pub async fn show(&mut self, config: &DistributedConfig, goal: Goal) -> Result<Option<Exit>> {
        let (mut screen, exit) = (Screen::watched(config, goal), goal.reached(config));
        let state = screen.subject.account.state;
        let is_verdict = exit.is_some() || state == WorkloadState::Stable || state.needs_person();
        if is_verdict {
            screen.awaited = freshness::awaited(self.cluster, config, &mut self.sources).await?;
        }
        let claims_success =
            exit == Some(Exit::Ok) && matches!(goal, Goal::Delivered | Goal::Shared);
        self.is_in_doubt = false;
        if claims_success && screen.awaited.is_none() {
            screen.awaited = Box::pin(self.doubt(config)).await?;
            if let Some(since) = self.doubted_at.filter(|_| screen.awaited.is_none())
                && let Some(refusal) = upstream::refusal(self.cluster, config, since).await?
            {
                note(&printable(&format!(
                    "{}: {refusal}",
                    screen.subject.title()
                )));
                return Ok(Some(Exit::Failed));
            }
        }
        let exit = exit.filter(|_| screen.awaited.is_none());
        let due = self.overdue.take().map(|(due, _)| due);
        // The operator mostly answers at once, so a short wait leaves the screen as it is.
        if screen.awaited.is_some() && (self.shown.is_some() || !self.printer.output.is_text()) {
            let due = due.unwrap_or_else(|| Instant::now() + freshness::PATIENCE);
            self.overdue = Some((due, screen));
            self.refresh()?;
            return Ok(None);
        }
        if exit == Some(Exit::Failed) && self.is_live() {
            screen.evidence = Evidence::read(self.cluster, config).await;
        }
        let remark = remark(&screen, exit, self.printer);
        self.replace(screen)?;
        self.refresh()?;
        if let Some(remark) = remark {
            note(&printable(&remark));
        }
        Ok(exit)
    }

    async fn doubt(&mut self, config: &DistributedConfig) -> Result<Option<String>> {
        let absence = freshness::absence(self.cluster, &[&self.cluster.namespace]).await;
        let doubt = freshness::doubt(self.cluster, config, absence).await?;
        self.is_in_doubt = doubt.is_some();
        if self.is_in_doubt {
            self.doubted_at.get_or_insert_with(Timestamp::now);
        }
        if self.doubted_at.is_none() || self.is_in_doubt {
            return Ok(doubt);
        }
        // What was awaited may have changed a source meanwhile.
        self.sources = Awaited::quiet();
        freshness::awaited(self.cluster, config, &mut self.sources).await
    }

    /// Makes this the shown state, and writes it to a pipe if it is new.
    fn replace(&mut self, screen: Screen) -> Result<()> {
        if self.is_new(&screen) && !self.is_live() {
            match &screen.awaited {
                // A program would take the outdated status for the result.
                Some(awaited) if !self.printer.output.is_text() => note(&printable(awaited)),
                _ => self.printer.print_item(&screen.status, |_| {
                    let line = printable(&line(&screen, &screen.status));
                    format!("{:.0} {line}\n", Timestamp::now())
                })?,
            }
        }
        self.shown = Some(screen);
        Ok(())
    }

    fn is_new(&self, screen: &Screen) -> bool {
        let Some(before) = &self.shown else {
            return true;
        };
        if before.awaited.is_some() || screen.awaited.is_some() {
            before.awaited != screen.awaited
        } else if self.printer.output.is_text() {
            before.status.outcome != screen.status.outcome
                || counts(before) != counts(screen)
                || before.subject.account.users != screen.subject.account.users
                || is_other_state(&before.subject.account, &screen.subject.account)
        } else {
            before.status != screen.status
        }
    }

    fn is_live(&self) -> bool {
        self.printer.output.is_text() && self.printer.style.live
    }

    /// Shows what time alone changes: the time left, and that the operator's answer is overdue.
    pub fn refresh(&mut self) -> Result<()> {
        if let Some((_, screen)) = self.overdue.take_if(|(due, _)| *due <= Instant::now()) {
            self.replace(screen)?;
        }
        if let Some(screen) = self.shown.as_ref().filter(|_| self.is_live()) {
            let text = screen.text(self.printer.style, Timestamp::now());
            write_stdout(&self.printer.style.redraw(&text, self.lines))?;
            self.lines = text.lines().count();
        }
        Ok(())
    }
}

/// Each step and vote of a config gets a line, and so does each pod that takes its files.
fn counts(screen: &Screen) -> Option<impl PartialEq + use<>> {
    let candidate = screen.status.candidate.as_ref();
    let votes = candidate.map(|vote| (vote.revision, vote.step, vote.accepted, vote.rejected));
    (screen.subject.workload.is_none()).then(|| (votes, screen.subject.account.serving.clone()))
}

/// Pods that come and go, and the time, are no change of state.
pub(super) fn is_other_state(before: &Account, now: &Account) -> bool {
    let made_at = |account: &Account| account.change.as_ref().map(|change| change.time.0);
    (before.state, &before.summary, made_at(before), &before.next)
        != (now.state, &now.summary, made_at(now), &now.next)
}

/// A state as a line of a log.
pub(super) fn line(screen: &Screen, status: &StatusView) -> String {
    if let Some(awaited) = &screen.awaited {
        return format!("Progressing: {awaited}.");
    }
    let account = &screen.subject.account;
    if let Some(promoted) = &screen.promoted {
        return format!(
            "{}: {promoted}.",
            status.outcome.word(WorkloadState::Stable)
        );
    }
    let word = status.outcome.word(account.state);
    let message = match (&status.subject, status.message.trim_end_matches('.')) {
        _ if let Some(users) = screen.lagging_users => users.to_owned(),
        (_, "") => "the operator has yet to read the config".to_owned(),
        (Some(_), message) => message.to_owned(),
        (None, message) => {
            let votes = status.candidate.iter().map(|candidate| {
                let CandidateStatus {
                    accepted, total, ..
                } = candidate;
                format!(
                    "{}: {accepted} of {total} accepted",
                    describe_rollout(candidate)
                )
            });
            let parts = votes
                .chain([message.to_owned()])
                .chain(status.unmet.clone());
            parts.collect::<Vec<_>>().join("; ")
        }
    };
    let users = account
        .users
        .as_ref()
        .map(|users| format!(" Dependent configs: {}.", users.message));
    format!(
        "{word}: {message}. {}{}",
        sentence(&account.serving),
        users.unwrap_or_default()
    )
}

/// The last line of a command that does not end well, for standard error.
fn remark(screen: &Screen, exit: Option<Exit>, printer: Printer) -> Option<String> {
    let Screen {
        subject, status, ..
    } = screen;
    let (title, account) = (subject.title(), &subject.account);
    let rejecting = account.users.as_ref().filter(|users| users.rejected > 0);
    let rejecting = rejecting.and_then(|users| users.names.first());
    match exit? {
        _ if printer.output.is_text() && printer.style.live => None,
        Exit::Failed
            if screen.lagging_users.is_some()
                && let Some(user) = rejecting =>
        {
            Some(format!(
                "{title}: a dependent config has rejected the published files; `kubectl quorate status {} -n {}` says why",
                user.name, user.namespace
            ))
        }
        Exit::Failed if printer.output.is_text() && status.subject.is_some() => Some(format!(
            "{title}: {}; {} shows the details",
            account.summary,
            subject.command("status")
        )),
        Exit::Failed => Some(format!("{title}: {}", status.message)),
        _ if screen.promoted.is_some() => Some(format!("note: {title}: {}", status.message)),
        _ => (account.state == WorkloadState::Held
            || account.pin.is_some() && account.state.needs_person())
        .then(|| format!("warning: {title}: {}", status.message)),
    }
}
