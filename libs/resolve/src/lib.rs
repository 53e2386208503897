//! Resolves a config to files. Layers are merged in order with provenance ([`merge`]), checked
//! against a JSON Schema and CEL rules, rendered to files, and bundled.
//!
//! This crate is pure: it has no client, clock or disk. The caller asks [`required`] which objects
//! its snapshot ([`Sources`]) lacks, fetches them, and asks again. [`resolve`] then returns a
//! [`Bundle`], or all problems with their layer, pointer and reason.
//!
//! No problem shows text from a Secret. Input is checked against [`limits`], but a schema or a rule
//! can still take hours, so programs resolve what others wrote through `quorate-resolver`.

pub mod accidents;
mod agreed;
mod bundle;
pub mod change;
pub mod compat;
mod conversions;
pub mod cost;
pub mod difference;
mod document;
pub mod failure;
mod file_rules;
mod files;
pub mod files_from;
mod flat;
mod format;
mod graph;
pub mod inputs;
pub mod keys;
mod layers;
pub mod limits;
pub mod masked;
mod notes;
pub mod output;
mod overrides;
mod parse;
mod paths;
mod placeholders;
pub mod pointer;
mod position;
mod problem;
mod provenance;
pub mod public_keys;
pub mod public_values;
pub mod redaction;
mod rules;
mod schema;
mod secret_keys;
pub mod shared;
mod sources;
mod spellings;
mod stages;
mod template;
mod tree;
mod types;
pub mod unknown;
mod value;
mod weight;
pub mod workload;
pub mod yaml;

pub use bundle::{Resolution, has_same_values, resolve, resolve_observed};
pub use document::dropped_nulls::{LAST_APPLIED, manifest_with_nulls};
pub use files::has_same_value;
pub use flat::{Entry, Part, entries};
pub use format::{FormatError, FormatOptions, render, to_yaml};
pub use graph::{config_reference, is_shared_with, merged_configs, references, required};
pub use layers::{merge, merge_with_patches};
pub use notes::Notes;
pub use parse::{ParseError, Syntax, parse, position_of, variables};
pub use paths::check as check_paths;
pub use position::Position;
pub use problem::{Location, Observer, Problem, ProblemKind, Problems};
pub use provenance::{Merged, Provenance};
pub use quorate_crds::head::Bundle;
pub use schema::is_known_format;
pub use sources::{Keys, SourceKind, SourceRef, Sources};
pub use tree::{Dots, KeyTraits, Origin, Tree, ValueBesideKeys};
pub use value::Value;
