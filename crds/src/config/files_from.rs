//! `spec.filesFrom`: a file for each key of named or selected objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Objects whose keys all become files, including binary keys and those that are added later.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.configMapRef), has(self.secretRef), has(self.configMaps)].filter(x, x).size() == 1").message("an item of filesFrom has exactly one of configMapRef, secretRef, configMaps"))]
pub struct FilesFrom {
    /// A ConfigMap of this namespace. Each file has the name of its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<WholeObjectRef>,

    /// A Secret of this namespace. Each file has the name of its key, and its content never appears
    /// in logs, events, status or errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<WholeObjectRef>,

    /// ConfigMaps by their labels. The files are named `NAMESPACE_NAME_KEY`. A ConfigMap that does
    /// not parse or fit keeps its published files, and status.warnings names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_maps: Option<ConfigMapSelection>,

    /// Permission bits of the files, 0 to 0777 (0 to 511 in JSON). By default 0444.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 511))]
    pub mode: Option<i32>,

    /// Whether these files suit any content of the other sources, as a renewed certificate does.
    /// They then reach the pods while other changes are invalid, held, rolled back or behind a pin.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub independent: bool,
}

/// A ConfigMap or Secret of the same namespace, with all its keys.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WholeObjectRef {
    /// The object's name.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// Whether the object may be missing; its files are then left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// ConfigMaps by their labels. Outputs of configs are never selected.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigMapSelection {
    /// The labels of the ConfigMaps.
    pub selector: LabelSelector,

    /// Where to look, by default in the config's namespace; "*" is every namespace that the
    /// operator serves. Other namespaces require a grant in the chart's value collectors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63), regex(pattern = r"^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$")), extend("x-kubernetes-list-type" = "set"))]
    pub namespaces: Vec<String>,

    /// Whether it is valid that nothing matches.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,

    /// The most bytes of files from each namespace other than the config's. By default, half of
    /// what the config can hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 4_194_304))]
    pub max_bytes_per_namespace: Option<i32>,
}
