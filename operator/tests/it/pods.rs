//! What the operator does for pods besides publishing heads: access (`spec.access`), and
//! annotations for kubelet (`--refresh-volumes`).

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http::Method;
use quorate_judge::Key;
use quorate_operator::{Operator, controller::reconcile::run};
use serde_json::{Value, json};

use crate::support::Server;

const CONFIGS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/distributedconfigs";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";

fn key() -> Key {
    Key {
        namespace: "shop".into(),
        name: "web".into(),
    }
}

fn role() -> String {
    format!("{RBAC}/roles/web.quorate")
}

fn binding() -> String {
    format!("{RBAC}/rolebindings/web.quorate")
}

/// A server with a config, which has these fields in its spec.
fn server(more: &Value) -> Server {
    let server = Server::default();
    let mut spec =
        json!({"layers": [{"name": "a", "inline": {"x": 1}}], "files": [{"path": "a.yaml"}]});
    spec.as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let metadata = json!({"name": "web", "namespace": "shop", "generation": 1});
    let kind = ("quorate.io/v1alpha1", "DistributedConfig");
    server.put(
        CONFIGS,
        json!({"apiVersion": kind.0, "kind": kind.1, "metadata": metadata, "spec": spec}),
    );
    server
}

fn config(server: &Server) -> Value {
    server.get(&format!("{CONFIGS}/web")).unwrap()
}

/// Changes the spec, as a user does.
fn change(server: &Server, edit: impl FnOnce(&mut Value)) {
    server.edit(&format!("{CONFIGS}/web"), |config| {
        config["metadata"]["generation"] =
            json!(config["metadata"]["generation"].as_i64().unwrap() + 1);
        edit(&mut config["spec"]);
    });
}

/// Runs the operator until nothing is due soon.
async fn settle(server: &Server, operator: &Arc<Operator>) {
    for _ in 0..20 {
        operator
            .store
            .config_applied(serde_json::from_value(config(server)).unwrap());
        match run(operator, &key()).await.unwrap() {
            Some(wait) if wait > Duration::from_secs(2) => return,
            wait => tokio::time::sleep(wait.unwrap_or_default()).await,
        }
    }
    panic!(
        "the config does not become idle: {}",
        config(server)["status"]
    );
}

fn condition(server: &Server, type_: &str) -> Value {
    let conditions = config(server)["status"]["conditions"]
        .as_array()
        .unwrap()
        .clone();
    conditions
        .into_iter()
        .find(|condition| condition["type"] == type_)
        .unwrap_or_default()
}

fn events(server: &Server, reason: &str) -> usize {
    server
        .under("/events/")
        .iter()
        .filter(|event| event["reason"] == reason)
        .count()
}

/// Records every write from now on.
fn record_writes(server: &Server) -> Arc<Mutex<Vec<String>>> {
    let writes = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&writes);
    server.before_writes(move |method: &Method, path: &str| {
        seen.lock().unwrap().push(format!("{method} {path}"));
    });
    writes
}

#[tokio::test(start_paused = true)]
async fn access_follows_the_head_and_ends_with_the_account() {
    let server = server(&json!({"access": {"serviceAccounts": ["web"]}}));
    let operator = server.operator(&[]);
    let writes = record_writes(&server);
    settle(&server, &operator).await;
    let order = writes.lock().unwrap().clone();
    let place = |part: &str| {
        order
            .iter()
            .position(|write| write.contains(part))
            .unwrap_or_else(|| panic!("{part}"))
    };
    assert!(
        place("/secrets") < place("/roles") && place("/roles") < place("/rolebindings"),
        "{order:?}"
    );
    let there = server.get(&binding()).unwrap();
    assert_eq!(
        there["subjects"],
        json!([{"kind": "ServiceAccount", "name": "web", "namespace": "shop"}])
    );
    assert_eq!(
        there["metadata"]["ownerReferences"][0]["uid"],
        config(&server)["metadata"]["uid"]
    );
    assert_eq!(condition(&server, "AccessGranted")["status"], "True");

    // Without a change nothing is written, not even after a restart.
    writes.lock().unwrap().clear();
    tokio::time::sleep(Duration::from_secs(600)).await;
    settle(&server, &operator).await;
    settle(&server, &server.operator(&[])).await;
    assert_eq!(*writes.lock().unwrap(), [""; 0]);

    // A modified binding is restored.
    server.edit(&binding(), |binding| {
        binding["subjects"][0]["name"] = json!("evil");
    });
    tokio::time::sleep(Duration::from_secs(600)).await;
    settle(&server, &operator).await;
    assert_eq!(
        server.get(&binding()).unwrap()["subjects"],
        there["subjects"]
    );

    change(&server, |spec| spec["access"] = json!({}));
    writes.lock().unwrap().clear();
    settle(&server, &operator).await;
    assert!(server.get(&role()).is_none() && server.get(&binding()).is_none());
    assert!(condition(&server, "AccessGranted").is_null());
    // If the operator exits in between, the remaining binding shows that there is more to delete.
    assert!(
        writes.lock().unwrap()[0].starts_with("DELETE")
            && writes.lock().unwrap()[0].contains("/roles/")
    );
}

