//! Configs, counters and locks of a ClusterQuorum: three real control planes. Operators have the
//! chart's permissions, and members connect as docs/coordination/multi-cluster.md describes.

mod users;

use std::{collections::BTreeMap, fs, process::Command};

use futures::future::{join_all, try_join_all};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Api, ResourceExt, api::ListParams};
use quorate_coordination::quorum::Chosen;
use quorate_crds::{Agreed, AgreedEntry, names};
use quorate_harness::{
    installation::Turn,
    members::{self, Member, NAMES, cluster_quorum, flattened, secret},
    programs,
    shared::Shared,
    test_env::condition,
    wait::wait_for,
};
use serde_json::{Value, json};
use tokio::sync::Mutex;

const VALUE: &str = "do-not-print-this";

/// Changes and reads the config `web` of a member.
trait MemberExt {
    fn configure(&self, value: &str);
    fn file(&self) -> String;
    async fn until_file_has(&self, value: &str);
    async fn agreed(&self, revision: i64) -> Value;
    async fn log(&self) -> BTreeMap<i64, AgreedEntry>;
}

impl MemberExt for Member {
    /// Changes the layers of this member.
    fn configure(&self, value: &str) {
        let layers = json!([
            {"name": "values", "inline": {"value": value}},
            {"name": "secret", "at": "/secret", "secretRef": {"name": "secret"}}
        ]);
        let spec = json!({"agreement": {"clusterQuorumRef": {"name": "world"}}, "layers": layers, "files": [{"path": "a.json"}]});
        self.apply(&json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"}, "spec": spec
        }))
        .unwrap();
    }

    /// Returns the value in the published file.
    fn file(&self) -> String {
        let head =
            serde_json::from_value::<Secret>(self.get("secret", "web.quorate")).unwrap_or_default();
        let bytes = head
            .data
            .as_ref()
            .and_then(|data| data.get("a.json"))
            .map(|bytes| bytes.0.clone());
        let value: Value = serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default();
        value["value"].as_str().unwrap_or_default().to_owned()
    }

    async fn until_file_has(&self, value: &str) {
        wait_for(&format!("the files to have {value:?}"), || async {
            let found = self.file();
            if found == value {
                Ok(())
            } else {
                Err(format!("{found:?}: {}", self.get("dcfg", "web")["status"]))
            }
        })
        .await
        .unwrap();
    }

    /// Waits until the status reports this revision of the agreement, which happens after
    /// publishing. Returns the config.
    async fn agreed(&self, revision: i64) -> Value {
        let has_revision = |config: &Value| config["status"]["agreement"]["revision"] == revision;
        let what = format!("the status to show revision {revision}");
        self.cluster
            .until(
                ("dcfg", self.cluster.namespace(), "web"),
                &what,
                has_revision,
            )
            .await
            .unwrap()
    }

    /// Returns this member's copy of the log.
    async fn log(&self) -> BTreeMap<i64, AgreedEntry> {
        let secrets: Api<Secret> = Api::default_namespaced(self.cluster.client().await.unwrap());
        let labels = format!("{}={}", names::LABEL_KIND, names::KIND_AGREED);
        let entries = secrets
            .list(&ListParams::default().labels(&labels))
            .await
            .unwrap()
            .items;
        let entry = |secret: Secret| {
            assert_eq!(secret.immutable, Some(true));
            let ByteString(bytes) = secret.data.unwrap().remove(names::AGREED_KEY).unwrap();
            serde_json::from_slice::<AgreedEntry>(&bytes).unwrap()
        };
        entries
            .into_iter()
            .map(entry)
            .map(|entry| (entry.revision, entry))
            .collect()
    }
}

/// Waits for this test's turn with three members, in a namespace of its own.
async fn turn() -> Turn<Vec<Member>> {
    static SHARED: Shared<Mutex<Vec<Member>>> = Shared::new();
    let start = NAMES.map(Member::with_the_charts_rights);
    let shared = SHARED.get(|| async { Mutex::new(try_join_all(start).await.unwrap()) });
    let mut members = Turn::with_logs(Box::pin(shared).await, |all| {
        for member in all {
            member.cluster.print_logs();
        }
    })
    .await;
    for member in &mut *members {
        member.begin_turn().await.unwrap();
    }
    members
}

