//! What a config promises to pods and Jobs that start during a change.

use super::{End, Violation};
use crate::{
    history::{History, Moment, PodView},
    scenario::{Event, Scenario},
    time::seconds,
};

pub fn violations(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let end = End::of(scenario, history);
    let all_run_newest = |twin: &Moment| {
        let mut pods = twin.live_pods().chain(&twin.guests);
        pods.all(|pod| pod.started_on == Some(end.newest.settings))
    };
    let guests_run_newest =
        |twin: &Moment| (twin.guests.iter()).all(|pod| pod.started_on == Some(end.newest.settings));
    let lags = |runs: &dyn Fn(&Moment) -> bool| runs(end.plain) && !runs(end.protected);
    let status = &end.protected.status;
    let is_success = status.is_green() && !status.has_warning;
    let has_starts = scenario.has_start_with_change();
    let is_silent = has_starts && is_success && (lags(&all_run_newest) || lags(&guests_run_newest));

    let lacks_key = |pod: &&PodView| pod.content.is_some_and(|content| !content.keys.has(0));
    let spread = history.time_with(&history.protected, |moment| {
        moment.live_pods().filter(lacks_key).count() > 1
    });
    let has_spread = scenario.has(Event::Abort) && spread > seconds(3) + history.lag;
    let checks = [
        (is_silent, Violation::SilentOlderStart),
        (has_spread, Violation::BadChangeSpreads),
    ];
    let broken = checks.into_iter().filter(|(is_broken, _)| *is_broken);
    broken.map(|(_, violation)| violation).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Activity::Ready,
        invariants::tests::{GOOD, history, moment, scenario},
        scenario::{Delivery, Strategy},
    };

    #[test]
    fn a_start_on_older_settings_needs_a_warning() {
        let judge = |started_on, has_warning| {
            let mut scenario = scenario(Strategy::Default);
            scenario.workload.releases.settings = Delivery::Checksum;
            let twin = moment(0, &[(Ready, GOOD)], "Published");
            let mut own = twin.clone();
            (own.pods[0].started_on, own.status.has_warning) = (Some(started_on), has_warning);
            violations(&scenario, &history(GOOD, &[own], &[twin]))
        };
        assert_eq!(judge(0, false), [Violation::SilentOlderStart]);
        assert_eq!(judge(0, true), []);
        assert_eq!(judge(1, false), []);
    }
}