#[tokio::test(start_paused = true)]
async fn access_removed_while_no_operator_ran_is_revoked() {
    let server = server(&json!({"access": {"serviceAccounts": ["web"]}}));
    settle(&server, &server.operator(&[])).await;
    change(&server, |spec| spec["access"] = json!(null));
    // The status does not show that access was granted either.
    server.edit(&format!("{CONFIGS}/web"), |config| {
        config["status"] = json!(null);
    });
    settle(&server, &server.operator(&[])).await;
    assert!(server.get(&role()).is_none() && server.get(&binding()).is_none());
}

#[tokio::test(start_paused = true)]
async fn access_is_revoked_even_if_publishing_fails() {
    let server = server(&json!({"access": {"serviceAccounts": ["web"]}}));
    let operator = server.operator(&[]);
    settle(&server, &operator).await;
    change(&server, |spec| {
        spec["access"] = json!({"serviceAccounts": []});
        spec["layers"] = json!([{"name": "a", "secretRef": {"name": "db"}}]);
    });
    server.forbid(&format!("{SECRETS}/db"));
    operator
        .store
        .config_applied(serde_json::from_value(config(&server)).unwrap());
    run(&operator, &key()).await.unwrap_err();
    assert!(server.get(&binding()).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_role_of_another_owner_is_kept_and_reported() {
    let server = server(&json!({"access": {"serviceAccounts": ["web"]}}));
    let theirs = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": [],
        "metadata": {"name": "web.quorate", "namespace": "shop"}});
    server.put(&format!("{RBAC}/roles"), theirs);
    let before = server.get(&role());
    let operator = server.operator(&[]);
    settle(&server, &operator).await;
    assert_eq!(server.get(&role()), before);
    assert!(server.get(&binding()).is_none());
    let access = condition(&server, "AccessGranted");
    assert_eq!(
        (&access["status"], &access["reason"]),
        (&json!("False"), &json!("AccessNameTaken"))
    );
    assert_eq!(
        (
            condition(&server, "Ready")["status"].as_str(),
            events(&server, "AccessNameTaken")
        ),
        (Some("True"), 1)
    );

    // The message names the object.
    assert!(
        access["message"]
            .as_str()
            .unwrap()
            .contains("Role shop/web.quorate"),
        "{access}"
    );
    server.remove(&role());
    tokio::time::sleep(Duration::from_secs(600)).await;
    settle(&server, &operator).await;
    assert_eq!(condition(&server, "AccessGranted")["status"], "True");
}

#[tokio::test(start_paused = true)]
async fn without_rbac_rights_it_publishes_and_reports() {
    let server = server(&json!({"access": {"serviceAccounts": ["web"]}}));
    server.forbid(RBAC);
    let operator = server.operator(&[]);
    settle(&server, &operator).await;
    assert_eq!(condition(&server, "Ready")["status"], "True");
    let access = condition(&server, "AccessGranted");
    assert_eq!(
        (&access["status"], &access["reason"]),
        (&json!("False"), &json!("AccessDenied"))
    );
    assert!(
        access["message"]
            .as_str()
            .unwrap()
            .contains("rbac.podAccess"),
        "{access}"
    );
    assert_eq!(events(&server, "AccessDenied"), 1);
    server.allow(RBAC);
    tokio::time::sleep(Duration::from_secs(600)).await;
    settle(&server, &operator).await;
    assert_eq!(condition(&server, "AccessGranted")["status"], "True");

    // A config without `spec.access` needs no rights and gets no condition.
    let server = self::server(&json!({}));
    server.forbid(RBAC);
    settle(&server, &server.operator(&[])).await;
    assert!(condition(&server, "AccessGranted").is_null());
}

fn pod(server: &Server, name: &str, volumes: &Value) {
    server.put(
        PODS,
        json!({"apiVersion": "v1", "kind": "Pod", "spec": {"volumes": volumes, "containers": []},
            "metadata": {"name": name, "namespace": "shop", "labels": {"app": "web"}},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}),
    );
}

/// A server with three pods: two mount the head, one of them among other Secrets, and one does not.
fn server_with_pods() -> Server {
    let server = server(&json!({"selector": {"matchLabels": {"app": "web"}}}));
    pod(
        &server,
        "plain",
        &json!([{"name": "c", "secret": {"secretName": "web.quorate"}}]),
    );
    let sources = json!([{"secret": {"name": "other"}}, {"secret": {"name": "web.quorate"}}]);
    pod(
        &server,
        "projected",
        &json!([{"name": "c", "projected": {"sources": sources}}]),
    );
    pod(
        &server,
        "none",
        &json!([{"name": "c", "secret": {"secretName": "other"}}]),
    );
    server
}

