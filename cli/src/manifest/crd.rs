//! Validates configs offline by the CRD: its schema and its CEL rules, like the API server, and
//! unknown fields, which the API server drops silently.

use std::{
    cmp::Ordering,
    collections::BTreeSet,
    sync::{Arc, LazyLock},
};

use cel::{Context, Env, Value as Cel, extensions};
use jsonschema::{ValidationError, error::ValidationErrorKind as Kind};
use quorate_resolve::yaml::Node;
use serde_json::{Map, Value, json};

use super::examples;

/// A violation of the CRD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Path of keys and indices to the value.
    pub path: Vec<String>,
    /// Description of the violation.
    pub reason: String,
}

/// The maximum number of characters of a description: schema errors may quote a whole value.
const MAX_REASON_CHARS: usize = 300;

/// Returns all violations of a config.
#[must_use]
pub fn check(manifest: &Node) -> Vec<Violation> {
    check_as("DistributedConfig", manifest)
}

/// Returns all violations of an object of one of Quorate's kinds.
#[must_use]
pub fn check_as(kind: &str, manifest: &Node) -> Vec<Violation> {
    static CRDS: LazyLock<Value> = LazyLock::new(|| json!(quorate_crds::crds()));
    let mut crds = CRDS.as_array().into_iter().flatten();
    let crd = crds.find(|crd| crd["spec"]["names"]["kind"] == kind);
    let schema = crd.and_then(|crd| crd.pointer("/spec/versions/0/schema/openAPIV3Schema"));
    let Some(schema) = schema else {
        return Vec::new();
    };
    let mut value = manifest.value();
    apply_defaults(schema, &mut value);
    let mut checker = Checker {
        violations: Vec::new(),
    };
    checker.fields(&top_level(schema), &value, &mut Vec::new());
    checker.schema(schema, &value);
    // Like the API server, evaluates the rules only for values that match the schema.
    if checker.violations.is_empty() {
        checker.rules(schema, &value, &mut Vec::new());
    }
    checker.violations
}

/// Applies defaults and removes null fields, as the API server does before it validates an object.
fn apply_defaults(schema: &Value, value: &mut Value) {
    match value {
        Value::Object(map) => {
            let Some(properties) = schema.get("properties").and_then(Value::as_object) else {
                return;
            };
            for (name, property) in properties {
                // No field is nullable.
                if map.get(name).is_some_and(Value::is_null) {
                    map.remove(name);
                }
                if let Some(default) = property.get("default") {
                    map.entry(name).or_insert_with(|| default.clone());
                }
                if let Some(member) = map.get_mut(name) {
                    apply_defaults(property, member);
                }
            }
        }
        Value::Array(items) => {
            if let Some(schema) = schema.get("items") {
                for item in items {
                    apply_defaults(schema, item);
                }
            }
        }
        _ => {}
    }
}

/// Adds the fields that every object has to the schema.
fn top_level(schema: &Value) -> Value {
    let mut schema = schema.clone();
    for field in ["apiVersion", "kind"] {
        schema["properties"][field] = json!({"type": "string"});
    }
    for field in ["metadata", "status"] {
        schema["properties"][field] = json!({"x-kubernetes-preserve-unknown-fields": true});
    }
    schema
}

struct Checker {
    violations: Vec<Violation>,
}

impl Checker {
    fn add(&mut self, path: &[String], reason: impl AsRef<str>) {
        let reason = reason.as_ref();
        let mut short: String = reason.chars().take(MAX_REASON_CHARS).collect();
        if short.len() < reason.len() {
            short.push('…');
        }
        self.violations.push(Violation {
            path: path.to_vec(),
            reason: short,
        });
    }

