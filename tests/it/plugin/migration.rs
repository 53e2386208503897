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
    let imported = plugin(env, "import configmap/web --apply");
    imported.says(0, "created");
    imported.says(0, "--config web");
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

/// The pod that the API server makes of the Deployment's template.
fn admitted(env: &TestEnv<'_>) -> Value {
    let mut pod = template(env);
    (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) =
        (json!("v1"), json!("Pod"), json!("web"));
    write(env, "pod.json", &pod.to_string());
    kubectl(env, "create -f pod.json --dry-run=server -o json").json()
}

fn accounts(env: &TestEnv<'_>) -> Value {
    env.get("dcfg", "web")["spec"]["access"]["serviceAccounts"].take()
}

#[track_caller]
fn assert_replaced(env: &TestEnv<'_>) {
    let spec = &admitted(env)["spec"];
    let mounts = spec["containers"][0]["volumeMounts"].to_string();
    assert!(mounts.contains(r#""/etc/nginx/conf.d""#), "{spec}");
    assert!(spec.to_string().contains("quorate-sidecar"), "{spec}");
    let mut volumes = spec["volumes"].as_array().unwrap().iter();
    assert!(volumes.all(|of| of["configMap"].is_null()), "{spec}");
    // An fsGroup would change the files of the other volumes.
    assert!(spec["securityContext"]["fsGroup"].is_null(), "{spec}");
}

#[tokio::test(flavor = "multi_thread")]
async fn adoption_survives_the_original_manifest() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    import(&env, &example()).await;
    let (adopt, before) = ("adopt deployment/web --config web", template(&env));
    plugin(&env, adopt).says(0, "+    quorate.io/volume.web: config");
    plugin(&env, &format!("{adopt} --apply --dry-run=server"))
        .says(0, "restart: {workloads: [{kind: Deployment, name: web}]}");
    assert_eq!((&template(&env), accounts(&env)), (&before, Value::Null));

    plugin(&env, &format!("{adopt} --apply")).says(0, "adopted");
    let adopted = template(&env);
    assert_eq!(adopted["spec"], before["spec"]);
    assert_eq!(
        adopted["metadata"]["annotations"],
        json!({"quorate.io/config": "web", "quorate.io/volume.web": "config"})
    );
    assert_eq!(accounts(&env), json!(["default"]));
    env.apply(&example());
    plugin(&env, &format!("{adopt} --apply")).ok();
    assert_eq!(template(&env), adopted);
    assert_replaced(&env);
    let logs = || admitted(&env)["spec"]["containers"][1]["volumeMounts"].to_string();
    assert!(logs().contains("kube-api-access"), "{}", logs());

    plugin(&env, &format!("{adopt} --apply --hide-token")).says(0, "hides the pod's token");
    let logs = logs();
    assert!(
        !logs.contains(r#""quorate""#) && !logs.contains("kube-api-access"),
        "{logs}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mount_in_place_of_the_volume_is_converted() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let metadata = "labels: {app: web, quorate.io/inject: \"true\"}
      annotations:
        quorate.io/config: web
        quorate.io/containers: web
        quorate.io/group-as: supplementalGroups
        quorate.io/mount.web: /etc/nginx/conf.d";
    import(&env, &example().replace("labels: {app: web}", metadata)).await;
    plugin(&env, "adopt deployment/web --config web --apply").ok();
    let annotations = &template(&env)["metadata"]["annotations"];
    assert!(annotations["quorate.io/mount.web"].is_null());
    assert_replaced(&env);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_gets_values_for_its_chart() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    import(&env, &example()).await;
    kubectl(&env, "annotate deploy/web meta.helm.sh/release-name=shop").ok();
    let (adopt, before) = ("adopt deployment/web --config web", template(&env));
    let printed = plugin(&env, adopt).ok();
    assert!(printed.contains("serviceAccounts: [default]"), "{printed}");
    let values: Value = serde_yaml::from_str(&printed).unwrap();
    plugin(&env, &format!("{adopt} --plain")).says(0, "secretName: web.quorate");
    plugin(&env, &format!("{adopt} --plain --apply")).says(3, "the Helm release shop would");
    assert_eq!(template(&env), before);

    plugin(&env, &format!("{adopt} --apply")).says(0, "podAnnotations");
    let metadata = &template(&env)["metadata"];
    assert_eq!(values["podAnnotations"], metadata["annotations"]);
    assert!(values["podLabels"].is_null(), "{printed}");
    assert_eq!(metadata["labels"], json!({"app": "web"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn adopt_warns_of_others_who_get_secret_files() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let manifest = example()
        .replace("kind: ConfigMap", "kind: Secret")
        .replace("\ndata:", "\nstringData:")
        .replace("configMap: {name:", "secret: {secretName:");
    env.apply(&manifest);
    plugin(&env, "import secret/web --apply").ok();
    env.reason("web", "Published").await;
    let adopt = "adopt deployment/web --config web";
    let apply = format!("{adopt} --apply --hide-token");
    plugin(&env, adopt).says(0, "warning: web has secret files");
    let dry_run = format!("{apply} --dry-run=server");
    plugin(&env, &apply).says(3, "every pod that names no account could read them");
    assert_eq!(accounts(&env), Value::Null);
    let allowed = format!("{dry_run} --allow-shared-account");
    plugin(&env, &allowed).says(0, "every pod that names no account");

    kubectl(&env, "create serviceaccount web").ok();
    kubectl(&env, "set serviceaccount deployment/web web").ok();
    let before = template(&env);
    plugin(&env, &format!("{adopt} --apply")).says(3, "would lose the pod's token: logs");
    let alone = plugin(&env, &dry_run);
    assert!(!alone.err.contains("secret files"), "{}", alone.err);
    alone.ok();
    kubectl(&env, "create cronjob report --image=x --schedule=@daily").ok();
    kubectl(&env, "set serviceaccount cronjob/report web").ok();
    let overrides = r#"{"spec":{"serviceAccountName":"web"}}"#;
    kubectl(
        &env,
        &format!("run debug --image=x --overrides={overrides}"),
    )
    .ok();
    let warning = "could read: cronjob.batch/report, pod/debug";
    plugin(&env, &format!("{dry_run} --allow-shared-account")).says(0, &format!("{warning}\n"));
    assert_eq!((&template(&env), accounts(&env)), (&before, Value::Null));

    plugin(&env, &apply).says(0, &format!("{warning}. Give the workload"));
    assert_ne!(template(&env), before);
    assert_eq!(accounts(&env), json!(["web"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn adopt_refuses_to_lose_a_file() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    env.apply(&example().replace("conf.d}", "conf.d/a.conf, subPath: default.conf}"));
    let file = "{path: default.conf, configMapKeyRef: {name: web, key: default.conf}}";
    let spec = format!("{{layers: [{{name: a, inline: {{}}}}], files: [{file}]}}");
    env.apply(&env.config("web", &spec));
    env.reason("web", "Published").await;
    let (adopt, before) = ("adopt deploy/web --config web --apply", template(&env));
    plugin(&env, &format!("{adopt} --dry-run=server")).says(0, "is mounted by subPath");
    kubectl(&env, r#"patch cm web -p {"data":{"new.conf":""}}"#).ok();
    plugin(&env, adopt).says(3, "lacks new.conf");
    plugin(&env, &format!("{adopt} --plain")).says(3, "lacks new.conf");
    assert_eq!(template(&env), before);

    kubectl(&env, r#"patch cm web -p {"data":{"new.conf":null}}"#).ok();
    plugin(&env, &format!("{adopt} --plain --from cm/web")).ok();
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
            spec.contains("volume.web") && spec.contains("configMap"),
            "{spec}"
        );
    }
}
