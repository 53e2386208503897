//! What a viewer, a team's editor and an administrator learn about the configuration.

mod history;
mod omissions;
mod previews;

use std::fs;

use quorate_harness::{
    cluster::root, pages::Shell, programs::path_of, test_env::TestEnv, wait::wait_for,
};
use serde_json::{Value, json};

use super::{Fixture, Ran, kubectl, namespace, plugin, shared, write};

/// The users, as options of the plugin.
const VIEWER: &str = "--as viewer";
const EDITOR: &str = "--as editor";
const ADMINISTRATOR: &str = "";

/// Binds Kubernetes' role `view` or `edit`. No controller aggregates them here, so this binds their
/// parts.
async fn bind(env: &TestEnv<'_>, user: &str, role: &str) {
    let parts = [
        "system:aggregate-to-view",
        "quorate-view",
        "system:aggregate-to-edit",
        "quorate-edit",
    ];
    let (parts, verb) = if role == "view" {
        (&parts[..2], "list")
    } else {
        (&parts[..], "create")
    };
    for part in parts {
        kubectl(
            env,
            &format!("create rolebinding {user}-{part} --clusterrole={part} --user={user}"),
        )
        .ok();
    }
    let applies = wait_for("the role to apply", || async {
        let ran = kubectl(env, &format!("auth can-i {verb} dcfg --as {user}"));
        (ran.code == 0).then_some(()).ok_or(ran.out)
    });
    applies.await.unwrap();
}

fn map(env: &TestEnv<'_>, name: &str, values: &str) -> String {
    let metadata = json!({"name": name, "namespace": env.namespace});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"v.yaml": values}}).to_string()
}

async fn revision(env: &TestEnv<'_>, name: &str, number: i64) -> Value {
    let is_settled = |config: &Value| {
        config["status"]["revision"] == number && config["status"]["account"]["state"] == "Stable"
    };
    env.until(name, &format!("revision {number}"), is_settled)
        .await
}

/// Shared defaults, which production reads through staging. Both have a password.
struct Chain<'a> {
    platform: TestEnv<'a>,
    staging: TestEnv<'a>,
    production: TestEnv<'a>,
}

impl<'a> Chain<'a> {
    /// The viewer may look at all three namespaces. The editor has only staging and production.
    async fn start(fixture: &'a Fixture) -> Self {
        let [platform, staging, production] = [(); 3].map(|()| namespace(&fixture.cluster));
        let own = "{name: own, configMapRef: {name: web, key: v.yaml}}";
        let spec = |layers: &str, reader: &TestEnv<'_>, more: &str| {
            let consent = &reader.namespace;
            format!(
                "{{layers: [{layers}], sharedWith: [{consent}], files: [{{path: app.yaml}}{more}}}"
            )
        };
        let service = |from: &TestEnv<'_>, target: &str, more: &str| {
            let layers = format!(
                "{{name: up, at: /app, configRef: {{namespace: {}, {target}}}}}, {own}, \
                 {{name: login, at: /db, secretRef: {{name: db}}}}",
                from.namespace
            );
            spec(&layers, &production, more)
        };
        let base = format!("{{name: base, inline: {{timeout: 1, level: info}}}}, {own}");
        let tested = ", {path: tested.yaml, from: /app}], validation: {rules: [{rule: self.app.timeout < 60}]}";
        for (env, values, spec) in [
            (&platform, "timeout: 5", spec(&base, &staging, "]")),
            (
                &staging,
                "app: {pool: 2}",
                service(&platform, "name: web, file: app.yaml", tested),
            ),
            (
                &production,
                "app: {pool: 20}",
                service(
                    &staging,
                    "name: web, file: tested.yaml",
                    ", {path: tested.yaml, from: /app}]",
                ),
            ),
        ] {
            let password = format!("--from-literal=hunter-key=hunter-{}", env.namespace);
            kubectl(env, &format!("create secret generic db {password}")).ok();
            env.apply(&format!(
                "{}\n---\n{}",
                map(env, "web", values),
                env.config("web", &spec)
            ));
            bind(env, "viewer", "view").await;
            revision(env, "web", 1).await;
        }
        for env in [&staging, &production] {
            bind(env, "editor", "edit").await;
        }
        Self {
            platform,
            staging,
            production,
        }
    }

    /// Publishes defaults that staging holds back.
    async fn break_staging(&self) {
        self.platform
            .apply(&map(&self.platform, "web", "timeout: 99"));
        let is_held = |config: &Value| config["status"]["account"]["state"] == "Held";
        self.staging.until("web", "the hold", is_held).await;
    }
}

#[track_caller]
fn without_secrets(ran: Ran) -> Ran {
    assert!(!format!("{ran:?}").contains("hunter"), "{ran:?}");
    ran
}

