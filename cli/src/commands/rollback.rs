//! `rollback` and `unpin`, which set and remove `spec.pin`, and `undo`, which rejects one change so
//! that its correction still arrives.

use kube::ResourceExt;
use quorate_crds::{
    ChangeOutcome, DistributedConfig, HistoryEntry, Phase, WorkloadAction, WorkloadChange, names,
    undo,
};
use serde_json::json;

use crate::{
    account::{self, Subject},
    cluster::Cluster,
    commands::{
        diff,
        rollout_control::{abort, report},
        watch::{ConfigTarget, unreached_users},
    },
    difference::FileDiff,
    exit::{CliError, Exit, Result},
    format::printable,
    goal::Goal,
    intent::Intent,
    options::{FollowArgs, RollbackArgs, Side, UndoArgs},
    patch::{PatchPlan, set_annotation},
    pending,
    printer::{ActionResult, note},
};

/// Runs `rollback`.
///
/// # Errors
/// Fails when the revision is not in the history, or there is no earlier one to roll back to.
pub async fn rollback(target: ConfigTarget<'_>, options: &RollbackArgs) -> Result {
    let seen = target.cluster.config(target.name).await?;
    warn_of_unreached_users(&seen);
    pin(target, seen, options).await
}

fn warn_of_unreached_users(config: &DistributedConfig) {
    if let Some(names) = unreached_users(config) {
        note(&format!(
            "warning: this does not reach {}, because a configRef without `file` reads the layers as \
             they are written; correct the layers too",
            printable(&names)
        ));
    }
}

async fn pin(target: ConfigTarget<'_>, seen: DistributedConfig, options: &RollbackArgs) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let revision = target_revision(&seen, options.to)?;
    let (config, change) = pin_intent(&seen, Some(revision))?
        .apply(cluster, name)
        .await?;
    if change.changed {
        warn_of_risks(cluster, &seen, revision, "unpin").await;
    }
    warn_of_suspension(&config);
    report(target, change, Goal::Finished, options.follow).await
}

async fn warn_of_risks(cluster: &Cluster, seen: &DistributedConfig, revision: i64, verb: &str) {
    for risk in risks(cluster, seen, revision, verb).await {
        note(&format!("warning: {}", printable(&risk)));
    }
}

/// What may fail with the content of an earlier revision. `verb` is the command that leaves this
/// content again.
pub(super) async fn risks(
    cluster: &Cluster,
    seen: &DistributedConfig,
    revision: i64,
    verb: &str,
) -> Vec<String> {
    let command = format!(
        "`kubectl quorate {verb} {} -n {}`",
        seen.name_any(),
        cluster.namespace
    );
    let mut risks = Vec::new();
    if may_restore_a_secret(cluster, seen, revision).await == Some(true) {
        risks.push(format!(
            "revision {revision} may bring back earlier values of a Secret; if those were \
             revoked, write valid ones and run {command}"
        ));
    }
    let account = seen
        .status
        .as_ref()
        .and_then(|status| status.account.as_ref());
    if let Some(way_back) = account.and_then(|account| account.way_back.as_ref()) {
        risks.push(format!(
            "the last change came with a new pod spec, which may fail on the files of \
             revision {revision}; if it does, run {command}, and {way_back}"
        ));
    }
    risks
}

fn warn_of_suspension(config: &DistributedConfig) {
    if config.spec.suspend {
        note("spec.suspend is true: nothing is published until it is removed");
    }
}

/// Compares a revision with the one that was published. Returns `None` if they cannot be read,
/// since going back needs no right to read Secrets.
async fn may_restore_a_secret(
    cluster: &Cluster,
    seen: &DistributedConfig,
    revision: i64,
) -> Option<bool> {
    let [from, to] = [seen.status.as_ref()?.revision?, revision].map(Side::Revision);
    let difference = Box::pin(diff::between(cluster, seen, from, to))
        .await
        .ok()?;
    Some(difference.files.iter().any(FileDiff::may_change_a_secret))
}

pub(super) fn pin_intent(seen: &DistributedConfig, to: Option<i64>) -> Result<Intent> {
    let revision = target_revision(seen, to)?;
    Ok(Intent {
        revision: Some(revision),
        plan: Box::new(move |config| plan(config, revision)),
        effect: Box::new(move |config| {
            if let Some(protected) = Subject::protected(config) {
                return format!(
                    "pinned to revision {revision} of the ConfigMaps and Secrets, while the pod spec stays; no later change reaches the pods until {}",
                    protected.command("unpin")
                );
            }
            let passing = if config.spec.has_independent_source() {
                "only independent sources reach"
            } else {
                "no later change reaches"
            };
            format!(
                "pinned to revision {revision}; {passing} the pods until \
                 `kubectl quorate unpin {} -n {}` publishes the content of the {} again",
                config.name_any(),
                config.namespace().unwrap_or_default(),
                inputs(config.spec.workload.is_some())
            )
        }),
    })
}

