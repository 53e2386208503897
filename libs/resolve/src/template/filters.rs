//! The filters for configuration files. [`super::meter`] has charged for their operands, and their
//! results are at most a few times as long.

use base64::{Engine, engine::general_purpose::STANDARD_PAD_INDIFFERENT as BASE64};
use minijinja::{
    Environment, Error, State, Value,
    filters::{default, string, urlencode},
    value::{Kwargs, Rest, ValueKind},
};
use quorate_crds::head::hex;
use serde::Serialize;
use serde_json::ser::{Formatter, PrettyFormatter};
use sha2::{Digest, Sha256};

use super::{errors::refused, meter};
use crate::format::to_embedded_yaml;

/// Adds the filters, also in place of those of MiniJinja that write `True` and `None`.
pub fn add_to(environment: &mut Environment<'_>) {
    environment.add_filter(meter::CHARGE, meter::charge);
    environment.add_filter(meter::TEXT, to_text);
    environment.add_filter("string", to_text);
    environment.add_filter("bool", to_bool);
    environment.add_filter("default", or_default);
    environment.add_filter("tojson", to_json);
    environment.add_filter("toyaml", to_yaml);
    environment.add_filter("urlencode", url_encoded);
    environment.add_filter("b64encode", of_text(|text| Ok(BASE64.encode(text))));
    environment.add_filter("b64decode", of_text(base64_decoded));
    environment.add_filter("sha256", of_text(|text| Ok(hex(&Sha256::digest(text)))));
    environment.add_filter("shquote", of_text(shell_quoted));
}

/// Returns a filter that takes a string, a number or a boolean.
fn of_text<T: 'static>(
    convert: fn(&str) -> Result<T, Error>,
) -> impl Fn(&State<'_, '_>, &Value) -> Result<T, Error> + Send + Sync + 'static {
    move |state, value| {
        defined(state, value)?;
        match value.kind() {
            ValueKind::String | ValueKind::Number | ValueKind::Bool => convert(&text(value)?),
            other => Err(refused(format!(
                "it takes a string, not a {other}; convert it with tojson or toyaml first"
            ))),
        }
    }
}

/// Fails as MiniJinja does, which names the variable.
fn defined(state: &State<'_, '_>, value: &Value) -> Result<(), Error> {
    if value.is_undefined() {
        string(state, value)?;
    }
    Ok(())
}

/// Replaces null too: in a document, `proxy:` says that there is no proxy.
fn or_default(
    state: &State<'_, '_>,
    value: &Value,
    alternative: Rest<Value>,
) -> Result<Value, Error> {
    if value.is_none() {
        default(state, &Value::UNDEFINED, alternative)
    } else {
        default(state, value, alternative)
    }
}

/// Returns what `{{ … }}` writes: texts as they are, and everything else but null as JSON.
pub fn text(value: &Value) -> Result<String, Error> {
    match value.as_str() {
        Some(text) => Ok(text.to_owned()),
        // The result of an `if` without `else`.
        None if value.is_undefined() => Ok(String::new()),
        // Nobody means the text null, as in the password of a URL.
        None if value.is_none() => Err(refused(
            "the value is null; write null with tojson, or another value with default('x')",
        )),
        None => json(&document(value)?, Spaced),
    }
}

fn to_text(state: &State<'_, '_>, value: &Value) -> Result<Value, Error> {
    if value.as_str().is_some() {
        return Ok(value.clone());
    }
    defined(state, value)?;
    meter::charge(state, value)?;
    text(value).map(Value::from)
}

/// For MiniJinja, every string but the empty one is true.
fn to_bool(state: &State<'_, '_>, value: &Value) -> Result<bool, Error> {
    defined(state, value)?;
    match value.as_str() {
        None | Some("") => Ok(value.is_true()),
        Some(text) => crate::types::boolean(text).ok_or_else(|| refused("the string is none of true, false, yes, no, on, off, 1 and 0; compare it with != ''")),
    }
}

fn base64_decoded(text: &str) -> Result<Value, Error> {
    // Programs break long lines.
    let text: String = text.split_ascii_whitespace().collect();
    let bytes = BASE64
        .decode(text)
        .map_err(|_| refused("the string is not base64"))?;
    Ok(String::from_utf8(bytes)
        .map_or_else(|binary| Value::from_bytes(binary.into_bytes()), Value::from))
}

