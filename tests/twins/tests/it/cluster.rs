//! A fixed set of scenarios on a real control plane.

use quorate_harness::process::Process;

// These seeds have short scenarios. `make twins ARGS=--list SEED=…` prints them.

/// A StatefulSet and a Deployment that are protected, a config with sidecars, and a deploy.
#[test]
fn protection_does_no_harm_in_fixed_scenarios() {
    play(&[4, 144, 10_000_000_450, 20_000_000_004]);
}

#[test]
#[ignore = "the nightly tests play more seeds of each kind"]
fn protection_does_no_harm_in_more_scenarios() {
    play(&[
        5,
        9,
        100_003,
        10_000_000_087,
        10_000_000_121,
        20_000_000_006,
    ]);
}

fn play(seeds: &[u64]) {
    let played_without_violation = format!("| {} | 0 |", seeds.len());
    let seeds = seeds.iter().map(|seed| format!("--seed={seed}"));
    let arguments: Vec<String> = seeds.chain(["--busy-machine".to_owned()]).collect();
    let log = tempfile::NamedTempFile::new().unwrap();
    let program = env!("CARGO_BIN_EXE_twins").as_ref();
    let mut twins = Process::start(program, &arguments, &[], log.path()).unwrap();
    twins.wait();
    let output = twins.output();
    assert!(twins.ended().unwrap().success(), "{output}");
    assert!(output.contains(&played_without_violation), "{output}");
}
