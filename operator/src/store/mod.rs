//! The operator's state: configs, the sources they refer to, their heads and pods, and the work
//! queue.
//!
//! ConfigMaps and Secrets are watched by metadata only. An event with a new version drops the
//! cached content and triggers a run of every config that refers to it, which fetches the content
//! again.
//!
//! Each cached content and head has an epoch, which such an event renews. A response is cached only
//! if the epoch is still that of its request, since it may be older than the event. No epoch is
//! used twice.
//!
//! Does not call the API server.

mod access;
mod accounts;
mod assessments;
mod budget;
pub mod counters;
mod delivery;
mod failed_pods;
mod failures;
mod heads;
mod holds;
mod inputs;
mod inspections;
mod list_pace;
mod logs;
mod milestone;
pub mod outputs;
mod peers;
pub mod pod_watch;
pub mod protections;
pub mod refusals;
pub mod refused_pods;
mod replicas;
mod rollout;
mod selected;
mod sight;
mod sources;
mod stand_down;
pub mod starting_pods;
mod users;
pub mod volume_pods;
mod work_queue;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use kube::ResourceExt;
use parking_lot::{Mutex, MutexGuard};
use quorate_crds::{Account, DistributedConfig, RolloutControl, names};
use quorate_judge::{
    Key,
    observed::{Delivery, ReplicaReport, Withheld, config_ref, jobs, key_of},
};
use quorate_resolve::manifest_with_nulls;
use quorate_resolve::{SourceKind, SourceRef};
use tokio::time::Instant;

use self::{
    budget::Budgets,
    failures::StatusPace,
    heads::HeadSlot,
    milestone::Milestone,
    replicas::{ActiveListings, PodListing},
    sources::ContentSlot,
};
use crate::NamespaceLimit;

pub use access::{AccessWatch, CachedAccess, Drift};
pub use assessments::Assessments;
pub use budget::DEFAULT_BUDGET_MIB;
pub(crate) use budget::is_same_spec;
pub use delivery::{OUTPUT_INTERVAL, SteadyClock};
pub use failures::{Failures, STATUS_INTERVAL, shows_failure};
pub use holds::Verdict;
pub use inputs::{InputSecrets, KnownInputs};
pub use inspections::Surveys;
pub use protections::Protections;
pub use replicas::ReplicaListing;
pub use rollout::StepState;
pub use selected::{Collector, Outdated};
pub use sight::Contact;
pub use sources::Unfetched;
pub use volume_pods::VolumePod;
pub use work_queue::{MAX_RUNS_OF_NAMESPACE, Priority, WorkQueue};

/// How many events are remembered for each config. A status that shows an event ends the need.
const REMEMBERED_EVENTS: usize = 16;

/// Everything that the operator knows between runs.
#[derive(Default)]
pub struct Store {
    /// The work queue.
    pub queue: WorkQueue,
    /// Who may select ConfigMaps in other namespaces.
    pub collectors: Vec<Collector>,
    /// The turns to list logs.
    pub log_lists: NamespaceLimit<1>,
    /// The turns to assess published revisions in the background.
    pub assessments: Assessments,
    /// The turns to check gates, whose responses may take a megabyte each.
    pub gate_checks: NamespaceLimit<4>,
    /// The turns to read the logs of pods.
    pub log_reads: crate::logs::Turns,
    /// What the files of revisions are like.
    pub surveys: Surveys,
    /// The Secrets with the inputs of configs that have a Secret or an independent source.
    pub inputs: InputSecrets,
    /// The protected workloads.
    pub protections: Protections,
    /// How often each config lists its pods.
    pub list_pace: list_pace::ListPace,
    /// The pods whose sidecar has no files yet.
    pub starting_pods: starting_pods::StartingPods,
    /// The controllers whose pods the webhook has refused.
    pub shortfalls: refused_pods::Shortfalls,
    /// How many times shorter the long windows of decisions are; 0 leaves them as they are.
    pub time_scale: u8,
    /// The clock of restarts.
    pub clock: SteadyClock,
    /// How the API server has answered.
    pub contact: Contact,
    /// The first lists of configs, sources and ConfigReplicas are over.
    pub(crate) listed: Milestone,
    /// The first lists of Roles and `RoleBindings` are over.
    pub(crate) access_listed: Milestone,
    term: AtomicU64,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    /// Boxed, since up to half of a hash map is empty.
    entries: HashMap<Key, Box<ConfigEntry>>,
    /// The namespaces whose configs are listed; `None` is all.
    listed: HashSet<Option<String>>,
    /// The configs that refer to each source.
    referrers: HashMap<SourceRef, BTreeSet<Key>>,
    /// The configs whose layers name each config.
    users: HashMap<Key, BTreeSet<Key>>,
    contents: HashMap<SourceRef, ContentSlot>,
    content_bytes: usize,
    budgets: Budgets,
    /// Since when each watch has missed no change.
    access_watches: BTreeMap<AccessWatch, Instant>,
    /// Only configs with outputs or restarts have one. Events search those of their namespace.
    deliveries: BTreeMap<Key, Delivery>,
    /// Only configs that select ConfigMaps by label have an entry.
    selected: BTreeMap<Key, selected::Selected>,
    workloads: workloads::Workloads,
    peers: peers::Peers,
    /// A counter for epochs and cache uses.
    ticks: u64,
}

