//! The injection webhook: Helm installs the chart, and the operator runs with the arguments and
//! rights that it gives.

use std::{fs, process::Command};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use quorate_harness::{
    Cluster,
    helm::{Helm, chart},
    installation::{SYSTEM, Turn},
    ports,
    programs::{self, Program, path_of},
    shared::Shared,
    wait::wait_for,
};
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Mutex};

use super::{
    SERVED, UNSERVED, has_sidecar, large_pod,
    namespaces::annotated,
    pod, table, text,
    warnings::{self, Source},
};

const NAME: &str = "quorate-webhook";
const CONFIGURATION: &str = "mutatingwebhookconfiguration/quorate-webhook";
const SECRET: &str = "secret/quorate-webhook";
const AS_OPERATOR: &str = "--as=system:serviceaccount:quorate-system:quorate-operator";
const DATA: &str = "certificates.json";

async fn cluster() -> Turn {
    static SHARED: Shared<Mutex<Cluster>> = Shared::new();
    Turn::with(SHARED.get(|| async { Mutex::new(install().await) }).await).await
}

fn try_kubectl(cluster: &Cluster, line: &str) -> Result<String, String> {
    let arguments: Vec<&str> = ["-n", SYSTEM].into_iter().chain(line.split(' ')).collect();
    cluster
        .kubectl(&arguments)
        .map_err(|error| error.to_string())
}

fn kubectl(cluster: &Cluster, line: &str) -> String {
    try_kubectl(cluster, line).unwrap()
}

fn helm(cluster: &Cluster, command: &str, options: &[&str]) {
    let chart = chart().display().to_string();
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    helm.run(&[&[command, "quorate", &chart, "-n", SYSTEM], options].concat())
        .unwrap();
}

async fn install() -> Cluster {
    let cluster = Cluster::start().await.unwrap();
    for namespace in [SYSTEM, SERVED, UNSERVED] {
        kubectl(&cluster, &format!("create namespace {namespace}"));
        kubectl(
            &cluster,
            &format!("create serviceaccount default -n {namespace}"),
        );
    }
    kubectl(&cluster, "create serviceaccount default -n kube-system");
    // On older versions, the chart has to choose the webhook by itself.
    let kinds = kubectl(&cluster, "get --raw /apis/admissionregistration.k8s.io/v1");
    let has_policies = kinds.contains("MutatingAdmissionPolicy");
    let mode = if has_policies { "webhook" } else { "auto" };
    let port = ports::reserve(1).unwrap()[0];
    let values = format!(
        "--set=operator.namespaces={{{SERVED},kube-system}},injection.mode={mode},injection.webhook.port={port}"
    );
    helm(&cluster, "install", &[&values]);
    // The operator is a process here. tests/pods has the Service as it is.
    let local = json!({"spec": {"type": "ExternalName", "externalName": "127.0.0.1"}});
    kubectl(&cluster, &format!("patch service {NAME} -p {local}"));
    cluster
}

/// Starts a replica. Only the one that is called listens on the port of the Service.
async fn replica(cluster: &Cluster, is_called: bool) -> Program {
    let deployment = kubectl(cluster, "get deployment quorate-operator -o json");
    let deployment: Value = serde_json::from_str(&deployment).unwrap();
    let container = &deployment["spec"]["template"]["spec"]["containers"][0];
    let port = container["ports"][1]["containerPort"]
        .as_u64()
        .filter(|_| is_called);
    let listen = format!("--webhook-listen=127.0.0.1:{}", port.unwrap_or(0));
    let given = container["args"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str);
    let own = [
        &listen,
        "--leader-elect-namespace",
        SYSTEM,
        "--leader-elect-lease-duration=1h",
    ];
    let arguments: Vec<&str> = given.chain(own).collect();
    let kubeconfig = cluster
        .kubeconfig_of("quorate-system:quorate-operator")
        .unwrap();
    let log = cluster.folder().join(format!("operator-{is_called}.log"));
    let operator = programs::operator(&kubeconfig, &arguments, &log)
        .await
        .unwrap();
    operator.ready().await.unwrap();
    operator
}

