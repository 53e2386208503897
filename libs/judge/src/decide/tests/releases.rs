//! Deploys that change the pod spec and the content together. The tests play the pods, and the
//! operator decides until it has nothing left to do.

mod aborts;
mod defaults;
mod jobs;
mod nodes;
mod starts;
mod turnover;
mod web;

use quorate_crds::{Placement, Refuser, Release, ReleaseStage, ReplicaState, RolloutMode, pod_id};
use serde_json::{Value, from_value, json};

use self::web::Web;
use super::*;
use crate::{
    decide::releases,
    observed::{
        GateError, Reload,
        health::{Exit, ExitCause, FirstReady, Incident, PodHealth, PodTemplate, StartTraits},
    },
};

const START: i64 = 10_000;

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn canary(steps: &Value) -> Value {
    json!({"strategy": "Canary", "steps": steps})
}

fn immediate() -> Value {
    json!({"strategy": "Immediate"})
}

fn one_step() -> Value {
    canary(&json!([{"pods": 1, "bakeTime": "20s"}]))
}

#[test]
fn the_new_pods_are_the_canary_whichever_was_written_first() {
    let mut content_first = Web::new(&one_step());
    assert_eq!(content_first.write("new").after(2).canaries().len(), 1);
    content_first.after(5).create("b1");
    let mut spec_first = Web::new(&one_step());
    spec_first.create("b1").after(5).write("new");
    for mut web in [content_first, spec_first] {
        assert!(web.starts_on("new") && web.canaries().is_empty());
        assert_eq!(web.start("b1", 2).after(1).canaries(), ["b1"]);
        assert_eq!(web.after(30).published(), "old", "the pod is not ready");
        assert_eq!(
            web.serve("b1").after(15).published(),
            "old",
            "it has not baked"
        );
        // A pod that is still starting does not delay the step.
        assert_eq!(web.start("b2", 2).after(6).published(), "new");
        assert_eq!(web.held(), Some(1));
        assert_eq!(web.head.rollout_state.fallback(2, "a1"), Some(1));
        assert_eq!(web.head.rollout_state.fallback(2, "b1"), None);
        web.serve("b2").delete("a1").delete("a2").after(1);
        assert!(web.release().predecessors.is_empty() && web.release().since.is_none());
        assert_eq!(web.head.rollout_state.health.fallbacks, None);
    }
}

#[test]
fn no_old_pod_is_chosen_while_a_release_may_be_beginning() {
    let waiting = |is_member_ending: bool| {
        let mut web = Web::new(&one_step());
        assert!(web.write("new").after(1).canaries().is_empty());
        let pod = web.pod("a2");
        pod.terminating = true;
        pod.health.template.as_mut().unwrap().ends_at = is_member_ending.then_some(START + 30);
        web.after(20);
        web
    };
    assert_eq!(waiting(false).canaries(), ["a1"]);
    assert!(waiting(true).canaries().is_empty());
    assert_eq!(waiting(true).after(15).canaries(), ["a1"], "it never ends");
    assert_eq!(waiting(true).delete("a2").create("a3").canaries(), ["a1"]);
    assert!(
        waiting(true)
            .delete("a2")
            .create("b1")
            .canaries()
            .is_empty()
    );
}

#[test]
fn a_new_pod_that_lacked_its_content_still_judges_it() {
    let mut web = Web::new(&one_step());
    web.start("b1", 1)
        .crash("b1")
        .write("new")
        .apply("b1", 2)
        .after(1);
    assert!(!web.is_rolled_back());
    assert!(web.crash("b1").is_rolled_back());
}

#[test]
fn the_rules_of_a_user_hold_a_release_back() {
    let starts = |rollout: Value, change: fn(&mut Web)| {
        let mut web = Web::new(&rollout);
        change(&mut web);
        web.write("new").create("b1").starts_on("new")
    };
    let (step, zone) = (json!({"pods": 1}), json!({"zones": ["east"]}));
    assert!(starts(one_step(), |_| {}));
    assert!(!starts(canary(&json!([step, {"pause": {}}])), |_| {}));
    assert!(!starts(canary(&json!([zone])), |_| {}));
    assert!(!starts(one_step(), |web| web.inputs.control.paused = true));
    assert!(!starts(one_step(), |web| web.spec.suspend = true));
    assert!(!starts(one_step(), |web| web.spec.pin = Some(Pin { revision: 1 })));

    // The step before a pause still chooses a new pod, and no more of them than it says.
    let mut web = Web::new(&canary(&json!([step, {"pause": {}}])));
    web.write("new")
        .create("b1")
        .start("b1", 1)
        .start("b2", 1)
        .after(1);
    assert!(matches!(web.canaries()[..], ["b1" | "b2"]));
}

