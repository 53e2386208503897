//! The invariants, as pure functions of a history. docs/development/twins.md states them.

mod canary;
mod configs;
mod endings;
mod outages;
mod releases;
mod sets;
mod sources;
mod starts;
#[cfg(test)]
pub mod tests;

use std::{collections::BTreeSet, time::Duration};

use crate::{
    history::{History, Moment, Occurrence, PodView, Timeline},
    scenario::{Content, Defect, Event, Scenario},
    time::PROBE_PERIOD,
};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Invariant {
    Downtime,
    Endings,
    GoodChange,
    BadChange,
    Status,
    Restarts,
    Halts,
    Tool,
}

impl Invariant {
    pub const ALL: [Self; 8] = [
        Self::Downtime,
        Self::Endings,
        Self::GoodChange,
        Self::BadChange,
        Self::Status,
        Self::Restarts,
        Self::Halts,
        Self::Tool,
    ];

    pub const fn title(self) -> &'static str {
        match self {
            Self::Downtime => "1. Not down longer than the twin",
            Self::Endings => "2. Pods are ended only as allowed",
            Self::GoodChange => "3. A good change arrives",
            Self::BadChange => "4. A bad change ends",
            Self::Status => "5. The status is true",
            Self::Restarts => "6. Nothing restarts without a change",
            Self::Halts => "7. A halt does no harm",
            Self::Tool => "8. The tool gets a true answer",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Violation {
    /// The time by which the protected twin was down longer, beyond the tolerance.
    DownLonger {
        excess: Duration,
    },
    StaysDown,
    /// Pods that the twin has are not even created.
    PodsMissing,
    ReadyPodDeleted {
        pod: String,
    },
    MemberEndedWhileOthersAreDown {
        pod: String,
    },
    StartCutShort {
        pod: String,
    },
    TwoPodsEndedAtOnce {
        pod: String,
    },
    /// A good change has taken more pods of a set out of service than its strategy allows.
    TooManyPodsEnded,
    /// A pod was ended for a config without the health gate, or although nothing was broken.
    NeedlessEviction {
        pod: String,
    },
    GoodChangeLost,
    /// The pods lack the image that their twins have.
    ReleaseLost,
    /// A new pod has crashed for lack of the settings that came with it.
    ReleaseStartsOnOldFiles,
    /// The config is ready and has no warning, although a program has started on older settings
    /// than its twin.
    SilentOlderStart,
    /// A config's newest password has become valid, and has not reached all pods.
    PasswordLost,
    /// The bad settings of a Canary were on several pods at once.
    BadChangeSpreads,
    /// A canary has kept bad settings although no operator could confirm its step.
    CanaryOutlastsOutage,
    /// A protected Deployment has lost a healthy pod to one with bad settings.
    HealthyPodReplaced,
    /// The only serving pod has got bad settings in place of a lost canary.
    LastPodTaken,
    /// `Ready` has stayed True while bad settings kept all pods from serving.
    GreenOverBrokenService,
    BakeNeverEnds,
    BadChangeStays,
    GreenWithoutPods,
    RolledBackOverRejectedContent,
    /// Rejected settings or a halt keep a later password from the pods.
    RotationBlocked,
    NeedlessRestart,
    TooManyPods,
    /// A bad release has cost more old pods than its first batch may.
    HaltLeaks,
    CanaryTooLarge,
    GreenOverBadRelease,
    GoodReleaseHalted,
    HaltServesLess,
    FalseSuccess,
    GoodReleaseFailed,
    RollbackFailedOnOldVerdict,
}

impl Violation {
    pub const fn invariant(&self) -> Invariant {
        match self {
            Self::DownLonger { .. } | Self::StaysDown | Self::PodsMissing => Invariant::Downtime,
            Self::ReadyPodDeleted { .. }
            | Self::MemberEndedWhileOthersAreDown { .. }
            | Self::StartCutShort { .. }
            | Self::NeedlessEviction { .. }
            | Self::TooManyPodsEnded
            | Self::TwoPodsEndedAtOnce { .. } => Invariant::Endings,
            Self::GoodChangeLost
            | Self::ReleaseLost
            | Self::ReleaseStartsOnOldFiles
            | Self::PasswordLost
            | Self::BakeNeverEnds
            | Self::RotationBlocked => Invariant::GoodChange,
            Self::BadChangeStays
            | Self::BadChangeSpreads
            | Self::CanaryOutlastsOutage
            | Self::HealthyPodReplaced
            | Self::LastPodTaken
            | Self::HaltLeaks
            | Self::CanaryTooLarge => Invariant::BadChange,
            Self::GreenWithoutPods
            | Self::GreenOverBadRelease
            | Self::GreenOverBrokenService
            | Self::SilentOlderStart
            | Self::RolledBackOverRejectedContent => Invariant::Status,
            Self::NeedlessRestart | Self::TooManyPods => Invariant::Restarts,
            Self::GoodReleaseHalted | Self::HaltServesLess => Invariant::Halts,
            Self::FalseSuccess | Self::GoodReleaseFailed | Self::RollbackFailedOnOldVerdict => {
                Invariant::Tool
            }
        }
    }
}

pub fn violations(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let mut found = End::of(scenario, history).violations();
    found.extend(longer_downtime(scenario, history));
    found.extend(sources::too_many_pods(scenario, history));
    found.extend(outages::violation(scenario, history));
    if let Some(config) = scenario.config {
        found.extend(configs::violations(scenario, config, history));
        found.extend(starts::violations(scenario, history));
        return found;
    }
    found.extend(endings::violations(scenario, history));
    found.extend(sources::needless_restart(history));
    found.extend(canary::violations(scenario, history));
    found.extend(sets::violation(scenario, history));
    found.extend(releases::violations(scenario, history));
    found
}

pub fn is_down(scenario: &Scenario, moment: &Moment) -> bool {
    let works = |pod: &&PodView| pod.serves() && !pod.fails_requests;
    moment.pods.iter().filter(works).count() < scenario.application.needed_pods()
}

pub fn downtime(scenario: &Scenario, history: &History, twin: &Timeline) -> Duration {
    history.time_with(twin, |moment| is_down(scenario, moment))
}

/// Beside two probe periods, each outage may last longer by the lag that was measured. The pods of
/// a bad release get no credit for outlasting a revocation, if they fail each request.
fn longer_downtime(scenario: &Scenario, history: &History) -> Option<Violation> {
    let pairs = (history.protected.between(history.began, history.ended)).windows(2);
    let outages = pairs.filter(|pair| !is_down(scenario, &pair[0]) && is_down(scenario, &pair[1]));
    let lag: Duration = outages.map(|_| history.lag).sum();
    let fails_each_request = |twin: &Moment| {
        twin.live_pods()
            .all(|pod| pod.defect == Some(Defect::Requests))
    };
    let of_plain = history.time_with(&history.plain, |twin| {
        is_down(scenario, twin) || (scenario.has(Event::Revocation) && fails_each_request(twin))
    });
    let of_config = (scenario.config).map(|_| configs::allowance(scenario, history));
    let allowed = of_plain + 2 * PROBE_PERIOD + lag + of_config.unwrap_or_default();
    let excess = downtime(scenario, history, &history.protected).checked_sub(allowed)?;
    Some(Violation::DownLonger { excess })
}

fn is_release_stalled(occurrences: &[Occurrence], twin: &Moment) -> bool {
    let mut all = occurrences.iter();
    let last = all.rfind(|occurrence| matches!(occurrence.event, Event::Release { .. }));
    last.is_some_and(|release| twin.live_pods().all(|pod| pod.seen_at < release.at))
}

/// Both twins, once the events are over.
pub struct End<'a> {
    pub scenario: &'a Scenario,
    /// What the sources hold.
    pub newest: Content,
    pub protected: &'a Moment,
    pub plain: &'a Moment,
    /// Whether the newest password must reach the pods, although the settings are rejected.
    is_rotation_due: bool,
    /// Whether the last release has got no pod in the plain twin, as beside a lost node.
    is_release_stalled: bool,
}

impl<'a> End<'a> {
    pub fn of(scenario: &'a Scenario, history: &'a History) -> Self {
        Self::after(
            scenario,
            &history.occurrences,
            [&history.protected, &history.plain],
        )
    }

