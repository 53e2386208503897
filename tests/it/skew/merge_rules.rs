//! After an upgrade, a config keeps the merge rules that have published it until its next edit.

mod held;

use std::{path::Path, process::Command};

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::{head::Head, names};
use quorate_harness::{
    Cluster,
    programs::{self, Program},
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{IMMEDIATE, build_with_old_rules, cluster, new_build};

const BASE: &str = "{name: base, inline: {debug: true, db: {host: h}, list: [1], pool: {size: 4}}}";
const LOGIN: &str = "{name: login, at: /password, secretRef: {name: login, key: password}}";
const WHOLE: &str = "{path: f.json}";

/// A name, a layer that is refused now, a file, and words of the refusal.
const REFUSED: [(&str, &str, &str, &str); 9] = [
    (
        "profile",
        "configMapRef: {name: profile, key: a.yaml}, profiles: [a]",
        WHOLE,
        "is not followed",
    ),
    (
        "boolean",
        "inline: {debug: 'false'}",
        WHOLE,
        "text overrides a boolean",
    ),
    (
        "document",
        "configMapRef: {name: empty-key}",
        WHOLE,
        "would become one string",
    ),
    (
        "at",
        "at: /db, secretRef: {name: login, key: password}",
        WHOLE,
        "would discard",
    ),
    (
        "list",
        "at: /list/3, inline: {a: 1}",
        WHOLE,
        "names none of its 1 items",
    ),
    (
        "empty-key",
        "configMapRef: {name: empty-key, key: a.yaml}",
        WHOLE,
        "has no value",
    ),
    (
        "null",
        "inline: {debug: null, a: 1}",
        WHOLE,
        "has dropped the null",
    ),
    (
        "reference",
        "configRef: {name: shared, namespace: OWNER}",
        WHOLE,
        "set `file`",
    ),
    (
        "template",
        "configMapRef: {name: dotted}",
        r#"{path: f.json, template: '{{ [self["pool.size"]|upper, debug|length, password]|tojson }}'}"#,
        "file f.json",
    ),
];

struct Shop<'a> {
    env: TestEnv<'a>,
    owner: TestEnv<'a>,
}

impl Shop<'_> {
    async fn operator(&self, build: &Path) -> Program {
        let namespaces = format!(
            "--namespace={},{}",
            self.env.namespace, self.owner.namespace
        );
        let (kubeconfig, log) = (
            self.env.cluster.kubeconfig(0),
            self.env.path("operator.log"),
        );
        let program = build.join("quorate-operator");
        let started = programs::start(&program, &kubeconfig, &[&namespaces], &log).await;
        started.unwrap()
    }

    fn manifest(&self, name: &str, layers: &str, file: &str) -> String {
        let layers = layers.replace("OWNER", &self.owner.namespace);
        let spec = format!("{{layers: [{BASE}, {layers}, {LOGIN}], files: [{file}], {IMMEDIATE}}}");
        self.env.config(&format!("c-{name}"), &spec)
    }

    /// Applies all refused configs, under names with a prefix, and with further layers.
    fn apply_refused(&self, prefix: &str, more: &str) {
        let manifests = REFUSED.map(|(name, layer, file, _)| {
            let layers = format!("{{name: own, {layer}}}{more}");
            self.manifest(&format!("{prefix}{name}"), &layers, file)
        });
        self.env.apply(&manifests.join("---\n"));
    }

    fn head(&self, name: &str) -> Option<Head> {
        let secret = self
            .env
            .get("secret", &names::head_name(&format!("c-{name}")));
        Head::from_secret(&serde_json::from_value::<Secret>(secret).ok()?).ok()
    }

    /// Waits until a config is ready with this password. Returns its head, and its file without
    /// the password.
    async fn ready_with(&self, name: &str, password: &str) -> (Head, String) {
        let has_it = || async {
            let head = self.head(name).filter(|head| text(head).contains(password));
            head.ok_or_else(|| self.env.get("dcfg", &format!("c-{name}")).to_string())
        };
        let head = wait_for(password, has_it).await.unwrap();
        let is_ready = |config: &Value| {
            config["status"]["hash"] == head.hash.as_str()
                && condition(config, "Ready")["status"] == "True"
        };
        self.env.until(&format!("c-{name}"), name, is_ready).await;
        let rest = text(&head).replace(password, "");
        (head, rest)
    }

    /// The lines of `check` about a config.
    fn check(&self, name: &str) -> String {
        let mut plugin = Command::new(new_build().join("kubectl-quorate"));
        plugin.env("KUBECONFIG", self.env.cluster.kubeconfig(0));
        let output = plugin.arg("check").output().unwrap().stdout;
        let own = format!("{}/c-{name}", self.env.namespace);
        let output = String::from_utf8(output).unwrap();
        let lines = output.lines().filter(|line| line.contains(&own));
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn text(head: &Head) -> String {
    String::from_utf8_lossy(&head.bundle.files["f.json"].bytes).into_owned()
}

fn set_password(env: &TestEnv<'_>, password: &str) {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
        "stringData": {"password": password}});
    env.apply(&secret.to_string());
}

