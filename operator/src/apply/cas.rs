//! Changes the head by compare-and-swap, and settles writes whose result is unknown.

use std::time::Duration;

use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use quorate_client::ApiError;
use quorate_crds::{HealthState, head::Head, names};
use quorate_judge::{
    Key,
    decide::provenance_hash,
    observed::{HeadSnapshot, ObservedHead, PublishedHead, Version},
};
use quorate_resolve::compat::MergeRules;

use super::{Applier, ApplyError};
use crate::{api::call, revisions};

/// The most attempts for a write whose result is unknown.
const ATTEMPTS: u32 = 4;

impl Applier<'_> {
    /// Updates the rollout state in the head's annotations.
    pub(super) async fn update_rollout(
        &self,
        mut snapshot: HeadSnapshot,
        head: Head,
    ) -> Result<HeadSnapshot, ApplyError> {
        let ObservedHead::Owned(published) = &snapshot.observed else {
            return Err(ApplyError::Conflict);
        };
        let key = Key::of(self.config);
        self.store.begin_write(&key);
        match self.annotate(published, &head).await {
            Ok(resource_version) => {
                let version = Version {
                    resource_version,
                    ..published.version.clone()
                };
                snapshot.highest = snapshot.highest.max(head.rollout_state.highest);
                snapshot.observed = ObservedHead::Owned(PublishedHead {
                    version,
                    head,
                    ..published.clone()
                });
                self.store.end_write(&key, Some(snapshot.clone()));
                Ok(snapshot)
            }
            Err(error) => {
                self.store.end_write(&key, None);
                Err(error)
            }
        }
    }

    /// Replaces the head's annotations. The merge patch contains uid and resourceVersion, so it is
    /// a compare-and-swap that does not send the content. Returns the new resourceVersion.
    async fn annotate(&self, base: &PublishedHead, head: &Head) -> Result<String, ApplyError> {
        let key = Key::of(self.config);
        let name = names::head_name(&key.name);
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &key.namespace);
        let annotations = head.state_annotations();
        let params = PatchParams::default();
        let mut metadata = serde_json::json!({
            "uid": base.version.uid, "resourceVersion": base.version.resource_version,
            "annotations": annotations,
        });
        let had_health = *base.head.rollout_state.health != HealthState::default();
        if had_health && !annotations.contains_key(names::HEALTH_STATE) {
            metadata["annotations"][names::HEALTH_STATE] = serde_json::Value::Null;
        }
        head.template.patch(&base.head.template, &mut metadata);
        let patch = Patch::Merge(serde_json::json!({"metadata": metadata}));
        let written = repeat_until_known(&key, || {
            call(
                || format!("annotate Secret {}/{name}", key.namespace),
                secrets.patch_metadata(&name, &params, &patch),
            )
        });
        let current = match written.await {
            Err(error) if error.code() == Some(409) => {
                let current = call(
                    || format!("get Secret {}/{name}", key.namespace),
                    secrets.get_metadata(&name),
                )
                .await?;
                // The annotations are there if this very write caused the conflict.
                let is_written = annotations
                    .iter()
                    .all(|(name, value)| current.annotations().get(name) == Some(value));
                if !is_written {
                    return Err(ApplyError::Conflict);
                }
                current
            }
            Err(error) if error.code() == Some(404) => return Err(ApplyError::Conflict),
            written => written?,
        };
        Ok(current.resource_version().unwrap_or_default())
    }

    /// Replaces the head by compare-and-swap.
    pub(super) async fn compare_and_swap(
        &self,
        observed: &ObservedHead,
        head: &Head,
    ) -> Result<PublishedHead, ApplyError> {
        let key = Key::of(self.config);
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &key.namespace);
        let mut secret = head.to_head_secret(self.config);
        let name = secret.name_any();
        let base = match observed {
            ObservedHead::Owned(PublishedHead { version, .. })
            | ObservedHead::Damaged { version, .. } => Some(version),
            ObservedHead::Absent => None,
            ObservedHead::Predecessor | ObservedHead::Foreign { .. } => {
                return Err(ApplyError::Conflict);
            }
        };
        secret.metadata.uid = base.map(|version| version.uid.clone());
        secret.metadata.resource_version = base.map(|version| version.resource_version.clone());
        // One empty entry ends the tracking of field owners, which every pod would receive.
        secret.metadata.managed_fields = base.map(|_| vec![ManagedFieldsEntry::default()]);
        let params = PostParams::default();
        let verb = if base.is_some() { "update" } else { "create" };
        let description = || format!("{verb} Secret {}/{name}", key.namespace);
        let written = repeat_until_known(&key, || async {
            if base.is_some() {
                call(description, secrets.replace(&name, &params, &secret)).await
            } else {
                call(description, secrets.create(&params, &secret)).await
            }
        });
        match written.await {
            Ok(written) => Ok(PublishedHead {
                version: Version {
                    uid: written.uid().unwrap_or_default(),
                    resource_version: written.resource_version().unwrap_or_default(),
                },
                head: Head {
                    bundle: head.bundle.emptied(),
                    ..head.clone()
                },
                provenance: provenance_hash(&head.bundle),
                rules: MergeRules::of(&head.bundle),
            }),
            Err(error) if error.code() == Some(409) => {
                let current = call(
                    || format!("get Secret {}/{name}", key.namespace),
                    secrets.get(&name),
                );
                self.written_before(&current.await?, head)
            }
            Err(error) if error.code() == Some(404) && base.is_some() => Err(ApplyError::Conflict),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the current head if this very write caused the conflict. Chain value, inputs and
    /// provenance show whose write succeeded.
    fn written_before(&self, current: &Secret, head: &Head) -> Result<PublishedHead, ApplyError> {
        match revisions::head::classify(Some(current), self.config).0 {
            ObservedHead::Owned(published)
                if published.head.chain == head.chain
                    && published.head.inputs == head.inputs
                    && published.provenance == provenance_hash(&head.bundle) =>
            {
                Ok(published)
            }
            _ => Err(ApplyError::Conflict),
        }
    }
}

/// Repeats a compare-and-swap unchanged until its result is known. If the first write succeeded
/// without a response, the next one fails with 409.
async fn repeat_until_known<T, W: Future<Output = Result<T, ApiError>>>(
    key: &Key,
    write: impl Fn() -> W,
) -> Result<T, ApiError> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        match write().await {
            Err(error) if !error.is_rejection() && attempt < ATTEMPTS => {
                tracing::warn!(config = %key, attempt, %error, "the result of a write is unknown; repeating it");
                tokio::time::sleep(Duration::from_millis(50 << attempt)).await;
            }
            result => return result,
        }
    }
}
