//! The plugin beside the real kubectl, on a control plane with the whole chart and an operator.

mod accounts;
mod answers;
mod check;
pub mod dashboard;
mod dry_run;
mod files_from;
mod flags;
mod gitops;
mod migration;
mod recovery;
mod rollouts;
mod sharing;

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
};

use quorate_harness::{
    Cluster,
    helm::Helm,
    programs::{self, Program, path_of},
    shared::Shared,
    test_env::TestEnv,
    wait::{DEADLINE, wait_for},
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};

struct Fixture {
    cluster: Cluster,
    _operator: Program,
}

async fn shared() -> Arc<Fixture> {
    static SHARED: Shared<Fixture> = Shared::new();
    let available = || async {
        let fixture = install().await;
        report_operators(&fixture.cluster, 1);
        fixture
    };
    SHARED.get(available).await
}

async fn install() -> Fixture {
    let cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    cluster
        .kubectl(&["create", "namespace", "quorate-system"])
        .unwrap();
    let chart = Helm::new(None).unwrap().template(&[
        "--skip-tests",
        "--set=crds.install=false",
        // The operator of these tests serves no webhooks, and there is nothing to withdraw from.
        "--set=protection.enabled=false",
        "--is-upgrade",
        // The sidecars of these tests have no pod's token.
        "--set=policies.replicaIdentity.exemptUsers={admin}",
        "--set=policies.heads.exemptUsers={velero}",
    ]);
    let env = namespace(&cluster);
    env.kubectl_apply(&[], &chart.unwrap()).unwrap();
    let kubeconfig = cluster
        .kubeconfig_of("quorate-system:quorate-operator")
        .unwrap();
    let arguments = [
        "--leader-elect",
        "--leader-elect-namespace=quorate-system",
        "--leader-elect-lease-duration=2m",
        "--reveal-gate-values",
    ];
    let operator = programs::operator(
        &kubeconfig,
        &arguments,
        &cluster.folder().join("operator.log"),
    )
    .await
    .unwrap();
    operator.ready().await.unwrap();
    for name in ["heads", "injection"] {
        check::until(&env, name, "ok").await;
    }
    drop(env);
    Fixture {
        cluster,
        _operator: operator,
    }
}

/// Sets how many pods the operator's Deployment has, since no controller runs here.
fn report_operators(cluster: &Cluster, count: u32) {
    let status = json!({"replicas": count, "readyReplicas": count, "availableReplicas": count});
    let path = "/apis/apps/v1/namespaces/quorate-system/deployments/quorate-operator/status";
    cluster.merge(path, &json!({"status": status})).unwrap();
}

/// Creates a namespace with the account that pods need.
fn namespace(cluster: &Cluster) -> TestEnv<'_> {
    let env = TestEnv::new(cluster);
    kubectl(&env, "create serviceaccount default").ok();
    env
}

/// The exit code and the output of a program.
#[derive(Debug)]
struct Ran {
    code: i32,
    out: String,
    err: String,
}

impl Ran {
    fn of(command: &mut Command) -> Self {
        let output = command.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Self {
            code: output.status.code().unwrap(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }

    #[track_caller]
    fn ok(self) -> String {
        assert_eq!(self.code, 0, "{self:?}");
        self.out
    }

    #[track_caller]
    fn json(self) -> Value {
        serde_json::from_str(&self.ok()).unwrap()
    }

    #[track_caller]
    fn says(&self, code: i32, part: &str) {
        let has_it = self.out.contains(part) || self.err.contains(part);
        assert!(
            self.code == code && has_it,
            "expected {code} and {part:?}: {self:?}"
        );
    }
}

fn command(env: &TestEnv<'_>, program: &Path, line: &str) -> Command {
    let mut command = Command::new(program);
    command
        .args(["-n", &env.namespace])
        .args(line.split_whitespace());
    command
        .env("KUBECONFIG", env.cluster.kubeconfig(0))
        .current_dir(env.path(""))
        .stdin(Stdio::null());
    command
}

fn plugin_command(env: &TestEnv<'_>, line: &str) -> Command {
    command(env, &path_of("kubectl-quorate").unwrap(), line)
}

fn plugin(env: &TestEnv<'_>, line: &str) -> Ran {
    Ran::of(&mut plugin_command(env, line))
}

fn kubectl(env: &TestEnv<'_>, line: &str) -> Ran {
    Ran::of(&mut command(env, &env.cluster.kubectl_path(), line))
}

/// The plugin while it runs.
struct Running {
    _child: tokio::process::Child,
    lines: Lines<BufReader<tokio::process::ChildStdout>>,
}

impl Running {
    fn start(env: &TestEnv<'_>, line: &str) -> Self {
        let mut command = tokio::process::Command::from(plugin_command(env, line));
        let mut child = command
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Self {
            lines: BufReader::new(child.stdout.take().unwrap()).lines(),
            _child: child,
        }
    }

    async fn line(&mut self) -> String {
        let line = tokio::time::timeout(DEADLINE, self.lines.next_line()).await;
        line.unwrap().unwrap().unwrap()
    }
}

fn write(env: &TestEnv<'_>, file: &str, text: &str) {
    fs::write(env.path(file), text).unwrap();
}

/// The manifest of a config with the file `f.yaml`, and further fields of the spec.
fn config(env: &TestEnv<'_>, name: &str, x: i64, more: &str) -> String {
    let layers = format!("layers: [{{name: a, inline: {{x: {x}}}}}]");
    env.config(
        name,
        &format!("{{{layers}, files: [{{path: f.yaml}}], {more}}}"),
    )
}

async fn publish(env: &TestEnv<'_>, name: &str, x: i64, more: &str) {
    env.apply(&config(env, name, x, more));
    env.reason(name, "Published").await;
}

/// Grants verbs on configs to `user=NAME` or `group=NAME`, and waits until they apply.
async fn grant(env: &TestEnv<'_>, subject: &str, verbs: &str) {
    let name = subject.split_once('=').unwrap().1;
    env.apply(&format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: {name}}}\n\
         rules: [{{apiGroups: [quorate.io], resources: [distributedconfigs], verbs: [list, {verbs}]}}]"
    ));
    kubectl(
        env,
        &format!("create rolebinding {name} --role={name} --{subject}"),
    )
    .ok();
    let listed = wait_for("the role to apply", || async {
        let ran = plugin(env, &format!("status --as {name} --as-group {name}"));
        (ran.code == 0).then_some(()).ok_or(ran.err)
    });
    listed.await.unwrap();
}
