//! The kinds of violations that are known limits. Each has a reason, and a condition on the history
//! that is as narrow as that reason.

use std::time::Duration;

use crate::{
    history::{History, Occurrence, PodView, Timeline},
    invariants::Violation,
    scenario::{Event, Role, Scenario},
    time::{BAKE_TIME, seconds},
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
    /// Admission refuses copies, so the workload runs unprotected.
    CopiesRefused,
    /// The webhook fails open, so a pod that is created without its answer uses the sources.
    OperatorAway,
    /// The played pods were late by more than the operator's shortest window.
    MachineStoodStill,
}

impl Exception {
    pub const ALL: [Self; 6] = [
        Self::ReleaseWithBadContent,
        Self::RecreatedOnBadContent,
        Self::CrashDuringRollout,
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
            Self::CopiesRefused => keeps_bad_content && scenario.workload.refuses_copies,
            Self::OperatorAway => match violation {
                Violation::DownLonger { excess } => *excess <= history.operator_absence,
                Violation::BadChangeStays
                | Violation::RolledBackOverRejectedContent
                | Violation::BakeNeverEnds => history.has_missed_webhook,
                _ => false,
            },
            Self::MachineStoodStill => history.lag > SHORTEST_WINDOW,
        }
    }
}

const fn is_release(occurrence: &Occurrence) -> bool {
    matches!(occurrence.event, Event::Release { .. } | Event::Downgrade)
}

/// Whether this is a rollout by the user at which the same bad settings have crashed a plain pod,
/// and have yet to crash a protected one.
fn precedes_the_crash(history: &History, rollout: &Occurrence) -> bool {
    let crashes = |twin: &Timeline| {
        let pods = twin.at(rollout.at).pods.iter();
        let flawed = pods.filter(|pod| pod.content.is_some_and(|content| content.flaw.is_some()));
        flawed.map(|pod| pod.crashes).max()
    };
    (is_release(rollout) || rollout.event == Event::Restart)
        && crashes(&history.plain) > Some(0)
        && crashes(&history.protected) == Some(0)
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
