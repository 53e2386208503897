//! `spec.headTemplate`: labels and annotations of the published Secret (head), for other tools.

use std::collections::BTreeMap;

use kube::{KubeSchema, api::ObjectMeta};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::names;

/// Additions to the published Secret.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadTemplate {
    /// Labels and annotations. A change makes no new revision.
    pub metadata: HeadMetadata,
}

/// Labels and annotations.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadMetadata {
    /// At most 16 labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "labels")]
    pub labels: Option<BTreeMap<String, String>>,

    /// At most 16 annotations, of 512 characters each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "annotations")]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// A label's value, or a key without its prefix.
const NAME: &str = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
const DNS_LABEL: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";

pub(crate) fn labels(_: &mut SchemaGenerator) -> Schema {
    map_of(&json!({"type": "string", "maxLength": 63, "pattern": format!("^({NAME})?$")}))
}

fn annotations(_: &mut SchemaGenerator) -> Schema {
    map_of(&json!({"type": "string", "maxLength": 512}))
}

/// The rules are those of Secrets, since an invalid key would stop all publications.
fn map_of(values: &Value) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": 16, "additionalProperties": values,
        "x-kubernetes-validations": [{
            "rule": format!("self.all(key, key.size() <= 253 && key.matches('^({DNS_LABEL}([.]{DNS_LABEL})*/)?{NAME}$'))"),
            "message": "a key is a name of at most 63 letters, digits and -_. with an optional prefix such as example.com/",
        }, {
            "rule": "self.all(key, !key.startsWith('quorate.io/') && key != 'app.kubernetes.io/managed-by')",
            "message": "the keys quorate.io/… and app.kubernetes.io/managed-by belong to Quorate: choose another key",
        }],
    })
}

impl HeadMetadata {
    /// Returns what a spec asks for.
    #[must_use]
    pub fn of(spec: &crate::DistributedConfigSpec) -> Self {
        spec.head_template.clone().unwrap_or_default().metadata
    }

    /// Adds the labels and annotations to those of a Secret.
    pub fn add_to(&self, metadata: &mut ObjectMeta) {
        let [labels, annotations] = self.entries();
        metadata.labels.get_or_insert_default().extend(labels);
        metadata
            .annotations
            .get_or_insert_default()
            .extend(annotations);
    }

    /// Adds the changes from `before` to the merge patch of a Secret's metadata.
    pub fn patch(&self, before: &Self, metadata: &mut Value) {
        let changes = before.entries().into_iter().zip(self.entries());
        for (field, (old, new)) in ["labels", "annotations"].into_iter().zip(changes) {
            for key in old.keys().chain(new.keys()) {
                metadata[field][key] = json!(new.get(key));
            }
        }
    }

    /// Labels and annotations, with a record of both. The record distinguishes them from those that
    /// webhooks add.
    fn entries(&self) -> [BTreeMap<String, String>; 2] {
        let [labels, mut annotations] =
            [&self.labels, &self.annotations].map(|map| map.clone().unwrap_or_default());
        if *self != Self::default() {
            annotations.insert(names::TEMPLATE.into(), json!(self).to_string());
        }
        [labels, annotations]
    }
}
