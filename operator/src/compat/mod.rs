//! What earlier releases offered or stored in another form: flags, rollouts and proofs.

mod flags;
pub(crate) mod proofs;

pub(crate) mod rollouts;

pub use flags::{options, parse};
