//! Computes the conditions Ready, Reconciling and Stalled. Those of a protected workload get their
//! message from its [`account`](super::account).

use kube::ResourceExt;
use quorate_crds::{
    ContentStanding, DistributedConfig, Phase, RollbackCause, RolledBack, head::Head, names,
};
use quorate_resolve::{ProblemKind, Problems, SourceKind, SourceRef};

use crate::{
    Reason,
    decide::{
        ApplyOutcome, BlockReason, NoOpReason, RestoreReason,
        facts::{Kept, Progress, Stay},
    },
    store::{HeadSnapshot, ObservedHead, PublishedHead},
};

/// How many candidates in a row must go unpublished for a rollout to count as starved.
const STARVED_AFTER: i64 = 3;

/// The content of the conditions Ready, Reconciling and Stalled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionSet {
    /// The status of the condition Ready; `None` is Unknown, after a failed run.
    pub ready: Option<bool>,
    /// The status of Reconciling: the operator continues by itself.
    pub reconciling: bool,
    /// The status of Stalled: a person has to act.
    pub stalled: bool,
    /// The reason of all three conditions.
    pub reason: Reason,
    /// The message of all three conditions.
    pub message: String,
}

/// The conditions that follow from a run's outcome. `progress` and `problems` belong to the active
/// rollout.
#[must_use]
pub fn conditions(
    outcome: &ApplyOutcome,
    snapshot: &HeadSnapshot,
    progress: Option<&Progress>,
    problems: Option<&Problems>,
) -> ConditionSet {
    let head = match &snapshot.observed {
        ObservedHead::Owned(PublishedHead { head, .. }) => Some(head),
        _ => None,
    };
    let current_state = stays(head.map(|head| head.revision));
    let revision = head.map_or(0, |head| head.revision);
    match outcome {
        ApplyOutcome::NoOp(NoOpReason::Current | NoOpReason::Progressing)
        | ApplyOutcome::Published { .. }
            if snapshot.baking_since().is_some() =>
        {
            // The run that publishes has the progress of the candidate.
            let progress = progress.filter(|_| matches!(outcome, ApplyOutcome::NoOp(_)));
            let waits = progress.map_or("baking", |progress| &progress.message);
            let message = format!("{}; {waits}", is_published(revision));
            match problems {
                Some(problems) => invalid(problems, &message),
                None => reconciling(Reason::RolloutProgressing, message),
            }
        }
        ApplyOutcome::NoOp(NoOpReason::Current)
        | ApplyOutcome::Published { restored: None, .. } => {
            let message = is_published(revision);
            // The layers may have become invalid during the rollout that has just ended.
            match problems {
                Some(problems) => invalid(problems, &message),
                None => ready(Reason::Published, message),
            }
        }
        ApplyOutcome::Published {
            restored: Some(reason),
            ..
        } => restored(reason, head),
        ApplyOutcome::NoOp(NoOpReason::Pinned(pin)) if *pin == revision => ready(
            Reason::Pinned,
            format!("revision {revision} is pinned by spec.pin"),
        ),
        ApplyOutcome::NoOp(NoOpReason::Pinned(pin)) => pinned(revision, *pin),
        ApplyOutcome::NoOp(NoOpReason::Suspended) => ConditionSet {
            ready: Some(head.is_some()),
            ..ready(
                Reason::Suspended,
                format!("spec.suspend is true: {current_state}"),
            )
        },
        ApplyOutcome::NoOp(NoOpReason::Progressing) | ApplyOutcome::Continue => {
            progressing(snapshot, progress, problems, &current_state)
        }
        ApplyOutcome::Blocked(reason) => blocked(reason, head),
    }
}

fn is_published(revision: i64) -> String {
    format!("revision {revision} is published")
}

/// Says that newer content is not published.
fn stays(published: Option<i64>) -> String {
    published.map_or_else(
        || "nothing is published yet".to_owned(),
        |revision| format!("revision {revision} stays published"),
    )
}

