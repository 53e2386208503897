//! `check --trial-pod` finds what only a node can show, and leaves no pod behind.

use quorate_harness::wait::wait_for;

use super::{TestApp, cluster};

#[tokio::test(flavor = "multi_thread")]
async fn the_trial_pod_starts_and_is_deleted() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    app.kubectl(
        &cluster,
        &["label", "namespace", &app.namespace, restricted],
    )
    .unwrap();
    // A new namespace gets its service account a moment later.
    let account = wait_for("the service account", || async {
        app.get(&cluster, &["serviceaccount", "default"])
    });
    account.await.unwrap();
    let report = app.plugin(&cluster, "check --trial-pod");
    assert!(
        report.contains("a pod with a sidecar has started"),
        "{report}"
    );
    assert_eq!(
        app.kubectl(&cluster, &["get", "pods", "-o=name"]).unwrap(),
        ""
    );
    assert!(!app.plugin(&cluster, "check").contains("trial-pod"));
}
