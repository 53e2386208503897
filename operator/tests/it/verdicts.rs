//! What outlasts a leader, what `watch` waits for, and what people are told. The health of pods
//! needs a wall clock in virtual time, so the simulator has the verdicts themselves.

use std::time::Duration;

use axum::{Router, routing::post};
use quorate_crds::names;
use quorate_operator::Settings;
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::mpsc, time::timeout};

use crate::support::shop::{CONFIGS, PODS, REPLICAS, Shop, pass};

#[tokio::test(start_paused = true)]
async fn a_change_stays_pending_until_a_pod_has_judged_it() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    let pending = || shop.status("web")["pods"]["pending"].clone();
    shop.report("a", 1, "Applied").await;
    shop.api.edit(&format!("{PODS}/a"), |pod| {
        pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    });
    shop.set(2).await;
    pass(100).await;
    assert_eq!(pending(), 1, "the only pod ends");
    shop.api.remove(&format!("{PODS}/a"));
    shop.api.remove(&format!("{REPLICAS}/web.a"));
    pass(3).await;
    assert_eq!(pending(), 1, "its successor is about to be created");
    pass(30).await;
    assert_eq!(pending(), Value::Null, "the workload was scaled to zero");
    shop.pod("b", "web");
    shop.api.edit(&format!("{PODS}/b"), |pod| {
        pod["metadata"]["annotations"] = json!({names::LABEL_CONFIG: "web"});
        pod["spec"]["initContainers"] = json!([{"name": "quorate-sidecar"}]);
        pod["status"] = json!({"phase": "Pending"});
    });
    pass(330).await;
    assert_eq!(pending(), 1, "a pod starts");
    shop.report("b", 2, "Applied").await;
    assert_eq!(pending(), Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_goes_on_counting_the_failures_of_a_gate() {
    for (shown, published) in [(2, "r3 x: 1"), (0, "r2 x: 2")] {
        let shop = Shop::new();
        // The Secret does not exist, so each check fails at once.
        let gate = json!({
            "name": "up", "http": {"url": "https://127.0.0.1/"}, "secretRef": {"name": "absent"},
            "failureLimit": 2,
        });
        let rollout = json!({"strategy": "Immediate", "bakeTime": "1h", "gates": [gate]});
        shop.change("web", |spec| spec["rollout"] = rollout).await;
        let operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        shop.set(2).await;
        drop(operator);
        pass(1).await;
        shop.api.edit(&format!("{CONFIGS}/web"), |config| {
            let gate = &mut config["status"]["gates"][0];
            assert_eq!(gate["failures"], 1);
            (gate["failures"], gate["checkedAt"]) = (json!(shown), json!("2100-01-01T00:00:00Z"));
        });
        let _operator = shop.operator().await;
        assert_eq!(shop.published(), published);
    }
}

#[tokio::test(start_paused = true)]
async fn the_successors_of_a_bare_canary_pod_check_its_change_again() {
    for (by, is_tried) in [("Check", true), ("ReloadHook", false)] {
        let shop = Shop::new();
        let map = json!({"metadata": {"name": "m", "namespace": "shop"}, "data": {"k": "v"}});
        shop.api.put("/api/v1/namespaces/shop/configmaps", map);
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Canary"});
            spec["filesFrom"] = json!([{"configMapRef": {"name": "m"}}]);
        })
        .await;
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        shop.set(2).await;
        shop.put_report("a", 1, "Rejected");
        shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
            report["spec"]["refusedBy"] = json!(by);
        });
        pass(6).await;
        shop.shows("Ready", "RolledBack");
        shop.api.remove(&format!("{PODS}/a"));
        shop.api.remove(&format!("{REPLICAS}/web.a"));
        shop.pod("b", "web");
        shop.put_report("b", 1, "Applied");
        shop.api.edit(&format!("{REPLICAS}/web.b"), |report| {
            report["metadata"]["creationTimestamp"] = json!(jiff::Timestamp::now());
        });
        pass(6).await;
        assert_eq!(
            shop.head().rollout_state.rollout.is_some(),
            is_tried,
            "{by}"
        );
    }
}

/// In real time, since the webhook has a real socket.
#[tokio::test]
async fn a_webhook_hears_of_each_rollback_hold_and_recovery_once() {
    let (sender, mut heard) = mpsc::channel(16);
    let hear = async move |body: String| sender.send(body).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let server =
        quorate_http_server::Server::new(listener, Router::new().route("/hook", post(hear)));
    let settings = |allowed: &str| Settings {
        notify_url: url.parse().ok(),
        allowed_destinations: allowed.parse().unwrap(),
        ..vec!["shop".to_owned()].into()
    };
    let story = async {
        let mut next = async || {
            let body = timeout(Duration::from_secs(60), heard.recv()).await;
            let notice: Value = serde_json::from_str(&body.unwrap().unwrap()).unwrap();
            assert_eq!(
                (&notice["namespace"], &notice["config"]),
                (&json!("shop"), &json!("web"))
            );
            format!(
                "{} {}",
                notice["event"].as_str().unwrap(),
                notice["text"].as_str().unwrap()
            )
        };
        let shop = Shop::new();
        let invalid = json!({"rules": [{"rule": "self.x < 0"}]});
        // The guard refuses the loopback address, so this hold is never heard of.
        let guarded = shop.operator_with(settings("*")).await;
        shop.put_report("a", 1, "Applied");
        shop.change("web", |spec| spec["validation"] = invalid.clone())
            .await;
        shop.shows("Stalled", "True");
        drop(guarded);
        let operator = shop.operator_with(settings("127.0.0.1")).await;
        shop.change("web", |spec| spec["validation"] = Value::Null)
            .await;
        assert_eq!(
            next().await,
            "Recovered Quorate: shop/web: recovered: the files are up to date"
        );

        shop.set(2).await;
        shop.put_report("a", 1, "Rejected");
        shop.api.edit(&format!("{REPLICAS}/web.a"), |report| {
            report["spec"]["message"] = json!("a sidecar of any release quotes hunter2");
        });
        let told = next().await;
        let end = "pods have rejected it. `kubectl quorate status web -n shop` shows the rest.";
        assert!(told.ends_with(end) && !told.contains("hunter2"), "{told}");
        assert!(
            told.starts_with("RolledBack Quorate: shop/web: the change of /x in layer a (dcfg/web) was rolled back"),
            "{told}"
        );
        drop(operator);
        let _operator = shop.operator_with(settings("127.0.0.1")).await;
        shop.change("web", |spec| spec["validation"] = invalid)
            .await;
        let told = next().await;
        assert!(
            told.starts_with("Held Quorate: shop/web: ") && told.contains("is held back"),
            "{told}"
        );
    };
    tokio::select! {
        () = server.run() => panic!("the webhook has ended"),
        () = story => {}
    }
}
