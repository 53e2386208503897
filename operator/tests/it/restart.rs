//! After a restart, the operator chooses the same content to roll back to, however many reports its
//! watches have delivered.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::{ConfigReplica, DistributedConfig, head::Head, names};
use quorate_judge::Key;
use quorate_operator::{Operator, controller::reconcile::run, observe::watches::parse_replica};
use serde_json::{Value, json};

use crate::support::Server;

const CONFIGS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/distributedconfigs";
const REPLICAS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/configreplicas";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
/// The number of pod reports that the new operator knows when it decides.
const KNOWN_REPORTS: [usize; 3] = [0, 1, 2];

fn config(x: &str) -> Value {
    json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop", "generation": 1},
        "spec": {
            "layers": [{"name": "a", "inline": {"x": x}}], "files": [{"path": "f.yaml"}],
            "selector": {"matchLabels": {"app": "web"}}, "rollout": {"strategy": "Immediate"}
        }
    })
}

fn change_content(server: &Server, x: &str) {
    server.edit(&format!("{CONFIGS}/web"), |config| {
        config["metadata"]["generation"] =
            json!(config["metadata"]["generation"].as_i64().unwrap() + 1);
        config["spec"]["layers"][0]["inline"]["x"] = json!(x);
    });
}

/// A server with a config and two pods.
fn server() -> Server {
    let server = Server::default();
    server.put(CONFIGS, config("one"));
    for name in ["a", "b"] {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "spec": {"containers": []},
            "metadata": {"name": name, "namespace": "shop", "labels": {"app": "web"}},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        });
        server.put(PODS, pod);
    }
    server
}

fn head(server: &Server) -> Head {
    let secret: Secret =
        serde_json::from_value(server.get(&format!("{SECRETS}/web.quorate")).unwrap()).unwrap();
    Head::from_secret(&secret).unwrap()
}

fn file(server: &Server) -> String {
    String::from_utf8(head(server).bundle.files["f.yaml"].bytes.clone()).unwrap()
}

/// Both pods report the revision they run and their state for the published one.
fn report(server: &Server, running: i64, state: &str) {
    let head = head(server);
    for name in ["a", "b"] {
        let uid = server.get(&format!("{PODS}/{name}")).unwrap()["metadata"]["uid"].clone();
        let report = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
            "metadata": {"name": format!("web.{name}"), "namespace": "shop", "labels": {names::LABEL_CONFIG: "web"}},
            "spec": {"config": "web", "pod": name, "podUID": uid, "runningRevision": running, "state": state,
                "revision": head.revision, "hash": head.hash, "since": "2026-01-01T00:00:00.000000Z"}
        });
        server.put(REPLICAS, report);
    }
}

/// A new operator that knows this many reports.
fn start_operator(server: &Server, known: usize) -> Arc<Operator> {
    let operator = server.operator(&[]);
    deliver_reports(&operator, server, known);
    operator
}

fn deliver_reports(operator: &Operator, server: &Server, count: usize) {
    for report in server.under("/configreplicas/").into_iter().take(count) {
        let (key, replica) =
            parse_replica(&serde_json::from_value::<ConfigReplica>(report).unwrap());
        operator.store.replica_reported(&key, replica);
    }
}

/// Runs the operator until nothing is due soon.
async fn settle(server: &Server, operator: &Arc<Operator>) {
    let key = Key {
        namespace: "shop".into(),
        name: "web".into(),
    };
    for _ in 0..20 {
        let config = server.get(&format!("{CONFIGS}/web")).unwrap();
        operator
            .store
            .config_applied(serde_json::from_value(config).unwrap());
        match run(operator, &key).await.unwrap() {
            Some(wait) if wait > Duration::from_secs(2) => return,
            wait => tokio::time::sleep(wait.unwrap_or_default()).await,
        }
    }
    panic!(
        "the config does not become idle: {}",
        server.get(&format!("{CONFIGS}/web")).unwrap()["status"]
    );
}

/// A server with revisions 1 and 2, both of which ran in both pods.
async fn published_twice() -> Server {
    let server = server();
    for (revision, x) in [(1, "one"), (2, "two")] {
        change_content(&server, x);
        settle(&server, &start_operator(&server, 2)).await;
        assert_eq!(head(&server).revision, revision);
        report(&server, revision, "Applied");
    }
    server
}

