//! Which revision counts as good, and when it is restored.

use super::*;

#[test]
fn too_many_rejections_restore_the_last_good_content() {
    let mut fleet = running_pods(Rules::Immediate, 10);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    // A third of the pods rejects content 2, and a fifth may.
    fleet.desired = Some(2);
    run_until_idle(&mut fleet);
    assert_eq!(revision(&fleet), 3);
    report_all(&mut fleet, |_| true);
    run_until_idle(&mut fleet);
    let head = fleet.head.clone().unwrap();
    assert_eq!(
        (head.revision, head.restored, head.hash),
        (4, Some(2), bundle(1).hash())
    );
    assert!(!fleet.operator(), "the restored content is final");
    fleet.desired = Some(0);
    run_until_idle(&mut fleet);
    assert_eq!(fleet.head.as_ref().unwrap().rollout_state.rolled_back, None);
}

#[test]
fn a_revision_is_good_only_after_pods_ran_it() {
    let mut fleet = running_pods(Rules::Immediate, 10);
    // Two bad revisions, the second before any pod applied the first.
    for bad in [3, 2] {
        fleet.desired = Some(bad);
        run_until_idle(&mut fleet);
    }
    report_all(&mut fleet, |_| true);
    run_until_idle(&mut fleet);
    let head = fleet.head.clone().unwrap();
    assert_eq!(
        (head.revision, head.restored, head.hash),
        (4, Some(1), bundle(0).hash())
    );
}

#[test]
fn rejections_count_while_the_layers_are_invalid() {
    let mut fleet = running_pods(Rules::Immediate, 3);
    fleet.desired = Some(3);
    run_until_idle(&mut fleet);
    fleet.desired = None;
    report_all(&mut fleet, |_| true);
    run_until_idle(&mut fleet);
    assert_eq!(fleet.head.as_ref().unwrap().restored, Some(1));
}

#[test]
fn freshness_is_published_under_a_pin_too() {
    let mut fleet = running_pods(Rules::Immediate, 1);
    fleet.spec.pin = Some(Pin { revision: 1 });
    run_until_idle(&mut fleet);
    let freshness: quorate_crds::Freshness = serde_json::from_str(r#"{"maxAge": "1m"}"#).unwrap();
    fleet.spec.freshness = Some(freshness.clone());
    run_until_idle(&mut fleet);
    assert_eq!(fleet.head.as_ref().unwrap().freshness, freshness);
}

#[test]
fn rejections_without_a_good_revision_stay_reported() {
    let mut fleet = Fleet::new(Rules::Immediate);
    fleet.desired = Some(3);
    assert!(fleet.operator());
    for _ in 0..3 {
        fleet.add_pod(false);
    }
    report_all(&mut fleet, |_| true);
    advance(&mut fleet, 100_000);
    let inputs = fleet.inputs();
    let reason = quorate_judge::decide::pods::rejections::verdict(
        &rollout_of(&fleet.spec),
        fleet.head.as_ref().unwrap(),
        false,
        &inputs,
    );
    assert!(reason.unwrap().reason.contains("3 of 3 pods rejected it"));
}

#[test]
fn without_pods_a_revision_is_good_after_its_deadline() {
    let mut fleet = running_pods(Rules::Immediate, 3);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    // All pods are gone for a night, then the content changes.
    fleet.pods.clear();
    fleet.replicas.clear();
    advance(&mut fleet, 30_000);
    fleet.desired = Some(3);
    run_until_idle(&mut fleet);
    assert_eq!(fleet.head.as_ref().unwrap().last_good, Some(2));
}

#[test]
fn a_published_canary_keeps_the_previous_as_good() {
    let mut fleet = running_pods(Rules::ThreeSteps, 10);
    fleet.desired = Some(1);
    for _ in 0..40 {
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        advance(&mut fleet, 10);
    }
    assert_eq!(
        (revision(&fleet), fleet.head.as_ref().unwrap().last_good),
        (2, Some(1))
    );
}

#[test]
fn a_lost_head_is_restored_under_invalid_rules() {
    let mut fleet = running_pods(Rules::OneStep, 1);
    fleet.spec.rollout.as_mut().unwrap().steps[0].pods = Some(IntOrPercent::Count(0));
    fleet.head = None;
    assert!(fleet.operator());
    assert_eq!(fleet.head.as_ref().unwrap().hash, bundle(0).hash());
}

#[test]
fn a_pin_alone_does_not_make_content_good() {
    let mut fleet = Fleet::new(Rules::Immediate);
    fleet.desired = Some(3);
    fleet.add_pod(false);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    for (pin, content) in [(None, 0), (Some(Pin { revision: 1 }), 0), (None, 2)] {
        (fleet.spec.pin, fleet.desired) = (pin, Some(content));
        run_until_idle(&mut fleet);
    }
    assert_eq!((revision(&fleet), fleet.head.unwrap().last_good), (4, None));
}
