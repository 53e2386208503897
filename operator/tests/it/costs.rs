//! What a config costs in calls and memory, whatever else its namespace has.

use quorate_operator::{Key, controller::reconcile::run, observe::watches, store::ObservedHead};
use quorate_testing::api_server::Fault;
use serde_json::json;

use crate::support::{
    Server,
    shop::{CONFIGS, PODS, REPLICAS, SECRETS, Shop, pass},
};

fn web() -> Key {
    Key {
        namespace: "shop".into(),
        name: "web".into(),
    }
}

/// A shop for operators whose store the test can see.
fn shop() -> (Server, Shop) {
    let server = Server::default();
    let shop = Shop {
        api: (*server).clone(),
    };
    shop.create("web", &json!({"x": 1}));
    (server, shop)
}

#[tokio::test(start_paused = true)]
async fn each_log_entry_is_pruned_once() {
    let shop = Shop::new();
    shop.change("web", |spec| spec["revisionHistoryLimit"] = json!(3))
        .await;
    let _operator = shop.operator().await;
    for x in 2..=30 {
        shop.set(x).await;
    }
    let kept = shop.api.under("web.quorate-r").len();
    assert!(kept < 10, "{kept}");
    assert_eq!(shop.api.calls("delete web.quorate-r"), 30 - kept);
}
