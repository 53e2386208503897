//! What is known of a workload's *plain* pods, which have no copies and read its sources directly.

use std::collections::BTreeMap;

use quorate_resolve::workload::Source;

/// The plain pods of one workload, and the sources that they read.
#[derive(Clone, Debug, Default)]
pub struct PlainPods {
    /// By pod uid, what each has read.
    pub reads: BTreeMap<String, Read>,
    /// The hash of what a plain pod would read now.
    pub present: String,
    /// The Unix second at which each source got its present keys.
    pub changed_at: BTreeMap<Source, i64>,
    /// Whether the sources have a change that stays away from the pods until a person acts.
    pub is_change_withheld: bool,
    /// Whether kubelet brings that change to running pods.
    pub is_change_mounted: bool,
}

impl PlainPods {
    /// Whether a container reads the present sources at this start; `None` is one yet to come.
    #[must_use]
    pub fn follows_last_change(&self, start: Option<i64>) -> bool {
        let mut changes = self.changed_at.values();
        start.is_none_or(|start| changes.all(|changed_at| start >= *changed_at))
    }
}

/// What a plain pod has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// When its containers last started; `None` while they are about to.
    pub started_at: Option<i64>,
    /// The hash of that content, if it is known.
    pub hash: Option<String>,
}

/// The operator's attempts to give plain pods their copies by ending them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The Unix second of the last one.
    pub last_at: Option<i64>,
    /// How many have led to another plain pod.
    pub in_vain: u32,
}
