//! All integration tests of this crate, in one program: it is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod api;
mod api_configs;
mod api_counters;
mod api_listen;
mod api_locks;
mod api_queues;
mod atomicity;
mod companion;
mod costs;
mod crash;
mod head_reads;
mod head_watcher;
mod hooks;
mod hooks_https;
mod hooks_timing;
mod idle;
mod lock_run;
mod pins;
mod refused_reloads;
mod reporter;
mod rollout;
mod startup;
mod subscribers;
mod support;
mod volumes;
mod way_back;
