//! Writes YAML that all readers read alike. For those of YAML 1.1, such as `PyYAML`, `SnakeYAML`
//! and kubectl, a plain `no` is false, `12:30` is 750 and `1e16` is a string. The layout is
//! kubectl's. A scalar that has a [`Spelling`] from a YAML layer keeps that.

use std::fmt::Write;

use super::FormatError;
use crate::{
    flat::Part,
    value::Value,
    yaml::{Spelling, Style, Written},
};

/// Levels of nesting that `SnakeYAML` reads.
const MAX_DEPTH: usize = 50;

/// Bytes of the longest key that stands before its colon. YAML allows 1024 characters. Longer keys
/// have a question mark before them.
const MAX_KEY: usize = 1000;

/// Words that a reader takes for a boolean or null, in any case.
const WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];

/// Rejects what some reader cannot read, however it is written.
pub fn check(value: &Value) -> Result<(), FormatError> {
    check_below(value, &mut Vec::new())
}

fn check_below<'v>(value: &'v Value, path: &mut Vec<Part<'v>>) -> Result<(), FormatError> {
    if path.len() > MAX_DEPTH {
        let reason = format!(
            "SnakeYAML reads no YAML with more than {MAX_DEPTH} levels: write JSON, or nest less"
        );
        return Err(FormatError::at(path, reason));
    }
    let mut check_part = |part, value| {
        path.push(part);
        check_below(value, path)?;
        path.pop();
        Ok(())
    };
    match value {
        Value::Object(members) => members
            .iter()
            .try_for_each(|(key, member)| check_part(Part::Key(key), member)),
        Value::List(items) => items
            .iter()
            .enumerate()
            .try_for_each(|(index, item)| check_part(Part::Index(index), item)),
        _ => Ok(()),
    }
}

/// Writes a document.
#[must_use]
pub fn to_yaml(value: &Value) -> String {
    write(value, Spelling::none())
}

/// Writes a document with the spelling of its layers.
pub fn write(value: &Value, spelling: &Spelling) -> String {
    let mut writer = Writer::default();
    writer.node(value, spelling, 0);
    writer.text
}

/// Writes a value for a place in another document. A text has one line, so it can stand anywhere,
/// also between brackets.
pub fn to_embedded_yaml(value: &Value) -> Result<String, FormatError> {
    check(value)?;
    let mut writer = Writer::default();
    match value {
        Value::String(text) if text.contains([',', ':', '?']) => writer.quoted(text),
        Value::String(text) => writer.string(text),
        value => writer.node(value, Spelling::none(), 0),
    }
    Ok(writer.text.trim_end_matches('\n').to_owned())
}

#[derive(Default)]
struct Writer {
    text: String,
}

impl Writer {
    /// Writes a value that begins on the current line, and its line break. `indent` is the column
    /// of the keys or dashes in it.
    fn node(&mut self, value: &Value, spelling: &Spelling, indent: usize) {
        match value {
            Value::Object(members) if !members.is_empty() => {
                for (position, (key, member)) in members.iter().enumerate() {
                    self.start_line(position, indent);
                    self.member(key, member, spelling.part(key), indent);
                }
            }
            Value::List(items) if !items.is_empty() => {
                for (position, item) in items.iter().enumerate() {
                    self.start_line(position, indent);
                    self.text += "- ";
                    self.node(item, spelling.part(&position.to_string()), indent + 2);
                }
            }
            scalar => self.line(scalar, spelling.scalar.as_ref(), indent),
        }
    }

