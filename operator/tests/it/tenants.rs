//! The whole operator in virtual time, beside namespaces that are slow, large or busy.

use std::{future::pending, time::Duration};

use http::Method;
use quorate_coordination::{KubeNamespace, Lock, Mode, Process, Session};
use quorate_operator::Settings;
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

fn configs(namespace: &str) -> String {
    format!("/apis/quorate.io/v1alpha1/namespaces/{namespace}/distributedconfigs")
}

fn stored(server: &ApiServer, key: &str) -> Value {
    let (namespace, name) = key.split_once('/').unwrap();
    server
        .get(&format!("{}/{name}", configs(namespace)))
        .unwrap_or_default()
}

/// Creates or changes a config with one layer.
fn apply(server: &ApiServer, key: &str, mut layer: Value) {
    let (namespace, name) = key.split_once('/').unwrap();
    let old = stored(server, key);
    let generation = old["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
    layer["name"] = json!("a");
    let config = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": name, "namespace": namespace, "generation": generation},
        "spec": {"layers": [layer], "files": [{"path": "a.json"}],
            "selector": {"matchLabels": {"app": name}}, "rollout": {"strategy": "Immediate"}},
        "status": old["status"],
    });
    server.put(&configs(namespace), config);
}

fn inline(bytes: usize) -> Value {
    json!({"inline": {"x": "x".repeat(bytes)}})
}

/// Waits until a config's generation has this reason. Returns the message.
async fn reason(server: &ApiServer, key: &str, reason: &str) -> String {
    for _ in 0..5000 {
        let config = stored(server, key);
        let ready = &config["status"]["conditions"][0];
        if ready["reason"] == reason
            && ready["observedGeneration"] == config["metadata"]["generation"]
        {
            return ready["message"].to_string();
        }
        sleep(Duration::from_millis(1)).await;
    }
    panic!("{key} is not {reason}: {}", stored(server, key)["status"]);
}

