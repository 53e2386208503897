//! `kubectl quorate lock`, `counter` and `queue` in scripts, on a real API server with outages.

mod guardian;
mod jobs;
mod proxies;

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use futures::future::join_all;
use quorate_harness::{
    Cluster,
    programs::path_of,
    shared,
    test_env::TestEnv,
    wait::{DEADLINE, wait_for},
};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    process::{Child, Command},
    sync::watch,
    time::timeout,
};

/// The plugin in a test environment, with a log file for scripts.
struct Cli<'a> {
    env: TestEnv<'a>,
    kubeconfig: PathBuf,
    log: PathBuf,
}

/// The output and the exit code of a program.
#[derive(Debug)]
struct CliOutput {
    code: i32,
    out: String,
    err: String,
}

impl From<Output> for CliOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        Self {
            code: output.status.code().unwrap(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }
}

impl<'a> Cli<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let env = TestEnv::new(cluster);
        let log = env.path("log");
        fs::write(&log, "").unwrap();
        Self {
            env,
            kubeconfig: cluster.kubeconfig(0),
            log,
        }
    }

    fn command(&self, arguments: &[impl AsRef<OsStr>]) -> Command {
        let mut command = Command::new(path_of("kubectl-quorate").unwrap());
        command.args(["-n", &self.env.namespace]).args(arguments);
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .env("LOG", &self.log)
            .env("USER", "tester");
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    async fn run(&self, line: &str) -> CliOutput {
        output_of(
            self.command(&line.split(' ').collect::<Vec<_>>())
                .spawn()
                .unwrap(),
        )
        .await
    }

    async fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} -o json")).await;
        assert_eq!(output.code, 0, "{output:?}");
        serde_json::from_str(&output.out).unwrap()
    }

    /// Starts a shell script that holds a lock.
    fn spawn_locked(&self, options: &str, script: &str) -> Child {
        self.spawn_locked_with(&self.kubeconfig, options, script)
    }

    /// Starts a shell script that holds a lock, with another kubeconfig.
    fn spawn_locked_with(&self, kubeconfig: &Path, options: &str, script: &str) -> Child {
        let arguments = ["lock", "run"]
            .into_iter()
            .chain(options.split(' '))
            .chain(["--", "sh", "-c", script]);
        self.command(&arguments.collect::<Vec<_>>())
            .env("KUBECONFIG", kubeconfig)
            .spawn()
            .unwrap()
    }

    async fn run_locked(&self, options: &str, script: &str) -> CliOutput {
        output_of(self.spawn_locked(options, script)).await
    }

    /// Reads the time that a script wrote into a file beside the log.
    fn time(&self, file: &str) -> Duration {
        uptime(&format!("{}.{file}", self.log.display()))
    }

    fn logged(&self) -> Vec<String> {
        fs::read_to_string(&self.log)
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    async fn until_logged(&self, line: &str) {
        wait_for(&format!("the log to have {line}"), || async {
            let lines = self.logged();
            if lines.iter().any(|logged| logged == line) {
                Ok(())
            } else {
                Err(format!("{lines:?}"))
            }
        })
        .await
        .unwrap();
    }

    async fn until_waiting(&self, lock: &str, waiters: usize) {
        wait_for(&format!("{waiters} to wait for {lock}"), || async {
            let shown = self.json(&format!("lock show {lock}")).await;
            if shown["waiters"].as_array().unwrap().len() == waiters {
                Ok(())
            } else {
                Err(shown.to_string())
            }
        })
        .await
        .unwrap();
    }
}

/// Reads the time since boot from a copy of `/proc/uptime`. Unlike the time of day, it is never
/// set.
fn uptime(copy: &str) -> Duration {
    let text = fs::read_to_string(copy).unwrap();
    Duration::from_secs_f64(text.split(' ').next().unwrap().parse().unwrap())
}

async fn output_of(child: Child) -> CliOutput {
    timeout(DEADLINE, child.wait_with_output())
        .await
        .unwrap()
        .unwrap()
        .into()
}

fn signal(child: &Child, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(child.id().unwrap()).unwrap()).unwrap();
    kill_process(pid, signal).unwrap();
}

fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

