//! `check` and `version`. The test breaks only what the other tests of this module do not use.

use jiff::{SignedDuration, Timestamp};
use quorate_harness::{test_env::TestEnv, wait::wait_for};
use serde_json::{Value, json};

use super::{install, kubectl, namespace, plugin, report_operators};

/// Waits until a check has this result.
pub async fn until(env: &TestEnv<'_>, name: &str, result: &str) {
    let line = format!("check -o jsonpath={{.checks[?(@.name=='{name}')]['result','message']}}");
    let what = format!("{name} to be {result}");
    let found = wait_for(&what, || async {
        let ran = plugin(env, &line);
        ran.out
            .starts_with(result)
            .then_some(())
            .ok_or(format!("{ran:?}"))
    });
    found.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn check_names_each_fault_of_an_installation() {
    // It damages the installation, so it has its own.
    let fixture = install().await;
    let env = namespace(&fixture.cluster);
    let patch_operator = |options: &str, patch: Value| {
        kubectl(
            &env,
            &format!("patch -n quorate-system deployment quorate-operator {options} -p {patch}"),
        )
        .ok();
    };
    plugin(&env, "check").says(3, "has no available pod");
    report_operators(&fixture.cluster, 1);
    until(&env, "operator", "ok").await;
    let results = plugin(&env, "check -o jsonpath={.checks[?(@.result!='ok')].name}");
    assert_eq!(
        results.ok(),
        "pod-start node-clocks",
        "{:?}",
        plugin(&env, "check")
    );
    for (os, version) in [("linux", "v1.36.1"), ("windows", "v1.34.0")] {
        let node = json!({
            "apiVersion": "v1", "kind": "Node", "metadata": {"name": os, "labels": {"kubernetes.io/os": os}},
            "status": {"nodeInfo": {"kubeletVersion": version}},
        });
        fixture
            .cluster
            .create("/api/v1/nodes", &node.to_string())
            .unwrap();
    }
    plugin(&env, "check").says(0, "sooner with injection.minNodeVersion=1.36");
    let pod = json!({"containers": [{"name": "db", "image": "db"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]});
    let metadata = json!({"labels": {"app": "db"}, "annotations": {"quorate.io/config": "db"}});
    let db = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "db"},
        "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "db"}},
            "template": {"metadata": metadata, "spec": pod}}});
    env.apply(&db.to_string());
    plugin(&env, "check").says(0, &format!("deployment.apps/db -n {}", env.namespace));
    kubectl(&env, "delete deployment db").ok();
    // No kubelet runs here, so the trial pod never starts.
    plugin(&env, "check --trial-pod --timeout 1s").says(3, "has not started within 1s");
    assert_eq!(kubectl(&env, "get pods -o name").ok(), "");
    plugin(&env, "check --timeout 1s").says(1, "--trial-pod");
    let versions = plugin(&env, "version -o json").json();
    assert_eq!(versions["operators"][0]["version"], versions["plugin"]);
    assert_eq!(
        versions["kubernetes"],
        kubectl(&env, "get --raw /version").json()["gitVersion"]
    );
    plugin(&env, "version --client --kubeconfig missing").says(0, "Plugin:");
    plugin(&env, "version --kubeconfig missing").says(1, "Plugin:");
    plugin(&env, "check --as stranger").says(0, "you may not get distributedconfigs");

    let more =
        json!([{"name": "operator", "args": ["--workload-kinds=Deployment", "--refresh-volumes"]}]);
    patch_operator(
        "",
        json!({"spec": {"template": {"spec": {"containers": more}}}}),
    );
    plugin(&env, "check").says(0, "not installed: restarts, volume-refresh;");
    patch_operator(
        "",
        json!({
            "metadata": {"labels": {"app.kubernetes.io/version": "99.0.0"}},
            "spec": {"template": {"spec": {"serviceAccountName": "powerless"}}},
        }),
    );
    kubectl(
        &env,
        "delete validatingadmissionpolicybinding quorate-fencing",
    )
    .ok();
    let field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/freshness";
    let older = json!([{"op": "remove", "path": field}]);
    kubectl(
        &env,
        &format!("patch crd distributedconfigs.quorate.io --type=json -p {older}"),
    )
    .ok();
    let crds = "check -o jsonpath={.checks[?(@.name=='crds')].result}";
    for (version, result) in [("0.1.0", "warning"), ("99.0.0", "failed")] {
        let labels = json!({"app.kubernetes.io/version": version});
        patch_operator("", json!({"metadata": {"labels": labels}}));
        assert_eq!(plugin(&env, crds).out.trim(), result, "{version}");
    }
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "node-a", "namespace": "kube-node-lease"},
        "spec": {"renewTime": format!("{:.6}", Timestamp::now() + SignedDuration::from_hours(1))},
    });
    env.kubectl_apply(&[], &lease.to_string()).unwrap();
    let report = plugin(
        &env,
        "check --as root --as-group system:masters --as-group quorate:recovery",
    );
    for fault in [
        "more than one minor version",
        "quorate-operator may not get distributedconfigs",
        "no binding enforces quorate-fencing",
        "lacks the field .spec.freshness",
        "you can forge a published Secret",
        "s ahead of the API server",
    ] {
        report.says(3, fault);
    }
    assert!(
        env.get("secret", "quorate-check.quorate").is_null()
            && env.get("pod", "quorate-check").is_null()
    );
}
