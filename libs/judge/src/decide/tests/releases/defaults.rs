//! What a config gets that leaves its rules out.

use quorate_crds::{ActiveRollout, IntOrPercent};

use super::{starts::two_steps, *};
use crate::{
    Reason,
    decide::rollout::{passed, plan},
    status::{ConditionSet, with_health},
};

impl Web {
    /// The canary pods take the candidate, and the bake time begins.
    fn apply_candidate(&mut self) -> &mut Self {
        let revision = self.after(3).head.rollout_state.highest;
        let canaries: Vec<_> = self.canaries().into_iter().map(str::to_owned).collect();
        for name in canaries {
            if self.inputs.replicas[&name].running_revision != Some(revision) {
                self.apply(&name, revision);
            }
        }
        self.after(0)
    }

    fn first_canary(&self) -> String {
        self.canaries()[0].to_owned()
    }

    /// The published Secret as an operator has written it that judged only some configs.
    fn inherit(&mut self) -> &mut Self {
        self.head.rollout_state.health.judged_from = None;
        self
    }
}

#[test]
fn a_canary_that_loses_its_readiness_stops_a_change_unless_all_pods_may_fail() {
    for rollout in [Value::Null, json!({}), two_steps()] {
        for tolerates_all in [false, true] {
            let mut web = Web::new(&rollout);
            if tolerates_all {
                let rules = web.spec.rollout.get_or_insert_default();
                rules.max_rejected = Some(IntOrPercent::Percent(100));
            }
            let canary = web.write("new").apply_candidate().first_canary();
            web.after(1).hang(&canary).after(15).after(50).after(25);
            let expected = if tolerates_all { "new" } else { "old" };
            assert_eq!(web.published(), expected, "{rollout}");
            assert_eq!(web.is_rolled_back(), !tolerates_all, "{rollout}");
        }
    }
}

#[test]
fn crashes_roll_an_immediate_change_back_unless_all_pods_may_fail() {
    for (max_rejected, expected) in [("20%", "old"), ("100%", "new")] {
        let mut web = Web::new(&json!({"strategy": "Immediate", "maxRejected": max_rejected}));
        web.write("new").apply("a1", 2).apply("a2", 2);
        assert_eq!(web.crash("a1").crash("a2").published(), expected);
        let is_blamed = web.head.rollout_state.blamed.is_some();
        assert_eq!(is_blamed, expected == "new", "a kept failure still shows");
    }
}

#[test]
fn a_step_does_not_pass_while_a_hook_fails_unless_only_secrets_have_changed() {
    for (has_hook_worked, changes_only_secrets, passes) in [
        (false, false, false),
        (true, false, false),
        (true, true, false),
        (false, true, true),
    ] {
        let mut web = Web::new(&Value::Null);
        let canary = web.write("new").apply_candidate().first_canary();
        web.desired.changes_only_secrets = changes_only_secrets;
        let reload = &mut web.inputs.replicas.get_mut(&canary).unwrap().reload;
        (reload.error, reload.has_hook_worked) = (Some("501".into()), has_hook_worked);
        assert_eq!(
            web.after(1).after(30).after(31).published() == "new",
            passes
        );
        if !changes_only_secrets {
            (0..33).for_each(|_| _ = web.after(20));
            assert!(web.is_rolled_back());
        } else if !passes {
            assert_eq!(
                web.apply(&canary, 2)
                    .after(1)
                    .after(30)
                    .after(31)
                    .published(),
                "new"
            );
        }
    }
}

#[test]
fn two_pods_get_a_good_change_after_one_step_and_three_after_two() {
    let mut two = Web::new(&Value::Null);
    assert_eq!(
        two.write("new").apply_candidate().after(60).published(),
        "new"
    );

    let mut three = Web::new(&Value::Null);
    three.start("a3", 1).serve("a3").after(200).write("new");
    assert_eq!(three.apply_candidate().after(60).canaries().len(), 2);
    assert_eq!(three.apply_candidate().after(60).published(), "new");
}

#[test]
fn without_rules_all_steps_together_bake_for_three_minutes_at_most() {
    let seconds = |rollout: &Value| {
        let mut web = Web::new(rollout);
        web.start("a3", 1).serve("a3").start("a4", 1).serve("a4");
        for pod in web.inputs.pods.taking_part_mut() {
            pod.health.probes.notice = 190;
        }
        web.after(200).write("new").apply_candidate();
        let mut baked = 0;
        while web.published() == "old" {
            let canaries = web.canaries().len();
            baked += 5;
            if web.after(5).canaries().len() > canaries {
                web.apply_candidate();
            }
        }
        baked
    };
    assert_eq!(seconds(&Value::Null), 165);
    assert_eq!(seconds(&json!({})), 380);
}

#[test]
fn frequent_changes_do_not_starve_a_rollout() {
    let publications = |rollout: &Value| {
        let mut web = Web::new(rollout);
        for number in 0..30 {
            web.write(&format!("{number}")).apply_candidate().after(10);
        }
        web.log.len() - 1
    };
    assert!(publications(&Value::Null) >= 3);
    assert_eq!(publications(&json!({"onChange": "Supersede"})), 0);
}

