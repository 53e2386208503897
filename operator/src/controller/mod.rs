//! Starts the operator, and runs the configs that are due while it is the leader.
//!
//! Calls the API server, mostly through the other modules.

mod account;
mod agreed;
mod both_sides;
mod compression;
mod contact;
mod counters;
mod deliver;
mod earlier_refusals;
mod evaluate;
mod failed_pod;
mod failure;
mod first_assessments;
mod gate_trial;
mod gates;
mod hold;
mod independent;
mod inspection;
pub mod leader;
mod merge_rules;
mod orphans;
mod polling;
mod protected;
mod publish;
pub mod reconcile;
mod report;
mod resolve;
mod retries;
mod run;
mod run_error;
mod sharing;
mod sync_order;
mod takeover;
mod undone;
mod victims;
mod withheld;

use std::{collections::HashMap, future::Future, sync::Arc, time::Duration};

use futures::future::OptionFuture;
use kube::Client;
use quorate_client::{Jitter, bounded};
use quorate_coordination::{Session, queue::gc, restore};
use quorate_crds::WorkloadKind;
use quorate_http_server::Server;
use quorate_judge::Key;
use tokio::{net::TcpListener, task::JoinSet};

use crate::{
    NamespaceLimit, Operator, access,
    agreement::Agreements,
    clusters::{self, Clusters},
    egress::Allowlist,
    gates::GateClient,
    inventory, lock_reclaim,
    notify::{Notifier, NotifyUrl},
    observe::{refused_pods, starting_pods, watches},
    protection,
    resolvers::{PoolSize, Resolvers},
    server::{self, health::Health, metrics::Metrics},
    store::{Collector, Priority, Store},
    webhook::{self, Webhook},
    workloads,
};

use retries::Retries;
pub use run_error::RunError;
use takeover::Takeover;

/// The most memory that one response of the API server may take.
const MAX_RESPONSE_MIB: usize = 32;

/// The longest time between two iterations of the main loop.
const LOOP_INTERVAL: Duration = Duration::from_secs(5);

/// A run that is due after a longer wait is a periodic one.
const URGENT_WAIT: Duration = Duration::from_secs(60);

/// The settings of an operator.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Settings {
    /// The namespaces to serve; none is all.
    pub namespaces: Vec<String>,
    /// Whether pods without a sidecar are annotated after each publication.
    pub refresh_volumes: bool,
    /// The kinds of workloads that are watched and restarted.
    pub workload_kinds: Vec<WorkloadKind>,
    /// Whether workloads of these kinds are protected if they ask for it.
    pub protect_workloads: bool,
    /// Who may select ConfigMaps in other namespaces.
    pub collectors: Vec<Collector>,
    /// Whether queues and locks are left alone.
    pub disable_coordination: bool,
    /// Where gates and the members of ClusterQuorums may be.
    pub allowed_destinations: Allowlist,
    /// The network to the members, if it is simulated.
    pub member_network: Option<Arc<dyn clusters::MemberNetwork>>,
    /// Whether a status shows the value of a Prometheus gate that fails.
    pub reveal_gate_values: bool,
    /// The webhook that hears of rollbacks, held changes and recoveries.
    pub notify_url: Option<NotifyUrl>,
    /// The HTTP proxy on the way to that webhook.
    pub notify_proxy: Option<NotifyUrl>,
    /// The leader election, if there are several replicas.
    pub election: Option<leader::Election>,
    /// The webhook that injects sidecars, if the operator serves it.
    pub webhook: Option<webhook::Settings>,
    /// Whether the status names the pods that were refused while that webhook did not answer.
    pub report_refused_pods: bool,
    /// The memory for the configs of each namespace, if it is not the default.
    pub namespace_budget_mib: Option<u16>,
    /// The worker processes, if this program can serve as one.
    pub resolvers: Option<PoolSize>,
    /// How many times shorter the long windows of decisions are; 0 leaves them as they are.
    pub time_scale: u8,
}

impl From<Vec<String>> for Settings {
    fn from(namespaces: Vec<String>) -> Self {
        Self {
            namespaces,
            ..Self::default()
        }
    }
}

