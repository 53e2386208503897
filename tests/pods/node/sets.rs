//! Helm deploys good and bad changes to Redis with three members, and to nginx on two nodes.

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    helm::Helm,
    images::Image,
    installation, node,
    test_env::condition,
};
use serde_json::Value;

use super::TestApp;
use crate::watchers::{files_of_images, image_of};

/// It covers the time in which pods become old enough, and a bake time.
const PATIENCE: Duration = Duration::from_secs(300);

/// A server, and the lines of its configuration.
struct Server {
    kind: &'static str,
    pods: usize,
    first: &'static str,
    good: &'static str,
    crashing: &'static str,
    /// The pods stay ready with it.
    failing: &'static str,
}

const REDIS: Server = Server {
    kind: "StatefulSet",
    pods: 3,
    first: "masterauth made-up",
    good: "masterauth 'made-up'",
    crashing: "masterauthh made-up",
    failing: "masterauth wrong",
};

const NGINX: Server = Server {
    kind: "DaemonSet",
    pods: 2,
    first: "return 200 one;",
    good: "return 200 two;",
    crashing: "retrun 200;",
    failing: "proxy_pass http://127.0.0.1:1;",
};

struct Release<'a> {
    cluster: &'a Cluster,
    app: TestApp,
    server: &'a Server,
    is_protected: bool,
    has_checksum: bool,
}

impl Release<'_> {
    fn deploy(&self, line: &str) {
        let chart = root().join("tests/pods/node/sets").display().to_string();
        let values = format!(
            "--set=kind={},protect={},checksum={}",
            self.server.kind, self.is_protected, self.has_checksum
        );
        let (line, namespace) = (format!("--set-literal=line={line}"), &self.app.namespace);
        let helm = Helm::new(Some(&self.cluster.kubeconfig(0))).unwrap();
        let arguments = [
            "upgrade",
            "--install",
            "web",
            &chart,
            "-n",
            namespace,
            &values,
            &line,
        ];
        helm.run(&arguments).unwrap();
    }

    /// The configuration that a pod reads, if its ConfigMap exists.
    fn file_of(&self, pod: &Value) -> String {
        let name = pod["spec"]["volumes"][0]["configMap"]["name"]
            .as_str()
            .unwrap();
        let source = self.cluster.get("configmap", &self.app.namespace, name);
        source["data"]["web.conf"].to_string()
    }

    /// Deploys a line, and waits until `is_over` for the number of ready pods with and without it,
    /// and the reason of the config. Returns how many pods have had the line.
    fn change(&self, line: &str, is_over: impl Fn([usize; 2], &str) -> bool) -> usize {
        let (cluster, namespace) = (self.cluster, &self.app.namespace);
        let uid = |pod: &Value| pod["metadata"]["uid"].to_string();
        let pods = || cluster.list("pod", namespace).unwrap();
        let has_it = |pod: &Value| (uid(pod), self.file_of(pod).contains(line));
        let mut known: BTreeMap<_, _> = pods().iter().map(has_it).collect();
        let (began, config) = (
            Instant::now(),
            format!("{}-web", self.server.kind.to_lowercase()),
        );
        self.deploy(line);
        loop {
            let mut ready = [0; 2];
            for pod in pods() {
                let has_it = *known.entry(uid(&pod)).or_insert_with(|| has_it(&pod).1);
                let serves = condition(&pod, "Ready")["status"] == "True"
                    && pod["metadata"]["deletionTimestamp"].is_null();
                ready[usize::from(!has_it)] += usize::from(serves);
            }
            let reached = known.values().filter(|has_it| **has_it).count();
            let config = cluster.get("dcfg", namespace, &config);
            let state = condition(&config, "Ready");
            if reached > 0 && is_over(ready, state["reason"].as_str().unwrap_or_default()) {
                let way = (self.is_protected, self.has_checksum);
                let seconds = began.elapsed().as_secs();
                println!("{line}, (protected, checksum) = {way:?}: {reached} pods, {seconds} s");
                return reached;
            }
            assert!(
                began.elapsed() < PATIENCE,
                "{namespace} {line}: {ready:?} {state}"
            );
            thread::sleep(Duration::from_secs(1));
        }
    }

    fn roll_out(&self, line: &str) {
        let is_protected = self.is_protected;
        self.change(line, |[with, _], reason| {
            with == self.server.pods && (!is_protected || reason == "Published")
        });
    }

    fn play(&self) {
        let Server { pods, .. } = *self.server;
        self.roll_out(self.server.first);
        self.roll_out(self.server.good);
        if !self.is_protected {
            // Negative control: all pods get what only the log shows.
            self.roll_out(self.server.failing);
            self.change(self.server.crashing, |ready, _| ready == [0, pods - 1]);
            return;
        }
        for bad in [self.server.failing, self.server.crashing] {
            let is_back = |ready, reason: &str| ready == [0, pods] && reason == "RolledBack";
            // A release leaves no time to read the log of the first pod's predecessor.
            let needs_second = self.has_checksum && bad == self.server.failing;
            assert!(
                self.change(bad, is_back) <= 1 + usize::from(needs_second),
                "{bad}"
            );
            self.roll_out(self.server.good);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for minutes; `protection::sets` covers the wait"]
async fn a_bad_change_stays_on_one_pod_of_a_set() {
    if !node::available() {
        return;
    }
    let options = Options {
        node: true,
        spare_nodes: 1,
        ..Options::default()
    };
    let cluster = &installation::on(options).await.unwrap();
    let mut image = Image::default();
    image
        .tree(&files_of_images().unwrap().join("servers"))
        .unwrap();
    let archive = image.write(&image_of("servers"), &cluster.folder().join("servers.tar"));
    let archive = archive.unwrap();
    for node in cluster.nodes() {
        node.import(&archive.path).unwrap();
    }
    thread::scope(|scope| {
        for server in [&REDIS, &NGINX] {
            for (is_protected, has_checksum) in [(true, false), (true, true), (false, true)] {
                let release = Release {
                    cluster,
                    app: TestApp::new(cluster),
                    server,
                    is_protected,
                    has_checksum,
                };
                scope.spawn(move || release.play());
            }
        }
    });
}