    /// Writes a value without parts, and its line break.
    fn line(&mut self, value: &Value, written: Option<&Written>, indent: usize) {
        let plain = written.and_then(|written| written.plain_for(value));
        match (value, written, plain.filter(|text| can_stay_plain(text))) {
            (.., Some(text)) => self.text += text,
            (Value::Number(_), Some(Written::Converted(digits)), _) => self.number(digits.trim()),
            // Without any text, there would be no document.
            (Value::Null, Some(written), _) if written.is_omitted() && !self.text.is_empty() => {
                self.text.truncate(self.text.trim_end_matches(' ').len());
            }
            (Value::String(text), Some(Written::Marked(Style::Block)), _) if fits_block(text) => {
                return self.literal(text, indent);
            }
            (Value::String(text), Some(Written::Marked(style)), _) => self.marked(text, *style),
            (Value::String(text), ..) if is_literal(text) => return self.literal(text, indent),
            _ => self.scalar(value),
        }
        self.text.push('\n');
    }

    /// Writes a string in its style if that fits on a line, and otherwise in double quotes.
    fn marked(&mut self, text: &str, style: Style) {
        match style {
            Style::Plain if can_stay_plain(text) => self.text += text,
            Style::Single if text.chars().all(is_printable) => {
                self.text.extend(["'", &text.replace('\'', "''"), "'"]);
            }
            _ => self.double_quoted(text),
        }
    }

    /// Indents a line, except for the first, which begins after a dash or with the document.
    fn start_line(&mut self, position: usize, indent: usize) {
        if position > 0 {
            self.indent(indent);
        }
    }

    fn indent(&mut self, width: usize) {
        self.text.extend(std::iter::repeat_n(' ', width));
    }

    fn member(&mut self, key: &str, member: &Value, spelling: &Spelling, indent: usize) {
        let start = self.text.len();
        // Ruby's Psych merges what is below <<, even if it is quoted, unless it has a tag.
        if key == "<<" && !member.is_scalar() {
            self.text += "!!str ";
        }
        match spelling.key {
            Some(style) => self.marked(key, style),
            None => self.string(key),
        }
        if self.text.len() - start > MAX_KEY {
            self.text.insert_str(start, "? ");
            self.text.push('\n');
            self.indent(indent);
        }
        self.text.push(':');
        // Lists are not indented, as in the output of kubectl.
        let below = match member {
            Value::Object(members) if !members.is_empty() => indent + 2,
            Value::List(items) if !items.is_empty() => indent,
            _ => {
                self.text.push(' ');
                return self.node(member, spelling, indent + 2);
            }
        };
        self.text.push('\n');
        self.indent(below);
        self.node(member, spelling, below);
    }

    /// Writes a scalar, an empty object or an empty list.
    fn scalar(&mut self, value: &Value) {
        // Writing to a String cannot fail.
        let _ = match value {
            Value::Null => self.text.write_str("null"),
            Value::Bool(value) => write!(self.text, "{value}"),
            Value::Number(number) => return self.number(&number.to_string()),
            Value::String(text) => return self.string(text),
            Value::DateTime(date) => write!(self.text, "\"{date}\""),
            Value::List(_) => self.text.write_str("[]"),
            Value::Object(_) => self.text.write_str("{}"),
        };
    }

    /// Writes a number with an exponent with a dot and a sign, as YAML 1.1 requires: `1.0e+16`.
    fn number(&mut self, text: &str) {
        let Some((digits, exponent)) = text.split_once(['e', 'E']) else {
            self.text += text;
            return;
        };
        let dot = if digits.contains('.') { "" } else { ".0" };
        let sign = if exponent.starts_with(['+', '-']) {
            ""
        } else {
            "+"
        };
        self.text.extend([digits, dot, "e", sign, exponent]);
    }

    fn string(&mut self, text: &str) {
        if is_plain(text) {
            self.text += text;
        } else {
            self.quoted(text);
        }
    }

    fn quoted(&mut self, text: &str) {
        // ERB (Rails) and other template engines replace parts of a file before YAML is read, as in
        // `port: <%= ENV["PORT"] %>`. Escapes would break these parts.
        if text.contains(['"', '\\']) && !text.contains('\'') && text.chars().all(is_printable) {
            self.text.extend(["'", text, "'"]);
        } else {
            self.double_quoted(text);
        }
    }

