//! The strategy Quorum.

use super::*;

#[test]
fn one_reachable_pod_of_a_hundred_never_decides() {
    for kind in [Rules::Quorum, Rules::Unanimous, Rules::ThreeSteps] {
        let mut fleet = running_pods(kind, 100);
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        for _ in 0..100 {
            report_all(&mut fleet, |n| n == 0);
            run_until_idle(&mut fleet);
            // The others are unreachable, and no longer ready.
            for pod_model in fleet.pods.iter_mut().skip(1) {
                pod_model.pod.ready = false;
            }
            advance(&mut fleet, 10);
        }
        assert_eq!(revision(&fleet), 1, "rules {kind:?}");
        assert!(
            fleet.head.as_ref().unwrap().rollout_state.rollout.is_none(),
            "the rollout did not time out"
        );
    }
}

#[test]
fn votes_for_an_older_candidate_do_not_count() {
    let mut fleet = running_pods(Rules::Unanimous, 3);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |n| n < 2);
    // With newer content, the votes are for a candidate that is gone.
    fleet.desired = Some(2);
    run_until_idle(&mut fleet);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |n| n == 2);
    run_until_idle(&mut fleet);
    assert_eq!(
        revision(&fleet),
        1,
        "two of the three votes were for an earlier candidate of the same content"
    );
    // Pod 0 is recreated. The vote of its predecessor does not count.
    report_all(&mut fleet, |n| n == 0);
    fleet.replace_pod(0);
    report_all(&mut fleet, |n| n == 1);
    run_until_idle(&mut fleet);
    assert_eq!(revision(&fleet), 1);
    report_all(&mut fleet, |n| n == 0);
    run_until_idle(&mut fleet);
    assert_eq!(fleet.head.as_ref().unwrap().hash, bundle(1).hash());
}

#[test]
fn an_unreachable_quorum_waits_and_reports_why() {
    let mut fleet = running_pods(Rules::Quorum, 2);
    fleet.spec.rollout = Some(Rollout {
        quorum: Some(Quorum::Of(IntOrPercent::Count(3))),
        ..rules(Rules::Quorum)
    });
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    let evaluation = |fleet: &Fleet| {
        let inputs = fleet.inputs();
        let head = fleet.head.as_ref().unwrap();
        let i = head.rollout_state.rollout.as_ref().unwrap();
        quorate_judge::decide::rollout::evaluate(
            (fleet.spec.rollout.as_ref().unwrap(), head),
            i,
            &inputs,
        )
    };
    let (_, progress) = evaluation(&fleet);
    assert!(
        progress
            .message
            .contains("3 pods must accept, but only 2 exist"),
        "{}",
        progress.message
    );
    run_until_idle(&mut fleet);
    assert_eq!(revision(&fleet), 1);

    let mut fleet = running_pods(Rules::Quorum, 0);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    advance(&mut fleet, 100_000);
    run_until_idle(&mut fleet);
    assert!(
        evaluation(&fleet).1.message.contains("matches no pod"),
        "{}",
        evaluation(&fleet).1.message
    );
    let mut fleet = running_pods(Rules::Immediate, 0);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    assert_eq!(revision(&fleet), 2, "Immediate needs no pods");
}

#[test]
fn contradictory_rules_publish_nothing() {
    let mut fleet = running_pods(Rules::Quorum, 2);
    fleet.spec.selector = None;
    fleet.desired = Some(1);
    assert!(!fleet.operator());
    assert_eq!((revision(&fleet), fleet.candidate.is_none()), (1, true));
}

#[test]
fn terminating_pods_stay_in_the_quorums_denominator() {
    let mut fleet = running_pods(Rules::Quorum, 100);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    for pod_model in fleet.pods.iter_mut().skip(1) {
        (pod_model.pod.ready, pod_model.pod.terminating) = (false, true);
    }
    for _ in 0..100 {
        report_all(&mut fleet, |n| n == 0);
        run_until_idle(&mut fleet);
        advance(&mut fleet, 10);
    }
    assert_eq!(revision(&fleet), 1, "one pod decided for a hundred");
    assert!(
        state(&fleet)
            .rolled_back
            .as_ref()
            .unwrap()
            .reason
            .contains("of 100 pods"),
        "{:?}",
        state(&fleet)
    );
}

#[test]
fn a_vote_without_pods_does_not_time_out() {
    let mut fleet = running_pods(Rules::Quorum, 0);
    fleet.desired = Some(1);
    for _ in 0..200 {
        run_until_idle(&mut fleet);
        advance(&mut fleet, 100);
    }
    run_until_idle(&mut fleet);
    fleet.add_pod(true);
    run_until_idle(&mut fleet);
    assert!(
        state(&fleet).rollout.is_some(),
        "timed out before any pod could vote"
    );
    report_all(&mut fleet, |_| true);
    run_until_idle(&mut fleet);
    assert_eq!(revision(&fleet), 2);
}
