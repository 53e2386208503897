//! `watch`: follows a config until its rollout ends.

use std::time::Duration;

use futures::{Stream, StreamExt};
use jiff::Timestamp;
use kube::{
    api::ListParams,
    runtime::watcher::{self, Event},
};
use quorate_client::{Raw, error_chain};
use quorate_crds::{CandidateStatus, DistributedConfig, Phase, RestartState, RestartStatus};

use crate::{
    account::{display::AccountDisplay, screen::Screen},
    cluster::Cluster,
    commands::status::{StatusView, describe_rollout, describe_votes, summary},
    exit::{CliError, Exit, Result},
    format::{Style, count, printable},
    listing::is_rejection,
    observed::Awaited,
    options::TimeoutArgs,
    outcome::{ConfigOutcome, fails_applications},
    printer::{Printer, note, write_stdout},
    revision_store,
};

/// The interval at which ages are redrawn.
const TICK: Duration = Duration::from_secs(1);

/// The event that ends the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The rollout in progress ends.
    Finished,
    /// The rollout and its restarts end, and the applications work with the result.
    Delivered,
    /// The rollout of a revision is aborted.
    Aborted {
        /// The revision of the candidate.
        revision: i64,
    },
    /// A change that had passed is taken back, and the pods have the earlier content.
    Undone {
        /// The revision of that change.
        revision: i64,
    },
    /// Rejected content is rolled out again, and this rollout ends.
    Retried {
        /// The revision that was rejected.
        rolled_back: i64,
        /// The revision that was published when the retry was requested.
        published: Option<i64>,
    },
}

impl Goal {
    /// The exit code, if the goal is reached. Uses only the status: other objects are read at other
    /// times, and may contradict it.
    #[must_use]
    pub fn reached(self, config: &DistributedConfig) -> Option<Exit> {
        let status = config.status.clone().unwrap_or_default();
        let baking = baking_revision(&status);
        let candidate = status.candidate.map(|candidate| candidate.revision);
        let finished = match ConfigOutcome::of(config) {
            _ if crate::pending::has_command(config) => None,
            ConfigOutcome::InProgress => None,
            // These pods may still reject the revision.
            ConfigOutcome::Ready if status.pods.is_some_and(|pods| pods.pending > 0) => None,
            outcome => Some(outcome.exit()),
        };
        match self {
            Self::Undone { revision } if status.revision == Some(revision) => {
                finished.filter(|_| config.spec.suspend)
            }
            Self::Undone { .. } if status.phase == Some(Phase::RolledBack) => {
                let is_going_on = |restart: &RestartStatus| {
                    matches!(
                        restart.state,
                        RestartState::Pending | RestartState::Restarting
                    )
                };
                (!status.restarts.iter().any(is_going_on)).then_some(Exit::Ok)
            }
            Self::Finished | Self::Undone { .. } => finished,
            Self::Delivered if finished != Some(Exit::Ok) => finished,
            Self::Delivered => ConfigOutcome::after_restarts(config).map(ConfigOutcome::exit),
            Self::Aborted { revision } if candidate == Some(revision) => None,
            Self::Aborted { revision } if baking == Some(revision) => finished,
            // The revision after it has restored earlier content.
            Self::Aborted { revision }
                if status
                    .history
                    .iter()
                    .any(|entry| entry.revision == revision + 1 && entry.restored.is_some()) =>
            {
                Some(Exit::Ok)
            }
            Self::Aborted { revision } => {
                // If the candidate was published, another revision may have replaced it since.
                let published = status
                    .history
                    .iter()
                    .map(|entry| entry.revision)
                    .chain(status.revision);
                Some(if published.into_iter().any(|r| r == revision) {
                    Exit::Failed
                } else {
                    Exit::Ok
                })
            }
            Self::Retried {
                rolled_back,
                published,
            } => {
                // The status still has the old rejection, and no failure that prevents a retry.
                let not_started = status.rolled_back == Some(rolled_back)
                    && candidate.is_none()
                    && status.revision == published
                    && status.phase != Some(Phase::Failed);
                if not_started { None } else { finished }
            }
        }
    }
}

