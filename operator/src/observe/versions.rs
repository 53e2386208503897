//! The current versions of all sources and heads of a scope, by two consistent lists of metadata.

use std::collections::{BTreeSet, HashMap, HashSet};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    api::{ListParams, ObjectMeta},
    core::PartialObjectMeta,
};
use quorate_client::{ApiError, Raw};
use quorate_crds::names;
use quorate_judge::{
    Key,
    observed::{Version, key_of},
};
use quorate_resolve::{SourceKind, SourceRef};

use super::Scope;

/// The versions of the objects that configs use.
#[derive(Default)]
pub struct Versions {
    /// In the form of `status.observedSources`.
    sources: HashMap<String, String>,
    heads: HashMap<Key, Version>,
    candidates: HashSet<Key>,
}

impl Versions {
    /// Lists heads, candidates, and those of these sources that are in the scope.
    pub async fn list(scope: Scope<'_>, sources: BTreeSet<SourceRef>) -> Result<Self, ApiError> {
        let (store, mut versions) = (&scope.operator.store, Self::default());
        let has_maps = sources.iter().any(|of| of.kind == SourceKind::ConfigMap);
        let is_config = |of: &SourceRef| of.kind == SourceKind::DistributedConfig;
        for source in sources
            .into_iter()
            .filter(|of| is_config(of) || scope.covers(&of.namespace))
        {
            let generation = (store.config(&key_of(&source)))
                .filter(|_| is_config(&source))
                .and_then(|config| Some(config.metadata.generation?.to_string()));
            (versions.sources).insert(source.to_string(), generation.unwrap_or_default());
        }
        if has_maps {
            let each = |raw: Raw<PartialObjectMeta<ConfigMap>>| {
                versions.record(SourceKind::ConfigMap, raw.identity());
            };
            scope.list(&ListParams::default(), each).await?;
        }
        let each = |raw: Raw<PartialObjectMeta<Secret>>| {
            let secret = raw.identity();
            versions.record(SourceKind::Secret, secret);
            let config = |suffix: String| {
                let key = Key::from(secret).without_suffix(&suffix);
                key.filter(|key| store.config(key).is_some())
            };
            versions
                .candidates
                .extend(config(names::candidate_name("")));
            if let Some(key) = config(names::head_name("")) {
                let version = Version {
                    uid: secret.uid.clone().unwrap_or_default(),
                    resource_version: secret.resource_version.clone().unwrap_or_default(),
                };
                versions.heads.insert(key, version);
            }
        };
        let params = ListParams::default().fields(&format!("type!={}", names::REVISION_TYPE));
        scope.list(&params, each).await?;
        Ok(versions)
    }

    fn record(&mut self, kind: SourceKind, object: &ObjectMeta) {
        let Key { namespace, name } = object.into();
        let source = SourceRef {
            kind,
            namespace,
            name,
        };
        if let Some(version) = self.sources.get_mut(&source.to_string()) {
            *version = object.resource_version.clone().unwrap_or_default();
        }
    }

    /// Whether a source has this version, which is empty for a missing one. That is never known of
    /// a ConfigMap or Secret in another scope, or of ConfigMaps that are selected by label.
    pub fn has(&self, source: &str, version: &str) -> bool {
        self.sources.get(source).is_some_and(|own| own == version)
    }

    /// The version of a config's head, if it has one and no candidate.
    pub fn idle_head(&self, key: &Key) -> Option<&Version> {
        self.heads
            .get(key)
            .filter(|_| !self.candidates.contains(key))
    }
}
