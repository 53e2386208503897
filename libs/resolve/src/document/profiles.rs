//! Chooses documents as Spring Boot does, by `spring.config.activate`.

use std::collections::BTreeSet;

use quorate_crds::{DistributedConfigSpec, Layer};

use crate::{Problem, ProblemKind, Value, limits::MAX_DEPTH, notes::warning, parse::Document};

const OPERATORS: [char; 5] = ['&', '|', '!', '(', ')'];

/// What the documents of a config say about profiles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profiles {
    /// The profiles by which documents are chosen.
    in_conditions: BTreeSet<String>,
    /// The warning about each document that turns on further profiles, with their names.
    pub unfollowed: Vec<(Problem, Vec<String>)>,
}

impl Profiles {
    /// Returns the findings once all layers are read. Each is a refusal if Spring would choose
    /// other documents, and otherwise a warning, since the profile may have a file that no layer
    /// reads.
    pub fn findings(self) -> impl Iterator<Item = Problem> {
        self.unfollowed.into_iter().map(move |(mut found, names)| {
            if names.iter().any(|name| self.in_conditions.contains(name)) {
                found.kind = ProblemKind::SourceInvalid;
            }
            found
        })
    }
}

/// Returns the documents that apply on Kubernetes with these profiles, without their conditions.
/// Notes the profiles that any condition names.
pub fn active(
    documents: Vec<Document>,
    profiles: &[String],
    noted: &mut Profiles,
) -> Result<Vec<Document>, String> {
    let mut active = Vec::new();
    for (index, mut document) in documents.into_iter().enumerate() {
        let [expressions, legacy, platforms] = [
            "spring.config.activate.onprofile",
            "spring.profiles",
            "spring.config.activate.oncloudplatform",
        ]
        .map(|name| take(&mut document.value, name));
        let expressions = expressions
            .iter()
            .chain(&legacy)
            .flat_map(|list| list.split(','));
        let names = expressions.clone().flat_map(|text| text.split(OPERATORS));
        (noted.in_conditions).extend(names.map(|name| name.trim().to_owned()));
        let results: Option<Vec<_>> = expressions
            .map(|mut rest| expression(&mut rest, profiles, MAX_DEPTH).filter(|_| rest.is_empty()))
            .collect();
        let results = results.ok_or_else(|| {
            format!(
                "on-profile of document {index} is malformed; write it like `prod & (eu | !test)`"
            )
        })?;
        if (results.is_empty() || results.contains(&true))
            && platforms
                .iter()
                .all(|name| name.eq_ignore_ascii_case("kubernetes"))
        {
            document.spelling.read_omitted_as_text();
            active.push(document);
        }
    }
    Ok(active)
}

/// Warns if a document turns on a profile that a layer's `profiles` lack. Spring would merge the
/// documents of that profile, and Quorate does not. Also returns the names.
pub fn unfollowed(
    document: &Value,
    layer: &Layer,
    spec: &DistributedConfigSpec,
) -> Option<(Problem, Vec<String>)> {
    let choosing = || {
        spec.layers
            .iter()
            .filter(|layer| !layer.profiles.is_empty())
    };
    let active: BTreeSet<_> = choosing().flat_map(|layer| &layer.profiles).collect();
    if active.is_empty() {
        return None;
    }
    let groups = (active.iter()).map(|profile| format!("spring.profiles.group.{profile}"));
    let mut rest = document.clone();
    let mut properties = groups.chain(["spring.profiles.include".to_owned()]);
    properties.find_map(|property| {
        let lists = take(&mut rest, &relaxed(&property));
        let named = lists.iter().flat_map(|list| list.split(',')).map(str::trim);
        let lacking: Vec<_> = named
            .filter(|name| !name.is_empty())
            .filter(|name| choosing().any(|layer| layer.profiles.iter().all(|own| own != name)))
            .collect();
        let names = match layer.secret_ref {
            _ if lacking.is_empty() => return None,
            Some(_) => "other profiles".to_owned(),
            None => format!("{:.120}", lacking.join(", ")),
        };
        let found = warning(format!(
            "{property} is not followed, so the files lack the documents of {names}; list them in \
             each layer's `profiles`, or let Spring merge the files of `filesFrom`"
        ));
        let lacking = lacking.into_iter().map(str::to_owned).collect();
        Some((found.layer(&layer.name), lacking))
    })
}

/// Returns the spelling by which Spring compares the names of properties.
fn relaxed(name: &str) -> String {
    name.to_lowercase().replace(['-', '_'], "")
}

/// Removes a property, however it is nested and spelt, and returns its values.
fn take(document: &mut Value, name: &str) -> Vec<String> {
    let (Value::Object(members), mut found) = (document, Vec::new()) else {
        return Vec::new();
    };
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_json().to_string(),
    };
    members.retain(|key, member| {
        let key = relaxed(key.split('[').next().unwrap_or_default());
        match (name.strip_prefix(&key), &*member) {
            (Some(""), Value::Object(_) | Value::Null) | (None, _) => return true,
            (Some(""), Value::List(items)) => found.extend(items.iter().map(text)),
            (Some(""), one) => found.push(text(one)),
            (Some(rest), _) => {
                let below = rest
                    .strip_prefix('.')
                    .map_or_default(|rest| take(member, rest));
                let is_emptied =
                    !below.is_empty() && matches!(member, Value::Object(left) if left.is_empty());
                found.extend(below);
                return !is_emptied;
            }
        }
        false
    });
    found
}

/// Evaluates the beginning of `rest`. Spring allows no mix of `&` and `|` without parentheses.
fn expression(rest: &mut &str, profiles: &[String], depth: usize) -> Option<bool> {
    let mut result = operand(rest, profiles, depth)?;
    let operator = if rest.starts_with('&') { '&' } else { '|' };
    while skip(rest, operator) {
        let next = operand(rest, profiles, depth)?;
        result = if operator == '&' {
            result && next
        } else {
            result || next
        };
    }
    Some(result)
}

fn operand(rest: &mut &str, profiles: &[String], depth: usize) -> Option<bool> {
    let depth = depth.checked_sub(1)?;
    if skip(rest, '!') {
        return Some(!operand(rest, profiles, depth)?);
    }
    if skip(rest, '(') {
        return expression(rest, profiles, depth).filter(|_| skip(rest, ')'));
    }
    let (name, after) = rest.split_at(rest.find(OPERATORS).unwrap_or(rest.len()));
    *rest = after;
    let name = name.trim();
    (!name.is_empty()).then(|| profiles.iter().any(|profile| profile == name))
}

fn skip(rest: &mut &str, sign: char) -> bool {
    let after = rest.trim_start().strip_prefix(sign);
    *rest = after.unwrap_or(rest).trim_start();
    after.is_some()
}
