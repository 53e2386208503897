//! Accidents in copied files, and sources that wait, with whole operators in virtual time.

use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_crds::names;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use crate::support::shop::{SECRETS, Shop, pass};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

async fn site(shop: &Shop, routes: &str) {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"routes.json": routes},
        "metadata": {"name": "site", "namespace": "shop"}});
    shop.api.put(MAPS, map);
    pass(8).await;
}

/// Gives the Secret `tls` a certificate that ends in this year.
async fn issue(shop: &Shop, year: i32) {
    let mut params = CertificateParams::new(["shop".to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 1, 1);
    let key = KeyPair::generate().unwrap();
    let data = json!({
        "tls.crt": STANDARD.encode(params.self_signed(&key).unwrap().pem()),
        "tls.key": STANDARD.encode(key.serialize_pem()),
    });
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": data,
        "metadata": {"name": "tls", "namespace": "shop"}});
    shop.api.put(SECRETS, secret);
    pass(8).await;
}

/// A config that copies both sources, and has these fields too.
async fn shop_with(fields: Value) -> Shop {
    let shop = Shop::new();
    site(&shop, "{}").await;
    issue(&shop, 3000).await;
    let mut spec = fields;
    spec["selector"] = json!({"matchLabels": {"app": "web"}});
    if spec["layers"].is_null() {
        spec["filesFrom"] =
            json!([{"configMapRef": {"name": "site"}}, {"secretRef": {"name": "tls"}}]);
    }
    shop.change("web", |old| *old = spec).await;
    shop
}

fn waiting(shop: &Shop) -> Value {
    shop.status("web")["waitingSources"].take()
}

#[tokio::test(start_paused = true)]
async fn an_accident_waits_until_it_is_allowed() {
    let shop = shop_with(json!({})).await;
    drop(shop.operator().await);
    site(&shop, "{\"a").await;
    let _operator = shop.operator().await;
    shop.shows("Ready", "TransitionDenied");
    shop.shows(
        "Ready",
        "key \"routes.json\" of ConfigMap shop/site: it was valid JSON",
    );
    assert_eq!(
        (shop.head().revision, waiting(&shop)),
        (1, json!(["ConfigMap shop/site"]))
    );
    site(&shop, "[]").await;
    assert_eq!((shop.head().revision, waiting(&shop)), (2, Value::Null));
    shop.shows("SourcesPublished", "absent");

    issue(&shop, 2001).await;
    shop.shows(
        "Ready",
        "Secret shop/tls: its certificate expired at 2001-01-01",
    );
    shop.shows("CertificatesValid", "absent");
    let denied = shop.status("web")["denied"].take();
    shop.command(names::ALLOW, denied.as_str().unwrap()).await;
    assert_eq!(shop.head().revision, 3);
    shop.shows(
        "CertificatesValid",
        "from Secret shop/tls expired at 2001-01-01",
    );
    issue(&shop, 3001).await;
    shop.shows("CertificatesValid", "absent");
}

#[tokio::test(start_paused = true)]
async fn a_warning_stays_with_its_revision() {
    let shop = shop_with(json!({"validation": {"accidents": "Warn"}})).await;
    let operator = shop.operator().await;
    site(&shop, "{\"a").await;
    drop(operator);
    let _operator = shop.operator().await;
    let writes = shop.api.calls("update web");
    pass(700).await;
    let warning = shop.status("web")["warnings"][0].to_string();
    assert!(warning.contains("cut off at line 1 now"), "{warning}");
    assert_eq!(
        (shop.head().revision, shop.api.calls("update web")),
        (2, writes)
    );
    site(&shop, "[]").await;
    assert_eq!(shop.status("web")["warnings"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_behind_a_typo_is_named() {
    let layers = json!([
        {"name": "site", "at": "/site", "keys": "Literal", "configMapRef": {"name": "site"}},
        {"name": "tls", "at": "/tls", "secretRef": {"name": "tls"}},
    ]);
    for mut fields in [
        json!({}),
        json!({"layers": layers, "files": [{"path": "f.yaml"}]}),
    ] {
        fields["rollout"] = json!({"strategy": "Quorum"});
        let is_copied = fields["layers"].is_null();
        let shop = shop_with(fields).await;
        let operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        site(&shop, "[\"typo\"]").await;
        assert_eq!(waiting(&shop), Value::Null, "a rollout is no wait");
        shop.report("a", 1, "Rejected").await;
        assert_eq!(waiting(&shop), json!(["ConfigMap shop/site"]));
        issue(&shop, 3001).await;
        // The renewal is tried by itself, and then together with the edit.
        for _ in 0..2 {
            shop.report("a", 1, "Rejected").await;
        }
        drop(operator);
        let _operator = shop.operator().await;
        shop.shows(
            "SourcesPublished",
            "ConfigMap shop/site, Secret shop/tls are not published",
        );
        if is_copied {
            shop.shows(
                "SourcesPublished",
                "of Secret shop/tls is valid until 3000-01-01",
            );
        }
        assert_eq!(shop.head().revision, 1, "no mixture is published");
        site(&shop, "{}").await;
        issue(&shop, 3002).await;
        shop.report("a", 1, "Staged").await;
        shop.shows("Ready", "True");
        shop.shows("SourcesPublished", "absent");
    }
}
