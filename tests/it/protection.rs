//! Protected workloads on a real API server with its controllers, the chart and the operator's own
//! rights. No node runs the pods, so tests report them ready. tests/pods/drills has real ones.

mod account;
mod aftermath;
mod autoscaler;
mod canary;
mod choices;
mod evidence;
mod first_copies;
mod gitops;
mod governance;
mod helm;
mod outputs;
mod releases;
mod rights;
mod sets;
mod shared_edits;
mod sources;
mod upgrade;

use std::{fs, path::Path, process::Command, sync::Arc};

use quorate_crds::names::{ACCEPTED_CONDITION, COPIES, PROTECT, STAMP};
use quorate_harness::{
    Cluster,
    helm::{Helm, chart},
    installation::SYSTEM,
    ports,
    process::output_for,
    programs::{self, Program},
    shared::Shared,
    test_env::{TestEnv, condition},
    wait::wait_for,
};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

struct Fixture {
    cluster: Cluster,
    operator: Option<Program>,
}

async fn shared() -> Arc<RwLock<Fixture>> {
    static SHARED: Shared<RwLock<Fixture>> = Shared::new();
    SHARED.get(|| async { RwLock::new(install().await) }).await
}

/// Returns the cluster with a running operator, which other tests use at the same time.
async fn fixture() -> OwnedRwLockReadGuard<Fixture> {
    // Only one test restarts the operator. A second one would wait for the end of the first.
    static ENTRANCE: Mutex<()> = Mutex::const_new(());
    let (shared, _entrance) = (shared().await, ENTRANCE.lock().await);
    let fixture = Arc::clone(&shared).read_owned().await;
    if fixture.operator.is_some() {
        return fixture;
    }
    drop(fixture);
    fixture_alone().await.downgrade()
}

/// The same for a test that stops the operator, or changes the whole cluster.
async fn fixture_alone() -> OwnedRwLockWriteGuard<Fixture> {
    let mut fixture = shared().await.write_owned().await;
    if fixture.operator.is_none() {
        fixture.operator = Some(start_operator(&fixture.cluster).await);
    }
    fixture
}

