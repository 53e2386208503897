//! Shared test support.

pub mod files;
pub mod local_api;
pub mod program;
pub mod test_env;
