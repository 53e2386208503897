//! Producers and consumers of a queue, and the checks of their history.

pub mod history;
pub mod worker;