#[test]
fn content_that_only_the_old_pods_rejected_returns_with_its_release() {
    let rejected = |rollout: &Value| {
        let mut web = Web::new(rollout);
        assert!(web.write("new").refuse(2).is_rolled_back());
        web
    };
    for rollout in [one_step(), json!({"strategy": "Quorum"}), immediate()] {
        assert!(
            !rejected(&rollout).after(100).create("b1").is_rolled_back(),
            "{rollout}"
        );

        let mut unrelated = rejected(&rollout);
        assert!(
            unrelated.after(130).create("b1").is_rolled_back(),
            "{rollout}"
        );
        let published = unrelated.head.revision;
        assert!(unrelated.start("b1", published).after(1).is_rolled_back());
        assert!(
            !unrelated.crash("b1").is_rolled_back(),
            "it cannot start without it"
        );
    }
    let mut at_once = rejected(&immediate());
    assert_eq!(at_once.create("b1").published(), "new");
    assert_eq!(at_once.held(), Some(3));

    let mut aborted = Web::new(&one_step());
    aborted.write("new").inputs.control.abort = Some(2);
    assert!(
        aborted
            .after(0)
            .create("b1")
            .start("b1", 1)
            .crash("b1")
            .is_rolled_back()
    );

    let mut shared = Web::new(&immediate());
    shared
        .with_worker()
        .write("new")
        .report("x1", 2, ReplicaState::Rejected)
        .refuse(2);
    assert!(
        shared.create("b1").is_rolled_back(),
        "another workload has refused it too"
    );
}

#[test]
fn content_that_has_returned_for_its_release_still_outlasts_an_outage() {
    let mut web = Web::new(&one_step());
    assert!(web.write("new").refuse(2).is_rolled_back());
    web.apply("a1", 1)
        .apply("a2", 1)
        .create("b1")
        .start("b1", 3)
        .serve("b1")
        .after(1);
    assert_eq!(
        reason_of_try(&web.head),
        Some(quorate_crds::ReturnReason::Changed)
    );

    web.after(5)
        .hang("a1")
        .hang("a2")
        .hang("b1")
        .crash("b1")
        .after(20);
    let record = &web.head.rollout_state.health.rejections[0];
    assert!(web.is_rolled_back());
    assert!(record.is_withdrawn());
}

#[test]
fn a_new_template_of_pods_with_fixed_content_ends_their_refusal() {
    let returns = |changed_after: i64, change: fn(&mut Web)| {
        let mut web = Web::new(&immediate());
        assert!(web.write("new").refuse(2).is_rolled_back());
        change(web.after(changed_after.max(0)));
        web.inputs.template_changed_at = Some(time(START + changed_after));
        web.after(0).published() == "new"
    };
    assert!(returns(5, |_| {}));
    assert!(!returns(-5, |_| {}), "that template has refused it");
    assert!(!returns(600, |_| {}), "it is another deploy");
    assert!(!returns(5, |web| web.spec.suspend = true));
}

#[test]
fn the_new_pods_vote_for_the_old_ones() {
    let after_vote = |state| {
        let mut web = Web::new(&json!({"strategy": "Quorum", "quorum": 2}));
        web.create("b1").write("new").refuse(2);
        assert!(
            web.head
                .rollout_state
                .rollout
                .as_ref()
                .is_some_and(|active| active.mode == RolloutMode::Vote)
        );
        web.start("b1", 1).report("b1", 2, state).after(1);
        web
    };
    let mut accepted = after_vote(ReplicaState::Staged);
    assert_eq!((accepted.published(), accepted.held()), ("new", Some(1)));
    assert!(!accepted.after(60).is_rolled_back());
    assert!(after_vote(ReplicaState::Rejected).is_rolled_back());
}

#[test]
fn the_files_before_a_vote_of_new_pods_are_good_to_roll_back_to() {
    let last_good = |of_old_pods: Option<i64>| {
        let mut web = Web::new(&json!({"strategy": "Quorum"}));
        for name in ["a1", "a2"] {
            web.inputs.replicas.get_mut(name).unwrap().running_revision = of_old_pods;
        }
        web.create("b1").write("new").start("b1", 1);
        // The new pod votes before it has any files.
        web.report("b1", 2, ReplicaState::Staged);
        web.inputs.replicas.get_mut("b1").unwrap().running_revision = None;
        assert_eq!(web.after(1).published(), "new");
        web.head.last_good
    };
    assert_eq!(last_good(Some(1)), Some(1));
    assert_eq!(last_good(None), None);
}

