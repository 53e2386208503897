//! Restarts, new workloads and new members that are deployed with a change.

use quorate_crds::{FailedRelease, FurtherPods, RestartTrial, RollbackCause};

use super::*;
use crate::{decide::delivery::replace::victims_to_evict, observed::protections::Guard};

pub(super) fn two_steps() -> Value {
    canary(&json!([{"pods": 1, "bakeTime": "20s"}, {"pods": "50%", "bakeTime": "20s"}]))
}

impl Web {
    fn restart(&self) -> Option<&RestartTrial> {
        let trial = self.release().deploy.as_ref()?.restart.as_ref()?;
        (!trial.has_ended).then_some(trial)
    }

    fn further_pods(&self) -> Option<FurtherPods> {
        Some(self.restart()?.further_pods)
    }

    fn admits(&self, name: &str) -> bool {
        self.restart()
            .is_some_and(|trial| trial.admits(&pod_id(name)))
    }

    /// A checksum has come with the content `new`. `ar1` serves on it, and `ar2` has no files.
    fn in_restart(traits: fn(&mut StartTraits)) -> Self {
        let mut web = Self::new(&two_steps());
        traits(&mut web.traits);
        web.write("new").create("ar1").after(1).create("ar2");
        web.start("ar1", 2).serve("ar1").after(1);
        web
    }

    pub(super) fn evicted(&self) -> Vec<String> {
        let inputs = self.interpreted();
        let pods = victims_to_evict(&inputs, 600);
        pods.iter().map(|pod| pod.name.clone()).collect()
    }
}

#[test]
fn one_pod_of_a_restart_starts_on_its_change_and_all_after_the_first_step() {
    let mut web = Web::new(&two_steps());
    web.write("new").create("ar1").after(1).create("ar2");
    assert!(web.admits("ar1") && !web.admits("ar2") && !web.starts_on("new"));
    assert!(web.after(10).canaries().is_empty(), "no old pod tries it");
    assert_eq!(web.start("ar1", 2).after(5).canaries(), ["ar1"]);
    assert_eq!(
        web.serve("ar1").after(15).further_pods(),
        Some(FurtherPods::Wait)
    );
    assert!(web.after(6).admits("ar2"));
    web.start("ar2", 2).serve("ar2").delete("a1").delete("a2");
    assert_eq!(web.after(1).after(21).published(), "new");
    assert_eq!((web.restart(), web.held()), (None, None));
    assert_eq!(web.warnings(), [""; 0]);
}

#[test]
fn the_first_pod_of_a_late_restart_takes_the_place_of_the_canary() {
    let mut web = Web::new(&two_steps());
    let old = web.write("new").after(3).canaries()[0].to_owned();
    web.apply(&old, 2).after(10).create("ar1").start("ar1", 2);
    assert_eq!(web.after(1).canaries(), ["ar1"]);
    web.apply(&old, 1).serve("ar1").after(15);
    assert!(
        !web.admits("ar2"),
        "the bake time begins with the first pod"
    );
}

#[test]
fn a_restart_long_after_the_change_starts_on_the_published_files_with_a_warning() {
    let mut web = Web::new(&canary(&json!([{"pods": 1, "bakeTime": "10m"}])));
    web.write("new").after(3).after(100).after(50).create("ar1");
    assert_eq!(web.restart(), None);
    assert!(web.start("ar1", 1).after(1).warnings()[0].contains("new pods of web"));
}

#[test]
fn the_further_pods_start_on_the_published_files_if_the_change_fails() {
    let mut web = Web::in_restart(|_| {});
    assert!(web.crash("ar1").is_rolled_back());
    assert_eq!(web.restart(), None);
    assert!(web.release().current.keeps.is_empty() && web.release().content.is_none());
    // The same program has rejected the change, so another restart earns it no try.
    assert!(web.create("as1").is_rolled_back() && web.restart().is_none());
    assert_eq!(web.start("as1", 1).after(1).warnings(), [""; 0]);
}

#[test]
fn a_pod_that_has_started_on_a_bad_change_is_replaced_although_it_is_ready() {
    let evicted = |first_pod_has_it: bool| {
        let mut web = if first_pod_has_it {
            Web::in_restart(|_| {})
        } else {
            let mut web = Web::new(&two_steps());
            let old = web.write("new").after(3).canaries()[0].to_owned();
            web.apply(&old, 2).after(1);
            web
        };
        web.inputs.control.abort = Some(2);
        assert!(web.after(1).is_rolled_back());
        web.after(30).evicted()
    };
    assert_eq!(evicted(true), ["ar1"]);
    assert_eq!(
        evicted(false),
        [""; 0],
        "a reload takes back what a reload has brought"
    );
}

