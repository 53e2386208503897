//! `helm upgrade` from the oldest release, whose sidecars cannot vote afterwards.

use std::{path::Path, process::Command};

use quorate_harness::{
    Cluster, cluster::root, helm::chart, installation::SYSTEM, test_env::TestEnv, wait::wait_for,
};
use serde_json::{Value, json};

use super::{
    applied, config, deploy, keeps_its_lock, lock, new_build, operator, output, sidecar, unpack,
};

const SPEC: &str = "access: {serviceAccounts: [default]}, rollout: {deadline: 2h}";
const OTHERS: &str = "---
{apiVersion: quorate.io/v1alpha1, kind: ClusterSet, metadata: {name: world}, spec: {members: [{name: here, self: true}]}}
---
{apiVersion: quorate.io/v1alpha1, kind: DistributedCounter, metadata: {name: orders}, spec: {clusterSet: world}}
---
{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: canary}, spec: {
  layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}], selector: {matchLabels: {app: other}},
  rollout: {strategy: Canary, steps: [{pods: 1, bake: 1h}]}, freshness: {onStale: Unready}}}
";
const REPORT: &str = "---
{apiVersion: quorate.io/v1alpha1, kind: ConfigReplica, metadata: {name: b}, spec: {
  config: web, pod: b, podUid: b, state: Applied, since: '2026-01-01T00:00:00.000000Z'}}
";

/// Runs the plugin of a build, and returns its JSON or its errors.
fn plugin(env: &TestEnv<'_>, build: &Path, line: &str) -> Result<Value, String> {
    let mut plugin = Command::new(build.join("kubectl-quorate"));
    plugin.env("KUBECONFIG", env.cluster.kubeconfig(0));
    plugin.args(["-ojson", "-n", &env.namespace]);
    let output = plugin.args(line.split(' ')).output().unwrap();
    serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))
}

pub async fn upgrade() {
    let old = output(&mut Command::new(root().join("hack/oldest.sh")));
    let (old, new) = (Path::new(old.trim()), &new_build());
    let cluster = Cluster::start().await.unwrap();
    let env = TestEnv::new(&cluster);
    let old_chart = unpack(&env, "178283b");
    deploy(&cluster, &old_chart, "--set=operator.replicas=3").unwrap();
    let mut old_operator = operator(&env, old).await;
    env.apply(&config(&env, 1, SPEC));
    env.kubectl_apply(&["-n", &env.namespace], OTHERS).unwrap();
    let sidecar = sidecar(&env, old).await;
    let before = applied(&env, 1).await;
    let api = sidecar.api_address().await.unwrap();
    let held = lock(&api, "POST", "");
    let add = |build| plugin(&env, build, "counter add orders 1").map(|done| done["value"].clone());
    assert_eq!(add(old), Ok(json!(1)));

    let upgrade = || deploy(&cluster, &chart(), "--reset-then-reuse-values");
    let refusal = upgrade().unwrap_err().to_string();
    assert!(refusal.contains("/canary would make pods"), "{refusal}");
    let keep = r#"-p={"spec": {"freshness": {"onStale": "Keep"}}}"#;
    env.kubectl(&["patch", "dcfg/canary", "--type=merge", keep])
        .unwrap();
    upgrade().unwrap();
    old_operator.process.kill();
    let _operator = operator(&env, new).await;
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    assert_eq!(deployment["spec"]["replicas"], 3);
    assert_eq!(applied(&env, 1).await["spec"], before["spec"]);
    let steps = &env.get("dcfg", "canary")["spec"]["rollout"]["steps"];
    assert_eq!(*steps, json!([{"pods": 1, "bake": "1h"}]));

    // The API server takes a moment to load a changed policy.
    let in_force = wait_for("the current policy on reports", || async {
        match env.kubectl_apply(&["-n", &env.namespace, "--dry-run=server"], REPORT) {
            Err(error) if error.contains("recreate its pod") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    in_force.await.unwrap();

    // This is revision 2 only if the upgrade published nothing.
    env.apply(&config(&env, 2, SPEC));
    env.file("a/web/f.yaml", "x: 2\n").await;
    let is_second = |config: &Value| config["status"]["revision"] == 2;
    env.until("web", "the second revision", is_second).await;
    let rejected = wait_for("the reason why its report is rejected", || async {
        let log = sidecar.process.output();
        log.contains("recreate its pod").then_some(()).ok_or(log)
    });
    rejected.await.unwrap();
    sidecar.ready().await.unwrap();
    keeps_its_lock(&api, &held).await;

    let refusal = add(new).unwrap_err();
    assert!(refusal.contains("clusterquorum migrate"), "{refusal}");
    plugin(&env, new, "clusterquorum migrate --apply").unwrap();
    // Both releases count in the same register.
    for (build, value) in [(&**new, 2), (old, 3), (new, 4)] {
        assert_eq!(add(build), Ok(json!(value)));
    }
}
