//! Decides whether an unknown layer could cure a violation of a schema.

use jsonschema::{ValidationError, error::ValidationErrorKind as Kind};
use serde_json::Value;

use super::Gap;
use crate::{Merged, pointer};

/// An unknown layer that could cure a violation.
pub fn cure<'m>(
    error: &ValidationError<'_>,
    schema: &Value,
    merged: &'m Merged,
) -> Option<&'m Gap> {
    merged.gaps().first()?;
    let path = pointer::tokens(error.instance_path().as_str()).unwrap_or_default();
    let below = |key: &str| [&path[..], &[key.to_owned()]].concat();
    let replacing = |path: &[String]| {
        let mut gaps = merged.gaps().iter();
        gaps.find(|gap| gap.may_replace(&merged.tree, path))
    };
    let of_value = match error.kind() {
        Kind::Required { property } => merged.gap_at(&below(property.as_str()?)),
        Kind::Type { .. } | Kind::FalseSchema => replacing(&path),
        Kind::AdditionalProperties { unexpected } => {
            for_all(unexpected.iter().map(|key| replacing(&below(key))))
        }
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
            let mut alternatives = context.iter();
            alternatives
                .find_map(|errors| for_all(errors.iter().map(|error| cure(error, schema, merged))))
        }
        _ => merged.gap_at(&path),
    };
    of_value.or_else(|| {
        let conditions = conditions(error, schema, &path);
        conditions.iter().find_map(|path| merged.gap_at(path))
    })
}

/// One of the gaps, if each violation has one.
fn for_all<'m>(cures: impl Iterator<Item = Option<&'m Gap>>) -> Option<&'m Gap> {
    cures.collect::<Option<Vec<_>>>()?.pop()
}

/// The paths of the values that decide whether the violated keyword applies.
fn conditions(error: &ValidationError<'_>, schema: &Value, path: &[String]) -> Vec<Vec<String>> {
    let keywords = pointer::tokens(error.evaluation_path().as_str()).unwrap_or_default();
    let (mut found, mut depth) = (Vec::new(), 0);
    // The part of the schema that has the next keyword.
    let mut part = Some(schema);
    let mut keywords = keywords.iter();
    while let Some(keyword) = keywords.next() {
        let here = path.get(..depth).unwrap_or(path);
        let mut inner = part.and_then(|part| member(part, keyword));
        match keyword.as_str() {
            "then" | "else" => match part.and_then(|part| part.get("if")) {
                Some(condition) => add_reads(condition, here, &mut found),
                None => found.push(here.to_vec()),
            },
            "dependentSchemas" | "dependencies" | "unevaluatedProperties" | "unevaluatedItems" => {
                found.push(here.to_vec());
            }
            "properties" | "patternProperties" | "prefixItems" => {
                let name = keywords.next();
                inner = inner.zip(name).and_then(|(all, name)| member(all, name));
                depth += 1;
            }
            "additionalProperties" | "items" => depth += 1,
            "$ref" => {
                let target = inner.and_then(Value::as_str);
                inner = target.and_then(|target| schema.pointer(target.strip_prefix('#')?));
            }
            _ => {}
        }
        part = inner;
    }
    found
}

fn member<'v>(value: &'v Value, token: &str) -> Option<&'v Value> {
    value
        .get(token)
        .or_else(|| value.get(pointer::index(token)?))
}

/// Adds the paths of the values that a schema looks at.
fn add_reads(schema: &Value, path: &[String], found: &mut Vec<Vec<String>>) {
    let below = |key: &str| [path, &[key.to_owned()]].concat();
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(members)) => {
                for (key, member) in members {
                    add_reads(member, &below(key), found);
                }
            }
            ("required", Value::Array(keys)) => {
                found.extend(keys.iter().filter_map(Value::as_str).map(below));
            }
            _ => found.push(path.to_vec()),
        }
    }
}