#[tokio::test(flavor = "multi_thread")]
async fn each_user_traces_searches_and_compares_what_their_rights_show() {
    let fixture = shared().await;
    let chain = Chain::start(&fixture).await;
    let Chain {
        platform,
        staging,
        production,
    } = &chain;
    let origin = |env: &TestEnv<'_>| format!("ConfigMap {}/web key v.yaml", env.namespace);
    let explained = |key: &str, user: &str| {
        plugin(production, &format!("explain web {key} -o json {user}")).json()["keys"][0].take()
    };
    for user in [VIEWER, ADMINISTRATOR] {
        let base = format!("layer base of DistributedConfig {}/web", platform.namespace);
        assert_eq!(
            explained("app.timeout", user),
            json!({"key": "/app/timeout", "value": 5, "layer": "up", "origin": origin(platform), "inherited": true,
                "overrode": [], "overridden": [{"layer": "up", "origin": base, "value": 1, "inherited": true}]})
        );
        let pool = explained("app.pool", user);
        assert_eq!(pool["overridden"][0]["origin"], origin(staging));
        assert_eq!([&pool["value"], &pool["overridden"][0]["value"]], [20, 2]);
    }
    // The editor reads the value in a published file, but nothing of the platform's namespace.
    let timeout = explained("app.timeout", EDITOR);
    let file = format!(
        "DistributedConfig {}/web file tested.yaml",
        staging.namespace
    );
    assert_eq!(
        [
            &timeout["value"],
            &timeout["origin"],
            &timeout["overridden"]
        ],
        [&json!(5), &json!(file), &json!(null)]
    );
    let viewed = without_secrets(plugin(production, &format!("explain web {VIEWER}")));
    viewed.says(0, "the pods have these values");
    viewed.says(0, "may supply keys below /db");
    assert!(!viewed.err.contains("ClusterRole"), "{viewed:?}");
    plugin(production, &format!("explain web db.user {VIEWER}")).says(1, "is unknown");

    let other = format!("--to-namespace {}", production.namespace);
    for user in [VIEWER, EDITOR, ADMINISTRATOR] {
        let search = |text: &str| {
            plugin(
                production,
                &format!("explain --search {text} -o json {user}"),
            )
        };
        assert_eq!(
            search("timeout=5").json()["matches"][0]["key"],
            "/app/timeout",
            "{user}"
        );
        without_secrets(search("hunter")).says(2, "no key or value matches in 1 config");

        let ran = without_secrets(plugin(
            staging,
            &format!("diff web {other} --exit-code -o json {user}"),
        ));
        ran.says(5, "\"complete\": true");
        let side = |env, value| json!({"key": "/app/pool", "value": value, "origin": origin(env), "published": true});
        assert_eq!(
            serde_json::from_str::<Value>(&ran.out).unwrap()["configs"][0]["keys"],
            json!([{"key": "/app/pool", "from": side(staging, 2), "to": side(production, 20)}])
        );
    }
    let everywhere = |user: &str| {
        plugin(
            production,
            &format!("explain --search app.timeout=5 -A {user}"),
        )
    };
    everywhere(ADMINISTRATOR).says(0, &format!("\n{} ", staging.namespace));
    everywhere(VIEWER).says(0, "you may not list the configs of other namespaces");

    // The passwords differ, and are not compared.
    production.apply(&map(production, "web", "app: {pool: 2}"));
    revision(production, "web", 2).await;
    fs::copy(fixture.cluster.kubeconfig(0), staging.path("two")).unwrap();
    let contexts = kubectl(staging, "config view -o json").json();
    let context = &contexts["contexts"][0]["context"];
    let [cluster, user] = ["cluster", "user"].map(|field| context[field].as_str().unwrap());
    let second =
        format!("--kubeconfig two config set-context us --cluster {cluster} --user {user}");
    kubectl(staging, &second).ok();
    let compare = |more: &str| plugin(staging, &format!("diff {other} --exit-code {more}"));
    compare("--kubeconfig two --to-context us").says(0, "the values are the same");
    compare("--to-context typo").says(1, "context \"typo\" does not exist");
    compare("web --to-name typo").says(2, "does not exist");

    // What a viewer resolves is now a value that no pod has.
    chain.break_staging().await;
    let viewed = plugin(production, &format!("explain web app.timeout {VIEWER}"));
    viewed.says(0, "the pods may have others");
    viewed.says(0, "last change: /app/timeout");
    assert_eq!(explained("app.timeout", ADMINISTRATOR)["value"], 5);
    compare(VIEWER).says(4, "the comparison is incomplete");
    compare(ADMINISTRATOR).says(0, "has not published all that is written");
    plugin(production, &format!("explain --search timeout {VIEWER}")).says(0, "99 (as written)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_of_many_configs_reads_no_object_by_its_name() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let manifests = (0..21).map(|n| {
        let spec = format!("{{filesFrom: [{{configMapRef: {{name: c{n}}}}}]}}");
        format!(
            "{}\n---\n{}---\n",
            map(&env, &format!("c{n}"), &format!("host: db-{n}")),
            env.config(&format!("c{n}"), &spec)
        )
    });
    env.apply(&manifests.collect::<String>());
    kubectl(
        &env,
        "create role lister --verb=list --resource=configmaps,dcfg",
    )
    .ok();
    kubectl(
        &env,
        "create rolebinding lister --role=lister --user=lister",
    )
    .ok();
    revision(&env, "c20", 1).await;
    let found = plugin(&env, "explain --search db-20 --as lister -o json").json();
    assert_eq!(found["configs"], 21);
    assert_eq!(found["matches"][0]["key"], "/v.yaml/host");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_guide_shows_real_output() {
    let fixture = shared().await;
    // The shell waits for this account.
    let _ = fixture
        .cluster
        .kubectl(&["create", "serviceaccount", "default"]);
    let shell = Shell::new(&fixture.cluster, "default").unwrap();
    shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
    let page = fs::read_to_string(root().join("docs/start/questions.md")).unwrap();
    assert_eq!(shell.in_a_clone().unwrap().follow(&page).unwrap(), 6);
}
