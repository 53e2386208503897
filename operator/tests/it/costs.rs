//! What a config costs in calls and memory, whatever else its namespace has.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use quorate_crds::{WorkloadKind, names};
use quorate_judge::{Key, observed::ObservedHead};
use quorate_operator::{Settings, controller::reconcile::run, observe::watches};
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

#[tokio::test(start_paused = true)]
async fn the_type_of_a_foreign_secret_is_cut() {
    let (server, _) = shop();
    for name in ["web.quorate", "web.quorate-next"] {
        server.put(
            SECRETS,
            json!({"metadata": {"name": name}, "type": "x".repeat(100_000)}),
        );
    }
    let operator = server.operator(&[]);
    run(&operator, &web()).await.unwrap();
    let cached = operator.store.head(&web()).1.unwrap();
    assert!(matches!(cached.observed, ObservedHead::Foreign { .. }));
    assert!(format!("{cached:?}").len() < 2000);
}

#[tokio::test(start_paused = true)]
async fn a_report_that_becomes_unreadable_is_dropped() {
    let (server, shop) = shop();
    server.inject_faults(|_| None);
    let operator = server.operator(&["shop"]);
    run(&operator, &web()).await.unwrap();
    tokio::spawn(watches::run(operator.clone()));
    shop.report("a", 1, "Applied").await;
    assert_eq!(operator.store.replicas(&web()).len(), 1);
    server.edit(&format!("{REPLICAS}/web.a"), |report| {
        report["metadata"]["managedFields"] = json!([{"time": "9999-12-31T23:59:59Z"}]);
    });
    pass(1).await;
    assert!(operator.store.replicas(&web()).is_empty());
}

#[tokio::test(start_paused = true)]
async fn copies_of_other_configs_count_as_sources() {
    let (server, shop) = shop();
    let layers = json!([{"name": "b", "configRef": {"name": "base"}}]);
    shop.change("web", |spec| spec["layers"] = layers).await;
    let lagging = server.operator(&[]);
    shop.create("base", &json!({"a": vec![json!({"a": 0}); 14_000]}));
    let error = run(&lagging, &web()).await.unwrap_err().to_string();
    assert!(error.contains("more than 8192 KiB"), "{error}");
    // An operator that holds the config needs no copy.
    run(&server.operator(&[]), &web()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn few_reports_need_no_list_of_all_pods() {
    let shop = Shop::new();
    shop.change("web", |spec| spec["selector"] = json!(null))
        .await;
    for number in 0..100 {
        shop.pod(&format!("p{number}"), "other");
    }
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.api.inject_faults(|call| {
        (call.name == "list pods" && !call.query.contains("metadata.name"))
            .then_some(Fault::Refused)
    });
    shop.api.edit(&format!("{PODS}/p1"), |pod| {
        pod["status"]["phase"] = json!("Failed");
    });
    for pod in ["p0", "p1", "gone"] {
        shop.report(pod, 1, "Applied").await;
    }
    assert_eq!(shop.status("web")["pods"]["desired"], 2);
}

#[tokio::test(start_paused = true)]
async fn no_report_during_a_list_of_pods_is_lost() {
    let shop = Shop::new();
    shop.change("web", |spec| spec["selector"] = json!(null))
        .await;
    shop.pod("b", "web");
    let _operator = shop.operator().await;
    shop.api
        .inject_faults(|call| (call.name == "list pods").then_some(Fault::Held));
    for pod in ["b", "a", "b"] {
        tokio::select! {
            () = shop.report(pod, 1, "Stale") => {}
            () = pass(1) => {}
        }
    }
    shop.api.inject_faults(|_| None);
    pass(5).await;
    assert_eq!(shop.status("web")["pods"]["desired"], 2);
}

#[tokio::test(start_paused = true)]
async fn gates_of_a_namespace_take_turns() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.api
        .inject_faults(|call| call.name.starts_with("get token").then_some(Fault::Ignored));
    let gate = |number| {
        json!({"name": format!("g{number}"), "http": {"url": "https://gate"},
        "secretRef": {"name": format!("token{number}")}})
    };
    let rollout = json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "10m"}],
        "gates": (0..8).map(gate).collect::<Vec<_>>()});
    shop.change("web", |spec| spec["rollout"] = rollout).await;
    shop.set(2).await;
    shop.report("a", 2, "Applied").await;
    assert_eq!(shop.api.calls("get token"), 4, "{}", shop.status("web"));
    pass(6).await;
    assert_eq!(shop.api.calls("get token7"), 1);
}

