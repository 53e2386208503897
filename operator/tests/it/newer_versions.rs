//! Objects with fields and values that only a newer version knows.

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::{head::hex, names};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::support::shop::{CONFIGS, HEAD, SECRETS, Shop, pass};

/// Starts a vote on `x: 2`.
async fn propose(shop: &Shop) {
    shop.change("web", |spec| {
        spec["rollout"] = json!({"strategy": "Quorum"});
    })
    .await;
    shop.set(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_newer_config_is_neither_changed_nor_missing() {
    for (field, named) in [("format", "Hcl"), ("encoding", "spec.files[0].encoding")] {
        let shop = Shop::new();
        shop.create("base", &json!({"x": 7}));
        let layers = json!([{"name": "a", "inline": {"x": 1}}, {"name": "b", "configRef": {"name": "base", "optional": true}}]);
        shop.change("web", |spec| spec["layers"] = layers).await;
        let mut operator = shop.whole_operator().await;
        let secrets = shop.api.under(SECRETS);
        shop.change("base", |spec| {
            spec["layers"][0]["inline"]["x"] = json!(8);
            spec["files"][0][field] = json!("Hcl");
        })
        .await;
        for _ in ["running", "restarted"] {
            let ready = shop.condition("base", "Ready");
            assert!(
                ready.starts_with("Unknown Unsupported") && ready.contains(named),
                "{ready}"
            );
            assert_eq!(shop.status("base")["observedGeneration"], 1);
            shop.shows("Ready", "layer b: DistributedConfig shop/base");
            assert_eq!(shop.api.under(SECRETS), secrets);
            drop(operator);
            operator = shop.whole_operator().await;
        }
        shop.change("base", |spec| spec["files"] = json!([{"path": "f.yaml"}]))
            .await;
        assert_eq!(shop.published(), "r2 x: 8");
    }
}

#[tokio::test(start_paused = true)]
async fn a_newer_status_stops_nothing() {
    let shop = Shop::new();
    shop.api.edit(&format!("{CONFIGS}/web"), |config| {
        config["status"] = json!({"phase": "Soaking", "candidate": {"strategy": "Waves"}});
    });
    let _operator = shop.whole_operator().await;
    shop.shows("Ready", "True Published");
}

#[tokio::test(start_paused = true)]
async fn a_newer_head_is_left_and_a_damaged_one_repaired() {
    for (annotation, text, is_newer) in [
        (names::ROLLOUT, r#"{"highest":1,"frozen":true}"#, true),
        (names::ROLLOUT, r#"{"rollout":{"mode":"wave"}}"#, true),
        (names::FRESHNESS, r#"{"onStale":"Exit"}"#, true),
        (names::ROLLOUT, r#"{"highest""#, false),
    ] {
        let shop = Shop::new();
        let _operator = shop.whole_operator().await;
        shop.api.edit(HEAD, |head| {
            head["metadata"]["annotations"][annotation] = json!(text);
        });
        let head = shop.api.get(HEAD);
        shop.set(2).await;
        assert_eq!(shop.api.get(HEAD) == head, is_newer, "{text}");
        if is_newer {
            shop.shows("Ready", "Unknown Unsupported");
            shop.shows("Ready", annotation);
            shop.api.remove(HEAD);
            pass(5).await;
        }
        assert!(shop.published().ends_with("x: 2"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_newer_candidate_is_left() {
    let shop = Shop::new();
    let _operator = shop.whole_operator().await;
    propose(&shop).await;
    shop.api.edit(&format!("{HEAD}-next"), |stored| {
        let mut secret: Secret = serde_json::from_value(stored.clone()).unwrap();
        let bytes = &mut secret
            .data
            .as_mut()
            .unwrap()
            .get_mut(names::MANIFEST_KEY)
            .unwrap()
            .0;
        let mut manifest: Value = serde_json::from_slice(bytes).unwrap();
        manifest["files"][0]["owner"] = json!(1000);
        *bytes = manifest.to_string().into();
        let hash = format!("sha256:{}", hex(&Sha256::digest(bytes)));
        *stored = json!(secret);
        stored["metadata"]["annotations"][names::HASH] = json!(hash);
    });
    let secrets = shop.api.under(SECRETS);
    shop.report("a", 1, "Staged").await;
    shop.shows("Ready", "web.quorate-next has the field .files[0].owner");
    assert_eq!(shop.api.under(SECRETS), secrets);
}

#[tokio::test(start_paused = true)]
async fn a_newer_report_is_a_voter_without_a_vote() {
    let shop = Shop::new();
    shop.pod("b", "web");
    let _operator = shop.whole_operator().await;
    propose(&shop).await;
    shop.report("a", 1, "Staged").await;
    shop.report("a", 1, "Withdrawn").await;
    shop.report("b", 1, "Staged").await;
    shop.shows("Ready", "1 of 2 pods accepted it");
    assert_eq!(
        shop.status("web")["pods"]["summary"],
        "2/2 (1 in an unknown state)"
    );
    shop.report("a", 1, "Staged").await;
    assert_eq!(shop.published(), "r2 x: 2");
}
