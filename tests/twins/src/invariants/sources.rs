//! A change is what pods would see, source by source.

use super::Violation;
use crate::{
    history::{History, Occurrence, Timeline},
    scenario::{Event, Scenario},
};

/// Whether a valid password was the last change, and came after a rollback of the settings.
pub fn is_rotation_due(occurrences: &[Occurrence], protected: &Timeline) -> bool {
    let may_delay = |occurrence: &Occurrence| {
        matches!(
            occurrence.event,
            Event::Outage { .. } | Event::FullCluster | Event::NodeLoss | Event::NodeOutage { .. }
        )
    };
    let last = (occurrences.iter()).rfind(|occurrence| occurrence.event != Event::Revocation);
    !occurrences.iter().any(may_delay)
        && last.is_some_and(|last| {
            last.event == Event::Rotation { early_seconds: 0 }
                && last.content.flaw.is_some()
                && protected.at(last.at).status.is_rolled_back()
        })
}

/// Finds a loop. Each event may replace all pods for three tries and their rollbacks.
pub fn too_many_pods(scenario: &Scenario, history: &History) -> Option<Violation> {
    let scales = scenario.events().filter_map(|event| match event {
        Event::Scale { replicas } => Some(replicas),
        _ => None,
    });
    let replicas = scales.fold(scenario.workload.replicas, usize::max);
    (history.creations > replicas * (1 + 6 * scenario.steps.len()))
        .then_some(Violation::TooManyPods)
}

/// Finds a new pod after an event that changes nothing for pods, and before the next event.
pub fn needless_restart(history: &History) -> Option<Violation> {
    let later = history.occurrences.iter().skip(1).map(|next| next.at);
    let mut spans = history.occurrences.iter().zip(later.chain([history.ended]));
    let has_restart = spans.any(|(occurrence, until)| {
        let moments = history.protected.between(occurrence.at, until);
        let mut pods = moments.iter().flat_map(|moment| &moment.pods);
        matches!(
            occurrence.event,
            Event::UnusedKey | Event::OrphaningRecreation
        ) && moments[0].is_settled_on(occurrence.content)
            && pods.any(|pod| pod.seen_at > occurrence.at)
    });
    has_restart.then_some(Violation::NeedlessRestart)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Activity::Ready,
        invariants::{
            tests::{BAD, GOOD, OLD, history, moment, scenario},
            violations,
        },
        scenario::{Content, Strategy},
        time::seconds,
    };

    #[test]
    fn a_password_passes_settings_that_were_rejected_before() {
        let is_blocked = |reason, password| {
            let before = moment(0, &[(Ready, OLD)], reason);
            let end = moment(50, &[(Ready, Content { password, ..OLD })], "RolledBack");
            let mut history = history(Content { password: 1, ..BAD }, &[before, end], &[]);
            history.occurrences[0].event = Event::Rotation { early_seconds: 0 };
            violations(&scenario(Strategy::Surge), &history).contains(&Violation::RotationBlocked)
        };
        assert!(is_blocked("RolledBack", 0));
        assert!(!is_blocked("RolledBack", 1));
        assert!(!is_blocked("RolloutProgressing", 0));
    }

    #[test]
    fn only_a_change_replaces_pods() {
        let judge = |event, created| {
            let mut moments = [0, 9].map(|second| moment(second, &[(Ready, GOOD)], "Published"));
            moments[1].pods[0].seen_at = seconds(created);
            let mut history = history(GOOD, &moments, &[]);
            history.occurrences[0].event = event;
            needless_restart(&history)
        };
        for event in [Event::UnusedKey, Event::OrphaningRecreation] {
            assert_eq!(judge(event, 9), Some(Violation::NeedlessRestart));
            assert_eq!(judge(event, 0), None);
        }
        assert_eq!(judge(Event::Restart, 9), None);
    }
}
