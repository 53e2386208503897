//! Decides on text that would replace a value of another type: reads it as a list, or refuses it.

use std::collections::BTreeMap;

use quorate_crds::{File, Types};
use serde_json::value::RawValue;

use super::{Overrides, is_list};
use crate::{
    FormatOptions, Syntax, Tree, Value,
    compat::Rules,
    format, parse, placeholders, pointer,
    problem::invalid,
    schema,
    weight::Place,
    yaml::{Spelling, Written},
};

impl Overrides<'_> {
    /// Whether the layer has only strings, and does not ask to keep them.
    pub(super) fn has_untyped_text(&self) -> bool {
        self.rules >= Rules::V0_7
            && self.typing.has_only_strings()
            && self.layer.types != Some(Types::Keep)
    }

    /// Reads a string over a list as JSON. Returns whether it is a list.
    pub(super) fn read_list(&mut self, patch: &mut Tree, old: &Tree, path: &[String]) -> bool {
        let converts_all = self.rules >= Rules::V0_7 && self.layer.types == Some(Types::Auto);
        if !is_list(old) || !(converts_all || self.has_untyped_text()) {
            return false;
        }
        let Tree::Leaf {
            value, spelling, ..
        } = patch
        else {
            return false;
        };
        let Value::String(text) = value else {
            return false;
        };
        let Ok(list @ Value::List(_)) = parse(text.as_bytes(), Syntax::Json) else {
            return false;
        };
        if let Err(error) = self.budget.take(&list, Place::at(path)) {
            self.report(invalid(error.to_string()), path);
            return true;
        }
        *spelling = Some(Box::new(Spelling {
            scalar: Some(Written::Converted(text.as_str().into())),
            ..serde_json::from_str(text).map_or_default(digits_in)
        }));
        *value = list;
        true
    }

    /// Refuses other text over a list, and empty text over a number, if a reader would notice.
    pub(super) fn check_misfit(&mut self, patch: &Tree, old: &Tree, path: &[String]) {
        let (
            Tree::Leaf {
                value: Value::String(text),
                ..
            },
            Tree::Leaf { value: old, .. },
        ) = (patch, old)
        else {
            return;
        };
        let problem = match old {
            Value::List(_) => {
                "text overrides a list; write a list of JSON, such as [\"a\", \"b\"] or []"
            }
            Value::Number(_) if text.trim().is_empty() => {
                "empty text overrides a number; write a number, or remove the key to keep the \
                 earlier one"
            }
            _ => return,
        };
        let is_checked = self.layer.types.is_none() && self.has_untyped_text();
        if is_checked && self.has_typed_reader(path) {
            self.refuse_text(problem, (text, old), path);
        }
    }

    /// Reports text over a value of another type, unless it has a placeholder or the schema allows
    /// it.
    pub(super) fn refuse_text(
        &mut self,
        problem: &str,
        (text, old): (&str, &Value),
        path: &[String],
    ) {
        let is_allowed = |schema| schema::allows_text(schema, self.earlier, path, (text, old));
        if !placeholders::has_one(text) && !self.schema.is_some_and(is_allowed) {
            let reason =
                format!("{problem}, or set the layer's `types: Keep` if the text is meant");
            self.report(invalid(reason), path);
        }
    }

    /// Whether a template, or a file in a format with types, may get the value at this path.
    pub(super) fn has_typed_reader(&self, path: &[String]) -> bool {
        let reads_it = |file: &File| {
            if let Some(template) = &file.template {
                let is_named = path.first().is_some_and(|key| template.contains(key));
                return self.is_referenced || is_named || template.contains("self");
            }
            let is_copy = file.config_map_key_ref.is_some() || file.secret_key_ref.is_some();
            let from = pointer::tokens(file.from.as_deref().unwrap_or_default());
            let has_it = self.is_referenced || path.starts_with(&from.unwrap_or_default());
            !is_copy && has_it && format::has_types(FormatOptions::from(file).format)
        };
        self.files.iter().any(reads_it)
    }
}

/// Returns the digits of the numbers in a value of JSON.
fn digits_in(json: &RawValue) -> Spelling {
    let (text, mut spelling) = (json.get(), Spelling::default());
    if text.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
        spelling.scalar = Some(Written::Converted(text.into()));
    } else if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(text) {
        for (index, item) in items.into_iter().enumerate() {
            spelling.add(&index, digits_in(item));
        }
    } else if let Ok(members) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
        for (key, member) in members {
            spelling.add(&key, digits_in(member));
        }
    }
    spelling
}
