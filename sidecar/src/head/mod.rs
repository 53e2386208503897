//! Follows a config's published Secret (head): reads and watches it, decides what this pod does
//! with it, and knows how old that knowledge is.

mod assignment;
pub mod candidate;
mod confirmation;
mod error;
pub mod freshness;
pub(crate) mod preview;
mod rollout;
mod schedule;
mod secrets;
pub mod strong_reads;
pub mod target;
pub mod watcher;
