//! Runs the simulator. `make simulate SEED=…` replays a seed that fails here.
#![allow(clippy::unwrap_used)]

use std::process::Command;

fn run(program: &str, arguments: &str) -> String {
    let output = Command::new(program)
        .args(arguments.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

fn simulate(arguments: &str) -> String {
    run(env!("CARGO_BIN_EXE_simulator"), arguments)
}

#[test]
fn the_first_seeds_keep_all_promises() {
    // The nightly tests and `make soak` run far more. Some of the following is rare, so later seeds
    // in which it happens are added on their own.
    let mut summary = simulate("--seeds=60");
    for seed in [
        72, 76, 80, 88, 99, 100, 118, 126, 140, 143, 153, 160, 166, 179,
    ] {
        summary += &simulate(&format!("--from {seed} --seeds 1"));
    }
    // A simulation in which nothing happens keeps all promises too.
    for happened in [
        "switches of files",
        "grants of locks",
        "operations of counters",
        "deliveries of messages",
        "rollouts undone",
        "commands of the plugin",
        "pause steps resumed",
        "steps without pods",
        "silent rollouts",
        "crashes of applications",
        "bad changes rolled back",
        "good changes under disturbances",
        "failures that are kept",
        "probes of stale pods",
        "etcd restored",
        "acceptor lost",
        "Lease lost",
        "majority lost",
        "terms of client-go",
        "crowds of waiters",
        "crowds of holders",
        "runs of jobs",
        "rejections by counters",
        "ids of counters",
        "sends beyond maxLength",
        "sends beyond maxBytes",
        "fault: targeted",
        "targeted faults of rollouts",
        "holders that were cut off",
        "got 410",
        "intermediate state",
        "stale state",
        "unobserved state",
    ] {
        assert!(summary.contains(happened), "no {happened}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_protected_workloads_keep_all_promises() {
    let summary = simulate("--from 950 --seeds 8");
    for happened in [
        "pods with copies",
        "pods without copies",
        "good changes of protected workloads",
        "changes rolled back from protected workloads",
        "failed releases of protected workloads",
        "second tries",
    ] {
        assert!(summary.contains(happened), "no {happened}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_verdicts_keep_all_promises() {
    let summary = simulate("--from 900 --seeds 50") + &simulate("--from 1900 --seeds 8");
    // The first story and the last.
    for told in ["each-workload", "start-in-an-outage"] {
        assert!(summary.contains(told), "no {told}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_shared_configs_keep_all_promises() {
    let summary = simulate("--from 450 --seeds 6");
    for happened in [
        "rotations beside a stuck edit",
        "values undone",
        "changes beside a trial",
    ] {
        assert!(summary.contains(happened), "no {happened}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_readers_keep_all_promises() {
    let summary = simulate("--from 502 --seeds 3")
        + &simulate("--from 507 --seeds 1")
        + &simulate("--from 537 --seeds 1");
    for happened in [
        "workloads that went first",
        "configs that went first",
        "readers of a shared file",
        "restarts during a shared edit",
        "waits that ran out",
        "waits skipped for failing pods",
        "waits skipped for earlier content",
        "waits skipped for another config",
    ] {
        assert!(summary.contains(happened), "no {happened}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_deploys_keep_all_promises() {
    let summary = simulate("--from 840 --seeds 40");
    for happened in [
        "bad deploys stopped",
        "deploys rolled back",
        "deploys with faults",
        "rotations during a deploy",
        "late waits with a next step",
    ] {
        assert!(summary.contains(happened), "no {happened}: {summary}");
    }
}

#[test]
fn the_first_seeds_of_starts_and_of_lost_nodes_keep_all_promises() {
    assert!(simulate("--from 750 --seeds 20").contains("starts"));
    assert!(simulate("--from 650 --seeds 15").contains("fault: node lost"));
}

#[test]
fn the_first_seeds_of_absences_keep_all_promises() {
    // The first range has sidecars, and the second protected workloads.
    for range in ["--from 570 --seeds 12", "--from 610 --seeds 8"] {
        let summary = simulate(range);
        for happened in ["control plane", "operator away", "refusals by a quota"] {
            assert!(summary.contains(happened), "no {happened}: {summary}");
        }
    }
}

#[test]
fn a_leader_that_has_missed_a_pin_undoes_no_password() {
    assert!(simulate("--from 2480 --seeds 1").contains("0 with violations"));
}

#[test]
fn one_seed_has_one_history() {
    let hashes = |arguments: &str| -> Vec<String> {
        let text = simulate(arguments);
        let hashes = text
            .lines()
            .filter_map(|line| line.split_once(" has the hash "));
        hashes.map(|(_, hash)| hash.to_owned()).collect()
    };
    // These include every scenario.
    let all = hashes("--seeds 11 --hashes");
    assert_eq!(all[1..], hashes("--from 1 --seeds 10 --hashes --jobs 3"));
    assert_eq!(all[3..4], hashes("--seed 3"), "a replay differs");
    assert_ne!(all[0], all[3]);
}

#[test]
fn the_planted_bugs_still_apply() {
    run(
        concat!(env!("CARGO_MANIFEST_DIR"), "/planted.sh"),
        "--check",
    );
}
