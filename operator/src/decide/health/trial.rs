//! Judges a revision by the health of the pods that have it, beside those that do not.

use std::{collections::BTreeSet, ops::Range};

use quorate_crds::Gate;

use super::{Baseline, Exposure, Starts};
use crate::{
    decide::rollout::{gates::GateResults, inputs::name_list},
    store::{Pod, health::Incident},
};

/// How long a failure waits for pods without the revision to show the same, in seconds.
const CONFIRMATION: i64 = 2;

/// How far apart pods may notice one outage, in seconds.
const SPREAD: i64 = 15;

/// Kubelet's longest back-off, by which one pod may recover later than another, in seconds.
const BACK_OFF: i64 = 300;

/// How long a pod may be down after a stray crash, in seconds.
const RECOVERY: i64 = 60;

/// A revision on trial.
pub struct Trial<'a> {
    /// The pods that have the revision.
    pub exposed: Vec<Exposure<'a>>,
    /// The pods that do not.
    pub others: Vec<&'a Pod>,
    /// The time in which incidents count, in Unix seconds.
    pub window: Range<i64>,
    /// How long a pod that has recovered must stay healthy, in seconds.
    pub bake: i64,
    /// How many pods may fail.
    pub allowed: usize,
    /// What is expected of pinned pods, which have started on the revision.
    pub starts: Starts,
}

/// What one pod says about the revision.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// Nothing against it. The pod may still have to become ready.
    Sound,
    /// The pod was healthy, and has failed in this way.
    Failed(String),
    /// The next seconds decide.
    Suspect,
    /// The pod has crashed, and it is not known how it was before.
    Doubtful,
    /// Pods without the revision have failed at the same time.
    Shared,
    /// The pod was unhealthy before, and has not recovered for long enough.
    Excused,
}

/// What all pods say about the revision.
pub struct Finding<'a> {
    verdicts: Vec<(Exposure<'a>, Verdict)>,
    window: Range<i64>,
    allowed: usize,
}

impl<'a> Trial<'a> {
    /// Hears each pod.
    #[must_use]
    pub fn judge(&self) -> Finding<'a> {
        let outage = self.outage();
        let verdict = |pod: &Exposure<'a>| (*pod, self.verdict(*pod, outage.as_ref()));
        Finding {
            verdicts: self.exposed.iter().map(verdict).collect(),
            window: self.window.clone(),
            allowed: self.allowed,
        }
    }

    /// The time in which at least half of the healthy pods without the revision had incidents.
    fn outage(&self) -> Option<Range<i64>> {
        let since = self.exposed.iter().map(|pod| pod.since).min()?;
        let others = self.others.iter().map(|pod| Exposure { pod, since });
        let controls: Vec<_> = others
            .filter(|pod| pod.baseline() == Baseline::Healthy)
            .collect();
        let troubled = controls
            .iter()
            .filter(|pod| pod.incidents().next().is_some());
        let incidents = || controls.iter().flat_map(|pod| pod.incidents());
        let from = incidents().map(|one| one.from).min()?;
        let until = incidents().map(|one| one.until.unwrap_or(i64::MAX)).max()?;
        (troubled.count() * 2 >= controls.len())
            .then(|| from - SPREAD..until.saturating_add(SPREAD))
    }

    /// Whether at least half of the pods without the revision have crashed for as long as this one.
    /// A restart of the operator hides how they were before, so they make no [`Self::outage`].
    fn others_crash_like(&self, pod: Exposure<'_>) -> bool {
        let last_crash = |pod: Exposure<'_>| {
            let crash = pod.incidents().rfind(|one| one.exit.is_some())?;
            Some((crash.from, crash.until.unwrap_or(i64::MAX)))
        };
        let (since, own) = (pod.since, last_crash(pod));
        let others = self.others.iter().map(|pod| Exposure { pod, since });
        let alike = others
            .filter(|other| other.baseline() != Baseline::Unhealthy)
            .filter_map(last_crash)
            .filter(|(_, until)| own.is_some_and(|(from, _)| from - BACK_OFF < *until));
        !self.others.is_empty() && alike.count() * 2 >= self.others.len()
    }

    fn verdict(&self, pod: Exposure<'_>, outage: Option<&Range<i64>>) -> Verdict {
        let (health, is_steady) = (&pod.pod.health, pod.is_steady(self.bake));
        let has_crashed = pod.incidents().any(|one| one.exit.is_some());
        let is_shared = |one: &&Incident| {
            outage.is_some_and(|outage| {
                outage.contains(&one.from) && one.from + health.length(one) - BACK_OFF < outage.end
            })
        };
        let is_unconfirmed = |incident: &Incident| {
            !self.others.is_empty() && health.listed_at - incident.seen_at < CONFIRMATION
        };
        if health.origin.is_some() {
            return match self.starts.failure(pod.pod) {
                Some(_) if is_steady && self.starts.forgives => Verdict::Sound,
                Some((incident, _)) if is_shared(&incident) => Verdict::Shared,
                Some((incident, _)) if is_unconfirmed(incident) => Verdict::Suspect,
                Some((_, how)) => Verdict::Failed(how),
                None => Verdict::Sound,
            };
        }
        match pod.baseline() {
            Baseline::Healthy => {}
            Baseline::Unhealthy if !is_steady => return Verdict::Excused,
            Baseline::Unknown if has_crashed && !is_steady => {
                return if self.others_crash_like(pod) {
                    Verdict::Shared
                } else {
                    Verdict::Doubtful
                };
            }
            Baseline::Unhealthy | Baseline::Unknown => return Verdict::Sound,
        }
        let counted = pod
            .incidents()
            .filter(|one| self.window.contains(&one.from));
        let (shared, own): (Vec<_>, Vec<_>) = counted.partition(is_shared);
        match pod.failure(&own) {
            Some((incident, _)) if is_unconfirmed(incident) => Verdict::Suspect,
            Some((_, how)) => Verdict::Failed(how),
            None if own.iter().any(|one| one.until.is_none()) => Verdict::Suspect,
            None if !shared.is_empty() && !is_steady => Verdict::Shared,
            None if has_crashed && !is_steady => Verdict::Doubtful,
            None => Verdict::Sound,
        }
    }
}

