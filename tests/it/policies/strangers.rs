//! Objects that do not use Quorate are never denied.

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{EXCLUDED, INLINE, OPERATOR, assert_denied, create, shared};

const WAY: [&str; 4] = ["spec", "template", "metadata", "annotations"];
const DRY: [&str; 1] = ["--dry-run=server"];

fn revision(way: &[&str], part: Value) -> Value {
    let data = way
        .iter()
        .rev()
        .fold(part, |inner, key| json!({*key: inner}));
    json!({"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"generateName": "a"}, "revision": 1, "data": data})
}

pub(super) fn with_invalid_pin() -> Value {
    revision(&WAY, json!({"quorate.io/revision.web": "x"}))
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_objects_of_any_shape_are_admitted() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    assert_denied(
        "pins",
        create(&env, &env.namespace, &DRY, &with_invalid_pin()),
    );
    let mut crowded: Value = (0..999).map(|n| (n.to_string(), "")).collect();
    crowded["quorate.io/revision.web"] = json!("x");
    let message = assert_denied(
        "pins",
        create(&env, &env.namespace, &DRY, &revision(&WAY, crowded)),
    );
    assert!(message.contains("must be a revision"), "{message}");
    let mut items = vec![revision(
        &WAY,
        (0..50_000).map(|n| (format!("{n:x}"), 0)).collect(),
    )];
    for shape in [
        json!([{"a": 1}]),
        json!([]),
        json!("a"),
        json!(1),
        json!(true),
        json!(null),
        json!({"a": [null]}),
    ] {
        for depth in 1..=WAY.len() {
            let mut object = revision(&WAY[..depth], shape.clone());
            items.push(object.clone());
            object["spec"] = std::mem::replace(&mut object["data"], shape.clone())["spec"].take();
            (object["apiVersion"], object["kind"]) =
                (json!("argoproj.io/v1alpha1"), json!("Rollout"));
            items.push(object);
        }
    }
    for (version, kind) in [
        ("v1", "Secret"),
        ("v1", "ConfigMap"),
        ("coordination.k8s.io/v1", "Lease"),
    ] {
        items.push(json!({"apiVersion": version, "kind": kind, "metadata": {"generateName": "a"}}));
    }
    create(
        &env,
        &env.namespace,
        &["--validate=false"],
        &json!({"apiVersion": "v1", "kind": "List", "items": items}),
    )
    .unwrap();
    let kinds = "controllerrevisions,rollouts.argoproj.io,secrets,configmaps,leases";
    env.kubectl(&["label", kinds, "--all", "a=b"]).unwrap();
    env.kubectl(&["delete", kinds, "--all", "--wait=false"])
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_excluded_namespace_opens_no_way_around() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    create(&env, EXCLUDED, &DRY, &with_invalid_pin()).unwrap();
    let mut config: Value =
        serde_yaml::from_str(&env.config("web", &format!("{{{INLINE}}}"))).unwrap();
    config["metadata"] = json!({"name": "web"});
    create(&env, &env.namespace, &DRY, &config).unwrap();
    assert_denied("excluded", create(&env, EXCLUDED, &DRY, &config));
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}});
    assert_denied(
        "operator",
        create(&env, EXCLUDED, &["--as", OPERATOR], &secret),
    );
}
