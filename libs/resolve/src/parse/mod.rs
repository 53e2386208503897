//! Parses documents to values. A document says what readers of its syntax take from it, or is
//! rejected with the position and the pointer of what cannot be kept.

mod env;
mod ini;
mod json;
pub mod number;
mod properties;
mod toml;

pub use env::{Assignment, assignments, is_identifier, variables};
pub use ini::{hidden_keys, name_of};

use std::ops::RangeInclusive;

use indexmap::{IndexMap, map::Entry};

use quorate_crds::LayerFormat;

use crate::{Position, keys, pointer, value::Value, yaml};

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// YAML 1.2. The merge key `<<` of YAML 1.1 is understood, too.
    Yaml,
    /// JSON.
    Json,
    /// TOML.
    Toml,
    /// Java properties in UTF-8. Keys stay as they are, and all values are strings.
    Properties,
    /// Lines of KEY=value. Keys stay as they are, and variables are not expanded.
    Env,
    /// YAML with the booleans and integers of version 1.1.
    Yaml11,
    /// Sections with lines of key = value. Values are strings, exactly as they are written.
    Ini,
    /// One string.
    Text,
}

impl From<LayerFormat> for Syntax {
    fn from(format: LayerFormat) -> Self {
        match format {
            LayerFormat::Yaml => Self::Yaml,
            LayerFormat::Yaml11 => Self::Yaml11,
            LayerFormat::Json => Self::Json,
            LayerFormat::Toml => Self::Toml,
            LayerFormat::Properties => Self::Properties,
            LayerFormat::Env => Self::Env,
            LayerFormat::Ini => Self::Ini,
            LayerFormat::Text => Self::Text,
        }
    }
}

impl Syntax {
    /// Returns the syntax of the key's extension. The default is YAML, which includes JSON.
    #[must_use]
    pub fn of(key: &str) -> Self {
        Self::of_extension(key).unwrap_or(Self::Yaml)
    }

    /// Returns the syntax of the key's extension, if that is known.
    #[must_use]
    pub fn of_extension(key: &str) -> Option<Self> {
        Some(
            match key
                .rsplit_once('.')
                .map(|(_, extension)| extension.to_ascii_lowercase())
                .as_deref()
            {
                Some("yaml" | "yml") => Self::Yaml,
                Some("ini" | "cnf") => Self::Ini,
                Some("json" | "jsonc") => Self::Json,
                Some("toml") => Self::Toml,
                Some("properties") => Self::Properties,
                Some("env") => Self::Env,
                _ => return None,
            },
        )
    }

    /// Returns the name for people.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Yaml | Self::Yaml11 => "YAML",
            Self::Ini => "INI",
            Self::Text => "text",
            Self::Json => "JSON",
            Self::Toml => "TOML",
            Self::Properties => "properties",
            Self::Env => "env",
        }
    }
}

