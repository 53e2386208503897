use std::sync::Arc;

use serde_json::{Value, json};

use super::*;
use crate::Sources;

fn source(text: &str) -> Source {
    origin(text).unwrap().0
}

fn keys(pairs: &[(&str, &str)]) -> Keys {
    let all = pairs.iter();
    Keys(
        all.map(|(key, text)| ((*key).into(), (*text).into()))
            .collect(),
    )
}

fn config(workload: &Value) -> DistributedConfig {
    let mut workload = workload.clone();
    (workload["kind"], workload["name"]) = (json!("Deployment"), json!("web"));
    serde_json::from_value(json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop"}, "spec": {"workload": workload},
    }))
    .unwrap()
}

/// The content of a pod that mounts all these sources. Names with `owned` have a controller.
fn content(workload: &Value, all: &[(&str, Keys)]) -> Content {
    let uses = all.iter().map(|(name, _)| (source(name), Use::default()));
    let workload = config(workload).spec.workload.unwrap();
    Content::of(&workload, &uses.collect(), |wanted| {
        let (name, keys) = all.iter().find(|(name, _)| source(name) == *wanted)?;
        let owner = name.contains("owned").then_some(Owner::Machine);
        let owner = owner.or(name.contains("sealed").then_some(Owner::Relay));
        Some(Found { keys, owner })
    })
}

fn pod() -> Value {
    json!({
        "metadata": {"annotations": {"quorate.io/volume.other": "x, theirs"}},
        "spec": {
            "initContainers": [{"envFrom": [{"secretRef": {"name": "init", "optional": true}}]}],
            "containers": [{
                "envFrom": [{"configMapRef": {"name": "env"}}],
                "env": [{"value": "plain"}, {"valueFrom": {"secretKeyRef": {"name": "db", "key": "pw"}}},
                        {"valueFrom": {"configMapKeyRef": {"name": "files", "key": "a"}}}],
                "volumeMounts": [{"name": "part", "subPath": "b"}, {"name": "both"}, {"name": "plain"}],
            }],
            "volumes": [
                {"name": "part", "configMap": {"name": "files", "items": [{"key": "b"}]}},
                {"name": "both", "projected": {"sources": [
                    {"configMap": {"name": "left"}}, {"secret": {"name": "right"}}]}},
                {"name": "plain", "secret": {"secretName": "whole"}},
                {"name": "theirs", "configMap": {"name": "replaced"}},
                {"name": "odd", "configMap": {"name": "../secrets/x?watch=1"}},
            ],
        },
    })
}

#[test]
fn a_volume_that_no_container_mounts_requires_nothing() {
    let required = |list: &str, mount: &str| {
        let map = json!({"name": "old", "items": [{"key": "gone"}]});
        let volumes = json!([{"name": "plain", "configMap": map}, {"name": "both", "projected": {"sources": [{"configMap": map}]}}]);
        let pod =
            json!({"spec": {list: [{"volumeMounts": [{"name": mount}]}], "volumes": volumes}});
        let usage = &uses(&pod)[&source("configmap/old")];
        (usage.is_required, usage.required_keys.len())
    };
    assert_eq!(required("containers", "other"), (false, 0));
    assert_eq!(required("containers", "plain"), (true, 1));
    assert_eq!(required("initContainers", "both"), (true, 1));
}

#[test]
fn every_kind_of_reference_is_found() {
    let pod = pod();
    for reference in references(&pod) {
        assert_eq!(
            pod.pointer(&reference.pointer).unwrap(),
            &reference.source.name
        );
    }
    let shown = uses(&pod).into_iter().map(|(source, of)| {
        let flags = [of.is_required, of.is_read_once, of.is_replaced].map(u8::from);
        format!("{source} {flags:?} {:?}", of.required_keys)
    });
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [
            "configmap/env [1, 1, 0] {}",
            r#"configmap/files [1, 1, 0] {"a", "b"}"#,
            "configmap/left [1, 0, 0] {}",
            "configmap/replaced [0, 0, 1] {}",
            r#"secret/db [1, 1, 0] {"pw"}"#,
            "secret/init [0, 1, 0] {}",
            "secret/right [1, 0, 0] {}",
            "secret/whole [1, 0, 0] {}",
        ]
    );
}

