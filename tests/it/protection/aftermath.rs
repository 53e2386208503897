//! What people can read and do after a change: see why it was taken back, and erase a password.

use std::process::Command;

use k8s_openapi::ByteString;
use quorate_harness::{programs::path_of, test_env::TestEnv, wait::wait_for};
use serde_json::{Value, json};

use super::{
    fixture, name_of, new_pod, releases::with_image, report, running, running_as, set_mode,
    until_verdict, with_sources,
};

pub(super) fn kubectl(env: &TestEnv<'_>, line: &str) -> anyhow::Result<String> {
    env.kubectl(&line.split(' ').collect::<Vec<_>>())
}

/// Runs the plugin, and asserts its exit code and a part of its output, which it returns.
#[track_caller]
pub(super) fn plugin(env: &TestEnv<'_>, line: &str, code: i32, part: &str) -> String {
    let output = Command::new(path_of("kubectl-quorate").unwrap())
        .args(["-n", &env.namespace])
        .args(line.split(' '))
        .env("KUBECONFIG", env.cluster.kubeconfig(0))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        output.status.code() == Some(code) && text.contains(part),
        "{line}: {}: {text}",
        output.status
    );
    text
}

/// Waits until a user has a right, such as `get secrets`.
async fn until_allowed(env: &TestEnv<'_>, user: &str, right: &str) {
    let allowed = wait_for(right, || async {
        kubectl(env, &format!("auth can-i {right} --as={user}")).map_err(|error| error.to_string())
    });
    allowed.await.unwrap();
}

fn decoded(value: &Value) -> Vec<u8> {
    serde_json::from_value::<ByteString>(value.clone())
        .unwrap()
        .0
}

/// The Secrets that have this text in a value.
fn holders(env: &TestEnv<'_>, text: &str) -> Vec<String> {
    let has_text = |value: &Value| {
        let bytes = decoded(value);
        String::from_utf8_lossy(&bytes).contains(text)
    };
    let secrets = env.cluster.list("secret", &env.namespace).unwrap();
    let holds = |secret: &&Value| secret["data"].as_object().unwrap().values().any(has_text);
    let holders = secrets.iter().filter(holds);
    holders.map(|secret| name_of(secret).to_owned()).collect()
}

fn password_of(env: &TestEnv<'_>, pod: &Value) -> Vec<u8> {
    let reference = &pod["spec"]["containers"][0]["env"][0]["valueFrom"]["secretKeyRef"];
    let copy = reference["name"].as_str().unwrap();
    assert_ne!(copy, "web", "the pod has no copy");
    let encoded = &env.get("secret", copy)["data"]["password"];
    decoded(encoded)
}

