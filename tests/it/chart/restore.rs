//! `spec.access` after a restore, under the chart's roles and policies.

use quorate_harness::{
    Cluster,
    helm::Helm,
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};

use super::install::{HELLO, install, operator};

fn config(env: &TestEnv<'_>, accounts: &str) -> String {
    let access = format!("}}], access: {{serviceAccounts: [{accounts}]}}}}");
    env.config("web", &HELLO.replace("}]}", &access))
}

/// Creates objects as Velero restores them: with their labels, and without uid and owners.
fn restore(env: &TestEnv<'_>, backup: &[Value]) {
    for mut object in backup.iter().cloned() {
        let metadata = object["metadata"].take();
        object["metadata"] = json!({"name": metadata["name"], "labels": metadata["labels"]});
        if let Some(namespace) = object.pointer_mut("/subjects/0/namespace") {
            *namespace = json!(env.namespace);
        }
        env.apply(&object.to_string());
    }
}

async fn until_readers_are(env: &TestEnv<'_>, expected: &[&str]) {
    let may_read = |account: &&str| {
        let user = format!("--as=system:serviceaccount:{}:{account}", env.namespace);
        env.kubectl(&["auth", "can-i", "list", "secret/web.quorate", &user])
            .is_ok()
    };
    let reached = wait_for("the readers to change", || async {
        let readers: Vec<_> = ["former", "next"].into_iter().filter(may_read).collect();
        (readers == expected)
            .then_some(())
            .ok_or(format!("{readers:?}"))
    });
    reached.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn access_is_granted_and_revoked_after_a_restore() {
    let cluster = Cluster::start().await.unwrap();
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    install(&helm, &["install", "--create-namespace"], &[]).unwrap();
    let _operator = operator(&cluster, &[]).await;
    let [original, changed, revoked, foreign] = [(); 4].map(|()| TestEnv::new(&cluster));
    original.apply(&config(&original, "former"));
    until_readers_are(&original, &["former"]).await;
    let backup = ["role", "rolebinding"].map(|kind| original.get(kind, "web.quorate"));

    // The control comes first, since it also shows that the policy is in force.
    let mut role = backup[0].clone();
    role["metadata"]["labels"]["app.kubernetes.io/managed-by"] = json!("Helm");
    restore(&foreign, &[role]);
    let user = "--as=system:serviceaccount:quorate-system:quorate-operator";
    let denied = wait_for("the policy to protect a foreign Role", || async {
        match foreign.kubectl(&["delete", "role/web.quorate", "--dry-run=server", user]) {
            Err(error) if error.to_string().contains("which that config owns") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    denied.await.unwrap();
    foreign.apply(&config(&foreign, "next"));
    let is_taken =
        |config: &Value| condition(config, "AccessGranted")["reason"] == "AccessNameTaken";
    foreign.until("web", "the name to be taken", is_taken).await;

    restore(&changed, &backup);
    until_readers_are(&changed, &["former"]).await;
    changed.apply(&config(&changed, "next"));
    until_readers_are(&changed, &["next"]).await;
    changed.apply(&changed.config("web", HELLO));
    until_readers_are(&changed, &[]).await;

    // In the other order: Git has brought a config without access, and the backup an old grant.
    revoked.apply(&revoked.config("web", HELLO));
    revoked.reason("web", "Published").await;
    restore(&revoked, &backup);
    let deleted = wait_for("the old grant to be deleted", || async {
        let binding = revoked.get("rolebinding", "web.quorate");
        binding.is_null().then_some(()).ok_or(binding.to_string())
    });
    deleted.await.unwrap();
}
