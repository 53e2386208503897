//! What somebody with the operator's token can write.

use quorate_harness::test_env::{TestEnv, condition};
use serde_json::{Value, json};

use super::{INLINE, OPERATOR, UNSERVED, assert_denied, create, shared};

/// Creates objects of others, and a config with access, whose Role the operator writes.
async fn prepare(env: &TestEnv<'_>, namespace: &str) {
    let spec = format!("{{{INLINE}, access: {{serviceAccounts: [web]}}}}");
    let config = env
        .config("owned", &spec)
        .replace(&env.namespace, namespace);
    let others = "
---
{apiVersion: v1, kind: Secret, metadata: {name: victim}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: victim}}
---
{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: victim}}";
    env.kubectl_apply(&["-n", namespace], &(config + others))
        .unwrap();
    let is_granted = |config: &Value| condition(config, "AccessGranted")["status"] == "True";
    let granted = env
        .cluster
        .until(("dcfg", namespace, "owned"), "its Role", is_granted);
    granted.await.unwrap();
}

fn attempts(env: &TestEnv<'_>, namespace: &str) -> Vec<(String, Result<(), String>)> {
    let options = ["--as", OPERATOR, "--dry-run=server"];
    let owner = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "name": "x", "uid": "x"});
    let objects = [
        json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
            "metadata": {"name": "x.quorate", "annotations": {"kubernetes.io/service-account.name": "default"}}}),
        json!({"apiVersion": "v1", "kind": "Secret", "type": "quorate.io/head", "metadata": {"name": "tls"}}),
        json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": "x.quorate", "ownerReferences": [owner]},
            "roleRef": {"kind": "Role", "name": "victim"}}),
    ];
    let commands = [
        "annotate secret victim a=b",
        "delete secret victim",
        "delete role victim",
        "create role gift --verb=get --resource=secrets",
    ];
    // The operator has `update` on these kinds, and not `patch`.
    let updates = [
        (
            "rolebinding",
            "owned.quorate",
            "/subjects/0/namespace",
            json!("default"),
        ),
        ("role", "owned.quorate", "/rules/0/verbs", json!(["create"])),
        ("role", "owned.quorate", "/rules/0/resourceNames", json!([])),
        (
            "role",
            "owned.quorate",
            "/rules/1/resourceNames",
            json!(["victim"]),
        ),
        (
            "rolebinding",
            "owned.quorate",
            "/subjects",
            json!([{"kind": "Group", "name": "system:authenticated"}]),
        ),
        (
            "lease",
            "victim",
            "/spec",
            json!({"holderIdentity": "thief"}),
        ),
        (
            "lease",
            "victim",
            "/metadata/annotations",
            json!({"quorate.io/lock": "{}"}),
        ),
    ];
    let mut all = Vec::new();
    for object in objects {
        all.push((
            object.to_string(),
            create(env, namespace, &options, &object),
        ));
    }
    let options = [&["-n", namespace], &options[..]].concat();
    for command in commands {
        let arguments: Vec<&str> = command.split(' ').chain(options.clone()).collect();
        let result = env.cluster.kubectl(&arguments);
        all.push((
            command.to_owned(),
            result.map(drop).map_err(|e| e.to_string()),
        ));
    }
    for (kind, name, pointer, value) in updates {
        let found = env
            .cluster
            .kubectl(&["-n", namespace, "get", kind, name, "-o=json"]);
        let mut object: Value = serde_json::from_str(&found.unwrap()).unwrap();
        *object.pointer_mut(pointer).unwrap() = value;
        let arguments = [&["replace"], &options[..]].concat();
        let result = super::as_somebody(env, &env.cluster.kubeconfig(0), &arguments, &object);
        all.push((format!("{kind} {pointer}"), result));
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_writes_only_its_own_objects() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    prepare(&env, &env.namespace).await;
    for (what, attempt) in attempts(&env, &env.namespace) {
        assert!(attempt.is_err(), "{what}");
        let message = assert_denied("operator", attempt);
        assert!(message.contains("operator may only"), "{what}: {message}");
    }
    prepare(&env, UNSERVED).await;
    for (what, attempt) in attempts(&env, UNSERVED) {
        assert_eq!(attempt, Ok(()), "{what}");
    }
}
