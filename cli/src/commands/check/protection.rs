//! Proves protection by a dry run that must get the stamp. Its webhooks fail open, so nothing else
//! shows that the API server cannot reach them.

use std::time::Duration;

use k8s_openapi::api::admissionregistration::v1::{MutatingWebhook, MutatingWebhookConfiguration};
use kube::{
    Api,
    api::{DynamicObject, ListParams, PostParams},
};
use quorate_client::{ApiError, Cause, list_patiently};
use quorate_crds::{WorkloadKind, WorkloadRef, names::PROTECT};
use quorate_protection::{Level, OPERATOR_VERSION, Settings};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Checked, Finding, admission::pod_spec, rights};
use crate::{
    cluster::{Cluster, call, request_timeout},
    installation::Operator,
    protection::{self, KINDS, Support, has_stamp},
};

/// How long the API server gets to learn of an operator that has just started.
const PATIENCE: Duration = Duration::from_secs(5);

/// The time between two dry runs.
const INTERVAL: Duration = Duration::from_millis(500);

/// The last version whose webhook does not tell its version.
const SILENT_VERSION: &str = "0.1";

/// The webhooks that give the stamp and the copies.
const WEBHOOKS: [&str; 2] = [
    "workload-protection.quorate.io",
    "pod-protection.quorate.io",
];

pub(super) struct Proof {
    pub checked: Checked,
    /// The version of the operator that has answered.
    pub version: Option<String>,
}

/// `operators` is `None` if the user may not list them.
pub(super) async fn check(cluster: &Cluster, operators: Option<&[Operator]>) -> Proof {
    let mut version = None;
    let checked = prove(cluster, operators, &mut version).await;
    Proof { checked, version }
}

async fn prove(
    cluster: &Cluster,
    operators: Option<&[Operator]>,
    version: &mut Option<String>,
) -> Checked {
    let namespace = &cluster.namespace;
    let support = operators.map_or(Support::Unknown, |all| Support::of(all, namespace));
    let operator = (operators.into_iter().flatten()).find(|operator| operator.serves(namespace));
    let failed = |cause: &str| {
        Ok(Finding::Failed(format!(
            "workloads in {namespace} are not protected, because {cause}"
        )))
    };
    match support {
        Support::Missing => {
            return failed(
                "no operator serves this namespace: see operator.namespaces, or choose another with -n",
            );
        }
        Support::Disabled => {
            return Ok(match first_that_asks(cluster).await? {
                None => Finding::Ok(format!(
                    "protection.enabled is off, and no workload in {namespace} is annotated"
                )),
                Some(workload) => Finding::Warning(format!(
                    "annotated workloads such as {workload} are not protected, because {}",
                    support.text()
                )),
            });
        }
        Support::Enabled | Support::Unavailable | Support::Unknown => {}
    }
    if let Some(operator) = operator
        && let Some(rights) =
            rights::lacking_for_protection(cluster, operator, first_kind(Some(operator))).await?
    {
        return failed(&format!(
            "the operator may not {rights}: repeat the chart's last upgrade if it has failed, or restore its roles"
        ));
    }
    let stamped = dry_run(cluster, operator).await;
    if let Ok(Some(workload)) = &stamped {
        let told = workload["metadata"]["annotations"][OPERATOR_VERSION].as_str();
        *version = Some(
            told.filter(|told| !told.is_empty())
                .unwrap_or(SILENT_VERSION)
                .to_owned(),
        );
    }
    let webhooks = webhooks(cluster, operator).await?;
    match (stamped, webhooks.as_deref().and_then(flaw)) {
        (Ok(Some(_)), None) => Ok(Finding::Ok(format!(
            "an annotated workload in {namespace} gets protected"
        ))),
        _ if support == Support::Unavailable => {
            failed("the operator has no available pod to serve the webhooks")
        }
        (_, Some(flaw)) => failed(&flaw),
        (Err(error), None) if error.code() == Some(403) => Err(error),
        (Err(error), None) => Ok(Finding::Warning(format!(
            "protection is not proven: {error}"
        ))),
        (Ok(None), None) if let Some(operator) = operator => failed(&usual_causes(operator)),
        (Ok(None), None) => {
            let cause = "a workload was not protected in a dry run: ask an administrator to run this check, since protection may be off";
            match first_that_asks(cluster).await? {
                Some(_) => failed(cause),
                None => Ok(Finding::Warning(cause.into())),
            }
        }
    }
}

