use std::sync::Arc;

use quorate_crds::{
    DistributedConfig,
    head::{BundleFile, Head},
};
use quorate_resolve::{Bundle, Keys, SourceKind, SourceRef, Sources};
use serde_json::json;

use super::{
    catalog::Entry,
    compare::compare,
    explanation::explain,
    reader::Snapshot,
    search::search,
    trace::{Traced, Tracer},
};
use crate::{
    commands::explain::text,
    resolver::resolve,
    testing::{PLAIN, at},
};

fn traced(config: DistributedConfig, sources: Sources) -> Arc<Traced> {
    let snapshot = Snapshot {
        sources,
        ..Snapshot::default()
    };
    Tracer::default().trace(&snapshot, &Arc::new(config))
}

/// The sources as a user gets them who may not read one kind.
fn without(kind: SourceKind, mut sources: Sources) -> Sources {
    for (source, keys) in sources.keys.iter_mut().filter(|(of, _)| of.kind == kind) {
        *keys = None;
        sources.unknown.unread.insert(source.clone());
    }
    sources
}

fn config() -> DistributedConfig {
    serde_json::from_value(json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u1"},
        "spec": {
            "layers": [
                {"name": "base", "inline": {"server": {"port": 8080, "hosts": ["a", "b"], "debug": true}, "db": {"user": "web"}}},
                {"name": "region", "configMapRef": {"name": "web-eu", "key": "values.yaml"}},
                {"name": "creds", "at": "/db", "secretRef": {"name": "web-db"}}
            ],
            "files": [{"path": "app.yaml"}]
        }
    }))
    .unwrap()
}

fn sources(port: &str) -> Sources {
    let keys = |name: &str, value: &str| {
        Some(Arc::new(Keys(
            [(name.to_owned(), value.as_bytes().to_vec())].into(),
        )))
    };
    let reference = |kind, name: &str| SourceRef {
        kind,
        namespace: "shop".into(),
        name: name.into(),
    };
    let region = format!("server: {{port: {port}, debug: null}}");
    let mut sources = Sources::default();
    sources.keys.insert(
        reference(SourceKind::ConfigMap, "web-eu"),
        keys("values.yaml", &region),
    );
    sources.keys.insert(
        reference(SourceKind::Secret, "web-db"),
        keys("password", "hunter2"),
    );
    sources
}

fn head() -> Head {
    Head::next(
        None,
        7,
        resolve(&config(), &sources("8443")).unwrap(),
        at(0),
    )
}

#[test]
fn values_and_layers_are_shown_without_secrets() {
    let explanation =
        explain(&traced(config(), sources("8443")), Some(&head()), "", false).unwrap();
    assert_eq!(explanation.note, None);
    let text = text(PLAIN, &explanation);
    assert_eq!(
        text,
        "shop/web, revision 7\n\
         \n\
         KEY             VALUE        LAYER    OVERRIDES\n\
         /db/password    «redacted»   creds\n\
         /db/user        \"web\"        base\n\
         /server/debug   (deleted)    region   base (true)\n\
         /server/hosts   [\"a\",\"b\"]    base\n\
         /server/port    8443         region   base (8080)\n\
         \n\
         LAYER    SOURCE (the last wins)\n\
         base     inline\n\
         region   ConfigMap shop/web-eu key values.yaml\n\
         creds    Secret shop/web-db at /db\n"
    );
    let json = serde_json::to_string(&explanation).unwrap();
    assert!(
        !json.contains("hunter2") && json.contains("\"secret\":true"),
        "{json}"
    );
}

#[test]
fn files_of_another_cluster_name_no_local_object() {
    let mut config = config();
    let decision = quorate_crds::AgreementStatus {
        origin: "eu".into(),
        hash: head().hash,
        ..Default::default()
    };
    config.status.get_or_insert_default().agreement = Some(decision);
    for (own_port, is_foreign) in [("9", true), ("8443", false)] {
        let explained = explain(
            &traced(config.clone(), sources(own_port)),
            Some(&head()),
            "",
            true,
        );
        let explained = explained.unwrap();
        let (text, note) = (text(PLAIN, &explained), explained.note.unwrap_or_default());
        assert!(text.contains("8443"), "{text}");
        assert_eq!(note.contains("layers of cluster eu"), is_foreign, "{note}");
        assert_eq!(text.contains("Secret shop/web-db"), !is_foreign, "{text}");
    }
}

#[test]
fn a_key_selects_its_subtree_or_enclosing_list() {
    let keys = |prefix: &str| -> Vec<String> {
        let explanation = explain(
            &traced(config(), sources("8443")),
            Some(&head()),
            prefix,
            false,
        )
        .unwrap();
        explanation.keys.into_iter().map(|key| key.key).collect()
    };
    assert_eq!(keys("/db"), ["/db/password", "/db/user"]);
    assert_eq!(keys("/server/port"), ["/server/port"]);
    assert_eq!(keys("/server/hosts/1"), ["/server/hosts"]);
    assert_eq!(keys("/serv"), [""; 0]);
}

