//! Which ConfigMaps a config selects, and what their files are called.

use std::{collections::BTreeMap, sync::Arc};

use kube::{
    ResourceExt,
    core::{Expression, Selector, SelectorExt},
};
use quorate_crds::{DistributedConfig, head::MAX_BYTES, names};

use crate::{Keys, Problem, ProblemKind, SourceRef, limits::MAX_FILES};

/// The labels of an object.
pub type Labels = BTreeMap<String, String>;

/// The name that stands for all ConfigMaps of a namespace, when there are too many to list them.
pub const ALL_NAMES: &str = "*";

/// A ConfigMap that a selector may match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Labelled {
    /// Its labels.
    pub labels: Labels,
    /// Its keys, or why they were not read.
    pub keys: Result<Arc<Keys>, String>,
}

/// An item `configMaps` of `spec.filesFrom`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The labels.
    pub selector: Selector,
    /// The namespaces; `None` is all.
    pub namespaces: Option<Vec<String>>,
    /// The config's namespace.
    own: String,
    capacity: usize,
    max_bytes: Option<usize>,
    pub(super) optional: bool,
    pub(super) mode: u32,
}

/// Returns the selections of a config.
///
/// # Errors
/// A selector is malformed.
pub fn selections(config: &DistributedConfig) -> Result<Vec<Selection>, Problem> {
    let items = config.spec.files_from.iter();
    let items = items.filter_map(|item| Some((item, item.config_maps.as_ref()?)));
    items
        .map(|(item, of)| {
            let selector = Selector::try_from(of.selector.clone()).map_err(|_| {
                let reason = "a selector of filesFrom is malformed: its operators are In and \
                              NotIn with values, Exists and DoesNotExist";
                Problem::new(ProblemKind::SourceInvalid, reason)
            })?;
            let own = config.namespace().unwrap_or_default();
            let namespaces = match of.namespaces.as_slice() {
                [] => Some(vec![own.clone()]),
                named if named.iter().any(|name| name == "*") => None,
                named => Some(named.to_vec()),
            };
            Ok(Selection {
                selector,
                namespaces,
                own,
                capacity: super::capacity(&config.spec),
                max_bytes: of.max_bytes_per_namespace.and_then(|n| n.try_into().ok()),
                optional: of.optional,
                mode: super::mode(item).unwrap_or(crate::files::DEFAULT_MODE),
            })
        })
        .collect()
}

impl Selection {
    /// Whether it looks into this namespace.
    #[must_use]
    pub fn covers(&self, namespace: &str) -> bool {
        let named = self.namespaces.as_ref();
        named.is_none_or(|named| named.iter().any(|name| name == namespace))
    }

    /// Whether it selects a ConfigMap. An output is left out, since it could feed its own config.
    #[must_use]
    pub fn selects(&self, source: &SourceRef, labels: &Labels) -> bool {
        self.covers(&source.namespace)
            && self.selector.matches(labels)
            && !labels.contains_key(names::LABEL_KIND)
    }

    /// Whether it looks beyond the config's namespace.
    #[must_use]
    pub fn is_foreign(&self) -> bool {
        let named = self.namespaces.as_ref();
        named.is_none_or(|named| named.iter().any(|name| *name != self.own))
    }

    /// Whether every ConfigMap that it selects has this label.
    #[must_use]
    pub fn requires(&self, label: &str) -> bool {
        self.selector.clone().into_iter().any(|term| {
            matches!(term, Expression::Equal(key, _) | Expression::In(key, _) | Expression::Exists(key) if key == label)
        })
    }

    /// Whether this label can decide if a ConfigMap is selected.
    #[must_use]
    pub fn depends_on(&self, label: &str) -> bool {
        let mut keys = self.selector.clone().into_iter().map(|term| match term {
            Expression::Equal(key, _)
            | Expression::NotEqual(key, _)
            | Expression::In(key, _)
            | Expression::NotIn(key, _)
            | Expression::Exists(key)
            | Expression::DoesNotExist(key) => key,
        });
        label == names::LABEL_KIND || keys.any(|key| key == label)
    }

    /// The most bytes of files from a namespace.
    #[must_use]
    pub fn max_bytes(&self, namespace: &str) -> usize {
        if namespace == self.own {
            self.capacity
        } else {
            self.max_bytes.unwrap_or(self.capacity / 2)
        }
    }

    /// The most files from a namespace.
    #[must_use]
    pub fn max_files(&self, namespace: &str) -> usize {
        if namespace == self.own {
            MAX_FILES
        } else {
            MAX_FILES / 2
        }
    }

    /// The most that the files from a namespace take of the Secret.
    pub(super) fn max_stored(&self, namespace: &str) -> usize {
        if namespace == self.own || self.max_bytes.is_some() {
            MAX_BYTES
        } else {
            MAX_BYTES / 2
        }
    }

    /// Says that a ConfigMap is beyond these limits, and what to do.
    #[must_use]
    pub fn excess(&self, namespace: &str) -> String {
        let raise = if namespace == self.own {
            ""
        } else {
            ", or raise maxBytesPerNamespace"
        };
        let room = if self.capacity == MAX_BYTES {
            format!("make it smaller{raise}, or set `compression: Gzip`")
        } else {
            let stored = self.max_stored(namespace);
            format!("compressed, it may have {stored} bytes; make it smaller{raise}")
        };
        format!(
            "its namespace would have more than {} bytes or {} files; {room}",
            self.max_bytes(namespace),
            self.max_files(namespace)
        )
    }
}

/// What the paths of a ConfigMap's files begin with. It is unique, because no name has a `_`.
pub(super) fn prefix(source: &SourceRef) -> String {
    match source.name.as_str() {
        ALL_NAMES => format!("{}_", source.namespace),
        name => format!("{}_{name}_", source.namespace),
    }
}