/// Without kubelet there is no log, but a termination message takes the same way.
pub(super) fn crash_with_message(env: &TestEnv<'_>, pod: &Value) {
    let now = format!("{:.0}", jiff::Timestamp::now());
    let end = json!({"exitCode": 3, "startedAt": now, "finishedAt": now, "message": "unknown option for made-up"});
    let container = json!({"name": "app", "image": "none", "imageID": "", "ready": false, "restartCount": 1,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": end}});
    let ready = json!({"type": "Ready", "status": "False", "lastTransitionTime": now});
    let status =
        json!({"phase": "Running", "conditions": [ready], "containerStatuses": [container]});
    let (namespace, pod) = (&env.namespace, name_of(pod));
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/status");
    env.cluster
        .merge(&path, &json!({"status": status}))
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_of_a_release_outlasts_the_rollback_by_its_tool() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    env.apply(&with_image("bad").to_string());
    crash_with_message(&env, &new_pod(&env, "web", &[&first]).await);
    until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;
    env.apply(&with_image("good").to_string());
    env.reason("deployment-web", "Published").await;
    let kept = ("secret", &*env.namespace, "deployment-web.quorate-failure");
    let kept = env.cluster.until(kept, "the log", Value::is_object);
    kept.await.unwrap();
    plugin(&env, "status deployment/web", 0, "unknown option");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_outlasts_its_pod_in_a_secret_alone() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running(&env).await;
    set_mode(&env, "bad");
    let canary = new_pod(&env, "web", &[&first]).await;
    crash_with_message(&env, &canary);
    let (namespace, pod) = (&env.namespace, name_of(&canary));

    let summary = "the change of configmap/web (mode) was rolled back";
    let message = env.reason("deployment-web", "RolledBack").await;
    assert!(
        message.starts_with(summary) && !message.contains("revision"),
        "{message}"
    );
    let is_gone = wait_for("the pod to be deleted", || async {
        (env.get("pod", pod).is_null().then_some(())).ok_or_else(|| "it exists".to_owned())
    });
    is_gone.await.unwrap();
    let kept = (
        "secret",
        namespace.as_str(),
        "deployment-web.quorate-failure",
    );
    env.cluster
        .until(kept, "the log", Value::is_object)
        .await
        .unwrap();
    let shown = plugin(&env, "status deployment/web", 0, "change rolled back");
    for part in [
        &format!("{pod} crashed (container app, exit code 3)"),
        "-good",
        "+bad",
        "unknown option for «redacted»",
        "correct the change",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    plugin(&env, "watch deployment/web", 3, summary);
    assert!(
        kubectl(&env, "get events -o yaml")
            .unwrap()
            .contains("(mode)")
    );
    let public = kubectl(&env, "get events,dcfg,deployments -o json").unwrap();
    let log = std::fs::read_to_string(env.cluster.folder().join("operator.log")).unwrap();
    assert!(!(public + &log).contains("unknown option"));
    assert_eq!(
        holders(&env, "unknown option"),
        ["deployment-web.quorate-failure"]
    );

    kubectl(
        &env,
        "create rolebinding view --clusterrole=view --user=viewer",
    )
    .unwrap();
    until_allowed(&env, "viewer", "list distributedconfigs").await;
    let shown = plugin(
        &env,
        "status deployment/web --as=viewer",
        0,
        "change rolled back",
    );
    assert!(!shown.contains("unknown option"), "{shown}");
    // The control: the log does not stand beside a corrected source.
    set_mode(&env, "good");
    env.reason("deployment-web", "Published").await;
    let shown = plugin(
        &env,
        "status deployment/web",
        0,
        "back on the earlier version",
    );
    assert!(!shown.contains("unknown option"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_admin_of_the_namespace_erases_a_rotated_password() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    for role in ["admin", "edit"] {
        let binding = format!("create rolebinding {role} --clusterrole={role} --user=our-{role}");
        kubectl(&env, &binding).unwrap();
    }
    until_allowed(&env, "our-admin", "erase distributedconfigs").await;
    until_allowed(&env, "our-edit", "list distributedconfigs").await;
    let erase = "erase secret/web --as=our-admin";
    let first = running(&env).await;
    let before = holders(&env, "made-up");
    plugin(&env, erase, 0, "holds no earlier value");
    assert_eq!(holders(&env, "made-up"), before, "it is the current value");
    plugin(&env, "erase secret/typo", 2, "does not exist");

    kubectl(
        &env,
        r#"patch secret web -p {"stringData":{"password":"rotated"}}"#,
    )
    .unwrap();
    let second = new_pod(&env, "web", &[&first]).await;
    plugin(&env, erase, 3, &format!("pod {} uses it", name_of(&first)));
    assert_eq!(password_of(&env, &first), b"made-up");
    report(&env, &second, true);
    kubectl(
        &env,
        "annotate dcfg/deployment-web quorate.io/force-promote=2",
    )
    .unwrap();
    env.reason("deployment-web", "Published").await;
    let is_gone = wait_for("the old pod to be deleted", || async {
        let pod = env.get("pod", name_of(&first));
        (pod.is_null().then_some(())).ok_or_else(|| "it exists".to_owned())
    });
    is_gone.await.unwrap();

    let before = holders(&env, "made-up");
    assert_eq!(
        before.len(),
        3,
        "a copy, a record and a revision: {before:?}"
    );
    plugin(&env, "erase secret/web --as=our-edit", 1, "the verb erase");
    plugin(&env, &format!("{erase} --dry-run=server"), 0, "-r1 erased");
    assert_eq!(holders(&env, "made-up"), before);
    let current = holders(&env, "rotated");
    let shown = plugin(&env, erase, 0, "holds no earlier value");
    assert!(!shown.contains("made-up") && !shown.contains("rotated"));
    assert_eq!(holders(&env, "made-up"), [""; 0]);
    assert_eq!(holders(&env, "rotated"), current);
    let head = kubectl(&env, "delete secret deployment-web.quorate --as=our-admin");
    assert!(head.unwrap_err().to_string().contains("'quorate-heads'"));

    // The old template returns without its password, and is known to have the published content.
    kubectl(&env, "rollout undo deployment/web").unwrap();
    let third = new_pod(&env, "web", &[&first, &second]).await;
    assert_eq!(password_of(&env, &third), b"rotated");
    report(&env, &third, true);
    env.until("deployment-web", "the restart", |config| {
        let status = &config["status"];
        status["pods"]["summary"] == "1/1" && status["restarts"][0]["state"] == "Restarted"
    })
    .await;
    assert_eq!(holders(&env, "made-up"), [""; 0]);

    kubectl(&env, "delete secret web").unwrap();
    let message = env.reason("deployment-web", "SourceMissing").await;
    assert!(
        message.contains("even new pods get the earlier values of secret/web"),
        "{message}"
    );
    plugin(&env, erase, 3, "secret/deployment-web.quorate stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_layers_is_erased_too() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let spec = "{layers: [{name: db, secretRef: {name: web}}], files: [{path: db.yaml}]}";
    env.apply(&env.config("base", spec));
    env.apply(&env.config(
        "user",
        &spec.replace("secretRef: {name: web}", "configRef: {name: base}"),
    ));
    env.apply(&env.config("other", &spec.replace("name: web", "name: tls")));
    let configs = ["base", "user", "other"];
    for config in configs {
        env.reason(config, "Published").await;
    }
    kubectl(
        &env,
        r#"patch secret web -p {"stringData":{"password":"rotated"}}"#,
    )
    .unwrap();
    kubectl(
        &env,
        r#"patch secret tls -p {"stringData":{"tls.crt":"renewed"}}"#,
    )
    .unwrap();
    for config in configs {
        let is_second = |config: &Value| config["status"]["revision"] == 2;
        env.until(config, "the second revision", is_second).await;
    }
    let history = ["base.quorate-r1", "user.quorate-r1"];
    let mut found = holders(&env, "made-up");
    assert!(found.remove(0).starts_with("base.quorate-i"), "its inputs");
    assert_eq!(found, history);
    plugin(&env, "erase secret/web", 0, "holds no earlier value");
    assert_eq!(holders(&env, "made-up"), [""; 0]);
    for name in ["other.quorate-r1", "base.quorate-r2"] {
        assert!(!env.get("secret", name).is_null(), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_need_a_right_on_the_workload() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    running(&env).await;
    env.apply(&env.config("plain", "{layers: [{name: a, inline: {a: 1}}]}"));
    let users = "--user=editor --user=patcher --user=deleter --user=approver";
    kubectl(
        &env,
        "create role configs --verb=get,patch,delete --resource=distributedconfigs",
    )
    .unwrap();
    kubectl(
        &env,
        &format!("create rolebinding configs --role=configs {users}"),
    )
    .unwrap();
    for (user, verb) in [("patcher", "patch"), ("deleter", "delete")] {
        let right = format!("--verb={verb} --resource=deployments --resource-name=web");
        kubectl(&env, &format!("create role {user} {right}")).unwrap();
        kubectl(
            &env,
            &format!("create rolebinding {user} --role={user} --user={user}"),
        )
        .unwrap();
        until_allowed(&env, user, &format!("{verb} deployment/web")).await;
    }
    kubectl(
        &env,
        "create rolebinding approver --clusterrole=quorate-approver --user=approver",
    )
    .unwrap();
    until_allowed(&env, "approver", "resume distributedconfigs").await;

    let other_spec =
        r#"patch --type=merge -p {"spec":{"workload":null,"layers":[{"name":"a","inline":{}}]}}"#;
    let owner = r#"patch --type=merge -p {"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"a","uid":"b"}]}}"#;
    for (command, allowed) in [
        ("annotate quorate.io/abort=2", "patcher approver"),
        ("annotate quorate.io/undo=2/a", "patcher"),
        ("annotate quorate.io/retry=2", "patcher"),
        ("annotate quorate.io/paused=true", "patcher"),
        (other_spec, "patcher"),
        ("annotate quorate.io/force-promote=2", "patcher approver"),
        ("annotate quorate.io/allow=a..b", "patcher approver"),
        ("delete", "patcher deleter"),
        (owner, "patcher deleter"),
        ("annotate team=shop", "editor patcher deleter approver"),
    ] {
        let (verb, rest) = command.split_once(' ').unwrap_or((command, "--wait=false"));
        let attempt = |config: &str, user: &str| {
            kubectl(
                &env,
                &format!("{verb} dcfg/{config} {rest} --as={user} --dry-run=server"),
            )
        };
        for user in ["editor", "patcher", "deleter", "approver"] {
            match attempt("deployment-web", user) {
                Ok(_) => assert!(allowed.contains(user), "{user} may {command}"),
                Err(error) => assert!(
                    !allowed.contains(user) && error.to_string().contains("'quorate-commands'"),
                    "{user}: {command}: {error}"
                ),
            }
        }
        attempt("plain", "editor").unwrap();
    }
    // Waits until the namespace is gone.
    kubectl(&env, &format!("delete namespace {}", env.namespace)).unwrap();
}
