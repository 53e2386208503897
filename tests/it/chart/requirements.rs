//! How the chart adapts to what a cluster serves.

use clap::Parser;
use quorate_harness::helm::Helm;
use quorate_operator::options::Options;
use serde_json::Value;

const WEBHOOK: &str = "MutatingWebhookConfiguration";
const POLICY: &str = "MutatingAdmissionPolicy";

#[test]
fn discovery_chooses_the_mode_of_injection() {
    let helm = Helm::new(None).unwrap();
    let render = |mode: &str, version: &str, served: &[&str]| {
        let mut line = format!(
            "--set protection.enabled=false,injection.mode={mode} --kube-version {version}"
        );
        for kind in served {
            line += &format!(" --api-versions admissionregistration.k8s.io/v1/{kind}");
        }
        helm.template(&line.split(' ').collect::<Vec<_>>())
    };
    for (mode, version, served, expected) in [
        ("auto", "1.31.0", &[WEBHOOK, POLICY][..], Some(POLICY)),
        ("auto", "1.37.2", &[WEBHOOK], Some(WEBHOOK)),
        // Without a cluster, there is only the version.
        ("auto", "v1.36.2-gke.1014001", &[], Some(POLICY)),
        ("auto", "v1.35.9-eks-af3c1a9", &[], Some(WEBHOOK)),
        ("webhook", "1.37.2", &[WEBHOOK, POLICY], Some(WEBHOOK)),
        ("none", "1.31.0", &[], None),
    ] {
        let manifest = render(mode, version, served).unwrap();
        for kind in [WEBHOOK, POLICY] {
            let is_there = manifest.contains(&format!("\nkind: {kind}\n"));
            assert_eq!(is_there, expected == Some(kind), "{mode} {version} {kind}");
        }
        // No right and no port is left over in other modes.
        for part in ["quorate-webhook", "10250"] {
            assert_eq!(manifest.contains(part), expected == Some(WEBHOOK), "{part}");
        }
    }
    for (mode, version, remedy) in [
        ("policy", "1.35.0", "injection.mode=auto"),
        ("none", "1.30.0", "kubeVersion"),
    ] {
        let error = render(mode, version, &[]).unwrap_err().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
fn the_webhook_gets_the_values_and_the_platform() {
    for (api, id) in [("apps/v1", "65532"), ("security.openshift.io/v1", "")] {
        let manifest = Helm::new(None).unwrap().template(&[
            "--show-only=templates/operator-deployment.yaml",
            "--set=injection.mode=webhook,sidecar.image.tag=v9",
            "--api-versions",
            api,
        ]);
        let deployment: Value = serde_yaml::from_str(&manifest.unwrap()).unwrap();
        let arguments = deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array();
        let arguments = arguments.unwrap().iter().filter_map(Value::as_str);
        let options = Options::try_parse_from(["operator"].into_iter().chain(arguments)).unwrap();
        let parameters = options.webhook().unwrap().parameters;
        let found = ["image", "user", "group"].map(|name| parameters.get(name));
        assert_eq!(found, ["quorate/quorate-sidecar:v9", id, id]);
    }
}

#[test]
fn pods_without_ipv4_get_no_ipv4_address() {
    for mode in ["webhook", "policy"] {
        let has_ipv4 = |listen: &str| {
            let values = format!("--set=injection.mode={mode},injection.listen={listen}");
            let manifest = Helm::new(None).unwrap().template(&[&values]).unwrap();
            manifest.contains("0.0.0.0")
        };
        assert!(has_ipv4("0.0.0.0") && !has_ipv4("[::]"), "{mode}");
    }
}
