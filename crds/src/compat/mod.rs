//! The deprecated names of the oldest release. Objects may have them, and are read as if they had
//! the current ones. Nothing is written with them.

mod causes;
pub(crate) mod rejections;
pub(crate) mod schemas;

use std::{borrow::Cow, collections::BTreeMap};

use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use crate::{ClusterQuorumRef, Rollout, head::hex, names};

/// The deprecated annotations of Secrets, and their successors.
const ANNOTATIONS: [(&str, &str); 2] = [
    ("quorate.io/good", names::LAST_GOOD),
    ("quorate.io/population", names::ELIGIBLE_VOTERS),
];

/// Returns an annotation of a head, candidate or log entry, under its current name and in its
/// current form.
#[must_use]
pub fn annotation<'a>(all: &'a BTreeMap<String, String>, name: &str) -> Option<Cow<'a, str>> {
    let text = all.get(name).or_else(|| {
        let (old, _) = ANNOTATIONS.iter().find(|(_, new)| *new == name)?;
        all.get(*old)
    })?;
    let converted = (name == names::ROLLOUT).then(|| rollout_state(text));
    Some(converted.flatten().map_or(Cow::Borrowed(text), Cow::Owned))
}

/// Converts the JSON of a rollout state, if it has deprecated names.
fn rollout_state(text: &str) -> Option<String> {
    if !text.contains("\"refused\"") && !text.contains("\"ask\"") {
        return None;
    }
    let mut state: Map<String, Value> = serde_json::from_str(text).ok()?;
    rename(&mut state, "refused", "rolledBack");
    if let Some(Value::Object(rollout)) = state.get_mut("rollout") {
        if let Some(ask) = rollout.get_mut("ask").filter(|ask| **ask == "try") {
            *ask = "canaryStep".into();
        }
        rename(rollout, "ask", "mode");
        rename(rollout, "bornBy", "createdBefore");
    }
    serde_json::to_string(&state).ok()
}

/// Beside its successor, a deprecated field stays, and so counts as unknown.
fn rename(object: &mut Map<String, Value>, old: &str, new: &str) {
    if !object.contains_key(new)
        && let Some(value) = object.remove(old)
    {
        object.insert(new.to_owned(), value);
    }
}

/// Returns the plan that the oldest release recorded for these rules: a hash of their JSON, which
/// had the deprecated names.
#[must_use]
pub fn plan(rollout: &Rollout) -> String {
    // Strings and numbers: serializing them cannot fail.
    let text = serde_json::to_string(rollout).unwrap_or_default();
    let text = text
        .replace("\"bakeTime\":", "\"bake\":")
        .replace("\"progressDeadline\":", "\"deadline\":");
    hex(&Sha256::digest(text)[..8])
}

/// Returns the current name of a deprecated field of a config's spec.
#[must_use]
pub fn successor(field: &str) -> Option<&'static str> {
    let mut aliases = schemas::ALIASES.iter();
    let alias = aliases.find(|alias| {
        alias.kind == schemas::CONFIG && alias.parent.starts_with("spec") && alias.old == field
    });
    Some(alias?.new)
}

/// `clusterQuorumRef: {name: NAME}`, or `clusterSet: NAME`.
#[derive(Deserialize)]
#[serde(untagged, expecting = "the name of a ClusterQuorum")]
pub(crate) enum Reference {
    Object { name: String },
    Name(String),
}

impl From<Reference> for ClusterQuorumRef {
    fn from((Reference::Object { name } | Reference::Name(name)): Reference) -> Self {
        Self { name }
    }
}

/// Reads a reference in either form.
pub(crate) fn reference<'de, D: Deserializer<'de>>(from: D) -> Result<ClusterQuorumRef, D::Error> {
    Ok(Reference::deserialize(from)?.into())
}

/// Reads an optional reference in either form.
pub(crate) fn optional_reference<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<ClusterQuorumRef>, D::Error> {
    Ok(Option::<Reference>::deserialize(from)?.map(Into::into))
}

/// A message's `attemptsBeforeRedrive`. It needs more than an alias, because the API server adds
/// its default beside the deprecated `forgiven`.
pub(crate) mod redriven {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Fields {
        attempts_before_redrive: i64,
        #[serde(skip_serializing)]
        forgiven: i64,
    }

    #[allow(clippy::trivially_copy_pass_by_ref)] // Serde's signature.
    pub fn serialize<S: Serializer>(attempts: &i64, to: S) -> Result<S::Ok, S::Error> {
        let fields = Fields {
            attempts_before_redrive: *attempts,
            forgiven: 0,
        };
        fields.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
        let fields = Fields::deserialize(from)?;
        Ok(fields.attempts_before_redrive.max(fields.forgiven))
    }
}
