//! The types of decisions.

use std::sync::Arc;

use jiff::Timestamp;
use quorate_crds::{
    ActiveRollout, DistributedConfigSpec, PartSet, RollbackCause, RolledBack, RolloutState, Span,
    head::{Bundle, Head},
};
use quorate_resolve::Problems;
use sha2::{Digest, Sha256};

use super::{RolloutInputs, Rule, Split};
use crate::observed::{
    Log, ObservedCandidate, ObservedHead, PublishedHead, Version, peers::Reader,
};

/// The content that the layers produce.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Desired {
    /// The files.
    pub bundle: Bundle,
    /// The hash of the files.
    pub hash: String,
    /// The [`inputs_hash`](super::inputs_hash); `None` for content that was made elsewhere.
    pub inputs: Option<String>,
    /// SHA-256 of the provenance.
    pub provenance: [u8; 32],
    /// The [`secrets_hash`](super::secrets_hash); `None` for content that was made elsewhere.
    pub secrets: Option<String>,
    /// Whether the content leaves out the rejected changes of other sources. The rollback of those
    /// changes then stays in force.
    pub keeps_rollback: bool,
    /// The sources, if they can be divided into parts.
    pub split: Arc<Split>,
    /// The parts of this content.
    pub parts: PartSet,
    /// Which of the sources' changes it has.
    pub extent: Extent,
    /// Whether it differs from the published content only in values that are meant for the pods of
    /// every pod spec, so that it never comes with a release.
    pub is_rotation: bool,
    /// Whether it differs from the published content only in Secrets, independent or not. That is
    /// known only if the inputs of the published content are stored.
    pub changes_only_secrets: bool,
    /// The undo in another config that has led to this content.
    pub undo: Option<Undo>,
}

/// An `undo` or a `rollback` in a config whose files are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undo {
    /// When that config published the undo.
    pub at: Timestamp,
    /// The hashes of earlier contents that differ from the desired one only in Secrets and
    /// independent values.
    pub alike: Vec<String>,
}

/// Which of the sources' changes some content has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All of them.
    Whole,
    /// Only some, which need not wait for the others.
    Partial,
    /// Only independent values that all pods had until a pin restored older values. The older
    /// values may include a revoked password, so the newer values return at once, without a
    /// candidate.
    Regained,
}

impl Desired {
    /// The desired content with these files.
    #[must_use]
    pub fn new(bundle: Bundle, inputs: Option<String>) -> Self {
        Self {
            hash: bundle.hash(),
            inputs,
            provenance: provenance_hash(&bundle),
            secrets: None,
            keeps_rollback: false,
            split: Arc::default(),
            parts: PartSet::new(),
            extent: Extent::Whole,
            is_rotation: false,
            changes_only_secrets: false,
            undo: None,
            bundle,
        }
    }

    /// Whether this is known content: with the same files, or made from the same inputs by another
    /// version of the operator.
    #[must_use]
    pub fn is_known_as(&self, hash: &str, inputs: Option<&String>) -> bool {
        self.hash == hash || self.inputs.is_some() && self.inputs.as_ref() == inputs
    }

    /// Whether the published Secret, which has this content, names the current inputs and
    /// provenance. If another version of the operator has rendered its files differently, the
    /// provenance belongs to those files, and is not compared.
    #[must_use]
    pub fn is_explained_by(&self, published: &PublishedHead) -> bool {
        let has_inputs = self.inputs.is_none() || self.inputs == published.head.inputs;
        let is_other_form = self.hash != published.head.hash;
        has_inputs && (is_other_form || self.provenance == published.provenance)
    }
}

/// Everything that a decision depends on.
#[derive(Clone, Debug)]
pub struct DecisionInput<'a> {
    /// The config's spec.
    pub spec: &'a DistributedConfigSpec,
    /// The published Secret.
    pub observed: &'a ObservedHead,
    /// The candidate.
    pub candidate: &'a ObservedCandidate,
    /// The history.
    pub log: &'a Log,
    /// Whether the write of the published revision to the history has failed without being
    /// rejected.
    pub is_archiving: bool,
    /// The content that the layers produce, or why they produce none.
    pub desired: &'a Result<Desired, Problems>,
    /// The state of pods and gates, rollout commands, and the time.
    pub inputs: &'a RolloutInputs,
}

impl<'a> DecisionInput<'a> {
    /// The published Secret, if it is whole and this config's.
    #[must_use]
    pub const fn published(&self) -> Option<&'a PublishedHead> {
        match self.observed {
            ObservedHead::Owned(published) => Some(published),
            _ => None,
        }
    }

    /// Its revision.
    #[must_use]
    pub fn head(&self) -> Option<&'a Head> {
        Some(&self.published()?.head)
    }

    /// That revision with its active rollout, if it has one.
    #[must_use]
    pub fn active(&self) -> Option<(&'a Head, &'a ActiveRollout)> {
        let head = self.head()?;
        Some((head, head.rollout_state.rollout.as_ref()?))
    }
}

