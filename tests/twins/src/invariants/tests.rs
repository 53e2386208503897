//! Each violation has a history that shows it, and a similar one that does not.

use super::{Violation, violations};
use crate::{
    draw,
    history::{Activity, Ending, History, Means, Moment, Occurrence, PodView, Status, Timeline},
    scenario::{Content, Event, Flaw, Kind, Role, Scenario, Strategy},
    time::seconds,
};

use Activity::{Crashed, Pending, Ready, Starting, Terminating, Unready};

pub const OLD: Content = Content {
    settings: 0,
    flaw: None,
    password: 0,
    keys: crate::scenario::Keys::INITIAL,
};
pub const GOOD: Content = Content { settings: 1, ..OLD };
pub const BAD: Content = Content {
    flaw: Some(Flaw::Crash),
    ..GOOD
};

pub fn scenario(strategy: Strategy) -> Scenario {
    let mut scenario = draw::scenario(0);
    scenario.workload.kind = Kind::Deployment(strategy);
    scenario.workload.refuses_copies = false;
    scenario.application.role = Role::Server;
    scenario
}

fn status(reason: &str) -> Status {
    Status {
        ready: Some(reason == "Published"),
        reason: reason.to_owned(),
        ..Status::default()
    }
}

/// The pods are named by their position.
pub fn moment(second: u64, pods: &[(Activity, Content)], reason: &str) -> Moment {
    let pods = pods.iter().enumerate();
    let pods = pods.map(|(index, (activity, content))| PodView {
        name: index.to_string(),
        seen_at: seconds(0),
        activity: *activity,
        content: Some(*content),
        started_on: Some(content.settings),
        crashes: if *activity == Crashed { 2 } else { 0 },
        image: "app:0".into(),
        defect: None,
        fails_requests: false,
    });
    Moment {
        at: seconds(second),
        pods: pods.collect(),
        guests: Vec::new(),
        status: status(reason),
    }
}

fn timeline(moments: &[Moment]) -> Timeline {
    let mut timeline = Timeline::default();
    for moment in moments {
        timeline.record(moment.clone());
    }
    timeline
}

/// A history of 100 s, at whose start the sources get the newest content.
pub fn history(newest: Content, protected: &[Moment], plain: &[Moment]) -> History {
    History {
        ended: seconds(100),
        occurrences: vec![Occurrence {
            at: seconds(0),
            event: newest.flaw.map_or(Event::GoodChange, Event::BadChange),
            content: newest,
        }],
        protected: timeline(protected),
        plain: timeline(plain),
        ..History::default()
    }
}

/// Judges an end beside a twin that has had the newest content all the time.
fn at_end(newest: Content, protected: Moment) -> Vec<Violation> {
    let activity = if newest == BAD { Crashed } else { Ready };
    let plain = moment(0, &[(activity, newest)], "");
    let history = history(newest, &[protected], &[plain]);
    violations(&scenario(Strategy::Recreate), &history)
}

/// Judges the endings of pods, one a second from this one on, with these states before.
fn of_endings(
    strategy: Strategy,
    before: &[Moment],
    (second, means): (u64, &[Means]),
) -> Vec<Violation> {
    let mut history = history(GOOD, before, &[]);
    let endings = (0..).zip(means).map(|(index, means)| Ending {
        at: seconds(second + index),
        pod: index.to_string(),
        means: *means,
    });
    history.endings = endings.collect();
    super::endings::violations(&scenario(strategy), &history)
}

fn of_deletion(strategy: Strategy, pods: &[Activity], second: u64) -> Vec<Violation> {
    let pods: Vec<_> = pods.iter().map(|activity| (*activity, GOOD)).collect();
    let before = [moment(0, &pods, "")];
    of_endings(strategy, &before, (second, &[Means::Deletion]))
}

pub fn outage(length: u64) -> [Moment; 3] {
    [(0, Ready), (10, Starting), (10 + length, Ready)]
        .map(|(second, activity)| moment(second, &[(activity, GOOD)], "Published"))
}

