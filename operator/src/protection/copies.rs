//! The objects of one version of a pod template, which that version owns: its *record*, a Secret
//! with all its content, and a *copy* of each source, which pods use.
//!
//! Creating the record settles a race between operators. Copies follow from it, so they can be
//! verified and made again.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::{
    ByteString, NamespaceResourceScope,
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ObjectMeta, PostParams},
};
use quorate_crds::{
    head::{Bundle, Head},
    names,
};
use quorate_resolve::{
    Keys,
    workload::{Source, copies},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    api::{ApiError, call, found},
    store::{TemplateKind, TemplateVersion, protections::COPY_INFIX},
};

/// The most copies that are read or written at the same time.
const CALLS: usize = 8;

/// Why a version has no copies.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The API server failed or rejected a call.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// Another object has the name.
    #[error("{0} is not what Quorate has made under that name: delete it")]
    Taken(String),
    /// The sources cannot be copied as they are.
    #[error("{0}")]
    Unfit(String),
}

/// The name of the copy of a source.
pub fn copy_name(source: &Source, version: &TemplateVersion) -> String {
    format!("{}{COPY_INFIX}{}", source.name, version.suffix())
}

fn record_name(version: &TemplateVersion) -> String {
    let name = format!("{:.200}", version.name);
    format!(
        "{}.quorate-v{}",
        name.trim_end_matches(['.', '-']),
        version.suffix()
    )
}

/// Reads and verifies the record of a version. Only the operator may write Secrets of its type.
pub async fn read_record(
    client: &Client,
    namespace: &str,
    version: &TemplateVersion,
) -> Result<Option<Head>, ApiError> {
    let secret: Option<Secret> = get(client, namespace, &record_name(version)).await?;
    let secret = secret.filter(|secret| secret.type_.as_deref() == Some(names::VERSION_TYPE));
    Ok(secret.and_then(|secret| Head::from_secret(&secret).ok()))
}

/// Writes the objects of a version.
pub struct Copier<'a> {
    pub client: &'a Client,
    pub namespace: &'a str,
    pub kind: TemplateKind,
    pub version: &'a TemplateVersion,
}

impl Copier<'_> {
    /// Fixes the content of the version, and returns it. If another call was first, that is theirs.
    pub async fn fix(&self, bundle: Bundle) -> Result<Bundle, CopyError> {
        let (name, record) = (
            record_name(self.version),
            Head::next(None, 1, bundle, Timestamp::now()),
        );
        let secret = record.to_version_secret(self.metadata(name.clone(), "version"));
        if self.create(&secret).await? {
            return Ok(record.bundle);
        }
        let theirs = read_record(self.client, self.namespace, self.version).await?;
        theirs
            .map(|record| record.bundle)
            .ok_or(CopyError::Taken(format!("Secret {name}")))
    }

    /// Verifies the copies, and makes those that are missing. Returns their sources.
    pub async fn ensure(&self, content: &Bundle, are_new: bool) -> Result<Vec<Source>, CopyError> {
        let ensure = async |(source, keys): (Source, Keys)| {
            let metadata = self.metadata(copy_name(&source, self.version), names::KIND_COPY);
            if source.is_secret {
                let is_same =
                    |found: &Secret| found.immutable == Some(true) && Keys::from(found) == keys;
                self.ensure_one(&secret(metadata, &keys), are_new, is_same)
                    .await?;
            } else {
                let is_same =
                    |found: &ConfigMap| found.immutable == Some(true) && Keys::from(found) == keys;
                self.ensure_one(&config_map(metadata, &keys), are_new, is_same)
                    .await?;
            }
            Ok(source)
        };
        let all: Vec<_> = copies(content).into_iter().map(ensure).collect();
        stream::iter(all)
            .buffer_unordered(CALLS)
            .try_collect()
            .await
    }

    async fn ensure_one<K: Object>(
        &self,
        copy: &K,
        is_new: bool,
        is_same: impl Fn(&K) -> bool,
    ) -> Result<(), CopyError> {
        let name = copy.name_any();
        let read = || get::<K>(self.client, self.namespace, &name);
        let mut found = if is_new { None } else { read().await? };
        if found.is_none() {
            if self.create(copy).await? {
                return Ok(());
            }
            found = read().await?;
        }
        // With another owner, garbage collection could take it from a running pod.
        let is_ours = |found: &K| {
            found.meta().deletion_timestamp.is_none()
                && found
                    .owner_references()
                    .iter()
                    .all(|of| of.uid == self.version.uid)
                && is_same(found)
        };
        let taken = || CopyError::Taken(format!("{} {name}", K::kind(&())));
        found.filter(is_ours).map(drop).ok_or_else(taken)
    }

    /// Returns whether the object is new.
    async fn create<K: Object>(&self, object: &K) -> Result<bool, ApiError> {
        let api: Api<K> = Api::namespaced(self.client.clone(), self.namespace);
        let name = || {
            format!(
                "create {} {}/{}",
                K::kind(&()),
                self.namespace,
                object.name_any()
            )
        };
        match call(name, api.create(&PostParams::default(), object)).await {
            Err(error) if error.code() == Some(409) => Ok(false),
            created => created.map(|_| true),
        }
    }

    /// A copy has no label of its source, by which other programs would take it for that.
    fn metadata(&self, name: String, kind: &str) -> ObjectMeta {
        let labels = [
            ("app.kubernetes.io/managed-by", "quorate"),
            (names::LABEL_KIND, kind),
        ];
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace.to_owned()),
            labels: Some(
                labels
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .into(),
            ),
            owner_references: Some(vec![OwnerReference {
                api_version: "apps/v1".to_owned(),
                kind: format!("{:?}", self.kind),
                name: self.version.name.clone(),
                uid: self.version.uid.clone(),
                ..OwnerReference::default()
            }]),
            ..ObjectMeta::default()
        }
    }
}

/// A ConfigMap or a Secret.
trait Object:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
}

impl Object for ConfigMap {}
impl Object for Secret {}

async fn get<K: Object>(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<K>, ApiError> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    found(
        call(
            || format!("get {} {namespace}/{name}", K::kind(&())),
            api.get(name),
        )
        .await,
    )
}

fn secret(metadata: ObjectMeta, keys: &Keys) -> Secret {
    let data = keys
        .0
        .iter()
        .map(|(key, bytes)| (key.clone(), ByteString(bytes.clone())));
    Secret {
        metadata,
        immutable: Some(true),
        data: Some(data.collect()),
        ..Secret::default()
    }
}

/// Text goes into `data`, from which alone kubelet takes variables.
fn config_map(metadata: ObjectMeta, keys: &Keys) -> ConfigMap {
    let (mut data, mut binary_data) = (BTreeMap::new(), BTreeMap::new());
    for (key, bytes) in &keys.0 {
        match str::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => drop(data.insert(key.clone(), text.to_owned())),
            _ => drop(binary_data.insert(key.clone(), ByteString(bytes.clone()))),
        }
    }
    ConfigMap {
        metadata,
        immutable: Some(true),
        data: Some(data),
        binary_data: Some(binary_data),
    }
}
