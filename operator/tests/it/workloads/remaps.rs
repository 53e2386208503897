//! Restarts after a change of `spec.outputs` alone.

use quorate_testing::api_server::Fault;
use serde_json::json;

use super::{DEPLOYMENTS, REPLICA_SETS, Shop, pass, pinning};

impl Shop {
    /// Gives the output this key, and lets the settle time pass.
    async fn remap(&self, key: &str) {
        let files = json!([{"path": "f.yaml", "key": key}]);
        let outputs = json!([{"kind": "ConfigMap", "name": "out", "files": files}]);
        self.change("web", |spec| spec["outputs"] = outputs).await;
        pass(5).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_other_keys_of_an_output_restart() {
    let shop = Shop::with_deployments(&["one"]);
    let access = json!({"serviceAccounts": ["web"]});
    shop.change("web", |spec| spec["access"] = access).await;
    let operator = shop.restarter().await;
    shop.remap("a").await;
    shop.change("web", |spec| {
        spec["outputs"][0]["labels"] = json!({"a": "b"});
    })
    .await;
    // Revision 2 was due for a moment, and must not be pinned later.
    shop.set(2).await;
    shop.settle(1).await;
    assert_eq!(shop.restarts("web"), "one Unchanged -");
    drop(operator);
    shop.remap("b").await;
    shop.fail("patch one", Fault::Reset);
    let _operator = shop.restarter().await;
    pass(30).await;
    assert_eq!(shop.restarts("web"), "one Restarting -");
    shop.becomes_available("one").await;
    // Content and outputs share a restart.
    shop.set(2).await;
    shop.remap("c").await;
    shop.becomes_available("one").await;
    shop.change("web", |spec| spec["outputs"] = json!([])).await;
    pass(900).await;
    assert_eq!(shop.restarts("web"), "one Restarted 4");
    assert_eq!(shop.api.calls("patch one"), 2);
}

#[tokio::test(start_paused = true)]
async fn a_bad_output_halts_restarts_and_keeps_content() {
    let shop = Shop::with_deployments(&["one", "two"]);
    let _operator = shop.restarter().await;
    shop.remap("a").await;
    shop.settle(2).await;
    shop.becomes_available("one").await;
    shop.becomes_available("two").await;
    shop.remap("bad").await;
    pass(700).await;
    assert_eq!(shop.restarts("web"), "one Failed 2, two Pending 2");
    assert_eq!(shop.published(), "r2 x: 2");
    shop.remap("a").await;
    assert_eq!(shop.restarts("web"), "one Restarting 2, two Pending 2");
    shop.settle(3).await;
    pass(620).await;
    assert_eq!(shop.published(), "r4 x: 2", "control");
}

#[tokio::test(start_paused = true)]
async fn a_changed_output_undoes_no_undo() {
    let shop = Shop::with_deployments(&["one"]);
    let operator = shop.restarter().await;
    shop.remap("a").await;
    // The status never tells of this restart.
    shop.change("web", |spec| {
        spec["outputs"][0]["files"][0]["key"] = json!("b");
    })
    .await;
    shop.fail("put web", Fault::Ignored);
    pass(5).await;
    drop(operator);
    shop.api.inject_faults(|_| None);
    let spec = &shop.api.get(&format!("{DEPLOYMENTS}/one")).unwrap()["spec"];
    let metadata =
        json!({"name": "undone", "namespace": "shop", "ownerReferences": [{"uid": "one"}]});
    shop.api
        .put(REPLICA_SETS, json!({"metadata": metadata, "spec": spec}));
    shop.choose(json!({"template": {}}));
    let _operator = shop.restarter().await;
    pass(60).await;
    shop.choose(pinning(1));
    shop.remap("c").await;
    assert_eq!(shop.restarts("web"), "one Held 1");
    assert_eq!(shop.api.calls("patch one"), 1);
}

#[tokio::test(start_paused = true)]
async fn an_undo_does_not_spread_a_bad_output() {
    let shop = Shop::with_deployments(&["one", "two"]);
    let _operator = shop.restarter().await;
    shop.remap("a").await;
    shop.remap("bad").await;
    pass(700).await;
    assert_eq!(shop.restarts("web"), "one Failed -, two Pending -");
    shop.choose(json!({"template": {}}));
    shop.becomes_available("one").await;
    pass(60).await;
    assert_eq!(shop.restarts("web"), "one Failed -, two Pending -");
    assert_eq!(shop.api.calls("patch two"), 0);
}
