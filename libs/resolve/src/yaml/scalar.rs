//! The values of scalars, by the schema of the reader.

use granit_parser::Tag;
use serde_json::Number;

use super::Kind;
use crate::parse::number::{self, NumberError};

/// How plain scalars are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// The core schema of YAML 1.2, for documents in ConfigMaps and Secrets: `no` is a string.
    Core12,
    /// Documents as PyYAML and SnakeYAML read their values: `no` is false, but `n` a string.
    Core11,
    /// YAML 1.1 as kubectl reads manifests: `no` is false, and `0440` is 288.
    Kubectl,
}

/// Why a scalar has no value.
#[derive(Debug, thiserror::Error)]
pub enum ScalarError {
    /// A number cannot be kept.
    #[error(transparent)]
    Number(#[from] NumberError),
    /// The tag is none of the core schema.
    #[error(
        "tags (!name) are not supported; remove the tag, or copy the document whole with a file's \
         configMapKeyRef or secretKeyRef"
    )]
    UnknownTag,
    /// The text has another type than the tag says.
    #[error("the value does not have the type of its tag")]
    WrongTag,
}

impl Schema {
    /// Resolves a plain scalar. `None` is a string.
    pub fn resolve(self, text: &str) -> Result<Option<Kind>, NumberError> {
        match self {
            Self::Core12 => core(text),
            Self::Core11 => only_in_11(text).map_or_else(|| core(text), |kind| Ok(Some(kind))),
            Self::Kubectl => kubectl(text),
        }
    }

    /// Resolves a scalar with a tag. `None` is a string.
    pub fn resolve_tagged(self, text: &str, tag: &Tag) -> Result<Option<Kind>, ScalarError> {
        let expected = match tag.core_suffix() {
            Some("str") => return Ok(None),
            Some(expected @ ("null" | "bool" | "int" | "float")) => expected,
            None if is_non_specific(tag) => return Ok(None),
            _ => return Err(ScalarError::UnknownTag),
        };
        match (expected, self.resolve(text)?) {
            ("null", Some(Kind::Null)) => Ok(Some(Kind::Null)),
            ("bool", Some(Kind::Bool(value))) => Ok(Some(Kind::Bool(value))),
            ("int", Some(Kind::Number(number))) if !number.is_f64() => {
                Ok(Some(Kind::Number(number)))
            }
            ("float", Some(Kind::Number(number))) => {
                let float = number.as_f64().and_then(Number::from_f64);
                Ok(float.map(Kind::Number))
            }
            _ => Err(ScalarError::WrongTag),
        }
    }
}

/// Whether the tag is `!`, which makes a scalar a string and says nothing of a collection.
pub fn is_non_specific(tag: &Tag) -> bool {
    tag.parts() == ("", "!")
}

/// Whether a plain scalar is null, for all schemas.
pub fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// Returns the boolean or integer that only YAML 1.1 sees in a plain scalar.
pub fn only_in_11(text: &str) -> Option<Kind> {
    match text {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Some(Kind::Bool(true)),
        "no" | "No" | "NO" | "off" | "Off" | "OFF" => return Some(Kind::Bool(false)),
        _ => {}
    }
    let (sign, digits) = text
        .strip_prefix('-')
        .map_or(("", text), |rest| ("-", rest));
    if !digits.starts_with(|c: char| c.is_ascii_digit()) || matches!(core_number(text), Ok(Some(_)))
    {
        return None;
    }
    kubectl_integer(sign, &digits.replace('_', "")).map(|integer| Kind::Number(integer.into()))
}

fn core(text: &str) -> Result<Option<Kind>, NumberError> {
    let kind = match text {
        _ if is_null(text) => Kind::Null,
        "true" | "True" | "TRUE" => Kind::Bool(true),
        "false" | "False" | "FALSE" => Kind::Bool(false),
        _ => return Ok(core_number(text)?.map(Kind::Number)),
    };
    Ok(Some(kind))
}

