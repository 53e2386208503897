//! The strategy Canary: its pods, its clock and its gates.

use super::*;

#[test]
fn a_rejected_canary_is_rolled_back_and_not_repeated() {
    let mut fleet = running_pods(Rules::ThreeSteps, 10);
    fleet.desired = Some(1);
    let mut selected = Vec::new();
    for _ in 0..40 {
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        let has_it = fleet
            .pods
            .iter()
            .filter(|pod_model| pod_model.files.as_ref().is_some_and(|(r, _)| *r == 2))
            .count();
        if selected.last() != Some(&has_it) {
            selected.push(has_it);
        }
        advance(&mut fleet, 10);
    }
    assert_eq!((selected, revision(&fleet)), (vec![1, 5, 10], 2));

    // The first pod that applies content 3 rejects it, and no other pod ever gets it.
    fleet.desired = Some(3);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    run_until_idle(&mut fleet);
    report_all(&mut fleet, |_| true);
    assert_eq!(revision(&fleet), 2);
    let rolled_back = fleet
        .head
        .as_ref()
        .unwrap()
        .rollout_state
        .rolled_back
        .clone()
        .unwrap();
    assert!(
        rolled_back
            .reason
            .contains("step 1 of 3: 1 of 1 pods rejected it"),
        "{}",
        rolled_back.reason
    );
    assert!(
        fleet
            .pods
            .iter()
            .all(|pod_model| pod_model.files.as_ref().unwrap().0 == 2)
    );
    assert!(!fleet.operator(), "proposed again without a retry");
    fleet.control.retry = Some(rolled_back.revision);
    assert!(fleet.operator(), "a retry was requested");
    run_until_idle(&mut fleet);
    assert_eq!(fleet.proposed(), Some(4), "a revision number is used twice");
}

#[test]
fn a_canary_that_kills_its_pods_times_out() {
    let mut fleet = running_pods(Rules::OneStep, 3);
    fleet.desired = Some(1);
    for _ in 0..60 {
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        // Every pod that runs the candidate is replaced.
        for n in 0..fleet.pods.len() {
            if fleet.pods[n]
                .files
                .as_ref()
                .is_some_and(|(revision, _)| *revision == 2)
            {
                fleet.replicas.remove(&fleet.pods[n].pod.uid);
                fleet.replace_pod(n);
            }
        }
        advance(&mut fleet, 10);
    }
    assert!(
        state(&fleet).rolled_back.is_some(),
        "still active after ten minutes"
    );
    assert_eq!(revision(&fleet), 1);
}

#[test]
fn invalid_rules_or_a_pin_end_the_active_rollout() {
    for end in 0..2 {
        let mut fleet = running_pods(Rules::OneStep, 3);
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        assert_eq!(
            fleet
                .pods
                .iter()
                .filter(|pod_model| pod_model.files.as_ref().unwrap().0 == 2)
                .count(),
            1
        );
        if end == 0 {
            fleet.spec.rollout.as_mut().unwrap().steps[0].pods = Some(IntOrPercent::Count(0));
        } else {
            fleet.spec.pin = Some(Pin { revision: 1 });
        }
        run_until_idle(&mut fleet);
        assert_eq!(
            (state(&fleet).superseded, fleet.candidate.is_none()),
            (Some(2), true)
        );
        report_all(&mut fleet, |_| true);
        assert!(
            fleet
                .pods
                .iter()
                .all(|pod_model| pod_model.files.as_ref().unwrap().0 == 1)
        );
    }
}

#[test]
fn pausing_or_suspending_stops_the_rollouts_clock() {
    for suspended in [true, false] {
        let mut fleet = running_pods(Rules::OneStep, 3);
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        run_until_idle(&mut fleet);
        let hold = |fleet: &mut Fleet, held| {
            if suspended {
                fleet.spec.suspend = held;
            } else {
                fleet.control.paused = held;
            }
        };
        hold(&mut fleet, true);
        run_until_idle(&mut fleet);
        let evaluation = |fleet: &Fleet| {
            let i = state(fleet).rollout.clone().unwrap();
            let progress = quorate_judge::decide::rollout::evaluate(
                (&rollout_of(&fleet.spec), fleet.head.as_ref().unwrap()),
                &i,
                &fleet.inputs(),
            )
            .1;
            (i.paused, progress.message)
        };
        let before = evaluation(&fleet);
        assert!(before.0);
        for _ in 0..100 {
            advance(&mut fleet, 100);
            assert!(!fleet.operator());
            assert!(
                suspended || evaluation(&fleet) == before,
                "{:?}",
                evaluation(&fleet)
            );
        }
        hold(&mut fleet, false);
        run_until_idle(&mut fleet);
        assert!(
            state(&fleet).rollout.is_some(),
            "timed out during the pause"
        );
        advance(&mut fleet, BAKE);
        run_until_idle(&mut fleet);
        assert_eq!(revision(&fleet), 2);
    }
}

