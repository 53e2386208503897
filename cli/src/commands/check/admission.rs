//! Checks the admission policies: that they exist, and by dry runs that they act in the namespace.

use k8s_openapi::api::{
    admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding},
    core::v1::Secret,
};
use kube::{
    Api, ResourceExt,
    api::{ListParams, PartialObjectMeta, PostParams},
};
use quorate_client::ApiError;
use quorate_crds::names;
use quorate_injection::LABEL;
use serde_json::Value;

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, call, list_readable},
    installation::{Operator, injected_sidecar, is_of_the_chart},
};

/// The ends of the names of the policies that docs/reference/security.md relies on.
const POLICIES: &[&str] = &[
    "delegation",
    "fencing",
    "heads",
    "operator",
    "pauses",
    "pins",
    "references",
    "transitions",
];

/// The features that a chart can leave out, and the policies that guard only these.
const OF_FEATURES: [(&str, &[&str]); 3] = [
    (
        "clusterQuorums",
        &[
            "acceptors",
            "clusterquorums",
            "kubeconfigs",
            "member-tokens",
        ],
    ),
    ("coordination", &["locks", "writers"]),
    (SIDECARS, &["replica-identity"]),
];

pub(super) const SIDECARS: &str = "sidecars";

/// Whether all installations are known to leave a feature out.
pub(super) fn is_left_out(operators: &[Operator], feature: &str) -> bool {
    let lacks_it = |operator: &Operator| operator.left_out.iter().any(|name| name == feature);
    !operators.is_empty() && operators.iter().all(lacks_it)
}

/// What an API server says if the chart's webhook does not respond.
const UNREACHABLE: [&str; 2] = [
    r#"failed calling webhook "sidecar-injection.quorate.io""#,
    r#"failed calling webhook "namespace-injection.quorate.io""#,
];

/// The options of the operator that need further rights, and the policies that restrict these.
const OF_OPTIONS: [(&str, &str); 4] = [
    ("--protect-workloads", "commands"),
    ("--protect-workloads", "protection"),
    ("--workload-kinds", "restarts"),
    ("--refresh-volumes", "volume-refresh"),
];

fn expected(operators: &[Operator]) -> impl Iterator<Item = &'static str> {
    let needed = OF_OPTIONS.into_iter().filter_map(|(option, policy)| {
        let mut arguments = operators.iter().flat_map(|operator| &operator.arguments);
        arguments
            .any(|given| given.starts_with(option))
            .then_some(policy)
    });
    let installed =
        (OF_FEATURES.into_iter()).filter(|(feature, _)| !is_left_out(operators, feature));
    let of_features = installed.flat_map(|(_, policies)| policies);
    POLICIES.iter().chain(of_features).copied().chain(needed)
}

pub(super) async fn policies(cluster: &Cluster, operators: &[Operator]) -> Checked {
    let (client, all) = (&cluster.client, ListParams::default());
    let policies: Vec<PartialObjectMeta<ValidatingAdmissionPolicy>> =
        list_readable(&Api::all(client.clone()), &all).await?;
    let bindings: Vec<ValidatingAdmissionPolicyBinding> =
        list_readable(&Api::all(client.clone()), &all).await?;
    let own = policies.iter().filter(|policy| is_of_the_chart(*policy));
    let own: Vec<String> = own.map(ResourceExt::name_any).collect();
    let denies = |policy: &str| {
        bindings
            .iter()
            .filter_map(|binding| binding.spec.as_ref())
            .any(|binding| {
                binding.policy_name.as_deref() == Some(policy)
                    && binding
                        .validation_actions
                        .iter()
                        .flatten()
                        .any(|action| action == "Deny")
            })
    };
    let unbound: Vec<&str> = own
        .iter()
        .map(String::as_str)
        .filter(|policy| !denies(policy) && !policy.ends_with("-injection-warnings"))
        .collect();
    let is_missing = |end: &&str| !own.iter().any(|policy| policy.ends_with(end));
    // Only a release with the webhook needs the policy that guards it.
    let guard = (!is_missing(&"webhook-injection")).then_some("webhook");
    let missing: Vec<&str> = expected(operators)
        .chain(guard)
        .filter(is_missing)
        .collect();
    Ok(if !unbound.is_empty() {
        Finding::Failed(format!(
            "no binding enforces {}: upgrade the chart",
            unbound.join(", ")
        ))
    } else if !missing.is_empty() {
        Finding::Warning(format!(
            "not installed: {}; docs/reference/security.md says what they prevent",
            missing.join(", ")
        ))
    } else {
        Finding::Ok(format!("{} are installed and bound", own.len()))
    })
}