/// Why content must not stay with the pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// What has happened. Decisions read only this.
    pub cause: RollbackCause,
    /// The same for people.
    pub reason: String,
}

impl Verdict {
    /// The verdict of a person who has aborted a change.
    #[must_use]
    pub fn aborted() -> Self {
        Self {
            cause: RollbackCause::Aborted,
            reason: "aborted by a user".into(),
        }
    }

    /// Says first where the verdict comes from, such as a step or a gate.
    #[must_use]
    pub fn within(self, place: &str) -> Self {
        Self {
            reason: format!("{place}: {}", self.reason),
            ..self
        }
    }
}

/// The progress of a candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Progress {
    /// The number of pods that take part.
    pub total: usize,
    /// The number of pods that accepted or applied it.
    pub accepted: usize,
    /// The number of pods that rejected it.
    pub rejected: usize,
    /// The index of the canary step, from 0.
    pub step: Option<usize>,
    /// The number of canary steps.
    pub steps: Option<usize>,
    /// When the step's bake time began.
    pub baking_since: Option<Timestamp>,
    /// The Unix second at which the bake time ends, once that is known.
    pub bake_ends_at: Option<i64>,
    /// The name of a pod whose report is awaited.
    pub awaited_pod: Option<String>,
    /// The reader that tries the change first.
    pub awaited_reader: Option<Reader>,
    /// Whether a gate has yet to pass, although the bake time is over and the pods are ready.
    pub awaits_gate: bool,
    /// The gates that are due to be checked.
    pub gates_due: Vec<String>,
    /// Whether the logs of the pods are due to be read.
    pub are_logs_due: bool,
    /// Whether the rollout is at a pause step.
    pub awaits_resume: bool,
    /// Whether the step chooses no pod yet, because a pod may be about to start on the candidate.
    pub awaits_start: bool,
    /// Whether the step waits, without a deadline, for pods that the change has not broken.
    pub is_held: bool,
    /// Whether the step waits for a canary pod whose reload hook fails.
    pub has_failing_hook: bool,
    /// What the rollout waits for, for people.
    pub message: String,
    /// The seconds until time alone may change the outcome.
    pub recheck_after: Option<u64>,
}

/// The next write.
#[derive(Clone, Debug)]
pub enum Action {
    /// Change nothing: the state is as desired.
    NoOp(NoOpReason),
    /// Publish new content.
    Publish(Desired),
    /// Update the provenance and the hash of the inputs. The files are unchanged, but come from
    /// other layers or sources.
    UpdateProvenance(Desired),
    /// Publish the content of an older revision again.
    Restore {
        /// The older revision.
        revision: i64,
        /// Why its content is restored.
        reason: RestoreReason,
    },
    /// Create a candidate with this content.
    CreateCandidate(Desired),
    /// Update the rollout state in the annotations of the published Secret.
    UpdateRollout(Box<RolloutState>),
    /// Publish the candidate.
    PublishCandidate,
    /// Delete the candidate. No rollout refers to it.
    DeleteCandidate(Version),
    /// Make a consistent read of pods and ConfigReplicas, then decide again.
    Relist,
    /// Change nothing and report why the desired state cannot be reached.
    Block(BlockReason),
}

/// An action and the progress of the rollout.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The rule that has chosen the action, or has asked for a consistent read before it.
    pub rule: Rule,
    /// The next write.
    pub action: Action,
    /// The progress of the active rollout.
    pub progress: Option<Progress>,
    /// The problems of the current layers, while an earlier state of them is rolled out.
    pub problems: Option<Problems>,
}

impl Action {
    /// The decision in which this rule has chosen the action.
    #[must_use]
    pub const fn by(self, rule: Rule) -> Decision {
        Decision {
            rule,
            action: self,
            progress: None,
            problems: None,
        }
    }

    /// The action if these inputs come from a consistent read, and otherwise such a read.
    #[must_use]
    pub fn if_relisted(self, inputs: &RolloutInputs) -> Self {
        if inputs.relisted { self } else { Self::Relist }
    }

    /// Whether it leaves everything as it is.
    #[must_use]
    pub const fn writes_nothing(&self) -> bool {
        matches!(self, Self::NoOp(_) | Self::Block(_))
    }

    /// Its name for the log. The rest may have the content of Secrets.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::NoOp(_) => "NoOp",
            Self::Publish(_) => "Publish",
            Self::UpdateProvenance(_) => "UpdateProvenance",
            Self::Restore { .. } => "Restore",
            Self::CreateCandidate(_) => "CreateCandidate",
            Self::UpdateRollout(_) => "UpdateRollout",
            Self::PublishCandidate => "PublishCandidate",
            Self::DeleteCandidate(_) => "DeleteCandidate",
            Self::Relist => "Relist",
            Self::Block(_) => "Block",
        }
    }
}

