//! Uses Quorate through kubectl and Helm, with real pods on a real node. This is a package of its
//! own, so that `make test` need not build the other end-to-end tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod coordination;
mod excerpts;
mod first_hour;
mod node_service;
mod quick_start;
mod readme;
mod released;
mod site;
mod whole_cluster;
