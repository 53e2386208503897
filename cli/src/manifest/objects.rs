//! The objects in manifests: configs, and the ConfigMaps and Secrets that they refer to.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use quorate_coordination::lock::object_name;
use quorate_crds::DistributedConfig;
use quorate_resolve::{
    Keys, Position, SourceKind, SourceRef, Sources,
    files_from::Labelled,
    yaml::{Entry, Kind, Node},
};

use super::files::ManifestText;

/// A problem, and where to fix it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Index of the file.
    pub file: usize,
    /// Position in the file.
    pub position: Position,
    /// The object that has the problem, as `DistributedConfig shop/web`.
    pub object: Option<String>,
    /// Description of the problem.
    pub reason: String,
}

/// Why an object cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// A field does not fit the API type.
    #[error(transparent)]
    Field(#[from] serde_json::Error),
    /// A value of a ConfigMap or Secret is not a string.
    #[error("the value of {key:?} is not a string; put it in quotes")]
    NotText {
        /// The key.
        key: String,
        /// The position of the key.
        position: Position,
    },
    /// A Secret is malformed. The error of serde may quote its values, so it is dropped.
    #[error("its data is not base64, or its stringData has values that are not strings")]
    Secret,
}

/// An object in a manifest.
#[derive(Clone, Debug)]
pub struct Object {
    /// Index of the file.
    pub file: usize,
    /// Kind, namespace and name.
    pub reference: SourceRef,
    /// The parsed YAML.
    pub node: Node,
}

/// An object that is neither a config nor a source, such as a Deployment.
#[derive(Clone, Debug)]
pub struct Foreign {
    /// Index of the file.
    pub file: usize,
    /// The parsed YAML.
    pub node: Node,
}

/// The relevant objects of all files, and the problems of the files themselves.
#[derive(Debug, Default)]
pub struct Manifests {
    /// The configs, ConfigMaps and Secrets, in order.
    pub objects: Vec<Object>,
    /// The objects of all other kinds, in order.
    pub others: Vec<Foreign>,
    /// Description of the problem.
    pub findings: Vec<Finding>,
}

impl Manifests {
    /// Parses all files. `namespace` is the default namespace of objects.
    #[must_use]
    pub fn of(texts: &[ManifestText], namespace: &str) -> Self {
        let mut manifests = Self::default();
        for (file, text) in texts.iter().enumerate() {
            let (documents, errors) = quorate_resolve::yaml::parse(&text.text);
            let findings = errors.into_iter().map(|f| Finding {
                file,
                position: f.position,
                object: None,
                reason: f.reason,
            });
            manifests.findings.extend(findings);
            for document in documents {
                manifests.add_document(file, document, namespace);
            }
        }
        manifests
    }

    fn add_document(&mut self, file: usize, node: Node, namespace: &str) {
        // The output of `kubectl get -o yaml`.
        if text(&node, "apiVersion") == "v1" && text(&node, "kind").ends_with("List") {
            let items = node.member("items").map_or_default(Node::items);
            for item in items {
                self.add_document(file, item.clone(), namespace);
            }
            return;
        }
        let reference = match reference_to(&node, namespace) {
            Ok(Some(reference)) => reference,
            Ok(None) => return self.others.push(Foreign { file, node }),
            Err((position, reason)) => return self.report(file, position, reason),
        };
        if let Some(other) = self
            .objects
            .iter()
            .find(|other| other.reference == reference)
        {
            let first = other.node.position.line;
            let reason = format!("duplicate {reference}, first in line {first}");
            self.report(file, node.position, reason);
        }
        self.objects.push(Object {
            file,
            reference,
            node,
        });
    }

    fn report(&mut self, file: usize, position: Position, reason: String) {
        self.findings.push(Finding {
            file,
            position,
            object: None,
            reason,
        });
    }

    /// Finds an object; of duplicates the last one.
    #[must_use]
    pub fn find(&self, reference: &SourceRef) -> Option<&Object> {
        self.objects
            .iter()
            .rev()
            .find(|object| object.reference == *reference)
    }