    /// Reports unknown fields, and duplicate items of lists.
    fn fields(&mut self, schema: &Value, value: &Value, path: &mut Vec<String>) {
        match value {
            Value::Object(map) => {
                let Some(properties) = schema.get("properties").and_then(Value::as_object) else {
                    return;
                };
                for (name, member) in map {
                    path.push(name.clone());
                    match properties.get(name) {
                        Some(property) => self.fields(property, member, path),
                        None if schema.get("x-kubernetes-preserve-unknown-fields").is_some() => {}
                        None => self.add(path, unknown_field(name, properties)),
                    }
                    path.pop();
                }
            }
            Value::Array(items) => {
                self.duplicates(schema, items, path);
                for (index, item) in items.iter().enumerate() {
                    path.push(index.to_string());
                    self.fields(schema.get("items").unwrap_or(&Value::Null), item, path);
                    path.pop();
                }
            }
            _ => {}
        }
    }

    fn duplicates(&mut self, schema: &Value, items: &[Value], path: &mut Vec<String>) {
        let keys: Vec<&str> = schema["x-kubernetes-list-map-keys"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect();
        let is_set = schema["x-kubernetes-list-type"] == "set";
        let mut seen = BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            let identity: Vec<String> = if is_set {
                vec![item.to_string()]
            } else {
                keys.iter()
                    .filter_map(|key| item.get(key))
                    .map(ToString::to_string)
                    .collect()
            };
            if !identity.is_empty() && !seen.insert(identity.clone()) {
                path.push(index.to_string());
                let length = path.len();
                path.extend(keys.first().map(|key| (*key).to_owned()));
                let what = keys.first().map_or_default(|key| format!("{key} "));
                self.add(path, format!("duplicate {what}{}", identity.join(", ")));
                path.truncate(length - 1);
            }
        }
    }

    /// Reports violations of the JSON schema.
    fn schema(&mut self, schema: &Value, value: &Value) {
        let validator = match jsonschema::validator_for(schema) {
            Ok(validator) => validator,
            Err(error) => {
                return self.add(
                    &[],
                    format!("the schema of the CRD cannot be used: {error}"),
                );
            }
        };
        let mut seen = BTreeSet::new();
        for error in validator.iter_errors(value) {
            let pointer = error.instance_path().to_string();
            let path = crate::pointer::tokens(&pointer).unwrap_or_default();
            // A value that matches none of several types has the same error for each.
            if seen.insert((pointer, error.to_string())) {
                if let Some(reason) = past_a_limit(&error) {
                    self.add(&path, reason);
                    continue;
                }
                // A long value would push what is wrong with it out of the message.
                let reason = if error.instance().to_string().len() > MAX_REASON_CHARS / 2 {
                    error.masked().to_string()
                } else {
                    error.to_string()
                };
                self.add(&path, reason);
                // The example comes after the cut of a long reason.
                if let Some((added, example)) =
                    self.violations.last_mut().zip(examples::at(schema, &path))
                {
                    added.reason += &format!("; a valid example is {example}");
                }
            }
        }
    }

    /// Reports violations of the CEL rules.
    fn rules(&mut self, schema: &Value, value: &Value, path: &mut Vec<String>) {
        for rule in schema["x-kubernetes-validations"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let text = rule["rule"].as_str().unwrap_or_default();
            // A transition rule needs an old object, and the interpreter is built without times.
            if text.contains("oldSelf") || text.contains("duration(") {
                continue;
            }
            let message = rule["message"].as_str().unwrap_or(text);
            match evaluate(text, value) {
                Ok(true) => {}
                Ok(false) => {
                    let below = rule["fieldPath"].as_str().unwrap_or_default();
                    let field = below.split('.').filter(|name| !name.is_empty());
                    let field: Vec<String> = path
                        .iter()
                        .cloned()
                        .chain(field.map(str::to_owned))
                        .collect();
                    self.add(&field, message);
                }
                Err(error) => self.add(path, format!("{message} (the rule failed: {error})")),
            }
        }
        match value {
            Value::Object(map) => {
                for (name, member) in map {
                    if let Some(property) = schema["properties"].get(name) {
                        path.push(name.clone());
                        self.rules(property, member, path);
                        path.pop();
                    }
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    path.push(index.to_string());
                    self.rules(&schema["items"], item, path);
                    path.pop();
                }
            }
            _ => {}
        }
    }
}

