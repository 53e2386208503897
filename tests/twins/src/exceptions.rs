//! The kinds of violations that are known limits. Each has a reason, and a condition on the history
//! that is as narrow as that reason.

use std::{ops::Range, time::Duration};

use crate::{
    history::{History, Moment, Occurrence, PodView},
    invariants::{Violation, is_down},
    scenario::{Event, Role, Scenario},
    time::{BAKE_TIME, Time, seconds},
};

/// The shortest window of the operator, which is the time for which a pod may be unready.
const SHORTEST_WINDOW: Duration = seconds(10);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Exception {
    /// New containers have met bad settings before any verdict, or within their bake time. No old
    /// content is known to suit them, so the release is halted or reported, and its pods stay.
    ReleaseWithBadContent,
    /// A recreated workload starts on the sources as they are.
    RecreatedOnBadContent,
    /// A lone change reaches the protected twin later. So a late crash can come after the user's
    /// next rollout has taken a member away, while it has stalled that rollout in the plain twin.
    CrashDuringRollout,
    /// For the same reason, workers end their runs at other times than their twins. An outage of
    /// the database can therefore meet the start of a run in one twin alone.
    OutageBetweenRuns,
    /// A change has failed in an outage that ended just as the old content was restored. Another
    /// try would end the only pods that serve, so it is left to a person.
    NoPodToSpare,
    /// Admission refuses copies, so the workload runs unprotected.
    CopiesRefused,
    /// A stopped operator ends no outage, and a workload that is recreated without its webhook
    /// lacks its stamp. A release that begins then gets no canary, which happens when another
    /// scenario has stopped the shared operator. The state at the end has no such excuse.
    OperatorAway,
    /// The played pods were late by more than the operator's shortest window.
    MachineStoodStill,
}

impl Exception {
    pub const ALL: [Self; 8] = [
        Self::ReleaseWithBadContent,
        Self::RecreatedOnBadContent,
        Self::CrashDuringRollout,
        Self::OutageBetweenRuns,
        Self::NoPodToSpare,
        Self::CopiesRefused,
        Self::OperatorAway,
        Self::MachineStoodStill,
    ];

    pub fn find(scenario: &Scenario, history: &History, violation: &Violation) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|exception| exception.covers(scenario, history, violation))
    }

    fn covers(self, scenario: &Scenario, history: &History, violation: &Violation) -> bool {
        let keeps_bad_content = *violation == Violation::BadChangeStays;
        let mut over_bad_content =
            (history.occurrences.iter()).filter(|occurrence| occurrence.content.flaw.is_some());
        match self {
            Self::ReleaseWithBadContent => {
                let is_unjudged_release = |occurrence: &Occurrence| {
                    let status = &history.protected.at(occurrence.at).status;
                    (is_release(occurrence) && !status.is_rolled_back())
                        || joins_a_release(history, occurrence)
                };
                keeps_bad_content && over_bad_content.any(is_unjudged_release)
            }
            Self::RecreatedOnBadContent => {
                keeps_bad_content
                    && over_bad_content.any(|occurrence| occurrence.event == Event::Recreation)
            }
            Self::CrashDuringRollout => {
                matches!(violation, Violation::DownLonger { .. })
                    && scenario.application.role == Role::QuorumMember
                    && (history.occurrences.iter()).any(|event| precedes_the_crash(history, event))
            }
            Self::OutageBetweenRuns => {
                matches!(violation, Violation::DownLonger { .. })
                    && matches!(scenario.application.role, Role::Worker { .. })
                    && is_down_only_by_outages(scenario, history)
            }
            Self::NoPodToSpare => {
                *violation == Violation::GoodChangeLost
                    && scenario.config.is_none()
                    && !scenario.workload.can_spare_a_pod()
                    && outages(history).any(|outage| ends_with_a_rollback(history, &outage))
            }
            Self::CopiesRefused => keeps_bad_content && scenario.workload.refuses_copies,
            Self::OperatorAway => match violation {
                Violation::DownLonger { excess } => *excess <= history.operator_absence,
                Violation::NeedlessRestart => history.has_missed_webhook,
                Violation::HaltLeaks | Violation::CanaryTooLarge => begins_unattended(history),
                _ => false,
            },
            Self::MachineStoodStill => history.lag > SHORTEST_WINDOW,
        }
    }
}

