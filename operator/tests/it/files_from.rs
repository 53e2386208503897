//! `spec.filesFrom` and compression, with whole operators in virtual time.

use std::time::Duration;

use quorate_crds::names;
use quorate_judge::Key;
use quorate_operator::{Settings, controller::reconcile::run};
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::support::{
    Server,
    shop::{CONFIGS, HEAD, PODS, REPLICAS, Shop, pass},
};

fn maps(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/configmaps")
}

fn board(shop: &Shop, namespace: &str, name: &str, text: &str) {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"b.json": text},
        "metadata": {"name": name, "namespace": namespace, "labels": {"board": "1"}}});
    shop.api.put(&maps(namespace), map);
}

fn boards(namespaces: &[&str]) -> Value {
    json!([{"configMaps": {"selector": {"matchLabels": {"board": "1"}}, "namespaces": namespaces}}])
}

async fn shop_with(api: ApiServer, files_from: Value) -> Shop {
    let shop = Shop { api };
    shop.create("web", &json!({}));
    let spec = json!({"filesFrom": files_from, "selector": {"matchLabels": {"app": "web"}}});
    shop.change("web", |old| *old = spec).await;
    shop
}

fn granting(collector: &str) -> Settings {
    Settings {
        collectors: vec![collector.parse().unwrap()],
        ..Settings::default()
    }
}

/// The published files, as `PATH=TEXT`.
fn files(shop: &Shop) -> String {
    let files = shop.head().bundle.files;
    let files = files
        .iter()
        .map(|(path, of)| format!("{path}={:.9}", String::from_utf8_lossy(&of.bytes)));
    files.collect::<Vec<_>>().join(" ")
}

#[tokio::test(start_paused = true)]
async fn keys_come_and_go_with_their_config_map() {
    let items =
        json!([{"configMapRef": {"name": "m"}}, {"configMapRef": {"name": "o", "optional": true}}]);
    let shop = shop_with(ApiServer::default(), items).await;
    board(&shop, "shop", "m", "1");
    shop.api.put(
        &maps("shop"),
        json!({"metadata": {"name": "o", "namespace": "shop"}, "data": {"o": "2"}}),
    );
    let _operator = shop.operator().await;
    shop.api.edit(&(maps("shop") + "/m"), |map| {
        map["data"] = json!({"second": "x"});
    });
    pass(1).await;
    assert_eq!(files(&shop), "o=2 second=x");
    shop.api.remove(&(maps("shop") + "/o"));
    pass(5).await;
    assert_eq!(files(&shop), "o=2 second=x", "it may be created again");
    pass(10).await;
    assert_eq!(files(&shop), "second=x");
}

#[tokio::test(start_paused = true)]
async fn files_follow_labels_in_batches() {
    let shop = shop_with(ApiServer::default(), boards(&["*"])).await;
    board(&shop, "a", "m", "1");
    let _operator = shop.operator_with(granting("shop:board")).await;
    // From here on, a change must not cost a list of all teams.
    shop.api.inject_faults(|call| {
        (call.name == "list configmaps" && !call.query.contains("metadata.name"))
            .then_some(Fault::Status(500))
    });
    for (namespace, text) in [("b", "2"), ("c", "1"), ("c", "2")] {
        board(&shop, namespace, "m", text);
        sleep(Duration::from_millis(10)).await;
        assert_eq!(files(&shop), "a_m_b.json=1 b_m_b.json=2");
        // A run for another reason does not split the batch.
        shop.api.edit(&format!("{CONFIGS}/web"), |config| {
            config["spec"]["revisionHistoryLimit"] = json!(7 + text.parse::<u8>().unwrap());
        });
        sleep(Duration::from_millis(200)).await;
    }
    pass(3).await;
    assert_eq!(files(&shop), "a_m_b.json=1 b_m_b.json=2 c_m_b.json=2");
    assert_eq!((shop.head().revision, shop.api.calls("get m")), (3, 3));

    // A ConfigMap that is replaced never loses its files.
    shop.api.remove(&(maps("c") + "/m"));
    sleep(Duration::from_millis(200)).await;
    board(&shop, "c", "m", "2");
    pass(3).await;
    assert_eq!(shop.head().revision, 3);

    let lists = shop.api.calls("list configmaps");
    shop.api.put(
        &maps("a"),
        json!({"metadata": {"name": "other", "namespace": "a"}}),
    );
    shop.change("web", |spec| spec["revisionHistoryLimit"] = json!(5))
        .await;
    assert_eq!(shop.api.calls("list configmaps"), lists);

    shop.api.edit(&(maps("a") + "/m"), |map| {
        map["metadata"]["labels"] = json!({});
    });
    pass(3).await;
    assert_eq!(files(&shop), "b_m_b.json=2 c_m_b.json=2");
    shop.api.remove(&(maps("b") + "/m"));
    pass(3).await;
    assert_eq!(files(&shop), "c_m_b.json=2");
}

