//! The limits of size and nesting for the values of layers.

use std::cell::Cell;

use crate::{
    limits::{MAX_DEPTH, MAX_TOTAL_WEIGHT},
    tree::Tree,
    value::Value,
};

/// The weight of a node without its text.
pub const NODE_WEIGHT: usize = 16;

/// A limit that a value exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// Too many nodes, or too much text.
    #[error("it is too large, together with the layers before it")]
    Weight,
    /// Too many levels.
    #[error("it is nested deeper than {} levels", MAX_DEPTH)]
    Depth,
}

/// The weight that the remaining layers may have.
pub struct Budget(Cell<usize>);

impl Default for Budget {
    fn default() -> Self {
        Self(Cell::new(MAX_TOTAL_WEIGHT))
    }
}

impl Budget {
    /// Takes the weight of a value at a place.
    pub fn take(&self, value: &Value, place: Place) -> Result<(), LimitError> {
        match value {
            Value::List(items) => {
                let item_place = self.take_collection(place)?;
                let mut items = items.iter();
                items.try_for_each(|item| self.take(item, item_place))
            }
            Value::Object(members) => {
                let member_place = self.take_collection(place)?;
                let mut members = members.iter();
                members.try_for_each(|(key, member)| self.take(member, member_place.below(key)))
            }
            Value::String(text) => self.take_bytes(place.bytes + text.len()),
            _ => self.take_bytes(place.bytes),
        }
    }

    /// Takes the weight of a merged value at a place.
    pub fn take_tree(&self, tree: &Tree, place: Place) -> Result<(), LimitError> {
        match tree {
            Tree::Deleted { .. } => Ok(()),
            Tree::Leaf { value, .. } => self.take(value, place),
            Tree::Object { .. } => {
                let member_place = self.take_collection(place)?;
                let mut members = tree.live_members();
                members.try_for_each(|(key, part)| self.take_tree(part, member_place.below(key)))
            }
        }
    }

    /// Returns the place of the members, before their keys.
    fn take_collection(&self, place: Place) -> Result<Place, LimitError> {
        self.take_bytes(place.bytes)?;
        let depth = place.depth.checked_sub(1).ok_or(LimitError::Depth)?;
        Ok(Place { depth, ..place })
    }

    fn take_bytes(&self, bytes: usize) -> Result<(), LimitError> {
        let left = self.0.get().checked_sub(NODE_WEIGHT + bytes);
        self.0.set(left.ok_or(LimitError::Weight)?);
        Ok(())
    }
}

/// The place of a value in the merged one.
#[derive(Clone, Copy)]
pub struct Place {
    /// The levels that the value may have.
    pub depth: usize,
    /// The bytes of the keys that lead to the value. Provenance, properties and variables repeat
    /// them for each value, so they count for each.
    bytes: usize,
}

impl Place {
    /// The place with these keys.
    pub fn at(tokens: &[String]) -> Self {
        Self {
            depth: MAX_DEPTH.saturating_sub(tokens.len()),
            bytes: tokens.iter().map(String::len).sum(),
        }
    }

    fn below(self, key: &str) -> Self {
        Self {
            bytes: self.bytes + key.len(),
            ..self
        }
    }
}