/// Says what was rolled back and why, and what to do. It advises a correction only if the change is
/// to blame.
fn rollback(head: Option<&Head>, rollback: &RolledBack) -> String {
    let state = head.map(|head| &head.rollout_state);
    let is_withdrawn = (state.and_then(|state| state.rejected(&rollback.hash)))
        .is_some_and(|rejected| rejected.standing == ContentStanding::Withdrawn);
    let advice = match state.map(|state| state.rollback_cause(rollback)) {
        Some(RollbackCause::Aborted) => "its source still has the change: undo it there",
        cause if is_withdrawn || cause == Some(RollbackCause::SharedOutage) => {
            "the change may not be the cause: look for a failure that all pods share"
        }
        Some(RollbackCause::Deadline) => {
            "the change may not be the cause: find out what has delayed it"
        }
        _ => "correct the change in its source",
    };
    let RolledBack {
        revision, reason, ..
    } = rollback;
    format!(
        "{}: revision {revision} was rolled back: {reason}; {advice}, or try it again with \
         `kubectl quorate retry`, which annotates the config with {}={revision}",
        stays(head.map(|head| head.revision)),
        names::RETRY
    )
}

/// Says what has failed, and why the revision stays.
fn kept(Kept { failure, stay, .. }: &Kept) -> String {
    let why = match stay {
        Stay::Quorum => {
            "it stays, because several members are down without a crash, and ending one could cost \
             their quorum: look for another cause, or correct the change and delete the pods yourself"
        }
        Stay::NoPodToSpare(deadline) => &format!(
            "no pod can be spared to try the old content, so it stays unless the pods crash or are \
             down for {deadline}"
        ),
        Stay::OldContentFails => {
            "it stays, since the last good content has failed too: look for another cause"
        }
        // Only a protected workload has these.
        Stay::Halted | Stay::NewPodSpec | Stay::NoPodStarted | Stay::Unexplained => "it stays",
    };
    format!("{failure}; {why}")
}

/// The conditions after the content of an older revision was published again.
fn restored(reason: &RestoreReason, head: Option<&Head>) -> ConditionSet {
    let revision = head.map_or(0, |head| head.revision);
    let source = head.and_then(|head| head.restored).unwrap_or_default();
    match reason {
        RestoreReason::Pinned => pinned(revision, source),
        RestoreReason::InvalidLayers(problems) => invalid(
            problems,
            &format!(
                "revision {revision} restores the last good content, that of revision {source}"
            ),
        ),
        RestoreReason::HeadLost => reconciling(
            Reason::RolloutProgressing,
            format!(
                "the published Secret was missing or damaged: revision {revision} restores the last good content"
            ),
        ),
        RestoreReason::Rejected(_) => {
            match head.and_then(|head| head.rollout_state.rolled_back.as_ref()) {
                Some(entry) => stalled(Reason::RolledBack, rollback(head, entry)),
                None => stalled(Reason::RolledBack, stays(Some(revision))),
            }
        }
    }
}

