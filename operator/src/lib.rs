//! Quorate's operator publishes the content of `DistributedConfig` objects in Secrets ("heads").
//!
//! Each run of a config has five steps:
//!
//! 1. [`observe`] reads the config's sources, its head and the reports of its pods.
//! 2. The crate `quorate-resolve` merges the layers and renders the files.
//! 3. [`decide`] chooses the next action, and the plan for a protected workload.
//! 4. [`apply`] writes the action, and [`protection`] carries out the plan.
//! 5. [`status`] computes the config's status and events.
//!
//! [`decide`] and [`status`] are modules of the crate `quorate-judge`, which does no I/O.
//!
//! A run depends only on the current state, not on past events, so it can be repeated at any time.
//! [`controller`] starts the runs, and [`store`] holds what is known between them.
//!
//! [`decide`]: quorate_judge::decide
//! [`status`]: quorate_judge::status

pub mod access;
pub mod agreement;
pub mod api;
pub mod apply;
pub mod clusters;
mod compat;
pub mod controller;
pub mod egress;
pub mod gates;
pub mod inventory;
pub mod lock_reclaim;
pub mod logs;
mod namespace_limit;
pub mod notify;
pub mod observe;
mod operator;
pub mod options;
pub mod outputs;
pub mod protection;
pub mod resolvers;
pub mod revisions;
pub mod server;
pub mod store;
pub mod volume_refresh;
pub mod webhook;
pub mod workloads;

pub use controller::{Settings, run};
pub use namespace_limit::NamespaceLimit;
pub use operator::Operator;
