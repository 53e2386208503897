//! An upgrade restarts no workload onto a change that the earlier release has held.

use super::*;
use crate::skew::{RELEASE_0_5, RELEASE_0_6, build_of, helm_upgrade::unpack};

const MAP: &str = "app-memcached-5c8hd6ft2k";

/// A Deployment with two generated ConfigMaps. A pod reads the mode of the first.
fn deployment(name: &str) -> Value {
    let mut workload = hurried("Deployment", name);
    workload["spec"]["template"]["spec"] = json!({
        "containers": [{"name": "app", "image": "none", "envFrom": [{"secretRef": {"name": "web"}}]}],
        "volumes": [
            {"name": "cache", "configMap": {"name": MAP}},
            {"name": "app", "configMap": {"name": "app-7tk2gm9b4f"}},
        ],
    });
    workload
}

fn write(env: &TestEnv<'_>, mode: &str, document: &str) {
    let data = json!({"mode": mode, "app.json": document});
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": MAP}, "data": data});
    env.apply(&map.to_string());
}

fn plugin(env: &TestEnv<'_>, line: &str) -> String {
    let mut plugin = Command::new(programs::path_of("kubectl-quorate").unwrap());
    plugin.env("KUBECONFIG", env.cluster.kubeconfig(0));
    let output = plugin.args(["-n", &env.namespace]).args(line.split(' '));
    String::from_utf8(output.output().unwrap().stdout).unwrap()
}

/// The old release refuses this `document`, or refuses every change under this `validation`.
async fn upgrade(release: &str, document: &str, validation: Option<&str>) {
    let Some(old) = build_of(release) else { return };
    let folder = tempfile::tempdir().unwrap();
    let Fixture { cluster, .. } = install_from(&unpack(folder.path(), release)).await;
    let operator = start_program(&cluster, &old.join("quorate-operator")).await;
    let env = with_sources(&cluster);
    env.map("app-7tk2gm9b4f", "workers", "4");
    write(&env, "good", r#"{"host": "db"}"#);
    let name = "deployment-web";
    let first = running_as(&env, &deployment("web")).await;
    if let Some(validation) = validation {
        let spec = format!(
            "{{workload: {{kind: Deployment, name: web}}, validation: {validation}, \
             restart: {{settleTime: 1s}}, rollout: {{bakeTime: 2s}}}}"
        );
        env.apply(&env.config(name, &spec));
    }
    write(&env, "held", document);
    let waits = |config: &Value| {
        config["status"]["account"]["state"] == "Held"
            && config["status"]["waitingSources"].is_array()
    };
    let before = env.until(name, "the hold", waits).await;
    let checks = plugin(&env, "check");
    assert!(
        checks.contains("deployment-web: a change that an earlier version has held"),
        "{checks}"
    );
    // No kubelet runs the operator's pod.
    let failed = plugin(
        &env,
        "check -o jsonpath={.checks[?(@.result=='failed')].name}",
    );
    assert_eq!(failed.trim(), "operator", "{checks}");

    drop(operator);
    let (helm, chart) = (
        Helm::new(Some(&cluster.kubeconfig(0))).unwrap(),
        chart().display().to_string(),
    );
    let options = ["--reset-then-reuse-values", "--force-conflicts"];
    helm.run(&[&["upgrade", "quorate", &chart, "-n", SYSTEM][..], &options].concat())
        .unwrap();
    reach_the_process(&cluster);
    let _operator = start_operator(&cluster).await;
    let is_carried = |config: &Value| {
        condition(config, "Ready")["message"]
            .to_string()
            .contains("an earlier version")
    };
    let after = env.until(name, "the new operator's hold", is_carried).await;
    assert_eq!(after["status"]["revision"], before["status"]["revision"]);
    assert_eq!(stamp(&env.get("deployment", "web")), Some("0"));
    let second = replaced(&env, &first, &[]).await;
    assert_eq!(reads(&env, &second).1, "good");
    report(&env, &second, true);

    plugin(&env, "allow deployment/web");
    let third = new_pod(&env, "web", &[&first, &second]).await;
    assert_eq!(reads(&env, &third).1, "held");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn an_accident_of_0_5_stays_held_until_it_is_allowed() {
    Box::pin(upgrade(RELEASE_0_5, r#"{"host": {{HOST}}}"#, None)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it needs a control plane of its own"]
async fn a_change_behind_a_rule_that_0_6_misread_stays_held_until_it_is_allowed() {
    let rule =
        "{files: [{path: configmap/app-memcached/app.json, rules: [{rule: has(self.host)}]}]}";
    Box::pin(upgrade(RELEASE_0_6, r#"{"host": "other"}"#, Some(rule))).await;
}