/// Whether a bad release was applied while the operator was stopped.
fn begins_unattended(history: &History) -> bool {
    history.occurrences.iter().any(|occurrence| {
        matches!(
            occurrence.event,
            Event::FailingRequests | Event::BadVariable
        ) && (history.absences.iter()).any(|absence| absence.contains(&occurrence.at))
    })
}

const fn is_release(occurrence: &Occurrence) -> bool {
    matches!(occurrence.event, Event::Release { .. } | Event::Downgrade)
}

/// Whether this begins a rollout at a time when bad settings have stalled the plain twin, and have
/// yet to crash a protected pod.
fn precedes_the_crash(history: &History, rollout: &Occurrence) -> bool {
    let [plain, protected] = [&history.plain, &history.protected].map(|twin| twin.at(rollout.at));
    let crashes = |twin: &Moment| {
        let flawed = twin.pods.iter().filter(|pod| pod.has_flaw());
        flawed.map(|pod| pod.crashes).max()
    };
    let is_rollout =
        is_release(rollout) || matches!(rollout.event, Event::Restart | Event::Rotation { .. });
    let is_stalled = crashes(plain) > Some(0)
        || (crashes(plain).is_some() && plain.serving() < protected.serving());
    is_rollout && is_stalled && crashes(protected) == Some(0)
}

fn outages(history: &History) -> impl Iterator<Item = Range<Time>> {
    (history.occurrences.iter()).filter_map(|occurrence| match occurrence.event {
        Event::Outage { seconds: length } => Some(occurrence.at..occurrence.at + seconds(length)),
        _ => None,
    })
}

/// Whether the protected twin went down only in outages, and kept its pods while it was down.
fn is_down_only_by_outages(scenario: &Scenario, history: &History) -> bool {
    let moments = history.protected.between(history.began, history.ended);
    let mut down = (moments.windows(2)).filter(|pair| is_down(scenario, &pair[1]));
    down.all(|pair| {
        let has_cause = is_down(scenario, &pair[0])
            || outages(history).any(|outage| outage.contains(&pair[1].at));
        has_cause && !pair[1].is_in_flux()
    })
}

/// Whether a change was taken back in this outage or just after it, and the old content has worked.
fn ends_with_a_rollback(history: &History, outage: &Range<Time>) -> bool {
    let until = outage.end + SHORTEST_WINDOW;
    let mut pairs = history.protected.between(outage.start, until).windows(2);
    let rollback =
        pairs.rfind(|pair| !pair[0].status.is_rolled_back() && pair[1].status.is_rolled_back());
    rollback.is_some_and(|pair| {
        let later = history.protected.between(pair[1].at, until).iter();
        let mut pods = later.flat_map(|moment| &moment.pods);
        pods.all(|pod| pod.seen_at < pair[1].at || pod.crashes <= 1)
    })
}

