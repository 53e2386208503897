//! Pre-publish checks and reload hooks, against real programs, HTTP servers and signals.

use std::{
    collections::BTreeSet,
    fs,
    io::Read,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use axum::{Router, extract::State, http::StatusCode, routing::post};
use jiff::Timestamp;
use quorate_coordination::Boottime;
use quorate_crds::{
    ContentRef,
    head::{Bundle, BundleFile, Head},
};
use quorate_sidecar::{
    Shared,
    files::{
        atomic_writer::AtomicWriter,
        content::{CheckResult, ContentManager},
        disk::RealDisk,
    },
    hooks::{self, HookError, HookPayload, notify::Notifier},
};
use serde_json::Value;
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::watch,
    task::JoinHandle,
    time::sleep,
};

use crate::support::{
    program,
    test_env::{Pod, Server, content, options},
};

/// An application: the payloads that it received, and the status codes that it answers.
#[derive(Clone, Default)]
struct Application(Arc<Mutex<(Vec<Value>, Vec<u16>)>>);

impl Application {
    async fn listen(&self, address: &str) -> SocketAddr {
        async fn receive(State(application): State<Application>, body: String) -> StatusCode {
            let mut application = application.0.lock().unwrap();
            application.0.push(serde_json::from_str(&body).unwrap());
            StatusCode::from_u16(application.1.pop().unwrap_or(204)).unwrap()
        }
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new()
            .route("/hook", post(receive))
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        address
    }

    fn answers(&self, codes: &[u16]) {
        self.0.lock().unwrap().1 = codes.iter().rev().copied().collect();
    }

    fn payloads(&self) -> Vec<Value> {
        self.0.lock().unwrap().0.clone()
    }

    fn revisions(&self) -> Vec<i64> {
        self.payloads()
            .iter()
            .map(|payload| payload["revision"].as_i64().unwrap())
            .collect()
    }
}

pub async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(Instant::now() < deadline, "{what}: never");
        sleep(Duration::from_millis(5)).await;
    }
}

/// A head whose file `a` has this text, and whose file `b` never changes.
fn head(revision: i64, text: &str) -> (ContentRef, Arc<Head>) {
    let file = |text: &str| BundleFile {
        mode: 0o444,
        secret: false,
        bytes: text.into(),
    };
    let files = [("a".to_owned(), file(text)), ("b".to_owned(), file("b"))].into();
    let head = Head::next(
        None,
        revision,
        Bundle {
            salt: None,
            files,
            provenance: Vec::new(),
        },
        Timestamp::UNIX_EPOCH,
    );
    (
        ContentRef {
            uid: "h".into(),
            revision,
            hash: head.hash.clone(),
        },
        Arc::new(head),
    )
}

/// A sidecar without a head watcher.
struct Sidecar {
    shared: Arc<Shared>,
    content: ContentManager<RealDisk>,
    notifier: JoinHandle<()>,
}

impl Sidecar {
    async fn start(directory: &Path, arguments: &[&str]) -> Self {
        let options = options(directory, arguments);
        let shared = Arc::new(Shared::new(options, Arc::new(Boottime)));
        let writer = Arc::new(AtomicWriter::new(
            RealDisk,
            shared.options.directory.join("web"),
        ));
        let (sender, active) = watch::channel(None);
        let mut content = ContentManager::new(
            Arc::clone(&shared),
            "web".into(),
            Arc::clone(&writer),
            sender,
        );
        content.recover().await;
        let notifier = Notifier {
            shared: Arc::clone(&shared),
            config: "web".into(),
            writer,
            active,
        };
        Self {
            shared,
            content,
            notifier: tokio::spawn(notifier.run()),
        }
    }

    async fn show(&mut self, revision: i64, text: &str) -> CheckResult {
        let (content, head) = head(revision, text);
        self.content.apply(&content, &head, None).await.unwrap()
    }

    fn kill(self) {
        self.notifier.abort();
    }
}

