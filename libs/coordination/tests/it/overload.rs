//! Reading the members and registers of a ClusterQuorum from an API server that asks to wait.

use std::collections::BTreeSet;

use quorate_coordination::{
    Session,
    clusters::{CALL_TIMEOUT, members, members_patiently},
    quorum::{QuorumClient, list_registers},
};
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::json;
use tokio::time::Instant;

/// Rejects the first call of each name.
fn overload(server: &ApiServer) {
    let mut seen = BTreeSet::new();
    server.inject_faults(move |call| {
        let is_first = seen.insert(call.name.clone());
        is_first.then_some(Fault::Overloaded(8))
    });
}

#[tokio::test(start_paused = true)]
async fn members_are_read_after_the_requested_wait() {
    let server = ApiServer::default();
    let spec = json!({"members": [{"name": "us", "kubeconfigSecretRef": {"name": "us"}}]});
    server.put(
        "/apis/quorate.io/v1alpha1/namespaces/shop/clusterquorums",
        json!({"metadata": {"name": "world"}, "spec": spec}),
    );
    overload(&server);
    assert!(members(&server.client(), "shop", "world").await.is_err());

    overload(&server);
    let began = Instant::now();
    let found = members_patiently(&server.client(), "shop", "world").await;
    assert_eq!(began.elapsed().as_secs(), 16);
    let error = found.unwrap()[0].1.apiserver_version().await.unwrap_err();
    assert!(error.to_string().contains("does not exist"), "{error}");

    server.inject_faults(|_| Some(Fault::Overloaded(8)));
    let before = server.calls("get world");
    let found = members_patiently(&server.client(), "shop", "world").await;
    assert!(found.is_err());
    assert_eq!(server.calls("get world") - before, 11);
}

#[tokio::test(start_paused = true)]
async fn registers_are_listed_after_the_requested_wait() {
    let server = ApiServer::default();
    let clusters = [("eu".to_owned(), server.client())];
    let client = QuorumClient {
        clusters: &clusters,
        namespace: "shop",
        cluster_quorum: "world",
        session: &Session::new("a").unwrap(),
        limit: CALL_TIMEOUT,
    };
    Box::pin(client.open("orders", 0_u64)).await.unwrap();
    overload(&server);
    let began = Instant::now();
    let (registers, silent) = list_registers(&clusters, "shop", CALL_TIMEOUT).await;
    assert_eq!((began.elapsed().as_secs(), silent), (8, vec![]));
    assert_eq!(registers[0].name, "orders");

    server.inject_faults(|_| Some(Fault::Ignored));
    let (_, silent) = list_registers(&clusters, "shop", CALL_TIMEOUT).await;
    assert_eq!((began.elapsed().as_secs(), silent.len()), (10, 1));
}
