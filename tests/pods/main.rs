//! Tests with real pods on a real node. They are a separate program, because they use one node in
//! turns and mostly wait, so other end-to-end tests can run at the same time.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod drills;
mod node;
mod watchers;
