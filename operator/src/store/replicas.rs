//! Holds the pods of configs and their reports.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use quorate_judge::{
    Key,
    observed::{
        Pod, ReplicaReport,
        health::Recheck,
        jobs::{Job, JobPod},
    },
};
use tokio::time::Instant;

use super::{Store, VolumePod};

/// The delay of a run that pod reports trigger, so that one run covers the reports of many pods.
const REPORT_BATCH_DELAY: Duration = Duration::from_millis(20);

/// The same for the verdicts of pinned pods, which may cause a list of pods.
const VERDICT_BATCH_DELAY: Duration = Duration::from_millis(500);

/// The least delay for each pod that reports, since a run goes through all of them.
const REPORT_DELAY_PER_POD: Duration = Duration::from_micros(40);

/// The pause after a list of pods, before new pods cause another: at least, and for each listed
/// pod.
const POD_LIST_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(1));

/// How long after the end of a pod its successor may take to appear.
const SUCCESSION: Duration = Duration::from_secs(10);

/// The last list of a config's pods.
#[derive(Default)]
pub(super) struct PodListing {
    /// When a pod that reported was last found gone.
    lost_at: Option<Instant>,
    /// When the list was requested; `None` if a pod that is not on it has reported since.
    at: Option<Instant>,
    /// When the list was requested, even if it is outdated.
    began: Option<Instant>,
    /// The pods that reported and are not on the list, and when they reported.
    unlisted: BTreeMap<String, Instant>,
    /// When the pause after the list ends.
    pause_end: Option<Instant>,
    pods: Vec<Pod>,
    /// The pods that mount the head as a plain volume.
    volume_pods: Vec<VolumePod>,
}

/// The lists of a config's ConfigReplicas that are in progress.
#[derive(Default)]
pub(super) struct ActiveListings {
    count: usize,
    /// The pods that a watch event arrived for meanwhile. True: the pod reported; false: its report
    /// was deleted.
    meanwhile: BTreeMap<String, bool>,
    /// By pod uid, the stamps that were known when the watch began its list, until it has the pod.
    before_relist: BTreeMap<String, i64>,
}

impl PodListing {
    /// Has the pods listed again, after the pause.
    pub(super) const fn expire(&mut self) {
        self.at = None;
    }
}

impl ActiveListings {
    pub(super) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn record(&mut self, pod_uid: &str, reported: bool) {
        if !self.is_empty() {
            self.meanwhile.insert(pod_uid.to_owned(), reported);
        }
    }

    fn end(&mut self) {
        self.count = self.count.saturating_sub(1);
        if self.is_empty() {
            self.meanwhile.clear();
        }
    }
}

/// A list, by quorum, of a config's ConfigReplicas. Watch events go on arriving meanwhile.
pub struct ReplicaListing<'a> {
    store: &'a Store,
    key: Key,
}

/// Whether a report is older than another one in the same ConfigReplica. A watch may lag behind a
/// list, and a list behind a watch.
fn is_outdated(report: &ReplicaReport, known: &ReplicaReport) -> bool {
    report.created_at == known.created_at && report.lamport < known.lamport
}

impl ReplicaListing<'_> {
    /// Merges the list with the events that arrived meanwhile. Triggers a run if the list has news:
    /// the watch event of the same report triggers none any more.
    pub fn finish(self, listed: Vec<ReplicaReport>) {
        let mut inner = self.store.lock();
        let entry = inner.entry(&self.key);
        let meanwhile = &entry.listings.meanwhile;
        let is_gone = |uid: &String| meanwhile.get(uid) == Some(&false);
        let mut newest: BTreeMap<String, ReplicaReport> = listed
            .into_iter()
            .map(|replica| (replica.pod_uid.clone(), replica))
            .filter(|(uid, _)| !is_gone(uid))
            .collect();
        for (uid, replica) in &entry.replicas {
            let keep = match newest.get(uid) {
                Some(listed) => is_outdated(listed, replica),
                None => meanwhile.get(uid) == Some(&true),
            };
            if keep {
                newest.insert(uid.clone(), replica.clone());
            }
        }
        let has_news = newest != entry.replicas;
        entry.replicas = newest;
        if has_news && entry.config.is_some() {
            self.store
                .queue
                .add_after(self.key.clone(), REPORT_BATCH_DELAY);
        }
    }
}

