//! The first reconciles after a start or a fail-over: their order, their calls, and what they
//! trust.

use std::time::Duration;

use quorate_crds::{head::Head, names};
use quorate_operator::{Settings, controller::leader::Election};
use quorate_testing::api_server::{Call, Fault};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::shop::{CONFIGS, HEAD, SECRETS, Shop, pass};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop";
const OTHERS: usize = 40;
const TTL: u64 = 15;

type Running = JoinSet<anyhow::Result<()>>;

fn put_map(shop: &Shop, name: &str, value: &str) {
    let map = json!({"metadata": {"name": name, "namespace": "shop"}, "data": {"x": value}});
    shop.api.put(MAPS, map);
}

async fn replica(shop: &Shop, identity: &str) -> Running {
    let election = Election {
        namespace: "shop".into(),
        lease: "leader".into(),
        ttl: Duration::from_secs(TTL),
        identity: identity.into(),
        process: None,
        signs: false,
    };
    shop.operator_with(settings(Some(election))).await
}

fn settings(election: Option<Election>) -> Settings {
    Settings {
        election,
        disable_coordination: true,
        ..Settings::default()
    }
}

/// Returns a shop and its leader. The pod of `web` runs the ConfigMap `own`. The other configs
/// come before it by name, and have a selector, so that each reconcile shows as a list of pods.
async fn shop(rollout: Value) -> (Shop, Running) {
    let shop = Shop::new();
    let names = (0..OTHERS).map(|number| format!("c{number}"));
    for (name, source) in names
        .map(|name| (name, "base"))
        .chain([("web".into(), "own")])
    {
        put_map(&shop, source, "one");
        shop.create(&name, &json!({}));
        shop.change(&name, |spec| {
            spec["layers"] = json!([{"name": "a", "configMapRef": {"name": source}}]);
            if name.len() == 2 {
                spec["access"] = json!({"serviceAccounts": ["a"]});
            }
        })
        .await;
    }
    shop.change("web", |spec| spec["rollout"] = rollout).await;
    let leader = replica(&shop, "first").await;
    shop.report("a", 1, "Applied").await;
    (shop, leader)
}

/// Replaces the leader, by a standby or by a new process. Returns the calls after `gap`, which
/// happens while nobody leads.
async fn replace(
    shop: &Shop,
    leader: Running,
    has_standby: bool,
    gap: impl FnOnce(),
) -> (Running, Vec<String>) {
    let standby = if has_standby {
        Some(replica(shop, "second").await)
    } else {
        None
    };
    drop(leader);
    gap();
    let before = shop.api.log().len();
    let next = match standby {
        Some(standby) => standby,
        None => shop.operator_with(settings(None)).await,
    };
    pass(2 * TTL).await;
    (next, calls_since(shop, before))
}

fn calls_since(shop: &Shop, before: usize) -> Vec<String> {
    let mut calls = shop.api.log().split_off(before);
    let by_the_clock = ["leader", "leases", "watch", "clusterquorums"];
    calls.retain(|call| !by_the_clock.iter().any(|part| call.contains(part)));
    calls
}

async fn calls_of_a_change(shop: &Shop) -> Vec<String> {
    // The other configs are new and have no pods, so they list them again after half a minute.
    pass(2).await;
    let before = shop.api.log().len();
    put_map(shop, "own", "two");
    pass(1).await;
    calls_since(shop, before)
}

fn count(calls: &[String], start: &str) -> usize {
    calls.iter().filter(|call| call.starts_with(start)).count()
}

/// The lists of pods before the first write for `web`.
fn runs_before_web(calls: &[String]) -> usize {
    let writes = ["put web", "patch web", "post secrets"];
    let first = calls
        .iter()
        .position(|call| writes.iter().any(|write| call.starts_with(write)));
    count(&calls[..first.expect("no write")], "list pods")
}

fn stall_watches(shop: &Shop, kinds: &'static [&str]) {
    shop.api.inject_faults(|call| {
        let is_stalled = call.is_watch() && kinds.iter().any(|kind| call.name.ends_with(kind));
        is_stalled.then_some(Fault::Stalled)
    });
}

#[tokio::test(start_paused = true)]
async fn urgent_configs_come_first() {
    let cases = [
        "canary",
        "bake time",
        "rejection",
        "source",
        "older status",
        "lost head",
        "observation",
        "control",
    ];
    let fail_overs = [("canary", true), ("source", true)];
    for (case, has_standby) in cases
        .map(|case| (case, false))
        .into_iter()
        .chain(fail_overs)
    {
        let rollout = match case {
            "canary" => json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "5m"}]}),
            _ => json!({"strategy": "Immediate"}),
        };
        let (shop, leader) = shop(rollout).await;
        if case == "bake time" {
            shop.change("web", |spec| {
                spec["rollout"] = json!({"strategy": "Immediate", "bakeTime": "5m"});
            })
            .await;
        }
        put_map(&shop, "own", "two");
        pass(3).await;
        let end_observation = || {
            shop.api.edit(&format!("{CONFIGS}/web"), |web| {
                web["status"]["history"][0]["time"] = json!("2026-01-01T00:00:00Z");
            });
        };
        let disturb = || match case {
            "rejection" => shop.put_report("a", 1, "Rejected"),
            "source" => put_map(&shop, "own", "three"),
            "older status" => {
                put_map(&shop, "own", "three");
                shop.api.edit(&format!("{CONFIGS}/web"), |web| {
                    web["status"]["observedSources"] = json!({});
                });
            }
            "lost head" => shop.api.remove(HEAD),
            _ => shop.put_report("a", 2, "Applied"),
        };
        let gap = || {
            if case != "observation" {
                end_observation();
            }
            disturb();
        };
        let (_next, calls) = replace(&shop, leader, has_standby, gap).await;
        let runs = runs_before_web(&calls);
        assert_eq!(
            runs < OTHERS / 2,
            case != "control",
            "{case}, standby {has_standby}: {runs}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_canary_is_followed_while_first_runs_wait() {
    let (shop, leader) =
        shop(json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "5m"}]})).await;
    put_map(&shop, "own", "two");
    pass(3).await;
    let hangs = |call: &Call| call.query.contains("app%3Dc").then_some(Fault::Held);
    let (_next, _) = replace(&shop, leader, false, || shop.api.inject_faults(hangs)).await;
    // Only a timer finds this pod.
    shop.pod("b", "web");
    pass(12).await;
    assert_eq!(shop.status("web")["pods"]["desired"], 2);
}

