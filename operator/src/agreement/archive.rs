//! The Secrets in which the members of a ClusterQuorum store agreed content and their log.
//!
//! Each member has an immutable Secret for each content, named by its hash, and one for each log
//! entry. Content is stored in a majority before it is decided on, and a log entry before the next
//! decision. So a lost minority never loses either.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    time::Duration,
};

use futures::{StreamExt, future::try_join_all, stream::FuturesUnordered};
use jiff::Timestamp;
use k8s_openapi::{
    ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams},
    core::PartialObjectMeta,
};
use quorate_client::timed;
use quorate_coordination::{
    clusters::{CALL_TIMEOUT, NamedClient},
    quorum::Membership,
};
use quorate_crds::{
    AgreedEntry, DistributedConfig,
    head::{Bundle, Head, owner},
    names,
};
use serde_json::json;

use super::verify;

/// A Secret with more metadata is not the operator's, and is not kept in memory.
const MAX_METADATA_WEIGHT: usize = 32 * 1024;

/// How long unreferenced content is kept, since somebody may be about to propose it.
pub(super) const UNREFERENCED_GRACE: Duration = Duration::from_secs(3600);

/// Why the archive could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// This cluster is not a member.
    #[error("this cluster is not a member")]
    NotMember,
    /// Too few members stored the Secrets.
    #[error(
        "{stored} of {members} members stored the proposed content (needed: {needed}): {reasons}"
    )]
    NotReplicated {
        /// How many members stored them.
        stored: usize,
        /// How many members there are.
        members: usize,
        /// How many members must store them.
        needed: usize,
        /// The errors of the others.
        reasons: String,
    },
    /// No member returned a valid copy of a Secret.
    #[error("Secret {name} is not available: {reasons}")]
    Unavailable {
        /// The Secret's name.
        name: String,
        /// The errors of the members.
        reasons: String,
    },
    /// The API server of this cluster failed.
    #[error("{0}")]
    Local(String),
}

/// The archive of one config.
pub struct Archive<'a> {
    /// The config in this cluster.
    pub config: &'a DistributedConfig,
    /// The members.
    pub members: &'a [NamedClient],
    /// The member that is this cluster.
    pub own: &'a str,
}