#[tokio::test]
async fn an_http_check_decides_on_staged_files() {
    let (application, directory) = (Application::default(), tempfile::tempdir().unwrap());
    let address = application.listen("127.0.0.1:0").await;
    let mut sidecar = Sidecar::start(
        directory.path(),
        &["--check-http", &format!("http://{address}/hook")],
    )
    .await;
    let shown = || fs::read_to_string(directory.path().join("web/a")).unwrap();
    assert_eq!(sidecar.show(1, "one").await, CheckResult::Accepted);
    application.answers(&[422]);
    let CheckResult::Rejected(reason) = sidecar.show(2, "two").await else {
        panic!("accepted")
    };
    assert!(
        reason.contains("422") && reason.contains("/hook"),
        "{reason}"
    );
    assert_eq!(shown(), "one");
    let payloads = application.payloads();
    assert_eq!(
        (&payloads[1]["revision"], &payloads[1]["changed"]),
        (&2.into(), &serde_json::json!(["a"]))
    );
    let staged = payloads[1]["staged"].as_str().unwrap();
    assert!(
        staged.contains("..r2.") && !Path::new(staged).exists(),
        "rejected sets are removed: {staged}"
    );
    // The same content is not checked again, other content is.
    assert!(matches!(
        sidecar.show(2, "two").await,
        CheckResult::Rejected(_)
    ));
    assert_eq!(application.payloads().len(), 2);
    assert_eq!(sidecar.show(3, "three").await, CheckResult::Accepted);
    assert_eq!(shown(), "three");
}

#[tokio::test]
async fn an_exec_check_decides_on_staged_files() {
    let directory = tempfile::tempdir().unwrap();
    let check = directory.path().join("check");
    program::write(&check, "#!/bin/sh\n! grep -q bad \"$QUORATE_STAGED/a\"\n");
    let mut sidecar = Sidecar::start(
        directory.path(),
        &["--check-exec", &check.display().to_string()],
    )
    .await;
    assert_eq!(sidecar.show(1, "good").await, CheckResult::Accepted);
    let CheckResult::Rejected(reason) = sidecar.show(2, "bad").await else {
        panic!("accepted")
    };
    assert!(
        reason.contains("exit status: 1") && !reason.contains("bad"),
        "{reason}"
    );
}