/// The conditions if the desired state cannot be reached.
fn blocked(reason: &BlockReason, head: Option<&Head>) -> ConditionSet {
    let revision = head.map(|head| head.revision);
    let (current_state, published) = (stays(revision), is_published(revision.unwrap_or_default()));
    match reason {
        BlockReason::Invalid(problems) => invalid(problems, &current_state),
        BlockReason::RolledBack(entry) => stalled(Reason::RolledBack, rollback(head, entry)),
        BlockReason::NoGoodRevision(reason) => stalled(
            Reason::Rejected,
            format!(
                "{published}, but {reason}; there is no earlier revision to roll back to"
            ),
        ),
        BlockReason::Kept(failure) => stalled(
            Reason::PodsFailing,
            format!("{published}, but {}", kept(failure)),
        ),
        BlockReason::RolloutInvalid(problems) => stalled(
            Reason::RolloutInvalid,
            format!("{current_state}: {}", problems.join("; ")),
        ),
        BlockReason::PinnedRevisionMissing {
            revision,
            available,
        } => stalled(
            Reason::PinnedRevisionGone,
            format!(
                "spec.pin.revision: revision {revision} is not in the history or is damaged; available are {available:?}; {current_state}"
            ),
        ),
        BlockReason::NameTaken {
            object,
            description,
        } => stalled(
            if *object == "head" {
                Reason::HeadNameTaken
            } else {
                Reason::CandidateNameTaken
            },
            format!(
                "{description} has the name of this config's {object} and is not overwritten: rename or delete it"
            ),
        ),
        BlockReason::AwaitingArchive(revision) => reconciling(
            Reason::AwaitingArchive,
            format!(
                "{current_state}: new content waits until revision {revision} is in the log, so that it can be restored; the condition Archived has the cause"
            ),
        ),
        BlockReason::AwaitingPredecessor => reconciling(
            Reason::AwaitingPredecessor,
            "the published Secret of a deleted config of this name still exists; waiting for its garbage collection".into(),
        ),
    }
}

/// The conditions if `spec.pin` holds the content of an older revision.
fn pinned(revision: i64, source: i64) -> ConditionSet {
    ready(
        Reason::Pinned,
        format!("revision {revision} has the content of revision {source}, as pinned by spec.pin"),
    )
}

/// The conditions during a rollout. Problems of the current layers come first.
fn progressing(
    snapshot: &HeadSnapshot,
    progress: Option<&Progress>,
    problems: Option<&Problems>,
    current_state: &str,
) -> ConditionSet {
    let active = snapshot.active_rollout();
    let proposed = active.map_or(0, |active| active.proposal.revision);
    if let Some(problems) = problems {
        return invalid(
            problems,
            &format!("{current_state} while revision {proposed} is rolled out"),
        );
    }
    let paused = active.is_some_and(|active| active.paused)
        || progress.is_some_and(|progress| progress.awaits_resume);
    let waits = progress.map_or("", |progress| progress.message.as_str());
    let reason = if paused {
        Reason::RolloutPaused
    } else {
        Reason::RolloutProgressing
    };
    let message = format!("{current_state} while revision {proposed} is rolled out: {waits}");
    let unpublished = snapshot
        .head()
        .filter(|head| head.rollout_state.superseded == Some(proposed - 1))
        .map_or(0, |head| proposed - head.revision - 1);
    if unpublished >= STARVED_AFTER && !paused {
        let remedy = "spec.rollout.onChange: Finish lets each rollout end first";
        return reconciling(
            Reason::RolloutStarved,
            format!(
                "{message}; changes come faster than rollouts end, and the last {unpublished} were never published: {remedy}"
            ),
        );
    }
    reconciling(reason, message)
}

/// The conditions for invalid layers or files. A missing source may still appear; everything else
/// requires a person.
pub(super) fn invalid(problems: &Problems, current_state: &str) -> ConditionSet {
    let waits = problems
        .0
        .iter()
        .all(|problem| problem.kind == ProblemKind::SourceMissing);
    let first = problems.0.first();
    ConditionSet {
        ready: Some(false),
        reconciling: waits,
        stalled: !waits,
        reason: Reason::Invalid(first.map_or(ProblemKind::Omitted, |problem| problem.kind)),
        // The published revision comes first, since a long list of problems is truncated.
        message: format!("{current_state}: {problems}"),
    }
}

/// The conditions if everything is as desired.
fn ready(reason: Reason, message: String) -> ConditionSet {
    ConditionSet {
        ready: Some(true),
        reconciling: false,
        stalled: false,
        reason,
        message,
    }
}

/// The conditions while the operator continues by itself.
pub(super) fn reconciling(reason: Reason, message: String) -> ConditionSet {
    ConditionSet {
        ready: Some(false),
        reconciling: true,
        stalled: false,
        reason,
        message,
    }
}

