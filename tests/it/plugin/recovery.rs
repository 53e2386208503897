//! `restore`, `start` and `repair`, by an administrator who is not in `system:masters`.

use quorate_crds::names;
use quorate_harness::{test_env::TestEnv, wait::wait_for};
use serde_json::{Value, json};

use super::{Ran, config, install, kubectl, namespace, plugin, publish, shared, write};

const CANARY: &str = "selector: {matchLabels: {app: web}}, \
                      rollout: {strategy: Canary, steps: [{pause: {}}, {pods: 1}]}";

/// Makes the namespace's default account an administrator. Returns the option to act as it.
pub async fn administrator(env: &TestEnv<'_>) -> String {
    let (name, account) = (&env.namespace, format!("{}:default", env.namespace));
    let bind = format!("--clusterrole=cluster-admin --serviceaccount={account}");
    kubectl(env, &format!("create clusterrolebinding {name} {bind}")).ok();
    let kubeconfig = env.cluster.kubeconfig_of(&account).unwrap();
    let option = format!("--kubeconfig={}", kubeconfig.display());
    let granted = wait_for("the rights", || async {
        let ran = kubectl(env, &format!("auth can-i impersonate groups {option}"));
        (ran.code == 0).then_some(()).ok_or(ran.out)
    });
    granted.await.unwrap();
    option
}

/// The published revision and its file.
pub fn published(env: &TestEnv<'_>, name: &str) -> String {
    let template = r#"{{index .metadata.annotations "quorate.io/revision"}} {{index .data "f.yaml" | base64decode}}"#;
    let secret = format!("secret/{name}.quorate");
    let text = env.kubectl(&["get", &secret, "--template", template]);
    text.unwrap().trim().to_owned()
}

