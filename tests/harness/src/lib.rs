//! Real control planes and other support for tests, demo and benchmarks.
#![allow(clippy::missing_panics_doc)]

pub mod assertions;
pub mod certificates;
pub mod client_processes;
pub mod cluster;
pub mod costly;
pub mod crash;
pub mod faults;
pub mod files;
pub mod flood;
pub mod helm;
pub mod installation;
pub mod lag;
pub mod machine;
pub mod members;
pub mod names;
pub mod node;
pub mod objects;
pub mod outage;
pub mod pages;
pub mod ports;
pub mod process;
pub mod programs;
pub mod seed;
pub mod shared;
pub mod soak;
pub mod spare_nodes;
pub mod test_env;
pub mod tools;
pub mod version_recorder;
pub mod wait;

pub use cluster::Cluster;
pub use quorate_images as images;

// Only here for its features: see Cargo.toml.
#[cfg(feature = "default")]
use getrandom_03 as _;
