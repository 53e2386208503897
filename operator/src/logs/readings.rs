//! Keeps the counts of each log between two reads, and compares them.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_judge::{
    decide::logs::{Assignment, Role, Watched},
    observed::logs::{OldLogs, OldPod, Topic},
};
use quorate_logs::{Comparison, Container, Finding, Ignored, Judged, Log, Outcome, Quotes};
use tokio::{task::spawn_blocking, time::Instant};

use super::{containers, read::Reader};

/// How long a pod is left alone after a read has failed.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(14);

/// The most pods that are kept for the sake of their successors.
const MAX_DEPARTED: usize = 24;

/// How long before a rollback a pod's log shows whether it repeats its refusal.
const BEFORE_ROLLBACK: SignedDuration = SignedDuration::from_secs(15);

/// What some reads have shown.
pub enum Shown {
    /// This about the change that is on trial, with the lines that have stopped it.
    Trial(Topic, Outcome, Option<Quotes>),
    /// This about the old content.
    Old(OldLogs),
}

/// The logs of one trial, or of the time after one rollback.
#[derive(Default)]
pub struct Readings {
    topic: Option<Topic>,
    /// The texts of `ignoreLogs`, and what matches them.
    texts: Vec<String>,
    ignored: Arc<Ignored>,
    /// The pods, by their uids.
    pods: BTreeMap<String, PodLogs>,
    /// The old pods that are no longer read, by their places.
    departed: BTreeMap<String, PodLogs>,
    /// Whether a pod without a known past has shown harm, which a second pod has to confirm.
    has_first_witness: bool,
}

struct PodLogs {
    watched: Watched,
    /// What it shares with a predecessor or a successor.
    place: Option<String>,
    /// Its containers by their names. There are none until the pod has been read.
    containers: BTreeMap<String, ContainerLogs>,
    failed_at: Option<Instant>,
}

struct ContainerLogs {
    log: Log,
    /// The log before the change, if the container has reloaded it.
    past: Option<Log>,
}

impl Readings {
    /// These readings, or empty ones if they were made for something else.
    #[must_use]
    pub fn for_topic(self, topic: &Topic, texts: &[String]) -> Self {
        if self.topic.as_ref() == Some(topic) && self.texts == texts {
            return self;
        }
        Self {
            topic: Some(topic.clone()),
            texts: texts.to_vec(),
            ignored: Arc::new(Ignored::new(texts)),
            ..Self::default()
        }
    }

    /// Reads what is new in the assigned logs. `files` has the names of the config's files.
    pub(super) async fn update(
        &mut self,
        reader: &Reader<'_>,
        assignment: &Assignment,
        files: &BTreeSet<String>,
    ) {
        self.assign(&assignment.pods);
        let ignored = &self.ignored;
        let pods = self.pods.values_mut();
        let reads: Vec<_> = pods.map(|pod| pod.update(reader, files, ignored)).collect();
        join_all(reads).await;
    }

    fn assign(&mut self, all: &[Watched]) {
        let mut known = mem::take(&mut self.pods);
        for watched in all {
            let same = known.remove(&watched.uid);
            let mut pod = same
                .filter(|pod| pod.can_go_on_as(watched.role))
                .unwrap_or_else(|| PodLogs::new(watched.clone()));
            (pod.watched.role, pod.watched.warm_at) = (watched.role, watched.warm_at);
            self.pods.insert(watched.uid.clone(), pod);
        }
        for pod in known.into_values().filter(PodLogs::is_old) {
            if let Some(place) = pod
                .place
                .clone()
                .filter(|_| self.departed.len() < MAX_DEPARTED)
            {
                self.departed.insert(place, pod);
            }
        }
    }

    /// What the logs say after the reads that began at this time.
    pub(super) fn conclude(&mut self, assignment: &Assignment, began: Timestamp) -> Shown {
        match assignment.topic {
            Topic::Trial { .. } => {
                let new = self.pods.values().filter(|pod| !pod.is_old());
                let judged: Vec<_> = new.flat_map(|pod| self.judge(pod, assignment)).collect();
                let is_witness =
                    |of: &Judged| of.lacks_past && matches!(of.finding, Finding::Harm(..));
                self.has_first_witness |= judged.iter().any(is_witness);
                let (outcome, quotes) = Outcome::of(&judged);
                Shown::Trial(assignment.topic.clone(), outcome, quotes)
            }
            Topic::Rollback(rollback_at) => {
                let usual = assignment.usual_failures.unwrap_or_default();
                let read = || self.pods.iter().filter(|(_, pod)| pod.failed_at.is_none());
                let state =
                    |(uid, pod): (&String, &PodLogs)| Some((uid.clone(), pod.state(usual)?));
                Shown::Old(OldLogs {
                    rollback_at,
                    read_at: began,
                    pods: read().filter_map(state).collect(),
                    is_outage_over: false,
                    lines: read()
                        .flat_map(|(_, pod)| pod.lines_of_old_files())
                        .collect(),
                })
            }
        }
    }

