//! Reads the sources that a config refers to.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, head::Head, names};
use quorate_judge::{
    Key,
    observed::{
        Published, SourceChange, SourceContent, SourceSnapshot, SourceWrite, key_of, watched,
    },
};
use quorate_resolve::{
    Keys, SourceKind, SourceRef, required,
    shared::{self, Publication},
};

use super::{ReadError, configs, selected};
use crate::{
    Operator,
    api::call,
    store::{MAX_RUNS_OF_NAMESPACE, is_same_spec},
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
        store.set_references(&key, watched(config, &sources.content));
        let mut needed = store.protections.sources(&key);
        needed.retain(|source| !sources.content.keys.contains_key(source));
        needed.extend(required(config, &sources.content));
        if needed.is_empty() {
            Box::pin(read_shared(operator, config, consistency, &mut sources)).await?;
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

/// Adds the published files of other configs, whose consent the sources already show.
async fn read_shared(
    operator: &Operator,
    config: &DistributedConfig,
    consistency: Consistency,
    sources: &mut SourceSnapshot,
) -> Result<(), ReadError> {
    let limit = operator.store.budget() / MAX_RUNS_OF_NAMESPACE;
    let wanted = Vec::from_iter(shared::wanted(config, &sources.content));
    // All files of one config come from one read.
    for files in wanted.chunk_by(|one, next| one.config == next.config) {
        let secret = files[0].secret();
        let content = match (operator.store.content(&secret), consistency) {
            ((_, Some(cached)), Consistency::Cached) => cached,
            ((epoch, _), _) => {
                let fetched = fetch(&operator.client, &secret).await;
                let fetched = fetched.map_err(|error| ReadError::Source {
                    source_ref: secret.clone(),
                    error,
                })?;
                operator
                    .store
                    .cache_content(&secret, epoch, fetched.clone());
                fetched
            }
        };
        for file in files {
            sources.add_shared(file.clone(), &content);
        }
        if sources.bytes > limit {
            return Err(ReadError::OverBudget(limit));
        }
    }
    Ok(())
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
            let secret = found(call(name, api.get(&source.name)).await)?;
            let published = match &secret {
                Some(secret) => Box::pin(published(&api, secret)).await?,
                None => None,
            };
            let content = content(secret, source);
            SourceContent {
                changed: published.as_deref().map_or(content.changed, change_behind),
                published,
                ..content
            }
        }
        // Configs are in the state, not fetched here.
        SourceKind::DistributedConfig => SourceContent::default(),
    })
}

/// Reads a config's published Secret, and the last revision that has passed if that is another.
async fn published(
    secrets: &Api<Secret>,
    secret: &Secret,
) -> Result<Option<Arc<Published>>, ApiError> {
    let verified = |secret: &Secret, type_: &str| {
        (secret.type_.as_deref() == Some(type_)).then(|| Head::from_secret(secret).ok())?
    };
    let config = secret.labels().get(names::LABEL_CONFIG);
    let Some((config, head)) = config.zip(verified(secret, names::HEAD_TYPE)) else {
        return Ok(None);
    };
    let mut earlier = None;
    if let Some(revision) = Publication::earlier_revision(&head) {
        let name = names::revision_name(config, revision);
        let entry = found(call(|| format!("get Secret {name}"), secrets.get(&name)).await)?;
        earlier = entry.and_then(|entry| Some(verified(&entry, names::REVISION_TYPE)?.bundle));
    }
    Ok(Some(Arc::new(Published {
        content: Publication { head, earlier },
        uid: secret.uid().unwrap_or_default(),
        owner: secret
            .owner_references()
            .first()
            .map(|owner| owner.uid.clone()),
    })))
}

/// The operator writes a published Secret, so the author is that of its revision.
fn change_behind(published: &Published) -> Option<SourceChange> {
    let head = &published.content.head;
    Some(SourceChange {
        at: head.decided_at,
        changed_by: head.changed_by.clone()?,
        manager: String::new(),
        change_cause: None,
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
        owner: quorate_resolve::workload::Owner::among(object.owner_references()),
        changed: SourceChange::of(&object, &source.kind.to_string()),
        write: SourceWrite::of(&object),
        binary_keys: None,
        published: None,
    })
}
