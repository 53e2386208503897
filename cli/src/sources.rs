//! The objects that a config refers to, read with the user's own permissions.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use quorate_client::ApiError;
use quorate_crds::DistributedConfig;
use quorate_resolve::{Keys, SourceKind, SourceRef, Sources, required};

use crate::{
    cluster::{Cluster, call},
    exit::CliError,
};

/// Reads all objects that a config depends on.
///
/// # Errors
/// Fails when an object cannot be read, and names it.
pub async fn fetch_all(cluster: &Cluster, config: &DistributedConfig) -> Result<Sources, CliError> {
    complete(cluster, config, Sources::default()).await
}

/// Reads those that `sources` lacks.
///
/// # Errors
/// Fails when an object cannot be read, and names it.
pub async fn complete(
    cluster: &Cluster,
    config: &DistributedConfig,
    mut sources: Sources,
) -> Result<Sources, CliError> {
    loop {
        let missing = required(config, &sources);
        if missing.is_empty() {
            return Ok(sources);
        }
        for reference in missing {
            fetch(cluster, &reference, &mut sources).await?;
        }
    }
}

/// Reads the keys of a ConfigMap or Secret.
///
/// # Errors
/// Fails when the object does not exist, or cannot be read.
pub async fn keys(cluster: &Cluster, reference: &SourceRef) -> Result<Arc<Keys>, CliError> {
    let mut sources = Sources::default();
    fetch(cluster, reference, &mut sources).await?;
    let keys = sources.keys.remove(reference).flatten();
    keys.ok_or_else(|| CliError::not_found(format!("{reference} does not exist")))
}

async fn fetch(
    cluster: &Cluster,
    reference: &SourceRef,
    sources: &mut Sources,
) -> Result<(), ApiError> {
    let what = format!("get {reference}");
    let (namespace, name) = (&reference.namespace, &reference.name);
    match reference.kind {
        SourceKind::DistributedConfig => {
            let api: Api<DistributedConfig> = Api::namespaced(cluster.client.clone(), namespace);
            let found = call(&what, api.get_opt(name)).await?;
            sources
                .configs
                .insert(reference.clone(), found.map(Arc::new));
        }
        SourceKind::ConfigMap => {
            let api: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), namespace);
            let found = call(&what, api.get_opt(name)).await?;
            sources.keys.insert(
                reference.clone(),
                found.map(|map| Arc::new(Keys::from(&map))),
            );
        }
        SourceKind::Secret => {
            let api: Api<Secret> = Api::namespaced(cluster.client.clone(), namespace);
            let found = call(&what, api.get_opt(name)).await?;
            sources.keys.insert(
                reference.clone(),
                found.map(|secret| Arc::new(Keys::from(&secret))),
            );
        }
    }
    Ok(())
}
