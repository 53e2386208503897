//! Steps by label, zone and node, pause steps and the last bake time, with sidecars.

use std::fs;

use quorate_harness::cluster::root;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::watch,
};

use super::{config, grant, kubectl, namespace, plugin, publish, shared};

/// Starts a Prometheus whose queries return 0 and the value that was sent last.
async fn prometheus() -> (String, watch::Sender<&'static str>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, (sender, value)) = (listener.local_addr().unwrap(), watch::channel("0.25"));
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 2048]).await;
            let samples = ["0", *value.borrow()].map(|value| json!({"value": [1, value]}));
            let body = json!({"data": {"resultType": "vector", "result": samples}});
            let _ = stream
                .write_all(format!("HTTP/1.0 200 OK\r\n\r\n{body}").as_bytes())
                .await;
        }
    });
    (address.to_string(), sender)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_goes_by_place_pauses_and_bakes() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let (address, errors) = prometheus().await;
    let example = fs::read_to_string(root().join("docs/examples/rollout-by-zone.yaml")).unwrap();
    // No kubelet runs these pods, so only the error rate judges them.
    let example = example
        .replace("- {name: ready, podsReady: {}}", "")
        .replace("prometheus.monitoring.svc", &address)
        .replace("15s", "1s");
    let example = example.replace("- pause", "- nodes: [of-node]\n    - pause");
    env.apply(&example);
    for (pod, zone) in [("zone", "eu-west-1a"), ("node", "eu-west-1b")] {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("of-{pod}"), "labels": {"topology.kubernetes.io/zone": zone}}});
        env.apply(&node.to_string());
    }
    let (pods, mut sidecars) = (["label", "zone", "node", "other"], Vec::new());
    for pod in pods {
        sidecars.push(env.pod_with_sidecar(pod, "web", &[]).await);
    }
    kubectl(&env, "label pod label track=canary").ok();
    // As the scheduler does. The API server then copies the node's zone to the pod.
    for pod in ["zone", "node"] {
        let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod}, "target": {"kind": "Node", "name": format!("of-{pod}")}});
        super::write(&env, "binding.json", &binding.to_string());
        kubectl(
            &env,
            &format!(
                "create --raw /api/v1/namespaces/{}/pods/{pod}/binding -f binding.json",
                env.namespace
            ),
        )
        .ok();
    }
    env.until("web", "all pods", |config| {
        config["status"]["pods"]["summary"] == "4/4"
    })
    .await;
    let have = async |workers: [i32; 4]| {
        for (pod, workers) in pods.into_iter().zip(workers) {
            env.file(
                &format!("{pod}/web/app.yaml"),
                &format!("workers: {workers}\n"),
            )
            .await;
        }
    };

    env.apply(&example.replace("workers: 1", "workers: 2"));
    env.reason("web", "RolloutPaused").await;
    have([2, 2, 2, 1]).await;
    env.until("web", "a check", |config| {
        config["status"]["gates"].is_array()
    })
    .await;
    plugin(&env, "status web").says(0, "value 0.25, max 0.5");

    // Every pin needs this right.
    kubectl(&env, "create role heads --verb=get --resource=secrets").ok();
    kubectl(
        &env,
        "create rolebinding heads --role=heads --user=editor --user=approver",
    )
    .ok();
    grant(&env, "user=editor", "get, patch").await;
    grant(&env, "user=approver", "get, patch, resume").await;
    for line in [
        "resume web",
        "promote web",
        "promote web --force",
        "rollback web --to 1",
    ] {
        plugin(&env, &format!("{line} --as editor")).says(1, "requires the verb resume");
    }
    let patch = |spec, user| {
        kubectl(
            &env,
            &format!(
                "patch dcfg web --dry-run=server --type=merge --as {user} -p {{\"spec\":{spec}}}"
            ),
        )
    };
    patch(json!({"rollout": null}), "editor").says(1, "changing its steps requires");
    patch(json!({"rollout": null}), "approver").ok();
    patch(json!({"layers": [{"name": "a", "inline": {}}]}), "editor").ok();
    plugin(&env, "rollback web --to 1 --as approver --dry-run=server").ok();
    plugin(&env, "resume web --as approver").says(0, "continues after step 4");
    plugin(&env, "pause web --as editor --dry-run=server").ok();
    have([2; 4]).await;
    env.until("web", "the bake time", |config| {
        config["status"]["bakingSince"].is_string()
    })
    .await;
    plugin(&env, "status web --exit-code").says(4, "Trial:   baking");

    errors.send("7").unwrap();
    env.reason("web", "RolledBack").await;
    have([1; 4]).await;
    assert_eq!(
        kubectl(
            &env,
            "get dcfg web -o jsonpath={.status.gates[0]['value','max']}"
        )
        .ok(),
        "7 0.5"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bake_time_ends_by_itself_or_by_a_person() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    publish(
        &env,
        "web",
        1,
        "rollout: {strategy: Immediate, bakeTime: 1h}",
    )
    .await;
    let _sidecar = env.pod_with_sidecar("a", "web", &[]).await;
    publish(
        &env,
        "web",
        2,
        "rollout: {strategy: Immediate, bakeTime: 1s}",
    )
    .await;
    env.until("web", "the pod", |config| {
        config["status"]["pods"]["summary"] == "1/1"
    })
    .await;
    for (x, line, after) in [(3, "undo", 2), (4, "promote --force", 4)] {
        env.apply(&config(
            &env,
            "web",
            x,
            "rollout: {strategy: Immediate, bakeTime: 1h}",
        ));
        env.reason("web", "RolloutProgressing").await;
        env.file("a/web/f.yaml", &format!("x: {x}\n")).await;
        plugin(&env, &format!("{line} web --wait --timeout 1m")).ok();
        env.file("a/web/f.yaml", &format!("x: {after}\n")).await;
    }
    for (rollout, reason) in [
        (
            "strategy: Immediate, gates: [{name: a, podsReady: {}}]",
            "or a bakeTime",
        ),
        ("strategy: Canary, steps: [{}]", "either chooses pods"),
        (
            "strategy: Canary, steps: [{pods: 1, pause: {}}]",
            "either chooses pods",
        ),
        (
            "strategy: Canary, steps: [{pause: {}, bakeTime: 1m}]",
            "until it is resumed",
        ),
    ] {
        let error = env.try_apply(&config(
            &env,
            "bad",
            1,
            &format!("selector: {{}}, rollout: {{{rollout}}}"),
        ));
        assert!(error.as_ref().unwrap_err().contains(reason), "{error:?}");
    }
}
