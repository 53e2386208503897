//! Finds the content that pods run when no history says so, as in a namespace from a backup.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::ApiError;
use quorate_crds::{ProtectedWorkload, head::Bundle};
use quorate_judge::{
    Key,
    decide::{pods::Stage, rollout_of},
    observed::{COPY_INFIX, ObservedWorkload, Pod, SourceSnapshot, TemplateVersion},
};
use quorate_resolve::workload::{Content, Source};

use super::{Holder, record};
use crate::{Operator, observe::fetch};

/// The most sets of copies that are read.
const MAX_SETS: usize = 4;

/// The pods of one workload, and their copies.
pub struct Running<'a> {
    pub operator: &'a Operator,
    pub key: &'a Key,
    pub workload: &'a ObservedWorkload,
    pub sources: &'a SourceSnapshot,
    /// What the sources amount to.
    pub present: &'a Content,
}

/// The suffix of a pod's copies. Whoever creates a pod can write it, and it becomes part of a URL.
fn suffix(pod: &Pod) -> Option<&String> {
    let suffix = pod.health.origin.as_ref()?.copies.as_ref();
    suffix
        .filter(|suffix| !pod.terminating && suffix.chars().all(|digit| digit.is_ascii_hexdigit()))
}

/// Whether a pod may yet show that its content works with the workload's pod spec. One from a
/// backup has no version until its controller has adopted it.
fn is_witness(pod: &Pod, workload: &ObservedWorkload) -> bool {
    let version = (pod.health.origin.as_ref()).and_then(|origin| workload.version_of(origin));
    !Stage::of(pod).is_broken()
        && version.is_none_or(|version| version.template.code == workload.template.code)
}

impl Running<'_> {
    /// The content of the pods that work, or else of the template, if the sources differ from it.
    pub async fn first_content(&self) -> Result<Option<Bundle>, ApiError> {
        let mut pods = self.operator.store.pods(self.key);
        pods.retain(|pod| is_witness(pod, self.workload));
        let has_ready_pod = pods.iter().any(|pod| pod.ready);
        let working = pods.iter().filter(|pod| pod.ready == has_ready_pod);
        let suffixes: BTreeSet<_> = working.filter_map(suffix).cloned().collect();
        let of_template = self
            .workload
            .current()
            .filter(|version| version.content.is_some());
        for suffix in suffixes
            .into_iter()
            .take(MAX_SETS)
            .chain(of_template.map(TemplateVersion::suffix))
        {
            let mut versions = self.workload.versions.iter();
            let content = match versions.find(|version| version.suffix() == suffix) {
                Some(version) if version.hash() == Some(&self.present.bundle.hash()) => None,
                Some(version) => {
                    (record::read(&self.operator.client, &self.key.namespace, version).await?)
                        .map(|record| record.content.bundle)
                }
                None => self.read_copies(&suffix).await?,
            };
            if let Some(content) =
                content.filter(|content| content.hash() != self.present.bundle.hash())
            {
                return Ok(Some(content));
            }
        }
        Ok(None)
    }

    /// Notes the content of the workload's pods whose copies belong to no version of it.
    pub async fn note(&self) -> Result<(), ApiError> {
        let (store, key) = (&self.operator.store, self.key);
        let pods = store.pods(key);
        let is_restored = |pod: &&Pod| {
            let version =
                (pod.health.origin.as_ref()).and_then(|origin| self.workload.version_of(origin));
            version.is_some_and(|version| Some(&version.suffix()) != suffix(pod))
        };
        let suffixes: BTreeSet<_> = pods.iter().filter(is_restored).filter_map(suffix).collect();
        for suffix in suffixes.into_iter().take(MAX_SETS) {
            if !store.protections.get(key).restored.contains_key(suffix) {
                self.read_copies(suffix).await?;
            }
        }
        let is_used = |known: &String| pods.iter().any(|pod| suffix(pod) == Some(known));
        (store.protections).amend(key, |known| {
            known.restored.retain(|suffix, _| is_used(suffix));
        });
        Ok(())
    }

    /// Reads the copies with a suffix, and notes their hash. Returns `None` if one is missing.
    async fn read_copies(&self, suffix: &str) -> Result<Option<Bundle>, ApiError> {
        let (namespace, mut copies) = (&self.key.namespace, SourceSnapshot::default());
        let mut uses: BTreeMap<_, _> = self.workload.uses.clone();
        uses.retain(|source, _| !self.present.live.contains_key(source));
        for source in uses.keys() {
            let copy = Source {
                name: format!("{}{COPY_INFIX}{suffix}", source.name),
                ..*source
            };
            let read = fetch(&self.operator.client, &copy.within(namespace)).await?;
            read.add_to(&source.within(namespace), &mut copies);
        }
        let choices = ProtectedWorkload {
            copied: uses.keys().map(ToString::to_string).collect(),
            ..self.workload.reference.clone().into()
        };
        let content = copies.of_workload(namespace, &choices, &uses);
        let content = content.salted(self.present.salting.clone());
        if !content.problems.is_empty() {
            return Ok(None);
        }
        self.operator.store.protections.amend(self.key, |known| {
            known
                .restored
                .insert(suffix.to_owned(), content.bundle.hash());
        });
        Ok(Some(content.bundle))
    }
}

/// Whether pods from a backup are still starting on the first revision. A change must wait for
/// them, or it would have nothing to go back to.
pub(super) fn is_awaited(holder: &Holder<'_>) -> bool {
    let (store, key, head) = (&holder.operator.store, Key::of(holder.config), holder.head);
    let deadline = rollout_of(&holder.config.spec)
        .progress_deadline()
        .seconds();
    let restored = store.protections.get(&key).restored;
    let has_it =
        |pod: &Pod| suffix(pod).and_then(|suffix| restored.get(suffix)) == Some(&head.hash);
    head.previous_hash.is_none()
        && holder.inputs.seconds_since(head.decided_at) < deadline
        && (store.pods(&key).iter()).any(|pod| has_it(pod) && is_witness(pod, holder.workload))
}
