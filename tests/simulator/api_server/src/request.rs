//! A request, and what its address means.

use std::collections::BTreeMap;

use http::Method;
use serde_json::Value;

use crate::{KINDS, Kind, Status, store::Key};

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub method: Method,
    pub uri: String,
    /// An object, a merge patch, a JSON patch, or the options of a deletion.
    pub body: Value,
    /// Whether the client asks for `PartialObjectMetadata`.
    pub metadata_only: bool,
    pub user: User,
}

#[derive(Clone, Debug, Default)]
pub struct User {
    pub name: String,
    /// The pod that the token is bound to.
    pub pod_uid: Option<String>,
}

const PARAMETERS: &[&str] = &[
    "allowWatchBookmarks",
    "continue",
    "dryRun",
    "fieldManager",
    "fieldSelector",
    "labelSelector",
    "limit",
    "resourceVersion",
    "resourceVersionMatch",
    "timeoutSeconds",
    "watch",
];

/// What a request is about. Parts that it leaves out are empty.
pub struct Target {
    pub kind: &'static Kind,
    pub namespace: String,
    pub name: String,
    pub is_status: bool,
    pub metadata_only: bool,
    query: BTreeMap<String, String>,
}

impl Target {
    pub fn of(request: &Request) -> Result<Self, Status> {
        let (path, query) = request.uri.split_once('?').unwrap_or((&request.uri, ""));
        let prefix = if path.starts_with("/api/") { 3 } else { 4 };
        let parts: Vec<_> = path.split('/').skip(prefix).collect();
        let (namespace, parts) = match parts.as_slice() {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            all => ("", all),
        };
        let part = |index| parts.get(index).copied().unwrap_or_default();
        // No kubelet serves logs.
        if part(2) == "log" {
            return Err(Status::not_found(path));
        }
        let query: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes())
            .into_owned()
            .collect();
        for name in query.keys() {
            assert!(PARAMETERS.contains(&name.as_str()), "not modelled: {name}");
        }
        let kind = KINDS.iter().find(|kind| kind.plural == part(0));
        Ok(Self {
            kind: kind.ok_or_else(|| Status::not_found(path))?,
            namespace: namespace.to_owned(),
            name: part(1).to_owned(),
            is_status: part(2) == "status",
            metadata_only: request.metadata_only,
            query,
        })
    }

    pub fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    /// Adds what every stored object has: its type, its namespace and its defaults.
    pub fn complete(&self, object: &mut Value) {
        let kind = self.kind;
        if !self.namespace.is_empty() {
            object["metadata"]["namespace"] = self.namespace.as_str().into();
        }
        if let Some(schema) = &kind.schema {
            schema.add_defaults(object);
        }
        if kind.name == "Secret" && object["type"].is_null() {
            object["type"] = "Opaque".into();
        }
        object["kind"] = kind.name.as_str().into();
        object["apiVersion"] = kind.api_version.as_str().into();
    }

    pub fn key(&self, name: &str) -> Key {
        (&self.kind.name, format!("{}/{name}", self.namespace))
    }
}
