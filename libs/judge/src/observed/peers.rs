//! What a protected workload has made of its sources, for the workloads that share them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{ObjectVersion, WorkloadRef};
use quorate_resolve::workload::Source;

/// A protected workload, as of its config's last run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its kind and name.
    pub workload: WorkloadRef,
    /// Whether it serves, and would restart for a change.
    pub can_try: bool,
    /// What a bad change would cost it.
    pub risk: Risk,
    /// Whether the first pod of a change has yet to become ready.
    pub is_starting: bool,
    /// Whether it waits for another workload's verdict on a ConfigMap.
    pub follows_another: bool,
    /// Its copied sources.
    pub sources: BTreeMap<Source, Stance>,
}

/// What a bad change costs a workload, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// A surplus pod fails.
    SurplusPod,
    /// One of several pods fails.
    OnePod,
    /// No pod is left.
    Outage,
}

/// What a workload has made of one source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stance {
    /// The version of the source.
    pub version: ObjectVersion,
    /// The keys that its containers get; `None` if they get all.
    pub only_keys: Option<BTreeSet<String>>,
    /// How far that version has come.
    pub outcome: Outcome,
    /// The keys whose changes it has taken back, or holds until a person acts.
    pub withheld_keys: BTreeSet<String>,
}

impl Peer {
    /// A workload of which nothing is known.
    #[must_use]
    pub const fn unknown(workload: WorkloadRef) -> Self {
        Self {
            workload,
            can_try: false,
            risk: Risk::Outage,
            is_starting: false,
            follows_another: false,
            sources: BTreeMap::new(),
        }
    }

    /// The Secrets in which this workload withholds a key that `other` runs with.
    pub fn secrets_behind<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Source> {
        let is_behind = |(source, own): &(&Source, &Stance)| {
            let theirs = other
                .sources
                .get(*source)
                .filter(|theirs| theirs.version == own.version);
            source.is_secret
                && theirs.is_some_and(|theirs| {
                    let is_used = |key| {
                        theirs
                            .only_keys
                            .as_ref()
                            .is_none_or(|keys| keys.contains(key))
                    };
                    matches!(theirs.outcome, Outcome::Baking | Outcome::Passed)
                        && own.withheld_keys.iter().any(is_used)
                })
        };
        self.sources
            .iter()
            .filter(is_behind)
            .map(|(source, _)| source)
    }
}

/// How far the content of a source has come with one workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is not published.
    Lacking,
    /// It is published, and no pod is going to try it soon.
    Untried,
    /// It bakes.
    Baking,
    /// Pods have worked with it.
    Passed,
    /// Pods have failed with it.
    Failed,
}