/// The conditions if a person has to act.
pub(super) fn stalled(reason: Reason, message: String) -> ConditionSet {
    ConditionSet {
        ready: Some(false),
        reconciling: false,
        stalled: true,
        reason,
        message,
    }
}

/// The conditions after a failed run.
#[must_use]
pub fn run_failed(
    config: &DistributedConfig,
    reason: Reason,
    source: Option<&SourceRef>,
    error: &dyn std::fmt::Display,
) -> ConditionSet {
    let revision = config.status.as_ref().and_then(|status| status.revision);
    let location = source
        .map(|source| referring_items(config, source))
        .unwrap_or_default();
    let message = match config.spec.workload {
        Some(_) => format!("{error}; retrying"),
        None => format!("{}: {location}{error}; retrying", stays(revision)),
    };
    ConditionSet {
        ready: None,
        ..reconciling(reason, message)
    }
}

/// The layers and files of this config that refer to a source, as the prefix of a message: `layer
/// db, file a.key: `.
fn referring_items(config: &DistributedConfig, source: &SourceRef) -> String {
    let is = |kind, name: Option<&String>| source.kind == kind && name == Some(&source.name);
    let own = Some(&source.namespace) == config.namespace().as_ref();
    let layers = config.spec.layers.iter().filter(|layer| {
        is(
            SourceKind::ConfigMap,
            layer.config_map_ref.as_ref().map(|r| &r.name),
        ) || is(
            SourceKind::Secret,
            layer.secret_ref.as_ref().map(|r| &r.name),
        )
    });
    let files = config.spec.files.iter().filter(|file| {
        is(
            SourceKind::ConfigMap,
            file.config_map_key_ref.as_ref().map(|r| &r.name),
        ) || is(
            SourceKind::Secret,
            file.secret_key_ref.as_ref().map(|r| &r.name),
        )
    });
    let whole = quorate_resolve::files_from::named(config).find(|named| named == source);
    let layers = layers.map(|layer| format!("layer {}", layer.name));
    let items: Vec<String> = layers
        .chain(files.map(|file| format!("file {}", file.path)))
        .chain(whole.map(|_| "filesFrom".to_owned()))
        .collect();
    if own && !items.is_empty() {
        items.join(", ") + ": "
    } else {
        String::new()
    }
}

/// The phase that summarizes the conditions; `None` while it is not known.
pub(super) fn phase(conditions: &ConditionSet) -> Option<Phase> {
    Some(match conditions.reason {
        Reason::Published => Phase::Published,
        Reason::Pinned => Phase::Pinned,
        Reason::Suspended => Phase::Suspended,
        Reason::RolloutProgressing | Reason::RolloutStarved => Phase::Progressing,
        Reason::RolloutPaused => Phase::Paused,
        Reason::RolledBack => Phase::RolledBack,
        reason if reason.is_transient() => return None,
        _ => Phase::Failed,
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::head::Bundle;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_blame_advises_a_correction() {
        for (cause, is_to_blame) in [
            (RollbackCause::NeverWorked, true),
            (RollbackCause::Gate, true),
            (RollbackCause::VotedDown, true),
            (RollbackCause::Aborted, false),
            (RollbackCause::SharedOutage, false),
            (RollbackCause::Deadline, false),
        ] {
            let at = Timestamp::UNIX_EPOCH;
            let entry = json!({"revision": 2, "hash": "sha256:1", "reason": "why", "at": at});
            let rejected = json!({"rollback": entry, "standing": "Final", "cause": cause});
            let mut head = Head::next(None, 3, Bundle::default(), at);
            (head.rollout_state.health.rejected).push(from_value(rejected).unwrap());
            let message = rollback(Some(&head), &from_value(entry).unwrap());
            assert_eq!(message.contains("correct"), is_to_blame, "{message}");
        }
    }
}
