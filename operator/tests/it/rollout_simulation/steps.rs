//! Steps by zone, pause steps, and the bake time after a publication: rules, invariants with their
//! negative controls, and single histories.

use quorate_crds::{ActiveRollout, Placement, ZONE_LABEL};
use serde_json::json;

use super::*;

const ZONES: u8 = 7;
const PAUSES: u8 = 8;
const IMMEDIATE: u8 = 9;
const QUORUM: u8 = 10;

pub fn rules(kind: u8) -> Rollout {
    let (bake, pause) = (format!("{BAKE}s"), json!({"pause": {}}));
    let mut rules = match kind {
        ZONES => json!({"strategy": "Canary", "steps": [
            {"pods": 1}, {"zones": ["z0"], "pods": "50%"}, pause, {"zones": ["z1"], "bakeTime": bake}]}),
        PAUSES => json!({"strategy": "Canary", "bakeTime": bake, "steps": [
            pause, {"pods": 1}, pause, {"pods": "50%", "bakeTime": bake}]}),
        IMMEDIATE => json!({"bakeTime": bake}),
        _ => json!({"strategy": "Quorum", "bakeTime": bake}),
    };
    rules["progressDeadline"] = json!("5m");
    rules["gates"] = json!(super::rules(5).unwrap().gates);
    serde_json::from_value(rules).unwrap()
}

fn zone(uid: &str) -> String {
    format!("z{}", uid[1..].parse::<u32>().unwrap() % 3)
}

pub fn placement(uid: &str) -> Placement {
    Placement {
        labels: [(ZONE_LABEL.to_owned(), zone(uid))].into(),
        node: None,
    }
}

impl Simulation {
    pub(super) fn resume(&mut self) {
        self.control.resume = self
            .proposed()
            .zip(self.step().map(|(_, step, _)| step + 1));
    }

    pub(super) fn baking(&self) -> Option<i64> {
        let head = self.head.as_ref()?;
        head.rollout_state.baking_since.map(|_| head.revision)
    }

    /// Whether a bake time must still end. It lasts under a pin, and without content to restore.
    pub(super) fn awaits_bake(&self) -> bool {
        self.baking().is_some() && self.spec.pin.is_none() && self.can_restore()
    }

    fn can_restore(&self) -> bool {
        let head = self.head.as_ref().unwrap();
        head.last_good
            .is_some_and(|good| self.log[&good].0.hash != head.hash)
    }

    fn promised(&self) -> Rollout {
        self.promised
            .clone()
            .or(self.spec.rollout.clone())
            .unwrap_or_default()
    }

    fn canaries(&self, active: Option<&ActiveRollout>) -> BTreeSet<&String> {
        let is_canary = |report: &&ReplicaReport| {
            active.is_some_and(|active| active.selects(&report.pod_uid, report.created_at))
        };
        self.replicas
            .values()
            .filter(is_canary)
            .map(|report| &report.pod_uid)
            .collect()
    }

    pub(super) fn check_steps(&self, before: &Head, after: &Head) {
        let [old, new] = [before, after].map(|head| head.rollout_state.rollout.as_ref());
        let [from, to] = [old, new].map(|active| active?.mode.step());
        let (steps, had, has) = (
            self.promised().steps,
            self.canaries(old),
            self.canaries(new),
        );
        let fits =
            |step: &Step, uid: &str| step.zones.is_empty() || step.zones.contains(&zone(uid));
        if let Some(to) = to {
            assert!(has.is_superset(&had), "a canary pod lost the candidate");
            for uid in has.difference(&had) {
                assert!(steps[to].pause.is_none(), "a pause step added a pod");
                assert!(
                    fits(&steps[to], uid),
                    "a pod of another zone got the candidate"
                );
            }
        }
        let Some((old, from)) = old.zip(from) else {
            return;
        };
        let revision = old.proposal.revision;
        let is_promoted =
            [self.control.promote, self.control.force_promote].contains(&Some(revision));
        if is_promoted || to <= Some(from) && after.revision != revision {
            return;
        }
        if steps[from].pause.is_some() {
            assert_eq!(
                self.control.resume,
                Some((revision, from + 1)),
                "nobody resumed the pause"
            );
        } else {
            let tried = |uid: &&String| {
                fits(&steps[from], uid) && self.replicas[*uid].running_revision == Some(revision)
            };
            assert!(
                had.iter().any(tried),
                "no pod of the step's zone ran the candidate"
            );
        }
    }

