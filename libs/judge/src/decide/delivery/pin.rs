//! Decides which workloads of `spec.restart` get a new pin, and follows their restarts.

use std::time::Duration;

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec,
    RestartState::{
        self, Failed, Held, Missing, Paused, Pending, Restarted, Restarting, Unchanged,
    },
    RestartStatus, WorkloadRef,
    head::Head,
};

use super::{enter, first_sight, follow_progress, last_progress, settle_time};
use crate::{
    decide::facts::rollout_of,
    observed::{Availability, Log, Sight, Template, TemplateKind, Templates},
};

/// The most workloads that one config restarts.
pub const MAX_WORKLOADS: usize = 64;

/// The seconds since a workload has last been restarting or settling. A restart that is blocked
/// ages too, so that nothing waits for it for ever.
#[must_use]
pub fn last_age(
    restarts: &[RestartStatus],
    spec: &DistributedConfigSpec,
    now: Timestamp,
) -> Option<u64> {
    let age = |restart: &RestartStatus| {
        let passed = now.duration_since(restart.since.0).as_secs();
        let passed = u64::try_from(passed).unwrap_or_default();
        match restart.state {
            Restarting => Some(0),
            Pending => Some(passed.saturating_sub(settle_time(spec).seconds())),
            Restarted => Some(passed),
            _ => None,
        }
    };
    restarts.iter().filter_map(age).min()
}

/// The workloads in `spec.restart`.
#[must_use]
pub fn named(spec: &DistributedConfigSpec) -> &[WorkloadRef] {
    spec.restart
        .as_ref()
        .map_or(&[], |restart| &restart.workloads)
}

/// All workloads of a config, in the order of their restarts.
#[must_use]
pub fn workloads(
    config: &str,
    spec: &DistributedConfigSpec,
    templates: &Templates,
) -> Vec<WorkloadRef> {
    let annotated = templates.iter().filter_map(|((kind, name), template)| {
        let TemplateKind::Workload(kind) = *kind else {
            return None;
        };
        let workload = WorkloadRef {
            kind,
            name: name.clone(),
        };
        let asks = template.restart_on.iter().any(|name| name == config);
        (asks && !named(spec).contains(&workload)).then_some(workload)
    });
    named(spec).iter().cloned().chain(annotated).collect()
}

/// Everything that restarts depend on, besides their own state.
pub struct RestartInputs<'a> {
    /// The config's name.
    pub config: &'a str,
    /// When the config was created. Older templates pin the revisions of its predecessor.
    pub created_at: Option<Timestamp>,
    /// The config's spec.
    pub spec: &'a DistributedConfigSpec,
    /// The published revision.
    pub head: &'a Head,
    /// The revision log.
    pub log: &'a Log,
    /// The workloads, and the versions of their templates.
    pub templates: Templates,
    /// The last generation that changed which files an existing output has.
    pub remapped: Option<i64>,
    /// Whether a person has forced the published revision on, which ends the settle time.
    pub is_forced: bool,
    /// The times in which nobody has seen the workloads.
    pub sight: Sight,
    /// The current time.
    pub now: Timestamp,
}

