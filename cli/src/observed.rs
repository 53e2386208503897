//! Whether the status of a config describes its sources as they are.
//!
//! A change of a ConfigMap, a Secret or a protected workload leaves the config's generation as it
//! is, so a status from before that change looks current.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Api, ApiResource, DynamicObject};
use quorate_crds::{DistributedConfig, Phase, head::Head};
use quorate_resolve::{Sources, references};

use crate::{
    cluster::{Cluster, call},
    exit::Result,
    printer::note,
    protection,
};

/// The reasons of `Ready` for which the operator reads no sources.
const UNREAD: [&str; 2] = ["OverBudget", "Unreadable"];

/// The version of each source when it was first read; `None` if the user may not read it.
#[derive(Default)]
pub struct Awaited {
    versions: BTreeMap<String, Option<String>>,
    is_quiet: bool,
}

impl Awaited {
    /// Says nothing about sources that the user may not read.
    pub fn quiet() -> Self {
        Self {
            is_quiet: true,
            ..Self::default()
        }
    }

    /// Returns a source whose version the status does not describe yet. Reads only metadata.
    ///
    /// # Errors
    /// Fails when the API server does.
    pub async fn unobserved(
        &mut self,
        cluster: &Cluster,
        config: &DistributedConfig,
    ) -> Result<Option<String>> {
        let Some(status) = &config.status else {
            return Ok(None);
        };
        let mut ready = status.conditions.iter().filter(|c| c.type_ == "Ready");
        if ready.any(|c| c.status == "Unknown" || UNREAD.contains(&c.reason.as_str())) {
            return Ok(None);
        }
        for (source, observed) in &status.observed_sources {
            let covers = |wanted: &Option<String>| {
                wanted
                    .as_ref()
                    .is_none_or(|wanted| is_at_least(observed, wanted))
            };
            if self.versions.get(source).is_some_and(covers) {
                continue;
            }
            // The version that was read first may have been deleted since.
            let current = version(cluster, source, self.is_quiet).await?;
            if current.as_ref().is_some_and(|current| current != observed) {
                self.versions.entry(source.clone()).or_insert(current);
                return Ok(Some(source.clone()));
            }
            self.versions.insert(source.clone(), current);
        }
        Ok(None)
    }
}

/// Whether the operator has found that the spec and the sources, as they are now, give this
/// revision. That holds across versions, which may render the same values in other forms.
///
/// # Errors
/// Fails when the API server does.
pub async fn gives(cluster: &Cluster, config: &DistributedConfig, head: &Head) -> Result<bool> {
    let Some(status) = config.status.as_ref().filter(|status| {
        status.phase == Some(Phase::Published)
            && status.hash.as_ref() == Some(&head.hash)
            && status.reported_generation() >= config.metadata.generation
            && status.waiting_sources.is_empty()
            && status
                .conditions
                .iter()
                .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    }) else {
        return Ok(false);
    };
    // A status that an earlier release has stored may name no source.
    let mut named = references(config, &Sources::default()).into_iter();
    if !named.all(|source| status.observed_sources.contains_key(&source.to_string())) {
        return Ok(false);
    }
    for (source, observed) in &status.observed_sources {
        if version(cluster, source, false).await?.as_ref() != Some(observed) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a version that a status names is this one, or a later one.
pub fn is_at_least(observed: &str, wanted: &str) -> bool {
    let numbers = observed
        .parse::<u128>()
        .ok()
        .zip(wanted.parse::<u128>().ok());
    numbers.map_or(observed == wanted, |(observed, wanted)| observed >= wanted)
}

/// Reads the version of `KIND NAMESPACE/NAME`, in the form of `status.observedSources`.
async fn version(cluster: &Cluster, source: &str, is_quiet: bool) -> Result<Option<String>> {
    let [kind, namespace, name] = source.split([' ', '/']).collect::<Vec<_>>()[..] else {
        return Ok(None);
    };
    let resource = match kind {
        "ConfigMap" => ApiResource::erase::<ConfigMap>(&()),
        "Secret" => ApiResource::erase::<Secret>(&()),
        "DistributedConfig" => ApiResource::erase::<DistributedConfig>(&()),
        "Deployment" | "StatefulSet" | "DaemonSet" => protection::resource(kind),
        _ => return Ok(None),
    };
    let api: Api<DynamicObject> =
        Api::namespaced_with(cluster.client.clone(), namespace, &resource);
    let metadata = match call(&format!("get {source}"), api.get_metadata_opt(name)).await {
        Ok(object) => object.map_or_default(|object| object.metadata),
        Err(error) if error.code() == Some(403) => {
            if !is_quiet {
                note(&format!("the status may be older than a source: {error}"));
            }
            return Ok(None);
        }
        Err(error) => return Err(error.into()),
    };
    let version = match kind {
        "ConfigMap" | "Secret" => metadata.resource_version,
        _ => metadata.generation.map(|number| number.to_string()),
    };
    Ok(Some(version.unwrap_or_default()))
}
