//! The API server or the operator is away during a change. Each test has a cluster of its own,
//! because kubelet and the controllers back off for a while after an outage.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use quorate_harness::{
    Cluster,
    installation::{self, SYSTEM, helm},
    node::{self, BUSYBOX},
    outage::Outage,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Pod, TestApp};

/// It outlasts a step's bake time, and the lease of a lock.
const OUTAGE: Duration = Duration::from_secs(45);
/// How long a verdict may take after an outage. Kubelet reconnects within a minute.
const VERDICT: Duration = Duration::from_secs(90);
/// How long a good change may take after an outage. It covers a rollback and a second try.
const SECOND_TRY: Duration = Duration::from_secs(300);

async fn cluster() -> Option<Cluster> {
    if !node::available() {
        return None;
    }
    Some(installation::cluster().await.unwrap())
}

/// Waits until `ask` succeeds. Otherwise returns its last error.
async fn within<T>(limit: Duration, mut ask: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match ask() {
            Ok(answer) => return Ok(answer),
            Err(error) if began.elapsed() > limit => bail!("after {limit:?}: {error}"),
            Err(_) => sleep(Duration::from_millis(500)).await,
        }
    }
}

/// A Deployment whose pods read a config under a Canary.
struct Service {
    app: TestApp,
    replicas: usize,
}

impl Service {
    /// Creates pods that run `app.sh`, and have these further annotations.
    fn create(cluster: &Cluster, replicas: usize, mut annotations: Value) -> Self {
        let app = TestApp::new(cluster);
        app.apply(cluster, include_str!("outages/config.yaml"));
        annotations["quorate.io/config"] = "web".into();
        annotations["quorate.io/watches-files"] = "true".into();
        let container = json!({
            "name": "app", "image": BUSYBOX,
            "command": ["sh", "-c", include_str!("outages/app.sh")],
            "volumeMounts": [{"name": "notes", "mountPath": "/notes"}],
            "readinessProbe": {"httpGet": {"path": "/ok", "port": 8080},
                               "periodSeconds": 2, "failureThreshold": 2, "timeoutSeconds": 10},
        });
        let template = json!({
            "metadata": {"labels": {"app": "web", "quorate.io/inject": "true"},
                         "annotations": annotations},
            "spec": {"serviceAccountName": "web", "terminationGracePeriodSeconds": 1,
                     "containers": [container], "volumes": [{"name": "notes", "emptyDir": {}}]},
        });
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}},
                     "template": template},
        });
        app.apply(cluster, &deployment.to_string());
        Self { app, replicas }
    }

    fn status(&self, cluster: &Cluster) -> Value {
        cluster.get("dcfg", &self.app.namespace, "web")["status"].take()
    }

    fn is_in_phase(&self, cluster: &Cluster, phase: &str) -> Result<()> {
        let status = self.status(cluster);
        let (found, account) = (&status["phase"], &status["account"]);
        ensure!(found == phase, "the phase is {found}: {account}");
        Ok(())
    }

    /// Returns the pods if all of them are ready with this mode.
    fn serves(&self, cluster: &Cluster, mode: &str) -> Result<Vec<Pod>> {
        let pods = self.app.pods(cluster).map_err(anyhow::Error::msg)?;
        let node = cluster.node.as_ref().unwrap();
        let serves = |pod: &Pod| {
            let files = node.volume(&pod.uid, "empty-dir", "quorate");
            let found = std::fs::read_to_string(files.join("web/mode"));
            pod.ready && found.is_ok_and(|found| found == mode)
        };
        let do_all_serve = pods.len() == self.replicas && pods.iter().all(serves);
        ensure!(do_all_serve, "not all pods serve with {mode}: {pods:?}");
        Ok(pods)
    }

    /// Waits until the pods serve and have reported, and returns them.
    async fn started(&self, cluster: &Cluster) -> Vec<Pod> {
        let summary = format!("{0}/{0}", self.replicas);
        let has_started = within(VERDICT, || {
            let status = self.status(cluster);
            ensure!(status["pods"]["summary"] == *summary, "{status}");
            self.serves(cluster, "good")
        });
        has_started.await.unwrap()
    }

    fn edit(&self, cluster: &Cluster, mode: &str) {
        let path = format!("/api/v1/namespaces/{}/configmaps/web", self.app.namespace);
        let patch = json!({"data": {"mode": mode}});
        cluster.merge(&path, &patch).unwrap();
    }

    async fn until_canary_has_it(&self, cluster: &Cluster) {
        let is_applied = |status: &Value| status.to_string().contains("1 of 1 applied");
        self.app.status(cluster, "the first step", is_applied).await;
    }
}

