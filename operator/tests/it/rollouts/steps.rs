//! Steps by zone, pause steps, and the bake time after a publication.

use serde_json::json;

use super::*;

impl Fleet {
    fn resume(&mut self) {
        self.control.resume = self
            .proposed()
            .zip(self.step().map(|(_, step, _)| step + 1));
    }

    fn baking(&self) -> Option<i64> {
        let head = self.head.as_ref()?;
        head.rollout_state.baking_since.map(|_| head.revision)
    }

    fn run_for(&mut self, seconds: i64) {
        for _ in 0..seconds / 5 {
            run_until_idle(self);
            report_all(self, |_| true);
            advance(self, 5);
        }
    }

    /// How many pods of each zone have content 1.
    fn spread(&self) -> [usize; 3] {
        let changed = self
            .pods
            .iter()
            .filter(|model| content_of(&model.files.as_ref().unwrap().1) == 1);
        ["z0", "z1", "z2"].map(|name| {
            changed
                .clone()
                .filter(|model| zone(&model.pod.uid) == name)
                .count()
        })
    }

    fn rollback_reason(&self) -> &str {
        &state(self).rolled_back.as_ref().unwrap().reason
    }
}

/// Four pods in each of three zones, and a change to content 1.
fn changed(kind: Rules) -> Fleet {
    let mut fleet = running_pods(kind, 12);
    fleet.desired = Some(1);
    fleet
}

/// The same after the change has reached all pods.
fn baking(kind: Rules) -> Fleet {
    let mut fleet = changed(kind);
    for _ in 0..40 {
        fleet.resume();
        fleet.run_for(5);
        if fleet.baking().is_some() {
            assert_eq!(fleet.spread(), [4; 3]);
            return fleet;
        }
    }
    panic!("rules {kind:?} publish nothing");
}

#[test]
fn zones_follow_each_other_after_a_resume() {
    let mut fleet = changed(Rules::Zones);
    fleet.spec.rollout.as_mut().unwrap().steps.remove(0);
    for stale in [None, Some((1, 2)), Some((2, 1))] {
        fleet.control.resume = stale;
        fleet.run_for(30);
        advance(&mut fleet, 100_000);
        fleet.start_operator(0);
        assert_eq!(fleet.spread(), [2, 0, 0]);
    }
    fleet.resume();
    fleet.run_for(10);
    assert_eq!(fleet.spread(), [2, 4, 0]);
    fleet.run_for(60);
    assert_eq!(fleet.spread(), [4; 3]);
}

#[test]
fn an_empty_or_silent_zone_is_not_skipped() {
    for (name, reason) in [("typo", "no pod with the step's"), ("z0", "did not report")] {
        let mut fleet = changed(Rules::Zones);
        let steps = json!([{"zones": ["z1", "z2"]}, {"zones": [name]}]);
        fleet.spec.rollout.as_mut().unwrap().steps = serde_json::from_value(steps).unwrap();
        for model in &mut fleet.pods {
            model.silent = zone(&model.pod.uid) == "z0";
        }
        fleet.run_for(350);
        assert!(
            fleet.rollback_reason().contains(reason),
            "{:?}",
            state(&fleet)
        );
    }
}

#[test]
fn a_gate_rolls_back_during_a_pause_step() {
    let mut fleet = changed(Rules::Zones);
    fleet.run_for(60);
    fleet.gate_passes = false;
    fleet.run_for(40);
    assert!(
        fleet
            .rollback_reason()
            .starts_with("step 3 of 4: gate smoke")
    );
    assert_eq!(fleet.spread(), [0; 3]);
}

#[test]
fn a_gate_takes_a_revision_back_only_while_it_bakes() {
    for kind in [Rules::BakedImmediate, Rules::BakedQuorum, Rules::Pauses] {
        for (healthy_for, spread) in [(10, [0; 3]), (BAKE + 10, [4; 3])] {
            let mut fleet = baking(kind);
            fleet.run_for(healthy_for);
            fleet.start_operator(0);
            fleet.gate_passes = false;
            fleet.run_for(60);
            assert_eq!(
                (fleet.spread(), fleet.baking(), fleet.proposed()),
                (spread, None, None),
                "rules {kind:?}"
            );
        }
    }
}

