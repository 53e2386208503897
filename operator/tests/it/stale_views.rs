//! An operator whose watches lag behind what another one has published.

use std::sync::Arc;

use quorate_crds::names;
use quorate_judge::Key;
use quorate_operator::{Operator, controller::reconcile::run};
use serde_json::json;

use crate::support::{
    Server,
    shop::{CONFIGS, HEAD, Shop, pass},
};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

/// A shop whose watches show nothing. `web` takes in the config `base` and the ConfigMap `m`.
async fn shop() -> (Server, Shop) {
    let server = Server::default();
    let shop = Shop {
        api: (*server).clone(),
    };
    shop.create("web", &json!({}));
    shop.create("base", &json!({"b": 1}));
    put_map(&shop, "old");
    let layers = json!([{"name": "a", "inline": {"x": 1}},
        {"name": "b", "configRef": {"name": "base", "optional": true}},
        {"name": "m", "configMapRef": {"name": "m", "optional": true}}]);
    shop.change("web", |spec| spec["layers"] = layers).await;
    (server, shop)
}

fn put_map(shop: &Shop, value: &str) {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "m", "namespace": "shop"}, "data": {"m": value}});
    shop.api.put(MAPS, map);
}

/// Runs the operator as one that has just been elected, and so reads the head.
async fn lead(operator: &Arc<Operator>) {
    let key = Key {
        namespace: "shop".into(),
        name: "web".into(),
    };
    operator.store.invalidate_head(&key);
    // A deleted source counts only after its grace time of 10 s.
    for _ in 0..15 {
        run(operator, &key).await.unwrap();
        pass(1).await;
    }
}

/// Returns whether an operator that missed a change writes the head after another one did.
async fn undoes(change: &str, keeps_cause: bool) -> bool {
    let (server, shop) = shop().await;
    let lagging = server.operator(&[]);
    lead(&lagging).await;
    if change == "pause" {
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Quorum"});
        })
        .await;
        shop.set(2).await;
        let config = server.get(&format!("{CONFIGS}/web")).unwrap();
        lagging
            .store
            .config_applied(serde_json::from_value(config).unwrap());
        lead(&lagging).await;
    }
    let old = server.get(HEAD).unwrap();
    match change {
        "spec" => shop.set(2).await,
        "pause" => shop.command(names::PAUSED, "true").await,
        "source" => put_map(&shop, "new"),
        "source deleted" => server.remove(&format!("{MAPS}/m")),
        "base" => {
            shop.change("base", |spec| spec["layers"][0]["inline"]["b"] = json!(2))
                .await;
        }
        "base deleted" => server.remove(&format!("{CONFIGS}/base")),
        _ => {
            server.remove(&format!("{CONFIGS}/base"));
            shop.create("base", &json!({"b": 2}));
        }
    }
    lead(&server.operator(&[])).await;
    if !keeps_cause {
        server.edit(HEAD, |head| {
            head["metadata"]["annotations"][names::CAUSE] =
                old["metadata"]["annotations"][names::CAUSE].clone();
        });
    }
    let new = server.get(HEAD);
    lead(&lagging).await;
    server.get(HEAD) != new
}

#[tokio::test(start_paused = true)]
async fn a_lagging_operator_undoes_no_change() {
    for change in [
        "spec",
        "pause",
        "source",
        "source deleted",
        "base",
        "base deleted",
        "base recreated",
    ] {
        assert!(!undoes(change, true).await, "{change}");
        assert!(undoes(change, false).await, "control: {change}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_operator_grants_no_revoked_access() {
    let (server, shop) = shop().await;
    shop.change("web", |spec| {
        spec["access"] = json!({"serviceAccounts": ["a"]});
    })
    .await;
    lead(&server.operator(&[])).await;
    let lagging = server.operator(&[]);
    shop.change("web", |spec| spec["access"] = json!({})).await;
    lead(&server.operator(&[])).await;
    // Access is also applied after a failed read.
    let key = Key {
        namespace: "shop".into(),
        name: "web".into(),
    };
    for unread in [&format!("{CONFIGS}/web"), HEAD] {
        server.silence(unread);
        lagging.store.invalidate_head(&key);
        let _ = run(&lagging, &key).await;
        server.answer(unread);
    }
    lead(&lagging).await;
    assert_eq!(server.calls("post rolebindings"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_recent_view_costs_no_read_and_no_write() {
    let shop = Shop::new();
    drop(shop.operator().await);
    let reads = || {
        shop.api
            .log()
            .iter()
            .filter(|call| *call == "get web")
            .count()
    };
    let before = reads();
    let _operator = shop.operator().await;
    shop.set(2).await;
    let head = shop.api.get(HEAD);
    shop.change("web", |spec| spec["revisionHistoryLimit"] = json!(3))
        .await;
    assert_eq!(shop.published(), "r2 x: 2");
    assert_eq!((reads(), shop.api.get(HEAD)), (before, head));
}
