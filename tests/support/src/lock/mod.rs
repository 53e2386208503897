//! Clients that compete for a lock, and the checks of their history.

pub mod client;
pub mod history;
pub mod job;
