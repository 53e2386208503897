//! What the lists of a pod have shown of its health.
//!
//! A pod's status has only its last crash and its last change of readiness, so each list continues
//! the history of the one before. Times are Unix seconds, by the node's clock unless they say
//! otherwise.

use std::net::IpAddr;

use quorate_crds::StartUp;

/// The most incidents that are kept for a pod.
const MAX_INCIDENTS: usize = 8;

/// How far a node's clock is assumed to be behind, for what happened before the first list.
pub const CLOCK_SKEW: i64 = 10;

/// How long a node may have been away before Kubernetes marks its pods.
const NODE_GRACE: i64 = 60;

/// How long after a switch of files an incident may still stem from the files before.
const AFTERMATH: i64 = 5;

/// The health of a pod's application. The default is a pod of which nothing is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct PodHealth {
    /// The time of the last list, by the operator's clock.
    pub listed_at: i64,
    /// When a list last showed a new incident or the end of one, by the operator's clock.
    pub changed_at: i64,
    /// When the containers last became ready or unready.
    pub transition: Option<i64>,
    /// Since when the pod has been ready, as its controller counts that.
    pub ready_since: Option<i64>,
    /// The earliest known start of a container.
    pub first_start: Option<i64>,
    /// Containers have crashed at unknown times before this one.
    pub unknown_until: Option<i64>,
    /// When the pod got its files, according to its report at the time of the list.
    pub switched_at: Option<i64>,
    /// Incidents before this time belong to files that the pod had before its previous ones.
    pub forgotten_until: i64,
    /// The incidents, oldest first.
    pub incidents: Vec<Incident>,
    /// How fast the pod's probes are.
    pub probes: Probes,
    /// Whether the application has yet to start for the first time.
    pub is_pending: bool,
    /// Whether a container waits for kubelet to start it again.
    pub is_backing_off: bool,
    /// Whether the pod is meant to end.
    pub lifetime: Lifetime,
    /// The name of its node, while the pod is not ready.
    pub node: Option<Box<str>>,
    /// When Kubernetes marked it as not ready because its node does not answer.
    pub lost_at: Option<i64>,
    /// The last time in which its node was away: from about when, and until when.
    pub absence: Option<(i64, i64)>,
    /// The address at which gates ask the pod.
    pub address: Option<IpAddr>,
    /// What the pod offers to gates.
    pub endpoints: Option<Box<super::Endpoints>>,
    /// The containers that nothing tells of new files.
    pub readers: Option<Box<Readers>>,
    /// Those of them that started on older content. Only the inputs of a reconcile have them.
    pub outdated: Vec<String>,
    /// What to do, if the pod has waited too long for its first files.
    pub lacks_files: Option<Box<str>>,
    /// Why it has yet to start. This is for people, and no decision reads it.
    pub waits: Option<Box<Waits>>,
    /// How the application has started.
    pub start: Start,
    /// Where a pod comes from whose content was fixed when it was created.
    pub origin: Option<Box<Origin>>,
    /// The name of the pod's workload; empty for a Job's pod, and for one without a controller.
    pub workload: Box<str>,
    /// Whether a StatefulSet owns the pod, so that it may need a quorum of its peers.
    pub is_member: bool,
    /// A digest of the application's images and commands, if the config has the health gate.
    pub code: Option<Box<str>>,
    /// When the pod was created, by the API server's clock.
    pub created_at: i64,
    /// When its init containers were done.
    pub initialized_at: Option<i64>,
    /// Whether it was injected for this config.
    pub has_sidecar: bool,
    /// Whether a reload hook, the local API or a declared watch tells the application of new files.
    pub is_told: bool,
    /// The other configs that its sidecar mirrors.
    pub other_configs: Vec<String>,
    /// What the gate behind the last rollback has said of the pod since.
    pub recheck: Option<Recheck>,
    /// When the head says that the pod was healthy. Only the inputs of a reconcile have it.
    pub well_at: Option<i64>,
    /// When it got the first of the changes that the published one has followed before any had
    /// passed. Only those inputs have it.
    pub unproven_since: Option<i64>,
    /// How pods with the same code have started on other content. Only those inputs have it.
    pub usual: Option<StartUp>,
    /// Its template, if it has a sidecar and a workload.
    pub template: Option<Box<PodTemplate>>,
    /// Whether its present run began on a change that was rolled back. Only those inputs have it.
    pub has_rejected_start: bool,
    /// Whether it runs on older content until a restart replaces it. Only those inputs have it.
    pub awaits_restart: bool,
    /// Its time on a candidate that it has left by itself. Only those inputs have it.
    pub lapse: Option<Lapse>,
}

