//! Parses the structure of INI files. Their readers disagree about quotes, escapes and comments
//! after a value, so values stay exactly as they are written.

mod order;

use indexmap::{IndexMap, map::Entry};

use super::{Doubts, ParseError};
use crate::{Position, limits::MAX_WARNINGS, value::Value};
use order::Order;

type Members = IndexMap<String, Value>;

const AFTER_BACKSLASH: &str = "follows a backslash, so it continues that value here and for go-ini, but \
    not for MariaDB and configparser; indent it, or put an empty line before it";
const INDENTED_SECTION: &str = "continues a value here and for configparser, but is a section for \
    MariaDB and go-ini; if it is one, do not indent it";
const UNCLOSED: &str =
    "has a quote that is never closed, so all further lines belong to its value; close it";
const LONG_HEADER: &str = "has a ] in its comment, which some readers take for the end of the name; \
    give the comment a line of its own";
const UNUSUAL_SPACE: &str = "has a no-break space or the like at an end of its key or value, which is \
    dropped here but not by MariaDB; remove it, or put the value in quotes";
const UNENDED_INCLUDE: &str = "is an include without a line break, which MariaDB misreads here, but \
    follows in the file; add the line break, or remove the line";
const LONE_RETURN: &str = "has a carriage return without a line feed, which ends a line here and for \
    configparser, but not for MariaDB and go-ini; remove it";

/// Parses the text. A repeated key is a list, as is a section that repeats its keys, and a line
/// without a value an empty list.
pub fn parse(text: &str) -> Result<(Value, Doubts), ParseError> {
    let (mut root, mut sections) = (Members::new(), Vec::<(Position, String, Members)>::new());
    let (text, mut doubts, mut order) =
        (text.replace("\r\n", "\n"), Doubts::new(), Order::default());
    if let Some(at) = text.find('\r').filter(|_| text.contains('\n')) {
        note(&mut doubts, Position::of(&text, at), LONE_RETURN);
    }
    let last = text.rfind(['\n', '\r']).map_or(0, |at| at + 1);
    if text[last..].trim_start().starts_with("!include") && !text.ends_with(' ') {
        note(&mut doubts, Position::of(&text, last), UNENDED_INCLUDE);
    }
    for (position, line) in logical_lines(&text, &mut doubts) {
        if let Some(header) = line.strip_prefix('[') {
            let mut ends = header.match_indices(']').map(|(at, _)| at);
            let end = ends.find(|at| is_blank(header[at + 1..].trim()));
            let end = end.ok_or_else(|| {
                ParseError::new(position, "the name of a section must end with ]")
            })?;
            if ends.next().is_some() {
                note(&mut doubts, position, LONG_HEADER);
            }
            order.begin(&header[..end]);
            sections.push((position, header[..end].to_owned(), Members::new()));
            continue;
        }
        // The empty line after a backslash is no part of the value.
        let (key, value) = split(line.trim_end_matches('\n'));
        if line[key.len()..].starts_with(is_unusual_space) {
            note(&mut doubts, position, UNUSUAL_SPACE);
        }
        if let Some(reason) = order.add(key, position)? {
            note(&mut doubts, position, reason);
        }
        let value = value.map_or(Value::List(Vec::new()), |text| Value::String(text.into()));
        let members = sections
            .last_mut()
            .map_or(&mut root, |section| &mut section.2);
        add(members, key.to_owned(), value, position)?;
    }
    for (position, name, members) in sections {
        add(&mut root, name, Value::Object(members), position)?;
    }
    Ok((Value::Object(root), doubts))
}

fn note(doubts: &mut Doubts, at: Position, reason: &'static str) {
    if doubts.len() < MAX_WARNINGS {
        doubts.push((at, reason));
    }
}