/// The published revision, while it bakes.
#[must_use]
pub fn baking_revision(status: &quorate_crds::DistributedConfigStatus) -> Option<i64> {
    status.baking_since.as_ref().and(status.revision)
}

/// The config that a command is about, and the output of the command.
#[derive(Clone, Copy)]
pub struct ConfigTarget<'a> {
    /// The cluster and namespace of the config.
    pub cluster: &'a Cluster,
    /// The output.
    pub printer: Printer,
    /// The config's name.
    pub name: &'a str,
}

/// Runs the command.
///
/// # Errors
/// Fails when the config does not exist or is deleted, or the API server rejects the request.
pub async fn run(target: ConfigTarget<'_>, timeout: TimeoutArgs) -> Result {
    // Fails at once if the config does not exist; the watch would wait.
    target.cluster.config(target.name).await?;
    follow(target, timeout, Goal::Delivered).await
}

/// Follows a config until the goal is reached, and prints the progress.
///
/// # Errors
/// Fails when the config is deleted, or the API server rejects the request.
pub async fn follow(target: ConfigTarget<'_>, timeout: TimeoutArgs, goal: Goal) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let fields = ListParams::default().fields(&format!("metadata.name={name}"));
    let events = quorate_client::watch(cluster.configs(), fields, Duration::from_secs(5));
    let end = until_reached(target, goal, events);
    let Some(timeout) = timeout.timeout else {
        return end.await;
    };
    if let Ok(end) = tokio::time::timeout(timeout.into(), end).await {
        return end;
    }
    note(&format!(
        "DistributedConfig {}/{name}: still in progress after {timeout}",
        cluster.namespace
    ));
    Ok(Exit::InProgress)
}

async fn until_reached(
    target: ConfigTarget<'_>,
    goal: Goal,
    mut events: impl Stream<Item = watcher::Result<Event<Raw<DistributedConfig>>>> + Unpin,
) -> Result {
    let ConfigTarget {
        cluster,
        printer,
        name,
    } = target;
    let mut display = ProgressDisplay::new(printer);
    let mut account = AccountDisplay::new(cluster, printer);
    let gone = || {
        CliError::not_found(format!(
            "DistributedConfig {}/{name} does not exist any more",
            cluster.namespace
        ))
    };
    let mut listed = None;
    let mut interrupted = false;
    let mut awaited = Awaited::default();
    loop {
        let event = tokio::select! {
            event = events.next() => event,
            () = tokio::time::sleep(TICK) => {
                display.refresh()?;
                account.refresh()?;
                continue;
            }
        };
        let config = match event {
            None => return Err(CliError::new("the watch ended unexpectedly")),
            Some(Ok(Event::Init)) => {
                listed = None;
                continue;
            }
            Some(Ok(Event::InitApply(config))) => {
                listed = Some(config);
                continue;
            }
            Some(Ok(Event::InitDone)) => listed.take().ok_or_else(gone)?,
            Some(Ok(Event::Apply(config))) => config,
            Some(Ok(Event::Delete(_))) => return Err(gone()),
            Some(Err(error)) => {
                let reason = error_chain(&error);
                if is_rejection(&error) {
                    let what = format!("watch DistributedConfig {}/{name}", cluster.namespace);
                    return Err(crate::listing::rejected(&what, &error));
                }
                if !std::mem::replace(&mut interrupted, true) {
                    note(&format!(
                        "the watch was interrupted ({reason}); reconnecting"
                    ));
                }
                continue;
            }
        };
        interrupted = false;
        let config = config
            .parse()
            .map_err(|error| CliError::new(format!("DistributedConfig {error}")))?;
        let exit = goal.reached(&config);
        if let Some(screen) = Screen::of(&config) {
            match Box::pin(account.show(&config, screen, exit)).await? {
                Some(exit) => return Ok(exit),
                None => continue,
            }
        }
        let is_unread = (config.status.as_ref()).is_none_or(|status| status.conditions.is_empty());
        let awaits_first_account = config.spec.workload.is_some() && is_unread;
        if !(awaits_first_account && printer.output.is_text()) {
            display.update(&config)?;
        }
        if let Some(exit) = exit {
            if matches!(goal, Goal::Finished | Goal::Delivered)
                && let Some(source) = awaited.unobserved(cluster, &config).await?
            {
                note(&format!(
                    "waiting for the operator to read {}",
                    printable(&source)
                ));
                continue;
            }
            if exit == Exit::Failed {
                print_reason(cluster, name, &config).await;
            } else if goal == Goal::Delivered {
                for warning in [held_sources(&config), without_readers(&config)]
                    .iter()
                    .flatten()
                {
                    note(&format!("warning: {}", printable(warning)));
                }
            }
            return Ok(exit);
        }
    }
}

