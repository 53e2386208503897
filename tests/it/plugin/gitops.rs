//! `diff -f`, `spec.headTemplate`, configs without files, and kubectl's own kustomize.

use std::fs;

use quorate_harness::cluster::root;
use serde_json::{Value, json};

use super::{config, grant, kubectl, namespace, plugin, publish, shared, write};

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_shows_what_the_operator_then_does() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let _sidecar = env.pod_with_sidecar("a", "web", &[]).await;
    let _ = [env.pod("silent", "web"), env.pod("stranger", "db")];
    let preview = |x, more: &str, options: &str| {
        write(
            &env,
            "next.yaml",
            &config(
                &env,
                "web",
                x,
                &format!("selector: {{matchLabels: {{app: web}}}}, {more}"),
            ),
        );
        plugin(&env, &format!("diff -f next.yaml {options}"))
    };
    preview(1, "", "").says(0, "the first revision would be published");
    assert!(env.get("dcfg", "web").is_null());
    kubectl(&env, "apply -f next.yaml").ok();
    env.until("web", "the pod", |config| {
        config["status"]["pods"]["applied"] == 1
    })
    .await;
    preview(1, "", "--exit-code").says(0, "revision 1 stays");
    preview(2, "suspend: true", "--exit-code").says(5, "spec.suspend");
    preview(2, "suspnd: true", "").says(3, "unknown field");
    preview(2, "validation: {rules: [{rule: self.x < 2}]}", "").says(3, "self.x < 2");
    let canary = "rollout: {strategy: Canary, steps: [{pods: 50%}, {pause: {}}, {zones: [typo]}]}";
    preview(2, canary, "").says(
        0,
        "step 1: 1 of 1 pod: a\nstep 2: waits for `resume`\nstep 3: no pod\n",
    );

    let quorum = "rollout: {strategy: Quorum}";
    preview(2, quorum, "").says(0, "-x: 1\n+x: 2\nvote: 2 of 2 pods: a, silent\n");
    let predicted = preview(2, quorum, "-o json").json();
    kubectl(&env, "apply -f next.yaml").ok();
    let waits = env.reason("web", "RolloutProgressing").await;
    assert!(
        waits.contains("of 2 pods accepted it (needed: 2)"),
        "{waits}"
    );
    assert_eq!(
        predicted["configs"][0]["files"],
        plugin(&env, "diff web --to candidate -o json").json()["files"]
    );
    plugin(&env, "abort web --wait").ok();
    preview(2, quorum, "").says(0, "was rolled back");
    plugin(&env, "rollback web --to 1").ok();
    preview(3, quorum, "").says(0, "stays, since spec.pin");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_shows_broken_and_changed_outputs() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let preview = |file: &str| {
        let spec = format!(
            "{{layers: [{{name: a, inline: {{x: 1}}}}], files: [{{path: a.yaml}}, {{path: b.yaml}}], \
             outputs: [{{kind: ConfigMap, name: out, files: [{{path: {file}}}]}}], \
             restart: {{workloads: [{{kind: Deployment, name: app}}]}}}}"
        );
        write(&env, "next.yaml", &env.config("web", &spec));
        plugin(&env, "diff -f next.yaml --exit-code")
    };
    preview("a.yaml").says(5, "the first revision");
    kubectl(&env, "apply -f next.yaml").ok();
    env.reason("web", "Published").await;
    preview("a.yaml").says(0, "revision 1 stays");
    preview("b.yaml").says(5, "other files or keys\nrestarts: Deployment app");
    preview("c.yaml").says(3, "output out: the revision has no file c.yaml");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_follows_a_source_to_all_its_readers() {
    let fixture = shared().await;
    let (env, other) = (namespace(&fixture.cluster), namespace(&fixture.cluster));
    let secret = |password| {
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": password}}).to_string()
    };
    env.apply(&secret("hunter1"));
    let shared = "layers: [{name: a, secretRef: {name: db}}], sharedWith: ['*']";
    let for_pods = env.try_apply(&env.config("base", &format!("{{{shared}, selector: {{}}}}")));
    assert!(for_pods.unwrap_err().contains("needs spec.files"));
    env.apply(&env.config("base", &format!("{{{shared}, files: [{{path: a.yaml}}]}}")));
    env.reason("base", "Published").await;
    let reader = json!({"layers": [{"name": "a", "configRef": {"name": "base", "namespace": env.namespace, "file": "a.yaml"}}], "files": [{"path": "db.env"}]});
    other.apply(&other.config("reader", &reader.to_string()));
    other.reason("reader", "Published").await;
    publish(&env, "unrelated", 1, "").await;

    write(&env, "next.json", &secret("hunter2"));
    plugin(&env, "diff -f next.json --exit-code").says(5, "db.env: changed");
    let all = format!("{:?}", plugin(&env, "diff -f next.json -o json"));
    assert!(
        all.contains("reader") && !all.contains("hunter") && !all.contains("unrelated"),
        "{all}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_head_follows_its_template() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let template = |metadata| format!("headTemplate: {{metadata: {{{metadata}}}}}");
    for (x, more, expected) in [
        (
            1,
            template("labels: {a: b}, annotations: {x.io/c: d}"),
            json!(["b", "d"]),
        ),
        (
            1,
            template("labels: {}, annotations: {x.io/c: e}"),
            json!([null, "e"]),
        ),
        (2, template("labels: {a: f}"), json!(["f", null])),
        (2, String::new(), json!([null, null])),
    ] {
        publish(&env, "web", x, &more).await;
        let head = &env.get("secret", "web.quorate")["metadata"];
        assert_eq!(
            json!([head["labels"]["a"], head["annotations"]["x.io/c"]]),
            expected
        );
        assert_eq!(head["annotations"]["quorate.io/revision"], x.to_string());
    }
    assert_eq!(
        env.get("secret", "web.quorate-r2")["metadata"]["labels"]["a"],
        Value::Null
    );
    for (metadata, reason) in [
        (
            "annotations: {quorate.io/revision: '9'}",
            "belong to Quorate",
        ),
        (
            "labels: {app.kubernetes.io/managed-by: Helm}",
            "belong to Quorate",
        ),
        ("labels: {a/b/c: d}", "a key is a name"),
        ("labels: {a: b c}", "match"),
    ] {
        write(
            &env,
            "bad.yaml",
            &config(&env, "web", 2, &template(metadata)),
        );
        kubectl(&env, "apply -f bad.yaml").says(1, reason);
        plugin(&env, "lint -f bad.yaml").says(3, reason);
    }
    grant(&env, "user=writer", "get, patch").await;
    let apply = |more: &str| env.kubectl_apply(&["--as=writer"], &config(&env, "web", 3, more));
    assert!(
        apply(&template("labels: {a: b}"))
            .unwrap_err()
            .contains("the right to create Secrets")
    );
    apply("").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn references_follow_a_prefix_or_lint_warns() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let examples = root().join("docs/examples");
    let references = root().join("gitops/references/references.yaml");
    fs::copy(references, env.path("references.yaml")).unwrap();
    let app = fs::read_to_string(examples.join("before-import.yaml")).unwrap();
    let metadata = "labels: {app: web, quorate.io/inject: \"true\"}
      annotations: {quorate.io/config: web, quorate.io/volume.web: config}";
    write(
        &env,
        "app.yaml",
        &app.replace("labels: {app: web}", metadata),
    );
    let spec = "{filesFrom: [{configMapRef: {name: web}}], access: {serviceAccounts: [default]},
        selector: {matchLabels: {app: web}}, restart: {workloads: [{kind: Deployment, name: web}]}}";
    let config = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}";
    write(&env, "config.yaml", &format!("{config}\nspec: {spec}"));
    let lint = |more: &str| {
        let overlay = format!("namePrefix: test-\nresources: [app.yaml, config.yaml]\n{more}");
        write(&env, "kustomization.yaml", &overlay);
        write(&env, "built.yaml", &kubectl(&env, "kustomize .").ok());
        plugin(&env, "lint -f built.yaml")
    };
    let left = lint("");
    left.says(3, "quorate.io/config names the config web");
    left.says(3, "the files have no Deployment web");
    let references = "configurations: [references.yaml]\n";
    lint(references).says(3, "quorate.io/volume.web");
    let page = fs::read_to_string(root().join("docs/config/gitops.md")).unwrap();
    let mut blocks = page.split("```").filter_map(|of| of.strip_prefix("yaml\n"));
    let patch = blocks.find(|block| block.contains("op: move")).unwrap();
    lint(&format!("{references}{patch}")).says(0, "no problems\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kustomize_overlay_adds_its_layer_last() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let example = root().join("docs/examples/kustomize");
    let file_of = |overlay: &str| {
        write(
            &env,
            "built.yaml",
            &kubectl(&env, &format!("kustomize {overlay}")).ok(),
        );
        plugin(
            &env,
            "render -f built.yaml --show-secrets -o jsonpath={..content}",
        )
        .json()
    };
    std::os::unix::fs::symlink(&example, env.path("example")).unwrap();
    assert_eq!(
        file_of("example/eu"),
        json!({"port": 8443, "db": {"user": "web"}})
    );

    // Why there is no OpenAPI file: with a merge key, the new layer comes first, and loses.
    fs::copy(example.join("base/config.yaml"), env.path("config.yaml")).unwrap();
    let layers = json!({"type": "array", "items": {"type": "object"}, "x-kubernetes-patch-merge-key": "name", "x-kubernetes-patch-strategy": "merge"});
    let kind = json!({"group": "quorate.io", "version": "v1alpha1", "kind": "DistributedConfig"});
    let schema = json!({"x-kubernetes-group-version-kind": [kind], "properties": {"spec": {"properties": {"layers": layers}}}});
    write(
        &env,
        "schema.json",
        &json!({"definitions": {"config": schema}}).to_string(),
    );
    let patch = env
        .config("web", "{layers: [{name: eu, inline: {port: 8443}}]}")
        .replace(&env.namespace, "shop");
    let overlay = json!({"resources": ["config.yaml"], "openapi": {"path": "schema.json"}, "patches": [{"patch": patch}]});
    write(&env, "kustomization.yaml", &overlay.to_string());
    assert_eq!(file_of(".")["port"], 8080);
    assert!(
        fs::read_to_string(env.path("built.yaml"))
            .unwrap()
            .contains("8443")
    );
}
