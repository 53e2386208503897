//! Selected ConfigMaps and compression, with the operator and sidecars as processes.

use std::{fs, time::Instant};

use quorate_harness::{
    files,
    programs::{self, Program},
    shared,
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::json;

const SELECTOR: &str = "selector: {matchLabels: {grafana_dashboard: '1'}}";

/// A dashboard of exactly this size, which compresses about as well as real ones.
fn dashboard(title: &str, size: usize) -> String {
    let mut text = format!(r#"{{"title": "{title}", "panels": [0"#);
    while text.len() + 200 < size {
        let id = text.len() * 7919 % 100_003;
        text += &format!(
            r#", {{"id": {id}, "type": "timeseries", "datasource": "prometheus", "expr": "sum(rate(requests_total[5m])) by (pod)"}}"#
        );
    }
    text += "]}";
    let padding = " ".repeat(size - text.len());
    text + &padding
}

fn create(env: &TestEnv<'_>, name: &str, text: &str) {
    let map = json!({"metadata": {"name": name, "labels": {"grafana_dashboard": "1"}}, "data": {"board.json": text}});
    let path = format!("/api/v1/namespaces/{}/configmaps", env.namespace);
    env.cluster.create(&path, &map.to_string()).unwrap();
}

fn change(env: &TestEnv<'_>, name: &str, text: &str) {
    let path = format!("/api/v1/namespaces/{}/configmaps/{name}", env.namespace);
    env.cluster
        .merge(&path, &json!({"data": {"board.json": text}}))
        .unwrap();
}

async fn operator(env: &TestEnv<'_>, teams: &[TestEnv<'_>]) -> Program {
    let served: Vec<&str> = teams
        .iter()
        .chain([env])
        .map(|of| of.namespace.as_str())
        .collect();
    let grant = format!("--collector={}:grafana_dashboard", env.namespace);
    let arguments = [&grant, "--namespace", &served.join(",")];
    let operator = programs::operator(
        &env.cluster.kubeconfig(0),
        &arguments,
        &env.path("operator.log"),
    )
    .await
    .unwrap();
    operator.ready().await.unwrap();
    operator
}

/// Waits until Grafana would find this many dashboards: it enters no linked folder, and none whose
/// name begins with a dot.
async fn until_found(env: &TestEnv<'_>, count: usize) {
    wait_for("the dashboards", || async {
        let entries = fs::read_dir(env.path("grafana/web"))
            .into_iter()
            .flatten()
            .flatten();
        let is_dashboard = |path: &std::path::PathBuf| {
            path.extension().is_some_and(|of| of == "json") && path.is_file()
        };
        let found = entries
            .map(|entry| entry.path())
            .filter(is_dashboard)
            .count();
        if found == count {
            Ok(())
        } else {
            Err(format!("{found} of {count}"))
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_follows_200_maps_in_20_namespaces() {
    let cluster = shared::cluster().await;
    let env = TestEnv::new(&cluster);
    let teams: Vec<_> = (0..20).map(|_| TestEnv::new(&cluster)).collect();
    for (team, n) in teams
        .iter()
        .flat_map(|team| (0..10).map(move |n| (team, n)))
    {
        create(team, &format!("board-{n}"), &dashboard("first", 10_000));
    }
    let operator = operator(&env, &teams).await;
    let sidecar = env.pod_with_sidecar("grafana", "web", &[]).await;
    let spec = format!(
        "{{filesFrom: [{{configMaps: {{{SELECTOR}, namespaces: ['*']}}}}], compression: Gzip, \
         rollout: {{strategy: Immediate}}}}"
    );
    let began = Instant::now();
    env.apply(&env.config("web", &spec));
    until_found(&env, 200).await;
    let all = began.elapsed();

    let path = |team: usize| format!("grafana/web/{}_board-0_board.json", teams[team].namespace);
    let began = Instant::now();
    change(&teams[0], "board-0", "{}");
    env.file(&path(0), "{}").await;
    let one = began.elapsed();
    let [operator_mib, sidecar_mib] =
        [&operator, &sidecar].map(|of| of.process.peak_mib().unwrap());
    println!(
        "all files {all:.2?}, one change {one:.2?}, operator {operator_mib:.0} MiB, sidecar {sidecar_mib:.0} MiB"
    );

    change(&teams[0], "board-0", "{");
    create(&teams[1], "new", "{}");
    until_found(&env, 201).await;
    teams[2]
        .kubectl(&["delete", "configmap", "board-0"])
        .unwrap();
    until_found(&env, 200).await;
    assert_eq!(fs::read_to_string(env.path(&path(0))).unwrap(), "{}");
    assert!(!env.path(&path(2)).exists());
    let warnings = env.get("dcfg", "web")["status"]["warnings"].to_string();
    assert!(warnings.contains("/board-0 is held back"), "{warnings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn four_mebibytes_pass_a_canary_and_a_rollback() {
    const PART: usize = 512 << 10;
    let cluster = shared::cluster().await;
    let env = TestEnv::new(&cluster);
    for n in 0..8 {
        create(&env, &format!("board-{n}"), &dashboard("first", PART));
    }
    let _operator = operator(&env, &[]).await;
    let check = env.path("check.sh");
    files::program(
        &check,
        "#!/bin/sh\n! grep -q bad \"$QUORATE_STAGED\"/*board-0*\n",
    )
    .unwrap();
    let spec = format!(
        "{{filesFrom: [{{configMaps: {{{SELECTOR}}}}}], compression: Gzip, selector: {{matchLabels: {{app: web}}}}, \
         rollout: {{strategy: Canary, steps: [{{pods: 1, bakeTime: 1s}}]}}"
    );
    env.apply(&env.config("web", &format!("{spec}}}")));
    let sidecar = env
        .pod_with_sidecar("grafana", "web", &["--check-exec", check.to_str().unwrap()])
        .await;
    let runs = async |revision: i64, title: &str| {
        env.until("web", "the pod to run the revision", |config| {
            config["status"]["revision"] == revision && config["status"]["pods"]["summary"] == "1/1"
        })
        .await;
        let path = env.path(&format!("grafana/web/{}_board-0_board.json", env.namespace));
        assert!(
            fs::read_to_string(path).unwrap() == dashboard(title, PART),
            "{title}"
        );
        until_found(&env, 8).await;
    };
    runs(1, "first").await;
    change(&env, "board-0", &dashboard("second", PART));
    runs(2, "second").await;
    change(&env, "board-0", &dashboard("bad", PART));
    env.reason("web", "RolledBack").await;
    runs(2, "second").await;
    env.apply(&env.config("web", &format!("{spec}, pin: {{revision: 1}}}}")));
    runs(4, "first").await;

    // The limit of 64 MiB also covers three sets of files. Of the program's own pages, which are
    // many in a debug build, the kernel can drop most.
    let process = &sidecar.process;
    let code = process.resident_mib().unwrap() - process.anonymous_mib().unwrap();
    let peak = process.peak_mib().unwrap();
    println!("sidecar: {peak:.0} MiB at most, {code:.0} MiB of them mapped files");
    assert!(
        peak - code + 3.0 * 4.0 < 64.0,
        "{peak} MiB, {code} MiB of them mapped files"
    );
}