impl Decision {
    /// Replaces the action by that of another rule. The progress stays.
    pub fn overrule(&mut self, rule: Rule, action: Action) {
        self.rule = rule;
        self.action = action;
    }
}

/// The result of an action.
#[derive(Debug)]
pub enum ApplyOutcome {
    /// Nothing had to change.
    NoOp(NoOpReason),
    /// A new revision was published.
    Published {
        /// Why an older revision's content was restored.
        restored: Option<RestoreReason>,
        /// The damage of the previous published Secret, if there was any.
        repaired: Option<String>,
    },
    /// A step was taken, and the next one is due at once.
    Continue,
    /// Nothing was written: the desired state cannot be reached.
    Blocked(BlockReason),
}

/// Why nothing has to change.
#[derive(Debug, PartialEq, Eq, Clone, Copy)]
pub enum NoOpReason {
    /// The published content is what the layers produce.
    Current,
    /// `spec.pin` holds the published content: that of this revision.
    Pinned(i64),
    /// `spec.suspend` is set.
    Suspended,
    /// A rollout is active and waits.
    Progressing,
}

/// Why old content is published again.
#[derive(Debug, PartialEq, Eq, Clone)]
pub enum RestoreReason {
    /// `spec.pin` names the revision.
    Pinned,
    /// The published Secret is missing or damaged, and the layers are invalid.
    InvalidLayers(Problems),
    /// The published Secret is missing or damaged, and the content of the layers was never rolled
    /// out.
    HeadLost,
    /// The published revision has failed.
    Rejected(Verdict),
}

impl RestoreReason {
    /// Whether a person has asked for the older content, by a pin, `undo` or `abort`.
    #[must_use]
    pub fn is_by_person(&self) -> bool {
        match self {
            Self::Pinned => true,
            Self::Rejected(verdict) => verdict.cause == RollbackCause::Aborted,
            Self::InvalidLayers(_) | Self::HeadLost => false,
        }
    }
}

/// Why the desired state cannot be reached.
#[derive(Debug, PartialEq, Eq, Clone)]
pub enum BlockReason {
    /// Layers or files are invalid.
    Invalid(Problems),
    /// `spec.rollout` is contradictory.
    RolloutInvalid(Vec<String>),
    /// The pinned revision is not in the history.
    PinnedRevisionMissing {
        /// The pinned revision.
        revision: i64,
        /// The revisions in the history.
        available: Vec<i64>,
    },
    /// Another object has the name of the published Secret or the candidate.
    NameTaken {
        /// `head` or `candidate`.
        object: &'static str,
        /// A description of the object.
        description: String,
    },
    /// The published Secret of a deleted config of this name still exists. Garbage collection will
    /// remove it.
    AwaitingPredecessor,
    /// This revision, the published or the last good one, is not in the history.
    AwaitingArchive(i64),
    /// The content of the layers was rolled back, and no retry was requested.
    RolledBack(RolledBack),
    /// Pods reject the published revision, for these reasons, and there is no good revision to roll
    /// back to.
    NoGoodRevision(String),
    /// Pods fail with the published revision, and it stays.
    Kept(Kept),
}

/// A failure of the published revision that rolls nothing back.
#[derive(Debug, PartialEq, Eq, Clone)]
pub struct Kept {
    /// What has failed, for people.
    pub failure: String,
    /// The cause, if there is a verdict.
    pub cause: Option<RollbackCause>,
    /// Why the revision stays.
    pub stay: Stay,
}

impl Kept {
    /// A verdict that rolls nothing back.
    #[must_use]
    pub fn in_spite_of(verdict: Verdict, stay: Stay) -> Self {
        Self {
            failure: verdict.reason,
            cause: Some(verdict.cause),
            stay,
        }
    }
}

/// Why a revision stays although its pods fail.
#[derive(Debug, PartialEq, Eq, Clone, Copy)]
pub enum Stay {
    /// Its release is halted.
    Halted,
    /// The last good content has not worked with the present pod spec.
    NewPodSpec,
    /// Several members are down without a crash, and ending one could cost their quorum.
    Quorum,
    /// No pod can be spared to try the old content before this time is over.
    NoPodToSpare(Span),
    /// The last good content has failed too.
    OldContentFails,
    /// No pod has started with the revision.
    NoPodStarted,
    /// Requests fail, and nothing shows that the revision is the cause.
    Unexplained,
    /// The revision has passed its trial, and its pods fail a gate now.
    Proven,
}

/// A hash that identifies the provenance.
#[must_use]
pub fn provenance_hash(bundle: &Bundle) -> [u8; 32] {
    Sha256::digest(&bundle.provenance).into()
}
