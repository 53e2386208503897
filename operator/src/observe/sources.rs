//! Reads the sources that a config refers to.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt};
use quorate_crds::DistributedConfig;
use quorate_resolve::{Keys, SourceKind, SourceRef, references, required};

use super::{ReadError, configs, selected};
use crate::{
    Key, Operator,
    api::{ApiError, call, found},
    store::{
        MAX_RUNS_OF_NAMESPACE, SourceChange, SourceContent, SourceSnapshot, SourceWrite,
        is_same_spec, key_of,
    },
};

/// The most sources of a config that are fetched at the same time.
const FETCHES: usize = 4;

/// Where sources are read from.
#[derive(Clone, Copy)]
pub(super) enum Consistency {
    /// From the cache where possible, which is as recent as the watches.
    Cached,
    /// By quorum.
    Quorum,
}

/// Gathers all sources of a config. Follows references until there are no new ones.
///
/// Also returns the configs that the operator cannot read, so that they may or may not exist.
///
/// # Errors
/// Those of the API server. A missing source is no error.
pub(super) async fn read_sources(
    operator: &Operator,
    config: &DistributedConfig,
    consistency: Consistency,
) -> Result<(SourceSnapshot, BTreeSet<SourceRef>), ReadError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    let (mut sources, mut unknown_configs) = (SourceSnapshot::default(), BTreeSet::new());
    let limit = store.budget() / MAX_RUNS_OF_NAMESPACE;
    loop {
        store.set_references(&key, references(config, &sources.content));
        let mut needed = store.protections.sources(&key);
        needed.retain(|source| !sources.content.keys.contains_key(source));
        needed.extend(required(config, &sources.content));
        if needed.is_empty() {
            let room = limit - sources.bytes;
            if let Some([members, before]) =
                Box::pin(selected::read(operator, config, consistency, room)).await?
            {
                sources.add_selected(&members, &before);
            }
            return Ok((sources, unknown_configs));
        }
        let unfetched = match consistency {
            Consistency::Cached => store.fill(&needed, &mut sources),
            Consistency::Quorum => store.bypass_cache(&needed),
        };
        let mut read = stream::iter(unfetched.configs)
            .map(|target| async move {
                match read_unlisted_config(operator, &target).await {
                    Ok(found) => Ok((target, found)),
                    Err(error) => Err(ReadError::Source {
                        source_ref: target,
                        error,
                    }),
                }
            })
            .buffer_unordered(FETCHES);
        while sources.bytes <= limit
            && let Some((target, found)) = read.try_next().await?
        {
            let config = match found {
                ReadConfig::Found { config, weight } => {
                    sources.bytes += weight;
                    Some(config)
                }
                ReadConfig::Missing => None,
                ReadConfig::Unknown => {
                    unknown_configs.insert(target.clone());
                    None
                }
            };
            sources.content.configs.insert(target, config);
        }
        let mut fetched = stream::iter(unfetched.contents)
            .map(|(source, epoch)| async move {
                match fetch(client, &source).await {
                    Ok(content) => {
                        store.cache_content(&source, epoch, content.clone());
                        Ok((source, content))
                    }
                    Err(error) => Err(ReadError::Source {
                        source_ref: source,
                        error,
                    }),
                }
            })
            .buffer_unordered(FETCHES);
        while sources.bytes <= limit
            && let Some((source, content)) = fetched.try_next().await?
        {
            content.add_to(&source, &mut sources);
        }
        if sources.bytes > limit {
            return Err(ReadError::OverBudget(limit));
        }
    }
}

/// Caches the ConfigMaps and Secrets that a config refers to, while the cache has room.
pub async fn cache_sources(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let store = &operator.store;
    let references = store.follow_references(config);
    let unfetched = store.fill(&references, &mut SourceSnapshot::default());
    for (source, epoch) in unfetched.contents {
        if store.has_room_for_content() {
            store.cache_content(&source, epoch, fetch(&operator.client, &source).await?);
        }
    }
    Ok(())
}

/// The result of reading a config that another one takes in.
enum ReadConfig {
    /// `weight` is what the run holds beside the store.
    Found {
        config: Arc<DistributedConfig>,
        weight: usize,
    },
    Missing,
    /// The operator may not or cannot read it.
    Unknown,
}

/// Reads a config by quorum, so that no run waits for the watch or the list of its namespace.
async fn read_unlisted_config(
    operator: &Operator,
    target: &SourceRef,
) -> Result<ReadConfig, ApiError> {
    let key = key_of(target);
    if !operator.serves(&key.namespace) || operator.store.withheld(&key).is_some() {
        return Ok(ReadConfig::Unknown);
    }
    let raw = match configs::read(operator, &key).await {
        Ok(Some(raw)) => raw,
        Ok(None) => return Ok(ReadConfig::Missing),
        Err(error) if error.is_rejection() => return Ok(ReadConfig::Unknown),
        Err(error) => return Err(error),
    };
    if let Some(config) = operator.store.config(&key)
        && is_same_spec(&config.metadata, raw.identity())
    {
        return Ok(ReadConfig::Found { config, weight: 0 });
    }
    let found = |config| ReadConfig::Found {
        config: Arc::new(config),
        weight: raw.weight(),
    };
    Ok(configs::parse(&raw).map_or(ReadConfig::Unknown, found))
}

/// Reads a ConfigMap or Secret by quorum.
///
/// # Errors
/// Those of the API server. A missing source is no error.
pub async fn fetch(client: &Client, source: &SourceRef) -> Result<SourceContent, ApiError> {
    let name = || format!("get {source}");
    Ok(match source.kind {
        SourceKind::ConfigMap => {
            let api: Api<ConfigMap> = Api::namespaced(client.clone(), &source.namespace);
            let map = found(call(name, api.get(&source.name)).await)?;
            let binary = map.as_ref().and_then(|map| map.binary_data.as_ref());
            SourceContent {
                binary_keys: binary.map(|all| all.keys().cloned().collect()),
                ..content(map, source)
            }
        }
        SourceKind::Secret => {
            let api: Api<Secret> = Api::namespaced(client.clone(), &source.namespace);
            content(found(call(name, api.get(&source.name)).await)?, source)
        }
        // Configs are in the state, not fetched here.
        SourceKind::DistributedConfig => SourceContent::default(),
    })
}

fn content<K: ResourceExt>(object: Option<K>, source: &SourceRef) -> SourceContent
where
    for<'a> Keys: From<&'a K>,
{
    object.map_or_else(SourceContent::default, |object| SourceContent {
        resource_version: object.resource_version(),
        uid: object.uid(),
        keys: Some(Arc::new(Keys::from(&object))),
        has_controller: (object.owner_references().iter()).any(|of| of.controller == Some(true)),
        changed: SourceChange::of(&object, &source.kind.to_string()),
        write: SourceWrite::of(&object),
        binary_keys: None,
    })
}
