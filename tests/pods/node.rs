//! The main features on a real node. Helm installs the chart, and the operator, sidecars and
//! applications are pods. All tests share one cluster in turns, since most of them disrupt it.

mod defaults;
mod failed_pods;
mod green;
mod limits;
mod log_gate;
mod logs;
mod migration;
mod nodes;
mod outages;
mod quotas;
mod releases;
mod sets;
mod sharing;
mod starts;
mod startup;
mod trial_pod;
mod verdicts;
mod volumes;
mod workloads;

use std::{
    fs,
    net::Ipv4Addr,
    sync::atomic::{AtomicUsize, Ordering},
};

use quorate_harness::{
    Cluster,
    helm::Helm,
    installation::{self, SYSTEM, Turn, helm, pod},
    names, node,
    shared::Shared,
    test_env::condition,
    wait::{DEADLINE, wait_for},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::{Mutex, mpsc},
};

const OPERATOR: &str = "app.kubernetes.io/component=operator";
const REPLICAS: usize = 3;

/// Returns the cluster, or none where no node can run.
async fn cluster() -> Option<Turn> {
    static SHARED: Shared<Mutex<Cluster>> = Shared::new();
    if !node::available() {
        return None;
    }
    let shared = SHARED
        .get(|| async { Mutex::new(installation::cluster().await.unwrap()) })
        .await;
    Some(Turn::with(shared).await)
}

/// A namespace with the config `web`.
struct TestApp {
    namespace: String,
}

/// A pod of the test application.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pod {
    name: String,
    uid: String,
    /// The id of the sidecar's container, if the pod has one.
    container: String,
    restarts: u64,
    /// The id of the application's container.
    app: String,
    app_restarts: u64,
    ready: bool,
}

impl Pod {
    /// Reads the application's file through the node's file system, without the API server.
    fn on_disk(&self, cluster: &Cluster) -> String {
        let volume = cluster
            .node
            .as_ref()
            .unwrap()
            .volume(&self.uid, "empty-dir", "quorate");
        fs::read_to_string(volume.join("web/f.yaml")).unwrap()
    }
}

impl TestApp {
    fn new(cluster: &Cluster) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let namespace = format!("app-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        cluster
            .kubectl(&["create", "namespace", &namespace])
            .unwrap();
        Self { namespace }
    }

    /// Creates a namespace with three pods that have revision 1.
    async fn with_pods(cluster: &Cluster, rollout: &str) -> Self {
        let test_app = Self::new(cluster);
        test_app.apply(cluster, &config("one", rollout));
        test_app.deploy(cluster, &json!({"quorate.io/config": "web"}));
        test_app.until_all_have(cluster, "one").await;
        test_app
    }

