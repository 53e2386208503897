//! What becomes of the processes of a command when `lock run` ends.

use std::fs;

use quorate_harness::shared;
use rustix::process::{Pid, Signal, kill_process_group};

use super::{Cli, output_of};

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
