//! Calls to the API server, with the operator's time limit, and the scopes of lists and watches.

use std::{future::Future, time::Duration};

use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, GroupVersionKind},
    core::NamespaceResourceScope,
};
use quorate_client::{ApiError, Raw};
use quorate_crds::WorkloadKind;
use quorate_judge::{Key, observed::TemplateKind};

/// The time limit of a call.
pub const CALL_LIMIT: Duration = Duration::from_secs(10);

/// Returns when to repeat a step that has failed: soon during an outage, and else after `usual`.
#[must_use]
pub fn retry_delay(error: &ApiError, usual: Duration) -> Duration {
    if error.cause.is_outage() {
        Duration::from_secs(1)
    } else {
        usual
    }
}

/// Runs a call with the time limit. An error comes after the wait that the API server asks for, so
/// that no retry is early.
///
/// # Errors
/// [`ApiError`], which names the call.
pub async fn call<T>(
    name: impl FnOnce() -> String,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, ApiError> {
    quorate_client::call_patiently(CALL_LIMIT, name, request).await
}

/// Reads an object by quorum, without parsing it.
///
/// # Errors
/// Those of the API server.
pub async fn get_raw<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
    client: &Client,
    key: &Key,
) -> kube::Result<Raw<K>> {
    quorate_client::get(Api::namespaced(client.clone(), &key.namespace), &key.name).await
}

/// The scopes to list or watch for these namespaces: each of them, or for none a single scope
/// (`None`), which is all.
#[must_use]
pub fn scopes(namespaces: &[String]) -> Vec<Option<&str>> {
    if namespaces.is_empty() {
        vec![None]
    } else {
        namespaces.iter().map(|name| Some(name.as_str())).collect()
    }
}

/// The objects of one kind in a scope.
#[must_use]
pub fn in_scope<K>(client: Client, scope: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    match scope {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    }
}

/// The resource of a workload, or of a version of its template.
pub(crate) fn resource(kind: TemplateKind) -> ApiResource {
    let (group, version, kind) = match kind {
        TemplateKind::Workload(WorkloadKind::Rollout) => {
            ("argoproj.io", "v1alpha1", "Rollout".into())
        }
        TemplateKind::Workload(kind) => ("apps", "v1", format!("{kind:?}")),
        kind => ("apps", "v1", format!("{kind:?}")),
    };
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &kind))
}

/// The objects of that resource in a namespace.
pub(crate) fn of_kind(client: &Client, namespace: &str, kind: TemplateKind) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), namespace, &resource(kind))
}