async fn install() -> Fixture {
    let fixture = install_from(&chart()).await;
    // The plugin reports no success while the operator's Deployment has no ready pod.
    let cluster = &fixture.cluster;
    let pod = wait_for("a pod of the operator", || async {
        let pods = cluster.list("pod", SYSTEM).unwrap();
        let is_operator = |pod: &Value| name_of(pod).starts_with("quorate-operator-");
        pods.into_iter().find(is_operator).ok_or_else(String::new)
    });
    let pod = pod.await.unwrap();
    let path = format!("/api/v1/namespaces/{SYSTEM}/pods/{}/status", name_of(&pod));
    let ready =
        json!({"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let status = json!({"status": {"phase": "Running", "conditions": [ready]}});
    cluster.merge(&path, &status).unwrap();
    fixture
}

async fn install_from(chart: &Path) -> Fixture {
    let cluster = Cluster::start_with_controllers().await.unwrap();
    let (chart, port) = (chart.display().to_string(), ports::reserve(1).unwrap()[0]);
    let values = format!(
        "--set=protection.enabled=true,outputs.enabled=true,volumeRefresh.enabled=true,\
         injection.webhook.port={port},policies.replicaIdentity.exemptUsers[0]=admin"
    );
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    helm.run(&[
        "install",
        "quorate",
        &chart,
        "-n",
        SYSTEM,
        "--create-namespace",
        // The cluster has the current CRDs already.
        "--force-conflicts",
        &values,
    ])
    .unwrap();
    reach_the_process(&cluster);
    // A DaemonSet needs a node.
    cluster
        .create("/api/v1/nodes", "metadata: {name: node}")
        .unwrap();
    Fixture {
        cluster,
        operator: None,
    }
}

/// Leads the webhook's calls to the operator, which is a process here.
fn reach_the_process(cluster: &Cluster) {
    let local = json!({"spec": {"type": "ExternalName", "externalName": "127.0.0.1"}}).to_string();
    let patch = ["patch", "service", "quorate-webhook", "-p", &local];
    cluster
        .kubectl(&[&["-n", SYSTEM][..], &patch].concat())
        .unwrap();
}

/// Starts the operator as the chart does, and waits until the API server calls it.
async fn start_operator(cluster: &Cluster) -> Program {
    start_program(cluster, &programs::path_of("quorate-operator").unwrap()).await
}

async fn start_program(cluster: &Cluster, program: &Path) -> Program {
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    let container = &deployment["spec"]["template"]["spec"]["containers"][0];
    let listen = format!(
        "--webhook-listen=127.0.0.1:{}",
        container["ports"][1]["containerPort"]
    );
    let given = container["args"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str);
    let alone = given.filter(|argument| {
        !argument.starts_with("--leader-elect") && !argument.starts_with("--allowed-destinations")
    });
    let arguments: Vec<&str> = alone.chain([listen.as_str()]).collect();
    let kubeconfig = cluster
        .kubeconfig_of("quorate-system:quorate-operator")
        .unwrap();
    let log = cluster.folder().join("operator.log");
    let operator = programs::start(program, &kubeconfig, &arguments, &log)
        .await
        .unwrap();
    operator.ready().await.unwrap();
    let dry_run = "/apis/apps/v1/namespaces/default/deployments?dryRun=All";
    let stamped = wait_for("the webhook to be called", || async {
        let made = cluster.create(dry_run, &workload("Deployment", "probe").to_string());
        let made = made.map_err(|error| error.to_string())?;
        stamp(&made).map(drop).ok_or_else(|| "no stamp".to_owned())
    });
    stamped.await.unwrap();
    operator
}

/// An annotated workload with one pod, which uses the sources `web` in every way.
fn workload(kind: &str, name: &str) -> Value {
    let (labels, source) = (json!({"app": name}), json!({"name": "web"}));
    let mut workload = json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": {"name": name, "annotations": {PROTECT: "true"}},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
            "tolerations": [{"operator": "Exists"}],
            "initContainers": [{"name": "init", "image": "none", "envFrom": [{"secretRef": source}]}],
            "containers": [{
                "name": "app", "image": "none", "envFrom": [{"configMapRef": source}],
                "env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "web", "key": "password"}}}],
                "volumeMounts": [{"name": "plain", "mountPath": "/mode", "subPath": "mode"}],
            }],
            "volumes": [
                {"name": "plain", "configMap": source},
                {"name": "both", "projected": {"sources": [{"configMap": source}, {"secret": source}]}},
                {"name": "tls", "secret": {"secretName": "tls"}},
            ],
        }}},
    });
    if kind == "StatefulSet" {
        workload["spec"]["serviceName"] = json!(name);
    }
    workload
}

fn stamp(workload: &Value) -> Option<&str> {
    workload["spec"]["template"]["metadata"]["annotations"][STAMP].as_str()
}

/// A namespace with the sources.
fn with_sources(cluster: &Cluster) -> TestEnv<'_> {
    let env = TestEnv::new(cluster);
    let create = |resource: &str, object: Value| {
        let path = format!("/api/v1/namespaces/{}/{resource}", env.namespace);
        cluster.create(&path, &object.to_string()).unwrap();
    };
    let metadata = json!({"name": "web", "labels": {"dashboard": "1"}});
    create(
        "configmaps",
        json!({"metadata": metadata, "data": {"mode": "good"}}),
    );
    create(
        "secrets",
        json!({"metadata": metadata, "stringData": {"password": "made-up"}}),
    );
    create(
        "secrets",
        json!({"metadata": {"name": "tls"}, "stringData": {"tls.crt": ""}}),
    );
    env
}

