//! What a head records of the pod specs of its workloads, and of the content that came with them.
//!
//! A new version of a program often needs new files, which its predecessor cannot use. While one
//! replaces the other, their pods may therefore have different revisions. A sidecar finds its own
//! [`PodSpecFiles`] by the hash of its pod template.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{ContentRef, Deploy, RestartTrial, RolloutState};

/// The labels in which controllers give a pod the hash of its template.
pub const TEMPLATE_LABELS: [&str; 3] = [
    "pod-template-hash",
    "controller-revision-hash",
    "rollouts-pod-template-hash",
];

/// The most workloads whose pod specs a head records.
pub const MAX_WORKLOADS: usize = 200;

/// The records of all workloads, by their names.
pub type Releases = BTreeMap<String, Release>;

/// The pod specs of one workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Release {
    /// The newest pod spec.
    pub current: PodSpecFiles,
    /// The earlier pod specs that may still have pods, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub predecessors: Vec<PodSpecFiles>,
    /// Since when predecessors are being replaced. It is absent at rest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The content that came with the newest pod spec.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<ReleaseContent>,
    /// The newest template, unless the workload has had it since its installation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<Deploy>,
    /// The [`pod_id`](crate::pod_id) of a new pod that gets the candidate, because it cannot start
    /// on the published files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newcomer: Option<String>,
}

/// A pod spec, and the files that its pods have in place of the published ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpecFiles {
    /// A digest of the application's containers.
    pub digest: String,
    /// The hashes of the pod templates that have it, newest first. A restart adds one.
    pub templates: Vec<String>,
    /// The hash of the unpublished content on which its new pods start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_on: Option<String>,
    /// The revisions of the candidates that its pods keep after the end of their rollouts.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub keeps: BTreeSet<i64>,
    /// A rejected candidate for all its pods, because they fail on the published files too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs: Option<ContentRef>,
    /// A revision of the history for all its pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
}

/// An older revision that the pods of one pod spec have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// That revision.
    pub revision: i64,
    /// A predecessor's hold ends if a Secret changes after this revision.
    pub secrets_of: i64,
}

/// Content that came with a pod spec.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseContent {
    /// Its hash.
    pub hash: String,
    /// How far it has come.
    pub stage: ReleaseStage,
    /// The verdicts on revisions up to this one are older than its trial with this pod spec.
    pub after: i64,
    /// Whether predecessors have failed with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub harms_predecessors: bool,
    /// Whether it has had its one further try after [`ReleaseStage::Stranded`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retried: bool,
    /// Whether it is the published content of a later pod spec, whose release was aborted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_abort: bool,
    /// The [`pod_id`](crate::pod_id) of each pod that tries the published files.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub probes: BTreeSet<String>,
}

/// How far the content of a release has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReleaseStage {
    /// The pods of the newest pod spec judge it, before or after its publication.
    Trying,
    /// It waits while the values of independent sources go to the predecessors.
    Yielding,
    /// It was rolled back or reverted, and some new pods try the published files.
    Probing,
    /// Those are no cure, so the new pods keep it.
    Stranded,
    /// The new pods follow the published revision.
    #[serde(other)]
    Over,
}

/// Since which revision the Secrets behind the published files are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnchangedSecrets {
    /// A salted digest of them.
    pub digest: String,
    /// That revision.
    pub since: i64,
}

impl Release {
    /// All its pod specs, newest first.
    pub fn specs(&self) -> impl Iterator<Item = &PodSpecFiles> {
        std::iter::once(&self.current).chain(&self.predecessors)
    }

    /// The pod spec of the template with this hash.
    #[must_use]
    pub fn spec_of(&self, template: &str) -> Option<&PodSpecFiles> {
        self.specs().find(|spec| spec.has(template))
    }

    /// The stage of its content.
    #[must_use]
    pub fn stage(&self) -> Option<ReleaseStage> {
        Some(self.content.as_ref()?.stage)
    }

    /// The trial of the content with this hash, if it is going on with a restart.
    #[must_use]
    pub fn restart_with(&self, hash: &str) -> Option<&RestartTrial> {
        let trial = self.deploy.as_ref()?.restart.as_ref()?;
        (trial.hash == hash && !trial.has_ended).then_some(trial)
    }

    /// Whether the content with this hash is on trial with a new pod spec or with a restart.
    #[must_use]
    pub fn tries(&self, hash: &str) -> bool {
        let is_tried = |of: &ReleaseContent| of.stage == ReleaseStage::Trying && of.hash == hash;
        self.content.as_ref().is_some_and(is_tried) || self.restart_with(hash).is_some()
    }

    /// Whether its release was aborted, and its older pods have failed on this published revision.
    #[must_use]
    pub fn fails_after_abort(&self, published: i64) -> bool {
        self.content.as_ref().is_some_and(|content| {
            content.follows_abort
                && content.stage == ReleaseStage::Stranded
                && content.after == published
        })
    }

    /// Whether the pod with this [`pod_id`](crate::pod_id) tries the published files.
    #[must_use]
    pub fn is_probe(&self, id: &str) -> bool {
        (self.content.as_ref()).is_some_and(|content| content.probes.contains(id))
    }
}

impl PodSpecFiles {
    /// Whether the template with this hash has this pod spec.
    #[must_use]
    pub fn has(&self, template: &str) -> bool {
        self.templates.iter().any(|known| known == template)
    }

    /// Lets its pods follow the published revision.
    pub fn follow_published(&mut self) {
        (self.starts_on, self.needs, self.hold) = (None, None, None);
        self.keeps.clear();
    }
}

impl RolloutState {
    /// Whether the pods of an unlisted template may be about to get other files than the published
    /// ones, so that they should wait a moment for the operator.
    #[must_use]
    pub fn may_assign_other_files(&self) -> bool {
        let has_other_content = self.rollout.is_some() || self.rolled_back.is_some();
        has_other_content && self.health.releases.len() < MAX_WORKLOADS
    }

    /// Whether the content with this hash is on trial with a new pod spec or with a restart.
    #[must_use]
    pub fn comes_with_deploy(&self, hash: &str) -> bool {
        let mut releases = self.health.releases.values();
        releases.any(|release| release.tries(hash))
    }

    /// Whether the content with this hash is on trial with a new pod spec.
    #[must_use]
    pub fn comes_with_release(&self, hash: &str) -> bool {
        let mut contents = (self.health.releases.values()).filter_map(|of| of.content.as_ref());
        contents.any(|content| content.stage == ReleaseStage::Trying && content.hash == hash)
    }
}