/// The time of a canary pod on a candidate whose step nobody has confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lapse {
    /// When the step chose the pod, by the operator's clock.
    pub got_at: i64,
    /// When the pod went back to the published files.
    pub left_at: i64,
}

/// The pod template that a pod was made from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodTemplate {
    /// The uid of the pod.
    pub pod: String,
    /// The name of the pod.
    pub name: String,
    /// The kind of its workload as kubectl names it, if `kubectl rollout` can restart that.
    pub kind: Option<&'static str>,
    /// The name of its workload.
    pub workload: String,
    /// The hash that the controller has given it.
    pub hash: String,
    /// A digest of the application's containers. A restart changes the hash, but not this.
    pub spec: String,
    /// A digest of each of the application's images.
    pub images: Vec<String>,
    /// What decides on its first files during a restart.
    pub start: StartTraits,
    /// The name of its node.
    pub node: Option<Box<str>>,
    /// When the pod was created, by the API server's clock.
    pub created_at: i64,
    /// For a pod that is being deleted, and gets a successor only when it is gone: the end of its
    /// grace period.
    pub ends_at: Option<i64>,
    /// When somebody asked for the pod's deletion, by the API server's clock.
    pub deleted_at: Option<i64>,
}

/// What decides on the first files of a pod during a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartTraits {
    /// Whether it can wait for its files without harm: it belongs to a Deployment, reads one
    /// config, and does not start by the hook, under which a wait looks like a failure.
    pub can_wait: bool,
    /// Whether it has declared a reload hook or a watch of its files.
    pub is_told: bool,
    /// Whether it has a node.
    pub has_node: bool,
}

/// Why a pod has yet to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waits {
    /// What it waits for.
    pub what: Awaited,
    /// The reason that kubelet or the scheduler gives.
    pub reason: String,
}

/// What a pod waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// An image that its node cannot get.
    Image,
    /// Its volumes, its network, or the pull of an image.
    Creation,
    /// A node, or a container that cannot be created.
    Other,
}

/// The latest answers of a gate about one pod, after a rollback. Times are the operator's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recheck {
    /// When the gate was last asked.
    pub at: i64,
    /// Since when it has failed each time.
    pub failing_since: Option<i64>,
}

/// The start of a pod's application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Start {
    /// When the containers began to run that must now finish or become ready; `None` while one
    /// waits for its image or its volumes.
    pub running_since: Option<i64>,
    /// When a list first showed that time, by the operator's clock.
    pub running_seen_at: i64,
    /// When the container started that has been running longest.
    pub oldest_run: Option<i64>,
    /// The most times that one container has ended.
    pub crashes: i32,
    /// Whether a container cannot be created, as when a source of its variables is gone.
    pub lacks_source: bool,
    /// Since when kubelet cannot create a container, for any cause, by the operator's clock.
    pub uncreatable_since: Option<i64>,
    /// Whether the scheduler has found no node for the pod.
    pub is_unplaced: bool,
    /// Whether its containers are ready, whatever its readiness gates say.
    pub has_ready_containers: bool,
    /// Whether several containers run side by side.
    pub has_several_containers: bool,
    /// Whether a container that has never ended is not ready, as a proxy that starts late.
    pub has_starting_container: bool,
    /// The most runs that a container had begun when a list last showed that.
    pub early_runs: i32,
    /// The first time that a list showed the pod ready.
    pub ready: Option<FirstReady>,
}

/// The first readiness of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstReady {
    /// When it began.
    pub at: i64,
    /// When a list first showed it, by the operator's clock.
    pub seen_at: i64,
    /// The seconds that the containers took to become ready, or the slowest init container to end.
    pub took: i64,
}

/// The origin of a pod that is pinned to a revision, or belongs to a protected workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The uid of its controller.
    pub owner: String,
    /// Its label `controller-revision-hash`.
    pub version: String,
    /// The revision that it is pinned to.
    pub pin: Option<i64>,
    /// The suffix of its copies, if it uses any.
    pub copies: Option<String>,
    /// Whether it has none because the API server refused it with them.
    pub was_refused: bool,
    /// The time of the rotation whose Secrets it uses directly.
    pub rotated_at: Option<jiff::Timestamp>,
    /// Whether a halted release keeps it from running.
    pub is_shut_off: bool,
    /// The resourceVersion of its last write.
    pub resource_version: Option<u64>,
    /// Its creation time, by the API server's clock.
    pub created_at: i64,
}

/// The containers of a pod that read a replaced volume only when they start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readers {
    /// The name of the pod's workload; empty without one.
    pub workload: String,
    /// An entry for each container and config.
    pub all: Vec<Reader>,
}