/// Everything that is known of a config. What pods report may come before the config, and stays
/// after it.
#[derive(Default)]
struct ConfigEntry {
    config: Option<Arc<DistributedConfig>>,
    /// What `config` costs of the namespace's budget.
    weight: usize,
    withheld: Option<Box<Withheld>>,
    references: BTreeSet<SourceRef>,
    head: Option<HeadSlot>,
    /// The config's uid and a revision that only its head had, after the last write.
    unarchived: Option<(String, i64)>,
    /// The reports of its pods, by pod uid.
    replicas: BTreeMap<String, ReplicaReport>,
    listings: ActiveListings,
    pods: PodListing,
    failed_pods: failed_pods::FailedPods,
    job_pods: Vec<jobs::JobPod>,
    /// Those Jobs themselves, while none has succeeded with the published change.
    whole_jobs: Vec<jobs::Job>,
    counters: Option<Box<counters::Counters>>,
    step_state: Option<StepState>,
    logs: Option<Box<logs::KnownLogs>>,
    /// The last trial of the gates, and whether another is running.
    gate_trial: (Option<Box<quorate_crds::GateTrial>>, bool),
    /// The versions of the sources behind some content, by its hash.
    views: Vec<(String, quorate_crds::Cause)>,
    /// The hashes of the names of the last events, newest first.
    emitted_events: VecDeque<u64>,
    access: Option<CachedAccess>,
    access_changed_at: Option<Instant>,
    triggered_at: Option<Instant>,
    status_pace: StatusPace,
    unshown_account: Option<Arc<Account>>,
    verdict: Verdict,
    vanished: Option<(Vec<String>, Instant)>,
    /// Since when the status waits for the successor of a deleted source.
    awaits_successor: Option<Instant>,
    failures: Option<Failures>,
    /// When an operator has last written its status.
    reported_at: Option<jiff::Timestamp>,
    /// The time before this operator's first run in which no operator has looked after it.
    absence: Option<sight::Stretch>,
}

impl Store {
    /// Records that this operator leads in this term.
    pub fn set_term(&self, term: u64) {
        self.term.store(term, Ordering::Relaxed);
    }

    /// The term of this operator's leadership; 0 without leader election.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    /// The config, if it exists.
    #[must_use]
    pub fn config(&self, key: &Key) -> Option<Arc<DistributedConfig>> {
        self.lock().config(key).cloned()
    }

    /// All configs.
    #[must_use]
    pub fn configs(&self) -> Vec<Arc<DistributedConfig>> {
        let inner = self.lock();
        let configs = inner.entries.values();
        configs.filter_map(|entry| entry.config.clone()).collect()
    }

    /// Records a created or changed config. Triggers it and the configs that refer to it, unless
    /// only its status changed.
    pub fn config_applied(&self, config: DistributedConfig) {
        let (key, config) = (Key::of(&config), compact(config));
        let mut inner = self.lock();
        if inner.is_withheld(&key) {
            return;
        }
        self.user_changed(&mut inner, &key, Some(&config));
        if inner.config(&key).is_none() {
            inner.peers.expect(&key, &config);
        }
        let entry = inner.entry(&key);
        for due in self.protections.config_changed(&key, Some(&config)) {
            self.queue.add(due);
        }
        entry.forget_account(&config);
        match entry.config.replace(Arc::clone(&config)) {
            Some(known) if has_same_intent(&known, &config) => {
                // The report of a failure may land after a later run has succeeded.
                let is_late =
                    entry.failures.is_none() && shows_failure(&config) && !shows_failure(&known);
                // A restore of etcd may take only the status back.
                if is_late || observed_generation(&config) < observed_generation(&known) {
                    self.queue.add(key);
                } else if observed_generation(&config) == config.metadata.generation {
                    self.queue.demote(&key);
                }
                return;
            }
            Some(known)
                if (&known.spec.selector, &known.spec.workload)
                    != (&config.spec.selector, &config.spec.workload) =>
            {
                entry.pods = PodListing::default();
            }
            Some(_) => {}
            // The cached head is that of an earlier config of this name.
            None => entry.head = None,
        }
        // A change from before the start is still a change.
        if observed_generation(&config) != config.metadata.generation {
            self.queue
                .schedule(key.clone(), Duration::ZERO, Priority::Change);
        }
        let mut due = inner.referrers_of(&key);
        due.insert(key);
        self.trigger(&mut inner, due);
    }

