//! Keys with dots. `a.b` is the key `b` in the object `a`, and `a[0]` the first item of the list
//! `a`. [`split`] and [`join`] are exact inverses, so a key is written back as it was.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use crate::{
    flat::Part,
    limits::MAX_DEPTH,
    pointer,
    tree::{KeyTraits, Origin, Tree},
    value::Value,
};

/// Splits a key at its dots and indexes. Indexes with leading zeros are a part of the key, and so
/// are dots in brackets, as in Spring Boot's `limits[a.b]`.
#[must_use]
pub fn split(key: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let (mut is_in_brackets, mut unclosed) = (false, key.matches(']').count());
    let is_separator = |c| {
        match c {
            '[' => is_in_brackets = unclosed > 0,
            ']' => (is_in_brackets, unclosed) = (false, unclosed - 1),
            _ => {}
        }
        c == '.' && !is_in_brackets
    };
    for mut name in key.split(is_separator) {
        let start = parts.len();
        while let Some((before, index)) = split_index(name) {
            parts.push(Part::Index(index));
            name = before;
        }
        parts.push(Part::Key(name));
        parts[start..].reverse();
    }
    parts
}

fn split_index(name: &str) -> Option<(&str, usize)> {
    let (before, index) = name.strip_suffix(']')?.rsplit_once('[')?;
    Some((before, pointer::index(index)?))
}

/// Joins the parts of a key.
#[must_use]
pub fn join(parts: &[Part<'_>]) -> String {
    let mut key = String::new();
    for (position, part) in parts.iter().enumerate() {
        match part {
            Part::Key(name) => {
                if position > 0 {
                    key.push('.');
                }
                key.push_str(name);
            }
            Part::Index(index) => key.push_str(&format!("[{index}]")),
        }
    }
    key
}

/// Splits a key into the tokens of a pointer.
pub(crate) fn tokens(key: &str) -> Vec<String> {
    split(key)
        .into_iter()
        .map(|part| match part {
            Part::Key(name) => name.to_owned(),
            Part::Index(index) => index.to_string(),
        })
        .collect()
}

/// Why keys with dots do not form a value, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyError {
    /// The pointer's tokens, the last one first.
    way_up: Vec<String>,
    /// The problem.
    pub kind: KeyErrorKind,
}

/// A problem of keys with dots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyErrorKind {
    /// An index without the one before it.
    #[error(
        "the list has no item {0}, but a later one; keys with brackets replace a whole list, so number \
         its items from 0 without gaps, or change one item of an earlier list by a key such as \
         hosts.1.port, or keep the keys as they are by `keys: Literal` in the layer"
    )]
    Gap(usize),
    /// The keys ask for two kinds of value.
    #[error(
        "its keys ask for two kinds of value, such as a list and an object; keep the keys as they \
         are by `keys: Literal` in the layer"
    )]
    Mixed,
    /// Two keys for one value, such as `a.b` and `b` in `a`.
    #[error("two keys give this value; remove one")]
    Twice,
    /// Too many levels.
    #[error("it is nested deeper than {} levels", MAX_DEPTH)]
    Depth,
}

impl KeyError {
    fn new(kind: KeyErrorKind) -> Self {
        Self {
            way_up: Vec::new(),
            kind,
        }
    }

    fn below(mut self, token: String) -> Self {
        self.way_up.push(token);
        self
    }

    /// The tokens of the pointer to what is wrong.
    pub fn path(&self) -> Vec<String> {
        self.way_up.iter().rev().cloned().collect()
    }
}

/// Creates a patch from a document, whose keys are split at their dots. It may have `depth` levels.
pub(crate) fn nested_patch(
    document: Value,
    origin: Origin,
    depth: usize,
) -> Result<Tree, KeyError> {
    let mut root = Slot::default();
    root.put(document, depth)?;
    root.into_patch(origin)
}

/// A value while keys are put into it.
#[derive(Default)]
struct Slot {
    /// Whether the document has an object here, and not only a step of a key.
    is_written: bool,
    own: Option<Value>,
    members: IndexMap<String, Slot>,
    items: BTreeMap<usize, Slot>,
}

