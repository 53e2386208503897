//! With every value toggle, the chart lints and renders, and a real API server accepts the result.

use std::{collections::HashSet, fs, process::Command};

use quorate_harness::{
    Cluster,
    cluster::root,
    helm::{Helm, chart},
    process::output_for,
};
use serde_json::Value;

use crate::chart::values::defaults;

/// The values that a toggle requires.
const REQUIRED_WITH: &[(&str, &str)] = &[("serviceAccount.create", "serviceAccount.name=mine")];

/// A name and the arguments of Helm that set the values.
type Row = (String, Vec<String>);

/// Returns the defaults, each switch of values.yaml inverted, so that none is forgotten, and the
/// files in ci/ for all other values.
fn rows() -> Vec<Row> {
    let mut rows = vec![("defaults".to_owned(), Vec::new())];
    switches(&defaults(), "", &mut rows);
    for file in fs::read_dir(chart().join("ci")).unwrap() {
        let path = file.unwrap().path().display().to_string();
        rows.push((path.clone(), vec!["--values".into(), path]));
    }
    rows.push(("hardened".into(), vec![hardened()]));
    for state in ["true", "false"] {
        let switch = format!("--set=protection.enabled={state}");
        rows.push((switch.clone(), vec![super::small::VALUES.into(), switch]));
    }
    rows
}

fn hardened() -> String {
    format!(
        "--values={}",
        chart().join("values-hardened.yaml").display()
    )
}

fn switches(values: &Value, prefix: &str, rows: &mut Vec<Row>) {
    for (name, value) in values.as_object().into_iter().flatten() {
        let path = format!("{prefix}{name}");
        // These violate the Pod Security of the test's namespace.
        if name.to_lowercase().ends_with("securitycontext") || name == "hostNetwork" {
            continue;
        }
        if let Some(on) = value.as_bool() {
            let flipped = format!("{path}={}", !on);
            let companion = REQUIRED_WITH
                .iter()
                .find(|(of, _)| *of == path)
                .map(|(_, needs)| (*needs).to_owned());
            let sets = [Some(flipped.clone()), companion].into_iter().flatten();
            rows.push((
                flipped,
                sets.flat_map(|set| ["--set".to_owned(), set]).collect(),
            ));
        }
        switches(value, &format!("{path}."), rows);
    }
}

/// Runs `kubectl apply --dry-run=server` and treats every warning as an error: unknown or
/// deprecated fields, pods that violate Pod Security, and invalid policy expressions.
fn try_out(cluster: &Cluster, manifest: &str) -> Result<(), String> {
    let mut kubectl = Command::new(cluster.kubectl_path());
    kubectl
        .arg("--kubeconfig")
        .arg(cluster.kubeconfig(0))
        .args([
            "apply",
            "--dry-run=server",
            "--validate=strict",
            "--warnings-as-errors",
            "-f",
            "-",
        ]);
    let output = output_for(&mut kubectl, manifest).unwrap();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() && errors.is_empty() {
        Ok(())
    } else {
        Err(errors)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_server_accepts_every_value_toggle() {
    let (cluster, helm) = (Cluster::start().await.unwrap(), Helm::new(None).unwrap());
    let apply = |path: &str| {
        cluster
            .kubectl(&["apply", "-f", &root().join(path).display().to_string()])
            .unwrap()
    };
    // The CRD accepts the DistributedConfig of `helm test`.
    for (file, _) in quorate_crds::crd_documents().unwrap() {
        apply(&format!("crds/{file}"));
    }
    apply("tests/it/chart/prerequisites.yaml");
    apply("docs/examples/networkpolicy-sidecar.yaml");
    apply("docs/examples/networkpolicy-sidecar-egress.yaml");
    let established = ["wait", "--for=condition=Established", "--timeout=60s"];
    cluster
        .kubectl(&[&established[..], &["crd", "--all"]].concat())
        .unwrap();

    let rows = rows();
    assert!(rows.len() > 15, "{rows:?}");
    let mut tried = HashSet::new();
    for (name, arguments) in rows {
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let chart = chart().display().to_string();
        helm.run(&[&["lint", "--strict", "--quiet", &chart], &arguments[..]].concat())
            .unwrap();
        let manifest = helm.template(&arguments).unwrap();
        // Dry runs are independent, and compiling the policies is slow. So each text is sent once.
        let mut documents: Vec<_> = manifest.split("\n---\n").collect();
        documents.retain(|text| text.contains("\nkind: ") && tried.insert((*text).to_owned()));
        if !documents.is_empty() {
            try_out(&cluster, &documents.join("\n---\n"))
                .unwrap_or_else(|errors| panic!("{name}: {errors}"));
        }
    }

    // Negative control: invalid manifests fail.
    let manifest = helm.template(&[]).unwrap();
    for (good, bad, expected) in [
        (
            "readOnlyRootFilesystem: true",
            "readonlyRootFilesystem: true",
            "unknown field",
        ),
        ("- ALL", "- CHOWN", "PodSecurity"),
        (
            "maxUnavailable: 1",
            "maxUnavailable: -1",
            "must be greater than or equal to 0",
        ),
    ] {
        let errors = try_out(&cluster, &manifest.replace(good, bad)).unwrap_err();
        assert!(errors.contains(expected), "{bad}: {errors}");
    }
}

#[test]
fn hardened_values_close_what_defaults_leave_open() {
    let openings = |arguments: &[&str]| {
        let manifest = Helm::new(None).unwrap().template(arguments).unwrap();
        let objects: Vec<Value> = manifest
            .split("\n---\n")
            .map(|text| serde_yaml::from_str(text).unwrap())
            .collect();
        let of = |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
        let mut pods = of("Deployment")
            .map(|one| &one["spec"]["template"])
            .chain(of("Pod"));
        let is_unlimited = |pod: &Value| {
            let resources = &pod["spec"]["containers"][0]["resources"];
            [
                "/limits/cpu",
                "/limits/memory",
                "/requests/cpu",
                "/requests/memory",
            ]
            .iter()
            .any(|at| resources.pointer(at).is_none())
        };
        let is_bound = |role: &&Value| {
            of("ClusterRoleBinding")
                .any(|binding| binding["roleRef"]["name"] == role["metadata"]["name"])
        };
        [
            pods.any(is_unlimited),
            of("ClusterRole")
                .filter(is_bound)
                .any(|role| role["rules"].to_string().contains("secrets")),
            of("NetworkPolicy").all(|policy| policy["spec"]["egress"].is_null()),
            !manifest.contains("\"--allowed-destinations=\""),
        ]
    };
    assert_eq!(openings(&[&hardened()]), [false; 4]);
    assert_eq!(openings(&[]), [true; 4]);
}