/// The first lines of INI that its readers understand differently, each with what to do.
pub type Doubts = Vec<(Position, &'static str)>;

/// One document of a text.
pub struct Document {
    pub value: Value,
    /// How YAML has written it.
    pub spelling: yaml::Spelling,
}

impl From<Value> for Document {
    fn from(value: Value) -> Self {
        Self {
            value,
            spelling: yaml::Spelling::default(),
        }
    }
}

/// An error in a document, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {} column {}: {reason}", .position.line, .position.column)]
pub struct ParseError {
    /// Position in the text.
    pub position: Position,
    /// Pointer to the value that cannot be kept; empty for the whole document and its syntax.
    pub pointer: String,
    /// The problem, and what to do. It may quote keys and values.
    pub reason: String,
}

impl ParseError {
    pub(crate) fn new(position: Position, reason: impl Into<String>) -> Self {
        Self {
            position,
            pointer: String::new(),
            reason: reason.into(),
        }
    }

    /// The error of a key that a mapping already has.
    pub(crate) fn duplicate(position: Position, key: &str) -> Self {
        Self::new(position, format!("duplicate key {key:?}"))
    }

    /// Names a character that looks like a space or like nothing, in the error's line or the one
    /// before.
    pub(crate) fn naming_invisible(mut self, bytes: &[u8]) -> Self {
        let line = self.position.line;
        self.reason += &invisible(bytes, line.saturating_sub(1)..=line);
        self
    }

    /// Returns the error of a member or item as that of the collection.
    pub(crate) fn below(mut self, token: &str) -> Self {
        self.pointer.insert_str(0, &pointer::of([token]));
        self
    }
}

/// Parses a document. An empty one is null, or an empty object if the syntax has no null.
///
/// # Errors
/// The first thing that is wrong with the document.
pub fn parse(bytes: &[u8], syntax: Syntax) -> Result<Value, ParseError> {
    let text = text(bytes)?;
    match syntax {
        Syntax::Yaml => yaml::document(text),
        Syntax::Json => json::parse(text),
        Syntax::Toml => toml::parse(text),
        Syntax::Properties => object(properties::lines(text)?),
        Syntax::Env => object(env::lines(text)?),
        Syntax::Yaml11 => Ok(yaml::documents(text, true, true)?
            .pop()
            .map_or(Value::Null, |document| document.value)),
        Syntax::Ini => Ok(ini::parse(text)?.0),
        Syntax::Text => Ok(Value::String(String::from_utf8_lossy(bytes).into_owned())),
    }
}

/// Parses the documents of a text, of which YAML and properties can have several. Also returns
/// where their readers differ.
pub(crate) fn documents(
    bytes: &[u8],
    syntax: Syntax,
    is_single: bool,
) -> Result<(Vec<Document>, Doubts), ParseError> {
    let values = match syntax {
        Syntax::Yaml | Syntax::Yaml11 => {
            let all = yaml::documents(text(bytes)?, syntax == Syntax::Yaml11, is_single)?;
            return Ok((all, Vec::new()));
        }
        Syntax::Properties => properties::documents(text(bytes)?, is_single)?
            .into_iter()
            .map(object)
            .collect::<Result<_, _>>()?,
        Syntax::Ini => {
            return ini::parse(text(bytes)?).map(|(value, doubts)| (vec![value.into()], doubts));
        }
        _ => vec![parse(bytes, syntax)?],
    };
    Ok((values.into_iter().map(Document::from).collect(), Vec::new()))
}

/// Returns the position of a value in a document that parses, or else of its nearest ancestor. Keys
/// with dots may be one token or several.
#[must_use]
pub fn position_of(bytes: &[u8], syntax: Syntax, path: &[String]) -> Position {
    let found = text(bytes).ok().and_then(|text| match syntax {
        Syntax::Ini | Syntax::Text => None,
        Syntax::Yaml | Syntax::Yaml11 | Syntax::Json => yaml::position(text, path),
        Syntax::Toml => toml::position(text, path),
        Syntax::Properties => line_position(&properties::lines(text).ok()?, path),
        Syntax::Env => line_position(&env::lines(text).ok()?, path),
    });
    found.unwrap_or(Position::START)
}

fn line_position(lines: &[Line], path: &[String]) -> Option<Position> {
    let has_path =
        |line: &&Line| path.first() == Some(&line.key) || keys::tokens(&line.key).starts_with(path);
    lines.iter().find(has_path).map(|line| line.position)
}

pub(crate) fn text(bytes: &[u8]) -> Result<&str, ParseError> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let valid = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        let position = Position::of(&valid, valid.len());
        let reason = "it is not UTF-8 text; convert it, or copy it whole with a file's \
                      configMapKeyRef or secretKeyRef";
        ParseError::new(position, reason)
    })?;
    Ok(text.strip_prefix('\u{feff}').unwrap_or(text))
}

/// Returns the end of a message that names the last invisible character in these lines, if any.
pub(crate) fn invisible(bytes: &[u8], lines: RangeInclusive<usize>) -> String {
    let numbered = text(bytes).unwrap_or_default().lines().zip(1..);
    let wanted = numbered.filter(|(_, number)| lines.contains(number));
    let found = wanted.filter_map(|(line, number)| {
        line.chars()
            .zip(1..)
            .find_map(|(c, column): (char, usize)| {
                let name = match c {
                    '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
                    '\u{200b}' | '\u{2060}' | '\u{feff}' => "a zero-width space",
                    _ if c.is_whitespace() && !c.is_ascii() => "an unusual space",
                    _ => return None,
                };
                Some((name, u32::from(c), number, column))
            })
    });
    found
        .last()
        .map_or_else(String::new, |(name, code, line, column)| {
            format!("; line {line} has {name} (U+{code:04X}) in column {column}, so replace that")
        })
}

/// A key and its value in a syntax without nesting.
struct Line {
    position: Position,
    key: String,
    value: String,
}

fn object(lines: Vec<Line>) -> Result<Value, ParseError> {
    let mut members = IndexMap::with_capacity(lines.len());
    for line in lines {
        match members.entry(line.key) {
            Entry::Vacant(vacant) => drop(vacant.insert(Value::String(line.value))),
            Entry::Occupied(first) => {
                return Err(ParseError::duplicate(line.position, first.key()));
            }
        }
    }
    Ok(Value::Object(members))
}