    /// Triggers the config that an Acceptor belongs to, since other clusters may have decided on
    /// its content.
    pub fn agreement_changed(&self, acceptor: &impl ResourceExt) {
        let Some(name) = acceptor
            .name_any()
            .strip_prefix(&names::config_register(""))
            .map(str::to_owned)
        else {
            return;
        };
        let key = Key {
            namespace: acceptor.namespace().unwrap_or_default(),
            name,
        };
        if self
            .config(&key)
            .is_some_and(|config| config.spec.agreement.is_some())
        {
            self.queue.add(key);
        }
    }

    /// Removes a config. Triggers the configs that refer to it.
    pub fn config_deleted(&self, key: &Key) {
        let mut inner = self.lock();
        self.queue.cancel(key);
        self.tell_readers(key);
        self.user_changed(&mut inner, key, None);
        for rival in self.protections.config_changed(key, None) {
            self.queue.add(rival);
        }
        // A last run closes the register, which the store does not hold.
        if inner
            .config(key)
            .is_some_and(|config| config.spec.agreement.is_some())
        {
            self.queue.add(key.clone());
        }
        for due in inner.set_peer(key, None) {
            self.queue.add(due);
        }
        self.charge(&mut inner, key, (0, None));
        inner.set_references(key, BTreeSet::new());
        inner.deliveries.remove(key);
        inner.selected.remove(key);
        let entry = inner.entry(key);
        *entry = ConfigEntry {
            replicas: std::mem::take(&mut entry.replicas),
            listings: std::mem::take(&mut entry.listings),
            ..ConfigEntry::default()
        };
        inner.drop_if_unused(key);
        let due = inner.referrers_of(key);
        self.trigger(&mut inner, due);
    }

    /// Removes the configs of a namespace (`None` is all) that are missing from a complete list.
    pub fn configs_listed(&self, namespace: Option<&str>, listed: &HashSet<Key>) {
        let gone: Vec<Key> = {
            let mut inner = self.lock();
            let in_scope = |key: &Key| namespace.is_none_or(|n| n == key.namespace);
            if inner.listed.insert(namespace.map(str::to_owned)) {
                // Until now these configs were read directly, one at a time, and may have changed
                // since.
                let is_awaited = |source: &SourceRef| {
                    source.kind == SourceKind::DistributedConfig
                        && in_scope(&key_of(source))
                        && inner.config(&key_of(source)).is_none()
                };
                let awaited = inner
                    .referrers
                    .iter()
                    .filter(|(source, _)| is_awaited(source));
                let due = awaited
                    .flat_map(|(_, referrers)| referrers.iter().cloned())
                    .collect();
                self.trigger(&mut inner, due);
            }
            let known = inner
                .entries
                .iter()
                .filter(|(_, entry)| entry.config.is_some() || entry.withheld.is_some())
                .map(|(key, _)| key);
            known
                .filter(|key| in_scope(key) && !listed.contains(key))
                .cloned()
                .collect()
        };
        for key in &gone {
            self.config_deleted(key);
        }
    }

    /// Whether the configs of a namespace are listed. Otherwise a missing config may exist.
    #[must_use]
    pub fn is_listed(&self, namespace: &str) -> bool {
        self.lock().is_listed(namespace)
    }

    /// Records the response to a status write, unless the watch brought a newer version. An older
    /// version would make the next write fail with a conflict.
    pub fn status_written(&self, config: DistributedConfig) {
        let mut inner = self.lock();
        let key = Key::of(&config);
        if (inner.config(&key))
            .is_some_and(|known| has_same_spec(known, &config) && is_newer(&config, known))
        {
            self.user_changed(&mut inner, &key, Some(&config));
            inner.entry(&key).config = Some(compact(config));
        }
    }

    /// Whether this operator emitted the event.
    #[must_use]
    pub fn was_emitted(&self, key: &Key, event: &str) -> bool {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.is_some_and(|entry| entry.emitted_events.contains(&event_id(event)))
    }

    /// Records that the event was emitted.
    pub fn record_emitted(&self, key: &Key, event: &str) {
        if let Some(entry) = self.lock().live_entry(key) {
            // Forgetting an event costs one call, since emitting it again does not duplicate it.
            entry.emitted_events.truncate(REMEMBERED_EVENTS - 1);
            entry.emitted_events.push_front(event_id(event));
        }
    }

