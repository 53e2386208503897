//! Writes JSON, indented by two spaces.

use serde::{Serialize, Serializer, ser::Error};
use serde_json::value::RawValue;

use super::FormatError;
use crate::{value::Value, yaml::Spelling};

/// Writes a value, with a line break at the end.
pub fn write(value: &Value, spelling: &Spelling) -> Result<String, FormatError> {
    serde_json::to_string_pretty(&Json(value, spelling))
        .map(|text| text + "\n")
        .map_err(|_| FormatError::whole("JSON cannot represent the value"))
}

struct Json<'v>(&'v Value, &'v Spelling);

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(value, spelling) = self;
        match (value, spelling.digits()) {
            (Value::Number(_), Some(digits)) => serde_json::from_str::<&RawValue>(digits)
                .map_err(S::Error::custom)?
                .serialize(serializer),
            (Value::List(items), _) => {
                let item =
                    |(index, item): (usize, _)| Json(item, spelling.part(&index.to_string()));
                serializer.collect_seq(items.iter().enumerate().map(item))
            }
            (Value::Object(members), _) => {
                let members = members.iter();
                serializer.collect_map(
                    members.map(|(key, member)| (key, Json(member, spelling.part(key)))),
                )
            }
            _ => value.serialize(serializer),
        }
    }
}
