//! Judges a revision by the health of the pods that have it, beside those that do not.
//!
//! A pod counts against a revision only by comparison: with its own past, or with the pods that
//! started before it. Guarantees that each workload counts by itself, so that a large workload
//! cannot hide the loss of a small one.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{IntOrPercent, RollbackCause};

use super::{Baseline, Exposure, OldSide, Starts, restarted, stage::down_for};
use crate::{
    decide::facts::{Times, Verdict, Window, words::name_list},
    observed::{
        Part, Pod, Sight,
        health::{Incident, Lifetime},
    },
};

/// A revision on trial.
pub struct Trial<'a> {
    /// The pods that have the revision.
    pub exposed: Vec<Exposure<'a>>,
    /// Whether other pods lack it.
    pub has_old_pods: bool,
    /// Incidents before this Unix second were judged already.
    pub judged_until: Option<i64>,
    /// The time in which later incidents count.
    pub window: Window,
    /// Incidents that were over by this Unix second do not count.
    pub forgiven_until: Option<i64>,
    /// How long a pod that has recovered must stay healthy, in seconds.
    pub bake: i64,
    /// How many pods may fail in all.
    pub allowed: usize,
    /// How many pods of one workload may fail.
    pub allowed_each: IntOrPercent,
    /// What is expected of pods that have started on the revision.
    pub starts: Starts,
    /// How the pods without the revision do.
    pub old_side: OldSide,
    /// Whether the pods are a protected workload's.
    pub is_protected: bool,
}

/// What one pod says about the revision.
#[derive(Debug, PartialEq, Eq)]
enum Evidence {
    /// Nothing counts against the revision. The pod may still have to become ready.
    Sound,
    /// The pod has failed in this way.
    Failed(String),
    /// The next seconds decide.
    Suspect,
    /// The pod has crashed, and there is nothing to compare that with.
    Doubtful,
    /// The pod has failed, and so have the pods without the revision.
    Shared,
    /// The pod was unhealthy before, and has not recovered for long enough.
    Excused,
}

struct Witness<'a> {
    exposure: Exposure<'a>,
    evidence: Evidence,
    /// How often it has crashed with the revision.
    crashes: usize,
}

impl Witness<'_> {
    fn failure(&self) -> Option<&str> {
        match &self.evidence {
            Evidence::Failed(how) => Some(how),
            _ => None,
        }
    }
}

/// What all pods say about the revision.
pub struct Finding<'a> {
    witnesses: Vec<Witness<'a>>,
    judged_until: Option<i64>,
    window: Window,
    allowed: usize,
    allowed_each: IntOrPercent,
    is_protected: bool,
}

