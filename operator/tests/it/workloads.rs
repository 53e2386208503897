//! Restarts and pinned revisions, with whole operators in virtual time.

mod checks;
mod limits;
mod outdated;
mod remaps;

use quorate_crds::{WorkloadKind, names};
use quorate_testing::api_server::Fault;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::shop::{PODS, SECRETS, Shop, for_configs, pass};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/shop/deployments";
const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/shop/replicasets";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles/web.quorate";

fn pinning(revision: i64) -> Value {
    json!({"template": {"metadata": {"annotations": {names::pin("web"): revision.to_string()}}}})
}

impl Shop {
    /// Available Deployments that restart on `web` and `db`.
    fn with_deployments(names: &[&str]) -> Self {
        let shop = Self::new();
        for name in names {
            let deployment = json!({
                "metadata": {"name": name, "uid": name, "namespace": "shop", "generation": 1,
                    "annotations": {names::RESTART_ON: "web, db"}},
                "spec": {"template": {}},
                "status": {"observedGeneration": 1, "updatedReplicas": 1, "availableReplicas": 1},
            });
            shop.api.put(DEPLOYMENTS, deployment);
        }
        shop
    }

    async fn restarter(&self) -> JoinSet<anyhow::Result<()>> {
        let mut settings = for_configs();
        // Argo is not installed.
        settings.workload_kinds = vec![WorkloadKind::Deployment, WorkloadKind::Rollout];
        self.operator_with(settings).await
    }

    /// Publishes, and lets the settle time pass.
    async fn settle(&self, x: i64) {
        self.set(x).await;
        pass(5).await;
    }

    async fn becomes_available(&self, name: &str) {
        self.api.edit(&format!("{DEPLOYMENTS}/{name}"), |object| {
            object["status"]["observedGeneration"] = object["metadata"]["generation"].clone();
        });
        pass(3).await;
    }

    /// Somebody changes the Deployment `one`.
    fn choose(&self, spec: Value) {
        self.api.edit(&format!("{DEPLOYMENTS}/one"), |object| {
            object["spec"] = spec;
        });
    }

    fn replica_set(&self, revision: i64) {
        let metadata = json!({"name": format!("one-{revision}"), "namespace": "shop",
            "ownerReferences": [{"uid": "one"}]});
        self.api.put(
            REPLICA_SETS,
            json!({"metadata": metadata, "spec": pinning(revision)}),
        );
    }

    /// The state of each restart in the status, with the real pin: `one Restarted 2`.
    fn restarts(&self, config: &str) -> String {
        let status = self.status(config);
        let all = status["restarts"]
            .as_array()
            .unwrap()
            .iter()
            .map(|restart| {
                let name = restart["workload"]["name"].as_str().unwrap();
                let object = self
                    .api
                    .get(&format!("{DEPLOYMENTS}/{name}"))
                    .unwrap_or_default();
                let pin =
                    &object["spec"]["template"]["metadata"]["annotations"][names::pin(config)];
                let state = restart["state"].as_str().unwrap();
                format!("{name} {state} {}", pin.as_str().unwrap_or("-"))
            });
        all.collect::<Vec<_>>().join(", ")
    }

    fn fail(&self, name: &'static str, fault: Fault) {
        self.api
            .inject_faults(move |call| (call.name == name).then_some(fault));
    }
}

#[tokio::test(start_paused = true)]
async fn only_changed_content_restarts_a_workload() {
    let shop = Shop::with_deployments(&["one"]);
    let operator = shop.restarter().await;
    shop.change("web", |spec| spec["layers"][0]["name"] = json!("b"))
        .await;
    // A change that is taken back within the settle time.
    shop.set(2).await;
    shop.settle(1).await;
    drop(operator);
    let operator = shop.restarter().await;
    pass(900).await;
    assert_eq!(shop.restarts("web"), "one Unchanged -");
    drop(operator);
    shop.set(2).await;
    let _operator = shop.restarter().await;
    pass(5).await;
    assert_eq!(shop.restarts("web"), "one Restarting 4");
    // Such a change does not end the deadline of a restart either.
    shop.set(3).await;
    shop.settle(2).await;
    assert_eq!(shop.restarts("web"), "one Restarting 4");
}

