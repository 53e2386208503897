use quorate_crds::names::LOWERED;
use serde_json::json;

use super::*;

/// A Deployment with twelve replicas, after these merge patches.
fn deployment(patches: &[&Value]) -> Value {
    let entry = json!({"manager": "helm", "operation": "Update", "fieldsV1": {"f:spec": {"f:selector": {}}}});
    let mut all = json!({"kind": "Deployment", "metadata": {"generation": 4, "managedFields": [entry]},
        "spec": {"replicas": 12, "template": {"metadata": {"annotations": {STAMP: "0"}}},
            "strategy": {"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}}});
    for patch in patches {
        json_patch::merge(&mut all, patch);
    }
    all
}

fn admitted(new: &Value, old: &Value, wait: Option<i64>) -> Value {
    let (operations, mut result) = (Write::of([new, old]).operations("0", wait), new.clone());
    let operations: json_patch::Patch = serde_json::from_value(operations.into()).unwrap();
    json_patch::patch(&mut result, &operations).unwrap();
    result
}

fn annotated(key: &str, value: &str) -> Value {
    deployment(&[&json!({"spec": {"template": {"metadata": {"annotations": {key: value}}}}})])
}

#[test]
fn a_write_keeps_the_canary_and_the_fields_of_its_manifest() {
    let plain = deployment(&[]);
    let halted = admitted(&plain, &plain, Some(570));
    let own_surge = json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 1}}}});
    let fields = json!({"f:spec": {"f:selector": {}, "f:strategy": {"f:rollingUpdate": {"f:maxSurge": {}}}}});
    let applied =
        json!({"metadata": {"managedFields": [{"operation": "Apply", "fieldsV1": fields}]}});
    let hasty = json!({"spec": {"progressDeadlineSeconds": 60}});
    let recreated = json!({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}});
    let (both, one) = ("maxSurge=1%,maxUnavailable=9%", "maxUnavailable=9%");
    #[rustfmt::skip]
    let cases = [
        ("replace", plain.clone(), None, json!([570, "1%", "9%", both])),
        ("the way back", halted.clone(), Some(0), json!([null, "25%", "25%", null])),
        ("its own surge", deployment(&[&halted, &own_surge]), None, json!([570, 1, "9%", one])),
        ("that outlasts the wait", deployment(&[&halted, &own_surge]), Some(0), json!([null, 1, "25%", null])),
        ("an applied default", deployment(&[&applied]), None, json!([570, "25%", "9%", one])),
        ("a shorter deadline", deployment(&[&halted, &hasty]), None, json!([54, "1%", "9%", both])),
        ("another strategy", deployment(&[&halted, &recreated]), None, json!([null, null, null, null])),
    ];
    for (case, new, wait, expected) in cases {
        let result = admitted(&new, &halted, wait);
        let (rolling, mark) = (
            &result["spec"]["strategy"]["rollingUpdate"],
            &result["metadata"]["annotations"][LOWERED],
        );
        let found = json!([
            result["spec"]["minReadySeconds"],
            rolling["maxSurge"],
            rolling["maxUnavailable"],
            mark
        ]);
        assert_eq!(found, expected, "{case}");
    }
}

#[test]
fn a_second_call_takes_back_what_the_first_has_made_of_an_unfinished_template() {
    let old = deployment(&[]);
    let is_undo = |stamp| Write::of([&annotated(STAMP, stamp), &old]).is_undo();
    assert_eq!(
        ["r4", "7.4.abcdef", "r2", "7.2.abcdef"].map(is_undo),
        [false, false, true, true]
    );
    let second = admitted(&admitted(&old, &old, Some(90)), &old, None);
    assert_eq!(second["spec"], old["spec"]);
}

#[test]
fn only_a_checksum_or_a_tool_brings_the_sources_with_a_template() {
    let old = deployment(&[]);
    for (key, value, expected) in [
        (RESTARTED_AT, "2026-01-01T00:00:00Z", [false, false]),
        ("team", "shop", [false, true]),
        ("checksum/config", "1", [true, true]),
        ("config", "sha256:0123456789abcdef", [true, true]),
    ] {
        let edit = Write::of([&annotated(key, value), &old]).edit();
        let brings = |writer| edit.brings_sources([writer].into_iter());
        assert_eq!([Writer::Other, Writer::Helm].map(brings), expected, "{key}");
    }
}

#[test]
fn scaling_a_halt_lowers_nothing() {
    let small = deployment(&[&json!({"spec": {"replicas": 4}})]);
    let halted = admitted(&small, &small, Some(570));
    let scaled = deployment(&[&halted, &json!({"spec": {"replicas": 9}})]);
    let surge = |wait| {
        admitted(&scaled, &halted, wait)["spec"]["strategy"]["rollingUpdate"]["maxSurge"].clone()
    };
    assert_eq!([None, Some(90)].map(surge), ["25%", "1%"]);
}

#[test]
fn a_set_keeps_its_wait_only_with_its_template() {
    let kind = json!({"kind": "StatefulSet", "spec": {"strategy": null}});
    let set = |patch: Value| deployment(&[&kind, &json!({"spec": patch})]);
    let waiting = set(json!({"minReadySeconds": 90}));
    let release = json!({"template": {"spec": {"hostNetwork": true}}});
    let mut undone = waiting.clone();
    undone["spec"]["template"]["metadata"]["annotations"][STAMP] = json!("r1");
    #[rustfmt::skip]
    let cases = [
        ("replace", set(json!({})), &waiting, None, json!(90)),
        ("a release", set(release.clone()), &waiting, Some(25), json!(25)),
        ("one whose pods are unknown", set(release), &waiting, None, json!(null)),
        ("an undo", waiting.clone(), &undone, None, json!(null)),
        ("a single pod", set(json!({"replicas": 1})), &waiting, Some(90), json!(null)),
    ];
    for (case, new, old, wait, expected) in cases {
        let result = admitted(&new, old, wait);
        assert_eq!(result["spec"]["minReadySeconds"], expected, "{case}");
    }
}
