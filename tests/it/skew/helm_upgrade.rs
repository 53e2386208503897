//! `helm upgrade` from the chart of the last release, while its sidecar runs. The programs are
//! processes with the credentials of their pods, so each chart's roles and policies apply to them.

mod oldest;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use quorate_harness::{
    Cluster,
    cluster::root,
    helm::{Helm, chart},
    installation::SYSTEM,
    programs::{self, Program},
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{config, new_build, old_build};

const SPEC: &str = "access: {serviceAccounts: [default]}, \
    rollout: {strategy: Quorum, quorum: 1, progressDeadline: 2h}";

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Installs or upgrades the release.
fn deploy(cluster: &Cluster, chart: &Path, option: &str) -> anyhow::Result<String> {
    let helm = Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    let chart = chart.to_str().unwrap();
    helm.run(&[
        "upgrade",
        "--install",
        "--create-namespace",
        "-n",
        SYSTEM,
        "quorate",
        chart,
        option,
    ])
}

/// Unpacks the chart of a commit, and returns its folder.
pub fn unpack(folder: &Path, commit: &str) -> PathBuf {
    let unpack = r#"git archive "$0" charts crds | tar -x -C "$1""#;
    output(
        Command::new("sh")
            .args(["-c", unpack, commit])
            .arg(folder)
            .current_dir(root()),
    );
    folder.join("charts/quorate")
}

async fn operator(env: &TestEnv<'_>, build: &Path) -> Program {
    let kubeconfig = env.cluster.kubeconfig_of("quorate-system:quorate-operator");
    let (program, log) = (build.join("quorate-operator"), env.path("operator.log"));
    let operator = programs::start(&program, &kubeconfig.unwrap(), &[], &log)
        .await
        .unwrap();
    operator.ready().await.unwrap();
    operator
}

async fn sidecar(env: &TestEnv<'_>, build: &Path) -> Program {
    let uid = env.pod("a", "web");
    let kubectl = |line: &str| env.kubectl(&line.split(' ').collect::<Vec<_>>()).unwrap();
    kubectl(&format!(
        "create rolebinding locks --clusterrole=quorate-locks --serviceaccount={}:default",
        env.namespace
    ));
    let token = kubectl("create token default --bound-object-kind=Pod --bound-object-name=a");
    let mut kubeconfig: Value = serde_yaml::from_str(&kubectl("config view --flatten")).unwrap();
    kubeconfig["users"][0]["user"] = json!({"token": token.trim()});
    let (file, directory) = (env.path("kubeconfig"), env.path("a"));
    fs::write(&file, kubeconfig.to_string()).unwrap();
    fs::create_dir(&directory).unwrap();
    let arguments = [
        "--config=web",
        "--api=127.0.0.1:0",
        "--pod-name=a",
        &format!("--pod-uid={uid}"),
        &format!("--namespace={}", env.namespace),
        &format!("--directory={}", directory.display()),
    ];
    let (program, log) = (build.join("quorate-sidecar"), env.path("sidecar.log"));
    programs::start(&program, &file, &arguments, &log)
        .await
        .unwrap()
}

/// Calls the local API for the lock, and returns the body of the response.
fn lock(api: &str, method: &str, path: &str) -> Value {
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--noproxy",
        "*",
        "-X",
        method,
        &format!("http://{api}/v1/locks/nightly{path}"),
    ]);
    if method == "POST" {
        curl.args(["--json", r#"{"ttl": 3600}"#]);
    }
    serde_json::from_str(&output(&mut curl)).unwrap_or_default()
}

async fn applied(env: &TestEnv<'_>, revision: i64) -> Value {
    env.file("a/web/f.yaml", &format!("x: {revision}\n")).await;
    env.until("web", "the pod's report", |config| {
        config["status"]["revision"] == revision && config["status"]["pods"]["applied"] == 1
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn old_sidecars_keep_their_files_and_locks() {
    // The programs of the oldest release take minutes to build, so only `make soak` asks for it.
    if env::var("UPGRADE_FROM").is_ok_and(|release| release == "oldest") {
        return Box::pin(oldest::upgrade()).await;
    }
    let Some(old) = old_build() else { return };
    let cluster = Cluster::start().await.unwrap();
    let env = TestEnv::new(&cluster);
    let commit = output(Command::new(root().join("hack/skew.sh")).arg("commit"));
    let old_chart = unpack(&env.path(""), commit.trim());
    deploy(&cluster, &old_chart, "--set=replicaCount=3").unwrap();
    let mut old_operator = operator(&env, &old).await;
    env.apply(&config(&env, 1, SPEC));
    let sidecar = sidecar(&env, &old).await;
    let before = applied(&env, 1).await;
    let api = sidecar.api_address().await.unwrap();
    let held = lock(&api, "POST", "");

    let image = || {
        let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
        deployment["spec"]["template"]["spec"]["containers"][0]["image"].clone()
    };
    let old_image = image();
    deploy(&cluster, &chart(), "--reset-then-reuse-values").unwrap();
    assert_ne!(image(), old_image, "the old operator would keep running");
    old_operator.process.kill();
    let _operator = operator(&env, &new_build()).await;
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    assert_eq!(deployment["spec"]["replicas"], 3);
    assert_eq!(applied(&env, 1).await["spec"], before["spec"]);

    // This needs the old sidecar's vote, and is revision 2 only if the upgrade published nothing.
    env.apply(&config(&env, 2, SPEC));
    applied(&env, 2).await;
    keeps_its_lock(&api, &held).await;
}

/// Checks that a sidecar still has the lock, excludes others, and can hand it on.
async fn keeps_its_lock(api: &str, held: &Value) {
    let lease = format!("/{}", held["lease"].as_str().unwrap());
    assert_eq!(lock(api, "PUT", &lease)["token"], held["token"]);
    assert_eq!(lock(api, "POST", "")["status"], 409);
    lock(api, "DELETE", &lease);
    let next = wait_for("the released lock", || async {
        let response = lock(api, "POST", "");
        response["token"].as_u64().ok_or(response.to_string())
    });
    assert!(next.await.unwrap() > held["token"].as_u64().unwrap());
}
