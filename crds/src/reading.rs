//! How a layer's source is read.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The format of a key. By default, its extension determines it: .yaml, .yml, .json, .jsonc, .toml,
/// .properties, .env, .ini, .cnf. Other keys are YAML, but one of a Secret that is placed by `at`
/// is text, unless it is a mapping or list of several lines. With Yaml or Yaml11, scalars lose
/// their spelling. Yaml11 reads yes, no, on and off as booleans. Text is one string, unchanged.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayerFormat {
    /// YAML 1.2.
    Yaml,
    /// YAML with the booleans and integers of version 1.1.
    Yaml11,
    /// JSON, also with comments and trailing commas.
    Json,
    /// TOML.
    Toml,
    /// Java properties.
    Properties,
    /// Lines of KEY=value.
    Env,
    /// Sections with lines of key = value.
    Ini,
    /// One string.
    Text,
}

/// What becomes of references such as $HOST in an .env document. Expand: they are replaced by the
/// values of earlier lines and layers. Keep: .env files have them for their reader to replace.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Variables {
    /// They are replaced.
    Expand,
    /// They are left to the reader.
    Keep,
}

/// Auto: a string becomes a number, a boolean or a list if it overrides one, or a number or boolean
/// if the schema asks for one. Keep: strings stay. By default, the strings of a source without
/// types are converted, true and false even without an earlier value, and other text over a boolean
/// or a list is refused.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Types {
    /// Strings are converted.
    Auto,
    /// Strings stay.
    Keep,
}
