//! The deprecated names of values.

use std::fs;

use quorate_harness::helm::Helm;
use serde_json::Value;

use super::install::install;

#[test]
fn deprecated_values_render_as_their_successors() {
    let cases: Value = serde_yaml::from_str(include_str!("aliases.yaml")).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    for helm in [Helm::new(None).unwrap(), Helm::version_3(None).unwrap()] {
        let render = |names: &str| {
            fs::write(&file, cases[names].to_string()).unwrap();
            let values = format!("--values={}", file.path().display());
            helm.template(&["--kube-version=1.37.0", &values]).unwrap()
        };
        let deprecated = render("deprecated");
        assert!(deprecated.contains("replicas: 3"));
        assert_eq!(deprecated, render("current"));
    }
}

#[test]
fn the_notes_name_the_successor_of_a_value() {
    const INJECTION: &str = "quorate-injection-namespaces";
    let (helm, command) = (Helm::new(None).unwrap(), ["install", "--dry-run=client"]);
    let output = install(&helm, &command, &["--set=injection.enabled=false"]).unwrap();
    assert!(output.contains("injection.enabled is now injection.mode"));
    assert!(!output.contains(INJECTION));
    let control = install(&helm, &command, &[]).unwrap();
    assert!(control.contains(INJECTION) && !control.contains("values are deprecated"));
}

#[test]
fn ambiguous_deprecated_values_are_rejected() {
    let helm = Helm::new(None).unwrap();
    for (values, expected) in [
        (
            "operator.replicas=3,replicaCount=4",
            "set only replicaCount",
        ),
        (
            "operator.replicas=3,image.registry=example.com",
            "sidecar.image.registry",
        ),
        ("operator.replicas=0", "minimum"),
    ] {
        let error = helm.template(&["--set", values]).unwrap_err().to_string();
        assert!(error.contains(expected), "{values}: {error}");
    }
    helm.template(&["--set=operator.replicas=3,replicaCount=3"])
        .unwrap();
}

#[test]
fn an_upgrade_keeps_the_cluster_sets() {
    let helm = Helm::new(None).unwrap();
    let options = ["-a=quorate.io/v1alpha1/ClusterSet", "--set=crds.keep=false"];
    let manifest = helm.template(&options).unwrap();
    assert!(manifest.contains("name: clustersets.quorate.io"));
}
