//! Finds out by consistent reads whether the objects that a run has seen have changed since.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
};
use quorate_client::{ApiError, found};
use quorate_judge::observed::TemplateKind;
use quorate_resolve::workload::is_name;

use crate::api::{call, resource};

/// Whether an object of this namespace has another version than the one that was `seen`, which has
/// the form of `status.observedSources`.
///
/// # Errors
/// Those of the API server.
pub async fn has_changed(
    client: &Client,
    namespace: &str,
    seen: impl IntoIterator<Item = (String, String)>,
) -> Result<bool, ApiError> {
    for (object, seen) in Vec::from_iter(seen) {
        let version = version(client, namespace, &object).await?;
        if version.is_some_and(|version| version != seen) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The version of `KIND NAMESPACE/NAME`. Returns `None` for what a release in this namespace does
/// not write beside the config.
async fn version(
    client: &Client,
    namespace: &str,
    object: &str,
) -> Result<Option<String>, ApiError> {
    let [kind, of_namespace, name] = object.split([' ', '/']).collect::<Vec<_>>()[..] else {
        return Ok(None);
    };
    let (resource, is_workload) = match (kind, kind.parse()) {
        _ if of_namespace != namespace || !is_name(name) => return Ok(None),
        ("ConfigMap", _) => (ApiResource::erase::<ConfigMap>(&()), false),
        ("Secret", _) => (ApiResource::erase::<Secret>(&()), false),
        (_, Ok(kind)) => (resource(TemplateKind::Workload(kind)), true),
        (_, Err(_)) => return Ok(None),
    };
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
    let read = found(call(|| format!("get {object}"), api.get_metadata(name)).await)?;
    let metadata = read.map_or_default(|read| read.metadata);
    let version = if is_workload {
        metadata.generation.map(|number| number.to_string())
    } else {
        metadata.resource_version
    };
    Ok(Some(version.unwrap_or_default()))
}