/// Runs a test beside an operator for the namespaces shop and t0 to t9.
async fn with_operator(
    server: &ApiServer,
    budget_mib: Option<u16>,
    test: impl Future<Output = ()>,
) {
    let namespaces = (0..10).map(|number| format!("t{number}"));
    let settings = Settings {
        namespaces: namespaces.chain(["shop".to_owned()]).collect(),
        namespace_budget_mib: budget_mib,
        ..Settings::default()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let operator = quorate_operator::run(server.client(), settings, listener, pending());
    tokio::select! {
        ended = Box::pin(operator) => panic!("the operator ended: {ended:?}"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_webhook_delays_no_other_namespace() {
    for namespaces in [1, 10] {
        let server = ApiServer::default();
        server.inject_faults(|call| {
            let hangs = call.method != Method::GET && call.path.contains("/namespaces/t");
            hangs.then_some(Fault::Ignored)
        });
        for number in 0..1000 {
            apply(
                &server,
                &format!("t{}/c{number}", number % namespaces),
                inline(1),
            );
        }
        with_operator(&server, None, async {
            let mut longest = Duration::ZERO;
            for sample in 0..100 {
                let start = Instant::now();
                apply(&server, "shop/web", inline(sample));
                reason(&server, "shop/web", "Published").await;
                longest = longest.max(start.elapsed());
                sleep(Duration::from_millis(499)).await;
            }
            println!("{namespaces} hanging namespaces: at most {longest:?}");
            assert!(longest <= Duration::from_millis(50), "{longest:?}");
        })
        .await;
        // The control: the others were tried, and did hang.
        assert!(server.calls("get c") >= 8 && server.under("/t0/secrets").is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_serves_changes_first_and_shares_lists() {
    let server = ApiServer::default();
    for number in 0..100 {
        apply(&server, &format!("shop/c{number}"), inline(1));
    }
    with_operator(&server, None, sleep(Duration::from_secs(10))).await;
    apply(&server, "shop/c99", inline(2));
    let (calls, lists) = (server.log().len(), server.calls("list secrets"));
    with_operator(&server, None, sleep(Duration::from_secs(10))).await;
    let log = server.log().split_off(calls);
    let first = log.iter().find(|call| call.ends_with(".quorate"));
    assert_eq!(first.unwrap(), "get c99.quorate");
    // Each of the 11 namespaces has one list for its watch. All configs share those of versions,
    // heads and logs, and the change has one of its own.
    assert_eq!(server.calls("list secrets") - lists, 11 + 3 + 1);
    let history = |key| {
        stored(&server, key)["status"]["history"]
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!((history("shop/c50"), history("shop/c99")), (1, 2));
    assert_eq!(log.iter().filter(|call| *call == "post secrets").count(), 1);
}

#[tokio::test(start_paused = true)]
async fn configs_beyond_the_budget_wait_for_room() {
    let server = ApiServer::default();
    apply(&server, "t0/a", inline(700_000));
    apply(&server, "t0/b", inline(1));
    apply(
        &server,
        "t0/user",
        json!({"configRef": {"name": "b", "optional": true}}),
    );
    with_operator(&server, Some(1), async {
        reason(&server, "t0/user", "Published").await;
        let heads = server.under("/t0/secrets/");
        apply(&server, "t0/b", inline(400_000));
        apply(&server, "shop/b", inline(400_000));
        assert!(
            reason(&server, "t0/b", "OverBudget")
                .await
                .contains("more than 1 MiB")
        );
        reason(&server, "shop/b", "Published").await;
        // The optional layer is not dropped.
        assert!(
            reason(&server, "t0/user", "SourceInvalid")
                .await
                .contains("does not read it")
        );
        let writes = server.calls("put ");
        sleep(Duration::from_secs(60)).await;
        assert!(server.calls("put ") == writes && server.under("/t0/secrets/") == heads);

        server.remove(&format!("{}/a", configs("t0")));
        for key in ["t0/b", "t0/user"] {
            reason(&server, key, "Published").await;
            let path = key.replace("t0", &configs("t0"));
            assert_eq!(server.get(&path).unwrap()["status"]["revision"], 2);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_sources_of_a_config_are_bounded() {
    let server = ApiServer::default();
    apply(
        &server,
        "shop/web",
        json!({"configMapRef": {"name": "m", "key": "a.json"}}),
    );
    with_operator(&server, Some(1), async {
        for (bytes, expected) in [(300_000, "OverBudget"), (200_000, "Published")] {
            let map = json!({"metadata": {"name": "m", "namespace": "shop"},
                "data": {"a.json": "{}", "ballast": "x".repeat(bytes)}});
            server.put("/api/v1/namespaces/shop/configmaps", map);
            reason(&server, "shop/web", expected).await;
        }
    })
    .await;
}

/// Starts a pod of shop/web that reports revision 1. Both objects have this time.
fn start_pod(server: &ApiServer, name: &str, time: &str) {
    let metadata = json!({"name": name, "namespace": "shop", "uid": name,
        "labels": {"app": "web", "quorate.io/config": "web"}});
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": time});
    let pod = json!({"metadata": metadata, "spec": {}, "status": {"conditions": [ready]}});
    server.put("/api/v1/namespaces/shop/pods", pod);
    let report = json!({"metadata": metadata, "spec": {
        "config": "web", "pod": name, "podUID": name, "state": "Applied", "since": time,
        "revision": 1, "runningRevision": 1, "hash": stored(server, "shop/web")["status"]["hash"],
    }});
    server.put(
        "/apis/quorate.io/v1alpha1/namespaces/shop/configreplicas",
        report,
    );
}

#[tokio::test(start_paused = true)]
async fn new_pods_cause_one_list_a_second() {
    let server = ApiServer::default();
    apply(&server, "shop/web", inline(1));
    with_operator(&server, None, async {
        reason(&server, "shop/web", "Published").await;
        let before = server.calls("list pods");
        for number in 0..200 {
            start_pod(
                &server,
                &format!("p{number}"),
                "2026-01-01T00:00:00.000000Z",
            );
            sleep(Duration::from_millis(50)).await;
        }
        sleep(Duration::from_secs(2)).await;
        let lists = server.calls("list pods") - before;
        assert!(lists <= 12, "{lists} lists in 12 s");
        assert_eq!(
            stored(&server, "shop/web")["status"]["pods"]["desired"],
            200
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unreadable_objects_stop_no_other() {
    let server = ApiServer::default();
    start_pod(&server, "odd", "2026-01-01T00:00:00+99:99");
    apply(&server, "shop/odd", json!({"configRef": 17}));
    let deep = (0..110).fold(json!(1), |inner, _| json!({"a": inner}));
    apply(&server, "shop/deep", json!({"inline": deep}));
    with_operator(&server, None, async {
        for bytes in [1, 2] {
            apply(&server, "shop/web", inline(bytes));
            reason(&server, "shop/web", "Published").await;
        }
        assert_eq!(stored(&server, "shop/web")["status"]["pods"]["desired"], 1);
        reason(&server, "shop/odd", "Unsupported").await;
        let status = stored(&server, "shop/deep")["status"].to_string();
        assert!(status.contains("it is nested deeper"), "{status}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn slow_probes_delay_no_other_namespace() {
    let server = ApiServer::default();
    server.inject_faults(|call| {
        (call.method == Method::PUT && call.path.contains("/t0/")).then_some(Fault::Ignored)
    });
    let create = |namespace: &str, number: u8| {
        let object = json!({"metadata": {"name": format!("q{number}"), "namespace": namespace},
            "spec": {"members": [{"name": "a", "self": true}]}});
        server.put(
            &format!("/apis/quorate.io/v1alpha1/namespaces/{namespace}/clusterquorums"),
            object,
        );
    };
    for number in 0..100 {
        create("t0", number);
    }
    with_operator(&server, None, async {
        sleep(Duration::from_secs(1)).await;
        create("shop", 0);
        sleep(Duration::from_secs(6)).await;
    })
    .await;
    assert!(server.under("/shop/clusterquorums/")[0]["status"].is_object());
    assert_eq!(server.calls("put q"), 4 + 1);
}

#[tokio::test(start_paused = true)]
async fn hanging_releases_delay_no_other_namespace() {
    let server = ApiServer::default();
    let node = json!({"metadata": {"name": "n"},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    server.put("/api/v1/nodes", node);
    let mut session = Session::new("job").unwrap();
    session.process = Some(Process::of_pod("job".into(), "u".into(), None));
    let lock = |namespace, number: u8| {
        let namespace = KubeNamespace::new(server.client(), namespace);
        Lock::on_lease(
            &namespace,
            &format!("l{number}"),
            session.clone(),
            Duration::from_secs(3600),
        )
        .unwrap()
    };
    let locks: Vec<_> = (0..40)
        .map(|number| lock(if number == 0 { "shop" } else { "t1" }, number))
        .collect();
    let _held =
        futures::future::try_join_all(locks.iter().map(|lock| lock.acquire(Mode::Exclusive, None)))
            .await
            .unwrap();
    server.inject_faults(|call| {
        (call.method == Method::PUT && call.path.contains("/t1/")).then_some(Fault::Ignored)
    });
    with_operator(&server, None, async {
        for namespace in ["t1", "shop"] {
            sleep(Duration::from_secs(3)).await;
            let ended = json!({"metadata": {"name": "job", "namespace": namespace, "uid": "u"},
                "spec": {"nodeName": "n", "containers": []}, "status": {"phase": "Failed"}});
            server.put(&format!("/api/v1/namespaces/{namespace}/pods"), ended);
        }
        sleep(Duration::from_secs(1)).await;
    })
    .await;
    let holder = |path| server.under(path)[0]["spec"]["holderIdentity"].to_string();
    assert!(holder("/t1/leases/").contains("job") && !holder("/shop/leases/").contains("job"));
}
