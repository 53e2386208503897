//! Finds what the chart has installed.

use std::collections::BTreeSet;

use k8s_openapi::api::{
    admissionregistration::v1::ValidatingAdmissionPolicy, apps::v1::Deployment, core::v1::Pod,
    rbac::v1::ClusterRoleBinding,
};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams, PostParams},
};
use quorate_client::ApiError;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, call, list_readable},
    format::printable,
    printer::note,
};

/// The version of this plugin.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The Deployment of an operator.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Operator {
    /// Namespace of the Deployment.
    pub namespace: String,
    /// Name of the Deployment, and of the Lease of its leader.
    pub name: String,
    /// The version that the chart has installed.
    pub version: String,
    /// The image of the pods.
    pub image: String,
    /// The service account of the pods.
    pub service_account: String,
    /// How many pods are available.
    pub available: i32,
    /// The command line.
    #[serde(skip)]
    pub arguments: Vec<String>,
    /// Whether an object that no tenant can write names its namespace.
    #[serde(skip)]
    pub is_verified: bool,
    /// The features that the chart's values leave out.
    #[serde(skip)]
    pub left_out: Vec<String>,
}

impl Operator {
    fn of(deployment: &Deployment) -> Option<Self> {
        let pod = deployment.spec.as_ref()?.template.spec.as_ref()?;
        let container = pod
            .containers
            .iter()
            .find(|container| container.name == "operator")?;
        Some(Self {
            namespace: deployment.namespace()?,
            name: deployment.name_any(),
            version: deployment
                .labels()
                .get("app.kubernetes.io/version")?
                .clone(),
            image: container.image.clone()?,
            arguments: container.args.clone().unwrap_or_default(),
            service_account: pod.service_account_name.clone()?,
            available: deployment
                .status
                .as_ref()
                .and_then(|status| status.available_replicas)
                .unwrap_or(0),
            is_verified: false,
            left_out: (deployment
                .annotations()
                .get("chart.quorate.io/without")
                .iter())
            .flat_map(|names| names.split(',').map(str::to_owned))
            .collect(),
        })
    }

    /// The values that the command line gives an option such as `--namespace`.
    pub(crate) fn values<'a>(&'a self, option: &'a str) -> impl Iterator<Item = &'a str> {
        let given = self.arguments.iter();
        let lists =
            given.filter_map(move |argument| argument.strip_prefix(option)?.strip_prefix('='));
        lists.flat_map(|list| list.split(','))
    }

    pub(crate) fn serves(&self, namespace: &str) -> bool {
        let served: Vec<_> = self.values("--namespace").collect();
        served.is_empty() || served.contains(&namespace)
    }

    /// Returns a warning if operator and plugin are more than one minor version apart.
    #[must_use]
    pub fn skew(&self) -> Option<String> {
        let ((major, minor), (own_major, own_minor)) =
            (major_minor(&self.version)?, major_minor(VERSION)?);
        (major != own_major || minor.abs_diff(own_minor) > 1).then(|| {
            format!("the operator is {major}.{minor}, more than one minor version from this plugin ({VERSION}): install the same version")
        })
    }
}

/// Returns the first two numbers of a version such as `v1.36.2-gke.1`.
#[must_use]
pub fn major_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.trim_start_matches('v').split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Whether an object belongs to a release of Quorate's chart, under whichever name.
pub fn is_of_the_chart(object: &impl ResourceExt) -> bool {
    let label = |name| object.labels().get(name).map_or("", String::as_str);
    label("app.kubernetes.io/name") == "quorate" || label("helm.sh/chart").starts_with("quorate-")
}

