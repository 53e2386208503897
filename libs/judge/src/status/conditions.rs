//! Computes the conditions Ready, Reconciling and Stalled. Their message is only a cause here, from
//! which [`account`](super::account) makes the message that people read.

use kube_core::ResourceExt;
use quorate_crds::{DistributedConfig, Phase, head::Head};
use quorate_resolve::{ProblemKind, Problems, SourceKind, SourceRef};

use crate::{
    Reason,
    decide::{
        ApplyOutcome, BlockReason, NoOpReason, RestoreReason,
        facts::{Kept, Progress, Stay},
        rollout::{MAX_SUPERSEDED, superseded_before},
    },
    observed::HeadSnapshot,
};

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
    /// The problems of layers or files, if those are the cause.
    pub problems: Option<Problems>,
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
    let head = snapshot.head();
    match (outcome, problems) {
        (
            ApplyOutcome::NoOp(NoOpReason::Current | NoOpReason::Progressing)
            | ApplyOutcome::Published { .. },
            _,
        ) if snapshot.baking_since().is_some() => problems.map_or_else(
            || reconciling(Reason::RolloutProgressing, String::new()),
            invalid,
        ),
        (
            ApplyOutcome::Published {
                restored: Some(reason),
                ..
            },
            _,
        ) => restored(reason, head),
        (ApplyOutcome::NoOp(NoOpReason::Pinned(_)), _) => ready(Reason::Pinned),
        (ApplyOutcome::NoOp(NoOpReason::Suspended), _) => ConditionSet {
            ready: Some(head.is_some()),
            message: "the config is suspended".into(),
            ..ready(Reason::Suspended)
        },
        (ApplyOutcome::Blocked(reason), _) => blocked(reason),
        // The layers may have become invalid during a rollout, even one that has just ended.
        (_, Some(problems)) => invalid(problems),
        (ApplyOutcome::NoOp(NoOpReason::Current) | ApplyOutcome::Published { .. }, None) => {
            ready(Reason::Published)
        }
        (ApplyOutcome::NoOp(NoOpReason::Progressing) | ApplyOutcome::Continue, None) => {
            progressing(snapshot, progress)
        }
    }
}

/// Says what has failed, and why the revision stays.
fn kept(Kept { failure, stay, .. }: &Kept) -> String {
    let why = match stay {
        Stay::Quorum => {
            "it stays, because several members are down without a crash, and ending one could cost \
             their quorum"
        }
        Stay::NoPodToSpare(deadline) => &format!(
            "no pod can be spared to try the old content, so it stays unless the pods crash or are \
             down for {deadline}"
        ),
        Stay::OldContentFails => "it stays, since the last good content has failed too",
        // Only a protected workload has these reasons to stay.
        Stay::Halted | Stay::NewPodSpec | Stay::NoPodStarted | Stay::Unexplained | Stay::Proven => {
            "it stays"
        }
    };
    format!("{failure}; {why}")
}

/// The conditions after the content of an older revision was published again.
fn restored(reason: &RestoreReason, head: Option<&Head>) -> ConditionSet {
    match reason {
        RestoreReason::Pinned => ready(Reason::Pinned),
        RestoreReason::InvalidLayers(problems) => invalid(problems),
        RestoreReason::HeadLost => reconciling(
            Reason::RolloutProgressing,
            "the published Secret was missing or damaged, and has the last good files again".into(),
        ),
        RestoreReason::Rejected(verdict) => {
            let recorded = head.and_then(|head| head.rollout_state.rolled_back.as_ref());
            let reason = recorded.map_or(&verdict.reason, |rollback| &rollback.reason);
            stalled(Reason::RolledBack, reason.clone())
        }
    }
}

