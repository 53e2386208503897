//! Tests what the operator and people do for counters and queues, on an API server in memory.

use std::time::Duration;

use http::Method;
use quorate_coordination::{
    KubeNamespace, Session,
    queue::{QueueState, gc},
    restore,
};
use quorate_crds::names::RECORDED_UID;
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::{Value, json};
use tokio::time::timeout;

fn create(server: &ApiServer, namespace: &str, mut metadata: Value) {
    metadata["namespace"] = json!(namespace);
    let queues = format!("/apis/quorate.io/v1alpha1/namespaces/{namespace}/distributedqueues");
    server.put(&queues, json!({"metadata": metadata, "spec": {}}));
}

#[tokio::test(start_paused = true)]
async fn one_namespace_stalls_no_others_maintenance() {
    let server = ApiServer::default();
    server.inject_faults(|call| {
        (call.method != Method::GET && call.path.contains("/hangs/")).then_some(Fault::Ignored)
    });
    let unreadable = json!([{"time": "9999-12-31T23:59:59Z"}]);
    create(
        &server,
        "hangs",
        json!({"name": "odd", "managedFields": unreadable}),
    );
    for number in 0..20 {
        for namespace in ["hangs", "shop"] {
            create(&server, namespace, json!({"name": format!("q{number}")}));
        }
    }
    let session = Session::new("operator").unwrap();
    let both = futures::future::join(
        restore::record_uids(server.client(), &[]),
        gc::run(server.client(), &[], &session),
    );
    let _ = timeout(Duration::from_secs(9), Box::pin(both)).await;
    for queue in server.under("/distributedqueues/") {
        let metadata = &queue["metadata"];
        let is_served = metadata["namespace"] == "shop";
        assert_eq!(
            metadata["annotations"][RECORDED_UID] == metadata["uid"],
            is_served
        );
        assert_eq!(queue["status"]["counts"].is_object(), is_served, "{queue}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_queue_is_not_resumed_beyond_its_limit() {
    let server = ApiServer::default();
    create(
        &server,
        "shop",
        json!({"name": "q", "annotations": {RECORDED_UID: "old"}}),
    );
    let namespace = KubeNamespace::default_of(server.client());
    let resume = |last| restore::resume::<QueueState>(&namespace, "q", last);
    assert!(resume(i64::MAX).await.is_err());
    resume(1000).await.unwrap();
}
