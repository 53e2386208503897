//! What a release names, and who can tamper with it.

use std::{fs, process::Command};

use quorate_harness::cluster::root;
use serde_json::Value;

fn release(arguments: &[&str]) -> Result<(), String> {
    let output = Command::new(root().join("charts/release.sh"))
        .args(arguments)
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    output.status.success().then_some(()).ok_or(errors)
}

#[test]
fn a_release_names_its_images_by_digest() {
    release(&["check", env!("CARGO_PKG_VERSION")]).unwrap();
    release(&["check", "99.0.0"]).unwrap_err();
    let out = tempfile::tempdir().unwrap();
    let [operator, sidecar] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
    let folder = out.path().to_str().unwrap();
    release(&["package", folder, "example.com/q", &operator, &sidecar]).unwrap();
    // Helm has rendered the manifest from the packaged chart.
    let manifest = fs::read_to_string(out.path().join("quorate.yaml")).unwrap();
    for (name, digest) in [("operator", operator), ("sidecar", sidecar)] {
        let image = format!("example.com/q/quorate/quorate-{name}@{digest}");
        assert!(manifest.contains(&image), "no {image}");
        assert!(!manifest.contains(&format!("/quorate-{name}:")));
    }
}

/// Returns how code of others could get at a workflow's credentials.
fn weaknesses(text: &str) -> Vec<String> {
    let workflow: Value = serde_yaml::from_str(text).unwrap();
    let has = |value: &Value, part: &str| value.to_string().contains(part);
    let mut found = Vec::new();
    for (name, job) in workflow["jobs"].as_object().unwrap() {
        let mut report =
            |is_so: bool, what: &str| found.extend(is_so.then(|| format!("{name}: {what}")));
        let builds = ["cargo ", "make ", "static.sh", ".ci/run"]
            .iter()
            .any(|command| has(job, command));
        let writes = has(job, "secrets.")
            || has(&job["permissions"], "write")
            || has(&workflow["permissions"], "write");
        report(builds && writes, "builds with credentials");
        report(
            has(&workflow["env"], "secrets.") || has(&job["env"], "secrets."),
            "secret in all steps",
        );
        for step in job["steps"].as_array().unwrap() {
            let version = step["uses"]
                .as_str()
                .and_then(|action| action.split('@').nth(1));
            report(
                version.is_some_and(|commit| commit.len() != 40),
                "unpinned action",
            );
            report(
                has(step, "REGISTRY_TOKEN") && step["id"] != "push",
                "token outside of a push",
            );
            report(
                has(step, "cargo ") && !has(step, "--locked"),
                "unlocked dependencies",
            );
        }
    }
    found
}

#[test]
fn workflows_give_no_credentials_to_foreign_code() {
    for file in fs::read_dir(root().join(".github/workflows")).unwrap() {
        let text = fs::read_to_string(file.unwrap().path()).unwrap();
        assert_eq!(weaknesses(&text), [""; 0]);
    }
    // Negative control.
    let careless = "{env: {A: secrets.A}, jobs: {a: {steps: [{uses: a@v4}, {run: cargo build secrets.REGISTRY_TOKEN}]}}}";
    assert_eq!(weaknesses(careless).len(), 5);
}