/// Returns the names of those pods whose application has read a bad mode, unless they are gone.
fn exposed(cluster: &Cluster, pods: &[Pod]) -> Vec<String> {
    let node = cluster.node.as_ref().unwrap();
    let has_note = |pod: &&Pod| {
        let notes = node.volume(&pod.uid, "empty-dir", "notes");
        notes.join("exposed").exists()
    };
    let found = pods.iter().filter(has_note);
    found.map(|pod| pod.name.clone()).collect()
}

/// Fails with all errors, so that one promise that is broken does not hide another.
fn assert_all(results: impl IntoIterator<Item = Result<()>>) {
    let errors = results.into_iter().filter_map(Result::err);
    let errors: Vec<String> = errors.map(|error| format!("{error:#}")).collect();
    assert!(errors.is_empty(), "{}", errors.join("\n\n"));
}

/// Expects that a bad change is rolled back, and that only one of these pods ever gets it.
async fn stops_at_its_canary(cluster: &Cluster, service: &Service, pods: &[Pod]) -> Result<()> {
    let mut victims = BTreeSet::new();
    let rolled_back = within(VERDICT, || {
        victims.extend(exposed(cluster, pods));
        service.is_in_phase(cluster, "RolledBack")
    });
    let rolled_back = rolled_back.await;
    ensure!(victims.len() == 1, "a bad change has reached {victims:?}");
    rolled_back
}

/// Expects that a good change is published, although the outage has ended this pod's command.
async fn arrives_after_a_crash(cluster: &Cluster, service: &Service, before: &Pod) -> Result<()> {
    let published = within(SECOND_TRY, || {
        service.is_in_phase(cluster, "Published")?;
        service.serves(cluster, "better")
    });
    let pods = published.await?;
    ensure!(pods[0].app != before.app, "the lock was not lost");
    Ok(())
}