#[test]
fn a_canary_ignores_stale_pods() {
    let mut fleet = running_pods(Rules::OneStep, 4);
    for n in 0..3 {
        fleet.stale(n);
    }
    fleet.desired = Some(1);
    for _ in 0..8 {
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        advance(&mut fleet, 10);
    }
    assert_eq!(revision(&fleet), 2);

    // The selected pod becomes stale, so another one is selected.
    let mut fleet = running_pods(Rules::OneStep, 4);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    let active = state(&fleet).rollout.clone().unwrap();
    let selected = fleet
        .pods
        .iter()
        .position(|pod_model| active.selects(&pod_model.pod.uid, pod_model.created_at))
        .unwrap();
    fleet.stale(selected);
    for _ in 0..8 {
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        advance(&mut fleet, 10);
    }
    assert_eq!(revision(&fleet), 2);
}

#[test]
fn a_failing_gate_rolls_the_canary_back() {
    let mut fleet = running_pods(Rules::Gated, 4);
    fleet.desired = Some(1);
    let turn = |fleet: &mut Fleet| {
        run_until_idle(fleet);
        report_all(fleet, |_| true);
        run_until_idle(fleet);
        advance(fleet, 5);
    };
    // The gate is checked during the bake time, and once more after it, before the candidate is
    // published.
    while revision(&fleet) == 1 {
        turn(&mut fleet);
        assert!(
            state(&fleet).rolled_back.is_none() && fleet.now.as_second() < 1_000_200,
            "{:?}",
            state(&fleet)
        );
    }
    fleet.desired = Some(0);
    fleet.gate_passes = false;
    for _ in 0..10 {
        turn(&mut fleet);
    }
    let rolled_back = state(&fleet).rolled_back.clone().unwrap();
    assert!(
        rolled_back
            .reason
            .contains("gate smoke: the query returns 503"),
        "{}",
        rolled_back.reason
    );
    assert_eq!(revision(&fleet), 2);
}

#[test]
fn a_gate_must_pass_once_more_after_the_bake_time() {
    for (passes_at_the_end, published) in [(true, 2), (false, 1)] {
        let mut fleet = running_pods(Rules::Gated, 4);
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        run_until_idle(&mut fleet);
        advance(&mut fleet, BAKE - 1);
        run_until_idle(&mut fleet);
        fleet.gate_passes = passes_at_the_end;
        for _ in 0..3 {
            advance(&mut fleet, 1);
            run_until_idle(&mut fleet);
        }
        assert_eq!(revision(&fleet), published);
    }
}

#[test]
fn a_gate_may_fail_exactly_failure_limit_times() {
    for limit in [None, Some(1), Some(2)] {
        let mut fleet = running_pods(Rules::Gated, 4);
        fleet.spec.rollout.as_mut().unwrap().gates[1].failure_limit = limit;
        fleet.gate_passes = false;
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        report_all(&mut fleet, |_| true);
        let allowed = limit.unwrap_or(0);
        for failures in 1..=allowed + 1 {
            // One run checks the gate, and the next one sees the result.
            run_until_idle(&mut fleet);
            run_until_idle(&mut fleet);
            assert_eq!(
                state(&fleet).rolled_back.is_some(),
                failures > allowed,
                "{failures} failures, limit {limit:?}"
            );
            advance(&mut fleet, 10);
        }
    }
}