impl Drop for ReplicaListing<'_> {
    fn drop(&mut self) {
        let mut inner = self.store.lock();
        inner.entry(&self.key).listings.end();
        inner.drop_if_unused(&self.key);
    }
}

impl Store {
    /// Records a pod's report.
    pub fn replica_reported(&self, key: &Key, replica: ReplicaReport) {
        let mut inner = self.lock();
        let entry = inner.entry(key);
        let listed = &mut entry.pods;
        if listed.pods.iter().all(|pod| pod.uid != replica.pod_uid) {
            listed.at = None;
            listed
                .unlisted
                .insert(replica.pod_uid.clone(), Instant::now());
        }
        entry.listings.record(&replica.pod_uid, true);
        let known = entry.replicas.get(&replica.pod_uid);
        let before_relist = entry.listings.before_relist.remove(&replica.pod_uid);
        let is_newer = |known: &ReplicaReport| {
            is_outdated(&replica, known) && before_relist != Some(known.lamport)
        };
        if known.is_some_and(|known| *known == replica || is_newer(known)) {
            return;
        }
        entry.replicas.insert(replica.pod_uid.clone(), replica);
        if entry.config.is_some() {
            let pods = u32::try_from(entry.pods.pods.len()).unwrap_or(u32::MAX);
            self.queue.add_after(
                key.clone(),
                REPORT_BATCH_DELAY.max(REPORT_DELAY_PER_POD * pods),
            );
        } else if let Some(config) = key.pinned_config().filter(|of| inner.config(of).is_some()) {
            self.queue.add_after(config, VERDICT_BATCH_DELAY);
        }
    }

    /// Records that a pod's report was deleted.
    pub fn replica_deleted(&self, key: &Key, pod_uid: &str) {
        let mut inner = self.lock();
        let Some(entry) = inner.entries.get_mut(key) else {
            return;
        };
        entry.listings.record(pod_uid, false);
        entry.listings.before_relist.remove(pod_uid);
        entry.pods.unlisted.remove(pod_uid);
        let was_known = entry.replicas.remove(pod_uid).is_some();
        if was_known && entry.pods.pods.iter().any(|pod| pod.uid == pod_uid) {
            entry.pods.lost_at = Some(Instant::now());
        }
        if was_known && entry.config.is_some() {
            self.queue.add_after(key.clone(), REPORT_BATCH_DELAY);
        }
        inner.drop_if_unused(key);
    }

    /// Whether the config's ConfigReplicas are being listed.
    #[must_use]
    pub fn is_listing(&self, key: &Key) -> bool {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.is_some_and(|entry| !entry.listings.is_empty())
    }

