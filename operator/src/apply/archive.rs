//! Writes the log entry of the published revision. A failure does not end the run, since rollbacks
//! and aborts need no new entry.

use kube::Client;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key, Reason,
    observed::{ArchiveFailure, HeadSnapshot, ObservedHead},
};

use super::ApplyError;
use crate::{
    Operator,
    revisions::{self, log::LogError},
};

/// Writes the entry that an earlier run could not write, before the head can change.
///
/// # Errors
/// [`ApplyError`], if the head cannot be read or has changed.
pub async fn archive_published(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &mut HeadSnapshot,
) -> Result<(), ApplyError> {
    let Some(known) = snapshot.unarchived() else {
        snapshot.archive_failure = None;
        return Ok(());
    };
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    // The files are not cached.
    let stored = revisions::head::observe(client, config).await;
    let head = match stored.map_err(ApplyError::Read)? {
        (ObservedHead::Owned(stored), Some(bundle)) if stored.head.chain == known.chain => Head {
            bundle,
            ..stored.head
        },
        _ => {
            store.invalidate_head(&key);
            return Err(ApplyError::Conflict);
        }
    };
    if let Some(LogError::Api(error)) = append(client, config, &head, snapshot).await {
        operator.metrics.error(&error);
    }
    store.amend_head(&key, |known| known.log.clone_from(&snapshot.log));
    Ok(())
}

/// Writes the entry of a head, and records the result in the snapshot. Returns the error, if any.
pub(super) async fn append(
    client: &Client,
    config: &DistributedConfig,
    head: &Head,
    snapshot: &mut HeadSnapshot,
) -> Option<LogError> {
    let written = revisions::log::append(client, config, head).await;
    let error = written
        .map(|entry| snapshot.log.insert(head.revision, entry))
        .err();
    snapshot.archive_failure = error.as_ref().map(|error| ArchiveFailure {
        reason: match error {
            LogError::Taken { .. } => Reason::LogNameTaken,
            LogError::Api(error) if error.is_rejection() => Reason::WriteDenied,
            LogError::Api(_) => Reason::RequestFailed,
        },
        message: format!(
            "revision {} is not in the history: {error}; retrying",
            head.revision
        ),
    });
    error
}
