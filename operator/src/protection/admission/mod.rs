//! What admission changes: the stamp and the wait of a workload's `template`, and the references
//! of each `pod`. `content` chooses what a new version gets.
//!
//! Guarantees that a pod is led only to copies that have its version's content, and to all of them
//! or none, except for a Secret that was rotated during a halt. Callers are not authenticated, so a
//! request only chooses a stored version of a protected workload, whose template says what is
//! copied.

mod content;
mod pod;
mod refusal;
mod template;
mod write;
mod young_pods;

use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig, ProtectedWorkload, WorkloadKind, WorkloadRef, head::Head, names,
};
use quorate_judge::observed::ObservedWorkload;
use quorate_protection::Level;
use quorate_resolve::workload::is_name;
use serde_json::{Value, json};

pub use super::copies::CopyError;
use super::workload::Workload;
use crate::{api::call, store::Store};

/// Decides on the requests of one namespace.
pub struct Admission<'a> {
    /// A client that may write without leadership.
    pub client: &'a Client,
    /// The configs, and the namespaces with the label.
    pub store: &'a Store,
    /// The namespace.
    pub namespace: &'a str,
}

impl Admission<'_> {
    fn workload<'w>(&'w self, reference: &'w WorkloadRef) -> Workload<'w> {
        Workload {
            client: self.client,
            namespace: self.namespace,
            reference,
        }
    }

    fn label(&self) -> Level {
        (self.store.protections.label(self.namespace)).unwrap_or(Level::Off)
    }

    /// The config that protects a workload.
    fn config(&self, workload: &WorkloadRef) -> Option<Arc<DistributedConfig>> {
        let configs = self.store.protections.configs_of(self.namespace, workload);
        configs.first().and_then(|key| self.store.config(key))
    }

    /// What is to be copied. A generated config may not have the workload's annotations yet.
    fn choices(
        &self,
        workload: &ObservedWorkload,
        config: Option<&DistributedConfig>,
    ) -> ProtectedWorkload {
        let annotated = workload.settings.choices(&workload.reference, self.label());
        let has_annotations = annotated != ProtectedWorkload::from(workload.reference.clone());
        let config = config
            .filter(|config| !quorate_judge::observed::is_generated(config) || !has_annotations);
        (config.and_then(|config| config.spec.workload.clone())).unwrap_or(annotated)
    }

    async fn head(&self, config: &DistributedConfig) -> Result<Option<Head>, ApiError> {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), self.namespace);
        let name = names::head_name(&config.name_any());
        let secret = found(call(|| format!("get Secret {name}"), secrets.get(&name)).await)?;
        let own = secret.filter(|secret| {
            secret.type_.as_deref() == Some(names::HEAD_TYPE)
                && (secret.owner_references().iter())
                    .any(|of| Some(&of.uid) == config.metadata.uid.as_ref())
        });
        Ok(own.and_then(|secret| Head::from_secret(&secret).ok()))
    }
}

/// The workload that an object with `kind` and `name` stands for, if it can be protected.
fn reference(object: &Value) -> Option<WorkloadRef> {
    let kind = object["kind"].as_str()?.parse().ok();
    Some(WorkloadRef {
        kind: kind.filter(|kind| *kind != WorkloadKind::Rollout)?,
        name: object["name"]
            .as_str()
            .filter(|name| is_name(name))?
            .to_owned(),
    })
}

/// The operation that annotates the pod or template at this pointer.
fn annotate((pointer, pods): (&str, &Value), key: &str, value: Value) -> Value {
    let path = format!("{pointer}/metadata/annotations");
    let (path, value) = if pods["metadata"]["annotations"].is_object() {
        (format!("{path}/{}", key.replace('/', "~1")), value)
    } else {
        (path, json!({key: value}))
    };
    json!({"op": "add", "path": path, "value": value})
}