    /// Begins a list of a config's ConfigReplicas.
    #[must_use]
    pub fn begin_listing(&self, key: &Key) -> ReplicaListing<'_> {
        self.lock().entry(key).listings.count += 1;
        ReplicaListing {
            store: self,
            key: key.clone(),
        }
    }

    /// Records that the watch of a namespace (`None` is all) begins a list by quorum. The list
    /// replaces every report that is known now, even by a lower stamp: etcd may have been restored.
    pub fn replicas_relisting(&self, namespace: Option<&str>) {
        for (key, entry) in &mut self.lock().entries {
            if namespace.is_none_or(|n| n == key.namespace) {
                let reports = entry.replicas.iter();
                let stamps = reports.map(|(uid, report)| (uid.clone(), report.lamport));
                entry.listings.before_relist = stamps.collect();
            }
        }
    }

    /// Removes the reports of a namespace (`None` is all) that are missing from a complete list.
    pub fn replicas_listed(&self, namespace: Option<&str>, listed: &HashSet<(Key, String)>) {
        let gone: Vec<(Key, String)> = {
            let inner = self.lock();
            let in_scope = inner
                .entries
                .iter()
                .filter(|(key, _)| namespace.is_none_or(|n| n == key.namespace));
            let known = in_scope.flat_map(|(key, entry)| {
                let pods = entry.replicas.keys();
                pods.map(|uid| (key.clone(), uid.clone()))
            });
            known.filter(|replica| !listed.contains(replica)).collect()
        };
        for (key, uid) in gone {
            self.replica_deleted(&key, &uid);
        }
    }

    /// The reports of a config's pods, by pod uid.
    #[must_use]
    pub fn replicas(&self, key: &Key) -> BTreeMap<String, ReplicaReport> {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.map_or_else(BTreeMap::new, |entry| entry.replicas.clone())
    }

    /// The unknown configs that pods report on as if they existed.
    #[must_use]
    pub fn abandoned_reports(&self) -> Vec<Key> {
        let inner = self.lock();
        let abandoned = inner.entries.iter().filter(|(key, entry)| {
            entry.config.is_none()
                && entry.withheld.is_none()
                && inner.is_listed(&key.namespace)
                && entry.replicas.values().any(ReplicaReport::claims_files)
        });
        abandoned.map(|(key, _)| key.clone()).collect()
    }

    /// Has the next run list the config's pods.
    pub fn expire_pods(&self, key: &Key) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.pods.expire();
        }
    }

    /// The config's pods, as last listed.
    #[must_use]
    pub fn pods(&self, key: &Key) -> Vec<Pod> {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.map_or_else(Vec::new, |entry| entry.pods.pods.clone())
    }

    /// How many pods that list has, and when an incident last began or ended, in Unix seconds.
    #[must_use]
    pub fn pod_changes(&self, key: &Key) -> (usize, i64) {
        let inner = self.lock();
        let pods = inner
            .entries
            .get(key)
            .map_or(&[][..], |entry| &entry.pods.pods);
        let troubled = pods.iter().filter(|pod| !pod.health.incidents.is_empty());
        (
            pods.len(),
            troubled
                .map(|pod| pod.health.changed_at)
                .max()
                .unwrap_or_default(),
        )
    }

    /// Whether a pod has ended so lately that its successor may not exist yet.
    #[must_use]
    pub fn has_lost_pods(&self, key: &Key) -> bool {
        let inner = self.lock();
        let lost_at = inner.entries.get(key).and_then(|entry| entry.pods.lost_at);
        lost_at.is_some_and(|at| at.elapsed() < SUCCESSION)
    }

    /// Records what a gate has said of a pod of that list.
    pub fn pod_rechecked(&self, key: &Key, uid: &str, recheck: Recheck) {
        let mut inner = self.lock();
        let mut pods = (inner.live_entry(key).into_iter()).flat_map(|entry| &mut entry.pods.pods);
        if let Some(pod) = pods.find(|pod| pod.uid == uid) {
            pod.health.recheck = Some(recheck);
        }
    }

    /// The pods of that list that wait for their first files and do not report: their names, and
    /// what to do.
    #[must_use]
    pub fn pods_without_files(&self, key: &Key) -> Vec<(String, String)> {
        let inner = self.lock();
        let Some(entry) = inner.entries.get(key) else {
            return Vec::new();
        };
        let waiting = entry.pods.pods.iter().filter_map(|pod| {
            let remedy = pod.health.lacks_files.as_deref()?;
            (!entry.replicas.contains_key(&pod.uid)).then(|| (pod.name.clone(), remedy.to_owned()))
        });
        waiting.collect()
    }

    /// The age of that list; `None` if there is none, or a pod that is not on it has reported
    /// since.
    #[must_use]
    pub fn pods_age(&self, key: &Key) -> Option<Duration> {
        let inner = self.lock();
        Some(inner.entries.get(key)?.pods.at?.elapsed())
    }

    /// The rest of the pause after that list, if there is one.
    #[must_use]
    pub fn pods_pause(&self, key: &Key) -> Option<Duration> {
        let end = self.lock().entries.get(key)?.pods.pause_end?;
        Some(end - Instant::now()).filter(|rest| !rest.is_zero())
    }

    /// Whether a pod has reported that is not on that list.
    #[must_use]
    pub fn pods_are_outdated(&self, key: &Key) -> bool {
        let inner = self.lock();
        let listed = inner.entries.get(key).map(|entry| &entry.pods);
        listed.is_some_and(|listed| listed.pause_end.is_some() && listed.at.is_none())
    }

    /// Records a list of the config's pods, and of those that mount its head. `began` is the time
    /// before the request.
    pub fn pods_listed(
        &self,
        key: &Key,
        began: Instant,
        (mut pods, volume_pods): (Vec<Pod>, Vec<VolumePod>),
    ) {
        let mut inner = self.lock();
        let Some(entry) = inner.live_entry(key) else {
            return;
        };
        let listed = &mut entry.pods;
        // A list that began later is complete already.
        if listed.began.is_some_and(|at| at > began) {
            return;
        }
        entry.failed_pods.complete(&mut pods);
        let before: BTreeMap<_, _> = listed
            .pods
            .iter()
            .map(|pod| (&pod.uid, &pod.health))
            .collect();
        for pod in &mut pods {
            pod.health.switched_at = entry
                .replicas
                .get(&pod.uid)
                .and_then(ReplicaReport::switched_at);
            pod.health.continue_from(before.get(&pod.uid).copied());
        }
        let living: HashSet<_> = pods.iter().map(|pod| &pod.uid).collect();
        let mut gone = before.keys().filter(|uid| !living.contains(**uid));
        let lost_at = (gone.any(|uid| entry.replicas.contains_key(*uid)))
            .then(Instant::now)
            .or(listed.lost_at);
        let mut unlisted = std::mem::take(&mut listed.unlisted);
        unlisted.retain(|uid, at| *at >= began && pods.iter().all(|pod| pod.uid != *uid));
        let pause = POD_LIST_PAUSE.1 * u32::try_from(pods.len()).unwrap_or(u32::MAX);
        *listed = PodListing {
            lost_at,
            pause_end: Some(Instant::now() + pause.max(POD_LIST_PAUSE.0)),
            at: unlisted.is_empty().then_some(began),
            began: Some(began),
            unlisted,
            pods,
            volume_pods,
        };
    }

    /// Records a list of the Jobs that read the config, and of their pods.
    pub fn jobs_listed(&self, key: &Key, jobs: Vec<Job>, pods: Vec<JobPod>) {
        if let Some(entry) = self.lock().live_entry(key) {
            (entry.whole_jobs, entry.job_pods) = (jobs, pods);
        }
    }

    /// Those Jobs, as last listed.
    #[must_use]
    pub fn whole_jobs(&self, key: &Key) -> Vec<Job> {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.map_or_else(Vec::new, |entry| entry.whole_jobs.clone())
    }

    /// Their pods, as last listed.
    #[must_use]
    pub fn job_pods(&self, key: &Key) -> Vec<JobPod> {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.map_or_else(Vec::new, |entry| entry.job_pods.clone())
    }

    /// The pods that mount the config's head as a plain volume, as last listed.
    #[must_use]
    pub fn volume_pods(&self, key: &Key) -> Vec<VolumePod> {
        let inner = self.lock();
        let entry = inner.entries.get(key);
        entry.map_or_else(Vec::new, |entry| entry.pods.volume_pods.clone())
    }

    /// Records the new annotation of a pod that mounts the head.
    pub fn volume_refreshed(&self, key: &Key, pod: VolumePod) {
        let mut inner = self.lock();
        let Some(entry) = inner.entries.get_mut(key) else {
            return;
        };
        let mut volume_pods = entry.pods.volume_pods.iter_mut();
        if let Some(known) = volume_pods.find(|known| known.uid == pod.uid) {
            *known = pod;
        }
    }
}
