//! `startup: auto` chooses the hook only where that is safe.

use std::fs;

use clap::Parser;
use quorate_harness::helm::{Helm, chart};
use quorate_operator::options::Options;
use serde_json::{Value, json};

use super::{
    SERVED, UNSERVED, cluster_with_injection, create, plugin, pod, rendered, sidecar, table,
};

const NEW_NODES: &str = "--set=injection.minNodeVersion=1.35";
const OTHER_IMAGE: &str = "--set=sidecar.image.tag=v9";
/// `--reuse-values` keeps this default of an earlier chart.
const PROBE: &str = "--set=injection.defaults.startup=probe";

#[test]
fn the_versions_decide_how_pods_start() {
    let helm = Helm::new(None).unwrap();
    for (server, values, automatic) in [
        ("1.37.2", &[][..], ""),
        ("1.37.2", &[NEW_NODES], "hook"),
        ("v1.38.0-gke.1", &[], ""),
        ("v1.38.0-gke.1", &[NEW_NODES], "hook"),
        ("1.34.0", &[NEW_NODES], ""),
        ("1.38.0", &["--set=injection.minNodeVersion=v1.34.9"], ""),
        ("1.38.0", &[NEW_NODES, OTHER_IMAGE], "hook"),
        (
            "1.38.0",
            &[PROBE, "--set=injection.minNodeVersion=null"],
            "",
        ),
        ("1.37.2", &["--set=injection.defaults.startup=null"], ""),
    ] {
        let fixed = [
            "--show-only=templates/operator-deployment.yaml",
            "--set=injection.mode=webhook",
            "--kube-version",
            server,
        ];
        let manifest = helm.template(&[&fixed, values].concat()).unwrap();
        let deployment: Value = serde_yaml::from_str(&manifest).unwrap();
        let arguments = deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array();
        let arguments = arguments.unwrap().iter().filter_map(Value::as_str);
        let options = Options::try_parse_from(["operator"].into_iter().chain(arguments)).unwrap();
        let parameters = options.webhook().unwrap().parameters;
        let found = ["startup", "auto-startup"].map(|name| parameters.get(name));
        assert_eq!(found, ["probe", automatic], "{server} {values:?}");
    }
}

#[test]
fn the_notes_name_the_value_for_a_faster_start() {
    let (helm, chart) = (Helm::new(None).unwrap(), chart().display().to_string());
    for (values, expected) in [
        (&[][..], "minNodeVersion=1.35"),
        (&[NEW_NODES], ""),
        (&[NEW_NODES, OTHER_IMAGE], ""),
        (&[NEW_NODES, PROBE], "startup=auto"),
    ] {
        let install = ["install", "quorate", &chart, "--dry-run=client"];
        let output = helm.run(&[&install, values].concat()).unwrap();
        let notes = output.split_once("\nNOTES:").unwrap().1;
        for advice in ["minNodeVersion=1.35", "startup=auto"] {
            assert_eq!(notes.contains(advice), advice == expected, "{notes}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_injectors_choose_the_hook_alike() {
    let cluster = cluster_with_injection(&[NEW_NODES]).await;
    let file = cluster.folder().join("parameters.yaml");
    fs::write(&file, rendered(&["parameters"], &[NEW_NODES])).unwrap();
    let parameters = format!("--params={}", file.display());
    let by_probe = pod("by-probe", &[("config", "web"), ("startup", "probe")]);
    let mut cases = table();
    cases
        .retain(|(name, _, expected)| sidecar(expected).is_some() && !name.starts_with("injected"));
    cases.push(("by-probe".into(), by_probe, Value::Null));
    let mut with_probe = Vec::new();
    for (name, manifest, _) in cases {
        let by_policy = create(&cluster, SERVED, &manifest).unwrap();
        let by_plugin = plugin(&manifest, &[&parameters]).unwrap();
        assert_eq!(
            by_policy,
            create(&cluster, UNSERVED, &by_plugin).unwrap(),
            "{name}"
        );
        if sidecar(&by_policy).unwrap()["startupProbe"].is_object() {
            with_probe.push(name);
        } else {
            let first = &by_policy["spec"]["containers"][0]["env"][0];
            assert_eq!(first["name"], "QUORATE_STARTED", "{name}");
        }
    }
    assert_eq!(
        with_probe,
        [
            "replaced-apart",
            "replaced-companion",
            "replaced-private",
            "replaced",
            "by-probe"
        ]
    );

    let plain = pod("plain", &[("config", "web")]);
    // An injected pod stays valid where the probe would be chosen.
    let mut injected: Value =
        serde_yaml::from_str(&plugin(&plain, &[&parameters]).unwrap()).unwrap();
    injected["metadata"]["annotations"]["quorate.io/startup"] = json!("probe");
    plugin(&injected.to_string(), &[]).unwrap();
    create(&cluster, SERVED, &injected.to_string()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_with_another_tag_gets_the_same_injection() {
    let cluster = cluster_with_injection(&[OTHER_IMAGE]).await;
    let ours = concat!("quorate-sidecar:", env!("CARGO_PKG_VERSION"));
    let manifest = pod("web", &[("config", "web"), ("mount.web", "/etc/web")]);
    let with_ours = plugin(&manifest, &[]).unwrap();
    assert!(with_ours.contains(ours) && with_ours.contains(".mounts/web"));
    let expected = with_ours.replace(ours, "quorate-sidecar:v9");
    let by_plugin = plugin(&manifest, &["--image=quorate/quorate-sidecar:v9"]).unwrap();
    assert_eq!(by_plugin, expected);
    assert_eq!(
        create(&cluster, SERVED, &manifest).unwrap(),
        create(&cluster, UNSERVED, &expected).unwrap()
    );
}
