//! Holds the model to reality.
#![allow(clippy::unwrap_used, clippy::panic)]

mod cluster;
mod requests;
