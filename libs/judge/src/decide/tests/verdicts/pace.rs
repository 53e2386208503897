//! When changes come too fast.

use super::*;
use crate::{decide::sources::pace::Pace, observed::peers::Outcome};

fn with_pace<T>(shop: &Shop, ask: impl Fn(Pace<'_>) -> T) -> T {
    ask(Pace {
        spec: &shop.spec,
        head: &shop.head,
        workload: &shop.workload,
        inputs: &shop.inputs(),
    })
}

#[test]
fn a_workload_waits_for_another_reader_until_its_deadline() {
    let shop = Shop::new(Surge, 1).with(&[NEW]).after(9000);
    for (age, expected) in [(599, false), (600, true)] {
        let seen_at = Timestamp::from_second(shop.now - age).unwrap();
        assert_eq!(with_pace(&shop, |pace| pace.is_overdue(seen_at)), expected);
    }
}

#[test]
fn the_other_readers_wait_between_a_rollback_and_its_blame() {
    let source = quorate_resolve::workload::origin("configmap/web")
        .unwrap()
        .0;
    let outcome = |parts: &[&str]| {
        let mut shop = rolled_back(Shop::new(Surge, 1), FailedStarts(2));
        for rejection in &mut shop.head.rollout_state.health.rejections {
            rejection.parts = parts.iter().map(ToString::to_string).collect();
        }
        with_pace(&shop, |pace| pace.outcome_of_rejected(&source))
    };
    assert_eq!(outcome(&[]), Outcome::Baking);
    assert_eq!(outcome(&["configmap/web@1"]), Outcome::Failed);
    assert_eq!(
        outcome(&["configmap/web@1", "secret/db@1"]),
        Outcome::Untried
    );
}

#[test]
fn a_trial_that_goes_well_ends_before_a_restless_source_begins_the_next() {
    #[rustfmt::skip]
    let cases = [
        ("five changes", 6, 0, Serving(5), true),
        ("four", 5, 0, Serving(5), false),
        ("five, long ago", 6, 200, Serving(5), false),
        ("a usual start", 6, 0, Starting(10), true),
        ("a pod that hangs", 6, 0, Starting(40), false),
        ("one that crashes", 6, 0, FailedStarts(1), false),
    ];
    for (case, revision, later, canary, expected) in cases {
        let mut shop = Shop::new(Surge, 1)
            .with(&[OLD, ("new", canary)])
            .after(later);
        shop.head.revision = revision;
        shop.log.get_mut(&2).unwrap().time = shop.head.decided_at;
        assert_eq!(
            with_pace(&shop, |pace| pace.is_restless(&shop.log)),
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_release_that_cannot_be_halted_passes_before_the_next_change() {
    let release = |succession, pods: &[_]| {
        let shop = Shop::new(succession, 1).by_a_tool();
        shop.release("image-b").with(pods)
    };
    let well = || release(Recreate, &[("new", Serving(5))]);
    let (mut with_own_content, mut first) = (well(), well());
    with_own_content.workload.versions[1].content = None;
    first.head.rollout_state.proven.clear();
    #[rustfmt::skip]
    let cases = vec![
        ("its pod is ready", well(), true),
        ("it has passed", well().observed_for(1), false),
        ("the change may be its second half", release(Recreate, &[("new", Starting(1))]), false),
        ("the change may be the fix", release(Recreate, &[("new", Serving(5)), ("new", FailedStarts(1))]), false),
        ("old pods stay", release(Surge, &[OLD, ("new", Serving(5))]), false),
        ("the next release has other content", with_own_content, false),
        ("protection has just begun", first, false),
    ];
    for (case, shop, expected) in cases {
        let waits = with_pace(&shop, |pace| pace.awaits_release());
        assert_eq!(waits, expected, "{case}");
    }
}

#[test]
fn a_fifth_change_of_two_sources_stays_whole() {
    for (pause, is_held) in [(60, false), (6, true), (1, true)] {
        let mut shop = Shop::new(Surge, 1).with(&[OLD]).after(-99);
        shop.head.revision = 6;
        let mut entry = shop.log[&2].clone();
        entry.time = Timestamp::from_second(shop.now - pause).unwrap();
        shop.log
            .extend((2..6).map(|revision| (revision, entry.clone())));
        let is_restless = with_pace(&shop, |pace| pace.is_restless(&shop.log));
        assert_eq!(is_restless, is_held, "after {pause} s");
    }
}

#[test]
fn a_second_try_waits_briefly_for_the_failed_pod_of_the_first_to_end() {
    let waits = |seconds, pods: &[_]| {
        let shop = rolled_back(Shop::new(Surge, 1), FailedStarts(2));
        let mut shop = shop.after(seconds).with(pods);
        shop.control.retry = Some(2);
        matches!(shop.action(), Action::Block(_))
    };
    let with_failed_pod = [OLD, ("new", FailedStarts(2))];
    assert!(waits(1, &with_failed_pod));
    assert!(!waits(1, &[OLD]));
    assert!(!waits(10, &with_failed_pod));
}
