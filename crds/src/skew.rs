//! Finds what a newer version has written and this one does not know.
//! docs/adr/041-version-skew.md has the rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};

use crate::compat;

/// The fields whose content is the user's, and has no unknown fields.
const FREE_FORM: [&str; 2] = ["inline", "schema"];

/// The values that mean the same as an absent field.
const EMPTY: [&str; 3] = ["null", "false", "[]"];

/// Returns the path of a field of `stored` that was lost when it was parsed as `parsed`, such as
/// `.layers[0].vaultRef`. Compares texts, since trees of large configs take much memory.
#[must_use]
pub fn unknown_field(stored: &RawValue, parsed: &impl Serialize) -> Option<String> {
    lost(stored, &to_raw_value(parsed).ok()?)
}

fn lost<'a>(stored: &'a RawValue, kept: &'a RawValue) -> Option<String> {
    if stored.get().starts_with('[') {
        let items = |list: &'a RawValue| Vec::<&RawValue>::deserialize(list).ok();
        let mut pairs = items(stored)?.into_iter().zip(items(kept)?).enumerate();
        return pairs
            .find_map(|(index, (stored, kept))| Some(format!("[{index}]{}", lost(stored, kept)?)));
    }
    let fields = |object: &'a RawValue| BTreeMap::<String, &RawValue>::deserialize(object).ok();
    let kept = fields(kept)?;
    fields(stored)?.into_iter().find_map(|(name, stored)| {
        let rest = match kept.get(&name) {
            Some(_) if FREE_FORM.contains(&name.as_str()) => None,
            Some(kept) => lost(stored, kept),
            None if compat::successor(&name).is_some_and(|new| kept.contains_key(new)) => None,
            None => (!EMPTY.contains(&stored.get())).then(String::new),
        };
        Some(format!(".{name:.64}{}", rest?))
    })
}

/// Reads a list of a status without the items that have an unknown value.
pub(crate) fn known_items<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let items = Vec::<serde_json::Value>::deserialize(deserializer)?.into_iter();
    Ok(items.filter_map(|item| T::deserialize(item).ok()).collect())
}

/// Reads a field of a status as absent if it has an unknown value. The operator computes it anew.
pub(crate) fn if_known<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(serde_json::Value::deserialize(deserializer)?).ok())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::DistributedConfigSpec;

    fn unknown(spec: &Value) -> Option<String> {
        let parsed = DistributedConfigSpec::deserialize(spec).unwrap();
        unknown_field(&to_raw_value(spec).unwrap(), &parsed)
    }

    #[test]
    fn only_fields_that_parsing_loses_are_unknown() {
        let mut spec = json!({
            "layers": [{"name": "a", "inline": {"any": 1.0}}, {"name": "b", "secretRef": {"name": "s", "optional": false}}],
            "files": [], "suspend": false, "sharedWith": [], "access": {}, "pin": null,
            "selector": {"matchLabels": {}}, "freshness": {"maxAge": "90s"}
        });
        assert_eq!(unknown(&spec), None);
        for value in [json!({}), json!(0), json!(""), json!(true)] {
            spec["layers"][1]["secretRef"]["decrypt"] = value;
            assert_eq!(unknown(&spec).unwrap(), ".layers[1].secretRef.decrypt");
        }
    }
}
