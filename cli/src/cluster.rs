//! The connection to the API server: configured as for kubectl, with a timeout on every call and
//! errors that name the call and its object.

use std::{fmt::Debug, future::Future, sync::OnceLock, time::Duration};

use k8s_openapi::{NamespaceResourceScope, api::core::v1::Secret};
use kube::{Api, Client, Resource, api::ListParams};
use quorate_client::{ApiError, Raw, list_patiently};
use quorate_crds::{ConfigReplica, DistributedConfig};
use serde::de::DeserializeOwned;

use crate::{
    dry_run,
    exit::{CliError, Exit, Result},
    kubeconfig,
    options::{DryRun, Target},
    overload,
    printer::note,
};

/// The `--request-timeout` of this process.
static REQUEST_TIMEOUT: OnceLock<Duration> = OnceLock::new();

/// Returns the timeout of one call.
#[must_use]
pub fn request_timeout() -> Duration {
    match REQUEST_TIMEOUT.get() {
        None => Duration::from_secs(15),
        // The client still ends a connection that has gone silent.
        Some(&Duration::ZERO) => Duration::MAX,
        Some(timeout) => *timeout,
    }
}

/// A client with the user's credentials, and the selected namespace.
#[derive(Clone)]
pub struct Cluster {
    /// The client.
    pub client: Client,
    /// The selected namespace.
    pub namespace: String,
    /// The namespaces to which a list of all is limited, if the user has named several.
    pub named: Vec<String>,
    /// Whether the API server takes the client for the pod that it runs in.
    pub has_pod_token: bool,
}

impl Cluster {
    /// Connects by the same rules as kubectl: options first, then the kubeconfig.
    ///
    /// # Errors
    /// Fails when there is no usable kubeconfig.
    pub fn connect(target: &Target) -> Result<Self> {
        let unusable = |error: &dyn std::fmt::Display| {
            CliError::new(format!(
                "cannot connect to an API server: {error}; set KUBECONFIG, --kubeconfig or --context"
            ))
        };
        let config = kubeconfig::config(target).map_err(|error| unusable(&error))?;
        if config.auth_info.impersonate.is_none()
            && (target.as_uid.is_some() || !target.as_group.is_empty())
        {
            return Err(CliError::new("--as-group and --as-uid require --as"));
        }
        if let Some(timeout) = target.request_timeout {
            REQUEST_TIMEOUT.get_or_init(|| timeout);
        }
        let namespace = target
            .namespace
            .clone()
            .unwrap_or_else(|| config.default_namespace.clone());
        let has_pod_token = quorate_client::has_pod_token(&config.auth_info);
        let client = quorate_client::client(config).map_err(|error| unusable(&error))?;
        let client = overload::client(client);
        let client = match target.dry_run {
            DryRun::None => client,
            DryRun::Server => dry_run::client(client),
        };
        Ok(Self {
            client,
            namespace,
            named: Vec::new(),
            has_pod_token,
        })
    }

    /// The same connection for another namespace.
    #[must_use]
    pub fn within(&self, namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            ..self.clone()
        }
    }

    /// The configs of the namespace.
    #[must_use]
    pub fn configs(&self) -> Api<DistributedConfig> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The Secrets of the namespace.
    #[must_use]
    pub fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The ConfigReplicas of the namespace: the reports of its pods.
    #[must_use]
    pub fn replicas(&self) -> Api<ConfigReplica> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Reads the config of this name.
    ///
    /// # Errors
    /// Fails when the config does not exist, or the API server fails.
    pub async fn config(&self, name: &str) -> Result<DistributedConfig> {
        let what = format!("DistributedConfig {}/{name}", self.namespace);
        let config = call(&format!("get {what}"), self.configs().get_opt(name)).await?;
        config.ok_or_else(|| CliError::not_found(format!("{what} does not exist")))
    }

    /// Checks that an object which users create exists, so that a missing one gets a clear error.
    ///
    /// # Errors
    /// Fails when the object does not exist, or the API server fails.
    pub async fn ensure_exists<K>(&self, name: &str) -> Result<()>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let what = format!("{} {}/{name}", K::kind(&()), self.namespace);
        let api: Api<K> = Api::namespaced(self.client.clone(), &self.namespace);
        match call(&format!("get {what}"), api.get_metadata_opt(name)).await? {
            Some(_) => Ok(()),
            None => Err(CliError::not_found(format!(
                "{what} does not exist: create it with kubectl apply"
            ))),
        }
    }
}

impl From<ApiError> for CliError {
    fn from(error: ApiError) -> Self {
        let exit = if error.code() == Some(404) {
            Exit::NotFound
        } else {
            Exit::Error
        };
        Self {
            exit,
            message: with_role_advice(error.to_string(), error.cause.status()),
        }
    }
}

/// Adds the role to bind to the message of a call that RBAC has refused.
pub(crate) fn with_role_advice(message: String, status: Option<&kube::core::Status>) -> String {
    match status.and_then(quorate_client::role_advice) {
        Some(advice) => format!("{message}. {advice}"),
        None => message,
    }
}

/// Runs one call with a timeout, within which it is repeated if the API server asks for that.
///
/// # Errors
/// Returns an [`ApiError`] that names the call.
pub async fn call<T>(
    name: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> std::result::Result<T, ApiError> {
    let request = overload::repeating(request_timeout(), Box::pin(request));
    quorate_client::call(request_timeout(), || name.to_owned(), request).await
}

/// Lists objects. An unreadable one is left out, and a note says so.
///
/// # Errors
/// Returns an [`ApiError`] that names the call.
pub async fn list_readable<K>(
    api: &Api<K>,
    params: &ListParams,
) -> std::result::Result<Vec<K>, ApiError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned,
{
    Ok(list_views(api, params, Some).await?.readable)
}

/// The views of listed objects.
pub struct Views<V> {
    /// Those of the readable objects.
    pub readable: Vec<V>,
    /// Whether others were left out.
    pub has_unreadable: bool,
}

/// Lists like [`list_readable`], but keeps only a view of each object.
///
/// # Errors
/// Returns an [`ApiError`] that names the call.
pub async fn list_views<K, V>(
    api: &Api<K>,
    params: &ListParams,
    view: impl Fn(K) -> Option<V>,
) -> std::result::Result<Views<V>, ApiError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned,
{
    let (kind, mut readable, mut has_unreadable) = (K::kind(&()), Vec::new(), false);
    let each = |raw: Raw<K>| match raw.parse() {
        Ok(object) => readable.extend(view(object)),
        Err(error) => {
            has_unreadable = true;
            note(&format!("not listed: {kind} {error}"));
        }
    };
    let listed = list_patiently(api, params, request_timeout(), each).await;
    listed.map_err(|cause| ApiError {
        call: format!("list {kind}s"),
        cause,
    })?;
    Ok(Views {
        readable,
        has_unreadable,
    })
}