#[test]
fn an_outage_may_last_two_probe_periods_longer() {
    let judge = |length, lag| {
        let mut history = history(GOOD, &outage(length), &outage(20));
        history.lag = seconds(lag);
        violations(&scenario(Strategy::Recreate), &history)
    };
    assert_eq!(judge(23, 0), []);
    assert_eq!(judge(26, 0), [Violation::DownLonger { excess: seconds(2) }]);
    assert_eq!(judge(26, 3), []);
}

#[test]
fn a_workload_must_not_stay_down_alone() {
    let found = at_end(GOOD, moment(0, &[(Starting, GOOD)], "PodsFailing"));
    assert!(found.contains(&Violation::StaysDown), "{found:?}");
}

#[test]
fn a_bake_may_wait_for_a_release_that_has_stalled_in_the_twin_too() {
    let judge = |twin_pod_seen_at| {
        let mut moments = ["PodsFailing", ""].map(|reason| moment(0, &[(Ready, GOOD)], reason));
        moments[0].status.is_baking = true;
        moments[1].pods[0].seen_at = seconds(twin_pod_seen_at);
        let mut history = history(GOOD, &moments[..1], &moments[1..]);
        history.occurrences[0].at = seconds(10);
        history.occurrences[0].event = Event::Release {
            with_good_change: false,
        };
        violations(&scenario(Strategy::Recreate), &history)
    };
    assert_eq!([0, 11].map(judge), [vec![], vec![Violation::BakeNeverEnds]]);
}

#[test]
fn one_member_of_a_quorum_serves_nobody() {
    let mut scenario = scenario(Strategy::Recreate);
    let alone = moment(0, &[(Ready, GOOD), (Crashed, GOOD)], "");
    assert!(!super::is_down(&scenario, &alone));
    scenario.application.role = Role::QuorumMember;
    assert!(super::is_down(&scenario, &alone));
}

#[test]
fn a_ready_pod_is_only_evicted() {
    let deleted = Violation::ReadyPodDeleted { pod: "0".into() };
    assert_eq!(of_deletion(Strategy::Surge, &[Ready], 30), [deleted]);
    let before = [moment(0, &[(Ready, GOOD)], "")];
    let eviction = (30, &[Means::Eviction][..]);
    assert_eq!(of_endings(Strategy::Surge, &before, eviction), []);
}

#[test]
fn the_operator_may_not_know_the_last_second() {
    let before = [(0, Crashed), (29, Ready)]
        .map(|(second, activity)| moment(second, &[(activity, GOOD)], ""));
    let deletion = (30, &[Means::Deletion][..]);
    assert_eq!(of_endings(Strategy::Surge, &before, deletion), []);
}

#[test]
fn an_unready_member_stays_while_others_are_down() {
    let judge = |pods| of_deletion(Strategy::Recreate, pods, 30);
    let ended = Violation::MemberEndedWhileOthersAreDown { pod: "0".into() };
    assert_eq!(judge(&[Unready, Unready]), [ended]);
    assert_eq!(judge(&[Unready, Ready]), []);
    assert_eq!(judge(&[Unready]), []);
    assert_eq!(judge(&[Crashed, Unready]), []);
}

#[test]
fn a_start_gets_the_deadline_unless_it_is_surplus() {
    let cut = Violation::StartCutShort { pod: "0".into() };
    assert_eq!(of_deletion(Strategy::Recreate, &[Starting], 35), [cut]);
    assert_eq!(of_deletion(Strategy::Recreate, &[Starting], 61), []);
    assert_eq!(of_deletion(Strategy::Surge, &[Starting], 35), []);
}

#[test]
fn pods_end_one_at_a_time() {
    let deletions = (30, &[Means::Deletion; 2][..]);
    let both = moment(0, &[(Crashed, BAD), (Crashed, BAD)], "");
    let ending = moment(30, &[(Terminating, BAD), (Crashed, BAD)], "");
    let mut gone = moment(31, &[(Terminating, BAD), (Crashed, BAD)], "");
    gone.pods.remove(0);
    let moments = [both, ending, gone];
    let at_once = Violation::TwoPodsEndedAtOnce { pod: "1".into() };
    assert_eq!(
        of_endings(Strategy::Recreate, &moments[..2], deletions),
        [at_once]
    );
    assert_eq!(of_endings(Strategy::Recreate, &moments, deletions), []);
}

