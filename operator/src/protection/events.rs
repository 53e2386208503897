//! Tells the sources of a rollback, since their owners may not know of the config.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{Key, status};
use quorate_resolve::workload::copies;

use crate::{Operator, apply::emit_events, observe::fetch, revisions::log};

/// Emits a warning on each source that differed in the revision which was just rolled back. Call it
/// before the status shows that rollback, since it does nothing afterwards.
///
/// # Errors
/// Those of the API server.
pub async fn tell_sources(
    operator: &Operator,
    config: &DistributedConfig,
    head: &Head,
) -> Result<(), ApiError> {
    let shown = config.status.as_ref().and_then(|status| status.rolled_back);
    let entry = head.rollout_state.rolled_back.as_ref();
    let Some((entry, good)) = entry
        .filter(|of| Some(of.revision) != shown)
        .zip(head.restored)
    else {
        return Ok(());
    };
    let client = &operator.client;
    let read = |revision| log::read(client, config, revision);
    let (Some(bad), Some(good)) = futures::try_join!(read(entry.revision), read(good))? else {
        return Ok(());
    };
    let (bad, good) = (copies(&bad.bundle), copies(&good.bundle));
    let changed = bad
        .keys()
        .filter(|source| bad.get(source) != good.get(source));
    let namespace = Key::of(config).namespace;
    let changed: BTreeSet<_> = changed.map(|source| source.within(&namespace)).collect();
    for source in changed {
        let regarding = ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some(source.kind.to_string()),
            uid: fetch(client, &source).await?.uid,
            namespace: Some(source.namespace),
            name: Some(source.name),
            ..ObjectReference::default()
        };
        let event = status::refusal_event(config, (head, entry), regarding, Timestamp::now());
        emit_events(operator, config, vec![event], None).await?;
    }
    Ok(())
}