/// Runs `undo`. It changes nothing if the pods lack the last change, since the one before was good.
///
/// # Errors
/// Those of `abort` during a rollout, else those of `rollback`.
pub async fn undo(target: ConfigTarget<'_>, options: &UndoArgs) -> Result {
    let (to, follow) = (
        Some(options.to_revision).filter(|to| *to != 0),
        options.follow,
    );
    let mut config = target.cluster.config(target.name).await?;
    // A status from before the last change would have the one before it taken back.
    if to.is_none() && Subject::of(&config).is_some() {
        (config, _) = account::freshness::settled(target.cluster, config).await?;
    }
    warn_of_unreached_users(&config);
    let status = config.status.clone().unwrap_or_default();
    if to.is_none() {
        account::commands::check_undo(&config)?;
    }
    // The trial may be that of a password, which goes on beside an edit that is taken back.
    let is_undone = config.spec.has_passing_source()
        && status.phase == Some(Phase::RolledBack)
        && Subject::of(&config).is_some_and(|subject| !subject.offers(WorkloadAction::Undo));
    if to.is_none() && !is_undone && (status.candidate.is_some() || status.baking_since.is_some()) {
        return abort(target, follow).await;
    }
    if let Some(message) = unreceived_change(&config).filter(|_| to.is_none()) {
        let (namespace, name) = (&target.cluster.namespace, target.name);
        target.printer.print_action(&ActionResult {
            namespace,
            name,
            changed: false,
            revision: status.rolled_back.or(status.revision),
            message: format!("{namespace}/{name}: {message}"),
        })?;
        return Ok(Exit::Ok);
    }
    let is_held = status.phase != Some(Phase::Published) && config.spec.pin.is_none();
    let rolled_back = status.rolled_back.or(status.revision.filter(|_| is_undone));
    if let Some(revision) = rolled_back.filter(|_| to.is_none() && is_held) {
        let sources = match status.waiting_sources.join(", ") {
            none if none.is_empty() => format!("the {}", inputs(config.spec.workload.is_some())),
            names => names,
        };
        let (namespace, name) = (&target.cluster.namespace, target.name);
        let further = match Subject::protected(&config) {
            Some(protected) => format!(
                "{} for a number that {} lists",
                protected.command("rollback --to NUMBER"),
                protected.command("history -o wide")
            ),
            None => format!("`kubectl quorate rollback {name} -n {namespace} --to REVISION`"),
        };
        let further = if has_other_content(&config) {
            format!(", or go further back with {further}")
        } else {
            String::new()
        };
        target.printer.print_action(&ActionResult {
            namespace,
            name,
            changed: false,
            revision: Some(revision),
            message: format!(
                "{namespace}/{name}: the last change is rolled back already, so nothing was \
                 changed: correct {sources}{further}"
            ),
        })?;
        return Ok(Exit::Ok);
    }
    let can_reject = config.spec.pin.is_none() && to.is_none();
    if let Some(revision) = status.revision.filter(|_| can_reject) {
        let earlier = target_revision(&config, None);
        let (_, change) = undo_intent(&config)?
            .apply(target.cluster, target.name)
            .await?;
        if config.spec.workload.is_none() && change.changed {
            warn_of_risks(target.cluster, &config, earlier?, "retry").await;
        }
        warn_of_suspension(&config);
        return report(target, change, Goal::Undone { revision }, follow).await;
    }
    pin(
        target,
        config,
        &RollbackArgs {
            name: options.name.clone(),
            to,
            follow,
        },
    )
    .await
}

/// Says so if a config's last change is held, so that there is nothing to take back.
fn unreceived_change(config: &DistributedConfig) -> Option<String> {
    let subject = Subject::of(config).filter(|subject| subject.workload.is_none())?;
    let change = subject
        .account
        .change
        .as_ref()
        .filter(|_| !config.spec.suspend)?;
    if !matches!(change.outcome, ChangeOutcome::Held | ChangeOutcome::Waiting) {
        return None;
    }
    let mut message = format!(
        "nothing was changed, because {} has reached no pod: revert it where it was made",
        change.subject()
    );
    if target_revision(config, None).is_ok() {
        let rollback = subject.command("rollback");
        message += &format!(", or roll back the change before it with {rollback}");
    }
    Some(message)
}

/// Whether the history has a revision whose content is neither published nor rolled back.
fn has_other_content(config: &DistributedConfig) -> bool {
    config.status.as_ref().is_some_and(|status| {
        let is_other = |entry: &HistoryEntry| {
            Some(&entry.hash) != status.hash.as_ref() && Some(entry.revision) != status.rolled_back
        };
        status.history.iter().any(is_other)
    })
}

