//! Upgrades that change the content and replace the pods.

use quorate_crds::{Placement, ReplicaState};
use serde_json::{from_value, json};

use super::*;
use crate::observed::{
    Reload,
    health::{Exit, ExitCause, Incident, PodHealth},
};

/// A name, and how a case differs from the one in which the operator acts.
type Control = (&'static str, fn(&mut Upgrade));

/// Revision 2 is published at second 0, and the time is second 100.
struct Upgrade {
    spec: DistributedConfigSpec,
    head: Head,
    inputs: RolloutInputs,
}

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

impl Upgrade {
    fn new() -> Self {
        let spec = json!({
            "filesFrom": [{"configMapRef": {"name": "m"}}], "selector": {},
            "rollout": {"strategy": "Quorum"},
        });
        Self {
            spec: from_value(spec).unwrap(),
            head: Head {
                previous_hash: Some("sha256:1".into()),
                last_good: Some(1),
                ..head(2, "a", None)
            },
            inputs: RolloutInputs {
                now: time(100),
                ..inputs()
            },
        }
    }

    fn start_pod(&mut self, name: &str, second: i64) {
        self.inputs.pods.add_follower(Pod {
            uid: name.into(),
            name: name.into(),
            ready: true,
            terminating: false,
            part: crate::observed::Part::Ordinary,
            placement: Placement::default(),
            health: PodHealth {
                first_start: Some(second),
                ..PodHealth::default()
            },
        });
        let report = ReplicaReport {
            pod_uid: name.into(),
            pod: name.into(),
            running_revision: Some(2),
            state: ReplicaState::Applied,
            revision: Some(2),
            hash: None,
            proposal: None,
            message: None,
            lamport: 0,
            reads_gzip: true,
            created_at: time(second),
            reload: Reload::default(),
        };
        self.inputs.replicas.insert(name.into(), report);
    }

    fn crash(&mut self, seconds: &[i64]) {
        let crash = |second: &i64| Incident {
            exit: Some(Exit {
                cause: ExitCause::Own,
                container: "app".into(),
                code: 1,
                started_at: *second,
            }),
            from: *second,
            until: Some(*second),
            seen_at: *second,
        };
        let pod = &mut self.inputs.pods.rows[0].pod;
        (pod.ready, pod.health.incidents) = (false, seconds.iter().map(crash).collect());
    }

    fn action(&self, content: &str) -> Action {
        let mut log = log(&[1, 2]);
        log.get_mut(&2).unwrap().hash.clone_from(&self.head.hash);
        let context = DecisionInput {
            is_archiving: false,
            spec: &self.spec,
            observed: &owned(self.head.clone()),
            candidate: &ObservedCandidate::Absent,
            log: &log,
            desired: &Ok(desired(bundle(content))),
            inputs: &self.inputs,
        };
        decide(&context).action
    }
}

#[test]
fn a_change_on_which_no_pod_starts_is_marked() {
    let mark = |change: fn(&mut Upgrade)| {
        let mut upgrade = Upgrade::new();
        upgrade.start_pod("new", 5);
        upgrade.crash(&[6, 20]);
        change(&mut upgrade);
        match upgrade.action("a") {
            Action::UpdateRollout(state) => state.blamed,
            Action::NoOp(_) => None,
            other => panic!("{other:?}"),
        }
    };
    let marked = Some("all pods started with it and keep crashing: new".to_owned());
    assert_eq!(mark(|_| {}), marked);
    let gated = mark(|it| it.spec.rollout.as_mut().unwrap().strategy = Strategy::Canary);
    assert_eq!(gated, marked, "not rolled back");
    let controls: [Control; 8] = [
        ("one crash", |it| it.crash(&[6])),
        ("after the window", |it| it.crash(&[610, 620])),
        ("recovered", |it| it.inputs.pods.rows[0].pod.ready = true),
        ("another pod works", |it| it.start_pod("other", 5)),
        ("no pod", |it| it.inputs.pods.rows.clear()),
        ("the first revision", |it| it.head.previous_hash = None),
        ("restored content", |it| it.head.restored = Some(0)),
        ("an unknown past", |it| {
            it.inputs.pods.rows[0].pod.health.unknown_until = Some(5);
        }),
    ];
    for (case, change) in controls {
        assert_eq!(mark(change), None, "{case}");
    }
}