impl<'a> Trial<'a> {
    /// Collects the evidence of each pod.
    #[must_use]
    pub fn judge(&self) -> Finding<'a> {
        let outage_end =
            (self.old_side.troubled_until).map(|end| end.saturating_add(Times::OUTAGE_SPREAD));
        let hear = |one: &Exposure<'a>| Witness {
            exposure: *one,
            evidence: self.evidence(*one, outage_end),
            crashes: self.crashes(*one),
        };
        Finding {
            witnesses: self.exposed.iter().map(hear).collect(),
            judged_until: self.judged_until,
            window: self.window,
            allowed: self.allowed,
            allowed_each: self.allowed_each,
            is_protected: self.is_protected,
        }
    }

    /// Whether a pod that was down together with the old pods stays down after their recovery.
    fn is_left_behind(&self, one: Exposure<'a>) -> bool {
        let (health, Some(recovered_at)) = (&one.pod.health, self.old_side.recovered_at) else {
            return false;
        };
        let patience = Times::STRAY + health.probes.startup + health.probes.recovery;
        let since_recovery = Exposure {
            since: recovered_at,
            ..one
        };
        let has_had_its_try = !health.is_backing_off || since_recovery.has_crashed_anew();
        let was_down = health
            .lasting()
            .is_some_and(|down| down.from <= recovered_at);
        was_down && has_had_its_try && health.listed_at >= recovered_at + patience
    }

    fn is_own(&self, incident: &Incident) -> bool {
        incident.until.is_none() || incident.until >= self.forgiven_until
    }

    fn counts(&self, second: i64) -> bool {
        Some(second) >= self.judged_until && self.window.covers(second)
    }

    fn counted(&self, pod: Exposure<'a>) -> Vec<&'a Incident> {
        let all = pod.incidents();
        all.filter(|incident| self.counts(incident.from) && self.is_own(incident))
            .collect()
    }

    fn crashes(&self, one: Exposure<'a>) -> usize {
        if one.pod.health.lifetime == Lifetime::Failed {
            1
        } else if one.is_judged_by_start() {
            usize::try_from(self.starts.unusual_crashes(one.pod)).unwrap_or_default()
        } else {
            let counted = self.counted(one);
            counted.iter().filter(|one| one.is_crash()).count()
        }
    }

    fn evidence(&self, one: Exposure<'a>, outage_end: Option<i64>) -> Evidence {
        let (health, is_steady) = (&one.pod.health, one.is_steady(self.bake));
        if let Some((from, how)) = restarted::failure(one)
            && self.counts(from)
            && (one.is_judged_by_start() || one.baseline() == Baseline::Healthy)
        {
            return Evidence::Failed(how);
        }
        let unproven = if !is_steady && one.incidents().any(Incident::is_crash) {
            Evidence::Doubtful
        } else {
            Evidence::Sound
        };
        let (failure, otherwise) = if one.is_judged_by_start() {
            let window = match health.origin {
                Some(_) => self.starts.window,
                None => self.window,
            };
            let starts = Starts {
                window,
                ..self.starts
            };
            let is_forgiven = is_steady && starts.forgives;
            let failure = starts.failure(one.pod);
            let failure = failure.filter(|(incident, _)| !is_forgiven && self.is_own(incident));
            (failure, Evidence::Sound)
        } else {
            match one.baseline() {
                Baseline::Healthy => {}
                Baseline::Unhealthy if outage_end == Some(i64::MAX) && one.has_relapsed() => {
                    return Evidence::Shared;
                }
                // A new pod of a release may have been unhealthy only because it lacked the
                // release's content. If it keeps crashing with that content too, it has failed.
                Baseline::Unhealthy
                    if one.pod.part == Part::New && !one.pod.ready && one.failed_starts() > 1 =>
                {
                    return Evidence::Failed(format!("{} keeps crashing", one.pod.name));
                }
                Baseline::Unhealthy if let Some(how) = one.inherited_failure() => {
                    return Evidence::Failed(how);
                }
                Baseline::Unhealthy if self.is_left_behind(one) => {
                    let name = &one.pod.name;
                    return Evidence::Failed(format!("{name} did not recover with the other pods"));
                }
                Baseline::Unhealthy if one.unproven_failure().is_some() => {
                    return Evidence::Suspect;
                }
                Baseline::Unhealthy if !is_steady => return Evidence::Excused,
                Baseline::Unhealthy | Baseline::Unknown => return unproven,
            }
            let counted = self.counted(one);
            let is_down = counted.iter().any(|incident| incident.until.is_none());
            let otherwise = if is_down { Evidence::Suspect } else { unproven };
            (one.failure(&counted), otherwise)
        };
        let Some((incident, how)) = failure else {
            return otherwise;
        };
        // An outage explains why a pod was down, but not why it stays down afterwards. So a pod
        // with fixed content gets the time of a fresh start, and then counts as failed.
        let has_outlasted = |end: i64| {
            let is_down = health.origin.is_some() && incident.until.is_none();
            is_down && health.listed_at >= end.saturating_add(self.starts.expected(one.pod))
        };
        match outage_end.filter(|end| incident.from < *end && !has_outlasted(*end)) {
            Some(_) if is_steady => Evidence::Sound,
            Some(_) => Evidence::Shared,
            None if self.has_old_pods
                && health.listed_at - incident.seen_at < Times::CONFIRMATION =>
            {
                Evidence::Suspect
            }
            None => Evidence::Failed(how),
        }
    }
}