    /// Says which object was probably meant to be a missing source.
    #[must_use]
    pub fn lookalike(&self, missing: &SourceRef) -> Option<String> {
        let mut references = self.objects.iter().map(|object| &object.reference);
        let elsewhere = references
            .find(|other| (other.kind, &other.name) == (missing.kind, &missing.name))
            .filter(|other| other.namespace != missing.namespace)
            .map(|other| format!("the manifests have it in namespace {:?}", other.namespace));
        self.misspelt_kind(missing).or(elsewhere)
    }

    /// Says so if an object has the name of a missing source, and almost its kind.
    #[must_use]
    pub fn misspelt_kind(&self, missing: &SourceRef) -> Option<String> {
        let wanted = missing.kind.to_string();
        self.others.iter().find_map(|Foreign { node, .. }| {
            let kind = text(node, "kind");
            let letters = kind.trim_matches(|c: char| !c.is_alphabetic());
            let is_alike = !kind.is_ascii() || letters.eq_ignore_ascii_case(&wanted);
            let has_name = text(node.member("metadata")?, "name") == missing.name;
            (is_alike && has_name && kind != wanted).then(|| {
                format!(
                    "the object {} has the kind {kind:?}, not {wanted:?}",
                    missing.name
                )
            })
        })
    }

    /// The configs, in order.
    pub fn configs(&self) -> impl Iterator<Item = &Object> {
        self.objects
            .iter()
            .filter(|object| object.reference.kind == SourceKind::DistributedConfig)
    }

    /// The sources that configs may refer to. Malformed ones are skipped and reported.
    #[must_use]
    pub fn sources(&self) -> (Sources, Vec<Finding>) {
        let mut sources = Sources::default();
        let mut findings = Vec::new();
        for object in &self.objects {
            let outcome = match object.reference.kind {
                SourceKind::DistributedConfig => object.config().map(|config| {
                    sources
                        .configs
                        .insert(object.reference.clone(), Some(Arc::new(config)));
                }),
                SourceKind::ConfigMap | SourceKind::Secret => object.keys().map(|keys| {
                    let (reference, keys) = (object.reference.clone(), Arc::new(keys));
                    if reference.kind == SourceKind::ConfigMap {
                        let labels = object.node.value()["metadata"]["labels"].take();
                        let labelled = Labelled {
                            labels: serde_json::from_value(labels).unwrap_or_default(),
                            keys: Ok(Arc::clone(&keys)),
                        };
                        sources.labelled.insert(reference.clone(), labelled);
                    }
                    sources.keys.insert(reference, Some(keys));
                }),
            };
            // Schema validation reports malformed configs, with better positions.
            if let Err(error) = outcome
                && object.reference.kind != SourceKind::DistributedConfig
            {
                let position = match &error {
                    DecodeError::NotText { position, .. } => *position,
                    _ => object.node.walk(&["data"]).0,
                };
                findings.push(object.finding(position, error.to_string()));
            }
        }
        (sources, findings)
    }
}

/// Returns the kind and name of a document's object, or `None` if it is of another kind, such as a
/// Deployment. The error says what is wrong, and where.
fn reference_to(node: &Node, namespace: &str) -> Result<Option<SourceRef>, (Position, String)> {
    let kind = match (text(node, "apiVersion"), text(node, "kind")) {
        ("", _) | (_, "") => {
            let reason = "not a Kubernetes object: apiVersion and kind are required";
            return Err((node.position, reason.into()));
        }
        ("v1", "ConfigMap") => SourceKind::ConfigMap,
        ("v1", "Secret") => SourceKind::Secret,
        ("quorate.io/v1alpha1", "DistributedConfig") => SourceKind::DistributedConfig,
        (version, "DistributedConfig") if version.starts_with("quorate.io/") => {
            let reason = "the apiVersion of a DistributedConfig must be quorate.io/v1alpha1";
            return Err((node.walk(&["apiVersion"]).0, reason.into()));
        }
        _ => return Ok(None),
    };
    let metadata = |key: &str| node.member("metadata")?.member(key)?.text();
    let name = metadata("name").ok_or_else(|| {
        let reason = "metadata.name is required";
        (node.walk(&["metadata"]).0, reason.into())
    })?;
    // `render` names folders after configs, and a name such as `../..` would lead out of them.
    object_name(name).map_err(|error| (node.walk(&["metadata", "name"]).0, error.to_string()))?;
    Ok(Some(SourceRef {
        kind,
        namespace: metadata("namespace").unwrap_or(namespace).to_owned(),
        name: name.to_owned(),
    }))
}

