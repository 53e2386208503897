//! A value that knows for each leaf which layer gave it, which layers that overrode, and whether it
//! came from a Secret. Trees merge as in RFC 7396, and keep the order of keys: that of the first
//! layer, then the new keys of later ones.
//!
//! Properties documents have no tree: `a` and `a.b` are two keys. An object may therefore have an
//! own value beside its members.

mod key;
mod spelling;

use std::borrow::Cow;

use indexmap::{IndexMap, map::Entry};

use crate::{pointer, value::Value, yaml::Spelling};

pub use key::{Dots, KeyTraits};

/// Layers by index, newest first: the winner, then those it overrode. Indexes follow the order of
/// precedence, so the list is descending.
pub type Layers = Vec<u16>;

/// A value or a part of one. Objects are merged; scalars and lists are leaves.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    /// An object.
    Object {
        /// The members by key, deleted ones included.
        members: IndexMap<String, Tree>,
        /// The value beside the members, which is a scalar leaf.
        own: Option<Box<Tree>>,
        /// The traits of the key that leads here.
        key: KeyTraits,
        /// The layers that gave an object or overrode something here. They matter for an empty
        /// object, which counts as a leaf.
        layers: Layers,
    },
    /// A scalar or a list.
    Leaf {
        /// The value.
        value: Value,
        /// How its layer has written the value.
        spelling: Option<Box<Spelling>>,
        /// Whether the value came from a Secret.
        secret: bool,
        /// The traits of the key that leads here.
        key: KeyTraits,
        /// The layer that gave the value, and those it overrode.
        layers: Layers,
    },
    /// In a patch, a deletion. In a merged value, the trace of one.
    Deleted {
        /// The layer that deleted the value, and those it overrode.
        layers: Layers,
        /// Whether the key that leads here is [secret](KeyTraits::is_secret).
        has_secret_key: bool,
    },
}

/// The layer that a patch comes from.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// The index of the layer.
    pub layer: u16,
    /// Whether the layer is a Secret.
    pub secret: bool,
    /// Whether the layer's document has flat keys.
    pub is_flat: bool,
    /// Whether nulls are values. Otherwise, they delete.
    pub keeps_nulls: bool,
}

impl Origin {
    /// Returns the traits of the keys in the layer's document.
    pub(crate) fn key(self) -> KeyTraits {
        KeyTraits {
            is_flat: self.is_flat,
            ..KeyTraits::default()
        }
    }
}

/// A value and keys below it stand side by side, which formats with nesting cannot represent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{pointer} has both a value and keys below it")]
pub struct ValueBesideKeys {
    /// The pointer of the object with an own value.
    pub pointer: String,
}

impl Tree {
    /// Returns an empty object that no layer gave.
    #[must_use]
    pub fn empty() -> Self {
        Self::object(IndexMap::new(), Layers::new(), KeyTraits::default())
    }

    fn object(members: IndexMap<String, Self>, layers: Layers, key: KeyTraits) -> Self {
        Self::Object {
            members,
            own: None,
            key,
            layers,
        }
    }

    /// Creates a patch from a layer's document. Nulls in objects delete, unless they are values.
    #[must_use]
    pub fn patch(value: Value, origin: Origin) -> Self {
        let layers = vec![origin.layer];
        match value {
            Value::Null if !origin.keeps_nulls => Self::Deleted {
                layers,
                has_secret_key: false,
            },
            Value::Object(members) => {
                let members = members
                    .into_iter()
                    .map(|(key, value)| (key, Self::patch(value, origin)))
                    .collect();
                Self::object(members, layers, origin.key())
            }
            value => Self::Leaf {
                value,
                spelling: None,
                secret: origin.secret,
                key: origin.key(),
                layers,
            },
        }
    }

    /// Marks the keys of an object as names of variables.
    pub(crate) fn mark_variables(&mut self) {
        if let Self::Object { members, .. } = self {
            for member in members.values_mut() {
                if let Self::Object { key, .. } | Self::Leaf { key, .. } = member {
                    key.is_variable = true;
                }
            }
        }
    }

    /// Marks all values as being written in a syntax.
    pub(crate) fn mark_verbatim(&mut self, syntax: crate::Syntax) {
        match self {
            Self::Object { members, .. } => members
                .values_mut()
                .for_each(|member| member.mark_verbatim(syntax)),
            Self::Leaf { key, .. } => key.verbatim = Some(syntax),
            Self::Deleted { .. } => {}
        }
    }