impl RestartInputs<'_> {
    /// What is known of a workload.
    #[must_use]
    pub fn template(&self, workload: &WorkloadRef) -> Option<&Template> {
        let kind = TemplateKind::Workload(workload.kind);
        self.templates.get(&(kind, workload.name.clone()))
    }

    /// The next state of all restarts.
    #[must_use]
    pub fn advance(&self, before: &[RestartStatus]) -> Vec<RestartStatus> {
        let advance = |workload: WorkloadRef| {
            let template = self.template(&workload);
            let uid = template.map_or("", |template| &template.uid);
            let known = before
                .iter()
                .find(|r| r.workload == workload && r.uid == uid);
            let mut restart = known.cloned().unwrap_or_else(|| self.first_sight(workload));
            // The clock of the last leader may have been ahead.
            restart.since.0 = restart.since.0.min(self.now);
            if let Some(template) = template {
                let was_behind =
                    restart.outdated || !matches!(restart.state, Unchanged | Restarted | Held);
                self.follow_pin(&mut restart, template);
                self.follow_remap(&mut restart, template);
                self.follow_head(&mut restart, template.availability);
                follow_progress(&mut restart, template, self.now);
                self.follow_pods(&mut restart, template);
                restart.outdated =
                    restart.state == Held && self.is_outdated(restart.pinned, was_behind);
            }
            restart
        };
        let all = workloads(self.config, self.spec, &self.templates);
        all.into_iter().take(MAX_WORKLOADS).map(advance).collect()
    }

    fn first_sight(&self, workload: WorkloadRef) -> RestartStatus {
        let template = self.template(&workload);
        let pinned = template.and_then(|template| template.pin(self.config));
        let uid = template.map(|template| template.uid.clone());
        RestartStatus {
            state: template.map_or(Missing, |_| self.at_rest(pinned)),
            hash: self.head.hash.clone(),
            pinned,
            remapped: self.remapped,
            ..first_sight(workload, uid.unwrap_or_default(), self.head, self.now)
        }
    }

    /// Notices a changed pin: the operator's own write, whose response may have been lost, or
    /// somebody's choice.
    fn follow_pin(&self, restart: &mut RestartStatus, workload: &Template) {
        let pinned = workload.pin(self.config);
        // A restart that was undone while no operator ran has left a version of the template.
        let undone = self
            .versions_of(workload)
            .filter_map(|version| version.due_pin(self.config, restart))
            .max();
        let (done, state) = match workload.due_pin(self.config, restart) {
            Some(own) => (Some(own), Restarting),
            None if pinned != restart.pinned => {
                let is_due = restart.state == Pending && restart.hash != self.head.hash;
                (restart.due.filter(|_| is_due), Held)
            }
            None if undone.is_some() => (undone, Held),
            None => return,
        };
        if let Some(done) = done {
            restart.revision = done;
            restart.hash = self.hash_of(done).cloned().unwrap_or_default();
        }
        (restart.pinned, restart.due, restart.outputs_only) = (pinned, None, false);
        enter(restart, state, self.now);
    }

    /// Notices that the restart for changed outputs has begun, was undone, or must not happen.
    fn follow_remap(&self, restart: &mut RestartStatus, workload: &Template) {
        if restart.remapped >= self.remapped {
            return;
        }
        let has_it = |template: &Template| template.remapped(self.config) == self.remapped;
        let has_content = restart.hash == self.head.hash;
        if has_it(workload) && has_content && restart.state == Pending {
            enter(restart, Restarting, self.now);
        }
        let is_held = has_content && restart.state == Held;
        if has_it(workload) || is_held || self.versions_of(workload).any(has_it) {
            restart.remapped = self.remapped;
        }
    }

    fn versions_of(&self, workload: &Template) -> impl Iterator<Item = &Template> {
        self.templates
            .values()
            .filter(|version| version.is_version_of(workload, self.created_at))
    }

    /// Makes a restart due if content or outputs have changed, and cancels it if the content is
    /// back.
    fn follow_head(&self, restart: &mut RestartStatus, availability: Availability) {
        let Head { revision, hash, .. } = self.head;
        // A pin says nothing about the outputs that the pods have started with.
        let has_content = self.spec.outputs.is_empty()
            && restart
                .pinned
                .is_some_and(|pin| self.hash_of(pin) == Some(hash));
        if restart.hash == *hash && restart.remapped < self.remapped {
            if restart.state != Pending {
                restart.outputs_only |= matches!(restart.state, Unchanged | Restarted);
                enter(restart, Pending, self.now);
            }
        } else if restart.hash == *hash {
            if restart.state == Pending {
                // The restart for this content may never have succeeded.
                let is_unfinished = restart.pinned == Some(restart.revision)
                    && availability != Availability::Available;
                let state = if is_unfinished {
                    Restarting
                } else {
                    self.at_rest(restart.pinned)
                };
                enter(restart, state, self.now);
            }
        } else if has_content {
            (restart.revision, restart.hash) = (*revision, hash.clone());
            enter(restart, Unchanged, self.now);
        } else if restart.due != Some(*revision) {
            restart.due = Some(*revision);
            enter(restart, Pending, self.now);
        }
    }

    /// Whether a held workload has other content. Without a pin, its pods follow the head, but
    /// those that a restart had not replaced yet keep the outputs that they started with.
    fn is_outdated(&self, pinned: Option<i64>, was_behind: bool) -> bool {
        match pinned {
            Some(pin) => self.hash_of(pin) != Some(&self.head.hash),
            None => was_behind && !self.spec.outputs.is_empty(),
        }
    }

    fn follow_pods(&self, restart: &mut RestartStatus, workload: &Template) {
        // After an undo, the old pods are available. They say nothing about the new outputs.
        let is_undone = restart.outputs_only && workload.remapped(self.config) != restart.remapped;
        let state = match (restart.state, workload.availability) {
            (Failed, _) if is_undone => return,
            (Restarting | Paused, _) if is_undone => Failed,
            (Restarting | Paused | Failed, Availability::Available) => Restarted,
            (Restarting, Availability::Paused) => Paused,
            (Paused, Availability::Progressing) => Restarting,
            (Restarting, _) if self.time_left(restart).is_none() => Failed,
            _ => return,
        };
        enter(restart, state, self.now);
    }

    /// The restarts whose turn it is.
    #[must_use]
    pub fn next<'r>(&self, restarts: &'r [RestartStatus]) -> Vec<&'r RestartStatus> {
        let limit = self.spec.restart.as_ref().and_then(|r| r.max_concurrent);
        let limit = usize::try_from(limit.unwrap_or(1)).unwrap_or(1);
        let running = restarts.iter().filter(|r| r.state == Restarting).count();
        let mut pending: Vec<_> = restarts.iter().filter(|r| r.state == Pending).collect();
        // A workload that is still busy with the last revision comes before one that is well.
        pending.sort_by_key(|restart| {
            let availability = self.template(&restart.workload).map(|t| t.availability);
            let was_restarted = restart.pinned.is_some()
                || self
                    .template(&restart.workload)
                    .is_some_and(|t| t.remapped(self.config).is_some());
            !was_restarted || availability != Some(Availability::Progressing)
        });
        pending.truncate(limit.saturating_sub(running));
        pending.retain(|restart| self.time_left(restart).is_none());
        pending
    }

    /// The rest of the settle time or of the deadline.
    #[must_use]
    pub fn time_left(&self, restart: &RestartStatus) -> Option<Duration> {
        let last = last_progress(restart);
        let (limit, since) = match restart.state {
            Pending if !self.is_forced => (settle_time(self.spec), last),
            Restarting => (
                rollout_of(self.spec).progress_deadline(),
                self.sight.shift(last, self.now),
            ),
            _ => return None,
        };
        let passed = self.now.duration_since(since).unsigned_abs();
        Duration::from(limit)
            .checked_sub(passed)
            .filter(|left| !left.is_zero())
    }

    fn at_rest(&self, pinned: Option<i64>) -> RestartState {
        if pinned.is_none_or(|pin| self.hash_of(pin) == Some(&self.head.hash)) {
            Unchanged
        } else {
            Held
        }
    }

    fn hash_of(&self, revision: i64) -> Option<&String> {
        let published = (revision == self.head.revision).then_some(&self.head.hash);
        published.or_else(|| Some(&self.log.get(&revision)?.hash))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_restart_under_way_stays_young() {
        let spec = from_value(json!({"layers": [], "restart": {"settleTime": "30s"}})).unwrap();
        for (state, passed, age) in [
            ("Restarting", 100, Some(0)),
            ("Pending", 20, Some(0)),
            ("Pending", 100, Some(70)),
            ("Restarted", 100, Some(100)),
            ("Held", 100, None),
        ] {
            let restart = json!({
                "workload": {"kind": "Deployment", "name": "a"}, "uid": "a", "state": state,
                "since": "1970-01-01T00:00:00.000000Z", "revision": 1, "hash": "h",
            });
            let now = Timestamp::from_second(passed).unwrap();
            let restarts = [from_value(restart).unwrap()];
            assert_eq!(last_age(&restarts, &spec, now), age, "{state}");
        }
    }
}