/// The pod's check of the candidate hangs. Its report says so, which is no vote.
fn hang_check(fleet: &mut Fleet, n: usize) {
    let active = state(fleet).rollout.clone().unwrap();
    let pod_model = &mut fleet.pods[n];
    pod_model.silent = true;
    let replica = fleet.replicas.get_mut(&pod_model.pod.uid).unwrap();
    let quorate_crds::ContentRef {
        uid,
        revision,
        hash,
    } = active.proposal;
    let (state, revision, hash) = (ReplicaState::Stale, Some(revision), Some(hash));
    *replica = ReplicaReport {
        state,
        revision,
        hash,
        proposal: Some(uid),
        ..replica.clone()
    };
}

fn selected(fleet: &Fleet) -> Vec<usize> {
    let active = state(fleet).rollout.clone().unwrap();
    let is_chosen = |n: &usize| {
        let uid = &fleet.pods[*n].pod.uid;
        active.selects(uid, fleet.replicas[uid].created_at)
    };
    (0..fleet.pods.len()).filter(is_chosen).collect()
}

#[test]
fn a_hanging_check_does_not_advance_a_canary() {
    // The only selected pod hangs, and no other is selected.
    let mut fleet = running_pods(Rules::OneStep, 4);
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    let first = selected(&fleet);
    hang_check(&mut fleet, first[0]);
    for _ in 0..20 {
        run_until_idle(&mut fleet);
        advance(&mut fleet, 10);
        assert_eq!(selected(&fleet), first);
    }
    // One of five pods applies it and four hang, which is no majority.
    let mut fleet = running_pods(Rules::ThreeSteps, 10);
    let step = Step {
        pods: Some(IntOrPercent::Percent(50)),
        ..Step::default()
    };
    fleet.spec.rollout = Some(Rollout {
        steps: vec![step],
        ..rules(Rules::ThreeSteps)
    });
    fleet.desired = Some(1);
    run_until_idle(&mut fleet);
    let asked = selected(&fleet);
    assert_eq!(asked.len(), 5);
    for n in &asked[1..] {
        hang_check(&mut fleet, *n);
    }
    report_all(&mut fleet, |n| n == asked[0]);
    for _ in 0..20 {
        run_until_idle(&mut fleet);
        advance(&mut fleet, 10);
    }
    assert_eq!(revision(&fleet), 1);
}

#[test]
fn a_canary_waits_60_s_for_a_silent_minority() {
    // One of four canary pods is a minority, and two are none.
    for (silent, published) in [(1, 2), (2, 1)] {
        let mut fleet = running_pods(Rules::ThreeSteps, 8);
        fleet.spec.rollout.as_mut().unwrap().steps = vec![Step {
            pods: Some(IntOrPercent::Percent(50)),
            ..Step::default()
        }];
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        let asked = selected(&fleet);
        assert_eq!(asked.len(), 4);
        report_all(&mut fleet, |n| asked[silent..].contains(&n));
        // After 20 s they get successors, which are silent too.
        for (seconds, expected) in [(0, 1), (20, 1), (59, 1), (1, published)] {
            advance(&mut fleet, seconds);
            run_until_idle(&mut fleet);
            assert_eq!(revision(&fleet), expected, "{silent} silent pods");
        }
    }
}

#[test]
fn a_canary_lists_at_most_10_000_pods() {
    let fleet = running_pods(Rules::OneStep, 10_001);
    let rollout = Rollout {
        steps: vec![Step {
            zones: vec!["z0".into(), "z1".into(), "z2".into()],
            ..Step::default()
        }],
        ..rules(Rules::OneStep)
    };
    let active = quorate_crds::ActiveRollout {
        proposal: quorate_crds::ContentRef {
            uid: "c".into(),
            revision: 2,
            hash: "h".into(),
        },
        mode: RolloutMode::CanaryPods {
            step: 0,
            pods: BTreeSet::new(),
        },
        plan: String::new(),
        since: fleet.now,
        inputs: None,
        paused: false,
    };
    let inputs = fleet.inputs();
    assert_eq!(inputs.following().count(), 10_001);
    let head = Head::next(None, 1, quorate_crds::head::Bundle::default(), fleet.now);
    let (outcome, _) =
        quorate_judge::decide::rollout::evaluate((&rollout, &head), &active, &inputs);
    let RolloutOutcome::Update(next) = outcome else {
        panic!("no pods are chosen: {outcome:?}")
    };
    let chosen = inputs
        .following()
        .filter(|(pod, replica)| next.selects(&pod.uid, replica.created_at));
    assert_eq!(chosen.count(), 10_000);
}
