//! Connects to the members of ClusterQuorums, and reports their health.
//!
//! Calls the API servers of all members.

pub mod health;
mod watch;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use health::{MemberInfo, Probe};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
};
use parking_lot::{Mutex, MutexGuard};
use quorate_client::{ApiError, Cause, timed};
use quorate_coordination::clusters::{CALL_TIMEOUT, NamedClient, SecretVersions, clients};
use quorate_crds::{Acceptor, ClusterQuorum, ClusterQuorumSpec};
use quorate_judge::Key;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    NamespaceLimit, Operator,
    api::{call, in_scope, scopes},
    egress::{Allowlist, Connector, member_client},
};

/// The interval between two probes of the members.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// The most ClusterQuorums of a namespace that are probed at the same time.
const CONCURRENT_PROBES: usize = 4;

/// Makes the client for a member's kubeconfig in place of the network, for the simulator.
pub trait MemberNetwork: std::fmt::Debug + Send + Sync {
    /// Returns the client.
    fn connect(&self, config: &kube::Config) -> Client;
}

/// The ClusterQuorums with their clients.
#[derive(Default)]
pub struct Clusters {
    allowed: Allowlist,
    network: Option<Arc<dyn MemberNetwork>>,
    open: Mutex<HashMap<Key, Arc<QuorumClients>>>,
}

/// The clients for the members of a ClusterQuorum.
pub struct QuorumClients {
    /// The spec of the ClusterQuorum.
    pub spec: ClusterQuorumSpec,
    /// The members, each with its client.
    pub members: Vec<NamedClient>,
    /// The versions of the kubeconfig Secrets that the clients were made from.
    secrets: SecretVersions,
    /// Why the ClusterQuorum must not be used, or `None`.
    pub unusable_reason: Option<String>,
    /// The watches on the other members, once a config needs them.
    watches: OnceLock<JoinSet<()>>,
    overloaded: Overloaded,
}

/// The members that have asked to wait (`Retry-After`): until when, and their errors.
type Overloaded = Mutex<BTreeMap<String, (Instant, String)>>;

impl QuorumClients {
    /// Holds these clients for the members of `spec`.
    #[must_use]
    pub const fn new(spec: ClusterQuorumSpec, members: Vec<NamedClient>) -> Self {
        Self {
            spec,
            members,
            secrets: Vec::new(),
            unusable_reason: None,
            watches: OnceLock::new(),
            overloaded: Mutex::new(BTreeMap::new()),
        }
    }

    /// The name of the member that is this cluster.
    #[must_use]
    pub fn own_member(&self) -> Option<&str> {
        self.spec
            .members
            .iter()
            .find(|member| member.is_self)
            .map(|member| member.name.as_str())
    }
}

impl Clusters {
    /// Connects only to members at these destinations.
    #[must_use]
    pub fn new(allowed: Allowlist, network: Option<Arc<dyn MemberNetwork>>) -> Self {
        Self {
            allowed,
            network,
            ..Self::default()
        }
    }

    /// The clients of a ClusterQuorum, which is probed first if it is new. Returns `None` if it
    /// does not exist.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn get(
        &self,
        operator: &Operator,
        key: &Key,
    ) -> Result<Option<Arc<QuorumClients>>, ApiError> {
        if let Some(open) = self.lock().get(key).cloned() {
            return Ok(Some(open));
        }
        let cluster_quorums: Api<ClusterQuorum> =
            Api::namespaced(operator.client.clone(), &key.namespace);
        let Some(cluster_quorum) = call(
            || format!("get ClusterQuorum {key}"),
            cluster_quorums.get_opt(&key.name),
        )
        .await?
        else {
            return Ok(None);
        };
        probe_quorum(operator, &cluster_quorum).await?;
        Ok(self.lock().get(key).cloned())
    }

    /// Sets the clients of a ClusterQuorum.
    pub fn insert(&self, key: Key, clients: QuorumClients) {
        self.lock().insert(key, Arc::new(clients));
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Arc<QuorumClients>>> {
        self.open.lock()
    }
}

/// Probes all ClusterQuorums forever. Namespaces do not wait for one another.
pub async fn probe_all(operator: &Arc<Operator>) {
    let (turns, mut rounds) = (NamespaceLimit::<1>::new(), JoinSet::new());
    loop {
        while rounds.try_join_next().is_some() {}
        for scope in scopes(&operator.namespaces) {
            let cluster_quorums: Api<ClusterQuorum> = in_scope(operator.client.clone(), scope);
            let (all, mut readable) = (ListParams::default(), Vec::new());
            let listed = quorate_client::list(&cluster_quorums, &all, |raw| match raw.parse() {
                // The schema bounds everything but the metadata.
                Ok(object) => readable.push(ClusterQuorum {
                    metadata: raw.identity().clone(),
                    ..object
                }),
                Err(error) => tracing::debug!(%error, "a ClusterQuorum is not probed"),
            });
            if let Err(error) = call(|| "list ClusterQuorums".to_owned(), listed).await {
                tracing::debug!(%error, "the ClusterQuorums cannot be listed");
                continue;
            }
            let current: BTreeSet<Key> = readable.iter().map(Key::of).collect();
            operator.clusters.lock().retain(|key, _| {
                scope.is_some_and(|scope| key.namespace != scope) || current.contains(key)
            });
            let mut by_namespace: BTreeMap<String, Vec<_>> = BTreeMap::new();
            for object in readable {
                by_namespace
                    .entry(Key::of(&object).namespace)
                    .or_default()
                    .push(object);
            }
            for (namespace, objects) in by_namespace {
                if let Some(turn) = turns.try_take(&namespace, 1) {
                    let operator = Arc::clone(operator);
                    rounds.spawn(async move {
                        probe_quorums(&operator, objects).await;
                        drop(turn);
                    });
                }
            }
        }
        sleep(PROBE_INTERVAL).await;
    }
}

