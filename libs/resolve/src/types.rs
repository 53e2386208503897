//! Strings that stand where a number or a boolean is expected.

use crate::{Syntax, Value, compat::Rules, parse, yaml::Written};

/// Reads the usual words for booleans.
pub fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Reads a number as JSON writes it.
pub fn number(text: &str) -> Option<Value> {
    text.trim().parse::<f64>().ok()?;
    parse(text.as_bytes(), Syntax::Json).ok()
}

/// The spelling of a value that is made from this string, if the rules keep that.
pub fn converted(text: &str, rules: Rules) -> Option<Written> {
    (rules >= Rules::V0_7).then(|| Written::Converted(text.into()))
}