/// Rejects the published content, after its trial.
pub(super) fn undo_intent(seen: &DistributedConfig) -> Result<Intent> {
    let refusal = |error| {
        account::commands::refusal(
            seen,
            "its ConfigMaps and Secrets have no earlier version",
            error,
        )
    };
    let earlier = target_revision(seen, None).map_err(refusal)?;
    let status = seen.status.clone().unwrap_or_default();
    let value = format!(
        "{}/{}",
        status.revision.unwrap_or_default(),
        status.hash.as_deref().unwrap_or_default()
    );
    let change = (status.account.as_ref().zip(status.revision))
        .and_then(|(account, revision)| account.change_of(revision));
    let subject = change.map_or_else(|| "the last change".to_owned(), WorkloadChange::subject);
    let effect = format!(
        "{subject} is rolled back, and its correction is tried as usual; `kubectl quorate retry {} -n {}` brings it back",
        seen.name_any(),
        seen.namespace().unwrap_or_default()
    );
    let effect =
        Subject::protected(seen).map_or(effect, |protected| protected.effect(WorkloadAction::Undo));
    Ok(Intent {
        revision: Some(earlier),
        plan: Box::new(move |config| Ok(set_annotation(config, names::UNDO, Some(&value)))),
        effect: Box::new(move |_| effect.clone()),
    })
}

/// Runs `unpin`.
///
/// # Errors
/// Fails when the config does not exist, or cannot be changed.
pub async fn unpin(target: ConfigTarget<'_>, follow: FollowArgs) -> Result {
    let (mut config, mut change) = unpin_intent().apply(target.cluster, target.name).await?;
    let is_unpinned_config = config.spec.workload.is_none() && !change.changed;
    // A status from before the correction would still show the undo.
    if is_unpinned_config && undone(&config).is_some() && Subject::of(&config).is_some() {
        (config, _) = account::freshness::settled(target.cluster, config).await?;
    }
    if is_unpinned_config && undone(&config).is_some() {
        let (namespace, name) = (&target.cluster.namespace, target.name);
        target.printer.print_action(&ActionResult {
            namespace,
            name,
            changed: false,
            revision: undone(&config),
            message: format!(
                "{namespace}/{name}: not pinned; the undone change stays away from the pods until \
                 you correct it, or run `kubectl quorate retry {name} -n {namespace}`"
            ),
        })?;
        return Ok(Exit::Ok);
    }
    if let Some(revision) = undone(&config).filter(|_| !change.changed) {
        // The operator may not have acted yet, so the request is withdrawn as well.
        let annotations = json!({names::UNDO: null, names::RETRY: revision.to_string()});
        let intent = Intent {
            revision: None,
            plan: Box::new(move |_| {
                Ok(PatchPlan::Merge(
                    json!({"metadata": {"annotations": annotations}}),
                ))
            }),
            effect: Box::new(|_| "the change that was undone is tried again".to_owned()),
        };
        (_, change) = intent.apply(target.cluster, target.name).await?;
    } else if !change.changed {
        let inputs = inputs(config.spec.workload.is_some());
        change.effect =
            match Subject::protected(&config).and_then(|protected| protected.account.next) {
                Some(next) => format!("not pinned; {next}"),
                None => format!("not pinned: the content of the {inputs} is published"),
            };
    }
    report(target, change, Goal::Finished, follow).await
}

/// The revision that `undo` has taken back, or is about to.
fn undone(config: &DistributedConfig) -> Option<i64> {
    let (status, revision) = (config.status.as_ref()?, pending::undone_revision(config)?);
    [status.rolled_back, status.revision]
        .contains(&Some(revision))
        .then_some(revision)
}

pub(super) fn unpin_intent() -> Intent {
    Intent {
        revision: None,
        plan: Box::new(|config| {
            Ok(match config.spec.pin {
                Some(_) => PatchPlan::Merge(json!({"spec": {"pin": null}})),
                None => PatchPlan::NoOp,
            })
        }),
        effect: Box::new(|config| {
            let inputs = inputs(config.spec.workload.is_some());
            let effect =
                format!("no longer pinned: the content of the {inputs} is published again");
            account::commands::effect(config, WorkloadAction::Unpin, effect)
        }),
    }
}

/// What a config takes its content from.
pub(super) const fn inputs(has_workload: bool) -> &'static str {
    if has_workload { "sources" } else { "layers" }
}

/// The revision to roll back to.
pub(super) fn target_revision(config: &DistributedConfig, requested: Option<i64>) -> Result<i64> {
    let history = config
        .status
        .as_ref()
        .map_or_default(|status| status.history.as_slice());
    match requested {
        Some(revision) => in_history(config, history, revision).map(|()| revision),
        None => before_last_change(config, history).ok_or_else(|| {
            CliError::not_found(format!(
                "DistributedConfig {}/{} has no earlier revision with other content; its history has {}",
                config.namespace().unwrap_or_default(),
                config.name_any(),
                listed(history)
            ))
        }),
    }
}

