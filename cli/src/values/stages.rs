//! Sets the published, the tried and the written values of a config side by side. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use super::{catalog, explanation::Explanation};

/// A key whose value is not the same at all stages. A stage is absent if its value is not known, or
/// is from a Secret.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Divergence {
    pub key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<Known>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_trial: Option<Known>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written: Option<Known>,
    /// The object that has the written value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}

/// A value, or the knowledge that the key is not set.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Known {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

struct Stage {
    rows: BTreeMap<String, catalog::Row>,
    /// The keys that exist, although their values are not shown.
    unshown: BTreeSet<String>,
    has_unknown_parts: bool,
}

impl Stage {
    fn of(explanation: &Explanation) -> Self {
        let rows = catalog::rows(explanation).into_iter();
        let existing = explanation.keys.iter().filter(|key| !key.deleted);
        Self {
            rows: rows.map(|row| (row.key.clone(), row)).collect(),
            unshown: existing.map(|key| key.key.clone()).collect(),
            has_unknown_parts: !explanation.unknown.is_empty(),
        }
    }

    fn at(&self, key: &str) -> Option<Known> {
        let value = self.rows.get(key).map(|row| row.value.clone());
        let is_known = value.is_some() || !self.has_unknown_parts && !self.unshown.contains(key);
        is_known.then_some(Known { value })
    }
}

/// Returns the keys that are known to differ.
pub fn divergences(
    published: &Explanation,
    on_trial: Option<&Explanation>,
    written: Option<&Explanation>,
) -> Vec<Divergence> {
    let stages = [Some(published), on_trial, written].map(|stage| stage.map(Stage::of));
    let keys: BTreeSet<&String> = (stages.iter().flatten().flat_map(|of| of.rows.keys())).collect();
    let divergence = |key: &String| {
        let values = stages.each_ref().map(|stage| stage.as_ref()?.at(key));
        let mut known = values.iter().flatten();
        let first = known.next()?;
        known.find(|other| *other != first)?;
        let row = stages[2].as_ref().and_then(|written| written.rows.get(key));
        let [published, on_trial, written] = values;
        Some(Divergence {
            key: key.clone(),
            published,
            on_trial,
            written,
            origin: row.map(|row| row.origin.clone()),
        })
    };
    keys.into_iter().filter_map(divergence).collect()
}
