//! Parses `KEY=value` lines as shells and dotenv readers do: comments, an optional `export`, single
//! quotes for verbatim text and double quotes with escapes, both over several lines. Variables are
//! not expanded, and references to earlier lines are rejected, since readers disagree about them.

use std::collections::HashSet;

use super::{Line, ParseError};
use crate::Position;

/// Blanks, and the end of a line of Windows.
const BLANKS: [char; 3] = [' ', '\t', '\r'];

/// Parses the text to its keys and values.
pub fn lines(text: &str) -> Result<Vec<Line>, ParseError> {
    let all = assignments(text, false)?.into_iter();
    Ok(all
        .map(
            |Assignment {
                 position,
                 key,
                 value,
                 ..
             }| Line {
                position,
                key,
                value,
            },
        )
        .collect())
}

/// A variable and its value.
pub struct Assignment {
    pub position: Position,
    pub key: String,
    pub value: String,
    /// The offsets in the value at which a shell would see a reference.
    pub references: Vec<usize>,
}

/// Parses the text to its assignments.
pub fn assignments(text: &str, allows_references: bool) -> Result<Vec<Assignment>, ParseError> {
    if text.contains('\r') && !text.contains('\n') {
        return assignments(&text.replace('\r', "\n"), allows_references);
    }
    let mut parsed = Vec::new();
    let mut names = HashSet::new();
    let mut position = Position::START;
    let mut rest = text;
    loop {
        let start = rest.trim_start_matches(|c: char| c == '\n' || BLANKS.contains(&c));
        position.line += newlines(rest, start);
        if start.is_empty() {
            return Ok(parsed);
        }
        if start.starts_with('#') {
            rest = start.find('\n').map_or("", |end| &start[end..]);
            continue;
        }
        let error = |reason: String| ParseError::new(position, reason);
        let (head, after) = start
            .split_once('=')
            .filter(|(head, _)| !head.contains('\n'))
            .ok_or_else(|| error("a line has no \"=\"; write KEY=value".to_owned()))?;
        let exported = head
            .strip_prefix("export")
            .filter(|key| key.starts_with(BLANKS));
        let key = exported.unwrap_or(head).trim_matches(BLANKS);
        if !is_identifier(&key.replace(['.', '-'], "_")) {
            return Err(error(format!(
                "key {key:?} must consist of letters, digits, underscores, dashes and dots, and not begin \
                 with a digit"
            )));
        }
        let (value, next) = value(after).map_err(|reason| error(reason.to_owned()))?;
        let written = if after.trim_start().starts_with(['"', '\'']) {
            &after[..after.len() - next.len()]
        } else {
            value.as_str()
        };
        if let Some(name) = reference(written, &names).filter(|_| !allows_references) {
            return Err(error(format!(
                "the value refers to {name}, which shells and Compose replace, but others do not; \
                 set the layer's `variables: Expand` or `Keep`, write the value of {name} there, \
                 or put it in single quotes"
            )));
        }
        names.insert(key);
        parsed.push(Assignment {
            references: references(written, &value),
            position,
            key: key.to_owned(),
            value,
        });
        position.line += newlines(start, next);
        rest = next;
    }
}

/// Returns the names and values of an .env file's variables, or `None` if it is no such file.
#[must_use]
pub fn variables(file: &[u8]) -> Option<impl Iterator<Item = (String, String)>> {
    let lines = lines(std::str::from_utf8(file).ok()?).ok()?;
    Some(lines.into_iter().map(|line| (line.key, line.value)))
}

/// Counts the line breaks before `rest`, which is the end of the text.
fn newlines(text: &str, rest: &str) -> usize {
    text[..text.len() - rest.len()].matches('\n').count()
}

/// Returns the variable of an earlier line that a value refers to, as in `http://$HOST`. Between
/// single quotes and after a backslash, `$` is a part of the text.
fn reference<'t>(written: &str, names: &HashSet<&'t str>) -> Option<&'t str> {
    if written.trim_start().starts_with('\'') {
        return None;
    }
    written.match_indices('$').find_map(|(at, _)| {
        let (before, name) = (&written[..at], &written[at + 1..]);
        let name = name.strip_prefix('{').unwrap_or(name);
        let end = name.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let name = &name[..end.unwrap_or(name.len())];
        names.get(name).copied().filter(|_| !before.ends_with('\\'))
    })
}

/// Returns the offsets of the references in a value. Escapes neither add nor remove a dollar sign,
/// so those of the written text and of the value correspond.
fn references(written: &str, value: &str) -> Vec<usize> {
    if written.trim_start().starts_with('\'') {
        return Vec::new();
    }
    let is_reference = |at: usize| {
        let backslashes = written[..at]
            .bytes()
            .rev()
            .take_while(|byte| *byte == b'\\');
        backslashes.count() % 2 == 0
            && written[at + 1..]
                .starts_with(|c: char| c.is_ascii_alphabetic() || matches!(c, '_' | '{'))
    };
    let signs = written.match_indices('$').zip(value.match_indices('$'));
    signs
        .filter(|((at, _), _)| is_reference(*at))
        .map(|(_, (at, _))| at)
        .collect()
}

/// Whether a shell accepts the key as the name of a variable.
pub fn is_identifier(key: &str) -> bool {
    key.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns the value, and the text after it.
fn value(text: &str) -> Result<(String, &str), &'static str> {
    let start = text.trim_start_matches([' ', '\t']);
    let (value, after) = if let Some(text) = start.strip_prefix('\'') {
        single_quoted(text)?
    } else if let Some(text) = start.strip_prefix('"') {
        double_quoted(text)?
    } else {
        let end = text.find('\n').unwrap_or(text.len());
        let (line, after) = text.split_at(end);
        let comment = line
            .char_indices()
            .find(|&(at, c)| c == '#' && line[..at].ends_with([' ', '\t']));
        let line = comment.map_or(line, |(at, _)| &line[..at]);
        return Ok((line.trim_matches(BLANKS).to_owned(), after));
    };
    let (tail, next) = after.split_at(after.find('\n').unwrap_or(after.len()));
    let tail = tail.trim_matches(BLANKS);
    if tail.is_empty() || tail.starts_with('#') && after.starts_with(BLANKS) {
        Ok((value, next))
    } else {
        Err("text follows the closing quote")
    }
}

/// Reads up to the closing quote. A shell writes a quote in the text as `'\''`.
fn single_quoted(mut text: &str) -> Result<(String, &str), &'static str> {
    let mut value = String::new();
    loop {
        let (part, after) = text
            .split_once('\'')
            .ok_or("a single quote is not closed")?;
        value.push_str(part);
        match after.strip_prefix("\\''") {
            Some(next) => text = next,
            None => return Ok((value, after)),
        }
        value.push('\'');
    }
}

fn double_quoted(text: &str) -> Result<(String, &str), &'static str> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Ok((value, &text[at + 1..])),
            '\\' => match chars.next().ok_or("a double quote is not closed")?.1 {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                't' => value.push('\t'),
                c @ ('\\' | '"' | '$' | '`') => value.push(c),
                c => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
    Err("a double quote is not closed")
}
