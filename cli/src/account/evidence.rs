//! Reads, with the user's own rights, what an account must not store because it may have passwords:
//! the values of changed fields, the difference of the sources, and the log of a failed pod.

use kube::api::{Api, DynamicObject};
use quorate_crds::{
    ChangeOutcome, DistributedConfig, WorkloadChange, WorkloadKind, WorkloadVersion,
};
use quorate_resolve::{
    failure::FailedPod,
    workload::{FieldChange, field_changes, main_changes},
};
use serde::Serialize;
use serde_json::Value;

use super::{Subject, pod_log, written};
use crate::{
    cluster::{Cluster, call},
    difference::FileDiff,
    protection,
    rejected::RejectedChange,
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
        let (mut evidence, subject) = (Self::default(), Subject::of(config));
        let shown = subject
            .as_ref()
            .and_then(|subject| Some((subject, subject.shown_change()?)));
        let Some((subject, change)) = shown else {
            return evidence;
        };
        if subject.workload.is_none() {
            evidence.content = Box::pin(of_config(cluster, config, subject, change)).await;
            return evidence;
        }
        evidence.fields = fields(cluster, subject, change).await.unwrap_or_default();
        let is_reverted = subject.reverted_change().is_some();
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

/// The difference and the log of a change of a sidecar's config.
async fn of_config(
    cluster: &Cluster,
    config: &DistributedConfig,
    subject: &Subject,
    change: &WorkloadChange,
) -> RejectedChange {
    let (mut content, account) = (RejectedChange::default(), &subject.account);
    let is_open = matches!(
        change.outcome,
        ChangeOutcome::Waiting | ChangeOutcome::Trying
    );
    if !is_open && !change.outcome.is_failure() {
        return content;
    }
    let [from, to] = [&change.from, &change.to].map(|version| version.as_ref()?.revision);
    let published = config.status.as_ref().and_then(|status| status.revision);
    // A change that the pods lack is compared with what they have.
    let base = if to == published { from } else { published };
    if let Some((base, to)) = base.zip(to) {
        content.add_difference(cluster, config, [base, to]).await;
    }
    let is_written = account.changes().first() == Some(change) && to != published;
    if is_written && content.files.is_empty() && content.notes.is_empty() {
        match written::difference(cluster, config).await {
            Ok(files) => content.files = files,
            Err(error) => content
                .notes
                .push(format!("the difference is not shown: {error}")),
        }
    }
    if matches!(
        change.outcome,
        ChangeOutcome::TakenBack | ChangeOutcome::Failed
    ) {
        let is_meant = |failed: &FailedPod| change.to.as_ref().is_some_and(|to| had(failed, to));
        content.add_log(cluster, config, is_meant).await;
        pod_log::add(cluster, config, &mut content).await;
    }
    content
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
    let is_part = |file: &FileDiff| {
        let source = file.path.rsplit_once('/').map(|(source, _)| source);
        (change.sources.iter()).any(|changed| Some(changed.name.as_str()) == source)
    };
    let mut files = written::difference(cluster, config).await.ok()?;
    files.retain(is_part);
    Some(files)
}

/// Compares the ReplicaSets or ControllerRevisions of a change, while both exist.
async fn fields(
    cluster: &Cluster,
    subject: &Subject,
    change: &WorkloadChange,
) -> Option<Vec<FieldChange>> {
    let kind = match subject.workload.as_ref()?.kind {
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
