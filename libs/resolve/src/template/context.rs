//! The merged value as templates see it. Its objects keep the order of their keys, and record when
//! a value from a Secret is read.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use indexmap::IndexMap;
use minijinja::{
    Value,
    value::{Enumerator, Object},
};

use crate::{Value as Document, tree::Tree};

/// The merged value, and whether a template has read a value from a Secret.
pub struct Context {
    value: Value,
    secret_read: Arc<AtomicBool>,
}

impl Context {
    pub fn new(tree: &Tree) -> Self {
        let secret_read = Arc::new(AtomicBool::new(false));
        Self {
            value: tracked(tree, &secret_read),
            secret_read,
        }
    }

    /// Returns the value for the next template, which has read nothing yet.
    pub fn begin(&self) -> Value {
        self.secret_read.store(false, Ordering::Relaxed);
        self.value.clone()
    }

    /// Whether the current template has read a value from a Secret.
    pub fn secret_read(&self) -> bool {
        self.secret_read.load(Ordering::Relaxed)
    }
}

/// An object that records when a Secret's value is read. Printing, comparing, iterating and all
/// filters use [`Object::get_value`], so no access is missed.
pub struct Tracked {
    members: IndexMap<Arc<str>, (Value, bool)>,
    has_secret_keys: bool,
    secret_read: Arc<AtomicBool>,
}

impl Tracked {
    fn keys(&self) -> impl Iterator<Item = &Arc<str>> {
        self.secret_read
            .fetch_or(self.has_secret_keys, Ordering::Relaxed);
        self.members.keys()
    }

    /// Returns the members without recording that they are read, to measure them.
    pub fn unrecorded(&self) -> impl Iterator<Item = &Value> {
        self.members.values().map(|(value, _)| value)
    }
}

impl fmt::Debug for Tracked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.keys()).finish()
    }
}

impl Object for Tracked {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let (value, secret) = self.members.get(key.as_str()?)?;
        if *secret {
            self.secret_read.store(true, Ordering::Relaxed);
        }
        Some(value.clone())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(self.keys().map(|key| Value::from(key.clone())).collect())
    }

    // Without this, `{% if db %}` would list the keys.
    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.members.len())
    }
}

fn tracked(tree: &Tree, secret_read: &Arc<AtomicBool>) -> Value {
    match tree {
        Tree::Object { own: Some(own), .. } if !tree.has_live_member() => tracked(own, secret_read),
        Tree::Object { .. } => {
            let members = tree.live_members().map(|(key, member)| {
                // An object without members may stand for its own value.
                let secret = !member.has_live_member() && member.secret();
                (Arc::from(key), (tracked(member, secret_read), secret))
            });
            Value::from_object(Tracked {
                members: members.collect(),
                has_secret_keys: tree
                    .live_members()
                    .any(|(_, member)| member.key().is_secret),
                secret_read: secret_read.clone(),
            })
        }
        Tree::Leaf { value, .. } => plain(value),
        Tree::Deleted { .. } => Value::UNDEFINED,
    }
}

fn plain(value: &Document) -> Value {
    match value {
        Document::Null => Value::from(()),
        Document::Bool(bool) => Value::from(*bool),
        Document::Number(number) => number
            .as_i64()
            .map(Value::from)
            .or_else(|| number.as_u64().map(Value::from))
            .or_else(|| number.as_f64().map(Value::from))
            .unwrap_or_default(),
        Document::String(text) => Value::from(text.as_str()),
        Document::DateTime(date) => Value::from(date.to_string()),
        Document::List(items) => items.iter().map(plain).collect(),
        Document::Object(members) => {
            let members = members.iter();
            Value::from_pairs(members.map(|(key, member)| (key.as_str(), plain(member))))
        }
    }
}
