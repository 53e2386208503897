//! What is known of a config's head, candidate and log.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use jiff::Timestamp;
use quorate_crds::{ActiveRollout, Cause, head::Head, names};

use crate::Reason;

/// A config's head, candidate and log, as last read or written.
#[derive(Clone, Debug)]
pub struct HeadSnapshot {
    /// The config's uid. A recreated config has other heads.
    pub config_uid: String,
    /// The head.
    pub observed: ObservedHead,
    /// The oldest view that a run may act on: that of the last run, or else the head's cause.
    pub view: Cause,
    /// The candidate.
    pub candidate: ObservedCandidate,
    /// The revision log.
    pub log: Log,
    /// Why the log entry of the published revision could not be written.
    pub archive_failure: Option<ArchiveFailure>,
    /// The highest known revision.
    pub highest: i64,
    /// The published revision, and its assessment.
    pub assessment: Option<(i64, Assessment)>,
}

/// Why a log entry could not be written: the content of the condition Archived.
#[derive(Clone, Debug)]
pub struct ArchiveFailure {
    /// The condition's reason.
    pub reason: Reason,
    /// The condition's message.
    pub message: String,
}

/// What a list by quorum showed about the published revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assessment {
    /// The revision is good to roll back to.
    Good,
    /// No pod reported, so there was nothing to assess. Pods may have started since.
    Unreported(Instant),
}

impl HeadSnapshot {
    /// The assessment of the revision that is published now.
    #[must_use]
    pub fn assessment(&self) -> Option<Assessment> {
        self.assessment
            .filter(|(revision, _)| self.published() == Some(*revision))
            .map(|(_, assessment)| assessment)
    }

    /// Whether the write of the head's log entry has failed without being rejected, so that another
    /// attempt is likely to succeed.
    #[must_use]
    pub fn is_archiving(&self) -> bool {
        let failure = self.archive_failure.as_ref();
        failure.is_some_and(|failure| failure.reason == Reason::RequestFailed)
    }

    /// The published revision.
    #[must_use]
    pub fn published(&self) -> Option<i64> {
        match &self.observed {
            ObservedHead::Owned(published) => Some(published.head.revision),
            _ => None,
        }
    }

    /// The published head, without its files.
    #[must_use]
    pub fn head(&self) -> Option<&Head> {
        match &self.observed {
            ObservedHead::Owned(published) => Some(&published.head),
            _ => None,
        }
    }

    /// Whether the merge rules of an earlier release have made the published files.
    #[must_use]
    pub fn has_old_rules(&self) -> bool {
        matches!(&self.observed, ObservedHead::Owned(published) if published.rules.are_old())
    }

    /// Whether the config's status is about its present spec, and about the versions that this run
    /// has read of the sources that count.
    pub fn is_described_by(
        &self,
        config: &quorate_crds::DistributedConfig,
        counts: impl Fn(&str) -> bool,
    ) -> bool {
        let read: BTreeMap<_, _> = self.view.versions().collect();
        config.status.as_ref().is_some_and(|status| {
            let mut observed = status.observed_sources.iter();
            status.observed_generation == config.metadata.generation
                && observed.all(|(name, version)| !counts(name) || read.get(name) == Some(version))
        })
    }

    /// The published head, if the log lacks its entry.
    #[must_use]
    pub fn unarchived(&self) -> Option<&Head> {
        let ObservedHead::Owned(PublishedHead { head, .. }) = &self.observed else {
            return None;
        };
        let entry = self.log.get(&head.revision);
        entry
            .is_none_or(|entry| entry.hash != head.hash)
            .then_some(head)
    }

    /// The active rollout.
    #[must_use]
    pub fn active_rollout(&self) -> Option<&ActiveRollout> {
        match &self.observed {
            ObservedHead::Owned(published) => published.head.rollout_state.rollout.as_ref(),
            _ => None,
        }
    }

    /// When the bake time of the published revision began, while it lasts without a candidate.
    #[must_use]
    pub const fn baking_since(&self) -> Option<jiff::Timestamp> {
        match &self.observed {
            ObservedHead::Owned(published) if published.head.rollout_state.rollout.is_none() => {
                published.head.rollout_state.baking_since
            }
            _ => None,
        }
    }