/// Has the old operator publish the refused configs, and `c-other`, whose values the current rules
/// change. Returns the heads and files of the refused ones.
async fn before_the_upgrade<'a>(
    cluster: &'a Cluster,
    old: &Path,
) -> (Shop<'a>, Vec<(Head, String)>) {
    let (env, owner) = (TestEnv::new(cluster), TestEnv::new(cluster));
    let shop = Shop { env, owner };
    let Shop { env, owner } = &shop;
    set_password(env, "first");
    set_password(owner, "theirs");
    let shared = "{sharedWith: ['*'], layers: [{name: a, at: /theirs, secretRef: {name: login}}]}";
    owner.apply(&owner.config("shared", shared));
    env.map("empty-key", "a.yaml", "debug:\na: 1\n");
    let including = "spring.profiles.include: b\n---\nspring.config.activate.on-profile: b\nc: 1";
    env.map("profile", "a.yaml", including);
    env.map("dotted", "pool.size", "20");
    let patch = r#"{"data": {"debug": "false"}}"#;
    env.kubectl(&["patch", "configmap", "dotted", "-p", patch])
        .unwrap();
    shop.apply_refused("", "");
    env.apply(&shop.manifest("other", "{name: own, configMapRef: {name: dotted}}", WHOLE));
    let running = shop.operator(old).await;
    let mut before = Vec::new();
    for (name, ..) in REFUSED {
        before.push(shop.ready_with(name, "first").await);
    }
    shop.ready_with("other", "first").await;
    drop(running);

    (shop, before)
}

