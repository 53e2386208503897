//! The kinds of violations that are known limits. Each has a reason, and a condition on the history
//! that is as narrow as that reason.

use std::time::Duration;

use crate::{
    history::{History, Occurrence},
    invariants::{Invariant, Violation},
    scenario::{Event, Scenario},
    time::seconds,
};

/// The shortest window of the operator, which is the time for which a pod may be unready.
const SHORTEST_WINDOW: Duration = seconds(10);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Exception {
    /// One hash covers all sources, so rejected settings keep a later password from the pods.
    SourcesJudgedTogether,
    /// New containers have met bad settings before any verdict. No old content is known to suit
    /// them, so the failure is only reported.
    ReleaseWithBadContent,
    /// A recreated workload starts on the sources as they are.
    RecreatedOnBadContent,
    /// Admission refuses copies, so the workload runs unprotected.
    CopiesRefused,
    /// The webhook fails open, so a pod that is created without its answer uses the sources.
    OperatorAway,
    /// The played pods were late by more than the operator's shortest window.
    MachineStoodStill,
}

impl Exception {
    pub const ALL: [Self; 6] = [
        Self::SourcesJudgedTogether,
        Self::ReleaseWithBadContent,
        Self::RecreatedOnBadContent,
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
        let is_downtime = violation.invariant() == Invariant::Downtime;
        let mut over_bad_content =
            (history.occurrences.iter()).filter(|occurrence| occurrence.content.flaw.is_some());
        match self {
            Self::SourcesJudgedTogether => {
                let is_blocked = |occurrence: &Occurrence| occurrence.event == Event::Revocation;
                (is_downtime || keeps_bad_content) && over_bad_content.any(is_blocked)
            }
            Self::ReleaseWithBadContent => {
                let is_unjudged_release = |occurrence: &Occurrence| {
                    let status = &history.protected.at(occurrence.at).status;
                    matches!(occurrence.event, Event::Release { .. }) && !status.is_rolled_back()
                };
                keeps_bad_content && over_bad_content.any(is_unjudged_release)
            }
            Self::RecreatedOnBadContent => {
                keeps_bad_content
                    && over_bad_content.any(|occurrence| occurrence.event == Event::Recreation)
            }
            Self::CopiesRefused => keeps_bad_content && scenario.workload.refuses_copies,
            Self::OperatorAway => match violation {
                Violation::DownLonger { excess } => *excess <= history.operator_absence,
                Violation::BadChangeStays | Violation::RolledBackOverRejectedContent => {
                    history.has_missed_webhook
                }
                _ => false,
            },
            Self::MachineStoodStill => history.lag > SHORTEST_WINDOW,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        invariants::tests::{BAD, history, scenario},
        scenario::Strategy,
    };

    #[test]
    fn an_exception_needs_its_event_and_its_violation() {
        let scenario = scenario(Strategy::Surge);
        for (event, exception) in [
            (Event::Restart, None),
            (Event::Revocation, Some(Exception::SourcesJudgedTogether)),
            (Event::Recreation, Some(Exception::RecreatedOnBadContent)),
        ] {
            let mut history = history(BAD, &[], &[]);
            history.occurrences[0].event = event;
            let find = |violation| Exception::find(&scenario, &history, &violation);
            assert_eq!(find(Violation::BadChangeStays), exception);
            assert_eq!(find(Violation::GoodChangeLost), None);
        }
    }
}
