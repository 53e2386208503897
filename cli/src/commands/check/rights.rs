//! Asks the API server for the rights of the operator and of the user in the namespace.

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SubjectAccessReview,
};
use kube::{Api, api::PostParams};
use quorate_client::ApiError;
use quorate_crds::WorkloadKind;

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, call},
    installation::Operator,
};

/// Group, resource and verbs.
type Rule = (&'static str, &'static str, &'static str);

/// What publishing needs, whichever values the chart has.
const OPERATOR: [Rule; 7] = [
    ("quorate.io", "distributedconfigs", "get list watch"),
    ("quorate.io", "distributedconfigs/status", "update"),
    ("quorate.io", "configreplicas", "list watch"),
    ("", "configmaps", "get list watch"),
    ("", "secrets", "get list watch create update patch delete"),
    ("", "pods", "list"),
    ("events.k8s.io", "events", "create"),
];

/// What the plugin's commands on configs need.
const USER: [Rule; 3] = [
    (
        "quorate.io",
        "distributedconfigs",
        "get list watch create patch",
    ),
    ("quorate.io", "configreplicas", "list"),
    ("", "secrets", "get"),
];

pub(super) async fn of_operators(cluster: &Cluster, operators: &[Operator]) -> Checked {
    let (served, mut problems) = (&cluster.namespace, Vec::new());
    for operator in operators {
        let name = format!("{}/{}", operator.namespace, operator.name);
        match lacking(cluster, &OPERATOR, Some(operator)).await? {
            None => return Ok(Finding::Ok(format!("{name} may publish in {served}"))),
            Some(rights) => problems.push(format!("{name} may not {rights}")),
        }
    }
    Ok(Finding::Failed(format!(
        "{} in {served}: add the namespace to operator.namespaces, or restore the chart's roles",
        problems.join("; ")
    )))
}

/// Lists the rights that an operator lacks to judge and restart the workloads of a kind.
pub(super) async fn lacking_for_protection(
    cluster: &Cluster,
    operator: &Operator,
    kind: WorkloadKind,
) -> Result<Option<String>, ApiError> {
    let [workloads, status] = match kind {
        WorkloadKind::StatefulSet => ["statefulsets", "statefulsets/status"],
        WorkloadKind::DaemonSet => ["daemonsets", "daemonsets/status"],
        _ => ["deployments", "deployments/status"],
    };
    let rules = [
        ("apps", workloads, "get watch patch"),
        ("apps", status, "patch"),
        ("", "configmaps", "create"),
        ("quorate.io", "distributedconfigs", "create"),
    ];
    match lacking(cluster, &rules, Some(operator)).await {
        Err(error) if error.code() == Some(403) => Ok(None),
        lacking => lacking,
    }
}

pub(super) async fn of_user(cluster: &Cluster) -> Checked {
    let namespace = &cluster.namespace;
    Ok(match lacking(cluster, &USER, None).await? {
        None => Finding::Ok(format!("you may read and change configs in {namespace}")),
        Some(rights) => Finding::Warning(format!(
            "you may not {rights} in {namespace}: ask for the role edit"
        )),
    })
}

/// Lists the rights that an operator lacks or, without one, the user.
async fn lacking(
    cluster: &Cluster,
    rules: &[Rule],
    operator: Option<&Operator>,
) -> Result<Option<String>, ApiError> {
    let mut lacking = Vec::new();
    for (group, path, verbs) in rules {
        let (resource, subresource) = path.split_once('/').unwrap_or((path, ""));
        for verb in verbs.split(' ') {
            let attributes = ResourceAttributes {
                namespace: Some(cluster.namespace.clone()),
                group: Some((*group).into()),
                resource: Some(resource.into()),
                subresource: Some(subresource.into()),
                verb: Some(verb.into()),
                ..ResourceAttributes::default()
            };
            if !call("review access", is_allowed(cluster, attributes, operator)).await? {
                lacking.push(format!("{verb} {path}"));
            }
        }
    }
    Ok((!lacking.is_empty()).then(|| lacking.join(", ")))
}

/// Asks whether an operator has a right or, without one, the user.
pub async fn is_allowed(
    cluster: &Cluster,
    attributes: ResourceAttributes,
    operator: Option<&Operator>,
) -> kube::Result<bool> {
    let (client, params) = (cluster.client.clone(), PostParams::default());
    let status = if let Some(Operator {
        namespace,
        service_account,
        ..
    }) = operator
    {
        let mut review = SubjectAccessReview::default();
        review.spec.resource_attributes = Some(attributes);
        review.spec.user = Some(format!(
            "system:serviceaccount:{namespace}:{service_account}"
        ));
        review.spec.groups = Some(vec![
            "system:serviceaccounts".into(),
            format!("system:serviceaccounts:{namespace}"),
        ]);
        Api::all(client).create(&params, &review).await?.status
    } else {
        let mut review = SelfSubjectAccessReview::default();
        review.spec.resource_attributes = Some(attributes);
        Api::all(client).create(&params, &review).await?.status
    };
    Ok(status.is_some_and(|status| status.allowed))
}
