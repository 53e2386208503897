//! Lists the pods that wait for a config with neither a selector nor `spec.access`. They may not
//! report, so nothing else tells of them.

use jiff::Timestamp;
use kube::{Client, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::DistributedConfig;
use quorate_judge::Key;
use tokio::time::Instant;

use super::{health::waiting, pods};
use crate::{api::call, store::Store};

/// Whether to look for such pods. None is overdue just after a publication.
pub(super) fn may_exist(store: &Store, config: &DistributedConfig) -> bool {
    let key = Key::of(config);
    let is_overdue = || {
        let snapshot = store.head(&key).1;
        let head = snapshot.as_ref().and_then(|of| of.head());
        let now = store.clock.now().as_second();
        head.is_some_and(|head| now - head.decided_at.as_second() >= waiting::PATIENCE)
    };
    store.replicas(&key).is_empty()
        && (config.spec.access.is_none() && is_overdue()
            || !store.pods_without_files(&key).is_empty())
}

pub(super) async fn list(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let (key, began, mut found) = (Key::of(config), Instant::now(), Vec::new());
    let api = pods::api(client, &key.namespace);
    let params = ListParams::default().fields("status.phase=Pending");
    let listed = quorate_client::list(&api, &params, |raw| {
        let object = pods::parse(&raw);
        let pod = pods::living_pod(&object, &[], Timestamp::now());
        if let Some((mut pod, status)) = pod.zip(object.status.as_ref()) {
            let parts = (&object.metadata, &object.spec, status);
            pod.health.lacks_files = waiting::read(config, parts, pod.health.listed_at);
            if pod.health.lacks_files.is_some() && !pod.terminating {
                found.push(pod);
            }
        }
    });
    call(|| format!("list the waiting pods of {key}"), listed).await?;
    store.pods_listed(&key, began, (found, Vec::new()));
    Ok(())
}
