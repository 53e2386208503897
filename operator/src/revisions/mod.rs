//! The Secrets in which a config's revisions are stored: the published head, the candidate and the
//! log.
//!
//! Calls the API server.

pub mod candidate;
pub mod head;
pub mod inputs;
pub mod log;
mod restored;

use futures::TryFutureExt;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, Preconditions},
};
use quorate_client::ApiError;
use quorate_crds::DistributedConfig;

use crate::api::call;

/// Whether the config owns the object.
#[must_use]
pub fn is_owned(object: &impl ResourceExt, config: &DistributedConfig) -> bool {
    object
        .owner_references()
        .iter()
        .any(|owner| Some(&owner.uid) == config.metadata.uid.as_ref())
}

/// Whether any config owns the object. If [`is_owned`] is false, it is a deleted one of the same
/// name.
#[must_use]
pub fn is_of_a_config(object: &impl ResourceExt) -> bool {
    object
        .owner_references()
        .iter()
        .any(|owner| owner.kind == "DistributedConfig")
}

/// Deletes the Secret with this uid, not a newer one of its name. One that is gone or was replaced
/// is no error.
async fn delete(client: &Client, namespace: &str, name: &str, uid: &str) -> Result<(), ApiError> {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let preconditions = Preconditions {
        uid: Some(uid.to_owned()),
        resource_version: None,
    };
    let params = DeleteParams {
        preconditions: Some(preconditions),
        ..DeleteParams::default()
    };
    let deletion = secrets.delete(name, &params).map_ok(|_| ());
    match call(|| format!("delete Secret {namespace}/{name}"), deletion).await {
        Err(error) if !matches!(error.code(), Some(404 | 409)) => Err(error),
        _ => Ok(()),
    }
}
