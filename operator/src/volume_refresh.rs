//! Makes kubelet refresh the head's plain volume in pods without a sidecar.
//!
//! Kubelet updates Secret volumes only now and then (after 37 s on average, 80 s at worst), but at
//! once when the pod changes. After each publication the operator therefore updates an annotation
//! of these pods. That delivers the files, but no pod acknowledges them. The option
//! `--refresh-volumes` enables it.
//!
//! Calls the API server.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, names};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, ObservedHead, ReplicaReport},
};

use crate::{
    Operator,
    api::call,
    store::{VolumePod, volume_pods::encode},
};

/// The most pods of a config that one run annotates.
const BATCH: usize = 64;

/// The most pods that are annotated at the same time.
const CONCURRENCY: usize = 8;

/// The pause between two batches.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The most attempts for a pod. Kubelet writes pods too, which causes conflicts.
const ATTEMPTS: usize = 5;

/// The pods whose annotation has another revision. Pods that report have a sidecar and need none.
fn due(
    volume_pods: Vec<VolumePod>,
    replicas: &BTreeMap<String, ReplicaReport>,
    config: &str,
    revision: i64,
) -> Vec<VolumePod> {
    // The annotated revision may also be higher: those of a recreated config may begin again.
    let is_due = |pod: &VolumePod| {
        !replicas.contains_key(&pod.uid) && pod.notified_revision(config) != Some(revision)
    };
    volume_pods.into_iter().filter(is_due).collect()
}

/// Annotates the pods with the published revision. Returns when the next batch is due.
///
/// # Errors
/// The first rejection by the API server, after all pods were tried. Other errors are retried.
pub async fn refresh(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Result<Option<Duration>, ApiError> {
    let (true, ObservedHead::Owned(stored)) = (operator.refresh_volumes, &snapshot.observed) else {
        return Ok(None);
    };
    let (key, revision) = (Key::of(config), stored.head.revision);
    let (volume_pods, replicas) = (
        operator.store.volume_pods(&key),
        operator.store.replicas(&key),
    );
    let due = due(volume_pods, &replicas, &key.name, revision);
    let mut is_done = due.len() <= BATCH;
    let mut rejection = None;
    let mut results = stream::iter(due.into_iter().take(BATCH))
        .map(|pod| annotate_pod(operator, &key, pod, revision))
        .buffer_unordered(CONCURRENCY);
    while let Some(result) = results.next().await {
        match result {
            Ok(()) => {}
            Err(error) if error.is_rejection() && error.code() != Some(409) => {
                rejection.get_or_insert(error);
            }
            Err(error) => {
                operator.metrics.error(&error);
                tracing::warn!(config = %key, %error, "a pod could not be annotated; retrying");
                is_done = false;
            }
        }
    }
    rejection.map_or(Ok((!is_done).then_some(BATCH_INTERVAL)), Err)
}

/// Annotates one pod, unless it is gone or has the annotation.
async fn annotate_pod(
    operator: &Operator,
    key: &Key,
    mut pod: VolumePod,
    revision: i64,
) -> Result<(), ApiError> {
    let pods: Api<Pod> = Api::namespaced(operator.client.clone(), &key.namespace);
    let mut attempt = 0;
    loop {
        attempt += 1;
        pod.notified_revisions.insert(key.name.clone(), revision);
        let patch = serde_json::json!({"metadata": {
            "uid": pod.uid, "resourceVersion": pod.resource_version,
            "annotations": {names::REVISION: encode(&pod.notified_revisions)},
        }});
        let (params, patch) = (PatchParams::default(), Patch::Merge(&patch));
        let name = || format!("annotate Pod {}/{}", key.namespace, pod.name);
        match call(name, pods.patch_metadata(&pod.name, &params, &patch)).await {
            Ok(current) => {
                operator.metrics.volume_refreshes.inc();
                operator
                    .store
                    .volume_refreshed(key, VolumePod::of(&current));
                return Ok(());
            }
            Err(error) if error.code() == Some(404) => return Ok(()),
            Err(error) if error.code() != Some(409) || attempt == ATTEMPTS => return Err(error),
            Err(_) => {}
        }
        let name = || format!("get Pod {}/{}", key.namespace, pod.name);
        let current = match call(name, pods.get_metadata(&pod.name)).await {
            Ok(current) => VolumePod::of(&current),
            Err(error) if error.code() == Some(404) => return Ok(()),
            Err(error) => return Err(error),
        };
        // A new pod of this name read the current head when it started.
        if current.uid != pod.uid {
            return Ok(());
        }
        if current.notified_revision(&key.name) == Some(revision) {
            operator.store.volume_refreshed(key, current);
            return Ok(());
        }
        pod = current;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::volume_pods::decode;

    #[test]
    fn a_pod_is_annotated_once_for_each_head() {
        let pod = |uid: &str, annotation: &str| VolumePod {
            uid: uid.into(),
            name: uid.into(),
            resource_version: "1".into(),
            notified_revisions: decode(annotation),
        };
        let pods = [
            pod("new", ""),
            pod("old", "web=6,db=9"),
            pod("annotated", "web=7,db=1"),
            pod("odd", "7"),
            pod("side", ""),
        ];
        let replica = ReplicaReport {
            pod_uid: "side".into(),
            pod: "side".into(),
            running_revision: None,
            state: quorate_crds::ReplicaState::Applied,
            revision: None,
            hash: None,
            proposal: None,
            message: None,
            lamport: 0,
            reads_gzip: true,
            created_at: jiff::Timestamp::UNIX_EPOCH,
            reload: quorate_judge::observed::Reload::default(),
        };
        let replicas = BTreeMap::from([("side".to_owned(), replica)]);
        let mut notified_revisions = pods[1].notified_revisions.clone();
        let names: Vec<_> = due(pods.into(), &replicas, "web", 7)
            .into_iter()
            .map(|pod| pod.name)
            .collect();
        assert_eq!(names, ["new", "old", "odd"]);
        notified_revisions.insert("web".into(), 7);
        assert_eq!(encode(&notified_revisions), "db=9,web=7");
    }
}
