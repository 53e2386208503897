//! What earlier releases offered or stored in another form: flags, rollouts, proofs and reasons.

mod flags;
pub(crate) mod proofs;
pub(crate) mod reasons;
pub(crate) mod rollouts;

pub use flags::{options, parse};
