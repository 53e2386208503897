//! The lack of a verdict is no pass, and only evidence is a verdict.

use super::{
    plans::plan,
    releases::{failing_a_gate, release, state},
    *,
};
use crate::{
    decide::{pods::Row, verdict::baseline::Answers},
    observed::GateError,
    observed::GateState,
};

#[test]
fn only_most_old_pods_make_an_outage() {
    let beside = |other| {
        let shop = release("image-b", ("new", Serving(5))).after(60);
        state(
            &shop
                .with(&[("old", Down(2)), other, ("new", Doing::Crashed(1))])
                .step(),
        )
        .2
    };
    assert_eq!([OLD, ("old", Down(2))].map(beside), ["waiting", "none"]);
}

#[test]
fn an_exit_that_the_old_pods_had_too_is_no_crash() {
    let outcome = |old, new, code| {
        let mut shop = Shop::new(Surge, 1)
            .by_a_tool()
            .at_first()
            .with(&[("old:copies", old)]);
        shop.sources = "new";
        let mut shop = shop.step().after(70);
        for exit in &mut shop.head.rollout_state.health.usual_exits {
            exit.code = code;
        }
        shop.with(&[OLD, ("new", new)]).step().content()
    };
    let recycled = Doing::Crashed(1);
    assert_eq!(outcome(recycled, recycled, 1), "new");
    assert_eq!(outcome(recycled, recycled, 12), "old");
    assert_eq!(outcome(OLD.1, recycled, 1), "old");
    assert_eq!(outcome(recycled, FailedStarts(2), 1), "old");
}

#[test]
fn a_new_loop_of_exits_with_code_0_is_a_crash() {
    let outcome = |old, new| {
        let mut shop = Shop::new(Surge, 1)
            .by_a_tool()
            .at_first()
            .with(&[("old:copies", old)]);
        shop.sources = "new";
        let shop = shop.step().after(130);
        shop.with(&[OLD, ("new", new)]).step().content()
    };
    assert_eq!(outcome(Serving(3600), Doing::RestingAgain), "old");
    assert_eq!(outcome(Serving(3600), Resting), "new");
    // The old pods are workers, or too young to show that they are not.
    assert_eq!(outcome(Resting, Doing::RestingAgain), "new");
    assert_eq!(outcome(Serving(200), Doing::RestingAgain), "new");
}

#[test]
fn new_content_must_pass_what_its_pod_spec_has_failed() {
    let again = |shop: Shop, old, seconds| {
        let shop = shop.after(60).with(&[OLD, OLD]).rotated().stamped();
        shop.after(seconds)
            .with(&[old, old, ("next", Serving(seconds))])
    };
    let undecided = |mut shop: Shop, has_served| {
        let now = shop.inputs().now;
        let gate = shop.gates.entry("site".into()).or_default();
        gate.record(Err(GateError::Inconclusive(String::new())), now);
        gate.has_served = has_served;
        shop
    };
    let (sound, crashed, gated) = (
        || {
            release("image-b", ("new", Serving(20)))
                .asked(Some(true), Some(true))
                .after(-60)
        },
        || release("image-b", ("new", FailedStarts(2))),
        || failing_a_gate("image-b"),
    );
    let down = ("old", Down(50));
    #[rustfmt::skip]
    let cases = vec![
        ("a gate that says nothing", undecided(again(gated(), OLD, 90), false), 300),
        ("of a release that has not failed", undecided(again(sound(), OLD, 90), false), 0),
        ("that has counted successes", undecided(again(gated(), OLD, 90), true), 0),
        ("that passes", again(gated(), OLD, 90).asked(Some(true), Some(true)), 0),
        ("old pods that have failed during the halt", again(crashed(), down, 20), 300),
        ("beside a canary that lasts", again(crashed(), down, 60), 0),
    ];
    for (case, shop, wait) in cases {
        assert_eq!(state(&shop).1, wait, "{case}");
    }
    assert_eq!(
        plan(&undecided(again(gated(), OLD, 290), false))
            .evict
            .len(),
        1
    );
}

#[test]
fn a_password_does_not_end_the_halt_of_a_person() {
    let halted = || release("image-b", ("new", Serving(20))).aborted().step();
    assert_eq!(state(&halted().rotated()), ("next", 300, "failed"));
    let mut corrected = halted();
    corrected.sources = "next";
    assert_eq!(state(&corrected.step().step()).2, "none");
}

#[test]
fn time_since_the_last_list_of_pods_is_no_part_of_a_trial() {
    let mut shop = Shop::new(Surge, 2).with(&[OLD, OLD, ("new", Serving(62))]);
    assert_eq!(shop.sides().row, Row::Passed);
    shop.amend = |health| health.listed_at -= 5;
    assert_eq!(shop.sides().row, Row::Open);
}

#[test]
fn silence_counts_if_the_same_pod_stays_silent() {
    let failures = |checks: &[(i64, &str)]| {
        let mut state = GateState::default();
        for (second, name) in checks {
            let silence = GateError::Silent {
                name: (*name).into(),
                problem: String::new(),
            };
            let answers = Answers {
                new: Some(Err(silence)),
                patience: 30,
                ..Answers::default()
            };
            answers.add_to(&mut state, Timestamp::from_second(*second).unwrap());
        }
        state.failures
    };
    assert_eq!(failures(&[(0, "a"), (20, "a")]), 0);
    assert_eq!(failures(&[(0, "a"), (30, "b")]), 0);
    assert_eq!(failures(&[(0, "a"), (30, "a")]), 1);
}

#[test]
fn a_gate_that_has_passed_is_remembered_and_fails_a_restart() {
    for is_sound in [true, false] {
        let mut shop = Shop::new(Surge, 1)
            .with(&[NEW])
            .observed_for(900)
            .asked(None, Some(true));
        let digest = verdict::baseline::digest(&shop.spec.rollout.as_ref().unwrap().gates[0]);
        shop.gates.get_mut("site").unwrap().passed_as = Some(digest.clone());
        shop = shop.step();
        assert_eq!(shop.head.rollout_state.health.passed_gates, [digest].into());
        for _ in 0..2 {
            shop = shop.after(10);
            let (now, answers) = (
                shop.inputs().now,
                Answers {
                    old_pass: Some(false),
                    is_sound,
                    ..Answers::default()
                },
            );
            answers.add_to(shop.gates.get_mut("site").unwrap(), now);
        }
        assert_eq!(matches!(shop.step().action(), Action::Block(_)), is_sound);
    }
}

#[test]
fn refused_pods_end_no_halt_and_replace_no_pod() {
    let mut shop = failing_a_gate("image-b").after(100);
    shop.workload.refused_since = Some(Timestamp::UNIX_EPOCH);
    let shop = shop.with(&[("old:refused", Serving(900)); 2]).step();
    assert_eq!(state(&shop), ("new", 300, "failed"));
    assert_eq!(plan(&shop).stamp, None);
}

#[test]
fn without_copies_only_a_canary_tries_a_change() {
    let stays_aside = |succession, pod| {
        Shop::new(succession, 1)
            .by_a_tool()
            .with(&[(pod, Serving(9))])
            .inputs()
            .stays_aside()
    };
    assert!(stays_aside(Recreate, "new:refused"));
    assert!(!stays_aside(Recreate, "new:copies"));
    assert!(!stays_aside(Surge, "new:refused"));
}