async fn only_the_password_changes(shop: &Shop<'_>, before: &[(Head, String)], password: &str) {
    for ((name, ..), (_, rest)) in REFUSED.iter().zip(before) {
        assert_eq!(&shop.ready_with(name, password).await.1, rest, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn a_password_that_changes_during_the_upgrade_arrives() {
    let Some(old) = build_with_old_rules() else {
        return;
    };
    let cluster = cluster().await;
    let (shop, before) = before_the_upgrade(&cluster, &old).await;
    set_password(&shop.env, "second");
    let _new = shop.operator(&new_build()).await;
    only_the_password_changes(&shop, &before, "second").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn a_refusal_stops_only_a_new_config_or_an_edit() {
    let Some(old) = build_with_old_rules() else {
        return;
    };
    let cluster = cluster().await;
    let (shop, before) = before_the_upgrade(&cluster, &old).await;
    let (env, other) = (&shop.env, shop.head("other").unwrap());
    let named = shop.check("");
    for (name, .., words) in REFUSED {
        let line = named
            .lines()
            .find(|line| line.contains(&format!("/c-{name}:")));
        let line = line.unwrap_or_else(|| panic!("{name}: {named}"));
        assert!(
            line.contains("is refused") && line.contains(words),
            "{line}"
        );
    }
    assert!(
        named.contains(
            "c-other: its next edit gives other values in f.json (/debug, /pool.size, /pool/size)"
        ),
        "{named}"
    );

    let running = shop.operator(&new_build()).await;
    for ((name, .., words), (head, _)) in REFUSED.iter().zip(&before) {
        let warns = |config: &Value| config["status"]["warnings"].to_string().contains(words);
        env.until(&format!("c-{name}"), words, warns).await;
        let (after, _) = shop.ready_with(name, "first").await;
        assert_eq!(
            (after.revision, &after.hash),
            (head.revision, &head.hash),
            "{name}"
        );
    }
    assert_eq!(shop.ready_with("other", "first").await.0.hash, other.hash);
    // A deploy tool relabels its objects together with the rotation.
    drop(running);
    env.kubectl(&["label", "configmap", "empty-key", "dotted", "version=2"])
        .unwrap();
    set_password(env, "second");
    let running = shop.operator(&new_build()).await;
    only_the_password_changes(&shop, &before, "second").await;
    let (salted, rest) = shop.ready_with("other", "second").await;
    assert!(
        rest.contains("\"debug\": \"false\"") && salted.bundle.salt.is_some(),
        "{rest}"
    );
    let edited = "{name: own, configMapRef: {name: dotted}}, {name: edit, inline: {edited: 1}}";
    env.apply(&shop.manifest("other", edited, WHOLE));
    let (_, rest) = shop.ready_with("other", "edited").await;
    assert!(rest.contains("\"debug\": false"), "{rest}");
    assert_eq!(shop.check("other"), "");

    shop.apply_refused("", ", {name: edit, inline: {edited: 1}}");
    shop.apply_refused("new-", "");
    for (name, .., words) in REFUSED {
        for config in [format!("c-{name}"), format!("c-new-{name}")] {
            let is_refused = |config: &Value| {
                let ready = condition(config, "Ready");
                ready["status"] == "False" && ready["message"].to_string().contains(words)
            };
            env.until(&config, words, is_refused).await;
        }
        assert!(
            !text(&shop.head(name).unwrap()).contains("edited"),
            "{name}"
        );
        assert!(shop.head(&format!("new-{name}")).is_none(), "{name}");
    }

    // After a downgrade, the old operator continues from a revision with a salt.
    drop(running);
    let _old = shop.operator(&old).await;
    set_password(env, "third");
    shop.ready_with("other", "third").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn a_pin_does_not_take_other_files_of_the_same_sources_for_a_change() {
    let Some(old) = build_with_old_rules() else {
        return;
    };
    let cluster = cluster().await;
    let (env, owner) = (TestEnv::new(&cluster), TestEnv::new(&cluster));
    let shop = Shop { env, owner };
    let env = &shop.env;
    let patch = |spec: Value| {
        let patch = json!({"spec": spec}).to_string();
        env.kubectl(&["patch", "dcfg", "c-web", "--type=merge", "-p", &patch])
            .unwrap();
    };
    let holds_change = async || {
        let is_current = |config: &Value| {
            let status = &config["status"];
            status["observedGeneration"] == config["metadata"]["generation"]
                && status["account"]["pin"].is_object()
        };
        let config = env.until("c-web", "the pin", is_current).await;
        config["status"]["account"]["pin"]["holdsChange"] == true
    };
    set_password(env, "first");
    env.apply(&shop.manifest("web", "{name: own, inline: {a: 1}}", WHOLE));
    let running = shop.operator(&old).await;
    shop.ready_with("web", "first").await;
    // No revision has this password, so only the status knows that it is older than the pin.
    patch(json!({"suspend": true}));
    env.reason("c-web", "Suspended").await;
    set_password(env, "second");
    let waits = |config: &Value| config["status"]["waitingSources"].is_array();
    env.until("c-web", "the password to wait", waits).await;
    patch(json!({"suspend": false, "pin": {"revision": 1}}));
    assert!(!holds_change().await);
    drop(running);
    // The new operator shows by its first status that it has run.
    let stale = json!({"status": {"warnings": ["stale"]}}).to_string();
    env.kubectl(&[
        "patch",
        "dcfg",
        "c-web",
        "--subresource=status",
        "--type=merge",
        "-p",
        &stale,
    ])
    .unwrap();

    let _new = shop.operator(&new_build()).await;
    env.until("c-web", "a run", |config| {
        config["status"]["warnings"][0] != "stale"
    })
    .await;
    assert!(!holds_change().await);
    set_password(env, "third");
    let holds = |config: &Value| config["status"]["account"]["pin"]["holdsChange"] == true;
    env.until("c-web", "the control", holds).await;
}
