//! The chart's admission policies on a real API server, with the operator's permissions from the
//! chart. Each denied request has a negative control: it succeeds with the right identity, or in a
//! namespace without the policies.

mod cluster_quorums;
mod large;
mod operator;
mod pauses;
mod strangers;
mod votes;
mod workloads;
mod writers;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{DeleteParams, ListParams},
};
use quorate_harness::{
    Cluster,
    cluster::root,
    helm,
    programs::{self, Program},
    shared::Shared,
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};

use writers::Writer;

const OPERATOR: &str = "system:serviceaccount:quorate-system:quorate-operator";
const FEATURES: &str = "volumeRefresh.enabled=true,outputs.enabled=true,workloads.enabled=true,\
    workloads.kinds={Deployment,StatefulSet,DaemonSet,Rollout}";
const RECOVERY: [&str; 2] = ["--as-group=system:masters", "--as-group=quorate:recovery"];
/// A namespace without the policies, since the operator does not serve it.
const UNSERVED: &str = "elsewhere";
/// A namespace that is served, and in `policies.excludedNamespaces`.
const EXCLUDED: &str = "kube-public";

struct Fixture {
    cluster: Cluster,
    operator: Program,
}

async fn shared() -> Arc<Fixture> {
    static SHARED: Shared<Fixture> = Shared::new();
    SHARED
        .get(|| async {
            let cluster = Cluster::start_with_controllers().await.unwrap();
            let kubeconfig = cluster
                .kubeconfig_of("quorate-system:quorate-operator")
                .unwrap();
            let log = cluster.folder().join("operator.log");
            cluster.kubectl(&["create", "namespace", UNSERVED]).unwrap();
            // Permissions apply to the whole cluster, and policies only to the tests' namespaces.
            // So a request that fails there and succeeds elsewhere was denied by a policy.
            helm::give_operator_rights(&cluster, &["--set", FEATURES]).unwrap();
            let namespaces: Vec<String> = (0..60).map(|n| format!("test-{n}")).collect();
            let namespaces = format!(
                "policies.excludedNamespaces={{{EXCLUDED}}},operator.namespaces={{{EXCLUDED},{}}}",
                namespaces.join(",")
            );
            let policies = [
                "clusterquorums",
                "delegation",
                "excluded",
                "fencing",
                "heads",
                "locks",
                "operator",
                "pauses",
                "restarts",
                "references",
                "replica-identity",
                "volume-refresh",
                "writers",
            ]
            .map(|p| format!("policy-{p}"));
            let policies: Vec<&str> = policies.iter().map(String::as_str).collect();
            helm::apply(
                &cluster,
                &policies,
                &["--set", FEATURES, "--set", &namespaces],
            )
            .unwrap();
            // Pins are checked before workloads are enabled.
            helm::apply(&cluster, &["policy-pins"], &["--set", &namespaces]).unwrap();
            workloads::install_rollout_crd(&cluster).await;
            in_force(&TestEnv::new(&cluster)).await;
            let operator = programs::operator(
                &kubeconfig,
                &[
                    "--refresh-volumes",
                    "--workload-kinds=Deployment,StatefulSet,DaemonSet,Rollout",
                ],
                &log,
            )
            .await
            .unwrap();
            operator.ready().await.unwrap();
            Fixture { cluster, operator }
        })
        .await
}

/// The API server applies new policies with a delay: waits until each one denies a request.
async fn in_force(env: &TestEnv<'_>) {
    let secret = |type_: &str, token: &str| {
        json!({"apiVersion": "v1", "kind": "Secret", "type": type_,
            "metadata": {"name": "probe", "annotations": {"quorate.io/fencing-token": token}}})
    };
    let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "probe"},
        "spec": {"layers": [{"name": "a", "secretRef": {"name": "x"}}], "files": [{"path": "a.yaml"}]}});
    let probes: [(&str, &[&str], Value); _] = [
        (
            "quorate-writers",
            &[],
            lease("probe", "", &json!({"quorate.io/writer": "u"})),
        ),
        // This one is applied last, and an API server loads all policies that it has seen at once.
        ("quorate-pins", &[], strangers::with_invalid_pin()),
        ("quorate-fencing", &[], secret("Opaque", "x")),
        ("quorate-heads", &[], secret("quorate.io/head", "1")),
        (
            "quorate-operator",
            &["--as", OPERATOR],
            secret("Opaque", "1"),
        ),
        (
            "quorate-clusterquorums",
            &["--as=probe"],
            cluster_quorums::of_one("probe"),
        ),
        ("quorate-references", &["--as=probe"], config),
        ("quorate-replica-identity", &[], replica("web", "p", "u")),
        (
            "quorate-volume-refresh",
            &["--as", OPERATOR],
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "probe"},
            "spec": {"containers": [{"name": "a", "image": "none"}]}}),
        ),
    ];
    grant(
        env,
        "probe",
        "{apiGroups: [quorate.io], resources: ['*'], verbs: [create]}",
        &["--user=probe"],
    );
    let operator = "--serviceaccount=quorate-system:quorate-operator";
    grant(
        env,
        "probe-pods",
        "{apiGroups: [''], resources: [pods], verbs: [create]}",
        &[operator],
    );
    for (policy, who, object) in probes {
        wait_for(&format!("{policy} to be in force"), || async {
            match create(
                env,
                &env.namespace,
                &[who, &["--dry-run=server"]].concat(),
                &object,
            ) {
                Err(message) if message.contains(&format!("'{policy}'")) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await
        .unwrap();
    }
}

fn role(name: &str, rules: &str) -> String {
    format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: {name}}}\nrules: [{rules}]\n"
    )
}

