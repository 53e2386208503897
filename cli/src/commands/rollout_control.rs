//! `promote`, `abort`, `retry`, `pause` and `resume`: annotations by which people control rollouts.
//!
//! The annotations of the first three name a revision, so that a late one has no effect on the next
//! rollout.

use kube::ResourceExt;
use quorate_crds::{CandidateStatus, DistributedConfig, Phase, Strategy, WorkloadAction, names};

use crate::{
    account::{self, Subject, view::describe_rollout},
    commands::{
        waiting_change::{end_wait, waiting_candidate},
        watch::{self, ConfigTarget},
    },
    exit::{CliError, Exit, Result},
    goal::{Goal, baking_revision},
    intent::{AppliedChange, Intent},
    options::{FollowArgs, PromoteArgs},
    patch::{PatchPlan, set_annotation},
    pause::{self, PauseState},
    printer::ActionResult,
    revision_store::{self, HeadAnnotations},
};

/// An action on the candidate of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ControlAction {
    Promote,
    ForcePromote,
    Abort,
}

impl ControlAction {
    const fn annotation(self) -> &'static str {
        match self {
            Self::Promote => names::PROMOTE,
            Self::ForcePromote => names::FORCE_PROMOTE,
            Self::Abort => names::ABORT,
        }
    }

    /// Describes the effect of the action, and what delays it.
    fn describe(self, candidate: &CandidateStatus, config: &DistributedConfig) -> String {
        let effect = match self {
            Self::Promote => "its remaining steps are skipped",
            Self::ForcePromote => "it is published regardless of votes and gates",
            Self::Abort => "it is aborted, and the published revision stays",
        };
        let rollout = describe_rollout(candidate);
        let paused = self == Self::Promote && PauseState::of(config) == PauseState::Active;
        let resume = paused.then_some("for `resume`, since the rollout is paused");
        let waits: Vec<&str> = suspension_wait(config).into_iter().chain(resume).collect();
        if waits.is_empty() {
            format!("{rollout}: {effect}")
        } else {
            format!("{rollout}: {effect}; this waits {}", waits.join(", and "))
        }
    }
}

/// Runs `promote`.
///
/// # Errors
/// Fails when there is no candidate, or when strategy Quorum decides and `--force` is missing.
pub async fn promote(target: ConfigTarget<'_>, options: &PromoteArgs) -> Result {
    let action = if options.force {
        ControlAction::ForcePromote
    } else {
        ControlAction::Promote
    };
    control_candidate(target, action, options.follow).await
}

/// Runs `abort`.
///
/// # Errors
/// Fails when there is no candidate.
pub async fn abort(target: ConfigTarget<'_>, follow: FollowArgs) -> Result {
    control_candidate(target, ControlAction::Abort, follow).await
}

async fn control_candidate(
    target: ConfigTarget<'_>,
    action: ControlAction,
    follow: FollowArgs,
) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let mut seen = cluster.config(name).await?;
    // An urgent fix is promoted right after it was written, perhaps before the operator has seen
    // it.
    if action != ControlAction::Abort && Subject::of(&seen).is_some() {
        (seen, _) = account::freshness::settled(cluster, seen).await?;
    }
    if action == ControlAction::ForcePromote && !target.printer.dry_run {
        seen = Box::pin(end_wait(target, seen)).await?;
    }
    let intent = control_intent(&seen, action)?;
    let (_, change) = intent.apply(cluster, name).await?;
    let goal = match (action, change.revision) {
        (ControlAction::Abort, Some(revision)) => Goal::Aborted { revision },
        (_, Some(revision)) => Goal::Promoted { revision },
        (_, None) => Goal::Finished,
    };
    report(target, change, goal, follow).await
}

/// Acts on the rollout that the user has seen.
pub(super) fn control_intent(seen: &DistributedConfig, action: ControlAction) -> Result<Intent> {
    if let Some(revision) = seen.status.as_ref().and_then(baking_revision) {
        return bake_intent(seen, action, revision);
    }
    // Other configs may wait for a revision that no pod has tried in its bake time.
    let is_awaited = action == ControlAction::ForcePromote
        && Subject::of(seen).is_some_and(|subject| {
            subject.workload.is_none() && subject.offers(WorkloadAction::Promote)
        });
    let at_rest = seen
        .status
        .as_ref()
        .filter(|status| status.candidate.is_none());
    if let Some(revision) = at_rest
        .and_then(|status| status.revision)
        .filter(|_| is_awaited)
    {
        return bake_intent(seen, action, revision);
    }
    let refusal = |error| account::commands::refusal(seen, "no change is being tried", error);
    let seen = candidate(seen).map_err(refusal)?;
    let described = seen.clone();
    Ok(Intent {
        revision: Some(seen.revision),
        plan: Box::new(move |config| plan_action(config, action, &seen)),
        effect: Box::new(move |config| action.describe(&described, config)),
    })
}

