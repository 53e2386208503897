//! Notes what the pods without copies have read, while the sources still show it.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::{
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry,
};
use kube::{
    Api,
    api::{ApiResource, DynamicObject},
};
use quorate_crds::head::Head;
use quorate_judge::{
    decide::{pods::plain, sources::Hold},
    observed::{Pod, plain_pods::PlainPods},
    status::{Findings, LackingSource},
};
use quorate_resolve::workload::{Source, Use};

use super::restored::Running;
use crate::api::call;

impl Running<'_> {
    /// Brings the plain pods up to date. `is_blocked` says that the config publishes no change.
    pub async fn note_plain_pods(
        &self,
        head: Option<&Head>,
        findings: &Findings,
        is_blocked: bool,
    ) {
        let (store, key) = (&self.operator.store, self.key);
        let mut pods = store.pods(key);
        pods.retain(plain::is_plain);
        if pods.is_empty() {
            return store
                .protections
                .amend(key, |known| known.plain = Arc::default());
        }
        // Keys that no pod sees make no other content.
        let alike = findings
            .sources
            .as_ref()
            .filter(|_| findings.lacking.is_empty());
        let present = alike.unwrap_or(self.present).bundle.hash();
        let is_withheld =
            |lacking: &&LackingSource| lacking.hold.as_ref().map_or(is_blocked, Hold::is_lasting);
        let withheld = || findings.lacking.iter().filter(is_withheld);
        let mut uses = withheld().filter_map(|lacking| self.workload.uses.get(&lacking.source));
        let mut plain = PlainPods {
            is_change_withheld: withheld().next().is_some(),
            is_change_mounted: uses.any(|usage| !usage.is_read_once),
            ..Arc::unwrap_or_clone(store.protections.get(key).plain)
        };
        if plain.present != present {
            plain.changed_at = Box::pin(self.last_changes(&pods, findings)).await;
            plain.present = present;
        }
        plain.reads = pods
            .iter()
            .map(|pod| (pod.uid.clone(), plain::read(pod, &plain, head)))
            .collect();
        store
            .protections
            .amend(key, |known| known.plain = Arc::new(plain));
    }

    /// When each copied source has last changed. Only a write after the start of a pod is worth a
    /// closer look.
    async fn last_changes(&self, pods: &[Pod], findings: &Findings) -> BTreeMap<Source, i64> {
        let first_start = pods
            .iter()
            .filter_map(plain::first_read_at)
            .min()
            .unwrap_or(i64::MAX);
        let mut changes = BTreeMap::new();
        for (source, usage) in &self.workload.uses {
            let Some(write) = findings
                .writes
                .get(source)
                .filter(|_| !self.present.live.contains_key(source))
            else {
                continue;
            };
            let mut changed_at = write.at.as_second();
            if changed_at > first_start {
                changed_at = self
                    .last_write_of_keys(source, usage)
                    .await
                    .unwrap_or(changed_at);
            }
            let removal = self.unrecorded_write(source, pods, write.at.as_second());
            changes.insert(source.clone(), removal.unwrap_or(changed_at));
        }
        changes
    }

    /// The versions of two kinds are in order only if one etcd stores both. So this counts only
    /// before the first stamp, where a wrong answer delays the copies and restarts nothing.
    fn unrecorded_write(&self, source: &Source, pods: &[Pod], recorded_at: i64) -> Option<i64> {
        let version = self.sources.version(&source.within(&self.key.namespace));
        plain::unrecorded_write(pods, recorded_at, version.resource_version()?.parse().ok()?)
            .filter(|_| self.workload.template.stamp.is_none())
    }

    /// Leaves out the field managers that own no key which the pods see, such as `kubectl label`.
    async fn last_write_of_keys(&self, source: &Source, usage: &Use) -> Option<i64> {
        let resource = if source.is_secret {
            ApiResource::erase::<Secret>(&())
        } else {
            ApiResource::erase::<ConfigMap>(&())
        };
        let api = Api::<DynamicObject>::namespaced_with(
            self.operator.client.clone(),
            &self.key.namespace,
            &resource,
        );
        let metadata = call(|| format!("get {source}"), api.get_metadata(&source.name))
            .await
            .ok()?
            .metadata;
        let entries = metadata.managed_fields.iter().flatten();
        let writes = entries
            .filter(|entry| owns_a_key(entry, usage))
            .filter_map(|entry| entry.time.as_ref());
        writes.map(|time| time.0.as_second()).max()
    }
}

fn owns_a_key(entry: &ManagedFieldsEntry, usage: &Use) -> bool {
    let maps = ["f:data", "f:binaryData", "f:stringData"]
        .map(|name| entry.fields_v1.as_ref()?.0[name].as_object());
    let mut keys = maps.into_iter().flatten().flat_map(serde_json::Map::keys);
    keys.any(|key| key.strip_prefix("f:").is_some_and(|key| usage.sees(key)))
}
