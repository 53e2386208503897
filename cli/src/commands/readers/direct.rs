//! Finds the workloads and CronJobs whose pod templates name a ConfigMap.

use std::collections::BTreeSet;

use k8s_openapi::api::batch::v1::CronJob;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};
use quorate_crds::names::CRON_JOB_RECIPE;
use quorate_resolve::workload::{pod_of, uses};

use crate::{cluster::Cluster, protection};

/// A workload or CronJob.
pub struct DirectReader {
    /// It as commands take it, such as `cronjob/report`.
    pub argument: String,
    /// The names of the ConfigMaps in its pod template.
    pub maps: BTreeSet<String>,
}

impl DirectReader {
    /// Whether it is a CronJob.
    #[must_use]
    pub fn is_cron_job(&self) -> bool {
        self.argument.starts_with("cronjob/")
    }
}

/// Lists the workloads and CronJobs of a namespace. A kind that cannot be listed has none.
pub async fn list(cluster: &Cluster, namespace: &str) -> Vec<DirectReader> {
    let mut all = cron_jobs(cluster, namespace).await;
    for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
        all.extend(of_kind(cluster, namespace, &protection::resource(kind)).await);
    }
    all
}

/// The same for CronJobs alone.
pub async fn cron_jobs(cluster: &Cluster, namespace: &str) -> Vec<DirectReader> {
    of_kind(cluster, namespace, &ApiResource::erase::<CronJob>(&())).await
}

async fn of_kind(cluster: &Cluster, namespace: &str, kind: &ApiResource) -> Vec<DirectReader> {
    let api = Api::<DynamicObject>::namespaced_with(cluster.client.clone(), namespace, kind);
    let params = ListParams::default();
    let listed = crate::cluster::call(&format!("list {}", kind.plural), api.list(&params)).await;
    let reader = |object: DynamicObject| {
        let maps = uses(pod_of(&object.data))
            .into_keys()
            .filter(|source| !source.is_secret);
        DirectReader {
            argument: format!("{}/{}", kind.kind.to_lowercase(), object.name_any()),
            maps: maps.map(|source| source.name).collect(),
        }
    };
    listed.into_iter().flatten().map(reader).collect()
}

/// Names the CronJobs among `all` that read this ConfigMap, if there are any.
#[must_use]
pub fn cron_job_note(all: &[DirectReader], map: &str) -> Option<String> {
    let own = all
        .iter()
        .filter(|of| of.is_cron_job() && of.maps.contains(map));
    let names = own
        .map(|of| of.argument.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "configmap/{map} is read directly by {names}, whose next Jobs get an edit even if it is rolled back elsewhere; {CRON_JOB_RECIPE}"
        )
    })
}
