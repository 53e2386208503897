//! A sidecar with a real companion process, and the output of checks.

use std::{fs, path::Path, sync::Arc};

use quorate_coordination::Boottime;
use quorate_sidecar::{ConfigContext, Shared, files::disk::RealDisk};
use tokio::{
    process::{Child, Command},
    task::JoinSet,
};

use crate::support::{
    program,
    test_env::{Pod, Server, config, options, with_text},
};

const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-sidecar");

/// Starts a companion in `home`, where its commands find the files in `view`.
pub fn companion(home: &Path, files: &Path, argument: &str) -> Child {
    let log = fs::File::create(home.join("log")).unwrap();
    Command::new(PROGRAM)
        .args([
            "companion",
            "--socket=socket",
            "--view=view",
            "--memory=40000000",
            argument,
            "--files",
        ])
        .arg(files)
        .current_dir(home)
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

pub fn socket(home: &Path) -> String {
    format!("--companion={}/socket", home.display())
}

fn message(pod: &Pod) -> String {
    pod.server
        .replica()
        .and_then(|replica| replica.spec.message)
        .unwrap_or_default()
}

/// Publishes a text, and waits for the pod's verdict.
async fn verdict(pod: &Pod, revision: i64, text: &str) -> String {
    pod.server.publish(&with_text(revision, text));
    let verdicts = ["Applied", "Rejected"].map(|state| format!("{state} {revision}"));
    pod.wait_until("a verdict", || verdicts.contains(&pod.report()))
        .await;
    message(pod)
}

#[tokio::test]
async fn commands_see_new_files_at_their_real_path() {
    let command = "sh -c '! grep bad view/web/*'";
    let (check, reload) = (
        format!("--check-command=true\n{command}"),
        format!("--notify-command={command}"),
    );
    for (own, theirs, judge) in [
        (
            "--companion-checks",
            &check,
            "the pre-publish check: the check command",
        ),
        (&reload, &reload, "a reload hook: the reload hook"),
    ] {
        let home = tempfile::tempdir().unwrap();
        let pod = Pod::web(&Server::default(), &[&socket(home.path()), own]);
        let _companion = companion(home.path(), pod.directory.path(), theirs);
        assert_eq!(verdict(&pod, 1, "one").await, "");
        assert_eq!(
            verdict(&pod, 2, "bad password").await,
            format!(
                "rejected by {judge} exited with 1, see `kubectl logs -n shop web-1 -c quorate-check`"
            )
        );
        assert_eq!(pod.text(), "one");
        // The output follows its heading in one stream.
        let log = fs::read_to_string(home.path().join("log")).unwrap();
        assert!(
            log.contains("of web, revision 2\nbad password\n--- "),
            "{log}"
        );
        assert_eq!(verdict(&pod, 3, "three").await, "");
    }
}

#[tokio::test]
async fn a_running_reload_keeps_the_folder_that_it_reads() {
    let home = tempfile::tempdir().unwrap();
    let script = "touch began; until test -e go; do sleep 0.02; done; cat view/web/f >>read";
    let reload = format!("--notify-command=sh -c '{script}'");
    let arguments = [&socket(home.path()), &reload, "--notify-failure=retry"];
    let pod = Pod::web(&Server::default(), &arguments);
    let _companion = companion(home.path(), pod.directory.path(), &reload);
    assert_eq!(verdict(&pod, 1, "1").await, "");
    let store = pod.directory.path().join("..store.web");
    pod.wait_until("the first set is saved", || {
        store.join("..notified").exists()
    })
    .await;
    assert_eq!(verdict(&pod, 2, "2").await, "");
    pod.wait_until("the reload", || home.path().join("began").exists())
        .await;
    for revision in 3..=5 {
        assert_eq!(verdict(&pod, revision, &revision.to_string()).await, "");
    }
    fs::write(home.path().join("go"), "").unwrap();
    let read = || fs::read_to_string(home.path().join("read")).unwrap_or_default();
    pod.wait_until("both reloads", || read().ends_with('5'))
        .await;
    assert_eq!(read(), "25");
}

#[tokio::test]
async fn a_check_finds_the_active_files_above_its_own() {
    let pod = Pod::web(&Server::default(), &["--check-exec=sh $QUORATE_STAGED/f"]);
    assert_eq!(verdict(&pod, 1, "true").await, "");
    let script = "cmp $QUORATE_STAGED/../f $QUORATE_STAGED/../../web/f";
    assert_eq!(verdict(&pod, 2, script).await, "");
}

#[tokio::test]
async fn a_companion_outlives_its_worst_commands() {
    let cases = [
        ("sleep 60", "1s", "quorate.io/hook-timeout"),
        (
            "(head -c 60000000 /dev/zero; sleep 60) | tail",
            "45s",
            "quorate.io/check-memory",
        ),
        ("kill -KILL $$", "45s", "crashed"),
    ];
    for (script, limit, reason) in cases {
        let home = tempfile::tempdir().unwrap();
        let arguments = [
            &socket(home.path()),
            "--companion-checks",
            "--hook-timeout",
            limit,
        ];
        let pod = Pod::web(&Server::default(), &arguments);
        let mut companion = companion(
            home.path(),
            pod.directory.path(),
            "--check-command=sh view/web/f",
        );
        let rejection = verdict(&pod, 1, script).await;
        assert!(
            rejection.contains(reason) && rejection.ends_with("3 times"),
            "{rejection}"
        );
        assert_eq!(companion.try_wait().unwrap(), None);
    }
}

#[tokio::test]
async fn a_new_pod_starts_when_its_check_answers_at_last() {
    let home = tempfile::tempdir().unwrap();
    let pod = Pod::web(
        &Server::default(),
        &[&socket(home.path()), "--companion-checks"],
    );
    let _companion = companion(
        home.path(),
        pod.directory.path(),
        "--check-command=sh view/web/f",
    );
    let script = "test -e calm || kill -KILL $$";
    assert!(verdict(&pod, 1, script).await.ends_with("3 times"));
    assert_eq!(pod.text(), "");
    fs::write(home.path().join("calm"), "").unwrap();
    pod.wait_for_report("Applied 1").await;
    assert_eq!(pod.text(), script);
}

#[tokio::test]
async fn only_the_first_check_can_be_skipped() {
    let home = tempfile::tempdir().unwrap();
    let socket = socket(home.path());
    let arguments = [&socket, "--companion-checks", "--skip-first-check"];
    let pod = Pod::web(&Server::default(), &arguments);
    let _companion = companion(home.path(), pod.directory.path(), "--check-command=false");
    assert_eq!(verdict(&pod, 1, "one").await, "");
    assert!(verdict(&pod, 2, "two").await.contains("exited with 1"));
    assert_eq!(pod.text(), "one");
}

#[tokio::test]
async fn a_missing_program_is_no_verdict() {
    let home = tempfile::tempdir().unwrap();
    let pod = Pod::web(
        &Server::default(),
        &[&socket(home.path()), "--companion-checks"],
    );
    let _companion = companion(
        home.path(),
        pod.directory.path(),
        "--check-command=/nowhere",
    );
    pod.server.publish(&with_text(1, "one"));
    pod.wait_until("the reason", || message(&pod).contains("cannot be run"))
        .await;
    assert_eq!(
        (pod.report().as_str(), pod.text().as_str()),
        ("Stale 1", "")
    );
}

#[tokio::test]
async fn first_checks_see_all_configs() {
    let (home, server) = (tempfile::tempdir().unwrap(), Server::default());
    let files = home.path().join("files");
    fs::create_dir(&files).unwrap();
    let _companion = companion(
        home.path(),
        &files,
        "--check-command=cmp view/web/f view/db/f",
    );
    let arguments = [&socket(home.path()), "--companion-checks", "--config=db"];
    let shared = Arc::new(Shared::new(options(&files, &arguments), Arc::new(Boottime)));
    let mut tasks = JoinSet::new();
    for config in ["web", "db"] {
        let context = ConfigContext {
            shared: shared.clone(),
            client: server.client(),
            config: config.into(),
        };
        quorate_sidecar::start(context, RealDisk, &mut tasks);
    }
    let until = async |part: &str| {
        let has_it = || {
            shared
                .health
                .problem("web")
                .is_some_and(|problem| problem.contains(part))
        };
        crate::hooks::wait_until(part, has_it).await;
    };
    server.publish(&with_text(1, "same"));
    until("waits for the first files of config db").await;
    let mut db = config();
    db.metadata.name = Some("db".into());
    server.put_secret(with_text(1, "other").to_head_secret(&db));
    until("exited with 1").await;
    server.put_secret(with_text(2, "same").to_head_secret(&db));
    crate::hooks::wait_until("both", || shared.health.unready().is_empty()).await;
}

#[tokio::test]
async fn check_exec_gets_the_path_and_keeps_its_output() {
    let pod = Pod::web(&Server::default(), &["--check-exec=sh $QUORATE_STAGED/f"]);
    assert_eq!(verdict(&pod, 1, "true").await, "");
    let rejection = verdict(&pod, 2, "seq 100000; echo password >&2; false").await;
    assert!(
        rejection.ends_with("--check-output web`") && !rejection.contains("password"),
        "{rejection}"
    );
    let mut command = Command::new(PROGRAM);
    command.args([
        "--config=web",
        "--namespace=shop",
        "--check-output=web",
        "--directory",
    ]);
    let output = command
        .arg(pod.directory.path())
        .output()
        .await
        .unwrap()
        .stdout;
    assert!(output.ends_with(b"100000\npassword\n") && output.len() == 8192);
}

#[tokio::test]
async fn a_missing_loader_is_named() {
    let home = tempfile::tempdir().unwrap();
    let check = home.path().join("check");
    program::write(&check, "#!/nowhere\n");
    let pod = Pod::web(
        &Server::default(),
        &["--check-exec", check.to_str().unwrap()],
    );
    pod.server.publish(&with_text(1, "one"));
    pod.wait_for_report("Stale 1").await;
    assert!(message(&pod).contains("lacks its dynamic loader"));
}
