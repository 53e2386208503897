//! Opens a register on several clusters, and creates it once if it does not exist.
//!
//! The creation is a two-phase commit. First *every* cluster reserves its acceptor for the uids of
//! all, the register's **first members**. Then the acceptors enter epoch 1, and one that has proves
//! the creation. An acceptor is reserved for one register only, so of two lists of clusters that
//! overlap at all, at most one gets a register. Majorities would not do: two of `a, b, c` and two
//! of `c, d, e` need not meet.
//!
//! A missing acceptor is not an empty one: its cluster may have lost it together with its promise
//! and value. A register that lost a minority of its acceptors continues. One that lost a majority
//! fails closed. One that lost all of them looks like one that never existed. Therefore the
//! ClusterQuorum's registry records it between the two phases, and it is never created again.

use std::{collections::BTreeSet, time::Duration};

use futures::{
    FutureExt,
    future::{BoxFuture, join_all, try_join_all},
};
use kube::ResourceExt;
use quorate_crds::{Acceptor, names};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    AcceptorState, Chosen, KubeTransport, OpenError, ReconfigurableRegister, RegisterOptions,
    Value,
    acceptor::AcceptorUids,
    registry::RegistryEntries,
    survey::{FoundRegister, Survey},
    transport::Found,
};
use crate::{KubeState, Session, clusters::NamedClient, lock::object_name};

/// A register on Kubernetes clusters.
pub type KubeQuorum<S> = ReconfigurableRegister<S, KubeTransport>;

/// A client of the registers of a ClusterQuorum.
#[derive(Clone, Copy)]
pub struct QuorumClient<'a> {
    /// The clusters. They need not be the members of a register, but they must include a majority
    /// of them.
    pub clusters: &'a [NamedClient],
    /// The namespace of the ClusterQuorum, and of the registers in all clusters.
    pub namespace: &'a str,
    /// The ClusterQuorum.
    pub cluster_quorum: &'a str,
    /// The participant.
    pub session: &'a Session,
    /// The time limit of a call to a cluster.
    pub limit: Duration,
}

impl QuorumClient<'_> {
    /// Opens a register, and creates it if it never existed.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open<S: Value + Serialize + DeserializeOwned>(
        &self,
        name: &str,
        initial: S,
    ) -> Result<KubeQuorum<S>, OpenError> {
        let opener = Opener::new(self, name, true);
        opener.check_names()?;
        if names::is_registry(name) {
            return Err(OpenError::Reserved {
                register: opener.register(),
            });
        }
        opener.opened(&opener.find_or_create().await?, initial)
    }

    /// Opens an existing register, and never creates one. With a JSON value as `S`, it opens a
    /// register of any kind.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open_existing<S: Value + Serialize + DeserializeOwned>(
        &self,
        name: &str,
        initial: S,
    ) -> Result<KubeQuorum<S>, OpenError> {
        let opener = Opener::new(self, name, false);
        opener.check_names()?;
        let survey = opener.survey(opener.transport.get_all().await);
        let register = survey.existing()?.ok_or_else(|| survey.unknown(None))?;
        opener.opened(&register, initial)
    }

    /// Opens a register like [`QuorumClient::open_existing`], but returns `None` if a majority of
    /// the clusters does not know it.
    pub(crate) async fn find<S: Value + Serialize + DeserializeOwned>(
        &self,
        name: &str,
        initial: S,
    ) -> Result<Option<KubeQuorum<S>>, OpenError> {
        let opener = Opener::new(self, name, false);
        opener.check_names()?;
        let survey = opener.survey(opener.transport.get_all().await);
        match survey.existing()? {
            Some(register) => opener.opened(&register, initial).map(Some),
            None if survey.is_new() => Ok(None),
            None => Err(survey.unknown(None)),
        }
    }

    /// Opens a registry, and creates it if it does not exist.
    pub(super) fn open_registry<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<KubeQuorum<RegistryEntries>, OpenError>> {
        // Boxed because opening a register opens its registry, which has no registry itself.
        async move {
            let opener = Opener::new(self, name, false);
            opener.check_names()?;
            opener.opened(&opener.find_or_create().await?, RegistryEntries::new())
        }
        .boxed()
    }
}

/// The most attempts to create a register. Others may create it at the same time, and replies may
/// be lost.
const TRIES: usize = 4;

struct Opener<'a> {
    client: &'a QuorumClient<'a>,
    transport: KubeTransport,
    name: &'a str,
    /// Whether the registry records this register, and not the registry itself.
    is_recorded: bool,
}

impl<'a> Opener<'a> {
    fn new(client: &'a QuorumClient<'a>, name: &'a str, is_recorded: bool) -> Self {
        Self {
            client,
            transport: KubeTransport::new(client, name),
            name,
            is_recorded,
        }
    }

    fn register(&self) -> String {
        format!("{}/{}", self.client.namespace, self.name)
    }