fn past_a_limit(error: &ValidationError<'_>) -> Option<String> {
    let (size, unit, limit) = match (error.kind(), &**error.instance()) {
        (Kind::MaxItems { limit }, Value::Array(items)) => (items.len(), "items", limit),
        (Kind::MaxProperties { limit }, Value::Object(keys)) => (keys.len(), "keys", limit),
        (Kind::MaxLength { limit }, Value::String(text)) => {
            (text.chars().count(), "characters", limit)
        }
        _ => return None,
    };
    Some(format!("it has {size} {unit}, and the limit is {limit}"))
}

/// Evaluates a CEL rule of the CRD, with the string functions that Kubernetes provides.
fn evaluate(rule: &str, value: &Value) -> Result<bool, String> {
    let mut env = Env::stdlib();
    extensions::strings(&mut env).map_err(|error| error.to_string())?;
    let program = env.compile(rule).map_err(|error| error.to_string())?;
    let mut context = Context::with_env(Arc::new(env));
    context
        .add_variable("self", value)
        .map_err(|error| error.to_string())?;
    match program.execute(&context) {
        Ok(Cel::Bool(result)) => Ok(result),
        Ok(_) => Err("its result is not a boolean".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

fn unknown_field(name: &str, known: &Map<String, Value>) -> String {
    let close = |other: &&String| {
        let (a, b) = (name.to_ascii_lowercase(), other.to_ascii_lowercase());
        similar::TextDiff::from_chars(&a, &b).ratio()
    };
    let nearest = known
        .keys()
        .map(|other| (close(&other), other))
        .filter(|(ratio, _)| *ratio > 0.6)
        .max_by(|a, b| a.0.partial_cmp(&b.0).unwrap_or(Ordering::Equal));
    if let Some((_, other)) = nearest {
        return format!("unknown field {name:?}; did you mean {other:?}?");
    }
    let all: Vec<&str> = known.keys().map(String::as_str).collect();
    format!("unknown field {name:?}; expected one of {}", all.join(", "))
}

#[cfg(test)]
mod tests {
    use quorate_crds::field_path;

    use super::*;

    fn violations(spec: &str) -> Vec<String> {
        let text = format!(
            "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {{name: web}}\nspec: {spec}\n"
        );
        let (documents, errors) = quorate_resolve::yaml::parse(&text);
        assert_eq!(errors, []);
        check(&documents[0])
            .iter()
            .map(|m| format!("{}: {}", field_path(&m.path), m.reason))
            .collect()
    }

    const LAYERS: &str = "layers: [{name: base, inline: {a: 1}}]";

    #[test]
    fn configs_that_the_api_server_admits_are_valid() {
        for rest in [
            "files: [{path: a.yaml, mode: 0440}]",
            "files: [{path: a.yaml}], pin: null, rollout: {quorum: null}",
            "files: [{path: a.yaml}], selector: {matchLabels: {app: web}}, rollout: {strategy: Canary, steps: [{pods: 1}, {pods: 50%, bakeTime: 1m}]}",
            "files: [{path: a.yaml}], selector: {}, rollout: {strategy: Quorum, quorum: 75%, progressDeadline: 5m}",
            "files: [{path: a.yaml}], validation: {schema: {anything: [goes]}}, freshness: {maxAge: 1m}",
        ] {
            assert_eq!(
                violations(&format!("{{{LAYERS}, {rest}}}")),
                [""; 0],
                "{rest}"
            );
        }
    }

    #[test]
    fn each_violation_has_its_path() {
        let cases = [
            (
                "files: [{path: a}], layerz: []",
                "spec.layerz: unknown field \"layerz\"; did you mean \"layers\"?",
            ),
            (
                "files: [{pathh: a}]",
                "spec.files[0].pathh: unknown field \"pathh\"; did you mean \"path\"?",
            ),
            (
                "files: [{path: a, zzz: 1}]",
                "spec.files[0].zzz: unknown field \"zzz\"; expected one of configMapKeyRef, ",
            ),
            (
                "files: [{mode: 1}]",
                "spec.files[0]: \"path\" is a required property",
            ),
            ("files: []", "spec.files: [] has less than 1 item"),
            (
                "files: [{path: 1}]",
                "spec.files[0].path: 1 is not of type \"string\"",
            ),
            (
                "files: [{path: a, mode: 0777}, {path: a}]",
                "spec.files[1].path: duplicate path \"a\"",
            ),
            (
                "files: [{path: a, mode: 777}]",
                "spec.files[0].mode: 777 is greater than the maximum of 511",
            ),
            (
                "files: [{path: a, format: yaml}]",
                "spec.files[0].format: \"yaml\" is not one of ",
            ),
            (
                "files: [{path: ../a}]",
                "spec.files[0]: path must be relative",
            ),
            (
                "files: [{path: a, template: x, from: /}]",
                "spec.files[0]: a file is rendered from a value",
            ),
            (
                "files: [{path: a}], sharedWith: [a, a]",
                "spec.sharedWith[1]: duplicate \"a\"",
            ),
            (
                "files: [{path: a}], sharedWith: [A]",
                "spec.sharedWith[0]: \"A\" does not match ",
            ),
            (
                "files: [{path: a}], rollout: {strategy: Quorum, steps: [{pods: 1}]}",
                "spec.rollout: steps require strategy Canary",
            ),
            (
                "files: [{path: a}], rollout: {quorum: All}",
                "spec.rollout: quorum requires strategy Quorum",
            ),
            (
                "files: [{path: a}], rollout: {maxRejected: 101%}",
                "spec.rollout.maxRejected: \"101%\" does not match",
            ),
            (
                "files: [{path: a}], freshness: {maxAge: 5}",
                "spec.freshness.maxAge: 5 is not of type \"string\"",
            ),
        ];
        for (rest, expected) in cases {
            let found = violations(&format!("{{{LAYERS}, {rest}}}"));
            assert!(
                found
                    .iter()
                    .any(|violation| violation.starts_with(expected)),
                "{rest}: {found:?}"
            );
        }
    }

    #[test]
    fn a_rule_names_the_field_that_breaks_it() {
        // The rule belongs to the whole object, since it compares two parts of it.
        let found = violations(&format!(
            "{{{LAYERS}, files: [{{path: a}}], rollout: {{strategy: Quorum}}}}"
        ));
        let reason = "Quorum needs spec.selector, which selects the pods that vote";
        assert_eq!(found, [format!("spec.rollout.strategy: {reason}")]);
    }

    #[test]
    fn layers_need_one_source_and_unique_names() {
        let found = violations(
            "{files: [{path: a}], layers: [{name: a}, {name: b, inline: {}, secretRef: {name: s}}]}",
        );
        assert_eq!(
            found,
            [0, 1].map(|n| {
                format!("spec.layers[{n}]: a layer has exactly one of inline, configMapRef, secretRef, configRef")
            })
        );
        let found = violations(
            "{files: [{path: a}], layers: [{name: a, inline: {}}, {name: a, inline: {}}]}",
        );
        assert_eq!(found, ["spec.layers[1].name: duplicate name \"a\""]);
    }

    #[test]
    fn a_wrong_value_gets_an_example_that_is_valid() {
        for (rest, wrong) in [
            ("files: X", "a.yaml"),
            ("files: [X]", "a.yaml"),
            ("files: [{path: X}]", "1"),
            ("files: [{path: a, from: X}]", "server.port"),
            ("files: [{path: a, mode: X}]", "'0644'"),
            ("files: [{path: a, format: X}]", "yaml"),
            ("files: [{path: a, secretKeyRef: X}]", "db"),
            ("filesFrom: X", "{configMapRef: {name: a}}"),
            ("files: [{path: a}], access: X", "[web]"),
            ("files: [{path: a}], access: {serviceAccounts: X}", "web"),
            ("files: [{path: a}], selector: X", "app=web"),
            ("freshness: {maxAge: X}", "5"),
            ("suspend: X", "'no'"),
        ] {
            let with =
                |value: &str| violations(&format!("{{{LAYERS}, {}}}", rest.replace('X', value)));
            let found = with(wrong);
            let (_, example) = found[0].split_once("a valid example is ").expect(rest);
            assert_eq!(with(example), [""; 0], "{rest}");
        }
    }
}