#[test]
fn a_good_change_arrives_or_names_its_wait() {
    let judge = |content, reason| at_end(GOOD, moment(0, &[(Ready, content)], reason));
    assert_eq!(judge(GOOD, "Published"), []);
    assert_eq!(judge(OLD, "RestartBlocked"), []);
    assert_eq!(judge(OLD, "Published"), [Violation::GoodChangeLost]);
    assert_eq!(judge(OLD, "RolledBack"), [Violation::GoodChangeLost]);
}

#[test]
fn a_deploy_is_not_lost_if_the_same_pod_blocks_its_twin() {
    let deploy = draw::scenario(20_000_008_053);
    let is_lost = |own, twins| {
        let [protected, plain] =
            [own, twins].map(|pod| [moment(0, &[(Ready, GOOD), (Ready, GOOD), pod], "")]);
        violations(&deploy, &history(GOOD, &protected, &plain)).contains(&Violation::GoodChangeLost)
    };
    assert!(!is_lost((Crashed, GOOD), (Crashed, GOOD)));
    assert!(is_lost((Ready, OLD), (Crashed, GOOD)));
    assert!(is_lost((Crashed, GOOD), (Ready, GOOD)));
}

#[test]
fn a_bake_ends_beside_a_pending_pod() {
    let mut end = moment(0, &[(Ready, GOOD), (Pending, GOOD)], "RolloutProgressing");
    assert_eq!(at_end(GOOD, end.clone()), []);
    end.status.is_baking = true;
    assert_eq!(at_end(GOOD, end), [Violation::BakeNeverEnds]);
}

#[test]
fn a_bad_change_leaves_all_pods() {
    let judge = |pods, reason| at_end(BAD, moment(0, pods, reason));
    let stuck = [(Ready, OLD), (Crashed, BAD)];
    assert_eq!(judge(&[(Ready, OLD)], "RolledBack"), []);
    assert_eq!(judge(&stuck, "PodsFailing"), [Violation::BadChangeStays]);
    assert!(judge(&stuck, "RolledBack").contains(&Violation::RolledBackOverRejectedContent));
}

#[test]
fn a_green_status_has_serving_pods() {
    let is_untrue = |end| at_end(GOOD, end).contains(&Violation::GreenWithoutPods);
    let mut end = moment(0, &[(Unready, GOOD)], "Published");
    assert!(is_untrue(end.clone()));
    end.status.has_unhealthy_pods = true;
    assert!(!is_untrue(end));
}

#[test]
fn a_workload_has_as_many_pods_as_its_twin() {
    let judge = |pods| {
        let plain = [moment(0, &[(Ready, GOOD); 2], "")];
        let history = history(GOOD, &[moment(0, pods, "RestartFailed")], &plain);
        violations(&scenario(Strategy::Recreate), &history)
    };
    assert_eq!(judge(&[(Ready, OLD), (Ready, OLD)]), []);
    assert_eq!(judge(&[(Ready, OLD)]), [Violation::PodsMissing]);
}

#[test]
fn a_loop_or_a_release_beyond_its_canary_is_found() {
    let mut scenario = scenario(Strategy::Default);
    (scenario.workload.replicas, scenario.steps) = (2, Vec::new());
    let found = |creations, pods: &[_], reason| {
        let revert = Occurrence {
            at: seconds(9),
            event: Event::Revert,
            content: OLD,
        };
        let mut history = History {
            creations,
            occurrences: vec![revert],
            ..History::default()
        };
        history.protected.record(moment(1, pods, reason));
        let mut found = super::canary::violations(&scenario, &history);
        found.extend(super::sources::too_many_pods(&scenario, &history));
        found
    };
    let (old, bad) = ((Ready, OLD), (Crashed, BAD));
    assert_eq!(found(2, &[old, old, bad], "PodsFailing"), []);
    assert_eq!(
        found(3, &[old, old, bad], "PodsFailing"),
        [Violation::TooManyPods]
    );
    assert_eq!(found(2, &[old, bad], "PodsFailing"), [Violation::HaltLeaks]);
    assert_eq!(
        found(2, &[old, old, bad, bad, bad], "PodsFailing"),
        [Violation::CanaryTooLarge]
    );
    assert_eq!(
        found(2, &[old, old, bad], "Published"),
        [Violation::GreenOverBadRelease]
    );
}
