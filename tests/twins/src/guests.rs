//! Pods that read the config beside a scenario's workload, under another controller.

use anyhow::Result;
use quorate_crds::JOB_LABEL;
use serde_json::{Value, json};

use crate::{api::Namespace, manifests::APP, scenario::Guest};

/// The label of these pods.
pub const LABEL: &str = "guest";

/// The hash in the name of their `ReplicaSet`.
const HASH: &str = "preview";

/// Starts one pod of this template.
pub async fn start(namespace: &Namespace, guest: Guest, mut template: Value) -> Result<()> {
    template["metadata"]["labels"][LABEL] = "true".into();
    let workload = match guest {
        Guest::Job => return start_job(namespace, template).await,
        Guest::SecondDeployment => "second",
        Guest::Preview => APP,
    };
    template["metadata"]["labels"]["pod-template-hash"] = HASH.into();
    let spec = json!({"selector": {"matchLabels": {LABEL: "true"}}, "template": template});
    let replica_set = json!({"metadata": {"name": format!("{workload}-{HASH}"),
        "labels": {LABEL: "true"}}, "spec": spec});
    namespace
        .create("replicasets", &replica_set)
        .await
        .map(drop)
}

/// Creates a Job, and plays its controller.
async fn start_job(namespace: &Namespace, mut pod: Value) -> Result<()> {
    pod["spec"]["restartPolicy"] = "OnFailure".into();
    let job = json!({"metadata": {"name": "migrate"}, "spec": {"template": pod}});
    let job = namespace.create("jobs", &job).await?.object()?;
    let (uid, metadata) = (&job["metadata"]["uid"], &mut pod["metadata"]);
    metadata["name"] = "migrate-0".into();
    metadata["labels"][JOB_LABEL] = uid.clone();
    metadata["ownerReferences"] = json!([{"apiVersion": "batch/v1", "kind": "Job",
        "name": "migrate", "uid": uid, "controller": true}]);
    namespace.create("pods", &pod).await.map(drop)
}

pub async fn remove_preview(namespace: &Namespace) -> Result<()> {
    let path = format!("replicasets/{APP}-{HASH}");
    namespace.delete(&path, &Value::Null).await.map(drop)
}
