//! The checks that a cluster has applied to its proposal. A cluster with the same ones need not
//! repeat them, and often could not, because files need not show the value that they were made of.
//! Pure.

use quorate_crds::{Agreed, DistributedConfigSpec, head::hex};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// The entry of [`Agreed::layers`] that has the checks. No member can have this name.
const KEY: &str = "/checks";

/// Digests of the parts of `spec.validation`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checks {
    /// That of the schema and the rules.
    pub value: String,
    /// That of the transition rules, if they applied.
    pub transitions: String,
}

impl Checks {
    /// The checks of a config. Transition rules apply only to a change of published files.
    #[must_use]
    pub fn of(spec: &DistributedConfigSpec, is_published: bool) -> Self {
        let own = spec.validation.clone().unwrap_or_default();
        let digest = |part: Value| hex(&Sha256::digest(part.to_string())[..16]);
        let transitions = (is_published && spec.pin.is_none()).then_some(own.transitions);
        Self {
            value: digest(json!([own.schema, own.rules])),
            transitions: digest(json!(transitions.unwrap_or_default())),
        }
    }

    /// Records that the last decision has passed these checks.
    pub(super) fn record(&self, agreed: &mut Agreed) {
        let Self { value, transitions } = self;
        let text = format!("{} {value} {transitions}", agreed.entry.revision);
        agreed.layers.insert(KEY.to_owned(), text);
    }

    /// The checks that the last decision has passed; `None` if an older operator proposed it.
    pub(super) fn recorded(agreed: &Agreed) -> Option<Self> {
        let revision = format!("{} ", agreed.entry.revision);
        let digests = agreed.layers.get(KEY)?.strip_prefix(&revision)?;
        let (value, transitions) = digests.split_once(' ')?;
        Some(Self {
            value: value.to_owned(),
            transitions: transitions.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_checks_belong_to_one_decision() {
        let spec = json!({"validation": {"transitions": [{"rule": "true"}]}});
        let spec = serde_json::from_value(spec).unwrap();
        let (checks, first) = (Checks::of(&spec, true), Checks::of(&spec, false));
        assert!(checks.value == first.value && checks.transitions != first.transitions);
        let mut agreed = Agreed::default();
        agreed.entry.revision = 1;
        checks.record(&mut agreed);
        assert_eq!(Checks::recorded(&agreed), Some(checks));
        agreed.entry.revision = 11;
        assert_eq!(Checks::recorded(&agreed), None);
    }
}
