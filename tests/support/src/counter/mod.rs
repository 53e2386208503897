//! Registers with defects for counters, and the checks of a counter's history.

pub mod broken;
pub mod history;
