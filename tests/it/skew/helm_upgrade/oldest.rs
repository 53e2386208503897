//! `helm upgrade` from the oldest release, whose values, CRDs and objects have old names.

use std::{path::Path, process::Command};

use quorate_harness::{
    Cluster, cluster::root, helm::chart, installation::SYSTEM, test_env::TestEnv,
};
use serde_json::{Value, json};

use super::{config, deploy, new_build, operator, output, unpack};

const SPEC: &str = "rollout: {deadline: 2h}";
const OTHERS: &str = "---
{apiVersion: quorate.io/v1alpha1, kind: ClusterSet, metadata: {name: world}, spec: {members: [{name: here, self: true}]}}
---
{apiVersion: quorate.io/v1alpha1, kind: DistributedCounter, metadata: {name: orders}, spec: {clusterSet: world}}
---
{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: canary}, spec: {
  layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}], selector: {matchLabels: {app: other}},
  rollout: {strategy: Canary, steps: [{pods: 1, bake: 1h}]}}}
";

/// Runs the plugin of a build, and returns its JSON or its errors.
fn plugin(env: &TestEnv<'_>, build: &Path, line: &str) -> Result<Value, String> {
    let mut plugin = Command::new(build.join("kubectl-quorate"));
    plugin.env("KUBECONFIG", env.cluster.kubeconfig(0));
    plugin.args(["-ojson", "-n", &env.namespace]);
    let output = plugin.args(line.split(' ')).output().unwrap();
    serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))
}

async fn published(env: &TestEnv<'_>, revision: i64) -> Value {
    let has_it = |config: &Value| config["status"]["revision"] == revision;
    env.until("web", "the revision", has_it).await
}

pub async fn upgrade() {
    let old = output(&mut Command::new(root().join("hack/oldest.sh")));
    let (old, new) = (Path::new(old.trim()), &new_build());
    let cluster = Cluster::start().await.unwrap();
    let env = TestEnv::new(&cluster);
    let old_chart = unpack(&env.path(""), "178283b");
    deploy(&cluster, &old_chart, "--set=operator.replicas=3").unwrap();
    let mut old_operator = operator(&env, old).await;
    env.apply(&config(&env, 1, SPEC));
    env.kubectl_apply(&["-n", &env.namespace], OTHERS).unwrap();
    let before = published(&env, 1).await;
    let add = |build| plugin(&env, build, "counter add orders 1").map(|done| done["value"].clone());
    assert_eq!(add(old), Ok(json!(1)));

    deploy(&cluster, &chart(), "--reset-then-reuse-values").unwrap();
    old_operator.process.kill();
    let _operator = operator(&env, new).await;
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    assert_eq!(deployment["spec"]["replicas"], 3);
    assert_eq!(published(&env, 1).await["spec"], before["spec"]);
    let steps = &env.get("dcfg", "canary")["spec"]["rollout"]["steps"];
    assert_eq!(*steps, json!([{"pods": 1, "bake": "1h"}]));

    // This is revision 2 only if the upgrade published nothing.
    env.apply(&config(&env, 2, SPEC));
    published(&env, 2).await;

    let refusal = add(new).unwrap_err();
    assert!(refusal.contains("clusterquorum migrate"), "{refusal}");
    plugin(&env, new, "clusterquorum migrate --apply").unwrap();
    assert_eq!(add(new), Ok(json!(2)));
}
