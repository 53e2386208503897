//! Finds the first violations of a schema, and describes them without the text of Secrets.

use jsonschema::{ValidationError, Validator, error::ValidationErrorKind as Kind};
use quorate_crds::Object;
use serde_json::Value;

use crate::{
    limits::{MAX_PROBLEMS, MAX_WARNINGS},
    pointer,
    problem::{Location, Problem, ProblemKind},
    provenance::Merged,
    tree::Tree,
    unknown,
};

/// Whether these apply to a part depends on the rest of the value.
const CONDITIONAL: [&str; 4] = ["then", "else", "unevaluatedItems", "unevaluatedProperties"];

/// Returns the violations, up to one more than are listed. The library collects all violations at
/// once, which may be millions. So it gets growing beginnings of the value, until one has enough.
pub fn first(
    validator: &Validator,
    schema: &Object,
    value: &Value,
    merged: &Merged,
) -> Vec<Problem> {
    if validator.is_valid(value) {
        return Vec::new();
    }
    let schema = Value::Object(schema.clone());
    let describe = |error: ValidationError<'_>| {
        let cure = unknown::schema::cure(&error, &schema, merged);
        unknown::excused(problem(&error, merged), cure)
    };
    let mut nodes = 8;
    loop {
        let mut left = nodes;
        let sample = beginning(value, &mut left);
        let is_whole = left > 0;
        let is_certain = |error: &ValidationError<'_>| {
            let at = error.instance_path().as_str();
            let mut keywords = error.evaluation_path().as_str().split('/');
            sample.pointer(at) == value.pointer(at)
                && !keywords.any(|word| CONDITIONAL.contains(&word))
        };
        let mut warnings = 0..MAX_WARNINGS;
        let found: Vec<_> = validator
            .iter_errors(&sample)
            .filter(|error| is_whole || is_certain(error))
            .map(describe)
            // Warnings must not use up the room of the violations that come after them.
            .filter(|problem| problem.kind != ProblemKind::Warning || warnings.next().is_some())
            .take(MAX_PROBLEMS + 1)
            .collect();
        if is_whole || found.len() > MAX_PROBLEMS {
            return found;
        }
        nodes *= 4;
    }
}

/// Copies a value as far as there are nodes left.
fn beginning(value: &Value, left: &mut usize) -> Value {
    let mut next = |part| {
        *left = left.checked_sub(1)?;
        Some(beginning(part, left))
    };
    match value {
        Value::Array(items) => items.iter().map_while(next).collect(),
        Value::Object(members) => members
            .iter()
            .map_while(|(key, member)| Some((key.clone(), next(member)?)))
            .collect(),
        scalar => scalar.clone(),
    }
}

fn problem(error: &ValidationError<'_>, merged: &Merged) -> Problem {
    let path = pointer::tokens(error.instance_path().as_str()).unwrap_or_default();
    // A key that the schema names is no secret.
    let keywords = pointer::tokens(error.evaluation_path().as_str()).unwrap_or_default();
    let shown = merged.tree.shown_path(&path);
    let shown = path
        .iter()
        .zip(&shown)
        .map(|(key, shown)| if keywords.contains(key) { key } else { shown });
    let mut problem = Problem::new(
        ProblemKind::ValidationFailed,
        reason(error, &merged.tree, &path),
    )
    .pointer(&pointer::of(shown));
    // The layer that gave the value can fix it; for an object, that is the last layer that gave
    // members.
    match merged.winner(merged.tree.nearest(&path)) {
        Some(layer) => {
            if super::types::is_curable(error) {
                problem.reason += "; the layer's `types: Auto` converts strings";
            }
            problem.layer(layer)
        }
        None => problem.within(Location::Schema),
    }
}

fn reason(error: &ValidationError<'_>, tree: &Tree, path: &[String]) -> String {
    let is_secret = tree.nearest(path).secret();
    let shown = |key: &str| {
        let key = tree.shown_path(&[path, &[key.to_owned()]].concat()).pop();
        format!("'{}'", key.unwrap_or_default())
    };
    match error.kind() {
        Kind::Custom { message, .. } if is_secret => format!("value {message}"),
        Kind::Custom { message, .. } => format!("{} {message}", error.instance()),
        Kind::PropertyNames { error }
            if is_secret || matches!(error.kind(), Kind::Custom { .. }) =>
        {
            let key = shown(error.instance().as_str().unwrap_or_default());
            format!("the key {key} violates propertyNames: {}", error.masked())
        }
        _ if !is_secret => error.to_string(),
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected } => {
            let keys: Vec<_> = unexpected
                .iter()
                .take(MAX_PROBLEMS)
                .map(|key| shown(key))
                .collect();
            let verb = if keys.len() == 1 { "was" } else { "were" };
            format!(
                "Additional properties are not allowed ({} {verb} unexpected)",
                keys.join(", ")
            )
        }
        _ => error.masked().to_string(),
    }
}
