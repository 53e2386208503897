//! The negative controls and two rounds on a real control plane.

use std::{fs, path::Path};

use quorate_harness::process::Process;

/// Returns whether a command succeeds, and its output.
fn faults(folder: &Path, arguments: &[&str]) -> (bool, String) {
    let mut arguments: Vec<_> = arguments.iter().map(ToString::to_string).collect();
    arguments.push(folder.display().to_string());
    let (program, log) = (
        env!("CARGO_BIN_EXE_faults"),
        tempfile::NamedTempFile::new().unwrap(),
    );
    let mut process = Process::start(program.as_ref(), &arguments, &[], log.path()).unwrap();
    process.wait();
    (process.ended().unwrap().success(), process.output())
}

#[test]
fn a_round_of_faults_breaks_no_promise() {
    // The folder stays if the test fails.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))
        .unwrap()
        .keep();
    let run = [
        "run",
        "--rounds=2",
        "--pods=6",
        "--ttl=12s",
        "--one-cluster",
        "--patience=300",
        "--faults=leader-killed,pods-stopped,disk-full,replies-lost,watches-cut,\
         etcd-leader-killed,api-server-killed",
    ];
    let (passed, output) = faults(&folder, &run);
    assert!(
        passed
            && output.contains("round-000: 0 violations")
            && output.contains("round-001: 0 violations"),
        "{output}"
    );

    for log in fs::read_dir(folder.join("round-000")).unwrap() {
        let log = fs::read_to_string(log.unwrap().path()).unwrap();
        assert!(!log.contains("ERROR failed with"), "kube logs each attempt");
    }

    let (passed, output) = faults(&folder, &run);
    assert!(
        passed && !output.contains("round-000"),
        "a finished round ran again: {output}"
    );

    fs::copy(
        folder.join("controls.jsonl"),
        folder.join("round-002.jsonl"),
    )
    .unwrap();
    let (passed, output) = faults(&folder, &["check"]);
    assert!(
        !passed && output.contains(", 1 with violations"),
        "{output}"
    );
    fs::remove_dir_all(folder).unwrap();
}
