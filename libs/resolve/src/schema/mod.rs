//! Validates the merged value against a JSON Schema, which cannot refer to anything outside itself.

mod formats;
mod types;
mod violations;

pub use formats::is_known_format;
pub use types::{Convertible, allows_text, convert};

use std::panic::{AssertUnwindSafe, catch_unwind};

use jsonschema::{PatternOptions, Retrieve, Uri, Validator, error::ValidationErrorKind};
use quorate_crds::Object;
use serde_json::Value;

use crate::{
    limits::MAX_REGEX_BYTES,
    problem::{Location, Problem, ProblemKind},
    provenance::Merged,
};

/// Returns the first violations, or why the schema is invalid. `value` is that of `merged`.
pub fn check(schema: &Object, value: &Value, merged: &Merged) -> Vec<Problem> {
    let found = catch_unwind(AssertUnwindSafe(|| {
        validator(schema).map(|validator| violations::first(&validator, schema, value, merged))
    }));
    let reason = match found {
        Ok(Ok(violations)) => return violations,
        Ok(Err(reason)) => reason,
        Err(_) => "validation.schema makes the validator fail; simplify it".to_owned(),
    };
    vec![Problem::new(ProblemKind::SchemaInvalid, reason).within(Location::Schema)]
}

fn validator(schema: &Object) -> Result<Validator, String> {
    // Only patterns with look-around or back-references backtrack.
    let patterns = PatternOptions::fancy_regex()
        .size_limit(MAX_REGEX_BYTES)
        .dfa_size_limit(MAX_REGEX_BYTES);
    formats::options(schema)
        .with_retriever(NoRetrieval)
        .with_pattern_options(patterns)
        .build(&Value::Object(schema.clone()))
        .map_err(|error| match error.instance_path().as_str() {
"" if matches!(error.kind(), ValidationErrorKind::Referencing(_)) => format!("validation.schema cannot be used: $ref must point within the schema, so copy its target into $defs: {error}"),
            "" => format!("validation.schema cannot be used: {error}"),
            at => format!("validation.schema cannot be used: at {at}: {error}"),
        })
}

struct NoRetrieval;

impl Retrieve for NoRetrieval {
    fn retrieve(&self, _: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        Err("nothing is downloaded".into())
    }
}