#[tokio::test(start_paused = true)]
async fn workloads_restart_in_order_and_in_turns() {
    let shop = Shop::with_deployments(&["b", "c", "z"]);
    shop.api.edit(&format!("{DEPLOYMENTS}/z"), |z| {
        z["metadata"]["annotations"] = json!({});
    });
    let named = ["z", "gone"].map(|name| json!({"kind": "Deployment", "name": name}));
    shop.change("web", |spec| {
        spec["restart"] = json!({"maxConcurrent": 2, "workloads": named});
    })
    .await;
    drop(shop.operator().await);
    shop.shows(
        "WorkloadsRestarted",
        "set the chart's value workloads.enabled",
    );
    let _operator = shop.restarter().await;
    shop.shows("WorkloadsRestarted", "Deployment gone does not exist");
    shop.settle(2).await;
    assert_eq!(
        shop.restarts("web"),
        "z Restarting 2, gone Missing -, b Restarting 2, c Pending -"
    );
    shop.becomes_available("z").await;
    assert_eq!(
        shop.restarts("web"),
        "z Restarted 2, gone Missing -, b Restarting 2, c Restarting 2"
    );
}

#[tokio::test(start_paused = true)]
async fn configs_that_change_together_share_a_restart() {
    for (pause, patches) in [(0, 1), (10, 2)] {
        let shop = Shop::with_deployments(&["one"]);
        shop.create("db", &json!({"x": 1}));
        let _operator = shop.restarter().await;
        shop.set(2).await;
        pass(pause).await;
        shop.change("db", |spec| spec["layers"][0]["inline"]["x"] = json!(2))
            .await;
        pass(10).await;
        assert_eq!(
            ["web", "db"].map(|config| shop.restarts(config)),
            ["one Restarting 2"; 2]
        );
        assert_eq!(shop.api.calls("patch one"), patches);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_workload_rolls_the_config_back() {
    unavailable_workload(json!({"strategy": "Immediate"})).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "the nightly tests repeat the test with a vote"]
async fn an_unavailable_workload_rolls_any_strategy_back() {
    unavailable_workload(json!({"strategy": "Quorum"})).await;
}

async fn unavailable_workload(rollout: Value) {
    let shop = Shop::with_deployments(&["one", "two"]);
    shop.api.edit(&format!("{PODS}/a"), |pod| {
        pod["metadata"]["annotations"] = json!({names::pin("web"): "1"});
    });
    shop.change("web", |spec| spec["rollout"] = rollout).await;
    let _operator = shop.restarter().await;
    assert_eq!(shop.status("web")["pods"]["summary"], "0/0 (1 pinned)");
    shop.settle(2).await;
    shop.becomes_available("one").await;
    shop.becomes_available("two").await;
    pass(700).await;
    assert_eq!(shop.published(), "r2 x: 2", "control");
    // Revision 3 never proves good, so it is not what comes back.
    shop.settle(3).await;
    shop.settle(4).await;
    pass(620).await;
    assert_eq!(shop.published(), "r5 x: 2");
    shop.shows("Ready", "Deployment one was not available within 10m");
    pass(700).await;
    assert_eq!(shop.restarts("web"), "one Failed 5, two Unchanged 2");
}

#[tokio::test(start_paused = true)]
async fn a_workload_without_pods_proves_no_revision() {
    for (replicas, restored) in [(0, "r4 x: 1"), (1, "r4 x: 2")] {
        let shop = Shop::with_deployments(&["one"]);
        shop.api.remove(&format!("{PODS}/a"));
        let _operator = shop.restarter().await;
        shop.set(2).await;
        shop.choose(json!({"template": {}, "replicas": replicas}));
        pass(5).await;
        shop.becomes_available("one").await;
        shop.settle(3).await;
        pass(620).await;
        assert_eq!(shop.published(), restored);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_watch_fails_no_restart() {
    let shop = Shop::with_deployments(&["one"]);
    shop.fail("watch deployments", Fault::Stalled);
    let _operator = shop.restarter().await;
    shop.settle(2).await;
    shop.becomes_available("one").await;
    pass(700).await;
    assert_eq!(shop.restarts("web"), "one Restarted 2");
    // Nor does it hide a choice.
    shop.set(3).await;
    shop.choose(pinning(1));
    pass(60).await;
    assert_eq!(shop.restarts("web"), "one Held 1");
}

#[tokio::test(start_paused = true)]
async fn an_old_pin_in_the_cache_is_nobodys_choice() {
    let shop = Shop::with_deployments(&["one"]);
    let _operator = shop.restarter().await;
    shop.settle(2).await;
    shop.becomes_available("one").await;
    let path = format!("{DEPLOYMENTS}/one");
    let mut stale = shop.api.get(&path).unwrap();
    stale["spec"] = pinning(1);
    shop.api.replay(&path, &stale);
    shop.set(3).await;
    assert_eq!(shop.status("web")["restarts"][0]["pinned"], 2);
    pass(5).await;
    assert_eq!(shop.restarts("web"), "one Restarting 3");
}

#[tokio::test(start_paused = true)]
async fn a_replica_set_ahead_of_its_workload_is_no_undo() {
    let shop = Shop::with_deployments(&["one"]);
    shop.api.inject_faults(|call| match call.name.as_str() {
        "watch deployments" => Some(Fault::Stalled),
        "patch one" => Some(Fault::Lost),
        _ => None,
    });
    let _operator = shop.restarter().await;
    shop.set(2).await;
    pass(3).await;
    assert_eq!(shop.restarts("web"), "one Pending 2");
    shop.fail("watch deployments", Fault::Stalled);
    shop.replica_set(2);
    shop.settle(3).await;
    assert_eq!(shop.restarts("web"), "one Restarting 3");
}

#[tokio::test(start_paused = true)]
async fn an_undo_stays_until_the_content_changes() {
    // The operator ends before or after its status tells of the restart.
    for is_recorded in [true, false] {
        let shop = Shop::with_deployments(&["one"]);
        shop.choose(pinning(1));
        let operator = shop.restarter().await;
        shop.set(2).await;
        if !is_recorded {
            shop.fail("put web", Fault::Ignored);
        }
        pass(5).await;
        drop(operator);
        shop.api.inject_faults(|_| None);
        shop.replica_set(2);
        shop.choose(pinning(1));
        let _operator = shop.restarter().await;
        pass(900).await;
        assert_eq!(
            (shop.restarts("web"), shop.api.calls("patch one")),
            ("one Held 1".into(), 1)
        );
        shop.settle(3).await;
        assert_eq!(shop.restarts("web"), "one Restarting 3", "control");
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_stays_while_replica_sets_lag() {
    let shop = Shop::with_deployments(&["one"]);
    shop.choose(pinning(1));
    shop.api.inject_faults(|call| match call.name.as_str() {
        "watch replicasets" => Some(Fault::Stalled),
        "patch one" => Some(Fault::Lost),
        _ => None,
    });
    let _operator = shop.restarter().await;
    shop.settle(2).await;
    assert_eq!(shop.restarts("web"), "one Pending 2");
    shop.replica_set(2);
    shop.choose(pinning(1));
    pass(900).await;
    assert_eq!(
        (shop.restarts("web"), shop.api.calls("patch one")),
        ("one Held 1".into(), 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_list_of_own_versions_is_reported() {
    let shop = Shop::with_deployments(&["one"]);
    shop.choose(json!({"template": {}, "selector": {"matchLabels": {"app": "one"}}}));
    let _operator = shop.restarter().await;
    shop.api.inject_faults(|call| {
        call.query
            .contains("app%3Done")
            .then_some(Fault::Status(403))
    });
    shop.settle(2).await;
    shop.shows("WorkloadsRestarted", "list the versions of Deployment one");
}

#[tokio::test(start_paused = true)]
async fn a_restart_waits_for_what_it_depends_on() {
    for call in ["put out", "post secrets", "put web", "patch one"] {
        let shop = Shop::with_deployments(&["one"]);
        let output = json!([{"kind": "ConfigMap", "name": "out", "files": [{"path": "f.yaml"}]}]);
        shop.change("web", |spec| spec["outputs"] = output).await;
        let _operator = shop.restarter().await;
        shop.fail(call, Fault::Status(403));
        shop.set(2).await;
        pass(60).await;
        assert!(shop.restarts("web").ends_with(" -"), "{call}");
        // The response to the restart is lost, which must not repeat it.
        let before = shop.api.calls("patch one");
        shop.fail("patch one", Fault::Reset);
        pass(90).await;
        assert_eq!(shop.restarts("web"), "one Restarting 2", "{call}");
        assert_eq!(shop.api.calls("patch one"), before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn pinned_revisions_are_kept_and_readable() {
    let shop = Shop::new();
    shop.change("web", |spec| {
        spec["revisionHistoryLimit"] = json!(1);
        spec["access"] = json!({"serviceAccounts": ["web"]});
    })
    .await;
    shop.replica_set(1);
    let is_kept = |revision| {
        shop.api
            .get(&format!("{SECRETS}/web.quorate-r{revision}"))
            .is_some()
    };
    let rule = || shop.api.get(ROLE).unwrap()["rules"][3].clone();
    // The second operator cannot list ReplicaSets, and must assume that the pin stays.
    for x in [2, 4] {
        let _operator = shop.restarter().await;
        shop.set(x).await;
        shop.set(x + 1).await;
        assert_eq!([1, 2].map(is_kept), [true, false]);
        assert_eq!(rule()["resourceNames"], json!(["web.quorate-r1"]));
        shop.fail("list replicasets", Fault::Status(500));
    }
    shop.api.inject_faults(|_| None);
    let _operator = shop.restarter().await;
    shop.api.remove(&format!("{REPLICA_SETS}/one-1"));
    pass(3).await;
    assert_eq!((is_kept(1), rule()), (false, Value::Null));
}

#[tokio::test(start_paused = true)]
async fn workloads_beyond_the_budget_are_reported() {
    let shop = Shop::with_deployments(&["one", "huge"]);
    let (_operator, huge) = (shop.restarter().await, format!("{DEPLOYMENTS}/huge"));
    shop.api.edit(&huge, |object| {
        object["metadata"]["annotations"][names::RESTART_ON] = json!("a,".repeat(70_000));
    });
    shop.settle(2).await;
    shop.shows("WorkloadsRestarted", "more than 4 MiB");
    shop.api.remove(&huge);
    pass(1100).await;
    assert_eq!(shop.restarts("web"), "one Restarting 2");
}

#[tokio::test(start_paused = true)]
async fn a_failing_output_stops_no_rollback() {
    let shop = Shop::with_deployments(&["one"]);
    let _operator = shop.restarter().await;
    shop.change("web", |spec| {
        spec["files"] = json!([{"path": "new.env"}]);
        spec["outputs"] = json!([{"kind": "Secret", "name": "out", "variablesFrom": "new.env"}]);
    })
    .await;
    pass(630).await;
    shop.shows("OutputsWritten", "has no file new.env");
    assert_eq!(shop.restarts("web"), "one Restarting 3");
}

#[tokio::test(start_paused = true)]
async fn a_restart_waits_until_pods_may_read_its_entry() {
    let shop = Shop::with_deployments(&["one"]);
    shop.change("web", |spec| {
        spec["access"] = json!({"serviceAccounts": ["web"]});
        spec["restart"] = json!({"settleTime": "0s"});
    })
    .await;
    let _operator = shop.restarter().await;
    shop.api
        .inject_faults(|call| (call.path == ROLE).then_some(Fault::Status(500)));
    shop.settle(2).await;
    assert_eq!(shop.restarts("web"), "one Pending -");
    shop.api.inject_faults(|_| None);
    pass(10).await;
    assert_eq!(shop.restarts("web"), "one Restarting 2");
}

#[tokio::test(start_paused = true)]
async fn each_step_of_a_restart_has_one_event() {
    let shop = Shop::with_deployments(&["one"]);
    let operator = shop.restarter().await;
    shop.settle(2).await;
    drop(operator);
    let _operator = shop.restarter().await;
    shop.becomes_available("one").await;
    shop.settle(3).await;
    pass(620).await;
    shop.choose(pinning(1));
    pass(3).await;
    let mut events = shop.api.under("/events");
    events.retain(|event| event["reason"].as_str().unwrap().starts_with("Restart"));
    let mut notes: Vec<_> = events
        .iter()
        .filter_map(|event| event["note"].as_str())
        .collect();
    notes.sort_unstable();
    assert_eq!(
        notes,
        [
            "revision 2: Deployment one is available",
            "revision 2: Deployment one restarts",
            "revision 3: Deployment one restarts",
            "revision 3: Deployment one was not available in time",
            "revision 4: Deployment one keeps the revision that somebody chose",
            "revision 4: Deployment one restarts",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn the_deadline_counts_from_the_last_progress() {
    for (updated, published) in [([1, 2, 3, 4], "r2 x: 2"), ([1, 0, 1, 0], "r3 x: 1")] {
        let shop = Shop::with_deployments(&["one"]);
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Immediate", "progressDeadline": "40s"});
        })
        .await;
        let _operator = shop.restarter().await;
        shop.settle(2).await;
        for updated in updated {
            shop.api.edit(&format!("{DEPLOYMENTS}/one"), |object| {
                object["status"] = json!({"observedGeneration": object["metadata"]["generation"],
                    "replicas": 5, "updatedReplicas": updated, "availableReplicas": 4});
            });
            pass(18).await;
        }
        assert_eq!(shop.published(), published);
    }
}

#[tokio::test(start_paused = true)]
async fn a_workload_held_on_old_content_is_shown() {
    let unpinned = json!({"template": {}});
    for (spec, has_restarted, reason) in [
        (pinning(1), true, "False RestartHeld"),
        (unpinned.clone(), false, "False RestartHeld"),
        (unpinned, true, "True Delivered"),
    ] {
        let shop = Shop::with_deployments(&["one"]);
        shop.change("web", |spec| {
            spec["outputs"] = json!([{"kind": "Secret", "name": "out"}]);
        })
        .await;
        let _operator = shop.restarter().await;
        shop.settle(2).await;
        if has_restarted {
            shop.becomes_available("one").await;
        }
        shop.choose(spec);
        pass(600).await;
        shop.shows("WorkloadsRestarted", reason);
        shop.choose(pinning(2));
        pass(3).await;
        shop.shows("WorkloadsRestarted", "True Delivered");
    }
}
