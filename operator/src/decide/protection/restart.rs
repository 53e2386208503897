//! Decides when a protected workload gets a new stamp, which makes it replace its pods.
//!
//! Guarantees that a stamp is due only if the workload has none, or if its new pods would get other
//! content than its template has. So an upgrade that changes template and sources together makes
//! one rollout.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use quorate_crds::{
    DistributedConfigSpec,
    RestartState::{self, Failed, Held, Paused, Pending, Restarted, Restarting, Unchanged},
    RestartStatus,
    head::Head,
};

use crate::{
    decide::{
        health::{self, Starts},
        restart::settle_time,
        rollout::{RolloutInputs, inputs::name_list},
        rollout_of,
    },
    store::{Availability, ObservedWorkload},
};

/// Content that was fixed within this time may be newer than the head, in seconds.
const WATCH_LAG: i64 = 3;

/// Everything that the restart of a protected workload depends on, besides its own state.
pub struct Restart<'a> {
    /// The config's spec.
    pub spec: &'a DistributedConfigSpec,
    /// The published revision.
    pub head: &'a Head,
    /// The workload.
    pub workload: &'a ObservedWorkload,
    /// Its pods.
    pub inputs: &'a RolloutInputs,
    /// Whether a new version of the template would get the published content.
    pub gets_head: bool,
    /// The current time.
    pub now: Timestamp,
}

impl Restart<'_> {
    /// The next state of the restart.
    #[must_use]
    pub fn advance(&self, before: Option<&RestartStatus>) -> RestartStatus {
        let (head, workload) = (self.head, self.workload);
        let before = before.filter(|before| before.uid == workload.state.uid);
        let mut restart = before.cloned().unwrap_or_else(|| self.first_sight());
        restart.since.0 = restart.since.0.min(self.now);
        let was_delivered = restart.hash == head.hash;
        let mut pods = self.inputs.pinned.iter().filter(|pod| pod.is_current);
        let state = match workload.current().and_then(|of| of.content.as_ref()) {
            _ if workload.template.stamp.is_none() => Pending,
            Some((hash, _)) if *hash == head.hash => self.delivered(&mut restart),
            Some((_, at)) if !self.gets_head || self.is_recent(*at) => self.progress(&restart),
            // Somebody went back to an earlier template. That holds for as long as it works.
            Some(_) if was_delivered && !self.fails() => Held,
            Some(_) => Pending,
            // Such pods use the sources, which may have been others when they started.
            None if !was_delivered && pods.any(|pod| !pod.has(head)) && self.gets_head => Pending,
            None => self.delivered(&mut restart),
        };
        let is_another = match state {
            Pending => restart.due != Some(head.revision),
            Restarting => restart.since.0 < workload.template_seen_at,
            _ => false,
        };
        if state != restart.state || is_another {
            (restart.state, restart.since) = (state, MicroTime(self.now));
            (restart.progress, restart.progressed_at) = (None, None);
        }
        // Only a new high counts, or pods that keep crashing would move the deadline for ever.
        if state == Restarting && workload.state.progress > restart.progress.or(Some(0)) {
            restart.progress = workload.state.progress;
            restart.progressed_at = Some(MicroTime(self.now));
        }
        restart.due = (state == Pending).then_some(head.revision);
        restart.outdated = state == Held;
        restart.message = self.pods_without_copies().filter(|_| state != Pending);
        restart
    }

    /// The rest of the time in which further changes may join a pending restart.
    #[must_use]
    pub fn settle_time_left(&self, restart: &RestartStatus) -> Duration {
        if self.head.restored.is_some() || self.workload.template.stamp.is_none() {
            return Duration::ZERO;
        }
        let passed = self.now.duration_since(restart.since.0).unsigned_abs();
        Duration::from(settle_time(self.spec)).saturating_sub(passed)
    }

    fn first_sight(&self) -> RestartStatus {
        RestartStatus {
            workload: self.workload.reference.clone(),
            uid: self.workload.state.uid.clone(),
            state: Unchanged,
            since: MicroTime(self.now),
            revision: self.head.revision,
            hash: String::new(),
            due: None,
            pinned: None,
            remapped: None,
            outputs_only: false,
            progress: None,
            progressed_at: None,
            outdated: false,
            message: None,
        }
    }

    fn is_recent(&self, at: Timestamp) -> bool {
        self.now.duration_since(at).as_secs().abs() < WATCH_LAG
    }

    fn delivered(&self, restart: &mut RestartStatus) -> RestartState {
        let state = self.progress(restart);
        (restart.revision, restart.hash) = (self.head.revision, self.head.hash.clone());
        state
    }

    /// How far the workload has come with its template.
    fn progress(&self, restart: &RestartStatus) -> RestartState {
        let is_known =
            restart.since.0 >= self.workload.template_seen_at && !restart.hash.is_empty();
        let last = restart.progressed_at.as_ref().unwrap_or(&restart.since);
        let deadline = rollout_of(self.spec).progress_deadline().seconds();
        let is_late = u64::try_from(self.now.duration_since(last.0).as_secs())
            .is_ok_and(|passed| passed >= deadline);
        match (self.workload.state.availability, restart.state) {
            (Availability::Available, Unchanged) => Unchanged,
            (Availability::Available, _) => Restarted,
            (Availability::Paused, _) => Paused,
            // A crash or another replica is no restart.
            (_, state @ (Unchanged | Restarted | Failed)) if is_known => state,
            (_, Restarting) if is_known && is_late => Failed,
            (Availability::Progressing, _) => Restarting,
        }
    }

    /// Whether the pods of the current template are down, and have failed.
    fn fails(&self) -> bool {
        let starts = Starts {
            until: i64::MAX,
            ..health::starts(&rollout_of(self.spec), self.head, self.inputs)
        };
        let pods = || self.inputs.staying_pinned().filter(|pod| pod.is_current);
        pods().all(|of| !of.pod.ready) && pods().any(|of| starts.failure(&of.pod).is_some())
    }

    fn pods_without_copies(&self) -> Option<String> {
        let plain = self.inputs.staying_pinned();
        let plain = plain.filter(|pod| pod.is_current && !pod.has_copies());
        let names = name_list(plain.map(|of| of.pod.name.as_str()));
        (!names.is_empty()).then(|| {
            format!(
                "these pods use the ConfigMaps and Secrets directly, as without Quorate: {names}. \
                 They were created while a source was missing, the operator was away or no copy \
                 could be made, which its log would show; their successors get copies"
            )
        })
    }
}

/// The stamp that gives the workload the published content. That of an earlier version with this
/// content brings its pods back at once, and keeps those that still run.
#[must_use]
pub fn next_stamp(workload: &ObservedWorkload, head: &Head) -> String {
    let own = &workload.template;
    let earlier = workload.versions.iter().filter(|version| {
        let template = &version.template;
        version.hash() == Some(&head.hash)
            && (&template.metadata, &template.code) == (&own.metadata, &own.code)
    });
    let newest = earlier.max_by_key(|version| version.content.as_ref().map(|(_, at)| *at));
    newest
        .and_then(|version| version.template.stamp.clone())
        .unwrap_or_else(|| format!("{}.{}", head.revision, workload.generation))
}