/// Grants permissions in the test's namespace, and replaces those of the same name.
fn grant(env: &TestEnv<'_>, name: &str, rules: &str, subjects: &[&str]) {
    grant_in(env, &env.namespace, (name, rules), subjects);
}

fn grant_in(env: &TestEnv<'_>, namespace: &str, (name, rules): (&str, &str), subjects: &[&str]) {
    env.kubectl_apply(&["-n", namespace], &role(name, rules))
        .unwrap();
    let bind = [
        "-n",
        namespace,
        "create",
        "rolebinding",
        name,
        &format!("--role={name}"),
    ];
    // The binding may exist.
    let _ = env.cluster.kubectl(&[&bind[..], subjects].concat());
}

/// Runs `kubectl create` with these options. Returns the error output if it fails.
fn create(
    env: &TestEnv<'_>,
    namespace: &str,
    options: &[&str],
    object: &Value,
) -> Result<(), String> {
    as_somebody(
        env,
        &env.cluster.kubeconfig(0),
        &[&["-n", namespace, "create"], options].concat(),
        object,
    )
}

/// Runs kubectl with an object in a file. Returns the error output if it fails.
fn as_somebody(
    env: &TestEnv<'_>,
    kubeconfig: &Path,
    arguments: &[&str],
    object: &Value,
) -> Result<(), String> {
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    let file = env.path(&format!(
        "object-{}.json",
        COUNT.fetch_add(1, Ordering::Relaxed)
    ));
    fs::write(&file, object.to_string()).unwrap();
    let mut command = Command::new(env.cluster.kubectl_path());
    let output = command
        .arg("--kubeconfig")
        .arg(kubeconfig)
        .args(arguments)
        .arg("-f")
        .arg(&file);
    let output = output.stdin(Stdio::null()).output().unwrap();
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Checks that this policy denied the request, and returns the message.
fn assert_denied(policy: &str, attempt: Result<impl Sized, impl ToString>) -> String {
    let message = attempt.err().expect("it went through").to_string();
    assert!(
        message.contains(&format!("ValidatingAdmissionPolicy 'quorate-{policy}'")),
        "{message}"
    );
    message
}

/// Checks that the request failed because of missing permissions.
fn assert_forbidden(attempt: Result<impl Sized, impl ToString>) {
    let message = attempt.err().expect("it went through").to_string();
    assert!(message.contains("forbidden: User"), "{message}");
}

fn lease(name: &str, holder: &str, annotations: &Value) -> Value {
    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name, "annotations": annotations},
        "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15}})
}

/// The rights of a pod that reads the config `web`, and reports on it.
const REPORTER: &str = "{apiGroups: [quorate.io], resources: [configreplicas], verbs: [get, create, update]}, \
    {apiGroups: [''], resources: [secrets], resourceNames: [web.quorate], verbs: [list, watch]}";

/// Returns a report as the sidecar builds it.
fn replica(config: &str, pod: &str, uid: &str) -> Value {
    let spec = json!({"config": config, "pod": pod, "podUID": uid, "state": "Applied", "since": "2026-01-01T00:00:00.000000Z"});
    json!(quorate_crds::ConfigReplica::of_pod(
        "",
        serde_json::from_value(spec).unwrap()
    ))
}

/// Creates a pod, and its service account if necessary. Returns the pod's uid.
fn pod_of(
    env: &TestEnv<'_>,
    namespace: &str,
    (account, pod): (&str, &str),
    more: &Value,
) -> String {
    let kubectl = |args: &[&str]| env.cluster.kubectl(&[&["-n", namespace], args].concat());
    let _ = kubectl(&["create", "serviceaccount", account]);
    let mut spec =
        json!({"serviceAccountName": account, "containers": [{"name": "app", "image": "none"}]});
    spec.as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let object = json!({"apiVersion": "v1", "kind": "Pod", "spec": spec,
        "metadata": {"name": pod, "labels": {"app": "web"}, "annotations": {"theirs": "1"}}});
    create(env, namespace, &[], &object).unwrap();
    kubectl(&["get", "pod", pod, "-o", "jsonpath={.metadata.uid}"]).unwrap()
}

