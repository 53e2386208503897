//! The real plugin, with its worker process, on costly input.

use std::process::Command;

use quorate_harness::{costly, process::output_for};
use serde_json::json;

/// Returns the exit code, and all that was printed.
fn run(command: &str, variables: &[(&str, &str)], manifests: &str) -> (Option<i32>, String) {
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
    plugin
        .args([command, "-f", "-"])
        .envs(variables.iter().copied());
    let output = output_for(&mut plugin, manifests).unwrap();
    (
        output.status.code(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

fn config(template: &str) -> String {
    let spec = json!({"layers": [{"name": "l", "inline": {"x": "fine"}}], "files": [{"path": "f", "template": template}]});
    let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "z"}, "spec": spec});
    format!("---\n{config}\n")
}

#[test]
fn costly_configs_are_refused_beside_a_good_one() {
    for costly in costly::all() {
        let (code, text) = run(
            "render",
            &[],
            &(costly.manifests() + &config("all {{ x }}")),
        );
        assert_eq!(code, Some(3), "{}: {text}", costly.name);
        assert!(
            text.contains(costly.refusal) && text.contains("all fine"),
            "{}: {text}",
            costly.name
        );
    }
}

#[test]
fn a_raised_limit_admits_the_config() {
    let large = config("{% set big = x * 3000000 %}");
    let with = |mib| run("lint", &[("QUORATE_RESOLVER_MEMORY_MIB", mib)], &large);
    let (code, text) = with("8");
    assert_eq!(code, Some(3), "{text}");
    assert!(
        text.contains("file f: rendering it needs more than the limit of 8 MiB"),
        "{text}"
    );
    assert_eq!(with("64").0, Some(0));
}