#[test]
fn a_pod_that_cannot_wait_starts_on_the_change_unless_it_reloads() {
    use FurtherPods::{StartOnChange, StartOnPublished, Wait};
    type Event = fn(&mut Web);
    let events: [(&str, Event); 4] = [
        ("no old pod is ready", |web| {
            web.delete("a1").hang("a2");
        }),
        ("the workload has grown", |web| {
            web.after(6).create("ar3").after(2);
        }),
        ("two minutes are over", |web| {
            web.pod("ar1").ready = false;
            web.pod("ar1").health.start.ready = None;
            web.after(60).after(58);
        }),
        ("a password is pending", |web| {
            web.desired.is_rotation = true;
        }),
    ];
    for (case, event) in events {
        for (is_told, expected) in [(true, StartOnPublished), (false, StartOnChange)] {
            let mut web = Web::in_restart(if is_told {
                |_| {}
            } else {
                |of| of.is_told = false
            });
            assert_eq!(web.further_pods(), Some(Wait), "{case}");
            event(&mut web);
            assert_eq!(web.after(1).further_pods(), Some(expected), "{case}");
        }
    }
    let member = Web::in_restart(|traits| traits.can_wait = false);
    assert_eq!(member.further_pods(), Some(StartOnPublished));
}

#[test]
fn a_pod_with_a_node_takes_the_place_of_a_first_pod_without_one() {
    let mut web = Web::new(&two_steps());
    web.traits.has_node = false;
    web.write("new").create("ar1").traits.has_node = true;
    assert!(web.create("ar2").admits("ar1"));
    assert!(web.after(2).admits("ar2") && !web.admits("ar1"));
}

#[test]
fn a_first_pod_that_never_starts_does_not_keep_the_change_from_the_others() {
    let mut web = Web::new(&two_steps());
    assert!(
        web.write("new")
            .create("ar1")
            .after(60)
            .canaries()
            .is_empty()
    );
    assert_eq!(web.after(50).after(11).canaries().len(), 1);
}

#[test]
fn a_start_on_older_files_has_a_warning_until_the_pod_starts_again() {
    let mut web = Web::in_restart(|traits| traits.can_wait = false);
    web.start("ar2", 1).serve("ar2").delete("a1").delete("a2");
    let pending = web.after(1).warnings().concat();
    assert!(pending.contains("`kubectl rollout restart deployment/web -n shop` once the change"));
    web.after(20).apply("ar2", 2).after(1).after(21);
    assert_eq!(web.published(), "new");
    assert_eq!(
        web.after(1000).warnings().len(),
        1,
        "the reload does not end it"
    );
    let now = web.now();
    web.pod("ar2").health.start.oldest_run = Some(now);
    assert_eq!(web.after(1).warnings(), [""; 0]);
}

#[test]
fn the_rules_of_a_user_keep_the_change_from_a_restart_with_a_warning() {
    let rules: [fn(&mut Web); 3] = [
        |web| web.inputs.control.paused = true,
        |web| web.spec.suspend = true,
        |web| web.spec.pin = Some(Pin { revision: 1 }),
    ];
    for rule in rules {
        let mut web = Web::new(&two_steps());
        rule(&mut web);
        web.write("new").after(1).create("ar1");
        assert_eq!(web.restart(), None);
        assert_eq!(web.start("ar1", 1).after(1).warnings().len(), 1);
        assert_eq!(web.write("old").warnings(), [""; 0], "a revert ends it");
    }
}

#[test]
fn a_deploy_that_the_operator_has_missed_has_a_warning() {
    let warnings = |seconds_before_pod: i64| {
        let mut web = Web::new(&two_steps());
        web.inputs.changed_at = Some(time(START - seconds_before_pod));
        web.start("ar1", 1).serve("ar1").delete("a1").delete("a2");
        web.desired = desired(bundle("new"));
        web.after(600).warnings().len()
    };
    assert_eq!((warnings(1), warnings(-30)), (1, 0));
}

#[test]
fn the_rollback_of_a_checksum_is_a_restart_too() {
    let mut web = Web::in_restart(|_| {});
    web.after(21)
        .start("ar2", 2)
        .serve("ar2")
        .delete("a1")
        .delete("a2");
    assert_eq!(web.after(1).after(21).published(), "new");
    web.after(300).write("old");
    assert!(
        !web.release().current.has("hash-a"),
        "its sidecars must wait"
    );
    assert!(web.create("a3").admits("a3"));
}

fn halted(cause: RollbackCause, failed_at: i64) -> Guard {
    let failure = json!({"template": "", "revision": 1, "cause": cause,
        "reason": "its pod fails", "failedAt": time(failed_at)});
    let failure: FailedRelease = from_value(failure).unwrap();
    Guard::Halted(Box::new(failure))
}

