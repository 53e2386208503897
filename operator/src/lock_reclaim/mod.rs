//! Releases the locks of ended processes at once, before their Leases expire.
//!
//! A claim on a Lease names its process ([`quorate_coordination::Process`]). Pods are watched only
//! in namespaces with such claims, and are not cached: an event that proves the end of a process
//! releases its claims, and every other event is dropped.
//!
//! Also removes holders that have long been silent, for clients that never wait a whole TTL, and
//! deletes the Leases of idle locks.
//!
//! Calls the API server.

mod allowance;
mod cleanup;
mod overflow;
mod pod_reads;
mod silence;
mod termination;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use futures::StreamExt;
use k8s_openapi::api::{
    coordination::v1::Lease,
    core::v1::{Node, Pod},
};
use kube::{Api, Client, ResourceExt, api::ListParams, runtime::watcher::Event};
use quorate_client::{Raw, error_chain, found, watch};
use quorate_coordination::{
    KubeNamespace, KubeState, Lock, LockState, Session,
    lock::{Claim, DEFAULT_TTL, FreeLease, LockError},
};
use quorate_crds::names;
use quorate_judge::Key;
use quorate_telemetry::Category;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval},
};

use self::{
    allowance::{Allowance, MAX_WEIGHT},
    cleanup::Cleanup,
    overflow::Overflow,
    silence::Silence,
};
use crate::{
    NamespaceLimit, Operator,
    api::{call, in_scope, scopes},
};
use pod_reads::PodReads;

/// The most pod events that wait to be handled. A pod may take megabytes.
const POD_BUFFER: usize = 2;

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(15);

/// The interval at which the pods of new claims are looked up. A claim that comes and goes in
/// between costs no call.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// How long the pods of a namespace are watched after its last claim. Each new watch lists them.
const LINGER: Duration = Duration::from_secs(300);

/// The interval at which silent holders are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The claims of a namespace that are released at the same time.
static RELEASES: NamespaceLimit<16> = NamespaceLimit::new();

/// The claims of a namespace that wait for their release. Further ones expire by themselves.
static BACKLOG: NamespaceLimit<1024> = NamespaceLimit::new();

/// The delay between two attempts to release a claim.
const RETRY: Duration = Duration::from_secs(1);

/// The most attempts. After that, the claim expires by itself.
const ATTEMPTS: usize = 10;

/// Watches Leases and pods forever.
///
/// Every replica does this, not only the leader, since the lock may be the one that elects the
/// leader. Releasing a claim twice is harmless.
pub async fn run(client: &Client, operator: &Arc<Operator>) {
    let Ok(session) = Session::new("quorate-operator") else {
        tracing::warn!(
            "the system provides no random numbers: locks of ended processes are released only when they expire"
        );
        return std::future::pending().await;
    };
    let granted = ListParams::default().labels(names::LOCK_GRANTED);
    let leases = scopes(&operator.namespaces).into_iter().map(|scope| {
        let leases: Api<Lease> = in_scope(client.clone(), scope);
        watch(leases, granted.clone(), LONGEST_DELAY)
            .map(move |event| (scope, event))
            .boxed()
    });
    let mut leases = futures::stream::select_all(leases);
    let (pod_events, mut pods) = mpsc::channel(POD_BUFFER);
    let mut reclaimer = LeaseReclaimer {
        client: client.clone(),
        operator,
        cleanup: Cleanup::new(client, operator, &session),
        session,
        allowance: Allowance::default(),
        overflow: Overflow::default(),
        dropped: BTreeSet::new(),
        claims: BTreeMap::new(),
        silence: Silence::default(),
        watches: HashMap::new(),
        reads: PodReads::new(client.clone(), pod_events.clone()),
        pod_events,
        reclaims: JoinSet::new(),
    };
    let (mut lookups, mut is_current) = (interval(LOOKUP_INTERVAL), true);
    lookups.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sweeps = interval(SWEEP_INTERVAL);
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((scope, event)) = leases.next() => match event {
                Ok(event) => {
                    reclaimer.lease_event(scope, event);
                    is_current = false;
                }
                Err(error) => {
                    operator.metrics.error(Category::ApiWatch);
                    let error = error_chain(&error);
                    tracing::debug!(error, "the watch on Leases was interrupted; retrying");
                }
            },
            Some(pod) = pods.recv() => reclaimer.pod_changed(&pod),
            _ = lookups.tick(), if !is_current => is_current = reclaimer.look_up_pods(),
            _ = sweeps.tick() => reclaimer.sweep(),
        }
    }
}

