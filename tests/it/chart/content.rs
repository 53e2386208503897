//! The chart's content: generated CRDs, permissions with reasons, and runbooks.

use std::{collections::BTreeSet, fs};

use quorate_harness::{
    cluster::root,
    helm::{Helm, chart},
};
use serde_json::{Value, json};

/// Parses the documents of a manifest.
fn documents(manifest: &str) -> Vec<Value> {
    let documents = manifest
        .split("\n---")
        .map(|text| serde_yaml::from_str::<Value>(text).unwrap());
    documents.filter(|document| !document.is_null()).collect()
}

const EVERYTHING: &[&str] = &[
    "--values",
    concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../charts/quorate/ci/all-values.yaml"
    ),
];

pub fn rendered(arguments: &[&str]) -> Vec<Value> {
    documents(&Helm::new(None).unwrap().template(arguments).unwrap())
}

#[test]
fn the_chart_has_exactly_the_generated_crds() {
    let mut rendered = rendered(&["--show-only", "templates/crds.yaml"]);
    for crd in &rendered {
        let metadata = &crd["metadata"];
        assert_eq!(metadata["annotations"]["helm.sh/resource-policy"], "keep");
        assert_eq!(metadata["labels"]["app.kubernetes.io/name"], "quorate");
    }
    let mut expected: Vec<Value> = quorate_crds::crd_documents()
        .unwrap()
        .iter()
        .map(|(_, text)| serde_yaml::from_str(text).unwrap())
        .collect();
    // The chart adds its own annotations and labels.
    for crd in rendered.iter_mut().chain(&mut expected) {
        let metadata = crd["metadata"].as_object_mut().unwrap();
        assert!(metadata.remove("annotations").is_some() && metadata.remove("labels").is_some());
    }
    let by_name = |crds: &[Value]| {
        let mut texts: Vec<String> = crds.iter().map(ToString::to_string).collect();
        texts.sort();
        texts
    };
    assert_eq!(by_name(&rendered), by_name(&expected), "run `make crds`");
}

#[test]
fn a_package_holds_the_crds_and_no_sources() {
    let folder = tempfile::tempdir().unwrap();
    let (destination, chart) = (
        folder.path().display().to_string(),
        chart().display().to_string(),
    );
    let helm = Helm::new(None).unwrap();
    helm.run(&["package", &chart, "--destination", &destination])
        .unwrap();
    let package = fs::read_dir(folder.path())
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let listed = std::process::Command::new("tar")
        .arg("tf")
        .arg(&package)
        .output()
        .unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    assert!(
        listed.contains("quorate/files/crds/quorate.io_distributedconfigs.yaml"),
        "{listed}"
    );
    assert!(
        !listed.contains(".rs") && !listed.contains("ci/") && !listed.contains("Cargo"),
        "{listed}"
    );
    // The package contains the files that are tested here.
    let package = package.display().to_string();
    let from_package = helm
        .run(&[
            "template",
            "quorate",
            &package,
            "--api-versions=v1/Pod",
            "--namespace",
            "quorate-system",
        ])
        .unwrap();
    assert_eq!(from_package, helm.template(&[]).unwrap());
}

#[test]
fn roles_have_no_wildcards_or_privilege_escalation() {
    let mut rules = 0;
    for object in rendered(EVERYTHING) {
        for rule in object["rules"].as_array().into_iter().flatten() {
            rules += 1;
            let values = ["apiGroups", "resources", "verbs"]
                .map(|list| rule[list].as_array().unwrap().clone())
                .concat();
            for value in values {
                let value = value.as_str().unwrap();
                let harmless =
                    !value.contains('*') && !["escalate", "bind", "impersonate"].contains(&value);
                assert!(harmless, "{} has {value}", object["metadata"]["name"]);
            }
        }
    }
    assert!(rules > 10);
}

#[test]
fn every_rbac_rule_has_a_comment_with_its_reason() {
    for file in [
        "_rules.tpl",
        "injection-webhook-rbac.yaml",
        "users-rbac.yaml",
        "users-coordination.yaml",
        "users-clusterquorums.yaml",
    ] {
        let text = fs::read_to_string(chart().join("templates").join(file)).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        for (number, line) in lines
            .iter()
            .enumerate()
            .filter(|(_, line)| line.starts_with("- apiGroups"))
        {
            assert!(
                lines[number - 1].starts_with("# "),
                "{file}:{}: {line}: no reason above it",
                number + 1
            );
        }
    }
}

