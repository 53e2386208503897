//! Gives a string the type of the value that it overrides.

use quorate_crds::Types;

use super::Overrides;
use crate::{
    Tree, Value, placeholders,
    problem::invalid,
    schema,
    types::{boolean, number},
    yaml::{Spelling, Written},
};

impl Overrides<'_> {
    pub(super) fn convert(&mut self, patch: &mut Tree, old: &Tree, path: &[String]) {
        let word = patch.written().and_then(Written::in_yaml_11);
        let old_word = old.written().and_then(Written::in_yaml_11);
        let (
            Tree::Leaf {
                value, spelling, ..
            },
            Tree::Leaf { value: old, .. },
        ) = (patch, old)
        else {
            return;
        };
        match (self.layer.types, &*value) {
            (Some(Types::Auto), _) => self.convert_all(value, old, path),
            (types, _) if types == Some(Types::Keep) || self.has_old_rules => {}
            (None, Value::List(_)) if self.typing.has_only_strings() => convert_items(value, old),
            (None, Value::String(text)) if self.typing.has_only_strings() => {
                // `ssl: off` may be a word or a boolean to its program, and `ssl: on` is the same.
                let plain = Written::Plain(text.as_str().into());
                if old_word.is_some() && plain.in_yaml_11().is_some() {
                    *spelling = Some(Box::new(Spelling {
                        scalar: Some(plain),
                        ..Spelling::default()
                    }));
                } else if let Some(typed) = read_as(text, old_word.as_ref().unwrap_or(old)) {
                    *value = typed;
                } else {
                    self.check_text(text, old, path);
                }
            }
            (None, Value::String(text)) => match (word, old) {
                (Some(word @ Value::Bool(_)), Value::Bool(_)) => *value = word,
                _ => self.check_text(text, old, path),
            },
            _ => {}
        }
    }

    /// Refuses text over a boolean, since many programs take any text for true.
    fn check_text(&mut self, text: &str, old: &Value, path: &[String]) {
        if !matches!(old, Value::Bool(_)) || placeholders::has_one(text) {
            return;
        }
        let is_allowed = |schema| schema::allows_text(schema, self.earlier, path, text);
        if !self.schema.is_some_and(is_allowed) {
            let reason = "text overrides a boolean, and many programs take any text for true; write \
                          only true or false, without quotes in a document, or set the layer's \
                          `types: Keep` if the text is meant";
            self.report(invalid(reason), path);
        }
    }

    /// Converts the strings of a layer with `types: Auto`, and refuses those that do not fit.
    fn convert_all(&mut self, new: &mut Value, old: &Value, path: &[String]) {
        let mut misfits = Vec::new();
        each_pair(new, old, &mut |new, old| {
            let (Value::String(text), Some(name)) = (&*new, type_name(old)) else {
                return;
            };
            match read_as(text, old) {
                Some(typed) => *new = typed,
                None => misfits.push(name),
            }
        });
        if self.schema.is_some() {
            return;
        }
        for name in misfits {
            let reason = format!(
                "the string overrides a {name}, but cannot be read as a JSON {name}; correct it, or \
                 set the layer's `types: Keep`"
            );
            self.report(invalid(reason), path);
        }
    }
}

const fn type_name(value: &Value) -> Option<&'static str> {
    match value {
        Value::Bool(_) => Some("boolean"),
        Value::Number(_) => Some("number"),
        Value::List(_) => Some("list"),
        _ => None,
    }
}

/// Reads a text as a value of the model's type.
fn read_as(text: &str, model: &Value) -> Option<Value> {
    match model {
        Value::Bool(_) => boolean(text).map(Value::Bool),
        Value::Number(_) => number(text),
        _ => None,
    }
}

/// Converts the strings in a list that replaces another. The old items are only a hint, so each
/// string must read the same afterwards.
fn convert_items(list: &mut Value, old: &Value) {
    each_pair(list, old, &mut |new, old| {
        if let Value::String(text) = new
            && let Some(typed) = read_as(text, old)
            && typed.to_json().to_string().as_str() == text
        {
            *new = typed;
        }
    });
}

/// Visits each part of a value together with the old part that says what its type should be.
fn each_pair(new: &mut Value, old: &Value, visit: &mut impl FnMut(&mut Value, &Value)) {
    match (new, old) {
        (Value::List(items), Value::List(old)) => {
            // Only a list of one type says what a new item should be.
            if let [first, rest @ ..] = &old[..]
                && (rest.iter())
                    .all(|item| std::mem::discriminant(item) == std::mem::discriminant(first))
            {
                for item in items {
                    each_pair(item, first, visit);
                }
            }
        }
        (Value::Object(members), Value::Object(old)) => {
            for (key, member) in members {
                if let Some(old) = old.get(key) {
                    each_pair(member, old, visit);
                }
            }
        }
        (new, old) => visit(new, old),
    }
}
