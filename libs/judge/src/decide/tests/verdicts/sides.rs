//! The comparison of new pods with old ones.

use super::*;
use crate::{decide::pods::Row, observed::health::PodHealth};

/// A lone change, whose canary has been ready for so many seconds.
fn canary(seconds: i64) -> Shop {
    Shop::new(Surge, 2).with(&[OLD, OLD, ("new", Serving(seconds))])
}

fn amended(mut shop: Shop, amend: fn(&mut PodHealth)) -> Shop {
    shop.amend = amend;
    shop
}

#[test]
fn crashes_readiness_and_gates_share_four_rows() {
    let (yes, no) = (Some(true), Some(false));
    let both = |old, new| Shop::new(Surge, 2).with(&[("old", old), ("old", old), ("new", new)]);
    let blind = || canary(90).after(-100).asked(None, no).after(100);
    let slow_probe = |health: &mut PodHealth| health.probes.readiness_notice = 33;
    #[rustfmt::skip]
    let cases = vec![
        ("both are well", canary(59), Row::Open),
        ("for the bake time", canary(60), Row::Passed),
        ("the old pods are down", both(Down(20), Serving(30)), Row::Cure),
        ("the new one's probe may yet fail", amended(both(Down(20), Serving(30)), slow_probe), Row::Open),
        ("the new one has recovered first", both(Down(40), Recovered(5)), Row::Open),
        ("it crashes", both(OLD.1, FailedStarts(2)), Row::Failing),
        ("it is down", both(OLD.1, Down(20)), Row::Failing),
        ("all are down", both(Down(20), Down(20)), Row::Outage),
        ("that time does not count", both(Recovered(5), Recovered(5)), Row::Open),
        ("a canary has a fresh start", both(Recovered(20), Starting(90)), Row::Outage),
        ("and no more", both(Recovered(45), Starting(90)), Row::Failing),

        ("a gate has not asked it", canary(90).asked(None, yes), Row::Open),
        ("it passes", canary(90).asked(yes, yes), Row::Passed),
        ("it alone fails", canary(90).asked(no, yes), Row::Failing),
        ("all fail", canary(90).asked(no, no), Row::Outage),
        ("the old pods recover first", canary(90).asked(no, no).after(5).asked(no, yes), Row::Outage),
        ("it does not follow", canary(90).asked(no, no).after(15).asked(no, yes), Row::Failing),
        ("it follows", canary(90).asked(no, no).after(15).asked(yes, yes), Row::Open),
        ("it alone passes", canary(30).asked(yes, no).after(10).asked(yes, no), Row::Cure),
        ("it is ready, and fails a gate", both(Down(20), Serving(30)).asked(no, None), Row::Failing),
        ("the gate failed before", blind().asked(no, no), Row::Passed),
        ("and the old pods are gone", blind().asked(no, None), Row::Passed),
        ("they have passed since", blind().asked(no, yes), Row::Failing),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(shop.sides().row, expected, "{case}");
    }
}

#[test]
fn an_outage_that_precedes_a_trial_does_not_blind_a_gate() {
    for is_sound in [true, false] {
        let answers = verdict::baseline::Answers {
            new: Some(Err(crate::observed::GateError::NoPods)),
            old_pass: Some(false),
            is_first_look: true,
            is_sound,
            ..Default::default()
        };
        let mut shop = canary(90);
        let now = shop.inputs().now;
        answers.add_to(shop.gates.entry("site".into()).or_default(), now);
        let expected = if is_sound { Row::Outage } else { Row::Passed };
        assert_eq!(shop.sides().row, expected);
    }
}

#[test]
fn a_lone_change_is_withdrawn_when_all_pods_keep_failing_a_gate() {
    let ask = |shop: Shop| shop.asked(Some(false), Some(false)).step();
    let shop = ask(canary(30));
    assert_eq!(shop.content(), "new");
    let shop = ask(shop.after(10)).with(&[OLD, OLD]).after(30).step();
    assert_eq!(shop.content(), "old");
    assert_eq!(shop.asked(None, Some(true)).step().content(), "new");
}

#[test]
fn a_gate_that_fails_at_rest_is_remembered_until_it_passes() {
    let shop = Shop::new(Recreate, 1).with(&[NEW]).observed_for(5);
    let shop = shop.asked(None, Some(false)).step();
    assert!(
        shop.head
            .rollout_state
            .health
            .failing_gates
            .contains("site")
    );
    let shop = shop.asked(None, Some(true)).step();
    assert!(shop.head.rollout_state.health.failing_gates.is_empty());
}