    pub fn after(
        scenario: &'a Scenario,
        occurrences: &[Occurrence],
        [protected, plain]: [&'a Timeline; 2],
    ) -> Self {
        Self {
            scenario,
            newest: (occurrences.last().map_or_default(|last| last.content)),
            protected: protected.last(),
            plain: plain.last(),
            is_rotation_due: sources::is_rotation_due(occurrences, protected),
            is_release_stalled: is_release_stalled(occurrences, plain.last()),
        }
    }

    /// Whether a twin serves, and all its pods work with the newest content.
    pub fn is_well_on_newest(&self, twin: &Moment) -> bool {
        let is_well = |pod: &PodView| pod.serves() && pod.content == Some(self.newest);
        self.newest.flaw.is_none() && !is_down(self.scenario, twin) && twin.live_pods().all(is_well)
    }

    /// Whether a twin serves, and none of its pods has bad settings.
    pub fn is_rid_of_flaws(&self, twin: &Moment) -> bool {
        !is_down(self.scenario, twin) && !twin.live_pods().any(PodView::has_flaw)
    }

    /// Whether there is nothing to wait for. A status that names a wait is given time to end it.
    pub fn is_settled(&self) -> bool {
        let lags = self.is_well_on_newest(self.plain) && !self.is_well_on_newest(self.protected);
        !lags && self.violations().is_empty()
    }

    /// Whether the same pods are down as in the twin, and all others have good, newest content. A
    /// StatefulSet does not replace a pod of a bad release that is down, even after a rollback.
    fn is_stuck_like_twin(&self) -> bool {
        let failing = |twin: &Moment| -> BTreeSet<_> {
            let down = twin.live_pods().filter(|pod| !pod.serves());
            down.map(|pod| (pod.name.clone(), pod.image.clone()))
                .collect()
        };
        let is_down_or_current = |pod: &PodView| !pod.serves() || pod.content == Some(self.newest);
        self.scenario.has_deploy()
            && self.newest.flaw.is_none()
            && self.protected.live_pods().all(is_down_or_current)
            && !failing(self.plain).is_empty()
            && failing(self.protected) == failing(self.plain)
    }

    fn violations(&self) -> Vec<Violation> {
        let (protected, status) = (self.protected, &self.protected.status);
        let is_down = is_down(self.scenario, protected);
        let is_twin_well = self.is_well_on_newest(self.plain);
        let has_arrived = self.is_well_on_newest(protected);
        let has_flaw = protected.live_pods().any(PodView::has_flaw);
        let has_newest = (protected.live_pods()).any(|pod| pod.content == Some(self.newest));
        // A twin with bad settings may serve between two crashes.
        let stays_down = is_down && self.is_rid_of_flaws(self.plain);
        let has_config = self.scenario.config.is_some();
        let is_lost = if has_config {
            self.newest.flaw.is_none() && !has_arrived && !self.is_stuck_like_twin()
        } else {
            is_twin_well && !has_arrived && !status.names_a_wait()
        };
        let awaits_a_pod = self.is_release_stalled && status.names_a_wait();
        let lacks_pods = is_twin_well && protected.pods.len() < self.plain.serving();
        let has_old_password = (protected.live_pods().filter_map(|pod| pod.content))
            .any(|content| content.password != self.newest.password);
        let loss = if has_config && has_old_password {
            Violation::PasswordLost
        } else {
            Violation::GoodChangeLost
        };
        let lacks_image = (self.plain.live_pods().next())
            .is_some_and(|twin| protected.live_pods().any(|pod| pod.image != twin.image));
        let checks = [
            (
                self.is_rotation_due && has_old_password,
                Violation::RotationBlocked,
            ),
            (releases::stays_halted(self), Violation::GoodReleaseHalted),
            (lacks_pods, Violation::PodsMissing),
            (stays_down, Violation::StaysDown),
            (is_lost, loss),
            (
                self.scenario.has_deploy() && is_twin_well && lacks_image,
                Violation::ReleaseLost,
            ),
            (
                is_twin_well && has_arrived && status.is_baking && !awaits_a_pod,
                Violation::BakeNeverEnds,
            ),
            (
                has_flaw && !self.is_stuck_like_twin(),
                Violation::BadChangeStays,
            ),
            (status.is_green() && is_down, Violation::GreenWithoutPods),
            (
                status.is_rolled_back() && (has_newest || has_flaw),
                Violation::RolledBackOverRejectedContent,
            ),
        ];
        let broken = checks.into_iter().filter(|(is_broken, _)| *is_broken);
        broken.map(|(_, violation)| violation).collect()
    }
}