impl PodHealth {
    /// The containers from which a `subPath` hides each change until they restart.
    pub fn blind_readers(&self) -> impl Iterator<Item = &Reader> {
        let all = self.readers.iter().flat_map(|readers| &readers.all);
        all.filter(|reader| !reader.sees_changes)
    }

    /// Whether such a container has started on older files than its pod has now.
    #[must_use]
    pub fn misses_a_change(&self) -> bool {
        (self.blind_readers()).any(|reader| self.outdated.contains(&reader.container))
    }
}

/// The latest run of such a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reader {
    /// The config that replaces the volume.
    pub config: String,
    /// The container's name.
    pub container: String,
    /// When the run began.
    pub started_at: i64,
    /// Whether there was a run before.
    pub has_restarted: bool,
    /// Whether new files reach it while it runs, which a `subPath` of its own prevents.
    pub sees_changes: bool,
}

/// Whether a pod is meant to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lifetime {
    /// It runs until it is deleted.
    #[default]
    Service,
    /// It ends when its work is done.
    Job,
    /// It has done its work.
    Succeeded,
    /// It has ended for good, because it has exceeded its own limits or a container has failed.
    Failed,
}

/// What the readiness of a pod shows, from least to most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    /// Only that its containers run.
    #[default]
    Unprobed,
    /// That a port is open.
    Port,
    /// That the application answers a request or a command.
    Answer,
}

/// The times of a pod's slowest probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Probes {
    /// When the initial delays end.
    pub begin_at: i64,
    /// The seconds until the pod's status shows a failure.
    pub notice: i64,
    /// The same for its readiness probes alone.
    pub readiness_notice: i64,
    /// The seconds until it shows a recovery.
    pub recovery: i64,
    /// The seconds that a container may take to start.
    pub startup: i64,
    /// The fewest and the most seconds after which a liveness probe ends a container that does not
    /// pass it.
    pub fatal: Option<(i64, i64)>,
    /// What the most telling readiness probe shows.
    pub readiness: Readiness,
}

/// The end of a container, or a time in which the containers were not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The container that ended; `None` for a time without readiness.
    pub exit: Option<Exit>,
    /// The start.
    pub from: i64,
    /// The end; `None` while it lasts.
    pub until: Option<i64>,
    /// When a list first showed it, by the operator's clock.
    pub seen_at: i64,
}

/// The end of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The container's name.
    pub container: String,
    /// The exit code.
    pub code: i32,
    /// When this run of the container had begun.
    pub started_at: i64,
    /// Who ended it.
    pub cause: ExitCause,
}

/// Who has ended a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitCause {
    /// The application, or a failed probe.
    Own,
    /// The kernel, at the container's memory limit.
    OutOfMemory,
    /// Kubelet, at a limit of the pod's storage.
    Eviction,
    /// Kubelet, to give it other resources.
    Resize,
    /// The application, after a time of work, with code 0 or as its predecessors did.
    Finished,
}

impl Incident {
    /// Whether a container has ended other than for a resize, or after its work.
    #[must_use]
    pub fn is_crash(&self) -> bool {
        let is_orderly =
            |exit: &Exit| matches!(exit.cause, ExitCause::Resize | ExitCause::Finished);
        self.exit.as_ref().is_some_and(|exit| !is_orderly(exit))
    }

    /// Whether a container has ended after its work.
    #[must_use]
    pub fn is_finish(&self) -> bool {
        (self.exit.as_ref()).is_some_and(|exit| exit.cause == ExitCause::Finished)
    }

    /// How long the container had run, in seconds, if this is its end.
    #[must_use]
    pub fn run_time(&self) -> Option<i64> {
        Some(self.from - self.exit.as_ref()?.started_at)
    }
}

