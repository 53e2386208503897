//! Nodes that are lost and come back during a change. Each pod has a node of its own.

use super::{starts::two_steps, *};
use crate::status::node_warning;

impl Web {
    /// Five pods serve.
    fn of_five(rollout: &Value) -> Self {
        let mut web = Self::new(rollout);
        for name in ["a3", "a4", "a5"] {
            web.start(name, 1).serve(name);
        }
        web.after(300);
        web
    }

    /// Kubernetes marks the pod, whose containers were ready when its node last answered.
    fn lose(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        (pod.ready, pod.health.lost_at) = (false, Some(now));
        pod.health.node = Some(format!("node-of-{name}").into());
        self
    }

    fn bring_back(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        let mut listed = PodHealth {
            lost_at: None,
            node: None,
            listed_at: now,
            ..pod.health.clone()
        };
        listed.continue_from(Some(&pod.health));
        (pod.ready, pod.health) = (true, listed);
        self
    }

    /// The canary pod that is not among these.
    fn next_canary(&self, known: &[&str]) -> Option<String> {
        let mut all = self.canaries().into_iter();
        all.find(|name| !known.contains(name)).map(str::to_owned)
    }

    /// Lets the reachable canary pods take the candidate, for at most this many seconds.
    fn until_published(&mut self, seconds: i64, silent: &[&str]) -> Option<i64> {
        (1..=seconds).find(|_| {
            let canaries: Vec<_> = self.canaries().into_iter().map(str::to_owned).collect();
            for name in canaries {
                if !silent.contains(&&*name) && !self.inputs.replicas[&name].has_files_of(2) {
                    self.apply(&name, 2);
                }
            }
            self.after(1).published() == "new"
        })
    }
}

fn a_minute() -> Value {
    canary(&json!([{"pods": 1, "bakeTime": "60s"}]))
}

#[test]
fn pods_on_lost_nodes_are_neither_chosen_nor_counted() {
    let usual = Web::of_five(&two_steps())
        .write("new")
        .until_published(100, &[]);
    let mut web = Web::of_five(&two_steps());
    let lost = ["a1", "a2", "a3"];
    web.lose("a1").lose("a2").lose("a3").after(15).write("new");
    assert!(!lost.contains(&web.after(3).canaries()[0]));
    assert!(web.until_published(100, &lost).unwrap() <= usual.unwrap());
    let warning = node_warning(&web.interpreted()).unwrap();
    assert!(
        warning.starts_with("the nodes node-of-a1, node-of-a2"),
        "{warning}"
    );
}

#[test]
fn no_step_passes_without_a_reachable_pod() {
    let mut web = Web::new(&one_step());
    web.write("new").after(3);
    let canary = web.next_canary(&[]).unwrap();
    web.apply(&canary, 2).after(1).lose("a1").lose("a2");
    assert_eq!(web.after(100).published(), "old");
}

#[test]
fn a_silent_canary_gets_a_successor_before_its_node_is_marked() {
    let mut web = Web::of_five(&one_step());
    let silent = web.write("new").after(3).next_canary(&[]).unwrap();
    assert_eq!(web.after(19).canaries(), [&silent]);
    assert_eq!(web.after(1).canaries().len(), 2, "it may have the change");
    assert_eq!(web.until_published(100, &[&silent]), Some(21));
}

#[test]
fn a_change_that_silences_its_pods_stops_at_the_second() {
    let mut web = Web::of_five(&one_step());
    web.write("new").after(3).after(20).after(60).after(60);
    assert_eq!((web.canaries().len(), web.published()), (2, "old"));
}

#[test]
fn a_change_that_takes_two_nodes_down_is_rolled_back_but_not_a_failing_zone() {
    let is_rolled_back = |other_loss: bool, apart: i64| {
        let mut web = Web::of_five(&a_minute());
        let first = web.write("new").after(3).next_canary(&[]).unwrap();
        web.apply(&first, 2).after(50).lose(&first).after(1);
        let second = web.next_canary(&[&first]).unwrap();
        web.apply(&second, 2).after(apart).lose(&second);
        if other_loss {
            let mut others = ["a1", "a2", "a3"].into_iter();
            web.lose(
                others
                    .find(|name| *name != first && *name != second)
                    .unwrap(),
            );
        }
        web.after(1).is_rolled_back()
    };
    assert!(is_rolled_back(false, 50));
    assert!(
        !is_rolled_back(true, 50),
        "a node without the change is lost too"
    );
    assert!(!is_rolled_back(false, 5), "both nodes were lost at once");
}

#[test]
fn the_restart_of_a_node_is_no_crash_of_the_change() {
    let is_rolled_back = |was_away: bool| {
        let mut web = Web::of_five(&a_minute());
        let canary = web.write("new").after(3).next_canary(&[]).unwrap();
        web.apply(&canary, 2).after(10);
        if was_away {
            web.lose(&canary).after(1).after(20).bring_back(&canary);
        }
        web.crash(&canary).after(5).is_rolled_back() || web.serve(&canary).after(1).is_rolled_back()
    };
    assert!(!is_rolled_back(true) && is_rolled_back(false));
}

#[test]
fn an_old_pod_on_a_lost_node_keeps_no_release_open_and_keeps_its_files() {
    let mut web = Web::in_release();
    assert_eq!(web.lose("a2").after(21).published(), "new");
    web.delete("a1").after(1);
    assert_eq!((web.release().since, web.held()), (None, Some(1)));
    assert!(!web.after(300).write("later").starts_on("later"));
    web.after(3).apply("b1", 3).after(1).after(21);
    assert_eq!((web.published(), web.held()), ("later", Some(1)));
    assert_eq!(web.bring_back("a2").after(1).held(), Some(1));
    assert_eq!(web.release().current.digest, "b");
}

#[test]
fn a_pod_on_a_lost_node_stays_a_voter() {
    let mut web = Web::new(&json!({"strategy": "Quorum", "quorum": "All"}));
    web.lose("a2")
        .write("new")
        .report("a1", 2, ReplicaState::Staged);
    assert_eq!(web.after(5).published(), "old");
}
