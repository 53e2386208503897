//! Parses TOML. Dates stay dates, and tables keep the order of their keys.

use ::toml::{
    Spanned,
    de::{DeTable, DeValue},
};

use super::{
    ParseError,
    number::{self, NumberError},
};
use crate::{Position, limits::MAX_DEPTH, pointer, value::Value, weight::LimitError};

/// Parses the text.
pub fn parse(text: &str) -> Result<Value, ParseError> {
    let document = DeTable::parse(text).map_err(|error| {
        let start = error.span().map_or(text.len(), |span| span.start);
        ParseError::new(Position::of(text, start), error.message())
    })?;
    table(text, document.into_inner(), MAX_DEPTH)
}

fn table(text: &str, table: DeTable<'_>, depth: usize) -> Result<Value, ParseError> {
    let mut members: Vec<_> = table.into_iter().collect();
    // The table itself may be sorted by key.
    members.sort_by_key(|(key, _)| key.span().start);
    members
        .into_iter()
        .map(|(key, member)| {
            let key = key.into_inner().into_owned();
            let member = value(text, member, depth).map_err(|error| error.below(&key))?;
            Ok((key, member))
        })
        .collect::<Result<_, _>>()
        .map(Value::Object)
}

fn value(text: &str, value: Spanned<DeValue<'_>>, depth: usize) -> Result<Value, ParseError> {
    let start = value.span().start;
    let depth = depth
        .checked_sub(1)
        .ok_or_else(|| ParseError::new(Position::of(text, start), LimitError::Depth.to_string()))?;
    let at_start =
        |error: NumberError| ParseError::new(Position::of(text, start), error.to_string());
    Ok(match value.into_inner() {
        DeValue::String(string) => Value::String(string.into_owned()),
        DeValue::Boolean(value) => Value::Bool(value),
        DeValue::Datetime(date) => Value::DateTime(date),
        DeValue::Integer(integer) => {
            let number = number::integer(integer.as_str(), integer.radix());
            Value::Number(number.map_err(at_start)?)
        }
        DeValue::Float(float) => Value::Number(number::float(float.as_str()).map_err(at_start)?),
        DeValue::Table(members) => table(text, members, depth)?,
        DeValue::Array(items) => items
            .into_iter()
            .enumerate()
            .map(|(index, item)| {
                self::value(text, item, depth).map_err(|error| error.below(&index.to_string()))
            })
            .collect::<Result<_, _>>()
            .map(Value::List)?,
    })
}

/// Returns the position of a value, or of its nearest existing ancestor.
pub fn position(text: &str, path: &[String]) -> Option<Position> {
    let document = DeTable::parse(text).ok()?.into_inner();
    let (first, rest) = path.split_first()?;
    let (key, mut value) = document.get_key_value(first.as_str())?;
    let mut start = key.span().start;
    for token in rest {
        let next = match value.get_ref() {
            DeValue::Table(table) => table
                .get_key_value(token.as_str())
                .map(|(key, member)| (key.span().start, member)),
            DeValue::Array(items) => pointer::index(token)
                .and_then(|index| items.get(index))
                .map(|item| (item.span().start, item)),
            _ => None,
        };
        let Some(next) = next else { break };
        (start, value) = next;
    }
    Some(Position::of(text, start))
}
