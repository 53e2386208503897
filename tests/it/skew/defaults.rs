//! An upgrade from 0.5.0 judges no change by defaults that it did not begin under.

use std::path::Path;

use futures::future::join_all;
use quorate_harness::{Cluster, programs::Program, test_env::TestEnv};
use serde_json::Value;

use super::{build_with_old_rules, cluster, config, new_build, operator, pod};

/// A config whose second revision the old operator has brought as far as it goes by itself.
struct Kind {
    rules: &'static str,
    has_pod: bool,
    is_on_trial: bool,
}

const KINDS: [Kind; 6] = [
    Kind {
        rules: "",
        has_pod: true,
        is_on_trial: false,
    },
    Kind {
        rules: "rollout: {strategy: Immediate}",
        has_pod: true,
        is_on_trial: false,
    },
    Kind {
        rules: "rollout: {strategy: Quorum, quorum: 1}",
        has_pod: true,
        is_on_trial: false,
    },
    Kind {
        rules: "rollout: {strategy: Canary, steps: [{pods: 1}, {pause: {}}]}",
        has_pod: true,
        is_on_trial: true,
    },
    Kind {
        rules: "rollout: {strategy: Canary, stepBakeTime: 1h}",
        has_pod: true,
        is_on_trial: true,
    },
    Kind {
        rules: "rollout: {strategy: Canary}",
        has_pod: false,
        is_on_trial: true,
    },
];

/// What an upgrade must leave as it is.
fn place(config: &Value) -> [Value; 4] {
    let status = &config["status"];
    let candidate = &status["candidate"];
    [
        &status["revision"],
        &status["phase"],
        &candidate["revision"],
        &candidate["step"],
    ]
    .map(Value::clone)
}

/// Waits until the operator has judged the config with the pods as they are now.
async fn after_a_run(env: &TestEnv<'_>, history: u8) -> Value {
    let patch = format!(r#"{{"spec": {{"revisionHistoryLimit": {history}}}}}"#);
    env.kubectl(&["patch", "dcfg", "web", "--type=merge", "-p", &patch])
        .unwrap();
    let is_current =
        |of: &Value| of["status"]["observedGeneration"] == of["metadata"]["generation"];
    env.until("web", "a run", is_current).await
}

async fn upgrade(cluster: &Cluster, (old, new): (&Path, &Path), kind: &Kind) {
    let env = TestEnv::new(cluster);
    let mut running = operator(&env, old).await;
    env.apply(&config(&env, 1, kind.rules));
    env.reason("web", "Published").await;
    let mut _sidecar: Option<Program> = None;
    if kind.has_pod {
        _sidecar = Some(pod(&env, "a", old).await);
        env.file("a/web/f.yaml", "x: 1\n").await;
    }
    env.apply(&config(&env, 2, kind.rules));
    let awaits_approval = kind.rules.contains("pause");
    let has_arrived = |config: &Value| {
        let (status, candidate) = (&config["status"], &config["status"]["candidate"]);
        match (kind.is_on_trial, awaits_approval) {
            (false, _) => status["revision"] == 2 && status["pods"]["applied"] == 1,
            (true, true) => status["phase"] == "Paused",
            (true, false) => candidate["accepted"] == i32::from(kind.has_pod),
        }
    };
    let before = env.until("web", "the change", has_arrived).await;
    running.process.kill();

    // The old operator would not have held this against the change.
    let had_health_gate = kind.rules.contains("stepBakeTime");
    if kind.has_pod && !had_health_gate {
        env.ready("a", false);
    }
    let _new = operator(&env, new).await;
    for history in [11, 12] {
        let after = after_a_run(&env, history).await;
        assert_eq!(place(&after), place(&before), "{}: {after}", kind.rules);
    }

    if !kind.has_pod {
        env.apply(&config(&env, 3, kind.rules));
        env.reason("web", "Published").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn an_upgrade_publishes_nothing_and_rolls_nothing_back() {
    let Some(old) = build_with_old_rules() else {
        return;
    };
    let (new, cluster) = (new_build(), cluster().await);
    join_all(
        KINDS
            .iter()
            .map(|kind| upgrade(&cluster, (&old, &new), kind)),
    )
    .await;
}
