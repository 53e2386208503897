//! Pods of an unchanged template that start during a trial.

use super::{starts::two_steps, *};

impl Web {
    /// Somebody deletes a pod, which takes its time to end.
    fn terminate(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        pod.terminating = true;
        pod.health.template.as_mut().unwrap().deleted_at = Some(now);
        self
    }

    fn admitted(&self, names: &[&'static str]) -> Vec<&'static str> {
        let turnover = self.head.rollout_state.health.turnover.as_ref();
        let is_admitted = |name: &&str| {
            turnover.is_some_and(|of| of.is_open() && of.replacements.contains(&pod_id(name)))
        };
        names.iter().copied().filter(is_admitted).collect()
    }

    /// The content `new` is on trial with the default steps. Returns its canary, and the other pod.
    fn in_trial() -> (Self, &'static str, &'static str) {
        let mut web = Self::new(&Value::Null);
        let is_first = web.write("new").after(3).canaries() == ["a1"];
        let (canary, other) = if is_first { ("a1", "a2") } else { ("a2", "a1") };
        web.apply(canary, 2).after(1);
        (web, canary, other)
    }
}

#[test]
fn a_pod_starts_on_the_change_for_each_that_has_ended_and_a_scale_up_does_not() {
    let (mut web, _, other) = Web::in_trial();
    web.create("a3").start("a3", 1).serve("a3").after(1);
    assert_eq!(web.warnings(), [""; 0], "the older pods need a restart too");
    web.terminate(other).create("a4").after(1).create("a5");
    assert_eq!(web.admitted(&["a3", "a4", "a5"]), ["a4"]);
    web.delete("a3").create("a6");
    assert_eq!(web.admitted(&["a6"]), ["a6"]);
}

#[test]
fn a_pod_that_has_ended_before_the_edit_earns_its_successor_nothing() {
    for (seconds_before, expected) in [(0, vec!["a3"]), (5, vec![])] {
        let mut web = Web::new(&Value::Null);
        web.terminate("a1").after(seconds_before);
        assert_eq!(web.write("new").create("a3").admitted(&["a3"]), expected);
    }
}

#[test]
fn the_successor_of_the_canary_takes_its_place() {
    let (mut web, canary, _) = Web::in_trial();
    web.terminate(canary).create("a3").delete(canary).after(5);
    assert_eq!(web.canaries(), [""; 0], "no second pod is put at risk");
    web.start("a3", 2).after(20).serve("a3").after(1);
    assert_eq!(web.canaries(), ["a3"]);
    assert_eq!(
        web.after(50).published(),
        "old",
        "it bakes once it is ready"
    );
    assert_eq!(web.after(10).published(), "new");
    assert_eq!(web.warnings(), [""; 0]);
}

#[test]
fn a_successor_that_never_starts_does_not_keep_the_change_from_the_others() {
    let (mut web, canary, other) = Web::in_trial();
    web.delete(canary).create("a3").after(60).after(61);
    assert_eq!(web.canaries(), [other]);
}

#[test]
fn pods_that_start_on_the_change_count_towards_the_size_of_a_step() {
    let canaries_of_second_step = |replaced: usize| {
        let mut web = Web::new(&Value::Null);
        for name in ["a3", "a4", "a5", "a6"] {
            web.start(name, 1).serve(name);
        }
        let canary = web.after(200).write("new").after(3).canaries()[0].to_owned();
        web.apply(&canary, 2).after(1);
        let others = ["a1", "a2", "a3"].into_iter().filter(|pod| *pod != canary);
        for (old, new) in others.zip(["a7", "a8"]).take(replaced) {
            web.delete(old).create(new).start(new, 2).serve(new);
        }
        web.after(1).after(60).canaries().len()
    };
    // With three of six pods, the second step would add none.
    assert_eq!([0, 1, 2].map(canaries_of_second_step), [3, 3, 0]);
}

#[test]
fn pods_that_never_became_ready_on_a_bad_change_are_all_replaced() {
    let mut web = Web::new(&Value::Null);
    web.write("bad").delete("a1").delete("a2");
    web.create("a3").create("a4");
    assert_eq!(web.admitted(&["a3", "a4"]), ["a3", "a4"]);
    web.start("a3", 2).start("a4", 2).hang("a3").hang("a4");
    for name in ["a3", "a4"] {
        web.pod(name).health.start.running_seen_at = START;
    }
    assert!(!web.after(20).is_rolled_back(), "they may only be slow");
    assert!(web.after(15).is_rolled_back());
    web.apply("a3", 1).apply("a4", 1);
    assert_eq!(web.after(10).evicted(), [""; 0], "they may yet recover");
    assert_eq!(web.after(10).evicted(), ["a3", "a4"]);
}

#[test]
fn pods_that_never_became_ready_on_a_published_change_are_all_replaced() {
    let mut web = Web::new(&immediate());
    web.write("bad").apply("a1", 2).apply("a2", 2).after(30);
    web.delete("a1").delete("a2").start("a3", 2).start("a4", 2);
    web.hang("a3").hang("a4").after(5);
    web.inputs.protected.is_undone = true;
    assert!(web.act());
    web.inputs.protected.is_undone = false;
    web.apply("a3", 3).apply("a4", 3);
    assert_eq!(web.after(10).evicted(), [""; 0], "they may yet recover");
    assert_eq!(web.after(10).evicted(), ["a3", "a4"]);
}

#[test]
fn a_replacement_on_older_files_is_told() {
    let rules: [fn(&mut Web); 5] = [
        |_| {},
        |web| web.spec.rollout = from_value(two_steps()).unwrap(),
        |web| web.inputs.control.paused = true,
        |web| web.spec.suspend = true,
        |web| web.spec.pin = Some(Pin { revision: 1 }),
    ];
    for (index, rule) in rules.into_iter().enumerate() {
        for replaces_a_pod in [true, false] {
            let mut web = Web::new(&Value::Null);
            rule(&mut web);
            web.write("new").after(3);
            if replaces_a_pod {
                web.delete("a1");
            }
            let is_admitted = !web.create("a3").admitted(&["a3"]).is_empty();
            assert_eq!(is_admitted, index == 0 && replaces_a_pod, "{index}");
            let warnings = web.start("a3", 1).after(1).warnings();
            assert_eq!(warnings.len(), usize::from(replaces_a_pod), "{index}");
        }
    }
}

#[test]
fn pods_that_are_replaced_in_the_second_of_the_edit_are_told_too() {
    for replaces_pods in [true, false] {
        let mut web = Web::new(&two_steps());
        web.write("new");
        if replaces_pods {
            web.delete("a1").delete("a2");
        }
        web.create("a3").create("a4").start("a3", 1).start("a4", 1);
        assert_eq!(web.after(1).warnings().len(), usize::from(replaces_pods));
    }
}
