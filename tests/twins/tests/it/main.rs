//! The short form of `make twins`.
#![allow(clippy::unwrap_used)]

mod cluster;
