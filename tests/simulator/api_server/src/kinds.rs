//! The kinds that exist: Quorate's own, from their CRDs, and those that Quorate uses.

use std::sync::LazyLock;

use serde_json::json;

use crate::schema::Schema;

/// Compiling a schema is slow, and a seed needs only a few.
type LazySchema = LazyLock<Schema, Box<dyn FnOnce() -> Schema + Send>>;

pub struct Kind {
    pub name: String,
    pub plural: String,
    pub api_version: String,
    pub(crate) has_status: bool,
    /// Only custom resources have one.
    pub(crate) schema: Option<LazySchema>,
    /// The fields for selectors, besides name and namespace.
    pub(crate) fields: Vec<String>,
}

/// API version, name, whether it has a status, and selectable fields.
const BUILT_IN: &[(&str, &str, bool, &[&str])] = &[
    ("v1", "ConfigMap", false, &[]),
    ("v1", "Secret", false, &["type"]),
    ("v1", "Pod", true, &["status.phase", "spec.nodeName"]),
    ("v1", "Node", true, &[]),
    ("v1", "Namespace", true, &[]),
    ("v1", "ResourceQuota", true, &[]),
    ("events.k8s.io/v1", "Event", false, &[]),
    ("coordination.k8s.io/v1", "Lease", false, &[]),
    ("apps/v1", "Deployment", true, &[]),
    ("apps/v1", "StatefulSet", true, &[]),
    ("apps/v1", "ReplicaSet", true, &[]),
    ("apps/v1", "ControllerRevision", false, &[]),
    ("rbac.authorization.k8s.io/v1", "Role", false, &[]),
    ("rbac.authorization.k8s.io/v1", "RoleBinding", false, &[]),
];

pub static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
    let built_in = BUILT_IN
        .iter()
        .map(|&(api_version, name, has_status, fields)| Kind {
            name: name.to_owned(),
            plural: name.to_lowercase() + "s",
            api_version: api_version.to_owned(),
            has_status,
            schema: None,
            fields: fields.iter().map(ToString::to_string).collect(),
        });
    let custom = quorate_crds::crds().into_iter().map(|mut crd| {
        let schema = crd.spec.versions[0].schema.take();
        let compile = move || Schema::new(&json!(schema)["openAPIV3Schema"]);
        let version = &crd.spec.versions[0];
        let fields = version.selectable_fields.iter().flatten();
        Kind {
            name: crd.spec.names.kind,
            plural: crd.spec.names.plural,
            api_version: format!("{}/{}", crd.spec.group, version.name),
            has_status: json!(version.subresources)["status"].is_object(),
            schema: Some(LazyLock::new(Box::new(compile))),
            fields: fields
                .map(|field| field.json_path[1..].to_owned())
                .collect(),
        }
    });
    built_in.chain(custom).collect()
});

impl Kind {
    pub fn named(name: &str) -> &'static Self {
        KINDS.iter().find(|kind| kind.name == name).expect(name)
    }

    /// Returns the path of the collection.
    pub fn path(&self, namespace: &str) -> String {
        let (version, plural) = (&self.api_version, &self.plural);
        match (version.as_str(), self.name.as_str()) {
            (_, "Node" | "Namespace") => format!("/api/v1/{plural}"),
            ("v1", _) => format!("/api/v1/namespaces/{namespace}/{plural}"),
            _ => format!("/apis/{version}/namespaces/{namespace}/{plural}"),
        }
    }
}