#[tokio::test(start_paused = true)]
async fn a_list_may_take_longer_than_one_call() {
    let shop = shop_with(ApiServer::default(), boards(&["*"])).await;
    for n in 0..251 {
        board(&shop, "large", &format!("m{n}"), "1");
    }
    // Each of the two pages takes 7 s, as if the team had large annotations.
    let mut asked = 0;
    shop.api.inject_faults(move |call| {
        let is_page = call.name == "list configmaps" && call.query.contains("board");
        asked += u32::from(is_page);
        (is_page && asked % 8 != 0).then_some(Fault::Held)
    });
    let _operator = shop.operator_with(granting("shop:board")).await;
    pass(10).await;
    assert_eq!(shop.api.get(HEAD), None, "the list is not slow");
    pass(50).await;
    assert_eq!(shop.head().bundle.files.len(), 251);
}

#[tokio::test(start_paused = true)]
async fn other_namespaces_need_a_grant_for_the_label() {
    let not_in =
        json!({"matchExpressions": [{"key": "board", "operator": "NotIn", "values": ["2"]}]});
    for (grant, selector, is_allowed) in [
        ("shop:board", None, true),
        ("shop:rules", None, false),
        ("other:board", None, false),
        ("shop:board", Some(not_in), false),
    ] {
        let mut items = boards(&["a"]);
        if let Some(selector) = selector {
            items[0]["configMaps"]["selector"] = selector;
        }
        let shop = shop_with(ApiServer::default(), items).await;
        board(&shop, "a", "m", "1");
        let _operator = shop.operator_with(granting(grant)).await;
        shop.shows(
            "Ready",
            if is_allowed {
                "True"
            } else {
                "ReferenceDenied"
            },
        );
        assert_eq!(shop.api.calls("get m") > 0, is_allowed, "{grant}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_list_removes_no_file() {
    for fault in [Fault::Status(403), Fault::Status(500), Fault::Reset] {
        let shop = shop_with(ApiServer::default(), boards(&["a", "b"])).await;
        board(&shop, "a", "m", "1");
        board(&shop, "b", "m", "1");
        drop(shop.operator_with(granting("shop:board")).await);
        shop.api
            .inject_faults(move |call| (call.path == maps("b")).then_some(fault));
        board(&shop, "a", "m", "2");
        let _operator = shop.operator_with(granting("shop:board")).await;
        pass(30).await;
        assert_eq!(files(&shop), "a_m_b.json=1 b_m_b.json=1");
        shop.shows("Ready", "list the ConfigMaps with \"board=1\" in b");
        shop.api.inject_faults(|_| None);
        pass(300).await;
        assert_eq!(files(&shop), "a_m_b.json=2 b_m_b.json=1");
    }
}

#[tokio::test(start_paused = true)]
async fn a_bad_huge_or_crowded_team_stops_no_other() {
    let shop = shop_with(ApiServer::default(), boards(&["*"])).await;
    for namespace in ["bad", "crowded", "good", "huge"] {
        board(&shop, namespace, "m", "1");
    }
    let settings = || Settings {
        namespace_budget_mib: Some(4),
        ..granting("shop:board")
    };
    let operator = shop.operator_with(settings()).await;
    board(&shop, "bad", "m", "{");
    for n in 0..512 {
        board(&shop, "crowded", &format!("c{n}"), "2");
    }
    for n in 0..12 {
        board(&shop, "huge", &format!("x{n}"), &"2".repeat(600_000));
    }
    board(&shop, "good", "m", "2");
    pass(5).await;
    let expected = "bad_m_b.json=1 crowded_m_b.json=1 good_m_b.json=2 huge_m_b.json=1";
    assert_eq!(files(&shop), expected);
    shop.shows("Ready", "True");
    let warnings = shop.status("web")["warnings"].to_string();
    for name in ["bad/m", "crowded/*", "huge/x0"] {
        assert!(
            warnings.contains(&format!("{name} is held back")),
            "{warnings}"
        );
    }
    assert!(shop.api.calls("get x") < 12 && shop.api.calls("get c") == 0);

    // The files are kept by the stored revisions, not by the operator's memory.
    drop(operator);
    shop.api.remove(HEAD);
    let _operator = shop.operator_with(settings()).await;
    assert_eq!(files(&shop), expected);
    board(&shop, "bad", "m", "3");
    pass(5).await;
    assert!(files(&shop).starts_with("bad_m_b.json=3 crowded"));
}

#[tokio::test(start_paused = true)]
async fn a_lagging_operator_removes_no_selected_file() {
    let key = Key {
        namespace: "shop".into(),
        name: "web".into(),
    };
    for (keeps_cause, expected) in [(true, 2), (false, 1)] {
        let server = Server::default();
        let shop = shop_with((*server).clone(), boards(&[])).await;
        board(&shop, "shop", "m", "1");
        let lagging = server.operator(&[]);
        run(&lagging, &key).await.unwrap();
        let old = server.get(HEAD).unwrap()["metadata"]["annotations"][names::CAUSE].take();
        board(&shop, "shop", "n", "1");
        run(&server.operator(&[]), &key).await.unwrap();
        // Only the selection tells the two views apart.
        server.edit(HEAD, |head| {
            let cause = &mut head["metadata"]["annotations"][names::CAUSE];
            let [mut mixed, new] = [&old, &*cause]
                .map(|text| serde_json::from_str::<Value>(text.as_str().unwrap()).unwrap());
            if keeps_cause {
                mixed["SelectedConfigMaps shop/web"] = new["SelectedConfigMaps shop/web"].clone();
            }
            *cause = mixed.to_string().into();
        });
        lagging.store.invalidate_head(&key);
        run(&lagging, &key).await.unwrap();
        assert_eq!(shop.head().bundle.files.len(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_config_that_selects_can_be_waited_for() {
    let shop = shop_with(ApiServer::default(), boards(&[])).await;
    board(&shop, "shop", "m", "1");
    shop.create("user", &json!({}));
    let layers = json!([{"name": "a", "configRef": {"name": "web", "waitForRollout": true}}]);
    shop.change("user", |spec| spec["layers"] = layers).await;
    let _operator = shop.operator().await;
    assert!(shop.condition("user", "Ready").starts_with("True"));
}

#[tokio::test(start_paused = true)]
async fn compression_waits_for_pods_that_cannot_read_it() {
    let shop = shop_with(ApiServer::default(), boards(&[])).await;
    shop.change("web", |spec| {
        spec["compression"] = json!("Gzip");
        spec["rollout"] = json!({"strategy": "Immediate"});
    })
    .await;
    board(&shop, "shop", "m", &"1".repeat(600_000));
    let _operator = shop.operator().await;
    for pod in ["old", "plain"] {
        shop.pod(pod, "web");
    }
    shop.api.edit(&format!("{PODS}/plain"), |pod| {
        pod["spec"]["volumes"] = json!([{"name": "a", "secret": {"secretName": "web.quorate"}}]);
    });
    shop.report("old", 1, "Applied").await;
    shop.shows("Ready", "True");
    board(&shop, "shop", "n", &"2".repeat(600_000));
    pass(3).await;
    shop.shows("Ready", "current image): old");
    shop.shows("Ready", "give them a sidecar): plain");

    shop.api.edit(&format!("{REPLICAS}/web.old"), |report| {
        report["spec"]["features"] = json!(["gzip"]);
    });
    pass(3).await;
    assert_eq!(shop.head().revision, 1);
    shop.api.remove(&format!("{PODS}/plain"));
    pass(35).await;
    assert!(shop.head().bundle.is_compressed());
}
