//! Tests what a lock sends to the API server. The fake one stores fields of future versions too.

use quorate_coordination::{KubeNamespace, Lock, Mode, Session, lock::DEFAULT_TTL};
use quorate_testing::api_server::ApiServer;
use serde_json::json;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/n/leases";

#[tokio::test(start_paused = true)]
async fn foreign_fields_of_a_lease_survive_our_writes() {
    let server = ApiServer::default();
    let foreign = json!({"strategy": "OldestEmulationVersion", "preferredHolder": "b", "new": [1]});
    server.put(LEASES, json!({"metadata": {"name": "l"}, "spec": foreign}));
    let namespace = KubeNamespace::new(server.client(), "n");
    let lock = Lock::on_lease(&namespace, "l", Session::new("a").unwrap(), DEFAULT_TTL).unwrap();
    // The first write follows a read, and the second one follows a write.
    let held = lock.try_acquire(Mode::Exclusive).await.unwrap();
    held.release().await.unwrap();
    let spec = &server.get(&format!("{LEASES}/l")).unwrap()["spec"];
    assert_eq!(spec["leaseTransitions"], 1);
    for (field, value) in foreign.as_object().unwrap() {
        assert_eq!(spec[field], *value, "{field}");
    }
}
