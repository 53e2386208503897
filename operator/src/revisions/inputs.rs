//! The stored inputs of a config with a Secret or an independent source: an immutable Secret for
//! each content that is published, proposed or in the log.

use std::{collections::BTreeSet, slice, sync::Arc};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt, api::PostParams};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, names};
use quorate_judge::{Key, observed::HeadSnapshot};
use quorate_resolve::inputs::StoredInputs;

use super::{
    delete, is_owned,
    restored::{adopt, is_restored},
};
use crate::{
    api::call,
    store::{KnownInputs, Store},
};

/// Why inputs could not be stored.
#[derive(Debug, thiserror::Error)]
pub enum InputsError {
    /// They do not fit into a Secret.
    #[error("the spec and the sources exceed 1 MiB together")]
    TooLarge,
    /// Another object has the Secret's name.
    #[error("another Secret has the name {0}")]
    Taken(String),
    /// The API server failed or rejected a call.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl InputsError {
    /// Whether another attempt is likely to succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Api(error) if !error.is_rejection() || matches!(error.code(), Some(409 | 429)))
    }
}

/// The stored inputs of one config.
#[derive(Clone, Copy)]
pub struct InputHistory<'a> {
    /// The client for the API server.
    pub client: &'a Client,
    /// The store, which caches their digests.
    pub store: &'a Store,
    /// The config.
    pub config: &'a DistributedConfig,
}

