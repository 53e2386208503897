//! Writes and deletes the object of one output, and never one that somebody else made.

use std::collections::BTreeMap;

use base64::{Engine, prelude::BASE64_STANDARD};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, PostParams, Preconditions},
};
use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig, Output, OutputKind,
    head::{Bundle, owner},
    names,
};
use quorate_resolve::output::{ContentError, keys};
use serde_json::{Value, json};

use crate::{api::call, revisions::is_owned};

/// Why an output is not as the spec says.
#[derive(Debug, thiserror::Error)]
pub enum OutputError {
    #[error(transparent)]
    Content(#[from] ContentError),
    #[error("it is not an output of this config, and is not overwritten: rename or delete it")]
    NameTaken,
    // The API server's message may quote the Secret.
    #[error(
        "the API server finds it invalid: check the names of its labels and keys, and that it has \
         the keys that its type requires"
    )]
    InvalidSecret,
    #[error("{0}; outputs need the chart's value outputs.enabled")]
    Forbidden(#[source] ApiError),
    #[error(transparent)]
    Api(ApiError),
}

/// The object with the kind and name of an output.
pub struct Target<'a> {
    pub client: &'a Client,
    pub config: &'a DistributedConfig,
    pub kind: OutputKind,
    pub name: &'a str,
}

impl Target<'_> {
    /// Creates or updates the object. Returns its resourceVersion.
    pub async fn write(
        &self,
        output: &Output,
        bundle: &Bundle,
    ) -> Result<Option<String>, OutputError> {
        let content = content(output, keys(&self.config.spec, output, bundle)?);
        let mut current = self.get().await?;
        if current.as_ref().is_some_and(|object| !self.is_own(object)) {
            return Err(OutputError::NameTaken);
        }
        // The type of a Secret is immutable.
        let of_other_type = current.take_if(|object| object.data["type"] != content["type"]);
        let mut next = current.clone().unwrap_or_else(|| {
            let mut new = DynamicObject::new(self.name, &self.resource());
            new.metadata.namespace = self.config.namespace();
            new.owner_references_mut().extend(owner(self.config));
            new
        });
        next.data = content;
        self.label(&mut next, output);
        let (api, params) = (self.api(), PostParams::default());
        if let Some(old) = of_other_type {
            // The API server finds the name taken only if it has no other objection.
            let dry_run = PostParams {
                dry_run: true,
                ..PostParams::default()
            };
            match self.call("create", api.create(&dry_run, &next)).await {
                Err(OutputError::Api(error)) if error.code() == Some(409) => {
                    self.delete_version(&old).await?;
                }
                other => drop(other?),
            }
        }
        let written = match current {
            Some(current) if current == next => current,
            Some(_) => {
                self.call("update", api.replace(self.name, &params, &next))
                    .await?
            }
            None => self.call("create", api.create(&params, &next)).await?,
        };
        Ok(written.resource_version())
    }

    /// Deletes the object, if it is an output of the config.
    pub async fn delete(&self) -> Result<(), OutputError> {
        match self.get().await? {
            Some(object) if self.is_own(&object) => self.delete_version(&object).await,
            _ => Ok(()),
        }
    }

    /// An owner alone is not enough: users set one to have their objects deleted with the config.
    fn is_own(&self, object: &DynamicObject) -> bool {
        let kind = object.labels().get(names::LABEL_KIND);
        is_owned(object, self.config) && kind.is_some_and(|kind| kind == names::KIND_OUTPUT)
    }

    /// Replaces the labels of the last write, and keeps those of others.
    fn label(&self, object: &mut DynamicObject, output: &Output) {
        let labels = output.labels.clone().unwrap_or_default();
        let listed: Vec<&str> = labels.keys().map(String::as_str).collect();
        let before = object
            .annotations_mut()
            .insert(names::OUTPUT_LABELS.into(), listed.join(","));
        for key in before.unwrap_or_default().split(',') {
            object.labels_mut().remove(key);
        }
        object.labels_mut().extend(labels.into_iter().chain([
            (names::LABEL_CONFIG.into(), self.config.name_any()),
            (names::LABEL_KIND.into(), names::KIND_OUTPUT.into()),
        ]));
    }

    async fn get(&self) -> Result<Option<DynamicObject>, OutputError> {
        found(call(|| "get".into(), self.api().get(self.name)).await).map_err(OutputError::Api)
    }

    async fn delete_version(&self, object: &DynamicObject) -> Result<(), OutputError> {
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: object.uid(),
            resource_version: object.resource_version(),
        });
        self.call("delete", self.api().delete(self.name, &params))
            .await
            .map(drop)
    }

    async fn call<T>(
        &self,
        verb: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, OutputError> {
        let result = call(|| verb.to_owned(), request).await;
        result.map_err(|error| match error.code() {
            Some(403) => OutputError::Forbidden(error),
            Some(400 | 422) if self.kind == OutputKind::Secret => OutputError::InvalidSecret,
            _ => OutputError::Api(error),
        })
    }

    fn resource(&self) -> ApiResource {
        match self.kind {
            OutputKind::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            OutputKind::Secret => ApiResource::erase::<Secret>(&()),
        }
    }

    fn api(&self) -> Api<DynamicObject> {
        let namespace = self.config.namespace().unwrap_or_default();
        Api::namespaced_with(self.client.clone(), &namespace, &self.resource())
    }
}

/// The fields of the object besides its metadata.
fn content(output: &Output, keys: BTreeMap<String, Vec<u8>>) -> Value {
    let mut content = match output.kind {
        OutputKind::ConfigMap => json!({}),
        OutputKind::Secret => json!({"type": output.type_.as_deref().unwrap_or("Opaque")}),
    };
    for (key, bytes) in keys {
        let (field, text) = match (output.kind, std::str::from_utf8(&bytes)) {
            (OutputKind::ConfigMap, Ok(text)) => ("data", text.to_owned()),
            (OutputKind::ConfigMap, Err(_)) => ("binaryData", BASE64_STANDARD.encode(&bytes)),
            (OutputKind::Secret, _) => ("data", BASE64_STANDARD.encode(&bytes)),
        };
        content[field][key] = text.into();
    }
    content
}
