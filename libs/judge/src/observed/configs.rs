//! What is known of a config beside its spec and its status.

use std::{collections::BTreeMap, sync::Arc};

use kube_core::{ObjectMeta, ResourceExt};
use quorate_crds::DistributedConfig;
use quorate_resolve::{SourceKind, SourceRef};

use crate::{Key, Reason};

/// A config with those that use it, directly or through others.
pub type Family = BTreeMap<Key, Arc<DistributedConfig>>;

/// The content of the condition AccessGranted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessStatus {
    /// Whether exactly the `ServiceAccounts` in `spec.access` have access.
    pub granted: bool,
    /// The condition's reason.
    pub reason: Reason,
    /// The condition's message.
    pub message: String,
}

/// A config that exists, but whose spec the operator does not hold. Its head stays as it is, and it
/// is unknown, not missing, to the configs that refer to it.
#[derive(Clone, Debug)]
pub struct Withheld {
    /// Name, namespace, uid, resourceVersion and generation.
    pub identity: ObjectMeta,
    /// Why the spec is not held.
    pub reason: WithheldReason,
}

/// Why the operator does not hold a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WithheldReason {
    /// The namespace's budget has no room for this weight.
    OverBudget(usize),
    /// The config is too large for any budget.
    TooLarge,
    /// The config cannot be parsed.
    Unreadable,
    /// The spec has this field or value, which only a newer version knows.
    Unsupported(String),
}

impl From<&WithheldReason> for Reason {
    fn from(reason: &WithheldReason) -> Self {
        match reason {
            WithheldReason::OverBudget(_) | WithheldReason::TooLarge => Self::OverBudget,
            WithheldReason::Unreadable => Self::Unreadable,
            WithheldReason::Unsupported(_) => Self::Unsupported,
        }
    }
}

/// A config as a source of other configs.
#[must_use]
pub fn config_ref(key: &Key) -> SourceRef {
    SourceRef {
        kind: SourceKind::DistributedConfig,
        namespace: key.namespace.clone(),
        name: key.name.clone(),
    }
}

/// The reverse of [`config_ref`].
#[must_use]
pub fn key_of(config: &SourceRef) -> Key {
    Key {
        namespace: config.namespace.clone(),
        name: config.name.clone(),
    }
}

/// A config or its workload, as commands take it: `deployment/web -n shop`.
#[must_use]
pub fn target_of(config: &DistributedConfig) -> String {
    let Key { namespace, name } = Key::of(config);
    match &config.spec.workload {
        Some(of) => format!("{:?}/{} -n {namespace}", of.kind, of.name).to_lowercase(),
        None => format!("{name} -n {namespace}"),
    }
}

/// Whether the operator has created a config for an annotation or a label.
#[must_use]
pub fn is_generated(config: &DistributedConfig) -> bool {
    config.spec.workload.as_ref().is_some_and(|workload| {
        config.name_any() == workload.reference().config_name()
            && (config.owner_references().iter()).any(|owner| owner.name == workload.name)
            // Who applies a file of their own over it has made it theirs.
            && !config.annotations().contains_key(quorate_resolve::LAST_APPLIED)
    })
}
