//! Which content new pods get beside held sources, other workloads, commands and backups.

use super::*;

fn plugin(env: &TestEnv<'_>, line: &str) {
    let mut plugin = Command::new(programs::path_of("kubectl-quorate").unwrap());
    plugin
        .env("KUBECONFIG", env.cluster.kubeconfig(0))
        .args(["-n", &env.namespace]);
    let output = plugin.args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_does_not_get_the_change_that_has_failed_elsewhere() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let web = running_as(&env, &hurried("Deployment", "web")).await;
    let db = running_as(&env, &hurried("StatefulSet", "db")).await;
    set_mode(&env, "bad");
    report(&env, &new_pod(&env, "web", &[&web]).await, false);
    env.reason("statefulset-db", "RestartBlocked").await;
    env.kubectl(&["rollout", "restart", "statefulset/db"])
        .unwrap();
    assert_eq!(reads(&env, &new_pod(&env, "db", &[&db]).await).1, "good");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_and_its_server_both_say_if_their_passwords_differ() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let client = running_as(&env, &hurried("Deployment", "web")).await;
    let server = running_as(&env, &hurried("StatefulSet", "db")).await;
    set_password(&env, "second");
    let early = new_pod(&env, "web", &[&client]).await;
    report(&env, &early, false);
    env.reason("deployment-web", "RolledBack").await;
    let server = new_pod(&env, "db", &[&server]).await;
    assert_eq!(password(&env, &server), "second");
    report(&env, &server, true);
    for (kind, name, other) in [
        ("statefulset", "db", "Deployment web"),
        ("deployment", "web", "StatefulSet db"),
    ] {
        let says_so = |workload: &Value| {
            condition(workload, ACCEPTED_CONDITION)["message"]
                .to_string()
                .contains(&format!("{other} runs with other values of secret/web"))
        };
        env.cluster
            .until((kind, &env.namespace, name), "the difference", says_so)
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_file_and_a_missing_unmounted_volume_block_no_password() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let path = format!("/api/v1/namespaces/{}/configmaps/web", env.namespace);
    let write = |text: &str| {
        env.cluster
            .merge(&path, &json!({"data": {"page.json": text}}))
            .unwrap()
    };
    write("{}");
    let mut web = hurried("Deployment", "web");
    web["spec"]["template"]["spec"]["volumes"][2]["secret"]["secretName"] = json!("removed");
    let first = running_as(&env, &web).await;
    write(r#"{"text": "#);
    env.until("deployment-web", "the hold", |config| {
        config["status"]["denied"].is_string()
    })
    .await;
    // The rule under test: a source that changes within 5 s of a held one is held with it.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    set_password(&env, "second");
    let rotated = new_pod(&env, "web", &[&first]).await;
    assert_eq!(password(&env, &rotated), "second");
    assert_eq!(
        env.get("configmap", &reads(&env, &rotated).0)["data"]["page.json"],
        "{}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_rejects_one_change_and_a_pin_says_what_it_keeps_away() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut pods = vec![running_as(&env, &hurried("StatefulSet", "web")).await];
    let mut next = async |reason| {
        let pod = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
        report(&env, &pod, true);
        pods.push(pod.clone());
        env.until("statefulset-web", reason, |config| {
            config["status"]["revision"] == pods.len()
                && condition(config, "Ready")["reason"] == reason
        })
        .await;
        json!([reads(&env, &pod).1, password(&env, &pod)])
    };
    set_mode(&env, "regretted");
    next("Published").await;
    plugin(&env, "undo statefulset/web");
    assert_eq!(next("RolledBack").await, json!(["good", "made-up"]));
    set_password(&env, "second");
    assert_eq!(next("RolledBack").await, json!(["good", "second"]));
    plugin(&env, "unpin statefulset/web");
    assert_eq!(next("Published").await, json!(["regretted", "second"]));
    until_verdict(&env, ("statefulset", "web"), None).await;

    plugin(&env, "rollback statefulset/web --to=5");
    env.reason("statefulset-web", "Pinned").await;
    plugin(&env, "status statefulset/web --exit-code");
    set_password(&env, "third");
    until_verdict(&env, ("statefulset", "web"), Some("Pinned")).await;
    aftermath::plugin(&env, "watch statefulset/web", 3, "kubectl quorate unpin");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_pod_gives_a_config_without_history_its_last_good_content() {
    let fixture = fixture().await;
    let (lost, env) = (
        with_sources(&fixture.cluster),
        with_sources(&fixture.cluster),
    );
    let set = hurried("StatefulSet", "web");
    let saved = running_as(&lost, &set).await;
    set_mode(&env, "bad");
    let copy = reads(&lost, &saved).0;
    env.kubectl(&["wait", "serviceaccount/default", "--for=create"])
        .unwrap();
    for (resource, name) in [("configmap", &*copy), ("secret", &*copy), ("pod", "web-0")] {
        let mut object = lost.get(resource, name);
        object["metadata"]
            .as_object_mut()
            .unwrap()
            .retain(|field, _| ["name", "labels", "annotations"].contains(&field.as_str()));
        env.cluster
            .create(
                &format!("/api/v1/namespaces/{}/{resource}s", env.namespace),
                &object.to_string(),
            )
            .unwrap();
    }
    env.apply(&set.to_string());
    env.until("statefulset-web", "the wait for the pod", |config| {
        config["status"]
            .to_string()
            .contains("must first show that they work")
    })
    .await;
    let restored = env.get("pod", "web-0");
    report(&env, &restored, true);
    let canary = new_pod(&env, "web", &[&restored]).await;
    assert_eq!(reads(&env, &canary).1, "bad");
    report(&env, &canary, false);
    assert_eq!(
        reads(&env, &new_pod(&env, "web", &[&restored, &canary]).await).1,
        "good"
    );
}
