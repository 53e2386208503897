//! A protected Deployment in a namespace that has no room for further Secrets. Its new pods get no
//! copies, and so read the ConfigMap itself.

use std::time::{Duration, Instant};

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::json;
use tokio::time::sleep;

use super::{Pod, TestApp, cluster};

/// How long the healthy pods are watched. It covers the failure of the canary, and the wait of a
/// second new pod that would replace one of them.
const WATCH: Duration = Duration::from_secs(75);

/// Waits until just two pods exist, which are ready and are none of the `former` ones.
async fn new_pods(cluster: &Cluster, app: &TestApp, former: &[Pod]) -> Vec<Pod> {
    let is_new = |pod: &Pod| former.iter().all(|old| old.uid != pod.uid);
    let found = wait_for("two new pods", || async {
        let pods = app.pods(cluster)?;
        if pods.len() == 2 && pods.iter().all(|pod| pod.ready && is_new(pod)) {
            Ok(pods)
        } else {
            Err(format!("{pods:?}"))
        }
    });
    found.await.unwrap()
}

async fn until_baked(cluster: &Cluster, app: &TestApp) {
    let config = ("dcfg", app.namespace.as_str(), "deployment-web");
    let baked = cluster.until(config, "the end of the bake time", |config| {
        config["status"]["revision"].is_number() && config["status"]["bakingSince"].is_null()
    });
    baked.await.unwrap();
}

async fn fill_quota(cluster: &Cluster, app: &TestApp) {
    let count = cluster.list("secret", &app.namespace).unwrap().len();
    let hard = format!("--hard=secrets={count}");
    app.kubectl(cluster, &["create", "quota", "limits", &hard])
        .unwrap();
    let is_full = wait_for("the quota to refuse a Secret", || async {
        let probe = ["create", "secret", "generic", "probe", "--dry-run=server"];
        match app.kubectl(cluster, &probe) {
            Err(error) if error.to_string().contains("exceeded quota") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    is_full.await.unwrap();
}

fn edit(cluster: &Cluster, app: &TestApp, mode: &str) {
    let path = format!("/api/v1/namespaces/{}/configmaps/web", app.namespace);
    let patch = json!({"data": {"MODE": mode}});
    cluster.merge(&path, &patch).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_quota_costs_no_healthy_pod_and_is_named() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.apply(&cluster, include_str!("quotas.yaml"));
    let first = new_pods(&cluster, &app, &[]).await;
    until_baked(&cluster, &app).await;
    fill_quota(&cluster, &app).await;
    edit(&cluster, &app, "better");
    let healthy = new_pods(&cluster, &app, &first).await;
    until_baked(&cluster, &app).await;

    edit(&cluster, &app, "bad");
    let began = Instant::now();
    while began.elapsed() < WATCH {
        let pods = app.pods(&cluster).unwrap();
        assert!(
            healthy.iter().all(|pod| pods.contains(pod)),
            "a healthy pod is lost after {:.0?}: {pods:?}\n{}",
            began.elapsed(),
            app.is_green(&cluster, "deployment/web").1
        );
        sleep(Duration::from_secs(1)).await;
    }
    let (is_green, shown) = app.is_green(&cluster, "deployment/web");
    assert!(!is_green && shown.contains("quota"), "{shown}");
    app.close(&cluster);
}
