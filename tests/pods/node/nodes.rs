//! A node is lost and comes back. Each test has a cluster of its own, with spare nodes.

use std::time::{Duration, Instant};

use quorate_harness::{
    Cluster,
    cluster::Options,
    installation::{self, SYSTEM},
    node::{self, BUSYBOX},
    spare_nodes::{Cut, TAINT},
};
use serde_json::{Value, json};

use super::{OPERATOR, TestApp, config};

/// Kubernetes marks a node after about 50 s, and a change then has two steps.
const PATIENCE: Duration = Duration::from_secs(240);

async fn cluster(spare_nodes: usize) -> Option<Cluster> {
    if !node::available() {
        return None;
    }
    let options = Options {
        node: true,
        spare_nodes,
        ..Options::default()
    };
    Some(installation::on(options).await.unwrap())
}

/// Waits until `ask` has an answer, and prints how long after `since` that was.
async fn until<T>(what: &str, since: Instant, mut ask: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(answer) = ask() {
            println!("{what}: after {} s", since.elapsed().as_secs());
            return answer;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// The spec of a pod that may run on any node.
fn spec(script: &str) -> Value {
    json!({
        "serviceAccountName": "web", "terminationGracePeriodSeconds": 1,
        "tolerations": [{"key": TAINT, "operator": "Exists"}],
        "containers": [{"name": "app", "image": BUSYBOX, "command": ["sh", "-c", script]}],
    })
}

/// A DaemonSet, which has one pod on each node.
fn daemons(name: &str, annotations: &Value, spec: &Value) -> Value {
    let has_sidecar = annotations.get("quorate.io/config").is_some()
        || annotations.get("quorate.io/api").is_some();
    let labels = json!({"app": name, "quorate.io/inject": has_sidecar.to_string()});
    json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name}, "spec": {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec},
    }})
}

