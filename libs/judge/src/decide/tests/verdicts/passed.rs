//! What a change of a Deployment's sources is worth once it has passed its trial.

use super::*;

/// A Deployment that can wait at its canary, and whose sources alone have changed.
fn waiting(pods: usize) -> Shop {
    let mut shop = Shop::new(Surge, pods).by_a_tool();
    shop.workload.template.metadata.clear();
    shop.workload.versions[1].template = shop.workload.template.clone();
    shop.workload.versions[0].template.stamp = Some("1".into());
    shop.workload.wait.as_mut().unwrap().limit = 570;
    shop.head.rollout_state.health.baked_code = Some(shop.workload.template.code.clone());
    shop
}

#[test]
fn a_bad_edit_goes_back_to_a_change_that_has_passed_while_pods_are_replaced() {
    let way_back = |first: Doing| {
        let mut shop = waiting(3).with(&[OLD, ("new", first), ("new", Serving(5))]);
        shop = shop.step();
        assert!(shop.head.rollout_state.baking_since.is_some());
        shop.sources = "next";
        shop = shop.step().stamped().after(10);
        assert_eq!(shop.content(), "next");
        shop.pods.push(("next", FailedStarts(2)));
        match shop.action() {
            Action::Restore { revision, .. } => revision,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(way_back(Serving(90)), 2);
    assert_eq!(way_back(Serving(20)), 1, "its trial was not over");
}

#[test]
fn a_change_that_fails_before_all_pods_have_it_loses_its_proof() {
    let shop = waiting(3).with(&[OLD, NEW, NEW]).step();
    let is_proven =
        |shop: &Shop| facts::proofs::with_any_code(&shop.head, &bundle("new").hash()).is_some();
    assert!(is_proven(&shop));
    let crashed = ("new", Doing::Crashed(2));
    let shop = shop.after(10).with(&[OLD, crashed, crashed]).step();
    assert_eq!((shop.content(), is_proven(&shop)), ("old", false));
}

/// All pods have had the change for 300 s, and have then lost their readiness so long ago.
fn failed_late(shop: Shop, ago: [i64; 3]) -> Shop {
    let mut shop = shop
        .observed_for(300)
        .with(&ago.map(|ago| ("new", Down(ago))));
    shop.amend = |health| {
        health.created_at = shop::PUBLISHED;
        health.origin.as_mut().unwrap().created_at = shop::PUBLISHED;
    };
    let mut shop = shop.step();
    shop.amend = |_| {};
    assert_eq!(shop.content(), "old");
    shop.with(&[OLD; 3])
}

#[test]
fn a_change_whose_pods_have_failed_together_is_tried_once_more() {
    let together = || failed_late(waiting(3), [20, 22, 25]);
    let mut hasty = waiting(3);
    hasty.workload.wait.as_mut().unwrap().limit = 300;
    #[rustfmt::skip]
    let cases = vec![
        ("after two minutes", together().after(120), Some(PauseOver)),
        ("not before", together().after(119), None),
        ("they have failed one by one", failed_late(waiting(3), [20, 45, 70]).after(120), None),
        ("the rollout cannot wait", failed_late(Shop::new(Surge, 3), [20, 22, 25]).after(120), None),
        ("or not for so long", failed_late(hasty, [20, 22, 25]).after(120), None),
        ("a pod is down", together().after(120).with(&[OLD, OLD, ("old", Down(5))]), None),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(returns_as(shop), expected, "{case}");
    }
}

#[test]
fn one_pod_keeps_that_change_for_as_long_as_its_failure_took() {
    let again = || failed_late(waiting(3), [20, 22, 25]).after(120).step();
    let has_passed = |seconds| {
        let shop = again()
            .after(seconds)
            .with(&[OLD, OLD, OLD, ("new", Serving(seconds))]);
        let head = shop.step().head;
        facts::proofs::with_any_code(&head, &head.hash).is_some()
    };
    assert_eq!([200, 450].map(has_passed), [false, true]);

    let shop = again()
        .after(390)
        .with(&[OLD, OLD, OLD, ("new", Down(20))])
        .step();
    assert_eq!(shop.content(), "old");
    assert_eq!(
        returns_as(shop.with(&[OLD; 3]).after(600)),
        None,
        "no third try"
    );
}

#[test]
fn a_forced_promotion_ends_the_settle_time() {
    let is_due = |forced| {
        let mut shop = waiting(3).with(&[OLD; 3]);
        shop.workload.template = shop.workload.versions[0].template.clone();
        shop.workload.versions.truncate(1);
        shop.workload.versions[0].content = Some((bundle("old").hash(), Timestamp::UNIX_EPOCH));
        shop.now = shop::PUBLISHED + 1;
        shop.control.force_promote = forced;
        let (now, inputs) = (Timestamp::from_second(shop.now).unwrap(), shop.inputs());
        let restart = Restart {
            spec: &shop.spec,
            head: &shop.head,
            workload: &shop.workload,
            inputs: &inputs,
            gets_head: true,
            live: &BTreeMap::new(),
            now,
        };
        let mut status = restart.advance(None);
        status.state = quorate_crds::RestartState::Pending;
        restart.stamp_for_content(&status).unwrap().due_in.is_zero()
    };
    assert_eq!([None, Some(1), Some(2)].map(is_due), [false, false, true]);
}

#[test]
fn a_try_after_a_pause_sends_no_second_notice() {
    let is_told = |shop: &Shop| {
        let config = quorate_crds::DistributedConfig::new("web", shop.spec.clone());
        crate::status::Notice::of_rollback(&config, &shop.snapshot(), None).is_some()
    };
    let first = rolled_back(Shop::new(Surge, 1), FailedStarts(2));
    assert!(is_told(&first));
    let again = first.with(&[OLD]).after(120).step().after(10);
    assert!(!is_told(&rolled_back(again, FailedStarts(2))));
}

#[test]
fn further_tries_push_no_earlier_change_out_of_the_history() {
    let mut shop = Shop::new(Surge, 1);
    shop.log.insert(0, log(&[0]).remove(&0).unwrap());
    for pause in [120, 300] {
        shop = rolled_back(shop, FailedStarts(2)).with(&[OLD]);
        shop = shop.after(pause).step().after(10);
    }
    shop.spec.revision_history_limit = 5;
    let pruned = prunable_revisions(&shop.spec, &owned(shop.head.clone()), &shop.log);
    assert_eq!((shop.head.revision, pruned), (6, vec![3, 4]));
}
