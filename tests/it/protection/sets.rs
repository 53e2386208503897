//! The wait of a StatefulSet or DaemonSet, under its real controller.

use jiff::{SignedDuration, Timestamp};
use quorate_crds::names::PROTECT;
use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{
    fixture, fixture_alone, name_of, new_pod, reads, report, set_mode, status, with_sources,
    workload,
};

const OLD: i64 = 3600;

/// Reports that a pod has been ready for so many seconds.
fn ready_for(env: &TestEnv<'_>, pod: &Value, seconds: i64) {
    let since = json!(format!(
        "{:.0}",
        Timestamp::now() - SignedDuration::from_secs(seconds)
    ));
    let mut patch = status(true);
    patch["status"]["conditions"][0]["lastTransitionTime"] = since.clone();
    patch["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = since;
    let path = format!(
        "/api/v1/namespaces/{}/pods/{}/status",
        env.namespace,
        name_of(pod)
    );
    env.cluster.merge(&path, &patch).unwrap();
}

/// Applies a set of three pods, and returns them when they have been ready for so many seconds.
async fn running(env: &TestEnv<'_>, set: &Value, seconds: i64) -> Vec<Value> {
    env.apply(&set.to_string());
    let mut pods = Vec::new();
    for _ in 0..3 {
        let pod = new_pod(env, name_of(set), &Vec::from_iter(&pods)).await;
        ready_for(env, &pod, seconds);
        pods.push(pod);
    }
    if set["metadata"]["annotations"][PROTECT] == "true" {
        env.reason(&format!("{}-{}", kind_of(set), name_of(set)), "Published")
            .await;
    }
    pods
}

fn kind_of(set: &Value) -> String {
    set["kind"].as_str().unwrap().to_lowercase()
}

fn members(name: &str) -> Value {
    let mut set = workload("StatefulSet", name);
    set["spec"]["replicas"] = json!(3);
    set["metadata"]["annotations"]["quorate.io/settle-time"] = json!("1s");
    set
}

/// Waits until the controller has acted on a set for which this holds.
async fn until(env: &TestEnv<'_>, set: &Value, what: &str, is_so: impl Fn(&Value) -> bool) {
    let is_observed = |set: &Value| {
        set["status"]["observedGeneration"] == set["metadata"]["generation"] && is_so(set)
    };
    let (kind, name) = (kind_of(set), name_of(set));
    let found = env
        .cluster
        .until((&kind, &env.namespace, name), what, is_observed);
    found.await.unwrap();
}

/// How many of these pods still exist.
fn left(env: &TestEnv<'_>, pods: &[Value]) -> usize {
    let all = env.cluster.list("pod", &env.namespace).unwrap();
    let exists = |pod: &&Value| {
        all.iter()
            .any(|of| of["metadata"]["uid"] == pod["metadata"]["uid"])
    };
    pods.iter().filter(exists).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statefulset_waits_at_its_first_member() {
    let fixture = fixture().await;
    for waits in [true, false] {
        let (env, mut set) = (with_sources(&fixture.cluster), members("web"));
        // Negative control: the manifest owns the field.
        if !waits {
            set["spec"]["minReadySeconds"] = json!(0);
        }
        let mut pods = running(&env, &set, OLD).await;
        set_mode(&env, "next");
        let canary = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
        report(&env, &canary, true);
        pods.push(canary);
        if !waits {
            assert_eq!(
                name_of(&new_pod(&env, "web", &Vec::from_iter(&pods)).await),
                "web-1"
            );
            continue;
        }
        let is_waiting = |set: &Value| {
            set["spec"]["minReadySeconds"] == 90
                && set["status"]["readyReplicas"] == set["spec"]["replicas"]
        };
        until(&env, &set, "the ready canary", is_waiting).await;
        assert_eq!(left(&env, &pods[..2]), 2);

        // A further member is created above the young canary, and the wait goes on.
        env.kubectl(&["scale", "statefulset/web", "--replicas=4"])
            .unwrap();
        let added = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
        assert_eq!(reads(&env, &added).1, "next");
        until(&env, &set, "the wait", |set| {
            set["spec"]["minReadySeconds"] == 90
        })
        .await;
        report(&env, &added, true);
        until(&env, &set, "both canaries", is_waiting).await;
        assert_eq!(left(&env, &pods[..2]), 2);

        let off = format!("{PROTECT}=false");
        env.kubectl(&["annotate", "--overwrite", "statefulset/web", &off])
            .unwrap();
        until(&env, &set, "the withdrawal", |set| {
            set["spec"]["minReadySeconds"].is_null()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_waits_until_the_members_are_old_enough() {
    let fixture = fixture().await;
    let (env, set) = (with_sources(&fixture.cluster), members("web"));
    let pods = running(&env, &set, 1).await;
    set_mode(&env, "next");
    env.until("statefulset-web", "the reason of the delay", |config| {
        config["status"]["account"]
            .to_string()
            .contains("only just started")
    })
    .await;
    for pod in &pods {
        ready_for(&env, pod, OLD);
    }
    new_pod(&env, "web", &Vec::from_iter(&pods)).await;
    assert_eq!(env.get("statefulset", "web")["spec"]["minReadySeconds"], 90);
}

/// Gives a DaemonSet a new template, and returns its first new pod.
async fn released(env: &TestEnv<'_>, set: &mut Value, pods: &[Value]) -> Value {
    set["spec"]["template"]["metadata"]["annotations"] = json!({"checksum": "2"});
    set_mode(env, "next");
    env.apply(&set.to_string());
    new_pod(env, name_of(set), &Vec::from_iter(pods)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemonset_waits_and_loses_no_young_pods() {
    let fixture = fixture_alone().await;
    let add_node = |name: &str| {
        let node = format!("metadata: {{name: {name}, labels: {{test: daemons}}}}");
        fixture.cluster.create("/api/v1/nodes", &node).unwrap();
    };
    ["second", "third"].into_iter().for_each(add_node);

    let (env, mut young) = (with_sources(&fixture.cluster), workload("DaemonSet", "web"));
    let pods = running(&env, &young, 10).await;
    released(&env, &mut young, &pods).await;
    let is_raised = |set: &Value| set["spec"]["minReadySeconds"].as_i64() > Some(8);
    until(&env, &young, "a wait that grows with the pods", is_raised).await;
    assert_eq!(left(&env, &pods), 2);

    // Negative control: the whole wait without the guard.
    let (env, mut plain) = (with_sources(&fixture.cluster), workload("DaemonSet", "web"));
    plain["metadata"]["annotations"] = Value::Null;
    let pods = running(&env, &plain, 10).await;
    plain["spec"]["minReadySeconds"] = json!(90);
    released(&env, &mut plain, &pods).await;
    assert_eq!(left(&env, &pods), 0);

    let (env, mut set) = (with_sources(&fixture.cluster), workload("DaemonSet", "web"));
    let mut pods = running(&env, &set, OLD).await;
    let canary = released(&env, &mut set, &pods).await;
    report(&env, &canary, true);
    let is_waiting =
        |set: &Value| set["spec"]["minReadySeconds"] == 90 && set["status"]["numberReady"] == 3;
    until(&env, &set, "the ready canary", is_waiting).await;
    assert_eq!(left(&env, &pods), 2);
    pods.push(canary.clone());
    add_node("fourth");
    let added = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
    assert_eq!(reads(&env, &added).1, "next");
    report(&env, &canary, false);
    env.reason("daemonset-web", "RolledBack").await;
    until(&env, &set, "the end of the wait", |set| {
        set["spec"]["minReadySeconds"].is_null()
    })
    .await;
    env.kubectl(&["delete", "nodes", "--selector=test=daemons"])
        .unwrap();
}
