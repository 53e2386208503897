//! Quotes the passwords in an INI file of PHP, which reads a value without quotes as an expression:
//! `a&3` is 0, `none` is empty, and `a==` ends the file. Other values may be meant as expressions.

use crate::{Syntax, Tree, Value};

/// The words that PHP reads as a boolean or as nothing.
const WORDS: [&str; 8] = ["true", "false", "yes", "no", "on", "off", "none", "null"];

/// Whether an INI file is for PHP, by its name or its first section.
pub fn is_for_php(path: &str, tree: &Tree) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.contains("php") || tree.member("PHP").is_some()
}

/// Puts each string from a Secret into quotes unless it is one plain word, and marks it as INI.
pub fn quote_passwords(tree: &mut Tree) {
    match tree {
        Tree::Object { members, .. } => members.values_mut().for_each(quote_passwords),
        Tree::Leaf {
            value: Value::String(text),
            secret: true,
            key,
            ..
        } if key.verbatim.is_none() && needs_quotes(text) => {
            // Single quotes have no escapes, and PHP joins adjacent strings.
            let parts: Vec<_> = text.split('\'').map(single_quoted).collect();
            *text = parts.join("\"'\"");
            key.verbatim = Some(Syntax::Ini);
        }
        Tree::Leaf { .. } | Tree::Deleted { .. } => {}
    }
}

/// A text with a control character stays as it is, so that the writer refuses it.
fn needs_quotes(text: &str) -> bool {
    let is_word = WORDS.iter().any(|word| text.eq_ignore_ascii_case(word));
    let is_plain = !is_word && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    !is_plain && !text.contains(char::is_control)
}

/// PHP cannot read an empty pair of single quotes before another string.
fn single_quoted(text: &str) -> String {
    if text.is_empty() {
        String::new()
    } else {
        format!("'{text}'")
    }
}