fn shell_quoted(text: &str) -> Result<String, Error> {
    if text.contains('\0') {
        return Err(refused("no shell can hold a NUL character"));
    }
    Ok(format!("'{}'", text.replace('\'', r"'\''")))
}

/// Encodes a text for any part of a URL, and an object as a query. MiniJinja keeps slashes, so a
/// password with one would end the host of a URL.
fn url_encoded(state: &State<'_, '_>, value: &Value) -> Result<String, Error> {
    defined(state, value)?;
    urlencode(value).map(|text| text.replace('/', "%2F"))
}

/// Writes JSON in one line, or in several with an indentation.
#[allow(clippy::needless_pass_by_value)] // MiniJinja passes options by value only.
fn to_json(
    state: &State<'_, '_>,
    value: &Value,
    indent: Option<usize>,
    options: Kwargs,
) -> Result<String, Error> {
    const MAX_INDENT: usize = 16;
    defined(state, value)?;
    let indent = match indent {
        Some(indent) => Some(indent),
        None => options.get("indent")?,
    };
    options.assert_all_used()?;
    let value = document(value)?;
    match indent {
        None => json(&value, Spaced),
        Some(indent) if indent <= MAX_INDENT => json(
            &value,
            PrettyFormatter::with_indent(&[b' '; MAX_INDENT][..indent]),
        ),
        Some(_) => Err(refused(format!("indent is at most {MAX_INDENT}"))),
    }
}

fn to_yaml(state: &State<'_, '_>, value: &Value) -> Result<String, Error> {
    defined(state, value)?;
    to_embedded_yaml(&document(value)?).map_err(|error| refused(error.reason))
}

fn json(value: &crate::Value, formatter: impl Formatter) -> Result<String, Error> {
    let mut text = Vec::new();
    let written = value.serialize(&mut serde_json::Serializer::with_formatter(
        &mut text, formatter,
    ));
    written
        .ok()
        .and_then(|()| String::from_utf8(text).ok())
        .ok_or_else(|| refused("the value cannot be written as JSON"))
}

/// JSON in one line with spaces, as Jinja writes it. Unlike Jinja's, it has no escapes for HTML.
struct Spaced;

impl Formatter for Spaced {
    fn begin_array_value<W: ?Sized + std::io::Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> std::io::Result<()> {
        writer.write_all(if first { b"" } else { b", " })
    }

    fn begin_object_key<W: ?Sized + std::io::Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> std::io::Result<()> {
        self.begin_array_value(writer, first)
    }

    fn begin_object_value<W: ?Sized + std::io::Write>(
        &mut self,
        writer: &mut W,
    ) -> std::io::Result<()> {
        writer.write_all(b": ")
    }
}

/// Converts a template's value to that of a document, with its keys in their order.
fn document(value: &Value) -> Result<crate::Value, Error> {
    use crate::Value as Document;
    Ok(match value.kind() {
        ValueKind::None => Document::Null,
        ValueKind::Bool => Document::Bool(value.is_true()),
        ValueKind::Number => Document::Number(number(value)?),
        ValueKind::String => Document::String(value.as_str().unwrap_or_default().to_owned()),
        ValueKind::Seq | ValueKind::Iterable => {
            let items = value.try_iter()?.checked();
            let items = items.map(|item| document(&item?));
            Document::List(items.collect::<Result<_, _>>()?)
        }
        ValueKind::Map => {
            let keys = value.try_iter()?.checked();
            let members = keys.map(|key| -> Result<_, Error> {
                let key = key?;
                Ok((text(&key)?, document(&value.get_item(&key)?)?))
            });
            Document::Object(members.collect::<Result<_, _>>()?)
        }
        other => return Err(refused(format!("it holds a value that is {other}"))),
    })
}

fn number(value: &Value) -> Result<serde_json::Number, Error> {
    let integer = || {
        let signed = i64::try_from(value.clone()).map(Into::into);
        signed.or_else(|_| u64::try_from(value.clone()).map(Into::into))
    };
    let number = if value.is_integer() {
        integer().ok()
    } else {
        f64::try_from(value.clone())
            .ok()
            .and_then(serde_json::Number::from_f64)
    };
    number.ok_or_else(|| refused("the number is beyond 64 bits, or not finite"))
}
