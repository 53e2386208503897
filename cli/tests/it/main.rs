//! All integration tests of this crate, in one program: it is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod cases;
mod cluster;
mod conflict;
mod health_checks;
mod held;
mod limits;
mod manifests;
mod secrets;
mod tree;
