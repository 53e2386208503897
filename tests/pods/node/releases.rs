//! Helm deploys the chart of docs/examples/pipeline, whose program and config change together.

use std::{fs, time::Instant};

use quorate_harness::{Cluster, cluster::root, helm::Helm, node::BUSYBOX, wait::wait_for};
use serde_json::{Value, json};

use super::{TestApp, cluster};

const FIRST: &str = "db: orders\nport: 8080\n";
const RENAMED: &str = "database: orders\nport: 8080\n";
const ADDED: &str = "db: orders\ncache: redis\nport: 8080\n";
const TYPO: &str = "db: orders\ndatabase: orders\ncache: redis\nport: http\n";

/// The release `web` in a namespace of its own.
struct Release<'a> {
    cluster: &'a Cluster,
    app: TestApp,
    values: Value,
}

impl<'a> Release<'a> {
    async fn install(cluster: &'a Cluster, mut values: Value) -> Self {
        values["image"] = json!(BUSYBOX);
        values["stepBakeTime"] = json!("2s");
        let release = Self {
            cluster,
            app: TestApp::new(cluster),
            values,
        };
        release.deploy("db", FIRST).unwrap();
        release.until_all_run("db", FIRST).await;
        release
    }

    fn is_plain(&self) -> bool {
        self.values["plain"] == true
    }

    fn helm(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let (began, helm) = (
            Instant::now(),
            Helm::new(Some(&self.cluster.kubeconfig(0)))?,
        );
        let result = helm.run(&[arguments, &["-n", &self.app.namespace, "--wait"]].concat());
        let outcome = if result.is_ok() {
            "succeeded"
        } else {
            "failed"
        };
        println!(
            "{}: {} {outcome} after {} s",
            self.values,
            arguments[0],
            began.elapsed().as_secs()
        );
        result
    }

    /// Deploys a version that needs this key, together with this file.
    fn deploy(&self, key: &str, file: &str) -> anyhow::Result<String> {
        let mut values = self.values.clone();
        (values["needs"], values["config"]) = (json!(key), json!(file));
        let path = self.cluster.folder().join("values.json");
        fs::write(&path, values.to_string())?;
        let chart = root().join("docs/examples/pipeline");
        // Helm waits for a Deployment whose pods cannot start until its time limit.
        let limit = if key == "cache" && file == TYPO {
            "--timeout=45s"
        } else {
            "--timeout=5m"
        };
        let [chart, path] = [chart, path].map(|path| path.display().to_string());
        self.helm(&[
            "upgrade",
            "--install",
            "web",
            &chart,
            "--values",
            &path,
            limit,
        ])
    }

    /// Waits until all pods are ready with this version and this file. Returns how often they have
    /// crashed.
    async fn until_all_run(&self, key: &str, file: &str) -> u64 {
        let (cluster, app) = (self.cluster, &self.app);
        wait_for(&format!("all pods to run {key} with {file:?}"), || async {
            let pods = app.pods(cluster)?;
            let read = "grep -o -m1 '\\^[a-z]*:' /proc/1/cmdline; cat /etc/quorate/web/app.yaml";
            for pod in &pods {
                let found = app.kubectl(
                    cluster,
                    &["exec", &pod.name, "-c", "app", "--", "sh", "-c", read],
                );
                let found = found.map_err(|error| error.to_string())?;
                if !pod.ready || !found.starts_with(&format!("^{key}:")) || !found.ends_with(file) {
                    return Err(format!("{pod:?} has {found}"));
                }
            }
            let crashes = pods.iter().map(|pod| pod.app_restarts).sum();
            (pods.len() == super::REPLICAS)
                .then_some(crashes)
                .ok_or(format!("{pods:?}"))
        })
        .await
        .unwrap()
    }

    async fn a_renamed_key_arrives(&self) {
        self.deploy("database", RENAMED).unwrap();
        assert_eq!(self.until_all_run("database", RENAMED).await, 0);
    }

    async fn a_rollback_restores_both(&self, revision: &str) {
        self.helm(&["rollback", "web", revision]).unwrap();
        self.until_all_run("db", FIRST).await;
    }

    /// The new version can use the old file, so its pods start on that.
    async fn a_bad_value_is_rolled_back(&self) {
        let error = self.deploy("port", TYPO).unwrap_err().to_string();
        assert!(error.contains("crashed"), "{error}");
        self.until_all_run("port", RENAMED).await;
    }

    /// The new version cannot start on the old file either, so the old pods must keep serving.
    async fn a_bad_value_fails(&self) {
        self.deploy("cache", TYPO).unwrap_err();
        if self.is_plain() {
            return;
        }
        let way_back = format!("`helm rollback web -n {}`", self.app.namespace);
        let names_the_way_back =
            |status: &Value| status["account"]["next"].to_string().contains(&way_back);
        self.app
            .status(self.cluster, "the way back", names_the_way_back)
            .await;
        let pods = self.app.pods(self.cluster).unwrap();
        assert_eq!(
            pods.iter().filter(|pod| pod.ready).count(),
            super::REPLICAS,
            "{pods:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_arrives_with_its_config_and_a_bad_one_fails() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let release = Release::install(&cluster, json!({"annotations": null})).await;
    release.a_renamed_key_arrives().await;
    release.a_bad_value_is_rolled_back().await;
    release.app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the twins draw these deploys too"]
async fn each_deploy_ends_as_with_a_plain_chart() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let protected = json!({"annotations": {"quorate.io/bake-time": "10s"}});
    for values in [
        protected,
        json!({"annotations": null}),
        json!({"plain": true}),
    ] {
        let release = Release::install(&cluster, values).await;
        release.a_renamed_key_arrives().await;
        release.a_rollback_restores_both("1").await;
        release.a_bad_value_fails().await;
        release.a_rollback_restores_both("3").await;
        release.a_bad_value_fails().await;
        release.deploy("cache", ADDED).unwrap();
        release.until_all_run("cache", ADDED).await;
        release.app.close(&cluster);
    }
    for is_plain in [true, false] {
        let release =
            Release::install(&cluster, json!({"plain": is_plain, "strategy": "Recreate"})).await;
        release.deploy("cache", ADDED).unwrap();
        assert_eq!(release.until_all_run("cache", ADDED).await, 0);
        release.app.close(&cluster);
    }
}
