//! Valid examples for a request with a wrong field or path. They never quote the request's values.

use std::{cmp::Reverse, collections::BTreeMap};

use schemars::Schema;
use serde_json::{Value, json, value::RawValue};

/// Returns the field of a body at which reading it has failed.
pub fn failed_field(body: &[u8], error: &serde_json::Error) -> Option<String> {
    let earlier_lines = body
        .split_inclusive(|byte| *byte == b'\n')
        .take(error.line().saturating_sub(1));
    let failed_at = earlier_lines.map(<[u8]>::len).sum::<usize>() + error.column();
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(body).ok()?;
    // The raw values are slices of the body.
    let offset = |value: &RawValue| value.get().as_ptr().addr() - body.as_ptr().addr();
    let begun = fields
        .into_iter()
        .filter(|(_, value)| offset(value) <= failed_at);
    begun
        .max_by_key(|(_, value)| offset(value))
        .map(|(name, _)| name)
}

/// Returns a valid value for a field of a body or query.
pub fn value(schema: &Schema, name: &str) -> Option<Value> {
    let field = schema.get("properties")?.get(name)?;
    if !field["default"].is_null() {
        return Some(field["default"].clone());
    }
    // An optional field has a list of types, which ends with null.
    let type_ = field["type"].as_str().or(field["type"][0].as_str())?;
    Some(match (name, type_) {
        ("binaryPayload", _) => json!("aGk="),
        ("hlc", _) => json!("0000000000000001"),
        (_, "integer" | "number") => json!(5),
        (_, "boolean") => json!(true),
        _ => json!("text"),
    })
}

/// Returns the method and path that are most like a request's, such as `POST /v1/locks/{name}`.
pub fn nearest_operation(operations: &[(&str, &str)], method: &str, path: &str) -> String {
    let asked: Vec<_> = path.split('/').filter(|part| !part.is_empty()).collect();
    let is_asked = |part: &&str| {
        asked.iter().any(|other| {
            other
                .trim_end_matches('s')
                .eq_ignore_ascii_case(part.trim_end_matches('s'))
        })
    };
    let nearest = operations.iter().min_by_key(|(known_method, known_path)| {
        let parts = known_path.split('/').skip(1);
        (
            Reverse(parts.clone().filter(is_asked).count()),
            !known_method.eq_ignore_ascii_case(method),
            parts.count(),
        )
    });
    nearest.map_or_else(String::new, |(method, path)| {
        format!("{} {path}", method.to_uppercase())
    })
}
