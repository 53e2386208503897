//! Mixed versions: the programs of the commit in `hack/skew-base` beside the current ones, and the
//! current ones with what a later version may write.

mod compression;
mod defaults;
pub mod helm_upgrade;
mod merge_rules;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt, api::PostParams};
use quorate_crds::{head::Head, names};
use quorate_harness::{
    Cluster,
    cluster::root,
    files, node,
    programs::{self, Program},
    shared::Shared,
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::json;

pub const RELEASE_0_5: &str = "a42cdbb0514f0498430ef9eeee5015b32857ee3c";
pub const RELEASE_0_6: &str = "8fcfd9ccf35a40c8b73cefc3f6a279bee54b39b6";

const IMMEDIATE: &str = "rollout: {strategy: Immediate}";

async fn cluster() -> Arc<Cluster> {
    static CLUSTER: Shared<Cluster> = Shared::new();
    let start = || async {
        let cluster = Cluster::start().await.unwrap();
        cluster.install_crds().await.unwrap();
        // The CRD of a later version.
        let field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/window";
        let patch = json!([{"op": "add", "path": field, "value": {"type": "string"}}]).to_string();
        cluster
            .kubectl(&[
                "patch",
                "crd",
                "distributedconfigs.quorate.io",
                "--type=json",
                "-p",
                &patch,
            ])
            .unwrap();
        cluster
    };
    CLUSTER.get(start).await
}

/// The folder of the older programs, unless this clone lacks their commit.
fn old_build() -> Option<PathBuf> {
    built_by(&mut Command::new(root().join("hack/skew.sh")))
}

/// The same for 0.5.0, whose merge rules and defaults still hold for what it has stored.
fn build_with_old_rules() -> Option<PathBuf> {
    build_of(RELEASE_0_5)
}

pub fn build_of(commit: &str) -> Option<PathBuf> {
    built_by(Command::new(root().join("hack/skew.sh")).env("SKEW_BASE", commit))
}

fn built_by(script: &mut Command) -> Option<PathBuf> {
    let output = script.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(77) {
        node::skip(errors.trim());
        return None;
    }
    assert!(output.status.success(), "{errors}");
    Some(String::from_utf8_lossy(&output.stdout).trim().into())
}

fn new_build() -> PathBuf {
    programs::path_of("quorate-operator")
        .unwrap()
        .with_file_name("")
}

async fn operator(env: &TestEnv<'_>, build: &Path) -> Program {
    let (program, kubeconfig) = (build.join("quorate-operator"), env.cluster.kubeconfig(0));
    programs::start(
        &program,
        &kubeconfig,
        &["--namespace", &env.namespace],
        &env.path("operator.log"),
    )
    .await
    .unwrap()
}

async fn pod(env: &TestEnv<'_>, name: &str, build: &Path) -> Program {
    sidecar(env, (name, &env.pod(name, "web")), build, &[]).await
}

async fn sidecar(
    env: &TestEnv<'_>,
    (name, uid): (&str, &str),
    build: &Path,
    more: &[&str],
) -> Program {
    let directory = env.path(name);
    fs::create_dir_all(&directory).unwrap();
    let arguments = [
        "--config=web",
        "--namespace",
        &env.namespace,
        "--directory",
        directory.to_str().unwrap(),
        "--pod-name",
        name,
        "--pod-uid",
        uid,
    ];
    let arguments = [&arguments, more].concat();
    let (program, log) = (build.join("quorate-sidecar"), directory.join("sidecar.log"));
    programs::start(&program, &env.cluster.kubeconfig(0), &arguments, &log)
        .await
        .unwrap()
}

fn config(env: &TestEnv<'_>, x: i64, more: &str) -> String {
    let spec = format!(
        "{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}], selector: {{matchLabels: {{app: web}}}}, {more}}}"
    );
    env.config("web", &spec)
}

/// Waits until both pods have `x`, and have reported this revision.
async fn applied(env: &TestEnv<'_>, revision: i64, x: i64) {
    for pod in ["old", "new"] {
        env.file(&format!("{pod}/web/f.yaml"), &format!("x: {x}\n"))
            .await;
    }
    env.until(
        "web",
        &format!("revision {revision} in both pods"),
        |config| {
            config["status"]["revision"] == revision && config["status"]["pods"]["applied"] == 2
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_survive_an_upgrade_and_a_downgrade() {
    let Some(old) = old_build() else { return };
    let (new, cluster) = (new_build(), cluster().await);
    let env = TestEnv::new(&cluster);
    let pause = |paused: bool| {
        let annotation = format!("{}={paused}", names::PAUSED);
        env.kubectl(&["annotate", "--overwrite", "dcfg", "web", &annotation])
            .unwrap();
    };
    let mut running = operator(&env, &old).await;
    env.apply(&config(&env, 1, IMMEDIATE));
    let _pods = (pod(&env, "old", &old).await, pod(&env, "new", &new).await);
    applied(&env, 1, 1).await;

    // One version begins a vote that needs both sidecars, and the other one ends it.
    for (revision, next) in [(2, &new), (3, &old)] {
        pause(true);
        env.apply(&config(
            &env,
            revision,
            "rollout: {strategy: Quorum, quorum: 2}",
        ));
        env.until("web", "both votes", |config| {
            config["status"]["candidate"]["accepted"] == 2
        })
        .await;
        running.process.kill();
        running = operator(&env, next).await;
        pause(false);
        applied(&env, revision, revision).await;
    }

    // Each version restores a log entry that the other one wrote.
    env.apply(&config(&env, 3, "pin: {revision: 2}"));
    applied(&env, 4, 2).await;
    running.process.kill();
    let _new = operator(&env, &new).await;
    env.apply(&config(&env, 3, "pin: {revision: 1}"));
    applied(&env, 5, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_takes_over_the_volume_of_an_older_one() {
    let Some(old) = old_build() else { return };
    let (new, cluster) = (new_build(), cluster().await);
    let env = TestEnv::new(&cluster);
    let mut running = operator(&env, &new).await;
    env.apply(&config(&env, 1, IMMEDIATE));
    let (uid, hook) = (env.pod("a", "web"), env.path("hook"));
    let (file, go) = (env.path("a/web/f.yaml"), env.path("go"));
    let script = format!(
        "#!/bin/sh\ntest -e {} || kill -KILL $$\ngrep -q 1 {}\n",
        go.display(),
        file.display()
    );
    files::program(&hook, &script).unwrap();
    let hook = format!("--notify-exec={}", hook.display());
    let mut older = sidecar(&env, ("a", &uid), &old, &[&hook]).await;
    env.file("a/web/f.yaml", "x: 1\n").await;
    let has_saved = || env.path("a/..store.web/..notified").exists();
    files::moment("the first set to be saved", has_saved)
        .await
        .unwrap();

    // The hook has not answered about the second revision when its sidecar ends.
    env.apply(&config(&env, 2, IMMEDIATE));
    env.file("a/web/f.yaml", "x: 2\n").await;
    older.process.kill();
    running.process.kill();
    env.kubectl(&["delete", "secrets", "--all"]).unwrap();
    let newer = sidecar(&env, ("a", &uid), &new, &[&hook]).await;
    newer.ready().await.unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), "x: 2\n");

    // Only the volume still has the files to return to.
    fs::write(go, "").unwrap();
    env.file("a/web/f.yaml", "x: 1\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_versions_objects_are_left_and_followed() {
    let (build, cluster) = (new_build(), cluster().await);
    let env = TestEnv::new(&cluster);
    let _operator = operator(&env, &build).await;
    env.apply(&config(&env, 1, IMMEDIATE));
    let _pod = pod(&env, "a", &build).await;
    env.reason("web", "Published").await;

    let later = config(&env, 2, "window: nights");
    wait_for("the later CRD", || async { env.try_apply(&later) })
        .await
        .unwrap();
    let message = env.reason("web", "Unsupported").await;
    assert!(message.contains("spec.window"), "{message}");
    assert_eq!(env.get("dcfg", "web")["spec"]["window"], "nights");

    // The later operator publishes, and begins a rollout of a new kind.
    let secrets: Api<Secret> = Api::namespaced(cluster.client().await.unwrap(), &env.namespace);
    let before = Head::from_secret(&secrets.get("web.quorate").await.unwrap()).unwrap();
    assert_eq!(before.revision, 1);
    let mut bundle = before.bundle.clone();
    bundle.files.get_mut("f.yaml").unwrap().bytes = "x: later\n".into();
    let owner = serde_json::from_value(env.get("dcfg", "web")).unwrap();
    let mut secret = Head::next(Some(&before), 2, bundle, Timestamp::now()).to_head_secret(&owner);
    let rollout = json!({"highest": 3, "rollout": {"mode": "wave"}});
    secret
        .annotations_mut()
        .insert(names::ROLLOUT.into(), rollout.to_string());
    let written = secrets
        .replace("web.quorate", &PostParams::default(), &secret)
        .await
        .unwrap();
    env.file("a/web/f.yaml", "x: later\n").await;

    env.apply(&config(&env, 3, IMMEDIATE));
    let message = env.reason("web", "Unsupported").await;
    assert!(message.contains(names::ROLLOUT), "{message}");
    assert_eq!(secrets.get("web.quorate").await.unwrap(), written);
}
