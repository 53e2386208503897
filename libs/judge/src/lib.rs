//! The judge says what happens to a config next, and what its users are told. It reads no clock,
//! and calls nobody.
//!
//! - [`observed`] has the facts, which the operator collects.
//! - [`decide`] chooses the next action, and the plan for a protected workload.
//! - [`status`] computes the conditions, the status and the events.
//!
//! docs/design/judge.md follows a change through this code.

pub mod decide;
mod key;
pub mod observed;
mod reason;
pub mod status;

pub use key::Key;
pub use reason::Reason;
