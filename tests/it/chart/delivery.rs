//! Other ways in which the chart reaches a cluster: Flux, a parent chart, kubectl and Helm 3.

use std::{fs, path::Path};

use quorate_harness::{
    Cluster,
    helm::{Helm, chart},
    test_env::TestEnv,
};
use serde_json::{Value, json};

use super::install::{HELLO, install, operator};

/// Copies a folder as Flux archives it, without symbolic links.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (kind, to) = (entry.file_type().unwrap(), to.join(entry.file_name()));
        if kind.is_dir() {
            copy(&entry.path(), &to);
        } else if kind.is_file() {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn of_kind(manifest: &str, kind: &str) -> Vec<Value> {
    let objects = manifest
        .split("\n---\n")
        .map(|text| serde_yaml::from_str::<Value>(text).unwrap());
    objects.filter(|object| object["kind"] == kind).collect()
}

#[test]
fn the_chart_has_its_crds_without_symbolic_links() {
    let (folder, helm) = (tempfile::tempdir().unwrap(), Helm::new(None).unwrap());
    copy(&chart(), folder.path());
    let render = || helm.run(&["template", folder.path().to_str().unwrap()]);
    let crds = of_kind(&render().unwrap(), "CustomResourceDefinition");
    assert_eq!(crds.len(), quorate_crds::crds().len());

    fs::remove_dir_all(folder.path().join("files/crds")).unwrap();
    let error = render().unwrap_err().to_string();
    assert!(error.contains("has no files/crds"), "{error}");
}

#[test]
fn a_parent_chart_switches_and_configures_it() {
    let parent = tempfile::tempdir().unwrap();
    copy(&chart(), &parent.path().join("charts/quorate"));
    let about = json!({
        "apiVersion": "v2", "name": "platform", "version": "1.0.0",
        "dependencies": [{"name": "quorate", "version": "*", "condition": "quorate.enabled"}],
    });
    fs::write(parent.path().join("Chart.yaml"), about.to_string()).unwrap();
    let (path, version) = (parent.path().to_str().unwrap(), "--kube-version=1.35.0");
    for helm in [Helm::new(None).unwrap(), Helm::version_3(None).unwrap()] {
        let deployments = |values| {
            let manifest = helm.run(&["template", path, version, "--set", values]);
            of_kind(&manifest.unwrap(), "Deployment")
        };
        let on = deployments("quorate.enabled=true,quorate.operator.replicas=3,global.team=a");
        assert_eq!(on[0]["spec"]["replicas"], 3);
        assert!(deployments("quorate.enabled=false").is_empty());
        let alone = helm
            .template(&[version, "--set=enabled=false"])
            .unwrap_err();
        assert!(alone.to_string().contains("has no effect"), "{alone}");
    }
}

#[test]
fn pods_select_linux_and_services_differ() {
    let values = ["--set=injection.mode=webhook,nodeSelector.pool=system"];
    let manifest = Helm::new(None).unwrap().template(&values).unwrap();
    let pod = &of_kind(&manifest, "Deployment")[0]["spec"]["template"];
    let nodes = json!({"kubernetes.io/os": "linux", "pool": "system"});
    assert_eq!(pod["spec"]["nodeSelector"], nodes);
    assert_eq!(of_kind(&manifest, "Pod")[0]["spec"]["nodeSelector"], nodes);

    let services = of_kind(&manifest, "Service");
    let [one, other] = [0, 1].map(|index| services[index]["spec"]["selector"].as_object().unwrap());
    assert_ne!(one, other);
    for (label, value) in one.iter().chain(other) {
        assert_eq!(&pod["metadata"]["labels"][label], value);
    }
}

async fn assert_publishes(cluster: &Cluster) {
    let _operator = operator(cluster, &[]).await;
    let env = TestEnv::new(cluster);
    env.apply(&env.config("hello", HELLO));
    env.reason("hello", "Published").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kubectl_applies_what_helm_template_prints() {
    let cluster = Cluster::start().await.unwrap();
    let manifest = install(&Helm::new(None).unwrap(), &["template"], &[]).unwrap();
    let file = cluster.folder().join("chart.yaml").display().to_string();
    fs::write(&file, manifest).unwrap();
    cluster
        .kubectl(&["create", "namespace", "quorate-system"])
        .unwrap();
    let applied = cluster.kubectl(&["apply", "-f", &file]).unwrap();
    assert!(!applied.contains("quorate-test"), "{applied}");
    assert_publishes(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_3_installs_upgrades_and_uninstalls() {
    let cluster = Cluster::start().await.unwrap();
    let helm = Helm::version_3(Some(&cluster.kubeconfig(0))).unwrap();
    install(&helm, &["install", "--create-namespace"], &[]).unwrap();
    assert_publishes(&cluster).await;
    let hooks = helm.run(&["get", "hooks", "quorate", "-n", "quorate-system"]);
    assert_eq!(of_kind(&hooks.unwrap(), "Pod").len(), 1);

    let deployment = || cluster.get("deployment", "quorate-system", "quorate-operator");
    install(&helm, &["upgrade"], &["--set=replicaCount=3"]).unwrap();
    assert_eq!(deployment()["spec"]["replicas"], 3);
    // Without a node, the Job of the withdrawal would never end.
    helm.run(&["uninstall", "quorate", "-n", "quorate-system", "--no-hooks"])
        .unwrap();
    assert!(deployment().is_null());
    assert!(
        cluster
            .kubectl(&["get", "dcfg", "-A"])
            .unwrap()
            .contains("hello")
    );
}