/// Returns key and value. A line stays whole if its first `=` may be within a value or quotes for
/// some reader, since the writer puts spaces around it.
fn split(line: &str) -> (&str, Option<&str>) {
    if is_include(line) {
        return (line, None);
    }
    let Some((before, after)) = line.split_once('=') else {
        let comment = line.find(" #").filter(|_| !line.contains([':', '\n']));
        return (comment.map_or(line, |at| line[..at].trim_end()), None);
    };
    let (key, value) = (before.trim_end(), after.trim_start_matches([' ', '\t']));
    let is_in_quotes = ['"', '`']
        .into_iter()
        .any(|quote| key.starts_with(quote) && key.matches(quote).count() % 2 == 1);
    let is_written_alike = || line[key.len()..line.len() - value.len()] == *" = ";
    let is_whole = key.is_empty()
        || before.contains('\n')
        || key.contains(": ")
        || (key.contains(':') || is_in_quotes) && !is_written_alike();
    if is_whole {
        (line, None)
    } else {
        (key, Some(value))
    }
}

/// Returns what readers that also split at a colon take for the key of a line.
#[must_use]
pub fn name_of(line: &str) -> &str {
    line.split([':', '=', '\n']).next().unwrap_or(line).trim()
}

/// Returns the keys that some reader finds in a member, apart from the member's own.
pub fn hidden_keys<'m>(key: &'m str, value: &'m Value) -> impl Iterator<Item = &'m str> {
    let further = match value {
        Value::String(text) if opening_quote(text).is_none() => text.split_once('\n'),
        _ => None,
    };
    let lines = key.lines().chain(further.unwrap_or_default().1.lines());
    lines
        .map(name_of)
        .filter(move |name| *name != key && !name.is_empty())
}

fn is_include(line: &str) -> bool {
    line.starts_with("!include") || line.starts_with("%include")
}

fn is_blank(line: &str) -> bool {
    line.is_empty() || line.starts_with(['#', ';'])
}

fn is_unusual_space(c: char) -> bool {
    c.is_whitespace() && !c.is_ascii()
}

/// Returns the quote of go-ini that a value begins with, if its first line does not close it.
fn opening_quote(value: &str) -> Option<&'static str> {
    let first = value.lines().next()?.trim_start();
    let opens = |quote: &&str| {
        first
            .strip_prefix(*quote)
            .is_some_and(|rest| !rest.contains(*quote))
    };
    ["\"\"\"", "`"].into_iter().find(opens)
}

/// Returns the lines without comments. One continues after a backslash, on deeper lines, and within
/// triple quotes or backticks.
fn logical_lines(text: &str, doubts: &mut Doubts) -> Vec<(Position, String)> {
    let (mut lines, mut gap) = (Vec::<(Position, String)>::new(), 0);
    let mut open_quote = None::<(Position, &str)>;
    for (line, number) in text.split(['\n', '\r']).zip(1..) {
        let (content, column) = (line.trim(), line.len() - line.trim_start().len() + 1);
        let here = Position {
            line: number,
            column,
        };
        if open_quote.is_none() && !is_blank(content) && content != line.trim_ascii() {
            note(doubts, here, UNUSUAL_SPACE);
        }
        match lines.last_mut().filter(|(_, last)| !last.starts_with('[')) {
            Some((_, last)) if open_quote.is_some() => {
                last.extend(["\n", line]);
                open_quote.take_if(|(_, quote)| line.contains(*quote));
            }
            Some((at, last))
                if last.ends_with('\\') || column > at.column && !is_blank(content) =>
            {
                let name = content
                    .strip_prefix('[')
                    .and_then(|of| of.strip_suffix(']'));
                if column <= at.column && !is_blank(content) {
                    note(doubts, here, AFTER_BACKSLASH);
                } else if name.is_some_and(|name| name.starts_with(char::is_alphabetic)) {
                    note(doubts, here, INDENTED_SECTION);
                }
                *last += &"\n".repeat(gap + 1);
                *last += line.trim_end();
            }
            _ if is_blank(content) => {
                gap += usize::from(content.is_empty());
                continue;
            }
            _ => {
                let value = line.split_once(['=', ':']).unwrap_or_default().1;
                open_quote = opening_quote(value).map(|quote| (here, quote));
                // Within quotes, the spaces at the end of a line count.
                let kept = open_quote.map_or(content, |_| line.trim_start());
                lines.push((here, kept.to_owned()));
            }
        }
        gap = 0;
    }
    if let Some((at, _)) = open_quote {
        note(doubts, at, UNCLOSED);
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
    if later.any(|other| is_include(other) || is_include(&key)) {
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