/// Returns the labels and the spec of a pod as the API server would create it, or the error. Unlike
/// kubectl, this lets an older version drop the fields that it does not know.
async fn create(cluster: &Cluster, namespace: &str, manifest: &str) -> Result<Value, String> {
    let request = http::Request::post(format!("/api/v1/namespaces/{namespace}/pods?dryRun=All"))
        .header("content-type", "application/yaml")
        .body(manifest.into());
    let client = cluster.client().await.unwrap();
    let pod: Value = match client.request(request.unwrap()).await {
        Err(kube::Error::Api(status)) => return Err(status.message),
        other => other.unwrap(),
    };
    let mut spec = json!({"labels": pod["metadata"]["labels"], "spec": pod["spec"]}).to_string();
    // The name of the token's volume is random.
    if let Some(start) = spec.find("kube-api-access-") {
        spec = spec.replace(&spec[start..][.."kube-api-access-12345".len()], "token");
    }
    Ok(serde_json::from_str(&spec).unwrap())
}

fn labelled() -> String {
    pod("web", &[("config", "web")])
}

async fn probe(cluster: &Cluster) -> Result<Value, String> {
    let pod = create(cluster, SERVED, &labelled()).await?;
    has_sidecar(&pod)
        .then_some(pod)
        .ok_or_else(|| "no sidecar".to_owned())
}

async fn until_injected(cluster: &Cluster) {
    wait_for("the injection", || probe(cluster)).await.unwrap();
}

