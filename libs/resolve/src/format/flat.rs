//! The common part of the formats Properties and Env: lines with a key and a text.

use std::borrow::Cow;

use super::FormatError;
use crate::{
    flat::{Entry, Part},
    pointer,
    tree::Tree,
    value::Value,
};

/// Returns the text of an entry. An empty object or list has none, as its members would have the
/// lines, nor has a key with null.
pub fn text<'t>(entry: &Entry<'t>, format: &str) -> Result<Option<Cow<'t, str>>, FormatError> {
    if !matches!(entry.path.first(), Some(Part::Key(_))) {
        return Err(FormatError::whole(format!(
            "{format} files have a key for each value, so they need an object: set `from` to one"
        )));
    }
    Ok(match entry.value {
        Value::String(text) => Some(text.into()),
        Value::Bool(value) => Some(value.to_string().into()),
        Value::Number(number) => Some(number.to_string().into()),
        Value::DateTime(date) => Some(date.to_string().into()),
        Value::List(_) | Value::Object(_) => None,
        Value::Null if matches!(entry.path.last(), Some(Part::Key(_))) => None,
        // Without its line, the items after it would have other indexes.
        Value::Null => {
            return Err(FormatError::at(
                &entry.path,
                format!("{format} files have no null: replace it by a string"),
            ));
        }
    })
}

/// Returns the pointer of an entry for a message.
pub fn shown_pointer(tree: &Tree, entry: &Entry<'_>) -> String {
    let path: Vec<_> = entry.path.iter().map(ToString::to_string).collect();
    pointer::of(tree.shown_path(&path))
}

/// Returns the name of an entry's line for a message.
pub fn shown_name<'n>(tree: &Tree, entry: &Entry<'_>, name: &'n str) -> &'n str {
    if shown_pointer(tree, entry) == pointer::of(&entry.path) {
        name
    } else {
        "«a key in a Secret's document»"
    }
}
