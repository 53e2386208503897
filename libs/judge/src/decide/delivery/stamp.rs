//! Decides when a protected workload gets a new stamp, which makes it replace its pods.
//!
//! Guarantees that a stamp is due only if the workload has none, if its new pods would get other
//! content than its template has, or if all its pods may have other content. So an upgrade that
//! changes template and sources together makes one rollout.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec, Rejection,
    RestartState::{self, Failed, Held, Paused, Pending, Restarted, Restarting, Unchanged},
    RestartStatus, Rollout,
    head::Head,
    names,
};
use quorate_resolve::workload::{Live, Source};

use super::{
    enter,
    first_copies::Delay,
    first_sight, follow_progress, last_progress, missing_copies,
    rotation::{self, skips_a_change},
    settle_time,
    strays::Strays,
};
use crate::{
    decide::{
        facts::{PodRow, RolloutInputs, Times, rollout_of, words::name_list},
        pods::{self, Stage, working_times},
    },
    observed::{Availability, ObservedWorkload, TemplateVersion},
};

/// A stamp to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// Its value.
    pub value: String,
    /// The time until it is due.
    pub due_in: Duration,
}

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
    /// The sources that pods are to use directly.
    pub live: &'a BTreeMap<Source, Live>,
    /// The current time.
    pub now: Timestamp,
}

impl Restart<'_> {
    /// The next state of the restart.
    #[must_use]
    pub fn advance(&self, before: Option<&RestartStatus>) -> RestartStatus {
        let (head, workload) = (self.head, self.workload);
        let before = before.filter(|before| before.uid == workload.state.uid);
        let mut restart = before.cloned().unwrap_or_else(|| {
            let uid = workload.state.uid.clone();
            first_sight(workload.reference.clone(), uid, head, self.now)
        });
        restart.since.0 = restart.since.0.min(self.now);
        // Content can return before its take-back is seen to arrive, which is nobody's undo.
        let has_returned = restart.revision < head.revision
            && restart.state != Held
            && head.restored.is_none()
            && head.previous_hash.as_ref() != Some(&head.hash);
        let was_delivered = restart.hash == head.hash;
        let mut pods = self.inputs.pods.fixed().filter(|pod| pod.is_current());
        let delay = Delay::of(head, self.inputs, before);
        let state = match workload
            .current()
            .and_then(|version| version.content.as_ref())
        {
            _ if delay.is_some() => self.delivered(&mut restart),
            _ if Strays::of(head, self.inputs).need_a_surplus_pod() => Pending,
            _ if workload.template.stamp.is_none() || workload.template.is_aside() => Pending,
            _ if workload
                .current()
                .is_some_and(|version| self.misses_live_source(version)) =>
            {
                Pending
            }
            Some((hash, _)) if *hash == head.hash => self.delivered(&mut restart),
            Some((_, at)) if !self.gets_head || self.is_recent(*at) => self.progress(&restart),
            // Somebody went back to an earlier template. That holds for as long as it works.
            Some((hash, at))
                if was_delivered
                    && !has_returned
                    && self.is_earlier(*at)
                    && !self.fails()
                    && rotation::content_before(head) != Some(hash) =>
            {
                Held
            }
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
            enter(&mut restart, state, self.now);
        }
        follow_progress(&mut restart, &workload.state, self.now);
        let is_due = state == Pending || delay.is_some_and(Delay::ends_by_itself);
        restart.due = is_due.then_some(head.revision);
        restart.outdated = state == Held;
        restart.message = match state {
            _ if delay.is_some() => None,
            Pending if workload.template.is_aside() => Some(aside_message()),
            Pending if self.stamp_for_content(&restart).is_some() => None,
            _ => self.pods_without_copies(),
        };
        restart
    }

    /// The stamp that brings the published content, if the workload lacks that.
    #[must_use]
    pub fn stamp_for_content(&self, restart: &RestartStatus) -> Option<Stamp> {
        if restart.state != Pending
            || self.workload.template.is_aside()
            || self.inputs.stays_aside()
        {
            return None;
        }
        let passed = self.now.duration_since(restart.since.0).unsigned_abs();
        Some(Stamp {
            value: (self.stamp_of_head()).filter(|stamp| !self.would_spread_sources(stamp))?,
            due_in: self.settle_time().saturating_sub(passed),
        })
    }

    /// How long a stamp waits for further changes.
    fn settle_time(&self) -> Duration {
        let (head, state) = (self.head, &self.head.rollout_state);
        let content = self.workload.current().and_then(TemplateVersion::hash);
        let has_rejected_content = content
            .and_then(|hash| state.rejected(hash))
            .is_some_and(Rejection::stands);
        let is_forced = self.inputs.control.force_promote == Some(head.revision);
        match () {
            // A password of the skipped changes is about to be published again.
            () if skips_a_change(head) => Duration::from_secs(Times::WATCH_LAG.cast_unsigned()),
            () if head.restored.is_some()
                || has_rejected_content
                || is_forced
                || (self.workload.template.stamp.is_none() && state.baking_since.is_none()) =>
            {
                Duration::ZERO
            }
            () => settle_time(self.spec).into(),
        }
    }

    /// Whether a stamp would replace serving pods by others that have the rejected sources.
    fn would_spread_sources(&self, stamp: &String) -> bool {
        let pods = || self.inputs.pods.staying_fixed();
        let newest = pods().max_by_key(|row| row.pod.health.created_at);
        let versions = pods().filter_map(|row| row.version(self.workload));
        let keeps_pods = versions
            .map(|version| &version.template)
            .any(|template| template.stamp.as_ref() == Some(stamp));
        self.head.restored.is_some() && newest.is_some_and(PodRow::was_refused) && !keeps_pods
    }

    /// The stamp of an earlier version brings its pods back at once, and keeps those that still
    /// run. Returns `None` if the pods of a new version would read a rejected change.
    fn stamp_of_head(&self) -> Option<String> {
        let (head, workload) = (self.head, self.workload);
        if let Some(stamp) = self.stamp_with_record() {
            Some(stamp)
        } else if missing_copies::endanger_new_pods(head, self.inputs) {
            let serving = missing_copies::serving_version(workload, self.inputs)?;
            serving.template.stamp.clone()
        } else {
            let template = &workload.template;
            Some(template.stamp_for(head.revision, workload.generation))
        }
    }

    /// The stamp of the newest earlier version whose record has the published content.
    #[must_use]
    pub fn stamp_with_record(&self) -> Option<String> {
        let (head, workload) = (self.head, self.workload);
        let earlier = workload.versions.iter().filter(|version| {
            version.hash() == Some(&head.hash)
                && version.template.is_like(&workload.template)
                && version.template != workload.template
                && !self.misses_live_source(version)
        });
        let newest = earlier.max_by_key(|version| version.content.as_ref().map(|(_, at)| *at));
        newest?.template.stamp.clone()
    }

    /// Whether an optional source has arrived that is no part of any content, such as a
    /// certificate.
    fn misses_live_source(&self, version: &TemplateVersion) -> bool {
        version
            .absent
            .iter()
            .any(|source| self.live.contains_key(source))
    }

    /// Whether content was fixed before the workload got its present template. Otherwise the first
    /// pod of that template has only just missed a change.
    fn is_earlier(&self, at: Timestamp) -> bool {
        self.workload.template_seen_at.duration_since(at).as_secs() >= Times::WATCH_LAG
    }

    fn is_recent(&self, at: Timestamp) -> bool {
        self.now.duration_since(at).as_secs().abs() < Times::WATCH_LAG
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
        let deadline = rollout_of(self.spec).progress_deadline().seconds();
        let since = self.inputs.sight.shift(last_progress(restart), self.now);
        let is_late = u64::try_from(self.now.duration_since(since).as_secs())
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
        let starts = pods::starts(&rollout_of(self.spec), self.head, self.inputs).at_any_time();
        let current = || {
            self.inputs
                .pods
                .staying_fixed()
                .filter(|pod| pod.is_current())
        };
        current().all(|row| !row.pod.ready)
            && current().any(|row| starts.failure(&row.pod).is_some())
    }

    fn pods_without_copies(&self) -> Option<String> {
        let plain = self.inputs.pods.staying_fixed();
        let plain = plain.filter(|pod| pod.is_current() && !pod.has_copies());
        let names = name_list(plain.map(|row| row.pod.name.as_str()));
        (!names.is_empty()).then(|| {
            format!(
                "these pods use the ConfigMaps and Secrets directly, as without Quorate: {names}. \
                 They were created while a source was missing, the operator was away or no copy \
                 could be made, which its log would show, or the API server refused them with copies; \
                 their successors try copies again"
            )
        })
    }
}