impl Archive<'_> {
    /// Stores Secrets in a majority of the voting members, and in the others as far as they
    /// respond.
    ///
    /// # Errors
    /// [`ArchiveError::NotReplicated`], if there is no majority.
    pub async fn replicate(
        &self,
        secrets: Vec<Secret>,
        membership: &Membership,
    ) -> Result<(), ArchiveError> {
        let mut writes: FuturesUnordered<_> = self
            .members
            .iter()
            .map(|(name, client)| {
                let (name, client) = (name.clone(), client.clone());
                let secrets: Vec<Secret> = secrets
                    .iter()
                    .map(|secret| self.with_owner(&name, secret))
                    .collect();
                tokio::spawn(async move {
                    let writes = try_join_all(secrets.iter().map(|secret| create(&client, secret)));
                    (
                        writes
                            .await
                            .map(drop)
                            .map_err(|reason| format!("{name}: {reason}")),
                        name,
                    )
                })
            })
            .collect();
        let (needed, mut replicated, mut failed) = (membership.majority(), 0, Vec::new());
        while let Some(ended) = writes.next().await {
            match ended {
                Ok((Ok(()), name)) => {
                    replicated += usize::from(membership.members.contains_key(&name));
                }
                Ok((Err(reason), _)) => failed.push(reason),
                // The task is only aborted when the operator exits.
                Err(_) => {}
            }
            if replicated >= needed {
                return Ok(());
            }
        }
        Err(ArchiveError::NotReplicated {
            stored: replicated,
            members: membership.members.len(),
            needed,
            reasons: failed.join("; "),
        })
    }

    /// The Secret for a member. Only in this cluster is the config known, so only here it is the
    /// owner.
    fn with_owner(&self, member: &str, secret: &Secret) -> Secret {
        let mut secret = secret.clone();
        secret.metadata.owner_references = (member == self.own).then(|| owners(self.config));
        secret
    }

    /// The Secret for a content.
    #[must_use]
    pub fn content_secret(&self, bundle: Bundle) -> Secret {
        Head::next(None, 1, bundle, Timestamp::now()).to_agreed_secret(self.config)
    }

    /// The Secret for a log entry.
    #[must_use]
    pub fn entry_secret(&self, entry: &AgreedEntry) -> Secret {
        let config = self.config.name_any();
        Secret {
            metadata: ObjectMeta {
                name: Some(names::agreed_name(&config, entry.revision)),
                namespace: self.config.namespace(),
                labels: Some(BTreeMap::from([
                    ("app.kubernetes.io/managed-by".into(), "quorate".into()),
                    (names::LABEL_CONFIG.into(), config),
                    (names::LABEL_KIND.into(), names::KIND_AGREED.into()),
                ])),
                annotations: Some(BTreeMap::from([
                    (names::REVISION.into(), entry.revision.to_string()),
                    (names::HASH.into(), entry.hash.clone()),
                ])),
                ..ObjectMeta::default()
            },
            type_: Some(names::AGREED_TYPE.into()),
            immutable: Some(true),
            // Strings and numbers: serializing them cannot fail.
            data: Some(
                [(
                    names::AGREED_KEY.into(),
                    ByteString(serde_json::to_vec(entry).unwrap_or_default()),
                )]
                .into(),
            ),
            ..Secret::default()
        }
    }

    /// Reads and verifies the content with this hash, from this cluster or from another member.
    /// Stores a copy in this cluster.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    pub async fn content(&self, hash: &str) -> Result<Bundle, ArchiveError> {
        let name = names::agreed_content_name(&self.config.name_any(), hash);
        let read = |secret: &Secret| verify::content(secret, hash);
        // Other members write the copies in this cluster too.
        let local = self.get(self.local_client()?, &name).await;
        if let Some(bundle) = local.ok().flatten().as_ref().and_then(read) {
            return Ok(bundle);
        }
        let bundle = self.fetch_from_others(&name, read).await?;
        // Without a copy, the content is fetched again next time.
        self.store_copy(&self.content_secret(bundle.clone())).await;
        Ok(bundle)
    }

    /// Completes this cluster's log up to `present`, with entries from other members. Deletes
    /// entries beyond the limit, and unreferenced content.
    ///
    /// # Errors
    /// Those of this cluster's API server. Entries that no other member returned are requested
    /// again after the next decision.
    pub async fn catch_up(&self, present: &AgreedEntry, limit: i64) -> Result<(), ArchiveError> {
        let local_secrets = self.api(self.local_client()?);
        let labels = format!("{}={}", names::LABEL_CONFIG, self.config.name_any());
        let params = ListParams::default()
            .labels(&labels)
            .fields(&format!("type={}", names::AGREED_TYPE));
        let namespace = self.config.namespace().unwrap_or_default();
        let metadata: Api<PartialObjectMeta<Secret>> =
            Api::namespaced(self.local_client()?.clone(), &namespace);
        let mut listed = Vec::new();
        let listing = quorate_client::list(&metadata, &params, |raw| {
            if raw.weight() <= MAX_METADATA_WEIGHT {
                listed.extend(raw.parse());
            }
        });
        let listing = quorate_client::timed_patiently(CALL_TIMEOUT, listing).await;
        listing.map_err(|cause| ArchiveError::Local(cause.to_string()))?;
        let oldest = (present.revision - limit.max(1) + 1).max(1);
        let revision = |secret: &PartialObjectMeta<Secret>| {
            let is_entry = secret
                .labels()
                .get(names::LABEL_KIND)
                .is_some_and(|kind| kind == names::KIND_AGREED);
            secret
                .annotations()
                .get(names::REVISION)
                .filter(|_| is_entry)?
                .parse::<i64>()
                .ok()
        };
        let current: BTreeMap<i64, &PartialObjectMeta<Secret>> = listed
            .iter()
            .filter_map(|secret| Some((revision(secret)?, secret)))
            .collect();
        self.store_copy(&self.entry_secret(present)).await;
        for missing in (oldest..present.revision).filter(|revision| !current.contains_key(revision))
        {
            let name = names::agreed_name(&self.config.name_any(), missing);
            let read = |secret: &Secret| {
                verify::entry(secret).filter(|e| e.revision == missing && verify::is_decision(e))
            };
            if let Ok(entry) = self.fetch_from_others(&name, read).await {
                self.store_copy(&self.entry_secret(&entry)).await;
            }
        }
        let hash =
            |secret: &PartialObjectMeta<Secret>| secret.annotations().get(names::HASH).cloned();
        let replicated = current
            .range(oldest..)
            .filter_map(|(_, secret)| hash(secret));
        let referenced: BTreeSet<String> = replicated.chain([present.hash.clone()]).collect();
        let old = |secret: &&PartialObjectMeta<Secret>| {
            let created = secret.creation_timestamp().map_or_default(|time| time.0);
            let age =
                Duration::try_from(Timestamp::now().duration_since(created)).unwrap_or_default();
            age > UNREFERENCED_GRACE
                && match revision(secret) {
                    Some(revision) => revision < oldest,
                    None => hash(secret).is_none_or(|hash| !referenced.contains(&hash)),
                }
        };
        for secret in listed.iter().filter(old) {
            timed_call(async {
                local_secrets
                    .delete(&secret.name_any(), &DeleteParams::default())
                    .await
                    .map(drop)
            })
            .await
            .map_err(ArchiveError::Local)?;
        }
        // Secrets written by other members have no owner, and would outlive the config.
        for secret in listed
            .iter()
            .filter(|secret| secret.owner_references().is_empty() && !old(secret))
        {
            self.set_owner(&secret.name_any()).await;
        }
        Ok(())
    }

    /// Reads a Secret from the first other member that has a valid copy.
    async fn fetch_from_others<T>(
        &self,
        name: &str,
        read: impl Fn(&Secret) -> Option<T>,
    ) -> Result<T, ArchiveError> {
        let others = self.members.iter().filter(|(member, _)| member != self.own);
        let requests =
            others.map(|(member, client)| async move { (member, self.get(client, name).await) });
        let mut requests: FuturesUnordered<_> = requests.collect();
        let mut failed = Vec::new();
        while let Some((member, found)) = requests.next().await {
            match found.map(|secret| secret.as_ref().map(&read)) {
                Ok(Some(Some(valid))) => return Ok(valid),
                Ok(Some(None)) => failed.push(format!(
                    "{member}: its copy is damaged, or has a path or mode that is not allowed"
                )),
                Ok(None) => failed.push(format!("{member}: it has no copy")),
                Err(reason) => failed.push(format!("{member}: {reason}")),
            }
        }
        Err(ArchiveError::Unavailable {
            name: name.to_owned(),
            reasons: failed.join("; "),
        })
    }

    /// Stores a copy in this cluster.
    async fn store_copy(&self, secret: &Secret) {
        let Ok(client) = self.local_client() else {
            return;
        };
        if let Err(reason) = create(client, &self.with_owner(self.own, secret)).await {
            tracing::warn!(
                secret = secret.name_any(),
                reason,
                "a copy of agreed content could not be stored in this cluster"
            );
        }
    }

    /// Makes the config the owner of a Secret.
    async fn set_owner(&self, name: &str) {
        let Ok(client) = self.local_client() else {
            return;
        };
        let patch = Patch::Merge(json!({"metadata": {"ownerReferences": owners(self.config)}}));
        let patched = self.api(client);
        if let Err(reason) = timed_call(async {
            patched
                .patch_metadata(name, &PatchParams::default(), &patch)
                .await
        })
        .await
        {
            tracing::debug!(
                secret = name,
                reason,
                "the config could not be made the owner of a Secret yet"
            );
        }
    }

    fn local_client(&self) -> Result<&Client, ArchiveError> {
        let own = self
            .members
            .iter()
            .find(|(member, _)| member == self.own)
            .map(|(_, client)| client);
        own.ok_or(ArchiveError::NotMember)
    }

    fn api(&self, client: &Client) -> Api<Secret> {
        Api::namespaced(client.clone(), &self.config.namespace().unwrap_or_default())
    }

    async fn get(&self, client: &Client, name: &str) -> Result<Option<Secret>, String> {
        let api = self.api(client);
        let current = timed_call(async { api.get_opt(name).await }).await?;
        Ok(current.filter(|secret| secret.type_.as_deref() == Some(names::AGREED_TYPE)))
    }
}

