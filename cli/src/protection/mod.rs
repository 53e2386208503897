//! Protected workloads: their objects, their sources, and whether the operator serves them.

pub mod advice;
pub mod lookup;

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind},
};
use quorate_client::ApiError;
use quorate_crds::{
    ProtectedWorkload, WorkloadKind, WorkloadRef,
    names::{PROTECT, STAMP},
};
use quorate_protection::{Level, Settings};
use quorate_resolve::{
    Keys,
    workload::{Content, Found, MAX_SOURCES, Owner, Source, Use, uses_within},
};
use serde::Serialize;
use serde_json::Value;

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
    installation::{Operator, operators},
};

/// The kinds that can be protected.
pub const KINDS: [WorkloadKind; 3] = [
    WorkloadKind::Deployment,
    WorkloadKind::StatefulSet,
    WorkloadKind::DaemonSet,
];

/// Returns a workload as commands take it: `deployment/web`.
pub fn argument(workload: &WorkloadRef) -> String {
    format!("{:?}/{}", workload.kind, workload.name).to_lowercase()
}

/// Returns a workload as messages name it: `Deployment shop/web`.
pub fn describe(cluster: &Cluster, workload: &WorkloadRef) -> String {
    let WorkloadRef { kind, name } = workload;
    format!("{kind:?} {}/{name}", cluster.namespace)
}

/// The resource of a kind of the group `apps`.
pub fn resource(kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind))
}

/// The workloads of the namespace that have this one's kind.
pub fn api(cluster: &Cluster, workload: &WorkloadRef) -> Api<DynamicObject> {
    let resource = resource(&format!("{:?}", workload.kind));
    Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource)
}

/// Reads a workload.
pub async fn read(cluster: &Cluster, workload: &WorkloadRef) -> Result<Value> {
    let (what, api) = (describe(cluster, workload), api(cluster, workload));
    let object = call(&format!("get {what}"), api.get_opt(&workload.name)).await?;
    let object = object.ok_or_else(|| CliError::not_found(format!("{what} does not exist")))?;
    Ok(serde_json::json!(object))
}

/// Whether the pod template of a workload has been protected.
pub fn has_stamp(workload: &Value) -> bool {
    !workload["spec"]["template"]["metadata"]["annotations"][STAMP].is_null()
}

/// Whether a workload replaces no pod by itself.
pub fn keeps_its_pods(workload: &Value) -> bool {
    workload["spec"]["updateStrategy"]["type"] == "OnDelete"
}

/// Returns the reference to the controller that owns a workload.
pub fn controller(workload: &Value) -> Option<&Value> {
    let owners = workload["metadata"]["ownerReferences"].as_array()?;
    owners.iter().find(|owner| owner["controller"] == true)
}

/// What an annotation, or else the namespace's label, asks for a workload. A namespace that the
/// user may not read counts as having no label.
pub async fn requested_level(cluster: &Cluster, workload: &Value) -> Result<Level> {
    if let Some(level) = Settings::of(workload).level {
        return Ok(level);
    }
    if !follows_its_namespace(workload) {
        return Ok(Level::Off);
    }
    let (api, name) = (
        Api::<Namespace>::all(cluster.client.clone()),
        &cluster.namespace,
    );
    match call(&format!("get Namespace {name}"), api.get_metadata(name)).await {
        Err(error) if error.code() == Some(403) => Ok(Level::Off),
        namespace => {
            let namespace = namespace?;
            let label = namespace.labels().get(PROTECT);
            Ok((label.and_then(|value| Level::parse(value))).unwrap_or(Level::Off))
        }
    }
}

/// Whether the label of its namespace applies to a workload.
pub fn follows_its_namespace(workload: &Value) -> bool {
    controller(workload).is_none() && (has_stamp(workload) || !keeps_its_pods(workload))
}

/// Whether an operator protects the workloads of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Support {
    Enabled,
    /// An operator serves the namespace, but without `--protect-workloads`.
    Disabled,
    /// It has the flag, but no available pod.
    Unavailable,
    /// The chart has installed no operator for the namespace.
    Missing,
    /// The user may not list Deployments.
    Unknown,
}

impl Support {
    /// Asks the cluster.
    pub async fn read(cluster: &Cluster) -> Result<Self> {
        match operators(cluster).await {
            Err(error) if error.code() == Some(403) => Ok(Self::Unknown),
            all => Ok(Self::of(&all?, &cluster.namespace)),
        }
    }

    /// The same for operators that are known.
    pub fn of(operators: &[Operator], namespace: &str) -> Self {
        let Some(operator) = operators.iter().find(|operator| operator.serves(namespace)) else {
            return Self::Missing;
        };
        let mut arguments = operator.arguments.iter();
        if !arguments.any(|it| it == "--protect-workloads") {
            Self::Disabled
        } else if operator.available == 0 {
            Self::Unavailable
        } else {
            Self::Enabled
        }
    }