/// Says so if the config is ready, but the change that the user has just made is not published.
fn held_sources(config: &DistributedConfig) -> Option<String> {
    let waiting = config.status.as_ref()?.waiting_sources.join(", ");
    let remedy = match config.spec.pin {
        Some(_) => "spec.pin holds the config: `kubectl quorate unpin` releases them",
        None => "`kubectl quorate status` says why",
    };
    (!waiting.is_empty()).then(|| format!("the changes of {waiting} have reached no pod; {remedy}"))
}

/// Says so if no pod shows that it reads a config which is meant for pods. That is no failure,
/// because a config is published before its first pods adopt it.
fn without_readers(config: &DistributedConfig) -> Option<String> {
    let (spec, status) = (&config.spec, config.status.as_ref()?);
    if spec.workload.is_some() || !spec.outputs.is_empty() || !status.pins.is_empty() {
        return None;
    }
    let mut accounts = spec.access.iter().flat_map(|of| &of.service_accounts);
    let nobody = match &status.pods {
        None if accounts.next().is_some() => "no pod has reported that it reads this config".into(),
        None => {
            return Some("no pod has reported that it reads this config. If pods with a sidecar should, name their service account in spec.access.serviceAccounts".into());
        }
        Some(pods)
            if pods.desired > 0
                && spec.selector.is_some()
                && pods.applied + pods.rejected + pods.delivered + pods.pinned == 0 =>
        {
            format!(
                "spec.selector selects {}, but none has reported that it reads this revision",
                count(usize::try_from(pods.desired).ok()?, "pod", "pods")
            )
        }
        _ => return None,
    };
    Some(format!(
        "{nobody}. If pods should, check that they have the annotation quorate.io/config and a sidecar: a chart may have ignored podLabels and podAnnotations"
    ))
}

/// Prints why the rollout failed to standard error, as the last line of a script's log.
async fn print_reason(cluster: &Cluster, name: &str, config: &DistributedConfig) {
    let rolled_back = revision_store::head_annotations(cluster, name)
        .await
        .ok()
        .flatten()
        .and_then(|head| head.rollout_state.rolled_back)
        .filter(|_| config.spec.workload.is_none());
    let what = format!("DistributedConfig {}/{name}", cluster.namespace);
    if ConfigOutcome::of(config) == ConfigOutcome::Ready {
        let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
        if let Some(failure) = conditions.find(|one| fails_applications(one)) {
            return note(&format!("{what}: {}", printable(&failure.message)));
        }
    }
    note(&match rolled_back {
        Some(rolled_back) => format!(
            "{what}: revision {} was rolled back: {}",
            rolled_back.revision,
            printable(&rolled_back.reason)
        ),
        None => format!("{what}: {}", printable(&StatusView::of(config).message)),
    });
}

/// The progress on the screen, and the last state of each step.
struct ProgressDisplay {
    printer: Printer,
    last: Option<StatusView>,
    last_line: String,
    lines: usize,
    steps: Vec<CandidateStatus>,
}

impl ProgressDisplay {
    fn new(printer: Printer) -> Self {
        Self {
            printer,
            last: None,
            last_line: String::new(),
            lines: 0,
            steps: Vec::new(),
        }
    }

    /// Shows a config if its state has changed.
    fn update(&mut self, config: &DistributedConfig) -> Result<()> {
        let status = StatusView::of(config);
        if self.last.as_ref() == Some(&status) {
            return Ok(());
        }
        self.record_step(status.candidate.as_ref());
        self.last = Some(status);
        self.draw()
    }