    /// Creates the Deployment `web`.
    fn deploy(&self, cluster: &Cluster, annotations: &Value) {
        self.kubectl(cluster, &["create", "serviceaccount", "web"])
            .unwrap();
        let labels = json!({"app": "web", "quorate.io/inject": "true"});
        let mut template = pod(&json!({"labels": labels, "annotations": annotations}));
        template["spec"]["serviceAccountName"] = json!("web");
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}},
                     "template": {"metadata": template["metadata"], "spec": template["spec"]}},
        });
        self.apply(cluster, &deployment.to_string());
    }

    fn kubectl(&self, cluster: &Cluster, args: &[&str]) -> anyhow::Result<String> {
        cluster.kubectl(&[&["-n", &self.namespace], args].concat())
    }

    fn plugin(&self, cluster: &Cluster, line: &str) -> String {
        let path = quorate_harness::programs::path_of("kubectl-quorate").unwrap();
        let args: Vec<_> = line.split(' ').chain(["-n", &self.namespace]).collect();
        quorate_harness::cluster::kubectl(&path, &cluster.kubeconfig(0), &args).unwrap()
    }

    /// Runs the plugin's `status --exit-code`. Returns whether that succeeds, and what it prints.
    fn is_green(&self, cluster: &Cluster, subject: &str) -> (bool, String) {
        let path = quorate_harness::programs::path_of("kubectl-quorate").unwrap();
        let output = std::process::Command::new(path)
            .env("KUBECONFIG", cluster.kubeconfig(0))
            .args(["status", subject, "--exit-code", "-n", &self.namespace])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.success(), text)
    }

    fn get(&self, cluster: &Cluster, args: &[&str]) -> Result<Value, String> {
        let text = self
            .kubectl(cluster, &[&["get", "-o", "json"], args].concat())
            .map_err(|e| e.to_string())?;
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    fn apply(&self, cluster: &Cluster, manifest: &str) {
        let file = cluster.folder().join("applied");
        fs::write(&file, manifest).unwrap();
        self.kubectl(cluster, &["apply", "-f", &file.display().to_string()])
            .unwrap();
    }

    /// Returns the list of the Deployment's pods.
    fn pod_list(&self, cluster: &Cluster) -> Result<Value, String> {
        let namespace = &self.namespace;
        let pods = format!("/api/v1/namespaces/{namespace}/pods?labelSelector=app%3Dweb");
        let text = cluster.read(&pods).map_err(|error| error.to_string())?;
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    /// Returns the pods of the Deployment that are not terminating.
    fn pods(&self, cluster: &Cluster) -> Result<Vec<Pod>, String> {
        let list = self.pod_list(cluster)?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let items = list["items"].as_array().into_iter().flatten();
        let pods = items
            .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
            .map(|pod| {
                let (sidecar, app) = (
                    &pod["status"]["initContainerStatuses"][0],
                    &pod["status"]["containerStatuses"][0],
                );
                Pod {
                    name: text(&pod["metadata"]["name"]),
                    uid: text(&pod["metadata"]["uid"]),
                    container: text(&sidecar["containerID"]),
                    restarts: sidecar["restartCount"].as_u64().unwrap_or_default(),
                    app: text(&app["containerID"]),
                    app_restarts: app["restartCount"].as_u64().unwrap_or_default(),
                    ready: condition(pod, "Ready")["status"] == "True",
                }
            });
        Ok(pods.collect())
    }

    /// Waits until all pods are ready and satisfy a condition.
    async fn until(
        &self,
        cluster: &Cluster,
        what: &str,
        are_so: impl Fn(&[Pod]) -> bool,
    ) -> Vec<Pod> {
        wait_for(what, || async {
            let pods = self.pods(cluster)?;
            let ready = pods.len() == REPLICAS && pods.iter().all(|pod| pod.ready);
            if ready && are_so(&pods) {
                Ok(pods)
            } else {
                Err(format!("{pods:?}"))
            }
        })
        .await
        .unwrap()
    }

    /// Waits until the pods are ready, and returns them.
    async fn ready(&self, cluster: &Cluster) -> Vec<Pod> {
        self.until(cluster, "the pods to be ready", |_| true).await
    }

    /// Waits until the same pods, with the same sidecars, are ready. kubelet checks readiness again
    /// when it starts.
    async fn is_still(&self, cluster: &Cluster, before: &[Pod]) {
        self.until(cluster, "the same pods to be ready", |pods| pods == before)
            .await;
    }

    /// Waits until all applications read this value.
    async fn until_all_have(&self, cluster: &Cluster, x: &str) {
        for pod in self.ready(cluster).await {
            self.until_file_has(cluster, (&pod.name, "/etc/quorate/web/f.yaml"), x)
                .await;
        }
    }

    async fn until_file_has(&self, cluster: &Cluster, (pod, path): (&str, &str), x: &str) {
        wait_for(&format!("{pod} to read {x}"), || async {
            let read = self.kubectl(cluster, &["exec", pod, "-c", "app", "--", "cat", path]);
            let read = read.map_err(|error| error.to_string())?;
            if read == format!("x: {x}\n") {
                Ok(())
            } else {
                Err(read)
            }
        })
        .await
        .unwrap();
    }

    /// Waits until the config's status satisfies a condition.
    async fn status(&self, cluster: &Cluster, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
        // A watch also sees a state that lasts for a moment only.
        cluster
            .until(("dcfg", &self.namespace, "web"), what, |config| {
                is_so(&config["status"])
            })
            .await
            .unwrap()
    }

    /// Deletes the namespace, so that nothing disturbs the next test. This is not in Drop, so that
    /// the pods of a failed test can be inspected.
    fn close(self, cluster: &Cluster) {
        cluster
            .kubectl(&["delete", "namespace", &self.namespace, "--wait=false"])
            .unwrap();
    }
}

fn config(x: &str, rollout: &str) -> String {
    format!(
        "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {{name: web}}\nspec:\n  \
         layers: [{{name: a, inline: {{x: {x}}}}}]\n  files: [{{path: f.yaml}}]\n  access: {{serviceAccounts: [web]}}\n  \
         selector: {{matchLabels: {{app: web}}}}\n  rollout: {{{rollout}}}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_wait_for_files_and_receive_every_change() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster);
    test_app.deploy(&cluster, &json!({"quorate.io/config": "web"}));
    // Applications do not start without their files.
    wait_for("the sidecars to wait", || async {
        let pods = test_app.pod_list(&cluster)?;
        let waits = |pod: &&Value| {
            let (sidecar, app) = (
                &pod["status"]["initContainerStatuses"][0],
                &pod["status"]["containerStatuses"][0],
            );
            sidecar["state"]["running"].is_object()
                && sidecar["started"] == false
                && app["state"]["waiting"].is_object()
        };
        let waiting = pods["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(waits)
            .count();
        if waiting == REPLICAS {
            Ok(())
        } else {
            Err(pods["items"].to_string())
        }
    })
    .await
    .unwrap();
    test_app.apply(&cluster, &config("one", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "one").await;
    for x in ["two", "three"] {
        test_app.apply(&cluster, &config(x, "strategy: Immediate"));
        test_app.until_all_have(&cluster, x).await;
    }
    test_app
        .status(&cluster, "3/3 to be reported", |status| {
            status["pods"]["summary"] == "3/3"
        })
        .await;

    // The sidecar has minimal privileges.
    for pod in test_app.ready(&cluster).await {
        let status = cluster
            .node
            .as_ref()
            .unwrap()
            .process(&pod.container)
            .unwrap();
        let field = |name: &str| {
            let line = status
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(":\t"))
                .unwrap();
            line.to_owned()
        };
        assert_eq!(field("Uid"), "65532\t65532\t65532\t65532");
        assert_eq!(
            (field("CapEff"), field("CapBnd")),
            ("0".repeat(16), "0".repeat(16))
        );
        assert_eq!(
            (field("NoNewPrivs").as_str(), field("Seccomp").as_str()),
            ("1", "2")
        );
    }
    test_app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_volume_of_the_head_works_without_a_sidecar() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster);
    let mut plain = pod(&json!({"name": "plain", "labels": {"app": "web"}}));
    plain["spec"]["volumes"] = json!([{"name": "head", "secret": {"secretName": "web.quorate"}}]);
    plain["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "head", "mountPath": "/files"}]);
    // The pod waits for the head, as with any Secret volume.
    wait_for("the default service account", || async {
        test_app
            .kubectl(&cluster, &["get", "serviceaccount", "default"])
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    test_app.apply(&cluster, &plain.to_string());
    test_app.apply(&cluster, &config("one", "strategy: Immediate"));
    test_app
        .until_file_has(&cluster, ("plain", "/files/f.yaml"), "one")
        .await;
    // The operator's annotation makes kubelet update the volume at once, instead of after a minute.
    test_app.apply(&cluster, &config("two", "strategy: Immediate"));
    test_app
        .until_file_has(&cluster, ("plain", "/files/f.yaml"), "two")
        .await;
    let delivered =
        |status: &Value| status["pods"]["delivered"] == 1 && status["pods"]["applied"] == 0;
    test_app
        .status(
            &cluster,
            "a delivery without acknowledgement to be reported",
            delivered,
        )
        .await;
    test_app.close(&cluster);
}

/// kubelet reads a container's variables from the sidecar's file (`EnvFiles`, on by default from
/// Kubernetes 1.35).
#[tokio::test(flavor = "multi_thread")]
async fn containers_get_variables_from_an_env_file() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster);
    wait_for("the default service account", || async {
        test_app
            .kubectl(&cluster, &["get", "serviceaccount", "default"])
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    test_app.apply(
        &cluster,
        "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\nspec:\n  \
         layers: [{name: a, inline: {db: {host: db.shop, password: 'p@$$w0rd\"x\\y`z #1'}}}]\n  \
         files: [{path: db.env, from: /db}]\n  access: {serviceAccounts: [default]}\n",
    );
    let variable = |name: &str| {
        let reference = json!({"volumeName": "quorate", "path": "web/db.env", "key": name});
        json!({"name": name, "valueFrom": {"fileKeyRef": reference}})
    };
    let mut web = pod(&json!({
        "name": "web", "labels": {"quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web"},
    }));
    web["spec"]["restartPolicy"] = json!("Never");
    let app = &mut web["spec"]["containers"][0];
    app["command"] = json!(["sh", "-c", "echo \"$HOST\"; echo \"$PASSWORD\""]);
    app["env"] = json!([variable("HOST"), variable("PASSWORD")]);
    test_app.apply(&cluster, &web.to_string());
    wait_for("the variables to be printed", || async {
        let printed = test_app.kubectl(&cluster, &["logs", "web", "-c", "app"]);
        match printed {
            Ok(text) if text == "db.shop\np@$$w0rd\"x\\y`z #1\n" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    test_app.close(&cluster);
}

/// The programs are linked statically, so they resolve names without the C library.
#[tokio::test(flavor = "multi_thread")]
async fn hooks_and_gates_are_resolved_by_name() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let here: Ipv4Addr = cluster
        .node
        .as_ref()
        .unwrap()
        .machine()
        .host_address()
        .parse()
        .unwrap();
    let names = names::serve(here).await.unwrap();
    let (hook, mut notifications) = endpoint(here).await;
    let (gate, mut requests) = endpoint(here).await;
    let rollout = format!(
        "strategy: Canary, steps: [{{pods: 1}}], \
         gates: [{{name: smoke, http: {{url: 'http://smoke.quorate.test:{gate}/healthz'}}}}]"
    );
    let test_app = TestApp::new(&cluster);
    test_app.apply(&cluster, &config("one", &rollout));
    let hook = format!("http://hook.quorate.test:{hook}/changed");
    test_app.deploy(
        &cluster,
        &json!({"quorate.io/config": "web", "quorate.io/notify-http": hook}),
    );
    test_app.ready(&cluster).await;
    test_app.apply(&cluster, &config("two", &rollout));
    test_app.until_all_have(&cluster, "two").await;
    assert!(requests.recv().await.unwrap().starts_with("GET /healthz"));
    let all_notified = async {
        let mut of_two = 0;
        while of_two < REPLICAS {
            let request = notifications.recv().await.unwrap();
            assert!(request.starts_with("POST /changed"), "{request}");
            of_two += usize::from(request.contains("\"revision\":2"));
        }
    };
    tokio::time::timeout(DEADLINE, all_notified)
        .await
        .expect("each pod's sidecar calls the hook");
    names.abort();
    test_app.close(&cluster);
}

/// Starts an HTTP server that returns 200. Returns its port and the requests.
async fn endpoint(address: Ipv4Addr) -> (u16, mpsc::Receiver<String>) {
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, receiver) = mpsc::channel(1024);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = String::new();
            // Requests are either a POST with a JSON object, or a GET without a body.
            while !(request.ends_with('}')
                || request.starts_with("GET") && request.ends_with("\r\n\r\n"))
            {
                let mut part = [0; 1024];
                match stream.read(&mut part).await {
                    Ok(size @ 1..) => request += &String::from_utf8_lossy(&part[..size]),
                    _ => break,
                }
            }
            let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            // A client that has given up calls again.
            if stream.write_all(answer).await.is_ok() && sender.send(request).await.is_err() {
                return;
            }
        }
    });
    (port, receiver)
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_containers_and_pods_have_their_files() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    let pods = test_app.ready(&cluster).await;
    let (killed, deleted) = (&pods[0], &pods[1]);
    cluster
        .node
        .as_ref()
        .unwrap()
        .kill_container(&killed.container)
        .unwrap();
    assert_eq!(killed.on_disk(&cluster), "x: one\n");
    let after = test_app.until(&cluster, "the sidecar to be restarted", |pods| {
        pods.iter()
            .any(|pod| pod.uid == killed.uid && pod.restarts == 1)
    });
    after.await;
    assert_eq!(killed.on_disk(&cluster), "x: one\n");
    test_app.apply(&cluster, &config("two", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "two").await;

    // Only the application is killed, and its sidecar continues.
    let began = &pods[2];
    cluster
        .node
        .as_ref()
        .unwrap()
        .kill_container(&began.app)
        .unwrap();
    let restarted = |pod: &Pod| {
        pod.uid == began.uid && pod.app_restarts == 1 && pod.container == began.container
    };
    test_app
        .until(&cluster, "the application to be restarted", |pods| {
            pods.iter().any(restarted)
        })
        .await;
    test_app
        .until_file_has(&cluster, (&began.name, "/etc/quorate/web/f.yaml"), "two")
        .await;

    test_app
        .kubectl(&cluster, &["delete", "pod", &deleted.name])
        .unwrap();
    test_app
        .until(&cluster, "another pod", |pods| {
            pods.iter().all(|pod| pod.uid != deleted.uid)
        })
        .await;
    test_app.until_all_have(&cluster, "two").await;
    // The ConfigReplica of the deleted pod is deleted too.
    wait_for("the ConfigReplicas to be those of the pods", || async {
        let list = test_app.get(&cluster, &["configreplicas"])?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let replicas = list["items"].as_array().into_iter().flatten();
        let mut reported: Vec<(String, bool)> = replicas
            .map(|replica| {
                (
                    text(&replica["spec"]["podUID"]),
                    replica["spec"]["runningRevision"] == 2,
                )
            })
            .collect();
        let mut all: Vec<(String, bool)> = test_app
            .pods(&cluster)?
            .into_iter()
            .map(|pod| (pod.uid, true))
            .collect();
        reported.sort();
        all.sort();
        if reported == all {
            Ok(())
        } else {
            Err(format!("{reported:?}, but {all:?}"))
        }
    })
    .await
    .unwrap();
    test_app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_survives_the_loss_of_its_operator() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let canary = "strategy: Canary, steps: [{pods: 1, bakeTime: 3s}, {pods: 2, bakeTime: 3s}]";
    let test_app = TestApp::with_pods(&cluster, canary).await;
    let container = |operator: &str| {
        let status = "jsonpath={.status.containerStatuses[0]}";
        let status = cluster
            .kubectl(&["-n", SYSTEM, "get", "pod", operator, "-o", status])
            .unwrap();
        serde_json::from_str::<Value>(&status).unwrap()
    };
    let at_step = |step: i64| move |status: &Value| status["candidate"]["step"] == step;
    let killed = led_by(&cluster, |_| true).await;
    let before = container(&killed);

    test_app.apply(&cluster, &config("two", canary));
    test_app
        .status(&cluster, "the first step", at_step(1))
        .await;
    cluster
        .node
        .as_ref()
        .unwrap()
        .kill_container(before["containerID"].as_str().unwrap())
        .unwrap();
    test_app
        .status(&cluster, "the second step", at_step(2))
        .await;
    // Without a delay, since the rollout must still be active.
    let deleted = led_by(&cluster, |name| name != killed).await;
    cluster
        .kubectl(&[
            "-n",
            SYSTEM,
            "delete",
            "pod",
            &deleted,
            "--grace-period=0",
            "--force",
        ])
        .unwrap();
    let ended = |status: &Value| status["revision"] == 2 && status["phase"] == "Published";
    test_app.status(&cluster, "the rollout to end", ended).await;
    led_by(&cluster, |name| name != deleted).await;
    wait_for("the killed operator to be restarted", || async {
        let now = container(&killed);
        if now["restartCount"].as_u64() > before["restartCount"].as_u64() {
            Ok(())
        } else {
            Err(now.to_string())
        }
    })
    .await
    .unwrap();
    test_app.until_all_have(&cluster, "two").await;
    test_app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_keep_files_during_an_api_server_outage() {
    let Some(mut cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    let pods = test_app.ready(&cluster).await;
    cluster.kill_api_server(0);
    for pod in &pods {
        assert_eq!(pod.on_disk(&cluster), "x: one\n");
    }
    cluster.restart_api_server(0).await.unwrap();
    test_app.apply(&cluster, &config("two", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "two").await;
    // The outage restarted no container.
    test_app.is_still(&cluster, &pods).await;
    test_app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_survive_containerd_kubelet_and_sandbox_ends() {
    let Some(mut cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    let before = test_app.ready(&cluster).await;
    let node = cluster.node.as_mut().unwrap();
    node.restart_containerd().await.unwrap();
    node.kill_kubelet();
    for pod in &before {
        assert_eq!(pod.on_disk(&cluster), "x: one\n");
    }
    // A change needs neither of the two programs.
    test_app.apply(&cluster, &config("two", "strategy: Immediate"));
    for pod in &before {
        wait_for("the change", || async {
            let read = pod.on_disk(&cluster);
            if read == "x: two\n" {
                Ok(())
            } else {
                Err(read)
            }
        })
        .await
        .unwrap();
    }
    cluster.node.as_mut().unwrap().start_kubelet().unwrap();
    test_app.until_all_have(&cluster, "two").await;
    test_app.is_still(&cluster, &before).await;

    let node = cluster.node.as_ref().unwrap();
    let begun_anew = &before[0];
    node.kill_sandbox(&begun_anew.uid).unwrap();
    assert_eq!(begun_anew.on_disk(&cluster), "x: two\n");
    let restarted = |pods: &[Pod]| {
        pods.iter()
            .any(|pod| pod.uid == begun_anew.uid && pod.restarts == 1)
    };
    test_app
        .until(&cluster, "the pod to restart", restarted)
        .await;
    test_app.apply(&cluster, &config("three", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "three").await;
    test_app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrades_restart_no_pod_and_uninstalls_keep_files() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    let before = test_app.ready(&cluster).await;
    helm(
        &cluster,
        &["upgrade", "--wait", "--set", "injection.mode=webhook"],
    )
    .unwrap();
    // The operator's new pods have taken the injection over.
    let by_webhook = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    assert!(
        cluster
            .kubectl(&["get", "mutatingadmissionpolicy", "quorate-injection"])
            .is_err()
    );
    by_webhook.close(&cluster);
    // And back, as in the first upgrade on Kubernetes 1.36.
    helm(
        &cluster,
        &["upgrade", "--wait", "--set", "injection.mode=auto"],
    )
    .unwrap();
    // Protection keeps its webhooks.
    let webhooks = cluster.kubectl(&["get", "mutatingwebhookconfigurations", "-o", "yaml"]);
    assert!(!webhooks.unwrap().contains("sidecar-injection.quorate.io"));
    let by_policy = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    by_policy.close(&cluster);
    test_app.apply(&cluster, &config("two", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "two").await;
    test_app.is_still(&cluster, &before).await;

    Helm::new(Some(&cluster.kubeconfig(0)))
        .unwrap()
        .run(&["uninstall", "quorate", "-n", SYSTEM, "--wait"])
        .unwrap();
    assert!(test_app.get(&cluster, &["secret", "web.quorate"]).is_ok());
    test_app.until_all_have(&cluster, "two").await;
    test_app.is_still(&cluster, &before).await;
    helm(&cluster, &["install", "--wait"]).unwrap();
    test_app.apply(&cluster, &config("three", "strategy: Immediate"));
    test_app.until_all_have(&cluster, "three").await;
    test_app.is_still(&cluster, &before).await;
    test_app.close(&cluster);
}

/// The operators' Lease, with a duration of an hour, so that it cannot expire during the test.
#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_reclaimed_after_proof_of_termination() {
    let Some(mut cluster) = cluster().await else {
        return;
    };
    let hour = "operator.leaderElection.leaseDuration=1h";
    helm(&cluster, &["upgrade", "--wait", "--set", hour]).unwrap();
    let leader = led_by(&cluster, |_| true).await;
    let container = |name: &str| {
        let id = "jsonpath={.status.containerStatuses[0].containerID}";
        cluster
            .kubectl(&["-n", SYSTEM, "get", "pod", name, "-o", id])
            .unwrap()
    };
    // A standby has a claim and waits.
    wait_for("two operators", || async {
        let ready = operators(&cluster);
        if ready.len() == 2 {
            Ok(())
        } else {
            Err(format!("{ready:?}"))
        }
    })
    .await
    .unwrap();
    cluster
        .node
        .as_ref()
        .unwrap()
        .kill_container(&container(&leader))
        .unwrap();
    let next = led_by(&cluster, |name| name != leader).await;
    // The new leader publishes a config.
    let test_app = TestApp::new(&cluster);
    test_app.apply(&cluster, &config("one", "strategy: Immediate"));
    test_app
        .status(&cluster, "the next leader to publish", |status| {
            status["revision"] == 1
        })
        .await;

    // The pod object is deleted by force, but its container keeps running. So its lock is not
    // reclaimed, although the pod no longer exists.
    let orphan = container(&next);
    cluster.node.as_mut().unwrap().kill_kubelet();
    cluster
        .kubectl(&[
            "-n",
            SYSTEM,
            "delete",
            "pod",
            &next,
            "--force",
            "--grace-period=0",
        ])
        .unwrap();
    wait_for("the pod to be gone", || async {
        let gone = cluster
            .kubectl(&["-n", SYSTEM, "get", "pod", &next])
            .is_err();
        if gone {
            Ok(())
        } else {
            Err("it still exists".to_owned())
        }
    })
    .await
    .unwrap();
    // With proof, the lock is reclaimed within a second, as above. Only waiting can show that it is
    // not reclaimed here.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    assert_eq!(holder(&cluster), next);

    // Restores the chart's values for the next tests, and releases the lock, so that they do not
    // wait for an hour. The holder must end first: it would queue again while the API server still
    // accepts its token, and could not withdraw that claim later.
    let node = cluster.node.as_mut().unwrap();
    node.kill_container(&orphan).unwrap();
    node.start_kubelet().unwrap();
    let release = ["-n", SYSTEM, "patch", "lease", LEASE, "--type=merge", "-p"];
    cluster
        .kubectl(&[&release[..], &[r#"{"spec":{"holderIdentity":""}}"#]].concat())
        .unwrap();
    helm(&cluster, &["upgrade", "--wait"]).unwrap();
    led_by(&cluster, |name| name != next).await;
    wait_for("the claims for an hour to be gone", || async {
        let claims = cluster.kubectl(&[
            "-n",
            SYSTEM,
            "get",
            "lease",
            LEASE,
            "-o",
            "jsonpath={.metadata.annotations}",
        ]);
        let claims = claims.map_err(|error| error.to_string())?;
        if claims.contains("3600000") {
            Err(claims)
        } else {
            Ok(())
        }
    })
    .await
    .unwrap();
    test_app.close(&cluster);
}

const LEASE: &str = "quorate-operator";

/// Returns the name of the pod that holds the operators' Lease.
fn holder(cluster: &Cluster) -> String {
    let identity = [
        "-n",
        SYSTEM,
        "get",
        "lease",
        LEASE,
        "-o",
        "jsonpath={.spec.holderIdentity}",
    ];
    let identity = cluster.kubectl(&identity).unwrap_or_default();
    identity
        .rsplit_once('_')
        .map_or_default(|(pod, _)| pod.to_owned())
}

/// Returns the names of the ready operators. Helm does not wait for the end of those that it has
/// replaced, so these are left out.
fn operators(cluster: &Cluster) -> Vec<String> {
    let ready = r#"jsonpath={range .items[?(@.status.containerStatuses[0].ready==true)]}{.metadata.name} {.metadata.deletionTimestamp}{"\n"}{end}"#;
    let lines = cluster
        .kubectl(&["-n", SYSTEM, "get", "pods", "-l", OPERATOR, "-o", ready])
        .unwrap_or_default();
    let names = lines.lines().map(str::trim);
    names
        .filter(|name| !name.contains(' '))
        .map(str::to_owned)
        .collect()
}

/// Waits until an operator that satisfies a condition is the leader and ready. Returns its name.
async fn led_by(cluster: &Cluster, is_so: impl Fn(&str) -> bool) -> String {
    wait_for("another leader", || async {
        let name = holder(cluster);
        if is_so(&name) && operators(cluster).contains(&name) {
            Ok(name)
        } else {
            Err(name)
        }
    })
    .await
    .unwrap()
}
