//! Operators of three clusters in memory: how they learn of decisions, what they take from each
//! other, and what they keep.

use std::{sync::Arc, time::Duration};

use quorate_crds::{
    DistributedConfig,
    head::{Bundle, BundleFile},
    names,
};
use quorate_judge::Key;
use quorate_operator::{
    Operator, agreement::archive::Archive, clusters::QuorumClients, controller::reconcile,
};
use quorate_resolve::{SourceKind, SourceRef};
use quorate_testing::api_server::Fault;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::support::{Server, shop::Shop};

const API: &str = "/apis/quorate.io/v1alpha1/namespaces/shop";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const NAMES: [&str; 3] = ["eu", "us", "asia"];
const SECOND: Duration = Duration::from_secs(1);

fn key(name: &str) -> Key {
    Key {
        namespace: "shop".into(),
        name: name.into(),
    }
}

struct Member {
    server: Server,
    operator: Arc<Operator>,
}

/// Returns three connected members with the same config. None watches its own cluster.
fn members() -> [Member; 3] {
    let servers = [1, 2, 3].map(|number| {
        let server = Server::default();
        server.set_number(number);
        server.inject_faults(|_| None);
        let config = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "generation": 1},
            "spec": {
                "agreement": {"clusterQuorumRef": {"name": "world"}},
                "layers": [{"name": "a", "inline": {"x": 1}}], "files": [{"path": "f.yaml"}]
            }
        });
        server.put(&format!("{API}/distributedconfigs"), config);
        server
    });
    [0, 1, 2].map(|own| {
        let members = NAMES.map(|name| json!({"name": name, "self": name == NAMES[own]}));
        let spec = serde_json::from_value(json!({"members": members})).unwrap();
        let clients = [0, 1, 2].map(|one| (NAMES[one].to_owned(), servers[one].client()));
        let (server, operator) = (servers[own].clone(), servers[own].operator(&[]));
        operator
            .clusters
            .insert(key("world"), QuorumClients::new(spec, clients.into()));
        operator.store.queue.open(None);
        Member { server, operator }
    })
}

impl Member {
    fn config(&self) -> DistributedConfig {
        serde_json::from_value(self.server.under("distributedconfigs/web").remove(0)).unwrap()
    }

    fn change(&self, field: &str, value: Value) {
        self.server
            .edit(&format!("{API}/distributedconfigs/web"), |config| {
                config["metadata"]["generation"] = json!(2);
                *config.pointer_mut(field).unwrap() = value;
            });
        self.operator.store.config_applied(self.config());
    }

    async fn run(&self) -> Result<(), String> {
        let result = Box::pin(reconcile::run(&self.operator, &key("web"))).await;
        result.map(drop).map_err(|error| error.to_string())
    }

    /// Runs the config as long as events ask for it, and never by routine.
    async fn follow_events(&self) {
        let queue = &self.operator.store.queue;
        while let Ok(key) = timeout(SECOND, queue.next()).await {
            self.run().await.unwrap();
            queue.done(&key);
        }
    }

    fn published(&self) -> Value {
        let head = self.server.get(&format!("{SECRETS}/web.quorate")).unwrap();
        head["metadata"]["annotations"][names::HASH].clone()
    }
}

#[tokio::test(start_paused = true)]
async fn decisions_arrive_by_the_events_of_others() {
    for watches_work in [true, false] {
        let [eu, us, asia] = members();
        for other in [&eu, &us] {
            other.server.inject_faults(move |call| {
                (call.is_watch() && !watches_work).then_some(Fault::Stalled)
            });
        }
        eu.follow_events().await;
        asia.follow_events().await;
        eu.change("/spec/layers/0/inline/x", json!(2));
        eu.follow_events().await;
        asia.follow_events().await;
        assert_eq!(asia.published() == eu.published(), watches_work);
    }
}

#[tokio::test(start_paused = true)]
async fn files_of_another_cluster_name_that_cluster() {
    let [eu, us, _] = members();
    let rotate = |member: &Member, password: &str| {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db", "namespace": "shop"},
            "data": {"password": password},
        });
        let version = member.server.put(SECRETS, secret)["metadata"]["resourceVersion"].clone();
        let source = SourceRef {
            kind: SourceKind::Secret,
            namespace: "shop".into(),
            name: "db".into(),
        };
        member
            .operator
            .store
            .source_changed(&source, version.as_str());
    };
    for (member, password) in [(&eu, "b25l"), (&us, "dHdv")] {
        rotate(member, password);
        member.change(
            "/spec/layers",
            json!([{"name": "login", "secretRef": {"name": "db"}}]),
        );
        member.follow_events().await;
    }
    rotate(&us, "c2l4");
    for member in [&us, &eu] {
        member.follow_events().await;
    }
    assert_eq!(eu.published(), us.published());
    let told = |member: &Member| {
        let account = member.config().status.unwrap().account.unwrap();
        (account.change.unwrap().what(), account.notes.concat())
    };
    let (change, notes) = told(&eu);
    assert!(
        change == "cluster/us" && notes.contains("come from cluster us"),
        "{change}; {notes}"
    );
    let (change, notes) = told(&us);
    assert!(
        change.contains("secret/db") && notes.is_empty(),
        "{change}; {notes}"
    );
}

