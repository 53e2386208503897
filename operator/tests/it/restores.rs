//! What a restore of etcd or of a backup does to a config, with whole operators in virtual time.

use quorate_crds::names;
use quorate_operator::revisions;
use serde_json::{Value, json};

use crate::support::shop::{CONFIGS, HEAD, SECRETS, Shop, pass};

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

/// A new cluster with the Secrets of a config whose canary for `x: 2` waits at a pause.
async fn restored_in_mid_rollout() -> Shop {
    let (old, new) = (Shop::new(), Shop::new());
    let canary = |spec: &mut Value| {
        spec["layers"][0]["inline"]["x"] = json!(2);
        spec["rollout"] = json!({"strategy": "Canary", "steps": [{"pause": {}}, {"pods": 1}]});
    };
    let _operator = old.operator().await;
    old.change("web", canary).await;
    new.api.set_number(1);
    new.api.edit(&format!("{CONFIGS}/web"), |config| {
        config["metadata"]["uid"] = json!("new");
        canary(&mut config["spec"]);
    });
    for mut secret in old.api.under(SECRETS) {
        secret["metadata"]["uid"].take();
        secret["metadata"]["ownerReferences"].take();
        new.api.put(SECRETS, secret);
    }
    new
}

#[tokio::test(start_paused = true)]
async fn a_restored_rollout_begins_again() {
    let shop = restored_in_mid_rollout().await;
    let _operator = shop.operator().await;
    pass(5).await;
    assert_eq!(shop.published(), "r1 x: 1");
    let status = shop.status("web");
    assert_eq!(status["phase"], "Paused");
    assert_eq!(status["candidate"]["revision"], 3);
    let secrets = shop.api.under(SECRETS);
    let owners = secrets.iter().map(|it| &it["metadata"]["ownerReferences"]);
    assert!(owners.map(|owners| &owners[0]["uid"]).eq(["new"; 3]));
}

#[tokio::test(start_paused = true)]
async fn only_a_living_config_adopts_its_own_head() {
    let config = format!("{CONFIGS}/web");
    for (path, field, value, is_adopted) in [
        (&*config, "labels", json!({}), true),
        (&*config, "uid", json!("newer"), false),
        (
            &*config,
            "deletionTimestamp",
            json!("2026-01-01T00:00:00Z"),
            false,
        ),
        (HEAD, "labels", json!({names::LABEL_CONFIG: "db"}), false),
    ] {
        let shop = restored_in_mid_rollout().await;
        let cached = serde_json::from_value(shop.api.get(&config).unwrap()).unwrap();
        shop.api
            .edit(path, |object| object["metadata"][field] = value);
        let client = shop.api.client();
        let (_, files) = revisions::head::observe(&client, &cached).await.unwrap();
        assert_eq!(files.is_some(), is_adopted, "{field} of {path}");
    }
}
