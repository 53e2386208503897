//! What a config promises to the pods that read it with a sidecar.

use std::time::Duration;

use super::{Violation, endings, is_down};
use crate::{
    container::LONGEST_BACK_OFF,
    history::{Ending, History, Moment, PodView},
    scenario::{Config, Event, KeyChange, Scenario},
    time::{KUBELET_DELAY, seconds},
};

/// How long two pods may have bad settings while one canary takes over from another.
const HAND_OVER: Duration = seconds(3);
/// How long `Ready` may stay True over bad settings: for a probe or four checks of a gate to
/// fail, and for the ten seconds that a pod may be unready.
const NOTICE: Duration = seconds(20);
/// How long a password that was taken back may take to serve again, once the old one is revoked.
const RETURN_OF_PASSWORD: Duration = seconds(45);

pub fn violations(scenario: &Scenario, config: Config, history: &History) -> Vec<Violation> {
    let flawed = |moment: &Moment| moment.live_pods().filter(|pod| pod.has_flaw()).count();
    // All pods that a release starts are its canary, and none of them serves with such settings.
    let is_at_risk = |pod: &&PodView| {
        let is_old = pod.seen_at <= history.began;
        pod.has_flaw() && (!scenario.has_deploy() || is_old)
    };
    let spread = history.time_with(&history.protected, |moment| {
        moment.live_pods().filter(is_at_risk).count() > 1
    });
    let green = history.time_with(&history.protected, |moment| {
        moment.status.ready == Some(true) && is_down(scenario, moment) && flawed(moment) > 0
    });
    let checks = [
        (
            config.rollout.is_canary() && spread > HAND_OVER + history.lag,
            Violation::BadChangeSpreads,
        ),
        (takes_last_pod(scenario, history), Violation::LastPodTaken),
        (
            crashes_needlessly(scenario, config, history),
            Violation::ReleaseStartsOnOldFiles,
        ),
        (
            green > NOTICE + history.lag + history.operator_absence,
            Violation::GreenOverBrokenService,
        ),
    ];
    let broken = checks.into_iter().filter(|(is_broken, _)| *is_broken);
    let endings = history.endings.iter();
    let endings = endings.filter_map(|ending| judge_ending(history, ending));
    (broken.map(|(_, violation)| violation).chain(endings)).collect()
}

/// How much longer than its twin the service may be down, beyond what holds for all scenarios. The
/// twin gets bad files later, and so its containers also back off at other times.
pub fn allowance(scenario: &Scenario, history: &History) -> Duration {
    let moments = history.protected.between(history.began, history.ended);
    let mut pods = moments.iter().flat_map(|moment| &moment.pods);
    let parts = [
        (true, KUBELET_DELAY),
        (pods.any(|pod| pod.crashes > 0), LONGEST_BACK_OFF),
        (scenario.has(Event::Revocation), RETURN_OF_PASSWORD),
    ];
    (parts.into_iter())
        .filter_map(|(applies, span)| applies.then_some(span))
        .sum()
}

/// Whether a new pod of a good release has crashed, although its settings were written first and
/// nothing else has happened. Its plain twin starts at once.
fn crashes_needlessly(scenario: &Scenario, config: Config, history: &History) -> bool {
    let [step] = scenario.steps.as_slice() else {
        return false;
    };
    let is_plain_deploy = matches!(step.event, Event::Deploy(deploy) if deploy.flaw.is_none() && !deploy.is_template_first);
    let moments = history.protected.between(history.began, history.ended);
    let mut pods = moments.iter().flat_map(|moment| &moment.pods);
    let is_judged_at_once = history.operator_absence.is_zero() && config.rollout.is_canary();
    is_plain_deploy
        && is_judged_at_once
        && pods.any(|pod| pod.seen_at > history.began && pod.crashes > 0)
}

/// Whether the only serving pod has got bad settings in place of a canary that was deleted.
fn takes_last_pod(scenario: &Scenario, history: &History) -> bool {
    let mut occurrences = history.occurrences.iter();
    let Some(loss) = occurrences.find(|occurrence| occurrence.event == Event::CanaryLoss) else {
        return false;
    };
    let is_taken = |pair: &[Moment]| {
        let mut spared = (pair[0].pods.iter()).filter(|pod| pod.serves() && !pod.has_flaw());
        spared.any(|before| {
            let is_it = |pod: &PodView| pod.is_same_pod(before);
            let after = &pair[1].pods;
            after.iter().any(|pod| is_it(pod) && pod.has_flaw())
                && after.iter().all(|pod| is_it(pod) || !pod.serves())
        })
    };
    let moments = history.protected.between(loss.at, history.ended);
    scenario.workload.replicas > 1 && moments.windows(2).any(is_taken)
}

