//! Objects that are parsed one by one, so that an unreadable one hides no other.
//!
//! An API server stores more than these programs can parse, even in the metadata of built-in kinds:
//! the last day of the year 9999, or thousands of levels of nesting.

use std::{fmt, marker::PhantomData};

use kube::api::ObjectMeta;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error},
};
use serde_json::value::RawValue;

use crate::scanner::{FREE_FORM_DEPTH, Scanner};

/// The levels of nesting that are kept: more than a config may have, fewer than `serde_json` reads.
const MAX_DEPTH: usize = 100;

/// The highest [`Raw::weight`] of an object that is parsed.
pub const MAX_OBJECT_WEIGHT: usize = 16 << 20;

/// An object of kind `K` as JSON text. The field sets of `managedFields`, and values below 100
/// levels of nesting, are replaced by `null`.
#[derive(Clone)]
pub struct Raw<K> {
    identity: Box<ObjectMeta>,
    json: String,
    weight: usize,
    kind: PhantomData<fn() -> K>,
}

/// Why an object cannot be read. The parser's message is left out, since it quotes values.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The object weighs more than [`MAX_OBJECT_WEIGHT`].
    #[error("{0} would take more than {max} MiB of memory: make it smaller", max = MAX_OBJECT_WEIGHT >> 20)]
    TooLarge(String),
    /// The object is not of the expected form.
    #[error("{0} has a value that this version cannot read: correct or delete the object")]
    Malformed(String),
}

/// The fields that the API server sets or validates, and that are therefore always readable.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    generation: Option<i64>,
}

impl<K> Raw<K> {
    /// Takes the text of an object.
    ///
    /// # Errors
    /// The text is not a JSON object with metadata.
    pub fn new(json: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Object {
            metadata: Identity,
        }
        let (json, weight) = prune(json);
        let Object { metadata } = serde_json::from_str(&json)?;
        Ok(Self {
            identity: Box::new(ObjectMeta {
                name: metadata.name,
                namespace: metadata.namespace,
                uid: metadata.uid,
                resource_version: metadata.resource_version,
                generation: metadata.generation,
                ..ObjectMeta::default()
            }),
            json,
            weight,
            kind: PhantomData,
        })
    }

    /// Returns name, namespace, uid, resourceVersion and generation, even of an unreadable object.
    #[must_use]
    pub fn identity(&self) -> &ObjectMeta {
        &self.identity
    }

    /// Returns an estimate of the bytes that the parsed object takes.
    #[must_use]
    pub const fn weight(&self) -> usize {
        self.weight
    }

    /// Returns the text, to parse a part of it.
    #[must_use]
    pub fn json(&self) -> &str {
        &self.json
    }

    /// Parses the object.
    ///
    /// # Errors
    /// See [`Unreadable`].
    pub fn parse(&self) -> Result<K, Unreadable>
    where
        K: DeserializeOwned,
    {
        if self.weight > MAX_OBJECT_WEIGHT {
            return Err(Unreadable::TooLarge(self.to_string()));
        }
        serde_json::from_str(&self.json).map_err(|_| Unreadable::Malformed(self.to_string()))
    }
}

/// Returns what a part of an object's JSON adds to [`Raw::weight`].
#[must_use]
pub fn weight_of(json: &str) -> usize {
    prune(json).1
}

/// Writes `NAMESPACE/NAME`.
impl<K> fmt::Display for Raw<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(namespace) = &self.identity.namespace {
            write!(f, "{namespace}/")?;
        }
        f.write_str(self.identity.name.as_deref().unwrap_or_default())
    }
}

impl<'de, K> Deserialize<'de> for Raw<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(Box::<RawValue>::deserialize(deserializer)?.get()).map_err(D::Error::custom)
    }
}

/// Returns the text without what is nested too deep, and its weight.
fn prune(json: &str) -> (String, usize) {
    let (mut scanner, mut rest) = (Scanner::default(), json.as_bytes());
    let (mut kept, mut from, mut weight_at_cut) = (String::new(), 0, 0);
    let mut max_depth = MAX_DEPTH;
    while let Some(bracket) = scanner.next_bracket(&mut rest) {
        let at = json.len() - rest.len() - 1;
        match (matches!(bracket, b'{' | b'['), scanner.depth) {
            (true, 2) if json[..at].ends_with(r#""metadata":"#) => max_depth = FREE_FORM_DEPTH - 1,
            (true, 2) => max_depth = MAX_DEPTH,
            (true, depth) if depth == max_depth + 1 => {
                kept.extend([&json[from..at], "null"]);
                weight_at_cut = scanner.weight;
            }
            (false, depth) if depth == max_depth => {
                from = at + 1;
                scanner.weight = weight_at_cut;
            }
            _ => {}
        }
    }
    (kept + &json[from..], scanner.weight)
}
