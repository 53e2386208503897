//! What becomes of the processes of a command when `lock run` ends.

use std::{fs, process::Stdio};

use quorate_harness::shared;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;

use super::{Cli, has, output_of, signal};

/// A grandchild of `lock run`, which keeps the output open. It ends with the test's folder.
const WORKER: &str = r#"sh -c '
    trap "" HUP TERM
    echo "works $QUORATE_LOCK" >> $LOG
    while [ -e $LOG ] && [ ! -e $LOG.finish ]; do sleep 0.1; done
    echo survived'"#;

#[tokio::test(flavor = "multi_thread")]
async fn killing_lock_run_ends_its_grandchildren() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    // `timeout` makes itself the leader of a process group.
    for (lock, script) in [
        ("a", format!("{WORKER}; true")),
        ("b", format!("exec timeout 1h {WORKER}")),
    ] {
        let mut command = cli.command(&["lock", "run", lock, "--", "sh", "-c", &script]);
        let run = command.process_group(0).spawn().unwrap();
        cli.until_logged(&format!("works {lock}")).await;
        // A CI runner kills the whole group of its job.
        let group = Pid::from_raw(run.id().unwrap().cast_signed()).unwrap();
        kill_process_group(group, Signal::KILL).unwrap();
        let output = tokio::time::timeout(super::DEADLINE, run.wait_with_output()).await;
        assert_eq!(output.expect("the worker lives").unwrap().stdout, b"");
    }

    // Negative control: after a regular end, the guardian leaves the same worker alone.
    let mut run = cli.spawn_locked("c", &format!("{WORKER} &"));
    assert!(run.wait().await.unwrap().success());
    cli.until_logged("works c").await;
    fs::write(cli.log.with_extension("finish"), "").unwrap();
    assert_eq!(output_of(run).await.out, "survived\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_command_ends_before_the_release() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    // The shell ends at once. Its child needs a moment, or does not end at all.
    let slow = r#"sh -c '
        trap "sleep 0.3; echo ends a >> $LOG; exit" TERM
        echo "works a" >> $LOG
        while [ -e $LOG ]; do sleep 0.1; done'"#;
    for (lock, worker) in [("a", slow), ("b", WORKER)] {
        let run = cli.spawn_locked(lock, &format!("{worker}; true"));
        cli.until_logged(&format!("works {lock}")).await;
        let next = cli.spawn_locked(lock, "echo next $QUORATE_LOCK >> $LOG");
        cli.until_waiting(lock, 1).await;
        signal(&run, Signal::TERM);
        // The output ends with the worker.
        let output = output_of(run).await;
        assert_eq!((output.code, output.out.as_str()), (143, ""));
        assert_eq!(output_of(next).await.code, 0);
    }
    let expected = ["works a", "ends a", "next a", "works b", "next b"];
    assert_eq!(cli.logged(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_run_reaps_the_orphans_that_it_inherits() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let script = "sh -c 'sleep 0.3; echo ends' & kill -TERM $$";
    let run = cli.command(&["lock", "run", "a", "--ttl", "1h", "--", "sh", "-c", script]);
    let run = run.as_std();
    // With PR_SET_CHILD_SUBREAPER, a process inherits orphans as the first one of a container does.
    let as_reaper = "import ctypes, os, sys; assert ctypes.CDLL(None).prctl(36, 1, 0, 0, 0) == 0; \
        os.execv(sys.argv[1], sys.argv[1:])";
    let mut command = Command::new("python3");
    command
        .args(["-c", as_reaper])
        .arg(run.get_program())
        .args(run.get_args())
        .envs(
            run.get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let output = output_of(command.spawn().unwrap()).await;
    assert_eq!((output.code, output.out.as_str()), (143, "ends\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_stderr_does_not_delay_the_signals() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let script = "yes >&2 & trap 'echo ends >> $LOG; exit' TERM; echo works >> $LOG; wait";
    let run = cli.spawn_locked("a", script);
    cli.until_logged("works").await;
    assert_eq!(cli.run("lock release a --force").await.code, 0);
    cli.until_logged("ends").await;
    assert_eq!(output_of(run).await.code, 123);
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_z_does_not_stop_the_renewals() {
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let mut command = cli.command(&["lock", "run", "a", "--", "sh", "-c", WORKER]);
    let run = command.process_group(0).spawn().unwrap();
    cli.until_logged("works a").await;
    // The output is no terminal, so the signal goes to the group of `lock run`.
    signal(&run, Signal::TSTP);
    fs::write(cli.log.with_extension("finish"), "").unwrap();
    let output = output_of(run).await;
    assert_eq!(output.code, 0);
    has(&output.out, &["survived"]);
}