/// Runs the operator until `shutdown`.
///
/// # Errors
/// A listener failed, or the parameters of the election are invalid.
pub async fn run(
    client: Client,
    settings: impl Into<Settings>,
    listener: TcpListener,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let Settings {
        namespaces,
        refresh_volumes,
        workload_kinds,
        protect_workloads,
        collectors,
        disable_coordination,
        allowed_destinations,
        member_network,
        reveal_gate_values,
        notify_url,
        notify_proxy,
        election,
        webhook,
        report_refused_pods,
        namespace_budget_mib,
        resolvers,
        time_scale,
    } = settings.into();
    let mut store = namespace_budget_mib.map_or_else(Store::default, Store::with_budget);
    store.collectors = collectors;
    store.time_scale = time_scale;
    store.protections.is_enabled = protect_workloads;
    let is_protected = |kind: &WorkloadKind| protect_workloads && *kind != WorkloadKind::Rollout;
    store.protections.kinds = workload_kinds
        .iter()
        .copied()
        .filter(is_protected)
        .collect();
    let client = contact::recording(bounded(client, MAX_RESPONSE_MIB), store.contact.clone());
    let leader = Arc::new(leader::Leader::default());
    let operator = Arc::new(Operator {
        client: if election.is_some() {
            leader::writing_client(&client, &leader)
        } else {
            client.clone()
        },
        gates: GateClient::new(allowed_destinations.clone(), reveal_gate_values),
        notifier: Notifier::new(notify_url, notify_proxy),
        store,
        resolutions: NamespaceLimit::default(),
        resolvers: resolvers.map(Resolvers::new),
        metrics: Metrics::default(),
        health: Health::new(watches::watch_names(&namespaces)),
        namespaces,
        refresh_volumes,
        report_refused_pods,
        serves_coordination: !disable_coordination,
        clusters: Clusters::new(allowed_destinations, member_network),
        agreements: Agreements::default(),
    });
    let webhook = match webhook {
        Some(settings) => Some(Webhook::bind(settings, &operator, &client).await?),
        None => None,
    };
    // Standbys serve it too, so its client writes without leadership.
    let injection = OptionFuture::from(
        webhook
            .as_ref()
            .map(|webhook| Box::pin(webhook.run(&client, &operator))),
    );
    tracing::info!(address = %listener.local_addr()?, "listening");
    let http = Server::new(listener, server::routes(Arc::clone(&operator)));
    tokio::select! {
        () = http.run() => Ok(()),
        Some(()) = injection => Ok(()),
        () = Box::pin(operator.notifier.run(&operator.gates)) => Ok(()),
        () = watches::run(Arc::clone(&operator)) => Ok(()),
        () = Box::pin(starting_pods::watch(&operator)) => Ok(()),
        () = workloads::watch(&operator, &workload_kinds) => Ok(()),
        () = Box::pin(protection::watch_namespaces(&client, &operator.namespaces, &operator.store.protections)), if protect_workloads => Ok(()),
        // This does not depend on leadership, since the lock to reclaim may be that of the leader.
        () = Box::pin(lock_reclaim::run(&client, &operator)), if operator.serves_coordination => Ok(()),
        finished = Box::pin(run_as_leader(client.clone(), &operator, &leader, election.as_ref())) => finished,
        () = shutdown => {
            tracing::info!("shutting down");
            leader.resign().await;
            tokio::join!(http.end(), OptionFuture::from(webhook.as_ref().map(Webhook::end)));
            Ok(())
        }
    }
}

/// Runs the controllers whenever this operator is the leader, or at once without leader election.
async fn run_as_leader(
    client: Client,
    operator: &Arc<Operator>,
    leader: &leader::Leader,
    election: Option<&leader::Election>,
) -> anyhow::Result<()> {
    let Some(election) = election else {
        operator.metrics.leader.set(1);
        return run_controllers(operator, Takeover::of_all_scopes(operator)).await;
    };
    loop {
        let mut takeovers = Takeover::of_all_scopes(operator);
        let term = tokio::select! {
            term = leader.elected(client.clone(), election, &operator.health) => term?,
            never = Box::pin(takeover::stand_by(operator, &mut takeovers)) => match never {},
        };
        operator.metrics.standby_warm.set(0);
        tracing::info!(term, "elected as the leader");
        operator.store.set_term(term);
        operator.metrics.leader.set(1);
        let reason = tokio::select! {
            finished = run_controllers(operator, takeovers) => return finished,
            reason = leader.lost() => reason,
        };
        operator.metrics.leader.set(0);
        // An exit would stop the webhooks, and kubelet delays each restart for longer.
        tracing::warn!(
            reason,
            "this operator is no longer the leader; it releases the Lease and stands by"
        );
        operator.health.record_turn();
        leader.clean_up().await;
        // The aborted runs have ended when this task is polled again.
        tokio::task::yield_now().await;
        operator.store.stand_down();
        operator.agreements.close_all();
    }
}

