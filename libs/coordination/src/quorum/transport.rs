//! Access to a register's acceptors on Kubernetes clusters.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use futures::future::join_all;
use kube::{Api, Client, ResourceExt, api::PostParams};
use quorate_crds::{Acceptor, AcceptorSpec};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    AcceptorState, Chosen, JoinError, Membership, QuorumClient, Transport, Value,
    acceptor::{AcceptorUids, cluster_names},
    object::{membership_of, name_in, to_uids},
};
use crate::{
    KubeNamespace, KubeRegister, RegisterError, clusters::failing_client,
    register::kube_register::timed_call,
};

/// The acceptor found in each cluster, or why it cannot be read.
pub(super) type Found = Vec<(String, Result<Option<Acceptor>, RegisterError>)>;

/// Access to the clusters that may have the register's acceptors.
#[derive(Clone)]
pub struct KubeTransport {
    clusters: BTreeMap<String, KubeNamespace>,
    namespace: String,
    name: String,
    /// The time limit of a call.
    limit: Duration,
}

impl KubeTransport {
    pub(super) fn new(client: &QuorumClient<'_>, name: &str) -> Self {
        let namespace = |(cluster, api): &(String, Client)| {
            let namespace = KubeNamespace::new(api.clone(), client.namespace);
            (cluster.clone(), namespace)
        };
        Self {
            clusters: client.clusters.iter().map(namespace).collect(),
            namespace: client.namespace.to_owned(),
            name: name.to_owned(),
            limit: client.limit,
        }
    }

    /// Returns the register's namespace in a cluster. If the cluster is unknown, every call fails
    /// with that reason.
    fn namespace(&self, cluster: &str) -> KubeNamespace {
        self.clusters.get(cluster).cloned().unwrap_or_else(|| {
            let why = "it is an unknown cluster: add it to the ClusterQuorum";
            KubeNamespace::new(failing_client(why.to_owned()), &self.namespace)
        })
    }

    fn api(&self, cluster: &str) -> Api<Acceptor> {
        self.namespace(cluster).api()
    }

    async fn get(&self, cluster: &str) -> Result<Option<Acceptor>, RegisterError> {
        timed_call(self.limit, "get", self.api(cluster).get_opt(&self.name)).await
    }

    /// Reads the acceptors of all known clusters.
    pub(super) async fn get_all(&self) -> Found {
        let clusters = self.clusters.keys();
        join_all(clusters.map(|cluster| async { (cluster.clone(), self.get(cluster).await) })).await
    }

    /// Returns the acceptor of a cluster. Creates one that belongs to no register if there is none.
    pub(super) async fn get_or_create(&self, cluster: &str) -> Result<Acceptor, RegisterError> {
        if let Some(acceptor) = self.get(cluster).await? {
            return Ok(acceptor);
        }
        let mut acceptor = Acceptor::new(&self.name, AcceptorSpec::default());
        acceptor.metadata.namespace = Some(self.namespace.clone());
        let (api, params) = (self.api(cluster), PostParams::default());
        match timed_call(self.limit, "create", api.create(&params, &acceptor)).await {
            Err(RegisterError::Conflict) => self.get(cluster).await?.ok_or(RegisterError::Conflict),
            created => created,
        }
    }

    /// Writes an acceptor, if it still has this uid and version.
    pub(super) async fn update(
        &self,
        cluster: &str,
        acceptor: &Acceptor,
    ) -> Result<Acceptor, RegisterError> {
        let (api, params) = (self.api(cluster), PostParams::default());
        timed_call(
            self.limit,
            "update",
            api.replace(&self.name, &params, acceptor),
        )
        .await
    }

    /// Reserves an acceptor for the register with these first members, unless another register has
    /// it. Returns the reserved acceptor.
    pub(super) async fn reserve(
        &self,
        cluster: &str,
        mut acceptor: Acceptor,
        first: &AcceptorUids,
    ) -> Result<Acceptor, JoinError> {
        if acceptor.spec.epoch == 0 && acceptor.spec.first_members.is_empty() {
            acceptor.spec.first_members = to_uids(first);
            acceptor = match self.update(cluster, &acceptor).await {
                // Another client may have done the same.
                Err(RegisterError::Conflict) => {
                    let now = self.get(cluster).await?;
                    now.filter(|now| now.uid() == acceptor.uid())
                        .ok_or(RegisterError::Conflict)?
                }
                updated => updated?,
            };
        }
        let own = membership_of(&acceptor)?;
        if own.epoch > 0 && name_in(&own.members, &acceptor).is_none() {
            Err(JoinError::Recreated)
        } else if own.first == *first {
            Ok(acceptor)
        } else if own.first.is_empty() {
            Err(JoinError::NotReserved)
        } else {
            Err(JoinError::OtherRegister {
                acceptor: format!("{}/{}", self.namespace, self.name),
                clusters: cluster_names(&own.first),
            })
        }
    }

    /// Reserves the acceptor of a cluster for an existing register, and returns its uid.
    pub(super) async fn reserve_for(
        &self,
        cluster: &str,
        register: &Membership,
    ) -> Result<String, JoinError> {
        let acceptor = self.get_or_create(cluster).await?;
        let reserved = self.reserve(cluster, acceptor, &register.first).await?;
        reserved.uid().ok_or(JoinError::NoUid)
    }
}

impl<S: Value + Serialize + DeserializeOwned + Debug> Transport<S> for KubeTransport {
    type Acceptor = KubeRegister<AcceptorState<Chosen<S>>>;

    fn acceptor(&self, cluster: &str) -> Self::Acceptor {
        // Leaves out the pod's uid: other clusters cannot verify it.
        KubeRegister::new(&self.namespace(cluster), &self.name, self.limit)
    }

    async fn joinable(&self, cluster: &str, present: &Membership) -> Result<String, JoinError> {
        self.reserve_for(cluster, present).await
    }
}
