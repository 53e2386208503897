//! A canary step while the API server or the operator is away. Each case has a neighbour that
//! differs in one fact, and ends otherwise.

use quorate_crds::StartUp;
use serde_json::{from_value, json};

use super::{
    canary_gates::{Trial, time},
    *,
};
use crate::observed::{
    Blindness::{self, Absence, Outage},
    Gap,
    health::{Exit, ExitCause, Incident, PodHealth},
};

/// The step has the health gate, a bake time of a minute, and a deadline of two more.
fn step() -> Trial {
    let rollout = json!({
        "strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "1m"}], "progressDeadline": "2m",
        "gates": [{"name": "pods", "podsReady": {}}],
    });
    let mut trial = Trial::with_rollout(3, &rollout);
    trial.head.rollout_state.health.chosen_at = Some(time(1000));
    trial
}

impl Trial {
    fn blind(mut self, cause: Blindness, from: i64, until: i64) -> Self {
        let (from, until) = (time(from), time(until));
        self.inputs.sight = [Gap { cause, from, until }].into_iter().collect();
        self
    }

    fn canary(&mut self) -> (&mut Pod, &mut ReplicaReport) {
        let active = self.head.rollout_state.rollout.as_ref().unwrap();
        let mut pods = self.inputs.pods.taking_part_mut();
        let pod = pods.find(|pod| active.selects(&pod.uid, time(0))).unwrap();
        let report = self.inputs.replicas.get_mut(&pod.uid).unwrap();
        (pod, report)
    }

    fn with_canary(mut self, change: impl FnOnce(&mut Pod, &mut ReplicaReport)) -> Self {
        let (pod, report) = self.canary();
        change(pod, report);
        self
    }

    fn down_since(self, second: i64) -> Self {
        self.with_canary(|pod, _| {
            pod.ready = false;
            pod.health.incidents.push(loss(second));
        })
    }

    fn ended_at(self, second: i64, code: i32) -> Self {
        self.with_canary(|pod, _| pod.health.incidents.push(end(second, code)))
    }

    /// Nobody has confirmed the step, so its pod went back to the published files at second 1120.
    fn lapsed(mut self) -> Self {
        self.head.rollout_state.health.confirmed_at = Some(time(1000));
        self.with_canary(|_, report| {
            (report.running_revision, report.revision) = (Some(1), Some(1));
            (report.proposal, report.hash) = (None, None);
            report.reload.applied_at = Some(time(1120));
        })
    }

    fn at(mut self, second: i64) -> Self {
        self.inputs.now = time(second);
        for pod in self.inputs.pods.taking_part_mut() {
            pod.health.listed_at = second;
        }
        interpret(&mut self.inputs, &self.spec, Some(&self.head));
        self
    }

    fn rule_at(self, second: i64) -> (Rule, bool) {
        let decision = self.at(second).decide();
        (decision.rule, !decision.action.writes_nothing())
    }
}

fn loss(from: i64) -> Incident {
    Incident {
        exit: None,
        from,
        until: None,
        seen_at: from,
    }
}

fn end(second: i64, code: i32) -> Incident {
    let exit = Exit {
        container: "app".into(),
        code,
        started_at: 0,
        cause: ExitCause::Own,
    };
    Incident {
        exit: Some(exit),
        until: Some(second),
        ..loss(second)
    }
}

const WAITS: (Rule, bool) = (Rule::CandidateWaits, false);
const PASSES: (Rule, bool) = (Rule::RolloutAdvances, true);
const ACCEPTED: (Rule, bool) = (Rule::CandidateAccepted, true);
const FAILS: (Rule, bool) = (Rule::CandidateFails, true);

#[test]
fn a_bake_time_keeps_what_was_seen_and_waits_for_kubelet() {
    for (gap, end) in [
        (None, 1060),
        (Some((Absence, 1020, 1050)), 1090),
        (Some((Outage, 1020, 1050)), 1102),
        (Some((Absence, 1058, 1090)), 1102),
        (Some((Outage, 900, 980)), 1060),
    ] {
        let trial = || match gap {
            Some((cause, from, until)) => step().blind(cause, from, until),
            None => step(),
        };
        assert_eq!(trial().rule_at(end - 1), WAITS, "{gap:?}");
        let outcome = trial().rule_at(end);
        assert!(
            [PASSES, ACCEPTED].contains(&outcome),
            "{gap:?}: {outcome:?}"
        );
    }
}