impl Slot {
    fn put(&mut self, value: Value, depth: usize) -> Result<(), KeyError> {
        let value = match value {
            Value::Object(members) => {
                self.is_written = true;
                return members
                    .into_iter()
                    .try_for_each(|(key, member)| self.put_member(&key, member, depth));
            }
            Value::List(items) => Value::List(
                items
                    .into_iter()
                    .enumerate()
                    .map(|(index, item)| {
                        let mut slot = Self::default();
                        slot.put(item, less(depth, 1)?)
                            .and_then(|()| slot.into_value())
                            .map_err(|error| error.below(index.to_string()))
                    })
                    .collect::<Result<_, _>>()?,
            ),
            scalar => scalar,
        };
        match self.own.replace(value) {
            None => Ok(()),
            Some(_) => Err(KeyError::new(KeyErrorKind::Twice)),
        }
    }

    fn put_member(&mut self, key: &str, member: Value, depth: usize) -> Result<(), KeyError> {
        let parts = split(key);
        // Slots are dropped recursively, so too many levels must never be built.
        let depth = less(depth, parts.len()).map_err(|error| {
            let way_up = parts.iter().take(depth + 1).rev();
            way_up.map(ToString::to_string).fold(error, KeyError::below)
        })?;
        let mut slot = self;
        for part in &parts {
            slot = match part {
                Part::Key(name) => slot.members.entry((*name).to_owned()).or_default(),
                Part::Index(index) => slot.items.entry(*index).or_default(),
            };
        }
        slot.put(member, depth)
            .map_err(|error| tokens(key).into_iter().rev().fold(error, KeyError::below))
    }

    fn into_patch(self, origin: Origin) -> Result<Tree, KeyError> {
        let has_members = !self.members.is_empty();
        let own = match self.own {
            None if has_members && self.items.is_empty() => None,
            Some(own) if has_members && self.items.is_empty() => {
                if !own.is_scalar() || own == Value::Null {
                    return Err(KeyError::new(KeyErrorKind::Mixed));
                }
                Some(Tree::patch(own, origin))
            }
            own => return Ok(Tree::patch(Self { own, ..self }.into_value()?, origin)),
        };
        let members = self
            .members
            .into_iter()
            .map(|(key, slot)| match slot.into_patch(origin) {
                Ok(patch) => Ok((key, patch)),
                Err(error) => Err(error.below(key)),
            })
            .collect::<Result<_, _>>()?;
        Ok(Tree::Object {
            members,
            own: own.map(Box::new),
            key: KeyTraits {
                is_step: !self.is_written,
                ..origin.key()
            },
            layers: vec![origin.layer],
        })
    }

    /// Returns the value of an item, which cannot have a value beside its members.
    fn into_value(self) -> Result<Value, KeyError> {
        match (self.own, self.members.is_empty(), self.items.is_empty()) {
            (Some(own), true, true) => Ok(own),
            (None, _, true) => self
                .members
                .into_iter()
                .map(|(key, slot)| match slot.into_value() {
                    Ok(value) => Ok((key, value)),
                    Err(error) => Err(error.below(key)),
                })
                .collect::<Result<_, _>>()
                .map(Value::Object),
            (None, true, false) => self
                .items
                .into_iter()
                .enumerate()
                .map(|(expected, (index, slot))| {
                    if index > expected {
                        return Err(KeyError::new(KeyErrorKind::Gap(expected)));
                    }
                    slot.into_value()
                        .map_err(|error| error.below(index.to_string()))
                })
                .collect::<Result<_, _>>()
                .map(Value::List),
            _ => Err(KeyError::new(KeyErrorKind::Mixed)),
        }
    }
}

/// Returns the levels that remain below so many more.
fn less(depth: usize, levels: usize) -> Result<usize, KeyError> {
    depth
        .checked_sub(levels)
        .ok_or_else(|| KeyError::new(KeyErrorKind::Depth))
}