impl TestApp {
    /// The config `web`, read by one pod on each node.
    fn on_each_node(cluster: &Cluster, rollout: &str) -> Self {
        let app = Self::new(cluster);
        app.kubectl(cluster, &["create", "serviceaccount", "web"])
            .unwrap();
        app.apply(cluster, &config("one", rollout));
        let annotations = json!({"quorate.io/config": "web", "quorate.io/watches-files": "true"});
        let mut spec = spec("exec httpd -f -p 8080 -h /etc/quorate/web");
        spec["containers"][0]["readinessProbe"] =
            json!({"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5});
        app.run(cluster, &daemons("web", &annotations, &spec));
        app
    }

    fn run(&self, cluster: &Cluster, workload: &Value) {
        self.apply(cluster, &workload.to_string());
        let name = format!(
            "daemonset/{}",
            workload["metadata"]["name"].as_str().unwrap()
        );
        (self.kubectl(cluster, &["rollout", "status", &name, "--timeout=2m"])).unwrap();
    }

    fn pod_on(&self, cluster: &Cluster, app: &str, node: &str) -> Value {
        let (app, node) = (
            format!("app={app}"),
            format!("--field-selector=spec.nodeName={node}"),
        );
        self.get(cluster, &["pods", "-l", &app, &node]).unwrap()["items"][0].clone()
    }

    /// What the pod of a node has, by that node's disk.
    fn value_on(&self, cluster: &Cluster, node: &node::Node) -> String {
        let pod = self.pod_on(cluster, "web", node.name());
        let volume = node.volume(
            pod["metadata"]["uid"].as_str().unwrap(),
            "empty-dir",
            "quorate",
        );
        let text = std::fs::read_to_string(volume.join("web/f.yaml")).unwrap_or_default();
        text.trim().trim_start_matches("x: ").to_owned()
    }

    fn config_status(&self, cluster: &Cluster, name: &str) -> Value {
        let config = self.get(cluster, &["dcfg", name]).unwrap_or_default();
        config["status"].clone()
    }

    /// The times at which the pod of a node has printed this word, by that node's disk.
    fn times_of(&self, node: &node::Node, word: &str) -> Vec<jiff::Timestamp> {
        let prefix = format!("{}_worker-", self.namespace);
        let folders = node.log_folders().into_iter();
        let mut own = folders.filter(|folder| {
            folder
                .file_name()
                .unwrap()
                .to_string_lossy()
                .starts_with(&prefix)
        });
        let log = own
            .next()
            .and_then(|folder| std::fs::read_to_string(folder.join("app/0.log")).ok());
        let lines = log.iter().flat_map(|log| log.lines());
        lines
            .filter(|line| line.ends_with(word))
            .map(|line| line.split(' ').next().unwrap().parse().unwrap())
            .collect()
    }

    /// A pod on each node works under one lock and on one message, and that of the spare node does
    /// so first. Each stops when the time that its sidecar has last granted is over.
    async fn with_workers(&self, cluster: &Cluster) {
        self.apply(
            cluster,
            include_str!("../../../docs/examples/local-api/rbac.yaml"),
        );
        let queue = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedQueue", "metadata": {"name": "mails"}, "spec": {}});
        self.apply(cluster, &queue.to_string());
        let annotations = json!({"quorate.io/api": "127.0.0.1:8082"});
        self.run(
            cluster,
            &daemons("worker", &annotations, &spec(include_str!("worker.sh"))),
        );
        let (first, spare) = (cluster.node.as_ref().unwrap(), &cluster.spare_nodes[0].node);
        for node in [spare, first] {
            let pod = self.pod_on(cluster, "worker", node.name());
            let pod = pod["metadata"]["name"].as_str().unwrap();
            self.kubectl(cluster, &["exec", pod, "-c", "app", "--", "touch", "/go"])
                .unwrap();
            for word in ["lock", "message"] {
                until(word, Instant::now(), || self.times_of(spare, word).pop()).await;
            }
        }
    }

    /// The worker of the first node takes over, and only after that of the spare node has stopped.
    async fn workers_take_turns(
        &self,
        cluster: &Cluster,
        (cut, since): (jiff::Timestamp, Instant),
    ) {
        let (first, spare) = (cluster.node.as_ref().unwrap(), &cluster.spare_nodes[0].node);
        for word in ["lock", "message"] {
            let what = format!("a successor with the {word}");
            let began = until(&what, since, || self.times_of(first, word).first().copied()).await;
            let stopped = self.times_of(spare, word).pop().unwrap();
            let [stop, begin] = [stopped, began].map(|time| time.duration_since(cut).as_secs());
            println!(
                "{word}: the holder stopped after {stop} s, and its successor began after {begin} s"
            );
            assert!(cut < stopped && stopped < began, "{word}");
        }
    }
}

/// Waits until the config is ready with this value, and returns its warnings.
async fn until_ready(cluster: &Cluster, app: &TestApp, value: &str, since: Instant) -> String {
    until(
        &format!("the config to be ready with {value}"),
        since,
        || {
            let status = app.config_status(cluster, "web");
            let has_it = app.value_on(cluster, cluster.node.as_ref().unwrap()) == value;
            (has_it && status["account"]["state"] == "Stable")
                .then(|| status["warnings"].to_string())
        },
    )
    .await
}

const CANARY: &str = "strategy: Canary, stepBakeTime: 5s";

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_cut_off_stops_no_change_and_keeps_no_lock() {
    let Some(cluster) = cluster(1).await else {
        return;
    };
    let (app, spare) = (
        TestApp::on_each_node(&cluster, CANARY),
        &cluster.spare_nodes[0],
    );
    app.with_workers(&cluster).await;
    spare.cut_off(Cut::Everything).unwrap();
    let (cut, since) = (jiff::Timestamp::now(), Instant::now());
    app.apply(&cluster, &config("two", CANARY));
    app.workers_take_turns(&cluster, (cut, since)).await;
    let warnings = until_ready(&cluster, &app, "two", since).await;
    assert!(
        warnings.contains("node node-b does not answer"),
        "{warnings}"
    );
    app.plugin(&cluster, "watch web --timeout 10s");
    assert_eq!(app.value_on(&cluster, &spare.node), "one");

    spare.reconnect().unwrap();
    let has_change = || (app.value_on(&cluster, &spare.node) == "two").then_some(());
    until(
        "the returning pod to get the change",
        Instant::now(),
        has_change,
    )
    .await;
}

/// A change begins, and its first pod is that of the spare node.
async fn with_canary_on_spare(cluster: &Cluster, app: &TestApp, value: &str) {
    let steps = "[{nodes: [node-b], bakeTime: 20s}, {pods: 100%, bakeTime: 5s}]";
    let rollout =
        format!("strategy: Canary, steps: {steps}, gates: [{{name: up, podsReady: {{}}}}]");
    app.apply(cluster, &config(value, &rollout));
    let has_it = || (app.value_on(cluster, &cluster.spare_nodes[0].node) == value).then_some(());
    until("the canary", Instant::now(), has_it).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and the twins draw lost nodes too"]
async fn a_reboot_is_no_crash_and_a_node_without_the_api_server_goes_on_serving() {
    let Some(mut cluster) = cluster(1).await else {
        return;
    };
    let app = TestApp::on_each_node(&cluster, CANARY);
    with_canary_on_spare(&cluster, &app, "two").await;
    let since = Instant::now();
    cluster.spare_nodes[0].switch_off().unwrap();
    cluster.spare_nodes[0].switch_on().await.unwrap();
    until_ready(&cluster, &app, "two", since).await;
    let restarts = || {
        let pod = app.pod_on(&cluster, "web", "node-b");
        let state = &pod["status"]["containerStatuses"][0];
        (state["ready"] == true && state["restartCount"] == 1).then_some(())
    };
    until("the pod to start again", since, restarts).await;
    assert_eq!(app.config_status(&cluster, "web")["revision"], 2);

    let mut mounted = spec("sleep 86400");
    mounted["volumes"] = json!([{"name": "plain", "configMap": {"name": "plain"}}]);
    mounted["containers"][0]["volumeMounts"] = json!([{"name": "plain", "mountPath": "/plain"}]);
    let plain = |value: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "plain"}, "data": {"x": value}});
    app.apply(&cluster, &plain("two").to_string());
    app.run(&cluster, &daemons("plain", &json!({}), &mounted));
    cluster.spare_nodes[0].cut_off(Cut::ApiServer).unwrap();
    let since = Instant::now();
    app.apply(&cluster, &config("three", CANARY));
    app.apply(&cluster, &plain("three").to_string());
    let exec = |app_name: &str, command: &str| {
        let pod = app.pod_on(&cluster, app_name, node::NAME);
        let name = pod["metadata"]["name"].as_str().unwrap();
        (app.kubectl(
            &cluster,
            &["exec", name, "-c", "app", "--", "sh", "-c", command],
        ))
        .unwrap()
    };
    let has_plain = || (exec("plain", "cat /plain/x") == "three").then_some(());
    tokio::join!(
        until("a plain ConfigMap to arrive", since, has_plain),
        until_ready(&cluster, &app, "three", since)
    );
    let address = app.pod_on(&cluster, "web", "node-b")["status"]["podIP"].clone();
    let served = exec(
        "web",
        &format!("wget -qO- http://{}:8080/f.yaml", address.as_str().unwrap()),
    );
    assert_eq!(served, "x: two\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the judge's tests cover the rule"]
async fn a_change_that_takes_its_nodes_down_stops_at_the_second() {
    let Some(cluster) = cluster(3).await else {
        return;
    };
    let app = TestApp::on_each_node(&cluster, "strategy: Canary");
    let only_spares = json!({"spec": {"template": {"spec": {"affinity": {"nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchFields": [
            {"key": "metadata.name", "operator": "NotIn", "values": [node::NAME]}]}]}}}}}}});
    app.kubectl(
        &cluster,
        &["patch", "daemonset/web", "-p", &only_spares.to_string()],
    )
    .unwrap();
    app.kubectl(
        &cluster,
        &["rollout", "status", "daemonset/web", "--timeout=2m"],
    )
    .unwrap();
    until("the release to end", Instant::now(), || {
        let status = app.config_status(&cluster, "web");
        (status["pods"]["summary"] == "3/3").then_some(())
    })
    .await;
    app.apply(&cluster, &config("fatal", "strategy: Canary"));
    let mut lost = std::collections::BTreeSet::new();
    let status = until("the rollback", Instant::now(), || {
        for spare in &cluster.spare_nodes {
            if app.value_on(&cluster, &spare.node) == "fatal" && lost.insert(spare.node.name()) {
                spare.cut_off(Cut::Everything).unwrap();
            }
        }
        let status = app.config_status(&cluster, "web");
        (status["phase"] == "RolledBack" || lost.len() == 3).then_some(status)
    })
    .await;
    assert_eq!(lost.len(), 2, "{status}");
    assert!(
        status["account"]["cause"]
            .to_string()
            .contains("stopped answering"),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for Kubernetes to mark a node"]
async fn the_loss_of_an_operator_and_a_stuck_daemonset_are_explained() {
    let Some(cluster) = cluster(1).await else {
        return;
    };
    let app = TestApp::on_each_node(&cluster, CANARY);
    let mut guarded = daemons("guarded", &json!({}), &spec("sleep 86400"));
    guarded["metadata"]["annotations"] =
        json!({"quorate.io/protect": "true", "quorate.io/bake-time": "10s"});
    guarded["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
        json!([{"configMapRef": {"name": "settings"}}]);
    app.kubectl(
        &cluster,
        &["create", "configmap", "settings", "--from-literal=X=1"],
    )
    .unwrap();
    app.run(&cluster, &guarded);

    // One replica runs on each node, and that of the spare node leads.
    let tolerations = format!("tolerations=[{{\"key\": \"{TAINT}\", \"operator\": \"Exists\"}}]");
    let spread = r#"topologySpreadConstraints=[{"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule", "matchLabelKeys": ["pod-template-hash"]}]"#;
    installation::helm(
        &cluster,
        &[
            "upgrade",
            "--wait",
            "--set-json",
            &tolerations,
            "--set-json",
            spread,
        ],
    )
    .unwrap();
    let kubectl = |line: &str| {
        let arguments: Vec<_> = ["-n", SYSTEM].into_iter().chain(line.split(' ')).collect();
        cluster.kubectl(&arguments).unwrap()
    };
    let replicas_on = |node: &str| {
        kubectl(&format!(
            "get pods -l {OPERATOR} --field-selector=spec.nodeName={node} -o jsonpath={{.items[*].metadata.name}}"
        ))
    };
    let leader = || kubectl("get leases -o jsonpath={.items[*].spec.holderIdentity}");
    let doomed = replicas_on("node-b");
    kubectl(&format!(
        "delete pods -l {OPERATOR} --field-selector=spec.nodeName={}",
        node::NAME
    ));
    kubectl(&format!(
        "wait pods -l {OPERATOR} --for=condition=Ready --timeout=2m"
    ));
    until("the leader to move", Instant::now(), || {
        leader().contains(&doomed).then_some(())
    })
    .await;

    cluster.spare_nodes[0].cut_off(Cut::Everything).unwrap();
    let since = Instant::now();
    until("the standby to lead", since, || {
        (!leader().contains(&doomed)).then_some(())
    })
    .await;
    let plugin = quorate_harness::programs::path_of("kubectl-quorate").unwrap();
    let report = until("check to name the replica", since, || {
        let mut check = std::process::Command::new(&plugin);
        let output = check
            .arg("check")
            .env("KUBECONFIG", cluster.kubeconfig(0))
            .output();
        let report = String::from_utf8(output.unwrap().stdout).unwrap();
        report.contains("which has been silent").then_some(report)
    })
    .await;
    assert!(
        report.contains(&doomed) && !report.contains("firewall"),
        "{report}"
    );

    until("the node to be marked", since, || {
        let pod = app.pod_on(&cluster, "guarded", "node-b");
        (quorate_harness::test_env::condition(&pod, "Ready")["status"] == "False").then_some(())
    })
    .await;
    app.kubectl(
        &cluster,
        &[
            "patch",
            "configmap/settings",
            "-p",
            r#"{"data": {"X": "2"}}"#,
        ],
    )
    .unwrap();
    let account = until("the way out", Instant::now(), || {
        let configs = app.get(&cluster, &["dcfg"]).ok()?;
        let mut accounts = configs["items"]
            .as_array()?
            .iter()
            .map(|config| &config["status"]["account"]);
        accounts
            .find(|account| {
                account["next"]
                    .to_string()
                    .contains("kubectl delete node node-b")
            })
            .cloned()
    })
    .await;
    assert_eq!(account["state"], "Waiting", "{account}");
}
