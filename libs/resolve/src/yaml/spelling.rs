//! How a YAML document has written its keys and scalars.
//!
//! Readers tell `404` from `"404"` and `${PORT}` from `"${PORT}"`, and some read `1.360` as text.
//! So a YAML file gets each scalar as its YAML layer had it. Schemas, rules and templates see only
//! the value. A string that was given a type keeps its text here too.

use std::collections::BTreeMap;

use super::{
    Kind, Node,
    scalar::{Schema, only_in_11},
};
use crate::Value;

/// How a scalar is marked off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Without quotes.
    Plain,
    /// In single quotes.
    Single,
    /// In double quotes.
    Double,
    /// As a block, after `|` or `>`.
    Block,
}

/// How a scalar was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Written {
    /// As this text, without quotes.
    Plain(Box<str>),
    /// As a string in this style.
    Marked(Style),
    /// Not at all, as after `batch:`.
    Omitted,
    /// Not at all, in a document for Spring Boot, which reads that as an empty string.
    OmittedText,
    /// As this string, which has taken the type of an earlier value or of the schema.
    Converted(Box<str>),
    /// As this string, which is a boolean only because some layer of text has `true` or `false`.
    Guessed(Box<str>),
}

impl Written {
    /// The string that the value was made from.
    pub(crate) fn original(&self) -> Option<&str> {
        match self {
            Self::Converted(text) | Self::Guessed(text) => Some(text),
            _ => None,
        }
    }

    /// Whether nothing was written.
    #[must_use]
    pub const fn is_omitted(&self) -> bool {
        matches!(self, Self::Omitted | Self::OmittedText)
    }

    /// The text without quotes, if it still stands for this value.
    pub(crate) fn plain_for(&self, value: &Value) -> Option<&str> {
        let Self::Plain(text) = self else {
            return None;
        };
        let is_same = match (Schema::Core12.resolve(text).ok()?, value) {
            (None, Value::String(string)) => **text == **string,
            (Some(Kind::Null), Value::Null) => true,
            (Some(Kind::Bool(read)), Value::Bool(value)) => read == *value,
            (Some(Kind::Number(read)), Value::Number(value)) => read == *value,
            _ => false,
        };
        is_same.then_some(text)
    }

    /// The boolean or number that only YAML 1.1 sees here, as in `off` or `1_000`.
    pub(crate) fn in_yaml_11(&self) -> Option<Value> {
        let Self::Plain(text) = self else {
            return None;
        };
        match only_in_11(text)? {
            Kind::Bool(value) => Some(Value::Bool(value)),
            Kind::Number(number) => Some(Value::Number(number)),
            _ => None,
        }
    }
}

/// The spelling of a value and of its parts. The default leaves every choice to the writer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spelling {
    /// The style of the key that leads here.
    pub key: Option<Style>,
    /// How a scalar was written.
    pub scalar: Option<Written>,
    /// The members and items, by the tokens of their pointers.
    pub parts: BTreeMap<String, Spelling>,
}

static NONE: Spelling = Spelling {
    key: None,
    scalar: None,
    parts: BTreeMap::new(),
};

impl Spelling {
    /// Returns the spelling that leaves every choice to the writer.
    #[must_use]
    pub fn none() -> &'static Self {
        &NONE
    }

    /// Takes the spelling out of a document.
    pub(super) fn take(node: &mut Node) -> Self {
        let mut spelling = Self {
            scalar: node.written.take(),
            ..Self::default()
        };
        match &mut node.kind {
            Kind::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    spelling.add(&index, Self::take(item));
                }
            }
            Kind::Map(entries) => {
                for entry in entries {
                    let mut part = Self::take(&mut entry.node);
                    part.key = entry.style;
                    spelling.add(&entry.key, part);
                }
            }
            _ => {}
        }
        spelling
    }

    /// Adds the spelling of a member or item, if it says anything.
    pub(crate) fn add(&mut self, token: &impl ToString, part: Self) {
        if part != NONE {
            self.parts.insert(token.to_string(), part);
        }
    }

    /// Returns the spelling of a member or item.
    #[must_use]
    pub fn part(&self, token: &str) -> &Self {
        self.parts.get(token).unwrap_or(&NONE)
    }

    /// Returns the spelling at a pointer's tokens.
    #[must_use]
    pub fn at(&self, tokens: &[String]) -> &Self {
        tokens.iter().fold(self, |outer, token| outer.part(token))
    }

    /// Returns the spelling at a pointer's tokens, to change it.
    pub(crate) fn at_mut(&mut self, tokens: &[String]) -> &mut Self {
        tokens.iter().fold(self, |outer, token| {
            outer.parts.entry(token.clone()).or_default()
        })
    }

    /// The digits of a number that was made from a string, in the syntax of JSON.
    pub(crate) fn digits(&self) -> Option<&str> {
        self.scalar.as_ref()?.original().map(str::trim)
    }

    /// Turns each part of a value that was made from a string into that string again.
    pub(crate) fn restore_strings(&self, value: &mut Value) {
        if let Some(text) = self.scalar.as_ref().and_then(Written::original) {
            *value = Value::String(text.to_owned());
        }
        for (token, spelling) in &self.parts {
            if let Some(part) = value.part_mut(token) {
                spelling.restore_strings(part);
            }
        }
    }

    /// Whether a part of the value is a string that YAML 1.1 reads as a boolean or a number.
    pub(crate) fn has_word_in(&self, value: &Value) -> bool {
        let is_word = |written: &Written| {
            written.plain_for(value).is_some() && written.in_yaml_11().is_some()
        };
        let has_one = |(token, part): (&String, &Self)| {
            (value.at(std::slice::from_ref(token))).is_some_and(|value| part.has_word_in(value))
        };
        self.scalar.as_ref().is_some_and(is_word) || self.parts.iter().any(has_one)
    }

    /// Forgets all but which keys have no value.
    pub(crate) fn keep_only_omissions(&mut self) {
        self.key = None;
        self.scalar.take_if(|written| !written.is_omitted());
        self.parts.values_mut().for_each(Self::keep_only_omissions);
    }

    /// Notes that each key without a value stands for an empty string.
    pub(crate) fn read_omitted_as_text(&mut self) {
        if self.scalar == Some(Written::Omitted) {
            self.scalar = Some(Written::OmittedText);
        }
        self.parts.values_mut().for_each(Self::read_omitted_as_text);
    }
}