fn owners(config: &DistributedConfig) -> Vec<OwnerReference> {
    owner(config).into_iter().collect()
}

/// Creates a Secret, unless it exists with the same content.
async fn create(client: &Client, secret: &Secret) -> Result<(), String> {
    let (name, namespace) = (secret.name_any(), secret.namespace().unwrap_or_default());
    let api: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let created = timed(CALL_TIMEOUT, api.create(&PostParams::default(), secret)).await;
    match created {
        Err(cause) if cause.code() == Some(409) => {
            let current = timed_call(async { api.get(&name).await }).await?;
            let same = current.type_ == secret.type_ && same_content(&current, secret);
            if same {
                Ok(())
            } else {
                Err(format!(
                    "Secret {namespace}/{name} exists with other content: delete it"
                ))
            }
        }
        created => created.map(drop).map_err(|cause| cause.to_string()),
    }
}

fn same_content(found: &Secret, own: &Secret) -> bool {
    if let Some(entry) = verify::entry(own) {
        return verify::entry(found) == Some(entry);
    }
    let hash = own.annotations().get(names::HASH);
    hash.is_some_and(|hash| verify::content(found, hash).is_some())
}

async fn timed_call<T>(call: impl Future<Output = kube::Result<T>>) -> Result<T, String> {
    let answer = timed(CALL_TIMEOUT, call).await;
    answer.map_err(|cause| cause.to_string())
}
