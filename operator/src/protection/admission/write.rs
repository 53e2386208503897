//! What one write does to a workload, and what it must leave of a canary. Pure.

use quorate_crds::{
    WorkloadKind,
    names::{FAILED_TEMPLATE, STAMP},
};
use quorate_judge::observed::{TemplateId, Writer};
use quorate_protection::{batch, pacing};
use serde_json::Value;

use crate::protection::{
    operations,
    parse::{identify, pod_template},
};

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The shortest run of hexadecimal digits that is taken for a checksum.
const SHORTEST_DIGEST: usize = 16;

/// How a pod template differs from the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    /// By `kubectl rollout restart`.
    Restart,
    /// In other labels or annotations.
    Metadata,
    /// In a checksum, or in its spec, which has the names of the sources.
    Content,
}

impl Edit {
    /// Whether the template belongs to the changes that these writers have made to its sources.
    pub fn brings_sources(self, mut writers: impl Iterator<Item = Writer>) -> bool {
        match self {
            Self::Restart => false,
            Self::Metadata => writers.any(|writer| writer != Writer::Other),
            Self::Content => true,
        }
    }
}

/// A request to create or update a workload.
pub(super) struct Write<'a> {
    pub new: &'a Value,
    /// The stored workload; null if there is none.
    pub old: &'a Value,
    /// The new template, without a stamp that an earlier call for this request has given it.
    pub template: TemplateId,
    /// The stored template.
    pub earlier: TemplateId,
}

impl<'a> Write<'a> {
    /// The API server calls again after a later webhook has changed the template. Each stamp names
    /// the generation that it was made in, so that of the first call can be told from any stored
    /// one.
    pub fn of([new, old]: [&'a Value; 2]) -> Self {
        let (mut template, earlier) = (identify(pod_template(new)), identify(pod_template(old)));
        let generation = |stamp: &String| {
            (stamp.strip_prefix('r').or_else(|| stamp.split('.').nth(1)))?
                .parse::<i64>()
                .ok()
        };
        let both = template
            .stamp
            .as_ref()
            .and_then(generation)
            .zip(old["metadata"]["generation"].as_i64());
        if both.is_some_and(|(made_in, stored)| made_in == stored) {
            template.stamp.clone_from(&earlier.stamp);
        }
        Self {
            new,
            old,
            template,
            earlier,
        }
    }

    /// Whether it changes more of the template than the stamp.
    pub fn has_new_template(&self) -> bool {
        self.old.is_null() || !self.template.is_like(&self.earlier)
    }

    /// Whether it asks for an earlier version together with that version's content. Release 6f9c403
    /// gave many versions the same stamp, so only the writer then shows a `kubectl rollout undo`.
    pub fn is_undo(&self) -> bool {
        let entries = |workload: &'a Value| {
            workload["metadata"]["managedFields"]
                .as_array()
                .into_iter()
                .flatten()
        };
        let is_of_undo = |entry: &Value| {
            let is_kubectl = ["kubectl", "kubectl-rollout"]
                .iter()
                .any(|manager| entry["manager"] == *manager);
            let is_unchanged = |old: &Value| {
                ["manager", "operation", "time"]
                    .iter()
                    .all(|field| old[field] == entry[field])
            };
            is_kubectl && entry["operation"] == "Update" && !entries(self.old).any(is_unchanged)
        };
        self.template.stamp.is_some()
            && (self.template.stamp != self.earlier.stamp
                || (self.edit() != Edit::Restart && entries(self.new).any(is_of_undo)))
    }

    pub fn edit(&self) -> Edit {
        let [new, old] = [self.new, self.old].map(|workload| &pod_template(workload)["metadata"]);
        let changed = ["labels", "annotations"].into_iter().flat_map(|field| {
            let all = new[field].as_object().into_iter().flatten();
            all.filter(move |(key, value)| old[field][key] != **value && *key != STAMP)
        });
        let changed: Vec<_> = changed.collect();
        let is_checksum = |(key, value): &(&String, &Value)| {
            let mut runs = value
                .as_str()
                .unwrap_or_default()
                .split(|letter: char| !letter.is_ascii_hexdigit());
            let is_named_so = ["checksum", "hash"]
                .iter()
                .any(|word| key.to_lowercase().contains(word));
            is_named_so || runs.any(|run| run.len() >= SHORTEST_DIGEST)
        };
        match changed[..] {
            _ if self.template.spec != self.earlier.spec || changed.iter().any(is_checksum) => {
                Edit::Content
            }
            [(key, _)] if key == RESTARTED_AT => Edit::Restart,
            _ => Edit::Metadata,
        }
    }

    /// The operations that give the workload this stamp and this wait. Without a wait it keeps the
    /// stored one, which `kubectl replace` would drop together with the batch and the verdict.
    pub fn operations(&self, stamp: &str, wait: Option<i64>) -> Vec<Value> {
        let (new, old) = (self.new, self.old);
        let kind = new["kind"].as_str().and_then(|kind| kind.parse().ok());
        let Some(kind) = kind.filter(|_| !old.is_null()) else {
            return operations(new, &pacing::patch(Some(stamp), None, None));
        };
        let stored = pacing::wait(kind, old).filter(|_| self.earlier.stamp.is_some());
        let (stored, own) = (stored.map(|stored| stored.seconds), pacing::wait(kind, new));
        if kind != WorkloadKind::Deployment {
            // The stored wait is safe only for the rollout whose pods were counted for it.
            let goes_on = !self.has_new_template() && self.earlier.stamp.as_deref() == Some(stamp);
            let wait = wait.or(stored.map(|stored| if goes_on { stored } else { 0 }));
            let wait = (wait.zip(own)).map(|(wanted, own)| if own.limit > 0 { wanted } else { 0 });
            return operations(new, &pacing::patch(Some(stamp), wait, None));
        }
        let begins_rollout = wait.is_some();
        let wait = (wait.or(stored).zip(own)).map(|(wanted, own)| wanted.min(own.limit));
        let replicas =
            usize::try_from(new["spec"]["replicas"].as_u64().unwrap_or(1)).unwrap_or_default();
        let batches = [&pacing::batch([new, old]), &pacing::batch([old, old])];
        let batch = if begins_rollout {
            batch::wanted(batches, replicas, wait > Some(0))
        } else {
            batch::kept(batches, wait > Some(0))
        };
        let mut patch = pacing::patch(Some(stamp), wait, Some(&batch));
        if !self.has_new_template() {
            patch["metadata"]["annotations"][FAILED_TEMPLATE] =
                old["metadata"]["annotations"][FAILED_TEMPLATE].clone();
        }
        operations(new, &patch)
    }
}

#[cfg(test)]
mod tests;
