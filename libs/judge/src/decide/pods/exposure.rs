//! One pod and one revision: how the pod was before it got the files, and what has happened since.

use super::starts::expected_start;
use crate::{
    decide::facts::Times,
    observed::{
        Part, Pod,
        health::{ExitCause, Incident},
    },
};

/// How a pod was before it got the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    /// It was ready, and had neither crashed nor flapped lately.
    Healthy,
    /// It was not.
    Unhealthy,
    /// It started with these files, or its history has a gap.
    Unknown,
}

/// A pod from the time at which it got a revision.
#[derive(Clone, Copy, Debug)]
pub struct Exposure<'a> {
    /// The pod.
    pub pod: &'a Pod,
    /// The time of the switch, in Unix seconds by the node's clock.
    pub since: i64,
}

impl<'a> Exposure<'a> {
    /// How the pod was before.
    #[must_use]
    pub fn baseline(self) -> Baseline {
        let health = &self.pod.health;
        // A new operator has not seen the pod's past. That gap does not count if the published
        // Secret records that the pod was healthy shortly before the switch.
        let has_gap = health.unknown_until >= Some(self.since)
            && health.well_at < Some(self.since - Times::LOOKBACK);
        if self.has_started_with_files() {
            return Baseline::Unknown;
        }
        let earlier = || {
            let all = health.incidents.iter();
            all.filter(|incident| incident.from < self.since && !self.is_rest(incident))
        };
        let lately = health
            .remembered_from(self.since)
            .max(self.since - Times::LOOKBACK);
        let recent = || earlier().filter(|one| one.from >= lately);
        // A pod that crashed on an earlier change, which had not passed yet, may still be in its
        // back-off under these files. So the pod counts as unhealthy before the switch.
        let is_of_unproven_change = |end: &Incident| {
            let first = health.unproven_since.filter(|first| *first < self.since);
            end.is_crash() && first.is_some_and(|first| (first..=self.since).contains(&end.from))
        };
        if earlier().any(|one| one.until.is_none_or(|end| end > self.since))
            || health.ends().any(is_of_unproven_change)
            || recent().any(Incident::is_crash)
            || recent().count() > 1
        {
            Baseline::Unhealthy
        } else if has_gap || health.is_pending {
            Baseline::Unknown
        } else {
            Baseline::Healthy
        }
    }

    /// Whether the application is known to have had no files before these.
    #[must_use]
    pub fn has_started_with_files(self) -> bool {
        let (health, since) = (&self.pod.health, Some(self.since));
        health.initialized_at >= since
            || health.first_start >= since && health.unknown_until < since
    }

    /// Whether the pod is judged by its start: it has no past on other files, but it has
    /// predecessors to compare it with.
    #[must_use]
    pub fn is_judged_by_start(self) -> bool {
        let health = &self.pod.health;
        let has_no_past = self.has_started_with_files() || self.was_starting();
        health.origin.is_some() || health.usual.is_some() && has_no_past
    }

    /// Whether the files arrived during the application's first start, while that was still going
    /// like the starts of its predecessors. A new pod of a release has rules of its own.
    fn was_starting(self) -> bool {
        let health = &self.pod.health;
        let is_in_time = (health.usual.zip(health.first_start))
            .is_some_and(|(usual, began)| self.since - began < expected_start(usual));
        let was_ready = (health.start.ready).is_some_and(|ready| ready.at <= self.since);
        let had_ended = health.ends().any(|end| end.from < self.since);
        let is_known = health.unknown_until < Some(self.since);
        is_in_time && is_known && !was_ready && !had_ended && self.pod.part != Part::New
    }

    /// Whether the application is known to have read the files; `None` while it does not run.
    #[must_use]
    pub fn has_read(self) -> Option<bool> {
        let health = &self.pod.health;
        let has_started = health.start.oldest_run? >= self.since;
        Some(has_started || health.origin.is_some() || health.is_told && health.outdated.is_empty())
    }