impl InputHistory<'_> {
    fn key(self, hash: &str) -> Key {
        let Key { namespace, name } = Key::of(self.config);
        Key {
            namespace,
            name: names::inputs_name(&name, hash),
        }
    }

    fn secrets(self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), &Key::of(self.config).namespace)
    }

    async fn get(self, key: &Key) -> Result<Option<Secret>, ApiError> {
        found(
            call(
                || format!("get Secret {key}"),
                self.secrets().get(&key.name),
            )
            .await,
        )
    }

    fn is_own(self, secret: &Secret) -> bool {
        has_type(secret) && (is_owned(secret, self.config) || is_restored(secret, self.config))
    }

    fn cached(self, hash: &str) -> Option<Arc<KnownInputs>> {
        let known = self.store.inputs.known(&self.key(hash));
        known.filter(|known| known.config_uid == self.config.metadata.uid)
    }

    fn cache(self, secret: &Secret, inputs: &StoredInputs) -> Arc<KnownInputs> {
        let parts = inputs.parts(self.config);
        let known = Arc::new(KnownInputs {
            salt: inputs.salt.clone(),
            binds_secrets: parts.dependent != parts.edit
                && !StoredInputs::lets_secrets_pass(secret),
            parts,
            config_uid: self.config.uid(),
        });
        self.store
            .inputs
            .seen(&secret.metadata, Some(Arc::clone(&known)));
        known
    }

    /// The digests of the inputs of the content with this hash, if they are stored.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn known(self, hash: &str) -> Result<Option<Arc<KnownInputs>>, ApiError> {
        match self.cached(hash) {
            Some(known) => Ok(Some(known)),
            None => Ok(self.read(hash).await?.map(|(_, known)| known)),
        }
    }

    /// Reads these inputs. If they come from a backup, the config adopts all of its kind.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn read(
        self,
        hash: &str,
    ) -> Result<Option<(StoredInputs, Arc<KnownInputs>)>, ApiError> {
        let key = self.key(hash);
        let secret = self.get(&key).await?.filter(|secret| self.is_own(secret));
        let inputs = secret.as_ref().and_then(StoredInputs::from_secret);
        let Some((secret, inputs)) = secret.zip(inputs) else {
            self.store.inputs.forget(&key);
            return Ok(None);
        };
        let known = self.cache(&secret, &inputs);
        if is_restored(&secret, self.config) {
            for key in self.store.inputs.of_config(&Key::of(self.config)) {
                let other = self.get(&key).await?.filter(has_type);
                if let Some(other) = other.filter(|other| is_restored(other, self.config)) {
                    Box::pin(adopt(
                        self.client,
                        self.config,
                        slice::from_ref(&other.metadata),
                    ))
                    .await?;
                }
            }
        }
        Ok(Some((inputs, known)))
    }

    /// Stores the inputs of some content, in the place of others that have given the same files.
    ///
    /// # Errors
    /// [`InputsError`].
    pub async fn write(
        self,
        hash: &str,
        inputs: &StoredInputs,
        snapshot: &HeadSnapshot,
    ) -> Result<(), InputsError> {
        if self
            .cached(hash)
            .is_some_and(|known| !known.binds_secrets && known.parts == inputs.parts(self.config))
        {
            return Ok(());
        }
        let secret = inputs.to_secret(self.config, hash, snapshot.highest.saturating_add(1));
        let (secret, key) = (secret.ok_or(InputsError::TooLarge)?, self.key(hash));
        // New content rarely has inputs, and its publication waits, so no read comes first.
        if self.cached(hash).is_none() {
            match self.create(&key, &secret, inputs).await {
                Err(error) if error.code() == Some(409) => {}
                created => return Ok(created?),
            }
        }
        match self.get(&key).await? {
            Some(other) if !has_type(&other) => return Err(InputsError::Taken(key.name)),
            Some(other) => {
                let is_same = self.is_own(&other) && other.data == secret.data;
                if is_same && !self.cache(&other, inputs).binds_secrets {
                    return Ok(());
                }
                self.delete(&key, &other).await?;
            }
            None => {}
        }
        Ok(self.create(&key, &secret, inputs).await?)
    }

    async fn create(
        self,
        key: &Key,
        secret: &Secret,
        inputs: &StoredInputs,
    ) -> Result<(), ApiError> {
        let (secrets, params) = (self.secrets(), PostParams::default());
        let created = call(
            || format!("create Secret {key}"),
            secrets.create(&params, secret),
        );
        self.cache(&created.await?, inputs);
        Ok(())
    }

    async fn delete(self, key: &Key, secret: &Secret) -> Result<(), ApiError> {
        let uid = secret.uid().unwrap_or_default();
        delete(self.client, &key.namespace, &key.name, &uid).await?;
        self.store.inputs.forget(key);
        Ok(())
    }

    /// Deletes the inputs of content that is no longer kept.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn prune(self) -> Result<(), ApiError> {
        let config = Key::of(self.config);
        let all = self.store.inputs.of_config(&config);
        let snapshot = all.first().and_then(|_| self.store.head(&config).1);
        let Some((snapshot, head)) = snapshot
            .as_ref()
            .and_then(|snapshot| Some((snapshot, snapshot.head()?)))
        else {
            return Ok(());
        };
        let kept = (snapshot.log.values().map(|entry| &entry.hash))
            .chain([&head.hash])
            .chain(
                snapshot
                    .active_rollout()
                    .map(|active| &active.proposal.hash),
            )
            .chain(
                head.rollout_state
                    .rolled_back
                    .as_ref()
                    .map(|last| &last.hash),
            );
        let kept: BTreeSet<_> = kept.map(|hash| self.key(hash)).collect();
        // Inputs are stored before their revision, which this operator may not have seen yet.
        let is_awaited = |secret: &Secret| {
            let revision = secret.annotations().get(names::REVISION);
            revision
                .and_then(|text| text.parse::<i64>().ok())
                .is_some_and(|own| own > snapshot.highest)
        };
        for key in all.iter().filter(|key| !kept.contains(key)) {
            match self.get(key).await?.filter(|secret| self.is_own(secret)) {
                Some(secret) if is_awaited(&secret) => {}
                Some(secret) => self.delete(key, &secret).await?,
                None => self.store.inputs.forget(key),
            }
        }
        Ok(())
    }
}

fn has_type(secret: &Secret) -> bool {
    secret.type_.as_deref() == Some(names::INPUTS_TYPE)
}