fn refreshing_operator(server: &Server) -> Arc<Operator> {
    let mut operator = server.operator(&[]);
    Arc::get_mut(&mut operator).unwrap().refresh_volumes = true;
    operator
}

fn annotation(server: &Server, pod: &str) -> Value {
    server.get(&format!("{PODS}/{pod}")).unwrap()["metadata"]["annotations"]["quorate.io/revision"]
        .clone()
}

#[tokio::test(start_paused = true)]
async fn volume_pods_are_annotated_once_per_revision() {
    let server = server_with_pods();
    let writes = record_writes(&server);
    let operator = refreshing_operator(&server);
    settle(&server, &operator).await;
    assert_eq!(
        (
            annotation(&server, "plain"),
            annotation(&server, "projected")
        ),
        (json!("web=1"), json!("web=1"))
    );
    assert!(annotation(&server, "none").is_null());
    let counts = config(&server)["status"]["pods"].clone();
    assert_eq!(counts["summary"], "0/3 (2 delivered)", "{counts}");
    assert_eq!(
        (&counts["applied"], &counts["delivered"]),
        (&json!(0), &json!(2))
    );
    let order = writes.lock().unwrap().clone();
    let place = |part: &str| order.iter().position(|write| write.contains(part)).unwrap();
    assert!(place("/secrets") < place("/pods"), "{order:?}");

    // Pods are not annotated again, not even after a restart, and do not become stale.
    writes.lock().unwrap().clear();
    tokio::time::sleep(Duration::from_secs(600)).await;
    settle(&server, &operator).await;
    settle(&server, &refreshing_operator(&server)).await;
    let to_pods = |writes: &Mutex<Vec<String>>| {
        writes
            .lock()
            .unwrap()
            .iter()
            .filter(|w| w.contains("/pods"))
            .count()
    };
    assert_eq!(to_pods(&writes), 0);

    // Kubelet updates the pod at the same time, and its change must stay.
    let (kubelet, changed) = (server.clone(), Mutex::new(false));
    server.before_writes(move |_, path| {
        if path.ends_with("/pods/plain") && !std::mem::replace(&mut *changed.lock().unwrap(), true)
        {
            kubelet.edit(&format!("{PODS}/plain"), |pod| {
                pod["status"]["hostIP"] = json!("10.0.0.1");
            });
        }
    });
    change(&server, |spec| spec["layers"][0]["inline"]["x"] = json!(2));
    settle(&server, &operator).await;
    assert_eq!(
        (
            annotation(&server, "plain"),
            annotation(&server, "projected")
        ),
        (json!("web=2"), json!("web=2"))
    );
    assert_eq!(
        server.get(&format!("{PODS}/plain")).unwrap()["status"]["hostIP"],
        "10.0.0.1"
    );
}

#[tokio::test(start_paused = true)]
async fn only_pods_without_sidecar_are_annotated_on_request() {
    let server = server_with_pods();
    settle(&server, &server.operator(&[])).await;
    assert!(annotation(&server, "plain").is_null());

    let uid = server.get(&format!("{PODS}/plain")).unwrap()["metadata"]["uid"].clone();
    let replica = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
        "metadata": {"name": "r", "namespace": "shop", "labels": {"quorate.io/config": "web"}},
        "spec": {"config": "web", "pod": "plain", "podUID": uid, "state": "Applied", "since": "2026-01-01T00:00:00Z"}});
    let operator = refreshing_operator(&server);
    let (key, replica) = quorate_operator::observe::watches::parse_replica(
        &serde_json::from_value(replica).unwrap(),
    );
    operator.store.replica_reported(&key, replica);
    settle(&server, &operator).await;
    assert!(annotation(&server, "plain").is_null());
    assert_eq!(annotation(&server, "projected"), json!("web=1"));
}

#[tokio::test(start_paused = true)]
async fn many_pods_are_annotated_in_batches() {
    let server = server(&json!({"selector": {"matchLabels": {"app": "web"}}}));
    for n in 0..150 {
        pod(
            &server,
            &format!("p{n:03}"),
            &json!([{"name": "c", "secret": {"secretName": "web.quorate"}}]),
        );
    }
    let (writes, start) = (record_writes(&server), tokio::time::Instant::now());
    settle(&server, &refreshing_operator(&server)).await;
    assert_eq!(config(&server)["status"]["pods"]["delivered"], 150);
    assert_eq!(
        writes
            .lock()
            .unwrap()
            .iter()
            .filter(|write| write.starts_with("PATCH"))
            .count(),
        150
    );
    assert!(
        start.elapsed() >= Duration::from_secs(2),
        "{:?}",
        start.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn without_pod_patch_rights_it_warns_once() {
    let server = server_with_pods();
    server.forbid(&format!("{PODS}/"));
    let operator = refreshing_operator(&server);
    settle(&server, &operator).await;
    settle(&server, &operator).await;
    assert_eq!(condition(&server, "Ready")["status"], "True");
    assert_eq!(events(&server, "VolumeRefreshDenied"), 1);
}
