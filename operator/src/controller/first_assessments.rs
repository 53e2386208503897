//! Assesses the revisions that a new leader's first runs have found good, by two lists for all.
//! Each of these runs has listed its pods, so reports and logs remain to be read consistently.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use k8s_openapi::api::core::v1::Secret;
use kube::{api::ListParams, core::PartialObjectMeta};
use quorate_client::{ApiError, Raw};
use quorate_crds::{ConfigReplica, names};
use quorate_judge::{
    Key,
    observed::{Assessment, HeadSnapshot},
};
use tokio::time::{sleep, timeout};

use super::{evaluate::expected_assessment, reconcile::RESYNC};
use crate::{
    observe::{Scope, logs, watches::parse_replica},
    revisions,
    store::Store,
};

/// How often the queue is asked for the end of the first runs.
const INTERVAL: Duration = Duration::from_millis(250);

/// Waits for the first runs, and assesses. What is left out is assessed after its next run.
pub(super) async fn run(scope: Scope<'_>) {
    let store = &scope.operator.store;
    let first_runs = async {
        while store.queue.has_first_runs() {
            sleep(INTERVAL).await;
        }
        store.queue.after_first_runs().await;
    };
    let _ = timeout(RESYNC, first_runs).await;
    let batch = store.assessments.close_batch(scope.namespace);
    if !batch.is_empty()
        && let Err(error) = assess(scope, &batch).await
    {
        tracing::debug!(%error, "the published revisions could not be assessed together");
    }
}

async fn assess(scope: Scope<'_>, batch: &BTreeMap<Key, i64>) -> Result<(), ApiError> {
    let store = &scope.operator.store;
    let entries = list_entries(scope, batch).await?;
    for key in list_reports(scope, batch).await? {
        if let Some((mut snapshot, relied_on)) = relied_on(store, key)
            && let Some(config) = store.config(key)
            && let Some(&revision) = batch.get(key)
            && snapshot.published() == Some(revision)
            && relied_on.iter().all(|uid| entries.contains(uid))
            && expected_assessment(store, &config, &snapshot) == Some(Assessment::Good)
        {
            snapshot.assessment = Some((revision, Assessment::Good));
            store.keep_assessment(key, &snapshot, false);
        }
        tokio::task::consume_budget().await;
    }
    Ok(())
}

/// The cached head, and the uids of the log entries that decisions rely on, if it has them all.
fn relied_on(store: &Store, key: &Key) -> Option<(HeadSnapshot, Vec<String>)> {
    let (config, snapshot) = (store.config(key)?, store.head(key).1?);
    let revisions = logs::relied_on(&config, snapshot.head()?).into_iter();
    let uids = revisions.map(|revision| Some(snapshot.log.get(&revision)?.uid.clone()));
    let uids = uids.collect::<Option<_>>()?;
    Some((snapshot, uids))
}

/// Returns those of these uids that exist.
async fn list_entries(
    scope: Scope<'_>,
    batch: &BTreeMap<Key, i64>,
) -> Result<HashSet<String>, ApiError> {
    let known = batch
        .keys()
        .filter_map(|key| relied_on(&scope.operator.store, key));
    let mut wanted: HashSet<String> = known.flat_map(|(_, uids)| uids).collect();
    let mut found = HashSet::new();
    let each = |raw: Raw<PartialObjectMeta<Secret>>| {
        found.extend(raw.identity().uid.as_ref().and_then(|uid| wanted.take(uid)));
    };
    scope.list(&revisions::log::selection(None), each).await?;
    Ok(found)
}

/// Returns the configs whose reports are as the watch has shown them.
async fn list_reports<'a>(
    scope: Scope<'_>,
    batch: &'a BTreeMap<Key, i64>,
) -> Result<Vec<&'a Key>, ApiError> {
    let store = &scope.operator.store;
    let listing = |key| (key, (store.begin_listing(key), Vec::new()));
    let mut listings: BTreeMap<&Key, _> = batch.keys().map(listing).collect();
    let each = |raw: Raw<ConfigReplica>| {
        if let Ok((key, report)) = raw.parse().map(|object| parse_replica(&object))
            && let Some((key, _)) = batch.get_key_value(&key)
            && let Some((_, reports)) = listings.get_mut(key)
        {
            reports.push(report);
        }
    };
    scope
        .list(&ListParams::default().labels(names::LABEL_CONFIG), each)
        .await?;
    let unchanged = listings
        .into_iter()
        .filter_map(|(key, (listing, reports))| {
            let known = store.replicas(key);
            listing.finish(reports);
            (known == store.replicas(key)).then_some(key)
        });
    Ok(unchanged.collect())
}
