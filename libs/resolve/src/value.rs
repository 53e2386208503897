//! A value as documents have it: like JSON, with dates, and with keys in the order of the document.

use indexmap::IndexMap;
use serde::{Serialize, Serializer};
use serde_json::Number;
use toml::value::Datetime;

use crate::pointer;

/// A value of a document.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Null.
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer of 64 bits, signed or not, or a finite double.
    Number(Number),
    /// A string.
    String(String),
    /// A date, a time or both, which only TOML has. Other formats write it as a string.
    DateTime(Datetime),
    /// A list.
    List(Vec<Value>),
    /// An object, with its keys in order.
    Object(IndexMap<String, Value>),
}

impl Value {
    /// Whether the value has no members or items by its kind: it is neither an object nor a list.
    #[must_use]
    pub fn is_scalar(&self) -> bool {
        !matches!(self, Self::List(_) | Self::Object(_))
    }

    /// Returns the value at a pointer's tokens, which are keys and indexes.
    #[must_use]
    pub fn at(&self, tokens: &[String]) -> Option<&Self> {
        let Some((first, rest)) = tokens.split_first() else {
            return Some(self);
        };
        match self {
            Self::Object(members) => members.get(first)?.at(rest),
            Self::List(items) => items.get(pointer::index(first)?)?.at(rest),
            _ => None,
        }
    }

    /// Returns the member or item that a pointer's token names.
    pub(crate) fn part_mut(&mut self, token: &str) -> Option<&mut Self> {
        match self {
            Self::List(items) => items.get_mut(pointer::index(token)?),
            Self::Object(members) => members.get_mut(token),
            _ => None,
        }
    }

    /// Returns the tokens of the pointer to the first part that fulfils the predicate.
    #[must_use]
    pub fn find(&self, predicate: &impl Fn(&Self) -> bool) -> Option<Vec<String>> {
        self.find_some(1, predicate).pop()
    }

    /// Returns the tokens of the pointers to the first parts that fulfil the predicate.
    #[must_use]
    pub fn find_some(&self, limit: usize, predicate: &impl Fn(&Self) -> bool) -> Vec<Vec<String>> {
        if limit == 0 {
            return Vec::new();
        }
        if predicate(self) {
            return vec![Vec::new()];
        }
        let mut found = Vec::new();
        let mut search = |token: &dyn ToString, part: &Self| {
            for mut path in part.find_some(limit - found.len(), predicate) {
                path.insert(0, token.to_string());
                found.push(path);
            }
        };
        match self {
            Self::Object(members) => members.iter().for_each(|(key, member)| search(key, member)),
            Self::List(items) => {
                let items = items.iter().enumerate();
                items.for_each(|(index, item)| search(&index, item));
            }
            _ => {}
        }
        found
    }

    /// Removes the members that are null, for formats without null. Lists keep their items.
    pub fn remove_null_members(&mut self) {
        match self {
            Self::Object(members) => {
                members.retain(|_, member| *member != Self::Null);
                members.values_mut().for_each(Self::remove_null_members);
            }
            Self::List(items) => items.iter_mut().for_each(Self::remove_null_members),
            _ => {}
        }
    }

    /// Converts the value to JSON, for what knows no order and no dates: schemas, rules, templates.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        match self {
            Self::Null => serde_json::Value::Null,
            Self::Bool(value) => (*value).into(),
            Self::Number(number) => number.clone().into(),
            Self::String(text) => text.as_str().into(),
            Self::DateTime(date) => date.to_string().into(),
            Self::List(items) => items.iter().map(Self::to_json).collect(),
            Self::Object(members) => members
                .iter()
                .map(|(key, member)| (key.clone(), member.to_json()))
                .collect(),
        }
    }
}

impl From<serde_json::Value> for Value {
    fn from(value: serde_json::Value) -> Self {
        match value {
            serde_json::Value::Null => Self::Null,
            serde_json::Value::Bool(value) => Self::Bool(value),
            serde_json::Value::Number(number) => Self::Number(number),
            serde_json::Value::String(text) => Self::String(text),
            serde_json::Value::Array(items) => {
                Self::List(items.into_iter().map(Self::from).collect())
            }
            serde_json::Value::Object(map) => Self::Object(
                map.into_iter()
                    .map(|(key, member)| (key, Self::from(member)))
                    .collect(),
            ),
        }
    }
}

/// Keeps the order of keys. Dates are strings.
impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(number) => number.serialize(serializer),
            Self::String(text) => serializer.serialize_str(text),
            Self::DateTime(date) => serializer.collect_str(date),
            Self::List(items) => serializer.collect_seq(items),
            Self::Object(members) => serializer.collect_map(members),
        }
    }
}
