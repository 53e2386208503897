//! What a release names, and who can tamper with it.

use std::{fs, path::Path, process::Command};

use quorate_harness::{cluster::root, images::Image, tools};
use serde_json::Value;

/// Runs commands in a folder, and returns their output.
fn shell(folder: &Path, commands: &str) -> String {
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", commands])
        .env("release", root().join("hack/release/release.sh"))
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{commands}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn a_release_has_no_features_of_tests() {
    let test_features = |packages: &str| {
        let tree =
            format!("cargo tree --locked --offline -e normal --format '{{p}} {{f}}' {packages}");
        let tree = shell(root(), &tree);
        ["test-util", "simulation"].map(|part| tree.contains(part))
    };
    let script = fs::read_to_string(root().join("hack/release/static.sh")).unwrap();
    let (_, rest) = script.split_once("\npackages=(").unwrap();
    let (shipped, _) = rest.split_once(')').unwrap();
    assert_eq!(test_features(shipped), [false; 2]);
    assert_eq!(test_features("--workspace"), [true; 2]);
}

#[test]
fn a_release_names_its_images_by_digest() {
    tools::debian("skopeo").unwrap();
    tools::debian("jq").unwrap();
    tools::script(
        "hack/release/release.sh",
        &["check", env!("CARGO_PKG_VERSION")],
    )
    .unwrap();
    tools::script("hack/release/release.sh", &["check", "99.0.0"]).unwrap_err();
    let folder = tempfile::tempdir().unwrap();
    let run = |commands: &str| shell(folder.path(), commands);
    for name in ["operator", "sidecar"] {
        for architecture in ["amd64", "arm64"] {
            let mut image = Image::default();
            image.architecture = architecture;
            image.set("User", format!("{name}-{architecture}").into());
            let path = format!("parts/{architecture}/quorate-{name}.tar");
            image.write(name, &folder.path().join(path)).unwrap();
        }
    }
    run(r#""$release" index parts out
        echo plugin >out/kubectl-quorate-windows-amd64.tar.gz
        "$release" package out example.com/q"#);
    let readme = run("tar -xOf out/quorate-*.tgz quorate/README.md");
    assert!(readme.contains("oci://example.com/q/charts"), "{readme}");
    assert!(!readme.contains("released yet"), "{readme}");
    for name in ["quorate", "quorate-webhook"] {
        let manifest = run(&format!("cat out/{name}.yaml"));
        assert!(manifest.contains("- --protect-workloads"), "{name}");
        assert!(!manifest.contains("imagePullPolicy: Never"), "{name}");
    }
    // Helm has rendered the manifest from the packaged chart.
    let manifest = run("cat out/quorate.yaml");
    for name in ["operator", "sidecar"] {
        let inspect = format!("skopeo inspect oci-archive:out/quorate-{name}.tar");
        let digest = run(&format!("{inspect} --raw | sha256sum | cut -c -64"));
        let image = format!("example.com/q/quorate/quorate-{name}@sha256:{digest}");
        assert!(manifest.contains(&image), "no {image}");
        assert!(!manifest.contains(&format!("/quorate-{name}:")));
        for architecture in ["amd64", "arm64"] {
            let chosen = run(&format!(
                "{inspect} --config --override-arch {architecture}"
            ));
            assert!(chosen.contains(&format!("{name}-{architecture}")));
        }
    }
    let krew: Value = serde_yaml::from_str(&run("cat out/krew.yaml")).unwrap();
    let windows = &krew["spec"]["platforms"][0];
    assert_eq!(windows["selector"]["matchLabels"]["os"], "windows");
    assert_eq!(windows["bin"], "kubectl-quorate.exe");
    assert_eq!(
        windows["sha256"],
        run("echo plugin | sha256sum | cut -c -64")
    );
}

#[test]
fn a_release_stops_early_at_a_wrong_setting() {
    let settings =
        |registry, home| tools::script("hack/release/release.sh", &["settings", registry, home]);
    let home = env!("CARGO_PKG_REPOSITORY");
    settings("example.com:5000/team", home).unwrap();
    for registry in [
        "",
        "team",
        "docker.io/team",
        "example.com/",
        "example.com/Team",
        "https://example.com",
    ] {
        let error = settings(registry, home).unwrap_err().to_string();
        assert!(error.contains("REGISTRY"), "{error}");
    }
    let error = settings("example.com", "https://example.com/fork").unwrap_err();
    assert!(error.to_string().contains(home), "{error}");
}

#[test]
fn raising_the_version_leaves_no_old_one() {
    let folder = tempfile::tempdir().unwrap();
    let run = |commands: &str| shell(folder.path(), commands);
    run(&format!(
        "(cd '{}' && git ls-files -z | tar -c --null --ignore-failed-read -T -) | tar -x
        git init --quiet && git add .
        hack/release/version.py 98.7.6 && hack/release/version.py next
        hack/release/release.sh check 98.8.0
        cargo tree --locked --offline --workspace --depth 0",
        root().display()
    ));
    let images_and_charts = run(
        r"git grep -hoP 'quorate\S*[-:]\K\d+\.\d+\.\d+' -- '*.md' '*.yaml' \
        '*Containerfile' ':!CHANGELOG.md' | sort -u",
    );
    assert_eq!(images_and_charts, "98.8.0");
}

/// Returns how code of others could get at a workflow's credentials.
fn weaknesses(text: &str) -> Vec<String> {
    let workflow: Value = serde_yaml::from_str(text).unwrap();
    let has = |value: &Value, part: &str| value.to_string().contains(part);
    let mut found = Vec::new();
    for (name, job) in workflow["jobs"].as_object().unwrap() {
        let mut report =
            |is_so: bool, what: &str| found.extend(is_so.then(|| format!("{name}: {what}")));
        let builds = ["cargo ", "make ", "static.sh", "build.sh", ".ci/run"]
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

#[test]
fn a_clone_builds_the_images_of_a_release() {
    let read = |path: &str| fs::read_to_string(root().join(path)).unwrap();
    for file in ["Containerfile", "hack/install/Containerfile"] {
        let stages = read(file).replace("--from=build /programs/", "");
        for part in ["operator", "sidecar"] {
            let released = read(&format!("{part}/Containerfile"));
            let (_, instructions) = released.split_once("FROM scratch\n").unwrap();
            assert!(
                stages.contains(&format!("FROM scratch AS {part}\n{instructions}")),
                "{part}"
            );
        }
        let toolchain = read("rust-toolchain.toml");
        let version = toolchain.split('"').nth(1).unwrap();
        assert!(stages.contains(&format!("/rust:{version}-")), "{version}");
    }
}