/// The revision that the pods had before the last change. `history` has the newest first.
fn before_last_change(config: &DistributedConfig, history: &[HistoryEntry]) -> Option<i64> {
    let status = config.status.as_ref()?;
    let kept = history.iter().rev().map(|entry| undo::Revision {
        number: entry.revision,
        hash: &entry.hash,
        restored: entry.restored,
    });
    let (kept, number): (Vec<_>, _) = (kept.collect(), status.revision?);
    let own = kept.iter().find(|revision| revision.number == number);
    let published = undo::Revision {
        number,
        hash: status.hash.as_ref()?,
        restored: own.and_then(|own| own.restored),
    };
    Some(undo::way_back(published, &kept).first()?.number)
}

fn in_history(config: &DistributedConfig, history: &[HistoryEntry], revision: i64) -> Result<()> {
    if history.iter().any(|entry| entry.revision == revision) {
        return Ok(());
    }
    Err(CliError::not_found(format!(
        "revision {revision} is not in the history of DistributedConfig {}/{}, which has {}",
        config.namespace().unwrap_or_default(),
        config.name_any(),
        listed(history)
    )))
}

fn listed(history: &[HistoryEntry]) -> String {
    let revisions: Vec<String> = history
        .iter()
        .map(|entry| entry.revision.to_string())
        .collect();
    if revisions.is_empty() {
        "none".to_owned()
    } else {
        revisions.join(", ")
    }
}

fn plan(config: &DistributedConfig, revision: i64) -> Result<PatchPlan> {
    // Checked first: an earlier attempt without a response may have succeeded.
    if config
        .spec
        .pin
        .as_ref()
        .is_some_and(|pin| pin.revision == revision)
    {
        return Ok(PatchPlan::NoOp);
    }
    let history = config
        .status
        .as_ref()
        .map_or_default(|status| status.history.as_slice());
    in_history(config, history, revision)?;
    Ok(PatchPlan::Merge(
        json!({"spec": {"pin": {"revision": revision}}}),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config, config_with};
    use quorate_crds::Pin;

    #[test]
    fn content_that_was_taken_back_is_skipped() {
        let mut config = crate::testing::config();
        assert_eq!(target_revision(&config, None), Ok(2));
        config.status.as_mut().unwrap().history[0].restored = Some(0);
        assert_eq!(target_revision(&config, None), Ok(1));
    }

    #[test]
    fn going_further_back_is_advised_only_if_there_is_other_content() {
        assert!(has_other_content(&config()));
        let undone = config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.history.truncate(2);
            status.rolled_back = Some(status.history[1].revision);
        });
        assert!(!has_other_content(&undone));
    }

    #[test]
    fn rollback_goes_to_the_newest_other_content() {
        assert_eq!(target_revision(&config(), None), Ok(2));
        // Revision 3 has the content of revision 2, so rolling back to 2 would change nothing.
        let restored = config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.history[0].hash = status.history[1].hash.clone();
            status.hash = Some(status.history[1].hash.clone());
        });
        assert_eq!(target_revision(&restored, None), Ok(1));
        let first = config_with(&|c| c.status.as_mut().unwrap().history.truncate(1));
        let failure = target_revision(&first, None).unwrap_err();
        assert_eq!(failure.exit, Exit::NotFound);
        assert!(
            failure
                .message
                .ends_with("has no earlier revision with other content; its history has 3"),
            "{failure}"
        );
    }

    #[test]
    fn rollback_needs_a_revision_in_the_history() {
        assert_eq!(target_revision(&config(), Some(1)), Ok(1));
        let failure = target_revision(&config(), Some(9)).unwrap_err();
        assert!(
            failure.message.contains("revision 9 is not in the history")
                && failure.message.ends_with("has 3, 2, 1")
        );
        // The revision may be pruned between the read and the write.
        let pruned = config_with(&|c| c.status.as_mut().unwrap().history.truncate(2));
        assert!(plan(&pruned, 1).is_err());
    }

    #[test]
    fn a_pin_is_written_once() {
        assert_eq!(
            plan(&config(), 2),
            Ok(PatchPlan::Merge(json!({"spec": {"pin": {"revision": 2}}})))
        );
        let pinned = config_with(&|c| c.spec.pin = Some(Pin { revision: 2 }));
        assert_eq!(plan(&pinned, 2), Ok(PatchPlan::NoOp));
        let pinned_and_gone = config_with(&|c| c.spec.pin = Some(Pin { revision: 9 }));
        assert_eq!(
            plan(&pinned_and_gone, 9),
            Ok(PatchPlan::NoOp),
            "the operator reports the missing revision"
        );
    }
}
