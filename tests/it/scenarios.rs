//! The main features on a real API server, with the operator and sidecars as processes.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
};

use k8s_openapi::ByteString;
use quorate_crds::names::REVISION;
use quorate_harness::{
    Cluster,
    cluster::{self, Options, root},
    files, helm,
    programs::{self, Program},
    shared::Shared,
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};

/// A control plane and an operator, with the chart's permissions, for all tests that do not disrupt
/// them. Each test has its own namespace.
struct Fixture {
    cluster: Cluster,
    _operator: Program,
}

async fn shared() -> Arc<Fixture> {
    static SHARED: Shared<Fixture> = Shared::new();
    SHARED
        .get(|| async {
            let cluster = Cluster::start_with_controllers().await.unwrap();
            let log = cluster.folder().join("operator.log");
            helm::give_operator_rights(&cluster, &[]).unwrap();
            let kubeconfig = cluster
                .kubeconfig_of("quorate-system:quorate-operator")
                .unwrap();
            let operator = programs::operator(&kubeconfig, &[], &log).await.unwrap();
            operator.ready().await.unwrap();
            Fixture {
                cluster,
                _operator: operator,
            }
        })
        .await
}

fn example(name: &str) -> String {
    fs::read_to_string(root().join("docs/examples").join(name)).unwrap()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_is_published_validated_and_pinned() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    env.apply(&example("rbac-sidecar.yaml"));
    let account = env
        .cluster
        .kubeconfig_of(&format!("{}:web", env.namespace))
        .unwrap();
    let sidecar = env.sidecar_as(&account, "web", &[]).await;
    let (code, why) = sidecar.get("/readyz").await.unwrap();
    assert!(code == 503 && why.contains("web"), "{why}");
    env.apply(&example("first.yaml"));
    env.file("web/nginx.conf", "listen 0.0.0.0:8443;\n").await;
    sidecar.ready().await.unwrap();
    assert_eq!(
        fs::read_to_string(env.path("web/app/config.yaml")).unwrap(),
        "host: 0.0.0.0\nport: 8443\n"
    );
    let db_env = fs::read_to_string(env.path("web/db.env")).unwrap();
    assert!(
        db_env.contains("correct-horse") && db_env.contains("PASSWORD"),
        "{db_env}"
    );
    assert_eq!(
        (
            mode(&env.path("web/nginx.conf")),
            mode(&env.path("web/db.env"))
        ),
        (0o444, 0o444)
    );
    env.reason("web", "Published").await;

    // The sidecar can read only its head.
    let (kubectl, arguments) = (
        env.cluster.kubectl_path(),
        ["-n", &env.namespace, "get", "secret", "web-db"],
    );
    let error = cluster::kubectl(&kubectl, &account, &arguments)
        .unwrap_err()
        .to_string();
    assert!(error.contains("forbidden"), "{error}");

    // A changed layer changes the files.
    env.map("web-eu", "values.yaml", "server: {port: 9443}");
    env.file("web/nginx.conf", "listen 0.0.0.0:9443;\n").await;

    // An invalid change is rejected with all reasons, and the files stay.
    env.map("web-eu", "values.yaml", "server: {port: 80}");
    let message = env.reason("web", "ValidationFailed").await;
    assert!(
        message.contains("the port must be above 1024")
            && message.contains("is held back from the pods"),
        "{message}"
    );
    assert_eq!(
        condition(&env.get("dcfg", "web"), "Stalled")["status"],
        "True"
    );
    assert_eq!(
        fs::read_to_string(env.path("web/nginx.conf")).unwrap(),
        "listen 0.0.0.0:9443;\n"
    );

    // A pin restores the first revision, even while the layers are invalid.
    env.kubectl(&[
        "patch",
        "dcfg",
        "web",
        "--type=merge",
        "-p",
        r#"{"spec":{"pin":{"revision":1}}}"#,
    ])
    .unwrap();
    env.file("web/nginx.conf", "listen 0.0.0.0:8443;\n").await;
    let message = env.reason("web", "Pinned").await;
    assert!(
        message.contains("pinned the config to revision 1"),
        "{message}"
    );
    let config = env.get("dcfg", "web");
    let revisions: Vec<i64> = config["status"]["history"]
        .as_array()
        .unwrap()
        .iter()
        .map(|e| e["revision"].as_i64().unwrap())
        .collect();
    assert_eq!(
        (revisions, &config["status"]["history"][0]["restored"]),
        (vec![3, 2, 1], &Value::from(1))
    );

    // A pin to a deleted revision is rejected.
    env.kubectl(&[
        "patch",
        "dcfg",
        "web",
        "--type=merge",
        "-p",
        r#"{"spec":{"pin":{"revision":77}}}"#,
    ])
    .unwrap();
    let message = env.reason("web", "PinnedRevisionGone").await;
    assert!(
        message.contains("revision 77") && message.contains("has 1, 2, 3"),
        "{message}"
    );

    // The password appears only in files.
    let objects = env.kubectl(&["get", "dcfg,events", "-o", "yaml"]).unwrap();
    let logs = fs::read_to_string(env.cluster.folder().join("operator.log")).unwrap()
        + &sidecar.process.output();
    assert!(!objects.contains("correct-horse") && !logs.contains("correct-horse"));

    let (_, metrics) = sidecar.get("/metrics").await.unwrap();
    assert!(
        metrics.contains("quorate_sidecar_revisions_applied_total 3"),
        "{metrics}"
    );
}

