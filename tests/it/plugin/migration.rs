//! `import` and `adopt`, on the example of the docs.

use std::fs;

use quorate_harness::{cluster::root, test_env::TestEnv};
use serde_json::{Value, json};

use super::{kubectl, namespace, plugin, shared, write};

fn example() -> String {
    fs::read_to_string(root().join("docs/examples/before-import.yaml")).unwrap()
}

async fn import(env: &TestEnv<'_>, manifest: &str) {
    env.apply(manifest);
    plugin(env, "import configmap/web --apply").says(0, "created");
    env.reason("web", "Published").await;
}

fn template(env: &TestEnv<'_>) -> Value {
    kubectl(env, "get deployment web -o jsonpath={.spec.template}").json()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_publishes_the_same_files() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let source = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "data": {"key.jks": "AP8A"},
        "stringData": {"a.yaml": "# why\npassword: hunter2\n", "broken.json": "{", "no": "{{ x }}"}});
    env.apply(&source.to_string());
    let manifest = plugin(&env, "import secret/db").ok();
    plugin(&env, "import secret/db --apply --dry-run=server").ok();
    assert!(
        env.get("dcfg", "db").is_null() && !manifest.contains("hunter2"),
        "{manifest}"
    );
    env.apply(&manifest);
    env.reason("db", "Published").await;
    let published = env.get("secret", "db.quorate");
    for (key, bytes) in env.get("secret", "db")["data"].as_object().unwrap() {
        assert_eq!(published["data"][key], *bytes, "{key}");
    }

    plugin(&env, "import secret/db --layers --name values --apply")
        .says(0, "broken.json is copied");
    env.reason("values", "Published").await;
    plugin(&env, "explain values").says(0, "/a.yaml/«key 1»");
    plugin(&env, "explain values /a.yaml/password").says(0, "/a.yaml/password");
    plugin(&env, "import secret/db --apply").says(1, "already exists");
    plugin(&env, "import cm/db").says(2, "does not exist");
    plugin(&env, "import pod/db").says(1, "expected configmap/NAME");
    plugin(&env, &format!("import secret/db --name {}", "x".repeat(64))).says(3, "at most 63");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_adopted_pod_has_the_same_directory() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    import(&env, &example()).await;
    let (adopt, before) = ("adopt deployment/web --config web", template(&env));
    plugin(&env, adopt).says(0, "+    quorate.io/mount.web");
    plugin(&env, &format!("{adopt} --apply")).says(3, "would lose the pod's token: logs");
    plugin(
        &env,
        &format!("{adopt} --apply --hide-token --dry-run=server"),
    )
    .says(0, "hides the pod's token");
    assert_eq!(
        (template(&env), &env.get("dcfg", "web")["spec"]["access"]),
        (before, &Value::Null)
    );
    plugin(&env, &format!("{adopt} --apply --hide-token")).says(0, "adopted");
    assert_eq!(
        env.get("dcfg", "web")["spec"]["access"]["serviceAccounts"],
        json!(["default"])
    );

    let mut pod = template(&env);
    (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) =
        (json!("v1"), json!("Pod"), json!("web"));
    write(&env, "pod.json", &pod.to_string());
    let pod = kubectl(&env, "create -f pod.json -o json").json();
    let [web, logs] =
        [0, 1].map(|index| pod["spec"]["containers"][index]["volumeMounts"].to_string());
    assert!(
        web.contains(r#""mountPath":"/etc/nginx/conf.d","name":"quorate"#),
        "{web}"
    );
    assert!(
        !logs.contains(r#""quorate""#) && !logs.contains("kube-api-access"),
        "{logs}"
    );
    plugin(&env, adopt).says(3, "it has no volume of ConfigMap");
}

#[tokio::test(flavor = "multi_thread")]
async fn adopt_refuses_to_lose_a_file() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    import(
        &env,
        &example().replace("conf.d}", "conf.d/a.conf, subPath: default.conf}"),
    )
    .await;
    let (adopt, before) = ("adopt deploy/web --config web --apply", template(&env));
    plugin(&env, adopt).says(3, "mounts a subPath; use --plain");
    kubectl(&env, r#"patch cm web -p {"data":{"new.conf":""}}"#).ok();
    plugin(&env, &format!("{adopt} --plain")).says(3, "lacks new.conf");
    assert_eq!(template(&env), before);

    kubectl(&env, r#"patch cm web -p {"data":{"new.conf":null}}"#).ok();
    plugin(&env, &format!("{adopt} --plain")).ok();
    let after = template(&env);
    assert_eq!(after["spec"]["containers"], before["spec"]["containers"]);
    let secret = &after["spec"]["volumes"][0]["secret"];
    assert_eq!(secret["secretName"], "web.quorate");
    assert_eq!(
        secret["items"],
        json!([{"key": "default.conf", "path": "default.conf"}])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_workload_is_adopted() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    import(&env, &example()).await;
    let set = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template(&env)});
    let mut job = json!({"template": set["template"]});
    job["template"]["spec"]["restartPolicy"] = json!("Never");
    let cron = json!({"schedule": "@daily", "jobTemplate": {"spec": job}});
    for (version, kind, spec) in [
        ("apps/v1", "StatefulSet", &set),
        ("apps/v1", "DaemonSet", &set),
        ("batch/v1", "CronJob", &cron),
    ] {
        let object =
            json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec});
        env.apply(&object.to_string());
        let kind = kind.to_lowercase();
        plugin(
            &env,
            &format!("adopt {kind}/web --config web --apply --hide-token"),
        )
        .ok();
        let spec = kubectl(&env, &format!("get {kind}/web -o jsonpath={{.spec}}")).ok();
        assert!(
            spec.contains("mount.web") && !spec.contains("configMap"),
            "{spec}"
        );
        // An fsGroup would change the files of its other volumes.
        assert!(spec.contains(r#"group-as":"supplementalGroups"#), "{spec}");
    }
}
