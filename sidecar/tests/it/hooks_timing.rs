//! Which reload hooks run, and when, in paused time. The hooks are signals: the clock stands still
//! while one is sent.

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    os::unix::fs::symlink,
    process::Command,
    sync::Arc,
    time::Duration,
};

use quorate_coordination::Boottime;
use quorate_crds::head::{Bundle, BundleFile};
use quorate_sidecar::{
    Shared,
    files::{
        atomic_writer::{AtomicWriter, FileSet},
        disk::RealDisk,
    },
    hooks::notify::Notifier,
};
use tokio::{sync::watch, time::sleep};

use crate::support::test_env::options;

const CONFIGS: [&str; 2] = ["web", "db"];

/// Returns the files of a config after the changes up to a second. The revision is that of the
/// last change.
fn set_at(second: i64, config: &str, changes: &[(i64, &str)]) -> FileSet {
    let (mut files, mut revision) = (BTreeMap::new(), 0);
    for (time, file) in changes.iter().filter(|(time, _)| *time <= second) {
        if let Some(path) = file.strip_prefix(&format!("{config}/")) {
            let bytes = time.to_string().into();
            files.insert(
                path.to_owned(),
                BundleFile {
                    mode: 0o444,
                    secret: false,
                    bytes,
                },
            );
            revision = *time;
        }
    }
    let bundle = Bundle {
        salt: None,
        files,
        provenance: Vec::new(),
    };
    FileSet {
        revision,
        hash: revision.to_string(),
        candidate: None,
        files: bundle.manifest().files,
    }
}

/// Changes files at these seconds, and returns the successful calls of a minute. `APP` in an
/// argument is a signal to a running program.
async fn calls(arguments: &[&str], changes: &[(i64, &str)]) -> Vec<String> {
    calls_with_handler_from(0, arguments, changes).await
}

/// The same for a program that installs its handler at this second. `NAME` is its name.
async fn calls_with_handler_from(
    start: i64,
    arguments: &[&str],
    changes: &[(i64, &str)],
) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().file_name().unwrap().to_str().unwrap();
    symlink("/bin/sh", directory.path().join(name)).unwrap();
    let mut app = Command::new(directory.path().join(name))
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    // This blocks, so that the clock stands still until the shell has answered.
    let mut run = |command: &str| {
        writeln!(app.stdin.as_mut().unwrap(), "{command}; echo").unwrap();
        app.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    };
    // The shell has its name once it answers.
    run(":");

    let arguments: Vec<String> = arguments
        .iter()
        .map(|text| text.replace("APP", "WINCH:NAME").replace("NAME", name))
        .collect();
    let arguments: Vec<&str> = arguments
        .iter()
        .map(String::as_str)
        .chain(["--config=db"])
        .collect();
    let shared = Arc::new(Shared::new(
        options(directory.path(), &arguments),
        Arc::new(Boottime),
    ));
    let configs = CONFIGS.map(|config| {
        let writer = Arc::new(AtomicWriter::new(RealDisk, directory.path().join(config)));
        std::fs::create_dir(writer.directory()).unwrap();
        let (sender, active) = watch::channel(None);
        let notifier = Notifier {
            shared: Arc::clone(&shared),
            config: config.into(),
            writer: Arc::clone(&writer),
            active,
        };
        tokio::spawn(notifier.run());
        (config, writer, sender)
    });
    let (mut calls, mut saved) = (Vec::new(), BTreeMap::new());
    for second in 0..60 {
        if second == start {
            run("trap : WINCH");
        }
        for (config, _, sender) in &configs {
            sender.send_replace(Some(set_at(second, config, changes)));
        }
        sleep(Duration::from_millis(500)).await;
        for (config, writer, _) in &configs {
            for (hook, file) in ["..notified", "..notified.1", "..notified.2"]
                .iter()
                .enumerate()
            {
                let revision = writer.load::<FileSet>(file).map_or(0, |set| set.revision);
                if saved.insert((config, hook), revision).unwrap_or(0) != revision {
                    calls.push(format!("{second}s hook {hook}: {config} {revision}"));
                }
            }
        }
        sleep(Duration::from_millis(500)).await;
    }
    // This closes the shell's input, which ends it.
    app.wait().unwrap();
    calls
}

#[tokio::test(start_paused = true)]
async fn a_hook_runs_for_its_own_files_only() {
    // The first hook fails forever, which neither delays nor repeats the others.
    let hooks = "--notify-signal=WINCH:qs-nobody\nweb/*.conf -> APP\ndb, web/tls -> APP\n";
    let changes = [
        (1, "web/a.conf"),
        (2, "web/index.html"),
        (3, "db/a.conf"),
        (4, "web/tls/key"),
    ];
    assert_eq!(
        calls(&[hooks], &changes).await,
        ["1s hook 1: web 1", "3s hook 2: db 3", "4s hook 2: web 4"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_delay_combines_changes_and_ends() {
    let changes = [1, 3, 5, 7, 9].map(|second| (second, "web/a"));
    assert_eq!(
        calls(&["--notify-signal=APP", "--notify-delay=5s"], &changes).await,
        ["6s hook 0: web 5", "12s hook 0: web 9"]
    );
    assert_eq!(calls(&["--notify-signal=APP"], &changes).await.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn an_interval_spans_configs_and_loses_no_change() {
    let changes = [
        (1, "web/a"),
        (2, "web/a"),
        (3, "db/a"),
        (4, "web/a"),
        (50, "db/a"),
    ];
    assert_eq!(
        calls(&["--notify-signal=APP", "--notify-interval=10s"], &changes).await,
        [
            "1s hook 0: web 1",
            "11s hook 0: web 4",
            "21s hook 0: db 3",
            "50s hook 0: db 50"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_signal_waits_up_to_30_s_for_a_handler() {
    const NEVER: i64 = -1;
    for (signal, start, sent) in [
        ("WINCH", 0, 1),
        ("WINCH", 25, 25),
        ("WINCH", NEVER, 31),
        ("TERM", NEVER, 1),
    ] {
        let hook = format!("--notify-signal={signal}:NAME");
        let calls = calls_with_handler_from(start, &[&hook], &[(1, "web/a")]).await;
        assert_eq!(calls, [format!("{sent}s hook 0: web 1")]);
    }
}
