//! The wait of a StatefulSet or DaemonSet costs no further pod, and keeps a bad change on the
//! first.

use super::Violation;
use crate::{
    history::{History, Moment},
    scenario::{Delivery, Event, Flaw, Kind, Role, Scenario},
};

/// Only scenarios without other trouble say how many pods the rollout itself has cost.
pub fn violation(scenario: &Scenario, history: &History) -> Option<Violation> {
    let workload = &scenario.workload;
    let batch = match workload.kind {
        Kind::Deployment(_) => return None,
        Kind::StatefulSet { .. } => 1,
        Kind::DaemonSet { max_unavailable } => max_unavailable,
    };
    let moments = history
        .protected
        .between(history.began, history.ended)
        .iter();
    let only = |wanted| scenario.events().all(|event| event == wanted);
    let is_worker = matches!(scenario.application.role, Role::Worker { .. });
    if only(Event::GoodChange) && !is_worker {
        let fewest = moments.map(Moment::serving).min()?;
        return (fewest + batch < workload.replicas).then_some(Violation::TooManyPodsEnded);
    }
    // A release cannot be delayed until the pods are old enough for its wait.
    let is_delayed = workload.releases.settings == Delivery::InPlace;
    let flawed = |moment: &Moment| moment.live_pods().filter(|pod| pod.has_flaw()).count();
    (only(Event::BadChange(Flaw::LateCrash)) && is_delayed && moments.map(flawed).max()? > batch)
        .then_some(Violation::CanaryTooLarge)
}
