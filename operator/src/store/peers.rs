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