struct LeaseReclaimer<'a> {
    client: Client,
    operator: &'a Arc<Operator>,
    session: Session,
    cleanup: Cleanup,
    allowance: Allowance,
    overflow: Overflow,
    /// The namespaces whose backlog has been full since the last sweep.
    dropped: BTreeSet<String>,
    /// The claims that name their process, by Lease.
    claims: BTreeMap<Key, Vec<Claim>>,
    silence: Silence,
    /// The watches on pods, by namespace.
    watches: HashMap<String, PodWatch>,
    reads: PodReads,
    pod_events: mpsc::Sender<Pod>,
    reclaims: JoinSet<()>,
}

/// The watch on the pods of a namespace. Dropping it ends the watch.
struct PodWatch {
    _task: JoinSet<()>,
    /// Since when the namespace has no claims.
    unused_since: Option<Instant>,
}

impl LeaseReclaimer<'_> {
    fn lease_event(&mut self, scope: Option<&str>, event: Event<Raw<Lease>>) {
        match event {
            Event::Apply(raw) | Event::InitApply(raw) => self.lease_changed(&raw),
            Event::Delete(raw) => self.forget(&Key::from(raw.identity())),
            // The list brings back those that still exist.
            Event::Init => {
                self.overflow.clear(scope);
                for key in self.allowance.release_all(scope) {
                    self.forget(&key);
                }
            }
            Event::InitDone => {}
        }
    }

    fn forget(&mut self, lease: &Key) {
        self.allowance.release(lease);
        self.overflow.remove(lease);
        self.claims.remove(lease);
        self.silence.forget(lease);
    }

    fn lease_changed(&mut self, raw: &Raw<Lease>) {
        let key = Key::from(raw.identity());
        let Some((lease, state)) = parse(raw) else {
            self.forget(&key);
            if raw.weight() > MAX_WEIGHT {
                self.overflow.add(&key);
            }
            return;
        };
        let is_disposable = FreeLease::of(&lease, &state).is_some_and(|free| free.is_marked());
        if is_disposable || state.min_hold_end().is_some() {
            self.cleanup.schedule(&key.namespace, version_of(raw));
        }
        // Nothing is kept of a lock without claims.
        if state.holders.is_empty() && state.waiters.is_empty() {
            return self.forget(&key);
        }
        if !self.allowance.admit(&key, raw.weight()) {
            self.forget(&key);
            self.overflow.add(&key);
            return self.cleanup.schedule(&key.namespace, version_of(raw));
        }
        self.overflow.remove(&key);
        self.silence.observe(&key, &state, Instant::now());
        let claims = state
            .holders
            .into_iter()
            .map(|holder| holder.claim)
            .chain(state.waiters.iter().cloned());
        let claims: Vec<Claim> = claims.filter(|claim| claim.process.is_some()).collect();
        if claims.is_empty() {
            self.claims.remove(&key);
        } else {
            self.claims.insert(key, claims);
        }
    }

    /// Watches the pods of the namespaces with claims, and starts to read those of new claims.
    /// Returns whether no claim is left for the next time.
    fn look_up_pods(&mut self) -> bool {
        let namespaces: BTreeSet<_> = self
            .claims
            .keys()
            .map(|key| key.namespace.clone())
            .collect();
        for (namespace, watch) in &mut self.watches {
            let since = watch.unused_since.unwrap_or_else(Instant::now);
            watch.unused_since = (!namespaces.contains(namespace)).then_some(since);
        }
        for namespace in &namespaces {
            self.watch(namespace);
        }
        self.reads
            .start(self.claims.iter().flat_map(|(lease, claims)| {
                claims.iter().filter_map(|claim| {
                    let pod = Key {
                        namespace: lease.namespace.clone(),
                        name: claim.process.as_ref()?.pod.clone(),
                    };
                    Some((pod, claim.id.to_string()))
                })
            }))
    }

    fn watch(&mut self, namespace: &str) {
        let (client, pod_events) = (self.client.clone(), self.pod_events.clone());
        let space = namespace.to_owned();
        self.watches.entry(namespace.to_owned()).or_insert_with(|| {
            let mut task = JoinSet::new();
            task.spawn(watch_pods(client, space, pod_events));
            PodWatch {
                _task: task,
                unused_since: None,
            }
        });
    }

    fn pod_changed(&mut self, pod: &Pod) {
        let (namespace, uid) = (
            pod.namespace().unwrap_or_default(),
            pod.uid().unwrap_or_default(),
        );
        let of_pod = |claim: &&Claim| {
            claim
                .process
                .as_ref()
                .is_some_and(|process| process.uid == uid)
        };
        let ended: Vec<_> = self
            .claims
            .iter()
            .filter(|(key, _)| key.namespace == namespace)
            .flat_map(|(key, claims)| {
                claims
                    .iter()
                    .filter(of_pod)
                    .map(move |claim| (key.clone(), claim.clone()))
            })
            .filter(|(_, claim)| {
                claim
                    .process
                    .as_ref()
                    .is_some_and(|process| termination::has_ended(process, pod))
            })
            .collect();
        for (key, claim) in ended {
            self.reclaim(&key, &claim, pod);
        }
    }

    fn reclaim(&mut self, key: &Key, claim: &Claim, pod: &Pod) {
        let node = pod
            .spec
            .as_ref()
            .and_then(|spec| spec.node_name.clone())
            .unwrap_or_default();
        let ended = EndedClaim {
            client: self.client.clone(),
            session: self.session.clone(),
            lock: key.clone(),
            claim: claim.clone(),
            node,
        };
        let operator = Arc::clone(self.operator);
        self.in_background(key, || async move {
            ended.release_with_retries(&operator).await;
        });
    }

    /// Ends unused watches, removes silent holders and idle Leases, and reports exhausted limits.
    fn sweep(&mut self) {
        self.cleanup.start_due();
        let untracked = i64::try_from(self.overflow.report()).unwrap_or(i64::MAX);
        self.operator.metrics.locks_untracked.set(untracked);
        for namespace in std::mem::take(&mut self.dropped) {
            tracing::warn!(
                namespace,
                "too many claims wait for their release at once: further ones are removed later"
            );
        }
        self.watches
            .retain(|_, watch| watch.unused_since.is_none_or(|at| at.elapsed() < LINGER));
        for (key, heartbeats) in self.silence.take_due(Instant::now()) {
            let (operator, session) = (Arc::clone(self.operator), self.session.clone());
            let leases = KubeNamespace::new(self.client.clone(), &key.namespace);
            self.in_background(&key.clone(), || async move {
                let removed = async {
                    let lock = Lock::on_lease(&leases, &key.name, session, DEFAULT_TTL)?;
                    for heartbeat in &heartbeats {
                        // The watch may lag, so a holder stays if it has another heartbeat by now.
                        if lock.steal(heartbeat).await? {
                            operator.metrics.locks_reclaimed.inc();
                            tracing::info!(lock = %key, ?heartbeat, "removed an expired holder");
                        }
                    }
                    Ok::<_, LockError>(())
                };
                if let Err(error) = removed.await {
                    tracing::warn!(lock = %key, %error, "an expired holder stays for now");
                }
            });
        }
    }

    /// Changes a lock in a task of its own, so that one which hangs does not delay the others.
    fn in_background<F>(&mut self, lock: &Key, change: impl FnOnce() -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send,
    {
        while self.reclaims.try_join_next().is_some() {}
        let namespace = lock.namespace.clone();
        let Some(place) = BACKLOG.try_take(&namespace, 1) else {
            self.dropped.insert(namespace);
            return;
        };
        self.reclaims.spawn(async move {
            let _permits = (place, RELEASES.take(&namespace).await);
            // Boxed so that a change that waits is small.
            Box::pin(change()).await;
        });
    }
}