/// Ends the bake time of the published revision.
fn bake_intent(seen: &DistributedConfig, action: ControlAction, revision: i64) -> Result<Intent> {
    let protected = Subject::protected(seen);
    let (of_workload, effect) = match action {
        ControlAction::Abort => {
            account::commands::check_undo(seen)?;
            let halts = protected.is_some_and(|protected| protected.offers(WorkloadAction::Halt));
            (
                if halts {
                    WorkloadAction::Halt
                } else {
                    WorkloadAction::Undo
                },
                "the last good content, if there is any, is restored",
            )
        }
        ControlAction::ForcePromote => (
            WorkloadAction::Promote,
            "the rest of its bake time is skipped",
        ),
        ControlAction::Promote => {
            return Err(CliError::new(match protected {
                Some(protected) => format!(
                    "{}: nothing was changed, because a trial has no steps to skip. {} gives all pods the change without it.",
                    protected.title(),
                    protected.command("promote --force")
                ),
                None => format!(
                    "revision {revision} is published and has no steps to skip: --force ends its bake time"
                ),
            }));
        }
    };
    let effect =
        account::commands::effect(seen, of_workload, format!("revision {revision}: {effect}"));
    let value = revision.to_string();
    Ok(Intent {
        revision: Some(revision),
        plan: Box::new(move |config| Ok(set_annotation(config, action.annotation(), Some(&value)))),
        effect: Box::new(move |_| effect.clone()),
    })
}

/// The candidate of the rollout in progress.
fn candidate(config: &DistributedConfig) -> Result<CandidateStatus> {
    let status = config.status.as_ref();
    status
        .and_then(|status| status.candidate.clone())
        .ok_or_else(|| {
            let phase = status
                .and_then(|status| status.phase)
                .map_or("unknown", Phase::as_str);
            CliError::not_found(format!(
                "{} has no candidate: no rollout is in progress (phase {phase})",
                describe_config(config)
            ))
        })
}

/// Plans the annotation for an action on the candidate that the user has seen.
fn plan_action(
    config: &DistributedConfig,
    action: ControlAction,
    seen: &CandidateStatus,
) -> Result<PatchPlan> {
    if action == ControlAction::Promote && seen.strategy == Strategy::Quorum {
        return Err(CliError::new(format!(
            "{} is decided by the votes of its pods ({} of {} accepted), and has no steps to skip: wait for the votes, or \
             publish it without them by --force",
            describe_rollout(seen),
            seen.accepted,
            seen.total
        )));
    }
    let plan = set_annotation(
        config,
        action.annotation(),
        Some(&seen.revision.to_string()),
    );
    // If the annotation is present already, perhaps by an attempt without a response, the action
    // may have ended the rollout: a missing candidate is then no error.
    if plan != PatchPlan::NoOp {
        let present = candidate(config)?.revision;
        if present != seen.revision {
            return Err(CliError::new(format!(
                "revision {} was replaced by revision {present} meanwhile; check its status, then try again",
                seen.revision
            )));
        }
    }
    Ok(plan)
}

/// The reason for a delay while `spec.suspend` is true.
fn suspension_wait(config: &DistributedConfig) -> Option<&'static str> {
    config
        .spec
        .suspend
        .then_some("for the end of the suspension (spec.suspend is true)")
}

/// Runs `retry`.
///
/// # Errors
/// Fails when nothing was rolled back, halted or held, and no pod has fallen back.
pub async fn retry(target: ConfigTarget<'_>, follow: FollowArgs) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let config = cluster.config(name).await?;
    let head = revision_store::head_annotations(cluster, name).await?;
    let head = head.unwrap_or_default();
    let (patched, change) = second_try_intent(&config, &head)?
        .apply(cluster, name)
        .await?;
    let goal = match rolled_back(&config, &head) {
        Ok(_) if waiting_candidate(&config).is_some() => Goal::Finished,
        Ok(rolled_back) => Goal::Retried {
            rolled_back,
            published: patched.status.and_then(|status| status.revision),
        },
        Err(_) => Goal::Finished,
    };
    report(target, change, goal, follow).await
}

