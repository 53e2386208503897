//! Values with their positions.

use indexmap::{IndexMap, map};
use serde_json::Number;

use super::{Style, Written};
use crate::{ParseError, Position, Value, pointer};

/// A value and its position.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// Start of the value.
    pub position: Position,
    /// Whether it is a literal block, in which each line is a line of the text around it.
    pub is_literal: bool,
    /// How a document has written a scalar, unless the writer of YAML would do the same.
    pub written: Option<Written>,
    /// The value.
    pub kind: Kind,
}

/// The kind of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// Null.
    Null,
    /// A boolean.
    Bool(bool),
    /// A number.
    Number(Number),
    /// A string.
    Text(String),
    /// A list.
    List(Vec<Node>),
    /// A mapping.
    Map(Vec<Entry>),
}

/// A member of a mapping.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Key.
    pub key: String,
    /// Position of the key.
    pub position: Position,
    /// How a document has written the key, unless the writer of YAML would do the same.
    pub style: Option<Style>,
    /// Value.
    pub node: Node,
}

impl Node {
    /// The value as the API server receives it, without positions. The last of equal keys wins.
    #[must_use]
    pub fn value(&self) -> serde_json::Value {
        match &self.kind {
            Kind::Null => serde_json::Value::Null,
            Kind::Bool(value) => (*value).into(),
            Kind::Number(number) => number.clone().into(),
            Kind::Text(text) => text.as_str().into(),
            Kind::List(items) => items.iter().map(Self::value).collect(),
            Kind::Map(entries) => entries
                .iter()
                .map(|entry| (entry.key.clone(), entry.node.value()))
                .collect(),
        }
    }

    /// Converts a document to a plain value. Equal keys are an error.
    pub(super) fn into_document(self) -> Result<Value, ParseError> {
        Ok(match self.kind {
            Kind::Null => Value::Null,
            Kind::Bool(value) => Value::Bool(value),
            Kind::Number(number) => Value::Number(number),
            Kind::Text(text) => Value::String(text),
            Kind::List(items) => Value::List(
                items
                    .into_iter()
                    .enumerate()
                    .map(|(index, item)| {
                        item.into_document()
                            .map_err(|error| error.below(&index.to_string()))
                    })
                    .collect::<Result<_, _>>()?,
            ),
            Kind::Map(entries) => {
                let mut members = IndexMap::with_capacity(entries.len());
                for entry in entries {
                    let value = entry.node.into_document();
                    let value = value.map_err(|error| error.below(&entry.key))?;
                    match members.entry(entry.key) {
                        map::Entry::Vacant(vacant) => drop(vacant.insert(value)),
                        map::Entry::Occupied(first) => {
                            return Err(ParseError::duplicate(entry.position, first.key()));
                        }
                    }
                }
                Value::Object(members)
            }
        })
    }

    /// An entry of a mapping; of equal keys the last one, as for kubectl.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<&Entry> {
        match &self.kind {
            Kind::Map(entries) => entries.iter().rev().find(|entry| entry.key == key),
            _ => None,
        }
    }

    /// The value of a key in a mapping.
    #[must_use]
    pub fn member(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|entry| &entry.node)
    }

    /// The items of a list.
    #[must_use]
    pub fn items(&self) -> &[Self] {
        match &self.kind {
            Kind::List(items) => items,
            _ => &[],
        }
    }

    /// The text of a string.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.kind {
            Kind::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Finds the node at a path of keys and indexes, or its nearest existing ancestor. The boolean
    /// is true if the whole path exists. The position of a member is that of its key.
    #[must_use]
    pub fn walk<T: AsRef<str>>(&self, path: &[T]) -> (Position, &Self, bool) {
        let (mut position, mut node) = (self.position, self);
        for token in path {
            let token = token.as_ref();
            let next = match &node.kind {
                Kind::Map(_) => node.entry(token).map(|entry| (entry.position, &entry.node)),
                Kind::List(items) => pointer::index(token)
                    .and_then(|index| items.get(index))
                    .map(|item| (item.position, item)),
                _ => None,
            };
            let Some(next) = next else {
                return (position, node, false);
            };
            (position, node) = next;
        }
        (position, node, true)
    }
}