    /// Whether a rollout is active, or the published revision bakes.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.active_rollout().is_some() || self.baking_since().is_some()
    }

    /// Whether the head or the candidate has this version.
    #[must_use]
    pub fn has_version(&self, resource_version: &str) -> bool {
        let versions = self
            .candidate_version()
            .into_iter()
            .chain(self.head_version());
        versions
            .into_iter()
            .any(|version| version.resource_version == resource_version)
    }

    /// The names of the Secrets that exist: head and candidate, whoever owns them.
    pub fn secrets(&self, config: &str) -> impl Iterator<Item = String> {
        let has_head = !matches!(self.observed, ObservedHead::Absent);
        let head = has_head.then(|| names::head_name(config));
        let candidate = (!self.has_no_candidate()).then(|| names::candidate_name(config));
        head.into_iter().chain(candidate)
    }

    fn candidate_version(&self) -> Option<&Version> {
        match &self.candidate {
            ObservedCandidate::Owned { version, .. } | ObservedCandidate::Damaged(version) => {
                Some(version)
            }
            ObservedCandidate::Absent | ObservedCandidate::Foreign { .. } => None,
        }
    }

    /// Whether there is no candidate.
    #[must_use]
    pub fn has_no_candidate(&self) -> bool {
        matches!(self.candidate, ObservedCandidate::Absent)
    }

    fn head_version(&self) -> Option<&Version> {
        match &self.observed {
            ObservedHead::Owned(published) => Some(&published.version),
            ObservedHead::Damaged { version, .. } => Some(version),
            ObservedHead::Absent | ObservedHead::Predecessor | ObservedHead::Foreign { .. } => None,
        }
    }
}

/// The head's Secret, as last read or written.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are of the largest")]
pub enum ObservedHead {
    /// The Secret does not exist.
    Absent,
    /// The head of this config.
    Owned(PublishedHead),
    /// The head of this config, modified by somebody else: its content does not verify.
    Damaged {
        /// The version to replace by compare-and-swap.
        version: Version,
        /// Why the content does not verify.
        reason: String,
    },
    /// The head of a deleted config of the same name. Garbage collection will remove it.
    Predecessor,
    /// An object that does not belong to this config. It is never overwritten.
    Foreign {
        /// A description of the object.
        description: String,
    },
}

/// The version of an object that a write is based on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// metadata.uid.
    pub uid: String,
    /// metadata.resourceVersion.
    pub resource_version: String,
}

/// A published head without its files.
#[derive(Clone, Debug)]
pub struct PublishedHead {
    /// The version of the Secret.
    pub version: Version,
    /// Revision, hashes and rollout state. The bundle is empty.
    pub head: Head,
    /// SHA-256 of the provenance.
    pub provenance: [u8; 32],
    /// The rules that have made the files.
    pub rules: quorate_resolve::compat::MergeRules,
}

/// An entry of the revision log, without its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The content's hash.
    pub hash: String,
    /// The hash of the inputs behind the content.
    pub inputs: Option<String>,
    /// When the revision was decided.
    pub time: Timestamp,
    /// The older revision whose content was restored.
    pub restored: Option<i64>,
    /// The newest earlier revision that is good to roll back to.
    pub last_good: Option<i64>,
    /// The author of the change behind the revision.
    pub changed_by: Option<String>,
    /// The Secret's uid.
    pub uid: String,
}

/// The revision log: the revisions whose content can be restored.
pub type Log = BTreeMap<i64, LogEntry>;

/// The candidate's Secret, as last read or written.
#[derive(Clone, Debug)]
pub enum ObservedCandidate {
    /// The Secret does not exist.
    Absent,
    /// The candidate of this config.
    Owned {
        /// The version of the Secret.
        version: Version,
        /// Revision and hashes. The bundle is empty.
        head: Box<Head>,
        /// The pods that were ready when the candidate was created.
        eligible_voters: BTreeSet<String>,
    },
    /// The candidate of this config, but its content does not verify.
    Damaged(Version),
    /// An object that does not belong to this config. It is never overwritten.
    Foreign {
        /// A description of the object.
        description: String,
    },
}
