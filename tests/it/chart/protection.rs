//! Whether a release has protection if its values do not say so.

use std::{path::Path, process::Command};

use quorate_harness::{
    Cluster,
    cluster::root,
    helm::{Helm, chart},
    installation::SYSTEM,
};
use serde_json::json;

const FLAG: &str = "- --protect-workloads";
const ON: &str = "--set=protection.enabled=true";
const OFF: &str = "--set=protection.enabled=false";

/// Installs or upgrades the release, and returns Helm's output. Without a node, no hook could end.
fn deploy(helm: &Helm, chart: &Path, options: &[&str]) -> String {
    let release = ["upgrade", "--install", "quorate", chart.to_str().unwrap()];
    let place = ["-n", SYSTEM, "--create-namespace", "--no-hooks"];
    helm.run(&[&release, &place, options].concat()).unwrap()
}

fn would_protect(helm: &Helm, option: &str) -> bool {
    deploy(helm, &chart(), &["--dry-run=server", option]).contains(FLAG)
}

fn protects(cluster: &Cluster) -> bool {
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    let arguments = &deployment["spec"]["template"]["spec"]["containers"][0]["args"];
    (arguments.as_array().unwrap()).contains(&"--protect-workloads".into())
}

#[test]
fn without_a_cluster_the_chart_renders_a_new_release() {
    let unconfined = "--set=policies.operator.enabled=false";
    let hardened = format!("--values={}/values-hardened.yaml", chart().display());
    for (values, expected) in [
        (&[][..], true),
        (&[hardened.as_str()], true),
        (&[OFF], false),
        (&[unconfined], false),
        (&[unconfined, ON], true),
    ] {
        let manifest = Helm::new(None).unwrap().template(values).unwrap();
        assert_eq!(manifest.contains(FLAG), expected, "{values:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_release_protects_and_the_emergency_switch_lasts() {
    let cluster = Cluster::start().await.unwrap();
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    let helm_3 = Helm::version_3(Some(&cluster.kubeconfig(0))).unwrap();
    deploy(&helm, &chart(), &[]);
    assert!(protects(&cluster) && would_protect(&helm_3, "--reset-values"));
    assert!(would_protect(
        &helm,
        "--set=policies.operator.enabled=false"
    ));

    deploy(&helm, &chart(), &[OFF]);
    assert!(!protects(&cluster) && !would_protect(&helm_3, "--reset-values"));
    deploy(&helm, &chart(), &["--reset-values"]);
    assert!(!protects(&cluster) && would_protect(&helm, ON));

    // An operator that is deleted to repair it comes back as it was.
    let delete = ["-n", SYSTEM, "delete", "deployment", "quorate-operator"];
    cluster.kubectl(&delete).unwrap();
    assert!(!would_protect(&helm, "--reset-values"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_from_the_last_release_keeps_the_state() {
    let cluster = Cluster::start().await.unwrap();
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    let unpack = r#"git archive "$(hack/skew.sh commit)" charts | tar -x -C "$0""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", unpack]).arg(cluster.folder());
    assert!(shell.current_dir(root()).status().unwrap().success());
    let old = cluster.folder().join("charts/quorate");

    let mut states = Vec::new();
    for value in ["--set=replicaCount=1", OFF, ON] {
        deploy(&helm, &old, &[value]);
        let was_on = protects(&cluster);
        for option in [
            "--reset-values",
            "--reuse-values",
            "--reset-then-reuse-values",
        ] {
            assert_eq!(would_protect(&helm, option), was_on, "{value} {option}");
        }
        states.push(was_on);
    }
    assert_eq!(states[1..], [false, true]);

    // The operator owns a field of each webhook, which must not keep one that the chart has
    // dropped.
    let configuration = "validatingwebhookconfiguration/quorate-webhook";
    let paths = |manifest: String| manifest.matches("path: /").count();
    let read = || cluster.kubectl(&["get", configuration, "-o=yaml"]).unwrap();
    let bundles: Vec<_> = (0..paths(read()))
        .map(|n| json!({"op": "add", "path": format!("/webhooks/{n}/clientConfig/caBundle"), "value": "AAAA"}))
        .collect();
    let patch = json!(bundles).to_string();
    let patch = ["patch", configuration, "--type=json", "-p", &patch];
    cluster.kubectl(&patch).unwrap();
    deploy(&helm, &chart(), &["--reset-values"]);
    assert!(protects(&cluster));
    let rendered = helm.template(&["--show-only=templates/warnings-webhook.yaml"]);
    assert_eq!(paths(read()), paths(rendered.unwrap()));
}
