//! Rollouts on a real API server, with the operator and sidecars as processes.

mod error_rates;

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
};

use quorate_harness::{
    Cluster, files,
    programs::{self, Program},
    shared::Shared,
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

struct Fixture {
    cluster: Cluster,
    _operator: Program,
}

async fn shared() -> Arc<Fixture> {
    static SHARED: Shared<Fixture> = Shared::new();
    SHARED
        .get(|| async {
            let cluster = Cluster::start_with_controllers().await.unwrap();
            let log = cluster.folder().join("operator.log");
            let operator = programs::operator(&cluster.kubeconfig(0), &[], &log)
                .await
                .unwrap();
            operator.ready().await.unwrap();
            Fixture {
                cluster,
                _operator: operator,
            }
        })
        .await
}

fn spec(x: &str, rollout: &str) -> String {
    format!(
        "{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}], \
         selector: {{matchLabels: {{app: web}}}}, rollout: {{{rollout}}}}}"
    )
}

/// Creates a check that rejects files with `bad` or `also`.
fn check(env: &TestEnv<'_>, also: &str) -> String {
    let path = env.path(&format!("check-{also}.sh"));
    let text = format!("#!/bin/sh\n! grep -qE '(bad|{also})' \"$QUORATE_STAGED/f.yaml\"\n");
    files::program(&path, &text).unwrap();
    path.display().to_string()
}

/// Starts pods with sidecars, and waits until they report the first revision.
async fn pods(env: &TestEnv<'_>, count: usize, rollout: &str, also: &str) -> Vec<Program> {
    let command = check(env, also);
    env.apply(&env.config("web", &spec("one", rollout)));
    let mut sidecars = Vec::new();
    for n in 0..count {
        sidecars.push(
            env.pod_with_sidecar(&format!("web-{n}"), "web", &["--check-exec", &command])
                .await,
        );
        env.file(&format!("web-{n}/web/f.yaml"), "x: one\n").await;
    }
    until_reported(env, count, |replica| {
        replica["runningRevision"] == 1 && replica["state"] == "Applied"
    })
    .await;
    sidecars
}

async fn until_reported(env: &TestEnv<'_>, count: usize, is_so: impl Fn(&Value) -> bool) {
    wait_for("the pods' reports", || async {
        let list = env
            .cluster
            .list("crep", &env.namespace)
            .map_err(|error| error.to_string())?;
        let found = list.iter().filter(|item| is_so(&item["spec"])).count();
        if found == count {
            Ok(())
        } else {
            Err(format!("{found} of {count}: {list:?}"))
        }
    })
    .await
    .unwrap();
}

async fn until_files_have(env: &TestEnv<'_>, count: usize, text: &str) {
    for n in 0..count {
        env.file(&format!("web-{n}/web/f.yaml"), text).await;
    }
}

fn events(env: &TestEnv<'_>, reason: &str) -> usize {
    let all = env
        .kubectl(&[
            "get",
            "events",
            "-o",
            "jsonpath={range .items[*]}{.reason} {end}",
        ])
        .unwrap();
    all.split(' ').filter(|found| *found == reason).count()
}

fn annotate(env: &TestEnv<'_>, annotation: &str) {
    env.kubectl(&["annotate", "--overwrite", "dcfg", "web", annotation])
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_pod_reads_a_revision_that_a_majority_rejects() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let mut sidecars = pods(&env, 2, "strategy: Quorum", "never").await;
    // The third pod rejects more than the others.
    let picky = check(&env, "three");
    sidecars.push(
        env.pod_with_sidecar("web-2", "web", &["--check-exec", &picky])
            .await,
    );
    env.file("web-2/web/f.yaml", "x: one\n").await;

    env.apply(&env.config("web", &spec("two", "strategy: Quorum")));
    until_files_have(&env, 3, "x: two\n").await;
    env.reason("web", "Published").await;
    let config = env
        .until("web", "all pods to apply it", |c| {
            c["status"]["pods"]["summary"] == "3/3"
        })
        .await;
    assert_eq!(
        (&config["status"]["phase"], &config["status"]["revision"]),
        (&json!("Published"), &json!(2))
    );

    // One pod rejects and two accept, which is a majority. The third keeps its files and reports
    // the reason.
    env.apply(&env.config("web", &spec("three", "strategy: Quorum")));
    until_files_have(&env, 2, "x: three\n").await;
    until_reported(&env, 1, |r| {
        r["state"] == "Rejected" && r["revision"] == 3 && r["runningRevision"] == 2
    })
    .await;
    assert_eq!(
        fs::read_to_string(env.path("web-2/web/f.yaml")).unwrap(),
        "x: two\n"
    );
    let table = env.kubectl(&["get", "crep"]).unwrap();
    assert!(
        table.contains("Rejected") && table.contains("exit status: 1"),
        "{table}"
    );

    // All pods reject the candidate. It is rolled back, and no pod ever reads it.
    env.apply(&env.config("web", &spec("bad", "strategy: Quorum")));
    let message = env.reason("web", "RolledBack").await;
    assert!(
        message.contains("was rolled back") && message.contains("pods rejected it"),
        "{message}"
    );
    let head = env.get("secret", "web.quorate");
    assert_eq!(head["metadata"]["annotations"]["quorate.io/revision"], "3");
    // It stays to be read, and never enters the history.
    assert!(env.get("secret", "web.quorate-next").is_object());
    assert!(env.get("secret", "web.quorate-r4").is_null());
    assert_eq!(
        (
            events(&env, "Proposed"),
            events(&env, "RolledBack"),
            events(&env, "Published")
        ),
        (3, 1, 3)
    );
    for sidecar in &sidecars {
        assert!(
            !sidecar.process.output().contains("revision=4 late_ms"),
            "a rejected candidate was published to files"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_advances_in_steps_and_rolls_back() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rollout = "strategy: Canary, steps: [{pods: 1}, {pods: 75%, bakeTime: 1s}]";
    let _sidecars = pods(&env, 4, rollout, "never").await;
    env.apply(&env.config("web", &spec("two", rollout)));
    until_files_have(&env, 4, "x: two\n").await;
    env.reason("web", "Published").await;
    assert_eq!(
        (events(&env, "Proposed"), events(&env, "StepStarted")),
        (1, 2)
    );

    env.apply(&env.config("web", &spec("bad", rollout)));
    let message = env.reason("web", "RolledBack").await;
    assert!(
        message.contains("step 1 of 2: 1 of 1 pods rejected it (allowed: 0)"),
        "{message}"
    );
    until_reported(&env, 1, |r| r["state"] == "Rejected" && r["revision"] == 3).await;
    until_reported(&env, 4, |r| r["runningRevision"] == 2).await;
    until_files_have(&env, 4, "x: two\n").await;
    // The content is proposed again only on request.
    annotate(&env, "quorate.io/retry=3");
    let config = env
        .until("web", "revision 4 to be rejected", |c| {
            c["status"]["rolledBack"] == 4
        })
        .await;
    assert_eq!(config["status"]["revision"], 2);
    // Other content starts a new rollout.
    env.apply(&env.config("web", &spec("three", rollout)));
    until_files_have(&env, 4, "x: three\n").await;
    let config = env
        .until("web", "the rollback to be cleared", |c| {
            c["status"]["revision"] == 5
        })
        .await;
    assert_eq!(config["status"]["rolledBack"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_can_be_paused_promoted_and_aborted() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rollout = "strategy: Canary, steps: [{pods: 1, bakeTime: 1h}]";
    let _sidecars = pods(&env, 2, rollout, "never").await;
    annotate(&env, "quorate.io/paused=true");
    env.apply(&env.config("web", &spec("two", rollout)));
    env.reason("web", "RolloutPaused").await;
    annotate(&env, "quorate.io/paused-");
    let config = env
        .until("web", "it to bake", |c| {
            c["status"]["candidate"]["bakingSince"].is_string()
        })
        .await;
    let candidate = &config["status"]["candidate"];
    assert_eq!(
        (
            &candidate["total"],
            &candidate["accepted"],
            &candidate["step"]
        ),
        (&json!(1), &json!(1), &json!(1))
    );
    let message = candidate["message"].as_str().unwrap();
    assert!(
        message.contains("step 1 of 1: 1 of 1 applied, baking 60 min more"),
        "{message}"
    );

    // The candidate is aborted, and its pod returns to the last revision.
    annotate(&env, "quorate.io/abort=2");
    env.reason("web", "RolledBack").await;
    until_files_have(&env, 2, "x: one\n").await;
    until_reported(&env, 2, |r| {
        r["runningRevision"] == 1 && r["state"] == "Applied"
    })
    .await;

    env.apply(&env.config("web", &spec("three", rollout)));
    env.until("web", "the next to bake", |c| {
        c["status"]["candidate"]["bakingSince"].is_string()
    })
    .await;
    // A command for another revision has no effect.
    annotate(&env, "quorate.io/promote=2");
    annotate(&env, "quorate.io/promote=3");
    until_files_have(&env, 2, "x: three\n").await;
    assert_eq!(
        env.until("web", "it to be published", |c| c["status"]["phase"]
            == "Published")
            .await["status"]["revision"],
        3
    );

    // Newer content replaces the candidate. The published content ends the rollout.
    env.apply(&env.config("web", &spec("four", rollout)));
    env.until("web", "revision 4 to be tried", |c| {
        c["status"]["candidate"]["revision"] == 4
    })
    .await;
    env.apply(&env.config("web", &spec("five", rollout)));
    env.until("web", "revision 5 to be tried", |c| {
        c["status"]["candidate"]["revision"] == 5
    })
    .await;
    env.apply(&env.config("web", &spec("three", rollout)));
    env.reason("web", "Published").await;
    until_files_have(&env, 2, "x: three\n").await;
    assert_eq!(
        (
            env.get("dcfg", "web")["status"]["revision"].clone(),
            events(&env, "Superseded")
        ),
        (json!(3), 2)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rejections_roll_an_immediate_rollout_back() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let _sidecars = pods(&env, 3, "strategy: Immediate", "never").await;
    env.apply(&env.config("web", &spec("bad", "strategy: Immediate")));
    let message = env.reason("web", "RolledBack").await;
    assert!(
        message.contains("(dcfg/web) was rolled back") && message.contains("pods rejected it"),
        "{message}"
    );
    let config = env.get("dcfg", "web");
    assert_eq!(config["status"]["history"][0]["restored"], 1);
    until_files_have(&env, 3, "x: one\n").await;
    until_reported(&env, 3, |r| {
        r["runningRevision"] == 3 && r["state"] == "Applied"
    })
    .await;
    assert_eq!(events(&env, "Restored"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vote_counts_for_one_proposal_and_one_pod() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rollout = "strategy: Quorum, quorum: 2";
    let _sidecars = pods(&env, 1, rollout, "never").await;
    // Pods without a sidecar do not vote, and their silence is not consent.
    let [uid, third] = ["web-1", "web-2"].map(|pod| env.pod(pod, "web"));
    env.apply(&env.config("web", &spec("two", rollout)));
    let accepted = |config: &Value| config["status"]["candidate"]["accepted"] == 1;
    let config = env.until("web", "one to accept", accepted).await;
    assert!(
        config["status"]["candidate"]["message"]
            .as_str()
            .unwrap()
            .contains("waiting for web-1"),
        "{config}"
    );
    let candidate = env.get("secret", "web.quorate-next");
    let proposal = candidate["metadata"]["uid"].as_str().unwrap();
    let replica = |name: &str, pod_uid: &str, state: &str, proposal: &str| {
        let hash = candidate["metadata"]["annotations"]["quorate.io/hash"].clone();
        json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
            "metadata": {"name": name, "labels": {"quorate.io/config": "web"}},
            "spec": {"config": "web", "pod": "web-1", "podUID": pod_uid, "state": state, "revision": 2,
                "hash": hash, "proposal": proposal, "since": "2026-01-01T00:00:00.000000Z"}
        })
        .to_string()
    };
    // Each of these reports would be the second of two votes.
    env.apply(&replica(
        "earlier-candidate",
        &uid,
        "Staged",
        "some-earlier-uid",
    ));
    env.apply(&replica("pod-of-before", "another-uid", "Staged", proposal));
    // The operator's watch delivers these in order, so when it has this one, it has both.
    env.apply(&replica("third", &third, "Rejected", proposal));
    let rejected = |config: &Value| {
        config["status"]["candidate"]["rejected"] == 1 || config["status"]["revision"] == 2
    };
    let status = env.until("web", "one rejection", rejected).await["status"].clone();
    assert_eq!(
        (&status["revision"], &status["candidate"]["accepted"]),
        (&json!(1), &json!(1)),
        "{status}"
    );
    // The pod's own vote counts.
    env.kubectl(&["delete", "crep", "earlier-candidate"])
        .unwrap();
    env.apply(&replica("its-own", &uid, "Staged", proposal));
    env.file("web-0/web/f.yaml", "x: two\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gates_decide_on_the_candidate() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let answer = Arc::new(AtomicU16::new(200));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let status = Arc::clone(&answer);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 2048];
            let _ = stream.read(&mut request).await;
            let status = status.load(Ordering::Relaxed);
            let _ = stream
                .write_all(format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n").as_bytes())
                .await;
        }
    });
    let gates = format!(
        "gates: [{{name: ready, podsReady: {{}}}}, {{name: smoke, http: {{url: 'http://{address}/x'}}}}]"
    );
    let rollout = format!("strategy: Canary, steps: [{{pods: 1, bakeTime: 1s}}], {gates}");
    let _sidecars = pods(&env, 2, &rollout, "never").await;
    env.apply(&env.config("web", &spec("two", &rollout)));
    until_files_have(&env, 2, "x: two\n").await;
    answer.store(503, Ordering::Relaxed);
    env.apply(&env.config("web", &spec("three", &rollout)));
    let message = env.reason("web", "RolledBack").await;
    assert!(
        message.contains("gate smoke") && message.contains("503"),
        "{message}"
    );
    until_files_have(&env, 2, "x: two\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn impossible_rollouts_are_rejected_or_reported() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rejected = [
        (
            "strategy: Canary, steps: [{pods: 1}], gates: [{name: a, http: {url: 'https://x'}, caRef: {name: ../secrets/s}}]",
            "should match",
        ),
        (
            "strategy: Canary, steps: [{pods: 1}], gates: [{name: a, http: {url: 'http://x'}, secretRef: {name: s}}]",
            "require an https:// url",
        ),
        (
            "strategy: Immediate, onChange: Finish",
            "onChange requires strategy",
        ),
        (
            "bakeTime: 1m, gates: [{name: a, tcp: {port: 1, send: a}}]",
            "send requires contains",
        ),
        (
            "bakeTime: 1m, gates: [{name: a, metrics: {requests: 'a{b=~c}'}}]",
            "should match",
        ),
        (
            "bakeTime: 1m, gates: [{name: a, metrics: {}, secretRef: {name: s}}]",
            "the scheme HTTPS",
        ),
        (
            "strategy: Canary, gates: [{name: a, http: {}}]",
            "either url or port",
        ),
        (
            "strategy: Canary, gates: [{name: a, http: {url: 'http://x', path: /}}]",
            "path requires port",
        ),
        (
            "strategy: Quorum, steps: [{pods: 1}]",
            "steps require strategy Canary",
        ),
        (
            "strategy: Canary, steps: [{pods: 1}], quorum: All",
            "quorum requires strategy Quorum",
        ),
        ("strategy: Canary, steps: [{pods: most}]", "steps[0].pods"),
        ("strategy: Quorum, quorum: 0", "quorum"),
        (
            "strategy: Quorum, progressDeadline: soon",
            "progressDeadline",
        ),
        (
            "strategy: Canary, steps: [{pods: 1}], gates: [{name: a}]",
            "exactly one of podsReady, http, prometheus",
        ),
        (
            "strategy: Canary, steps: [{pods: 1}], gates: [{name: a, http: {url: 'file:///x'}}]",
            "url",
        ),
        ("}, freshness: {maxAge: 2s", "must be at least 3s"),
        ("}, freshness: {maxAge: 0h00m", "must be at least 3s"),
    ];
    for (rollout, reason) in rejected {
        let error = env
            .try_apply(&env.config("web", &spec("one", rollout)))
            .unwrap_err();
        assert!(error.contains(reason), "{rollout}: {error}");
    }
    for max_age in ["3s", "05s", "12s", "1m", "0h1m", "100h0s"] {
        let fresh = spec("one", &format!("}}, freshness: {{maxAge: {max_age}"));
        env.kubectl_apply(
            &["-n", &env.namespace, "--dry-run=server"],
            &env.config("web", &fresh),
        )
        .unwrap();
    }
    let without = "{layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}], rollout: {strategy: Quorum}}";
    assert!(
        env.try_apply(&env.config("web", without))
            .unwrap_err()
            .contains("needs spec.selector")
    );

    // The operator reports problems that the schema cannot detect, and keeps the published
    // revision.
    let rollout = "strategy: Quorum, quorum: 3";
    let _sidecars = pods(&env, 2, rollout, "never").await;
    env.apply(&env.config(
        "web",
        &spec("two", "strategy: Canary, steps: [{pods: 50%}, {pods: 20%}]"),
    ));
    let message = env.reason("web", "RolloutInvalid").await;
    assert!(
        message.contains("steps[1].pods") && message.contains("is held back from the pods"),
        "{message}"
    );

    env.apply(&env.config("web", &spec("two", rollout)));
    let impossible = |c: &Value| {
        c["status"]["candidate"]["message"]
            .as_str()
            .is_some_and(|m| m.contains("3 pods must accept, but only 2 exist"))
    };
    let config = env
        .until("web", "the impossible quorum to be reported", impossible)
        .await;
    assert_eq!(config["status"]["revision"], 1);
    // The selector matches no pod: Immediate publishes, and a Quorum waits and reports the reason.
    let none = spec("three", rollout).replace("app: web", "app: nothing");
    env.apply(&env.config("web", &none));
    let nobody = |c: &Value| {
        c["status"]["candidate"]["message"]
            .as_str()
            .is_some_and(|m| m.contains("matches no pod"))
    };
    env.until("web", "the lack of voters to be reported", nobody)
        .await;
    env.apply(&env.config(
        "web",
        &spec("four", "strategy: Immediate").replace("app: web", "app: nothing"),
    ));
    until_files_have(&env, 2, "x: four\n").await;
}