    /// Takes the time of the change that triggered this run; `None` for a periodic run. The time
    /// as a standby does not count, since another operator was in charge.
    pub fn take_trigger(&self, key: &Key) -> Option<Instant> {
        let triggered_at = self.lock().entries.get_mut(key)?.triggered_at.take()?;
        self.queue.began().max(Some(triggered_at))
    }

    /// Puts the time back after a run that did not publish the change.
    pub fn restore_trigger(&self, key: &Key, triggered_at: Instant) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.triggered_at = Some(triggered_at);
        }
    }

    fn trigger(&self, inner: &mut Inner, due: BTreeSet<Key>) {
        let now = Instant::now();
        for key in due {
            if let Some(entry) = inner.entries.get_mut(&key) {
                entry.triggered_at.get_or_insert(now);
            }
            self.queue.add(key);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }
}

impl Inner {
    fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks
    }

    fn is_listed(&self, namespace: &str) -> bool {
        self.listed
            .iter()
            .any(|scope| scope.as_deref().is_none_or(|listed| listed == namespace))
    }

    fn config(&self, key: &Key) -> Option<&Arc<DistributedConfig>> {
        self.entries.get(key)?.config.as_ref()
    }

    fn is_withheld(&self, key: &Key) -> bool {
        self.entries
            .get(key)
            .is_some_and(|entry| entry.withheld.is_some())
    }

    /// The entry of a config, which is created if there is none.
    fn entry(&mut self, key: &Key) -> &mut ConfigEntry {
        self.entries.entry(key.clone()).or_default()
    }

    /// The entry of a config that exists. A run may outlive its config, and must leave nothing.
    fn live_entry(&mut self, key: &Key) -> Option<&mut ConfigEntry> {
        self.entries
            .get_mut(key)
            .map(Box::as_mut)
            .filter(|entry| entry.config.is_some())
    }

    /// The configs that refer to a config.
    fn referrers_of(&self, key: &Key) -> BTreeSet<Key> {
        let referrers = self.referrers.get(&config_ref(key));
        referrers.cloned().unwrap_or_default()
    }

    /// Drops the entry of a config that does not exist, if no pod reports about it.
    fn drop_if_unused(&mut self, key: &Key) {
        let is_unused = |entry: &ConfigEntry| {
            entry.config.is_none()
                && entry.withheld.is_none()
                && entry.references.is_empty()
                && entry.replicas.is_empty()
                && entry.listings.is_empty()
        };
        if self.entries.get(key).is_some_and(|entry| is_unused(entry)) {
            self.entries.remove(key);
        }
    }
}

/// Frees the spare room that parsing has left in the lists of a config.
fn compact(mut config: DistributedConfig) -> Arc<DistributedConfig> {
    config.spec.layers.shrink_to_fit();
    config.spec.files.shrink_to_fit();
    config.spec.files_from.shrink_to_fit();
    if let Some(status) = &mut config.status {
        status.conditions.shrink_to_fit();
        status.history.shrink_to_fit();
        if let Some(account) = &mut status.account {
            accounts::compact(account);
        }
    }
    Arc::new(config)
}

fn observed_generation(config: &DistributedConfig) -> Option<i64> {
    config.status.as_ref()?.observed_generation
}

fn event_id(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

/// Whether two versions of a config have the same spec, uid and deletion time.
pub(crate) fn has_same_spec(a: &DistributedConfig, b: &DistributedConfig) -> bool {
    is_same_spec(&a.metadata, &b.metadata)
        // After a restore of etcd, another spec can get the same generation.
        && a.spec == b.spec
        && a.metadata.deletion_timestamp == b.metadata.deletion_timestamp
}

/// Whether two versions of a config have the same spec, the same rollout commands, and the same
/// nulls that `kubectl apply` may have dropped.
pub(crate) fn has_same_intent(a: &DistributedConfig, b: &DistributedConfig) -> bool {
    let control =
        |config: &DistributedConfig| RolloutControl::from_annotations(config.annotations());
    has_same_spec(a, b)
        && control(a) == control(b)
        && manifest_with_nulls(a) == manifest_with_nulls(b)
        && [
            names::ABORT,
            names::ALLOW,
            names::FORCE_PROMOTE,
            names::RETRY,
            names::TRY_GATES,
            names::UNDO,
        ]
        .iter()
        .all(|name| a.annotations().get(*name) == b.annotations().get(*name))
}

/// Whether `config` has a higher resourceVersion than `than`.
fn is_newer(config: &DistributedConfig, than: &DistributedConfig) -> bool {
    let version = |c: &DistributedConfig| {
        c.metadata
            .resource_version
            .as_deref()
            .and_then(|v| v.parse::<u64>().ok())
    };
    version(config) > version(than)
}

#[cfg(test)]
mod tests;