#[tokio::test(start_paused = true)]
async fn many_pods_get_a_window_for_their_reports() {
    for (mut rollout, window) in [
        (json!({}), 2),
        (json!({"progressDeadline": "4s"}), 1),
        (json!({"bakeTime": "4s"}), 1),
    ] {
        rollout["strategy"] = json!("Immediate");
        let shop = Shop::new();
        shop.change("web", |spec| spec["rollout"] = rollout).await;
        let _operator = shop.operator().await;
        assert_eq!(shop.head().report_window, 0);
        for pod in (0..900).map(|number| format!("p{number}")) {
            shop.pod(&pod, "web");
            shop.put_report(&pod, 1, "Applied");
        }
        shop.set(2).await;
        assert_eq!(shop.head().report_window, window);
        // No pod has reported revision 2.
        shop.set(3).await;
        assert_eq!((shop.head().revision, shop.head().report_window), (3, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn access_is_watched_or_else_polled() {
    let binding = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings/web.quorate";
    for forbidden in ["nothing", "list role", "watch role"] {
        let (shop, may_watch) = (Shop::new(), forbidden == "nothing");
        shop.api.inject_faults(move |call| {
            call.name
                .starts_with(forbidden)
                .then_some(Fault::Status(403))
        });
        let _operator = shop.operator().await;
        shop.change("web", |spec| {
            spec["access"] = json!({"serviceAccounts": ["a"]});
        })
        .await;
        pass(1000).await;
        let before = shop.api.log().len();
        pass(1000).await;
        let calls = shop.api.log().split_off(before);
        let has_read = calls.iter().any(|call| call == "get web.quorate");
        assert_eq!(has_read, !may_watch, "{calls:?}");
        shop.api.remove(binding);
        pass(2).await;
        assert_eq!(shop.api.get(binding).is_some(), may_watch);
        pass(300).await;
        assert!(shop.api.get(binding).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_config_at_rest_reads_only_pods_and_access() {
    for (has_selector, reports) in [(false, false), (false, true), (true, false), (true, true)] {
        let shop = Shop::new();
        shop.change("web", |spec| {
            spec["access"] = json!({"serviceAccounts": ["a"]});
            if !has_selector {
                spec["selector"] = json!(null);
            }
        })
        .await;
        let _operator = shop.operator().await;
        if reports {
            shop.report("a", 1, "Applied").await;
        }
        pass(600).await;
        let before = shop.api.log().len();
        pass(7200).await;
        let calls = shop.api.log().split_off(before);
        let count = |part| calls.iter().filter(|call| call.contains(part)).count();
        let case = format!("selector {has_selector}, reports {reports}");
        // Every four to five minutes.
        let most_lists = if has_selector || reports { 35 } else { 0 };
        assert!(count("list pods") <= most_lists, "{case}");
        assert_eq!(count("list configreplicas"), 0, "{case}");
        // Role and RoleBinding, once an hour.
        assert!(count("web") <= 6, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_protected_workload_costs_no_call() {
    const APPS: &str = "/apis/apps/v1/namespaces/shop";
    let shop = Shop::new();
    shop.api.remove(&format!("{CONFIGS}/web"));
    let maps = "/api/v1/namespaces/shop/configmaps";
    let map = |data| json!({"metadata": {"name": "app", "namespace": "shop"}, "data": data});
    shop.api.put(maps, map(json!({"used": "1"})));
    let variable =
        json!({"name": "A", "valueFrom": {"configMapKeyRef": {"name": "app", "key": "used"}}});
    let template = json!({"metadata": {"annotations": {names::STAMP: "0"}}, "spec": {"containers": [{"env": [variable]}]}});
    shop.api.put(
        &format!("{APPS}/deployments"),
        json!({
            "metadata": {"name": "app", "uid": "app", "namespace": "shop", "generation": 1, "annotations": {names::PROTECT: "true"}},
            "spec": {"selector": {"matchLabels": {"app": "app"}}, "template": template},
            "status": {"observedGeneration": 1, "updatedReplicas": 1, "availableReplicas": 1},
        }),
    );
    let mut settings = Settings::from(vec!["shop".to_owned()]);
    (settings.workload_kinds, settings.protect_workloads) = (vec![WorkloadKind::Deployment], true);
    settings.disable_coordination = true;
    let _operator = shop.operator_with(settings).await;
    pass(100).await;
    shop.api.edit(&format!("{maps}/app"), |map| {
        map["data"]["unused"] = json!("2");
    });
    pass(100).await;
    assert_eq!(shop.status("deployment-app")["revision"], 1);

    let calls = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&calls);
    shop.api.inject_faults(move |call| {
        seen.lock()
            .unwrap()
            .extend((!call.is_watch()).then(|| call.name.clone()));
        None
    });
    pass(1200).await;
    // These are made whatever the namespace contains. The second reads its label.
    let of_namespace = BTreeSet::from(["list clusterquorums", "list shop"].map(str::to_owned));
    assert_eq!(*calls.lock().unwrap(), of_namespace);
    // Negative control: a change is seen.
    shop.api.edit(&format!("{maps}/app"), |map| {
        map["data"]["used"] = json!("2");
    });
    pass(3).await;
    assert_ne!(*calls.lock().unwrap(), of_namespace);
}
