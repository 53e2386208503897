//! A bad change stays at its canary while the API server is away, or the quota of Secrets is full.

use std::time::Duration;

use quorate_crds::CONFIRMATION_SECONDS;

use super::Violation;
use crate::{
    history::{History, Moment, PodView},
    scenario::{Event, Scenario},
    time::seconds,
};

/// How long after the start of an outage a canary may have bad settings: for the confirmation of
/// its step, and for the application to read the old files.
const WAY_BACK: Duration = seconds(CONFIRMATION_SECONDS.unsigned_abs() + 20);
/// How long a pod may be missing while its successor is created.
const REPLACEMENT: Duration = seconds(3);

pub fn violation(scenario: &Scenario, history: &History) -> Option<Violation> {
    scenario.api_outage()?;
    if scenario.config.is_some() {
        return outlasts_outage(history).then_some(Violation::CanaryOutlastsOutage);
    }
    let is_replaced = scenario.workload.has_surplus_pods() && loses_a_pod(scenario, history);
    is_replaced.then_some(Violation::HealthyPodReplaced)
}

fn outlasts_outage(history: &History) -> bool {
    history.occurrences.iter().any(|occurrence| {
        let Event::ApiOutage(outage) = occurrence.event else {
            return false;
        };
        let late = history.protected.at(occurrence.at + WAY_BACK + history.lag);
        let is_long = seconds(outage.shared.seconds) > WAY_BACK + history.lag;
        is_long && late.live_pods().any(PodView::has_flaw)
    })
}

/// The canary of a Deployment is a surplus pod, so all its replicas stay without the bad settings.
fn loses_a_pod(scenario: &Scenario, history: &History) -> bool {
    let is_short = |moment: &Moment| {
        let spared = moment.live_pods().filter(|pod| !pod.has_flaw()).count();
        spared < scenario.workload.replicas && moment.live_pods().any(PodView::has_flaw)
    };
    history.time_with(&history.protected, is_short) > REPLACEMENT + history.lag
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        draw,
        history::Activity::Ready,
        invariants::tests::{BAD, OLD, history, moment},
        scenario::{Kind, Strategy},
    };

    #[test]
    fn only_a_surplus_pod_may_have_bad_settings() {
        let mut scenario = draw::scenario(60_000_000_000);
        scenario.workload.kind = Kind::Deployment(Strategy::Default);
        scenario.workload.replicas = 1;
        let judge = |pods: &[_]| violation(&scenario, &history(BAD, &[moment(0, pods, "")], &[]));
        assert_eq!(judge(&[(Ready, OLD), (Ready, BAD)]), None);
        assert_eq!(judge(&[(Ready, BAD)]), Some(Violation::HealthyPodReplaced));
    }

    #[test]
    fn a_canary_goes_back_during_a_long_outage() {
        let scenario = draw::scenario(70_000_000_020);
        let outage = scenario.api_outage().unwrap();
        assert_eq!(outage.shared.seconds, 150);
        let judge = |second| {
            let moments = [(0, BAD), (second, OLD)]
                .map(|(second, content)| moment(second, &[(Ready, content)], ""));
            let mut history = history(BAD, &moments, &[]);
            history.occurrences[0].event = Event::ApiOutage(outage);
            violation(&scenario, &history)
        };
        assert_eq!(judge(121), None);
        assert_eq!(judge(151), Some(Violation::CanaryOutlastsOutage));
    }
}