/// Tries again what was rolled back, or else what has stopped.
pub(super) fn second_try_intent(
    seen: &DistributedConfig,
    head: &HeadAnnotations,
) -> Result<Intent> {
    let (revision, effect) = match (rolled_back(seen, head), stopped(seen)) {
        _ if let Some(revision) = waiting_candidate(seen) => (
            revision,
            Some("the change is tried here without waiting for another reader".to_owned()),
        ),
        (Ok(revision), _) => (revision, None),
        (Err(_), Some((published, effect))) => (published, Some(effect)),
        (Err(error), None) => {
            let reason = match seen.spec.pin {
                Some(_) => "a pin keeps all changes from the pods",
                None => "no change waits for a second try",
            };
            return Err(account::commands::refusal(seen, reason, error));
        }
    };
    let protected = Subject::protected(seen).filter(|_| !seen.spec.suspend);
    let of_workload = protected.map(|protected| protected.effect(WorkloadAction::Retry));
    let mut intent = retry_intent(revision);
    if let Some(effect) = of_workload.or(effect) {
        intent.effect = Box::new(move |_| effect.clone());
    }
    Ok(intent)
}

/// The published revision and what a retry does, if something has stopped without a rollback.
pub(super) fn stopped(config: &DistributedConfig) -> Option<(i64, String)> {
    let status = config.status.as_ref()?;
    let (revision, is_protected) = (status.revision?, config.spec.workload.is_some());
    let has_reason = |reason| {
        status
            .conditions
            .iter()
            .any(|condition| condition.reason == reason)
    };
    let is_waiting = has_reason("RestartBlocked")
        || Subject::of(config).is_some_and(|subject| subject.offers(WorkloadAction::Retry));
    let effect = if has_reason("FellBack") {
        format!("the pods on older content get revision {revision} again")
    } else if has_reason("JobsFailing") {
        format!("the Jobs that have failed with revision {revision} no longer count")
    } else if is_protected && has_reason("PodsFailing") && status.baking_since.is_some() {
        "the release is judged again".to_owned()
    } else if is_protected && is_waiting && !status.waiting_sources.is_empty() {
        format!(
            "the changes of {} are tried",
            status.waiting_sources.join(", ")
        )
    } else {
        return None;
    };
    Some((revision, effect))
}

pub(super) fn retry_intent(revision: i64) -> Intent {
    Intent {
        revision: Some(revision),
        plan: Box::new(move |config| plan_retry(config, revision)),
        effect: Box::new(move |config| {
            let waits = suspension_wait(config).map_or_default(|end| format!("; this waits {end}"));
            format!("the content of revision {revision} is rolled out again{waits}")
        }),
    }
}

/// Plans the annotation that rolls out the content of a rejected revision again.
fn plan_retry(config: &DistributedConfig, revision: i64) -> Result<PatchPlan> {
    if let Some(pin) = &config.spec.pin {
        return Err(CliError::new(format!(
            "{} is pinned to revision {} by spec.pin, which prevents rollouts: `unpin` it first",
            describe_config(config),
            pin.revision
        )));
    }
    Ok(set_annotation(
        config,
        names::RETRY,
        Some(&revision.to_string()),
    ))
}

/// The revision that was rolled back last.
pub(super) fn rolled_back(config: &DistributedConfig, head: &HeadAnnotations) -> Result<i64> {
    let rolled_back = head
        .rollout_state
        .rolled_back
        .as_ref()
        .map(|rolled_back| rolled_back.revision);
    rolled_back.ok_or_else(|| {
        CliError::not_found(format!(
            "{}: no revision was rolled back, so there is nothing to retry",
            describe_config(config)
        ))
    })
}

/// Runs `pause`.
///
/// # Errors
/// Fails when a pause would have no effect, or when the config does not exist or cannot be changed.
pub async fn pause(target: ConfigTarget<'_>) -> Result {
    let (_, change) = pause_intent().apply(target.cluster, target.name).await?;
    print_change(target, change)?;
    Ok(Exit::Ok)
}

pub(super) fn pause_intent() -> Intent {
    Intent {
        revision: None,
        plan: Box::new(plan_pause),
        effect: Box::new(|config| match candidate(config) {
            Ok(candidate) => format!(
                "{} is paused; `resume` continues it",
                describe_rollout(&candidate)
            ),
            Err(_) => "the next rollout pauses at its start; `resume` continues it".to_owned(),
        }),
    }
}