impl<'a> Finding<'a> {
    fn with(&self, wanted: Evidence) -> impl Iterator<Item = Exposure<'a>> {
        let found = self
            .witnesses
            .iter()
            .filter(move |witness| witness.evidence == wanted);
        found.map(|witness| witness.exposure)
    }

    /// The pods that have failed.
    pub fn failed(&self) -> impl Iterator<Item = Exposure<'a>> {
        let failed = self
            .witnesses
            .iter()
            .filter(|witness| witness.failure().is_some());
        failed.map(|witness| witness.exposure)
    }

    fn by_workload(&self) -> BTreeMap<&str, Vec<&Witness<'a>>> {
        let mut all = BTreeMap::<&str, Vec<_>>::new();
        for witness in &self.witnesses {
            let workload = &witness.exposure.pod.health.workload;
            all.entry(workload).or_default().push(witness);
        }
        all
    }

    /// Why the revision is to blame, if more pods have failed than are allowed to, in total or in
    /// one workload.
    #[must_use]
    pub fn blame(&self) -> Option<Verdict> {
        let excess = |whose: &str, pods: &[&Witness<'_>], allowed: usize| {
            let failures = || pods.iter().filter_map(|pod| pod.failure());
            let (failed, total) = (failures().count(), pods.len());
            (failed > allowed).then(|| {
                let how = name_list(failures());
                if self.is_protected {
                    return how;
                }
                format!(
                    "{failed} of {total} pods{whose} failed with it (allowed: {allowed}): {how}"
                )
            })
        };
        let reason = excess("", &Vec::from_iter(&self.witnesses), self.allowed).or_else(|| {
            let mut named = self.by_workload().into_iter();
            named.find_map(|(name, pods)| {
                let allowed = self.allowed_each.at_most(pods.len());
                excess(&format!(" of {name}"), &pods, allowed).filter(|_| !name.is_empty())
            })
        })?;
        Some(Verdict {
            cause: self.cause(),
            reason,
        })
    }

    /// The same evidence, with no failure allowed.
    #[must_use]
    pub fn without_tolerance(self) -> Self {
        Self { allowed: 0, ..self }
    }

    /// Whether the pods that have failed were down before they got the revision, and have not
    /// started on it since. Such pods might have stayed down on any files.
    #[must_use]
    pub fn has_only_old_failures(&self) -> bool {
        let was_broken = |failed: Exposure<'_>| {
            !failed.is_judged_by_start()
                && failed.baseline() == Baseline::Unhealthy
                && !failed.has_crashed_anew()
        };
        self.has_failures() && self.failed().all(was_broken)
    }

    /// Whether each pod that has failed had its first crash while the API server was down. Such a
    /// pod may have ended because it had lost a lock or an election.
    #[must_use]
    pub fn has_crashed_in_outage(&self, sight: &Sight) -> bool {
        let began_in_outage = |failed: Exposure<'_>| {
            let first = failed.incidents().find(|incident| incident.is_crash());
            first.is_some_and(|crash| sight.had_outage_at(crash.from))
        };
        self.has_failures() && self.failed().all(began_in_outage)
    }

    /// Names the gate `podsReady` in one of its verdicts. The user of a protected workload does not
    /// know of that gate, so it is not named there.
    #[must_use]
    pub fn by_gate(&self, gate: &str, verdict: Verdict) -> Verdict {
        if self.is_protected {
            verdict
        } else {
            verdict.within(&format!("gate {gate}"))
        }
    }

    fn cause(&self) -> RollbackCause {
        let has_worked = |failed: Exposure<'_>| {
            !failed.is_judged_by_start() || Exposure { since: 0, ..failed }.has_worked()
        };
        let mut failed = self
            .witnesses
            .iter()
            .filter(|witness| witness.failure().is_some());
        if !self.failed().any(has_worked) {
            RollbackCause::NeverWorked
        } else if failed.all(|witness| witness.crashes > 0) {
            RollbackCause::Crashed
        } else {
            RollbackCause::Unready
        }
    }

    /// Describes the pods if all have started with the revision, and keep crashing. With a new pod
    /// spec, such pods give no [`Self::blame`].
    #[must_use]
    pub fn failed_starts(&self) -> Option<String> {
        let keeps_crashing = |one: &Exposure<'_>| {
            let counts = |second| Some(second) >= self.judged_until && self.window.covers(second);
            let crashes =
                (one.incidents()).filter(|crash| crash.exit.is_some() && counts(crash.from));
            let has_read_them =
                one.has_started_with_files() && one.pod.health.lacks_files.is_none();
            has_read_them && !one.pod.ready && crashes.count() > 1
        };
        let pods = || self.witnesses.iter().map(|witness| &witness.exposure);
        (self.witnesses.len() > self.allowed && pods().all(keeps_crashing)).then(|| {
            let names = name_list(pods().map(|one| one.pod.name.as_str()));
            format!("all pods started with it and keep crashing: {names}")
        })
    }

    /// Whether the revision is to blame, or may be within seconds.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.failed().count() + self.with(Evidence::Suspect).count() > self.allowed
    }

    /// Whether the failures roll back a revision outside its bake time: most pods of a workload
    /// have failed, or a quarter of them have crashed. One stray crash is never enough.
    #[must_use]
    pub fn is_grave(&self) -> bool {
        self.by_workload().into_values().any(|mut pods| {
            pods.retain(|pod| pod.evidence != Evidence::Excused);
            let total = pods.len();
            pods.retain(|pod| pod.failure().is_some());
            let crashes: usize = pods.iter().map(|pod| pod.crashes).sum();
            let crashed = pods.iter().filter(|pod| pod.crashes > 0).count();
            let is_stray = crashes == 1
                && matches!(pods[..], [only] if down_for(only.exposure.pod) < Times::STRAY);
            let have_most_failed = pods.len() * 2 > total && !is_stray;
            let have_many_crashed = crashes > 1 && crashed * 4 >= total;
            have_most_failed || have_many_crashed
        })
    }

    /// The time in which incidents count for pods that follow the published Secret.
    #[must_use]
    pub const fn window(&self) -> Window {
        self.window
    }

    /// Whether a pod has failed.
    #[must_use]
    pub fn has_failures(&self) -> bool {
        self.failed().next().is_some()
    }

    /// Whether a pod with fixed content is down, and has never been healthy.
    #[must_use]
    pub fn cannot_start(&self) -> bool {
        self.failed().any(|Exposure { pod, .. }| {
            let start = pod.health.start;
            pod.health.origin.is_some()
                && !pod.ready
                && (start.ready.is_none() || start.crashes > 1)
        })
    }

    /// Describes the pods that have failed together with the pods without the revision, if more
    /// pods have failed than are allowed to.
    #[must_use]
    pub fn shared_failure(&self) -> Option<Verdict> {
        let shared = self.with(Evidence::Shared).count();
        (shared > 0 && shared + self.failed().count() > self.allowed).then(|| {
            let names = name_list(self.with(Evidence::Shared).map(|one| one.pod.name.as_str()));
            Verdict {
                cause: RollbackCause::SharedOutage,
                reason: format!("the other pods failed together with its own: {names}"),
            }
        })
    }

    /// The pods that had worked before the revision, each with whether it is in trouble now. Those
    /// in trouble come first.
    #[must_use]
    pub fn exposed(&self) -> Vec<(&'a Pod, bool)> {
        let all = self.witnesses.iter();
        let all = all.filter(|witness| witness.evidence != Evidence::Excused);
        let mut all: Vec<_> = all
            .map(|witness| (witness.exposure.pod, witness.evidence != Evidence::Sound))
            .collect();
        all.sort_by_key(|(_, is_troubled)| !is_troubled);
        all
    }

    /// Whether pods run, and none is known to have read the revision.
    #[must_use]
    pub fn is_untried(&self) -> bool {
        let mut read = self
            .witnesses
            .iter()
            .filter_map(|witness| witness.exposure.has_read());
        read.next() == Some(false) && !read.any(|has_read| has_read)
    }

    /// Whether the pods cannot judge the revision now, for a reason that is not the revision's
    /// fault.
    #[must_use]
    pub fn is_held(&self) -> bool {
        let waiting = self
            .with(Evidence::Excused)
            .filter(|exposure| !exposure.has_relapsed());
        let of_release = || {
            let all = self.witnesses.iter().map(|witness| witness.exposure.pod);
            all.filter(|pod| pod.part == Part::New)
        };
        let lacks_image = of_release().next().is_some()
            && of_release().all(|pod| pod.health.first_start.is_none());
        lacks_image || !self.witnesses.is_empty() && waiting.count() == self.witnesses.len()
    }

    /// Those of these pods that only have to be ready. During a release some new pod is nearly
    /// always starting, and would keep the gate waiting. So starting pods are left out once a new
    /// pod of their workload is ready.
    #[must_use]
    pub fn witnesses(&self, pods: &[&'a Pod]) -> Vec<&'a Pod> {
        let others = self.witnesses.iter();
        let others = others.filter(|witness| witness.evidence != Evidence::Sound);
        let others: BTreeSet<_> = others.map(|witness| &witness.exposure.pod.uid).collect();
        let is_new = |pod: &Pod| pod.part == Part::New;
        let running = pods.iter().filter(|pod| is_new(pod) && pod.ready);
        let running: BTreeSet<_> = running.map(|pod| &pod.health.workload).collect();
        let follows_others = |pod: &Pod| {
            let is_starting = pod.health.start.ready.is_none() && pod.health.crashes() == 0;
            is_new(pod) && is_starting && !pod.ready && running.contains(&pod.health.workload)
        };
        pods.iter()
            .copied()
            .filter(|pod| !others.contains(&pod.uid) && !follows_others(pod))
            .collect()
    }

    /// What the gate waits for, besides the readiness of the witnesses.
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        let about = |evidence, text: &str| {
            let names = name_list(self.with(evidence).map(|pod| pod.pod.name.as_str()));
            (!names.is_empty()).then(|| format!("{text}: {names}"))
        };
        let is_sound = |witness: &&Witness<'_>| witness.evidence == Evidence::Sound;
        let lost_workload = || {
            let all = self.by_workload().into_values();
            let mut lost = all.filter(|pods| !pods.iter().any(is_sound)).flatten();
            lost.find_map(|pod| pod.failure().map(str::to_owned))
        };
        let unwitnessed = || {
            let text = "held, since its pods were unhealthy before it";
            let has_no_witness = self.with(Evidence::Sound).next().is_none();
            about(Evidence::Excused, text).filter(|_| has_no_witness)
        };
        about(Evidence::Shared, "failed like the pods without it")
            .or_else(|| about(Evidence::Suspect, "not ready"))
            .or_else(|| about(Evidence::Doubtful, "crashed lately"))
            .or_else(unwitnessed)
            .or_else(lost_workload)
    }
}
