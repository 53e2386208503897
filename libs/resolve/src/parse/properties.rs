//! Parses Java properties as `java.util.Properties` does, in UTF-8.

use std::borrow::Cow;

use super::{Line, ParseError};
use crate::Position;

/// Parses the text to its keys and values.
pub fn lines(text: &str) -> Result<Vec<Line>, ParseError> {
    Ok(documents(text, true)?.pop().unwrap_or_default())
}

/// Parses the documents that Spring Boot sees in the text.
pub fn documents(text: &str, is_single: bool) -> Result<Vec<Vec<Line>>, ParseError> {
    let mut documents = Vec::new();
    let text = if text.contains('\r') {
        Cow::Owned(text.replace("\r\n", "\n"))
    } else {
        Cow::Borrowed(text)
    };
    let mut parsed = Vec::new();
    let mut comments = Comments::default();
    let mut natural = text.split(['\n', '\r']).zip(1..);
    while let Some((line, number)) = natural.next() {
        let start = line.trim_start_matches(BLANKS);
        if start.is_empty() {
            continue;
        }
        if start.starts_with(['#', '!']) {
            comments.add(line, number);
            continue;
        }
        let separator = std::mem::take(&mut comments).separator;
        if let Some(line) = separator.filter(|_| !parsed.is_empty()) {
            if is_single {
                return Err(ParseError::new(
                    Position { line, column: 1 },
                    "to Spring Boot, a second document begins here; choose by the layer's `document` or \
                 `profiles`, keep each in a key of its own, copy \
                 the whole text with a file's configMapKeyRef or secretKeyRef, or remove the line",
                ));
            }
            documents.push(std::mem::take(&mut parsed));
        }
        let mut logical = Cow::Borrowed(start);
        while continues(&logical) {
            let logical = logical.to_mut();
            logical.pop();
            let Some((next, _)) = natural.next() else {
                break;
            };
            logical.push_str(next.trim_start_matches(BLANKS));
        }
        let position = Position {
            line: number,
            column: line.chars().count() - start.chars().count() + 1,
        };
        let unescaped = |text| unescaped(text).map_err(|reason| ParseError::new(position, reason));
        let (key, value) = split(&logical);
        parsed.push(Line {
            position,
            key: unescaped(key)?,
            value: unescaped(value)?,
        });
    }
    documents.push(parsed);
    Ok(documents)
}

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// The comments since the last entry.
#[derive(Default)]
struct Comments {
    /// The sign of the last comment that separates nothing.
    sign: Option<char>,
    /// The line of a `#---`, if it separates documents. It has no other comment beside it.
    separator: Option<usize>,
}

impl Comments {
    fn add(&mut self, line: &str, number: usize) {
        let sign = line.trim_start_matches(BLANKS).chars().next();
        let is_separator = matches!(line.trim_end_matches(BLANKS), "#---" | "!---");
        if is_separator && self.sign != sign {
            self.separator = Some(number);
        } else {
            *self = Self {
                sign,
                separator: None,
            };
        }
    }
}

/// Whether the line ends with an odd number of backslashes.
fn continues(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits a line at the first unescaped `=`, `:` or blank.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|c: char| {
        let stop = !escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        escaped = !escaped && c == '\\';
        stop
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (
        key,
        rest.strip_prefix(['=', ':'])
            .unwrap_or(rest)
            .trim_start_matches(BLANKS),
    )
}

fn unescaped(text: &str) -> Result<String, &'static str> {
    if !text.contains('\\') {
        return Ok(text.to_owned());
    }
    // `\uXXXX` escapes are UTF-16 units, which may come in pairs.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next() {
                Some('u') => {
                    let hex: String = chars.by_ref().take(4).collect();
                    let is_valid = hex.len() == 4 && hex.bytes().all(|b| b.is_ascii_hexdigit());
                    let unit = u16::from_str_radix(&hex, 16).ok().filter(|_| is_valid);
                    units.push(unit.ok_or("\\u must be followed by four hexadecimal digits")?);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => continue,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).map_err(|_| "a \\u escape is half of a surrogate pair")
}