#[test]
fn the_bake_time_follows_the_last_restart() {
    // A restart of 300 s, and a gate that fails during it, during the bake time, or later.
    for (healthy_for, published) in [(200, 3), (305, 3), (300 + BAKE + 10, 2)] {
        let mut fleet = baking(Rules::BakedImmediate);
        fleet.restarted_at = Some(fleet.now + jiff::SignedDuration::from_secs(300));
        fleet.run_for(healthy_for);
        fleet.gate_passes = false;
        fleet.run_for(60);
        assert_eq!(revision(&fleet), published, "after {healthy_for} s");
    }
}

#[test]
fn only_unready_pods_make_a_bake_time_out() {
    for (ready, published) in [(true, 2), (false, 3)] {
        let mut fleet = baking(Rules::BakedImmediate);
        fleet.pods[0].pod.ready = ready;
        advance(&mut fleet, 100_000);
        fleet.start_operator(0);
        fleet.run_for(15);
        assert_eq!((revision(&fleet), fleet.baking()), (published, None));
    }
}

#[test]
fn new_content_replaces_or_awaits_a_baking_revision() {
    for (kind, published) in [(Rules::BakedImmediate, 3), (Rules::BakedQuorum, 2)] {
        let mut fleet = baking(kind);
        fleet.desired = Some(0);
        fleet.run_for(15);
        assert_eq!(
            (revision(&fleet), fleet.head.as_ref().unwrap().last_good),
            (published, Some(1))
        );
        fleet.run_for(60);
        assert_eq!(fleet.spread(), [0; 3]);
    }
}

#[test]
fn a_resume_waits_for_the_gates() {
    let mut fleet = changed(Rules::Zones);
    fleet.run_for(60);
    fleet.resume();
    for (ready, step) in [(false, 2), (true, 3)] {
        for model in &mut fleet.pods {
            model.pod.ready = ready;
        }
        fleet.run_for(15);
        assert_eq!(fleet.step().unwrap().1, step);
    }
}

#[test]
fn a_failed_bake_without_a_way_back_is_never_good() {
    let mut fleet = baking(Rules::BakedQuorum);
    fleet.head.as_mut().unwrap().last_good = None;
    (fleet.control.abort, fleet.desired) = (Some(2), Some(0));
    fleet.run_for(15);
    assert_eq!((revision(&fleet), fleet.head.unwrap().last_good), (3, None));
}

#[test]
fn a_bake_judges_pods_without_a_sidecar() {
    for (ready, good) in [(true, 2), (false, 1)] {
        let mut fleet = baking(Rules::BakedImmediate);
        fleet.replicas.clear();
        for model in &mut fleet.pods {
            (model.silent, model.pod.ready) = (true, ready);
        }
        fleet.run_for(60);
        fleet.desired = Some(2);
        fleet.run_for(5);
        assert_eq!(fleet.head.unwrap().last_good, Some(good));
    }
}

#[test]
fn pinned_pods_do_not_skip_a_pause_step() {
    use quorate_judge::{
        decide::{
            facts::{FixedContent, PodRow, PodTable, Runs},
            rollout::evaluate,
        },
        observed::Pod,
    };

    for (kind, is_accepted) in [(Rules::ThreeSteps, true), (Rules::Pauses, false)] {
        let mut fleet = running_pods(kind, 0);
        fleet.desired = Some(1);
        run_until_idle(&mut fleet);
        let content = FixedContent {
            hash: None,
            is_current: true,
            has_current_code: true,
        };
        let pod = Pod {
            ready: true,
            ..Pod::default()
        };
        let inputs = RolloutInputs {
            pods: PodTable {
                whole_jobs: Vec::new(),
                rows: vec![PodRow::new(pod, Runs::Fixed(content))],
            },
            restarts: RestartOutcome::Succeeded,
            ..fleet.inputs()
        };
        let mut active = state(&fleet).rollout.clone().unwrap();
        let outcome = loop {
            match evaluate(
                (&rules(kind), fleet.head.as_ref().unwrap()),
                &active,
                &inputs,
            ) {
                (RolloutOutcome::Update(next), _) => active = next,
                (outcome, progress) => break (outcome, progress.awaits_resume),
            }
        };
        let expected = if is_accepted {
            RolloutOutcome::Accept
        } else {
            RolloutOutcome::Wait
        };
        assert_eq!(outcome, (expected, !is_accepted));
    }
}
