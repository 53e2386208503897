use super::*;
use crate::batch::wanted;

#[test]
fn only_a_field_that_nobody_manages_may_wait() {
    let wait = |workload: &Value| wait(WorkloadKind::Deployment, workload);
    let entry =
        |manager, field: &str| json!({"manager": manager, "fieldsV1": {"f:spec": {field: {}}}});
    let with = |more: &[Value], annotations: Value| {
        let entries = [&[entry("helm", "f:selector")], more].concat();
        json!({"metadata": {"managedFields": entries, "annotations": annotations}, "spec": {"progressDeadlineSeconds": 40}})
    };
    let free = Some(Wait {
        seconds: 0,
        limit: 36,
    });
    assert_eq!(wait(&with(&[], json!({}))), free);
    let own = with(&[entry(MANAGER, "f:minReadySeconds")], json!({}));
    assert_eq!((wait(&own), managed_entry(&own)), (free, Some(1)));
    assert_eq!(
        wait(&with(&[entry("helm", "f:minReadySeconds")], json!({}))),
        None
    );
    let applied = r#"{"spec":{"minReadySeconds":0}}"#;
    let applied = json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
    assert_eq!(wait(&with(&[], applied)), None);
    assert_eq!(wait(&json!({"spec": {"minReadySeconds": 5}})), None);
}

#[test]
fn a_set_waits_only_beside_old_pods() {
    use WorkloadKind::{DaemonSet, StatefulSet};
    for (kind, pods, strategy, waits) in [
        (StatefulSet, 2, "RollingUpdate", true),
        (StatefulSet, 1, "RollingUpdate", false),
        (StatefulSet, 3, "OnDelete", false),
        (StatefulSet, 3, "Recreate", false),
        (DaemonSet, 2, "RollingUpdate", true),
        (DaemonSet, 1, "RollingUpdate", false),
    ] {
        let workload = json!({
            "metadata": {"managedFields": [{"fieldsV1": {"f:spec": {"f:selector": {}}}}]},
            "spec": {"replicas": pods, "updateStrategy": {"type": strategy}},
            "status": {"desiredNumberScheduled": pods},
        });
        let limit = wait(kind, &workload).unwrap().limit;
        assert_eq!(limit > 0, waits, "{kind:?} {pods} {strategy}");
    }
}

#[test]
fn the_first_batch_has_at_most_two_pods_and_stays_within_the_default() {
    let default = Batch {
        surge: Limit::Default,
        unavailable: Limit::Default,
        ..Batch::default()
    };
    for replicas in 1..1000 {
        let lowered = wanted([&default; 2], replicas, true);
        let written = patch(None, None, Some(&lowered));
        let [surge, unavailable] = FIELDS.map(|field| {
            serde_json::from_value::<IntOrPercent>(
                written["spec"]["strategy"]["rollingUpdate"][field].clone(),
            )
            .unwrap()
        });
        assert_eq!(surge.at_least(replicas), 1, "{replicas}");
        assert!(
            unavailable.at_most(replicas) <= 1.min(replicas / 4),
            "{replicas}"
        );
        assert_eq!(
            unavailable.at_most(1),
            0,
            "the last old pod outlasts a scale-down"
        );
        let read = Batch {
            min_available: 0,
            ..batch([&written; 2])
        };
        assert_eq!(read, lowered);
        assert_eq!(wanted([&read; 2], replicas, false), default);
    }
}