/// Returns a Lease and its lock, unless it is invalid or too large for any allowance.
fn parse(raw: &Raw<Lease>) -> Option<(Lease, LockState)> {
    let lease = (raw.weight() <= MAX_WEIGHT).then(|| raw.parse())?.ok()?;
    let state = LockState::from_object(&lease).ok()?;
    Some((lease, state))
}

/// Returns the resourceVersion of a Lease.
fn version_of(raw: &Raw<Lease>) -> u64 {
    let version = raw.identity().resource_version.as_ref();
    version
        .and_then(|text| text.parse().ok())
        .unwrap_or_default()
}

/// The claim of a process that has ended.
struct EndedClaim {
    client: Client,
    session: Session,
    lock: Key,
    claim: Claim,
    /// The node that the process ran on.
    node: String,
}

impl EndedClaim {
    /// Releases the claim, with retries while the node is not ready.
    async fn release_with_retries(&self, operator: &Operator) {
        let (lock, holder) = (self.lock.to_string(), self.claim.identity.as_str());
        for _ in 0..ATTEMPTS {
            match self.release().await {
                Ok(true) => {
                    operator.metrics.locks_reclaimed.inc();
                    tracing::info!(
                        lock,
                        holder,
                        claim = self.claim.id.as_str(),
                        "released the claim of an ended process"
                    );
                    return;
                }
                Ok(false) => return,
                Err(reason) => {
                    tracing::warn!(
                        lock,
                        holder,
                        reason,
                        "the claim of an ended process cannot be released yet; retrying"
                    );
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Releases the claim. Returns whether it existed.
    async fn release(&self) -> Result<bool, String> {
        let Self { client, node, .. } = self;
        let nodes: Api<Node> = Api::all(client.clone());
        let node_object = found(call(|| format!("get Node {node}"), nodes.get(node)).await)
            .map_err(|error| error.to_string())?;
        if !node_object.is_some_and(|node| termination::is_ready(&node)) {
            return Err(format!(
                "node {node} is not ready, so its kubelet's report may be outdated"
            ));
        }
        let namespace = KubeNamespace::new(client.clone(), &self.lock.namespace);
        let lock = Lock::on_lease(
            &namespace,
            &self.lock.name,
            self.session.clone(),
            DEFAULT_TTL,
        );
        match lock
            .map_err(|error| error.to_string())?
            .release_ended(&self.claim.id)
            .await
        {
            Ok(()) => Ok(true),
            Err(LockError::NoSuchClaim { .. }) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// Forwards the pods of a namespace until the receiver is dropped.
async fn watch_pods(client: Client, namespace: String, pod_events: mpsc::Sender<Pod>) {
    let pods: Api<Pod> = Api::namespaced(client, &namespace);
    let mut events = watch(pods, ListParams::default(), LONGEST_DELAY);
    while let Some(event) = events.next().await {
        match event {
            // A deleted pod carries its last status.
            Ok(Event::Apply(pod) | Event::InitApply(pod) | Event::Delete(pod)) => {
                if let Ok(pod) = pod.parse()
                    && pod_events.send(pod).await.is_err()
                {
                    return;
                }
            }
            Ok(Event::Init | Event::InitDone) => {}
            Err(error) => {
                let error = error_chain(&error);
                tracing::debug!(
                    namespace,
                    error,
                    "the watch on pods was interrupted; retrying"
                );
            }
        }
    }
}
