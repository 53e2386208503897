//! A bad release of a Deployment with the default strategy stays at a small canary.

use std::time::Duration;

use super::Violation;
use crate::{
    history::{Activity, History, Moment, PodView},
    scenario::{Defect, Event, Kind, Scenario, Strategy},
    time::seconds,
};

/// A new password gives a halted release another canary, which may serve this long before it is
/// evicted. That trial begins once the old pods have the password, so the revert may come in it.
const SECOND_TRIAL: Duration = seconds(25);

pub fn violations(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let revert = (history.occurrences.iter()).find(|occurrence| occurrence.event == Event::Revert);
    let Some(revert) =
        revert.filter(|_| scenario.workload.kind == Kind::Deployment(Strategy::Default))
    else {
        return Vec::new();
    };
    let (last, replicas) = (history.protected.at(revert.at), scenario.workload.replicas);
    // Scaling adds pods to both versions, and takes some from both.
    let has_scaled = scenario
        .events()
        .any(|event| matches!(event, Event::Scale { .. }));
    let kept = if has_scaled {
        1
    } else {
        replicas - usize::from(replicas >= 4)
    };
    let bad_pods = |moment: &Moment| {
        moment
            .live_pods()
            .filter(|pod| {
                !pod.is_sound() && pod.activity != Activity::Gated && pod.content.is_some()
            })
            .count()
    };
    let largest = (history.protected.between(history.began, revert.at).iter())
        .map(bad_pods)
        .max();
    let rotation = Event::Rotation { early_seconds: 0 };
    let earlier = (history.protected).at(revert.at.saturating_sub(SECOND_TRIAL + history.lag));
    let is_on_second_trial = |pod: &PodView| {
        let has_served = |before: &PodView| before.is_same_pod(pod) && before.serves();
        scenario.has(rotation) && !earlier.pods.iter().any(has_served)
    };
    let fails_requests = last.live_pods().any(|pod| {
        pod.serves() && pod.defect == Some(Defect::Requests) && !is_on_second_trial(pod)
    });
    let has_password = |pod: &PodView| {
        pod.content
            .is_some_and(|read| read.password == revert.content.password)
    };
    let can_log_in = last
        .live_pods()
        .any(|pod| pod.is_sound() && pod.serves() && has_password(pod));
    let checks = [
        (
            scenario.has(Event::Revocation) && !can_log_in,
            Violation::RotationBlocked,
        ),
        (
            fails_requests || last.live_pods().filter(|pod| pod.is_sound()).count() < kept,
            Violation::HaltLeaks,
        ),
        (!has_scaled && largest > Some(2), Violation::CanaryTooLarge),
        (last.status.is_green(), Violation::GreenOverBadRelease),
    ];
    let broken = checks.into_iter().filter(|(is_broken, _)| *is_broken);
    broken.map(|(_, violation)| violation).collect()
}
