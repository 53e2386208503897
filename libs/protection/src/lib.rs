//! The rules of protection that the operator applies, and that the plugin predicts with. Pure.

pub mod bake;
pub mod batch;
pub mod metrics;
pub mod pacing;
pub mod restart;
mod settings;

pub use settings::{Level, OPERATOR_VERSION, Settings};