    /// The state, and what to do about it.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Enabled => "the operator protects workloads",
            Self::Disabled => {
                "the operator runs without --protect-workloads: set the chart's value protection.enabled"
            }
            Self::Unavailable => "the operator has no available pod: run `kubectl quorate check`",
            Self::Missing => {
                "no operator was found for this namespace: install the chart with protection.enabled"
            }
            Self::Unknown => {
                "you may not list the operator's Deployment: ask whether its chart has protection.enabled"
            }
        }
    }
}

/// A source that exists.
#[derive(Clone, Default)]
pub struct Stored {
    pub keys: Arc<Keys>,
    /// The keys in a ConfigMap's `binaryData`.
    pub binary_keys: Vec<String>,
    pub owner: Option<Owner>,
    /// Whether it has `reloader.stakater.com/match: "true"`.
    pub is_matched_by_reloader: bool,
    /// Whether it has `reloader.stakater.com/ignore: "true"`.
    pub is_ignored_by_reloader: bool,
}

impl Stored {
    pub fn of_secret(secret: &Secret) -> Self {
        Self::of(secret, Keys::from(secret))
    }

    pub fn of_config_map(map: &ConfigMap) -> Self {
        Self {
            binary_keys: (map.binary_data.iter().flat_map(BTreeMap::keys).cloned()).collect(),
            ..Self::of(map, Keys::from(map))
        }
    }

    fn of(object: &impl ResourceExt, keys: Keys) -> Self {
        let is_marked = |key| (object.annotations().get(key)).is_some_and(|value| value == "true");
        Self {
            keys: Arc::new(keys),
            binary_keys: Vec::new(),
            is_matched_by_reloader: is_marked("reloader.stakater.com/match"),
            is_ignored_by_reloader: is_marked("reloader.stakater.com/ignore"),
            owner: Owner::among(object.owner_references()),
        }
    }
}

/// The sources of a pod template, read with the user's permissions.
#[derive(Default)]
pub struct Inventory {
    pub uses: BTreeMap<Source, Use>,
    pub stored: BTreeMap<Source, Stored>,
    /// The sources that the user may not read.
    pub forbidden: BTreeMap<Source, ApiError>,
}

impl Inventory {
    /// Reads the sources of a workload's pod template.
    pub async fn read(cluster: &Cluster, workload: &Value) -> Result<Self> {
        let mut all = Self {
            uses: uses_within(&workload["spec"]["template"], workload),
            ..Self::default()
        };
        for source in all.uses.keys().take(MAX_SOURCES) {
            match read_source(cluster, source).await {
                Err(error) if error.code() == Some(403) => {
                    all.forbidden.insert(source.clone(), error);
                }
                stored => all.stored.extend(stored?.map(|it| (source.clone(), it))),
            }
        }
        Ok(all)
    }

    /// Sorts the sources as the operator does. A forbidden one is not reported as missing.
    pub fn content(&self, workload: &ProtectedWorkload) -> Content {
        let mut uses = self.uses.clone();
        for (source, usage) in &mut uses {
            usage.is_required &= !self.forbidden.contains_key(source);
        }
        let mut content = Content::of(workload, &uses, |source| {
            self.stored.get(source).map(|stored| Found {
                keys: &stored.keys,
                owner: stored.owner,
            })
        });
        for (source, stored) in &self.stored {
            for key in &stored.binary_keys {
                content.mark_as_binary(source, key);
            }
        }
        content
    }
}

async fn read_source(
    cluster: &Cluster,
    source: &Source,
) -> std::result::Result<Option<Stored>, ApiError> {
    let what = format!("get {}", source.within(&cluster.namespace));
    Ok(if source.is_secret {
        let secret = call(&what, cluster.secrets().get_opt(&source.name)).await?;
        secret.as_ref().map(Stored::of_secret)
    } else {
        let maps = Api::namespaced(cluster.client.clone(), &cluster.namespace);
        let map = call(&what, maps.get_opt(&source.name)).await?;
        map.as_ref().map(Stored::of_config_map)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_leaves_on_delete_alone_until_it_has_a_stamp() {
        let workload = |strategy: &str, stamp: Option<&str>| {
            serde_json::json!({"spec": {"updateStrategy": {"type": strategy},
                "template": {"metadata": {"annotations": {STAMP: stamp}}}}})
        };
        assert!(follows_its_namespace(&workload("RollingUpdate", None)));
        assert!(!follows_its_namespace(&workload("OnDelete", None)));
        assert!(follows_its_namespace(&workload("OnDelete", Some("1"))));
    }

    #[test]
    fn the_operator_of_the_namespace_needs_the_flag() {
        let support = |arguments: &str, available| {
            let operator = Operator {
                namespace: "quorate-system".into(),
                name: "quorate-operator".into(),
                version: String::new(),
                image: String::new(),
                service_account: String::new(),
                available,
                arguments: arguments.split(' ').map(Into::into).collect(),
                is_verified: true,
                left_out: Vec::new(),
            };
            Support::of(&[operator], "shop")
        };
        assert_eq!(support("--protect-workloads", 1), Support::Enabled);
        assert_eq!(support("--protect-workloads", 0), Support::Unavailable);
        assert_eq!(support("--namespace=shop", 1), Support::Disabled);
        let elsewhere = "--namespace=eu --protect-workloads";
        assert_eq!(support(elsewhere, 1), Support::Missing);
    }
}
