//! What a restore of etcd does to a config, with whole operators in virtual time.

use quorate_crds::names;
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

#[tokio::test(start_paused = true)]
async fn a_restored_command_applies_to_no_other_content() {
    for (command, value) in [
        (names::PROMOTE, "2"),
        (names::FORCE_PROMOTE, "2"),
        (names::ABORT, "2"),
        (names::RESUME, "2/1"),
    ] {
        let shop = Shop::new();
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Canary", "steps": [{"pause": {}}, {"pods": 1}]});
        })
        .await;
        shop.command(command, value).await;
        let _operator = shop.operator().await;
        shop.set(2).await;
        assert_eq!(shop.published(), "r3 x: 1", "{command}");
        assert_eq!(shop.status("web")["phase"], "Paused", "{command}");
        shop.command(command, &value.replace('2', "4")).await;
        assert_ne!(shop.status("web")["phase"], "Paused", "{command}");
    }
}
