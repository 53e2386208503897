//! The short form of `make faults`.
#![allow(clippy::unwrap_used)]

mod cluster;
