//! Gives a string the type of the value that it overrides.

use quorate_crds::Types;

use super::Overrides;
use crate::{
    Tree, Value,
    compat::Rules,
    problem::invalid,
    types::{boolean, converted, number},
    yaml::{Spelling, Written},
};

impl Overrides<'_> {
    pub(super) fn convert(&mut self, patch: &mut Tree, old: &Tree, path: &[String]) {
        let word = patch.written().and_then(Written::in_yaml_11);
        let old_word = old.written().and_then(Written::in_yaml_11);
        let is_guess = matches!(old.written(), Some(Written::Guessed(_)));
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
            (Some(Types::Auto), _) => self.convert_all(value, spelling, old, path),
            (types, _) if types == Some(Types::Keep) || self.rules == Rules::V0_5 => {}
            (None, Value::List(_)) if self.typing.has_only_strings() => {
                self.convert_items(value, spelling, old);
            }
            (None, Value::String(text)) if self.typing.has_only_strings() => {
                // `ssl: off` may be a word or a boolean to its program, and `ssl: on` is the same.
                let plain = Written::Plain(text.as_str().into());
                if old_word.is_some() && plain.in_yaml_11().is_some() {
                    *spelling = Some(Box::new(Spelling {
                        scalar: Some(plain),
                        ..Spelling::default()
                    }));
                } else if let Some(typed) = read_as(text, old_word.as_ref().unwrap_or(old)) {
                    let written = if is_guess {
                        Some(Written::Guessed(text.as_str().into()))
                    } else {
                        converted(text, self.rules)
                    };
                    *spelling = Some(Box::new(Spelling {
                        scalar: written,
                        ..Spelling::default()
                    }));
                    *value = typed;
                } else {
                    self.check_text((text, old), is_guess, path);
                }
            }
            (None, Value::String(text)) => match (word, old) {
                (Some(word @ Value::Bool(_)), Value::Bool(_)) => *value = word,
                _ => self.check_text((text, old), is_guess, path),
            },
            _ => {}
        }
    }

    /// Refuses text over a boolean, since many programs take any text for true. One that `is_guess`
    /// was text itself, which it still is to a reader without types.
    fn check_text(&mut self, (text, old): (&str, &Value), is_guess: bool, path: &[String]) {
        if matches!(old, Value::Bool(_)) && (!is_guess || self.has_typed_reader(path)) {
            let problem = "text overrides a boolean, and many programs take any text for true; \
                           write only true or false, without quotes in a document";
            self.refuse_text(problem, (text, old), path);
        }
    }

    /// Converts the strings in a list that replaces another. The old items are only a hint, so each
    /// string must read the same afterwards.
    fn convert_items(&self, list: &mut Value, spelling: &mut Option<Box<Spelling>>, old: &Value) {
        each_part(list, spelling, Some(old), &mut |new, old| {
            let Value::String(text) = new else {
                return None;
            };
            let typed = read_as(text, old?)?;
            if typed.to_json().to_string().as_str() != text {
                return None;
            }
            let written = converted(text, self.rules);
            *new = typed;
            written
        });
    }

    /// Converts the strings of a layer with `types: Auto`, and refuses those that do not fit.
    fn convert_all(
        &mut self,
        new: &mut Value,
        spelling: &mut Option<Box<Spelling>>,
        old: &Value,
        path: &[String],
    ) {
        let mut misfits = Vec::new();
        each_part(new, spelling, Some(old), &mut |new, old| {
            let (Value::String(text), old) = (&*new, old?) else {
                return None;
            };
            let Some(typed) = read_as(text, old) else {
                misfits.extend(type_name(old));
                return None;
            };
            let written = converted(text, self.rules);
            *new = typed;
            written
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

/// Gets a scalar and the old part that says what its type should be. Returns its new spelling.
type Visitor<'v> = &'v mut dyn FnMut(&mut Value, Option<&Value>) -> Option<Written>;

/// Visits each scalar of a leaf.
pub(super) fn each_part(
    new: &mut Value,
    spelling: &mut Option<Box<Spelling>>,
    old: Option<&Value>,
    visit: Visitor<'_>,
) {
    let mut respell = |path: &[String], written| {
        spelling.get_or_insert_default().at_mut(path).scalar = Some(written);
    };
    visit_below((new, old), &mut Vec::new(), visit, &mut respell);
}

fn visit_below(
    (new, old): (&mut Value, Option<&Value>),
    path: &mut Vec<String>,
    visit: Visitor<'_>,
    respell: &mut impl FnMut(&[String], Written),
) {
    let parts: Vec<_> = match new {
        Value::List(items) => {
            let model = old.and_then(model_item);
            let items = items.iter_mut().enumerate();
            items
                .map(|(index, item)| (index.to_string(), item, model))
                .collect()
        }
        Value::Object(members) => {
            let model = |key: &String| match old {
                Some(Value::Object(old)) => old.get(key),
                _ => None,
            };
            let members = members.iter_mut();
            members
                .map(|(key, member)| (key.clone(), member, model(key)))
                .collect()
        }
        scalar => {
            if let Some(written) = visit(scalar, old) {
                respell(path, written);
            }
            return;
        }
    };
    for (token, part, model) in parts {
        path.push(token);
        visit_below((part, model), path, visit, respell);
        path.pop();
    }
}

/// Only a list of one type says what a new item should be.
fn model_item(list: &Value) -> Option<&Value> {
    let Value::List(items) = list else {
        return None;
    };
    let first = items.first()?;
    let is_alike = |item| std::mem::discriminant(item) == std::mem::discriminant(first);
    items.iter().all(is_alike).then_some(first)
}