/// Returns a critical section that stays until another script enters too, or for this many tenths
/// of a second.
fn section(tenths: u32) -> String {
    format!(
        r#"
    echo "in $$" >> $LOG
    i=0
    while [ $i -lt {tenths} ] && [ "$(tail -n 1 $LOG)" = "in $$" ]; do
        sleep 0.1
        i=$((i + 1))
    done
    echo "out $$" >> $LOG
    echo "$QUORATE_TOKEN""#
    )
}

/// Longer than a second script takes to enter on a busy machine.
const PATIENCE: u32 = 500;

/// Whether each script left before the next one entered.
fn exclusive(log: &[String]) -> bool {
    log.chunks(2).all(|pair| match pair {
        [entered, left] => entered
            .strip_prefix("in ")
            .is_some_and(|who| left.strip_prefix("out ") == Some(who)),
        _ => false,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn locked_commands_run_one_by_one_in_order() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let (brief, patient) = (section(10), section(PATIENCE));
    let all = join_all((0..4).map(|_| cli.run_locked("nightly", &brief))).await;
    let log = cli.logged();
    assert!(log.len() == 8 && exclusive(&log), "{log:?}");
    let mut tokens: Vec<u64> = all
        .iter()
        .map(|output| output.out.trim().parse().unwrap())
        .collect();
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), 4, "{all:?}");

    // Negative control: without the lock, scripts overlap.
    fs::write(&cli.log, "").unwrap();
    let shells = (0..2).map(|_| {
        Command::new("sh")
            .args(["-c", &patient])
            .env("LOG", &cli.log)
            .output()
    });
    join_all(shells).await;
    assert!(!exclusive(&cli.logged()), "{:?}", cli.logged());

    // The lock is granted in the order of requests, each time with a higher token.
    fs::write(&cli.log, "").unwrap();
    let gate = cli.env.path("gate").display().to_string();
    let first = cli.spawn_locked(
        "order",
        &format!("echo started >> $LOG; until [ -e {gate} ]; do sleep 0.05; done; echo $QUORATE_TOKEN >> $LOG"),
    );
    cli.until_logged("started").await;
    let mut others = Vec::new();
    for number in 1..4 {
        others.push(cli.spawn_locked("order", &format!("echo {number} $QUORATE_TOKEN >> $LOG")));
        cli.until_waiting("order", number).await;
    }
    fs::write(&gate, "").unwrap();
    for child in [first].into_iter().chain(others) {
        assert_eq!(output_of(child).await.code, 0);
    }
    let lines = cli.logged();
    let order: Vec<&str> = lines[2..].iter().map(|line| &line[..1]).collect();
    assert_eq!(order, ["1", "2", "3"], "{lines:?}");
    let tokens: Vec<u64> = lines[1..]
        .iter()
        .map(|line| line.split(' ').next_back().unwrap().parse().unwrap())
        .collect();
    assert!(tokens.is_sorted_by(|a, b| a < b), "{lines:?}");

    // The token increases even if the Lease is deleted.
    cli.env.kubectl(&["delete", "lease", "order"]).unwrap();
    let again: u64 = cli
        .run_locked("order", "echo $QUORATE_TOKEN")
        .await
        .out
        .trim()
        .parse()
        .unwrap();
    assert!(again > tokens[3], "{again} after {tokens:?}");

    // Shared locks and semaphores have several holders.
    for options in ["readers --shared", "pool --permits 1/2"] {
        fs::write(&cli.log, "").unwrap();
        join_all((0..2).map(|_| cli.run_locked(options, &patient))).await;
        assert!(!exclusive(&cli.logged()), "{options}: {:?}", cli.logged());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_codes_distinguish_all_outcomes() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    // The command's own exit code.
    for (script, code) in [
        ("exit 0", 0),
        ("exit 7", 7),
        ("exit 255", 255),
        ("kill -9 $$", 137),
        ("kill -TERM $$", 143),
    ] {
        let output = cli.run_locked("x", script).await;
        assert_eq!(output.code, code, "{script}: {output:?}");
    }
    let output = cli
        .run_locked(
            "x",
            "cat; echo $QUORATE_LOCK/$QUORATE_NAMESPACE/$QUORATE_CLAIM; echo why >&2",
        )
        .await;
    has(&output.out, &[&format!("x/{}/", cli.env.namespace)]);
    assert_eq!((output.code, output.err.as_str()), (0, "why\n"));
    let output = cli.run("lock run x -- no-such-command").await;
    assert_eq!(output.code, 127, "{output:?}");
    has(&output.err, &["no-such-command cannot be run"]);
    assert_eq!(cli.run("lock run x -- /tmp").await.code, 126);

    // Invalid usage.
    for (line, part) in [
        ("lock run x", "-- <COMMAND>"),
        ("lock run x true", "unexpected argument 'true'"),
        ("lock run  -- true", "must not be empty"),
        ("lock run x --min-hold 9000h -- true", "at most 366 days"),
        (
            "lock run x --min-hold 1s --shared -- true",
            "cannot be used",
        ),
        ("lock run x --ttl 0s -- true", "from 1 s to 1 h, not 0ns"),
        ("lock run x --ttl 8760h -- true", "from 1 s to 1 h"),
        (
            "lock run x --ttl 15 -- true",
            "write it as 90s, 5m or 1h30m",
        ),
        (
            "lock run x --grace 10s -- true",
            "more than a third of --ttl",
        ),
        (
            "lock run x --permits 3/2 -- true",
            "3 of 2 permits cannot be claimed",
        ),
        (
            "lock run x --permits 1/513 -- true",
            "1 of 513 permits cannot be claimed",
        ),
        ("lock run x --permits 3 -- true", "1/3"),
    ] {
        let output = cli.run(line).await;
        assert_eq!(output.code, 125, "{line}: {output:?}");
        has(&output.err, &[part]);
    }

    // The lock is not granted in time.
    let holder = cli.spawn_locked("x", "echo held >> $LOG; exec sleep 3600");
    cli.until_logged("held").await;
    for wait in ["0s", "5s"] {
        let output = cli.run(&format!("lock run x --wait {wait} -- true")).await;
        assert_eq!(output.code, 124, "{output:?}");
        has(&output.err, &["is held by tester@", "not granted within"]);
    }
    assert_eq!(cli.json("lock show x").await["waiters"], json!([]));

    // A signal while waiting withdraws the claim.
    let waiting = cli.spawn_locked("x", "true");
    cli.until_waiting("x", 1).await;
    signal(&waiting, Signal::INT);
    let ended = output_of(waiting).await;
    assert_eq!(ended.code, 130, "{ended:?}");
    has(&ended.err, &["SIGINT while waiting for lock"]);
    // A longer wait prints the holder.
    let mut waiting = cli.spawn_locked("x", "true");
    let mut first_bytes = [0; 16];
    let error = waiting.stderr.as_mut().unwrap();
    timeout(DEADLINE, error.read_exact(&mut first_bytes))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&first_bytes, b"waiting for lock");
    signal(&waiting, Signal::TERM);
    assert_eq!(output_of(waiting).await.code, 143);
    assert_eq!(cli.json("lock show x").await["waiters"], json!([]));

    // A signal while holding is passed to the command, whose exit code is returned.
    signal(&holder, Signal::TERM);
    assert_eq!(output_of(holder).await.code, 143);
    for (sent, name) in [
        (Signal::INT, "INT"),
        (Signal::TERM, "TERM"),
        (Signal::HUP, "HUP"),
    ] {
        let script = format!(
            "trap 'echo {name}; exit 9' {name}; echo ready-{name} >> $LOG; while :; do sleep 0.05; done"
        );
        let child = cli.spawn_locked("x", &script);
        cli.until_logged(&format!("ready-{name}")).await;
        signal(&child, sent);
        let ended = output_of(child).await;
        assert_eq!((ended.code, ended.out.trim()), (9, name), "{ended:?}");
        assert_eq!(cli.json("lock show x").await["holders"], json!([]));
    }

    // The API server is unreachable.
    let nowhere = cli.env.path("nowhere");
    fs::write(
        &nowhere,
        fs::read_to_string(&cli.kubeconfig)
            .unwrap()
            .replace("127.0.0.1:", "127.0.0.1:1"),
    )
    .unwrap();
    let text = fs::read_to_string(&nowhere).unwrap();
    let server = text
        .split("server: ")
        .nth(1)
        .unwrap()
        .split(['\n', ',', '}'])
        .next()
        .unwrap();
    fs::write(&nowhere, text.replace(server.trim(), "https://127.0.0.1:1")).unwrap();
    let lost = Cli {
        kubeconfig: nowhere,
        ..cli
    };
    for options in ["", " --wait 1s"] {
        let output = lost.run(&format!("lock run x{options} -- true")).await;
        assert_eq!(output.code, 122, "{output:?}");
        has(&output.err, &["refused"]);
    }
    let nothing = Cli {
        kubeconfig: "/nowhere".into(),
        ..lost
    };
    assert_eq!(nothing.run("lock run x -- true").await.code, 122);
}

