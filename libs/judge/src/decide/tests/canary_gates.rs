//! The gates of a canary step, beside what they say of the other pods. The simulator has no
//! sockets, so their answers are given here.

use quorate_crds::{Placement, ReplicaState};
use serde_json::{Value, from_value, json};

use super::*;
use crate::{
    decide::verdict::{baseline::Answers, implied_gates::with_implied},
    observed::{Endpoints, GateError},
    observed::{
        Reload,
        health::{FirstReady, PodHealth, Start},
    },
};

/// The candidate `b` has been on the first pod since second 1000, for a bake time of a minute.
pub struct Trial {
    pub spec: DistributedConfigSpec,
    pub head: Head,
    pub inputs: RolloutInputs,
}

pub fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn wrong() -> GateError {
    GateError::Pod {
        name: "0".into(),
        problem: "500".into(),
    }
}

fn pod(name: &str) -> (Pod, ReplicaReport) {
    let start = Start {
        running_since: Some(0),
        ready: Some(FirstReady {
            at: 0,
            seen_at: 0,
            took: 1,
        }),
        ..Start::default()
    };
    let pod = Pod {
        uid: name.into(),
        name: name.into(),
        ready: true,
        terminating: false,
        part: crate::observed::Part::Ordinary,
        placement: Placement::default(),
        health: PodHealth {
            start,
            first_start: Some(0),
            ..PodHealth::default()
        },
    };
    let report = ReplicaReport {
        pod_uid: name.into(),
        pod: name.into(),
        running_revision: Some(1),
        state: ReplicaState::Applied,
        revision: Some(1),
        hash: None,
        proposal: None,
        message: None,
        lamport: 0,
        reads_gzip: true,
        created_at: time(0),
        reload: Reload {
            applied_at: Some(time(0)),
            ..Reload::default()
        },
    };
    (pod, report)
}

