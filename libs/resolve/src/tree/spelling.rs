//! Puts the spelling of a YAML document into its tree, and takes it out for a YAML file.

use super::{Origin, Tree};
use crate::{
    Value, keys,
    yaml::{Spelling, Written},
};

impl Tree {
    /// Gives a patch the spelling of its document. A key without a value deletes nothing, so it
    /// becomes a leaf.
    pub(crate) fn spell(&mut self, spelling: Spelling, origin: Origin) {
        let is_omitted = spelling.scalar.as_ref().is_some_and(Written::is_omitted);
        if is_omitted && self.is_deleted() {
            let kept = Origin {
                keeps_nulls: true,
                ..origin
            };
            *self = Self::patch(Value::Null, kept);
        }
        match self {
            Self::Leaf { spelling: own, .. } => *own = Some(Box::new(spelling)),
            Self::Object { .. } => {
                for (name, part) in spelling.parts {
                    let is_split = origin.is_flat && name.contains('.');
                    let style = part.key.filter(|_| !is_split);
                    let path = if is_split {
                        keys::tokens(&name)
                    } else {
                        vec![name]
                    };
                    if let Some(member) = self.part_mut(&path) {
                        member.spell(part, origin);
                        member.change_key(|key| key.style = style);
                    }
                }
            }
            Self::Deleted { .. } => {}
        }
    }

    /// Returns the spelling of the whole value.
    pub(crate) fn spelling(&self) -> Spelling {
        let mut whole = match self {
            Self::Leaf {
                spelling: Some(spelling),
                ..
            } => Spelling::clone(spelling),
            _ => Spelling::default(),
        };
        for (name, member) in self.live_members() {
            whole.add(&name, member.spelling());
        }
        whole.key = self.key().style;
        whole
    }

    /// Returns the value for a reader without types, which gets each string as its layer had it.
    pub(crate) fn as_text(&self) -> Self {
        let mut copy = self.clone();
        copy.restore_strings();
        copy
    }

    fn restore_strings(&mut self) {
        match self {
            Self::Object { members, own, .. } => {
                let parts = members.values_mut().chain(own.as_deref_mut());
                parts.for_each(Self::restore_strings);
            }
            Self::Leaf {
                value,
                spelling: Some(spelling),
                ..
            } => spelling.restore_strings(value),
            Self::Leaf { .. } | Self::Deleted { .. } => {}
        }
    }

    /// How its layer has written this scalar.
    pub(crate) fn written(&self) -> Option<&Written> {
        match self {
            Self::Leaf { spelling, .. } => spelling.as_ref()?.scalar.as_ref(),
            _ => None,
        }
    }
}
