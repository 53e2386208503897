//! Warns of overrides whose effect on an INI document depends on the program that reads it.

use std::collections::HashSet;

use super::Overrides;
use crate::{Syntax, Tree, Value, notes::warning, parse};

impl Overrides<'_> {
    pub(super) fn check_ini(&mut self, patch: &Tree, old: &Tree, path: &[String]) {
        if let Some(lost) = lost(patch, old) {
            self.report(warning(format!("the override replaces {lost}")), path);
        }
        let Tree::Object { members, .. } = patch else {
            return;
        };
        let hidden = hidden_keys(old);
        let mut added = members.keys().filter(|key| old.member(key).is_none());
        if added.any(|key| is_set_again(key, &hidden, old)) {
            let reason = "the override does not replace a key, because one of the two is written \
                          `key: value` or within another value; write both as `key = value`, each \
                          on a line of its own";
            self.report(warning(reason), path);
        }
    }
}

/// Returns the value of a leaf from an INI document.
fn of_ini(part: &Tree) -> Option<&Value> {
    match part {
        Tree::Leaf { value, key, .. } if key.verbatim == Some(Syntax::Ini) => Some(value),
        _ => None,
    }
}

/// Names what an override replaces beside the value that it means.
fn lost(patch: &Tree, old: &Tree) -> Option<&'static str> {
    let value = of_ini(old)?;
    match value {
        Value::List(_) if patch.is_object() && !patch.key().is_step => {
            Some("all sections of this name; write a list of sections, or join them")
        }
        // Lines below an empty first one are usually the items of a list.
        Value::String(text)
            if parse::hidden_keys("", value).next().is_some()
                && (!text.starts_with('\n') || text.contains('=')) =>
        {
            Some("the deeper lines after this key too; if they are keys, indent them alike")
        }
        _ => None,
    }
}

/// Returns the keys that some reader of INI finds in an object beside its members.
fn hidden_keys(object: &Tree) -> HashSet<&str> {
    let mut keys = HashSet::new();
    for (name, member) in object.live_members() {
        if let Some(value) = of_ini(member) {
            keys.extend(parse::hidden_keys(name, value));
        }
    }
    keys
}

/// Whether a new key names an option that an INI document has set in another way.
fn is_set_again(key: &str, hidden: &HashSet<&str>, old: &Tree) -> bool {
    let name = parse::name_of(key);
    hidden.contains(name) || old.member(name).and_then(of_ini).is_some()
}
