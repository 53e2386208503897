//! The wait of a StatefulSet or DaemonSet, and the members that the operator replaces.

use quorate_crds::WorkloadKind;
use quorate_logs::{Container, Outcome};
use quorate_protection::pacing::Wait;

use super::{plans::plan, shop::Doing::Crashed as CrashedAtWork, *};
use crate::observed::{
    Succession,
    logs::{Topic, TrialLogs},
};

/// A set of three pods that waits for so many seconds. One that replaces in place is a DaemonSet.
fn set(succession: Succession, seconds: i64, pods: &[(&'static str, Doing)]) -> Shop {
    let mut shop = Shop::new(succession, 3).by_a_tool().with(pods);
    shop.workload.reference.kind = match succession {
        InPlace | Surge => WorkloadKind::DaemonSet,
        _ => WorkloadKind::StatefulSet,
    };
    shop.workload.wait = Some(Wait {
        seconds,
        limit: 570,
    });
    shop
}

fn wait(shop: &Shop) -> i64 {
    (plan(shop).wait).unwrap_or(shop.workload.wait.unwrap().seconds)
}

const fn old(seconds: i64) -> (&'static str, Doing) {
    ("old", Serving(seconds))
}

const fn new(seconds: i64) -> (&'static str, Doing) {
    ("new", Serving(seconds))
}

#[test]
fn no_wait_makes_more_old_pods_young_than_may_end() {
    #[rustfmt::skip]
    let cases = vec![
        ("old pods", set(InPlace, 0, &[OLD, OLD, OLD]), 90),
        ("a young one, which goes first", set(InPlace, 0, &[OLD, OLD, old(10)]), 90),
        ("two", set(InPlace, 0, &[OLD, old(30), old(10)]), 25),
        ("one beside a pod that is down", set(InPlace, 0, &[OLD, ("old", Down(3)), old(10)]), 5),
        ("one that would stop an ordered set", set(Ordered, 0, &[OLD, OLD, old(10)]), 5),
        ("one beside the canary", set(InPlace, 90, &[OLD, old(40), new(20)]), 35),
        ("of a parallel set", set(Parallel, 90, &[OLD, old(40), new(20)]), 35),
        ("of an ordered one, which ends no pod", set(Ordered, 90, &[OLD, old(40), new(20)]), 90),
        ("one that has just started", set(InPlace, 90, &[OLD, old(2), new(20)]), 0),
        ("it ages, with time left", set(InPlace, 60, &[OLD, old(70), new(20)]), 60),
        ("with little time left", set(InPlace, 60, &[OLD, old(70), new(45)]), 65),
        ("until the whole wait fits", set(InPlace, 60, &[OLD, old(95), new(20)]), 90),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(wait(&shop), expected, "{case}");
    }
}

#[test]
fn the_wait_ends_with_the_trial_and_keeps_no_member_away() {
    let failing = [OLD, new(75), ("new", FailedStarts(2))];
    let mut long_bake = set(Ordered, 0, &[OLD, OLD, new(20)]);
    long_bake.spec.rollout =
        serde_json::from_value(serde_json::json!({"bakeTime": "20m"})).unwrap();
    #[rustfmt::skip]
    let cases = vec![
        ("the canary has passed", set(Ordered, 90, &[OLD, OLD, new(61)]), 0),
        ("not yet", set(Ordered, 90, &[OLD, OLD, new(59)]), 90),
        ("a bake time beyond the limit", long_bake, 1230),
        ("a member is missing above the canary", set(Ordered, 90, &[OLD, new(20)]), 0),
        ("in a parallel set", set(Parallel, 90, &[OLD, new(20)]), 90),
        ("above old members", set(Ordered, 90, &[OLD, OLD]), 90),
        ("sources that fail", set(InPlace, 90, &failing), 105),
        ("a pod spec that fails", set(InPlace, 90, &failing).release("image-b"), 90),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(wait(&shop), expected, "{case}");
        assert!(plan(&shop).evict.is_empty(), "{case}");
    }
}

#[test]
fn errors_without_a_known_past_get_a_second_pod() {
    let noisy = |pods: &[_]| {
        let mut shop = set(Ordered, 90, pods).after(200);
        let since = shop.head.rollout_state.baking_since.unwrap();
        let topic = Topic::Trial {
            revision: 2,
            id: format!("{since} image-a"),
        };
        let (pod, name) = ("web-2".into(), "app".into());
        let outcome = Outcome::Noisy(Container { pod, name });
        shop.logs.trial = Some(TrialLogs::after(None, topic, outcome, shop.inputs().now));
        shop
    };
    assert_eq!(wait(&noisy(&[OLD, OLD, new(45)])), 90);
    assert_eq!(wait(&noisy(&[OLD, OLD, new(65)])), 60);
    assert_eq!(
        noisy(&[OLD, new(30), new(185)]).sides().row,
        pods::Row::Open
    );
    assert_eq!(wait(&noisy(&[OLD, new(50), new(145)])), 90);
    assert_eq!(wait(&noisy(&[OLD, new(61), new(156)])), 0);
    assert_eq!(wait(&noisy(&[OLD, OLD, new(181)])), 0);
    let mut restarted = noisy(&[OLD, OLD, new(85)]);
    restarted.workload.template.stamp = Some(restarted.workload.template.stamp_for(2, 1));
    assert_eq!(restarted.sides().row, pods::Row::Passed);
}

#[test]
fn only_a_daemonset_keeps_the_wait_for_a_rejected_canary() {
    let after_rollback = |succession, pods: &[_]| {
        let shop = set(succession, 90, &[OLD, OLD, new(45)]).aborted().step();
        assert_eq!(shop.content(), "old");
        wait(&shop.stamped().with(pods))
    };
    let unready = ("old", Down(20));
    assert_eq!(after_rollback(InPlace, &[OLD, unready, new(45)]), 90);
    assert_eq!(after_rollback(InPlace, &[OLD, unready, old(1)]), 0);
    assert_eq!(after_rollback(InPlace, &[OLD, new(50), new(45)]), 0);
    assert_eq!(after_rollback(Parallel, &[OLD, unready, new(45)]), 0);
}

#[test]
fn a_member_without_data_gets_the_time_of_its_predecessors() {
    let hanging = |keeps_data, peer| {
        let mut shop = set(Ordered, 90, &[OLD, peer, ("new", Starting(40))]);
        shop.workload.keeps_data = keeps_data;
        shop
    };
    assert_eq!(
        judged(&hanging(false, OLD)),
        Some((NeverWorked, TakeBack(1)))
    );
    assert_eq!(
        hanging(false, OLD).step().deleted().as_deref(),
        Some("web-2")
    );
    assert!(judged(&hanging(false, ("new", Starting(20)))).is_some());
    assert_eq!(judged(&hanging(true, OLD)), None);
    assert_eq!(judged(&hanging(false, ("old", Down(3)))), None);
    assert_eq!(judged(&hanging(false, OLD).release("image-b")), None);
}

#[test]
fn a_member_that_has_crashed_goes_while_those_below_are_ready() {
    let deleted = |amend, lower| {
        let mut shop = set(Ordered, 90, &[OLD, OLD, ("new", FailedStarts(2))]).step();
        shop.amend = amend;
        shop.with(&[OLD, lower, ("new", CrashedAtWork(1))])
            .deleted()
    };
    let runs_again: fn(&mut crate::observed::health::PodHealth) = |health| {
        if std::mem::take(&mut health.is_backing_off) {
            health.start.running_since = Some(health.listed_at);
            health.start.running_seen_at = health.listed_at;
        }
    };
    assert_eq!(deleted(runs_again, new(10)).as_deref(), Some("web-2"));
    assert_eq!(deleted(runs_again, ("old", Starting(3))), None);
}

#[test]
fn members_that_the_change_cures_do_not_block_it() {
    let deleted = |pods: &[_]| set(Ordered, 90, pods).deleted();
    let locked_out = ("old", Down(20));
    assert_eq!(
        deleted(&[locked_out, locked_out, new(40)]).as_deref(),
        Some("web-0")
    );
    assert_eq!(deleted(&[locked_out, locked_out, ("new", Down(20))]), None);
    assert_eq!(deleted(&[locked_out, OLD, new(40)]), None);
    let mut lacking_one = set(Ordered, 0, &[locked_out, new(40)]);
    assert_eq!(lacking_one.deleted().as_deref(), Some("web-0"));
    lacking_one.workload.state.succession = Parallel;
    assert_eq!(lacking_one.deleted(), None);
}