#[tokio::test(start_paused = true)]
async fn the_last_good_revision_survives_a_restart() {
    for known in KNOWN_REPORTS {
        let server = published_twice().await;
        change_content(&server, "bad");
        settle(&server, &start_operator(&server, known)).await;
        assert_eq!(
            (head(&server).revision, head(&server).last_good),
            (3, Some(2)),
            "{known} reports known"
        );
        report(&server, 2, "Rejected");
        let operator = start_operator(&server, known);
        settle(&server, &operator).await;
        deliver_reports(&operator, &server, 2);
        settle(&server, &operator).await;
        assert_eq!(
            (head(&server).revision, file(&server).as_str()),
            (4, "x: two\n"),
            "{known} reports known"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_revision_only_half_the_pods_run_is_not_good() {
    for known in KNOWN_REPORTS {
        let server = published_twice().await;
        server.edit(&format!("{REPLICAS}/web.b"), |report| {
            report["spec"]["runningRevision"] = json!(1);
        });
        change_content(&server, "bad");
        settle(&server, &start_operator(&server, known)).await;
        assert_eq!(
            (head(&server).revision, head(&server).last_good),
            (3, Some(1)),
            "{known} reports known"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn revisions_keep_rising_after_a_config_is_recreated() {
    for known in KNOWN_REPORTS {
        let server = published_twice().await;
        // While no operator runs, the config is deleted with its Secrets and created again. The
        // pods still report the old revisions.
        for secret in server.under("/secrets/") {
            server.remove(&format!(
                "{SECRETS}/{}",
                secret["metadata"]["name"].as_str().unwrap()
            ));
        }
        server.remove(&format!("{CONFIGS}/web"));
        server.put(CONFIGS, config("again"));
        settle(&server, &start_operator(&server, known)).await;
        assert_eq!(
            (head(&server).revision, file(&server).as_str()),
            (3, "x: again\n"),
            "{known} reports known"
        );
    }
}

/// Turns revision 1 into what another version of the operator wrote for the same inputs.
fn write_in_other_form(server: &Server, text: &str) {
    let config = server.get(&format!("{CONFIGS}/web")).unwrap();
    let config: DistributedConfig = serde_json::from_value(config).unwrap();
    let mut other = head(server);
    other.bundle.files.get_mut("f.yaml").unwrap().bytes = text.into();
    other.hash = other.bundle.hash();
    for secret in [other.to_head_secret(&config), other.to_log_secret(&config)] {
        let name = secret.metadata.name.clone().unwrap();
        let secret = serde_json::to_value(secret).unwrap();
        server.edit(&format!("{SECRETS}/{name}"), |stored| {
            stored["data"] = secret["data"].clone();
            stored["metadata"]["annotations"] = secret["metadata"]["annotations"].clone();
        });
    }
}

#[tokio::test(start_paused = true)]
async fn another_versions_files_stay_until_a_change() {
    let server = server();
    settle(&server, &start_operator(&server, 0)).await;
    write_in_other_form(&server, "{x: one}\n");
    let before = server.get(&format!("{SECRETS}/web.quorate"));
    settle(&server, &start_operator(&server, 0)).await;
    assert_eq!(server.get(&format!("{SECRETS}/web.quorate")), before);

    // The same if the head is lost meanwhile.
    server.remove(&format!("{SECRETS}/web.quorate"));
    settle(&server, &start_operator(&server, 0)).await;
    assert_eq!(
        (head(&server).revision, file(&server).as_str()),
        (2, "{x: one}\n")
    );
    let status = server.get(&format!("{CONFIGS}/web")).unwrap()["status"].clone();
    assert_eq!(status["phase"], "Published", "{status}");

    change_content(&server, "two");
    settle(&server, &start_operator(&server, 0)).await;
    assert_eq!(file(&server), "x: two\n");
}

#[tokio::test(start_paused = true)]
async fn files_of_builds_without_the_hash_stay() {
    let server = server();
    settle(&server, &start_operator(&server, 0)).await;
    write_in_other_form(&server, "{x: one}\n");
    for name in ["web.quorate", "web.quorate-r1"] {
        server.edit(&format!("{SECRETS}/{name}"), |secret| {
            let annotations = secret["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.remove("quorate.io/inputs").unwrap();
        });
    }
    settle(&server, &start_operator(&server, 0)).await;
    let current = head(&server);
    assert_eq!(
        (current.revision, file(&server).as_str()),
        (1, "{x: one}\n")
    );
    assert!(current.inputs.is_some(), "the operator adds the hash");
}
