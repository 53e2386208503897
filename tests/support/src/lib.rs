//! What tests of several crates share: a fake API server, and clients of locks, queues and counters
//! with the checks of their histories.
//!
//! For integration tests and test programs only: a failed expectation panics.
#![allow(
    missing_docs,
    clippy::expect_used,
    clippy::missing_panics_doc,
    clippy::must_use_candidate,
    clippy::panic,
    clippy::unwrap_used
)]

pub mod api_server;
pub mod counter;
pub mod history;
pub mod lock;
pub mod queue;
