//! Periodic jobs, locks with any name, and the pruning of their Leases.

use futures::future::join_all;
use quorate_harness::shared;
use serde_json::json;

use super::{Cli, has};

#[tokio::test(flavor = "multi_thread")]
async fn a_job_on_three_replicas_runs_once() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let job = "job:1/ü --min-hold 2h";
    let runs = join_all([job; 3].map(|job| cli.run_locked(job, "echo $QUORATE_LOCK >>$LOG"))).await;
    let late = cli.run_locked("job:1/ü --wait 0s", "true").await;
    let mut codes: Vec<_> = runs.iter().chain([&late]).map(|run| run.code).collect();
    codes.sort_unstable();
    assert_eq!(codes, [0, 124, 124, 124], "{runs:?}");
    assert_eq!(cli.logged(), ["job:1/ü"]);
    has(&late.err, &["minimum hold until"]);
    has(
        &cli.run("lock list").await.out,
        &["job:1/ü", "minimum hold"],
    );
    let shown = cli.json("lock show job:1/ü").await;
    assert!(shown["lock"] == "job:1/ü" && shown["minHoldUntil"].is_string());
    let pruned = cli.json("lock prune --idle 0s --force").await;
    assert_eq!(pruned["locks"], json!([]));

    assert_eq!(cli.run("lock release job:1/ü").await.code, 1);
    assert_eq!(cli.run("lock release job:1/ü --force").await.code, 0);
    let brief = cli.run_locked("job:1/ü --wait 0s --min-hold 1s", "true");
    assert_eq!(brief.await.code, 0);
    assert_eq!(cli.run_locked("job:1/ü", "true").await.code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nested_run_does_not_wait_for_itself() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let plugin = quorate_harness::programs::path_of("kubectl-quorate").unwrap();
    let run = |lock: &str| {
        format!(
            "{} -n $QUORATE_NAMESPACE lock run {lock} --",
            plugin.display()
        )
    };
    for (outer, inner, code) in [
        ("a", &["a"][..], 125),
        ("a", &["b", "a --wait 1h"], 125),
        ("a", &["b"], 0),
        ("a --shared", &["a --shared"], 0),
        ("a --permits 1/2", &["a --permits 1/2"], 0),
        ("a --permits 1/2", &["a --permits 1/2"; 2], 125),
    ] {
        let commands: Vec<_> = inner.iter().map(|lock| run(lock)).collect();
        let ran = cli
            .run_locked(outer, &format!("{} true", commands.join(" ")))
            .await;
        assert_eq!(ran.code, code, "{outer} {inner:?}: {ran:?}");
        assert_eq!(ran.err.contains("would wait for itself"), code != 0);
    }
    // A process that has outlived its parent's claim takes the lock like any other.
    let stale = cli.run_locked("a", "echo $QUORATE_CLAIMS").await.out;
    let later = format!("QUORATE_CLAIMS={} {} true", stale.trim(), run("a"));
    assert_eq!(cli.run_locked("b", &later).await.code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_leaves_what_others_made() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let kubectl = |line: &str| {
        let arguments: Vec<_> = line.split(' ').collect();
        cli.env.kubectl(&arguments).unwrap()
    };
    let (file, made) = (
        cli.env.path("made.json"),
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "made"}}),
    );
    std::fs::write(&file, made.to_string()).unwrap();
    kubectl(&format!("create -f {}", file.display()));
    let token = async |name| -> u64 {
        let run = cli.run_locked(name, "echo $QUORATE_TOKEN").await;
        run.out.trim().parse().unwrap()
    };
    let [before, ..] = join_all(["new", "older", "helm", "made"].map(token)).await[..] else {
        unreachable!()
    };
    kubectl("annotate lease older helm quorate.io/delete-when-idle-");
    kubectl("label lease helm app.kubernetes.io/managed-by=Helm");
    assert_eq!(cli.run("lock prune --force").await.out, "no idle locks\n");
    let dry = cli.run("lock prune --idle 0s --force --dry-run=server");
    assert_eq!(dry.await.code, 0);
    for options in ["", " --force"] {
        let pruned = cli.json(&format!("lock prune --idle 0s{options}")).await;
        assert_eq!(pruned["locks"], json!([{"name": "new"}, {"name": "older"}]));
    }
    let left = kubectl("get leases -o jsonpath={.items[*].metadata.name}");
    assert_eq!(left, "helm made");
    assert!(token("new").await > before);
}
