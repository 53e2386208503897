//! Parses the structure of INI files. Their readers disagree about quotes, escapes and comments
//! after a value, so values stay exactly as they are written.

use indexmap::{IndexMap, map::Entry};

use super::ParseError;
use crate::{Position, value::Value};

type Members = IndexMap<String, Value>;

/// Parses the text. A repeated key is a list, as is a section that repeats its keys, and a line
/// without a value an empty list.
pub fn parse(text: &str) -> Result<Value, ParseError> {
    let (mut root, mut sections) = (Members::new(), Vec::<(Position, String, Members)>::new());
    for (position, line) in logical_lines(&text.replace("\r\n", "\n")) {
        if let Some(header) = line.strip_prefix('[') {
            let mut ends = header.match_indices(']').map(|(at, _)| at);
            let end = ends.find(|at| is_blank(header[at + 1..].trim()));
            let end = end.ok_or_else(|| {
                ParseError::new(position, "the name of a section must end with ]")
            })?;
            sections.push((position, header[..end].to_owned(), Members::new()));
            continue;
        }
        let (key, value) = match line.split_once('=') {
            // Python's `key: value` stays whole.
            Some((key, value)) if !key.contains('\n') && !key.contains(": ") => (
                key.trim_end(),
                Value::String(value.trim_start_matches([' ', '\t']).to_owned()),
            ),
            _ if !line.contains([':', '\n']) => (
                line.split(" #").next().unwrap_or_default().trim_end(),
                Value::List(Vec::new()),
            ),
            _ => (line.as_str(), Value::List(Vec::new())),
        };
        let members = sections
            .last_mut()
            .map_or(&mut root, |section| &mut section.2);
        add(members, key.to_owned(), value, position)?;
    }
    for (position, name, members) in sections {
        add(&mut root, name, Value::Object(members), position)?;
    }
    Ok(Value::Object(root))
}

fn is_blank(line: &str) -> bool {
    line.is_empty() || line.starts_with(['#', ';'])
}

/// Returns the lines without comments. One continues after a backslash, on deeper lines, and within
/// triple quotes.
fn logical_lines(text: &str) -> Vec<(Position, String)> {
    let (mut lines, mut gap) = (Vec::<(Position, String)>::new(), 0);
    let mut is_quoted = false;
    for (line, number) in text.split(['\n', '\r']).zip(1..) {
        let (content, column) = (line.trim(), line.len() - line.trim_start().len() + 1);
        match lines.last_mut().filter(|(_, last)| !last.starts_with('[')) {
            Some((_, last)) if is_quoted => last.extend(["\n", line]),
            Some((at, last))
                if last.ends_with('\\') || column > at.column && !is_blank(content) =>
            {
                *last += &"\n".repeat(gap + 1);
                *last += line.trim_end();
            }
            _ if is_blank(content) => {
                gap += usize::from(content.is_empty());
                continue;
            }
            _ => lines.push((
                Position {
                    line: number,
                    column,
                },
                content.to_owned(),
            )),
        }
        gap = 0;
        is_quoted ^= line.matches("\"\"\"").count() % 2 == 1;
    }
    lines
}

fn add(members: &mut Members, key: String, value: Value, at: Position) -> Result<(), ParseError> {
    // Repeated keys are written together, which must not move one across an include.
    let mut later = members.keys().skip(
        members
            .get_index_of(&key)
            .map_or(members.len(), |first| first + 1),
    );
    if later.any(|key| key.starts_with("%include") || key.starts_with("!include")) {
        return Err(ParseError::duplicate(at, &key));
    }
    if let (Some(Value::Object(first)), Value::Object(more)) = (members.get_mut(&key), &value)
        && more.keys().all(|key| !first.contains_key(key))
    {
        first.extend(more.clone());
        return Ok(());
    }
    let mut known = match members.entry(key) {
        Entry::Occupied(known) => known,
        Entry::Vacant(vacant) => {
            vacant.insert(value);
            return Ok(());
        }
    };
    let is_alike = |other: &Value| std::mem::discriminant(other) == std::mem::discriminant(&value);
    match known.get_mut() {
        Value::List(items) if items.first().is_some_and(is_alike) => items.push(value),
        bare @ Value::List(_) if *bare == value => {}
        first @ (Value::String(_) | Value::Object(_)) if is_alike(first) => {
            *first = Value::List(vec![first.clone(), value]);
        }
        _ => return Err(ParseError::duplicate(at, known.key())),
    }
    Ok(())
}