/// Returns a kubeconfig with the token that kubelet would mount into the pod, or without a pod,
/// with a token of the account.
fn token(env: &TestEnv<'_>, namespace: &str, account: &str, pod: Option<(&str, &str)>) -> PathBuf {
    let mut args = vec!["-n", namespace, "create", "token", account];
    if let Some((name, uid)) = pod {
        args.extend([
            "--bound-object-kind=Pod",
            "--bound-object-name",
            name,
            "--bound-object-uid",
            uid,
        ]);
    }
    let token = env.cluster.kubectl(&args).unwrap();
    let text = fs::read_to_string(env.cluster.kubeconfig(0)).unwrap();
    let mut kubeconfig: Value = serde_yaml::from_str(&text).unwrap();
    kubeconfig["users"][0]["user"] = json!({"token": token.trim()});
    let path = env.path(&format!(
        "kubeconfig-{namespace}-{account}-{}",
        pod.map_or("none", |pod| pod.0)
    ));
    fs::write(&path, kubeconfig.to_string()).unwrap();
    path
}

fn with_token(env: &TestEnv<'_>, kubeconfig: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let arguments = [&["-n", &env.namespace], arguments].concat();
    quorate_harness::cluster::kubectl(&env.cluster.kubectl_path(), kubeconfig, &arguments)
}

/// Returns how often a sidecar has reported that its reads are denied.
fn denials(sidecar: &Program) -> usize {
    sidecar.process.output().matches("forbidden: ").count()
}

/// Waits until a sidecar's reads are denied once more.
async fn until_denied(sidecar: &Program, before: usize) {
    wait_for("the sidecar's reads to be denied", || async {
        if denials(sidecar) > before {
            Ok(())
        } else {
            Err(sidecar.process.output())
        }
    })
    .await
    .unwrap();
}

const INLINE: &str = "layers: [{name: a, inline: {x: one}}], files: [{path: f.yaml}], selector: {matchLabels: {app: web}}";