    fn double_quoted(&mut self, text: &str) {
        self.text.push('"');
        for c in text.chars() {
            match c {
                '"' => self.text += "\\\"",
                '\\' => self.text += "\\\\",
                '\n' => self.text += "\\n",
                '\r' => self.text += "\\r",
                '\t' => self.text += "\\t",
                c if is_printable(c) => self.text.push(c),
                c => drop(write!(self.text, "\\u{:04x}", u32::from(c))),
            }
        }
        self.text.push('"');
    }

    /// Writes a text as a literal block, in which only the indentation is not part of the text.
    fn literal(&mut self, text: &str, indent: usize) {
        self.text += if text.ends_with('\n') { "|\n" } else { "|-\n" };
        for line in text.lines() {
            if !line.is_empty() {
                // A document may be one text, without any level above it.
                self.indent(indent.max(2));
                self.text += line;
            }
            self.text.push('\n');
        }
    }
}

/// Whether all readers take the text as it is, in a key and in a value: it has neither words nor
/// characters with a meaning, and cannot be a number or a date.
pub fn is_plain(text: &str) -> bool {
    let is_harmless =
        |byte: u8| byte.is_ascii_alphanumeric() || b" $%&()+,-./:;=?@_".contains(&byte);
    begins_plain(text)
        && text.bytes().all(is_harmless)
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !WORDS.iter().any(|word| text.eq_ignore_ascii_case(word))
        && !is_exponent(text)
}

/// Whether a scalar that was read without quotes means the same on any line of a block. Between
/// brackets or further to the right, a few more texts are allowed.
fn can_stay_plain(text: &str) -> bool {
    let first_word = text.split([' ', '\t']).next().unwrap_or_default();
    !["-", "?"].contains(&first_word)
        && !["---", "..."].iter().any(|mark| text.starts_with(mark))
        && !text.ends_with(':')
        && text.chars().all(|c| c == '\t' || is_printable(c))
}

/// Whether a text is like `e1`, which the package yaml takes for a number of YAML 1.1.
fn is_exponent(text: &str) -> bool {
    let digits = text.trim_start_matches(['e', 'E', '+', '-']);
    text.starts_with(['e', 'E'])
        && !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a text begins as no number or date does: with a letter or a slash, or with digits as in
/// `10.0.0.1`, `10.0.0.0/8` and `500m`.
fn begins_plain(text: &str) -> bool {
    let is_word = |c: char| c == '/' || c.is_ascii_alphabetic();
    if !text.starts_with(|c: char| c.is_ascii_digit()) {
        return text.trim_start_matches('_').starts_with(is_word);
    }
    match text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "" => text.split('.').filter(|part| !part.is_empty()).count() > 2,
        // Numbers and dates have these: 1e5, 0x1F, 0o17, 0b1, 2001-12-14T21:59:43.
        rest => rest.starts_with(|c| is_word(c) && !"eExXoObBtT".contains(c)),
    }
}

/// Whether a text is written as a literal block: it has several lines, or no quotes that spare it
/// escapes.
fn is_literal(text: &str) -> bool {
    let lines = text.strip_suffix('\n').unwrap_or(text);
    (lines.contains('\n') || text.contains('\'') && text.contains(['"', '\\'])) && fits_block(text)
}

/// Whether a literal block holds exactly this text. Some readers drop spaces at its end, and its
/// first line determines the indentation.
fn fits_block(text: &str) -> bool {
    let lines = text.strip_suffix('\n').unwrap_or(text);
    !lines.is_empty()
        && !lines.starts_with(char::is_whitespace)
        && !lines.ends_with(char::is_whitespace)
        && lines
            .chars()
            .all(|c| matches!(c, '\n' | '\t') || is_printable(c))
}

/// Whether all readers accept the character without an escape, and none takes it for a line break.
fn is_printable(c: char) -> bool {
    !c.is_control()
        && !matches!(
            c,
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
}