#[tokio::test]
async fn a_reload_hook_is_retried_after_changes_only() {
    let (application, directory) = (Application::default(), tempfile::tempdir().unwrap());
    // Uses IPv6 if the machine has it.
    let address = match TcpListener::bind("[::1]:0").await {
        Ok(_) => application.listen("[::1]:0").await,
        Err(_) => application.listen("127.0.0.1:0").await,
    };
    let arguments = ["--notify-http", &format!("http://{address}/hook")];
    let mut sidecar = Sidecar::start(directory.path(), &arguments).await;
    let notified = directory.path().join("..store.web/..notified");
    sidecar.show(1, "one").await;
    wait_until("the first set is saved", || notified.exists()).await;
    sidecar.show(2, "one").await;
    application.answers(&[500, 500]);
    sidecar.show(3, "three").await;
    wait_until("three posts", || application.payloads().len() == 3).await;
    assert_eq!(
        application.revisions(),
        [3, 3, 3],
        "neither the first set nor equal content runs the hook"
    );
    assert_eq!(
        application.payloads()[0]["changed"],
        serde_json::json!(["a"])
    );
    assert!(
        sidecar
            .shared
            .metrics
            .text()
            .contains(r#"errors_total{category="reload_hook"} 2"#)
    );
    // Content that returns to its state before a failed hook still is a change for the application.
    application.answers(&[500; 100]);
    sidecar.show(4, "four").await;
    wait_until("a fourth post", || application.payloads().len() > 3).await;
    sidecar.show(5, "three").await;
    wait_until("a post of revision 5", || {
        application.revisions().last() == Some(&5)
    })
    .await;
    let mut revisions = application.revisions();
    revisions.dedup();
    assert_eq!(revisions, [3, 4, 5]);
}

#[tokio::test]
async fn a_missed_reload_hook_runs_after_a_restart() {
    let (application, directory) = (Application::default(), tempfile::tempdir().unwrap());
    let address = application.listen("127.0.0.1:0").await;
    let arguments = ["--notify-http", &format!("http://{address}/hook")];
    let mut sidecar = Sidecar::start(directory.path(), &arguments).await;
    sidecar.show(1, "one").await;
    wait_until("the first set is saved", || {
        directory.path().join("..store.web/..notified").exists()
    })
    .await;
    // The sidecar is killed after the switch.
    sidecar.notifier.abort();
    sidecar.show(2, "two").await;
    sidecar.kill();
    let sidecar = Sidecar::start(directory.path(), &arguments).await;
    wait_until("the post", || application.revisions() == [2]).await;
    wait_until("the second set is saved", || {
        fs::read_to_string(directory.path().join("..store.web/..notified"))
            .is_ok_and(|saved| saved.contains(r#""revision":2"#))
    })
    .await;
    sidecar.kill();
    // The hook runs once: the next payload is about the next change.
    let mut sidecar = Sidecar::start(directory.path(), &arguments).await;
    sidecar.show(3, "three").await;
    wait_until("the next", || application.revisions() == [2, 3]).await;
}

#[tokio::test]
async fn changes_during_a_reload_hook_are_combined() {
    let directory = tempfile::tempdir().unwrap();
    let (hook, log, go) = ["hook", "log", "go"]
        .map(|name| directory.path().join(name))
        .into();
    let script = format!(
        "#!/bin/sh\necho $QUORATE_REVISION >>{}\nwhile ! [ -e {} ]; do sleep 0.02; done\n",
        log.display(),
        go.display()
    );
    program::write(&hook, &script);
    let mut sidecar = Sidecar::start(
        directory.path(),
        &["--notify-exec", &hook.display().to_string()],
    )
    .await;
    let read = || fs::read_to_string(&log).unwrap_or_default();
    sidecar.show(1, "one").await;
    wait_until("the first set is saved", || {
        directory.path().join("..store.web/..notified").exists()
    })
    .await;
    sidecar.show(2, "two").await;
    wait_until("the hook", || read() == "2\n").await;
    for (revision, text) in [(3, "three"), (4, "four"), (5, "five")] {
        sidecar.show(revision, text).await;
    }
    fs::write(&go, "").unwrap();
    wait_until("the last", || read() == "2\n5\n").await;
}

#[tokio::test]
async fn a_signal_reaches_every_process_of_the_name() {
    let directory = tempfile::tempdir().unwrap();
    // The kernel keeps the first 15 bytes of it.
    let name = format!("qs-{}-very-long", std::process::id());
    let program = directory.path().join(&name);
    // A shell cannot trap a signal that its parent ignores, as HUP under nohup.
    let script = format!(
        "#!/bin/sh\ntrap 'echo >{0}/got-$1; exit' USR1\necho >{0}/up-$1\nwhile :; do sleep 0.02; done\n",
        directory.path().display()
    );
    program::write(&program, &script);
    let start = |n: &str| {
        Command::new(&program)
            .arg(n)
            .stdin(Stdio::null())
            .spawn()
            .unwrap()
    };
    let (mut one, mut two) = (start("1"), start("2"));
    let there = |what: &str| directory.path().join(what).exists();
    wait_until("both are up", || there("up-1") && there("up-2")).await;
    hooks::signal(format!("USR1:{name}").parse().unwrap())
        .await
        .unwrap();
    wait_until("both got the signal", || there("got-1") && there("got-2")).await;
    one.wait().unwrap();
    two.wait().unwrap();
    let reason = hooks::signal("HUP:qs-nobody".parse().unwrap())
        .await
        .unwrap_err()
        .to_string();
    assert!(reason.contains("put one of these names"), "{reason}");
}

/// A program that renames itself, and lives until its input ends.
const RENAMED: &str = r"#!/bin/sh
printf MainThread >/proc/$$/comm
[ $1 = deaf ] || trap 'said=reloaded' USR1
echo; read -r line
echo ${said:-undisturbed}
";

#[tokio::test]
async fn a_signal_finds_a_renamed_program_by_its_script() {
    let directory = tempfile::tempdir().unwrap();
    let name = format!("qr-{}-longer-than-a-name", std::process::id());
    let [program, ours] = [&name, "quorate-sidecar"].map(|file| directory.path().join(file));
    program::write(&program, RENAMED);
    program::write(&ours, "#!/bin/sh\nshift; \"$@\"; :\n");
    let (program, ours) = (program.to_str().unwrap(), ours.to_str().unwrap());
    for (command, said, error) in [
        (&[program, "handles"][..], "reloaded", ""),
        (&[program, "deaf"], "undisturbed", "has no handler"),
        (
            &[ours, "companion", program, "handles"],
            "undisturbed",
            "no process",
        ),
    ] {
        let mut first = Command::new(command[0])
            .args(&command[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        first.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let sent = hooks::signal(format!("USR1:{name}").parse().unwrap()).await;
        let output = String::from_utf8(first.wait_with_output().unwrap().stdout).unwrap();
        assert_eq!(output.trim(), said, "{command:?}");
        let reason = sent.err().map_or_default(|error| error.to_string());
        assert!(
            reason.contains(error) && reason.is_empty() == error.is_empty(),
            "{reason}"
        );
    }
}

#[tokio::test]
async fn localhost_reaches_both_loopback_addresses() {
    // Some machines have no IPv6.
    let has_ipv6 = TcpListener::bind("[::1]:0").await.is_ok();
    for address in ["127.0.0.1:0"]
        .into_iter()
        .chain(has_ipv6.then_some("[::1]:0"))
    {
        let application = Application::default();
        let port = application.listen(address).await.port();
        let payload = HookPayload {
            config: "web",
            namespace: "shop",
            revision: 2,
            hash: "sha256:2",
            changed: &BTreeSet::new(),
            staged: None,
        };
        let uri = format!("http://localhost:{port}/hook").parse().unwrap();
        let limit = Duration::from_secs(30);
        hooks::post(&uri, None, &payload, limit).await.unwrap();
        assert_eq!(application.revisions(), [2]);
    }
}

/// Each argument is a process, and the child of the one before. The last one waits for the end of
/// its input. Then each prints its argument, unless a signal has ended it.
const FAMILY: &str = r#"#!/bin/sh
role=$1; shift
[ $role = handles ] && trap 'role=reloaded' USR1
case $1 in
  '') echo; read -r line ;;
  other-name) shift; sh -c '"$@"; :' sh "$0" "$@" ;;
  *) "$0" "$@" ;;
esac
echo $role
"#;

#[tokio::test]
async fn a_signal_spares_workers_and_wrappers() {
    let directory = tempfile::tempdir().unwrap();
    let name = format!("qf-{}", std::process::id());
    let program = directory.path().join(&name);
    program::write(&program, FAMILY);
    for (roles, survivors) in [
        ("handles worker grandchild", "reloaded worker grandchild"),
        ("handles other-name worker", "reloaded worker"),
        ("handles handles worker", "reloaded reloaded worker"),
        ("wrapper handles worker", "wrapper reloaded worker"),
        // The negative control: the signal ends a process that has no handler.
        ("alone", ""),
    ] {
        let mut first = Command::new(&program)
            .args(roles.split(' '))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        first.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let sent = hooks::signal(format!("USR1:{name}").parse().unwrap()).await;
        let output = String::from_utf8(first.wait_with_output().unwrap().stdout).unwrap();
        sent.unwrap();
        let printed: Vec<_> = output.lines().rev().collect();
        assert_eq!(printed.join(" "), survivors);
    }
}

#[tokio::test]
async fn hook_errors_are_distinguished() {
    let no_changes = BTreeSet::new();
    let payload = HookPayload {
        config: "web",
        namespace: "shop",
        revision: 1,
        hash: "h",
        changed: &no_changes,
        staged: None,
    };
    // The short limit is for hooks that never answer. Others may be slow on a busy machine.
    let (soon, late) = (Duration::from_millis(100), Duration::from_secs(30));
    let exec_within =
        async |limit, command: &str| hooks::exec(command, &payload, limit).await.unwrap_err();
    let post_within = async |limit, uri: &str| {
        hooks::post(&uri.parse().unwrap(), None, &payload, limit)
            .await
            .unwrap_err()
    };
    let exec = async |command: &str| exec_within(late, command).await;
    let post = async |uri: &str| post_within(late, uri).await;
    let rejected = |error, part| {
        assert!(
            matches!(&error, HookError::Rejected(reason) if reason.contains(part)),
            "{error:?}"
        );
    };
    let no_answer = |error, part| {
        assert!(
            matches!(&error, HookError::NoAnswer(reason) if reason.contains(part)),
            "{error:?}"
        );
    };
    let unavailable = |error, part| {
        assert!(
            matches!(&error, HookError::Unavailable(reason) if reason.contains(part)),
            "{error:?}"
        );
    };

    rejected(exec("false").await, "false ended with exit status: 1");
    no_answer(
        exec_within(soon, "sleep 60").await,
        "sleep did not end within",
    );
    let directory = tempfile::tempdir().unwrap();
    let crash = directory.path().join("crash");
    program::write(&crash, "#!/bin/sh\nkill -SEGV $$\n");
    fs::set_permissions(&crash, fs::Permissions::from_mode(0o644)).unwrap();
    unavailable(
        exec(&crash.display().to_string()).await,
        "cannot be run: Permission denied",
    );
    fs::set_permissions(&crash, fs::Permissions::from_mode(0o755)).unwrap();
    no_answer(exec(&crash.display().to_string()).await, "signal: 11");
    unavailable(
        exec("/nowhere/check").await,
        "/nowhere/check cannot be run: No such file",
    );

    let application = Application::default();
    let address = application.listen("127.0.0.1:0").await;
    application.answers(&[503]);
    rejected(
        post(&format!("http://{address}/hook")).await,
        "/hook answered 503",
    );
    // The listener accepts connections, but nobody answers.
    let hangs = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = hangs.local_addr().unwrap();
    no_answer(
        post_within(soon, &format!("http://{address}/")).await,
        "/ did not answer within",
    );
    tokio::spawn(async move { while hangs.accept().await.is_ok() {} });
    no_answer(post(&format!("http://{address}/")).await, "gave no answer");
    // Nobody else can listen on the address of a bound socket.
    let bound = TcpSocket::new_v4().unwrap();
    bound.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let gone = bound.local_addr().unwrap();
    unavailable(
        post(&format!("http://{gone}/")).await,
        "cannot be reached: Connection refused",
    );
    unavailable(post("ftp://localhost/").await, "only http:// and https://");
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let run = |config: &str| {
        let mut sidecar = Command::new(env!("CARGO_BIN_EXE_quorate-sidecar"));
        sidecar
            .env_clear()
            .env("KUBECONFIG", "/nonexistent")
            .env("POD_NAMESPACE", "shop")
            .env("QUORATE_DIRECTORY", "/d");
        for empty in [
            "CHECK_EXEC",
            "CHECK_HTTP",
            "NOTIFY_HTTP",
            "NOTIFY_SIGNAL",
            "NOTIFY_EXEC",
            "HOOK_TIMEOUT",
            "ONCE",
        ] {
            sidecar.env(format!("QUORATE_{empty}"), "");
        }
        let output = sidecar.env("QUORATE_CONFIG", config).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    };
    let output = run("web");
    assert!(
        output.contains("cannot connect to an API server"),
        "{output}"
    );
    let output = run("");
    assert!(output.contains("--config"), "{output}");
}

#[tokio::test]
async fn only_some_statuses_refuse_a_reload() {
    let calls_after = async |status: u16| {
        let (application, server) = (Application::default(), Server::default());
        let address = application.listen("127.0.0.1:0").await;
        let pod = Pod::web(
            &server,
            &[&format!("--notify-http=http://{address}/hook?token=secret")],
        );
        server.publish(&content(1));
        pod.wait_for_report("Applied 1").await;
        application.answers(&[status, 204, status]);
        server.publish(&content(2));
        wait_until("a verdict", || {
            ["Applied 2", "Rejected 2"].contains(&&*pod.report())
        })
        .await;
        let message = server.replica().unwrap().spec.message.unwrap_or_default();
        assert!(!message.contains("secret"), "{message}");
        (pod.report(), application.revisions()[1])
    };
    let busy = futures::future::join_all([401, 403, 429, 503].map(calls_after)).await;
    assert_eq!(busy, vec![("Applied 2".to_owned(), 2); 4]);
    for status in [400, 500] {
        assert_eq!(calls_after(status).await, ("Rejected 2".to_owned(), 1));
    }
}

#[tokio::test]
async fn a_request_stays_open_beyond_its_time_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hook = format!("--notify-http=http://{}/", listener.local_addr().unwrap());
    // No call could succeed if the limit ended it.
    let slow = Router::new().route("/", post(|| sleep(Duration::from_millis(1500))));
    tokio::spawn(async move { axum::serve(listener, slow).await });
    let pod = Pod::web(&Server::default(), &[&hook, "--hook-timeout=1s"]);
    for revision in [1, 2] {
        pod.server.publish(&content(revision));
        pod.wait_for_report(&format!("Applied {revision}")).await;
    }
    assert_eq!(pod.server.replica().unwrap().spec.reload_error, None);
}

#[tokio::test]
async fn a_program_that_times_out_leaves_no_child_running() {
    let directory = tempfile::tempdir().unwrap();
    let hook = directory.path().join("hook");
    program::write(&hook, "#!/bin/sh\nsleep 60 &\necho $! >>$0.pids\nwait\n");
    let arguments = ["--notify-exec", hook.to_str().unwrap(), "--hook-timeout=1s"];
    let mut sidecar = Sidecar::start(directory.path(), &arguments).await;
    sidecar.show(1, "one").await;
    let notified = directory.path().join("..store.web/..notified");
    wait_until("the first set is saved", || notified.exists()).await;
    sidecar.show(2, "two").await;
    let pids = || fs::read_to_string(hook.with_extension("pids")).unwrap_or_default();
    wait_until("the call", || pids().contains('\n')).await;
    // A zombie has no program.
    let child = format!("/proc/{}/exe", pids().lines().next().unwrap());
    wait_until("the child's end", || !Path::new(&child).exists()).await;
}
