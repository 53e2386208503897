//! Installs the chart on a real API server, and runs the operator with exactly the chart's
//! permissions.

use std::{fs, process::Command};

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    helm::{Helm, chart},
    programs::{self, Program},
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::Value;

const NAMESPACE: &str = "quorate-system";
const ACCOUNT: &str = "quorate-system:quorate-operator";

/// A control plane, Helm, and a namespace that admits only restricted pods.
async fn prepared() -> (Cluster, Helm) {
    let cluster = Cluster::with(Options {
        controller_manager: true,
        ..Options::default()
    })
    .await
    .unwrap();
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    cluster
        .kubectl(&["create", "namespace", NAMESPACE])
        .unwrap();
    cluster
        .kubectl(&[
            "label",
            "namespace",
            NAMESPACE,
            "pod-security.kubernetes.io/enforce=restricted",
        ])
        .unwrap();
    (cluster, helm)
}

pub fn install(helm: &Helm, command: &[&str], values: &[&str]) -> anyhow::Result<String> {
    let chart = chart().display().to_string();
    helm.run(
        &[
            command,
            &["quorate", &chart, "--namespace", NAMESPACE],
            values,
        ]
        .concat(),
    )
}

/// Starts the operator as its service account.
pub async fn operator(cluster: &Cluster, arguments: &[&str]) -> Program {
    let kubeconfig = cluster.kubeconfig_of(ACCOUNT).unwrap();
    let operator = programs::operator(
        &kubeconfig,
        arguments,
        &cluster.folder().join("operator.log"),
    )
    .await
    .unwrap();
    operator.ready().await.unwrap();
    operator
}

pub const HELLO: &str =
    "{layers: [{name: base, inline: {greeting: hello}}], files: [{path: hello.yaml}]}";

/// kubectl as another user.
struct As<'a> {
    cluster: &'a Cluster,
    who: Vec<String>,
}

impl<'a> As<'a> {
    fn user(cluster: &'a Cluster, name: &str) -> Self {
        Self {
            cluster,
            who: vec![format!("--as={name}")],
        }
    }

    fn account(cluster: &'a Cluster, account: &str) -> Self {
        Self::user(cluster, &format!("system:serviceaccount:{account}"))
    }

    fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let who: Vec<&str> = self.who.iter().map(String::as_str).collect();
        self.cluster.kubectl(&[&who[..], arguments].concat())
    }

    fn may(&self, action: &str) -> bool {
        let args: Vec<&str> = action.split(' ').collect();
        // `kubectl auth can-i` also fails when the answer is no.
        let output = self.kubectl(&[&["auth", "can-i"], &args[..]].concat());
        output.is_ok_and(|output| output.trim() == "yes")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chart_grants_the_operator_least_privilege() {
    let (cluster, helm) = prepared().await;
    let output = install(&helm, &["install"], &["--set=protection.enabled=false"]).unwrap();
    assert!(output.contains("kubectl apply -f -"), "{output}");

    // The controller has created the pods, so Pod Security admits them.
    wait_for("the operator's pods", || async {
        let pods = cluster
            .kubectl(&["-n", NAMESPACE, "get", "pods", "-o", "name"])
            .map_err(|e| e.to_string())?;
        if pods.lines().count() == 2 {
            return Ok(());
        }
        Err(cluster
            .kubectl(&["-n", NAMESPACE, "get", "events"])
            .unwrap_or_default())
    })
    .await
    .unwrap();

    let _operator = operator(&cluster, &[]).await;
    let env = TestEnv::new(&cluster);
    env.apply(&fs::read_to_string(root().join("docs/examples/first.yaml")).unwrap());
    env.reason("web", "Published").await;
    env.map("web-eu", "values.yaml", "server: {port: 9443}");
    let second = wait_for("the second revision", || async {
        let status = &env.get("dcfg", "web")["status"];
        if status["revision"] == 2 {
            Ok(status.clone())
        } else {
            Err(status.to_string())
        }
    });
    second.await.unwrap();
    let events = wait_for("the events", || async {
        let events = env
            .kubectl(&["get", "events.events.k8s.io"])
            .map_err(|e| e.to_string())?;
        if events.matches("Published").count() >= 2 {
            Ok(events)
        } else {
            Err(events)
        }
    });
    events.await.unwrap();

    // The operator lists the pods of a selector and grants their account access to the config,
    // which is all that a pod needs.
    let spec = HELLO.replace(
        "}]}",
        "}], selector: {matchLabels: {app: hello}}, access: {serviceAccounts: [default]}}",
    );
    env.apply(&env.config("hello", &spec));
    let pod = cluster
        .kubeconfig_of(&format!("{}:default", env.namespace))
        .unwrap();
    let sidecar = env.sidecar_as(&pod, "hello", &[]).await;
    sidecar.ready().await.unwrap();
    env.file("hello/hello.yaml", "greeting: hello\n").await;
    // The status comes after the files.
    env.until("hello", "access to be granted", |config| {
        condition(config, "AccessGranted")["status"] == "True"
    })
    .await;

    let operator = As::account(&cluster, ACCOUNT);
    for action in [
        "list nodes",
        "update nodes",
        "list namespaces",
        "create pods -A",
        "patch pods -A",
        "delete pods -A",
        "get pods --subresource=log -A",
        "create pods --subresource=exec -A",
        "create configmaps -A",
        "update configmaps -A",
        "create distributedconfigs -A",
        "update distributedconfigs -A",
        "patch distributedconfigs -A",
        "delete distributedconfigs -A",
        "deletecollection configreplicas -A",
        "create serviceaccounts --subresource=token -A",
        "impersonate serviceaccounts -A",
        "create deployments -A",
        "create clusterroles",
        "update clusterrolebindings",
        "escalate roles -A",
        "bind roles -A",
        "bind clusterroles",
        "update customresourcedefinitions",
        "update validatingadmissionpolicies",
        "delete mutatingadmissionpolicies",
    ] {
        assert!(!operator.may(action), "the operator may {action}");
    }
    assert!(
        operator.may("create roles -A") && operator.may("list secrets -A"),
        "this sees what is allowed"
    );
    // The operator cannot grant more than its own permissions.
    let role = |verb: &str, resource: &str| {
        let (verb, resource) = (format!("--verb={verb}"), format!("--resource={resource}"));
        operator.kubectl(&[
            "-n",
            &env.namespace,
            "create",
            "role",
            "gift",
            &verb,
            &resource,
            "--dry-run=server",
        ])
    };
    // RBAC would allow this one.
    let rejected = role("get", "secrets").unwrap_err().to_string();
    assert!(rejected.contains("named CONFIG.quorate"), "{rejected}");
    let rejected = role("get", "persistentvolumes").unwrap_err().to_string();
    assert!(
        rejected.contains("attempting to grant RBAC permissions not currently held"),
        "{rejected}"
    );

    // Runs the sidecar with the permissions and arguments of `helm test`.
    hooks_work(&cluster, &helm);

    // Each switch grants and revokes its permissions.
    install(
        &helm,
        &["upgrade"],
        &[
            "--set",
            "volumeRefresh.enabled=true",
            "--set",
            "rbac.podAccess=false",
        ],
    )
    .unwrap();
    wait_for("the permissions to change", || async {
        let (patches, grants) = (
            operator.may("patch pods -A"),
            operator.may("create roles -A"),
        );
        if patches && !grants {
            Ok(())
        } else {
            Err(format!(
                "it may patch pods: {patches}, create roles: {grants}"
            ))
        }
    })
    .await
    .unwrap();
}

/// Does what `helm test` does, with a process instead of a pod.
fn hooks_work(cluster: &Cluster, helm: &Helm) {
    let hooks = helm
        .run(&["get", "hooks", "quorate", "--namespace", NAMESPACE])
        .unwrap();
    let hooks: Vec<Value> = hooks
        .split("\n---")
        .filter_map(|text| serde_yaml::from_str(text).ok())
        .collect();
    let pod = hooks.iter().find(|hook| hook["kind"] == "Pod").unwrap();
    for hook in hooks
        .iter()
        .filter(|hook| hook["kind"] != "Pod" && !hook.is_null())
    {
        let file = cluster.folder().join("hook.json");
        fs::write(&file, hook.to_string()).unwrap();
        cluster
            .kubectl(&["apply", "-f", &file.display().to_string()])
            .unwrap();
    }
    let files = tempfile::tempdir().unwrap();
    let (container, account) = (
        &pod["spec"]["containers"][0],
        pod["spec"]["serviceAccountName"].as_str().unwrap(),
    );
    let mut arguments: Vec<String> = container["args"]
        .as_array()
        .unwrap()
        .iter()
        .map(|arg| arg.as_str().unwrap().to_owned())
        .collect();
    let directory = format!("--directory={}", files.path().display());
    arguments
        .iter_mut()
        .filter(|arg| arg.starts_with("--directory="))
        .for_each(|arg| arg.clone_from(&directory));
    let output = Command::new(programs::path_of("quorate-sidecar").unwrap())
        .args(&arguments)
        .arg("--listen=127.0.0.1:0")
        .env(
            "KUBECONFIG",
            cluster
                .kubeconfig_of(&format!("{NAMESPACE}:{account}"))
                .unwrap(),
        )
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(
        fs::read_to_string(files.path().join("quorate-test/works.yaml")).unwrap(),
        "works: true\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn view_edit_and_admin_roles_cover_the_resources() {
    let (cluster, helm) = prepared().await;
    install(&helm, &["install"], &[]).unwrap();
    let env = TestEnv::new(&cluster);
    for (role, user) in [("view", "vera"), ("edit", "ed"), ("admin", "ada")] {
        let (role, subject) = (format!("--clusterrole={role}"), format!("--user={user}"));
        env.kubectl(&["create", "rolebinding", user, &role, &subject])
            .unwrap();
    }
    let [viewer, editor, admin] = ["vera", "ed", "ada"].map(|user| As::user(&cluster, user));
    let here = |action: &str| format!("{action} -n {}", env.namespace);
    // The controller manager aggregates the roles.
    wait_for("the aggregation", || async {
        let all = [&admin, &editor]
            .iter()
            .all(|user| user.may(&here("create distributedconfigs")))
            && viewer.may(&here("get configreplicas"));
        if all {
            Ok(())
        } else {
            Err("not yet".to_owned())
        }
    })
    .await
    .unwrap();

    let manifest = cluster.folder().join("hello.yaml");
    fs::write(&manifest, env.config("hello", HELLO)).unwrap();
    let manifest = manifest.display().to_string();
    let rejected = viewer
        .kubectl(&["apply", "-f", &manifest])
        .unwrap_err()
        .to_string();
    assert!(rejected.contains("forbidden"), "{rejected}");
    editor.kubectl(&["apply", "-f", &manifest]).unwrap();
    let seen = viewer
        .kubectl(&["-n", &env.namespace, "get", "dcfg,crep", "-o", "name"])
        .unwrap();
    assert!(seen.contains("hello"), "{seen}");
    editor
        .kubectl(&[
            "-n",
            &env.namespace,
            "annotate",
            "dcfg",
            "hello",
            "quorate.io/abort=1",
        ])
        .unwrap();

    for (who, action, may) in [
        (&viewer, "list distributedconfigs", true),
        (&viewer, "watch configreplicas", true),
        (&viewer, "update distributedconfigs", false),
        (&viewer, "delete distributedconfigs", false),
        (&viewer, "get secrets", false),
        (&editor, "patch distributedconfigs", true),
        (&editor, "delete configreplicas", true),
        (&viewer, "get queueitems", false),
        (&admin, "create clusterquorums", false),
        (&admin, "update acceptors", false),
        (&admin, "create distributedqueues", false),
        (&admin, "create queueitems", false),
        (&editor, "create configreplicas", false),
        (&editor, "update configreplicas", false),
        (
            &editor,
            "update distributedconfigs --subresource=status",
            false,
        ),
        (&admin, "delete distributedconfigs", true),
        (
            &admin,
            "update distributedconfigs --subresource=status",
            false,
        ),
    ] {
        assert_eq!(who.may(&here(action)), may, "{:?} {action}", who.who);
    }
    let stranger = As::user(&cluster, "stranger");
    assert!(
        !stranger.may(&here("get distributedconfigs")) && !editor.may("list distributedconfigs -A")
    );
    editor
        .kubectl(&["-n", &env.namespace, "delete", "dcfg", "hello"])
        .unwrap();
}

/// Returns the versions of all objects of a release: the generation where controllers write a
/// status, or else the resource version.
fn versions(cluster: &Cluster, helm: &Helm) -> Vec<String> {
    let file = cluster.folder().join("release.yaml");
    fs::write(
        &file,
        helm.run(&["get", "manifest", "quorate", "--namespace", NAMESPACE])
            .unwrap(),
    )
    .unwrap();
    let listed = cluster
        .kubectl(&["get", "-f", &file.display().to_string(), "-o", "json"])
        .unwrap();
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let version = |object: &Value| {
        let metadata = &object["metadata"];
        let version = metadata
            .get("generation")
            .unwrap_or(&metadata["resourceVersion"]);
        format!(
            "{} {} {} {version}",
            object["kind"], metadata["name"], metadata["uid"]
        )
    };
    listed["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(version)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrades_keep_settings_and_uninstalls_keep_data() {
    let (cluster, helm) = prepared().await;
    install(&helm, &["install"], &[]).unwrap();
    let mut running = operator(&cluster, &[]).await;
    let env = TestEnv::new(&cluster);
    env.apply(&env.config("hello", HELLO));
    env.reason("hello", "Published").await;

    // An upgrade with the same values writes no object.
    let before = versions(&cluster, &helm);
    assert!(before.len() > 10, "{before:?}");
    install(&helm, &["upgrade"], &[]).unwrap();
    assert_eq!(versions(&cluster, &helm), before);

    // An upgrade with other values keeps a field of the Deployment that another program manages.
    cluster
        .kubectl(&[
            "-n",
            NAMESPACE,
            "annotate",
            "deployment",
            "quorate-operator",
            "example.com/note=mine",
        ])
        .unwrap();
    install(
        &helm,
        &["upgrade"],
        &[
            "--set",
            "operator.log.format=json",
            "--set",
            "networkPolicy.enabled=false",
        ],
    )
    .unwrap();
    let deployment = cluster
        .kubectl(&[
            "-n",
            NAMESPACE,
            "get",
            "deployment",
            "quorate-operator",
            "-o",
            "json",
        ])
        .unwrap();
    let deployment: Value = serde_json::from_str(&deployment).unwrap();
    assert_eq!(
        deployment["metadata"]["annotations"]["example.com/note"],
        "mine"
    );
    assert!(
        deployment["spec"]["template"]["spec"]["containers"][0]["args"]
            .to_string()
            .contains("json")
    );
    assert!(
        !cluster
            .kubectl(&["-n", NAMESPACE, "get", "networkpolicy", "-o", "name"])
            .unwrap()
            .contains("quorate")
    );

    // A rollback, as after a failed upgrade.
    helm.run(&["rollback", "quorate", "1", "--namespace", NAMESPACE])
        .unwrap();
    assert!(
        cluster
            .kubectl(&["-n", NAMESPACE, "get", "networkpolicy", "-o", "name"])
            .unwrap()
            .contains("quorate")
    );

    let head = |cluster: &Cluster| {
        let (namespace, path) = (
            env.namespace.as_str(),
            "jsonpath={.metadata.uid} {.metadata.resourceVersion}",
        );
        cluster
            .kubectl(&[
                "-n",
                namespace,
                "get",
                "secret",
                "hello.quorate",
                "-o",
                path,
            ])
            .unwrap()
    };
    let published = head(&cluster);
    running.process.kill();
    // Without a node, the Job of the withdrawal would never end.
    helm.run(&[
        "uninstall",
        "quorate",
        "-n",
        NAMESPACE,
        "--wait",
        "--no-hooks",
    ])
    .unwrap();
    assert!(
        cluster
            .kubectl(&["-n", NAMESPACE, "get", "deployment", "quorate-operator"])
            .is_err()
    );
    let left = cluster.kubectl(&[
        "get",
        "clusterroles,clusterrolebindings,validatingadmissionpolicies",
        "-o",
        "name",
    ]);
    assert!(!left.unwrap().contains("quorate"));
    assert_eq!(
        condition(&env.get("dcfg", "hello"), "Ready")["reason"],
        "Published"
    );
    assert_eq!(head(&cluster), published);

    // A new installation for one namespace adopts the remaining CRDs and the config.
    let only = format!("operator.namespaces={{{}}}", env.namespace);
    let values = ["--set", &only, "--set", "coordination.enabled=false"];
    install(&helm, &["install"], &values).unwrap();
    let arguments = ["--namespace", &env.namespace, "--disable-coordination"];
    let running = operator(&cluster, &arguments).await;
    env.apply(&env.config(
        "hello",
        &HELLO.replace("greeting: hello", "greeting: again"),
    ));
    wait_for("the second revision", || async {
        let revision = &env.get("dcfg", "hello")["status"]["revision"];
        if revision == 2 {
            Ok(())
        } else {
            Err(revision.to_string())
        }
    })
    .await
    .unwrap();
    let operator = As::account(&cluster, ACCOUNT);
    assert!(operator.may(&format!("list secrets -n {}", env.namespace)));
    for resource in ["leases", "queueitems"] {
        assert!(!operator.may(&format!("list {resource} -n {}", env.namespace)));
        let output = running.process.output();
        assert!(!output.contains(resource), "{output}");
    }
    assert!(
        !operator.may("list secrets -n default") && !operator.may("list distributedconfigs -A")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_adopts_crds_that_kubectl_applied() {
    let (cluster, helm) = prepared().await;
    let folder = root().join("crds").display().to_string();
    cluster.kubectl(&["apply", "-f", &folder]).unwrap();
    install(&helm, &["install"], &[]).unwrap();
    let policy = r"jsonpath={.items[*].metadata.annotations.helm\.sh/resource-policy}";
    let policies = cluster.kubectl(&["get", "crd", "-o", policy]).unwrap();
    let crds = quorate_crds::crds().len();
    assert_eq!(policies.split_whitespace().count(), crds, "{policies}");
}

#[tokio::test(flavor = "multi_thread")]
async fn kubectl_installs_the_one_file_manifest() {
    let cluster = Cluster::with(Options {
        controller_manager: true,
        ..Options::default()
    })
    .await
    .unwrap();
    let output = Command::new(root().join("charts/manifest.sh"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout).unwrap();
    let file = cluster.folder().join("quorate.yaml");
    fs::write(&file, text).unwrap();
    cluster
        .kubectl(&["apply", "-f", &file.display().to_string()])
        .unwrap();
    // After a second apply, `kubectl diff` finds no difference.
    cluster
        .kubectl(&["diff", "-f", &file.display().to_string()])
        .unwrap();

    let _operator = operator(&cluster, &[]).await;
    let env = TestEnv::new(&cluster);
    env.apply(&env.config("hello", HELLO));
    env.reason("hello", "Published").await;

    // Helm adopts all objects. It takes fields over from kubectl only with force.
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    let force = "--force-conflicts";
    install(&helm, &["install"], &[force]).unwrap();
    install(&helm, &["upgrade"], &[force, "--set", "replicaCount=1"]).unwrap();
}
