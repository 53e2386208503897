//! Strings that stand where a number or a boolean is expected.

use std::collections::HashSet;

use quorate_crds::Types;

use crate::{Problem, Syntax, Tree, Value, notes::warning, parse, pointer, problem::invalid};

/// Reads the usual words for booleans.
pub fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Reads a number as JSON writes it.
pub fn number(text: &str) -> Option<Value> {
    text.trim().parse::<f64>().ok()?;
    parse(text.as_bytes(), Syntax::Json).ok()
}

/// Returns the keys that some reader of INI finds in an object beside its members.
fn hidden_keys(object: &Tree) -> HashSet<&str> {
    let mut keys = HashSet::new();
    for (name, member) in object.live_members() {
        if let Tree::Leaf { value, key, .. } = member
            && key.verbatim == Some(Syntax::Ini)
        {
            keys.extend(parse::hidden_keys(name, value));
        }
    }
    keys
}

/// Whether a new key names an option that an INI document has set in another way.
fn is_set_again(key: &str, hidden: &HashSet<&str>, old: &Tree) -> bool {
    let name = parse::name_of(key);
    let is_of_ini = |member: &Tree| member.key().verbatim == Some(Syntax::Ini);
    hidden.contains(name) || old.member(name).is_some_and(is_of_ini)
}

/// Compares the strings of a patch with the values that they override.
pub struct Overrides<'o> {
    pub types: Option<Types>,
    /// A schema may allow both, as in `5` and `50%`.
    pub has_schema: bool,
    pub earlier: &'o Tree,
    /// The warnings and problems.
    pub found: Vec<Problem>,
}

impl Overrides<'_> {
    /// Converts the strings of a part of the patch, or warns of them.
    pub fn adapt(&mut self, patch: &mut Tree, old: &Tree, path: &mut Vec<String>) {
        if let Tree::Leaf { value, key, .. } = old
            && key.verbatim == Some(Syntax::Ini)
        {
            let lost = match (value, &*patch) {
                (Value::List(_), Tree::Object { .. }) => {
                    Some("all sections of this name; write a list of sections, or join them")
                }
                // Lines below an empty first one are usually the items of a list.
                (Value::String(text), _)
                    if parse::hidden_keys("", value).next().is_some()
                        && (!text.starts_with('\n') || text.contains('=')) =>
                {
                    Some("the deeper lines after this key too; if they are keys, indent them alike")
                }
                _ => None,
            };
            if let Some(lost) = lost {
                self.report(warning(format!("the override replaces {lost}")), path);
            }
        }
        match (patch, old) {
            (Tree::Object { members, .. }, Tree::Object { .. }) => {
                let hidden = hidden_keys(old);
                for (key, member) in members {
                    if old.member(key).is_none() && is_set_again(key, &hidden, old) {
                        let reason = "the override does not replace a key, because one of the two is \
                                      written `key: value` or within another value; write both as \
                                      `key = value`, each on a line of its own";
                        self.report(warning(reason), path);
                    }
                    if let Some(old) = old.member(key) {
                        path.push(key.clone());
                        self.adapt(member, old, path);
                        path.pop();
                    }
                }
            }
            (Tree::Leaf { value, .. }, Tree::Leaf { value: old, .. }) => {
                self.value(value, old, path);
            }
            _ => {}
        }
    }

    fn value(&mut self, new: &mut Value, old: &Value, path: &[String]) {
        let (name, converted) = match (&mut *new, old) {
            (Value::String(text), Value::Bool(_)) => ("boolean", boolean(text).map(Value::Bool)),
            (Value::String(text), Value::Number(_)) => ("number", number(text)),
            (Value::String(_), Value::List(_)) if self.types == Some(Types::Auto) => ("list", None),
            (Value::List(items), Value::List(old)) => {
                // Only a list of one type says what a new item should be.
                if let [first, rest @ ..] = &old[..]
                    && rest
                        .iter()
                        .all(|item| std::mem::discriminant(item) == std::mem::discriminant(first))
                {
                    for item in items {
                        self.value(item, first, path);
                    }
                }
                return;
            }
            (Value::Object(members), Value::Object(old)) => {
                for (key, member) in members {
                    if let Some(old) = old.get(key) {
                        self.value(member, old, path);
                    }
                }
                return;
            }
            _ => return,
        };
        let found = match (self.types, converted) {
            (Some(Types::Auto), Some(converted)) => return *new = converted,
            (Some(Types::Auto), None) if !self.has_schema => invalid(format!(
                "the string overrides a {name}, but cannot be read as a JSON {name}; correct it, or set the layer's `types: Keep`"
            )),
            (Some(_), _) => return,
            (None, _) => warning(format!(
                "a string overrides a {name}; set the layer's `types: Auto` to convert it, or `types: Keep`"
            )),
        };
        self.report(found, path);
    }

    fn report(&mut self, found: Problem, path: &[String]) {
        if self.found.len() <= crate::limits::MAX_PROBLEMS {
            self.found
                .push(found.pointer(&pointer::of(self.earlier.shown_path(path))));
        }
    }
}
