//! Parses JSON. `serde_json` turns integers beyond 64 bits into floats, so these are found in the
//! text.

use std::{
    cell::{Cell, RefCell},
    fmt,
};

use indexmap::{IndexMap, map::Entry};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Number;

use super::{
    ParseError,
    number::{BEYOND_I64, NumberError},
};
use crate::{Position, pointer, value::Value};

/// Parses the text. An empty one is null. It may have comments and trailing commas.
pub fn parse(text: &str) -> Result<Value, ParseError> {
    strict(text).or_else(|error| {
        // They become spaces, so lines keep their numbers.
        let mut plain = text.replace("\r\n", "\n").replace('\r', "\n");
        // A text that was cut off in its first comment is no empty document.
        if json_strip_comments::strip(&mut plain).is_err() || plain.trim().is_empty() {
            return Err(error);
        }
        strict(&plain)
    })
}

fn strict(text: &str) -> Result<Value, ParseError> {
    if text.trim().is_empty() {
        return Ok(Value::Null);
    }
    let mut visit = Visit::default();
    let value = visit.document(text)?;
    if visit.large_floats.get() > 0 {
        visit.rejected = rounded_integer(text);
        if visit.rejected.is_some() {
            return visit.document(text);
        }
    }
    Ok(value)
}

/// Returns which of the large floats, as [`Visit`] counts them, is an integer in the text.
fn rounded_integer(json: &str) -> Option<usize> {
    let mut large_floats = 0;
    let mut rest = json;
    while let Some(at) = rest.find(|c: char| matches!(c, '"' | '-' | '0'..='9')) {
        rest = &rest[at..];
        if let Some(text) = rest.strip_prefix('"') {
            rest = after_string(text);
            continue;
        }
        let is_number = |c: char| matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E');
        let (number, after) =
            rest.split_at(rest.find(|c: char| !is_number(c)).unwrap_or(rest.len()));
        rest = after;
        let is_exact = number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok();
        if !is_exact && number.parse().is_ok_and(is_large) {
            if !number.contains(['.', 'e', 'E']) {
                return Some(large_floats);
            }
            large_floats += 1;
        }
    }
    None
}

fn after_string(text: &str) -> &str {
    let mut escaped = false;
    let end = text.find(|c: char| {
        let is_end = c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        is_end
    });
    end.map_or("", |end| &text[end + 1..])
}

fn is_large(float: f64) -> bool {
    float.abs() >= BEYOND_I64
}

/// What the visitors of one document share.
#[derive(Default)]
struct Visit {
    /// The floats so far that may have been integers beyond 64 bits.
    large_floats: Cell<usize>,
    /// The one of them that is rejected.
    rejected: Option<usize>,
    /// The keys and indexes from the value with an error up to the document.
    way_up: RefCell<Vec<String>>,
}

impl Visit {
    fn document(&self, text: &str) -> Result<Value, ParseError> {
        self.large_floats.set(0);
        let mut deserializer = serde_json::Deserializer::from_str(text);
        let value = self
            .deserialize(&mut deserializer)
            .and_then(|value| deserializer.end().map(|()| value));
        value.map_err(|error| self.error(text, &error))
    }

    fn error(&self, text: &str, error: &serde_json::Error) -> ParseError {
        let message = error.to_string();
        // The message repeats the position.
        let reason = message
            .rsplit_once(" at line ")
            .map_or(message.as_str(), |(reason, _)| reason);
        let is_beyond_double = reason == "number out of range";
        let position = position(text, error);
        let reason = if is_beyond_double {
            NumberError::BeyondDouble.to_string()
        } else {
            reason.to_owned()
        };
        let mut parsed = ParseError::new(position, reason);
        // The syntax is wrong for all values around.
        if error.is_data() || is_beyond_double {
            parsed.pointer = pointer::of(self.way_up.borrow().iter().rev());
        }
        parsed
    }

    fn leave(&self, token: String) {
        self.way_up.borrow_mut().push(token);
    }
}

/// Returns the position of an error, whose column is in bytes.
fn position(text: &str, error: &serde_json::Error) -> Position {
    let line = text.lines().nth(error.line().saturating_sub(1));
    let before = line
        .unwrap_or_default()
        .char_indices()
        .take_while(|(at, _)| at + 1 < error.column());
    Position {
        line: error.line().max(1),
        column: before.count() + 1,
    }
}

impl<'de> DeserializeSeed<'de> for &Visit {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &Visit {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        if is_large(value) {
            let index = self.large_floats.get();
            self.large_floats.set(index + 1);
            if self.rejected == Some(index) {
                return Err(E::custom(NumberError::BeyondInteger));
            }
        }
        let number = Number::from_f64(value);
        number
            .map(Value::Number)
            .ok_or_else(|| E::custom(NumberError::NotFinite))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_string<E: Error>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        loop {
            match items.next_element_seed(self) {
                Ok(Some(item)) => list.push(item),
                Ok(None) => return Ok(Value::List(list)),
                Err(error) => {
                    self.leave(list.len().to_string());
                    return Err(error);
                }
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut object = IndexMap::new();
        while let Some(key) = members.next_key::<String>()? {
            match object.entry(key) {
                Entry::Vacant(vacant) => {
                    let value = members.next_value_seed(self);
                    let value = value.inspect_err(|_| self.leave(vacant.key().clone()))?;
                    vacant.insert(value);
                }
                Entry::Occupied(first) => {
                    return Err(A::Error::custom(format!("duplicate key {:?}", first.key())));
                }
            }
        }
        Ok(Value::Object(object))
    }
}