/// The conditions if the desired state cannot be reached.
fn blocked(reason: &BlockReason) -> ConditionSet {
    match reason {
        BlockReason::Invalid(problems) => invalid(problems),
        BlockReason::RolledBack(entry) => stalled(Reason::RolledBack, entry.reason.clone()),
        BlockReason::NoGoodRevision(reason) => stalled(
            Reason::Rejected,
            format!("{reason}; there is no earlier revision to roll back to"),
        ),
        BlockReason::Kept(failure) => stalled(Reason::PodsFailing, kept(failure)),
        BlockReason::RolloutInvalid(problems) => {
            stalled(Reason::RolloutInvalid, problems.join("; "))
        }
        BlockReason::PinnedRevisionMissing {
            revision,
            available,
        } => stalled(
            Reason::PinnedRevisionGone,
            format!(
                "spec.pin.revision: revision {revision} is not in the history or is damaged; \
                 the history has {}",
                revision_list(available)
            ),
        ),
        BlockReason::NameTaken {
            object,
            description,
        } => {
            let (reason, secret) = if *object == "head" {
                (Reason::HeadNameTaken, "published Secret")
            } else {
                (Reason::CandidateNameTaken, *object)
            };
            stalled(
                reason,
                format!(
                    "{description} has the name of this config's {secret} and is not \
                     overwritten: rename or delete it"
                ),
            )
        }
        BlockReason::AwaitingArchive(revision) => reconciling(
            Reason::AwaitingArchive,
            format!(
                "new content waits until revision {revision} is in the history, so that it can be \
                 restored; the condition Archived has the cause"
            ),
        ),
        BlockReason::AwaitingPredecessor => reconciling(
            Reason::AwaitingPredecessor,
            "the published Secret of a deleted config of this name still exists; waiting \
             for its garbage collection"
                .into(),
        ),
    }
}

fn revision_list(revisions: &[i64]) -> String {
    let numbers: Vec<_> = revisions.iter().map(ToString::to_string).collect();
    if numbers.is_empty() {
        "no revision".to_owned()
    } else {
        numbers.join(", ")
    }
}

/// The conditions during a rollout.
fn progressing(snapshot: &HeadSnapshot, progress: Option<&Progress>) -> ConditionSet {
    let active = snapshot.active_rollout();
    let proposed = active.map_or(0, |active| active.proposal.revision);
    let paused = active.is_some_and(|active| active.paused)
        || progress.is_some_and(|progress| progress.awaits_resume);
    let reason = if paused {
        Reason::RolloutPaused
    } else {
        Reason::RolloutProgressing
    };
    let unpublished = (snapshot.head()).map_or(0, |head| superseded_before(head, proposed));
    if unpublished > MAX_SUPERSEDED && !paused {
        return reconciling(
            Reason::RolloutStarved,
            format!(
                "changes come faster than rollouts end, and the last {unpublished} were never \
                 published"
            ),
        );
    }
    reconciling(reason, String::new())
}

/// The conditions for invalid layers or files. A missing source may still appear; everything else
/// requires a person.
pub(super) fn invalid(problems: &Problems) -> ConditionSet {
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
        message: problems.to_string(),
        problems: Some(problems.clone()),
    }
}

/// The conditions if everything is as desired.
fn ready(reason: Reason) -> ConditionSet {
    ConditionSet {
        ready: Some(true),
        reconciling: false,
        ..reconciling(reason, String::new())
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
        problems: None,
    }
}

/// The conditions if a person has to act.
pub(super) fn stalled(reason: Reason, message: String) -> ConditionSet {
    ConditionSet {
        reconciling: false,
        stalled: true,
        ..reconciling(reason, message)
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
    let location = source.map_or_default(|source| referring_items(config, source));
    let message = format!("{location}{error}; retrying");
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
        Reason::Published | Reason::RestartNeeded => Phase::Published,
        Reason::Pinned => Phase::Pinned,
        Reason::Suspended => Phase::Suspended,
        Reason::RolloutProgressing | Reason::RolloutStarved => Phase::Progressing,
        Reason::RolloutPaused => Phase::Paused,
        Reason::RolledBack => Phase::RolledBack,
        reason if reason.is_transient() => return None,
        _ => Phase::Failed,
    })
}