#[test]
fn a_report_that_an_outage_has_delayed_costs_neither_the_deadline_nor_a_second_pod() {
    let silent = || {
        step().with_canary(|_, report| {
            (report.running_revision, report.revision) = (Some(1), Some(1));
            report.reload.applied_at = Some(time(0));
        })
    };
    assert_eq!(silent().rule_at(1300), (Rule::CanaryReplaced, true));
    assert_eq!(silent().blind(Outage, 1001, 1299).rule_at(1300), WAITS);

    let reloading = || silent().with_canary(|pod, _| pod.health.changed_at = 1001);
    assert_eq!(reloading().rule_at(1300), (Rule::CandidateTimesOut, true));
    assert_eq!(reloading().blind(Outage, 1001, 1299).rule_at(1300), WAITS);
}

#[test]
fn only_an_outage_gives_an_unready_pod_time_to_be_reported() {
    let down = |cause| step().down_since(1003).blind(cause, 1005, 1050);
    assert_eq!(down(Absence).rule_at(1051), FAILS);
    assert_eq!(down(Outage).rule_at(1051), WAITS);
    assert_eq!(down(Outage).rule_at(1070), FAILS);
}

#[test]
fn a_lapsed_step_is_judged_before_it_begins_anew() {
    let lapsed = || step().lapsed().blind(Absence, 1000, 1200);
    let anew = (Rule::StepLapsed, true);
    assert_eq!(lapsed().down_since(1010).rule_at(1201), FAILS);
    assert_eq!(lapsed().ended_at(1010, 1).rule_at(1201), FAILS);
    assert_eq!(lapsed().rule_at(1201), (Rule::StepLapsed, false));
    assert_eq!(lapsed().rule_at(1212), anew);
    // It was down before the change, or has restarted to reload the published files.
    assert_eq!(lapsed().down_since(990).rule_at(1212), anew);
    assert_eq!(lapsed().ended_at(1121, 143).rule_at(1212), anew);
    assert_eq!(
        lapsed().down_since(1210).rule_at(1212),
        (Rule::StepLapsed, false)
    );
}

#[test]
fn only_a_crash_in_an_outage_gets_one_more_try() {
    let standing = |trial: Trial| {
        let Action::UpdateRollout(state) = trial.at(1055).decide().action else {
            panic!("the change stays");
        };
        let rejected = &state.health.rejections[0];
        (rejected.is_withdrawn(), rejected.outage)
    };
    let crashed = |second, cause| step().ended_at(second, 1).blind(cause, 1010, 1050);
    let sign = Some(quorate_crds::Outage::ApiServer);
    assert_eq!(standing(crashed(1025, Outage)), (true, sign));
    assert_eq!(standing(crashed(1025, Absence)), (false, None));
    assert_eq!(standing(crashed(1005, Outage)), (false, None));

    let mut second_try = crashed(1025, Outage);
    let earlier = json!({"revision": 1, "hash": bundle("b").hash(), "reason": "", "at": time(0)});
    let last_try = json!({"reason": "OutageOver", "at": time(0), "after": 1});
    let record = json!({"rollback": earlier, "cause": "Crashed", "tries": 1, "lastTry": last_try});
    let rejections = &mut second_try.head.rollout_state.health.rejections;
    rejections.push(from_value(record).unwrap());
    assert!(!standing(second_try).0);
}

#[test]
fn a_pod_that_gets_a_change_during_its_start_is_judged_by_that_start() {
    let starting_since = |second: i64| {
        step().down_since(second).with_canary(|pod, _| {
            let usual = Some(StartUp {
                seconds: 5,
                crashes: 0,
            });
            pod.health = PodHealth {
                usual,
                first_start: Some(second),
                ..pod.health.clone()
            };
            let start = &mut pod.health.start;
            (start.ready, start.running_since) = (None, Some(second));
            start.running_seen_at = second;
        })
    };
    assert_eq!(starting_since(997).rule_at(1010), WAITS);
    assert_eq!(starting_since(997).rule_at(1040), FAILS);
    // Its start had failed before the change.
    assert_eq!(starting_since(900).rule_at(1040), WAITS);
}

#[test]
fn a_pod_that_was_ready_only_while_nobody_looked_has_not_failed_to_start() {
    let has_been_ready = |trial: Trial, lost_at| {
        let unlisted = trial.down_since(lost_at).with_canary(|pod, _| {
            (pod.health.start.ready, pod.health.start.running_since) = (None, Some(1002));
        });
        unlisted.at(1100).canary().0.health.start.ready.is_some()
    };
    assert!(has_been_ready(step().blind(Outage, 1003, 1080), 1020));
    assert!(!has_been_ready(step().blind(Outage, 1003, 1080), 1001));
    assert!(!has_been_ready(step(), 1020));
}