#[test]
fn the_correction_of_a_halted_release_passes_only_after_the_halt() {
    let corrected = |cause| {
        let mut web = Web::in_release();
        let halt = halted(cause, START - 20);
        web.inputs.guards.insert("web".into(), halt);
        web.after(30);
        web
    };
    let mut web = corrected(RollbackCause::Crashed);
    assert_eq!(web.published(), "old");
    web.inputs.guards.insert("web".into(), Guard::Idle);
    assert_eq!(web.after(1).published(), "new");
    // No wait would end this halt.
    assert_eq!(corrected(RollbackCause::Aborted).published(), "new");
}

#[test]
fn a_protected_restart_keeps_its_canary_and_its_halt_ends_the_trial() {
    let judging = || {
        let mut web = Web::new(&one_step());
        web.inputs.guards.insert("web".into(), Guard::Judging);
        web.write("new").create("ar1").create("ar2");
        assert!(web.admits("ar1") && !web.admits("ar2"));
        web.start("ar1", 2).serve("ar1").after(1).after(30);
        assert_eq!(web.published(), "old");
        web
    };
    let mut passed = judging();
    passed.inputs.guards.insert("web".into(), Guard::Idle);
    assert_eq!(passed.after(1).published(), "new");

    let is_rolled_back = |failed_at: i64| {
        let mut web = judging();
        let halt = halted(RollbackCause::Gate, failed_at);
        web.inputs.guards.insert("web".into(), halt);
        web.after(1).is_rolled_back()
    };
    assert!(is_rolled_back(START + 20));
    assert!(
        !is_rolled_back(START - 20),
        "the change may be the correction"
    );
}

#[test]
fn the_first_pods_of_a_new_workload_start_on_the_change() {
    let starts_on_it = |age: i64| {
        let mut web = Web::new(&one_step());
        let template = PodTemplate {
            workload: "green".into(),
            created_at: START - age,
            ..web.template("b1")
        };
        web.write("new").add_starting(template);
        let green = &web.after(0).head.rollout_state.health.releases["green"];
        green.current.starts_on.is_some()
    };
    assert!(starts_on_it(0));
    assert!(!starts_on_it(500), "it is only new to this operator");
}

#[test]
fn a_new_member_that_cannot_start_gets_the_change_beside_the_canary() {
    let mut web = Web::new(&canary(&json!([{"pods": 1, "bakeTime": "60s"}])));
    let old = web.write("new").after(3).canaries()[0].to_owned();
    web.apply(&old, 2).start("a3", 1).after(1).start("a4", 1);
    assert_eq!(web.after(1).canaries(), [&old], "they may only be slow");
    web.crash("a3").crash("a4");
    assert_eq!(web.canaries(), [&old, "a3"]);
    web.apply("a3", 2).after(5).serve("a3").after(1);
    assert_eq!(web.canaries(), [&old, "a3", "a4"]);
    // A pod that fails on any files says nothing about the change.
    assert_eq!(web.apply("a4", 2).crash("a4").after(60).published(), "new");
}

#[test]
fn a_member_of_a_scale_up_starts_on_the_change() {
    let newcomer = |replaces_a_pod: bool| {
        let mut web = Web::new(&two_steps());
        web.inputs.has_lost_pods = replaces_a_pod;
        let template = PodTemplate {
            kind: Some("statefulset"),
            ..web.template("a3")
        };
        web.write("new").add_starting(template);
        assert_eq!(web.after(3).canaries().len(), 1, "an older member judges");
        let active = web.head.rollout_state.rollout.as_ref().unwrap();
        active.selects("a3", Timestamp::UNIX_EPOCH)
    };
    assert!(newcomer(false) && !newcomer(true));
}

#[test]
fn a_digest_without_probes_is_no_other_pod_spec() {
    let mut web = Web::new(&two_steps());
    for pod in web.inputs.pods.taking_part_mut() {
        pod.health.template.as_mut().unwrap().spec += "-probes";
    }
    let before = web.head.clone();
    assert_eq!(web.after(1).head, before, "an upgrade writes nothing");
    let template = PodTemplate {
        spec: "a-probes".into(),
        ..web.template("ar1")
    };
    web.write("new").add_starting(template);
    assert!(web.after(0).admits("ar1") && !web.starts_on("new"));
}

#[test]
fn no_pod_of_a_release_is_evicted_while_all_are_down_that_had_worked() {
    let mut web = after_late_failure();
    assert_eq!(web.after(40).evicted(), [""; 0]);
    assert_eq!(web.after(560).evicted().len(), 1, "the deadline has passed");
}

#[test]
fn under_the_default_steps_a_pod_that_cannot_wait_starts_on_the_change() {
    let mut web = Web::new(&Value::Null);
    web.traits.can_wait = false;
    web.write("new").create("ar1").after(1).create("ar2");
    assert!(web.admits("ar1") && web.admits("ar2"));
}
