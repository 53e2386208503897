//! Quorate's API: the types users write ([`DistributedConfig`]), what the operator stores for them
//! ([`head`]), and the names and annotations both sides agree on ([`names`]).
//!
//! `make crds` generates the YAML in this crate's folder from these types; a test fails when the
//! two drift apart.
//!
//! The types that mirror Kubernetes objects gain fields and variants in later versions, as those of
//! k8s-openapi do. To keep compiling, construct them with `..Default::default()` or from JSON
//! (`serde_json::from_value`), and end each `match` on them with a wildcard.

mod acceptor;
mod account;
mod agreement;
mod bounds;
mod cause;
mod cluster_quorum;
pub mod compat;
mod config;
mod counter;
mod field_path;
mod file_rules;
mod gate;
mod gate_variables;
pub mod head;
mod head_template;
mod health_state;
mod int_or_percent;
mod json_schema;
pub mod names;
mod output;
mod pod_specs;
mod queue;
mod reading;
mod reference;
mod rejections;
mod replica;
mod restart;
mod rollout;
mod rollout_state;
mod sharing;
mod skew;
mod source_digests;
mod span;
mod starts;
mod status;
mod step;
pub mod undo;
mod workload;
mod yaml;

pub use acceptor::*;
pub use account::*;
pub use agreement::*;
pub use cause::{Cause, ObjectVersion};
pub use cluster_quorum::*;
pub use config::*;
pub use counter::*;
pub use field_path::field_path;
pub use file_rules::{Accidents, FileValidation, Transition};
pub use gate::*;
pub use head_template::*;
pub use health_state::*;
pub use int_or_percent::{IntOrPercent, ParseIntOrPercentError};
pub use json_schema::json_schemas;
pub use output::*;
pub use pod_specs::*;
pub use queue::*;
pub use reading::{LayerFormat, Types, Variables};
pub use reference::api_reference;
pub use rejections::*;
pub use replica::*;
pub use restart::*;
pub use rollout::*;
pub use rollout_state::*;
pub use sharing::*;
pub use skew::unknown_field;
pub use source_digests::*;
pub use span::{ParseSpanError, Span};
pub use starts::*;
pub use status::*;
pub use step::*;
pub use workload::ProtectedWorkload;
pub use yaml::{crd_documents, crds};
