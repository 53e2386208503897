//! What earlier releases stored in another form: rollouts and proofs.

pub mod proofs;
pub mod rollouts;