    fn record_step(&mut self, candidate: Option<&CandidateStatus>) {
        let Some(candidate) = candidate else { return };
        self.steps
            .retain(|seen| seen.uid == candidate.uid && seen.step != candidate.step);
        self.steps.push(candidate.clone());
    }

    /// Redraws the state, since ages have changed.
    fn refresh(&mut self) -> Result<()> {
        if self.is_live() { self.draw() } else { Ok(()) }
    }

    fn is_live(&self) -> bool {
        self.printer.output.is_text() && self.printer.style.live
    }

    fn draw(&mut self) -> Result<()> {
        let Some(status) = &self.last else {
            return Ok(());
        };
        let now = Timestamp::now();
        if self.is_live() {
            let text = frame(self.printer.style, status, &self.steps, now);
            write_stdout(&self.printer.style.redraw(&text, self.lines))?;
            self.lines = text.lines().count();
            return Ok(());
        }
        let last_line = line(status);
        if self.printer.output.is_text() && last_line == self.last_line {
            return Ok(());
        }
        self.printer
            .print_item(status, |_| format!("{now:.0} {last_line}\n"))?;
        self.last_line = last_line;
        Ok(())
    }
}

/// The text that is redrawn on a terminal.
fn frame(style: Style, status: &StatusView, steps: &[CandidateStatus], now: Timestamp) -> String {
    let current = status
        .candidate
        .as_ref()
        .map(|candidate| (&candidate.uid, candidate.step));
    let mut text = String::new();
    for seen in steps
        .iter()
        .filter(|seen| Some((&seen.uid, seen.step)) != current)
    {
        text += &format!(
            "{}: {}\n",
            describe_rollout(seen),
            describe_votes(style, seen)
        );
    }
    text + &summary(style, status, now)
}

