//! Another version of the operator writes the same content in another form. No pod may notice an
//! upgrade, whatever the state of the config.

use super::*;

/// Runs a history, which returns whether pods keep what they have. They must not keep it without
/// the hash of the inputs: the history would prove nothing.
fn only_with_the_hash(kinds: &[Rules], keeps_content: impl Fn(&mut Fleet) -> bool) {
    for kind in kinds {
        for knows_inputs in [true, false] {
            let mut fleet = running_pods(*kind, 3);
            fleet.knows_inputs = knows_inputs;
            assert_eq!(
                keeps_content(&mut fleet),
                knows_inputs,
                "rules {kind:?}, with the hash: {knows_inputs}"
            );
        }
    }
}

/// Whether this is published in this form, and no rollout is active.
fn is_published(fleet: &Fleet, content: u8, version: usize) -> bool {
    let head = fleet.head.as_ref().unwrap();
    head.hash == written(content, version).hash() && state(fleet).rollout.is_none()
}

/// Runs pods and operator for some minutes.
fn run_all(fleet: &mut Fleet) {
    for _ in 0..15 {
        run_until_idle(fleet);
        report_all(fleet, |_| true);
        run_until_idle(fleet);
        advance(fleet, 10);
    }
}

#[test]
fn an_upgrade_publishes_nothing() {
    only_with_the_hash(
        &[
            Rules::Immediate,
            Rules::Quorum,
            Rules::OneStep,
            Rules::Unanimous,
            Rules::ThreeSteps,
            Rules::Gated,
        ],
        |fleet| {
            fleet.start_operator(1);
            !fleet.operator() && is_published(fleet, 0, 0)
        },
    );
}

#[test]
fn the_next_change_after_an_upgrade_has_the_new_form() {
    for kind in [Rules::Immediate, Rules::Quorum, Rules::OneStep] {
        let mut fleet = running_pods(kind, 3);
        fleet.start_operator(1);
        fleet.desired = Some(1);
        run_all(&mut fleet);
        assert!(is_published(&fleet, 1, 1), "rules {kind:?}");
    }
}

#[test]
fn a_rollout_continues_through_an_upgrade() {
    for paused in [false, true] {
        only_with_the_hash(&[Rules::Quorum, Rules::OneStep], |fleet| {
            fleet.desired = Some(1);
            run_until_idle(fleet);
            fleet.control.paused = paused;
            run_until_idle(fleet);
            fleet.start_operator(1);
            run_until_idle(fleet);
            fleet.control.paused = false;
            run_all(fleet);
            is_published(fleet, 1, 0) && revision(fleet) == 2
        });
    }
}

/// Somebody adds a comment to a ConfigMap. The hash of the inputs changes, but no file.
fn reformat_sources(fleet: &mut Fleet) {
    fleet.reformatted += 1;
    run_until_idle(fleet);
}

#[test]
fn a_rollout_continues_when_sources_are_reformatted() {
    only_with_the_hash(&[Rules::Quorum, Rules::OneStep], |fleet| {
        fleet.desired = Some(1);
        run_until_idle(fleet);
        reformat_sources(fleet);
        fleet.start_operator(1);
        run_all(fleet);
        is_published(fleet, 1, 0) && revision(fleet) == 2
    });
    // What pods reject is not proposed again either.
    only_with_the_hash(&[Rules::Quorum, Rules::OneStep], |fleet| {
        fleet.desired = Some(3);
        run_until_idle(fleet);
        reformat_sources(fleet);
        fleet.start_operator(1);
        run_all(fleet);
        fleet.start_operator(0);
        reformat_sources(fleet);
        fleet.start_operator(1);
        run_all(fleet);
        is_published(fleet, 0, 0) && state(fleet).highest == 2
    });
}

#[test]
fn a_candidate_of_another_version_is_rolled_out() {
    only_with_the_hash(&[Rules::Quorum, Rules::OneStep], |fleet| {
        fleet.desired = Some(1);
        // The operator exits after it created the candidate.
        assert!(fleet.operator() && fleet.candidate.is_some());
        fleet.start_operator(1);
        run_all(fleet);
        is_published(fleet, 1, 0)
    });
}

#[test]
fn rejected_content_is_not_retried_after_an_upgrade() {
    only_with_the_hash(&[Rules::Immediate, Rules::OneStep], |fleet| {
        fleet.desired = Some(3);
        run_all(fleet);
        let before = state(fleet).clone();
        assert!(before.rolled_back.is_some() && is_published(fleet, 0, 0));
        fleet.start_operator(1);
        run_all(fleet);
        *state(fleet) == before
    });
}

#[test]
fn a_change_undone_after_an_upgrade_changes_nothing() {
    only_with_the_hash(&[Rules::Quorum, Rules::OneStep], |fleet| {
        fleet.desired = Some(1);
        run_until_idle(fleet);
        fleet.start_operator(1);
        fleet.desired = Some(0);
        run_until_idle(fleet);
        is_published(fleet, 0, 0)
    });
    // The pods rejected the change, so the content before it was restored.
    only_with_the_hash(&[Rules::Immediate], |fleet| {
        fleet.desired = Some(3);
        run_all(fleet);
        fleet.start_operator(1);
        fleet.desired = Some(0);
        run_all(fleet);
        is_published(fleet, 0, 0)
    });
}

#[test]
fn operators_of_two_versions_agree() {
    only_with_the_hash(&[Rules::Immediate, Rules::OneStep], |fleet| {
        [1, 0, 1, 0].into_iter().all(|version| {
            fleet.start_operator(version);
            !fleet.operator()
        })
    });
}

#[test]
fn a_head_lost_during_an_upgrade_is_restored() {
    only_with_the_hash(
        &[Rules::Immediate, Rules::Quorum, Rules::OneStep],
        |fleet| {
            fleet.head = None;
            fleet.start_operator(1);
            run_until_idle(fleet);
            is_published(fleet, 0, 0)
        },
    );
}

#[test]
fn a_head_without_the_hash_gets_it() {
    let mut fleet = running_pods(Rules::Immediate, 3);
    fleet.head.as_mut().unwrap().inputs = None;
    assert!(fleet.operator());
    assert_eq!(revision(&fleet), 1, "the files are the same");
    fleet.start_operator(1);
    assert!(!fleet.operator());

    // The controller recognizes files with the same values before it decides. These have others.
    fleet.head.as_mut().unwrap().inputs = None;
    run_all(&mut fleet);
    assert!(is_published(&fleet, 0, 1) && revision(&fleet) == 2);
}