#[tokio::test(flavor = "multi_thread")]
async fn only_listed_accounts_read_new_revisions() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let uid = pod_of(&env, &env.namespace, ("web", "web-0"), &json!({}));
    env.ready("web-0", true);
    // With quorum reads every second, the sidecar notices soon that its permissions were revoked.
    let spec = |x: &str, accounts: &str| {
        let inline = INLINE.replace("one", x);
        env.config(
            "web",
            &format!(
                "{{{inline}, rollout: {{strategy: Immediate}}, freshness: {{maxAge: 3s}}, access: {{serviceAccounts: [{accounts}]}}}}"
            ),
        )
    };
    env.apply(&spec("one", "web"));
    let granted = env
        .until("web", "its rights", |config| {
            condition(config, "AccessGranted")["status"] == "True"
        })
        .await;
    assert_eq!(
        condition(&granted, "AccessGranted")["message"],
        "pods with the service account web may read the config"
    );

    let kubeconfig = token(&env, &env.namespace, "web", Some(("web-0", &uid)));
    let folder = env.path("web-0").display().to_string();
    let log = env.path("sidecar-0.log");
    let arguments = [
        "--config=web",
        "--namespace",
        &env.namespace,
        "--directory",
        &folder,
    ];
    let identity = ["--pod-name=web-0", "--pod-uid", &uid, "--node-name=node-a"];
    let arguments = [&arguments[..], &identity].concat();
    let sidecar = programs::sidecar(&kubeconfig, &arguments, &log)
        .await
        .unwrap();
    env.file("web-0/web/f.yaml", "x: one\n").await;
    env.apply(&spec("two", "web"));
    env.file("web-0/web/f.yaml", "x: two\n").await;
    // The policy on identities admits the sidecar's report.
    env.until("web", "the access status", |config| {
        config["status"]["pods"]["summary"] == "1/1"
    })
    .await;

    // The account is removed from the list: further reads are denied, and the files stay.
    let before = denials(&sidecar);
    env.apply(&spec("two", ""));
    let config = env
        .until("web", "its rights to go", |config| {
            condition(config, "AccessGranted").is_null()
        })
        .await;
    assert_eq!(condition(&config, "Ready")["status"], "True");
    assert!(
        env.get("role", "web.quorate").is_null() && env.get("rolebinding", "web.quorate").is_null()
    );
    until_denied(&sidecar, before).await;
    assert_forbidden(with_token(
        &env,
        &kubeconfig,
        &[
            "get",
            "secrets",
            "--field-selector=metadata.name=web.quorate",
        ],
    ));
    // As always in Kubernetes, an open watch survives the loss of permissions, so this test uses
    // another sidecar.
    drop(sidecar);
    env.apply(&spec("three", ""));
    env.until("web", "the third revision", |config| {
        config["status"]["revision"] == 3
    })
    .await;
    let sidecar = programs::sidecar(&kubeconfig, &arguments, &log)
        .await
        .unwrap();
    until_denied(&sidecar, 0).await;
    assert_eq!(
        fs::read_to_string(env.path("web-0/web/f.yaml")).unwrap(),
        "x: two\n"
    );

    // The account is listed again, and the sidecar continues.
    env.apply(&spec("three", "web"));
    env.file("web-0/web/f.yaml", "x: three\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_reads_its_own_head_and_no_other_secret() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let uid = pod_of(&env, &env.namespace, ("web", "web-0"), &json!({}));
    env.apply(&env.config(
        "web",
        &format!("{{{INLINE}, access: {{serviceAccounts: [web]}}}}"),
    ));
    env.apply(&env.config(
        "other",
        &format!("{{{INLINE}, access: {{serviceAccounts: [somebody]}}}}"),
    ));
    for name in ["web", "other"] {
        env.until(name, "its rights", |config| {
            condition(config, "AccessGranted")["status"] == "True"
        })
        .await;
        env.reason(name, "Published").await;
    }
    let kubeconfig = token(&env, &env.namespace, "web", Some(("web-0", &uid)));
    let read = |args: &[&str]| with_token(&env, &kubeconfig, &[&["get", "secrets"], args].concat());
    let only = |name: &str| format!("--field-selector=metadata.name={name}");
    assert!(
        read(&["-o=name", &only("web.quorate")])
            .unwrap()
            .contains("web.quorate")
    );
    assert_forbidden(read(&[&only("other.quorate")]));
    assert_forbidden(read(&["other.quorate"]));
    assert_forbidden(read(&["other.quorate-next"]));
    assert_forbidden(read(&["web.quorate-r1"]));
    assert_forbidden(read(&[]));
    // There is no candidate. The sidecar gets 404 instead of 403, so it may read candidates.
    assert!(
        read(&["web.quorate-next"])
            .unwrap_err()
            .to_string()
            .contains("NotFound")
    );

    // The permissions equal those of the example for manual setup.
    let example = fs::read_to_string(root().join("docs/examples/rbac-sidecar.yaml")).unwrap();
    let example = example
        .split("\n---\n")
        .find(|text| text.contains("kind: Role\n"))
        .unwrap();
    let example: Value = serde_yaml::from_str(example).unwrap();
    assert_eq!(env.get("role", "web.quorate")["rules"], example["rules"]);

    // The operator restores deleted permissions when the list changes, and every five minutes.
    env.kubectl(&["delete", "role", "web.quorate"]).unwrap();
    env.kubectl(&[
        "patch",
        "dcfg",
        "web",
        "--type=merge",
        "-p",
        r#"{"spec":{"access":{"serviceAccounts":["web","b"]}}}"#,
    ])
    .unwrap();
    wait_for("the Role", || async {
        if env.get("role", "web.quorate").is_null() {
            Err("it is not there".to_owned())
        } else {
            Ok(())
        }
    })
    .await
    .unwrap();
    // The permissions are deleted with the config.
    env.kubectl(&["delete", "dcfg", "web"]).unwrap();
    wait_for("the garbage collector", || async {
        let left: Vec<&str> = ["role", "rolebinding", "secret"]
            .into_iter()
            .filter(|kind| !env.get(kind, "web.quorate").is_null())
            .collect();
        if left.is_empty() {
            Ok(())
        } else {
            Err(format!("{left:?}"))
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_votes_for_itself_and_for_no_other() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let attempts = |namespace: &str| {
        let a = pod_of(&env, namespace, ("web", "a"), &json!({}));
        let b = pod_of(&env, namespace, ("web", "b"), &json!({}));
        grant_in(
            &env,
            namespace,
            ("web", REPORTER),
            &[&format!("--serviceaccount={namespace}:web")],
        );
        let pod = token(&env, namespace, "web", Some(("a", &a)));
        let nobody = token(&env, namespace, "web", None);
        let post = |who: &Path, object: &Value| {
            as_somebody(
                &env,
                who,
                &["-n", namespace, "create", "--dry-run=server"],
                object,
            )
        };
        // A pod can write its own vote.
        post(&pod, &replica("web", "a", &a)).unwrap();
        let mut orphan = replica("web", "a", &a);
        orphan["metadata"]["ownerReferences"] = json!([]);
        [
            ("for another pod", post(&pod, &replica("web", "b", &b))),
            (
                "for itself under another uid",
                post(&pod, &replica("web", "a", &b)),
            ),
            (
                "for another name under its own uid",
                post(&pod, &replica("web", "c", &a)),
            ),
            (
                "with a token of no pod",
                post(&nobody, &replica("web", "a", &a)),
            ),
            ("that outlives the pod", post(&pod, &orphan)),
            (
                "as an administrator",
                create(&env, namespace, &[], &replica("web3", "a", &a)),
            ),
        ]
    };
    for (what, attempt) in attempts(&env.namespace) {
        assert!(attempt.is_err(), "{what}");
        assert_denied("replica-identity", attempt);
    }
    for (what, attempt) in attempts(UNSERVED) {
        assert_eq!(attempt, Ok(()), "{what}");
    }
    // A pod cannot change another pod's report.
    let b = env.get("pod", "b")["metadata"]["uid"]
        .as_str()
        .unwrap()
        .to_owned();
    as_somebody(
        &env,
        &token(&env, &env.namespace, "web", Some(("b", &b))),
        &["-n", &env.namespace, "create"],
        &replica("web", "b", &b),
    )
    .unwrap();
    let a = env.get("pod", "a")["metadata"]["uid"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut rejected = replica("web", "b", &b);
    rejected["spec"]["state"] = json!("Rejected");
    let change = |pod: &str, uid: &str| {
        let who = token(&env, &env.namespace, "web", Some((pod, uid)));
        as_somebody(&env, &who, &["-n", &env.namespace, "replace"], &rejected)
    };
    let message = assert_denied("replica-identity", change("a", &a));
    assert!(
        message.contains("only that pod may write it") && message.contains("this is pod a"),
        "{message}"
    );
    change("b", &b).unwrap();
    // A pod of another namespace with permissions in this one.
    let c = pod_of(&env, UNSERVED, ("guest", "guest"), &json!({}));
    grant(
        &env,
        "guest",
        REPORTER,
        &[&format!("--serviceaccount={UNSERVED}:guest")],
    );
    let guest = token(&env, UNSERVED, "guest", Some(("guest", &c)));
    assert_denied(
        "replica-identity",
        as_somebody(
            &env,
            &guest,
            &["-n", &env.namespace, "create"],
            &replica("web", "guest", &c),
        ),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_with_an_older_term_cannot_write_heads() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let head = json!({"apiVersion": "v1", "kind": "Secret", "type": "quorate.io/head", "stringData": {"f": "new"},
        "metadata": {"name": "lone.quorate", "annotations": {"quorate.io/fencing-token": "9"}}});
    let attempts = |namespace: &str| {
        create(&env, namespace, &["--as", OPERATOR], &head).unwrap();
        let write = |token: &Value, text: &str| {
            let patch = json!({"metadata": {"annotations": {"quorate.io/fencing-token": token}}, "stringData": {"f": text}});
            let args = [
                "-n",
                namespace,
                "--as",
                OPERATOR,
                "patch",
                "secret",
                "lone.quorate",
                "--type=merge",
                "-p",
            ];
            env.cluster
                .kubectl(&[&args[..], &[&patch.to_string()]].concat())
        };
        // The same term and a later one. 10 is above 9, although not as text.
        write(&json!("9"), "newer").unwrap();
        write(&json!("10"), "newest").unwrap();
        [
            write(&json!("9"), "old"),
            write(&json!("3"), "old"),
            write(&Value::Null, "old"),
            write(&json!("1e9"), "old"),
        ]
    };
    for attempt in attempts(&env.namespace) {
        assert_denied("fencing", attempt);
    }
    assert_eq!(env.get("secret", "lone.quorate")["data"]["f"], "bmV3ZXN0");
    assert!(attempts(UNSERVED).iter().all(Result::is_ok));
    // The policy applies to Quorate's kinds too.
    let config = env.config("fenced", &format!("{{{INLINE}}}")).replace(
        "{name: fenced,",
        "{annotations: {quorate.io/fencing-token: '2'}, name: fenced,",
    );
    env.apply(&config);
    let annotate = |more: &[&str]| {
        env.kubectl(
            &[
                &[
                    "annotate",
                    "--overwrite",
                    "dcfg",
                    "fenced",
                    "quorate.io/fencing-token=1",
                ],
                more,
            ]
            .concat(),
        )
    };
    let message = assert_denied("fencing", annotate(&[]));
    assert!(message.contains("is 2 and must not fall to 1"), "{message}");
    // Manual repairs require the recovery group.
    annotate(&[&["--as=admin"], &RECOVERY[..]].concat()).unwrap();
    let remove = ["annotate", "dcfg", "fenced", "quorate.io/fencing-token-"];
    assert_denied("fencing", env.kubectl(&remove));
    env.kubectl(&[&remove[..], &["--as=admin"], &RECOVERY].concat())
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_operator_writes_and_deletes_heads() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let attempts = |namespace: &str| {
        let edit = [
            "-n",
            namespace,
            "create",
            "rolebinding",
            "ed",
            "--clusterrole=edit",
            "--user=ed",
        ];
        env.cluster.kubectl(&edit).unwrap();
        let ed = |args: &[&str]| {
            env.cluster
                .kubectl(&[&["-n", namespace, "--as=ed"], args].concat())
        };
        let new = |name: &str, kind: &str| {
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": format!("quorate.io/{kind}"), "metadata": {"name": name}});
            create(&env, namespace, &["--as=ed"], &secret)
                .map_err(anyhow::Error::msg)
                .map(|()| String::new())
        };
        vec![
            ed(&[
                "patch",
                "secret",
                "web.quorate",
                "--type=merge",
                "-p",
                r#"{"data":{"f.yaml":"eDogZXZpbAo="}}"#,
            ]),
            ed(&[
                "annotate",
                "secret",
                "web.quorate",
                "quorate.io/revision=9",
                "--overwrite",
            ]),
            ed(&[
                "annotate",
                "secret",
                "web.quorate",
                "quorate.io/fencing-token=999999999999999999",
            ]),
            ed(&["label", "secret", "web.quorate", "quorate.io/config-"]),
            ed(&["delete", "secret", "web.quorate-r1"]),
            ed(&["delete", "secret", "web.quorate"]),
            new("web.quorate-next", "candidate"),
            new("web.quorate-r7", "revision"),
            new("none.quorate", "head"),
            ed(&["create", "secret", "generic", "later.quorate"]),
        ]
    };
    let spec = format!("{{{INLINE}}}");
    env.apply(&env.config("web", &spec));
    env.reason("web", "Published").await;
    for attempt in attempts(&env.namespace) {
        assert_denied("heads", attempt);
    }
    // Deleting a collection is denied too. Secrets of other types can be deleted.
    env.kubectl(&["create", "secret", "generic", "plain"])
        .unwrap();
    let admin = env.cluster.client().await.unwrap();
    let secrets: Api<Secret> = Api::namespaced(admin, &env.namespace);
    assert_denied(
        "heads",
        secrets
            .delete_collection(&DeleteParams::default(), &ListParams::default())
            .await,
    );
    assert!(!env.get("secret", "web.quorate").is_null());

    let there = env.config("web", &spec).replace(&env.namespace, UNSERVED);
    env.kubectl_apply(&[], &there).unwrap();
    env.cluster
        .kubectl(&[
            "-n",
            UNSERVED,
            "wait",
            "--for=condition=Ready",
            "dcfg/web",
            "--timeout=60s",
        ])
        .unwrap();
    for attempt in attempts(UNSERVED) {
        attempt.unwrap();
    }

    // All Secrets can be rewritten unchanged, which is necessary for a new encryption key.
    let head = env.get("secret", "web.quorate");
    as_somebody(&env, &env.cluster.kubeconfig(0), &["replace"], &head).unwrap();
    // Writes of the operator, the garbage collector and the namespace controller are admitted.
    env.apply(&env.config("web", &spec.replace("one", "two")));
    env.until("web", "the second revision", |config| {
        config["status"]["revision"] == 2
    })
    .await;
    env.kubectl(&[
        "delete",
        "secret",
        "web.quorate-r1",
        "--as=admin",
        RECOVERY[0],
        RECOVERY[1],
    ])
    .unwrap();
    env.kubectl(&["delete", "dcfg", "web"]).unwrap();
    wait_for("the head to be collected", || async {
        if env.get("secret", "web.quorate").is_null() {
            Ok(())
        } else {
            Err("it still exists".to_owned())
        }
    })
    .await
    .unwrap();
    env.apply(&env.config("web", &spec));
    env.reason("web", "Published").await;
    // Waits until the object is deleted.
    env.cluster
        .kubectl(&["delete", "namespace", &env.namespace])
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_cannot_reference_unreadable_secrets() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let configs = "{apiGroups: [quorate.io], resources: [distributedconfigs], verbs: ['*']}";
    let secrets = |names: &str| {
        format!(
            "{configs}, {{apiGroups: [''], resources: [secrets], resourceNames: [{names}], verbs: [get]}}"
        )
    };
    for namespace in [&env.namespace, UNSERVED] {
        grant_in(&env, namespace, ("dev", &secrets("mine")), &["--user=dev"]);
    }
    // Configs of another user: one reads a Secret, one does not.
    let layer = |name: &str, kind: &str, of: &str| json!({"name": name, kind: {"name": of}});
    let config = |name: &str, layers: &[Value]| {
        json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": name},
            "spec": {"layers": layers, "files": [{"path": "a.yaml"}]}})
    };
    let inline = json!({"name": "a", "inline": {"x": 1}});
    let plain = std::slice::from_ref(&inline);
    for namespace in [&env.namespace, UNSERVED] {
        create(
            &env,
            namespace,
            &[],
            &config("theirs", &[layer("s", "secretRef", "theirs")]),
        )
        .unwrap();
        create(&env, namespace, &[], &config("plain", plain)).unwrap();
    }

    let attempts = |namespace: &str| {
        let new =
            |config: &Value| create(&env, namespace, &["--as=dev", "--dry-run=server"], config);
        let change = |name: &str, spec: &Value| {
            let patch = json!({"spec": spec}).to_string();
            let args = [
                "-n",
                namespace,
                "--as=dev",
                "--dry-run=server",
                "patch",
                "dcfg",
                name,
                "--type=merge",
                "-p",
                &patch,
            ];
            env.cluster
                .kubectl(&args)
                .map(|_| ())
                .map_err(|error| error.to_string())
        };
        let mut file = config("new", plain);
        file["spec"]["files"][0] =
            json!({"path": "a", "secretKeyRef": {"name": "theirs", "key": "k"}});
        let mut whole = config("new", plain);
        whole["spec"] = json!({"filesFrom": [{"secretRef": {"name": "theirs"}}]});
        let second = ["mine", "theirs"].map(|name| layer(name, "secretRef", name));
        let second = config("new", &second);
        let accounts = json!({"serviceAccounts": ["mine"]});
        vec![
            (
                "a layer",
                new(&config("new", &[layer("s", "secretRef", "theirs")])),
            ),
            ("a second layer", new(&second)),
            ("a file", new(&file)),
            ("all its keys", new(&whole)),
            (
                "another config that reads it",
                new(&config("new", &[layer("c", "configRef", "theirs")])),
            ),
            (
                "a change of what reads it",
                change("theirs", &json!({"files": [{"path": "b.yaml"}]})),
            ),
            ("its access", change("theirs", &json!({"access": accounts}))),
            (
                "its sharedWith",
                change("theirs", &json!({"sharedWith": ["mine"]})),
            ),
            // Invalid layers keep the last good head with all its content.
            (
                "the access to a head",
                change("theirs", &json!({"layers": [inline], "access": accounts})),
            ),
            (
                "the access to a config without Secrets in its spec",
                change("plain", &json!({"access": accounts})),
            ),
            (
                "its content, for other clusters",
                change(
                    "plain",
                    &json!({"agreement": {"clusterQuorumRef": {"name": "mine"}}}),
                ),
            ),
            (
                "credentials for a gate",
                change(
                    "plain",
                    &json!({"selector": {}, "rollout": {"strategy": "Canary", "steps": [{"pods": 1}],
                    "gates": [{"name": "a", "http": {"url": "https://mine"}, "secretRef": {"name": "theirs"}}]}}),
                ),
            ),
            (
                "old content",
                change("plain", &json!({"pin": {"revision": 1}})),
            ),
            (
                "what others share with this namespace, shared on",
                change("plain", &json!({"sharedWith": ["*"]})),
            ),
        ]
    };
    for (what, attempt) in attempts(&env.namespace) {
        assert!(attempt.is_err(), "{what}");
        let message = assert_denied("references", attempt);
        assert!(
            message.contains("which you may not get"),
            "{what}: {message}"
        );
    }
    for (what, attempt) in attempts(UNSERVED) {
        assert_eq!(attempt, Ok(()), "{what}");
    }
    // Users can write configs that read nothing or only readable Secrets, and can change anything
    // else in the others.
    let allowed = || {
        let new = |config: &Value| {
            create(
                &env,
                &env.namespace,
                &["--as=dev", "--dry-run=server"],
                config,
            )
        };
        new(&config("new", plain)).unwrap();
        new(&config("new", &[layer("m", "secretRef", "mine")])).unwrap();
        env.kubectl(&[
            "--as=dev",
            "label",
            "--overwrite",
            "dcfg",
            "theirs",
            "tidy=yes",
        ])
        .unwrap();
        env.kubectl(&[
            "--as=dev",
            "annotate",
            "--overwrite",
            "dcfg",
            "theirs",
            "quorate.io/paused=true",
        ])
        .unwrap();
    };
    allowed();
    // With permission, everything is admitted: by the Secrets' names …
    grant(
        &env,
        "dev",
        &secrets("mine, theirs, theirs.quorate, plain.quorate"),
        &[],
    );
    for (what, attempt) in attempts(&env.namespace) {
        // The other config may come to read any Secret.
        assert_eq!(
            attempt.is_ok(),
            !what.starts_with("another config"),
            "{what}"
        );
    }
    // … up to the limit of individual checks …
    let many = |count: usize| {
        let layers: Vec<Value> = (0..count)
            .map(|n| layer(&format!("l{n}"), "secretRef", &format!("s{n}")))
            .collect();
        let mut config = config("many", &layers);
        // A repeated name counts once.
        let files =
            (0..count).map(|n| json!({"path": n.to_string(), "secretKeyRef": {"name": format!("s{n}"), "key": "k"}}));
        config["spec"]["files"]
            .as_array_mut()
            .unwrap()
            .extend(files);
        create(
            &env,
            &env.namespace,
            &["--as=dev", "--dry-run=server"],
            &config,
        )
    };
    let names: Vec<String> = (0..64).map(|n| format!("s{n}")).collect();
    grant(&env, "dev", &secrets(&names.join(", ")), &[]);
    many(24).unwrap();
    let message = assert_denied("references", many(25));
    assert!(message.contains("more than 24 Secrets"), "{message}");
    // … or by permission to get all Secrets.
    grant(
        &env,
        "dev",
        &format!("{configs}, {{apiGroups: [''], resources: [secrets], verbs: [get]}}"),
        &[],
    );
    many(64).unwrap();
    assert!(attempts(&env.namespace).iter().all(|(_, a)| a.is_ok()));
    allowed();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_changes_only_a_pods_annotation() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let volume = json!({"volumes": [{"name": "c", "secret": {"secretName": "web.quorate"}}]});
    pod_of(&env, &env.namespace, ("web", "plain"), &volume);
    env.ready("plain", true);
    env.apply(&env.config("web", &format!("{{{INLINE}}}")));
    env.until("web", "it to be delivered", |c| {
        c["status"]["pods"]["summary"] == "0/1 (1 delivered)"
    })
    .await;
    let annotations = |pod: &str| env.get("pod", pod)["metadata"]["annotations"].clone();
    assert_eq!(
        annotations("plain"),
        json!({"quorate.io/revision": "web=1", "theirs": "1"})
    );
    env.apply(&env.config("web", &format!("{{{INLINE}}}").replace("one", "two")));
    env.until("web", "the next one", |c| {
        c["status"]["revision"] == 2 && c["status"]["pods"]["delivered"] == 1
    })
    .await;
    assert_eq!(annotations("plain")["quorate.io/revision"], "web=2");

    pod_of(&env, UNSERVED, ("web", "other"), &json!({}));
    let attempts = |namespace: &str, pod: &str| {
        let patch = |patch: &Value| {
            let args = [
                "-n",
                namespace,
                "--as",
                OPERATOR,
                "patch",
                "pod",
                pod,
                "--type=strategic",
                "-p",
                &patch.to_string(),
            ];
            env.cluster.kubectl(&args)
        };
        patch(&json!({"metadata": {"annotations": {"quorate.io/revision": "web=7"}}})).unwrap();
        [
            patch(&json!({"spec": {"containers": [{"name": "app", "image": "evil"}]}})),
            patch(&json!({"metadata": {"labels": {"app": "other"}}})),
            patch(
                &json!({"metadata": {"annotations": {"quorate.io/revision": "web=8", "theirs": "2"}}}),
            ),
            patch(&json!({"metadata": {"annotations": {"theirs": null}}})),
            patch(&json!({"metadata": {"annotations": {"more": "1"}}})),
            patch(&json!({"metadata": {"finalizers": ["quorate.io/x"]}})),
            patch(
                &json!({"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "x"}]}}),
            ),
        ]
    };
    for attempt in attempts(&env.namespace, "plain") {
        let message = assert_denied("volume-refresh", attempt);
        assert!(
            message.contains("nothing of a pod but the annotation quorate.io/revision"),
            "{message}"
        );
    }
    for attempt in attempts(UNSERVED, "other") {
        attempt.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lease_of_a_redlock_cannot_be_deleted() {
    use quorate_coordination::{KubeNamespace, RedLock, Session, lock::LONGEST_TTL};
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    for namespace in [env.namespace.as_str(), UNSERVED] {
        let member = KubeNamespace::new(cluster.client().await.unwrap(), namespace);
        let (members, session) = (vec![("eu".to_owned(), member)], Session::new("a").unwrap());
        let lock = RedLock::on_leases(members, "red", session, LONGEST_TTL).unwrap();
        let create = || async { lock.create().await.map_err(|error| error.to_string()) };
        wait_for("the Lease to be created", create).await.unwrap();
    }
    let delete = |namespace: &str, more: &[&str]| {
        cluster.kubectl(&[&["-n", namespace, "delete", "lease", "red"], more].concat())
    };
    // The fixture has waited for policies that were applied after this one.
    let message = assert_denied("locks", delete(&env.namespace, &[]));
    assert!(
        message.contains("Lease red stores the fencing token"),
        "{message}"
    );
    delete(&env.namespace, &[&["--as=admin"], &RECOVERY[..]].concat()).unwrap();
    delete(UNSERVED, &[]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_lock_cannot_be_deleted() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let hold = async |namespace: &str, name: &str| {
        let admin = Writer::new(&cluster.kubeconfig(0), namespace, None).await;
        admin.hold(name).await.unwrap()
    };
    let _held = hold(&env.namespace, "held").await;
    hold(&env.namespace, "free").await.release().await.unwrap();
    create(
        &env,
        &env.namespace,
        &[],
        &lease("theirs", "web-0_1", &json!({})),
    )
    .unwrap();
    let delete = |namespace: &str, name: &str, more: &[&str]| {
        env.cluster
            .kubectl(&[&["-n", namespace, "delete", "lease", name], more].concat())
    };
    let message = assert_denied("locks", delete(&env.namespace, "held", &[]));
    assert!(
        message.contains("which web-0_") && message.contains("lock release"),
        "{message}"
    );
    assert_denied(
        "locks",
        env.kubectl(&["delete", "leases", "--all", "--dry-run=server"]),
    );
    // Free locks, other Leases and manual repairs are admitted.
    delete(&env.namespace, "free", &[]).unwrap();
    delete(&env.namespace, "theirs", &[]).unwrap();
    delete(
        &env.namespace,
        "held",
        &[&["--as=admin"], &RECOVERY[..]].concat(),
    )
    .unwrap();
    // The Lease can be deleted with its namespace, and in namespaces without the policy.
    let _again = hold(&env.namespace, "again").await;
    let _elsewhere = hold(UNSERVED, "held").await;
    delete(UNSERVED, "held", &[]).unwrap();
    env.cluster
        .kubectl(&[
            "delete",
            "namespace",
            &env.namespace,
            "--wait=true",
            "--timeout=60s",
        ])
        .unwrap();
}
