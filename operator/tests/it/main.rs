//! The integration tests of this crate, in one program that is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod agreement;
mod pods;
mod restart;
mod rollout_simulation;
mod support;
mod upgrades;
mod watches;
mod writes;
