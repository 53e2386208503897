//! Writes values in the formats of files, so that every reader of a format gets exactly the value.
//! What a format or one of its readers cannot represent is an error that names the value's pointer
//! and a way out.

mod env;
mod flat;
mod ini;
mod json;
pub mod php;
mod properties;
#[cfg(test)]
mod tests;
mod toml;
mod yaml;

use std::fmt::Display;

use quorate_crds::{Dialect, File, Format, KeyCase};

use crate::{pointer, tree::Tree, value::Value};

pub use ini::is_plain as is_plain_in_ini;
pub use yaml::{is_plain as is_plain_in_yaml, to_embedded_yaml, to_yaml};

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatOptions {
    /// The format.
    pub format: Format,
    /// The readers of an .env file.
    pub dialect: Dialect,
    /// The case of the keys in an .env file. By default, variables from .env documents keep theirs,
    /// and all others are in upper case.
    pub key_case: Option<KeyCase>,
}

impl From<Format> for FormatOptions {
    fn from(format: Format) -> Self {
        Self {
            format,
            dialect: Dialect::default(),
            key_case: None,
        }
    }
}

impl From<&File> for FormatOptions {
    fn from(file: &File) -> Self {
        Self {
            format: file.format.unwrap_or_else(|| of_path(&file.path)),
            dialect: file.dialect.unwrap_or_default(),
            key_case: file.key_case,
        }
    }
}

/// A value that a format cannot represent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{pointer}: {reason}")]
pub struct FormatError {
    /// The pointer (RFC 6901) from the value that is written; "" is all of it.
    pub pointer: String,
    /// The reason, and what to do. It may name keys that are not secret, but never shows a value.
    pub reason: String,
}

impl FormatError {
    /// An error of the value at a path of keys and indexes.
    fn at<T: Display>(path: &[T], reason: impl Into<String>) -> Self {
        Self {
            pointer: pointer::of(path),
            reason: reason.into(),
        }
    }

    /// An error of the value as a whole.
    fn whole(reason: impl Into<String>) -> Self {
        Self {
            pointer: String::new(),
            reason: reason.into(),
        }
    }
}

/// Returns the format of a path's extension; text for unknown ones.
fn of_path(path: &str) -> Format {
    let name = path.rsplit('/').next().unwrap_or(path);
    match name
        .rsplit_once('.')
        .map(|(_, extension)| extension.to_ascii_lowercase())
        .as_deref()
    {
        Some("yaml" | "yml") => Format::Yaml,
        Some("json") => Format::Json,
        Some("toml") => Format::Toml,
        Some("properties") => Format::Properties,
        Some("env") => Format::Env,
        Some("ini" | "cnf") => Format::Ini,
        _ => Format::Text,
    }
}

/// Writes a value. Readers of YAML, JSON and TOML get the same value; those of properties and env
/// get its scalars as strings. A string that was given a type keeps its spelling in a format
/// without types, and its digits in the others.
///
/// # Errors
/// What the format or one of its readers cannot represent.
pub fn render(tree: &Tree, options: FormatOptions) -> Result<Vec<u8>, FormatError> {
    let untyped = (!has_types(options.format)).then(|| tree.as_text());
    let tree = untyped.as_ref().unwrap_or(tree);
    let text = match options.format {
        Format::Yaml => {
            let value = nested(tree, "YAML")?;
            yaml::check(&value)?;
            yaml::write(&value, &tree.spelling())
        }
        Format::Json => json::write(&nested(tree, "JSON")?, &tree.spelling())?,
        Format::Toml => toml::write(nested(tree, "TOML")?, &tree.spelling())?,
        Format::Properties => properties::write(tree)?,
        Format::Env => env::write(tree, options)?,
        Format::Ini => match nested(tree, "INI")? {
            Value::Object(members) => ini::write(tree, &members)?,
            other => text(other)?,
        },
        Format::Text => text(nested(tree, "text")?)?,
    };
    Ok(text.into_bytes())
}

/// Whether the readers of a format tell a string from a number, a boolean and a list.
pub const fn has_types(format: Format) -> bool {
    matches!(format, Format::Yaml | Format::Json | Format::Toml)
}

/// Returns the value for a format in which a key has either a value or keys below it.
fn nested(tree: &Tree, format: &str) -> Result<Value, FormatError> {
    tree.value().map_err(|error| FormatError {
        reason: format!(
            "{format} cannot represent a key that has a value and keys below it: write a \
             .properties file, or set `keys: Literal` on the layers with the key"
        ),
        pointer: error.pointer,
    })
}

fn text(value: Value) -> Result<String, FormatError> {
    match value {
        Value::String(text) => Ok(text),
        Value::DateTime(date) => Ok(date.to_string()),
        other => Err(FormatError::whole(format!(
            "text needs a string, but the value is {}: set `from` to a string, or `format` to one such as Yaml",
            type_name(&other)
        ))),
    }
}

/// Returns the type of a value, with an article.
fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::DateTime(_) => "a date",
        Value::List(_) => "a list",
        Value::Object(_) => "an object",
    }
}