/// An eviction needs a cause, and a password that comes early is none. Pods that have never served
/// may end together, since that costs no capacity.
fn judge_ending(history: &History, ending: &Ending) -> Option<Violation> {
    let mut earlier = (history.occurrences.iter()).filter(|earlier| earlier.at < ending.at);
    let has_cause = earlier.any(|earlier| match earlier.event {
        Event::BadChange(_) | Event::Outage { .. } | Event::Revocation | Event::Abort => true,
        Event::Deploy(deploy) => deploy.flaw.is_some() || deploy.keys == KeyChange::Renamed,
        _ => false,
    });
    let pod = ending.pod.clone();
    if !has_cause {
        return Some(Violation::NeedlessEviction { pod });
    }
    let ended = endings::ended_pod(history, ending)?;
    let past = history.protected.between(history.began, ending.at);
    let mut views = past.iter().flat_map(|moment| &moment.pods);
    let has_served = views.any(|view| view.is_same_pod(ended) && view.serves());
    (has_served && endings::is_beside_another(history, ending, ended))
        .then_some(Violation::TwoPodsEndedAtOnce { pod })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{
            Activity::{Crashed, Ready, Starting},
            Means,
        },
        invariants::{
            self,
            tests::{BAD, GOOD, OLD, history, moment, scenario},
        },
        scenario::{Content, Reload, Rollout, Strategy},
    };

    fn judge(rollout: Rollout, history: &History) -> Vec<Violation> {
        let mut scenario = scenario(Strategy::Default);
        scenario.workload.replicas = 2;
        scenario.steps.clear();
        scenario.config = Some(Config {
            rollout,
            reload: Reload::Watch,
            has_selector: true,
        });
        invariants::violations(&scenario, history)
    }

    /// A bad change that is on these pods from 1 s on, until it is taken back.
    fn taken_back(during: Moment, second: u64) -> History {
        let [before, after] = [(0, "Published"), (second, "RolledBack")]
            .map(|(second, reason)| moment(second, &[(Ready, OLD); 2], reason));
        history(BAD, &[before, during, after], &[])
    }

    #[test]
    fn a_canary_keeps_a_bad_change_from_the_other_pods() {
        let on = |other| taken_back(moment(1, &[(Crashed, BAD), other], ""), 9);
        let canary = Rollout::DefaultSteps;
        assert_eq!(judge(canary, &on((Ready, OLD))), []);
        let on_both = on((Crashed, BAD));
        assert_eq!(judge(canary, &on_both), [Violation::BadChangeSpreads]);
        assert_eq!(judge(Rollout::Immediate, &on_both), []);
    }

    #[test]
    fn the_last_serving_pod_does_not_replace_a_lost_canary() {
        let beside = |successor| {
            let mut history = taken_back(moment(1, &[(successor, OLD), (Ready, BAD)], ""), 9);
            history.occurrences[0].event = Event::CanaryLoss;
            judge(Rollout::DefaultSteps, &history)
        };
        assert_eq!(beside(Starting), [Violation::LastPodTaken]);
        assert_eq!(beside(Ready), []);
    }

    #[test]
    fn ready_pods_that_fail_each_request_are_not_green_for_long() {
        let until = |second| {
            let mut broken = moment(1, &[(Ready, BAD)], "Published");
            broken.pods[0].fails_requests = true;
            judge(Rollout::Immediate, &taken_back(broken, second))
        };
        assert_eq!(until(40), [Violation::GreenOverBrokenService]);
        assert_eq!(until(10), []);
    }

    #[test]
    fn no_status_excuses_the_loss_of_a_good_change_or_a_password() {
        let lose = |newest| {
            let [protected, plain] =
                [OLD, newest].map(|content| [moment(0, &[(Ready, content)], "RolloutHeld")]);
            judge(Rollout::DefaultSteps, &history(newest, &protected, &plain))
        };
        assert_eq!(lose(GOOD), [Violation::GoodChangeLost]);
        let rotated = Content { password: 1, ..OLD };
        assert_eq!(lose(rotated), [Violation::PasswordLost]);
    }

    #[test]
    fn an_eviction_needs_a_cause() {
        let is_needless = |event| {
            let mut history = taken_back(moment(1, &[(Crashed, BAD), (Ready, OLD)], ""), 9);
            history.occurrences[0].event = event;
            history.endings.push(Ending {
                at: seconds(5),
                pod: "0".into(),
                means: Means::Eviction,
            });
            !judge(Rollout::OwnSteps, &history).is_empty()
        };
        assert!(!is_needless(Event::Revocation));
        assert!(is_needless(Event::Rotation { early_seconds: 25 }));
    }
}