#[test]
fn old_pods_that_fail_get_their_files_back_but_no_older_secret() {
    let held = |secrets: &str, do_fail: bool| {
        let mut web = Web::new(&immediate());
        web.desired.secrets = Some(secrets.into());
        web.write("new").apply("a1", 2).apply("a2", 2).create("b1");
        if do_fail {
            web.crash("a1").crash("a2");
        }
        assert_eq!(web.after(5).published(), "new");
        web.held()
    };
    assert_eq!(held("first", true), Some(1));
    assert_eq!(held("first", false), None);
    assert_eq!(held("second", true), None);
}

#[test]
fn a_rotation_spares_old_pods_that_fail_on_its_files_while_they_are_being_replaced() {
    let mut web = Web::new(&immediate());
    web.write("new").apply("a1", 2).create("b1").start("b1", 2);
    assert_eq!(web.serve("b1").crash("a1").held(), Some(1));
    web.desired.secrets = Some("second".into());
    assert_eq!(web.write("new, rotated").after(60).held(), Some(1));
    assert_eq!(web.after(60).held(), None, "the release stands still");
}

#[test]
fn an_edit_that_the_old_pods_rejected_does_not_wait_for_a_rotation() {
    for (pod, returns) in [("b1", true), ("a3", false)] {
        let mut web = Web::new(&one_step());
        web.write("new").after(3).refuse(2);
        let state = &mut web.head.rollout_state;
        state.health.rejections[0].parts = ["edit".to_owned()].into();
        let split = std::sync::Arc::new(facts::Split {
            written: ["edit".to_owned()].into(),
            ..Default::default()
        });
        web.desired = Desired {
            is_rotation: true,
            split,
            ..desired(bundle("old, rotated"))
        };
        web.delete("a1").delete("a2").create(pod);
        assert_eq!(
            !web.head.rollout_state.health.rejections[0].stands(),
            returns
        );
        assert_eq!(web.write("new, rotated").starts_on("new, rotated"), returns);
    }
}

#[test]
fn a_gate_that_has_asked_only_the_old_pods_does_not_judge_a_release() {
    for (pod, counts) in [("b1", false), ("a3", true)] {
        let gate = json!({"name": "site", "http": {"port": 80}});
        let mut web =
            Web::new(&json!({"strategy": "Immediate", "bakeTime": "20s", "gates": [gate]}));
        web.write("new").apply("a1", 2).apply("a2", 2).after(1);
        web.create(pod).start(pod, 2).after(1);
        let state = web.inputs.gates.entry("site".into()).or_default();
        state.last = Some((web.inputs.now, Err(GateError::Tls("broken".into()))));
        state.failures = 1;
        assert_eq!(web.after(1).is_rolled_back(), counts, "{pod}");
    }
}

#[test]
fn pods_that_keep_rejected_content_get_every_rotated_password() {
    let mut web = Web::in_release();
    web.start("b2", 2).after(1).crash("b2");
    web.apply("b2", 1).after(1).crash("b2");
    for (password, revision) in [("first", 3), ("second", 5)] {
        assert_eq!(web.release().stage(), Some(ReleaseStage::Stranded));
        web.desired = Desired {
            is_rotation: true,
            ..desired(bundle(&format!("old, {password}")))
        };
        assert_eq!(web.after(0).release().stage(), Some(ReleaseStage::Yielding));
        web.after(3).apply("a1", revision).apply("a2", revision);
        assert_eq!(
            web.after(1).after(25).published(),
            format!("old, {password}")
        );
        let content = format!("new, {password}");
        assert!(web.write(&content).starts_on(&content));
        web.apply("b1", revision + 1).apply("b2", revision + 1);
        web.delete("b2")
            .start("b2", revision + 1)
            .after(1)
            .crash("b2");
        assert!(web.is_rolled_back());
        web.apply("b2", revision).after(1).crash("b2");
    }
}

