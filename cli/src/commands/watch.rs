//! `watch`: follows a config until its rollout ends.

use std::time::Duration;

use futures::{Stream, StreamExt};
use kube::ResourceExt;
use kube::{
    api::ListParams,
    runtime::watcher::{self, Event},
};
use quorate_client::Raw;
use quorate_crds::{DistributedConfig, UserState};

use crate::{
    account::{Subject, display::AccountDisplay},
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{count, printable},
    goal::{Goal, users},
    listing::is_rejection,
    options::{TimeoutArgs, WatchArgs},
    printer::{Printer, note},
};

/// The interval at which ages are redrawn.
const TICK: Duration = Duration::from_secs(1);

const NO_ACCESS: &str = "no pod has reported that it reads this config. If pods with a sidecar \
    should, name their service account in spec.access.serviceAccounts";

/// Names the users that follow neither a rollback nor a pin of this config, if it has any.
#[must_use]
pub fn unreached_users(config: &DistributedConfig) -> Option<String> {
    let users = users(config).filter(|users| users.unreached > 0)?;
    let named = users
        .names
        .iter()
        .filter(|user| user.state == UserState::Unreached);
    let mut names: Vec<_> = named
        .map(|user| format!("{}/{}", user.namespace, user.name))
        .collect();
    let more = usize::try_from(users.unreached)
        .ok()?
        .saturating_sub(names.len());
    names.extend((more > 0).then(|| format!("and {more} more")));
    Some(names.join(", "))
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
pub async fn run(target: ConfigTarget<'_>, options: &WatchArgs) -> Result {
    // Fails at once if the config does not exist; the watch would wait.
    target.cluster.config(target.name).await?;
    let goal = if options.users {
        Goal::Shared
    } else {
        Goal::Delivered
    };
    follow(target, options.limit, goal).await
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
    let mut account = AccountDisplay::new(cluster, printer);
    let gone = || {
        CliError::not_found(format!(
            "DistributedConfig {}/{name} does not exist any more",
            cluster.namespace
        ))
    };
    let mut listed = None;
    let mut interrupted = false;
    let mut last = None;
    loop {
        let event = tokio::select! {
            event = events.next() => event,
            () = tokio::time::sleep(TICK) => {
                account.refresh()?;
                match last.take().filter(|_| account.is_in_doubt) {
                    Some(doubted) => Some(Ok(Event::Apply(doubted))),
                    None => continue,
                }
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
                let reason = crate::listing::describe(&error);
                if is_rejection(&error) {
                    let what = format!("watch DistributedConfig {}/{name}", cluster.namespace);
                    return Err(crate::listing::rejected(&what, &error));
                }
                if !crate::listing::is_expired(&error) && !std::mem::replace(&mut interrupted, true)
                {
                    note(&format!(
                        "the watch was interrupted ({reason}); reconnecting"
                    ));
                }
                continue;
            }
        };
        interrupted = false;
        let config = last
            .insert(config)
            .parse()
            .map_err(|error| CliError::new(format!("DistributedConfig {error}")))?;
        let Some(exit) = Box::pin(account.show(&config, goal)).await? else {
            continue;
        };
        if matches!(goal, Goal::Delivered | Goal::Shared) && exit == Exit::Ok {
            let unreached = unreached_users(&config);
            let unreached = unreached
                .map(|names| format!("dependent configs without `file` were not awaited: {names}"));
            for warning in [held_sources(&config), without_readers(&config), unreached]
                .iter()
                .flatten()
            {
                note(&format!("warning: {}", printable(warning)));
            }
        }
        // A terminal shows these as a part of the status.
        if !(printer.output.is_text() && printer.style.live) {
            for warning in config.status.iter().flat_map(|status| &status.warnings) {
                note(&format!("warning: {}", printable(warning)));
            }
        }
        return Ok(exit);
    }
}

/// Says so if the config is ready, but the change that the user has just made is not published.
fn held_sources(config: &DistributedConfig) -> Option<String> {
    if Subject::of(config).is_some_and(|subject| subject.account.state.needs_person()) {
        return None;
    }
    let waiting = config.status.as_ref()?.waiting_sources.join(", ");
    let target = format!(
        "{} -n {}",
        config.name_any(),
        config.namespace().unwrap_or_default()
    );
    let remedy = match config.spec.pin {
        Some(_) => {
            format!("spec.pin holds the config: `kubectl quorate unpin {target}` releases them")
        }
        None => format!("`kubectl quorate status {target}` says why"),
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
        None if users(config).is_some() => return None,
        None => return Some(NO_ACCESS.into()),
        Some(pods) if pods.desired == 0 && spec.access.is_none() => return Some(NO_ACCESS.into()),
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
        "{nobody}. If pods should, check that they have the annotation quorate.io/config: a chart may have ignored podAnnotations"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{candidate, config, config_with};
    use quorate_crds::Phase;

    fn rolling() -> DistributedConfig {
        config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.candidate = Some(candidate());
            status.phase = Some(Phase::Progressing);
        })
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
        let admitted = "selector: {}, access: {serviceAccounts: [web]}";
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
            (selector, Some("desired: 0, applied: 0"), true),
            (admitted, Some("desired: 0, applied: 0"), false),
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
    fn a_promoted_change_is_followed_past_the_rollback_of_another() {
        let reached = |rejected, restart: &str, done| {
            let mut config = rolled_back(rejected);
            let status = config.status.as_mut().unwrap();
            let restart = serde_json::json!({
                "workload": {"kind": "Deployment", "name": "web"}, "uid": "", "state": restart,
                "since": "2027-01-01T00:00:00.000000Z", "revision": done, "hash": "",
            });
            status.restarts = vec![serde_json::from_value(restart).unwrap()];
            (status.revision, status.conditions[0].reason) = (Some(5), "RolledBack".into());
            Goal::Promoted { revision: 5 }.reached(&config)
        };
        assert_eq!(reached(2, "Restarted", 3), None);
        assert_eq!(reached(2, "Restarting", 3), None);
        assert_eq!(reached(2, "Restarted", 5), Some(Exit::Ok));
        assert_eq!(reached(2, "Failed", 3), Some(Exit::Failed));
        assert_eq!(
            reached(6, "Restarted", 5),
            Some(Exit::Failed),
            "a later change has failed"
        );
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
