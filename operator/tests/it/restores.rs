//! What a restore of etcd does to a config, with whole operators in virtual time.

use serde_json::json;

use crate::support::shop::{CONFIGS, Shop, pass};

#[tokio::test(start_paused = true)]
async fn another_spec_of_one_generation_is_published() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    pass(60).await;
    shop.api.edit(&format!("{CONFIGS}/web"), |config| {
        config["spec"]["layers"][0]["inline"]["x"] = json!(2);
    });
    pass(1).await;
    assert_eq!(shop.published(), "r2 x: 2");
}

#[tokio::test(start_paused = true)]
async fn a_status_that_went_back_is_written_again() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    let old = shop.status("web");
    shop.set(2).await;
    pass(60).await;
    shop.api
        .edit(&format!("{CONFIGS}/web"), |config| config["status"] = old);
    pass(1).await;
    assert_eq!(shop.status("web")["revision"], 2);
}
