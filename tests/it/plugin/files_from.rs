//! The plugin on configs with `spec.filesFrom`.

use serde_json::json;

use super::{kubectl, namespace, plugin, shared, write};

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_config_gets_later_keys() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    env.map("demo", "state", "good");
    let manifest = plugin(&env, "import configmap/demo").ok();
    assert!(manifest.lines().count() < 12, "{manifest}");
    env.apply(&manifest);
    env.reason("demo", "Published").await;
    kubectl(&env, r#"patch cm demo -p {"binaryData":{"second":"AP8A"}}"#).ok();
    env.until("demo", "the new key", |config| {
        config["status"]["revision"] == 2
    })
    .await;
    assert_eq!(env.get("secret", "demo.quorate")["data"]["second"], "AP8A");
    let source = format!("ConfigMap {}/demo", env.namespace);
    assert_eq!(
        plugin(&env, "explain demo /second -o json").json()["files"],
        json!({"second": source})
    );
    plugin(&env, "explain demo").says(0, "COPIED FROM");
    plugin(&env, "explain demo /third").says(2, "has no value");
}

#[tokio::test(flavor = "multi_thread")]
async fn selected_and_secret_keys_are_previewed() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let map = |name: &str, label: &str, text: &str| {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"b.json": text},
            "metadata": {"name": name, "labels": {"board": label}}});
        map.to_string()
    };
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"token": "hunter2"}});
    let config = env.config(
        "web",
        "{filesFrom: [{secretRef: {name: db}}, {configMaps: {selector: {matchLabels: {board: 'yes'}}}}], \
         outputs: [{kind: Secret, name: copy, files: [{path: token}]}]}",
    );
    let sources = [
        secret.to_string(),
        map("a", "yes", "1"),
        map("b", "yes", "2"),
    ]
    .join("\n---\n");
    write(&env, "config.yaml", &config);
    write(&env, "sources.yaml", &sources);
    plugin(&env, "lint -f config.yaml").says(3, "no ConfigMap matches");
    plugin(&env, "lint -f config.yaml --allow-missing").ok();
    let rendered = plugin(&env, "render -f config.yaml -f sources.yaml").ok();
    assert!(
        rendered.contains("_a_b.json 0444\n1") && rendered.contains("token 0444\n«redacted»"),
        "{rendered}"
    );

    env.apply(&sources);
    env.apply(&config);
    env.reason("web", "Published").await;
    plugin(&env, "explain web").says(0, &format!("ConfigMap {}/b", env.namespace));
    let preview = |manifest: String| {
        write(&env, "change.yaml", &manifest);
        plugin(&env, "diff -f change.yaml")
    };
    preview(map("c", "yes", "3")).says(0, "+3");
    preview(map("a", "no", "1")).says(0, "-1");
    preview(map("c", "no", "3")).says(0, "affect no such");
    let broken = preview(map("a", "yes", "{"));
    broken.says(0, "is held back");
    broken.says(0, "revision 1 stays");
    let changed = preview(secret.to_string().replace("hunter2", "hunter3")).ok();
    assert!(
        changed.contains("token") && !changed.contains("hunter"),
        "{changed}"
    );
}
