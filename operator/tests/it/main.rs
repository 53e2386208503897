//! The integration tests of this crate, in one program that is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod accidents;
mod accounts;
mod agreement;
mod applications;
mod archive;
mod costs;
mod critical_path;
mod failing_runs;
mod files_from;
mod idle_leases;
mod newer_versions;
mod outputs;
mod pod_watch;
mod pods;
mod restart;
mod restores;
mod rollouts;
mod shared_change;
mod silent_holders;
mod stale_views;
mod support;
mod takeover;
mod tenants;
mod verdicts;
mod waiting_pods;
mod watches;
mod who_counts;
mod workloads;
mod writes;