/// Plans the annotation for a pause.
fn plan_pause(config: &DistributedConfig) -> Result<PatchPlan> {
    if let Some(protected) = Subject::protected(config) {
        return Err(CliError::new(format!(
            "{}: nothing was changed, because its workload's own strategy replaces the pods. `kubectl rollout pause` stops a Deployment, and `spec.suspend: true` in dcfg/{} keeps changes of its ConfigMaps and Secrets away.",
            protected.title(),
            config.name_any()
        )));
    }
    if !pause::can_pause(config) {
        let reason = match config.spec.workload {
            Some(_) => "its workload's own strategy replaces the pods",
            None => "with strategy Immediate all pods read a change at once",
        };
        return Err(CliError::new(format!(
            "{} cannot be paused: {reason}; set spec.suspend: true to keep \
             changes from being published",
            describe_config(config)
        )));
    }
    Ok(set_annotation(config, names::PAUSED, Some("true")))
}

/// Runs `resume`.
///
/// # Errors
/// Fails when the config does not exist, or cannot be changed.
pub async fn resume(target: ConfigTarget<'_>, follow: FollowArgs) -> Result {
    let seen = target.cluster.config(target.name).await?;
    let (_, change) = resume_intent(&seen)
        .apply(target.cluster, target.name)
        .await?;
    report(target, change, Goal::Finished, follow).await
}

pub(super) fn resume_intent(seen: &DistributedConfig) -> Intent {
    let step = pause::pause_step(seen);
    let at_no_step = match Subject::protected(seen).and_then(|protected| protected.account.next) {
        Some(next) => format!("`resume` only continues a sidecar's rollout; {next}"),
        None => "rollouts continue".to_owned(),
    };
    // Whoever ends their own `pause` has not approved a step by that.
    let (annotation, value, effect) = match step {
        Some((revision, number)) if PauseState::of(seen) == PauseState::NotPaused => (
            names::RESUME,
            Some(format!("{revision}/{number}")),
            format!("revision {revision} continues after step {number}"),
        ),
        Some((_, number)) => (
            names::PAUSED,
            None,
            format!("the pause is over, but step {number} needs another `resume`"),
        ),
        None => (names::PAUSED, None, at_no_step),
    };
    Intent {
        revision: step.map(|(revision, _)| revision),
        plan: Box::new(move |config| Ok(set_annotation(config, annotation, value.as_deref()))),
        effect: Box::new(move |_| effect.clone()),
    }
}

/// Prints a change, and follows the rollout if the user asked for it. Scripts that follow it get
/// only its progress.
///
/// # Errors
/// Fails when the rollout cannot be followed, or standard output cannot be written.
pub async fn report(
    target: ConfigTarget<'_>,
    change: AppliedChange,
    goal: Goal,
    follow: FollowArgs,
) -> Result {
    if !follow.wait || target.printer.dry_run {
        print_change(target, change)?;
        return Ok(Exit::Ok);
    }
    if target.printer.output.is_text() {
        print_change(target, change)?;
    }
    watch::follow(target, follow.limit, goal).await
}

fn print_change(target: ConfigTarget<'_>, change: AppliedChange) -> Result<()> {
    let ConfigTarget {
        cluster,
        printer,
        name,
    } = target;
    let AppliedChange {
        changed,
        revision,
        effect,
    } = change;
    let already = if changed {
        ""
    } else {
        " (no change: the config already has this setting)"
    };
    let message = format!("{}/{name}: {effect}{already}", cluster.namespace);
    printer.print_action(&ActionResult {
        namespace: &cluster.namespace,
        name,
        changed,
        revision,
        message,
    })
}

