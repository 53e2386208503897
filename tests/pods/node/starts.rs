//! Helm deploys pods and Jobs together with a change. Their programs read it only at their start.

use std::{fs, time::Instant};

use quorate_harness::{Cluster, cluster::root, helm::Helm, wait::wait_for};
use serde_json::{Value, json};

use super::{TestApp, cluster};

/// A release of the chart in `starts`, in a namespace of its own.
pub(super) struct Release<'a> {
    pub cluster: &'a Cluster,
    pub app: TestApp,
    values: Value,
}

impl<'a> Release<'a> {
    pub fn install(cluster: &'a Cluster, base: &Value, values: &Value) -> Self {
        let mut release = Self {
            cluster,
            app: TestApp::new(cluster),
            values: base.clone(),
        };
        release.deploy(values).unwrap();
        release
    }

    pub fn deploy(&mut self, changes: &Value) -> anyhow::Result<String> {
        for (name, value) in changes.as_object().unwrap() {
            self.values[name] = value.clone();
        }
        let path = (self.cluster.folder()).join(format!("{}.json", self.app.namespace));
        fs::write(&path, self.values.to_string())?;
        let chart = root().join("tests/pods/node/starts");
        let [chart, path] = [chart, path].map(|path| path.display().to_string());
        let (began, namespace) = (Instant::now(), &self.app.namespace);
        let arguments = ["upgrade", "--install", "web", &chart, "--values", &path];
        let options = ["-n", namespace, "--wait", "--timeout=3m"];
        let helm = Helm::new(Some(&self.cluster.kubeconfig(0)))?;
        let result = helm.run(&[&arguments[..], &options].concat());
        println!("{}: {} s", self.values, began.elapsed().as_secs());
        result
    }

    /// What a program has printed at its last start.
    pub fn started_on(&self, name: &str) -> Result<String, String> {
        let log = self.app.kubectl(self.cluster, &["logs", name, "-c", "app"]);
        Ok(log.map_err(|error| error.to_string())?.trim().to_owned())
    }

    /// Waits until all pods are ready, and have started on this value. Returns how many have
    /// crashed.
    pub async fn until_all_run(&self, value: &str) -> usize {
        let replicas = self.values["replicas"].as_u64().unwrap_or(2);
        wait_for(&format!("all pods to run {value}"), || async {
            let pods = self.app.pods(self.cluster)?;
            for pod in &pods {
                let found = self.started_on(&pod.name)?;
                if !pod.ready || found != value || pods.len() as u64 != replicas {
                    return Err(format!("{} runs {found}: {pods:?}", pod.name));
                }
            }
            Ok(pods.iter().filter(|pod| pod.app_restarts > 0).count())
        })
        .await
        .unwrap()
    }

    pub fn warnings(&self) -> String {
        let config = self.app.get(self.cluster, &["dcfg", "web"]);
        let warnings = config.map(|config| config["status"]["warnings"].clone());
        warnings.unwrap_or_default().to_string()
    }
}

async fn a_checksum_restarts_on_the_change(cluster: &Cluster, base: &Value) {
    let mut release = Release::install(cluster, base, &json!({"checksum": true}));
    release.deploy(&json!({"value": "two"})).unwrap();
    assert_eq!(release.until_all_run("two").await, 0);
    assert_eq!(release.warnings(), "null");
    if base["plain"] != true {
        release.deploy(&json!({"value": "bad"})).unwrap_err();
        assert!(release.until_all_run("two").await <= 1);
    }
    release.app.close(cluster);
}

async fn a_hook_migrates_what_its_release_names(cluster: &Cluster, base: &Value) {
    let mut release = Release::install(cluster, base, &json!({"migration": "hook"}));
    release
        .deploy(&json!({"value": "two", "version": 2}))
        .unwrap();
    assert_eq!(release.started_on("job/migrate").unwrap(), "two");
    assert_eq!(release.until_all_run("two").await, 0);
    release.app.close(cluster);
}

async fn new_pods_wait_for_their_migration(cluster: &Cluster, base: &Value) {
    let mut release = Release::install(cluster, base, &json!({"migration": "job"}));
    let namespace = release.app.namespace.clone();
    let kubectl = |line: &str| {
        let arguments: Vec<_> = ["-n", &namespace]
            .into_iter()
            .chain(line.split(' '))
            .collect();
        cluster.kubectl(&arguments).unwrap_or_default()
    };
    std::thread::scope(|scope| {
        let helm = scope.spawn(|| release.deploy(&json!({"value": "two", "version": 2})));
        while !helm.is_finished() {
            if kubectl("logs job/migrate -c app").trim() == "two" {
                let waiting =
                    kubectl("get pods -l app=web --field-selector=status.phase=Pending -o name");
                for pod in waiting.lines() {
                    kubectl(&format!("exec {pod} -c wait -- touch /migrated"));
                }
            }
        }
        helm.join().unwrap().unwrap();
    });
    assert_eq!(release.until_all_run("two").await, 0);
    release.app.close(cluster);
}

async fn a_new_member_finds_its_name(cluster: &Cluster, base: &Value) {
    let mut release = Release::install(cluster, base, &json!({"members": true}));
    release.deploy(&json!({"replicas": 3})).unwrap();
    assert_eq!(release.until_all_run("one").await, 0);
    release.app.close(cluster);
}

async fn a_probe_changes_with_its_setting(cluster: &Cluster, base: &Value) {
    let mut release = Release::install(cluster, base, &json!({}));
    release
        .deploy(&json!({"value": "two", "port": 9090}))
        .unwrap();
    assert_eq!(release.until_all_run("two").await, 0);
    release.app.close(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_and_a_migration_start_on_their_change() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let values = json!({"checksum": true, "migration": "hook"});
    let mut release = Release::install(&cluster, &json!({}), &values);
    release.deploy(&json!({"value": "two"})).unwrap();
    assert_eq!(release.until_all_run("two").await, 0);
    release
        .deploy(&json!({"value": "three", "version": 2}))
        .unwrap();
    assert_eq!(release.started_on("job/migrate").unwrap(), "three");
    assert_eq!(release.warnings(), "null");
    release.app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and the twins draw these deploys too"]
async fn each_start_ends_as_with_a_plain_chart() {
    let Some(cluster) = cluster().await else {
        return;
    };
    for base in [json!({"plain": true}), json!({})] {
        a_checksum_restarts_on_the_change(&cluster, &base).await;
        a_hook_migrates_what_its_release_names(&cluster, &base).await;
        new_pods_wait_for_their_migration(&cluster, &base).await;
        a_new_member_finds_its_name(&cluster, &base).await;
        a_probe_changes_with_its_setting(&cluster, &base).await;
    }
}