    fn judge(&self, pod: &PodLogs, assignment: &Assignment) -> Vec<Judged> {
        let Watched { workload, .. } = &pod.watched;
        let is_peer =
            |old: &&PodLogs| old.watched.role == Role::Old && old.watched.workload == *workload;
        let predecessor = pod
            .place
            .as_ref()
            .and_then(|place| self.departed.get(place));
        let judge = |(name, own): (&String, &ContainerLogs)| {
            let peers = self.pods.values().filter(is_peer);
            let past = own.past.as_ref().or_else(|| predecessor?.log_of(name));
            let comparison = Comparison {
                log: &own.log,
                warm_at: pod.watched.warm_at,
                old: peers.filter_map(|peer| peer.log_of(name)).collect(),
                past,
                trusts_past: self.has_first_witness,
                usual_lines: &assignment.usual_lines,
                usual_failures: assignment.usual_failures,
            };
            let has_started = pod.watched.role == Role::Started;
            let is_first_try = assignment.usual_failures.is_none();
            Judged {
                container: Container {
                    pod: pod.watched.name.clone(),
                    name: name.clone(),
                },
                workload: workload.clone(),
                lacks_past: pod.place.is_some() && has_started && past.is_none() && is_first_try,
                finding: comparison.finding(),
            }
        };
        pod.containers.iter().map(judge).collect()
    }
}

impl PodLogs {
    const fn new(watched: Watched) -> Self {
        Self {
            watched,
            place: None,
            containers: BTreeMap::new(),
            failed_at: None,
        }
    }

    const fn is_old(&self) -> bool {
        matches!(self.watched.role, Role::Old | Role::Predecessor)
    }

    /// Whether what was read still counts. It does not after another switch of files.
    fn can_go_on_as(&self, role: Role) -> bool {
        match (self.watched.role, role) {
            (Role::Reloads { switch, .. }, Role::Reloads { switch: now, .. }) => switch == now,
            (Role::Predecessor | Role::Old, Role::Predecessor | Role::Old) => true,
            (before, now) => before == now,
        }
    }

    fn log_of(&self, container: &str) -> Option<&Log> {
        let log = &self.containers.get(container)?.log;
        log.read_at().map(|_| log)
    }

    fn state(&self, usual_failures: u32) -> Option<OldPod> {
        let logs = self.containers.values().map(|container| &container.log);
        let troubles = logs.map(|log| log.trouble(self.watched.warm_at, usual_failures));
        Some(OldPod {
            trouble: troubles.max()?,
            since: None,
            is_victim: matches!(self.watched.role, Role::Victim(_)),
        })
    }

    fn lines_of_old_files(&self) -> Vec<String> {
        let Role::Victim(switch) = self.watched.role else {
            return Vec::new();
        };
        let logs = self.containers.values().map(|container| &container.log);
        logs.flat_map(|log| log.lines_of_load(switch))
            .cloned()
            .collect()
    }

    async fn update(
        &mut self,
        reader: &Reader<'_>,
        files: &BTreeSet<String>,
        ignored: &Arc<Ignored>,
    ) {
        let is_complete = self.watched.role == Role::Predecessor && !self.containers.is_empty();
        let is_resting = (self.failed_at).is_some_and(|at| at.elapsed() < PAUSE_AFTER_FAILURE);
        if !is_complete && !is_resting {
            let read = self.read(reader, files, ignored).await;
            self.failed_at = read.is_none().then(Instant::now);
        }
    }

    async fn read(
        &mut self,
        reader: &Reader<'_>,
        files: &BTreeSet<String>,
        ignored: &Arc<Ignored>,
    ) -> Option<()> {
        if self.containers.is_empty() {
            let pod = reader.in_turn(reader.pod(&self.watched.name)).await;
            // A member's successor has its name.
            let pod = pod.filter(|pod| pod.uid().as_ref() == Some(&self.watched.uid))?;
            self.begin(&pod, &reader.key.name, files);
        }
        for (name, container) in &mut self.containers {
            for log in container.past.iter_mut().chain([&mut container.log]) {
                let read = read_more(reader, &self.watched.name, name, log, ignored);
                reader.in_turn(read).await?;
            }
        }
        Some(())
    }

    fn begin(&mut self, pod: &Pod, config: &str, files: &BTreeSet<String>) {
        self.place = containers::place(pod);
        for container in containers::of(pod) {
            let paths = || containers::paths(pod, container, config, files);
            let from = self.watched.from;
            let (log, past) = match self.watched.role {
                Role::Reloads { switch, past } => (
                    Log::since_switch(switch, paths()),
                    past.map(|(from, until)| Log::between(from, until)),
                ),
                Role::Victim(_) => {
                    let earlier = from.checked_sub(BEFORE_ROLLBACK).unwrap_or(from);
                    (Log::since_switch(earlier, paths()), None)
                }
                Role::Started | Role::Old | Role::Predecessor => (Log::since(from), None),
            };
            (self.containers).insert(container.name.clone(), ContainerLogs { log, past });
        }
    }
}

/// Reads the next part of a log. A megabyte takes too long to parse on a thread of the runtime.
async fn read_more(
    reader: &Reader<'_>,
    pod: &str,
    container: &str,
    log: &mut Log,
    ignored: &Arc<Ignored>,
) -> Option<()> {
    let Some(request) = log.request() else {
        return Some(());
    };
    let answer = reader.log(pod, container, request).await?;
    let (now, ignored) = (Timestamp::now(), Arc::clone(ignored));
    let mut own = mem::replace(log, Log::since(now));
    let add = move || {
        own.add(&answer, now, &ignored);
        own
    };
    *log = spawn_blocking(add).await.ok()?;
    Some(())
}
