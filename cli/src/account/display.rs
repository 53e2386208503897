//! Follows an account: one display on a terminal, and one line for each change of state in a pipe.
//!
//! Guarantees that a verdict from before the last command or change is neither shown nor returned,
//! and that a pipe, which may be the log of a build, gets no value of a variable or a source.

use jiff::Timestamp;
use quorate_crds::{Account, CandidateStatus, DistributedConfig, WorkloadState};

use super::{Subject, evidence::Evidence, freshness, screen::Screen, sentence};
use crate::{
    cluster::Cluster,
    commands::status::{StatusView, describe_rollout},
    exit::{Exit, Result},
    format::printable,
    observed::Awaited,
    outcome::ConfigOutcome,
    printer::{Printer, note, write_stdout},
};

/// What `watch` has shown of a config or a workload.
pub struct AccountDisplay<'a> {
    cluster: &'a Cluster,
    printer: Printer,
    sources: Awaited,
    shown: Option<Screen>,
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
            lines: 0,
        }
    }

    /// Shows a state. `exit` is what it means for the command, and is returned if it is current.
    pub async fn show(
        &mut self,
        config: &DistributedConfig,
        exit: Option<Exit>,
    ) -> Result<Option<Exit>> {
        let mut screen = Screen::of(config);
        let (status, state) = (screen.status.clone(), screen.subject.account.state);
        let is_verdict = exit.is_some() || state == WorkloadState::Stable || state.needs_person();
        if is_verdict {
            screen.awaited = freshness::awaited(self.cluster, config, &mut self.sources).await?;
        }
        let exit = exit.filter(|_| screen.awaited.is_none());
        // What is on the screen stays true until the operator answers.
        if screen.awaited.is_some() && (self.shown.is_some() || !self.printer.output.is_text()) {
            return Ok(None);
        }
        if exit == Some(Exit::Failed) && self.is_live() {
            screen.evidence = Evidence::read(self.cluster, config).await;
        }
        let is_new = self.shown.as_ref().is_none_or(|before| {
            let is_other_state = before.awaited != screen.awaited
                || counts(before) != counts(&screen)
                || is_other_state(&before.subject.account, &screen.subject.account);
            if self.printer.output.is_text() {
                is_other_state
            } else {
                before.status != status
            }
        });
        if is_new && !self.is_live() {
            let line = |_| {
                format!(
                    "{:.0} {}\n",
                    Timestamp::now(),
                    printable(&line(&screen, &status))
                )
            };
            self.printer.print_item(&status, line)?;
        }
        let remark = remark(&screen.subject, &status, exit, self.printer);
        self.shown = Some(screen);
        self.refresh()?;
        if let Some(remark) = remark {
            note(&printable(&remark));
        }
        Ok(exit)
    }

    fn is_live(&self) -> bool {
        self.printer.output.is_text() && self.printer.style.live
    }

    /// Redraws the display, since the time left has changed.
    pub fn refresh(&mut self) -> Result<()> {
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
    let word = match (account.state, status.outcome) {
        (_, ConfigOutcome::Failed) => "Failed",
        (WorkloadState::Stable, _) => "Ready",
        (state, _) if state.needs_person() => "Warning",
        _ => "Progressing",
    };
    let message = match (&status.subject, status.message.trim_end_matches('.')) {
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
    format!("{word}: {message}. {}", sentence(&account.serving))
}

/// The last line of a command that does not end well, for standard error.
fn remark(
    subject: &Subject,
    status: &StatusView,
    exit: Option<Exit>,
    printer: Printer,
) -> Option<String> {
    let (title, account) = (subject.title(), &subject.account);
    match exit? {
        _ if printer.output.is_text() && printer.style.live => None,
        Exit::Failed if printer.output.is_text() && status.subject.is_some() => Some(format!(
            "{title}: {}; {} shows the details",
            account.summary,
            subject.command("status")
        )),
        Exit::Failed => Some(format!("{title}: {}", status.message)),
        _ => (account.state == WorkloadState::Held
            || account.pin.is_some() && account.state.needs_person())
        .then(|| format!("warning: {title}: {}", status.message)),
    }
}
