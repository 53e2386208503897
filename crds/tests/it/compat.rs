//! Objects with the names of the oldest release. `make compat` has real ones, on an API server.

use jiff::Timestamp;
use quorate_crds::{
    ConfigReplicaSpec, DistributedConfig, DistributedConfigSpec, DistributedCounterSpec,
    QueueItemStatus, RolloutMode,
    head::{Bundle, Head},
    unknown_field,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json, value::to_raw_value};

const TIME: &str = "2026-01-01T00:00:00Z";

fn read<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_str(&value.to_string()).unwrap()
}

/// Reads a head that has these annotations.
fn head(annotations: &[(&str, Value)]) -> Head {
    let config = DistributedConfig::new("web", read(&json!({"layers": []})));
    let head = Head::next(None, 3, Bundle::default(), Timestamp::UNIX_EPOCH);
    let mut secret = head.to_head_secret(&config);
    let all = secret.metadata.annotations.as_mut().unwrap();
    for (name, value) in annotations {
        all.insert(format!("quorate.io/{name}"), value.to_string());
    }
    Head::from_secret(&secret).unwrap()
}

#[test]
fn a_deprecated_spec_is_read_whole() {
    let old = json!({"layers": [], "agreement": {"clusterSet": "world"},
        "rollout": {"strategy": "Canary", "deadline": "2h", "steps": [{"pods": 1, "bake": "1h"}]}});
    let new = json!({"layers": [], "agreement": {"clusterQuorumRef": {"name": "world"}},
        "rollout": {"strategy": "Canary", "progressDeadline": "2h", "steps": [{"pods": 1, "bakeTime": "1h"}]}});
    let spec: DistributedConfigSpec = read(&old);
    assert_eq!(spec, read(&new));
    let unknown = |stored: &Value| unknown_field(&to_raw_value(stored).unwrap(), &spec);
    assert_eq!(unknown(&old), None);
    // The name is deprecated only where its successor is.
    assert_eq!(unknown(&json!({"bake": "1h"})).as_deref(), Some(".bake"));
}

#[test]
fn a_counter_of_a_cluster_set_is_not_local() {
    let spec: DistributedCounterSpec = read(&json!({"clusterSet": "world"}));
    assert_eq!(spec.cluster_quorum_ref.unwrap().name, "world");
}

#[test]
fn a_deprecated_report_is_read_whole() {
    let report: ConfigReplicaSpec = read(&json!({"config": "web", "pod": "a", "podUid": "u",
        "runs": 7, "state": "Applied", "since": "2026-01-01T00:00:00.000000Z"}));
    assert_eq!((&*report.pod_uid, report.running_revision), ("u", Some(7)));
}

#[test]
fn a_redrive_counts_under_either_name() {
    for (old, new) in [(3, 0), (0, 3)] {
        let status: QueueItemStatus = read(&json!({"state": "Ready", "attempts": 3,
            "forgiven": old, "attemptsBeforeRedrive": new}));
        let written = json!(status);
        assert_eq!(written["attemptsBeforeRedrive"], 3);
        assert_eq!(written.get("forgiven"), None);
    }
}

#[test]
fn a_deprecated_rollback_is_remembered() {
    let entry = json!({"revision": 2, "hash": "sha256:00", "reason": "aborted", "at": TIME});
    let old = head(&[
        ("rollout", json!({"refused": entry, "highest": 2})),
        ("good", json!(1)),
    ]);
    assert_eq!((old.unknown, old.last_good), (None, Some(1)));
    assert_eq!(old.rollout_state.rolled_back, Some(read(&entry)));

    let both = head(&[
        ("rollout", json!({"refused": entry, "rolledBack": entry})),
        ("good", json!(1)),
        ("last-good", json!(2)),
    ]);
    assert!(both.unknown.unwrap().contains(".refused"));
    assert_eq!(both.last_good, Some(2));
}

#[test]
fn a_deprecated_rollout_keeps_its_mode() {
    let step = RolloutMode::CanaryStep {
        step: 1,
        threshold: u64::MAX,
        created_before: TIME.parse().unwrap(),
    };
    for (mut rollout, mode) in [
        (json!({"ask": "vote"}), RolloutMode::Vote),
        (
            json!({"ask": "try", "step": 1, "threshold": u64::MAX, "bornBy": TIME}),
            step,
        ),
    ] {
        rollout["proposal"] = json!({"uid": "u", "revision": 4, "hash": "sha256:00"});
        rollout["plan"] = json!("p");
        rollout["since"] = json!(TIME);
        let head = head(&[("rollout", json!({"rollout": rollout}))]);
        assert_eq!(head.unknown, None);
        assert_eq!(head.rollout_state.rollout.unwrap().mode, mode);
    }
}
