//! The revision log: an immutable Secret for each published revision.

use std::{collections::HashMap, time::Duration};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
    core::PartialObjectMeta,
};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, compat::annotation, head::Head, names};
use quorate_judge::{
    Key,
    observed::{Log, LogEntry},
};

use super::{
    is_owned,
    restored::{adopt, is_restored},
};
use crate::api::{CALL_LIMIT, call};

/// A longer annotation is not the operator's, and is not kept in memory.
const MAX_TEXT_BYTES: usize = 1024;

/// What each config adds to the time limit of a shared list. With a fixed limit, a large namespace
/// would never start.
const LIST_TIME_PER_CONFIG: Duration = Duration::from_millis(10);

/// Why a log entry could not be written.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The API server failed or rejected the write.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// Another object has the entry's name.
    #[error("Secret {name} is not the history entry of this revision: delete or rename it")]
    Taken {
        /// The object's namespace and name.
        name: String,
    },
}

/// Lists the config's log entries without their files, and the highest revision among them. Entries
/// of a deleted config of the same name count only for the latter. Those from a backup are adopted.
///
/// # Errors
/// Those of the API server.
pub async fn list(client: &Client, config: &DistributedConfig) -> Result<(Log, i64), ApiError> {
    let namespace = config.namespace().unwrap_or_default();
    let mut logs = list_many(client, &namespace, &[config]).await?;
    Ok(logs.pop().unwrap_or_default())
}

/// Does what [`list`] does for several configs of a namespace, by one list.
///
/// # Errors
/// Those of the API server.
pub async fn list_many(
    client: &Client,
    namespace: &str,
    configs: &[&DistributedConfig],
) -> Result<Vec<(Log, i64)>, ApiError> {
    let secrets: Api<PartialObjectMeta<Secret>> = Api::namespaced(client.clone(), namespace);
    let (params, name) = match configs {
        [config] => (
            selection(Some(config)),
            format!("list the history of {}", Key::of(*config)),
        ),
        _ => (
            selection(None),
            format!("list the histories of namespace {namespace}"),
        ),
    };
    let places: HashMap<String, usize> = configs
        .iter()
        .map(|config| config.name_any())
        .zip(0..)
        .collect();
    let mut logs = vec![(Log::new(), 0); configs.len()];
    let mut restored = vec![Vec::new(); configs.len()];
    let listed = quorate_client::list(&secrets, &params, |raw| {
        if let Ok(meta) = raw.parse()
            && let Some(config) = meta.labels().get(names::LABEL_CONFIG)
            && let Some(&place) = places.get(config)
            && let Some((revision, entry, own)) = entry_of(&meta, configs[place])
        {
            let (log, highest) = &mut logs[place];
            *highest = revision.max(*highest);
            if own {
                log.insert(revision, entry);
            }
            if is_restored(&meta, configs[place]) {
                restored[place].push(raw.identity().clone());
            }
        }
    });
    let count = u32::try_from(configs.len()).unwrap_or(u32::MAX);
    let limit = CALL_LIMIT + LIST_TIME_PER_CONFIG * count;
    quorate_client::call_patiently(limit, || name, listed).await?;
    for (config, entries) in configs.iter().zip(restored) {
        // They count without an owner too, and one config must not fail the list of all.
        if !entries.is_empty()
            && let Err(error) = Box::pin(adopt(client, config, &entries)).await
        {
            tracing::warn!(config = %Key::of(*config), %error, "restored history entries have no owner yet");
        }
    }
    Ok(logs)
}

/// Selects the log entries of one config, or of all.
pub(crate) fn selection(config: Option<&DistributedConfig>) -> ListParams {
    let mut labels = format!("{}={}", names::LABEL_KIND, names::KIND_REVISION);
    if let Some(config) = config {
        labels += &format!(",{}={}", names::LABEL_CONFIG, config.name_any());
    }
    ListParams::default()
        .fields(&format!("type={}", names::REVISION_TYPE))
        .labels(&labels)
}

/// Whether an entry is of this config, and not of a deleted one of the same name.
fn is_own(entry: &impl ResourceExt, config: &DistributedConfig) -> bool {
    is_owned(entry, config) || is_restored(entry, config)
}

