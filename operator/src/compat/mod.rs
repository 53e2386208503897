//! What the oldest release offered or stored in another form: flags and rollouts.

mod flags;
pub(crate) mod rollouts;

pub use flags::{options, parse};
