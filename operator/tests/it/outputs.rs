//! `spec.outputs`, with whole operators in virtual time.

use std::time::Duration;

use quorate_testing::api_server::Fault;
use serde_json::{Value, json};

use crate::support::shop::{CONFIGS, SECRETS, Shop, pass};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";
const MAP: &str = "/api/v1/namespaces/shop/configmaps/out";
const SECRET: &str = "/api/v1/namespaces/shop/secrets/out";

async fn shop() -> Shop {
    let shop = Shop::new();
    shop.change("web", |spec| {
        spec["files"] = json!([{"path": "f.yaml"}, {"path": "f.env"}]);
        spec["outputs"] = json!([{"kind": "ConfigMap", "name": "out", "labels": {"a": "1"},
            "files": [{"path": "f.yaml"}], "variablesFrom": "f.env"}]);
    })
    .await;
    shop
}

fn data(shop: &Shop) -> Value {
    shop.api.get(MAP).unwrap()["data"].clone()
}

#[tokio::test(start_paused = true)]
async fn an_output_has_only_published_content() {
    let shop = shop().await;
    let _operator = shop.operator().await;
    assert_eq!(data(&shop), json!({"X": "1", "f.yaml": "x: 1\n"}));
    shop.change("web", |spec| {
        spec["rollout"] = json!({"strategy": "Quorum"});
    })
    .await;
    shop.set(2).await;
    pass(400).await;
    assert_eq!(shop.api.calls("put out"), 0, "a candidate is not written");
    shop.report("a", 1, "Staged").await;
    assert_eq!(data(&shop)["X"], "2");
    shop.change("web", |spec| spec["pin"] = json!({"revision": 1}))
        .await;
    assert_eq!(data(&shop)["X"], "1");
    shop.shows(
        "OutputsWritten",
        "True Delivered: all outputs have revision 3",
    );
}

#[tokio::test(start_paused = true)]
async fn outputs_are_repaired_relabelled_and_deleted() {
    let shop = shop().await;
    let operator = shop.operator().await;
    shop.api.edit(MAP, |map| {
        map["data"]["X"] = json!("9");
        map["metadata"]["labels"]["theirs"] = json!("1");
    });
    pass(3).await;
    assert_eq!(data(&shop)["X"], "1");
    shop.change("web", |spec| {
        spec["outputs"][0]["labels"] = json!({"b": "1"});
    })
    .await;
    let labels = &shop.api.get(MAP).unwrap()["metadata"]["labels"];
    assert_eq!(
        ["a", "b", "theirs"].map(|key| labels[key] == "1"),
        [false, true, true]
    );
    drop(operator);
    shop.change("web", |spec| spec["outputs"] = json!([])).await;
    let _operator = shop.operator().await;
    assert_eq!(shop.api.get(MAP), None);
    shop.shows("OutputsWritten", "absent");
}

#[tokio::test(start_paused = true)]
async fn an_output_deleted_between_watches_comes_back() {
    let shop = shop().await;
    shop.api
        .inject_faults(|call| (call.name == "watch configmaps").then_some(Fault::Held));
    let _operator = shop.operator().await;
    shop.api.remove(MAP);
    let mut gone = Some(Fault::Status(410));
    shop.api
        .inject_faults(move |call| gone.take_if(|_| call.name == "watch configmaps"));
    pass(30).await;
    assert_eq!(shop.api.calls("list configmaps"), 2);
    assert_eq!(data(&shop)["X"], "1");
}

#[tokio::test(start_paused = true)]
async fn an_output_never_touches_a_foreign_object() {
    let shop = shop().await;
    let theirs = json!({"metadata": {"name": "out", "namespace": "shop"}, "data": {"a": "b"}});
    let theirs = shop.api.put(MAPS, theirs);
    let _operator = shop.operator().await;
    shop.shows(
        "OutputsWritten",
        "ConfigMap out: it is not an output of this config",
    );
    shop.shows("Ready", "True");
    for name in ["other", "out"] {
        shop.change("web", |spec| spec["outputs"][0]["name"] = json!(name))
            .await;
        assert_eq!(shop.api.get(MAP).as_ref(), Some(&theirs));
    }
    shop.api.remove(MAP);
    pass(3).await;
    assert_eq!(data(&shop)["X"], "1", "control");
}

#[tokio::test(start_paused = true)]
async fn values_from_secrets_reach_only_secrets() {
    let shop = shop().await;
    let _operator = shop.operator().await;
    let source =
        json!({"metadata": {"name": "db", "namespace": "shop"}, "data": {"x": "c2VjcmV0"}});
    shop.api.put(SECRETS, source);
    shop.change("web", |spec| {
        spec["layers"] = json!([{"name": "a", "secretRef": {"name": "db"}}]);
    })
    .await;
    shop.shows("OutputsWritten", "file f.env has a value from a Secret");
    assert_eq!(data(&shop)["X"], "1");
    shop.change("web", |spec| spec["outputs"][0]["kind"] = json!("Secret"))
        .await;
    assert_eq!(shop.api.get(SECRET).unwrap()["data"]["X"], "c2VjcmV0");
    for (field, value, error) in [
        ("files", json!([{"path": "g"}]), "has no file g"),
        (
            "files",
            json!([{"path": "f.yaml", "key": "X"}]),
            "the key of another",
        ),
        ("variablesFrom", json!("f.yaml"), "is not an .env file"),
        ("name", json!("db"), "the config reads this object"),
    ] {
        shop.change("web", |spec| spec["outputs"][0][field] = value)
            .await;
        shop.shows("OutputsWritten", error);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_output_delays_no_publication() {
    let shop = shop().await;
    let _operator = shop.operator().await;
    shop.api
        .inject_faults(|call| (call.name == "put out").then_some(Fault::Ignored));
    for x in [2, 3] {
        shop.api.edit(&format!("{CONFIGS}/web"), |config| {
            config["metadata"]["generation"] = json!(x + 1);
            config["spec"]["layers"][0]["inline"]["x"] = json!(x);
        });
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(shop.published(), format!("r{x} x: {x}"));
        pass(2).await;
    }
    pass(20).await;
    shop.shows("OutputsWritten", "False OutputPending");
    shop.api.inject_faults(|_| None);
    pass(20).await;
    assert_eq!(data(&shop)["X"], "3");
}

#[tokio::test(start_paused = true)]
async fn an_invalid_type_does_not_delete_the_secret() {
    let shop = shop().await;
    let _operator = shop.operator().await;
    shop.change("web", |spec| spec["outputs"][0]["kind"] = json!("Secret"))
        .await;
    let tls = "kubernetes.io/tls";
    for (fault, type_) in [(Some(Fault::Status(422)), "Opaque"), (None, tls)] {
        shop.api
            .inject_faults(move |call| fault.filter(|_| call.name == "post secrets"));
        shop.change("web", |spec| spec["outputs"][0]["type"] = json!(tls))
            .await;
        assert_eq!(shop.api.get(SECRET).unwrap()["type"], type_);
    }
}
