//! The pods that mount a config's head as a plain volume, and their annotation.

use std::collections::BTreeMap;

use kube::ResourceExt;
use quorate_crds::names;

/// A longer annotation is not the operator's, and is not kept in memory.
const MAX_ANNOTATION_BYTES: usize = 8 * 1024;

/// A pod that mounts a config's head as a plain volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumePod {
    /// The pod's uid.
    pub uid: String,
    /// The pod's name.
    pub name: String,
    /// The pod's resourceVersion.
    pub resource_version: String,
    /// The revisions in the pod's annotation, by config.
    pub notified_revisions: BTreeMap<String, i64>,
}

impl VolumePod {
    /// Reads a pod's metadata.
    #[must_use]
    pub fn of(pod: &impl ResourceExt) -> Self {
        Self {
            uid: pod.uid().unwrap_or_default(),
            name: pod.name_any(),
            resource_version: pod.resource_version().unwrap_or_default(),
            notified_revisions: pod
                .annotations()
                .get(names::REVISION)
                .filter(|text| text.len() <= MAX_ANNOTATION_BYTES)
                .map_or_default(|text| decode(text)),
        }
    }

    /// The revision of this config in the pod's annotation.
    #[must_use]
    pub fn notified_revision(&self, config: &str) -> Option<i64> {
        self.notified_revisions.get(config).copied()
    }
}

/// Reads the output of [`encode`]. Malformed parts are dropped.
#[must_use]
pub fn decode(annotation: &str) -> BTreeMap<String, i64> {
    let pair = |pair: &str| {
        pair.split_once('=')
            .and_then(|(config, n)| Some((config.to_owned(), n.parse().ok()?)))
    };
    annotation.split(',').filter_map(pair).collect()
}

/// Writes the annotation, which covers all heads that the pod mounts: `db=3,web=7`.
#[must_use]
pub fn encode(notified_revisions: &BTreeMap<String, i64>) -> String {
    notified_revisions
        .iter()
        .map(|(config, revision)| format!("{config}={revision}"))
        .collect::<Vec<_>>()
        .join(",")
}