#[tokio::test(start_paused = true)]
async fn registers_of_former_configs_are_closed() {
    let ends: [fn(&Member); 2] = [
        |member| member.operator.store.config_deleted(&key("web")),
        |member| member.change("/spec/agreement", Value::Null),
    ];
    for end in ends {
        let [eu, ..] = members();
        let agreement = eu.config().spec.agreement.unwrap();
        let is_open = || {
            eu.operator
                .agreements
                .status(&key("web"), &agreement)
                .is_some()
        };
        eu.run().await.unwrap();
        assert!(is_open());
        end(&eu);
        eu.run().await.unwrap();
        assert!(!is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn pin_and_suspend_affect_one_cluster_only() {
    for (field, value) in [("pin", json!({"revision": 1})), ("suspend", json!(true))] {
        let [eu, us, asia] = members();
        for member in [&eu, &us, &asia] {
            member.follow_events().await;
        }
        let first = asia.published();
        eu.change("/spec/layers/0/inline/x", json!(2));
        eu.follow_events().await;
        asia.follow_events().await;
        let second = asia.published();
        assert_ne!(second, first);

        let mut spec = json!(asia.config().spec);
        spec[field] = value;
        asia.change("/spec", spec);
        for member in [&asia, &eu, &us] {
            member.follow_events().await;
        }
        assert_eq!(eu.published(), second, "{field}");

        us.change("/spec/layers/0/inline/x", json!(3));
        for member in [&us, &eu, &asia] {
            member.follow_events().await;
        }
        assert_eq!(eu.published(), us.published(), "{field}");
        assert!(eu.published() != first && eu.published() != second);
        let kept = if field == "pin" { first } else { second };
        assert_eq!(asia.published(), kept, "{field}");
    }
}

#[tokio::test(start_paused = true)]
async fn acceptors_have_the_hash_and_no_content() {
    let members = members();
    let (eu, content) = (&members[0], "v".repeat(10_000));
    eu.change("/spec/layers/0/inline/x", json!(content));
    eu.run().await.unwrap();
    sleep(SECOND).await;
    let hash = eu.published();
    let acceptors = members
        .each_ref()
        .map(|member| json!(member.server.under("acceptors/config.web")).to_string());
    let has_hash = |text: &&String| text.contains(hash.as_str().unwrap());
    assert!(acceptors.iter().filter(has_hash).count() >= 2);
    for text in acceptors {
        // The size excludes an encoded form too.
        assert!(
            !text.contains("vvvv") && text.len() < content.len(),
            "{text}"
        );
    }
}

/// Stores one file in a member's archive, as `edit` leaves its Secret. Returns the content's hash.
fn archive_file(member: &Member, path: &str, mode: u32, edit: fn(&mut Value)) -> String {
    let file = BundleFile {
        mode,
        secret: false,
        bytes: b"x".into(),
    };
    let bundle = Bundle {
        salt: None,
        files: [(path.to_owned(), file)].into(),
        ..Bundle::default()
    };
    let archive = Archive {
        config: &member.config(),
        members: &[],
        own: "",
    };
    let hash = bundle.hash();
    member
        .server
        .put(SECRETS, json!(archive.content_secret(bundle)));
    let name = names::agreed_content_name("web", &hash);
    member.server.edit(&format!("{SECRETS}/{name}"), edit);
    hash
}

/// Replaces the hash of the last decision in all acceptors.
async fn forge_decision(members: &[Member], hash: &str) {
    sleep(SECOND).await;
    let real = members[0].published();
    for member in members {
        member
            .server
            .edit(&format!("{API}/acceptors/config.web"), |acceptor| {
                let value = &mut acceptor["spec"]["accepted"]["value"];
                *value = value
                    .as_str()
                    .unwrap()
                    .replace(real.as_str().unwrap(), hash)
                    .into();
            });
    }
}

#[tokio::test(start_paused = true)]
async fn foreign_paths_and_modes_are_checked() {
    for (path, mode, is_allowed) in [
        ("f", 0o777, true),
        ("f", 0o4755, false),
        ("../f", 0o644, false),
    ] {
        // Other members can write the archive of this cluster too.
        for holder in [0, 1] {
            let members = members();
            members[0].run().await.unwrap();
            let hash = archive_file(&members[holder], path, mode, |_| {});
            forge_decision(&members, &hash).await;
            assert_eq!(
                members[0].run().await.is_ok(),
                is_allowed,
                "{path} {mode:o}"
            );
            assert_eq!(members[0].published() == hash, is_allowed);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_cannot_choose_names_of_secrets() {
    let members = members();
    let eu = &members[0];
    eu.run().await.unwrap();
    let hash = archive_file(&members[1], "f", 0o644, |secret| {
        secret["metadata"]["name"] = json!("planted");
        secret["metadata"]["labels"]["planted"] = json!("true");
        secret["data"]["planted"] = json!("eA==");
    });
    forge_decision(&members, &hash).await;
    eu.run().await.unwrap();
    let stored = json!(eu.server.under(SECRETS)).to_string();
    assert!(stored.contains(&names::agreed_content_name("web", &hash)));
    assert!(!stored.contains("planted"));
    forge_decision(&members, "sha256:/../planted").await;
    let message = eu.run().await.unwrap_err();
    assert!(
        message.contains("a decision that no operator wrote"),
        "{message}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_archive_is_pruned_without_a_decision() {
    let [eu, ..] = members();
    eu.run().await.unwrap();
    let unused = names::agreed_content_name("web", &archive_file(&eu, "f", 0o644, |_| {}));
    for (wait, left) in [(SECOND, 1), (SECOND * 3600, 0)] {
        sleep(wait).await;
        eu.run().await.unwrap();
        assert_eq!(eu.server.under(&unused).len(), left);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_kubeconfig_is_read_again() {
    let shop = Shop::new();
    let members = json!([{"name": "us", "kubeconfigSecretRef": {"name": "us"}}]);
    let quorum = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "ClusterQuorum",
        "metadata": {"name": "world", "namespace": "shop"}, "spec": {"members": members}});
    shop.api.put(&format!("{API}/clusterquorums"), quorum);
    shop.api.put(
        SECRETS,
        json!({"metadata": {"name": "us", "namespace": "shop"}}),
    );
    shop.api.inject_faults(|call| {
        (call.name == "get us" && !call.is_metadata_only).then_some(Fault::Status(500))
    });
    let status = || shop.api.under("clusterquorums/world")[0]["status"].to_string();
    let _operator = shop.whole_operator().await;
    assert!(status().contains("cannot be read"), "{}", status());
    shop.api.inject_faults(|_| None);
    sleep(10 * SECOND).await;
    assert!(status().contains("is missing"), "{}", status());
}

#[tokio::test(start_paused = true)]
async fn members_are_probed_every_five_seconds() {
    for (seconds, probes) in [(4, 1), (6, 2), (59, 12), (61, 13)] {
        let server = Server::default();
        server.inject_faults(|_| None);
        let members = json!([{"name": "eu", "self": true}]);
        let quorum = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "ClusterQuorum",
            "metadata": {"name": "world", "namespace": "shop"}, "spec": {"members": members}});
        server.put(&format!("{API}/clusterquorums"), quorum);
        let operator = server.operator(&["shop"]);
        let probing = Box::pin(quorate_operator::clusters::probe_all(&operator));
        timeout(SECOND * seconds, probing).await.unwrap_err();
        // Each probe begins with a request for the version.
        assert_eq!(server.calls("list version"), probes, "in {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_asks_to_wait_is_not_probed() {
    for (fault, seconds, probes) in [
        (Fault::Status(429), 29, 6),
        (Fault::Overloaded(30), 29, 1),
        (Fault::Overloaded(30), 39, 2),
    ] {
        let server = Server::default();
        server.inject_faults(move |call| (call.name == "list version").then_some(fault));
        let members = json!([{"name": "eu", "self": true}]);
        let quorum = json!({"metadata": {"name": "world"}, "spec": {"members": members}});
        server.put(&format!("{API}/clusterquorums"), quorum);
        let operator = server.operator(&["shop"]);
        let probing = Box::pin(quorate_operator::clusters::probe_all(&operator));
        timeout(SECOND * seconds, probing).await.unwrap_err();
        assert_eq!(server.calls("list version"), probes, "{fault:?}");
        let status = server.under("clusterquorums/world")[0]["status"].to_string();
        assert!(status.contains("(429)"), "{status}");
    }
}
