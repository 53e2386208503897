//! Compares the log of a canary with those of the old pods, without I/O.
//!
//! 1. A [`Log`] asks for the next part of a container's log, and keeps counts of what it gets.
//! 2. A [`Comparison`] of such logs gives a [`Finding`] about one container.
//! 3. [`Outcome::of`] joins the findings about all new pods.
//!
//! Guarantees that any bytes take bounded memory, and that text of a log leaves this crate only as
//! [`Quotes`]. docs/adr/087-logs.md has the reasons for the rules.

mod comparison;
mod entries;
mod finding;
mod formats;
mod ignored;
mod log;
mod outcome;
mod quotes;
mod refusals;
mod sides;
mod window;
mod words;

pub use comparison::Comparison;
pub use finding::{Finding, Gap, Harm, Sign};
pub use ignored::Ignored;
pub use log::{Log, Request};
pub use outcome::{Container, Judged, Outcome};
pub use quotes::Quotes;
pub use window::{INTERVAL, Trouble, WINDOW};
