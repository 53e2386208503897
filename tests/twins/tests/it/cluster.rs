//! A fixed set of scenarios on a real control plane.

use quorate_harness::process::Process;

/// Seeds with short scenarios. `make twins ARGS=--list SEED=…` prints them.
const SEEDS: &[u64] = &[
    4,
    5,
    9,
    144,
    100_003,
    10_000_000_087,
    10_000_000_121,
    10_000_000_450,
    20_000_000_004,
    20_000_000_006,
];

#[test]
fn protection_does_no_harm_in_fixed_scenarios() {
    let seeds = SEEDS.iter().map(|seed| format!("--seed={seed}"));
    let arguments: Vec<String> = seeds.chain(["--busy-machine".to_owned()]).collect();
    let log = tempfile::NamedTempFile::new().unwrap();
    let program = env!("CARGO_BIN_EXE_twins").as_ref();
    let mut twins = Process::start(program, &arguments, &[], log.path()).unwrap();
    twins.wait();
    let output = twins.output();
    assert!(twins.ended().unwrap().success(), "{output}");
    let played_without_violation = format!("| {} | 0 |", SEEDS.len());
    assert!(output.contains(&played_without_violation), "{output}");
}
