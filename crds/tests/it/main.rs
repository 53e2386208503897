//! All integration tests of this crate, in one program, so that it is linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod compat;
mod counter;
mod drift;
mod editors;
mod kstatus;
