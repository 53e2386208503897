//! The watches, tested against an in-memory API server in virtual time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_judge::Key;
use quorate_operator::{Operator, controller::reconcile::run, observe::watches};
use serde_json::{Value, json};

use crate::support::Server;

fn config(name: &str, layers: &Value) -> Value {
    json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": name, "namespace": "shop", "generation": 1},
        "spec": {"layers": layers, "files": [{"path": "a.yaml"}]}
    })
}

const CONFIGS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/distributedconfigs";

async fn until(what: &str, is_so: impl Fn() -> bool) {
    for _ in 0..6_000 {
        if is_so() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{what}: not within a minute");
}

/// The next config that is due.
async fn next(operator: &Operator) -> Key {
    let next = tokio::time::timeout(Duration::from_secs(600), operator.store.queue.next());
    next.await.expect("a config to be due")
}

fn missing(operator: &Operator, part: &str) -> bool {
    operator
        .health
        .problems()
        .iter()
        .any(|line| line.contains(part))
}

#[tokio::test(start_paused = true)]
async fn a_watch_resumed_without_events_is_ready() {
    let server = Server::default();
    server.watches_fail(true);
    let operator = server.operator(&[]);
    assert!(missing(&operator, "its first list is not complete"));
    tokio::spawn(watches::run(Arc::clone(&operator)));
    for kind in ["DistributedConfigs", "ConfigMaps", "Secrets", "Acceptors"] {
        let broken = format!("watch on {kind}: ");
        until("unready", || {
            operator
                .health
                .problems()
                .iter()
                .any(|l| l.starts_with(&broken) && l.contains("connection refused"))
        })
        .await;
    }
    // No object changes, so no event shows that the watches are up.
    server.watches_fail(false);
    until("ready", || operator.health.problems().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn a_forbidden_namespace_does_not_block_the_others() {
    let server = Server::default();
    let layers = json!([
        {"name": "own", "inline": {"a": 1}},
        {"name": "refused", "configRef": {"name": "base", "namespace": "infra", "optional": true}},
        {"name": "unserved", "configRef": {"name": "base", "namespace": "else"}}
    ]);
    server.put(CONFIGS, config("web", &layers));
    server.put(
        CONFIGS,
        config("alone", &json!([{"name": "own", "inline": {"a": 1}}])),
    );
    server.forbid("/apis/quorate.io/v1alpha1/namespaces/infra/");
    let operator = server.operator(&["infra", "shop"]);
    tokio::spawn(watches::run(Arc::clone(&operator)));
    until("listed", || operator.store.is_listed("shop")).await;
    let due = [
        operator.store.queue.next().await.name,
        operator.store.queue.next().await.name,
    ];
    assert!(
        due.contains(&"web".to_owned()) && due.contains(&"alone".to_owned()),
        "{due:?}"
    );

    for name in due {
        run(
            &operator,
            &Key {
                namespace: "shop".into(),
                name,
            },
        )
        .await
        .unwrap();
    }
    let ready = |name: &str| {
        let conditions =
            server.get(&format!("{CONFIGS}/{name}")).unwrap()["status"]["conditions"].clone();
        conditions
            .as_array()
            .unwrap()
            .iter()
            .find(|c| c["type"] == "Ready")
            .unwrap()
            .clone()
    };
    assert_eq!(ready("alone")["status"], "True");
    let message = ready("web")["message"].as_str().unwrap().to_owned();
    for part in [
        "layer refused: DistributedConfig infra/base: the configs of namespace infra cannot be read",
        "layer unserved: DistributedConfig else/base: the operator does not serve namespace else",
    ] {
        assert!(message.contains(part), "{message}");
    }
    assert!(missing(&operator, "in infra: "));
}

#[tokio::test(start_paused = true)]
async fn a_namespace_waits_for_its_own_lists_only() {
    let lists = [
        CONFIGS,
        "/api/v1/namespaces/shop/configmaps",
        "/api/v1/namespaces/shop/secrets",
        "/apis/quorate.io/v1alpha1/namespaces/shop/configreplicas",
    ];
    for missing in lists {
        let server = Server::default();
        server.put(
            CONFIGS,
            config("web", &json!([{"name": "own", "inline": {"a": 1}}])),
        );
        let mut other = config("other", &json!([{"name": "own", "inline": {"a": 1}}]));
        other["metadata"]["namespace"] = json!("infra");
        server.put(
            "/apis/quorate.io/v1alpha1/namespaces/infra/distributedconfigs",
            other,
        );
        server.silence(missing);
        let operator = server.unaware_operator(&["infra", "shop"]);
        tokio::spawn(watches::run(Arc::clone(&operator)));
        assert_eq!(
            next(&operator).await.name,
            "other",
            "{missing} is of another namespace"
        );
        let soon = tokio::time::timeout(Duration::from_secs(5), operator.store.queue.next()).await;
        assert!(soon.is_err(), "{missing} is not listed: {soon:?}");
        server.answer(missing);
        assert_eq!(next(&operator).await.name, "web", "{missing} is listed");
    }
}

#[tokio::test(start_paused = true)]
async fn a_config_in_a_hanging_namespace_is_read_directly() {
    const INFRA: &str = "/apis/quorate.io/v1alpha1/namespaces/infra/distributedconfigs";
    let server = Server::default();
    let mut base = config("base", &json!([{"name": "own", "inline": {"a": 7}}]));
    base["metadata"]["namespace"] = json!("infra");
    base["spec"]["sharedWith"] = json!(["shop"]);
    server.put(INFRA, base);
    let from_base = json!([{"name": "base", "configRef": {"name": "base", "namespace": "infra"}}]);
    let optional = json!([{"name": "late", "configRef": {"name": "late", "namespace": "infra", "optional": true}}]);
    server.put(CONFIGS, config("web", &from_base));
    server.put(CONFIGS, config("optional", &optional));
    server.silence(INFRA);
    let operator = server.unaware_operator(&["infra", "shop"]);
    tokio::spawn(watches::run(Arc::clone(&operator)));
    for _ in 0..2 {
        let key = next(&operator).await;
        run(&operator, &key).await.unwrap();
        operator.store.queue.done(&key);
    }
    let status = |name: &str| server.get(&format!("{CONFIGS}/{name}")).unwrap()["status"].clone();
    assert_eq!(
        (&status("web")["revision"], &status("optional")["revision"]),
        (&json!(1), &json!(1))
    );

    // Once the namespace is listed, references to missing configs are resolved again.
    server.answer(INFRA);
    let mut due = BTreeSet::new();
    for _ in 0..3 {
        due.insert(next(&operator).await.name);
    }
    assert_eq!(due, ["base", "optional", "web"].map(str::to_owned).into());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_namespace_leaves_the_operator_ready() {
    // Without its rights in all namespaces, as the control, the operator is of no use.
    for (served, is_ready) in [(&["infra", "shop"][..], true), (&[], false)] {
        let server = Server::default();
        server.forbid("/apis/quorate.io/v1alpha1/namespaces/infra/");
        server.forbid("/apis/quorate.io/v1alpha1/distributedconfigs");
        let operator = server.operator(served);
        assert!(!operator.health.is_ready());
        tokio::spawn(watches::run(Arc::clone(&operator)));
        until("all answers", || !missing(&operator, "its first list")).await;
        assert_eq!(operator.health.is_ready(), is_ready);
        assert_eq!(missing(&operator, "operator.namespaces"), is_ready);
    }
}
