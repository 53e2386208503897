//! Label and field selectors.

use serde_json::Value;

use crate::{Status, request::Target};

pub struct Selector(Vec<Requirement>);

struct Requirement {
    path: Vec<String>,
    /// Without any, the label must exist.
    values: Vec<String>,
    is_negated: bool,
    /// A missing field counts as empty, unlike a missing label.
    default: Option<&'static str>,
}

impl Selector {
    pub fn of(target: &Target) -> Result<Self, Status> {
        let mut fields = target.parameter("fieldSelector").to_owned();
        if !target.namespace.is_empty() {
            fields += &format!(",metadata.namespace={}", target.namespace);
        }
        let mut all = Vec::new();
        for (key, values, is_negated) in terms(&fields) {
            let is_known = matches!(key, "metadata.name" | "metadata.namespace")
                || target.kind.fields.iter().any(|field| field == key);
            if !is_known {
                return Err(Status(400, "BadRequest", format!("unknown field {key}")));
            }
            let path = key.split('.').map(str::to_owned).collect();
            all.push(Requirement {
                path,
                values,
                is_negated,
                default: Some(""),
            });
        }
        for (key, values, is_negated) in terms(target.parameter("labelSelector")) {
            let path = ["metadata", "labels", key].map(str::to_owned).into();
            all.push(Requirement {
                path,
                values,
                is_negated,
                default: None,
            });
        }
        Ok(Self(all))
    }

    pub fn matches(&self, object: &Value) -> bool {
        self.0.iter().all(|one| {
            let value = one.path.iter().fold(object, |value, key| &value[key]);
            let is_listed = |value| one.values.is_empty() || one.values.iter().any(|v| v == value);
            value.as_str().or(one.default).is_some_and(is_listed) != one.is_negated
        })
    }
}

/// Returns the key, the values and the negation of each term.
fn terms(selector: &str) -> impl Iterator<Item = (&str, Vec<String>, bool)> {
    const OPERATORS: [(&str, bool); 5] = [
        (" notin ", true),
        (" in ", false),
        ("!=", true),
        ("==", false),
        ("=", false),
    ];
    let mut in_set = false;
    let terms = selector.split(move |c| {
        in_set = c == '(' || in_set && c != ')';
        c == ',' && !in_set
    });
    terms.filter(|term| !term.is_empty()).map(|term| {
        let compared = OPERATORS.iter().find_map(|&(operator, is_negated)| {
            let (key, values) = term.split_once(operator)?;
            let values = values.trim_matches(['(', ')']).split(',');
            Some((
                key,
                values.map(|v| v.trim().to_owned()).collect(),
                is_negated,
            ))
        });
        compared.unwrap_or((
            term.trim_start_matches('!'),
            Vec::new(),
            term.starts_with('!'),
        ))
    })
}