/// One change as a line of a log.
fn line(status: &StatusView) -> String {
    let revision = status
        .revision
        .map(|revision| format!(" revision {revision}"))
        .unwrap_or_default();
    let pods = status
        .pods
        .as_ref()
        .map(|pods| format!(", {} applied", pods.summary))
        .unwrap_or_default();
    let rest = match &status.candidate {
        Some(candidate) => format!(
            "; {}: {}; {}",
            describe_rollout(candidate),
            describe_votes(Style::default(), candidate),
            printable(&candidate.message)
        ),
        None if status.message.is_empty() => String::new(),
        None => format!("; {}", printable(&status.message)),
    };
    format!("{}{revision}{pods}{rest}", printable(status.phase()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at, candidate, config, config_with};

    fn rolling() -> DistributedConfig {
        config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.candidate = Some(candidate());
            status.phase = Some(Phase::Progressing);
        })
    }

    #[test]
    fn a_change_is_one_line_in_a_log() {
        assert_eq!(
            line(&StatusView::of(&config())),
            "Published revision 3, 9/10 applied; revision 3 is published"
        );
        assert_eq!(
            line(&StatusView::of(&rolling())),
            "Progressing revision 3, 9/10 applied; revision 4, Canary step 2 of 4: 7 of 10 accepted, 1 rejected; \
             7 of 10 applied, baking 40 s more"
        );
    }

    #[test]
    fn finished_steps_stay_until_the_next_candidate() {
        let mut display = ProgressDisplay::new(Printer {
            style: PLAIN,
            ..Printer::default()
        });
        let first = CandidateStatus {
            step: Some(1),
            total: 1,
            accepted: 1,
            rejected: 0,
            ..candidate()
        };
        for seen in [
            &CandidateStatus {
                accepted: 0,
                ..first.clone()
            },
            &first,
            &candidate(),
        ] {
            display.record_step(Some(seen));
        }
        let text = frame(PLAIN, &StatusView::of(&rolling()), &display.steps, at(60));
        assert!(
            text.starts_with("revision 4, Canary step 1 of 4: 1 of 1 accepted\nConfig:"),
            "{text}"
        );
        display.record_step(Some(&CandidateStatus {
            uid: "c2".into(),
            ..candidate()
        }));
        assert_eq!(display.steps.len(), 1);
    }

    #[test]
    fn watch_waits_for_restarts_and_fails_with_the_pods() {
        for (reasons, expected) in [
            (&["AlreadyUnhealthy", "Delivered"][..], Some(Exit::Ok)),
            (&["PodsCrashing"], Some(Exit::Failed)),
            (&["Restarting"], None),
            (&["Restarting", "OutputFailed"], Some(Exit::Ok)),
            (&["RestartFailed"], Some(Exit::Failed)),
        ] {
            let config = config_with(&|config| {
                let conditions = &mut config.status.as_mut().unwrap().conditions;
                for reason in reasons {
                    let mut other = conditions[0].clone();
                    (other.type_, other.reason) = ("Other".into(), (*reason).into());
                    conditions.push(other);
                }
            });
            assert_eq!(Goal::Delivered.reached(&config), expected, "{reasons:?}");
            assert_eq!(Goal::Finished.reached(&config), Some(Exit::Ok));
        }
    }

    #[test]
    fn a_config_that_no_pod_reads_gets_a_warning() {
        let selector = "selector: {}";
        let output = "selector: {}, outputs: [{kind: Secret, name: a}]";
        for (spec, pods, is_expected) in [
            (selector, Some("desired: 2, applied: 0"), true),
            (selector, Some("desired: 2, applied: 1"), false),
            (
                selector,
                Some("desired: 2, applied: 0, delivered: 1"),
                false,
            ),
            (selector, Some("desired: 2, applied: 0, pinned: 1"), false),
            (selector, Some("desired: 0, applied: 0"), false),
            (output, Some("desired: 2, applied: 0"), false),
            ("access: {serviceAccounts: [web]}", None, true),
            ("", None, true),
            (output, None, false),
        ] {
            let mut config = config();
            config.spec = serde_yaml::from_str(&format!("{{{spec}}}")).unwrap();
            config.status.as_mut().unwrap().pods = pods.map(|pods| {
                let counts = format!("{{{pods}, rejected: 0, stale: 0, summary: ''}}");
                serde_yaml::from_str(&counts).unwrap()
            });
            let warning = without_readers(&config);
            assert_eq!(warning.is_some(), is_expected, "{spec} {pods:?}");
        }
    }

    #[test]
    fn the_exit_code_depends_on_the_goal() {
        let rolled_back = rolled_back(4);
        assert_eq!(Goal::Finished.reached(&config()), Some(Exit::Ok));
        assert_eq!(Goal::Finished.reached(&rolling()), None);
        assert_eq!(Goal::Finished.reached(&rolled_back), Some(Exit::Failed));

        let aborted = |revision| Goal::Aborted { revision };
        assert_eq!(aborted(4).reached(&rolling()), None);
        assert_eq!(aborted(4).reached(&rolled_back), Some(Exit::Ok));
        // The candidate was published before the abort arrived, perhaps with another one after it.
        assert_eq!(aborted(3).reached(&config()), Some(Exit::Failed));
        assert_eq!(aborted(2).reached(&config()), Some(Exit::Failed));
    }

    #[test]
    fn a_retry_does_not_end_with_the_old_rejection() {
        let retried = Goal::Retried {
            rolled_back: 4,
            published: Some(3),
        };
        assert_eq!(retried.reached(&rolled_back(4)), None);
        assert_eq!(retried.reached(&rolling()), None);
        assert_eq!(retried.reached(&config()), Some(Exit::Ok));
        assert_eq!(
            retried.reached(&rolled_back(5)),
            Some(Exit::Failed),
            "the retry was rejected too"
        );
        let in_phase = |phase: Phase| {
            let mut config = rolled_back(4);
            config.status.as_mut().unwrap().phase = Some(phase);
            retried.reached(&config)
        };
        assert_eq!(
            in_phase(Phase::Suspended),
            None,
            "the retry begins when the suspension ends"
        );
        assert_eq!(
            in_phase(Phase::Failed),
            Some(Exit::Failed),
            "the layers are invalid, so no retry begins"
        );
    }

    fn rolled_back(rolled_back: i64) -> DistributedConfig {
        config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.phase = Some(Phase::RolledBack);
            status.rolled_back = Some(rolled_back);
        })
    }
}
