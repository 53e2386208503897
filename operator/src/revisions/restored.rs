//! Adopts the Secrets that come from a backup, which has kept their labels and dropped their owner.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt,
    api::{ObjectMeta, Patch, PatchParams},
};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, head::owner, names};
use quorate_judge::Key;
use serde_json::json;

use crate::api::call;

/// Whether the Secret has no owner, and was made for a config of this name. Check its type too,
/// since that is what only the operator and those who restore may write.
pub(super) fn is_restored(secret: &impl ResourceExt, config: &DistributedConfig) -> bool {
    secret.owner_references().is_empty()
        && secret.labels().get(names::LABEL_CONFIG) == config.metadata.name.as_ref()
}

/// Makes the config the owner of Secrets, in the versions that were read. Returns the last one as
/// it is then, or `None` if the config is gone.
pub(super) async fn adopt(
    client: &Client,
    config: &DistributedConfig,
    restored: &[ObjectMeta],
) -> Result<Option<Secret>, ApiError> {
    let key = Key::of(config);
    // A deletion with `--cascade=orphan` drops the owner too, and the watch of configs may lag.
    let configs: Api<DistributedConfig> = Api::namespaced(client.clone(), &key.namespace);
    let current = call(
        || format!("get DistributedConfig {key}"),
        configs.get_metadata(&key.name),
    );
    if found(current.await)?.is_none_or(|current| {
        current.metadata.uid != config.metadata.uid || current.metadata.deletion_timestamp.is_some()
    }) {
        return Ok(None);
    }
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &key.namespace);
    let (params, mut last) = (PatchParams::default(), None);
    for secret in restored {
        let name = secret.name.as_deref().unwrap_or_default();
        let mut metadata = json!({
            "uid": secret.uid, "resourceVersion": secret.resource_version,
            "ownerReferences": [owner(config)],
        });
        // The term of another cluster's leader would fence off this one.
        let has_token = |all: &BTreeMap<String, String>| all.contains_key(names::FENCING_TOKEN);
        if name == names::head_name(&key.name) && secret.annotations.iter().any(has_token) {
            metadata["annotations"] = json!({names::FENCING_TOKEN: null});
        }
        let patch = Patch::Merge(json!({"metadata": metadata}));
        let adopted = call(
            || format!("adopt Secret {}/{name}", key.namespace),
            secrets.patch(name, &params, &patch),
        );
        last = Some(adopted.await?);
    }
    Ok(last)
}