/// As [`turn`], and connects the members.
async fn connected_members() -> Turn<Vec<Member>> {
    let members = turn().await;
    members::connect(&members).unwrap();
    for member in &*members {
        member.apply(&secret("secret", "password", VALUE)).unwrap();
    }
    members
}

async fn until_all_have(members: &[Member], value: &str) {
    join_all(members.iter().map(|member| member.until_file_has(value))).await;
}

/// Waits until a condition of a ClusterQuorum has this reason, and returns its message.
async fn reason(member: &Member, set: &str, type_: &str, reason: &str) -> String {
    wait_for(&format!("{type_} of {set} to be {reason}"), || async {
        let found = condition(&member.get("cq", set), type_);
        if found["reason"] == reason {
            Ok(found["message"].as_str().unwrap().to_owned())
        } else {
            Err(found.to_string())
        }
    })
    .await
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn clusters_apply_agreed_revisions_in_one_order() {
    let mut members = connected_members().await;
    // Members with different layers: each proposes its own once, so they do not overrule each other
    // forever.
    for (name, member) in NAMES.iter().zip(&*members) {
        member.configure(&format!("{name}-1"));
        member.until_file_has(&format!("{name}-1")).await;
    }
    until_all_have(&members, "asia-1").await;
    for member in &*members {
        let config = member.agreed(3).await;
        assert_eq!(config["status"]["agreement"]["origin"], "asia");
        let ready = condition(&config, "Ready");
        assert_eq!(ready["status"], "True", "{ready}");
    }
    members[0].configure("eu-2");
    until_all_have(&members, "eu-2").await;

    // The other members get the same layers. This is no new decision and adds no log entry.
    members[1].configure("eu-2");
    members[2].configure("eu-2");
    wait_for("all members to propose the same", || async {
        let acceptor = members[0].get("acceptor", "config.web");
        let value = acceptor["spec"]["accepted"]["value"]
            .as_str()
            .unwrap_or_default();
        let chosen: Chosen<Agreed> =
            serde_json::from_str(value).map_err(|error| error.to_string())?;
        let agreed = chosen.value.unwrap_or_default();
        let same = NAMES
            .iter()
            .all(|name| agreed.inputs.get(*name) == Some(&agreed.entry.hash));
        if same { Ok(()) } else { Err(value.to_owned()) }
    })
    .await
    .unwrap();

    // Two concurrent changes: both are decided, in one order.
    members[0].configure("eu-3");
    members[1].configure("us-3");
    let last = wait_for("both to be decided on", || async {
        let logs = join_all(members.iter().map(Member::log)).await;
        let complete = logs.iter().all(|log| log.len() == 6 && log == &logs[0]);
        if complete {
            Ok(logs[0].clone())
        } else {
            Err(format!("{logs:?}"))
        }
    })
    .await
    .unwrap();
    let origins: Vec<&str> = last.values().map(|entry| entry.origin.as_str()).collect();
    assert!(
        origins[..4] == ["eu", "us", "asia", "eu"]
            && (origins[4..] == ["eu", "us"] || origins[4..] == ["us", "eu"])
    );
    let entries: Vec<&AgreedEntry> = last.values().collect();
    for pair in entries.windows(2) {
        assert_eq!(pair[1].previous, pair[0].hash);
        assert!(pair[1].after > pair[0].after && pair[1].lamport > pair[0].lamport);
    }
    until_all_have(&members, &format!("{}-3", origins[5])).await;

    // Objects that the clusters exchange openly contain no secret value.
    for member in &*members {
        let shown = member
            .cluster
            .kubectl(&["get", "acceptors,dcfg,cq,events", "-o", "json"])
            .unwrap();
        assert!(shown.contains("config.web") && !shown.contains(VALUE));
    }

    // The config and its content are deleted everywhere and created again. The decision survives,
    // and members restore its content.
    for member in &*members {
        member.cluster.kubectl(&["delete", "dcfg", "web"]).unwrap();
        // There is no garbage collector in these clusters.
        let recovery = [
            "--as=me",
            "--as-group=system:masters",
            "--as-group=quorate:recovery",
        ];
        let owned = ["delete", "secrets", "-l", "quorate.io/config=web"];
        member
            .cluster
            .kubectl(&[&owned[..], &recovery].concat())
            .unwrap();
    }
    for (member, value) in members.iter().zip(["eu-3", "us-3", "eu-2"]) {
        member.configure(value);
    }
    until_all_have(&members, &format!("{}-3", origins[5])).await;
    members[2].agreed(6).await;

    // One member is lost, and the others continue. When it returns, it applies the others'
    // decisions and does not revert them.
    members[2].cluster.kill_api_server(0);
    members[0].configure("eu-4");
    until_all_have(&members[..2], "eu-4").await;
    let degraded = reason(&members[0], "world", "Degraded", "MembersNotReady").await;
    assert!(degraded.starts_with("asia: "), "{degraded}");
    members[2].cluster.restart_api_server(0).await.unwrap();
    until_all_have(&members, "eu-4").await;
    wait_for("its log to be that of the others", || async {
        let (log, there) = (members[0].log().await, members[2].log().await);
        if log == there {
            Ok(())
        } else {
            Err(format!("{there:?}"))
        }
    })
    .await
    .unwrap();
    assert_eq!(
        members[0].log().await.last_key_value().unwrap().1.origin,
        "eu"
    );

    // Two members are lost: no decision is possible, pods keep their files, and the status reports
    // the loss. Everything continues when a member returns.
    members[1].cluster.kill_api_server(0);
    members[2].cluster.kill_api_server(0);
    members[0].configure("eu-5");
    let ready = wait_for("the loss of the quorum to be reported", || async {
        let ready = condition(&members[0].get("dcfg", "web"), "Ready");
        if ready["reason"] == "QuorumLost" {
            Ok(ready)
        } else {
            Err(ready.to_string())
        }
    });
    let message = ready.await.unwrap()["message"].as_str().unwrap().to_owned();
    assert!(
        message.contains("1 of 3 members")
            && message.contains("us: ")
            && message.contains("asia: "),
        "{message}"
    );
    assert_eq!(members[0].file(), "eu-4");
    // Meanwhile, the cluster still follows a pin.
    let eu = &members[0];
    let pin = |pin: Value| {
        let patch = json!({"spec": {"pin": pin}}).to_string();
        eu.cluster
            .kubectl(&["patch", "dcfg", "web", "--type=merge", "-p", &patch])
            .unwrap();
    };
    pin(json!({"revision": 1}));
    let is_pinned = |head: &Value| head["metadata"]["annotations"][names::RESTORED] == "1";
    let head = ("secret", eu.cluster.namespace(), "web.quorate");
    eu.cluster
        .until(head, "the pin to apply", is_pinned)
        .await
        .unwrap();
    pin(Value::Null);
    let lost = reason(&members[0], "world", "QuorumAvailable", "QuorumLost").await;
    assert!(
        lost.contains("1 of 3 members are ready (needed: 2)"),
        "{lost}"
    );
    members[1].cluster.restart_api_server(0).await.unwrap();
    until_all_have(&members[..2], "eu-5").await;
    reason(&members[0], "world", "QuorumAvailable", "MajorityReady").await;
}

/// Runs the plugin at this member.
fn plugin(member: &Member, arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(programs::path_of("kubectl-quorate").unwrap());
    let output = command
        .env("KUBECONFIG", member.cluster.kubeconfig(0))
        .args(arguments)
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_member_is_replaced_while_configs_change() {
    let mut members = connected_members().await;
    for member in &*members {
        member.configure("1");
    }
    until_all_have(&members, "1").await;

    // The third member is removed, and the remaining two decide.
    members[2].cluster.kill_api_server(0);
    for member in &members[..2] {
        members::set_members(member, &["eu", "us"]).unwrap();
    }
    let asia = json!([{"name": "asia", "kubeconfigSecretRef": {"name": "cluster-asia"}}]);
    members[0].apply(&cluster_quorum("far", &asia)).unwrap();
    let error = plugin(&members[0], &["clusterquorum", "members", "change", "far"]).unwrap_err();
    assert!(
        error.contains("no member of ClusterQuorum far answers"),
        "{error}"
    );
    let list = plugin(&members[0], &["clusterquorum", "members", "list", "world"]).unwrap();
    assert!(
        list.contains("config.web") && list.contains("asia,eu,us (differs from the spec)"),
        "{list}"
    );
    let message = plugin(
        &members[0],
        &["clusterquorum", "members", "change", "world"],
    )
    .unwrap();
    let expected = ["config-registry.world", "config.web"]
        .map(|name| format!("register {name}: members are eu, us, epoch 2"));
    assert_eq!(message.lines().collect::<Vec<_>>(), expected);
    members[0].configure("2");
    until_all_have(&members[..2], "2").await;

    // The member returns without its acceptor and joins again. Its spec still lists all three
    // members, so it applies the others' earlier decisions.
    members[2].cluster.restart_api_server(0).await.unwrap();
    members[2].until_file_has("2").await;
    members[2]
        .cluster
        .kubectl(&["delete", "acceptor", "config.web"])
        .unwrap();
    for member in &members[..2] {
        members::set_members(member, &NAMES).unwrap();
    }
    let message = plugin(
        &members[1],
        &["clusterquorum", "members", "change", "world"],
    )
    .unwrap();
    assert!(
        message.contains("register config.web: members are eu, us, asia, epoch 3"),
        "{message}"
    );

    // The member has a vote: with it, one of the others may be lost.
    members[0].cluster.kill_api_server(0);
    members[1].configure("3");
    until_all_have(&members[1..], "3").await;
    wait_for("it to have the whole log", || async {
        let (log, there) = (members[1].log().await, members[2].log().await);
        if log == there && log.len() == 3 {
            Ok(())
        } else {
            Err(format!("{log:?} and {there:?}"))
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_members_spares_other_cluster_quorums() {
    let members = turn().await;
    members::connect(&members[..2]).unwrap();
    let eu = &members[0];
    eu.apply(&cluster_quorum(
        "home",
        &json!([{"name": "eu", "self": true}]),
    ))
    .unwrap();
    for (name, set) in [("orders", "world"), ("taxes", "home")] {
        eu.apply(&json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter", "metadata": {"name": name},
            "spec": {"clusterQuorumRef": {"name": set}}
        }))
        .unwrap();
        plugin(eu, &["counter", "add", name]).unwrap();
    }
    let run = |command: &str| {
        let words: Vec<_> = ["clusterquorum", "members"]
            .into_iter()
            .chain(command.split(' '))
            .collect();
        plugin(eu, &words).unwrap()
    };
    let expected = ["counter.orders", "registry.world"]
        .map(|name| format!("register {name}: members are eu, us, epoch 1"));
    assert_eq!(run("change world").lines().collect::<Vec<_>>(), expected);
    let list = run("list world");
    assert_eq!(list.matches("(created for home)").count(), 2, "{list}");
    assert_eq!(members[1].get("acceptor", "counter.taxes"), Value::Null);
    assert_eq!(
        run("change world counter.taxes"),
        "register counter.taxes: members are eu, us, epoch 2"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_counter_does_not_create_its_register() {
    let eu = &turn().await[0];
    members::set_members(eu, &["eu"]).unwrap();
    let create = |annotations: Value, initial: i64| {
        eu.cluster.kubectl(&["delete", "dctr", "--all"]).unwrap();
        eu.apply(&json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter",
            "metadata": {"name": "orders", "annotations": annotations},
            "spec": {"initial": initial, "clusterQuorumRef": {"name": "world"}}
        }))
        .unwrap();
    };
    let add = || plugin(eu, &["counter", "add", "orders"]);
    create(json!({}), 0);
    assert_eq!(add().unwrap(), "1");
    create(json!({names::RECORDED_UID: "of-the-backup"}), 0);
    assert_eq!(add().unwrap(), "2", "the register has survived");

    eu.cluster
        .kubectl(&["delete", "acceptors", "--all"])
        .unwrap();
    let error = add().unwrap_err();
    assert!(
        error.contains("restored from a backup") && error.contains("spec.initial"),
        "{error}"
    );
    create(json!({}), 100);
    assert_eq!(add().unwrap(), "101");
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_and_locks_survive_the_loss_of_a_cluster() {
    let mut members = connected_members().await;
    for member in &*members {
        member
            .apply(&json!({
                "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter", "metadata": {"name": "orders"},
                "spec": {"initial": 40, "max": 50, "clusterQuorumRef": {"name": "world"}}
            }))
            .unwrap();
    }
    let add = ["counter", "add", "orders"];
    let forget = [
        "clusterquorum",
        "members",
        "forget",
        "world",
        "counter.orders",
    ];
    assert_eq!(
        plugin(&members[0], &forget).unwrap(),
        "register counter.orders is unknown"
    );
    let counted: Vec<String> = members
        .iter()
        .map(|member| plugin(member, &add).unwrap())
        .collect();
    assert_eq!(counted, ["41", "42", "43"]);
    let error = plugin(&members[0], &forget).unwrap_err();
    assert!(
        error.contains("us has one: delete it there (kubectl delete acceptor counter.orders)"),
        "{error}"
    );
    // A counter that was lost everywhere is not treated as a new one.
    for member in &*members {
        member
            .cluster
            .kubectl(&["delete", "acceptor", "counter.orders"])
            .unwrap();
    }
    let error = plugin(&members[1], &add).unwrap_err();
    assert!(
        error.contains("run kubectl quorate clusterquorum members forget world counter.orders"),
        "{error}"
    );
    assert_eq!(
        plugin(&members[1], &forget).unwrap(),
        "register counter.orders is forgotten: its next client creates it again"
    );
    assert_eq!(
        [&members[0], &members[2], &members[1]].map(|member| plugin(member, &add).unwrap()),
        ["41", "42", "43"]
    );
    let lock = |member: &Member| {
        let arguments = ["lock", "run", "nightly", "--cluster-quorum", "world"];
        let command = ["--", "sh", "-c", "echo $QUORATE_TOKEN"];
        plugin(member, &[&arguments[..], &command].concat())
            .map(|token| token.parse::<u64>().unwrap())
    };
    let first = lock(&members[0]).unwrap();
    members[0].cluster.kill_api_server(0);
    assert_eq!(plugin(&members[1], &add).unwrap(), "44");
    assert!(lock(&members[2]).unwrap() > first);
    // A lock held in one cluster is not granted in another.
    let inner = format!(
        "KUBECONFIG={} {} lock run nightly --cluster-quorum world --wait 0s -- true",
        members[2].cluster.kubeconfig(0).display(),
        programs::path_of("kubectl-quorate").unwrap().display()
    );
    let arguments = [
        "lock",
        "run",
        "nightly",
        "--cluster-quorum",
        "world",
        "--",
        "sh",
        "-c",
        &inner,
    ];
    let error = plugin(&members[1], &arguments).unwrap_err();
    assert!(
        error.contains("nightly") && !error.contains("was lost"),
        "{error}"
    );
    members[0].cluster.restart_api_server(0).await.unwrap();
    let error = plugin(&members[0], &["counter", "add", "orders", "7"]).unwrap_err();
    assert!(error.contains("50"), "{error}");
    // Clients that do not use the ClusterQuorum get an error.
    members[1].cluster.kill_api_server(0);
    members[2].cluster.kill_api_server(0);
    let lost = plugin(&members[0], &add).unwrap_err();
    assert!(lost.contains("1 of 3") && lost.contains("us: "), "{lost}");
    let change = [
        "patch",
        "dctr",
        "orders",
        "--type=merge",
        "-p",
        r#"{"spec": {"clusterQuorumRef": null}}"#,
    ];
    let error = members[0].cluster.kubectl(&change).unwrap_err().to_string();
    assert!(
        error.contains("spec.clusterQuorumRef cannot be added, changed or removed"),
        "{error}"
    );
}

fn acceptor(name: &str) -> Value {
    json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "Acceptor", "metadata": {"name": name},
        "spec": {"promised": {"round": 1, "proposer": "x"}}
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_cluster_quorums_are_reported_and_not_used() {
    let member = &turn().await[0];
    let admin = flattened(&member.cluster, &member.cluster.kubeconfig(0)).unwrap();
    let other =
        |name: &str, secret: &str| json!({"name": name, "kubeconfigSecretRef": {"name": secret}});
    let own = json!({"name": "eu", "self": true});

    // The same cluster under a second name.
    member.apply(&secret("twin", "kubeconfig", &admin)).unwrap();
    member
        .apply(&cluster_quorum("twins", &json!([own, other("us", "twin")])))
        .unwrap();
    let message = reason(member, "twins", "Stalled", "SameCluster").await;
    assert!(
        message.contains("members eu and us are the same cluster"),
        "{message}"
    );
    assert_eq!(
        condition(&member.get("cq", "twins"), "QuorumAvailable")["status"],
        "False"
    );

    // Invalid kubeconfigs. Their content never appears in messages.
    let exec = "apiVersion: v1\nkind: Config\ncurrent-context: c\nclusters: [{name: c, cluster: {server: 'https://x'}}]\n\
        users: [{name: u, user: {exec: {apiVersion: client.authentication.k8s.io/v1, command: touch, args: [/tmp/owned]}}}]\n\
        contexts: [{name: c, context: {cluster: c, user: u}}]\n";
    let stranger = flattened(
        &member.cluster,
        &member.cluster.kubeconfig_of("default:nobody").unwrap(),
    )
    .unwrap();
    let nowhere = exec.replace("https://x", "https://127.0.0.1:1").replace(
        "exec: {apiVersion: client.authentication.k8s.io/v1, command: touch, args: [/tmp/owned]}",
        &format!("token: {VALUE}"),
    );
    let wrong = ["exec", "stranger", "nowhere", "odd", "absent"];
    for (name, text) in wrong
        .iter()
        .zip([exec, &stranger, &nowhere, &format!("{VALUE}: [")])
    {
        member.apply(&secret(name, "kubeconfig", text)).unwrap();
    }
    let members: Vec<Value> = wrong
        .iter()
        .map(|name| other(name, name))
        .chain([own])
        .collect();
    member
        .apply(&cluster_quorum("wrong", &json!(members)))
        .unwrap();
    let message = reason(member, "wrong", "Degraded", "MembersNotReady").await;
    for why in [
        "exec: ",
        "refers to a program that provides credentials (exec)",
        "stranger: access is forbidden",
        "ClusterRole quorate-members",
        "nowhere: ",
        "odd: ",
        "is not a kubeconfig",
        "absent: ",
        "does not exist: kubectl create secret generic absent",
    ] {
        assert!(message.contains(why), "{why:?} is not in {message}");
    }
    assert!(!message.contains(VALUE), "{message}");
    let table = member.cluster.kubectl(&["get", "cq", "wrong"]).unwrap();
    let rows: Vec<Vec<&str>> = table
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(rows[0], ["NAME", "MEMBERS", "QUORUM", "DEGRADED", "AGE"]);
    assert_eq!(rows[1][..4], ["wrong", "1/6", "False", "True"]);

    // The kubeconfig that works above is not used without verified TLS.
    let unverified = admin.replace(
        "    server:",
        "    insecure-skip-tls-verify: true\n    server:",
    );
    let plain = admin.replace("https://", "http://");
    for (name, text) in [("unverified", unverified), ("plain", plain)] {
        member.apply(&secret(name, "kubeconfig", &text)).unwrap();
    }
    let members = json!([other("eu", "unverified"), other("us", "plain")]);
    member.apply(&cluster_quorum("open", &members)).unwrap();
    let message = reason(member, "open", "Degraded", "MembersNotReady").await;
    for why in ["sets insecure-skip-tls-verify", "has a server without TLS"] {
        assert!(message.contains(why), "{why:?} is not in {message}");
    }

    // Invalid specs.
    for (members, why) in [
        (json!([]), "members"),
        (
            json!([{"name": "eu", "self": true}, {"name": "us", "self": true}]),
            "at most one member",
        ),
        (
            json!([{"name": "eu"}]),
            "either self: true or has a kubeconfigSecretRef",
        ),
        (json!([{"name": "E.U", "self": true}]), "name"),
    ] {
        let error = member
            .apply(&cluster_quorum("bad", &members))
            .unwrap_err()
            .to_string();
        assert!(error.contains(why), "{error}");
    }

    check_rights_of_a_developer(member).await;

    // Configs whose ClusterQuorum is missing or unusable.
    let config = |name: &str, set: &str| {
        json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": name},
            "spec": {"agreement": {"clusterQuorumRef": {"name": set}}, "layers": [{"name": "a", "inline": {}}], "files": [{"path": "a.yaml"}]}
        })
    };
    for (name, set, why) in [
        ("lonely", "nothing", "does not exist"),
        (
            "doubled",
            "twins",
            "cannot be used: members eu and us are the same cluster",
        ),
    ] {
        member.apply(&config(name, set)).unwrap();
        let message = wait_for("the reason to be reported", || async {
            let ready = condition(&member.get("dcfg", name), "Ready");
            if ready["reason"] == "AgreementFailed" {
                Ok(ready)
            } else {
                Err(ready.to_string())
            }
        });
        let message = message.await.unwrap()["message"]
            .as_str()
            .unwrap()
            .to_owned();
        let why = format!("ClusterQuorum {}/{set} {why}", member.cluster.namespace());
        assert!(message.contains(&why), "{message}");
    }
    let secrets: Api<Secret> = Api::default_namespaced(member.cluster.client().await.unwrap());
    assert!(
        secrets
            .list(&ListParams::default())
            .await
            .unwrap()
            .items
            .iter()
            .all(|s| !s.name_any().contains(".quorate"))
    );
}

/// Users cannot let the operator read Secrets that they may not get themselves, and permission
/// to use registers does not include deciding on configs.
async fn check_rights_of_a_developer(member: &Member) {
    let cluster = &member.cluster;
    let bind = |role| {
        let account = "--serviceaccount=default:dev";
        cluster
            .kubectl(&[
                "create",
                "rolebinding",
                role,
                "--clusterrole",
                role,
                account,
            ])
            .unwrap();
    };
    bind("quorate-registers");
    let make = |object: &Value| {
        let file = cluster.folder().join("made.json");
        fs::write(&file, object.to_string()).unwrap();
        cluster.kubectl(&[
            "create",
            "--as=system:serviceaccount:default:dev",
            "-f",
            &file.display().to_string(),
        ])
    };
    // Permissions take effect a moment after they were granted.
    let once_allowed = async |object: Value| {
        wait_for("the permission to be in force", || async {
            make(&object).map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    };
    once_allowed(acceptor("registry.world")).await;
    let error = make(&acceptor("config.web")).unwrap_err().to_string();
    assert!(
        error.contains("Only the operators of the members of its ClusterQuorum may write it"),
        "{error}"
    );
    let error = make(&acceptor("config-registry.world"))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("Only the operators of the members of its ClusterQuorum may write it"),
        "{error}"
    );
    make(&acceptor("lock.nightly")).unwrap();

    bind("quorate-clusterquorums");
    once_allowed(cluster_quorum(
        "mine",
        &json!([{"name": "eu", "self": true}]),
    ))
    .await;
    let error = make(&cluster_quorum(
        "theirs",
        &json!([{"name": "us", "kubeconfigSecretRef": {"name": "twin"}}]),
    ))
    .unwrap_err()
    .to_string();
    assert!(
        error.contains(
            "this ClusterQuorum uses the kubeconfig in Secret twin, which you may not get"
        ),
        "{error}"
    );
}