/// Ignores SIGTERM, after logging it. Writes the time to `.beat` while it lives.
const STUBBORN: &str = r#"
    trap 'echo terminating >> $LOG' TERM
    echo "pid $$" >> $LOG
    while :; do cat /proc/uptime > $LOG.new; mv $LOG.new $LOG.beat; sleep 0.05; done"#;

/// Writes the time to `.next`.
const NEXT: &str = "cat /proc/uptime > $LOG.next";

/// A TCP proxy to the API server. While cut, it accepts data but delivers none.
struct Link {
    kubeconfig: PathBuf,
    cut: watch::Sender<bool>,
}

impl Link {
    async fn to(cli: &Cli<'_>) -> Self {
        let text = fs::read_to_string(&cli.kubeconfig).unwrap();
        let server = text.split("https://").nth(1).unwrap();
        let server: String = server
            .chars()
            .take_while(|c| c.is_ascii_digit() || matches!(c, '.' | ':'))
            .collect();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let kubeconfig = cli.env.path("cut.kubeconfig");
        let own = listener.local_addr().unwrap().to_string();
        fs::write(&kubeconfig, text.replace(&server, &own)).unwrap();
        let (cut, is_cut) = watch::channel(false);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let far = TcpStream::connect(&server).await.unwrap();
                let ((from_near, to_near), (from_far, to_far)) =
                    (near.into_split(), far.into_split());
                tokio::spawn(deliver(from_near, to_far, is_cut.clone()));
                tokio::spawn(deliver(from_far, to_near, is_cut.clone()));
            }
        });
        Self { kubeconfig, cut }
    }
}

