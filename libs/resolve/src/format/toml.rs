//! Writes TOML 1.0.

use serde::{Serialize, Serializer};

use super::{FormatError, type_name};
use crate::value::Value;

/// Writes an object. A key with null is left out, as TOML's readers expect it.
pub fn write(mut value: Value) -> Result<String, FormatError> {
    if !matches!(value, Value::Object(_)) {
        return Err(FormatError::whole(format!(
            "TOML needs an object, but the value is {}: set `from` to an object",
            type_name(&value)
        )));
    }
    value.remove_null_members();
    let reject = |predicate: fn(&Value) -> bool, reason: &str| match value.find(&predicate) {
        Some(path) => Err(FormatError::at(&path, reason)),
        None => Ok(()),
    };
    reject(
        |part| matches!(part, Value::Null),
        "TOML has no null: replace it by a value, or write JSON or YAML",
    )?;
    reject(
        |part| matches!(part, Value::Number(number) if number.is_u64() && !number.is_i64()),
        "TOML's integers end at 9223372036854775807: write the number as a string",
    )?;
    reject(
        has_empty_key_in_mixed_list,
        "BurntSushi/toml loses values of a list with tables, other values and an empty key: rename \
         the key, or write JSON or YAML",
    )?;
    toml::to_string(&Toml(&value))
        .map_err(|_| FormatError::whole("TOML cannot represent the value"))
}

/// Whether the value is a list of tables and other values with an empty key in it, or has one below
/// an empty key.
fn has_empty_key_in_mixed_list(value: &Value) -> bool {
    let has_key = |part: &Value| matches!(part, Value::Object(members) if members.contains_key(""));
    match value {
        Value::List(_) => !is_table(value) && value.find(&has_key).is_some(),
        Value::Object(members) => members.get("").is_some_and(|member| {
            matches!(member, Value::List(_))
                && !is_table(member)
                && member.find(&is_object).is_some()
        }),
        _ => false,
    }
}

struct Toml<'v>(&'v Value);

impl Serialize for Toml<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(value) => serializer.serialize_bool(*value),
            Value::Number(number) => number.serialize(serializer),
            Value::String(text) => serializer.serialize_str(text),
            Value::DateTime(date) => {
                let mut date = *date;
                // Only TOML 1.1 has times without seconds.
                if let Some(time) = &mut date.time {
                    time.second.get_or_insert(0);
                }
                date.serialize(serializer)
            }
            Value::List(items) => serializer.collect_seq(items.iter().map(Toml)),
            Value::Object(members) => {
                // A table's own values stand before the tables in it. The serializer would move
                // each of them there, in quadratic time.
                let tables = members.iter().filter(|(_, member)| is_table(member));
                let values = members.iter().filter(|(_, member)| !is_table(member));
                serializer.collect_map(
                    values
                        .chain(tables)
                        .map(|(key, member)| (key, Toml(member))),
                )
            }
        }
    }
}

/// Whether a member has a header of its own: `[table]` or `[[tables]]`.
fn is_table(member: &Value) -> bool {
    match member {
        Value::List(items) => !items.is_empty() && items.iter().all(is_object),
        other => is_object(other),
    }
}

fn is_object(value: &Value) -> bool {
    matches!(value, Value::Object(_))
}
