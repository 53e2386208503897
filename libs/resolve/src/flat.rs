//! The entries of a merged value for formats without nesting: properties and env.

use std::{fmt, sync::LazyLock};

use indexmap::IndexMap;

use crate::{Tree, Value};

/// A value without members, and the way to it.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry<'t> {
    /// The keys and indexes that lead to the value.
    pub path: Vec<Part<'t>>,
    /// A scalar, an empty object or an empty list.
    pub value: &'t Value,
    /// Whether the path is one key from an .env document, so that it is a variable's name already.
    pub is_variable: bool,
}

/// A part of the way to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'t> {
    /// The key of a member.
    Key(&'t str),
    /// The index of an item, from 0.
    Index(usize),
}

impl fmt::Display for Part<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => f.write_str(key),
            Self::Index(index) => write!(f, "{index}"),
        }
    }
}

/// Returns the entries of a value in its order. The own value of an object comes before its members
/// and has the object's path. Empty objects and lists below the root have an entry too: the writers
/// decide what they say.
#[must_use]
pub fn entries(tree: &Tree) -> Vec<Entry<'_>> {
    let mut collector = Collector::default();
    collector.tree(tree);
    collector.entries
}

static EMPTY: LazyLock<Value> = LazyLock::new(|| Value::Object(IndexMap::new()));

#[derive(Default)]
struct Collector<'t> {
    path: Vec<Part<'t>>,
    entries: Vec<Entry<'t>>,
}

impl<'t> Collector<'t> {
    fn tree(&mut self, tree: &'t Tree) {
        match tree {
            Tree::Deleted { .. } => {}
            Tree::Leaf { value, key, .. } => self.value(value, key.is_variable),
            Tree::Object { members, own, .. } => {
                let before = self.entries.len();
                if let Some(own) = own {
                    self.tree(own);
                }
                for (key, member) in members {
                    self.below(Part::Key(key), |this| this.tree(member));
                }
                if self.entries.len() == before && !self.path.is_empty() {
                    self.push(&EMPTY, false);
                }
            }
        }
    }

    fn value(&mut self, value: &'t Value, is_variable: bool) {
        match value {
            Value::List(items) if !items.is_empty() => {
                for (index, item) in items.iter().enumerate() {
                    self.below(Part::Index(index), |this| this.value(item, false));
                }
            }
            Value::Object(members) if !members.is_empty() || self.path.is_empty() => {
                for (key, member) in members {
                    self.below(Part::Key(key), |this| this.value(member, false));
                }
            }
            value => self.push(value, is_variable),
        }
    }

    fn below(&mut self, part: Part<'t>, visit: impl FnOnce(&mut Self)) {
        self.path.push(part);
        visit(self);
        self.path.pop();
    }

    fn push(&mut self, value: &'t Value, is_variable: bool) {
        self.entries.push(Entry {
            path: self.path.clone(),
            value,
            is_variable: is_variable && self.path.len() == 1,
        });
    }
}
