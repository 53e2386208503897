//! Writes Java properties, such as `server.port=8080` and `hosts[0]=a`.
//!
//! The file is ASCII: Java reads properties from a stream as Latin-1, but `\uXXXX` always alike.

use std::{
    collections::{HashMap, HashSet},
    fmt::Write,
};

use super::{FormatError, flat};
use crate::{
    flat::{Entry, Part, entries},
    keys::join,
    tree::{Dots, Tree},
    value::Value,
    yaml::Written,
};

/// Writes a line for each entry.
pub fn write(tree: &Tree) -> Result<String, FormatError> {
    let entries = entries(tree);
    let joined: HashSet<_> = entries.iter().map(|entry| join(&entry.path)).collect();
    let mut file = String::new();
    let mut keys: HashMap<String, &Entry<'_>> = HashMap::new();
    for entry in &entries {
        let empty = is_empty_text(tree, entry).then(Default::default);
        let Some(text) = flat::text(entry, ".properties")?.or(empty) else {
            continue;
        };
        let key = key_of(tree, entry)
            .filter(|key| !joined.contains(key))
            .unwrap_or_else(|| join(&entry.path));
        if let Some(other) = keys.get(&key) {
            let key = flat::shown_name(tree, entry, &key);
            let reason = format!(
                "two values would have the key {key:?} in the .properties file, this one and {}: \
                 remove one, or set `keys: Nested` on the layer of the key with dots, so that the \
                 later layer overrides the other",
                flat::shown_pointer(tree, other)
            );
            return Err(FormatError::at(&entry.path, reason));
        }
        push_escaped(&mut file, &key, true);
        file.push('=');
        push_escaped(&mut file, &text, false);
        file.push('\n');
        keys.insert(key, entry);
    }
    Ok(file)
}

/// Whether Spring Boot reads a value of YAML as an empty string. Without a line, the reader's
/// default would apply.
fn is_empty_text(tree: &Tree, entry: &Entry<'_>) -> bool {
    match entry.value {
        Value::List(_) => true,
        Value::Null => {
            let path: Vec<_> = entry.path.iter().map(ToString::to_string).collect();
            (tree.at(&path)).is_some_and(|part| part.written() == Some(&Written::OmittedText))
        }
        _ => false,
    }
}

/// Returns the key as its reader flattens it, if that differs. For Spring Boot, `[a.b]` in the
/// object `limits` is `limits[a.b]`. For Quarkus, `a.b` in `category` is `category."a.b"`. A key
/// from a flat document stays as it was written.
fn key_of(tree: &Tree, entry: &Entry<'_>) -> Option<String> {
    let is_bracketed = |part: &Part<'_>| matches!(part, Part::Key(key) if key.starts_with('[') && key.ends_with(']'));
    let has_dots = |part: &Part<'_>| matches!(part, Part::Key(key) if key.contains('.'));
    (entry.path.iter()).find(|part| is_bracketed(part) || has_dots(part))?;
    let (mut key, mut path) = (String::new(), Vec::new());
    for part in &entry.path {
        path.push(part.to_string());
        let is_attached = is_bracketed(part) && !tree.nearest(&path).key().is_flat;
        if matches!(part, Part::Key(_)) && path.len() > 1 && !is_attached {
            key.push('.');
        }
        let is_quoted = has_dots(part) && tree.nearest(&path).key().dots == Dots::Quoted;
        let quote = if is_quoted { "\"" } else { "" };
        key.extend([quote, &join(&[*part]), quote]);
    }
    Some(key)
}

fn push_escaped(file: &mut String, text: &str, is_key: bool) {
    for (position, c) in text.char_indices() {
        match c {
            '\\' => file.push_str("\\\\"),
            '\n' => file.push_str("\\n"),
            '\r' => file.push_str("\\r"),
            '\t' => file.push_str("\\t"),
            '\u{c}' => file.push_str("\\f"),
            ' ' if is_key || position == 0 => file.push_str("\\ "),
            '=' | ':' if is_key => file.extend(['\\', c]),
            '#' | '!' if is_key && position == 0 => file.extend(['\\', c]),
            ' '..='~' => file.push(c),
            _ => {
                for unit in c.encode_utf16(&mut [0; 2]) {
                    let _ = write!(file, "\\u{unit:04X}");
                }
            }
        }
    }
}