#[tokio::test(start_paused = true)]
async fn unchanged_configs_only_list_their_pods() {
    for has_standby in [false, true] {
        let (shop, leader) = shop(json!({"strategy": "Immediate"})).await;
        let (_next, calls) = replace(&shop, leader, has_standby, || {}).await;
        let pods = count(&calls, "list pods");
        assert!(
            pods > OTHERS && calls.len() - pods < OTHERS / 2,
            "{calls:?}"
        );
        // The sources, which a standby has already.
        assert_eq!(count(&calls, "get") == 0, has_standby, "{calls:?}");
        assert_eq!(
            count(&calls, "get c") + count(&calls, "get web") + count(&calls, "p"),
            0,
            "{calls:?}"
        );

        assert_eq!(
            calls_of_a_change(&shop).await[..2],
            ["get own", "put web.quorate"]
        );
        assert_eq!(shop.head().last_good, Some(1));
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_lists_each_config_is_read() {
    for fault in [Fault::Status(500), Fault::Ignored] {
        let (shop, leader) = shop(json!({"strategy": "Immediate"})).await;
        let fails = move |call: &Call| call.query.contains("%2Fhead").then_some(fault);
        let (_next, calls) = replace(&shop, leader, false, || shop.api.inject_faults(fails)).await;
        assert_eq!(count(&calls, "get c"), 2 * OTHERS, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_trusts_nothing_that_its_watch_missed() {
    let (shop, leader) = shop(json!({"strategy": "Immediate"})).await;
    stall_watches(&shop, &["secrets", "configmaps"]);
    let damaged = format!("{SECRETS}/c1.quorate");
    let gap = || {
        put_map(&shop, "own", "two");
        shop.api.edit(&damaged, |head| head["data"] = json!({}));
    };
    let (_next, calls) = replace(&shop, leader, true, gap).await;
    assert_eq!(shop.published(), "r2 x: two");
    let head = serde_json::from_value(shop.api.get(&damaged).unwrap()).unwrap();
    assert_eq!(Head::from_secret(&head).unwrap().revision, 2);
    // The control: what has not changed is trusted.
    assert_eq!(count(&calls, "get c2"), 0, "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn no_revision_is_assessed_by_a_lagging_watch() {
    let entry = format!("{SECRETS}/{}", names::revision_name("web", 1));
    for case in ["report", "log entry", "control"] {
        let (shop, leader) = shop(json!({"strategy": "Immediate"})).await;
        stall_watches(&shop, &["secrets", "configreplicas"]);
        let gap = || match case {
            "report" => shop.put_report("a", 1, "Rejected"),
            "log entry" => shop.api.remove(&entry),
            _ => {}
        };
        let (_next, _) = replace(&shop, leader, true, gap).await;
        // Only an assessment of this config alone finds the loss, and has the entry written again.
        assert!(shop.api.get(&entry).is_some(), "{case}");
        let calls = calls_of_a_change(&shop).await;
        assert_eq!(
            calls[1] == "put web.quorate",
            case != "report",
            "{case}: {calls:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn access_that_changed_in_the_gap_is_repaired() {
    let (shop, leader) = shop(json!({"strategy": "Immediate"})).await;
    let [lost, widened, revoked] = ["roles/c1", "rolebindings/c2", "rolebindings/c3"]
        .map(|name| format!("{RBAC}/{name}.quorate"));
    let gap = || {
        shop.api.remove(&lost);
        shop.api.edit(&widened, |binding| {
            binding["subjects"][0]["name"] = json!("other");
        });
        shop.api.edit(&revoked, |binding| {
            binding["metadata"]["labels"] = json!({});
        });
        shop.api.remove(&format!("{RBAC}/roles/c3.quorate"));
        shop.api.edit(&format!("{CONFIGS}/c3"), |config| {
            config["spec"]["access"] = json!({});
        });
    };
    let (_next, calls) = replace(&shop, leader, false, gap).await;
    assert!(shop.api.get(&lost).is_some() && shop.api.get(&revoked).is_none());
    assert_eq!(shop.api.get(&widened).unwrap()["subjects"][0]["name"], "a");
    assert_eq!(count(&calls, "get c4"), 0, "{calls:?}");
}
