//! The program that runs the command of a container under a lock.

use std::{
    fs,
    process::Stdio,
    sync::{Arc, Mutex},
};

use axum::{
    extract::Request,
    middleware::{Next, from_fn},
    response::IntoResponse,
};
use http::StatusCode;
use quorate_sidecar::api::listen::{self, Address};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::{Child, ChildStdout, Command},
    task::JoinHandle,
};

use crate::support::local_api::LocalApi;

/// A local API on a socket.
struct Sidecar {
    local: LocalApi,
    home: tempfile::TempDir,
    server: JoinHandle<()>,
}

impl Sidecar {
    async fn new() -> Self {
        let (local, home) = (LocalApi::new(&[]).await, tempfile::tempdir().unwrap());
        let listener = listen::bind(&Address::Unix(home.path().join("api"))).await;
        let server = quorate_local_api::server(listener.unwrap(), local.router.clone(), 20);
        let server = tokio::spawn(async move { server.run().await });
        Self {
            local,
            home,
            server,
        }
    }

    fn run(&self, option: &str, script: &str) -> (Child, BufReader<ChildStdout>) {
        let mut child = Command::new(env!("CARGO_BIN_EXE_quorate-sidecar"))
            .args(["lock", "--name=job", "--container=migrate", option])
            .arg(format!("--api=unix:{}/api", self.home.path().display()))
            .args(["--", "sh", "-c", script])
            .current_dir(self.home.path())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        (child, output)
    }
}

async fn line(output: &mut BufReader<ChildStdout>) -> String {
    let mut line = String::new();
    output.read_line(&mut line).await.unwrap();
    line.trim_end().to_owned()
}

#[tokio::test]
async fn commands_take_turns_and_keep_their_exit_codes() {
    let sidecar = Sidecar::new().await;
    let script = "trap 'rm busy; exit 7' TERM; touch busy; echo $QUORATE_TOKEN; sleep 600 & wait";
    let (mut first, mut output) = sidecar.run("--ttl=600", script);
    let token: u64 = line(&mut output).await.parse().unwrap();
    let (mut second, mut output) =
        sidecar.run("--ttl=600", "! test -e busy && echo $QUORATE_TOKEN");
    let has_waiter = || !sidecar.local.lock_state("job").waiters.is_empty();
    crate::hooks::wait_until("a waiter", has_waiter).await;
    let pid = Pid::from_raw(first.id().unwrap().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    assert_eq!(first.wait().await.unwrap().code(), Some(7));
    assert!(line(&mut output).await.parse::<u64>().unwrap() > token);
    assert!(second.wait().await.unwrap().success());
    assert!(sidecar.local.lock_state("job").is_free());
}

#[tokio::test]
async fn a_command_ends_with_its_lock() {
    let lose = async |is_revoked: bool| {
        let sidecar = Sidecar::new().await;
        let script = "trap '' TERM; echo began; sleep 600; echo ended";
        let (mut child, mut output) = sidecar.run("--ttl=6", script);
        assert_eq!(line(&mut output).await, "began");
        if is_revoked {
            sidecar.local.force_release("job").await;
        } else {
            sidecar.server.abort();
            fs::remove_file(sidecar.home.path().join("api")).unwrap();
        }
        assert_eq!(child.wait().await.unwrap().code(), Some(1));
        // The pipe closes only when `sleep` has ended too.
        assert_eq!(output.read_to_end(&mut Vec::new()).await.unwrap(), 0);
    };
    tokio::join!(lose(true), lose(false));
}

#[tokio::test]
async fn an_invalid_request_runs_nothing() {
    let sidecar = Sidecar::new().await;
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-sidecar"));
    command
        .args(["lock", "--name=job", "--container=No Label"])
        .arg(format!("--api=unix:{}/api", sidecar.home.path().display()))
        .args(["--", "echo", "ran"]);
    let output = command.output().await.unwrap();
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    assert!(String::from_utf8_lossy(&output.stderr).contains("lock job: "));
}

#[tokio::test]
async fn a_rejection_ends_only_the_first_attempt() {
    for (statuses, runs) in [(&[502_u16][..], false), (&[409, 502], true)] {
        let mut sidecar = Sidecar::new().await;
        sidecar.server.abort();
        let _ = (&mut sidecar.server).await;
        let script = Arc::new(Mutex::new(statuses.iter()));
        let play = move |request: Request, next: Next| {
            let status = script.lock().unwrap().next();
            async move {
                match status {
                    Some(&status) => (StatusCode::from_u16(status).unwrap(), "{}").into_response(),
                    None => next.run(request).await,
                }
            }
        };
        let router = sidecar.local.router.clone().layer(from_fn(play));
        let listener = listen::bind(&Address::Unix(sidecar.home.path().join("api"))).await;
        let server = quorate_local_api::server(listener.unwrap(), router, 20);
        sidecar.server = tokio::spawn(async move { server.run().await });
        let (mut child, _output) = sidecar.run("--ttl=600", "true");
        assert_eq!(child.wait().await.unwrap().success(), runs, "{statuses:?}");
    }
}
