//! Helm waits for the trial of a change that leaves the pod template as it is.

use quorate_crds::names::SIGNAL_REASON;

use super::{
    aftermath::{kubectl, plugin},
    releases::with_kubelet,
    *,
};

/// The release `web`: a ConfigMap, and workloads that read it.
struct Release<'a> {
    env: TestEnv<'a>,
    helm: Helm,
}

impl<'a> Release<'a> {
    async fn install(cluster: &'a Cluster, helm: Helm, workloads: &[Value]) -> Self {
        let env = with_sources(cluster);
        kubectl(&env, "delete configmap web").unwrap();
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"},
            "data": {"mode": "{{ .Values.mode }}"}});
        let all = [&map].into_iter().chain(workloads).map(Value::to_string);
        fs::create_dir_all(env.path("chart/templates")).unwrap();
        let templates = all.collect::<Vec<_>>().join("\n---\n");
        fs::write(env.path("chart/templates/all.yaml"), templates).unwrap();
        let chart = "{apiVersion: v2, name: web, version: 0.1.0}";
        fs::write(env.path("chart/Chart.yaml"), chart).unwrap();
        let release = Self { env, helm };
        release.deploy("good", "--install").unwrap();
        for workload in workloads {
            let kind = workload["kind"].as_str().unwrap().to_lowercase();
            let config = format!("{kind}-{}", name_of(workload));
            release.env.reason(&config, "Published").await;
        }
        release
    }

    fn run(&self, line: &str) -> Result<String, String> {
        let line = format!("{line} -n {} --wait --timeout=2m", self.env.namespace);
        let run = || self.helm.run(&line.split_whitespace().collect::<Vec<_>>());
        with_kubelet(&self.env, run).map_err(|error| error.to_string())
    }

    fn deploy(&self, mode: &str, flags: &str) -> Result<String, String> {
        let chart = self.env.path("chart");
        self.run(&format!(
            "upgrade web {} --set=mode={mode} {flags}",
            chart.display()
        ))
    }

    fn fails(&self, flags: &str) -> String {
        let failure = self.deploy("bad", flags).unwrap_err();
        assert!(failure.contains("was rolled back"), "{failure}");
        assert!(!failure.contains("deadline exceeded"), "{failure}");
        failure
    }

    /// The uid and the mode of each ready pod.
    fn serving(&self) -> Vec<(Value, Value)> {
        let pods = self.env.cluster.list("pod", &self.env.namespace).unwrap();
        let ready = pods.iter().filter(|pod| {
            condition(pod, "Ready")["status"] == "True"
                && pod["metadata"]["deletionTimestamp"].is_null()
        });
        ready
            .map(|pod| (pod["metadata"]["uid"].clone(), reads(&self.env, pod).1))
            .collect()
    }

    fn all_run(&self, mode: &str) -> bool {
        let serving = self.serving();
        !serving.is_empty() && serving.iter().all(|(_, own)| own == mode)
    }

    /// Waits until nothing is left that could fail or delay a later release.
    async fn until_silent(&self, kind: &str) -> Value {
        let is_silent = |web: &Value| !web["status"].to_string().contains(SIGNAL_REASON);
        let place = (kind, self.env.namespace.as_str(), "web");
        self.env
            .cluster
            .until(place, "no signal", is_silent)
            .await
            .unwrap()
    }
}

