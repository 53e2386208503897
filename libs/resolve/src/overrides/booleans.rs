//! Reads `true` and `false` as booleans where no earlier value gives a type, because many programs
//! take the text "false" for true.

use quorate_crds::LayerFormat;

use super::{Overrides, types::each_part};
use crate::{Tree, Value, yaml::Written};

impl Overrides<'_> {
    /// Converts these two words in a part that replaces `old`, or is new.
    pub(super) fn read_booleans(&self, patch: &mut Tree, old: Option<&Tree>) {
        let is_meant_as_text =
            self.layer.secret_ref.is_some() || self.layer.format == Some(LayerFormat::Text);
        if is_meant_as_text || !self.has_untyped_text() {
            return;
        }
        let old = match old {
            Some(Tree::Leaf { value, .. }) => Some(value),
            _ => None,
        };
        read(patch, old);
    }
}

fn read(patch: &mut Tree, old: Option<&Value>) {
    match patch {
        Tree::Object { members, own, .. } => {
            for part in members.values_mut().chain(own.as_deref_mut()) {
                read(part, None);
            }
        }
        Tree::Leaf {
            value, spelling, ..
        } => each_part(value, spelling, old, &mut |value, old| {
            let Value::String(text) = value else {
                return None;
            };
            if matches!(old, Some(Value::String(_) | Value::List(_))) {
                return None;
            }
            let boolean = text.parse().ok()?;
            let written = Written::Guessed(text.as_str().into());
            *value = Value::Bool(boolean);
            Some(written)
        }),
        Tree::Deleted { .. } => {}
    }
}