/// Whether this is a bad change that came before a pod of the last release had worked for the bake
/// time.
fn joins_a_release(history: &History, change: &Occurrence) -> bool {
    let mut earlier = (history.occurrences.iter()).filter(|earlier| earlier.at < change.at);
    let Some(release) = earlier.rfind(|earlier| is_release(earlier)) else {
        return false;
    };
    let works = |pod: &PodView| pod.seen_at >= release.at && pod.serves();
    let mut since = history.protected.between(release.at, change.at).iter();
    let first = since.find(|moment| moment.pods.iter().any(works));
    matches!(change.event, Event::BadChange(_))
        && first.is_none_or(|first| change.at <= first.at + BAKE_TIME + history.lag)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Activity,
        invariants::tests::{BAD, OLD, history, moment, scenario},
        scenario::Strategy,
    };

    #[test]
    fn an_exception_needs_its_event_and_its_violation() {
        let scenario = scenario(Strategy::Surge);
        for (event, exception) in [
            (Event::Restart, None),
            (Event::Revocation, None),
            (Event::Recreation, Some(Exception::RecreatedOnBadContent)),
        ] {
            let mut history = history(BAD, &[], &[]);
            history.occurrences[0].event = event;
            let find = |violation| Exception::find(&scenario, &history, &violation);
            assert_eq!(find(Violation::BadChangeStays), exception);
            assert_eq!(find(Violation::GoodChangeLost), None);
        }
    }

    #[test]
    fn a_crash_is_excepted_only_if_a_rollout_has_overtaken_it() {
        let mut scenario = scenario(Strategy::Surge);
        scenario.application.role = Role::QuorumMember;
        let find = |crashes| {
            let [protected, plain] = [crashes, 1].map(|crashes| {
                let mut moment = moment(0, &[(Activity::Ready, BAD)], "");
                moment.pods[0].crashes = crashes;
                [moment]
            });
            let mut history = history(BAD, &protected, &plain);
            history.occurrences[0].event = Event::Restart;
            let excess = seconds(1);
            Exception::find(&scenario, &history, &Violation::DownLonger { excess })
        };
        assert_eq!(
            [0, 1].map(find),
            [Some(Exception::CrashDuringRollout), None]
        );
    }

    #[test]
    fn a_stopped_operator_excuses_only_a_release_that_begins_without_it() {
        let find = |stop| {
            let mut history = history(OLD, &[], &[]);
            (history.occurrences[0].event, history.occurrences[0].at) =
                (Event::FailingRequests, seconds(3));
            history.absences.push(seconds(stop)..seconds(stop + 12));
            Exception::find(
                &scenario(Strategy::Default),
                &history,
                &Violation::HaltLeaks,
            )
        };
        assert_eq!([1, 5].map(find), [Some(Exception::OperatorAway), None]);
    }

    fn in_an_outage(protected: &[Moment]) -> History {
        let mut history = history(OLD, protected, &[]);
        history.occurrences[0].event = Event::Outage { seconds: 15 };
        history
    }

    #[test]
    fn an_outage_explains_only_the_downtime_of_workers_that_stay() {
        let mut scenario = scenario(Strategy::Surge);
        scenario.application.role = Role::Worker {
            recycle_seconds: 30,
        };
        let find = |(second, activity)| {
            let moments = [(0, Activity::Ready), (second, activity)]
                .map(|(second, activity)| moment(second, &[(activity, OLD)], ""));
            let violation = Violation::DownLonger { excess: seconds(1) };
            Exception::find(&scenario, &in_an_outage(&moments), &violation)
        };
        let (crashed, replaced) = (Activity::Crashed, Activity::Terminating);
        assert_eq!(
            [(5, crashed), (20, crashed), (5, replaced)].map(find),
            [Some(Exception::OutageBetweenRuns), None, None]
        );
    }

    #[test]
    fn a_change_may_be_lost_only_to_the_end_of_an_outage_without_a_spare_pod() {
        let find = |(strategy, second, activity)| {
            let mut restored = moment(second + 1, &[(activity, OLD)], "RolledBack");
            restored.pods[0].seen_at = restored.at;
            let history = in_an_outage(&[moment(second, &[], "RolledBack"), restored]);
            Exception::find(&scenario(strategy), &history, &Violation::GoodChangeLost)
        };
        let cases = [
            (Strategy::Recreate, 12, Activity::Ready),
            (Strategy::Surge, 12, Activity::Ready),
            (Strategy::Recreate, 40, Activity::Ready),
            (Strategy::Recreate, 12, Activity::Crashed),
        ];
        assert_eq!(
            cases.map(find),
            [Some(Exception::NoPodToSpare), None, None, None]
        );
    }

    #[test]
    fn a_bad_change_is_a_part_of_a_release_only_in_its_bake_time() {
        let find = |second| {
            let mut history = history(BAD, &[moment(5, &[(Activity::Ready, OLD)], "")], &[]);
            history.occurrences[0].at = seconds(second);
            let release = Occurrence {
                at: seconds(0),
                event: Event::Release {
                    with_good_change: false,
                },
                content: OLD,
            };
            history.occurrences.insert(0, release);
            Exception::find(
                &scenario(Strategy::Surge),
                &history,
                &Violation::BadChangeStays,
            )
        };
        let joined = Some(Exception::ReleaseWithBadContent);
        assert_eq!([3, 14, 16].map(find), [joined, joined, None]);
    }
}