    fn given(&self) -> String {
        self.client
            .clusters
            .iter()
            .map(|(name, _)| name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Opens a register from the first of its members whose state can be read.
    fn opened<S: Value + Serialize + DeserializeOwned>(
        &self,
        register: &FoundRegister,
        initial: S,
    ) -> Result<KubeQuorum<S>, OpenError> {
        let mut problems = Vec::new();
        let state = register.joined.iter().find_map(|(cluster, acceptor)| {
            let state = AcceptorState::<Chosen<S>>::from_object(acceptor);
            state
                .map_err(|why| problems.push(format!("{cluster}: {why}")))
                .ok()
        });
        let state = state.ok_or_else(|| OpenError::Unreadable {
            register: self.register(),
            why: problems.join("; "),
        })?;
        let options = RegisterOptions {
            name: self.register(),
            session: self.client.session.clone(),
            limit: self.client.limit,
        };
        let transport = self.transport.clone();
        Ok(ReconfigurableRegister::new(
            transport, &state, initial, options,
        ))
    }

    fn check_names(&self) -> Result<(), OpenError> {
        object_name(self.name)?;
        let clusters = self.client.clusters;
        let distinct: BTreeSet<_> = clusters.iter().map(|(name, _)| name).collect();
        if distinct.len() == clusters.len()
            && !distinct.is_empty()
            && !distinct.iter().any(|name| name.is_empty())
        {
            return Ok(());
        }
        Err(OpenError::Names {
            register: self.register(),
            given: self.given(),
        })
    }

    fn survey(&self, found: Found) -> Survey<'a> {
        Survey {
            namespace: self.client.namespace,
            cluster_quorum: self.client.cluster_quorum,
            name: self.name,
            found,
        }
    }

    /// Finds the register, and creates it if necessary.
    async fn find_or_create(&self) -> Result<FoundRegister, OpenError> {
        for _ in 1..TRIES {
            // The registry has made its own attempts. Other errors may come from reads of different
            // moments in another client's creation.
            if let done @ (Ok(_) | Err(OpenError::Registry { .. })) = self.attempt().await {
                return done;
            }
        }
        self.attempt().await
    }

    async fn attempt(&self) -> Result<FoundRegister, OpenError> {
        let survey = self.survey(self.transport.get_all().await);
        if let Some(register) = survey.existing()? {
            self.reserve_others(&survey, &register).await;
            return Ok(register);
        }
        survey.check_creatable()?;
        // Boxed because the future is large, and rarely needed.
        Box::pin(self.create(&survey)).await?;
        let survey = self.survey(self.transport.get_all().await);
        survey.existing()?.ok_or_else(|| survey.unknown(None))
    }

    /// Reserves the name in the clusters that are not members yet, so that their clients do not
    /// create a second register. The register works without them.
    async fn reserve_others(&self, survey: &Survey<'_>, register: &FoundRegister) {
        let membership = &register.membership;
        for (cluster, found) in &survey.found {
            let is_unreserved = match (found, membership.members.get(cluster)) {
                (Ok(None), None) => true,
                // An attempt to forget the register has freed it during the creation.
                (Ok(Some(acceptor)), Some(uid)) => {
                    acceptor.spec.epoch == 0
                        && acceptor.spec.first_members.is_empty()
                        && acceptor.uid().as_ref() == Some(uid)
                }
                _ => false,
            };
            if is_unreserved
                && let Err(why) = Box::pin(self.transport.reserve_for(cluster, membership)).await
            {
                tracing::debug!(register = self.name, cluster, "reserving its name: {why}");
            }
        }
    }

    /// Creates the register, or continues its creation. Other clients may do the same at this time.
    async fn create(&self, survey: &Survey<'_>) -> Result<(), OpenError> {
        if self.is_recorded
            && let Some(recorded) = self.client.acceptors_of(self.name).await?
            && recorded != survey.uids()
        {
            return Err(self.lost());
        }
        let (first, reserved) = self.reserve_all().await?;
        if self.is_recorded && self.client.record(self.name, first.clone()).await? != first {
            return Err(self.lost());
        }
        // One commit is enough: the other acceptors join when a client reads them.
        let commits = reserved
            .into_iter()
            .map(|(cluster, mut acceptor)| async move {
                if acceptor.spec.epoch > 0 {
                    return;
                }
                acceptor.spec.epoch = 1;
                acceptor.spec.members = acceptor.spec.first_members.clone();
                if let Err(why) = self.transport.update(&cluster, &acceptor).await {
                    tracing::debug!(register = self.name, cluster, "entering epoch 1: {why}");
                }
            });
        join_all(commits).await;
        Ok(())
    }

    /// Reserves an acceptor in every cluster. Returns their uids, and the acceptors by cluster.
    async fn reserve_all(&self) -> Result<(AcceptorUids, Vec<(String, Acceptor)>), OpenError> {
        let failed = |cluster: &str, why: String| OpenError::NotCreated {
            register: self.register(),
            cluster: cluster.to_owned(),
            why,
        };
        let created = self.client.clusters.iter().map(|(cluster, _)| async move {
            match self.transport.get_or_create(cluster).await {
                Ok(acceptor) => Ok((cluster.clone(), acceptor)),
                Err(why) => Err(failed(cluster, why.to_string())),
            }
        });
        let mut acceptors = try_join_all(created).await?;
        let found = acceptors
            .iter()
            .map(|(cluster, one)| (cluster.clone(), Ok(Some(one.clone()))));
        let survey = self.survey(found.collect());
        survey.check_distinct()?;
        let first = survey.uids();
        // All clients reserve in one order, so that two with different lists do not block each
        // other: the first common acceptor decides.
        acceptors.sort_by_key(|(_, acceptor)| acceptor.uid());
        for (cluster, acceptor) in &mut acceptors {
            let reserved = self
                .transport
                .reserve(cluster, acceptor.clone(), &first)
                .await;
            *acceptor = reserved.map_err(|why| failed(cluster, why.to_string()))?;
        }
        Ok((first, acceptors))
    }

    fn lost(&self) -> OpenError {
        OpenError::Lost {
            register: self.register(),
            name: self.name.to_owned(),
            cluster_quorum: self.client.cluster_quorum.to_owned(),
        }
    }
}
