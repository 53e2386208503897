//! The objects of one version of a pod template, which that version owns: its *record*, a Secret
//! with all its content, and a *copy* of each source, which pods use.
//!
//! Creating the record settles a race between operators. Copies follow from it, so they can be
//! verified and made again.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, future::OptionFuture, stream};
use k8s_openapi::{
    ByteString, NamespaceResourceScope,
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, ObjectMeta, PostParams},
};
use quorate_client::{ApiError, found};
use quorate_crds::{head::Bundle, names};
use quorate_judge::observed::{COPY_INFIX, TemplateKind, TemplateVersion};
use quorate_resolve::{
    Keys,
    workload::{Source, copies, is_binary_data},
};
use serde::{Serialize, de::DeserializeOwned};

use super::record::{self, Layout, Record};
use crate::api::call;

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
    /// A source or one of its keys does not exist.
    #[error("{0}")]
    Missing(String),
    /// The sources cannot be copied as they are.
    #[error("{0}")]
    Unfit(String),
}

/// The name of the copy of a source.
pub fn copy_name(source: &Source, version: &TemplateVersion) -> String {
    format!("{}{COPY_INFIX}{}", source.name, version.suffix())
}

/// Writes the objects of a version.
pub struct Copier<'a> {
    pub client: &'a Client,
    pub namespace: &'a str,
    pub kind: TemplateKind,
    pub version: &'a TemplateVersion,
    /// The labels that the config asks for.
    pub labels: Option<&'a BTreeMap<String, String>>,
}

impl Copier<'_> {
    /// Fixes the content of the version, and returns it. If another call was first, that is theirs.
    pub async fn fix(&self, record: Record) -> Result<Record, CopyError> {
        let name = record::name(self.version);
        if self
            .create(&record.to_secret(self.metadata(name.clone(), "version")))
            .await?
        {
            return Ok(record);
        }
        let theirs = record::read(self.client, self.namespace, self.version).await?;
        theirs.ok_or(CopyError::Taken(format!("Secret {name}")))
    }

    /// Verifies the copies, and makes those that are missing. Returns their sources.
    pub async fn ensure(&self, record: &Record, are_new: bool) -> Result<Vec<Source>, CopyError> {
        let bundle = &record.content.bundle;
        let ensure = async |(stored, keys): (Source, Keys)| {
            let source = record
                .layout
                .renamed
                .get(&stored)
                .unwrap_or(&stored)
                .clone();
            let metadata = self.metadata(copy_name(&source, self.version), names::KIND_COPY);
            if source.is_secret {
                let is_same =
                    |found: &Secret| found.immutable == Some(true) && Keys::from(found) == keys;
                self.ensure_one(&secret(metadata, &keys), are_new, is_same)
                    .await?;
            } else {
                let is_same =
                    |found: &ConfigMap| found.immutable == Some(true) && Keys::from(found) == keys;
                let copy = config_map(metadata, &keys, |key| is_binary_data(bundle, &stored, key));
                self.ensure_one(&copy, are_new, is_same).await?;
            }
            Ok(source)
        };
        let all: Vec<_> = copies(bundle).into_iter().map(ensure).collect();
        stream::iter(all)
            .buffer_unordered(CALLS)
            .try_collect()
            .await
    }

    /// Creates an empty record, and an empty copy of this ConfigMap, in a dry run.
    pub async fn rehearse(&self, map: Option<&Source>) -> Result<(), ApiError> {
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let record = Record::new(Bundle::default(), Layout::default());
        let record = record.to_secret(self.metadata(record::name(self.version), "version"));
        let copy = map.map(|source| {
            let metadata = self.metadata(copy_name(source, self.version), names::KIND_COPY);
            config_map(metadata, &Keys::default(), |_| false)
        });
        let of_copy = OptionFuture::from(copy.as_ref().map(|copy| self.post(copy, &params)));
        let (record, copy) = futures::join!(self.post(&record, &params), of_copy);
        record.and(copy.transpose()).map(drop)
    }

    /// Deletes the copies and then the record. Returns how many Secrets and ConfigMaps they were.
    pub async fn discard(&self, record: &Record) -> Result<[i64; 2], ApiError> {
        let (mut secrets, mut maps) = (1, 0);
        for stored in copies(&record.content.bundle).into_keys() {
            let name = copy_name(
                record.layout.renamed.get(&stored).unwrap_or(&stored),
                self.version,
            );
            if stored.is_secret {
                self.delete::<Secret>(&name).await?;
                secrets += 1;
            } else {
                self.delete::<ConfigMap>(&name).await?;
                maps += 1;
            }
        }
        self.delete::<Secret>(&record::name(self.version)).await?;
        Ok([secrets, maps])
    }

    async fn delete<K: Object>(&self, name: &str) -> Result<(), ApiError> {
        let (api, params) = (
            Api::<K>::namespaced(self.client.clone(), self.namespace),
            DeleteParams::default(),
        );
        let what = || format!("delete {} {}/{name}", K::kind(&()), self.namespace);
        found(call(what, api.delete(name, &params)).await).map(drop)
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

    async fn create<K: Object>(&self, object: &K) -> Result<bool, ApiError> {
        self.post(object, &PostParams::default()).await
    }

    /// Returns whether the object is new.
    async fn post<K: Object>(&self, object: &K, params: &PostParams) -> Result<bool, ApiError> {
        let api: Api<K> = Api::namespaced(self.client.clone(), self.namespace);
        let name = || {
            format!(
                "create {} {}/{}",
                K::kind(&()),
                self.namespace,
                object.name_any()
            )
        };
        match call(name, api.create(params, object)).await {
            Err(error) if error.code() == Some(409) => Ok(false),
            created => created.map(|_| true),
        }
    }

    /// A copy has no label of its source, by which other programs would take it for that.
    fn metadata(&self, name: String, kind: &str) -> ObjectMeta {
        let own = [
            ("app.kubernetes.io/managed-by", "quorate"),
            (names::LABEL_KIND, kind),
        ];
        let mut labels = self.labels.cloned().unwrap_or_default();
        labels.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace.to_owned()),
            labels: Some(labels),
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
pub(super) trait Object:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
}

impl Object for ConfigMap {}
impl Object for Secret {}

pub(super) async fn get<K: Object>(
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

/// Each key stays in its field, because kubelet takes variables only from `data`.
fn config_map(metadata: ObjectMeta, keys: &Keys, is_binary: impl Fn(&str) -> bool) -> ConfigMap {
    let (mut data, mut binary_data) = (BTreeMap::new(), BTreeMap::new());
    for (key, bytes) in &keys.0 {
        match str::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') && !is_binary(key) => {
                drop(data.insert(key.clone(), text.to_owned()));
            }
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
