//! The policy or webhook that warns of a workload, and the plugin, say the same.

use std::process::Command;

use quorate_harness::{Cluster, process::output_for, programs::path_of, wait::wait_for};
use serde_json::{Value, json};

use super::{SERVED, table, text};

/// What gives the warnings of an installation.
#[derive(Clone, Copy, PartialEq)]
pub enum Source {
    Policy,
    Webhook,
}

/// Returns the warnings that a program prints for a manifest.
fn warnings(command: &mut Command, manifest: &str, source: Source) -> Vec<String> {
    let output = output_for(command, manifest).unwrap();
    let errors = text(&output.stderr);
    assert!(output.status.success(), "{errors}");
    // The API server adds these words to the warnings of a policy.
    assert!(
        source == Source::Policy || !errors.contains("Validation failed"),
        "{errors}"
    );
    let mut warnings: Vec<_> = errors
        .lines()
        .flat_map(|line| line.split("; "))
        .filter_map(|part| Some(part[part.find("quorate.io/")?..].to_owned()))
        .collect();
    warnings.sort();
    warnings
}

pub fn admission_and_plugin_warn_alike(cluster: &Cluster, source: Source) {
    let (sub_path, owner) = ("volume.web is mounted by subPath", "gives files of");
    let pinned = ("watches-files: \"true\"", "revision.web: \"7\"");
    let spared = ("group-as: fsGroup", "order: first");
    let unreplaced = ("quorate.io/volume.", "example.com/volume.");
    let token = "can read with the pod's token";
    let without_token = ("spec:\n", "spec:\n  automountServiceAccountToken: false\n");
    let cases: [(_, _, &[&str]); 13] = [
        ("plain", ("", ""), &[]),
        ("guaranteed", ("", ""), &[]),
        ("guaranteed", ("80Mi", "160Mi"), &["Burstable"]),
        ("guaranteed-small", ("", ""), &["Burstable"]),
        ("guaranteed-chosen", ("", ""), &[]),
        ("replaced", ("", ""), &[owner, token, sub_path]),
        ("replaced", without_token, &[owner, sub_path]),
        ("replaced", pinned, &["volume.tls gives", token]),
        ("replaced", unreplaced, &[]),
        ("replaced-private", ("", ""), &[owner]),
        ("replaced-private", ("1000", "999"), &[]),
        ("replaced-companion", spared, &[owner, sub_path]),
        (
            "replaced-companion",
            ("", ""),
            &["fsGroup", owner, sub_path],
        ),
    ];
    let (table, kubeconfig) = (table(), cluster.kubeconfig(0));
    for (name, (from, to), expected) in cases {
        let (_, pod, _) = table.iter().find(|(other, ..)| other == name).unwrap();
        let pod: Value = serde_yaml::from_str(&pod.replace(from, to)).unwrap();
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"selector": {"matchLabels": {"app": "web"}},
                     "template": {"metadata": pod["metadata"], "spec": pod["spec"]}},
        })
        .to_string();
        let mut kubectl = Command::new(cluster.kubectl_path());
        kubectl.arg("--kubeconfig").arg(&kubeconfig);
        kubectl.args(["create", "-n", SERVED, "--dry-run=server", "-f", "-"]);
        let mut plugin = Command::new(path_of("kubectl-quorate").unwrap());
        plugin.args(["inject", "-f", "-"]);
        let found = warnings(&mut kubectl, &deployment, source);
        assert_eq!(found, warnings(&mut plugin, &deployment, source), "{name}");
        assert_eq!(found.len(), expected.len(), "{name}: {found:?}");
        for (warning, part) in found.iter().zip(expected) {
            assert!(warning.contains(part), "{name}: {warning}");
        }
    }
}