/// Returns the text of a member, or an empty one.
fn text<'n>(node: &'n Node, key: &str) -> &'n str {
    node.member(key).and_then(Node::text).unwrap_or_default()
}

impl Object {
    /// Creates a finding about this object.
    #[must_use]
    pub fn finding(&self, position: Position, reason: String) -> Finding {
        Finding {
            file: self.file,
            position,
            object: Some(self.reference.to_string()),
            reason,
        }
    }

    /// Decodes a config.
    ///
    /// # Errors
    /// Returns the field that does not fit the API type.
    pub fn config(&self) -> Result<DistributedConfig, DecodeError> {
        let mut value = self.node.value();
        value["metadata"]["namespace"] = self.reference.namespace.as_str().into();
        Ok(serde_json::from_value(value)?)
    }

    /// The keys of a ConfigMap or Secret, as the API server would store them.
    fn keys(&self) -> Result<Keys, DecodeError> {
        if let Some(entry) = self.not_text() {
            return Err(DecodeError::NotText {
                key: entry.key.clone(),
                position: entry.position,
            });
        }
        self.keys_in(self.node.value())
    }

    /// The same for another version of this object.
    pub(crate) fn keys_in(&self, mut value: serde_json::Value) -> Result<Keys, DecodeError> {
        // A template gives `KEY:` for an unset value, which the API server stores as empty.
        for field in ["data", "binaryData", "stringData"] {
            let keys = value.get_mut(field).and_then(|keys| keys.as_object_mut());
            let values = keys.into_iter().flat_map(|keys| keys.values_mut());
            values
                .filter(|value| value.is_null())
                .for_each(|value| *value = "".into());
        }
        if self.reference.kind == SourceKind::ConfigMap {
            let map: ConfigMap = serde_json::from_value(value)?;
            return Ok(Keys::from(&map));
        }
        let mut secret: Secret = serde_json::from_value(value).map_err(|_| DecodeError::Secret)?;
        let plain = secret.string_data.take().unwrap_or_default();
        let bytes = plain
            .into_iter()
            .map(|(key, text)| (key, k8s_openapi::ByteString(text.into_bytes())));
        secret.data.get_or_insert_default().extend(bytes);
        Ok(Keys::from(&secret))
    }

    /// The first value such as `PORT: 8080`, which the API server rejects.
    fn not_text(&self) -> Option<&Entry> {
        match &self.node.member(self.text_field())?.kind {
            Kind::Map(entries) => entries
                .iter()
                .find(|entry| entry.node.text().is_none() && !entry.node.value().is_null()),
            _ => None,
        }
    }

    /// The field with plain texts; the `data` of a Secret is base64.
    fn text_field(&self) -> &'static str {
        if self.reference.kind == SourceKind::Secret {
            "stringData"
        } else {
            "data"
        }
    }

    /// The value of a key of a ConfigMap or Secret.
    #[must_use]
    pub fn key(&self, key: &str) -> Option<&Node> {
        ["stringData", "data"]
            .iter()
            .find_map(|part| self.node.member(part)?.member(key))
    }

    /// The value of a key if it is plain text: excludes the base64 `data` of a Secret.
    #[must_use]
    pub fn document(&self, key: &str) -> Option<&Node> {
        self.node.member(self.text_field())?.member(key)
    }
}