pub(super) async fn heads(cluster: &Cluster) -> Checked {
    let namespace = &cluster.namespace;
    let mut forged = Secret {
        type_: Some(names::HEAD_TYPE.into()),
        ..Secret::default()
    };
    forged.metadata.name = Some(names::head_name("quorate-check"));
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let what = format!("create a Secret in {namespace} (dry run)");
    match call(&what, cluster.secrets().create(&params, &forged)).await {
        Ok(_) => Ok(Finding::Warning(format!(
            "you can forge a published Secret in {namespace}: see policies.heads and operator.namespaces"
        ))),
        Err(error) if error.to_string().contains("-heads'") => Ok(Finding::Ok(format!(
            "a forged published Secret is rejected in {namespace}"
        ))),
        Err(error) => Err(error),
    }
}

/// The spec of a pod for dry runs, which Pod Security's level `restricted` admits. A quota admits
/// only pods that state their resources.
pub(super) fn pod_spec() -> Value {
    serde_json::json!({"containers": [{"name": "app", "image": "none", "securityContext": {
        "runAsNonRoot": true, "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    }, "resources": {
        "requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"},
    }}]})
}

/// What the cluster does with a pod that asks for a sidecar.
pub(super) struct Probe {
    pub sidecar: Result<Option<Value>, ApiError>,
    /// Whether the annotation alone has had no effect, as in `kube-system`.
    needs_label: bool,
}

/// Creates an annotated pod in a dry run. If it gets no sidecar, the label is tried too.
pub(super) async fn probe(cluster: &Cluster) -> Probe {
    let mut pod = serde_json::json!({
        "metadata": {"annotations": {"quorate.io/config": "check"}},
        "spec": pod_spec(),
    });
    let mut sidecar = injected_sidecar(cluster, &pod).await;
    let needs_label = matches!(sidecar, Ok(None));
    if needs_label {
        pod["metadata"]["labels"][LABEL] = "true".into();
        sidecar = injected_sidecar(cluster, &pod).await;
    }
    Probe {
        sidecar,
        needs_label,
    }
}

pub(super) fn injection(namespace: &str, probe: &Probe) -> Finding {
    let is_unreachable = |error: &str| UNREACHABLE.iter().any(|text| error.contains(text));
    match &probe.sidecar {
        Ok(Some(_)) if probe.needs_label => Finding::Ok(format!(
            "an annotated pod in {namespace} gets the sidecar only with the label {LABEL}: \"true\""
        )),
        Ok(Some(_)) => Finding::Ok(format!("an annotated pod in {namespace} gets the sidecar")),
        Ok(None) => Finding::Warning(format!(
            "an annotated pod in {namespace} gets no sidecar: see injection.mode and operator.namespaces, or use `kubectl quorate inject`"
        )),
        Err(error) if is_unreachable(&error.to_string()) => Finding::Failed(format!(
            "{error}: the API server must reach a ready operator on injection.webhook.port; check its pods, firewalls and networkPolicy.webhookFrom"
        )),
        Err(error) if error.to_string().contains("-injection") => {
            Finding::Failed(error.to_string())
        }
        // Quotas and the policies of others say nothing about the injection.
        Err(error) => Finding::Skipped(error.to_string()),
    }
}
