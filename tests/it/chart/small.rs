//! The installation of protection alone, and what the first page says of `make install`.

use std::fs;

use quorate_harness::cluster::root;
use serde_json::{Value, json};

use super::content::rendered;

pub const VALUES: &str = concat!(
    "--values=",
    env!("CARGO_MANIFEST_DIR"),
    "/../charts/quorate/values-protection.yaml"
);

#[test]
fn the_first_page_counts_what_is_installed() {
    let objects = rendered(&["--no-hooks", "--kube-version=1.36.0"]);
    let count = |kind: &str| {
        objects
            .iter()
            .filter(|object| object["kind"] == kind)
            .count()
    };
    let webhooks: Vec<_> = (objects
        .iter()
        .filter_map(|object| object["webhooks"].as_array()))
    .flatten()
    .collect();
    let page = fs::read_to_string(root().join("docs/start/install.md")).unwrap();
    for claim in [
        format!(" {} objects", objects.len()),
        format!("| {} webhooks", webhooks.len()),
        format!(
            "| {} admission policies",
            count("ValidatingAdmissionPolicy") + count("MutatingAdmissionPolicy")
        ),
        format!("| {} CRDs", count("CustomResourceDefinition")),
        format!("| {} roles", count("Role") + count("ClusterRole")),
    ] {
        assert!(page.contains(&claim), "the page does not say {claim:?}");
    }
    for webhook in webhooks {
        assert_eq!(webhook["failurePolicy"], "Ignore");
        assert!(webhook["timeoutSeconds"].as_u64() <= Some(5));
    }
}

#[test]
fn the_small_operator_lacks_the_other_rights() {
    let has_rights = |values: &str| {
        let objects = rendered(&[values, "--show-only=templates/operator-rbac.yaml"]);
        let role = objects
            .iter()
            .find(|object| object["kind"] == "ClusterRole")
            .unwrap();
        [
            "rolebindings",
            "leases",
            "nodes",
            "queueitems",
            "acceptors",
            "clusterquorums",
        ]
        .map(|resource| role["rules"].to_string().contains(resource))
    };
    assert_eq!(has_rights(VALUES), [false; 6]);
    assert_eq!(has_rights("--set=protection.enabled=true"), [true; 6]);
}

fn operator(values: &str) -> Value {
    let only = "--show-only=templates/operator-deployment.yaml";
    rendered(&[VALUES, only, "--set", values])[0]["spec"]["template"]["spec"]["containers"][0]
        .take()
}

#[test]
fn the_hosts_network_avoids_the_ports_of_nodes() {
    for (values, expected) in [
        ("hostNetwork=false", [8080, 10250]),
        ("hostNetwork=true", [10272, 10271]),
        (
            "hostNetwork=true,metrics.port=9001,injection.webhook.port=9002",
            [9001, 9002],
        ),
    ] {
        let container = operator(values);
        assert_eq!(
            [0, 1].map(|index| container["ports"][index]["containerPort"].clone()),
            expected
        );
    }
}

#[test]
fn the_proxy_of_notifications_reaches_the_operator() {
    let proxy = |values: &str| {
        let variables = operator(values)["env"].as_array().unwrap().clone();
        json!(
            variables
                .iter()
                .find(|variable| variable["name"] == "QUORATE_NOTIFY_PROXY")
        )
    };
    assert_eq!(
        proxy("notifications.proxy=http://proxy:3128")["value"],
        "http://proxy:3128"
    );
    let secret = "notifications.secretRef.name=chat";
    assert_eq!(proxy(secret), Value::Null);
    let from_secret = proxy(&format!("{secret},notifications.secretRef.proxyKey=via"));
    assert_eq!(from_secret["valueFrom"]["secretKeyRef"]["key"], "via");
}

/// Argo CD renders a chart with the kinds of its cluster, and without its objects.
#[test]
fn without_lookups_only_false_starts_a_withdrawal() {
    for (values, jobs) in [
        ("protection.enabled=false", 1),
        ("protection.enabled=true", 0),
        ("replicaCount=1", 0),
    ] {
        let objects = rendered(&["--no-hooks", "--set", values]);
        assert_eq!(
            objects
                .iter()
                .filter(|object| object["kind"] == "Job")
                .count(),
            jobs,
            "{values}"
        );
    }
}

#[test]
fn the_withdrawal_runs_wherever_the_operator_does() {
    let hardened = [
        "--set=hostNetwork=true,priorityClassName=high,networkPolicy.enabled=true,networkPolicy.egress.enabled=true",
        r#"--set-json=podAnnotations={"team": "a", "container.apparmor.security.beta.kubernetes.io/operator": "runtime/default"}"#,
        r#"--set-json=affinity={"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}, "podAntiAffinity": {}}"#,
        r#"--set-json=extraEnv=[{"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}}]"#,
    ];
    for switch in [
        "--set=protection.enabled=true",
        "--set=protection.enabled=false",
    ] {
        let objects = rendered(&[&hardened[..], &[switch]].concat());
        let both = |kinds: [&str; 2]| {
            [
                (kinds[0], "quorate-operator"),
                (kinds[1], "quorate-withdrawal"),
            ]
            .map(|(kind, name)| {
                let is_it = |object: &&Value| {
                    object["kind"] == kind
                        && object["metadata"]["name"]
                            .as_str()
                            .unwrap()
                            .starts_with(name)
                };
                &objects.iter().find(is_it).unwrap()["spec"]
            })
        };
        let [operator, job] = both(["Deployment", "Job"]).map(|spec| &spec["template"]);
        for field in [
            "/metadata/annotations/team",
            "/spec/affinity/nodeAffinity",
            "/spec/dnsPolicy",
            "/spec/priorityClassName",
        ] {
            assert_eq!(
                job.pointer(field).unwrap(),
                operator.pointer(field).unwrap()
            );
        }
        assert!(job["spec"]["affinity"]["podAntiAffinity"].is_null());
        assert!(job["metadata"]["annotations"]["container.apparmor.security.beta.kubernetes.io/withdrawal"].is_string());
        assert_eq!(
            job["spec"]["containers"][0]["env"][1]["valueFrom"]["secretKeyRef"]["optional"],
            true
        );
        let [of_operator, of_job] = both(["NetworkPolicy"; 2]);
        assert!(of_job["egress"].is_array() && of_job["egress"] == of_operator["egress"]);
        for (key, value) in of_job["podSelector"]["matchLabels"].as_object().unwrap() {
            assert_eq!(job["metadata"]["labels"][key], *value);
        }
    }
}