/// The API server is away for the rest of the first step of three changes. Two are bad, since the
/// operator and kubelet race each other afterwards. The third is good, and its pod holds a lock.
async fn changes_meet_an_outage(outage: Outage) {
    let Some(mut cluster) = cluster().await else {
        return;
    };
    let with_lock = json!({"quorate.io/api": "unix", "quorate.io/lock.app": "leader"});
    let good = Service::create(&cluster, 1, with_lock);
    let first = Service::create(&cluster, 3, json!({}));
    let second = Service::create(&cluster, 3, json!({}));
    let holder = good.started(&cluster).await.remove(0);
    let first_pods = first.started(&cluster).await;
    let second_pods = second.started(&cluster).await;
    good.edit(&cluster, "better");
    first.edit(&cluster, "unready");
    second.edit(&cluster, "unready");
    for service in [&good, &first, &second] {
        service.until_canary_has_it(&cluster).await;
    }

    cluster.begin_outage(outage);
    sleep(OUTAGE).await;
    cluster.end_outage().await.unwrap();

    let results = tokio::join!(
        stops_at_its_canary(&cluster, &first, &first_pods),
        stops_at_its_canary(&cluster, &second, &second_pods),
        arrives_after_a_crash(&cluster, &good, &holder),
    );
    assert_all(<[_; 3]>::from(results));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_api_server_changes_no_outcome() {
    changes_meet_an_outage(Outage::Stopped).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; each commit stops the API server, and the simulator freezes it too"]
async fn a_frozen_api_server_changes_no_outcome() {
    changes_meet_an_outage(Outage::Frozen).await;
}

/// Scales the operator, and waits until just so many of its pods exist and are ready.
async fn scale_operator(cluster: &Cluster, replicas: usize) {
    let path = format!("/apis/apps/v1/namespaces/{SYSTEM}/deployments/quorate-operator");
    let patch = json!({"spec": {"replicas": replicas}});
    cluster.merge(&path, &patch).unwrap();
    let is_scaled = within(VERDICT, || {
        let mut pods = cluster.list("pod", SYSTEM)?;
        pods.retain(|pod| pod["metadata"]["labels"]["app.kubernetes.io/component"] == "operator");
        let is_ready = |pod: &Value| pod["status"]["containerStatuses"][0]["ready"] == true;
        let are_all_ready = pods.len() == replicas && pods.iter().all(is_ready);
        ensure!(are_all_ready, "the operator has {} pods", pods.len());
        Ok(())
    });
    is_scaled.await.unwrap();
}

/// Expects that a bad change is rolled back, and returns the pods that serve afterwards.
async fn recovers(cluster: &Cluster, service: &Service) -> Result<Vec<Pod>> {
    within(VERDICT, || service.is_in_phase(cluster, "RolledBack")).await?;
    // A container that has crashed for minutes waits as long for its next start.
    within(SECOND_TRY, || service.serves(cluster, "good")).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for two minutes; the simulator draws this too"]
async fn a_canary_that_fails_unseen_is_rolled_back() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let crashing = Service::create(&cluster, 2, json!({}));
    let hanging = Service::create(&cluster, 2, json!({}));
    crashing.started(&cluster).await;
    let before = hanging.started(&cluster).await;
    crashing.edit(&cluster, "crash");
    hanging.edit(&cluster, "hang");
    crashing.until_canary_has_it(&cluster).await;
    hanging.until_canary_has_it(&cluster).await;

    // The sidecars leave the candidate after two minutes.
    scale_operator(&cluster, 0).await;
    sleep(Duration::from_secs(135)).await;
    let hung = exposed(&cluster, &before);
    assert_eq!(hung.len(), 1);
    scale_operator(&cluster, 2).await;

    let (of_crash, of_hang) =
        tokio::join!(recovers(&cluster, &crashing), recovers(&cluster, &hanging));
    let is_evicted = of_hang.and_then(|after| {
        let mut replaced: Vec<_> = before.iter().map(|pod| pod.name.clone()).collect();
        replaced.retain(|name| after.iter().all(|pod| pod.name != *name));
        ensure!(replaced == hung, "{hung:?} hung, and {replaced:?} went");
        Ok(())
    });
    assert_all([of_crash.map(drop), is_evicted]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for the back-off of a ReplicaSet to grow"]
async fn refused_pods_return_or_show_in_the_status() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let by_webhook = ["upgrade", "--wait", "--set", "injection.mode=webhook"];
    helm(&cluster, &by_webhook).unwrap();
    let service = Service::create(&cluster, 2, json!({}));
    service.started(&cluster).await;

    scale_operator(&cluster, 0).await;
    let deletion = ["delete", "pods", "--all", "--wait=false"];
    service.app.kubectl(&cluster, &deletion).unwrap();
    // The ReplicaSet doubles its pauses. It tries after about 82 s, and next after about 164 s.
    sleep(Duration::from_secs(90)).await;
    assert_eq!(service.app.pods(&cluster).unwrap(), []);
    let (is_green, shown) = service.app.is_green(&cluster, "web");
    assert!(!is_green, "{shown}");
    scale_operator(&cluster, 2).await;

    let is_told = within(Duration::from_secs(30), || {
        if service.serves(&cluster, "good").is_ok() {
            return Ok(());
        }
        let (is_green, shown) = service.app.is_green(&cluster, "web");
        ensure!(!is_green, "the pods are missing, and all is green: {shown}");
        Ok(())
    });
    is_told.await.unwrap();
}
