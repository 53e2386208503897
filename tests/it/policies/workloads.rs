//! Outputs, restarts and pins give nobody a right: neither their writers nor the operator.

use std::fs;

use quorate_harness::{
    Cluster,
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{INLINE, OPERATOR, UNSERVED, assert_denied, create, grant, shared};

const AS_DEV: [&str; 2] = ["--as=dev", "--dry-run=server"];
const GET_HEAD: &str =
    "{apiGroups: [''], resources: [secrets], resourceNames: [web.quorate], verbs: [get]}";

fn config(env: &TestEnv<'_>, more: &str) -> Value {
    serde_yaml::from_str(&env.config("web", &format!("{{{INLINE}, {more}}}"))).unwrap()
}

/// A workload without pods, on a cluster without nodes.
fn workload(kind: &str) -> Value {
    let labels = json!({"app": kind});
    let mut workload = json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "app"},
        "spec": {"selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "app", "image": "none"}]}}}});
    // No pod runs here, so none may be wanted, also not on the Node of another test.
    if kind == "DaemonSet" {
        workload["spec"]["template"]["spec"]["nodeSelector"] = json!({"node": "none"});
    } else {
        workload["spec"]["replicas"] = json!(0);
    }
    // Required before Kubernetes 1.33.
    if kind == "StatefulSet" {
        workload["spec"]["serviceName"] = json!("app");
    }
    if kind == "Rollout" {
        workload["apiVersion"] = json!("argoproj.io/v1alpha1");
    }
    workload
}

/// Installs Argo's kind `Rollout`, without its schema and its controller.
pub(super) async fn install_rollout_crd(cluster: &Cluster) {
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let crd = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "rollouts.argoproj.io"},
        "spec": {"group": "argoproj.io", "scope": "Namespaced",
            "names": {"kind": "Rollout", "plural": "rollouts"},
            "versions": [{"name": "v1alpha1", "served": true, "storage": true,
                "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema}}]}});
    let file = cluster.folder().join("rollouts.json").display().to_string();
    fs::write(&file, crd.to_string()).unwrap();
    cluster.kubectl(&["create", "-f", &file]).unwrap();
    wait_for("Rollouts to be served", || async {
        let listed = cluster.kubectl(&["get", "rollouts.argoproj.io"]);
        listed.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
}

/// Waits for the restart of the Rollout, and completes it as Argo's controller would.
async fn complete_rollout(env: &TestEnv<'_>) {
    env.until("web", "the Rollout to restart", |config| {
        config["status"]["restarts"][3]["state"] == "Restarting"
    })
    .await;
    let pin = r"-o=jsonpath={.spec.template.metadata.annotations.quorate\.io/revision\.web}";
    assert_eq!(env.kubectl(&["get", "rollout/app", pin]).unwrap(), "2");
    let healthy = r#"{"status": {"observedGeneration": "2", "phase": "Healthy"}}"#;
    env.kubectl(&[
        "patch",
        "rollout/app",
        "--subresource=status",
        "--type=merge",
        "-p",
        healthy,
    ])
    .unwrap();
}

/// Waits until `dev` gets this error, or none: grants apply with a delay. The policies are in
/// force, so what they must deny may not pass even once.
async fn until_dev_gets(env: &TestEnv<'_>, object: &Value, error: Option<&str>) {
    wait_for(&format!("{error:?} for {object}"), || async {
        match (create(env, &env.namespace, &AS_DEV, object), error) {
            (Ok(()), None) => Ok(()),
            (Ok(()), Some(error)) => panic!("{object} passed without {error:?}"),
            (Err(message), Some(error)) if message.contains(error) => Ok(()),
            (other, _) => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn outputs_and_restarts_need_the_writers_rights() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let output = |kind| {
        config(
            &env,
            &format!("outputs: [{{kind: {kind}, name: o, files: [{{path: f.yaml}}]}}]"),
        )
    };
    let own = "{apiGroups: [quorate.io], resources: ['*'], verbs: [create]}, \
        {apiGroups: [''], resources: [configmaps], verbs: [create, update]}";
    grant(&env, "own", own, &["--user=dev"]);
    let cases = [
        (output("ConfigMap"), "Secret web.quorate", GET_HEAD),
        (
            output("Secret"),
            "you may not create Secrets",
            "{apiGroups: [''], resources: [secrets], verbs: [create, update]}",
        ),
        (
            config(
                &env,
                "restart: {workloads: [{kind: StatefulSet, name: db}]}",
            ),
            "a workload that you may not patch",
            "{apiGroups: [apps], resources: [statefulsets], resourceNames: [db], verbs: [patch]}",
        ),
    ];
    for (index, (config, error, right)) in cases.iter().enumerate() {
        until_dev_gets(&env, config, Some(error)).await;
        grant(&env, &format!("right-{index}"), right, &["--user=dev"]);
        until_dev_gets(&env, config, None).await;
    }
    for (fields, error) in [
        (
            "kind: Secret, name: o, type: kubernetes.io/service-account-token",
            "outputs[0].type",
        ),
        ("kind: Secret, name: db.quorate-r1", "Quorate's own Secrets"),
        (
            "kind: ConfigMap, name: o, type: Opaque",
            "type requires kind Secret",
        ),
        (
            "kind: Secret, name: o, labels: {quorate.io/kind: head}",
            "labels that begin",
        ),
    ] {
        let config = config(
            &env,
            &format!("outputs: [{{{fields}, variablesFrom: a.env}}]"),
        );
        until_dev_gets(&env, &config, Some(error)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pin_needs_the_right_to_get_the_head() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    grant(
        &env,
        "own",
        "{apiGroups: [apps], resources: ['*'], verbs: [create]}",
        &["--user=dev"],
    );
    let pinned = |kind, revision| {
        let mut object = workload(kind);
        object["spec"]["template"]["metadata"]["annotations"] =
            json!({"quorate.io/revision.web": revision});
        object
    };
    let version = |data: Value| {
        json!({"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"name": "a"},
            "revision": 1, "data": data})
    };
    let mut restarted = workload("Deployment");
    restarted["metadata"]["annotations"] = json!({"quorate.io/restart-on": "web"});
    let attempts = [
        pinned("Deployment", "1"),
        pinned("ReplicaSet", "1"),
        version(pinned("StatefulSet", "1")),
        restarted,
    ];
    for attempt in &attempts {
        until_dev_gets(&env, attempt, Some("its published Secret, web.quorate")).await;
    }
    // Other controllers store data of any shape.
    let odd = [
        json!({"spec": {"template": "a"}}),
        json!({"spec": {"template": {"metadata": {"annotations": null}}}}),
    ];
    for harmless in odd.map(version).into_iter().chain([workload("Deployment")]) {
        assert_eq!(create(&env, &env.namespace, &AS_DEV, &harmless), Ok(()));
    }
    grant(&env, "head", GET_HEAD, &["--user=dev"]);
    for attempt in &attempts {
        until_dev_gets(&env, attempt, None).await;
    }
    until_dev_gets(
        &env,
        &pinned("Deployment", "new"),
        Some("must be a revision"),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outputs_spare_foreign_objects_and_secret_values() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    env.map("taken", "mine", "1");
    env.kubectl(&["create", "secret", "generic", "db", "--from-literal=pem=a"])
        .unwrap();
    let spec = "{layers: [{name: a, inline: {x: one}}], \
        files: [{path: f.yaml}, {path: pem, secretKeyRef: {name: db, key: pem}}], outputs: [\
        {kind: ConfigMap, name: taken, files: [{path: f.yaml}]}, \
        {kind: ConfigMap, name: leak, files: [{path: pem}]}, \
        {kind: Secret, name: tls, type: kubernetes.io/tls, \
         files: [{path: f.yaml, key: tls.crt}, {path: pem, key: tls.key}]}]}";
    env.apply(&env.config("web", spec));
    env.until("web", "two outputs to fail", |config| {
        let outputs = &config["status"]["outputs"];
        let says = |index: usize, text| outputs[index]["message"].to_string().contains(text);
        says(0, "not overwritten") && says(1, "value from a Secret") && outputs[2]["revision"] == 1
    })
    .await;
    assert_eq!(env.get("configmap", "taken")["data"], json!({"mine": "1"}));
    assert!(env.get("configmap", "leak").is_null());

    // The controls: a Secret gets the value, and a free name gets the output.
    assert_eq!(env.get("secret", "tls")["data"]["tls.key"], "YQ==");
    env.kubectl(&["delete", "configmap", "taken"]).unwrap();
    env.until("web", "the free name", |config| {
        config["status"]["outputs"][0]["revision"] == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spec_with_the_same_files_restarts_nothing() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    // Its restart never completes, and so leaves the metrics to another test.
    let mut paused = workload("Deployment");
    paused["spec"]["paused"] = json!(true);
    paused["spec"]["replicas"] = json!(1);
    env.apply(&paused.to_string());
    let restart = "restart: {settleTime: 0s, workloads: [{kind: Deployment, name: app}]}";
    let mut config = config(&env, restart);
    // The last change is the control.
    for (layer, x, state, generation) in [
        ("a", "one", "Unchanged", 1),
        ("renamed", "one", "Unchanged", 1),
        ("renamed", "two", "Paused", 2),
    ] {
        config["spec"]["layers"][0] = json!({"name": layer, "inline": {"x": x}});
        env.apply(&config.to_string());
        env.until("web", state, |config| {
            let status = &config["status"];
            status["observedGeneration"] == config["metadata"]["generation"]
                && status["restarts"][0]["state"] == state
        })
        .await;
        assert_eq!(
            env.get("deployment", "app")["metadata"]["generation"],
            generation
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_writes_only_outputs_and_pins() {
    let fixture = shared().await;
    let cluster = &fixture.cluster;
    let env = TestEnv::new(cluster);
    let kinds = ["Deployment", "StatefulSet", "DaemonSet", "Rollout"];
    let workloads = json!({"apiVersion": "v1", "kind": "List", "items": kinds.map(workload)});
    env.apply(&workloads.to_string());
    let mut config = config(
        &env,
        "access: {serviceAccounts: [web]}, outputs: [{kind: ConfigMap, name: o, files: [{path: f.yaml}]}, \
         {kind: Secret, name: o, type: kubernetes.io/basic-auth, files: [{path: f.yaml, key: password}]}, \
         {kind: Secret, name: pull, type: kubernetes.io/dockerconfigjson, \
          files: [{path: f.json, key: .dockerconfigjson}]}]",
    );
    config["spec"]["files"] = json!([{"path": "f.yaml"}, {"path": "f.json"}]);
    let named = kinds.map(|kind| json!({"kind": kind, "name": "app"}));
    config["spec"]["restart"] = json!({"settleTime": "0s", "workloads": named});
    // Without its controller, the Rollout has no ReplicaSet for `status.pins`.
    for (x, pins) in [("one", 0), ("two", 3)] {
        config["spec"]["layers"][0]["inline"]["x"] = json!(x);
        env.apply(&config.to_string());
        if pins > 0 {
            complete_rollout(&env).await;
        }
        env.until("web", "outputs and restarts", |config| {
            let conditions = ["OutputsWritten", "WorkloadsRestarted", "AccessGranted"];
            conditions
                .iter()
                .all(|type_| condition(config, type_)["status"] == "True")
                && config["status"]["pins"].as_array().map_or(0, Vec::len) == pins
        })
        .await;
    }
    let written = env.kubectl(&["get", "configmap/o", "-o=jsonpath={.data}"]);
    assert!(written.unwrap().contains("x: two"));
    let pull = env.get("secret", "pull");
    assert_eq!(pull["type"], "kubernetes.io/dockerconfigjson");
    assert!(pull["data"][".dockerconfigjson"].is_string());
    let (_, metrics) = fixture.operator.get("/metrics").await.unwrap();
    for sample in [r#"{outcome="succeeded"} 4"#, r#"{outcome="failed"} 0"#] {
        assert!(
            metrics.contains(&format!("_restarts_total{sample}\n")),
            "{metrics}"
        );
    }

    create(&env, UNSERVED, &[], &workload("Deployment")).unwrap();
    let options = ["--as", OPERATOR, "--dry-run=server"];
    for patch in [
        "{spec: {replicas: 1}}",
        "{spec: {template: {spec: {serviceAccountName: admin}}}}",
        "{spec: {template: {metadata: {labels: {a: b}}}}}",
        "{spec: {template: {metadata: {annotations: {quorate.io/config: db}}}}}",
        "{metadata: {finalizers: [a.b/c]}}",
        "{metadata: {annotations: {a: b}}}",
    ] {
        let patch = serde_yaml::from_str::<Value>(patch).unwrap().to_string();
        let attempt = |namespace| {
            cluster.kubectl(
                &[
                    &["-n", namespace, "patch", "deployment/app", "-p", &patch],
                    &options[..],
                ]
                .concat(),
            )
        };
        let message = assert_denied("restarts", attempt(&env.namespace));
        assert!(message.contains("may only change"), "{message}");
        attempt(UNSERVED).unwrap();
    }
    let scale = [
        "patch",
        "rollout/app",
        "--type=merge",
        "-p",
        r#"{"spec": {"replicas": 1}}"#,
    ];
    assert_denied(
        "restarts",
        env.kubectl(&[&scale[..], &options[..]].concat()),
    );
    let written = env.get("secret", "o");
    let token = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "token", "annotations": {"kubernetes.io/service-account.name": "default"},
            "labels": written["metadata"]["labels"], "ownerReferences": written["metadata"]["ownerReferences"]}});
    let unowned = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "unowned"}});
    for object in [token, unowned] {
        assert_denied("operator", create(&env, &env.namespace, &options, &object));
        create(&env, UNSERVED, &options, &object).unwrap();
    }
}
