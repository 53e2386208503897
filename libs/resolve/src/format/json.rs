//! Writes JSON, indented by two spaces.

use super::FormatError;
use crate::value::Value;

/// Writes a value, with a line break at the end.
pub fn write(value: &Value) -> Result<String, FormatError> {
    serde_json::to_string_pretty(value)
        .map(|text| text + "\n")
        .map_err(|_| FormatError::whole("JSON cannot represent the value"))
}