async fn probe_quorums(operator: &Operator, cluster_quorums: Vec<ClusterQuorum>) {
    stream::iter(cluster_quorums)
        .for_each_concurrent(CONCURRENT_PROBES, |cluster_quorum| async move {
            if let Err(error) = probe_quorum(operator, &cluster_quorum).await {
                operator.metrics.error(&error);
                tracing::warn!(cluster_quorum = %Key::of(&cluster_quorum), %error, "the status of a ClusterQuorum could not be updated");
            }
        })
        .await;
}

/// Probes the members of a ClusterQuorum and updates its status.
async fn probe_quorum(operator: &Operator, cluster_quorum: &ClusterQuorum) -> Result<(), ApiError> {
    let key = Key::of(cluster_quorum);
    let known = operator.clusters.lock().get(&key).cloned();
    let secrets = secret_versions(&operator.client, cluster_quorum).await;
    let known = known.filter(|open| open.spec == cluster_quorum.spec && open.secrets == secrets);
    let connector = Connector::new(&operator.clusters.allowed, &key.namespace);
    let connect = |config| match &operator.clusters.network {
        Some(network) => Ok(network.connect(&config)),
        None => member_client(&connector, config),
    };
    let (members, secrets) = match &known {
        Some(open) => (open.members.clone(), secrets),
        None => clients(&operator.client, &key.namespace, cluster_quorum, &connect).await,
    };
    let none = Overloaded::default();
    let overloaded = known.as_ref().map_or(&none, |open| &open.overloaded);
    let probes = join_all(
        members
            .iter()
            .map(|(name, client)| probe_member(name, client, &key.namespace, overloaded)),
    )
    .await;
    let unusable_reason = health::unusable_reason(&probes);
    // Without a change, the clients are kept, since open registers use them.
    if known
        .as_ref()
        .is_none_or(|open| open.unusable_reason != unusable_reason)
    {
        let open = QuorumClients {
            secrets,
            unusable_reason,
            overloaded: Mutex::new(overloaded.lock().clone()),
            ..QuorumClients::new(cluster_quorum.spec.clone(), members)
        };
        operator.clusters.insert(key.clone(), open);
    }
    let Some(status) = health::status(cluster_quorum, &probes, Timestamp::now()) else {
        return Ok(());
    };
    let updated = ClusterQuorum {
        status: Some(status),
        ..cluster_quorum.clone()
    };
    let cluster_quorums: Api<ClusterQuorum> =
        Api::namespaced(operator.client.clone(), &key.namespace);
    let params = PostParams::default();
    let written = cluster_quorums.replace_status(&key.name, &params, &updated);
    match call(
        || format!("update the status of ClusterQuorum {key}"),
        written,
    )
    .await
    {
        // The ClusterQuorum was changed or deleted, so the next probe updates the status.
        Err(error) if !matches!(error.code(), Some(404 | 409)) => Err(error),
        _ => Ok(()),
    }
}

/// The versions of the kubeconfig Secrets, as they are now.
async fn secret_versions(client: &Client, cluster_quorum: &ClusterQuorum) -> SecretVersions {
    let secrets: Api<Secret> = Api::namespaced(
        client.clone(),
        &cluster_quorum.namespace().unwrap_or_default(),
    );
    let requests = cluster_quorum.spec.members.iter().map(|member| async {
        let name = &member.kubeconfig_secret_ref.as_ref()?.name;
        let current = timed(CALL_TIMEOUT, secrets.get_metadata(name)).await;
        current.ok()?.resource_version()
    });
    join_all(requests).await
}

/// Checks that a member can be used, and reads which cluster it is. One that has asked to wait
/// keeps its error meanwhile, so that it does not delay the probes of the others.
async fn probe_member(
    name: &str,
    client: &Client,
    namespace: &str,
    overloaded: &Overloaded,
) -> Probe {
    let asked = overloaded.lock().get(name).cloned();
    if let Some((_, error)) = asked.filter(|(until, _)| Instant::now() < *until) {
        return Probe {
            name: name.to_owned(),
            info: Err(error),
        };
    }
    let response = timed(CALL_TIMEOUT, async {
        let began = Instant::now();
        // Both texts are cut at once, since the member can delay its next response.
        let version = format!("{:.128}", client.apiserver_version().await?.git_version);
        let round_trip = began.elapsed();
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let uid = format!(
            "{:.128}",
            namespaces
                .get_metadata("kube-system")
                .await?
                .uid()
                .unwrap_or_default()
        );
        let acceptors: Api<Acceptor> = Api::namespaced(client.clone(), namespace);
        acceptors
            .list_metadata(&ListParams::default().limit(1))
            .await?;
        Ok::<_, kube::Error>(MemberInfo {
            version,
            uid,
            round_trip,
        })
    });
    let info = response.await.map_err(|cause| {
        let error = match &cause {
            Cause::Kube(error) => health::describe_error(error, namespace),
            Cause::TimeOut(_) => cause.to_string(),
        };
        if let Some(wait) = cause.retry_after() {
            let entry = (Instant::now() + wait, format!("{error:.1024}"));
            overloaded.lock().insert(name.to_owned(), entry);
        }
        error
    });
    Probe {
        name: name.to_owned(),
        info: info.and_then(MemberInfo::checked),
    }
}