fn usual_causes(operator: &Operator) -> String {
    let address = operator.values("--webhook-listen").last();
    let port = address.and_then(|address| address.rsplit(':').next());
    format!(
        "a workload was not protected in a dry run. The API server must reach the operator's pods on port {} through the Service {}: see that it exists and has endpoints, and open the port in the firewall, in networkPolicy.webhookFrom and in a service mesh. If the API server has no route to pods, set hostNetwork=true",
        port.unwrap_or("injection.webhook.port"),
        operator
            .values("--webhook")
            .last()
            .unwrap_or("of the webhooks")
    )
}

/// A kind that the operator protects.
fn first_kind(operator: Option<&Operator>) -> WorkloadKind {
    let kinds = operator
        .iter()
        .flat_map(|operator| operator.values("--workload-kinds"));
    let kind = (kinds.filter_map(|kind| kind.parse().ok())).find(|kind| KINDS.contains(kind));
    kind.unwrap_or(WorkloadKind::Deployment)
}

/// Returns an annotated workload as it would be stored, if that has the stamp.
async fn dry_run(
    cluster: &Cluster,
    operator: Option<&Operator>,
) -> Result<Option<Value>, ApiError> {
    let (kind, name) = (first_kind(operator), "quorate-check");
    let labels = json!({"app.kubernetes.io/name": name});
    let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod_spec()}});
    let mut workload = DynamicObject::new(name, &protection::resource(&format!("{kind:?}")))
        .data(json!({"spec": spec}));
    let annotations = [(PROTECT, "true"), (OPERATOR_VERSION, "")];
    workload.metadata.annotations = Some(
        annotations
            .map(|(key, value)| (key.into(), value.into()))
            .into(),
    );
    let api = protection::api(
        cluster,
        &WorkloadRef {
            kind,
            name: name.into(),
        },
    );
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let what = format!("create a {kind:?} in {} (dry run)", cluster.namespace);
    let deadline = Instant::now() + PATIENCE;
    loop {
        let admitted = match call(&what, api.create(&params, &workload)).await {
            // Behind a firewall that drops packets, each webhook takes its whole time limit.
            Err(ApiError {
                cause: Cause::TimeOut(_),
                ..
            }) => return Ok(None),
            admitted => Some(json!(admitted?)).filter(has_stamp),
        };
        if admitted.is_some() || Instant::now() >= deadline {
            return Ok(admitted);
        }
        sleep(INTERVAL).await;
    }
}

/// The operator's webhooks; `None` if the user may not look.
async fn webhooks(
    cluster: &Cluster,
    operator: Option<&Operator>,
) -> Result<Option<Vec<MutatingWebhook>>, ApiError> {
    let named = operator.and_then(|operator| operator.values("--webhook").last()?.split_once('/'));
    let Some((_, name)) = named.filter(|(_, name)| quorate_resolve::workload::is_name(name)) else {
        return Ok(None);
    };
    let api = Api::<MutatingWebhookConfiguration>::all(cluster.client.clone());
    match call(
        &format!("get MutatingWebhookConfiguration {name}"),
        api.get_opt(name),
    )
    .await
    {
        Err(error) if error.code() == Some(403) => Ok(None),
        read => Ok(Some(
            read?
                .and_then(|configuration| configuration.webhooks)
                .unwrap_or_default(),
        )),
    }
}

/// Says why the API server cannot call one of the webhooks, whatever the network does.
fn flaw(webhooks: &[MutatingWebhook]) -> Option<String> {
    WEBHOOKS.into_iter().find_map(|name| {
        let Some(webhook) = webhooks.iter().find(|webhook| webhook.name == name) else {
            return Some(format!("the webhook {name} is missing: upgrade the chart to restore it"));
        };
        webhook.client_config.ca_bundle.is_none().then(|| {
            format!("the webhook {name} has no caBundle: see the operator's log, and let no deploy tool remove that field")
        })
    })
}

/// A workload of the namespace whose annotation asks for protection.
async fn first_that_asks(cluster: &Cluster) -> Result<Option<WorkloadRef>, ApiError> {
    let (mut first, params) = (None, ListParams::default());
    for kind in KINDS {
        let api = protection::api(
            cluster,
            &WorkloadRef {
                kind,
                name: String::new(),
            },
        );
        let listed = list_patiently(&api, &params, request_timeout(), |raw| {
            let workload: Value = serde_json::from_str(raw.json()).unwrap_or_default();
            if first.is_none() && Settings::of(&workload).level > Some(Level::Off) {
                first = (raw.identity().name.clone()).map(|name| WorkloadRef { kind, name });
            }
        });
        listed.await.map_err(|cause| ApiError {
            call: format!("list {kind:?}s"),
            cause,
        })?;
    }
    Ok(first)
}