#[test]
fn a_change_that_no_pod_can_try_is_published_at_once() {
    type Pods = fn(&mut Web);
    let cases: [(&str, Pods, bool); 7] = [
        ("no pod", |web| _ = web.delete("a1"), true),
        ("no sidecar", |web| web.inputs.replicas.clear(), true),
        (
            "restarts",
            |web| web.inputs.restarted_workloads = ["web".to_owned()].into(),
            true,
        ),
        ("a pod with a sidecar", |_| {}, false),
        (
            "a silent pod",
            |web| {
                web.inputs.replicas.clear();
                web.pod("a1").health.has_sidecar = true;
            },
            false,
        ),
        (
            "a starting pod",
            |web| _ = web.delete("a1").create("a3"),
            false,
        ),
        (
            "a pause",
            |web| web.delete("a1").inputs.control.paused = true,
            false,
        ),
    ];
    for (case, pods, is_published) in cases {
        let mut web = Web::new(&Value::Null);
        pods(web.delete("a2"));
        assert_eq!(
            web.write("new").published() == "new",
            is_published,
            "{case}"
        );
    }
    let mut own_steps = Web::new(&two_steps());
    own_steps.delete("a1").delete("a2").write("new");
    assert_eq!(own_steps.after(100).published(), "old");
}

#[test]
fn a_config_is_not_ready_while_no_pod_comes_up_with_an_untried_change() {
    let ready_and_stalled = |web: &Web| {
        let published = ConditionSet {
            ready: Some(true),
            reconciling: false,
            stalled: false,
            reason: Reason::Published,
            message: String::new(),
            problems: None,
        };
        let shown = with_health(published, &web.head, &web.interpreted());
        (shown.ready, shown.stalled)
    };
    let mut web = Web::new(&Value::Null);
    web.delete("a1").delete("a2").write("new").after(5);
    web.start("a3", 2).hang("a3").after(10);
    assert_eq!(ready_and_stalled(&web), (Some(true), false));
    assert_eq!(web.after(80).published(), "new");
    assert_eq!(ready_and_stalled(&web), (Some(false), false));
    web.start("a4", 2).serve("a4");
    assert_eq!(ready_and_stalled(&web), (Some(true), false));
}

#[test]
fn a_trial_ends_when_its_workload_is_scaled_to_zero() {
    let mut web = Web::new(&Value::Null);
    web.write("new").apply_candidate().delete("a1").delete("a2");
    web.inputs.has_lost_pods = true;
    assert_eq!(web.after(1).published(), "old", "successors may come");
    web.inputs.has_lost_pods = false;
    assert_eq!(web.after(10).published(), "new");
    assert!(passed::had_no_pod(&web.head));
}

#[test]
fn an_untried_change_has_passed_only_if_the_config_is_meant_for_no_pods() {
    let untried = |has_selector: bool| {
        let mut web = Web::new(&Value::Null);
        web.spec.selector.take_if(|_| !has_selector);
        web.delete("a1").delete("a2").write("new").after(300);
        web
    };
    assert!(!passed::is_open(&untried(false).head));

    let mut web = untried(true);
    web.inputs.has_awaited_trial = true;
    assert!(passed::is_open(&web.after(1).head));
    assert!(passed::is_open(
        &web.start("a3", 2).serve("a3").after(30).head
    ));
    assert!(!passed::is_open(&web.after(31).head));
}

#[test]
fn an_upgrade_rolls_back_no_revision_that_began_without_a_health_gate() {
    for (is_inherited, expected) in [(true, "new"), (false, "old")] {
        let mut web = Web::new(&immediate());
        web.write("new").apply("a1", 2).apply("a2", 2).after(5);
        web.spec.rollout = None;
        if is_inherited {
            web.inherit();
        }
        assert_eq!(web.hang("a1").hang("a2").after(30).published(), expected);
    }
}

#[test]
fn a_rollout_that_awaits_approval_keeps_its_place_through_an_upgrade() {
    let steps = canary(&json!([{"pods": 1, "bakeTime": "5s"}, {"pause": {}}]));
    let mut web = Web::new(&steps);
    let pod = web.write("new").apply_candidate().after(15).first_canary();
    let recorded = ActiveRollout {
        plan: plan(web.spec.rollout.as_ref().unwrap()),
        ..web.head.rollout_state.rollout.clone().unwrap()
    };
    assert_eq!(recorded.mode.step(), Some(1));
    web.inherit().head.rollout_state.rollout = Some(recorded.clone());
    web.after(1).hang(&pod).after(60);
    assert_eq!(web.head.rollout_state.rollout, Some(recorded));

    // The next change has the health gate.
    web.recover(&pod).apply(&pod, 1).after(200).write("newer");
    let pod = web.apply_candidate().first_canary();
    assert!(web.after(1).hang(&pod).after(30).is_rolled_back());
}
