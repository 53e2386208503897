//! The parts of a running operator, which every module that calls the API server shares.

use kube::Client;

use crate::{
    NamespaceLimit,
    agreement::Agreements,
    clusters::Clusters,
    gates::GateClient,
    notify::Notifier,
    resolvers::Resolvers,
    server::{health::Health, metrics::Metrics},
    store::Store,
};

/// The shared parts of a running operator.
pub struct Operator {
    /// The client for the API server. With leader election, only the leader can write through it.
    pub client: Client,
    /// The namespaces to serve; none is all.
    pub namespaces: Vec<String>,
    /// Configs and their cached state.
    pub store: Store,
    /// The turns to resolve layers, which may take a thread and tens of megabytes for a second.
    pub resolutions: NamespaceLimit<1>,
    /// The worker processes. Without them, layers are resolved in this process, with no limits.
    pub resolvers: Option<Resolvers>,
    /// The metrics.
    pub metrics: Metrics,
    /// Liveness and readiness.
    pub health: Health,
    /// The client for a Canary's gates.
    pub gates: GateClient,
    /// The notices for the administrator's webhook.
    pub notifier: Notifier,
    /// Whether pods without a sidecar are annotated after each publication.
    pub refresh_volumes: bool,
    /// Whether the status names the pods that the webhook for sidecars has refused.
    pub report_refused_pods: bool,
    /// Whether queues are cleaned up, and the locks of ended processes released.
    pub serves_coordination: bool,
    /// The clients for the members of ClusterQuorums.
    pub clusters: Clusters,
    /// What ClusterQuorums decided.
    pub agreements: Agreements,
}

impl Operator {
    /// Whether the operator serves a namespace.
    #[must_use]
    pub fn serves(&self, namespace: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.iter().any(|served| served == namespace)
    }
}
