//! The objects that a config refers to, read with the user's own permissions.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, ResourceExt, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, names};
use quorate_resolve::{
    Keys, SourceKind, SourceRef, Sources, config_reference,
    files_from::{Labelled, selections},
    merged_configs, required,
};

use crate::{
    cluster::{Cluster, call, list_readable},
    exit::CliError,
    revision_store, shared,
};

/// Reads all objects that a config depends on.
///
/// # Errors
/// Fails when an object cannot be read, and names it.
pub async fn fetch_all(cluster: &Cluster, config: &DistributedConfig) -> Result<Sources, CliError> {
    let mut sources = Sources::default();
    loop {
        let missing = required(config, &sources);
        if missing.is_empty() {
            select(cluster, config, &mut sources).await?;
            Box::pin(shared::read(cluster, config, &mut sources)).await?;
            return Ok(sources);
        }
        for reference in missing {
            let is_read = reference.kind != SourceKind::DistributedConfig
                || merged_configs(config, &sources).into_iter().any(|user| {
                    (user.spec.config_refs())
                        .any(|target| config_reference(user, target) == reference)
                });
            match fetch(cluster, &reference, &mut sources).await {
                // A config behind a published file could only show a cycle.
                Err(error) if !is_read && error.code() == Some(403) => {
                    sources.configs.insert(reference, None);
                }
                result => result?,
            }
        }
    }
}

/// Adds the ConfigMaps that the config selects, and the files that they keep if they are held back.
async fn select(
    cluster: &Cluster,
    config: &DistributedConfig,
    sources: &mut Sources,
) -> Result<(), CliError> {
    let selections = selections(config).unwrap_or_default();
    if selections.is_empty() {
        return Ok(());
    }
    for selection in &selections {
        let params = ListParams::default().labels(&selection.selector.to_string());
        let client = || cluster.client.clone();
        let apis: Vec<Api<ConfigMap>> = match &selection.namespaces {
            Some(named) => named
                .iter()
                .map(|of| Api::namespaced(client(), of))
                .collect(),
            None => vec![Api::all(client())],
        };
        for api in apis {
            for map in list_readable(&api, &params).await? {
                let reference = SourceRef {
                    kind: SourceKind::ConfigMap,
                    namespace: map.namespace().unwrap_or_default(),
                    name: map.name_any(),
                };
                sources
                    .labelled
                    .entry(reference)
                    .or_insert_with(|| Labelled {
                        labels: map.labels().clone(),
                        keys: Ok(Arc::new(Keys::from(&map))),
                    });
            }
        }
    }
    // The caller reports a head that cannot be read.
    let name = names::head_name(&config.name_any());
    let head = revision_store::read(cluster, config, &name, names::HEAD_TYPE).await;
    sources.published = head.ok().flatten().map(|head| Arc::new(head.bundle));
    Ok(())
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

pub(crate) async fn fetch(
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