fn aside_message() -> String {
    format!(
        "Quorate has stepped aside, because the API server refused its pods while they named copies \
         of their sources, as the events with the reason FailedCreate show. The pods use the sources \
         directly, and are not protected. Allow the names SOURCE.q-SUFFIX, and then give the \
         annotation {} of the pod template another value than {:?}",
        names::STAMP,
        names::STAMP_ASIDE
    )
}

/// Whether a protected workload has replaced all pods that it is going to, once a pod works with
/// the published content. Nobody waits for a pod without a node, for a person, or for longer than
/// the deadline.
#[must_use]
pub fn has_settled(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let Some(workload) = &inputs.workload else {
        return true;
    };
    let is_done = |row: &PodRow| match Stage::of(&row.pod) {
        Stage::Unscheduled | Stage::Lost => true,
        Stage::Ready | Stage::Resting => row.has(head),
        _ => false,
    };
    let staying = || inputs.pods.staying_fixed();
    let is_complete = match workload.state.availability {
        Availability::Available => staying().any(|row| row.is_current() && row.has(head)),
        Availability::Paused => true,
        Availability::Progressing => {
            // A pod on a lost node never finishes its deletion.
            let lost = |row: &&PodRow| row.pod.terminating && Stage::of(&row.pod).lacks_node();
            let present = staying().count() + inputs.pods.fixed().filter(lost).count();
            present >= workload.state.desired && staying().all(is_done)
        }
    };
    is_complete || working_times(head, inputs).min() >= Some(rollout.progress_deadline().seconds())
}