async fn until_rejected(cluster: &Cluster, reason: &str) {
    let rejected = wait_for(reason, || async {
        match probe(cluster).await {
            Err(message) if message.contains(reason) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    rejected.await.unwrap();
}

fn bundle(cluster: &Cluster) -> String {
    let path = "{.webhooks[0].clientConfig.caBundle}";
    kubectl(cluster, &format!("get {CONFIGURATION} -o jsonpath={path}"))
}

fn certificates(cluster: &Cluster) -> Value {
    let secret: Secret = serde_json::from_value(cluster.get("secret", SYSTEM, NAME)).unwrap();
    serde_json::from_slice(&secret.data.unwrap()[DATA].0).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_webhook_injects_as_the_table_says() {
    let cluster = cluster().await;
    let _operator = replica(&cluster, true).await;
    until_injected(&cluster).await;
    let mut compared = 0;
    for (name, manifest, expected) in table() {
        let by_nobody = match create(&cluster, UNSERVED, &manifest).await {
            // Versions before 1.35 have neither of these fields.
            Err(error) if error.contains(".valueFrom") && manifest.contains("fileKeyRef") => {
                continue;
            }
            Err(error) if error.contains("volume type") && manifest.contains("reference:") => {
                continue;
            }
            other => other.unwrap(),
        };
        assert_eq!(
            has_sidecar(&by_nobody),
            name.starts_with("injected"),
            "{name}"
        );
        // Versions before 1.34 drop the resources of a pod.
        if name.starts_with("pod-resources") && by_nobody["spec"]["resources"].is_null() {
            continue;
        }
        let expected = match serde_json::from_value::<Vec<String>>(expected["rejected"].clone()) {
            Ok(problems) => Err(format!(
                r#"admission webhook "sidecar-injection.quorate.io" denied the request: {}"#,
                problems.join("; ")
            )),
            Err(_) => match create(&cluster, UNSERVED, &expected.to_string()).await {
                // The hook adds a `fileKeyRef`.
                Err(error)
                    if error.contains(".valueFrom") && manifest.contains("startup: hook") =>
                {
                    continue;
                }
                created => Ok(created.unwrap()),
            },
        };
        assert_eq!(
            create(&cluster, SERVED, &manifest).await,
            expected,
            "{name}"
        );
        compared += 1;
    }
    assert!(compared > 50, "{compared}");
    let large = create(&cluster, SERVED, &large_pod().to_string()).await;
    assert!(has_sidecar(&large.unwrap()));
    super::neighbours::no_order_of_injectors_blocks_a_pod(&cluster).await;
    warnings::until_the_webhook_warns(&cluster).await;
    warnings::admission_and_plugin_warn_alike(&cluster, Source::Webhook);
    warnings::risky_takeovers_get_warnings(&cluster, Source::Webhook);
    warnings::pods_that_will_lack_a_sidecar_are_warned_of(&cluster, Source::Webhook);
}

/// A webhook that fails open could still delay a pod, so this listens in the operator's place. The
/// release has the webhooks of protection too.
async fn only_pods_that_ask_call_the_operator(cluster: &Cluster, asks: &str) {
    let service = cluster.get("service", SYSTEM, NAME);
    let address = format!("127.0.0.1:{}", service["spec"]["ports"][0]["port"]);
    let listener = TcpListener::bind(address).await.unwrap();
    let calls = async |namespace: &str, manifest: &str| {
        tokio::select! {
            _ = listener.accept() => true,
            created = create(cluster, namespace, manifest) => {
                created.unwrap();
                false
            }
        }
    };
    assert!(!calls(SERVED, &annotated(&[])).await);
    assert!(!calls(SERVED, &annotated(&[("port", "80")])).await);
    assert!(calls(SERVED, asks).await);
    drop(listener);
    let refused = create(cluster, SERVED, asks).await.unwrap_err();
    assert!(refused.contains("failed calling"), "{refused}");
    create(cluster, "kube-system", asks).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_webhook_only_pods_that_ask_fail() {
    let cluster = cluster().await;
    let check = |namespace: &str| {
        let mut plugin = Command::new(path_of("kubectl-quorate").unwrap());
        plugin
            .args(["check", "-n", namespace])
            .env("KUBECONFIG", cluster.kubeconfig(0));
        text(&plugin.output().unwrap().stdout)
    };
    until_rejected(&cluster, "failed calling webhook").await;
    assert!(
        check(SERVED).contains("must reach a ready operator"),
        "{}",
        check(SERVED)
    );
    let injected = super::plugin(&labelled(), &[]).unwrap();
    create(&cluster, SERVED, &injected).await.unwrap();
    let asks = annotated(&[("config", "web")]);
    only_pods_that_ask_call_the_operator(&cluster, &asks).await;

    let _operator = replica(&cluster, true).await;
    until_injected(&cluster).await;
    let admitted = create(&cluster, SERVED, &asks).await.unwrap();
    assert_eq!(admitted["labels"]["quorate.io/inject"], "true");
    assert_eq!(admitted, probe(&cluster).await.unwrap());
    let exempt = create(&cluster, "kube-system", &asks).await.unwrap();
    assert!(!has_sidecar(&exempt));
    let in_kube_system = check("kube-system");
    assert!(
        in_kube_system.contains("only with the label"),
        "{in_kube_system}"
    );
    kubectl(&cluster, &format!("delete {CONFIGURATION}"));
    until_rejected(&cluster, "but no sidecar").await;
    let missed = create(&cluster, SERVED, &asks).await.unwrap_err();
    assert!(missed.contains("but it got no sidecar"), "{missed}");
    create(&cluster, SERVED, &annotated(&[])).await.unwrap();
    kubectl(
        &cluster,
        &format!("delete validatingadmissionpolicy {NAME}"),
    );
    assert!(
        check(SERVED).contains("not installed: webhook"),
        "{}",
        check(SERVED)
    );
    // The new configuration has no caBundle, and the running operator writes it.
    helm(&cluster, "upgrade", &["--reuse-values"]);
    until_injected(&cluster).await;
    assert!(
        check(SERVED).contains("gets the sidecar"),
        "{}",
        check(SERVED)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_pod_fails_while_certificates_rotate() {
    let cluster = cluster().await;
    // Two replicas find an empty Secret at once.
    kubectl(&cluster, &format!(r#"patch {SECRET} -p {{"data":null}}"#));
    let (called, other) = tokio::join!(replica(&cluster, true), replica(&cluster, false));
    drop(other);
    until_injected(&cluster).await;

    let (mut old, old_bundle) = (certificates(&cluster), bundle(&cluster));
    old["rotatedAt"] = json!(Timestamp::now() - SignedDuration::from_hours(31 * 24));
    let aged = json!({"stringData": {DATA: old.to_string()}}).to_string();
    cluster
        .kubectl(&["-n", SYSTEM, "patch", SECRET, "-p", &aged])
        .unwrap();
    tokio::select! {
        _ = replica(&cluster, false) => {}
        () = async { loop { probe(&cluster).await.unwrap(); } } => {}
    }
    let rotated = (certificates(&cluster), bundle(&cluster));
    assert!(rotated.0["current"] == old["next"] && rotated.1 != old_bundle);
    probe(&cluster).await.unwrap();

    // An upgrade keeps both, and a new replica serves the new certificate.
    drop(called);
    helm(&cluster, "upgrade", &["--reuse-values"]);
    // A failed `assert_eq!` would print the private keys.
    let are_kept = rotated == (certificates(&cluster), bundle(&cluster));
    assert!(are_kept);
    let _called = replica(&cluster, true).await;
    probe(&cluster).await.unwrap();

    // A running replica takes up new keys. The bundle no longer trusts its old ones.
    kubectl(&cluster, &format!(r#"patch {SECRET} -p {{"data":null}}"#));
    let is_new = || async {
        let is_new = bundle(&cluster) != rotated.1;
        is_new.then_some(()).ok_or_else(|| "the old one".to_owned())
    };
    wait_for("a new bundle", is_new).await.unwrap();
    until_injected(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_cannot_widen_its_webhook() {
    let cluster = cluster().await;
    let patch = |user: &str, path: &str, value: &Value| {
        let patch = json!([{"op": "add", "path": path, "value": value}]);
        try_kubectl(
            &cluster,
            &format!("patch {CONFIGURATION} {user} --dry-run=server --type=json -p {patch}"),
        )
    };
    let elsewhere = json!({"url": "https://example.com"});
    let second = json!({"name": "a.example.com", "clientConfig": elsewhere, "sideEffects": "None",
        "admissionReviewVersions": ["v1"]});
    for (path, value) in [
        ("/webhooks/0/rules/0/resources/0", json!("secrets")),
        ("/webhooks/0/objectSelector", json!({})),
        (
            "/webhooks/0/namespaceSelector",
            json!({"matchLabels": {"a": "b"}}),
        ),
        ("/webhooks/0/matchConditions", json!([])),
        ("/webhooks/0/clientConfig", elsewhere),
        ("/webhooks/0/clientConfig/service/name", json!("other")),
        ("/webhooks/1/namespaceSelector", json!({})),
        ("/webhooks/1/clientConfig/service/name", json!("other")),
        ("/webhooks/-", second),
        ("/webhooks", json!([])),
        ("/metadata/finalizers", json!(["example.com/stay"])),
    ] {
        // The API server applies new policies with a delay.
        let denied = wait_for(path, || async {
            match patch(AS_OPERATOR, path, &value) {
                Err(error) if error.contains("Quorate's operator may") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        denied.await.unwrap();
        // Negative control: the administrator.
        patch("--as=", path, &value).unwrap();
    }
    let widen = |user: &str| {
        let patch = json!([{"op": "add", "path": "/webhooks/0/matchConditions", "value": []}]);
        let object = format!("validatingwebhookconfiguration/{NAME}");
        try_kubectl(
            &cluster,
            &format!("patch {object} {user} --dry-run=server --type=json -p {patch}"),
        )
    };
    assert!(
        widen(AS_OPERATOR)
            .unwrap_err()
            .contains("Quorate's operator may")
    );
    widen("--as=").unwrap();
    // Other controllers copy Secrets by their labels.
    let mut secret = cluster.get("secret", SYSTEM, NAME);
    secret["metadata"]["labels"]["copy"] = "everywhere".into();
    let file = cluster.folder().join("secret.json").display().to_string();
    fs::write(&file, secret.to_string()).unwrap();
    let replace = |user| cluster.kubectl(&["replace", "--dry-run=server", user, "-f", &file]);
    let error = replace(AS_OPERATOR).unwrap_err().to_string();
    assert!(error.contains("Quorate's operator may"), "{error}");
    replace("--as=").unwrap();
    for line in [
        "get mutatingwebhookconfiguration other",
        "get secret sh.helm.release.v1.quorate.v1",
        &format!("delete {CONFIGURATION}"),
    ] {
        let error = try_kubectl(&cluster, &format!("{line} {AS_OPERATOR}")).unwrap_err();
        assert!(error.contains("Forbidden"), "{error}");
    }
}