/// Creates Secrets as Velero does: with two more labels, and without uid and owners.
fn restore_like_velero(env: &TestEnv<'_>, backup: &str) -> Ran {
    let mut list: Value = serde_json::from_str(backup).unwrap();
    for secret in list["items"].as_array_mut().unwrap() {
        let old = secret["metadata"].take();
        secret["metadata"] = json!({"name": old["name"], "labels": old["labels"],
            "annotations": old["annotations"]});
        for label in ["velero.io/backup-name", "velero.io/restore-name"] {
            secret["metadata"]["labels"][label] = json!("shop");
        }
        // The other cluster was older.
        secret["metadata"]["annotations"][names::FENCING_TOKEN] = json!("50000000");
    }
    write(env, "velero.json", &list.to_string());
    let exempt = "--as=velero --as-group=system:masters";
    kubectl(env, &format!("create -f velero.json {exempt}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_keeps_history_pins_and_rejections() {
    let fixture = shared().await;
    let old = namespace(&fixture.cluster);
    let admin = administrator(&old).await;
    for x in 1..=2 {
        publish(&old, "pinned", x, "").await;
        publish(&old, "web", x, "").await;
    }
    plugin(&old, "rollback pinned --wait").ok();
    old.apply(&config(&old, "web", 3, CANARY));
    old.reason("web", "RolloutPaused").await;
    plugin(&old, "abort web --wait").ok();
    let selector = "quorate.io/kind in (head,revision)";
    let backup = old.kubectl(&["get", "secrets", "-l", selector, "-o", "json"]);
    let backup = backup.unwrap();

    for order in ["velero", "history first", "configs first"] {
        let env = namespace(&fixture.cluster);
        let moved = backup.replace(
            &format!("\"{}\"", old.namespace),
            &format!("\"{}\"", env.namespace),
        );
        write(&env, "backup.json", &moved);
        let restore = |more: &str| plugin(&env, &format!("restore -f backup.json {admin} {more}"));
        match order {
            "velero" => drop(restore_like_velero(&env, &moved).ok()),
            "history first" => restore("").says(0, "web: restored revision 2"),
            _ => {}
        }
        env.apply(&config(&env, "web", 3, CANARY));
        env.apply(&config(&env, "pinned", 2, "pin: {revision: 1}"));
        if order == "configs first" {
            // The control: without the history, pods get the rejected content, or none.
            env.reason("web", "Published").await;
            env.reason("pinned", "PinnedRevisionGone").await;
            restore("--dry-run=server").ok();
            assert_eq!(published(&env, "web"), "1 x: 3");
            restore("").ok();
        }
        env.reason("web", "RolledBack").await;
        env.reason("pinned", "Pinned").await;
        assert_eq!(published(&env, "web"), "2 x: 2", "{order}");
        assert_eq!(published(&env, "pinned"), "3 x: 1", "{order}");
        env.until("web", "the history", |config| {
            config["status"]["history"].as_array().map(Vec::len) == Some(2)
        })
        .await;

        // This cluster's leader can publish, and the old entries are the config's own.
        plugin(&env, "rollback web --to 1 --wait").ok();
        assert_eq!(published(&env, "web"), "4 x: 1", "{order}");
        plugin(&env, "diff web --from 1 --to 2").says(0, "+x: 2");
        restore("web").says(3, "--overwrite");
        assert_eq!(published(&env, "web"), "4 x: 1", "{order}");
        if order == "configs first" {
            kubectl(
                &env,
                r#"patch dcfg web --type=merge -p {"spec":{"suspend":true}}"#,
            )
            .ok();
            env.reason("web", "Suspended").await;
            restore("web --overwrite").ok();
            assert_eq!(published(&env, "web"), "2 x: 2");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_starts_what_git_alone_holds() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let deployment = |name: &str, config: &str, revision: &str| {
        let labels = json!({"app": name});
        let template = json!({"spec": {"containers": [{"name": "app", "image": "none"}]},
            "metadata": {"labels": labels, "annotations": {names::pin(config): revision}}});
        let object = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
            "spec": {"selector": {"matchLabels": labels}, "template": template}});
        env.apply(&object.to_string());
    };
    let pins = |name| env.get("deployment", name)["spec"]["template"]["metadata"].to_string();
    deployment("lost", "both", "7");
    for (name, more, reason) in [
        ("pin", "pin: {revision: 7}", "PinnedRevisionGone"),
        ("both", "pin: {revision: 7}, suspend: true", "Suspended"),
    ] {
        env.apply(&config(&env, name, 1, more));
        let message = env.reason(name, reason).await;
        let command = message.split('`').nth(1).unwrap();
        let line = command.strip_prefix("kubectl quorate ").unwrap();
        plugin(&env, &format!("{line} --wait")).says(0, "spec.pin");
        assert_eq!(published(&env, name), "1 x: 1");
    }
    assert!(!pins("lost").contains("revision"), "{}", pins("lost"));

    // What lets pods start stays.
    deployment("valid", "pin", "1");
    env.apply(&config(&env, "pin", 2, "suspend: true"));
    assert!(!env.reason("pin", "Suspended").await.contains("start"));
    plugin(&env, "start pin").says(0, "no pin and no suspension");
    assert!(pins("valid").contains("revision"));
    assert_eq!(env.get("dcfg", "pin")["spec"]["suspend"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_repairs_a_renumbered_cluster() {
    // The command changes all namespaces.
    let fixture = install().await;
    let env = namespace(&fixture.cluster);
    let admin = administrator(&env).await;
    publish(&env, "web", 1, "").await;
    let token = names::FENCING_TOKEN;
    kubectl(&env, "create secret generic valid").ok();
    kubectl(&env, &format!("annotate secret/valid {token}=1")).ok();
    let recovery = "--as=admin --as-group=system:masters --as-group=quorate:recovery";
    let objects = "secret/web.quorate dcfg/web";
    let raise = format!("annotate --overwrite {objects} {token}=50000000 {recovery}");
    kubectl(&env, &raise).ok();
    env.apply(&config(&env, "web", 2, ""));
    env.reason("web", "WriteDenied").await;
    let token_of = |kind, name| env.get(kind, name)["metadata"]["annotations"][token].clone();

    let repair = |more: &str| plugin(&env, &format!("repair {admin} {more}"));
    // A tenant's copy of the operator's Deployment.
    let mut copy = (fixture.cluster).get("deployment", "quorate-system", "quorate-operator");
    copy["metadata"] = json!({"name": "look-alike", "labels": copy["metadata"]["labels"]});
    env.apply(&copy.to_string());
    let versions = plugin(&env, "version -o jsonpath={.operators[*].name}");
    assert_eq!(versions.ok(), "quorate-operator");
    repair("--dry-run=server").says(0, "web.quorate");
    repair("--recovery-group=other").says(3, "quorate-fencing");
    assert_eq!(token_of("secret", "web.quorate"), "50000000");

    repair("").says(0, "restarted Deployment quorate-system/quorate-operator");
    env.reason("web", "Published").await;
    assert_eq!(published(&env, "web"), "2 x: 2");
    assert_eq!(token_of("dcfg", "web"), Value::Null);
    assert_eq!(token_of("secret", "valid"), "1");
    assert_eq!(
        env.get("deployment", "look-alike")["metadata"]["generation"],
        1
    );
    let again = repair("").ok();
    assert!(!again.contains(&format!("{}/", env.namespace)), "{again}");
}