#[test]
fn a_rotation_reaches_the_old_pods() {
    let mut stalled = Web::new(&one_step());
    stalled.write("new").create("b1").start("b1", 2).after(30);
    assert!(!releases::is_any_stalled(&stalled.head, &stalled.inputs));
    stalled.after(31);
    assert!(releases::is_any_stalled(&stalled.head, &stalled.inputs));
    stalled.desired = Desired {
        is_rotation: true,
        ..desired(bundle("old, rotated"))
    };
    assert_eq!(
        stalled.after(0).release().stage(),
        Some(ReleaseStage::Yielding)
    );
    assert!(!stalled.starts_on("old, rotated"));
    assert!(matches!(stalled.after(2).canaries()[..], ["a1" | "a2"]));

    let mut held = Web::in_release();
    assert_eq!(held.after(25).held(), Some(1));
    held.desired.secrets = Some("second".into());
    held.write("new, rotated").apply("b1", 3).after(1).after(25);
    assert_eq!((held.published(), held.held()), ("new, rotated", None));
}

#[test]
fn one_new_pod_tries_the_old_files_before_the_others() {
    let probing = || {
        let mut web = Web::in_release();
        web.start("b2", 2).after(1).crash("b2");
        let content = web.release().content.as_ref().unwrap();
        assert!(web.is_rolled_back() && web.release().current.keeps.contains(&2));
        assert_eq!(content.probes, [pod_id("b2")].into());
        web.apply("b2", 1).after(1);
        web
    };
    let mut usable = probing();
    usable.pod("b2").health.start.oldest_run = Some(START + 100);
    assert!(
        usable
            .serve("b2")
            .after(1)
            .release()
            .current
            .keeps
            .is_empty()
    );
    assert!(usable.after(60).is_rolled_back());

    let mut unusable = probing();
    let release = unusable.crash("b2").release();
    assert_eq!(release.stage(), Some(ReleaseStage::Stranded));
    assert_eq!(release.current.needs.as_ref().unwrap().revision, 2);
    assert!(release.current.keeps.contains(&2));
    assert!(unusable.after(60).is_rolled_back());
    // The pod recovers with the content of its release, so an outage was the cause.
    assert!(
        !unusable
            .apply("b2", 2)
            .serve("b2")
            .after(25)
            .is_rolled_back()
    );
}

/// The release is complete and published. Then both its pods are no longer ready, and `b2` tries
/// the restored files.
fn after_late_failure() -> Web {
    let mut web = Web::in_release();
    web.start("b2", 2)
        .serve("b2")
        .after(25)
        .delete("a1")
        .delete("a2")
        .after(30);
    web.hang("b1").hang("b2").after(25);
    assert_eq!((web.published(), web.probes()), ("old", vec!["b2"]));
    web.apply("b2", 3).after(5);
    web
}

#[test]
fn an_outage_after_a_release_takes_its_content_from_one_pod_only() {
    let mut web = after_late_failure();
    web.recover("b2").after(3).recover("b1").after(10);
    assert_eq!(web.probes(), ["b2"]);
    assert_eq!(web.release().current.hold.unwrap().revision, 2);
    assert!(!web.after(15).is_rolled_back() && web.probes().is_empty());
}

#[test]
fn only_a_start_proves_that_the_new_pods_can_use_the_old_files() {
    let cured = || {
        let mut web = after_late_failure();
        assert_eq!(web.recover("b2").after(10).probes(), ["b1", "b2"]);
        web.apply("b1", 3).after(1).recover("b1").after(100);
        assert_eq!(web.release().stage(), Some(ReleaseStage::Probing));
        web
    };
    let mut usable = cured();
    usable.pod("b1").health.start.oldest_run = Some(usable.now());
    assert_eq!(usable.after(1).release().stage(), Some(ReleaseStage::Over));

    let mut unusable = cured();
    assert_eq!(unusable.crash("b1").probes(), ["b2"], "b2 still serves");
    assert_eq!(unusable.release().current.hold.unwrap().revision, 2);

    let mut in_outage = cured();
    assert_eq!(in_outage.hang("b1").after(60).probes(), ["b1", "b2"]);

    let mut corrected = cured();
    assert_eq!(corrected.write("newer").release().current.hold, None);
}

#[test]
fn the_verdict_of_another_workload_leaves_the_new_pods_their_content() {
    let mut web = Web::new(&one_step());
    web.with_worker().after(200).write("new").create("b1");
    web.start("b1", 2).serve("b1").after(1).after(25);
    assert!(web.canaries().contains(&"x1"));
    assert!(web.apply("x1", 2).after(1).crash("x1").is_rolled_back());
    web.start("b2", 2).after(100);
    assert!(web.is_rolled_back() && web.probes().is_empty());
    assert_eq!(web.release().current.needs.as_ref().unwrap().revision, 2);
    assert_eq!(web.crash("b1").probes(), ["b1"]);
}

