//! What a halted release may cost, and what the tool must be told.

use super::{End, Violation};
use crate::{
    history::{Activity, History, Moment, PodView},
    scenario::{Kind, Scenario},
    time::{BAKE_TIME, seconds},
    tool::{Outcome, Purpose, Wait},
};

pub fn violations(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let answers = history.waits.iter();
    let answers = answers.filter_map(|wait| untrue_answer(scenario, history, wait));
    answers.chain(serves_less(scenario, history)).collect()
}

/// Whether the twin works with a pod template that the protected Deployment has not rolled out.
pub fn stays_halted(end: &End<'_>) -> bool {
    let Some(first) = end.plain.pods.first() else {
        return false;
    };
    let has_release = |pod: &PodView| pod.image == first.image && pod.defect.is_none();
    let lacks_room = (end.protected.pods.iter()).any(|pod| pod.activity == Activity::Pending);
    matches!(end.scenario.workload.kind, Kind::Deployment(_))
        && end.is_well_on_newest(end.plain)
        && end.plain.pods.iter().all(has_release)
        && !lacks_room
        && !end.protected.live_pods().all(has_release)
}

/// Compares the twins each second in which one is halted and the other has stalled. Their pods
/// start and back off at different times, so a difference counts once it has lasted a bake time.
fn serves_less(scenario: &Scenario, history: &History) -> Option<Violation> {
    let sound = |twin: &Moment| {
        let pods = twin.pods.iter();
        pods.filter(|pod| pod.serves() && pod.is_sound()).count()
    };
    let is_worse = |second: &u64| {
        let [protected, plain] =
            [&history.protected, &history.plain].map(|twin| twin.at(seconds(*second)));
        let has_stalled = plain.live_pods().any(|pod| !pod.is_sound());
        protected.status.is_halted() && has_stalled && protected.serving() < sound(plain)
    };
    let worse = (history.began.as_secs()..history.ended.as_secs()).filter(is_worse);
    let lasted = seconds(worse.map(|_| 1).sum());
    (scenario.workload.is_rolling_deployment() && lasted > BAKE_TIME + history.lag)
        .then_some(Violation::HaltServesLess)
}

fn untrue_answer(scenario: &Scenario, history: &History, wait: &Wait) -> Option<Violation> {
    let Purpose::Release {
        settings,
        is_bad,
        is_undisturbed,
    } = wait.purpose
    else {
        // The tool does not restore an earlier lone change, whose own verdict may be due.
        let mut earlier = (history.occurrences.iter()).filter(|earlier| earlier.at <= wait.ended);
        let has_bad_sources = (earlier.next_back()).is_some_and(|last| last.content.flaw.is_some());
        // Without a gate, a verdict on the rollback itself takes a bake time.
        let is_early = wait.ended < wait.began + BAKE_TIME;
        let is_old = wait.outcome == Outcome::Failed && is_early && !has_bad_sources;
        return is_old.then_some(Violation::RollbackFailedOnOldVerdict);
    };
    let is_undisturbed = is_undisturbed && history.operator_absence.is_zero();
    if wait.outcome != Outcome::Succeeded {
        return (is_undisturbed && !is_bad).then_some(Violation::GoodReleaseFailed);
    }
    let has_release = |pod: &PodView| {
        let read = pod.content.map(|content| content.settings);
        pod.image == wait.image && settings.is_none_or(|_| read == settings)
    };
    let runs = (history.protected.at(wait.ended).live_pods()).any(has_release);
    let workload = &scenario.workload;
    let has_canary =
        workload.is_rolling_deployment() && (workload.releases.are_guarded || settings.is_some());
    (!runs || (is_bad && has_canary && is_undisturbed)).then_some(Violation::FalseSuccess)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Activity::{Crashed, Ready},
        invariants::tests::{BAD, GOOD, OLD, history, moment, scenario},
        scenario::{Content, Strategy},
    };

    #[test]
    fn no_good_release_stays_halted() {
        let is_halted = |image: &str, twin| {
            let mut protected = moment(0, &[(Ready, GOOD); 2], "PodsFailing");
            protected.pods[1].image = image.into();
            let history = history(GOOD, &[protected], &[moment(0, &[(twin, GOOD)], "")]);
            let found = super::super::violations(&scenario(Strategy::Surge), &history);
            found.contains(&Violation::GoodReleaseHalted)
        };
        assert!(is_halted("app:old", Ready));
        assert!(!is_halted("app:0", Ready));
        assert!(!is_halted("app:old", Crashed));
    }

    #[test]
    fn a_halted_release_serves_as_much_as_its_stalled_twin() {
        let stalled = [(Ready, OLD), (Ready, OLD), (Crashed, BAD)];
        let judge = |until| {
            let halted = [(0, &stalled[1..]), (until, &stalled[..])]
                .map(|(second, pods)| moment(second, pods, "PodsFailing"));
            let history = history(BAD, &halted, &[moment(0, &stalled, "")]);
            violations(&scenario(Strategy::Surge), &history)
        };
        assert_eq!(judge(30), [Violation::HaltServesLess]);
        assert_eq!(judge(5), []);
    }

    /// Judges a wait of this many seconds, after which the only pod has this content.
    fn answer(purpose: Purpose, outcome: Outcome, running: Content, took: u64) -> Vec<Violation> {
        let mut history = history(running, &[moment(0, &[(Ready, running)], "")], &[]);
        history.waits.push(Wait {
            began: seconds(0),
            ended: seconds(took),
            image: "app:0".into(),
            purpose,
            outcome,
        });
        violations(&scenario(Strategy::Surge), &history)
    }

    const fn release(is_bad: bool, is_undisturbed: bool) -> Purpose {
        Purpose::Release {
            settings: Some(GOOD.settings),
            is_bad,
            is_undisturbed,
        }
    }

    #[test]
    fn success_means_that_the_release_runs() {
        let judge =
            |is_bad, running| answer(release(is_bad, true), Outcome::Succeeded, running, 20);
        assert_eq!(judge(false, GOOD), []);
        assert_eq!(judge(false, OLD), [Violation::FalseSuccess]);
        assert_eq!(judge(true, BAD), [Violation::FalseSuccess]);
    }

    #[test]
    fn a_good_release_fails_only_by_a_disturbance() {
        let judge = |purpose| answer(purpose, Outcome::Failed, OLD, 20);
        assert_eq!(judge(release(false, true)), [Violation::GoodReleaseFailed]);
        assert_eq!(judge(release(false, false)), []);
        assert_eq!(judge(release(true, true)), []);
    }

    #[test]
    fn a_rollback_does_not_meet_the_old_verdict() {
        let judge = |outcome, took| answer(Purpose::Rollback, outcome, OLD, took);
        assert_eq!(
            judge(Outcome::Failed, 1),
            [Violation::RollbackFailedOnOldVerdict]
        );
        assert_eq!(judge(Outcome::Succeeded, 1), []);
        assert_eq!(judge(Outcome::Failed, 30), []);
        assert_eq!(answer(Purpose::Rollback, Outcome::Failed, BAD, 1), []);
    }
}
