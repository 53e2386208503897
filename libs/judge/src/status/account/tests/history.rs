//! Each change is told once, and no repair erases its outcome.

use quorate_crds::{ChangeOutcome::Halted, WorkloadChange};
use quorate_resolve::{Problem, ProblemKind, Problems};

use super::story::{CRASHING, OLD, Story};
use crate::decide::{sources::Hold, tests::verdicts::shop::Doing::Serving};

/// The changes after the first, newest first.
fn changes(story: &Story) -> Vec<String> {
    let describe = |change: &WorkloadChange| {
        let by = change.by.as_deref().unwrap_or("nobody");
        format!("{by}: {}: {}", change.what(), change.outcome)
    };
    let (_first, later) = story.account().history.split_last().unwrap();
    later.iter().map(describe).collect()
}

#[test]
fn a_release_is_one_change_from_its_trial_to_its_end() {
    let story = Story::release("image web:1.8", "helm");
    assert_eq!(changes(&story), ["Helm: image web:1.8: being tried"]);
    assert_eq!(changes(&story.passed()), ["Helm: image web:1.8: passed"]);
    assert_eq!(changes(&Story::at_rest().run().run()), [""; 0]);
}

#[test]
fn content_that_is_restored_is_nobodys_change() {
    let story = Story::taken_back().then(60, &[OLD; 3]);
    assert_eq!(
        changes(&story),
        ["kubectl edit: configmap/web (MODE): rolled back"]
    );
}

#[test]
fn a_tools_rollback_leaves_the_failure_and_its_cause() {
    let story = Story::halted()
        .rolled_back_by_its_tool(&[OLD; 3])
        .then(600, &[OLD; 3]);
    assert_eq!(
        changes(&story),
        [
            "Helm: variable MODE: reverted the failed change",
            "Helm: variable MODE: halted"
        ]
    );
    let failed = story.account().reverted_change().unwrap();
    assert!(
        failed.cause.as_ref().unwrap().contains("crashed"),
        "{failed:?}"
    );
}

#[test]
fn a_second_try_is_the_same_change_and_keeps_the_first_outcome() {
    let retried = Story::halted().with(|story| story.shop.control.retry = Some(2));
    let story = retried.canary(10, ("new", Serving(5))).passed();
    assert_eq!(changes(&story), ["Helm: variable MODE: passed"]);
    assert_eq!(story.account().history[0].earlier_outcomes, [Halted]);
    let story = Story::halted().canary(100, CRASHING).canary(100, CRASHING);
    assert_eq!(changes(&story), ["Helm: variable MODE: halted"]);
}

#[test]
fn a_held_change_stays_in_the_list_after_its_source_is_reverted() {
    let problem = Problem::new(ProblemKind::SourceMissing, "secret/db does not exist");
    let story = Story::at_rest().holding("secret/db", Some(Hold::Unfit));
    let story = story.with(|story| story.problems = Some(Problems(vec![problem])));
    let held = "kubectl edit: secret/db (password): held";
    let story = story.run().then(60, &[OLD; 3]);
    assert_eq!(changes(&story), [held]);
    let story = story.with(|story| (story.problems, story.findings.lacking) = (None, Vec::new()));
    let story = story
        .holding("secret/db", None)
        .with(|story| story.findings.lacking.clear());
    let story = story.run().run();
    let reverted = "kubectl edit: secret/db (password): reverted the failed change";
    assert_eq!(changes(&story), [reverted, held]);
    assert_eq!(story.account().summary, "up to date");
}

#[test]
fn a_deletion_is_not_blamed_on_the_change_before_it() {
    let problem = Problem::new(ProblemKind::SourceMissing, "configmap/web does not exist");
    let story = Story::edit()
        .passed()
        .lacking("configmap/web", Some(Hold::Unfit));
    let story = story.with(|story| story.problems = Some(Problems(vec![problem])));
    assert_eq!(
        changes(&story.run().run()),
        [
            "nobody: configmap/web (MODE): held",
            "kubectl edit: configmap/web (MODE): passed"
        ]
    );
}

#[test]
fn a_trial_of_the_restored_content_is_no_second_try_of_the_change() {
    let mut story = Story::taken_back();
    let head = &mut story.shop.head;
    (head.revision, head.restored) = (head.revision + 1, None);
    head.rollout_state.baking_since = Some(head.decided_at);
    let story = story.run();
    assert_eq!(
        changes(&story),
        ["kubectl edit: configmap/web (MODE): rolled back"]
    );
    assert_eq!(story.account().summary, "change rolled back");
    assert!(
        !story.account().history[0]
            .cause
            .as_ref()
            .unwrap()
            .contains("tried again")
    );
}
