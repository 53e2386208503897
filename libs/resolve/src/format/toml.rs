//! Writes TOML 1.0.

use std::ops::Range;

use serde::{Serialize, Serializer};
use toml::de::{DeTable, DeValue};

use super::{FormatError, type_name};
use crate::{value::Value, yaml::Spelling};

/// Writes an object. A key with null is left out, as TOML's readers expect it.
pub fn write(mut value: Value, spelling: &Spelling) -> Result<String, FormatError> {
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
    let text = toml::to_string(&Toml(&value)).ok();
    text.and_then(|text| with_digits(text, spelling))
        .ok_or_else(|| FormatError::whole("TOML cannot represent the value"))
}

/// Gives the numbers of a document their digits, which the serializer cannot be told.
fn with_digits(text: String, spelling: &Spelling) -> Option<String> {
    if !has_digits(spelling) {
        return Some(text);
    }
    let mut numbers = Vec::new();
    let document = DeValue::Table(DeTable::parse(&text).ok()?.into_inner());
    find_digits((&document, 0..0), spelling, &mut numbers);
    numbers.sort_by_key(|(place, _)| place.start);
    let (mut file, mut done) = (String::new(), 0);
    for (place, digits) in numbers {
        file.extend([text.get(done..place.start)?, digits]);
        done = place.end;
    }
    Some(file + text.get(done..)?)
}

fn has_digits(spelling: &Spelling) -> bool {
    let is_number = |digits: &str| digits.parse::<f64>().is_ok();
    spelling.digits().is_some_and(is_number) || spelling.parts.values().any(has_digits)
}

fn find_digits<'s>(
    (value, place): (&DeValue<'_>, Range<usize>),
    spelling: &'s Spelling,
    found: &mut Vec<(Range<usize>, &'s str)>,
) {
    match value {
        DeValue::Float(_) => found.extend(spelling.digits().map(|digits| (place, digits))),
        DeValue::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                let spelling = spelling.part(&index.to_string());
                find_digits((item.get_ref(), item.span()), spelling, found);
            }
        }
        DeValue::Table(members) => {
            for (key, member) in members {
                let spelling = spelling.part(key.get_ref());
                find_digits((member.get_ref(), member.span()), spelling, found);
            }
        }
        _ => {}
    }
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