    pub(super) fn check_bake(&self, before: &Head, after: &Head, inputs: &RolloutInputs) {
        let (bakes, state) = (self.promised().bake_time.is_some(), &after.rollout_state);
        if bakes && after.hash != before.hash && after.restored.is_none() {
            assert!(state.baking_since.is_some(), "new content does not bake");
        }
        let Some(since) = before.rollout_state.baking_since else {
            return;
        };
        assert!(
            state.rollout.is_none() || !self.can_restore(),
            "a candidate began during the bake time"
        );
        assert_ne!(
            after.last_good,
            Some(before.revision),
            "unbaked content counts as good"
        );
        let has_passed = after.revision == before.revision && state.baking_since.is_none();
        if has_passed && bakes && self.control.force_promote != Some(before.revision) {
            let last = inputs
                .gates
                .get("smoke")
                .and_then(|gate| gate.last.as_ref());
            assert!(
                last.is_some_and(
                    |(at, result)| result.is_ok() && at.as_second() >= since.as_second() + BAKE
                ),
                "the bake time ended before its gate passed"
            );
        }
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
fn changed(kind: u8) -> Simulation {
    let mut simulation = running_pods(kind, 12);
    simulation.desired = Some(1);
    simulation
}

/// The same after the change has reached all pods.
fn baking(kind: u8) -> Simulation {
    let mut simulation = changed(kind);
    for _ in 0..40 {
        simulation.resume();
        simulation.run_for(5);
        if simulation.baking().is_some() {
            assert_eq!(simulation.spread(), [4; 3]);
            return simulation;
        }
    }
    panic!("rules {kind} publish nothing");
}

#[test]
fn the_invariants_find_an_operator_that_cheats() {
    type Cheat = fn(&mut Rollout);
    let cheats: [(u8, Cheat, &str); 6] = [
        (ZONES, |rules| rules.steps[3].zones.clear(), "another zone"),
        (
            ZONES,
            |rules| rules.steps[2].pause = None,
            "pause step added a pod",
        ),
        (
            PAUSES,
            |rules| rules.steps[1].pause = rules.steps[0].pause.clone(),
            "no pod of the step's zone",
        ),
        (
            PAUSES,
            |rules| {
                rules.steps[2] = Step {
                    pods: Some(IntOrPercent::Percent(1)),
                    ..Step::default()
                }
            },
            "nobody resumed",
        ),
        (IMMEDIATE, |rules| rules.bake_time = None, "does not bake"),
        (
            IMMEDIATE,
            |rules| rules.bake_time = Some(Span::of_seconds(1)),
            "before its gate passed",
        ),
    ];
    for (kind, cheat, violation) in cheats {
        let panic = std::panic::catch_unwind(|| {
            let mut simulation = changed(kind);
            simulation.promised = Some(rules(kind));
            cheat(simulation.spec.rollout.as_mut().unwrap());
            for _ in 0..3 {
                simulation.run_for(60);
                simulation.resume();
            }
        });
        let panic = panic.expect_err(violation);
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or(panic.downcast_ref::<&str>().copied());
        assert!(text.unwrap().contains(violation), "{text:?}");
    }
}

#[test]
fn zones_follow_each_other_after_a_resume() {
    let mut simulation = changed(ZONES);
    simulation.spec.rollout.as_mut().unwrap().steps.remove(0);
    for stale in [None, Some((1, 2)), Some((2, 1))] {
        simulation.control.resume = stale;
        simulation.run_for(30);
        advance(&mut simulation, 100_000);
        simulation.start_operator(0);
        assert_eq!(simulation.spread(), [2, 0, 0]);
    }
    simulation.resume();
    simulation.run_for(10);
    assert_eq!(simulation.spread(), [2, 4, 0]);
    simulation.run_for(60);
    assert_eq!(simulation.spread(), [4; 3]);
}

#[test]
fn an_empty_or_silent_zone_is_not_skipped() {
    for (name, reason) in [("typo", "no pod with the step's"), ("z0", "did not report")] {
        let mut simulation = changed(ZONES);
        let steps = json!([{"zones": ["z1", "z2"]}, {"zones": [name]}]);
        simulation.spec.rollout.as_mut().unwrap().steps = serde_json::from_value(steps).unwrap();
        for model in &mut simulation.pods {
            model.silent = zone(&model.pod.uid) == "z0";
        }
        simulation.run_for(350);
        assert!(
            simulation.rollback_reason().contains(reason),
            "{:?}",
            state(&simulation)
        );
    }
}

#[test]
fn a_gate_rolls_back_during_a_pause_step() {
    let mut simulation = changed(ZONES);
    simulation.run_for(60);
    simulation.gate_passes = false;
    simulation.run_for(40);
    assert!(
        simulation
            .rollback_reason()
            .starts_with("step 3 of 4: gate smoke")
    );
    assert_eq!(simulation.spread(), [0; 3]);
}

#[test]
fn a_gate_takes_a_revision_back_only_while_it_bakes() {
    for kind in [IMMEDIATE, QUORUM, PAUSES] {
        for (healthy_for, spread) in [(10, [0; 3]), (BAKE + 10, [4; 3])] {
            let mut simulation = baking(kind);
            simulation.run_for(healthy_for);
            simulation.start_operator(0);
            simulation.gate_passes = false;
            simulation.run_for(60);
            assert_eq!(
                (
                    simulation.spread(),
                    simulation.baking(),
                    simulation.proposed()
                ),
                (spread, None, None),
                "rules {kind}"
            );
        }
    }
}

#[test]
fn the_bake_time_follows_the_last_restart() {
    // A restart of 300 s, and a gate that fails during it, during the bake time, or later.
    for (healthy_for, published) in [(200, 3), (305, 3), (300 + BAKE + 10, 2)] {
        let mut simulation = baking(IMMEDIATE);
        simulation.restarted_at = Some(simulation.now + jiff::SignedDuration::from_secs(300));
        simulation.run_for(healthy_for);
        simulation.gate_passes = false;
        simulation.run_for(60);
        assert_eq!(revision(&simulation), published, "after {healthy_for} s");
    }
}

#[test]
fn only_unready_pods_make_a_bake_time_out() {
    for (ready, published) in [(true, 2), (false, 3)] {
        let mut simulation = baking(IMMEDIATE);
        simulation.pods[0].pod.ready = ready;
        advance(&mut simulation, 100_000);
        simulation.start_operator(0);
        simulation.run_for(15);
        assert_eq!(
            (revision(&simulation), simulation.baking()),
            (published, None)
        );
    }
}

#[test]
fn new_content_replaces_or_awaits_a_baking_revision() {
    for (kind, published) in [(IMMEDIATE, 3), (QUORUM, 2)] {
        let mut simulation = baking(kind);
        simulation.desired = Some(0);
        simulation.run_for(15);
        assert_eq!(
            (
                revision(&simulation),
                simulation.head.as_ref().unwrap().last_good
            ),
            (published, Some(1))
        );
        simulation.run_for(60);
        assert_eq!(simulation.spread(), [0; 3]);
    }
}

#[test]
fn a_resume_waits_for_the_gates() {
    let mut simulation = changed(ZONES);
    simulation.run_for(60);
    simulation.resume();
    for (ready, step) in [(false, 2), (true, 3)] {
        for model in &mut simulation.pods {
            model.pod.ready = ready;
        }
        simulation.run_for(15);
        assert_eq!(simulation.step().unwrap().1, step);
    }
}

#[test]
fn a_failed_bake_without_a_way_back_is_never_good() {
    let mut simulation = baking(QUORUM);
    simulation.head.as_mut().unwrap().last_good = None;
    (simulation.control.abort, simulation.desired) = (Some(2), Some(0));
    simulation.run_for(15);
    assert_eq!(
        (revision(&simulation), simulation.head.unwrap().last_good),
        (3, None)
    );
}

#[test]
fn a_bake_judges_pods_without_a_sidecar() {
    for (ready, good) in [(true, 2), (false, 1)] {
        let mut simulation = baking(IMMEDIATE);
        simulation.replicas.clear();
        for model in &mut simulation.pods {
            (model.silent, model.pod.ready) = (true, ready);
        }
        simulation.run_for(60);
        simulation.desired = Some(2);
        simulation.run_for(5);
        assert_eq!(simulation.head.unwrap().last_good, Some(good));
    }
}

#[test]
fn pinned_pods_do_not_skip_a_pause_step() {
    use quorate_operator::{
        decide::{
            facts::PinnedPod,
            rollout::{RolloutOutcome, evaluate},
        },
        store::{Pod, health::PodHealth},
    };

    for (kind, is_accepted) in [(4, true), (PAUSES, false)] {
        let mut simulation = running_pods(kind, 0);
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        let inputs = RolloutInputs {
            pods: Vec::new(),
            pinned: vec![PinnedPod {
                pod: Pod {
                    uid: "pinned".into(),
                    name: "pinned".into(),
                    ready: true,
                    terminating: false,
                    placement: quorate_crds::Placement::default(),
                    health: PodHealth::default(),
                },
                hash: None,
                is_current: true,
                has_current_code: true,
            }],
            restarts: RestartOutcome::Succeeded,
            ..simulation.inputs()
        };
        let mut active = state(&simulation).rollout.clone().unwrap();
        let outcome = loop {
            match evaluate(
                (&simulation.promised(), simulation.head.as_ref().unwrap()),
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
