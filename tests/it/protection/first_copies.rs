//! How the workloads of a namespace with the label get their first copies.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_fourth_workload_waits_for_one_of_three() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    env.kubectl(&[
        "label",
        "namespace",
        &env.namespace,
        "quorate.io/protect=true",
    ])
    .unwrap();
    let mut first_pods = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let mut exempt = workload("Deployment", name);
        exempt["metadata"]["annotations"][PROTECT] = json!("false");
        env.apply(&exempt.to_string());
        let pod = new_pod(&env, name, &[]).await;
        report(&env, &pod, true);
        env.kubectl(&["annotate", "deployment", name, "quorate.io/protect-"])
            .unwrap();
        if name != "d" {
            first_pods.push(new_pod(&env, name, &[&pod]).await);
        }
    }
    env.until("deployment-d", "its wait", |config| {
        config["status"]["account"]["cause"] == "only a few workloads are restarted at a time"
    })
    .await;
    assert_eq!(stamp(&env.get("deployment", "d")), None);

    report(&env, &first_pods[1], true);
    let stamped = env
        .cluster
        .until(("deployment", &env.namespace, "d"), "its stamp", |last| {
            stamp(last).is_some()
        });
    stamped.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_removed_since_the_start_is_a_change() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let set_pool = |value: Value| {
        let patch = json!({"data": {"pool": value}}).to_string();
        env.kubectl(&["patch", "configmap", "web", "-p", &patch])
            .unwrap();
    };
    set_pool(json!("8"));
    let mut plain = workload("Deployment", "web");
    plain["metadata"]["annotations"]
        .as_object_mut()
        .unwrap()
        .remove(PROTECT);
    env.apply(&plain.to_string());
    report(&env, &new_pod(&env, "web", &[]).await, true);
    set_pool(Value::Null);

    env.kubectl(&[
        "label",
        "namespace",
        &env.namespace,
        "quorate.io/protect=true",
    ])
    .unwrap();
    env.until("deployment-web", "its wait", |config| {
        let cause = config["status"]["account"]["cause"].as_str();
        cause.is_some_and(|cause| cause.starts_with("configmap/web has changed"))
    })
    .await;
    assert_eq!(stamp(&env.get("deployment", "web")), None);
}
