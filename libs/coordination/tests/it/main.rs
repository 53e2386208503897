//! All integration tests of this crate, in one program: it is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod counter;
mod crowds;
mod lock;
mod lock_crowd;
mod lock_histories;
mod lock_jobs;
mod lock_latency;
mod lock_lease;
mod lock_modes;
mod lock_relay;
mod lock_scope;
mod lock_state;
mod lock_waiters;
mod maintenance;
mod overload;
mod queue;
mod quorum;
mod quorum_histories;
mod quorum_open;
mod quorum_reconfigure;
mod quorum_watch;
mod redlock;
mod redlock_loss;
mod strangers;
mod support;