fn helm_4(cluster: &Cluster) -> Helm {
    Helm::new(Some(&cluster.kubeconfig(0))).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_4_reports_what_has_become_of_an_edit() {
    let fixture = fixture().await;
    let cluster = &fixture.cluster;
    let release = Release::install(cluster, helm_4(cluster), &[hurried("Deployment", "web")]).await;
    release.deploy("better", "").unwrap();
    assert!(release.all_run("better"));

    release.env.reason("deployment-web", "Published").await;
    let version = |web: Value| web["metadata"]["resourceVersion"].clone();
    let before = version(release.until_silent("deployment").await);
    release.deploy("better", "").unwrap();
    assert_eq!(version(release.env.get("deployment", "web")), before);

    let serving = release.serving();
    for _ in ["the edit", "its rerun"] {
        release.fails("");
        release.until_silent("deployment").await;
    }
    let status = plugin(&release.env, "status deployment/web", 0, "rolled back");
    assert!(!status.contains("reported success"), "{status}");
    release.run("rollback web 3").unwrap();
    let failure = release.fails("--rollback-on-failure");
    assert!(failure.contains("has been rolled back due to"), "{failure}");
    assert_eq!(release.serving(), serving);

    release.fails("");
    let before = version(release.until_silent("deployment").await);
    let manifest = hurried("Deployment", "web").to_string();
    let options = ["--server-side", "--field-manager=helm", "--dry-run=server"];
    release.env.kubectl_apply(&options, &manifest).unwrap();
    assert_eq!(version(release.env.get("deployment", "web")), before);
    release.deploy("best", "").unwrap();
    assert!(release.all_run("best"));
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_4_fails_for_every_workload_that_cannot_be_halted() {
    let fixture = fixture().await;
    let cluster = &fixture.cluster;
    let mut recreated = hurried("Deployment", "web");
    recreated["spec"]["strategy"] = json!({"type": "Recreate"});
    let checksum = json!({"checksum": "{{ .Values.mode }}"});
    recreated["spec"]["template"]["metadata"]["annotations"] = checksum;
    for workload in [
        hurried("StatefulSet", "web"),
        hurried("DaemonSet", "web"),
        recreated,
    ] {
        let release = Release::install(cluster, helm_4(cluster), &[workload]).await;
        // Helm also fails a StatefulSet as soon as it sees a pod crash.
        let failure = release.deploy("bad", "").unwrap_err();
        assert!(!failure.contains("deadline exceeded"), "{failure}");
        let is_back = || {
            release
                .all_run("good")
                .then_some(())
                .ok_or_else(String::new)
        };
        let handle = tokio::runtime::Handle::current();
        let waited = || handle.block_on(wait_for("the rollback", || async { is_back() }));
        with_kubelet(&release.env, waited).unwrap();
        release.fails("");
        release.deploy("better", "").unwrap();
        assert!(release.all_run("better"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_4_waits_for_readers_that_take_turns() {
    let fixture = fixture().await;
    let cluster = &fixture.cluster;
    let both = [hurried("Deployment", "api"), hurried("Deployment", "web")];
    let release = Release::install(cluster, helm_4(cluster), &both).await;
    let before = stamp(&release.env.get("deployment", "web")).map(str::to_owned);
    release.fails("");
    // The reason is `FailedElsewhere` only until Helm has marked its release as failed.
    let web = until_verdict(&release.env, ("deployment", "web"), Some("DeployFailed")).await;
    let names_the_cause = |config: &Value| {
        let notes = config["status"]["account"]["notes"].to_string();
        notes.contains("api") && notes.contains("configmap/web")
    };
    (release
        .env
        .until("deployment-web", "the cause", names_the_cause))
    .await;
    assert_eq!(stamp(&web), before.as_deref());
    release.deploy("better", "").unwrap();
    assert!(release.all_run("better"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_failed_edit_of_somebody_else_fails_no_release() {
    let fixture = fixture().await;
    let cluster = &fixture.cluster;
    let release = Release::install(cluster, helm_4(cluster), &[hurried("Deployment", "web")]).await;
    let (env, first) = (&release.env, new_pod(&release.env, "web", &[]).await);
    set_password(env, "wrong");
    report(env, &new_pod(env, "web", &[&first]).await, false);
    until_verdict(env, ("deployment", "web"), Some("RolledBack")).await;
    release.deploy("good", "").unwrap();
    release.deploy("better", "").unwrap();
    assert!(release.all_run("better"));

    let removal = Command::new(cluster.kubectl_path())
        .args([
            "annotate",
            "deployment/web",
            "quorate.io/protect-",
            "--dry-run=server",
        ])
        .args(["-n", &env.namespace])
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .output();
    let warnings = String::from_utf8(removal.unwrap().stderr).unwrap();
    assert!(
        warnings.contains("the next pods get the change"),
        "{warnings}"
    );
}

/// The negative control: Helm 3 sends nothing for an unchanged workload.
#[tokio::test(flavor = "multi_thread")]
async fn the_status_says_when_helm_has_missed_a_rollback() {
    let fixture = fixture().await;
    let cluster = &fixture.cluster;
    let helm = Helm::version_3(Some(&cluster.kubeconfig(0))).unwrap();
    let release = Release::install(cluster, helm, &[hurried("Deployment", "web")]).await;
    release.deploy("bad", "").unwrap();
    with_kubelet(&release.env, || {
        plugin(&release.env, "watch deployment/web", 3, "crashed")
    });
    let has_note = |of: &Value| {
        of["status"]["account"]["notes"]
            .to_string()
            .contains("reported success")
    };
    release
        .env
        .until("deployment-web", "the note", has_note)
        .await;
}
