//! The largest annotations and lists that Kubernetes allows. Each policy admits them, or names its
//! own limit, and none runs into the cost budget or the time limit of the API server.

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{INLINE, OPERATOR, assert_denied, create, grant, shared};

const DRY: [&str; 2] = ["--dry-run=server", "--validate=false"];

/// The keys that nearly fill the 256 KiB of annotations.
const MOST: usize = 40_000;
/// Enough to pass a limit, for objects that are stored, since every controller reads them.
const MANY: usize = 1001;

fn crowded(count: usize, key: &str, value: &str) -> Value {
    let keys = (0..count).map(|n| (format!("{n:x}"), ""));
    keys.chain([(key.to_owned(), value)]).collect()
}

fn deployment(own: &Value, of_pods: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "annotations": own},
        "spec": {"replicas": 0, "paused": true, "selector": {"matchLabels": {"a": "b"}}, "template": {
            "metadata": {"labels": {"a": "b"}, "annotations": of_pods},
            "spec": {"containers": [{"name": "a", "image": "a"}]}}}})
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_objects_meet_a_stated_limit() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let dry_run = |object: &Value| create(&env, &env.namespace, &DRY, object);
    let restart_on = |count: usize| {
        let names: Vec<_> = (0..count).map(|n| format!("c{n:x}")).collect();
        let own = json!({"quorate.io/restart-on": names.join(",")});
        dry_run(&deployment(&own, &Value::Null))
    };
    restart_on(256).unwrap();
    for count in [257, MOST] {
        assert!(assert_denied("pins", restart_on(count)).contains("256 names at most"));
    }
    let pinned = deployment(&Value::Null, &crowded(MOST, "quorate.io/revision.web", "1"));
    assert!(assert_denied("pins", dry_run(&pinned)).contains("1000 annotations at most"));

    // These policies look up single annotations.
    let metadata =
        json!({"name": "a", "annotations": crowded(MOST, "quorate.io/fencing-token", "1")});
    for (version, kind) in [("v1", "Secret"), ("coordination.k8s.io/v1", "Lease")] {
        dry_run(&json!({"apiVersion": version, "kind": kind, "metadata": metadata})).unwrap();
    }

    // A tenant chooses the size of what the operator patches.
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "annotations": crowded(MANY, "a", "")},
        "spec": {"serviceAccountName": "a", "containers": [{"name": "a", "image": "a"}]}});
    env.kubectl(&["create", "serviceaccount", "a"]).unwrap();
    let workload = deployment(&Value::Null, &crowded(MANY, "a", ""));
    let change = r#"{"metadata": {"annotations": {"quorate.io/revision": "1"}}}"#;
    for (object, name, policy) in [
        (pod, "pod/a", "volume-refresh"),
        (workload, "deploy/a", "restarts"),
    ] {
        create(&env, &env.namespace, &[], &object).unwrap();
        let patched = env.kubectl(&["patch", name, "--as", OPERATOR, DRY[0], "-p", change]);
        assert!(assert_denied(policy, patched).contains("more than 1000 annotations"));
        env.kubectl(&["delete", name, "--wait=false"]).unwrap();
    }
    let owners: Value = (0..MANY)
        .map(|n| json!({"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": n.to_string()}))
        .collect();
    let owned = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a", "ownerReferences": owners}});
    let refusal = create(&env, &env.namespace, &[DRY[0], "--as", OPERATOR], &owned);
    assert!(assert_denied("operator", refusal).contains("more than 1000 owners"));

    let rights = "{apiGroups: [quorate.io], resources: [distributedconfigs], verbs: [get, patch]}";
    grant(&env, "editor", rights, &["--user=editor"]);
    let spec = format!("{{{INLINE}, validation: {{transitions: [{{rule: 'true'}}]}}}}");
    env.apply(&env.config("web", &spec));
    let file = env.path("owners.json");
    std::fs::write(
        &file,
        json!({"metadata": {"ownerReferences": owners}}).to_string(),
    )
    .unwrap();
    let file = format!("--patch-file={}", file.display());
    let refusal = env.kubectl(&[
        "patch",
        "dcfg/web",
        "--as=editor",
        "--type=merge",
        DRY[0],
        &file,
    ]);
    assert!(assert_denied("transitions", refusal).contains("giving it an owner"));
}
