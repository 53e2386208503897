//! End-to-end tests on real control planes. They are one program, so that it is linked only once.
//! Tests start module by module, and values that a module shares are dropped when the next module
//! begins.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod agreement;
mod bounds;
mod chart;
mod coordination_counter;
mod coordination_crowd;
mod coordination_election;
mod coordination_examples;
mod coordination_lock;
mod coordination_queue;
mod crashes;
mod etcd_members;
mod files_from;
mod injection;
mod leadership;
mod local_api;
mod monitoring;
mod plugin;
mod plugin_coordination;
mod policies;
mod protection;
mod quorum;
mod quorum_chaos;
mod rollouts;
mod scenarios;
mod skew;
mod stale_leader;
mod undumpable;
mod upgrades;
