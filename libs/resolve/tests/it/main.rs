//! All integration tests of this crate, in one program: it is linked once.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::format_collect,
    clippy::format_push_string,
    missing_docs
)]

mod accidents;
mod agreed;
mod bad_input;
mod changes;
mod depth;
mod documents;
mod files_from;
mod hostile;
mod layer_formats;
mod layer_types;
mod losses;
mod old_rules;
mod overrides;
mod passwords;
mod properties;
mod readers;
mod secret_leaks;
mod sharing;
mod spelling;
mod support;
mod templates;
mod text_layers;
mod unknown;
mod values;
mod whole_files;
mod yaml;
