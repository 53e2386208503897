//! The examples of `quorate-coordination`. The commands in their headers are run as they are.

use std::{
    fs,
    path::Path,
    process::ExitStatus,
    sync::atomic::{AtomicUsize, Ordering},
};

use quorate_harness::{
    Cluster, cluster::root, process::Process, programs::path_of, shared, wait::wait_for,
};
use rustix::process::Signal;

/// Returns the commands in the header of an example. An indented line continues the one before it.
fn commands(example: &str) -> Vec<String> {
    let source = root().join(format!("libs/coordination/examples/{example}.rs"));
    let mut commands: Vec<String> = Vec::new();
    for line in fs::read_to_string(source).unwrap().lines() {
        match (line.strip_prefix("//!     "), commands.last_mut()) {
            (Some(more), Some(command)) if more.starts_with(' ') => *command += more,
            (Some(command), _) => commands.push(command.to_owned()),
            (None, _) => {}
        }
    }
    commands
}

/// Runs a command in a new terminal.
fn start(cluster: &Cluster, command: &str) -> Process {
    static TERMINALS: AtomicUsize = AtomicUsize::new(0);
    let number = TERMINALS.fetch_add(1, Ordering::Relaxed);
    let (kubectl, examples) = (cluster.kubectl_path(), path_of("examples").unwrap());
    let folder = |program: &Path| program.parent().unwrap().display().to_string();
    let path = [
        folder(&kubectl),
        folder(&examples),
        std::env::var("PATH").unwrap(),
    ]
    .join(":");
    // `cargo run -p PACKAGE --example NAME -- IDENTITY` runs the example that the tests have built.
    let cargo = format!("cargo() {{ exec '{}'/$5 $7; }}", examples.display());
    Process::start(
        Path::new("bash"),
        &["-c".to_owned(), format!("{cargo}\n{command}")],
        &[
            ("PATH", path),
            ("KUBECONFIG", cluster.kubeconfig(0).display().to_string()),
        ],
        &cluster.folder().join(format!("terminal-{number}.log")),
    )
    .unwrap()
}

/// Waits for an output line that begins like this, and returns the rest of the line.
async fn printed(terminal: &Process, begin: &str) -> String {
    let what = format!("an output line {begin:?}");
    let found = wait_for(&what, || async {
        let output = terminal.output();
        let rest = output.lines().find_map(|line| line.strip_prefix(begin));
        rest.map(str::to_owned).ok_or_else(|| output.clone())
    });
    found.await.unwrap()
}

/// Waits until a command ends without an error.
async fn ended(mut terminal: Process) {
    let status = wait_for("the command to end", || {
        let status = terminal.ended();
        async move { status.ok_or_else(|| "it runs".to_owned()) }
    });
    let status: ExitStatus = status.await.unwrap();
    assert!(status.success(), "{status}: {}", terminal.output());
}

async fn interrupted(terminal: Process) {
    terminal.signal(Signal::INT);
    ended(terminal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn examples_do_what_their_headers_say() {
    let cluster = &*shared::cluster().await;
    let number = |text: &str| text.parse::<u64>().unwrap();

    let [elect] = &commands("leader")[..] else {
        panic!("leader.rs has another number of commands")
    };
    let first = start(cluster, elect);
    let term = number(&printed(&first, "first leads in term ").await);
    printed(&first, "working").await;
    let second = start(cluster, &elect.replace("first", "second"));
    interrupted(first).await;
    assert!(number(&printed(&second, "second leads in term ").await) > term);
    // A candidate of client-go follows the example, and the example follows it.
    let client_go = crate::coordination_election::built();
    let arguments = "candidate -lease=example-leader -identity=go";
    let go = start(
        cluster,
        &format!("exec '{}' {arguments}", client_go.display()),
    );
    interrupted(second).await;
    printed(&go, r#"{"who":"go""#).await;
    let third = start(cluster, &elect.replace("first", "third"));
    go.signal(Signal::TERM);
    printed(&third, "third leads in term ").await;
    interrupted(third).await;

    let [write] = &commands("fenced_write")[..] else {
        panic!("fenced_write.rs has another number of commands")
    };
    let mut highest = 0;
    for writer in ["first", "second"] {
        let terminal = start(cluster, &write.replace("first", writer));
        let token = printed(&terminal, &format!("{writer} holds the lock with token ")).await;
        printed(&terminal, &format!("{writer} wrote the Secret")).await;
        ended(terminal).await;
        let secret = cluster.get("secret", "default", "example-fenced");
        let fence = &secret["metadata"]["annotations"]["quorate.io/fencing-token"];
        assert_eq!(fence, &token, "{secret}");
        assert!(number(&token) > highest, "{token} after {highest}");
        highest = number(&token);
    }

    let [create, work, send] = &commands("worker")[..] else {
        panic!("worker.rs has another number of commands")
    };
    ended(start(cluster, create)).await;
    let worker = start(cluster, work);
    ended(start(cluster, send)).await;
    printed(&worker, "hello").await;
    interrupted(worker).await;
    let messages = cluster.list("qi", "default").unwrap();
    let message = messages.iter().find(|m| m["spec"]["queue"] == "example");
    assert_eq!(message.unwrap()["status"]["state"], "Acknowledged");
}