#[test]
fn values_are_shown_only_if_pods_read_them() {
    for (sources, reason) in [
        (sources("9"), "the current layers differ from revision 7"),
        (
            without(SourceKind::ConfigMap, sources("9")),
            "you may not read ConfigMap shop/web-eu",
        ),
        (Sources::default(), "the current layers do not resolve"),
    ] {
        let traced = traced(config(), sources);
        let all = explain(&traced, Some(&head()), "/server/port", false).unwrap();
        assert!(all.note.as_ref().unwrap().contains(reason), "{all:?}");
        let key = &all.keys[0];
        assert_eq!(
            (key.layer.as_deref(), &key.value),
            (Some("region"), &Some(8443.into()))
        );
    }
}

#[test]
fn without_a_head_the_known_layers_are_explained() {
    let viewed = traced(config(), without(SourceKind::Secret, sources("8443")));
    let all = explain(&viewed, None, "", false).unwrap();
    assert_eq!((all.revision, all.published), (None, false));
    assert!(
        all.note
            .as_ref()
            .unwrap()
            .contains("has published nothing yet")
    );
    let keys = json!(all.keys);
    assert_eq!(
        [
            &keys[0]["value"],
            &keys[0]["unconfirmedValue"],
            &keys[3]["value"]
        ],
        [&json!(null), &json!("web"), &json!(8443)]
    );
    assert_eq!(
        json!(all.unknown),
        json!([{"source": "Secret shop/web-db", "at": "/db", "secret": true}])
    );
    // A source that is missing is not unknown.
    explain(&traced(config(), Sources::default()), None, "", false).unwrap_err();
}

#[test]
fn files_of_a_workload_name_their_sources() {
    let mut bundle = Bundle::default();
    for path in ["secret/db/user", "secret/db2/user", "configmap/web/a.yaml"] {
        let secret = path.starts_with("secret");
        let file = BundleFile {
            mode: 0o440,
            secret,
            bytes: if secret { "hunter2" } else { "a: {b: 1}" }.into(),
        };
        bundle.files.insert(path.into(), file);
    }
    let head = Head::next(None, 1, bundle, at(0));
    let spec = json!({"workload": {"kind": "Deployment", "name": "web"}});
    let config = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": spec});
    let traced = traced(serde_json::from_value(config).unwrap(), Sources::default());
    let explained = explain(&traced, Some(&head), "/secret/db", false).unwrap();
    assert_eq!(
        json!(explained.files),
        json!({"secret/db/user": "Secret shop/db"})
    );
    let rows = Entry::of(&traced, Some(&head)).rows;
    assert_eq!(
        json!(rows),
        json!([{"key": "/a.yaml/a/b", "value": 1, "origin": "ConfigMap shop/web", "published": true}])
    );
}

fn entry(port: &str, head: Option<&Head>) -> Entry {
    Entry::of(
        &traced(config(), without(SourceKind::Secret, sources(port))),
        head,
    )
}

#[test]
fn a_search_finds_keys_and_values_but_nothing_of_a_secret() {
    let found = |text: &str| -> Vec<String> {
        let all = search(vec![entry("9", Some(&head()))], text)
            .matches
            .into_iter();
        all.map(|of| format!("{} {} {}", of.row.key, of.row.value, of.row.published))
            .collect()
    };
    let ports = ["/server/port 8443 true", "/server/port 9 false"];
    for text in ["server.port", "/SERVER/port", "port="] {
        assert_eq!(found(text), ports, "{text}");
    }
    assert_eq!(found("port=84"), ports[..1]);
    for text in ["password", "hunter2", "secret", "8080", "debug"] {
        assert_eq!(found(text), [""; 0], "{text}");
    }
}

#[test]
fn a_search_finds_a_number_as_its_file_spells_it() {
    for (written, text, hits) in [
        ("1.10", "1.10", 1),
        ("1.10", "server.port=1.10", 1),
        ("0x1F", "port=0x1F", 1),
        ("[2, 0.50]", "0.50", 1),
        ("1.10", "user=1.10", 0),
        ("1.15", "1.10", 0),
    ] {
        let found = search(vec![entry(written, None)], text);
        assert_eq!(found.matches.len(), hits, "{text} in {written}");
    }
}

#[test]
fn an_incomplete_comparison_is_never_the_same() {
    let compared = |head| compare(&[entry("9", head)], &[entry("9", head)], true);
    let head = head();
    assert!(compared(Some(&head)).same);
    let written = compared(None);
    assert!(!written.same && !written.complete && written.configs.is_empty());
}