fn set_mode(env: &TestEnv<'_>, mode: &str) {
    let path = format!("/api/v1/namespaces/{}/configmaps/web", env.namespace);
    env.cluster
        .merge(&path, &json!({"data": {"mode": mode}}))
        .unwrap();
}

/// Waits for a pod of the workload that is none of these.
async fn new_pod(env: &TestEnv<'_>, name: &str, known: &[&Value]) -> Value {
    let is_new = |pod: &Value| {
        pod["metadata"]["labels"]["app"] == name
            && known
                .iter()
                .all(|old| old["metadata"]["uid"] != pod["metadata"]["uid"])
    };
    let found = wait_for("a new pod", || async {
        let pods = env
            .cluster
            .list("pod", &env.namespace)
            .map_err(|error| error.to_string())?;
        pods.into_iter()
            .find(is_new)
            .ok_or_else(|| "there is none".to_owned())
    });
    found.await.unwrap()
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

/// The name of the ConfigMap that a pod reads, and its mode.
fn reads(env: &TestEnv<'_>, pod: &Value) -> (String, Value) {
    let name = pod["spec"]["volumes"][0]["configMap"]["name"]
        .as_str()
        .unwrap();
    (
        name.to_owned(),
        env.get("configmap", name)["data"]["mode"].clone(),
    )
}

async fn replaced(env: &TestEnv<'_>, pod: &Value, others: &[&Value]) -> Value {
    env.kubectl(&["delete", "pod", name_of(pod), "--wait=false"])
        .unwrap();
    new_pod(
        env,
        pod["metadata"]["labels"]["app"].as_str().unwrap(),
        &[&[pod], others].concat(),
    )
    .await
}

/// The patch by which kubelet says that a pod is ready, or keeps crashing.
fn status(is_ready: bool) -> Value {
    let now = format!("{:.0}", jiff::Timestamp::now());
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": now});
    let mut container = json!({"name": "app", "image": "none", "imageID": "", "ready": is_ready, "restartCount": 0,
        "state": {"running": {"startedAt": now}}});
    if !is_ready {
        container["restartCount"] = json!(2);
        container["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        container["lastState"] =
            json!({"terminated": {"exitCode": 1, "startedAt": now, "finishedAt": now}});
    }
    json!({"status": {"phase": "Running", "conditions": [ready], "containerStatuses": [container]}})
}

/// The same with an address that passes gates, if the name of the pod's image begins with `good`.
fn status_of(pod: &Value, is_ready: bool) -> Value {
    let (mut patch, image) = (
        status(is_ready),
        pod["spec"]["containers"][0]["image"].as_str(),
    );
    if image.is_some_and(|image| image.starts_with("good")) {
        patch["status"]["podIP"] = json!("127.0.0.1");
    }
    patch
}

fn report(env: &TestEnv<'_>, pod: &Value, is_ready: bool) {
    let path = format!(
        "/api/v1/namespaces/{}/pods/{}/status",
        env.namespace,
        name_of(pod)
    );
    env.cluster.merge(&path, &status_of(pod, is_ready)).unwrap();
}

/// Applies the Deployment `web`, and returns its pod when that is known to work.
async fn running(env: &TestEnv<'_>) -> Value {
    running_as(env, &workload("Deployment", "web")).await
}

/// The same for any workload with one pod.
async fn running_as(env: &TestEnv<'_>, workload: &Value) -> Value {
    env.apply(&workload.to_string());
    let pod = new_pod(env, name_of(workload), &[]).await;
    report(env, &pod, true);
    let kind = workload["kind"].as_str().unwrap().to_lowercase();
    env.reason(&format!("{kind}-{}", name_of(workload)), "Published")
        .await;
    pod
}

/// A workload whose changes settle and bake within seconds.
fn hurried(kind: &str, name: &str) -> Value {
    let mut workload = workload(kind, name);
    workload["metadata"]["annotations"] =
        json!({PROTECT: "true", "quorate.io/settle-time": "1s", "quorate.io/bake-time": "2s"});
    workload
}

fn set_password(env: &TestEnv<'_>, password: &str) {
    let path = format!("/api/v1/namespaces/{}/secrets/web", env.namespace);
    let patch = json!({"stringData": {"password": password}});
    env.cluster.merge(&path, &patch).unwrap();
}

/// The password that a pod reads.
fn password(env: &TestEnv<'_>, pod: &Value) -> String {
    let reference = &pod["spec"]["initContainers"][0]["envFrom"][0]["secretRef"];
    let (name, decoded) = (
        reference["name"].as_str().unwrap(),
        "--template={{base64decode .data.password}}",
    );
    env.kubectl(&["get", "secret", name, decoded]).unwrap()
}

/// Waits until a workload shows a verdict with this reason, or none.
async fn until_verdict(
    env: &TestEnv<'_>,
    (kind, name): (&str, &str),
    reason: Option<&str>,
) -> Value {
    let shows =
        |workload: &Value| condition(workload, ACCEPTED_CONDITION)["reason"].as_str() == reason;
    let found = env
        .cluster
        .until((kind, &env.namespace, name), "the verdict", shows);
    found.await.unwrap()
}

async fn until_event(env: &TestEnv<'_>, kind: &str, reason: &str) {
    let emitted = wait_for(reason, || async {
        let events = env
            .cluster
            .list("event", &env.namespace)
            .map_err(|error| error.to_string())?;
        let object = env.get(&kind.to_lowercase(), "web");
        let is_it = |event: &Value| {
            event["reason"] == reason && event["involvedObject"]["uid"] == object["metadata"]["uid"]
        };
        events
            .iter()
            .any(is_it)
            .then_some(())
            .ok_or_else(|| "there is none".to_owned())
    });
    emitted.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_gets_copies_for_every_reference() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
        let name = kind.to_lowercase();
        env.apply(&workload(kind, &name).to_string());
        let pod = new_pod(&env, &name, &[]).await;
        let copy = format!(
            "web.q-{}",
            pod["metadata"]["annotations"][COPIES].as_str().unwrap()
        );
        let spec = pod["spec"].to_string();
        assert_eq!(spec.matches(&format!("\"{copy}\"")).count(), 6, "{spec}");
        assert!(spec.contains("\"secretName\":\"tls\""), "{spec}");
        // Only volumes that no container mounts name the sources, for cleaners of unused objects.
        let volumes = pod["spec"]["volumes"].as_array().unwrap().iter();
        let unmounted = volumes.filter(|volume| volume.to_string().contains("\"web\""));
        let unmounted: Vec<_> = unmounted.map(|volume| &volume["name"]).collect();
        assert_eq!(unmounted, ["quorate-source-0", "quorate-source-1"]);
        assert_eq!(spec.matches("\"web\"").count(), 2, "{spec}");
        for resource in ["configmap", "secret"] {
            let (copy, source) = (env.get(resource, &copy), env.get(resource, "web"));
            assert_eq!(
                (&copy["data"], &copy["immutable"]),
                (&source["data"], &json!(true))
            );
            assert!(copy["metadata"]["labels"]["dashboard"].is_null());
        }
        let config = format!("{name}-{name}");
        env.until(&config, "the live certificate", |config| {
            config["status"]["liveSources"]["secret/tls"].is_string()
                && config["status"]["pods"]["summary"] == "1/1"
        })
        .await;
        assert_eq!(
            stamp(&env.get(&name, &name)),
            Some("0"),
            "the first start is not interrupted"
        );

        env.kubectl(&["delete", &name, &name, "--wait=false"])
            .unwrap();
        for object in [("secret", copy.as_str()), ("dcfg", config.as_str())] {
            let collected = wait_for("garbage collection", || async {
                env.get(object.0, object.1)
                    .is_null()
                    .then_some(())
                    .ok_or(object.1.to_owned())
            });
            collected.await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_change_waits_as_a_canary_and_goes_back() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running(&env).await;
    set_mode(&env, "bad");
    let canary = new_pod(&env, "web", &[&first]).await;
    assert_eq!(reads(&env, &canary).1, "bad");

    // No manager owns the wait, so a release may still set the field.
    let of_web = ("deployment", env.namespace.as_str(), "web");
    let waits = |web: &Value| {
        web["spec"]["minReadySeconds"] == 90
            && !web["metadata"].to_string().contains("f:minReadySeconds")
    };
    env.cluster.until(of_web, "the wait", waits).await.unwrap();
    let wait_of = |pod: &Value| {
        let owner = pod["metadata"]["ownerReferences"][0]["name"].as_str();
        let field = "-o=jsonpath={.spec.minReadySeconds}";
        (env.kubectl(&["get", "replicaset", owner.unwrap(), field])).unwrap()
    };
    assert_eq!(
        [&first, &canary].map(wait_of),
        ["", "90"],
        "the next rollout would end an old pod that counts as unavailable"
    );
    let mut own = workload("Deployment", "web");
    own["spec"]["minReadySeconds"] = json!(5);
    let by_helm = [
        "-n",
        &env.namespace,
        "--server-side",
        "--field-manager=helm",
        "--dry-run=server",
    ];
    env.kubectl_apply(&by_helm, &own.to_string()).unwrap();

    let second = replaced(&env, &first, &[&canary]).await;
    assert_eq!(reads(&env, &second), reads(&env, &first));
    assert_eq!(reads(&env, &second).1, "good");
    report(&env, &second, true);
    report(&env, &canary, false);
    let message = env.reason("deployment-web", "RolledBack").await;
    assert!(
        message.contains(&format!("{} crashed", name_of(&canary))),
        "{message}"
    );
    let is_back = |web: &Value| stamp(web) == Some("0") && web["spec"]["minReadySeconds"].is_null();
    env.cluster
        .until(of_web, "the old template", is_back)
        .await
        .unwrap();
    until_event(&env, "Deployment", "RolledBack").await;
    until_event(&env, "ConfigMap", "RolledBack").await;

    // A replaced template keeps its stamp, and a restart does not bring the rejected content.
    let mut replacement = workload("Deployment", "web");
    replacement["spec"]["template"]["metadata"]["annotations"] = json!({"checksum": "2"});
    let file = env.path("web.json").display().to_string();
    fs::write(&file, replacement.to_string()).unwrap();
    env.kubectl(&["replace", "-f", &file]).unwrap();
    let restarted = new_pod(&env, "web", &[&first, &second, &canary]).await;
    assert_eq!(restarted["metadata"]["annotations"][STAMP], "0");
    assert_eq!(reads(&env, &restarted).1, "good");

    // A new image is another change, whose verdict is open before any pod has it.
    replacement["spec"]["paused"] = json!(true);
    replacement["spec"]["template"]["spec"]["containers"][0]["image"] = json!("next");
    fs::write(&file, replacement.to_string()).unwrap();
    env.kubectl(&["replace", "-f", &file]).unwrap();
    env.until("deployment-web", "the rejected content", |config| {
        config["status"]["revision"] == 4 && config["status"]["phase"] == "Progressing"
    })
    .await;

    // The release has not brought that content, so it goes back when its halt is aborted.
    env.kubectl(&["rollout", "resume", "deployment/web"])
        .unwrap();
    let released = new_pod(&env, "web", &[&first, &second, &canary, &restarted]).await;
    assert_eq!(reads(&env, &released).1, "bad");
    report(&env, &released, false);
    env.reason("deployment-web", "PodsFailing").await;
    env.kubectl(&["annotate", "dcfg/deployment-web", "quorate.io/abort=4"])
        .unwrap();
    let repaired = new_pod(
        &env,
        "web",
        &[&first, &second, &canary, &restarted, &released],
    )
    .await;
    assert_eq!(repaired["spec"]["containers"][0]["image"], "next");
    assert_eq!(reads(&env, &repaired).1, "good");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_to_proven_content_does_not_wait() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running(&env).await;
    let of_web = ("deployment", env.namespace.as_str(), "web");
    set_mode(&env, "harmful");
    let second = new_pod(&env, "web", &[&first]).await;
    // Negative control: new content waits.
    let waits = |web: &Value| web["spec"]["minReadySeconds"] == 90;
    env.cluster.until(of_web, "the wait", waits).await.unwrap();
    report(&env, &second, true);
    env.kubectl(&[
        "annotate",
        "dcfg/deployment-web",
        "quorate.io/force-promote=2",
    ])
    .unwrap();
    let is_done =
        |web: &Value| web["status"]["replicas"] == 1 && web["spec"]["minReadySeconds"].is_null();
    env.cluster.until(of_web, "one pod", is_done).await.unwrap();

    set_mode(&env, "good");
    let is_back = |web: &Value| stamp(web) == Some("0");
    let web = env.cluster.until(of_web, "the old template", is_back).await;
    assert_eq!(web.unwrap()["spec"]["minReadySeconds"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_start_on_their_sources_when_copies_fail() {
    let mut fixture = fixture_alone().await;
    let Fixture { cluster, operator } = &mut *fixture;
    let env = with_sources(cluster);
    let first = running(&env).await;
    let (copy, _) = reads(&env, &first);

    // A deleted copy is made again.
    let before = env.get("configmap", &copy)["metadata"]["uid"].clone();
    env.kubectl(&["delete", "configmap", &copy, "--wait=false"])
        .unwrap();
    let is_new = |copy: &Value| copy["data"]["mode"] == "good" && copy["metadata"]["uid"] != before;
    cluster
        .until(("configmap", &env.namespace, &copy), "the copy", is_new)
        .await
        .unwrap();

    drop(operator.take());
    let alone = replaced(&env, &first, &[]).await;
    assert_eq!(reads(&env, &alone).0, "web");

    // A stranger has taken the name meanwhile.
    env.kubectl(&["delete", "configmap", &copy]).unwrap();
    env.map(&copy, "mode", "foreign");
    *operator = Some(start_operator(cluster).await);
    let beside_stranger = replaced(&env, &alone, &[&first]).await;
    assert_eq!(reads(&env, &beside_stranger).0, "web");
    env.until("deployment-web", "the pod to be named", |config| {
        condition(config, "WorkloadsRestarted")["message"]
            .to_string()
            .contains(name_of(&beside_stranger))
    })
    .await;

    // The control: with the name free, the next pod has its copy.
    env.kubectl(&["delete", "configmap", &copy]).unwrap();
    let last = replaced(&env, &beside_stranger, &[&first, &alone]).await;
    assert_eq!(reads(&env, &last), (copy, json!("good")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespaces_label_protects_until_it_is_removed() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    for (name, annotations) in [("web", json!({})), ("exempt", json!({PROTECT: "false"}))] {
        let mut workload = workload("Deployment", name);
        workload["metadata"]["annotations"] = annotations;
        env.apply(&workload.to_string());
    }
    let plain = new_pod(&env, "web", &[]).await;
    assert_eq!(reads(&env, &plain).0, "web");
    env.kubectl(&[
        "label",
        "namespace",
        &env.namespace,
        "quorate.io/protect=true",
    ])
    .unwrap();
    let protected = new_pod(&env, "web", &[&plain]).await;
    assert_ne!(reads(&env, &protected).0, "web");
    assert!(
        env.get("dcfg", "deployment-exempt").is_null()
            && stamp(&env.get("deployment", "exempt")).is_none()
    );

    env.kubectl(&["label", "namespace", &env.namespace, "quorate.io/protect-"])
        .unwrap();
    until_event(&env, "Deployment", "ProtectionEnded").await;
    assert!(env.get("dcfg", "deployment-web").is_null());
    assert_eq!(
        reads(&env, &protected).1,
        "good",
        "a running pod keeps its copy"
    );
    assert_eq!(
        reads(&env, &replaced(&env, &protected, &[&plain]).await).0,
        "web"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_own_config_takes_over_and_its_rules_hold() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running(&env).await;
    let rule = "{path: configmap/web/mode, rules: [{rule: \"self != 'forbidden'\"}]}";
    let spec =
        format!("{{workload: {{kind: Deployment, name: web}}, validation: {{files: [{rule}]}}}}");
    env.apply(&env.config("own", &spec));
    env.reason("own", "Published").await;
    set_mode(&env, "forbidden");
    env.reason("own", "ValidationFailed").await;
    assert!(env.get("dcfg", "deployment-web").is_null());
    env.kubectl(&["rollout", "restart", "deployment/web"])
        .unwrap();
    assert_eq!(
        reads(&env, &new_pod(&env, "web", &[&first]).await).1,
        "good"
    );

    for (more, error) in [
        (
            "rollout: {strategy: Canary, steps: [{pods: 1}]}",
            "allows no steps",
        ),
        (
            "selector: {}",
            "takes its sources and pods from the workload",
        ),
    ] {
        let spec = format!("{{workload: {{kind: Deployment, name: web}}, {more}}}");
        let refusal = env.try_apply(&env.config("other", &spec)).unwrap_err();
        assert!(refusal.contains(error), "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_annotation_without_effect_gets_a_warning() {
    let fixture = fixture().await;
    let warnings = |object: &Value| {
        let mut kubectl = Command::new(fixture.cluster.kubectl_path());
        kubectl
            .arg("--kubeconfig")
            .arg(fixture.cluster.kubeconfig(0));
        let output = output_for(
            kubectl.args(["create", "--dry-run=server", "-f", "-"]),
            &object.to_string(),
        );
        String::from_utf8(output.unwrap().stderr).unwrap()
    };
    let deployment = workload("Deployment", "web");
    let mut template = deployment["spec"]["template"].clone();
    (
        template["spec"]["restartPolicy"],
        template["metadata"]["annotations"],
    ) = (json!("Never"), json!({PROTECT: "true"}));
    let cron_job = json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "web"},
        "spec": {"schedule": "@daily", "jobTemplate": {"spec": {"template": template}}}});
    let mut misspelt = deployment.clone();
    misspelt["metadata"]["annotations"][PROTECT] = json!("yes");
    let mut of_another_name = deployment.clone();
    of_another_name["metadata"]["annotations"] = json!({"quorate.io/protected": "true"});
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": deployment["metadata"]});
    let mut wrong_time = deployment.clone();
    wrong_time["metadata"]["annotations"]["quorate.io/bake-time"] = json!("60");
    for (object, text) in [
        (&cron_job, "on this kind"),
        (&misspelt, "unless it is"),
        (&namespace, "a label of a namespace"),
    ] {
        // The webhook fails open until the API server has its certificate.
        let printed = wait_for("a warning", || async {
            Some(warnings(object))
                .filter(|text| !text.is_empty())
                .ok_or_else(|| "none".to_owned())
        });
        let printed = printed.await.unwrap();
        assert!(
            printed.starts_with("Warning: quorate.io/protect has no effect")
                && printed.contains(text),
            "{printed}"
        );
    }
    assert!(warnings(&of_another_name).contains("did you mean quorate.io/protect?"));
    assert!(warnings(&wrong_time).contains("quorate.io/bake-time has no effect"));
    assert_eq!(warnings(&deployment), "");
    let off = ["--set=protection.enabled=false"];
    let without_switch = Helm::new(None).unwrap().template(&off).unwrap();
    assert!(
        without_switch.contains("no effect until Quorate's chart has the value protection.enabled")
    );
}