#[test]
fn what_a_pod_cannot_start_without_is_named() {
    let (workload, found) = (
        config(&json!({})).spec.workload.unwrap(),
        keys(&[("a", "1")]),
    );
    let content = Content::of(&workload, &uses(&pod()), |source| {
        (!["init", "env", "replaced"].contains(&source.name.as_str())).then_some(Found {
            keys: &found,
            owner: None,
        })
    });
    let problems: Vec<_> = content.problems.iter().map(ToString::to_string).collect();
    let starts = [
        "configmap/env does not",
        "configmap/files has no key \"b\"",
        "secret/db has no",
    ];
    assert_eq!(problems.len(), 3, "{problems:?}");
    for (problem, start) in problems.iter().zip(starts) {
        assert!(problem.contains(start), "{problem}");
    }
}

#[test]
fn what_is_renewed_in_place_stays_live_by_default() {
    let one = || keys(&[("a", "1")]);
    let all = [
        ("configmap/kube-root-ca.crt", keys(&[("ca.crt", "")])),
        ("configmap/mixed", keys(&[("ca.crt", ""), ("app.conf", "")])),
        ("configmap/owned", one()),
        ("secret/owned", one()),
        ("secret/plain", one()),
        ("secret/tls", keys(&[("tls.crt", ""), ("tls.key", "")])),
        (
            "secret/token",
            keys(&[("token", ""), ("namespace", ""), ("ca.crt", "")]),
        ),
        ("secret/web.quorate", one()),
    ];
    let copied = |workload: Value| {
        let copied = copies(&content(&workload, &all).bundle).into_keys();
        copied.map(|source| source.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(
        copied(json!({})),
        ["configmap/mixed", "configmap/owned", "secret/plain"]
    );
    let chosen = json!({"live": ["secret/plain", "configmap/mixed"], "copied": ["secret/tls"]});
    assert_eq!(copied(chosen), ["configmap/owned", "secret/tls"]);
}

#[test]
fn all_stands_for_the_sources_that_are_not_named() {
    let all = [
        ("configmap/web", keys(&[("a", "1")])),
        ("secret/owned", keys(&[("a", "1")])),
        ("secret/tls", keys(&[("tls.crt", "")])),
        (
            "secret/token",
            keys(&[("token", ""), ("namespace", ""), ("ca.crt", "")]),
        ),
    ];
    let copied = |workload: Value| {
        let copied = copies(&content(&workload, &all).bundle).into_keys();
        copied.map(|source| source.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(
        copied(json!({"copied": ["all"], "live": ["configmap/web"]})),
        ["secret/owned", "secret/tls"]
    );
    assert_eq!(
        copied(json!({"live": ["all"], "copied": ["secret/tls"]})),
        ["secret/tls"]
    );
}

#[test]
fn a_workload_that_replaces_no_pod_keeps_its_mounts_live() {
    let (choices, found) = (
        config(&json!({})).spec.workload.unwrap(),
        keys(&[("a", "1")]),
    );
    let live = |strategy: &str| {
        let workload = json!({"spec": {"updateStrategy": {"type": strategy}}});
        let content = Content::of(&choices, &uses_within(&pod(), &workload), |_| {
            Some(Found {
                keys: &found,
                owner: None,
            })
        });
        let live = content
            .live
            .into_iter()
            .filter(|(_, why)| *why == Live::OnDelete);
        live.map(|(source, _)| source.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        live("OnDelete"),
        ["configmap/left", "secret/right", "secret/whole"]
    );
    assert!(live("RollingUpdate").is_empty());
}

#[test]
fn pods_see_only_the_keys_that_a_container_gets() {
    let seen = |container: Value, volume: Value| {
        let volume = json!({"name": "v", "configMap": volume});
        let pod = json!({"spec": {"containers": [container], "volumes": [volume]}});
        let usage = uses(&pod).remove(&source("configmap/web")).unwrap();
        ["a", "b", "c"]
            .into_iter()
            .filter(|key| usage.sees(key))
            .collect::<String>()
    };
    let (web, other) = (json!({"name": "web"}), json!({"name": "other"}));
    let variable =
        json!([{"valueFrom": {"configMapKeyRef": {"name": "web", "key": "a", "optional": true}}}]);
    let part = json!({"name": "v", "subPath": "b"});
    #[rustfmt::skip]
    let cases = [
        (json!({"env": variable}), other.clone(), "a"),
        (json!({"env": variable, "envFrom": [{"configMapRef": web}]}), other, "abc"),
        (json!({"env": variable, "volumeMounts": [part]}), web.clone(), "ab"),
        (json!({"volumeMounts": [part, {"name": "v"}]}), web.clone(), "abc"),
        (json!({"volumeMounts": [{"name": "v", "subPathExpr": "$(A)"}]}), web.clone(), "abc"),
        (json!({"volumeMounts": [part]}), json!({"name": "web", "items": [{"key": "c", "path": "b"}]}), "c"),
        (json!({}), web, "abc"),
    ];
    for (container, volume, expected) in cases {
        assert_eq!(seen(container.clone(), volume), expected, "{container}");
    }
}

#[test]
fn a_source_with_a_new_name_takes_the_place_of_its_predecessor() {
    let text = |value| keys(&[("a", value)]);
    let old = [
        ("configmap/app-111", text("1")),
        ("configmap/log-999", text("2")),
        ("secret/blue", text("3")),
    ];
    let new = [
        ("configmap/absent", text("")),
        ("configmap/app-999", text("other")),
        ("configmap/log-222", text("2")),
        ("secret/a-tls", keys(&[("tls.crt", "")])),
        ("secret/green", text("3")),
    ];
    let (old, present) = (content(&json!({}), &old), content(&json!({}), &new[1..]));
    let uses = new
        .iter()
        .map(|(name, _)| (source(name), Use::default()))
        .collect();
    let (before, now) = (
        View::new(&old.bundle, &uses, &present),
        View::new(&present.bundle, &uses, &present),
    );
    let shown = before.sources().map(|source| {
        let origin = before.origin(source).map(|origin| origin.name.as_str());
        (origin, before.agrees_with(&now, source))
    });
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [
            (None, true),
            (Some("app-111"), false),
            (Some("log-999"), true),
            (Some("blue"), true)
        ]
    );
    assert!(!before.has_surplus());
}

#[test]
fn sources_that_do_not_fit_stay_live() {
    let (large, long) = (
        "x".repeat(600_000),
        format!("configmap/{}", "n".repeat(241)),
    );
    let all = [
        ("configmap/a", keys(&[("k", &large), ("l", "")])),
        ("configmap/b", keys(&[("k", &large)])),
        (&long, keys(&[("k", "")])),
    ];
    let content = content(&json!({}), &all);
    let live = [
        (source("configmap/a"), Live::TooLarge),
        (source(&long), Live::LongName),
    ];
    assert_eq!(content.live, live.into());
    assert!((600_000..MAX_BYTES).contains(&content.bundle.size()));
}

#[test]
fn a_revision_resolves_and_unpacks_unchanged() {
    let all = [
        ("configmap/empty", keys(&[])),
        (
            "configmap/web",
            keys(&[("app.yaml", "not: [yaml"), (".env", "")]),
        ),
        ("secret/empty", keys(&[])),
        ("secret/web", keys(&[("app.yaml", "secret")])),
    ];
    let mut content = content(&json!({}), &all);
    let web = source("configmap/web");
    content.mark_as_binary(&web, ".env");
    let bundle = content.bundle;
    assert!(is_binary_data(&bundle, &web, ".env") && !is_binary_data(&bundle, &web, "app.yaml"));
    let expected: BTreeMap<_, _> = all
        .into_iter()
        .map(|(of, keys)| (source(of), keys))
        .collect();
    assert_eq!(copies(&bundle), expected);
    let mut sources = Sources::default();
    for (source, keys) in expected {
        sources
            .keys
            .insert(source.within("shop"), Some(Arc::new(keys)));
    }
    let resolved = crate::resolve(&with_files(&config(&json!({})), &bundle), &sources);
    assert_eq!(resolved.unwrap().hash(), bundle.hash());
}

fn files_of(all: &[(&str, &str)]) -> Bundle {
    let all = all
        .iter()
        .map(|(name, text)| (*name, keys(&[("app.json", text)])));
    content(&json!({}), &all.collect::<Vec<_>>()).bundle
}

#[test]
fn a_hashed_name_hides_no_accident() {
    use crate::accidents::{Survey, find};
    let old = files_of(&[
        ("configmap/db-7h2k5m9t4b", "[1]"),
        ("configmap/web-b4t9m5k2h7", "{}"),
    ]);
    let new = files_of(&[
        ("configmap/db-2c8d6f4g5h", "[2]"),
        ("configmap/web-t9k7h5g2f8", "{"),
    ]);
    let [old, new] = [&old, &new].map(|files| Survey::of(files, None));
    let mut spec = config(&json!({})).spec;
    let found = find(&spec, [&old, &new], jiff::Timestamp::UNIX_EPOCH);
    let paths: Vec<_> = found.iter().map(|accident| &accident.path).collect();
    assert_eq!(paths, ["configmap/web-t9k7h5g2f8/app.json"]);
    // The paths of any other config are what its author has written.
    spec.workload = None;
    assert_eq!(find(&spec, [&old, &new], jiff::Timestamp::UNIX_EPOCH), []);
}

#[test]
fn rules_follow_a_source_to_each_hashed_name() {
    let check = |path: &str, name: &str, text: &str| {
        let mut config = config(&json!({}));
        let validation = json!({
            "files": [{"path": path, "rules": [{"rule": "self.n < 9", "message": "too high"}]}],
            "transitions": [{"file": path, "rule": "self.n >= oldSelf.n", "message": "it falls"}],
        });
        config.spec.validation = serde_json::from_value(validation).unwrap();
        let old = files_of(&[("configmap/web-b4t9m5k2h7", r#"{"n": 5}"#)]);
        let (new, mut sources) = (files_of(&[(name, text)]), Sources::default());
        for (source, keys) in copies(&new) {
            sources
                .keys
                .insert(source.within("shop"), Some(Arc::new(keys)));
        }
        let resolved =
            crate::resolve_observed(&with_files(&config, &new), &sources, Some(&old), &|_| ());
        resolved
            .err()
            .map_or_default(|problems| problems.to_string())
    };
    let hashed = "configmap/web-t9k7h5g2f8";
    for path in [
        "configmap/web/app.json",
        "configmap/web-b4t9m5k2h7/app.json",
    ] {
        assert_eq!(check(path, hashed, r#"{"n": 6}"#), "");
        assert!(check(path, hashed, r#"{"n": 9}"#).contains("too high"));
        assert!(check(path, hashed, r#"{"n": 4}"#).contains("it falls"));
        let other = check(path, "configmap/web-worker", r#"{"n": 6}"#);
        assert!(
            other.contains("no ConfigMap or Secret of the workload"),
            "{other}"
        );
    }
}

#[test]
fn a_rule_finds_the_source_whose_name_it_has_without_the_hash() {
    let meant = |named: &str, names: [&str; 2]| {
        let names = names.map(|name| format!("configmap/{name}"));
        let files = files_of(&[(&names[0], "{}"), (&names[1], "{}")]);
        identity::meant(&format!("configmap/{named}/app.json"), &files)
    };
    let file = |name: &str| Some(format!("configmap/{name}/app.json"));
    let shop = "shop-7tk2gm9b4f";
    for word in ["memcached", "facade", "202401", "redis"] {
        let (stem, hashed) = (format!("shop-{word}"), format!("shop-{word}-5c8hd6ft2k"));
        assert_eq!(meant(&stem, [shop, &hashed]), file(&hashed));
        assert_eq!(meant("shop", [shop, &hashed]), file(shop));
    }
    assert_eq!(meant("shop", [shop, "shop-memcached"]), file(shop));
    assert_eq!(meant("shop-memcached", [shop, "db"]), None);
    for hashed in ["shop-bcdfghkmtb", "shop-0a1b2c", "shop-deadbeef"] {
        assert_eq!(meant("shop", [hashed, "db"]), file(hashed));
    }
}

#[test]
fn a_sealed_secret_is_copied_but_not_for_pods_that_read_it_directly() {
    let all = [
        ("secret/owned", keys(&[("a", "1")])),
        ("secret/sealed", keys(&[("a", "1")])),
        ("secret/sealed-tls", keys(&[("tls.crt", "")])),
    ];
    let present = content(&json!({}), &all);
    assert_eq!(
        present.bundle.files.keys().collect::<Vec<_>>(),
        ["secret/sealed/a"]
    );
    let mut config = config(&json!({}));
    assert_eq!(present.until_rollout(&config), None);
    let live = &mut config.status.get_or_insert_default().live_sources;
    live.insert("secret/sealed".into(), String::new());
    assert!(
        present
            .until_rollout(&config)
            .unwrap()
            .bundle
            .files
            .is_empty()
    );
    let asked = content(&json!({"copied": ["secret/sealed"]}), &all);
    assert_eq!(asked.until_rollout(&config), None);
}