fn core_number(text: &str) -> Result<Option<Number>, NumberError> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return Ok(None);
    }
    let prefixed = |prefix: &str, radix: u32| {
        let digits = text.strip_prefix(prefix)?;
        (!digits.is_empty() && digits.chars().all(|c| c.is_digit(radix))).then_some((digits, radix))
    };
    if let Some((digits, radix)) = prefixed("0x", 16).or_else(|| prefixed("0o", 8)) {
        return number::integer(digits, radix).map(Some);
    }
    match unsigned {
        ".inf" | ".Inf" | ".INF" => Err(NumberError::NotFinite),
        ".nan" | ".NaN" | ".NAN" if text == unsigned => Err(NumberError::NotFinite),
        _ if is_digits(unsigned) => {
            // YAML 1.2 drops the zeros, and YAML 1.1 reads an octal number.
            if unsigned.len() > 1 && unsigned.starts_with('0') {
                return Err(NumberError::LeadingZero);
            }
            number::integer(text, 10).map(Some)
        }
        _ if is_core_float(unsigned) => number::float(text).map(Some),
        _ => Ok(None),
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether the text is digits with a dot, an exponent or both.
fn is_core_float(unsigned: &str) -> bool {
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent = exponent.strip_prefix(['-', '+']).unwrap_or(exponent);
    is_digits(whole)
        && is_digits(fraction)
        && !(whole.is_empty() && fraction.is_empty())
        && is_digits(exponent)
        && !exponent.is_empty()
}

/// Resolves a plain scalar to the JSON value that the API server receives.
fn kubectl(text: &str) -> Result<Option<Kind>, NumberError> {
    let kind = match text {
        _ if is_null(text) => Kind::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            Kind::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Kind::Bool(false)
        }
        _ => return Ok(kubectl_number(text)?.map(Kind::Number)),
    };
    Ok(Some(kind))
}

fn kubectl_number(text: &str) -> Result<Option<Number>, NumberError> {
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    if matches!(
        unsigned,
        ".inf" | ".Inf" | ".INF" | ".nan" | ".NaN" | ".NAN"
    ) {
        return Err(NumberError::NotFinite);
    }
    let digits = unsigned.replace('_', "");
    // `+_1` is a number.
    let is_text = text.starts_with('_') || text.starts_with("._");
    if is_text || !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return Ok(None);
    }
    if let Some(integer) = kubectl_integer(sign, &digits) {
        return Ok(Some(integer.into()));
    }
    // Beyond doubles, it is a text, such as the commit 4e12981.
    let float = digits.parse::<f64>().ok();
    let float = float.filter(|float| float.is_finite() && has_only_number_characters(&digits));
    Ok(float.and_then(|float| json_number(if sign == "-" { -float } else { float })))
}

/// Parses an integer: decimal, or with a prefix. A leading zero means octal.
fn kubectl_integer(sign: &str, digits: &str) -> Option<i64> {
    let prefixed = |prefixes: [&str; 2]| {
        prefixes
            .iter()
            .find_map(|prefix| digits.strip_prefix(prefix))
    };
    let (radix, rest) = if let Some(rest) = prefixed(["0x", "0X"]) {
        (16, rest)
    } else if let Some(rest) = prefixed(["0b", "0B"]) {
        (2, rest)
    } else if let Some(rest) = prefixed(["0o", "0O"]) {
        (8, rest)
    } else if digits.len() > 1 && digits.starts_with('0') {
        (8, &digits[1..])
    } else {
        (10, digits)
    };
    let valid = !rest.is_empty() && rest.chars().all(|c| c.is_digit(radix));
    valid.then(|| i64::from_str_radix(&format!("{sign}{rest}"), radix).ok())?
}

/// Excludes `inf` and `nan`, which Rust parses too.
fn has_only_number_characters(digits: &str) -> bool {
    digits.chars().any(|c| c.is_ascii_digit())
        && digits
            .chars()
            .all(|c| c.is_ascii_digit() || matches!(c, '.' | 'e' | 'E' | '+' | '-'))
}

/// The JSON number of a float. kubectl writes whole numbers without an exponent, so the API server
/// takes them for integers. Rust writes the same digits.
fn json_number(float: f64) -> Option<Number> {
    let integer = float.to_string().parse::<i64>().ok();
    integer
        .map(Number::from)
        .or_else(|| Number::from_f64(float))
}
