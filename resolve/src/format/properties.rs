//! Writes Java properties, such as `server.port=8080` and `hosts[0]=a`.
//!
//! The file is ASCII: Java reads properties from a stream as Latin-1, but `\uXXXX` always alike.

use std::{collections::HashMap, fmt::Write};

use super::{FormatError, flat};
use crate::{
    flat::{Entry, entries},
    keys::join,
    tree::Tree,
};

/// Writes a line for each entry.
pub fn write(tree: &Tree) -> Result<String, FormatError> {
    let entries = entries(tree);
    let mut file = String::new();
    let mut keys: HashMap<String, &Entry<'_>> = HashMap::new();
    for entry in &entries {
        let Some(text) = flat::text(entry, ".properties")? else {
            continue;
        };
        let key = join(&entry.path);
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
