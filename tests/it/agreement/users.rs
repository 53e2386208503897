//! What applications and scripts get from a ClusterQuorum, with the documented rights.

use std::{
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Command, Stdio},
};

use quorate_harness::{
    cluster::root,
    members::{Member, secret},
    programs,
    test_env::condition,
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{MemberExt, connected_members, plugin, until_all_have};

/// Returns the kubeconfig of an account with this role, which may also read the members' Secrets.
async fn account(member: &Member, role: &str) -> PathBuf {
    let cluster = &member.cluster;
    let account = format!("{}:{role}", cluster.namespace());
    for line in [
        format!("create serviceaccount {role}"),
        format!("create role {role} --verb=get --resource=secrets"),
        format!("create rolebinding {role}-secrets --role={role} --serviceaccount={account}"),
        format!("create rolebinding {role} --clusterrole={role} --serviceaccount={account}"),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        cluster.kubectl(&words).unwrap();
    }
    let who = format!("--as=system:serviceaccount:{account}");
    wait_for("the rights to be in force", || async {
        let read = cluster.kubectl(&["get", "clusterquorum", "world", &who]);
        read.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    cluster.kubeconfig_of(&account).unwrap()
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Returns the plugin's command line for a member, for use inside `lock run`.
fn nested(member: &Member, arguments: &str) -> String {
    let program = programs::path_of("kubectl-quorate").unwrap();
    let kubeconfig = member.cluster.kubeconfig(0);
    format!(
        "{} --kubeconfig {} {arguments}",
        program.display(),
        kubeconfig.display()
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_shares_locks_and_counters_with_others() {
    let members = connected_members().await;
    let (eu, us) = (&members[0], &members[1]);
    for member in [eu, us] {
        let spec = json!({"clusterQuorumRef": {"name": "world"}});
        let counter = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter", "metadata": {"name": "orders"}, "spec": spec});
        member.apply(&counter).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let api = format!("unix:{}/api.sock", folder.path().display());
    let options = format!(
        "--namespace={} --directory={} --api={api} --pod-name=web-1",
        eu.cluster.namespace(),
        folder.path().display()
    );
    let (rights, log) = (
        account(eu, "quorate-registers").await,
        folder.path().join("log"),
    );
    let _sidecar = programs::sidecar(&rights, &words(&options), &log)
        .await
        .unwrap();
    let code = "import quorate, subprocess, sys\n\
                print(quorate.Client().counter('orders').add(), flush=True)\n\
                with quorate.Client().lock('job:1', wait=60, cluster_quorum='world'):\n    \
                for line in sys.argv[1:]: print(subprocess.call(line.split()), flush=True)";
    let inside = [
        "counter add orders",
        "lock run job:1 --cluster-quorum world --wait 0s -- true",
        "lock show job:1 --cluster-quorum world -o jsonpath={.holders[0].identity}",
    ];
    let output = Command::new("python3")
        .args(["-Bc", code])
        .args(inside.map(|line| nested(us, line)))
        .env("PYTHONPATH", root().join("sdk/python"))
        .env("QUORATE_URL", &api)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    let said: String = said.split_whitespace().collect();
    assert_eq!(
        said,
        ["1", "2", "0", "124", "web-1", "0"].concat(),
        "{output:?}"
    );
    let list = plugin(eu, &words("lock list")).unwrap();
    assert!(
        list.contains("job-1-") && list.contains(" world "),
        "{list}"
    );
    let shown = plugin(eu, &words("lock show job:1")).unwrap();
    assert!(
        shown.contains("/job:1") && shown.contains("world"),
        "{shown}"
    );
    assert_eq!(plugin(eu, &words("lock list -o name")).unwrap(), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_lock_waits_for_all_members() {
    let members = connected_members().await;
    let eu = &members[0];
    plugin(eu, &words("lock create known --cluster-quorum world")).unwrap();
    eu.cluster
        .kubectl(&words("delete secret cluster-asia"))
        .unwrap();
    let run = |name: &str, wait: &str| {
        format!("lock run {name} --cluster-quorum world --wait {wait} -- true")
    };
    plugin(eu, &words(&run("known", "0s"))).unwrap();
    let error = plugin(eu, &words(&run("new", "0s"))).unwrap_err();
    assert!(
        error.contains("every cluster") && error.contains("asia"),
        "{error}"
    );
    let mut waiter = Command::new("env")
        .args(words(&nested(eu, &run("new", "60s"))))
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut notes = BufReader::new(waiter.stderr.take().unwrap()).lines();
    let note = notes.next().unwrap().unwrap();
    assert!(note.starts_with("waiting for lock"), "{note}");
    let kubeconfig = secret("cluster-asia", "kubeconfig", &members[2].kubeconfig);
    eu.apply(&kubeconfig).unwrap();
    assert!(waiter.wait().unwrap().success());

    let release = nested(eu, "lock release new --cluster-quorum world --force");
    let line = format!("lock run new --cluster-quorum world -- {release}");
    let error = plugin(&members[1], &words(&line)).unwrap_err();
    assert!(error.contains("was lost"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_takes_a_redlock() {
    let members = connected_members().await;
    for member in &*members {
        let line = "create rolebinding redlock --clusterrole=quorate-locks \
                    --serviceaccount=default:members";
        member.cluster.kubectl(&words(line)).unwrap();
    }
    let (eu, us) = (&members[0], &members[1]);
    let rights = account(eu, "quorate-locks").await;
    let as_user = |line: &str| {
        let (rights, namespace) = (rights.display(), eu.cluster.namespace());
        plugin(
            eu,
            &words(&format!("--kubeconfig {rights} -n {namespace} {line}")),
        )
    };
    let run = "lock run red --cluster-quorum world --redlock";
    let error = as_user(&format!("{run} --wait 60s -- true")).unwrap_err();
    assert!(error.contains("lock create --redlock"), "{error}");
    as_user("lock create red --cluster-quorum world --redlock").unwrap();
    let token = || {
        let token = as_user(&format!("{run} -- printenv QUORATE_TOKEN"));
        token.unwrap().parse::<u64>().unwrap()
    };
    assert!(token() < token());
    let second = nested(us, &format!("{run} --wait 0s -- echo granted"));
    let error = as_user(&format!("{run} -- {second}")).unwrap_err();
    assert!(error.contains("held by"), "{error}");
    let list = as_user("lock list").unwrap();
    assert!(list.contains("red    RedLock"), "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cluster_publishes_what_its_schema_forbids() {
    let members = connected_members().await;
    for member in &*members {
        member.configure("short");
    }
    until_all_have(&members, "short").await;
    let schema = json!({"properties": {"value": {"maxLength": 5}}});
    let patch = json!({"spec": {"validation": {"schema": schema}}}).to_string();
    let strict = &members[0].cluster;
    strict
        .kubectl(&["patch", "dcfg", "web", "--type=merge", "-p", &patch])
        .unwrap();
    members[2].configure("too long");
    until_all_have(&members[1..], "too long").await;
    let is_held = |config: &Value| condition(config, "Ready")["reason"] == "ValidationFailed";
    let config = ("dcfg", strict.namespace(), "web");
    strict
        .until(config, "the decision to be held back", is_held)
        .await
        .unwrap();
    assert_eq!(members[0].file(), "short");
    members[2].configure("fine");
    until_all_have(&members, "fine").await;
}
