//! What the logs of a protected workload do to its trial, and to a change that they have stopped.

use quorate_crds::{RejectedKind, ReturnReason};
use quorate_logs::{Container, Gap, Harm, Outcome, Sign, Trouble};
use serde_json::{from_value, json};

use super::*;
use crate::{
    decide::logs::{Assignment, Role},
    observed::logs::{OldLogs, OldPod, TrialLogs},
};

const CANARY: (&str, Doing) = ("new", Serving(40));

fn flood() -> Outcome {
    let container = Container {
        pod: "web-2".into(),
        name: "app".into(),
    };
    let sign = Sign::Flood {
        count: 60,
        seconds: 40,
    };
    let harm = Harm {
        sign,
        usual_failures: 2,
    };
    Outcome::Stopped(container, harm)
}

fn workers(pods: &[(&'static str, Doing)]) -> Shop {
    let mut shop = Shop::new(Surge, 2).with(pods);
    shop.logs.are_readable = true;
    shop
}

fn now(shop: &Shop) -> Timestamp {
    Timestamp::from_second(shop.now).unwrap()
}

fn assignment(shop: &Shop) -> Option<Assignment> {
    Assignment::of(&rollout_of(&shop.spec), &shop.head, &shop.inputs())
}

fn read(mut shop: Shop, outcome: Outcome) -> Shop {
    let (topic, at) = (assignment(&shop).unwrap().topic, now(&shop));
    shop.logs.trial = Some(TrialLogs::after(shop.logs.trial.take(), topic, outcome, at));
    shop
}

fn read_old(mut shop: Shop, trouble: Trouble) -> Shop {
    let pod = OldPod {
        trouble,
        since: None,
        is_victim: false,
    };
    let old = OldLogs {
        rollback_at: shop.head.rollout_state.rolled_back.as_ref().unwrap().at,
        read_at: now(&shop),
        pods: [("web-0".to_owned(), pod)].into(),
        is_outage_over: false,
        lines: BTreeSet::new(),
    };
    shop.logs.old = Some(old.continuing(shop.logs.old.as_ref()));
    shop
}

/// The seconds until logs are read; `None` if they are not.
fn next_read(shop: &Shop) -> Option<u64> {
    let decision = decide(&DecisionInput {
        spec: &shop.spec,
        observed: &owned(shop.head.clone()),
        candidate: &ObservedCandidate::Absent,
        log: &shop.log,
        is_archiving: false,
        desired: &Ok(shop.desired()),
        inputs: &shop.inputs(),
    });
    let progress = decision.progress?;
    progress
        .are_logs_due
        .then_some(0)
        .or(progress.recheck_after)
}

/// The logs have had the new value of this source rolled back.
fn stopped(source: &str) -> Shop {
    let mut shop = read(workers(&[OLD, OLD, CANARY]), flood()).step();
    let state = &mut shop.head.rollout_state;
    if source.starts_with("secret/") {
        state.health.rejections[0].kind = RejectedKind::Secrets;
    }
    shop.parts = [source.to_owned()].into();
    state.health.rejections[0].parts = shop.parts.clone();
    state.baking_since = None;
    shop.with(&[OLD, OLD]).step()
}

fn reason_of_return(shop: Shop) -> Option<ReturnReason> {
    reason_of_try(&shop.step().head)
}

#[test]
fn a_rollback_keeps_the_cause_of_its_halt_if_the_logs_tell_later() {
    let mut halted = super::releases::failing_a_gate("image-a");
    let cause = halted.head.rollout_state.health.failed_release.clone();
    halted.logs.are_readable = true;
    halted.gates.clear();
    let shop = read(halted, flood()).after(30).step();
    let rollback = shop.head.rollout_state.rolled_back.unwrap();
    assert_eq!(rollback.reason, cause.unwrap().reason);
}

#[test]
fn only_a_stop_by_the_logs_changes_a_trial() {
    let trying = || workers(&[OLD, OLD, CANARY]);
    let Action::Restore { reason, .. } = read(trying(), flood()).action() else {
        panic!("the change stays");
    };
    assert!(format!("{reason:?}").contains("gate podLogs: container app of web-2 has logged 60"));
    let noisy = Outcome::Noisy(Container {
        pod: "web-2".into(),
        name: "app".into(),
    });
    for outcome in [
        noisy,
        Outcome::Sound,
        Outcome::Inconclusive(Gap::Unreadable),
    ] {
        let action = read(trying(), outcome.clone()).action();
        assert!(matches!(action, Action::NoOp(NoOpReason::Progressing)));
        let at_its_end = read(workers(&[OLD, OLD, NEW]), outcome);
        assert_eq!(at_its_end.sides().row, pods::Row::Passed);
    }
    let unread = workers(&[OLD, OLD, NEW]);
    assert_eq!(unread.sides().row, pods::Row::Passed);
    assert_eq!(read(unread, flood()).sides().row, pods::Row::Failing);
}

#[test]
fn a_stop_says_nothing_about_the_next_trial() {
    let mut shop = read(workers(&[OLD, OLD, CANARY]), flood());
    shop.head.rollout_state.baking_since = Some(now(&shop));
    assert_eq!(shop.inputs().logs.harm(), None);
}

#[test]
fn logs_are_read_only_while_they_can_matter() {
    let trying = || workers(&[OLD, OLD, CANARY]);
    assert_eq!(next_read(&trying()), Some(0));
    assert_eq!(next_read(&read(trying(), Outcome::Sound).after(2)), Some(3));
    assert_eq!(next_read(&workers(&[NEW, NEW]).observed_for(1)), None);
    assert_eq!(assignment(&workers(&[OLD, OLD])), None);
    let mut switched_off = trying();
    switched_off.spec.rollout = from_value(json!({"ignoreLogs": ["*"]})).unwrap();
    assert_eq!(assignment(&switched_off), None);
    let mut without_the_right = trying();
    without_the_right.logs.are_readable = false;
    assert_ne!(next_read(&without_the_right), Some(0));

    let settled = |source| read_old(stopped(source).after(7200), Trouble::Quiet);
    assert_eq!(next_read(&stopped("configmap/web")), Some(0));
    assert_eq!(next_read(&settled("configmap/web")), None);
    assert_eq!(next_read(&settled("secret/web")), Some(60));
}

#[test]
fn few_pods_are_read_and_no_unproven_one() {
    let count = |shop: &Shop, role: Role| {
        let pods = assignment(shop).unwrap().pods;
        pods.iter().filter(|pod| pod.role == role).count()
    };
    let mut large = workers(&[[OLD; 40], [CANARY; 40]].concat());
    let roles = [Role::Started, Role::Old, Role::Predecessor];
    assert_eq!(roles.map(|role| count(&large, role)), [4, 3, 0]);
    large.workload.reference.kind = quorate_crds::WorkloadKind::DaemonSet;
    assert_eq!(roles.map(|role| count(&large, role)), [4, 3, 16]);
    let superseded = workers(&[OLD, ("first try", Serving(50)), CANARY]);
    assert_eq!(count(&superseded, Role::Old), 1);
}

#[test]
fn a_withheld_password_returns_when_the_old_pod_floods() {
    let later = |source, trouble| read_old(stopped(source).after(7200), trouble);
    for (source, trouble, expected) in [
        (
            "secret/web",
            Trouble::Lasts,
            Some(ReturnReason::OldContentFails),
        ),
        ("secret/web", Trouble::Begins, None),
        ("secret/web", Trouble::Quiet, None),
        ("configmap/web", Trouble::Lasts, None),
    ] {
        let reason = reason_of_return(later(source, trouble));
        assert_eq!(reason, expected, "{source} {trouble:?}");
    }
    // The old pods fail too, so its canary is compared with what was usual.
    let again = later("secret/web", Trouble::Lasts)
        .step()
        .with(&[OLD, OLD, CANARY]);
    assert_eq!(assignment(&again).unwrap().usual_failures, Some(2));
}

#[test]
fn an_outage_does_not_use_up_the_tries_of_a_password() {
    let after_a_try = |seconds| {
        let mut shop = stopped("secret/web").after(seconds);
        shop.head.rollout_state.health.rejections[0].excuses = 1;
        reason_of_return(read_old(shop, Trouble::Lasts))
    };
    assert_eq!(after_a_try(30), None);
    assert_eq!(after_a_try(120), Some(ReturnReason::OldContentFails));
}

#[test]
fn a_flood_that_outlasts_the_rollback_was_an_outage() {
    let flooding_after = |seconds| {
        let flooding = read_old(stopped("configmap/web").after(seconds), Trouble::Lasts);
        reason_of_return(read_old(flooding.after(80), Trouble::Quiet))
    };
    assert_eq!(flooding_after(25), Some(ReturnReason::OutageOver));
    assert_eq!(flooding_after(600), None);
    let quiet = read_old(stopped("configmap/web").after(25), Trouble::Quiet);
    assert_eq!(reason_of_return(quiet.after(80)), None);
}

#[test]
fn a_refusal_returns_only_if_old_files_give_each_line() {
    let given = |lines: &[&str]| {
        let mut shop = read_old(stopped("configmap/web").after(25), Trouble::Quiet);
        let verdict = shop.head.rollout_state.health.rejections[0].logs.as_mut();
        verdict.unwrap().lines = ["aaaa".into(), "bbbb".into()].into();
        shop.logs.old.as_mut().unwrap().lines = lines.iter().map(|line| (*line).into()).collect();
        let head = shop.step().head;
        (
            head.rollout_state.health.usual_lines.len(),
            reason_of_try(&head).is_some(),
        )
    };
    assert_eq!(given(&["cccc"]), (0, false));
    assert_eq!(given(&["aaaa"]), (1, false));
    assert_eq!(given(&["aaaa", "bbbb"]), (2, true));
}

#[test]
fn a_lone_flooding_victim_is_harmed_and_no_outage() {
    let with_other = |trouble| {
        let mut shop = read_old(stopped("secret/web").after(45), trouble);
        let victim = OldPod {
            trouble: Trouble::Lasts,
            since: Some(shop.now),
            is_victim: true,
        };
        (shop.logs.old.as_mut().unwrap().pods).insert("web-1".into(), victim);
        let logs = shop.inputs().logs;
        (
            logs.harmed_since("web-1").is_some(),
            logs.does_old_content_flood(),
        )
    };
    assert_eq!(with_other(Trouble::Quiet), (true, false));
    assert_eq!(with_other(Trouble::Lasts), (false, true));
}