#[test]
fn only_the_operator_may_access_secrets() {
    for object in rendered(EVERYTHING) {
        assert_ne!(object["roleRef"]["name"], "quorate-members", "{object}");
        for rule in object["rules"].as_array().into_iter().flatten() {
            let of_secrets = rule["resources"]
                .as_array()
                .unwrap()
                .iter()
                .any(|resource| resource == "secrets");
            let named = rule["resourceNames"].as_array().is_some();
            let whose = object["metadata"]["name"].as_str().unwrap();
            // People bind the role for other clusters themselves, and no other role includes it.
            let of_members = whose == "quorate-members"
                && !object["metadata"]["labels"]
                    .to_string()
                    .contains("aggregate");
            assert!(
                !of_secrets || named || whose == "quorate-operator" || of_members,
                "{whose}"
            );
        }
    }
}

#[test]
fn coordination_roles_have_exactly_their_rights() {
    let expected = [
        "quorate-locks leases: get list watch create update",
        "quorate-locks clusterquorums: get",
        "quorate-counters distributedcounters: get list watch",
        "quorate-counters distributedcounters/status: get update",
        "quorate-counters counterkeybuckets: get create update",
        "quorate-queues distributedqueues: get list watch",
        "quorate-queues distributedqueues/status: get update",
        "quorate-queues queueitems: get list watch create",
        "quorate-queues queueitems/status: get update",
        "quorate-registers acceptors: get list watch create update",
        "quorate-registers clusterquorums distributedcounters: get",
        "quorate-coordination-admin distributedcounters distributedqueues: \
         get list watch create update patch delete deletecollection",
    ];
    let words = |list: &Value| {
        let list: Vec<String> = serde_json::from_value(list.clone()).unwrap();
        list.join(" ")
    };
    let template = ["--show-only", "templates/users-coordination.yaml"];
    let without = rendered(&["--set", "coordination.enabled=false"]);
    for is_aggregated in [false, true] {
        let value = format!("coordination.aggregateToEdit={is_aggregated}");
        let mut rights = Vec::new();
        for role in rendered(&[template, ["--set", value.as_str()]].concat()) {
            let name = role["metadata"]["name"].as_str().unwrap();
            let labels = role["metadata"]["labels"].to_string();
            assert_eq!(labels.contains("aggregate-to"), is_aggregated, "{name}");
            // A policy has the name of a role.
            let mut roles = without.iter().filter(|one| one["kind"] == "ClusterRole");
            assert!(roles.all(|one| one["metadata"]["name"] != name), "{name}");
            for rule in role["rules"].as_array().unwrap() {
                let (resources, verbs) = (words(&rule["resources"]), words(&rule["verbs"]));
                rights.push(format!("{name} {resources}: {verbs}"));
            }
        }
        assert_eq!(
            rights.iter().map(String::as_str).collect::<BTreeSet<_>>(),
            BTreeSet::from(expected)
        );
    }
}

#[test]
fn namespaced_installs_need_no_cluster_permissions() {
    let guide = fs::read_to_string(root().join("docs/install.md")).unwrap();
    let (_, command) = guide.split_once("helm install … ").unwrap();
    let command = command.split("\n\n").next().unwrap().replace("\\\n", " ");
    let args: Vec<&str> = command.split_whitespace().collect();
    let of_the_cluster = |arguments: &[&str]| {
        let kinds = rendered(arguments)
            .into_iter()
            .map(|object| object["kind"].as_str().unwrap().to_owned());
        let of_cluster = |kind: &String| {
            kind.starts_with("Cluster")
                || kind.contains("Admission")
                || kind.contains("Webhook")
                || kind == "CustomResourceDefinition"
        };
        kinds.filter(of_cluster).collect::<BTreeSet<String>>()
    };
    let namespaces = ["--set", "operator.namespaces={shop}"];
    assert_eq!(
        of_the_cluster(&[&namespaces, &args[..]].concat()),
        BTreeSet::new()
    );
    // Negative control.
    assert!(of_the_cluster(&namespaces).len() > 3);
}

#[test]
fn metrics_are_closed_unless_clients_are_named() {
    let template = ["--show-only", "templates/operator-networkpolicy.yaml"];
    let closed = &rendered(&template)[0]["spec"];
    assert_eq!(closed["policyTypes"][0], "Ingress");
    let only_the_webhook = json!([{"ports": [{"port": 10250, "protocol": "TCP"}]}]);
    assert_eq!(closed["ingress"], only_the_webhook);
    let open = &rendered(&[EVERYTHING, &template].concat())[0]["spec"];
    assert!(open["ingress"][0]["from"][0].is_object(), "{open}");
}