/// The same for a Secret that was read by its name. One without an owner must have the type of an
/// entry, which strangers cannot write.
fn is_entry(secret: &Secret, config: &DistributedConfig) -> bool {
    let has_type = secret.type_.as_deref() == Some(names::REVISION_TYPE);
    is_owned(secret, config) || has_type && is_restored(secret, config)
}

/// Reads the uid of the Secret that has the name of a revision's entry.
///
/// # Errors
/// Those of the API server.
pub async fn uid(
    client: &Client,
    config: &DistributedConfig,
    revision: i64,
) -> Result<Option<String>, ApiError> {
    let Key { namespace, name } = Key::of(config);
    let name = names::revision_name(&name, revision);
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let entry = call(
        || format!("get Secret {namespace}/{name}"),
        secrets.get_metadata(&name),
    )
    .await;
    Ok(found(entry)?.and_then(|entry| entry.uid()))
}

pub(crate) fn entry_of(
    meta: &PartialObjectMeta<Secret>,
    config: &DistributedConfig,
) -> Option<(i64, LogEntry, bool)> {
    let annotations = meta.annotations();
    let revision_in = |name: &str| annotation(annotations, name)?.parse().ok();
    let text = |name: &str| {
        annotations
            .get(name)
            .filter(|text| text.len() <= MAX_TEXT_BYTES)
            .cloned()
    };
    let entry = LogEntry {
        hash: text(names::HASH)?,
        inputs: text(names::INPUTS),
        time: annotations.get(names::DECIDED_AT)?.parse().ok()?,
        restored: revision_in(names::RESTORED),
        last_good: revision_in(names::LAST_GOOD),
        changed_by: text(names::CHANGED_BY),
        uid: meta.uid()?,
    };
    Some((revision_in(names::REVISION)?, entry, is_own(meta, config)))
}

/// Writes the log entry of a revision. An existing entry must have the same hash.
///
/// # Errors
/// [`LogError`].
pub async fn append(
    client: &Client,
    config: &DistributedConfig,
    head: &Head,
) -> Result<LogEntry, LogError> {
    let namespace = config.namespace().unwrap_or_default();
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let secret = head.to_log_secret(config);
    let name = format!("{namespace}/{}", secret.name_any());
    let created = call(
        || format!("create Secret {name}"),
        secrets.create(&PostParams::default(), &secret),
    )
    .await;
    let stored = match created {
        Ok(stored) => stored,
        Err(error) if error.code() == Some(409) => {
            let current = call(
                || format!("get Secret {name}"),
                secrets.get(&secret.name_any()),
            )
            .await?;
            let same = is_entry(&current, config)
                && Head::from_secret(&current).is_ok_and(|e| e.hash == head.hash);
            if !same {
                return Err(LogError::Taken { name });
            }
            current
        }
        Err(error) => return Err(error.into()),
    };
    Ok(LogEntry {
        hash: head.hash.clone(),
        inputs: head.inputs.clone(),
        time: head.decided_at,
        restored: head.restored,
        last_good: head.last_good,
        changed_by: head.changed_by.clone(),
        uid: stored.uid().unwrap_or_default(),
    })
}

/// Reads and verifies the content of a revision. Returns `None` if the entry is missing or damaged.
///
/// # Errors
/// Those of the API server.
pub async fn read(
    client: &Client,
    config: &DistributedConfig,
    revision: i64,
) -> Result<Option<Head>, ApiError> {
    let namespace = config.namespace().unwrap_or_default();
    let name = names::revision_name(&config.name_any(), revision);
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let entry = found(
        call(
            || format!("get Secret {namespace}/{name}"),
            secrets.get(&name),
        )
        .await,
    )?;
    Ok(entry
        .filter(|secret| is_entry(secret, config))
        .and_then(|secret| Head::from_secret(&secret).ok()))
}

/// Deletes a log entry, unless it was replaced since it was listed.
///
/// # Errors
/// Those of the API server, except for an entry that is gone or was replaced.
pub async fn delete(client: &Client, key: &Key, revision: i64, uid: &str) -> Result<(), ApiError> {
    let name = names::revision_name(&key.name, revision);
    super::delete(client, &key.namespace, &name, uid).await
}