    /// Whether a container has started after the switch, and crashed.
    #[must_use]
    pub fn has_crashed_anew(self) -> bool {
        let mut exits = self.incidents().filter_map(|one| one.exit.as_ref());
        exits.any(|exit| exit.started_at > self.since)
    }

    /// How often containers have started on the files, and crashed.
    #[must_use]
    pub fn failed_starts(self) -> i32 {
        if self.has_started_with_files() {
            return self.pod.health.crashes();
        }
        let exits = self.incidents().filter_map(|one| one.exit.as_ref());
        let anew = exits.filter(|exit| exit.started_at >= self.since).count();
        i32::try_from(anew).unwrap_or(i32::MAX)
    }

    /// The crashes and losses of readiness since the switch.
    pub fn incidents(self) -> impl DoubleEndedIterator<Item = &'a Incident> {
        let all = self.pod.health.incidents.iter();
        all.filter(move |one| one.from >= self.since && !self.is_planned(one))
    }

    /// When the last of those incidents ended; `i64::MAX` while an incident lasts.
    #[must_use]
    pub fn troubled_until(self) -> Option<i64> {
        self.incidents()
            .map(|incident| incident.until.unwrap_or(i64::MAX))
            .max()
    }

    /// Whether a container ended in order, to start again with other files or resources, or after
    /// its work.
    fn is_planned(self, incident: &Incident) -> bool {
        let Some(exit) = &incident.exit else {
            return self.is_rest(incident);
        };
        let follows = |switch: i64, seconds: i64| {
            exit.started_at < switch && (switch..switch + seconds).contains(&incident.from)
        };
        let is_reload = follows(self.since, Times::GRACE)
            || (self.pod.health.lapse).is_some_and(|lapse| follows(lapse.left_at, Times::GRACE));
        match exit.cause {
            // 143 is the end by SIGTERM.
            ExitCause::Own => matches!(exit.code, 0 | 143) && is_reload,
            // An application also ends in order when the files make it fail its liveness probe. So
            // an end in the time that this probe needs after the switch is not planned.
            ExitCause::Finished => {
                let fatal = self.pod.health.probes.fatal;
                is_reload || fatal.is_none_or(|(_, most)| !follows(self.since, most))
            }
            ExitCause::Resize => true,
            ExitCause::OutOfMemory | ExitCause::Eviction => false,
        }
    }

    /// Whether this is the end of a container after its work, or the time until it is ready again.
    fn is_rest(self, incident: &Incident) -> bool {
        let health = &self.pod.health;
        if incident.exit.is_some() {
            return incident.is_finish();
        }
        let start = Times::GRACE + health.probes.startup + health.probes.recovery;
        let follows = |end: &Incident| {
            end.is_finish()
                && (end.from - Times::REPORT_LAG..end.from + start).contains(&incident.from)
        };
        let is_stuck = incident.until.is_none()
            && !health.is_backing_off
            && health.listed_at - health.start.running_seen_at >= start + Times::STRAY;
        health.ends().any(follows) && !is_stuck
    }

    /// Whether readiness was lost and not soon regained.
    #[must_use]
    pub fn is_overdue(self, incident: &Incident) -> bool {
        let health = &self.pod.health;
        let is_start = health.first_start >= Some(incident.from)
            || health.is_pending
            || health.incidents.iter().any(|one| self.is_planned(one));
        let start = if is_start {
            health.probes.startup + Times::STRAY
        } else {
            0
        };
        // A pod is not late for the time in which it has waited for its first files.
        let waited = if self.has_started_with_files() {
            (self.since - incident.from).max(0)
        } else {
            0
        };
        health.length(incident) - waited
            >= Times::GRACE
                .max(health.probes.recovery + 5)
                .saturating_add(start)
    }

    /// The first of these incidents that amounts to a failure, and its description.
    #[must_use]
    pub fn failure(self, incidents: &[&'a Incident]) -> Option<(&'a Incident, String)> {
        let name = &self.pod.name;
        let crash = incidents
            .iter()
            .find_map(|one| Some((*one, one.exit.as_ref()?)));
        if let Some((crash, exit)) = crash {
            let (container, code) = (&exit.container, exit.code);
            let how = match exit.cause {
                ExitCause::Eviction => "was evicted for exceeding its own limits".to_owned(),
                ExitCause::OutOfMemory => format!("crashed (container {container}, out of memory)"),
                _ => format!("crashed (container {container}, exit code {code})"),
            };
            return Some((crash, format!("{name} {how}")));
        }
        match *incidents {
            [first, ..] if self.is_overdue(first) => {
                Some((first, format!("{name} did not become ready again")))
            }
            [_, second, ..] => Some((second, format!("{name} keeps losing its readiness"))),
            _ => None,
        }
    }

    /// Whether the pod has served on the content that it got at this time. Without a readiness
    /// probe, even a container that fails to start is ready for a moment. So such a container must
    /// also have run for a while.
    #[must_use]
    pub fn has_worked(self) -> bool {
        let health = &self.pod.health;
        let Some(first) = health.start.ready.filter(|first| first.at >= self.since) else {
            return false;
        };
        let was_long = |end: &Incident| end.run_time() >= Some(Times::GRACE) && end.from > first.at;
        health.probes.recovery > 0 || health.ends().any(was_long)
    }

    /// Whether the pod has been ready, without an incident, for this many seconds.
    #[must_use]
    pub fn is_steady(self, seconds: i64) -> bool {
        let health = &self.pod.health;
        self.pod.ready && health.listed_at - health.changed_at >= seconds.max(Times::GRACE)
    }

    /// Whether the pod is ready for more than the moment before a crash.
    #[must_use]
    pub fn works(self) -> bool {
        self.pod.ready && (self.pod.health.probes.recovery > 0 || self.is_steady(0))
    }

    /// Whether a pod that was unhealthy has had its try with the files, and is down again.
    #[must_use]
    pub fn has_relapsed(self) -> bool {
        !self.pod.ready
            && self.incidents().any(|one| match &one.exit {
                Some(exit) => exit.started_at >= self.since,
                None => !self.pod.health.is_backing_off && self.is_overdue(one),
            })
    }

    /// Describes a lasting failure that began with an earlier change, if these files have replaced
    /// that change before it had passed.
    #[must_use]
    pub fn unproven_failure(self) -> Option<String> {
        let first = Self {
            since: self.pod.health.unproven_since?,
            ..self
        };
        let (_, how) = first.failure(&first.incidents().collect::<Vec<_>>())?;
        let was_healthy =
            first.baseline() != Baseline::Unhealthy && !first.has_started_with_files();
        (was_healthy && !self.pod.ready).then_some(how)
    }

    /// Describes the same failure, once these files have had their chance to end it. The pod was
    /// unhealthy before these files, and so would not count against them. A password that is
    /// rotated seconds after a bad edit would then let that edit pass.
    #[must_use]
    pub fn inherited_failure(self) -> Option<String> {
        let has_hung = self.hangs_on_from(self.pod.health.unproven_since);
        let how = self.unproven_failure()?;
        (self.has_crashed_anew() || has_hung).then_some(how)
    }

    /// Whether a container that started before this time has run on without a restart, for as long
    /// as these files need to make it ready.
    #[must_use]
    pub fn hangs_on_from(self, time: Option<i64>) -> bool {
        let health = &self.pod.health;
        (health.start.running_since).is_some_and(|start| Some(start) < time)
            && !health.is_backing_off
            && health.listed_at - self.since >= Times::STILL_DOWN + health.probes.recovery
    }

    /// The seconds from the switch until the pod's probes can have noticed a failure.
    #[must_use]
    pub fn notice(self) -> u64 {
        let probes = self.pod.health.probes;
        // A later restart delays the probes again, but must not move the deadline. So the delay
        // counts only up to one start-up time.
        let delay = (probes.begin_at - self.since).clamp(0, probes.startup);
        u64::try_from(probes.notice.saturating_add(delay)).unwrap_or_default()
    }
}