pub(super) fn describe_config(config: &DistributedConfig) -> String {
    format!(
        "DistributedConfig {}/{}",
        config.namespace().unwrap_or_default(),
        config.name_any()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, candidate as canary, config, config_with};
    use quorate_crds::{RolledBack, Rollout, RolloutControl, RolloutState};
    use serde_json::json;

    fn rolling(strategy: Strategy) -> DistributedConfig {
        config_with(&|c| {
            c.status.as_mut().unwrap().candidate = Some(CandidateStatus {
                strategy,
                ..canary()
            });
        })
    }

    #[test]
    fn an_action_names_its_candidate() {
        let config = rolling(Strategy::Canary);
        for (action, annotation) in [
            (ControlAction::Promote, names::PROMOTE),
            (ControlAction::ForcePromote, names::FORCE_PROMOTE),
            (ControlAction::Abort, names::ABORT),
        ] {
            let expected = json!({"metadata": {"annotations": {annotation: "4"}}});
            assert_eq!(
                plan_action(&config, action, &canary()),
                Ok(PatchPlan::Merge(expected))
            );
        }
        // The operator parses the same annotation.
        let annotations = [(names::ABORT.to_owned(), "4".to_owned())].into();
        assert_eq!(
            RolloutControl::from_annotations(&annotations).abort,
            Some(4)
        );
    }

    #[test]
    fn an_action_on_another_candidate_fails() {
        let seen = CandidateStatus {
            revision: 3,
            ..canary()
        };
        let failure =
            plan_action(&rolling(Strategy::Canary), ControlAction::Abort, &seen).unwrap_err();
        assert_eq!(failure.exit, Exit::Error);
        assert!(
            failure
                .message
                .contains("revision 3 was replaced by revision 4"),
            "{failure}"
        );
    }

    #[test]
    fn an_action_needs_a_candidate() {
        let failure = candidate(&config()).unwrap_err();
        assert_eq!(failure.exit, Exit::NotFound);
        assert_eq!(
            failure.message,
            "DistributedConfig shop/web has no candidate: no rollout is in progress (phase Published)"
        );
    }

    #[test]
    fn a_quorum_is_overruled_only_by_force() {
        let config = rolling(Strategy::Quorum);
        let seen = candidate(&config).unwrap();
        let failure = plan_action(&config, ControlAction::Promote, &seen).unwrap_err();
        assert!(
            failure.message.contains("(7 of 10 accepted)") && failure.message.contains("--force"),
            "{failure}"
        );
        assert!(plan_action(&config, ControlAction::ForcePromote, &seen).is_ok());
        assert!(plan_action(&config, ControlAction::Abort, &seen).is_ok());
    }

    #[test]
    fn the_message_names_what_delays_an_action() {
        let effect = |action: ControlAction, suspend: bool, paused: bool| {
            let config = config_with(&|c| {
                c.spec.suspend = suspend;
                c.spec.rollout = Some(Rollout {
                    strategy: Strategy::Canary,
                    ..Rollout::default()
                });
                c.metadata.annotations =
                    paused.then(|| [(names::PAUSED.to_owned(), "true".to_owned())].into());
            });
            action.describe(&canary(), &config)
        };
        let (aborted, skipped) = (
            "it is aborted, and the published revision stays",
            "its remaining steps are skipped",
        );
        let suspended = "for the end of the suspension (spec.suspend is true)";
        let paused_wait = "for `resume`, since the rollout is paused";
        // A pause delays neither an abort nor a forced promotion.
        for (action, suspend, paused, expected) in [
            (ControlAction::Abort, false, true, aborted.to_owned()),
            (
                ControlAction::Abort,
                true,
                false,
                format!("{aborted}; this waits {suspended}"),
            ),
            (ControlAction::Promote, false, false, skipped.to_owned()),
            (
                ControlAction::Promote,
                false,
                true,
                format!("{skipped}; this waits {paused_wait}"),
            ),
            (
                ControlAction::Promote,
                true,
                true,
                format!("{skipped}; this waits {suspended}, and {paused_wait}"),
            ),
            (
                ControlAction::ForcePromote,
                false,
                true,
                "it is published regardless of votes and gates".to_owned(),
            ),
        ] {
            let expected = format!("revision 4, Canary step 2 of 4: {expected}");
            assert_eq!(effect(action, suspend, paused), expected, "{action:?}");
        }
    }

    #[test]
    fn only_quorum_and_canary_can_be_paused() {
        let of = |strategy: Option<Strategy>| {
            plan_pause(&config_with(&|c| {
                c.spec.rollout = strategy.map(|s| Rollout {
                    strategy: s,
                    ..Rollout::default()
                });
            }))
        };
        let failure = of(Some(Strategy::Immediate)).unwrap_err();
        assert_eq!(failure.exit, Exit::Error);
        assert!(
            failure
                .message
                .starts_with("DistributedConfig shop/web cannot be paused"),
            "{failure}"
        );
        assert!(failure.message.contains("spec.suspend: true"), "{failure}");
        for asks in [None, Some(Strategy::Quorum), Some(Strategy::Canary)] {
            assert!(matches!(of(asks), Ok(PatchPlan::Merge(_))), "{asks:?}");
        }
    }

    #[test]
    fn retry_needs_a_rolled_back_revision() {
        let entry = RolledBack {
            revision: 4,
            hash: "h".into(),
            inputs: None,
            reason: "r".into(),
            at: at(0),
        };
        let head = HeadAnnotations {
            rollout_state: RolloutState {
                rolled_back: Some(entry),
                ..RolloutState::default()
            },
            last_good_revision: None,
        };
        assert_eq!(rolled_back(&config(), &head), Ok(4));
        let failure = rolled_back(&config(), &HeadAnnotations::default()).unwrap_err();
        assert!(
            failure.message.contains("no revision was rolled back"),
            "{failure}"
        );
    }
}