    /// Changes the traits of the key that leads here.
    pub(crate) fn change_key(&mut self, change: impl FnOnce(&mut KeyTraits)) {
        if let Self::Object { key, .. } | Self::Leaf { key, .. } = self {
            change(key);
        }
    }

    /// Marks the dots in all keys as parts of their names.
    pub(crate) fn mark_literal(&mut self) {
        if let Self::Object { members, .. } = self {
            for member in members.values_mut() {
                member.change_key(|key| key.dots = Dots::Literal);
                member.mark_literal();
            }
        }
    }

    /// Returns the part that these keys lead to, even a deleted one.
    pub(crate) fn part_mut(&mut self, path: &[String]) -> Option<&mut Self> {
        path.iter().try_fold(self, |part, name| match part {
            Self::Object { members, .. } => members.get_mut(name),
            _ => None,
        })
    }

    /// Returns the leaf that a pointer's tokens lead to or into, and the tokens that are left.
    pub(crate) fn leaf_mut<'p>(
        &mut self,
        tokens: &'p [String],
    ) -> Option<(&mut Self, &'p [String])> {
        if matches!(self, Self::Leaf { .. }) {
            return Some((self, tokens));
        }
        match (self, tokens) {
            (Self::Object { members, own, .. }, [first, rest @ ..]) => members
                .get_mut(first)
                .or(own.as_deref_mut().filter(|_| first.is_empty()))?
                .leaf_mut(rest),
            (Self::Object { own: Some(own), .. }, []) => Some((own, tokens)),
            _ => None,
        }
    }

    /// Moves the patch below `tokens`.
    #[must_use]
    pub fn nested_at(self, tokens: &[String], layer: u16) -> Self {
        let key = KeyTraits {
            is_step: true,
            ..self.key()
        };
        tokens.iter().rev().fold(self, |inner, token| {
            Self::object(
                IndexMap::from([(token.clone(), inner)]),
                Layers::from([layer]),
                key,
            )
        })
    }

    /// Returns the value with shifted layer indexes, and without traces of deletions.
    #[must_use]
    pub fn with_layer_offset(&self, offset: u16) -> Self {
        let mut shifted = self.clone();
        shifted.shift_layers(offset);
        shifted
    }

    fn shift_layers(&mut self, offset: u16) {
        self.change_key(|key| key.is_step = false);
        let (Self::Object { layers, .. }
        | Self::Leaf { layers, .. }
        | Self::Deleted { layers, .. }) = self;
        for layer in layers {
            *layer += offset;
        }
        if let Self::Object { members, own, .. } = self {
            members.retain(|_, member| !member.is_deleted());
            members
                .values_mut()
                .chain(own.as_deref_mut())
                .for_each(|part| part.shift_layers(offset));
        }
    }

    /// Merges a newer patch over this value (RFC 7396, section 2). Flat documents merge key by key
    /// instead: neither the value of `a` nor that of `a.b` replaces the other.
    pub fn merge(&mut self, patch: Self) {
        let both_flat = self.key().is_flat && patch.key().is_flat;
        match (self, patch) {
            (
                Self::Object {
                    members,
                    own,
                    key,
                    layers,
                },
                Self::Object {
                    members: newer_members,
                    own: newer_own,
                    key: newer_key,
                    layers: newer_layers,
                },
            ) => {
                *key |= newer_key;
                merge_layers(layers, &newer_layers);
                if let Some(newer) = newer_own {
                    merge_own(own, *newer);
                }
                merge_members(members, newer_members);
            }
            (Self::Object { own, key, .. }, newer)
                if newer.is_scalar() && (own.is_some() || both_flat) =>
            {
                *key |= newer.key();
                merge_own(own, newer);
            }
            (older, mut newer) if both_flat && older.is_scalar() && newer.is_object() => {
                newer.settle(&[]);
                let value = std::mem::replace(older, newer);
                if let Self::Object { own, key, .. } = older {
                    *key |= value.key();
                    let newer_own = own.replace(Box::new(value));
                    if let Some(newer) = newer_own {
                        merge_own(own, *newer);
                    }
                }
            }
            (older, newer) => older.replace(newer),
        }
    }

    /// Replaces the value, whatever it is, by a newer one.
    fn replace(&mut self, mut newer: Self) {
        let mut overridden = Layers::new();
        self.collect_layers(&mut overridden);
        let older_key = self.key();
        match &mut newer {
            Self::Deleted {
                layers,
                has_secret_key,
            } => {
                *has_secret_key &= older_key.is_secret;
                merge_layers(layers, &overridden);
            }
            Self::Object { key, .. } | Self::Leaf { key, .. } => {
                *key |= older_key;
                key.style = older_key.style.or(key.style);
                newer.settle(&overridden);
            }
        }
        *self = newer;
    }

    /// Turns a patch into a value where no object was, so that there is nothing to delete. Every
    /// leaf overrides what was here before. Returns whether anything is left.
    fn settle(&mut self, overridden: &[u16]) -> bool {
        match self {
            Self::Deleted { .. } => return false,
            Self::Leaf { layers, .. } => merge_layers(layers, overridden),
            Self::Object {
                members,
                own,
                layers,
                ..
            } => {
                merge_layers(layers, overridden);
                if let Some(own) = own {
                    own.settle(overridden);
                }
                members.retain(|_, member| member.settle(overridden));
            }
        }
        true
    }

    fn collect_layers(&self, all: &mut Layers) {
        merge_layers(all, self.layers());
        if let Self::Object { members, own, .. } = self {
            for part in members.values().chain(own.as_deref()) {
                part.collect_layers(all);
            }
        }
    }

    /// Returns the plain value; null for a deleted one.
    ///
    /// # Errors
    /// When an object has an own value beside its members.
    pub fn value(&self) -> Result<Value, ValueBesideKeys> {
        self.plain_value().map_err(|way_up| ValueBesideKeys {
            pointer: pointer::of(way_up.iter().rev()),
        })
    }

    /// Returns the value, or the keys from the object with an own value up to this one.
    fn plain_value(&self) -> Result<Value, Vec<&str>> {
        match self {
            Self::Deleted { .. } => Ok(Value::Null),
            Self::Leaf { value, .. } => Ok(value.clone()),
            Self::Object { own: Some(_), .. } if self.has_live_member() => Err(Vec::new()),
            Self::Object { own: Some(own), .. } => own.plain_value(),
            Self::Object { members, .. } => {
                let mut values = IndexMap::with_capacity(members.len());
                for (key, member) in members.iter().filter(|(_, member)| !member.is_deleted()) {
                    let value = member.plain_value().map_err(|mut way_up| {
                        way_up.push(key);
                        way_up
                    })?;
                    values.insert(key.clone(), value);
                }
                Ok(Value::Object(values))
            }
        }
    }

    /// Converts the value to JSON, for schemas and rules. An own value beside members has the empty
    /// key.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        match self {
            Self::Deleted { .. } => serde_json::Value::Null,
            Self::Leaf { value, .. } => value.to_json(),
            Self::Object { own: Some(own), .. } if !self.has_live_member() => own.to_json(),
            Self::Object { .. } => self
                .live_members()
                .map(|(key, member)| (key.to_owned(), member.to_json()))
                .collect(),
        }
    }

    /// The members of an object that are not deleted. An own value comes first, with the empty key.
    pub fn live_members(&self) -> impl Iterator<Item = (&str, &Self)> {
        let (members, own) = match self {
            Self::Object { members, own, .. } => (Some(members), own.as_deref()),
            _ => (None, None),
        };
        let members = members
            .into_iter()
            .flatten()
            .filter(|(_, member)| !member.is_deleted());
        own.map(|own| ("", own))
            .into_iter()
            .chain(members.map(|(key, member)| (key.as_str(), member)))
    }

    /// Whether an object has a member that is not deleted. Without one, its own value is its value.
    #[must_use]
    pub fn has_live_member(&self) -> bool {
        match self {
            Self::Object { members, .. } => members.values().any(|member| !member.is_deleted()),
            _ => false,
        }
    }

    /// Returns the member of an object. The empty key leads to an own value.
    #[must_use]
    pub fn member(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Object { members, own, .. } => members
                .get(key)
                .filter(|member| !member.is_deleted())
                .or_else(|| own.as_deref().filter(|_| key.is_empty())),
            _ => None,
        }
    }

    /// Returns the part at a pointer's tokens, which may lead into lists.
    #[must_use]
    pub fn at(&self, tokens: &[String]) -> Option<Cow<'_, Self>> {
        match (self, tokens.split_first()) {
            (Self::Deleted { .. }, _) => None,
            (_, None) => Some(Cow::Borrowed(self)),
            (Self::Object { .. }, Some((first, rest))) => self.member(first)?.at(rest),
            (
                Self::Leaf {
                    value,
                    spelling,
                    secret,
                    layers,
                    ..
                },
                Some(_),
            ) => Some(Cow::Owned(Self::Leaf {
                value: value.at(tokens)?.clone(),
                spelling: (spelling.as_ref()).map(|all| Box::new(all.at(tokens).clone())),
                secret: *secret,
                key: KeyTraits::default(),
                layers: layers.clone(),
            })),
        }
    }

    /// Returns the part at a pointer's tokens. If they lead into a list or nowhere, returns the
    /// last part on the way.
    #[must_use]
    pub fn nearest(&self, tokens: &[String]) -> &Self {
        match tokens
            .split_first()
            .and_then(|(first, rest)| Some((self.member(first)?, rest)))
        {
            Some((member, rest)) => member.nearest(rest),
            None => self,
        }
    }

    /// Whether any leaf, or any key below this part, came from a Secret.
    #[must_use]
    pub fn secret(&self) -> bool {
        match self {
            Self::Object { .. } => self
                .live_members()
                .any(|(_, member)| member.key().is_secret || member.secret()),
            Self::Leaf { secret, .. } => *secret,
            Self::Deleted { .. } => false,
        }
    }

    /// Calls `visit` with each leaf, empty object and deleted value, and its pointer. An own value
    /// has the pointer of its object. Secret keys are replaced by their place.
    pub fn visit_leaves<'t>(&'t self, visit: &mut impl FnMut(&str, &'t Self)) {
        self.visit_below(&mut String::new(), visit);
    }

    fn visit_below<'t>(&'t self, at: &mut String, visit: &mut impl FnMut(&str, &'t Self)) {
        let Self::Object { members, own, .. } = self else {
            return visit(at, self);
        };
        match own {
            Some(own) => visit(at, own),
            None if !self.has_live_member() => visit(at, self),
            None => {}
        }
        for (index, (key, member)) in members.iter().enumerate() {
            let length = at.len();
            pointer::push(at, member.key_label(index).as_ref().unwrap_or(key));
            member.visit_below(at, visit);
            at.truncate(length);
        }
    }

    /// The layers of this part, newest first.
    #[must_use]
    pub fn layers(&self) -> &[u16] {
        let (Self::Object { layers, .. }
        | Self::Leaf { layers, .. }
        | Self::Deleted { layers, .. }) = self;
        layers
    }

    /// The traits of the key that leads here.
    #[must_use]
    pub fn key(&self) -> KeyTraits {
        match self {
            Self::Object { key, .. } | Self::Leaf { key, .. } => *key,
            Self::Deleted { has_secret_key, .. } => KeyTraits {
                is_secret: *has_secret_key,
                ..KeyTraits::default()
            },
        }
    }

    /// Whether keys can stand below this value in a flat document.
    pub(crate) fn is_scalar(&self) -> bool {
        matches!(self, Self::Leaf { value, .. } if value.is_scalar() && *value != Value::Null)
    }

    pub(crate) fn is_object(&self) -> bool {
        matches!(self, Self::Object { .. })
    }

    fn is_deleted(&self) -> bool {
        matches!(self, Self::Deleted { .. })
    }
}

fn merge_own(own: &mut Option<Box<Tree>>, newer: Tree) {
    match own {
        Some(own) => own.replace(newer),
        None => *own = Some(Box::new(newer)),
    }
}

fn merge_members(members: &mut IndexMap<String, Tree>, mut newer: IndexMap<String, Tree>) {
    if members.is_empty() {
        newer.retain(|_, member| member.settle(&[]));
        *members = newer;
        return;
    }
    for (key, mut newer) in newer {
        match members.entry(key) {
            Entry::Occupied(mut member) => member.get_mut().merge(newer),
            Entry::Vacant(vacant) => {
                if newer.settle(&[]) {
                    vacant.insert(newer);
                }
            }
        }
    }
}

/// Adds layers to a descending list, which stays descending.
fn merge_layers(layers: &mut Layers, more: &[u16]) {
    if more.iter().all(|index| layers.contains(index)) {
        return;
    }
    layers.extend_from_slice(more);
    layers.sort_unstable_by(|a, b| b.cmp(a));
    layers.dedup();
}
