//! Lists each kind once, and keeps what the survey needs of it.

use futures::try_join;
use k8s_openapi::api::{
    batch::v1::{CronJob, Job},
    core::v1::{ConfigMap, Namespace, PersistentVolumeClaim, Pod, Secret},
};
use kube::{
    Resource,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
    core::{ListMeta, Request},
};
use parking_lot::Mutex;
use quorate_client::{ApiError, Raw};
use quorate_crds::DistributedConfig;
use serde::Deserialize;
use serde_json::{Value, value::RawValue};

use super::snapshot::Snapshot;
use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
    installation::operators,
    protection::{KINDS, has_stamp, resource},
};

/// The objects of a page, as for kubectl.
const PAGE: u32 = 500;

/// Helm's releases are most of the bytes in Secrets, and no pod uses them.
const USUAL_SECRETS: &str = "type!=helm.sh/release.v1";

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    items: Option<Vec<Box<RawValue>>>,
}

struct Reader<'a> {
    cluster: &'a Cluster,
    namespace: Option<&'a str>,
    snapshot: Mutex<Snapshot>,
}

/// Reads one namespace, or all.
pub async fn snapshot(cluster: &Cluster, namespace: Option<&str>) -> Result<Snapshot> {
    let reader = Reader {
        cluster,
        namespace,
        snapshot: Mutex::default(),
    };
    // Workloads and pods come first, because they say which sources to keep.
    for kind in KINDS {
        let add = |snapshot: &mut Snapshot, workload| snapshot.add_workload(kind, workload);
        reader.list(resource(&format!("{kind:?}")), add).await?;
    }
    if reader.snapshot.lock().unread.len() == KINDS.len() {
        return Err(CliError::new(format!(
            "you may not list workloads in {}: ask for the role view, or choose a namespace with -n",
            namespace.unwrap_or("all namespaces")
        )));
    }
    reader
        .list(of::<Pod>(), |snapshot, pod| snapshot.add_pod(&pod))
        .await?;
    let rollouts =
        ApiResource::from_gvk(&GroupVersionKind::gvk("argoproj.io", "v1alpha1", "Rollout"));
    let uncovered =
        |kind| move |snapshot: &mut Snapshot, object| snapshot.add_uncovered(kind, &object);
    try_join!(
        reader.list(of::<ConfigMap>(), |snapshot, map| snapshot
            .add_source(false, &map)),
        reader.list(of::<Secret>(), |snapshot, secret| snapshot
            .add_source(true, &secret)),
        reader.list(of::<PersistentVolumeClaim>(), |snapshot, claim| snapshot
            .add_claim(&claim)),
        reader.list(of::<DistributedConfig>(), Snapshot::add_config),
        reader.list(of::<Namespace>(), |snapshot, namespace| snapshot
            .add_namespace(&namespace)),
        reader.list(of::<CronJob>(), uncovered("CronJob")),
        reader.list(of::<Job>(), uncovered("Job")),
        reader.list(rollouts, uncovered("Rollout")),
    )?;
    let mut snapshot = reader.snapshot.into_inner();
    let mut workloads =
        (snapshot.namespaces.values()).flat_map(|namespace| namespace.workloads.values());
    if workloads.any(|workload| has_stamp(&workload.object)) {
        snapshot.operators = operators(cluster).await.ok();
    }
    Ok(snapshot)
}

fn of<K: Resource<DynamicType = ()>>() -> ApiResource {
    ApiResource::erase::<K>(&())
}

impl Reader<'_> {
    /// Other lists drop the field sets of `managedFields`, which say who has set a strategy, and
    /// when a key has changed.
    async fn list(
        &self,
        resource: ApiResource,
        add: impl Fn(&mut Snapshot, Value),
    ) -> std::result::Result<(), ApiError> {
        let (mut params, kind) = (ListParams::default().limit(PAGE), resource.kind.as_str());
        let namespace = self.namespace.filter(|_| kind != "Namespace");
        let collection = Request::new(DynamicObject::url_path(&resource, namespace));
        params.field_selector = (kind == "Secret").then(|| USUAL_SECRETS.to_owned());
        loop {
            let read = async {
                // A right within a namespace allows getting that namespace, but no list of them.
                let own = self.namespace.filter(|_| kind == "Namespace");
                let request = match own {
                    Some(name) => collection.get(name, &kube::api::GetParams::default()),
                    None => collection.list(&params),
                };
                let text = self
                    .cluster
                    .client
                    .request_text(request.map_err(kube::Error::BuildRequest)?)
                    .await?;
                let page = match own {
                    Some(_) => RawValue::from_string(text).map(|only| Page {
                        metadata: ListMeta::default(),
                        items: Some(vec![only]),
                    }),
                    None => serde_json::from_str(&text),
                };
                page.map_err(kube::Error::SerdeError)
            };
            let page = match call(&format!("list {kind}s"), read).await {
                Err(error) if error.code() == Some(404) => return Ok(()),
                Err(error) if error.code() == Some(403) => {
                    self.snapshot.lock().unread.insert(kind.to_owned());
                    return Ok(());
                }
                page => page?,
            };
            for object in page
                .items
                .iter()
                .flatten()
                .filter_map(|item| parse(item.get()))
            {
                add(&mut self.snapshot.lock(), object);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(());
            }
        }
    }
}

/// An object may be nested more deeply than the parser reads, and then loses those levels.
fn parse(json: &str) -> Option<Value> {
    let pruned = || serde_json::from_str(Raw::<()>::new(json).ok()?.json()).ok();
    serde_json::from_str(json).ok().or_else(pruned)
}