/// Lists the operators of all namespaces or, without that right, of the selected one. Any tenant
/// can give a Deployment the chart's labels, so those outside the chart's namespaces are left out.
///
/// # Errors
/// Fails when no operator is found, and some Deployments cannot be listed.
pub async fn operators(cluster: &Cluster) -> Result<Vec<Operator>, ApiError> {
    let mut operators = labelled_operators(cluster).await?;
    if operators.is_empty() {
        return Ok(operators);
    }
    let namespaces = release_namespaces(cluster).await?;
    operators.retain_mut(|operator| {
        operator.is_verified = namespaces.contains(&operator.namespace);
        let is_kept = operator.is_verified || namespaces.is_empty();
        if !is_kept {
            note(&printable(&format!(
                "ignored: Deployment {}/{} has the operator's labels, but the chart is not installed there",
                operator.namespace, operator.name
            )));
        }
        is_kept
    });
    Ok(operators)
}

/// Returns the namespaces of operators, as the chart's cluster-wide objects name them; none if
/// there are no such objects, or the user may not list them all.
async fn release_namespaces(cluster: &Cluster) -> Result<BTreeSet<String>, ApiError> {
    let client = &cluster.client;
    let params = ListParams::default().labels("app.kubernetes.io/name");
    let (policies, bindings) = (Api::all(client.clone()), Api::all(client.clone()));
    let listed = futures::try_join!(
        list_readable::<ValidatingAdmissionPolicy>(&policies, &params),
        list_readable::<ClusterRoleBinding>(&bindings, &params)
    );
    let (policies, bindings) = match listed {
        Err(error) if error.is_rejection() => return Ok(BTreeSet::new()),
        listed => listed?,
    };
    let of_policies = (policies.into_iter().filter(is_of_the_chart))
        .filter_map(|policy| policy.spec?.match_conditions)
        .flatten()
        .filter(|condition| condition.name.ends_with("by-the-operator"))
        .filter_map(|condition| {
            let (_, account) = condition.expression.split_once("system:serviceaccount:")?;
            Some(account.split_once(':')?.0.to_owned())
        });
    let of_bindings = (bindings.into_iter().filter(is_of_the_chart))
        .filter(|binding| binding.name_any().ends_with("-operator"))
        .flat_map(|binding| binding.subjects.unwrap_or_default())
        .filter_map(|subject| subject.namespace);
    Ok(of_policies.chain(of_bindings).collect())
}

async fn labelled_operators(cluster: &Cluster) -> Result<Vec<Operator>, ApiError> {
    let params = ListParams::default().labels("app.kubernetes.io/component=operator");
    let list = async |api: Api<Deployment>| {
        let listed = list_readable(&api, &params).await?;
        let own = listed
            .iter()
            .filter(|deployment| is_of_the_chart(*deployment));
        Ok::<Vec<_>, ApiError>(own.filter_map(Operator::of).collect())
    };
    match list(Api::all(cluster.client.clone())).await {
        Err(error) if error.code() == Some(403) => {
            let local = list(Api::namespaced(cluster.client.clone(), &cluster.namespace)).await;
            local.ok().filter(|found| !found.is_empty()).ok_or(error)
        }
        all => all,
    }
}

/// Whether the API server adds the sidecar to a pod of this template. Stores no pod.
///
/// # Errors
/// Fails when the API server rejects the pod, as for an annotation that its policy does not know.
pub async fn injects(cluster: &Cluster, template: &Value) -> Result<bool, ApiError> {
    Ok(injected_sidecar(cluster, template).await?.is_some())
}

/// Like [`injects`], but returns the sidecar's container.
pub(crate) async fn injected_sidecar(
    cluster: &Cluster,
    template: &Value,
) -> Result<Option<Value>, ApiError> {
    let resource = ApiResource::erase::<Pod>(&());
    let mut pod =
        DynamicObject::new("quorate-check", &resource).data(json!({"spec": template["spec"]}));
    [pod.metadata.labels, pod.metadata.annotations] = ["labels", "annotations"]
        .map(|field| serde_json::from_value(template["metadata"][field].clone()).ok());
    let pods = Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource);
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let what = format!("create a pod in {} (dry run)", cluster.namespace);
    let admitted: DynamicObject = call(&what, pods.create(&params, &pod)).await?;
    let mut containers = admitted.data["spec"]["initContainers"]
        .as_array()
        .into_iter()
        .flatten();
    Ok(containers
        .find(|container| container["name"] == "quorate-sidecar")
        .cloned())
}
