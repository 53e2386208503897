//! Reads, with the user's own rights, what an account must not store because it may have passwords:
//! the values of changed fields, the difference of the sources, and the log of a failed pod.

use kube::{
    ResourceExt,
    api::{Api, DynamicObject},
};
use quorate_crds::{
    ChangeOutcome, DistributedConfig, WorkloadChange, WorkloadKind, WorkloadVersion, names,
};
use quorate_resolve::{
    failure::FailedPod,
    workload::{FieldChange, field_changes, main_changes},
};
use serde::Serialize;
use serde_json::Value;

use super::Protected;
use crate::{
    cluster::{Cluster, call},
    commands::{
        diff::{FileChange, FileDiff, compare_files},
        rejected::RejectedChange,
    },
    protection::{self, Inventory},
    revision_store,
};

/// The details of the change that is shown.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Evidence {
    /// The fields of the pod template, with their values.
    pub fields: Vec<FieldChange>,
    /// The difference of the sources, and the log.
    #[serde(flatten)]
    pub content: RejectedChange,
}

impl Evidence {
    /// Reads as much as the user may. The account names the change without any of it.
    pub async fn read(cluster: &Cluster, config: &DistributedConfig) -> Self {
        let (mut evidence, protected) = (Self::default(), Protected::of(config));
        let shown = protected
            .as_ref()
            .and_then(|protected| Some((protected, protected.shown_change()?)));
        let Some((protected, change)) = shown else {
            return evidence;
        };
        evidence.fields = fields(cluster, protected, change).await.unwrap_or_default();
        let is_reverted = protected.reverted_change().is_some();
        let is_settled = matches!(
            change.outcome,
            ChangeOutcome::Passed | ChangeOutcome::Untried
        );
        // Whoever has corrected a source has seen its error. A tool goes back with nobody watching.
        if is_settled || (is_reverted && !has_other_template(change)) {
            return evidence;
        }
        if let Some(revisions) = revisions(config, change) {
            evidence
                .content
                .add_difference(cluster, config, revisions)
                .await;
        }
        if change.to.is_none() && change.outcome != ChangeOutcome::TakenBack {
            let files = Box::pin(undelivered(cluster, config, change)).await;
            evidence.content.files = files.unwrap_or_default();
        }
        if change.outcome.is_failure() && change.outcome != ChangeOutcome::Held {
            let is_meant = |failed: &FailedPod| change.to.as_ref().is_none_or(|to| had(failed, to));
            evidence.content.add_log(cluster, config, is_meant).await;
        }
        evidence
    }
}

fn has_other_template(change: &WorkloadChange) -> bool {
    let versions = change.from.as_ref().zip(change.to.as_ref());
    versions.is_some_and(|(from, to)| from.template != to.template)
}

fn had(failed: &FailedPod, version: &WorkloadVersion) -> bool {
    version.hash.as_ref() == Some(&failed.hash)
        && (failed.template.as_ref()).is_none_or(|template| *template == version.template)
}

/// The revisions before and with a change of sources.
fn revisions(config: &DistributedConfig, change: &WorkloadChange) -> Option<[i64; 2]> {
    let status = config
        .status
        .as_ref()
        .filter(|_| !change.sources.is_empty())?;
    match (&change.from, &change.to) {
        (Some(from), Some(to)) => Some([from.revision?, to.revision?]),
        _ if change.outcome == ChangeOutcome::TakenBack => {
            Some([status.revision?, status.rolled_back?])
        }
        _ => None,
    }
}

/// Compares what the pods have with the present sources of a change that has reached none of them.
async fn undelivered(
    cluster: &Cluster,
    config: &DistributedConfig,
    change: &WorkloadChange,
) -> Option<Vec<FileDiff>> {
    let (spec, name) = (
        config.spec.workload.as_ref()?,
        names::head_name(&config.name_any()),
    );
    let head = revision_store::read(cluster, config, &name, names::HEAD_TYPE)
        .await
        .ok()??;
    let workload = protection::read(cluster, &spec.reference()).await.ok()?;
    let sources = Inventory::read(cluster, &workload).await.ok()?;
    let is_part = |file: &FileDiff| {
        let source = file.path.rsplit_once('/').map(|(source, _)| source);
        (change.sources.iter()).any(|changed| Some(changed.name.as_str()) == source)
    };
    let mut files = compare_files(&head.bundle, &sources.content(spec).bundle);
    files.retain(|file| file.change != FileChange::Unchanged && is_part(file));
    // A source that the user may not read would look deleted.
    sources.forbidden.is_empty().then_some(files)
}

/// Compares the ReplicaSets or ControllerRevisions of a change, while both exist.
async fn fields(
    cluster: &Cluster,
    protected: &Protected,
    change: &WorkloadChange,
) -> Option<Vec<FieldChange>> {
    let kind = match protected.workload.kind {
        _ if change.fields.is_empty() => return None,
        WorkloadKind::Deployment | WorkloadKind::Rollout => "ReplicaSet",
        WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => "ControllerRevision",
    };
    let resource = protection::resource(kind);
    let api: Api<DynamicObject> =
        Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource);
    let mut templates: Vec<Value> = Vec::new();
    for version in [&change.from, &change.to] {
        let name = version.as_ref()?.name.as_ref()?;
        let object = call(&format!("get {kind} {name}"), api.get(name))
            .await
            .ok()?
            .data;
        templates.push(object.get("data").unwrap_or(&object)["spec"]["template"].clone());
    }
    Some(main_changes(field_changes(
        templates.first()?,
        templates.last()?,
    )))
}
