//! Says what a command does to a protected workload, or why it cannot help and which one can. Pure.

use quorate_crds::{DistributedConfig, WorkloadAction as Action, WorkloadChange, WorkloadState};

use super::{Subject, sentence};
use crate::exit::{CliError, Exit, Result};

impl Subject {
    pub fn offers(&self, action: Action) -> bool {
        self.account.actions.contains(&action)
    }

    fn subject(&self) -> String {
        let change = self.account.change.as_ref();
        change.map_or_else(|| "the change".to_owned(), WorkloadChange::subject)
    }

    /// The change that the pods have or are getting. The state may be about another, which was
    /// rolled back or reverted.
    pub fn published_change(&self) -> Option<&WorkloadChange> {
        self.account.change_of(self.revision?)
    }

    /// The effect of a command, as a clause.
    pub fn effect(&self, action: Action) -> String {
        let subject = self.subject();
        match (action, &self.account.way_back) {
            (Action::Retry, _) => format!("{subject} is tried again"),
            (Action::Promote, _)
                if let (WorkloadState::Waiting, Some(next)) =
                    (self.account.state, self.account.required_step()) =>
            {
                format!("{subject} skips its trial, but reaches the pods only when you {next}")
            }
            (Action::Promote, _) => {
                let subject = self
                    .published_change()
                    .map_or(subject, WorkloadChange::subject);
                format!("{subject} goes to all pods without the rest of its trial")
            }
            (Action::Allow, _) => format!("{subject} is allowed, and is tried as usual"),
            (Action::Unpin, _) => {
                "the pin is removed, and the pods get the present ConfigMaps and Secrets".into()
            }
            (Action::Halt, Some(way_back)) => {
                format!("{subject} is halted; Quorate cannot roll a pod spec back, so {way_back}")
            }
            (Action::Halt, None) => format!("{subject} is halted"),
            (Action::Undo, _) => {
                let mut changes = self.account.history.iter();
                let last = (self
                    .published_change()
                    .filter(|change| !change.sources.is_empty()))
                .or_else(|| changes.find(|of| !of.sources.is_empty() && of.to.is_some()));
                let sources = last.iter().flat_map(|change| &change.sources);
                let sources: Vec<_> = sources.map(ToString::to_string).collect();
                let sources = Some(sources.join(", ")).filter(|names| !names.is_empty());
                format!(
                    "the last change of {} is rolled back, and its correction is tried as usual; {} brings it back",
                    sources.as_deref().unwrap_or("the ConfigMaps and Secrets"),
                    self.command("retry")
                )
            }
        }
    }

    /// The error of a command that has changed nothing. It names what helps instead.
    pub fn refusal(&self, exit: Exit, reason: &str) -> CliError {
        let offered = self
            .account
            .actions
            .iter()
            .filter_map(|action| match action {
                Action::Retry => Some(format!("{} tries the change again", self.command("retry"))),
                Action::Promote => Some(format!(
                    "{} ends the trial",
                    self.command("promote --force")
                )),
                Action::Undo => Some(format!(
                    "{} rolls the last change of a source back",
                    self.command("undo")
                )),
                Action::Allow | Action::Halt | Action::Unpin => None,
            });
        let instead = self.account.next.iter().cloned().chain(offered).next();
        self.refusal_with(exit, reason, instead)
    }

    fn refusal_with(&self, exit: Exit, reason: &str, instead: Option<String>) -> CliError {
        let instead = instead.map(|instead| format!(" {}", sentence(&instead)));
        let (title, instead) = (self.title(), instead.unwrap_or_default());
        CliError {
            exit,
            message: format!("{title}: nothing was changed, because {reason}.{instead}"),
        }
    }

    /// Fails if neither content can be taken back nor a release be halted.
    fn check_undo(&self) -> Result<()> {
        use WorkloadState::{Failing, Halted, Held, RollingOut, Trying, Waiting};
        let (account, subject) = (&self.account, self.subject());
        let has_effect =
            [Action::Undo, Action::Halt, Action::Unpin].map(|action| self.offers(action));
        if has_effect.contains(&true)
            || !matches!(
                account.state,
                Failing | Halted | Held | RollingOut | Trying | Waiting
            )
        {
            return Ok(());
        }
        let has_reached_no_pod = account
            .change
            .as_ref()
            .is_some_and(|change| change.to.is_none());
        Err(match &account.way_back {
            Some(way_back) => {
                let stays = if account.state == Halted {
                    "is halted already, and "
                } else {
                    ""
                };
                let reason = format!(
                    "{subject} {stays}has changed the pod spec, which Quorate cannot roll back"
                );
                self.refusal_with(
                    Exit::Failed,
                    &reason,
                    Some(format!("to roll it back, {way_back}")),
                )
            }
            None if has_reached_no_pod => {
                let instead = account
                    .next
                    .clone()
                    .unwrap_or_else(|| "revert it where it was made".into());
                self.refusal_with(
                    Exit::Failed,
                    &format!("{subject} has reached no pod"),
                    Some(instead),
                )
            }
            None => self.refusal(
                Exit::Failed,
                "no earlier ConfigMaps and Secrets have worked with this pod spec",
            ),
        })
    }
}

/// Fails for a workload that `undo` and `abort` cannot help.
pub fn check_undo(config: &DistributedConfig) -> Result<()> {
    Subject::protected(config).map_or(Ok(()), |protected| protected.check_undo())
}

/// The effect of a command in the words of the account, or else `of_config`.
pub fn effect(config: &DistributedConfig, action: Action, of_config: String) -> String {
    match (Subject::of(config), action) {
        (Some(subject), _) if subject.workload.is_some() => subject.effect(action),
        (Some(subject), Action::Allow) => format!("{} is allowed", subject.subject()),
        (Some(subject), Action::Undo) => format!(
            "{} is rolled back, if there are good files to go back to",
            subject.subject()
        ),
        _ => of_config,
    }
}

/// Words an error for a protected workload anew, and keeps its exit code.
pub fn refusal(config: &DistributedConfig, reason: &str, of_config: CliError) -> CliError {
    let exit = of_config.exit;
    Subject::protected(config).map_or(of_config, |protected| protected.refusal(exit, reason))
}