impl Trial {
    fn new(pods: usize) -> Self {
        let gates = json!([{"name": "page", "http": {"port": 80}}]);
        let rollout =
            json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "1m"}], "gates": gates});
        Self::with_rollout(pods, &rollout)
    }

    pub fn with_rollout(pods: usize, rollout: &Value) -> Self {
        let spec: DistributedConfigSpec = from_value(json!({"rollout": rollout})).unwrap();
        let mut inputs = RolloutInputs {
            now: time(1000),
            baking_since: Some(time(1000)),
            ..inputs()
        };
        for (pod, report) in (0..pods).map(|number| pod(&number.to_string())) {
            inputs.replicas.insert(pod.uid.clone(), report);
            inputs.pods.add_follower(pod);
        }
        let mut head = head(1, "a", None);
        let proposal = ContentRef {
            uid: "c".into(),
            revision: 2,
            hash: bundle("b").hash(),
        };
        let active = rollout::begin((&rollout_of(&spec), &head), proposal, &inputs).unwrap();
        let mut reports = inputs.replicas.values_mut();
        let canary = reports
            .find(|report| active.selects(&report.pod_uid, time(0)))
            .unwrap();
        (canary.running_revision, canary.revision) = (Some(2), Some(2));
        (canary.proposal, canary.hash) = (Some("c".into()), Some(bundle("b").hash()));
        canary.reload.applied_at = Some(time(1000));
        (head.rollout_state.rollout, head.rollout_state.highest) = (Some(active), 2);
        Self { spec, head, inputs }
    }

    /// At this second, the gate asks both sides. Returns what follows.
    fn ask(
        &mut self,
        second: i64,
        new: Option<Result<(), GateError>>,
        old_pass: Option<bool>,
    ) -> String {
        self.inputs.now = time(second);
        for pod in self.inputs.pods.taking_part_mut() {
            pod.health.listed_at = second;
        }
        let answers = Answers {
            new: new.map(|result| result.map(|()| None)),
            old_pass,
            is_required: true,
            is_first_look: second == 1000,
            patience: Times::SILENCE,
            ..Answers::default()
        };
        answers.add_to(
            self.inputs.gates.entry("page".into()).or_default(),
            time(second),
        );
        self.step()
    }

    pub fn decide(&self) -> Decision {
        let version = Version {
            uid: "c".into(),
            resource_version: "1".into(),
        };
        let candidate = ObservedCandidate::Owned {
            version,
            head: Box::new(head(2, "b", None)),
            eligible_voters: BTreeSet::new(),
        };
        let mut log = log(&[1]);
        log.get_mut(&1).unwrap().hash.clone_from(&self.head.hash);
        decide(&DecisionInput {
            is_archiving: false,
            spec: &self.spec,
            observed: &owned(self.head.clone()),
            candidate: &candidate,
            log: &log,
            desired: &Ok(desired(bundle("b"))),
            inputs: &self.inputs,
        })
    }

    fn step(&mut self) -> String {
        let decision = self.decide();
        self.inputs.baking_since = decision.progress.and_then(|progress| progress.baking_since);
        match decision.action {
            Action::NoOp(NoOpReason::Progressing) => "waits".into(),
            Action::PublishCandidate => "passes".into(),
            Action::Block(BlockReason::RolledBack(_)) => "stays away".into(),
            Action::UpdateRollout(state) => {
                self.head.rollout_state = *state;
                for report in self.inputs.replicas.values_mut() {
                    report.running_revision = Some(1);
                }
                let rejected = &self.head.rollout_state.health.rejections[0];
                let standing = match rejected.trial() {
                    Some(_) => "Retried",
                    None if rejected.is_withdrawn() => "Withdrawn",
                    None => "Final",
                };
                format!("{:?} {standing}", rejected.cause)
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_gate_fails_a_canary_beside_pods_that_pass_it() {
    let mut trial = Trial::new(2);
    assert_eq!(
        trial.ask(1000, Some(Err(wrong())), Some(true)),
        "Gate Final"
    );
    assert_eq!(trial.ask(1010, None, Some(true)), "stays away");
    assert_eq!(trial.ask(1300, None, Some(true)), "stays away");
}

#[test]
fn a_brief_outage_only_begins_the_bake_time_anew() {
    let mut trial = Trial::new(2);
    assert_eq!(trial.ask(1000, Some(Ok(())), Some(true)), "waits");
    assert_eq!(trial.ask(1050, Some(Err(wrong())), Some(false)), "waits");
    assert_eq!(trial.ask(1065, Some(Err(wrong())), Some(false)), "waits");
    assert_eq!(trial.ask(1070, Some(Ok(())), Some(true)), "waits");
    assert_eq!(trial.ask(1126, Some(Ok(())), Some(true)), "passes");
}

#[test]
fn a_change_that_may_cause_a_long_outage_is_tried_again_after_it() {
    let mut trial = Trial::new(2);
    trial.ask(1000, Some(Ok(())), Some(true));
    trial.ask(1010, Some(Err(wrong())), Some(false));
    assert_eq!(
        trial.ask(1040, Some(Err(wrong())), Some(false)),
        "SharedOutage Withdrawn"
    );
    assert_eq!(trial.ask(1500, None, Some(false)), "stays away");
    assert_eq!(trial.ask(1510, None, Some(true)), "SharedOutage Retried");
}

#[test]
fn a_gate_that_no_pod_passes_blocks_the_step_until_its_deadline() {
    let mut trial = Trial::new(2);
    for second in [1000, 1100, 1650] {
        assert_eq!(trial.ask(second, Some(Err(wrong())), Some(false)), "waits");
    }
    assert_eq!(
        trial.ask(1660, Some(Err(wrong())), Some(false)),
        "SharedOutage Withdrawn"
    );
}

#[test]
fn a_bad_change_in_an_outage_fails_when_the_other_pods_recover() {
    let mut trial = Trial::new(2);
    trial.ask(1000, Some(Err(wrong())), Some(false));
    assert_eq!(trial.ask(1075, Some(Err(wrong())), Some(false)), "waits");
    assert_eq!(trial.ask(1080, Some(Err(wrong())), Some(true)), "waits");
    assert_eq!(
        trial.ask(1095, Some(Err(wrong())), Some(true)),
        "Gate Final"
    );
}

#[test]
fn a_refused_connection_is_a_suspicion_until_it_lasts() {
    let silent = || {
        Some(Err(GateError::Silent {
            name: "0".into(),
            problem: "refused".into(),
        }))
    };
    for (last, end) in [(Some(Ok(())), "passes"), (silent(), "Gate Final")] {
        let mut trial = Trial::new(2);
        assert_eq!(trial.ask(1060, silent(), Some(true)), "waits");
        assert_eq!(trial.ask(1090, last, Some(true)), end);
    }
}

#[test]
fn the_only_pod_gets_a_change_again_if_its_old_files_failed_the_gate_too() {
    for (fails_on_old_files, end) in [(true, "Gate Retried"), (false, "stays away")] {
        let mut trial = Trial::new(1);
        assert_eq!(trial.ask(1010, Some(Err(wrong())), None), "Gate Final");
        assert_eq!(
            trial.ask(1022, None, Some(!fails_on_old_files)),
            "stays away"
        );
        assert_eq!(trial.ask(1040, None, Some(true)), end);
    }
}

#[test]
fn requests_that_fail_without_a_baseline_never_pass() {
    let mut trial = Trial::new(1);
    let failing = || Some(Err(GateError::Failing("20 of 20 requests failed".into())));
    assert_eq!(trial.ask(1070, failing(), None), "waits");
    assert_eq!(trial.ask(1700, failing(), None), "Deadline Final");
}

#[test]
fn declared_metrics_are_compared_only_under_the_default_steps() {
    let mut trial = Trial::new(2);
    let metrics = Some((quorate_crds::Scheme::Http, 80, "/metrics".into()));
    trial.inputs.pods.rows[0].pod.health.endpoints = Some(Box::new(Endpoints {
        metrics,
        command: None,
    }));
    let mut implied = |rollout: Value| {
        let spec = from_value(json!({"layers": [], "files": [], "rollout": rollout})).unwrap();
        trial.inputs.defaults = Defaults::of(&spec, None);
        with_implied(&[], &trial.inputs).len()
    };
    for rollout in [json!(null), json!({}), json!({"steps": [{"pods": 1}]})] {
        assert_eq!(implied(rollout), 1);
    }
    assert_eq!(implied(json!({"strategy": "Immediate"})), 0);
    assert_eq!(implied(json!({"maxRejected": "100%"})), 0);
}

#[test]
fn a_pod_that_rejects_a_change_counts_in_the_total_if_it_is_no_canary_any_more() {
    let mut trial = Trial::new(2);
    for report in trial.inputs.replicas.values_mut() {
        if report.revision == Some(2) {
            (report.state, report.running_revision) = (ReplicaState::Rejected, Some(1));
            report.created_at = time(2000);
        }
    }
    trial.step();
    let refusal = trial.head.rollout_state.rolled_back.unwrap().reason;
    assert!(refusal.contains("1 of 1"), "{refusal}");
}

#[test]
fn the_only_pod_is_offered_a_password_again_if_the_old_one_has_never_passed_since() {
    for (old_passes, outcome) in [(true, "stays away"), (false, "Gate Retried")] {
        let mut trial = Trial::new(1);
        assert_eq!(trial.ask(1000, Some(Err(wrong())), None), "Gate Final");
        let rejected = &mut trial.head.rollout_state.health.rejections[0];
        (rejected.kind, rejected.retry_at) =
            (quorate_crds::RejectedKind::Independent, Some(time(1010)));
        assert_eq!(trial.ask(1002, None, Some(old_passes)), "stays away");
        assert_eq!(trial.ask(1015, None, Some(old_passes)), outcome);
    }
}