#[test]
fn common_annotations_are_on_every_object() {
    let objects = rendered(EVERYTHING);
    assert!(objects.len() > 40);
    for object in objects {
        assert_eq!(
            object["metadata"]["annotations"]["example.com/owner"], "platform",
            "{} {}",
            object["kind"], object["metadata"]["name"]
        );
    }
}

#[test]
fn one_value_sets_the_registry_of_all_images() {
    let mut images = Vec::new();
    for object in rendered(&["--set", "global.imageRegistry=mirror.example.com"]) {
        strings_of(&object, "image", &mut images);
    }
    // The images of the operator, of its withdrawal, of `helm test`, and of injected pods.
    assert_eq!(images.len(), 4, "{images:?}");
    for image in images {
        assert!(image.starts_with("mirror.example.com/quorate/"), "{image}");
    }
}

#[test]
fn images_are_never_pulled_from_a_strangers_account() {
    let digest = format!("sha256:{}", "0".repeat(64));
    let digests = format!("image.digest={digest},sidecar.image.digest={digest}");
    let always = "image.pullPolicy=Always,sidecar.image.pullPolicy=Always";
    for (values, expected) in [
        ("global.imageRegistry=", "Never"),
        ("image.tag=v9,sidecar.image.tag=v9", "Never"),
        (always, "Never"),
        ("global.imageRegistry=docker.io", "Never"),
        ("global.imageRegistry=example.com", "IfNotPresent"),
        (
            &format!("{always},global.imageRegistry=example.com"),
            "Always",
        ),
        (
            "image.repository=mine/a,sidecar.image.repository=mine/b",
            "IfNotPresent",
        ),
        (&digests, "IfNotPresent"),
    ] {
        let (mut policies, mut notes) = (Vec::new(), Vec::new());
        for object in rendered(&["--set", values]) {
            strings_of(&object, "imagePullPolicy", &mut policies);
            strings_of(&object, "image-pull-policy", &mut policies);
            strings_of(&object, "chart.quorate.io/note", &mut notes);
        }
        // Those of the operator, of its withdrawal, of `helm test`, and of injected pods.
        assert_eq!(policies, [expected; 4], "{values}");
        let says_what_to_set = notes.concat().contains("set global.imageRegistry");
        assert_eq!(says_what_to_set, expected == "Never", "{values}");
    }
}

#[test]
fn extra_values_reach_the_operators_container() {
    let template = ["--show-only", "templates/operator-deployment.yaml"];
    let deployment = &rendered(&[EVERYTHING, &template].concat())[0];
    let pod = &deployment["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let names = |list: &Value| -> Vec<String> {
        let names = list.as_array().unwrap().iter();
        names
            .map(|item| item["name"].as_str().unwrap().to_owned())
            .collect()
    };
    let arguments = container["args"].as_array().unwrap();
    assert!(arguments.contains(&"--leader-elect-namespace=quorate-system".into()));
    assert!(names(&container["env"]).contains(&"HTTPS_PROXY".to_owned()));
    assert_eq!(names(&container["volumeMounts"]), ["trusted-ca", "scratch"]);
    assert_eq!(names(&pod["volumes"]), ["trusted-ca", "scratch"]);
    // Extra values are added to the defaults and do not replace them.
    assert_eq!(pod["securityContext"]["fsGroup"], 65532);
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
}

/// Returns all strings below a key, at any depth.
fn strings_of(value: &Value, key: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(map) => {
            for (name, value) in map {
                if let (true, Some(text)) = (name == key, value.as_str()) {
                    found.push(text.to_owned());
                }
                strings_of(value, key, found);
            }
        }
        Value::Array(list) => list.iter().for_each(|value| strings_of(value, key, found)),
        _ => {}
    }
}

#[test]
fn every_alert_is_in_the_operations_guide() {
    let guide = fs::read_to_string(root().join("docs/operations.md")).unwrap();
    let alerts = rendered(
        &[
            EVERYTHING,
            &["--show-only", "templates/metrics-prometheusrule.yaml"],
        ]
        .concat(),
    );
    let (mut names, mut runbooks) = (Vec::new(), Vec::new());
    strings_of(&alerts[0], "alert", &mut names);
    strings_of(&alerts[0], "runbook_url", &mut runbooks);
    assert!(!names.is_empty());
    for name in &names {
        assert!(
            guide.contains(&format!("\n### {name}\n")),
            "docs/operations.md does not explain {name}"
        );
    }
    // A section's anchor is its heading in lower case.
    let page = "https://github.com/quorate/quorate/blob/main/docs/operations.md";
    let sections = names.iter().map(|name| name.to_lowercase());
    let expected: Vec<String> = sections.map(|name| format!("{page}#{name}")).collect();
    assert_eq!(runbooks, expected);
}
