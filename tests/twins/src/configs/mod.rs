//! What is played only if pods read a config: with a real sidecar in one twin, and from volumes in
//! the other.

pub mod manifests;
pub mod reader;
pub mod sidecar;