#[test]
fn an_outage_during_a_release_fails_no_tool_before_the_deadline() {
    let waits = |web: &Web| {
        let rollout = crate::decide::rollout_of(&web.spec);
        releases::waits_for_end_of_outage(&web.head, &rollout, &web.inputs)
    };
    let mut web = Web::in_release();
    web.after(5)
        .hang("a1")
        .hang("a2")
        .hang("b1")
        .crash("b1")
        .after(20);
    assert!(web.is_rolled_back() && waits(&web));
    assert_eq!(web.release().current.needs.as_ref().unwrap().revision, 2);
    assert!(!waits(web.after(600)));

    let mut bad = Web::in_release();
    assert!(bad.crash("b1").is_rolled_back() && !waits(&bad));
}

#[test]
fn serving_new_pods_keep_the_content_of_their_release() {
    let mut superseded = Web::in_release();
    superseded
        .start("b2", 2)
        .serve("b2")
        .after(1)
        .write("newer");
    assert!(superseded.starts_on("newer") && superseded.release().current.keeps.contains(&2));
    assert_eq!(superseded.canaries().len(), 1);

    let mut reverted = Web::in_release();
    let release = reverted.write("old").release();
    assert!(release.current.keeps.contains(&2) && !release.is_probe(&pod_id("b1")));
    assert!(
        reverted
            .delete("a1")
            .delete("a2")
            .after(1)
            .release()
            .is_probe(&pod_id("b1"))
    );

    let mut published = Web::in_release();
    published
        .after(25)
        .delete("a1")
        .delete("a2")
        .after(10)
        .crash("b1");
    assert_eq!(published.published(), "old");
    assert_eq!(published.release().current.hold.unwrap().revision, 2);
}

#[test]
fn the_order_of_pod_specs_changes_only_with_a_rollback() {
    let newest = |web: &mut Web| web.release().current.digest.clone();
    assert_eq!(newest(Web::in_release().after(15).create("a3")), "b");
    assert_eq!(newest(Web::in_release().delete("b1").after(15)), "a");
    assert_eq!(newest(Web::in_release().after(25).write("old")), "a");

    let mut at_once = Web::new(&immediate());
    at_once
        .write("new")
        .create("b1")
        .start("b1", 2)
        .serve("b1")
        .after(15);
    assert_eq!(newest(at_once.write("old").after(1)), "b");
    assert_eq!(newest(at_once.create("a3")), "a");

    let mut member = Web::in_release();
    member.delete("b1").inputs.has_lost_pods = true;
    assert_eq!(newest(member.after(15)), "b", "its successor may come");

    let mut unrecorded = Web::in_release();
    unrecorded.head.rollout_state.health.releases.clear();
    assert_eq!(newest(unrecorded.after(0)), "b");
}

#[test]
fn a_release_that_stands_still_lets_edits_reach_its_old_pods() {
    let comes_with_it = |seconds| {
        Web::in_release()
            .after(25)
            .after(seconds)
            .write("later")
            .starts_on("later")
    };
    assert_eq!([500, 600].map(comes_with_it), [true, false]);
}

#[test]
fn a_verdict_of_old_pods_fails_no_tool_before_their_successors_exist() {
    let is_stalled = |web: &Web| !releases::may_get_new_judges(&web.head, &web.inputs);
    let mut web = Web::new(&immediate());
    assert!(!is_stalled(web.write("new").refuse(2)));
    assert!(is_stalled(web.after(3)));
    assert!(!is_stalled(web.delete("a1").delete("a2").after(30)));
    assert!(is_stalled(web.after(90)));
}

#[test]
fn a_crash_in_the_second_of_the_rollback_is_no_failure_of_the_old_files() {
    let reason = |seconds_later: i64| {
        let mut web = Web::new(&immediate());
        web.write("new").apply("a1", 2).apply("a2", 2).crash("a1");
        assert!(web.is_rolled_back());
        let (crashed_at, mut health) = (web.now() + seconds_later, web.pod("a1").health.clone());
        let last = health.incidents.last_mut().unwrap();
        (last.from, last.until, last.seen_at) = (crashed_at, Some(crashed_at), crashed_at);
        (health.is_backing_off, health.usual) = (true, Some(quorate_crds::StartUp::default()));
        for name in ["a1", "a2"] {
            let pod = web.apply(name, 3).pod(name);
            (pod.ready, pod.health) = (false, health.clone());
        }
        reason_of_try(&web.after(1).head)
    };
    assert_eq!(reason(0), None);
    assert_eq!(reason(1), Some(quorate_crds::ReturnReason::OldContentFails));
}