pub fn risky_takeovers_get_warnings(cluster: &Cluster, source: Source) {
    let apply = |labels: Value, check: &str, strategy: &str| {
        let annotations = json!({"quorate.io/config": "web", "quorate.io/check-container": "app",
            "quorate.io/check-command": check});
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": strategy.to_lowercase()},
            "spec": {"replicas": 0, "strategy": {"type": strategy},
                     "selector": {"matchLabels": {"app": "risky"}},
                     "template": {"metadata": {"labels": labels, "annotations": annotations},
                                  "spec": {"containers": [{"name": "app", "image": "app"}]}}},
        });
        let mut kubectl = Command::new(cluster.kubectl_path());
        kubectl.arg("--kubeconfig").arg(cluster.kubeconfig(0));
        kubectl.args(["apply", "-n", SERVED, "-f", "-"]);
        warnings(&mut kubectl, &deployment.to_string(), source).concat()
    };
    let labelled = || json!({"app": "risky", "quorate.io/inject": "true"});
    assert_eq!(apply(labelled(), "one", "Recreate"), "");
    assert!(apply(labelled(), "two", "Recreate").contains("ends the old pods first"));
    assert_eq!(apply(labelled(), "one", "RollingUpdate"), "");
    assert_eq!(apply(labelled(), "two", "RollingUpdate"), "");
    // The command has not changed, and the pods need no label.
    assert_eq!(apply(json!({"app": "risky"}), "two", "Recreate"), "");
}

pub fn pods_that_will_lack_a_sidecar_are_warned_of(cluster: &Cluster, source: Source) {
    let (inject, config) = ("quorate.io/inject", "quorate.io/config");
    for (namespace, label, annotation, expected) in [
        (SERVED, inject, "other", "config is missing"),
        (SERVED, "other", config, ""),
        (SERVED, inject, "quorate.io/api", ""),
        ("kube-system", "other", config, "also need the label"),
        ("kube-system", inject, config, ""),
    ] {
        let template = |restart: &str| {
            json!({
                "metadata": {"labels": {label: "true"}, "annotations": {annotation: "unix"}},
                "spec": {"restartPolicy": restart, "containers": [{"name": "a", "image": "a"}]},
            })
        };
        let job = json!({"template": template("Never")});
        let cron_job = json!({"schedule": "@daily", "jobTemplate": {"spec": job}});
        let deployment =
            json!({"selector": {"matchLabels": {label: "true"}}, "template": template("Always")});
        for (version, kind, spec) in [
            ("apps/v1", "Deployment", deployment),
            ("batch/v1", "Job", job),
            ("batch/v1", "CronJob", cron_job),
        ] {
            let workload = json!({"apiVersion": version, "kind": kind,
                "metadata": {"name": "half"}, "spec": spec});
            let mut kubectl = Command::new(cluster.kubectl_path());
            kubectl.arg("--kubeconfig").arg(cluster.kubeconfig(0));
            kubectl.args(["create", "-n", namespace, "--dry-run=server", "-f", "-"]);
            let found = warnings(&mut kubectl, &workload.to_string(), source).concat();
            assert!(found.contains(expected), "{kind}: {found}");
            assert_eq!(found.is_empty(), expected.is_empty(), "{kind}: {found}");
        }
    }
}

/// The webhook fails open, so only a warning shows that the API server trusts it.
pub async fn until_the_webhook_warns(cluster: &Cluster) {
    let annotations = json!({"quorate.io/protect": "maybe"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "probe", "annotations": annotations},
        "spec": {"containers": [{"name": "app", "image": "app"}]}});
    let warned = wait_for("a warning of the webhook", || async {
        let mut kubectl = Command::new(cluster.kubectl_path());
        kubectl.arg("--kubeconfig").arg(cluster.kubeconfig(0));
        kubectl.args(["create", "-n", SERVED, "--dry-run=server", "-f", "-"]);
        let found = warnings(&mut kubectl, &pod.to_string(), Source::Webhook);
        (!found.is_empty())
            .then_some(())
            .ok_or_else(|| "none".to_owned())
    });
    warned.await.unwrap();
}
