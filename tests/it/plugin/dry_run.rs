//! `--dry-run=server` stores nothing. The control of each command is the same without the option.

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{Ran, Running, config, grant, namespace, plugin, publish, shared, write};

/// Runs a command dry and then for real. Only the second may change what `state` returns.
#[track_caller]
fn dry_then_real(env: &TestEnv<'_>, line: &str, state: impl Fn() -> Value) -> Ran {
    let before = state();
    plugin(env, &format!("{line} --dry-run=server")).says(0, "server dry run");
    assert_eq!(state(), before, "{line}");
    let real = plugin(env, line);
    assert_ne!(state(), before, "{line}: {real:?}");
    real
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_takes_the_last_change_back_unless_dry() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let state = || {
        let config = env.get("dcfg", "web");
        json!([config["spec"], config["metadata"]["annotations"]])
    };
    publish(&env, "web", 1, "").await;
    plugin(&env, "undo web").says(2, "no earlier revision");
    publish(&env, "web", 2, "").await;
    grant(&env, "user=editor", "get, patch").await;
    plugin(&env, "rollback web --as editor --dry-run=server").says(1, "quorate-references");
    dry_then_real(&env, "undo web --wait", state)
        .says(0, "/x in layer a (dcfg/web) is rolled back");
    dry_then_real(&env, "undo web --to-revision=1 --wait", state).says(0, "pinned to revision 1");
    plugin(&env, "undo web --to-revision=9").says(2, "not in the history");
    dry_then_real(&env, "unpin web", state);

    env.apply(&config(
        &env,
        "web",
        3,
        "selector: {}, rollout: {strategy: Quorum}",
    ));
    env.reason("web", "RolloutProgressing").await;
    dry_then_real(&env, "pause web", state);
    dry_then_real(&env, "undo web --wait", state).says(0, "it is aborted");
    assert_eq!(env.get("dcfg", "web")["spec"]["pin"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_leaves_locks_counters_and_queues() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let object = |kind, name, spec| json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let items = [
        object("DistributedCounter", "n", json!({})),
        object(
            "DistributedCounter",
            "far",
            json!({"clusterQuorumRef": {"name": "world"}}),
        ),
        object("DistributedQueue", "q", json!({"maxAttempts": 1})),
    ];
    env.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());

    let value = || plugin(&env, "counter get n").json();
    dry_then_real(&env, "counter add n 5", value);
    dry_then_real(&env, "counter set n 9 --expect 5", value);
    plugin(&env, "counter add far --dry-run=server").says(1, "has no dry run");

    let length = || plugin(&env, "queue length q -o json").json();
    dry_then_real(&env, "queue send q hello", length);
    let message = dry_then_real(&env, "queue receive q -o json", length).json();
    let [id, receipt] = ["id", "receipt"].map(|field| message[field].as_str().unwrap());
    plugin(
        &env,
        &format!("queue ack q {id} {receipt} --dry-run=server"),
    )
    .ok();
    dry_then_real(&env, &format!("queue release q {id} {receipt}"), length);
    plugin(&env, "queue redrive q --dry-run=server").says(0, "accepts the first write");
    dry_then_real(&env, "queue purge q --force", length);

    write(&env, "job.sh", "echo held; exec sleep 600");
    plugin(&env, "lock run job --dry-run=server -- true").says(125, "nothing was done");
    let mut holder = Running::start(&env, "lock run job --ttl 1h -- sh job.sh");
    holder.line().await;
    dry_then_real(&env, "lock release job --force", || {
        plugin(&env, "lock show job -o json").json()["holders"].take()
    });
}
