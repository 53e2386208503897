//! Shared code of the tests.

pub mod boxed;
pub mod busy;
pub mod clusters;
pub mod lease;
pub mod simulation;

/// Returns the configuration of a property test with `count` cases, or as many as `PROPTEST_CASES`
/// says.
pub fn cases(count: u32) -> proptest::test_runner::Config {
    let defaults = proptest::test_runner::Config::default();
    let asked = std::env::var_os("PROPTEST_CASES").map(|_| defaults.cases);
    proptest::test_runner::Config {
        cases: asked.unwrap_or(count),
        failure_persistence: None,
        ..defaults
    }
}

/// Returns a runtime with virtual time.
pub fn paused() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}