impl PodHealth {
    /// Adds what earlier lists have shown to the result of a new one.
    pub fn continue_from(&mut self, before: Option<&Self>) {
        let Some(before) = before else {
            return self.date_back();
        };
        let listed = std::mem::replace(&mut self.incidents, before.incidents.clone());
        self.first_start = before.first_start.or(self.first_start);
        if self.start.running_since == before.start.running_since {
            self.start.running_seen_at = before.start.running_seen_at;
        }
        self.start.early_runs = before.start.early_runs.max(self.start.early_runs);
        self.start.ready = before.start.ready.or(self.start.ready);
        if self.start.uncreatable_since.is_some() {
            let since = before.start.uncreatable_since;
            self.start.uncreatable_since = since.or(self.start.uncreatable_since);
        }
        let has_returned = before.lost_at.filter(|_| self.lost_at.is_none());
        let absence = has_returned.map(|lost_at| (lost_at - NODE_GRACE, self.listed_at));
        // A restart of the node shows in the pod's status too, but without the time before it.
        let is_known = |(_, until): &(i64, i64)| {
            (self.absence).is_none_or(|(_, back_at)| back_at <= until + NODE_GRACE)
        };
        self.absence = absence.or(before.absence.filter(is_known)).or(self.absence);
        self.unknown_until = before.unknown_until;
        self.recheck = before.recheck;
        self.changed_at = before.changed_at.min(self.listed_at);
        let is_ready = listed.iter().all(|incident| incident.until.is_some());
        if let Some(at) = self.transition
            && before.transition.is_some()
            && (self.transition != before.transition || is_ready != before.lasting().is_none())
        {
            self.changed_at = self.listed_at;
            if let Some(open) = self.incidents.iter_mut().find(|one| one.until.is_none()) {
                open.until = Some(at);
            } else if is_ready {
                // Readiness was lost and regained between two lists.
                self.incidents.push(Incident {
                    exit: None,
                    from: at,
                    until: Some(at),
                    seen_at: self.listed_at,
                });
            }
        }
        if let Some((earlier, now)) = before.switched_at.zip(self.switched_at)
            && earlier < now
        {
            // What an earlier revision did to the pod must not excuse the next one.
            self.forgotten_until = earlier + AFTERMATH;
        } else {
            self.forgotten_until = before.forgotten_until;
        }
        self.switched_at = self.switched_at.or(before.switched_at);
        for incident in listed {
            self.record(incident);
        }
        self.trim();
    }

    /// From when on incidents belong to the files that the pod had just before `time`.
    #[must_use]
    pub fn remembered_from(&self, time: i64) -> i64 {
        let earlier = self.switched_at.filter(|at| *at < time);
        earlier.map_or(self.forgotten_until, |at| at + AFTERMATH)
    }

    /// The most times that one container has crashed. Kubelet counts orderly ends too, so after one
    /// of those only the recorded crashes count.
    #[must_use]
    pub fn crashes(&self) -> i32 {
        if self.ends().all(Incident::is_crash) {
            return self.start.crashes;
        }
        let recorded = self.ends().filter(|end| end.is_crash()).count();
        i32::try_from(recorded).unwrap_or_default()
    }

    /// The recorded ends of containers, oldest first.
    pub fn ends(&self) -> impl DoubleEndedIterator<Item = &Incident> {
        (self.incidents.iter()).filter(|incident| incident.exit.is_some())
    }

    /// The loss of readiness that still lasts.
    #[must_use]
    pub fn lasting(&self) -> Option<&Incident> {
        self.incidents.iter().find(|one| one.until.is_none())
    }

    /// How long an incident has lasted, in seconds.
    #[must_use]
    pub fn length(&self, incident: &Incident) -> i64 {
        incident
            .until
            .map_or(self.listed_at - incident.seen_at, |until| {
                until - incident.from
            })
    }

    /// Estimates when earlier lists would have shown what the first one does.
    fn date_back(&mut self) {
        let seen = |at: i64| self.listed_at.min(at + CLOCK_SKEW);
        let times = self.incidents.iter().map(|incident| incident.from);
        self.changed_at = times.chain(self.transition).max().map_or(0, seen);
        for incident in &mut self.incidents {
            incident.seen_at = seen(incident.from);
        }
        if let Some(ready) = &mut self.start.ready {
            ready.seen_at = seen(ready.at);
        }
    }

    fn record(&mut self, new: Incident) {
        // A later resize must not give an end another cause.
        let run =
            |of: &Incident| (of.exit.as_ref()).map(|of| (of.container.clone(), of.started_at));
        let is_known = |known: &Incident| {
            (known.from, known.until) == (new.from, new.until) && run(known) == run(&new)
                // The status keeps an exit that the history has dropped.
                || new.exit.is_some() && self.incidents.len() >= MAX_INCIDENTS && known.from > new.from + AFTERMATH
        };
        if !self.incidents.iter().any(is_known) {
            self.changed_at = self.listed_at;
            self.incidents.push(new);
            self.incidents.sort_by_key(|incident| incident.from);
        }
    }

    /// Keeps the incidents on both sides of the switch, which decide on blame, and the newest.
    fn trim(&mut self) {
        while self.incidents.len() > MAX_INCIDENTS {
            let is_earlier = |one: &Incident| self.switched_at.is_none_or(|at| one.from < at);
            let kept = if self.incidents.partition_point(is_earlier) > 3 {
                0
            } else {
                5
            };
            // At most one incident lasts.
            let lasts = self.incidents[kept].until.is_none();
            self.incidents.remove(kept + usize::from(lasts));
        }
    }
}
