//! What a protected workload or a config has made of its sources, for their other readers.

use std::{collections::BTreeSet, fmt};

use quorate_crds::{WorkloadKind, WorkloadRef};
use quorate_resolve::{SourceKind, SourceRef};

/// A protected workload, or a config with a sidecar, in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reader {
    /// Its name.
    pub name: String,
    /// The kind of the workload; `None` for a config.
    pub kind: Option<WorkloadKind>,
}

impl Reader {
    /// The reader as the plugin's commands take it.
    #[must_use]
    pub fn argument(&self) -> String {
        let kind = self.kind.map_or_default(|kind| format!("{kind:?}/"));
        kind.to_lowercase() + &self.name
    }
}

impl From<WorkloadRef> for Reader {
    fn from(WorkloadRef { kind, name }: WorkloadRef) -> Self {
        let kind = Some(kind);
        Self { name, kind }
    }
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Some(kind) => write!(f, "{kind:?} {}", self.name),
            None => write!(f, "config {}", self.name),
        }
    }
}

/// A reader, as of its last run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Peer {
    /// Its kind and name.
    pub reader: Reader,
    /// Whether it serves, and its applications would read a change.
    pub can_try: bool,
    /// What a bad change would cost it.
    pub risk: Risk,
    /// Whether it has neither a readiness probe nor a gate of its own.
    pub is_blind: bool,
    /// Whether the first pod of a change has yet to become ready.
    pub is_starting: bool,
    /// Whether its change waits for a deploy tool, which may be waiting for other readers.
    pub awaits_tool: bool,
    /// Whether a deploy tool may be waiting for it.
    pub is_awaited: bool,
    /// Whether it waits for another reader's verdict on a ConfigMap.
    pub follows_another: bool,
    /// The readers whose news a protected workload waits for. A config asks again by itself.
    pub awaited: Vec<Reader>,
    /// What it has made of each source.
    pub sources: Vec<Stance>,
}

/// What a bad change costs a reader, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// A surplus pod fails.
    SurplusPod,
    /// One of several pods fails.
    OnePod,
    /// No pod is left.
    Outage,
}

/// What a reader has made of one source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stance {
    /// A ConfigMap, a Secret, or a config whose files are read.
    pub source: SourceRef,
    /// The [version of its content](super::SourceSnapshot::content_version).
    pub version: String,
    /// The keys or files that are read; `None` if all are.
    pub only_keys: Option<BTreeSet<String>>,
    /// How far that version has come.
    pub outcome: Outcome,
    /// Whether that version is known to differ from the one before in what is read.
    pub is_affected: bool,
    /// The keys whose changes a workload has taken back, or holds until a person acts.
    pub withheld_keys: BTreeSet<String>,
}

impl Stance {
    /// Keeps what an earlier run has shown of the same version. A failure stands during a further
    /// try, so that the other readers neither try the change beside it nor outwait it.
    pub fn continue_from(&mut self, before: &Self) {
        if before.version != self.version {
            return;
        }
        self.is_affected |= before.is_affected;
        let is_open = matches!(self.outcome, Outcome::Lacking | Outcome::Baking);
        if is_open && before.outcome == Outcome::Failed {
            self.outcome = Outcome::Failed;
        }
    }

    /// Whether all of these keys are read; `None` stands for every key of the source.
    #[must_use]
    pub fn reads_all(&self, keys: Option<&BTreeSet<String>>) -> bool {
        (self.only_keys.as_ref()).is_none_or(|own| keys.is_some_and(|keys| keys.is_subset(own)))
    }

    /// Whether any of these keys is read.
    #[must_use]
    pub fn reads_any(&self, keys: &BTreeSet<String>) -> bool {
        (self.only_keys.as_ref()).is_none_or(|own| !own.is_disjoint(keys))
    }
}

impl Peer {
    /// A reader of which nothing is known.
    #[must_use]
    pub const fn unknown(reader: Reader) -> Self {
        Self {
            reader,
            can_try: false,
            risk: Risk::Outage,
            is_blind: true,
            is_starting: false,
            awaits_tool: false,
            is_awaited: false,
            follows_another: false,
            awaited: Vec::new(),
            sources: Vec::new(),
        }
    }

    /// Whether `other` may wait for this reader to try a change. That wait would never end if this
    /// reader waited for the deploy tool, and the tool for `other`.
    #[must_use]
    pub const fn can_try_for(&self, other: &Self) -> bool {
        let is_awaited = other.is_awaited || other.reader.kind.is_none();
        self.can_try && !(self.awaits_tool && is_awaited)
    }

    /// What it has made of a source.
    #[must_use]
    pub fn stance(&self, source: &SourceRef) -> Option<&Stance> {
        self.sources.iter().find(|own| own.source == *source)
    }

    /// Whether this workload withholds a key of a Secret that `other` runs with.
    #[must_use]
    pub fn is_behind(&self, other: &Self, secret: &SourceRef) -> bool {
        let both = self.stance(secret).zip(other.stance(secret));
        secret.kind == SourceKind::Secret
            && both.is_some_and(|(own, theirs)| {
                theirs.version == own.version
                    && matches!(theirs.outcome, Outcome::Baking | Outcome::Passed)
                    && !own.withheld_keys.is_empty()
                    && theirs.reads_any(&own.withheld_keys)
            })
    }
}

/// How far the content of a source has come with one reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No pod has it yet.
    Lacking,
    /// The reader says nothing about it, and is not going to soon.
    Untried,
    /// It bakes.
    Baking,
    /// Pods have worked with it.
    Passed,
    /// Pods have failed with it, and no other change or outage explains that.
    Failed,
}