#[test]
fn as_many_pods_may_be_unready_as_were_before() {
    let standby = ("new", Starting(700));
    let outcome = |before, pods: &[_]| {
        let mut shop = Shop::new(Recreate, 2).with(pods).after(700);
        shop.head.rollout_state.health.standbys = before;
        let shop = shop.step();
        (shop.content(), shop.head.rollout_state.baking_since)
    };
    assert_eq!(outcome(Some(1), &[NEW, standby]), ("new", None));
    assert_eq!(outcome(None, &[NEW, standby]).0, "old");
    assert_eq!(outcome(Some(1), &[standby; 2]).0, "old");
    assert_eq!(outcome(Some(1), &[NEW, ("new", FailedStarts(2))]).0, "old");
    let counted = |other| {
        let shop = Shop::new(Recreate, 2)
            .observed_for(900)
            .with(&[NEW, other])
            .step();
        let health = shop.head.rollout_state.health;
        (health.standbys, health.next_standbys)
    };
    assert_eq!(
        [standby, ("new", Starting(5))].map(counted),
        [(None, Some(1)), (None, None)]
    );
}

#[test]
fn a_load_balancer_or_a_proxy_is_no_part_of_a_start() {
    let fails = |doing, amend| {
        judged(&amended(
            Shop::new(Surge, 1).after(600).with(&[OLD, ("new", doing)]),
            amend,
        ))
        .is_some()
    };
    let unregistered: fn(&mut PodHealth) = |health| health.start.has_ready_containers = true;
    let late_proxy: fn(&mut PodHealth) = |health| health.start.early_runs = 3;
    assert!(!fails(Starting(590), unregistered));
    assert!(fails(Starting(610), unregistered));
    assert!(!fails(FailedStarts(3), late_proxy));
    assert!(fails(FailedStarts(4), late_proxy));
}

#[test]
fn only_the_default_bake_time_grows_and_only_for_readiness() {
    let needed = |is_own, amend: fn(&mut PodHealth)| {
        let mut shop = amended(canary(5), amend);
        shop.facts.has_own_bake_time = is_own;
        shop.sides().needed
    };
    assert_eq!(needed(false, |health| health.probes.notice = 300), 60);
    assert_eq!(
        needed(false, |health| health.probes.readiness_notice = 90),
        90
    );
    assert_eq!(
        needed(false, |health| health.probes.readiness_notice = 900),
        120
    );
    assert_eq!(
        needed(true, |health| health.probes.readiness_notice = 90),
        60
    );
}

#[test]
fn undo_rejects_one_change() {
    let mut shop = Shop::new(Surge, 1).with(&[NEW]).observed_for(9000);
    shop.facts.is_undone = true;
    let mut shop = shop.step().with(&[OLD]).after(9000);
    shop.facts.is_undone = false;
    assert!(matches!(
        shop.action(),
        Action::Block(BlockReason::RolledBack(_))
    ));
    shop.sources = "corrected";
    assert!(matches!(shop.action(), Action::Publish(_)));
}

#[test]
fn a_late_failure_skips_content_whose_observation_was_cut_short() {
    let restored = |lasted: i64| {
        let mut shop = Shop::new(Surge, 1).after_a_rotation().observed_for(590);
        shop.log.get_mut(&3).unwrap().time = shop.head.decided_at;
        shop.log.get_mut(&2).unwrap().time =
            Timestamp::from_second(shop::PUBLISHED - lasted).unwrap();
        judged(&shop.with(&[("new", Doing::Crashed(2))])).unwrap().1
    };
    assert_eq!([100, 700].map(restored), [TakeBack(1), TakeBack(2)]);
}

#[test]
fn only_a_pod_whose_proxy_may_be_starting_may_refuse_a_connection() {
    use crate::{decide::verdict::baseline::Answers, observed::GateError, observed::GateState};
    let failures = |name: &str| {
        let refusal = GateError::Silent {
            name: name.into(),
            problem: String::new(),
        };
        let answers = Answers {
            new: Some(Err(refusal)),
            warming_up: vec!["young".into()],
            ..Answers::default()
        };
        let mut state = GateState::default();
        answers.add_to(&mut state, Timestamp::UNIX_EPOCH);
        state.failures
    };
    assert_eq!(["young", "older"].map(failures), [0, 1]);
}