/// Reconciles configs, maintains counters and queues, and probes ClusterQuorums.
async fn run_controllers(
    operator: &Arc<Operator>,
    takeovers: Vec<Takeover<'_>>,
) -> anyhow::Result<()> {
    let session = Session::new("quorate-operator")?;
    let coordination = async {
        if operator.serves_coordination {
            let (client, namespaces) = (&operator.client, &operator.namespaces);
            tokio::join!(
                gc::run(client.clone(), namespaces, &session),
                Box::pin(inventory::run(operator)),
                Box::pin(restore::record_uids(client.clone(), namespaces))
            );
        }
    };
    tokio::join!(
        takeover::lead(takeovers),
        run_due_configs(Arc::clone(operator)),
        Box::pin(access::watch(operator)),
        Box::pin(orphans::sweep(operator)),
        Box::pin(protection::configs::run(operator)),
        coordination,
        OptionFuture::from(
            (operator.report_refused_pods).then(|| Box::pin(refused_pods::watch(operator)))
        ),
        Box::pin(clusters::probe_all(operator))
    );
    Ok(())
}

/// Runs all configs that are due, forever.
async fn run_due_configs(operator: Arc<Operator>) {
    let mut runs = JoinSet::new();
    let mut keys = HashMap::new();
    let mut retries = Retries::default();
    loop {
        operator.health.record_turn();
        tokio::select! {
            key = operator.store.queue.next() => {
                let (operator, run_key) = (Arc::clone(&operator), key.clone());
                let handle = runs.spawn(async move {
                    let start = tokio::time::Instant::now();
                    let result = reconcile::run(&operator, &run_key).await;
                    operator.metrics.reconcile.observe(start.elapsed().as_secs_f64());
                    result
                });
                keys.insert(handle.id(), key);
            }
            Some(finished) = runs.join_next_with_id() => {
                let (id, result) = match finished {
                    Ok((id, result)) => (id, result),
                    Err(error) => (error.id(), Err(error.into())),
                };
                if let Some(key) = keys.remove(&id) {
                    finish_run(&operator, key, result, &mut retries);
                }
            }
            () = tokio::time::sleep(LOOP_INTERVAL) => {}
        }
    }
}

/// Schedules the next run of a config: when the last one requested it, or after a back-off.
fn finish_run(
    operator: &Operator,
    key: Key,
    result: Result<Option<Duration>, RunError>,
    retries: &mut Retries,
) {
    let queue = &operator.store.queue;
    // The next steps of urgent work must not queue up behind thousands of first runs.
    let is_urgent = queue.is_change(&key) && queue.has_first_runs();
    let priority = |wait| {
        if is_urgent && wait < URGENT_WAIT {
            Priority::Change
        } else {
            Priority::Routine
        }
    };
    queue.done(&key);
    let is_outage = result.as_ref().is_err_and(RunError::is_outage);
    if !is_outage {
        for waiting in retries.responded(&key) {
            queue.schedule(waiting, Duration::ZERO, Priority::Routine);
        }
    }
    match result {
        Ok(next) => {
            retries.succeeded(&key);
            match next {
                None => {}
                // The next step of a change.
                Some(Duration::ZERO) => queue.add(key),
                Some(mut next) => {
                    // Configs that started together must not stay together. A later run could miss
                    // a deadline, so the jitter makes it earlier.
                    if next >= reconcile::RESYNC {
                        next = next.saturating_sub(Jitter::new(&key.to_string()).up_to(next / 5));
                    }
                    queue.schedule(key, next, priority(next));
                }
            }
        }
        Err(error) => {
            if matches!(error, RunError::Bug) {
                // The run may have panicked during a write.
                operator.store.end_write(&key, None);
            }
            operator.metrics.error(error.category());
            let is_logged = retries.is_in_outage(&key);
            let wait = retries.failed(&key, is_outage);
            if !is_logged {
                tracing::warn!(config = %key, %error, retry_after_ms = wait.as_millis(), "a run failed");
            }
            queue.schedule(key, wait, priority(wait));
        }
    }
}