impl<'a> Finding<'a> {
    fn with(&self, wanted: Verdict) -> impl Iterator<Item = Exposure<'a>> {
        let found = self
            .verdicts
            .iter()
            .filter(move |(_, verdict)| *verdict == wanted);
        found.map(|(pod, _)| *pod)
    }

    fn failures(&self) -> impl Iterator<Item = &str> {
        self.verdicts
            .iter()
            .filter_map(|(_, verdict)| match verdict {
                Verdict::Failed(how) => Some(how.as_str()),
                _ => None,
            })
    }

    /// Why the revision is to blame, if more pods have failed than may.
    #[must_use]
    pub fn blame(&self) -> Option<String> {
        let (failed, total, allowed) = (self.failures().count(), self.verdicts.len(), self.allowed);
        (failed > allowed).then(|| {
            let how = name_list(self.failures());
            format!("{failed} of {total} pods failed with it (allowed: {allowed}): {how}")
        })
    }

    /// Describes the pods if all have started with the revision, and keep crashing. None of them
    /// has a healthy past, so they give no [`Self::blame`].
    #[must_use]
    pub fn failed_starts(&self) -> Option<String> {
        let keeps_crashing = |one: &Exposure<'_>| {
            let crashes = one
                .incidents()
                .filter(|crash| crash.exit.is_some() && self.window.contains(&crash.from));
            one.has_started_with_files() && !one.pod.ready && crashes.count() > 1
        };
        let pods = || self.verdicts.iter().map(|(pod, _)| pod);
        (self.verdicts.len() > self.allowed && pods().all(keeps_crashing)).then(|| {
            let names = name_list(pods().map(|one| one.pod.name.as_str()));
            format!("all pods started with it and keep crashing: {names}")
        })
    }

    /// Whether the revision is to blame, or may be within seconds.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.failures().count() + self.with(Verdict::Suspect).count() > self.allowed
    }

    /// Whether the failures are grave enough to take a revision back that does not bake: most pods
    /// have failed. Of pinned pods, which are watched for longer, a quarter that crash repeatedly
    /// are enough, and one stray crash is not.
    #[must_use]
    pub fn is_grave(&self) -> bool {
        let (failed, total) = (self.failures().count(), self.verdicts.len());
        let crashes = |pod: &Pod| pod.health.start.crashes;
        let repeating = self.failed_pinned().filter(|pod| crashes(pod) > 1).count();
        let is_stray = failed == 1
            && self.failed_pinned().any(|pod| {
                let down = pod.health.lasting().map(|one| pod.health.length(one));
                crashes(pod) == 1 && down < Some(RECOVERY)
            });
        failed * 2 > total && !is_stray || repeating > 0 && repeating * 4 >= total
    }

    fn failed_pinned(&self) -> impl Iterator<Item = &'a Pod> {
        let failed = self
            .verdicts
            .iter()
            .filter(|(_, of)| matches!(of, Verdict::Failed(_)));
        failed
            .map(|(one, _)| one.pod)
            .filter(|pod| pod.health.origin.is_some())
    }

    /// Whether a pinned pod has failed.
    #[must_use]
    pub fn has_failed_start(&self) -> bool {
        self.failed_pinned().next().is_some()
    }

    /// Whether a pinned pod is down, and has never run well.
    #[must_use]
    pub fn cannot_start(&self) -> bool {
        self.failed_pinned().any(|pod| {
            let start = pod.health.start;
            !pod.ready && (start.ready.is_none() || start.crashes > 1)
        })
    }

    /// Describes the pinned pods that have failed together with the pods without the revision.
    #[must_use]
    pub fn shared_failure(&self) -> Option<String> {
        let shared = self
            .with(Verdict::Shared)
            .filter(|one| one.pod.health.origin.is_some());
        let names = name_list(shared.map(|one| one.pod.name.as_str()));
        (!names.is_empty()).then(|| format!("the other pods failed together with its own: {names}"))
    }

    /// Whether the pods cannot judge the revision now, through no fault of it.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.with(Verdict::Shared).next().is_some()
            || !self.verdicts.is_empty()
                && self
                    .with(Verdict::Excused)
                    .filter(|pod| !pod.has_relapsed())
                    .count()
                    == self.verdicts.len()
    }

    /// Those of these pods that only have to be ready.
    #[must_use]
    pub fn witnesses(&self, pods: &[&'a Pod]) -> Vec<&'a Pod> {
        let others = self
            .verdicts
            .iter()
            .filter(|(_, verdict)| *verdict != Verdict::Sound);
        let others: BTreeSet<_> = others.map(|(pod, _)| &pod.pod.uid).collect();
        pods.iter()
            .copied()
            .filter(|pod| !others.contains(&pod.uid))
            .collect()
    }

    /// What the gate waits for, besides the readiness of the witnesses.
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        let about = |verdict, text| {
            let names = name_list(self.with(verdict).map(|pod| pod.pod.name.as_str()));
            (!names.is_empty()).then(|| format!("{text}: {names}"))
        };
        let unwitnessed = || {
            let excused = about(
                Verdict::Excused,
                "waiting for pods that were unhealthy before it",
            );
            let remedy = "`kubectl quorate promote --force` skips the wait, and `undo` takes the change back";
            excused
                .map(|text| format!("{text}; {remedy}"))
                .or_else(|| self.failures().next().map(str::to_owned))
        };
        about(
            Verdict::Shared,
            "held, since pods without it have failed like these",
        )
        .or_else(|| about(Verdict::Suspect, "not ready"))
        .or_else(|| about(Verdict::Doubtful, "crashed lately"))
        .or_else(|| unwitnessed().filter(|_| self.with(Verdict::Sound).next().is_none()))
    }

    /// Adds the finding to the results of a `podsReady` gate.
    pub fn amend(&self, gate: &Gate, results: &mut GateResults) {
        let named = |text| format!("gate {}: {text}", gate.name);
        results.failure = self.blame().map(named).or(results.failure.take());
        if let Some(obstacle) = self.obstacle() {
            results.unmet.push(named(obstacle));
            results.has_unready_pods = !self.is_held();
        }
    }
}
