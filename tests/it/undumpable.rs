//! Other processes of the same user cannot look into operator and sidecar.

use std::{fs, path::Path, process::Command};

use quorate_harness::{process::Process, programs::path_of, wait::wait_for};

/// The options of `setpriv` for a process without capabilities, as in a restricted container.
fn unprivileged() -> Vec<String> {
    let is_root = rustix::process::geteuid().is_root();
    let option = if is_root {
        "--bounding-set=-all"
    } else {
        "--no-new-privs"
    };
    vec![option.to_owned()]
}

/// Starts a program, and returns whether another process can open its files through `/proc`.
async fn is_open(program: &Path, arguments: &[&str]) -> bool {
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let nowhere = "{current-context: c, contexts: [{name: c, context: {cluster: c}}], \
                   clusters: [{name: c, cluster: {server: 'http://127.0.0.1:9'}}]}";
    fs::write(&kubeconfig, nowhere).unwrap();
    let environment = [
        ("KUBECONFIG", kubeconfig.display().to_string()),
        ("QUORATE_DIRECTORY", folder.path().display().to_string()),
        ("QUORATE_LISTEN", "127.0.0.1:0".to_owned()),
    ];
    let mut command = unprivileged();
    command.push(program.display().to_string());
    command.extend(arguments.iter().map(ToString::to_string));
    let log = folder.path().join("log");
    let mut process = Process::start(Path::new("setpriv"), &command, &environment, &log).unwrap();
    wait_for("the program to start", || async {
        let output = process.output();
        output.contains("listening").then_some(()).ok_or(output)
    })
    .await
    .unwrap();
    let file = format!("/proc/{}/root{}", process.pid(), kubeconfig.display());
    let read = Command::new("setpriv")
        .args(unprivileged())
        .args(["cat", &file])
        .output();
    assert_eq!(process.ended(), None, "{}", process.output());
    read.unwrap().status.success()
}

#[tokio::test]
async fn credentials_cannot_be_read_through_proc() {
    assert!(!is_open(&path_of("quorate-operator").unwrap(), &[]).await);
    let arguments = ["--config=web", "--namespace=shop"];
    assert!(!is_open(&path_of("quorate-sidecar").unwrap(), &arguments).await);
    // Negative control.
    assert!(is_open(Path::new("sh"), &["-c", "echo listening; kill -STOP $$"]).await);
}