/// An invalid change to a valid config, `{layers: [{name: only, configMapRef: …}], files: [f.yaml,
/// g.yaml]}`.
enum InvalidChange {
    /// Replaces the content of the ConfigMap.
    Source(Vec<u8>),
    /// Deletes the ConfigMap.
    Gone,
    /// Changes these fields of the spec.
    Spec(Value),
}

/// The config's name, the change, the expected reason of the condition Ready, and expected parts of
/// its message.
type Bad = (
    &'static str,
    InvalidChange,
    &'static str,
    &'static [&'static str],
);

fn bad_input() -> Vec<Bad> {
    let source = |text: &str| InvalidChange::Source(text.as_bytes().to_vec());
    let rules =
        |rule: &str| InvalidChange::Spec(json!({"validation": {"rules": [{"rule": rule}]}}));
    let schema = |schema: Value| InvalidChange::Spec(json!({"validation": {"schema": schema}}));
    let files = |files: Value| InvalidChange::Spec(json!({"files": files}));
    let template = |text: &str| files(json!([{"path": "f.yaml", "template": text}]));
    let mut bomb = "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n".to_owned();
    for n in 1..9 {
        bomb += &format!(
            "a{n}: &a{n} [{}]\n",
            vec![format!("*a{}", n - 1); 10].join(",")
        );
    }
    let deep = format!("a: {}1{}", "[".repeat(500), "]".repeat(500));
    let big = format!("big: {}", "x".repeat(600_000));
    let doubling = format!("size([0]{}) > 0", ".map(x, [x, x])".repeat(30));
    let endless = "{% for a in range(99999) %}{% for b in range(99999) %}{% endfor %}{% endfor %}";
    // At most 255 characters, as the CRD allows, but more than 255 bytes.
    let long = format!("{}.yaml", "é".repeat(128));
    let both = json!({"schema": {"properties": {"a": {"type": "string"}}}, "rules": [{"rule": "self.a > 5"}]});
    vec![
        (
            "parse",
            source("a: ["),
            "SourceInvalid",
            &["layer only", "ConfigMap", "YAML at line"],
        ),
        (
            "duplicate",
            source("a: 1\na: 2"),
            "SourceInvalid",
            &["layer only", "duplicate key \"a\""],
        ),
        ("bomb", source(&bomb), "SourceInvalid", &["layer only"]),
        (
            "deep",
            source(&deep),
            "SourceInvalid",
            &["layer only", "nested deeper"],
        ),
        (
            "bytes",
            InvalidChange::Source(b"a: \xff".to_vec()),
            "SourceInvalid",
            &["layer only", "\"v.yaml\"", "not UTF-8"],
        ),
        (
            "big",
            source(&big),
            "TooLarge",
            &["at most 1048576 fit", "the largest: f.yaml (6000"],
        ),
        (
            "gone",
            InvalidChange::Gone,
            "SourceMissing",
            &["layer only", "/gone does not exist"],
        ),
        (
            "schema",
            InvalidChange::Spec(json!({"validation": both})),
            "ValidationFailed",
            &[
                "layer only, /a: 1 is not of type \"string\"",
                "/: rule 1: self.a > 5 is not true",
            ],
        ),
        (
            "cel",
            rules(&doubling),
            "LimitExceeded",
            &["rule 1 needs more than the limit"],
        ),
        (
            "regex",
            schema(json!({"properties": {"a": {"pattern": "(((a{100}){100}){100}){100}"}}})),
            "SchemaInvalid",
            &[],
        ),
        (
            "outside",
            schema(json!({"$ref": "other.json"})),
            "SchemaInvalid",
            &["must point within the schema"],
        ),
        (
            "undefined",
            template("{{ server.port }}"),
            "TemplateFailed",
            &["file f.yaml: `server` is undefined in line 1"],
        ),
        (
            "endless",
            template(endless),
            "TemplateFailed",
            &["file f.yaml", "too much work"],
        ),
        (
            "cycle",
            InvalidChange::Spec(
                json!({"layers": [{"name": "only", "configRef": {"name": "cycle"}}]}),
            ),
            "ReferenceCycle",
            &["layer only", "/cycle -> "],
        ),
        (
            "long",
            files(json!([{"path": long}])),
            "PathInvalid",
            &["261 bytes"],
        ),
        (
            "collision",
            files(json!([{"path": "f.yaml"}, {"path": "f.yaml/g.yaml"}])),
            "PathInvalid",
            &["file f.yaml/g.yaml", "both a file and a directory"],
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_keeps_the_last_good_files() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let cases = bad_input();
    let map = |name: &str, bytes: &[u8]| {
        let bytes = ByteString(bytes.to_vec());
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "binaryData": {"v.yaml": bytes}})
    };
    let config = |name: &str, changed: &Value| {
        let mut spec = json!({
            "layers": [{"name": "only", "configMapRef": {"name": name, "key": "v.yaml"}}],
            "files": [{"path": "f.yaml"}, {"path": "g.yaml"}],
        });
        spec.as_object_mut()
            .unwrap()
            .extend(changed.as_object().unwrap().clone());
        let kind = "DistributedConfig";
        json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    // Server-side, because the largest object does not fit into kubectl's annotation.
    let apply = |items: Vec<Value>| {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        env.kubectl_apply(&["-n", &env.namespace, "--server-side"], &list.to_string())
            .unwrap();
    };
    let names: Vec<&str> = cases.iter().map(|case| case.0).collect();
    let _sidecar = env.sidecar(&names.join(","), &[]).await;
    apply(
        names
            .iter()
            .flat_map(|name| [map(name, b"a: 1"), config(name, &json!({}))])
            .collect(),
    );
    for name in &names {
        env.file(&format!("{name}/g.yaml"), "a: 1\n").await;
        env.reason(name, "Published").await;
    }
    let changed = cases.iter().filter_map(|(name, change, ..)| match change {
        InvalidChange::Source(bytes) => Some(map(name, bytes)),
        InvalidChange::Spec(fields) => Some(config(name, fields)),
        InvalidChange::Gone => None,
    });
    apply(changed.collect());
    env.kubectl(&["delete", "configmap", "gone"]).unwrap();
    for (name, _, reason, expected) in &cases {
        let message = env.reason(name, reason).await;
        for part in [&["is held back from the pods"], *expected].concat() {
            assert!(
                message.contains(part),
                "{name}: {part:?} is not in: {message}"
            );
        }
        for file in ["f.yaml", "g.yaml"] {
            let path = env.path(&format!("{name}/{file}"));
            assert_eq!(fs::read_to_string(path).unwrap(), "a: 1\n", "{name}/{file}");
        }
        assert_eq!(
            env.get("secret", &format!("{name}.quorate"))["metadata"]["annotations"][REVISION],
            "1",
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schema_rejects_invalid_specs() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rejected = [
        (
            "{layers: [{name: a, inline: {}, configMapRef: {name: b}}], files: [{path: f.yaml}]}",
            "exactly one of",
        ),
        (
            "{layers: [{name: a}], files: [{path: f.yaml}]}",
            "exactly one of",
        ),
        (
            "{layers: [{name: a, inline: {}}], files: [{path: ../f.yaml}]}",
            "path must be relative, such as app.yaml",
        ),
        (
            "{layers: [{name: a, inline: {}}], files: [{path: f.yaml, from: a.b}]}",
            "from must be a JSON pointer such as",
        ),
        (
            "{layers: [{name: a, at: db, inline: {}}]}",
            "at must be a JSON pointer such as",
        ),
        (
            "{layers: [{name: a, inline: {}}], files: [{path: /f.yaml}]}",
            "path must be relative",
        ),
        (
            "{layers: [{name: a, inline: {}}], files: [{path: f.yaml}], revisionHistoryLimit: 0}",
            "revisionHistoryLimit",
        ),
        (
            "{layers: [{name: a, inline: {}}, {name: a, inline: {}}], files: [{path: f.yaml}]}",
            "Duplicate value",
        ),
        (
            "{layers: [{name: a, inline: {}}], files: [{path: f.yaml}, {path: f.yaml}]}",
            "Duplicate value",
        ),
    ];
    for (spec, reason) in rejected {
        let error = env.try_apply(&env.config("bad", spec)).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    // A null deletes a value of earlier layers, so the API server must keep it.
    let spec = "{layers: [{name: a, inline: {a: 1, b: 2}}, {name: b, inline: {a: null}}], files: [{path: f.json}]}";
    let file = env.path("null.yaml");
    fs::write(&file, env.config("nulls", spec)).unwrap();
    env.kubectl(&["create", "-f", &file.display().to_string()])
        .unwrap();
    env.reason("nulls", "Published").await;
    let mut sidecar = env.sidecar("nulls", &["--once"]).await;
    let end = wait_for("--once to end", || {
        let ended = sidecar.process.ended();
        async move { ended.ok_or_else(|| "it runs".to_owned()) }
    });
    assert!(end.await.unwrap().success());
    assert_eq!(
        fs::read_to_string(env.path("nulls/f.json")).unwrap(),
        "{\n  \"b\": 2\n}\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_server_accepts_all_documented_examples() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let text = fs::read_to_string(root().join("docs/config/rollouts.md")).unwrap();
    let blocks = text
        .split("```yaml\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let mut tried = 0;
    for fields in blocks.filter(|block| !block.starts_with("env:")) {
        let fields = fields.replace('\n', "\n  ");
        let spec = format!(
            "\n  layers: [{{name: a, inline: {{x: 1}}}}]\n  files: [{{path: f.yaml}}]\n  {fields}"
        );
        if let Err(error) = env.kubectl_apply(&["--dry-run=server"], &env.config("web", &spec)) {
            panic!("{error}: {spec}");
        }
        tried += 1;
    }
    assert!(
        tried >= 4,
        "docs/config/rollouts.md has {tried} examples of a spec"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_and_gitops_tools_apply_without_conflicts() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let server_side = ["--server-side", "--field-manager=gitops"];
    let manifest = |x: &str| {
        let spec =
            format!("{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}]}}");
        env.config("web", &spec)
    };
    env.kubectl_apply(&server_side, &manifest("one")).unwrap();
    env.kubectl(&["wait", "--for=condition=Ready", "--timeout=60s", "dcfg/web"])
        .unwrap();
    // A condition of the previous generation does not end the wait.
    env.kubectl_apply(&server_side, &manifest("two")).unwrap();
    env.kubectl(&["wait", "--for=condition=Ready", "--timeout=60s", "dcfg/web"])
        .unwrap();
    assert_eq!(env.get("dcfg", "web")["status"]["revision"], 2);
    // The operator and the plugin write no field of the manifest.
    env.kubectl(&[
        "annotate",
        "--field-manager=kubectl-quorate",
        "dcfg",
        "web",
        "quorate.io/retry=1",
    ])
    .unwrap();
    env.kubectl_apply(&server_side, &manifest("two")).unwrap();
    let file = env.path("web.yaml");
    fs::write(&file, manifest("two")).unwrap();
    let differences = env.kubectl(&[
        "diff",
        "--server-side",
        "--field-manager=gitops",
        "-f",
        file.to_str().unwrap(),
    ]);
    assert_eq!(differences.unwrap(), "");
    // Negative control: a real difference changes kubectl's exit code.
    fs::write(&file, manifest("three")).unwrap();
    env.kubectl(&[
        "diff",
        "--server-side",
        "--field-manager=gitops",
        "-f",
        file.to_str().unwrap(),
    ])
    .unwrap_err();
    let nonsense = env.config(
        "web",
        "{layers: [{name: a, configMapRef: {name: none, key: k.yaml}}], files: [{path: f.yaml}]}",
    );
    env.kubectl_apply(&server_side, &nonsense).unwrap();
    env.reason("web", "SourceMissing").await;
    env.kubectl(&["wait", "--for=condition=Ready", "--timeout=1s", "dcfg/web"])
        .unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_secrets_are_never_overwritten() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    env.kubectl(&[
        "create",
        "secret",
        "generic",
        "web.quorate",
        "--from-literal=mine=1",
    ])
    .unwrap();
    env.apply(&env.config(
        "web",
        "{layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}]}",
    ));
    let message = env.reason("web", "HeadNameTaken").await;
    assert!(message.contains("Opaque"), "{message}");
    assert_eq!(env.get("secret", "web.quorate")["data"]["mine"], "MQ==");
    env.kubectl(&["delete", "secret", "web.quorate"]).unwrap();
    env.reason("web", "Published").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_or_changed_head_is_restored() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    env.apply(&env.config(
        "web",
        "{layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}]}",
    ));
    let sidecar = env.sidecar("web", &[]).await;
    env.file("web/f.yaml", "x: 1\n").await;
    for (revision, change) in [
        (2, &["delete", "secret", "web.quorate"][..]),
        (
            3,
            &[
                "patch",
                "secret",
                "web.quorate",
                "--type=merge",
                "-p",
                r#"{"data":{"f.yaml":"eDogMgo="}}"#,
            ][..],
        ),
    ] {
        env.kubectl(change).unwrap();
        wait_for("the next revision", || async {
            let found = env.get("dcfg", "web")["status"]["revision"].clone();
            if found == revision {
                Ok(())
            } else {
                Err(found.to_string())
            }
        })
        .await
        .unwrap();
        wait_for("the sidecar to write it", || async {
            // The sidecar may remove the set between the steps of this read.
            let text = fs::read_to_string(env.path("..store.web/..data/..manifest.json"))
                .map_err(|error| error.to_string())?;
            let found: Value = serde_json::from_str(&text).unwrap();
            if found["revision"] == revision {
                Ok(())
            } else {
                Err(text)
            }
        })
        .await
        .unwrap();
        assert_eq!(
            fs::read_to_string(env.path("web/f.yaml")).unwrap(),
            "x: 1\n"
        );
    }
    drop(sidecar);
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_of_other_namespaces_need_permission() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let configs = example("shared-defaults.yaml");
    env.kubectl_apply(
        &[],
        &configs.replace("namespace: infra", &format!("namespace: {}", env.namespace)),
    )
    .unwrap();
    let get = |name: &str| -> Value {
        let text = env
            .cluster
            .kubectl(&["-n", "shop", "get", "dcfg", name, "-o", "json"])
            .unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    };
    let reason = async |expected: &str| {
        wait_for(expected, || async {
            let ready = condition(&get("cart"), "Ready");
            if ready["reason"] == expected {
                Ok(())
            } else {
                Err(ready.to_string())
            }
        })
        .await
        .unwrap();
    };
    reason("Published").await;
    env.kubectl(&[
        "patch",
        "dcfg",
        "platform-defaults",
        "--type=merge",
        "-p",
        r#"{"spec":{"sharedWith":[]}}"#,
    ])
    .unwrap();
    reason("ReferenceDenied").await;
    env.kubectl(&[
        "patch",
        "dcfg",
        "platform-defaults",
        "--type=merge",
        "-p",
        r#"{"spec":{"sharedWith":["*"]}}"#,
    ])
    .unwrap();
    reason("Published").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_limited_and_suspend_stops_publishing() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let spec = |x: i32, more: &str| {
        format!(
            "{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}], revisionHistoryLimit: 2{more}}}"
        )
    };
    for x in 1..=4 {
        env.apply(&env.config("web", &spec(x, "")));
        wait_for("the revision", || async {
            let found = env.get("dcfg", "web")["status"]["revision"].clone();
            if found == x {
                Ok(())
            } else {
                Err(found.to_string())
            }
        })
        .await
        .unwrap();
    }
    // The operator prunes the log after it has written the status.
    wait_for("the log to have two revisions", || async {
        let of_log = ["-l", "quorate.io/kind=revision", "-o", "name"];
        let log = env.kubectl(&[&["get", "secret"], &of_log[..]].concat());
        match log.as_deref() {
            Ok("secret/web.quorate-r3\nsecret/web.quorate-r4\n") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    env.apply(&env.config("web", &spec(5, ", suspend: true")));
    env.reason("web", "Suspended").await;
    assert_eq!(env.get("dcfg", "web")["status"]["revision"], 4);
    env.apply(&env.config("web", &spec(5, "")));
    env.reason("web", "Published").await;
    assert_eq!(env.get("dcfg", "web")["status"]["revision"], 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_precede_and_notifications_follow_publishing() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let (check, notified) = (env.path("check.sh"), env.path("notified"));
    files::program(
        &check,
        "#!/bin/sh\n! grep -q bad \"$QUORATE_STAGED/f.yaml\"\n",
    )
    .unwrap();
    let notify = env.path("notify.sh");
    files::program(
        &notify,
        &format!(
            "#!/bin/sh\necho $QUORATE_REVISION >> {}\n",
            notified.display()
        ),
    )
    .unwrap();
    let (check, notify) = (check.display().to_string(), notify.display().to_string());
    let spec = |x: &str| {
        format!("{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}]}}")
    };
    let sidecar = env
        .sidecar("web", &["--check-exec", &check, "--notify-exec", &notify])
        .await;
    env.apply(&env.config("web", &spec("one")));
    env.file("web/f.yaml", "x: one\n").await;
    env.apply(&env.config("web", &spec("bad")));
    wait_for("the rejection", || async {
        let log = sidecar.process.output();
        if log.contains("rejected by the pre-publish check") {
            Ok(())
        } else {
            Err(log)
        }
    })
    .await
    .unwrap();
    assert_eq!(
        fs::read_to_string(env.path("web/f.yaml")).unwrap(),
        "x: one\n"
    );
    assert!(
        !notified.exists(),
        "notified of the first or a rejected publication"
    );
    env.apply(&env.config("web", &spec("two")));
    env.file("web/f.yaml", "x: two\n").await;
    env.file("notified", "3\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_operator_neither_skips_nor_repeats_work() {
    let cluster = Cluster::start().await.unwrap();
    let log = cluster.folder().join("operator.log");
    let mut operator = programs::operator(&cluster.kubeconfig(0), &[], &log)
        .await
        .unwrap();
    wait_for("/readyz to name the missing CRD", || async {
        match operator.get("/readyz").await {
            Ok((503, body))
                if body.contains(
                    "watch on DistributedConfigs: its CustomResourceDefinition is not installed",
                ) =>
            {
                Ok(())
            }
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    cluster.install_crds().await.unwrap();
    operator.ready().await.unwrap();
    let env = TestEnv::new(&cluster);
    env.map("m", "v.yaml", "x: 1");
    env.apply(&env.config(
        "web",
        "{layers: [{name: a, configMapRef: {name: m, key: v.yaml}}], files: [{path: f.yaml}]}",
    ));
    env.reason("web", "Published").await;
    for revision in 2..5 {
        operator.process.kill();
        env.map("m", "v.yaml", &format!("x: {revision}"));
        // Simulates a crash before the log entry was written.
        env.kubectl(&[
            "delete",
            "secret",
            &format!("web.quorate-r{}", revision - 1),
        ])
        .unwrap();
        operator = programs::operator(&cluster.kubeconfig(0), &[], &log)
            .await
            .unwrap();
        wait_for("the revision", || async {
            let found = env.get("dcfg", "web")["status"]["revision"].clone();
            if found == revision {
                Ok(())
            } else {
                Err(found.to_string())
            }
        })
        .await
        .unwrap();
    }
    let log = env
        .kubectl(&[
            "get",
            "secret",
            "-l",
            "quorate.io/kind=revision",
            "-o",
            "name",
        ])
        .unwrap();
    assert_eq!(log.lines().count(), 4, "{log}");
    let events = env
        .kubectl(&[
            "get",
            "events",
            "-o",
            "jsonpath={range .items[*]}{.reason} {end}",
        ])
        .unwrap();
    assert_eq!(events.matches("Published").count(), 4, "{events}");
}

#[tokio::test(flavor = "multi_thread")]
async fn files_survive_an_api_server_outage() {
    // The operator and kubectl use the first API server, and the sidecar uses the second, which has
    // outages.
    let options = Options {
        etcd_members: 3,
        api_servers: 2,
        ..Options::default()
    };
    let mut cluster = Cluster::with(options).await.unwrap();
    cluster.install_crds().await.unwrap();
    let log = cluster.folder().join("operator.log");
    let operator = programs::operator(&cluster.kubeconfig(0), &[], &log)
        .await
        .unwrap();
    operator.ready().await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    cluster.kill_api_server(1);
    // At the start, the API server is unreachable: the sidecar waits and reports it.
    let target = directory.path().display().to_string();
    let arguments = [
        "--config",
        "web",
        "--namespace",
        "default",
        "--directory",
        &target,
    ];
    let log = directory.path().join("sidecar.log");
    let sidecar = programs::sidecar(&cluster.kubeconfig(1), &arguments, &log)
        .await
        .unwrap();
    wait_for("the sidecar to report it", || async {
        let (_, body) = sidecar.get("/readyz").await.map_err(|e| e.to_string())?;
        if body.contains("cannot be reached") {
            Ok(())
        } else {
            Err(body)
        }
    })
    .await
    .unwrap();
    assert_eq!(sidecar.get("/livez").await.unwrap().0, 200);
    cluster.restart_api_server(1).await.unwrap();
    let config = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\nspec: {layers: [{name: a, inline: {x: X}}], files: [{path: f.yaml}]}\n";
    let apply = |cluster: &Cluster, x: &str| {
        let file = directory.path().join("config.yaml");
        fs::write(&file, config.replace('X', x)).unwrap();
        cluster
            .kubectl(&["apply", "-f", &file.display().to_string()])
            .unwrap();
    };
    let until_file_has = async |text: &str| {
        wait_for(text, || async {
            let found = fs::read_to_string(directory.path().join("web/f.yaml")).unwrap_or_default();
            if found == text { Ok(()) } else { Err(found) }
        })
        .await
        .unwrap();
    };
    apply(&cluster, "1");
    until_file_has("x: 1\n").await;
    // Later, the API server is unreachable again: the sidecar reports it, stays alive and keeps the
    // files.
    let outages_logged = || {
        sidecar
            .process
            .output()
            .matches("cannot be reached")
            .count()
    };
    let before = outages_logged();
    cluster.kill_api_server(1);
    wait_for("the sidecar to report it", || async {
        if outages_logged() > before {
            Ok(())
        } else {
            Err("no new message".to_owned())
        }
    })
    .await
    .unwrap();
    apply(&cluster, "2");
    wait_for("revision 2", || async {
        let found = cluster.kubectl(&["get", "dcfg", "web", "-o", "jsonpath={.status.revision}"]);
        if found.as_deref().is_ok_and(|revision| revision == "2") {
            Ok(())
        } else {
            Err(format!("{found:?}"))
        }
    })
    .await
    .unwrap();
    assert_eq!(
        fs::read_to_string(directory.path().join("web/f.yaml")).unwrap(),
        "x: 1\n"
    );
    for path in ["/livez", "/readyz"] {
        assert_eq!(sidecar.get(path).await.unwrap().0, 200, "{path}");
    }
    // The API server returns, and the sidecar gets the missed change.
    cluster.restart_api_server(1).await.unwrap();
    until_file_has("x: 2\n").await;
    // The leader of etcd is killed, and the remaining majority continues. Until it has elected
    // another one, a write may fail.
    cluster.kill_etcd_leader().await.unwrap();
    cluster.etcd_leader().await.unwrap();
    apply(&cluster, "3");
    until_file_has("x: 3\n").await;
    assert_eq!(sidecar.get("/livez").await.unwrap().0, 200);
}

/// Not a test: the process that the next test kills.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_owner() {
    if std::env::var_os("QUORATE_CLUSTER_OWNER").is_none() {
        return;
    }
    let cluster = Cluster::start().await.unwrap();
    println!(
        "pids {} {}",
        cluster.etcd[0].pid(),
        cluster.api_servers[0].pid()
    );
    std::future::pending::<()>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_ends_with_the_process_that_started_it() {
    use std::io::BufRead;
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "scenarios::cluster_owner", "--nocapture"])
        .env("QUORATE_CLUSTER_OWNER", "1")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = std::io::BufReader::new(child.stdout.take().unwrap()).lines();
    let line = lines
        .map(Result::unwrap)
        .find(|line| line.contains("pids "))
        .unwrap();
    let pids: Vec<String> = line
        .split_once("pids ")
        .unwrap()
        .1
        .split(' ')
        .map(str::to_owned)
        .collect();
    let alive = |pid: &String| {
        fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|s| !s.contains("(zombie)"))
    };
    assert!(pids.len() == 2 && pids.iter().all(alive));
    child.kill().unwrap();
    child.wait().unwrap();
    wait_for("its children to be gone", || async {
        if pids.iter().any(alive) {
            Err("still there".to_owned())
        } else {
            Ok(())
        }
    })
    .await
    .unwrap();
}