async fn deliver(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut is_cut: watch::Receiver<bool>,
) {
    let mut bytes = vec![0; 65_536];
    while let Ok(count @ 1..) = from.read(&mut bytes).await {
        if is_cut.wait_for(|cut| !cut).await.is_err()
            || to.write_all(&bytes[..count]).await.is_err()
        {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_loses_its_lock_is_terminated() {
    let cluster = Cluster::start().await.unwrap();
    let cli = Cli::new(&cluster);
    // The lock is released by force.
    let child = cli.spawn_locked("x --ttl 12s --grace 1s", STUBBORN);
    let pid = begun(&cli).await;
    let rejected = cli.run("lock release x").await;
    assert_eq!(rejected.code, 1, "{rejected:?}");
    has(
        &rejected.err,
        &["is held by tester@", "may still be working", "--force"],
    );
    let next = cli.spawn_locked("x", "echo next >> $LOG");
    cli.until_waiting("x", 1).await;
    let released = cli.run("lock release x --force").await;
    assert_eq!(released.code, 0, "{released:?}");
    has(
        &released.out,
        &["no longer holds it, but may not have noticed yet"],
    );
    let ended = output_of(child).await;
    assert_eq!(ended.code, 123, "{ended:?}");
    has(
        &ended.err,
        &["it was revoked", "sending SIGTERM to the command"],
    );
    assert!(
        cli.logged().contains(&"terminating".to_owned()) && is_gone(pid),
        "{:?}",
        cli.logged()
    );
    assert_eq!(output_of(next).await.code, 0);
    let unknown = cli.run("lock release x --force --claim nope").await;
    assert_eq!(unknown.code, 2, "{unknown:?}");
    has(&unknown.err, &["there is no claim nope"]);
    let free = cli.run("lock release x --force").await;
    assert_eq!(free.code, 2, "{free:?}");
    has(&free.err, &["nobody holds it"]);

    // When the plugin is killed, the command ends too.
    let mut child = cli.spawn_locked("x", STUBBORN);
    let pid = begun(&cli).await;
    child.start_kill().unwrap();
    child.wait().await.unwrap();
    until_gone(pid).await;

    // Only the holder is cut off from the API server. Its command ends before the next one begins.
    let link = Link::to(&cli).await;
    let child = cli.spawn_locked_with(&link.kubeconfig, "y --ttl 15s", STUBBORN);
    let pid = begun(&cli).await;
    let next = cli.spawn_locked("y", NEXT);
    cli.until_waiting("y", 1).await;
    link.cut.send(true).unwrap();
    let ended = output_of(child).await;
    assert_eq!(ended.code, 123, "{ended:?}");
    assert!(
        cli.logged().contains(&"terminating".to_owned()) && is_gone(pid),
        "{:?}",
        cli.logged()
    );
    assert_eq!(output_of(next).await.code, 0);
    let (beat, began) = (cli.time("beat"), cli.time("next"));
    assert!(
        beat < began,
        "the command lived at {beat:?}, and the next began at {began:?}"
    );

    // Negative control: while the plugin is stopped for longer than the lock's TTL, it cannot end
    // the command. It does so as soon as it continues.
    let child = cli.spawn_locked("y --ttl 5s", STUBBORN);
    let pid = begun(&cli).await;
    signal(&child, Signal::STOP);
    assert_eq!(cli.run_locked("y", NEXT).await.code, 0);
    let began = cli.time("next");
    wait_for("another beat", || async {
        if cli.time("beat") > began {
            Ok(())
        } else {
            Err("none".into())
        }
    })
    .await
    .unwrap();
    signal(&child, Signal::CONT);
    let ended = output_of(child).await;
    assert_eq!(ended.code, 123, "{ended:?}");
    assert!(is_gone(pid));

    // The API server does not respond for longer than the lock's TTL.
    let child = cli.spawn_locked("z --ttl 15s", STUBBORN);
    let pid = begun(&cli).await;
    cluster.api_servers[0].signal(Signal::STOP);
    let stopped = uptime("/proc/uptime");
    let ended = output_of(child).await;
    assert_eq!(ended.code, 123, "{ended:?}");
    has(
        &ended.err,
        &["it could not be renewed", "sending SIGTERM to the command"],
    );
    assert!(
        cli.logged().contains(&"terminating".to_owned()) && is_gone(pid),
        "{:?}",
        cli.logged()
    );
    // The last renewal was before the stop, so the lock expired within its TTL.
    let lived = cli.time("beat").saturating_sub(stopped);
    assert!(
        lived < Duration::from_secs(15),
        "it lived for {lived:?} without the API server"
    );
    cluster.api_servers[0].signal(Signal::CONT);
    assert_eq!(cli.run_locked("z", "true").await.code, 0);

    // The API server does not respond for a moment, and the command continues.
    let child = cli.spawn_locked(
        "z --ttl 24s --grace 1s",
        "echo pid $$ >> $LOG; sleep 12; exit 3",
    );
    begun(&cli).await;
    cluster.api_servers[0].signal(Signal::STOP);
    // Longer than the time until a renewal, and shorter than the time until the lock expires.
    tokio::time::sleep(Duration::from_secs(9)).await;
    cluster.api_servers[0].signal(Signal::CONT);
    let ended = output_of(child).await;
    assert_eq!(ended.code, 3, "{ended:?}");
}

/// Returns the process id of a command when it has started.
async fn begun(cli: &Cli<'_>) -> i32 {
    let begun = wait_for("the command to run", || async {
        let lines = cli.logged();
        lines
            .iter()
            .find_map(|line| line.strip_prefix("pid ")?.parse().ok())
            .ok_or(format!("{lines:?}"))
    });
    let pid = begun.await.unwrap();
    fs::write(&cli.log, "").unwrap();
    pid
}

fn is_gone(pid: i32) -> bool {
    test_kill_process(Pid::from_raw(pid).unwrap()).is_err()
}

async fn until_gone(pid: i32) {
    wait_for("the command to end", || async {
        if is_gone(pid) {
            Ok(())
        } else {
            Err("it lives".into())
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_commands_show_holders_waiters_and_elections() {
    let cluster = Cluster::start().await.unwrap();
    let cli = Cli::new(&cluster);
    assert_eq!(cli.run("lock list").await.out, "no locks\n");
    assert_eq!(cli.run("lock show x").await.code, 2);
    let bad = cli.run("lock show ").await;
    assert_eq!(bad.code, 1, "{bad:?}");
    has(&bad.err, &["must not be empty"]);

    let mut command = cli.command(&["lock", "run", "x", "--", "sleep", "3600"]);
    command
        .env("POD_NAME", "web-0")
        .env("POD_UID", "u-0")
        .env("CONTAINER_NAME", "app");
    let holder = command.spawn().unwrap();
    wait_for("web-0 to hold it", || async {
        let shown = cli.run("lock show x").await;
        if shown.out.contains("web-0") {
            Ok(())
        } else {
            Err(shown.err)
        }
    })
    .await
    .unwrap();
    let waiting = cli.spawn_locked("x --shared", "true");
    cli.until_waiting("x", 1).await;
    let shown = cli.run("lock show x").await;
    has(
        &shown.out,
        &[
            "Held by:",
            "web-0",
            "web-0/app",
            "exclusive",
            "WAITING",
            "tester@",
            "shared",
            "Token:",
        ],
    );
    assert_eq!(cli.run("__complete lock show x").await.out, "x\n:4\n");
    let listed = cli.run("lock list").await;
    has(
        &listed.out,
        &["NAME   HELD BY", "x      web-0     exclusive   1"],
    );
    let json = cli.json("lock show x").await;
    assert_eq!(json["holders"][0]["process"]["uid"], "u-0", "{json}");
    let claim = json["waiters"][0]["claim"].as_str().unwrap();
    let rejected = cli.run(&format!("lock release x --claim {claim}")).await;
    has(&rejected.err, &["would lose its place in the queue"]);
    signal(&holder, Signal::TERM);
    assert_eq!(output_of(holder).await.code, 143);
    assert_eq!(output_of(waiting).await.code, 0);

    // A Lease of client-go's leader election.
    let elected = r#"{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "scheduler"},
        "spec": {"holderIdentity": "node-1_abc", "leaseDurationSeconds": 3600, "renewTime": "2026-01-01T00:00:00.000000Z"}}"#;
    cli.env.apply(elected);
    has(
        &cli.run("lock show scheduler").await.out,
        &[
            "node-1_abc",
            "not a Quorate lock",
            "it seems to have expired",
        ],
    );
    assert!(!cli.run("lock list").await.out.contains("scheduler"));
    has(
        &cli.run("lock list --all -A").await.out,
        &["NAMESPACE", "scheduler", "election"],
    );
    let output = cli.run("lock run scheduler --wait 0s -- true").await;
    assert_eq!(output.code, 124, "{output:?}");
    has(&output.err, &["held by node-1_abc"]);
    assert_eq!(cli.run("lock release scheduler --force").await.code, 0);
    assert_eq!(
        cli.run("lock run scheduler --wait 0s -- true").await.code,
        0
    );

    // A semaphore in use with another number of permits.
    let holder = cli.spawn_locked("pool --permits 1/3", "echo pid $$ >> $LOG; exec sleep 3600");
    begun(&cli).await;
    let other = cli
        .run("lock run pool --permits 1/2 --wait 0s -- true")
        .await;
    assert_eq!(other.code, 125, "{other:?}");
    has(&other.err, &["is in use with 3 permits, not 2"]);
    has(&cli.run("lock list").await.out, &["1 of 3"]);
    let newer = cli.spawn_locked("pool --permits 2/5 --wait 5m", "echo slots $QUORATE_SLOTS");
    cli.until_waiting("pool", 1).await;
    signal(&holder, Signal::TERM);
    let newer = output_of(newer).await;
    assert_eq!(
        (newer.code, newer.out.trim()),
        (0, "slots 0,1"),
        "{newer:?}"
    );
    drop(holder);

    // A Lease with an invalid state.
    cli.env
        .kubectl(&[
            "annotate",
            "lease",
            "x",
            "--overwrite",
            "quorate.io/lock=hello",
        ])
        .unwrap();
    let broken = cli.run("lock run x -- true").await;
    assert_eq!(broken.code, 122, "{broken:?}");
    has(
        &broken.err,
        &[
            "quorate.io/lock is not the state of a lock",
            "delete the Lease",
        ],
    );
    has(&cli.run("lock list").await.err, &["is not listed"]);

    // Missing permissions are named.
    cli.env
        .kubectl(&["create", "serviceaccount", "nobody"])
        .unwrap();
    let kubeconfig = cluster
        .kubeconfig_of(&format!("{}:nobody", cli.env.namespace))
        .unwrap();
    let nobody = Cli { kubeconfig, ..cli };
    for line in ["lock run y -- true", "lock run y --wait 0s -- true"] {
        let output = nobody.run(line).await;
        assert_eq!(output.code, 122, "{output:?}");
        has(&output.err, &["forbidden"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_commands_count_exactly() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let missing = cli.run("counter add orders").await;
    assert_eq!(missing.code, 2, "{missing:?}");
    has(&missing.err, &["does not exist", "kubectl apply"]);
    cli.env.apply(
        r#"{"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter", "metadata": {"name": "orders"},
            "spec": {"initial": 10, "min": 0, "max": 100}}"#,
    );
    assert_eq!(cli.run("counter get orders").await.out, "10\n");
    // Each increment counts exactly once, and each caller gets its own result.
    let mut values: Vec<i64> = join_all((0..6).map(|_| cli.run("counter add orders")))
        .await
        .iter()
        .map(|output| {
            output
                .out
                .trim()
                .parse()
                .unwrap_or_else(|_| panic!("{output:?}"))
        })
        .collect();
    values.sort_unstable();
    assert_eq!(values, [11, 12, 13, 14, 15, 16]);
    assert_eq!(cli.run("counter add orders -6").await.out, "10\n");
    // The same key identifies the same operation.
    for _ in 0..2 {
        assert_eq!(
            cli.run("counter add orders 5 --key order-77").await.out,
            "15\n"
        );
    }
    // Writers are removed when they end, since a counter has a limited number of them.
    let writers = &cli.env.get("dctr", "orders")["status"]["writers"];
    assert_eq!(writers, &json!({}), "{writers}");

    let no = cli.run("counter set orders 3 --expect 14").await;
    assert_eq!(no.code, 3, "{no:?}");
    has(&no.err, &["the value is 15, not 14: nothing was changed"]);
    let set = cli.json("counter set orders 3 --expect 15").await;
    assert_eq!((&set["value"], &set["before"]), (&json!(3), &json!(15)));
    assert_eq!(cli.json("counter set orders 4 --force").await["before"], 3);
    for (line, part) in [
        (
            "counter add orders 97",
            "would be 101, above spec.max 100: nothing was changed",
        ),
        ("counter add orders -5", "would be -1, below spec.min 0"),
        ("counter set orders 101 --force", "above spec.max 100"),
        (
            "counter add orders 9223372036854775807",
            "exceeds the range of 64 bits",
        ),
    ] {
        let output = cli.run(line).await;
        assert_eq!(output.code, 3, "{line}: {output:?}");
        has(&output.err, &[part]);
    }
    for line in [
        "counter set orders 4",
        "counter add Orders",
        "counter add orders 1 --key ",
    ] {
        assert_eq!(cli.run(line).await.code, 1, "{line}");
    }
    assert_eq!(cli.json("counter get orders").await["value"], 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_commands_deliver_until_acknowledgement() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let missing = cli.run("queue receive mails").await;
    assert_eq!(missing.code, 2, "{missing:?}");
    has(
        &missing.err,
        &["DistributedQueue", "does not exist", "kubectl apply"],
    );
    cli.env.apply(
        r#"{"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedQueue", "metadata": {"name": "mails"},
            "spec": {"visibilityTimeout": "60s", "maxAttempts": 2, "maxLength": 3}}"#,
    );
    let none = cli.run("queue receive mails --wait 1s").await;
    assert_eq!((none.code, none.out.as_str()), (4, ""), "{none:?}");
    assert_eq!(cli.run("queue peek mails").await.out, "no messages\n");

    // Each name is used once, and messages keep the sending order.
    assert_eq!(
        cli.run("queue send mails first --name order-7").await.out,
        "mails.order-7\n"
    );
    let again = cli.json("queue send mails first --name order-7").await;
    assert_eq!(again["duplicate"], true, "{again}");
    let file = cli.env.path("bytes");
    fs::write(&file, [0, 255, 10]).unwrap();
    assert_eq!(
        cli.run(&format!("queue send mails -f {}", file.display()))
            .await
            .code,
        0
    );
    let peeked = cli.json("queue peek mails").await;
    assert_eq!(
        (
            &peeked["messages"][0]["payload"],
            &peeked["messages"][1]["payloadBase64"]
        ),
        (&json!("first"), &json!("AP8K"))
    );
    has(
        &cli.run("queue peek mails").await.out,
        &["SEQUENCE   ID", "mails.order-7", "Ready", "(3 bytes)"],
    );

    // A received message is hidden from other consumers.
    let first = cli.json("queue receive mails").await;
    let text = |value: &Value, field: &str| value[field].as_str().unwrap().to_owned();
    assert_eq!(
        (text(&first, "id"), text(&first, "payload")),
        ("mails.order-7".into(), "first".into())
    );
    let output = cli
        .command(&["queue", "receive", "mails", "--raw", "--ack"])
        .output()
        .await
        .unwrap();
    assert_eq!(output.stdout, [0, 255, 10]);
    assert_eq!(cli.run("queue receive mails").await.code, 4);
    has(
        &cli.run("queue length mails").await.out,
        &["0 ready, 1 claimed, 0 dead"],
    );
    let receipt = text(&first, "receipt");
    assert_eq!(
        cli.run(&format!(
            "queue extend mails mails.order-7 {receipt} --visibility 5m"
        ))
        .await
        .code,
        0
    );
    let back = cli
        .run(&format!(
            "queue release mails mails.order-7 {receipt} --message disk-full"
        ))
        .await;
    assert_eq!(back.code, 0, "{back:?}");

    // An earlier receipt is invalid.
    let stale = cli
        .run(&format!("queue ack mails mails.order-7 {receipt}"))
        .await;
    assert_eq!(stale.code, 3, "{stale:?}");
    has(&stale.err, &["is no longer valid", "nothing was changed"]);
    let second = cli.run("queue receive mails").await;
    has(
        &second.out,
        &[
            "Message:",
            "mails.order-7",
            "Attempt: 2",
            "Sent by:",
            "\n\nfirst\n",
        ],
    );
    let receipt = text(&cli.env.get("qi", "mails.order-7")["status"], "receipt");
    cli.run(&format!(
        "queue release mails mails.order-7 {receipt} --message again"
    ))
    .await;

    // After too many deliveries, a message is dead until it is redriven.
    has(
        &cli.run("queue dead mails").await.out,
        &["mails.order-7", "Dead", "again"],
    );
    let rejected = cli.run("queue purge mails").await;
    assert_eq!(rejected.code, 1, "{rejected:?}");
    has(&rejected.err, &["all dead letters", "--force", "redrive"]);
    has(
        &cli.run("queue redrive mails mails.order-7").await.out,
        &["1 dead letter is ready again"],
    );
    assert_eq!(cli.run("queue redrive mails mails.order-7").await.code, 3);
    let third = cli.json("queue receive mails").await;
    assert_eq!(third["attempts"], 1, "{third}");
    let done = cli
        .run(&format!(
            "queue ack mails mails.order-7 {}",
            text(&third, "receipt")
        ))
        .await;
    assert_eq!(done.code, 0, "{done:?}");
    has(
        &cli.run("queue length mails").await.out,
        &["0 ready, 0 claimed, 0 dead"],
    );

    for (line, code, part) in [
        (
            "queue send Mails x",
            1,
            "\"Mails\" is not a valid queue name",
        ),
        (
            "queue receive mails --visibility 13h",
            1,
            "from 1 s to 12 h",
        ),
        (
            "queue ack mails other.item 1-x",
            1,
            "is not a message of queue mails",
        ),
        ("queue ack mails mails.nothing 1-x", 3, "it does not exist"),
    ] {
        let output = cli.run(line).await;
        assert_eq!(output.code, code, "{line}: {output:?}");
        has(&output.err, &[part]);
    }
    fs::write(&file, vec![b'x'; 65_537]).unwrap();
    let large = cli
        .run(&format!("queue send mails -f {}", file.display()))
        .await;
    assert_eq!(large.code, 1, "{large:?}");
    has(&large.err, &["65537 bytes is too large"]);
    for _ in 0..3 {
        assert_eq!(cli.run("queue send mails more").await.code, 0);
    }
    let full = cli.run("queue send mails more").await;
    assert_eq!(full.code, 3, "{full:?}");
    has(&full.err, &["it is full", "nothing was sent"]);
}
