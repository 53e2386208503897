//! The schema of a CRD: pruning, defaults, validation, and its own rules in CEL.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, LazyLock},
};

use cel::{Context, Env, Program, Value as Cel, extensions, extractors::This};
use parking_lot::Mutex;
use quorate_crds::Span;
use regex::Regex;
use serde_json::{Value, json};

use crate::Status;

static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib();
    extensions::strings(&mut env).unwrap();
    Arc::new(env)
});

pub struct Schema {
    validator: jsonschema::Validator,
    root: Node,
}

struct Node {
    properties: BTreeMap<String, Node>,
    /// The items of a list, or the values of a map.
    elements: Option<Box<Node>>,
    default: Option<Value>,
    keeps_unknown: bool,
    rules: Vec<(String, Program)>,
}

impl Schema {
    pub fn new(schema: &Value) -> Self {
        Self {
            validator: jsonschema::validator_for(schema).unwrap(),
            root: Node::new(schema),
        }
    }

    pub fn prune(&self, object: &mut Value) {
        self.root.prune(object);
    }

    pub fn add_defaults(&self, object: &mut Value) {
        self.root.add_defaults(object);
    }

    pub fn validate(&self, old: Option<&Value>, new: &Value) -> Result<(), Status> {
        // Ratcheting: an update may keep an invalid value.
        let is_changed = |error: &jsonschema::ValidationError<'_>| {
            let path = error.instance_path().to_string();
            old.is_none_or(|old| old.pointer(&path) != new.pointer(&path))
        };
        if !self.validator.is_valid(new)
            && let Some(error) = self.validator.iter_errors(new).find(is_changed)
        {
            return Err(Status::invalid(&format!(
                "{}: {error}",
                error.instance_path()
            )));
        }
        // Converting values for CEL is most of the cost of a write.
        let reads_status = self
            .root
            .rules
            .iter()
            .any(|(text, _)| text.contains("status"));
        let visible = |object: &Value| {
            let mut part = json!({"metadata": {"name": object["metadata"]["name"]}});
            part["spec"] = object["spec"].clone();
            if let Some(status) = object.get("status").filter(|_| reads_status) {
                part["status"] = status.clone();
            }
            part
        };
        self.root
            .check_own(old.map(visible).as_ref(), &visible(new))?;
        self.root.check_below(old, new)
    }
}

impl Node {
    fn new(schema: &Value) -> Self {
        let properties = schema["properties"].as_object().into_iter().flatten();
        let elements = schema.get("items").or(schema.get("additionalProperties"));
        let rules = schema["x-kubernetes-validations"]
            .as_array()
            .into_iter()
            .flatten();
        let compile = |rule: &Value| {
            let text = rule["rule"].as_str().unwrap();
            let own = text
                .replace(".matches(", ".fits(")
                .replace("duration(", "seconds(");
            (text.to_owned(), ENV.compile(&own).expect(text))
        };
        Self {
            properties: properties
                .map(|(name, one)| (name.clone(), Self::new(one)))
                .collect(),
            elements: elements.map(|one| Box::new(Self::new(one))),
            default: schema.get("default").cloned(),
            keeps_unknown: schema["x-kubernetes-preserve-unknown-fields"] == true,
            rules: rules.map(compile).collect(),
        }
    }

    fn member(&self, name: &str) -> Option<&Self> {
        self.properties.get(name).or(self.elements.as_deref())
    }

    fn prune(&self, value: &mut Value) {
        match (value, &self.elements) {
            (Value::Object(members), _) if !self.keeps_unknown => {
                members.retain(|name, member| match self.member(name) {
                    Some(node) => {
                        node.prune(member);
                        !member.is_null()
                    }
                    None => false,
                });
            }
            (Value::Array(items), Some(node)) => {
                for item in items {
                    node.prune(item);
                }
            }
            _ => {}
        }
    }

    fn add_defaults(&self, value: &mut Value) {
        match (value, &self.elements) {
            (Value::Object(members), _) => {
                for (name, member) in &mut *members {
                    if let Some(node) = self.member(name) {
                        node.add_defaults(member);
                    }
                }
                for (name, node) in &self.properties {
                    if let Some(default) = &node.default {
                        members.entry(name).or_insert_with(|| default.clone());
                    }
                }
            }
            (Value::Array(items), Some(node)) => {
                for item in items {
                    node.add_defaults(item);
                }
            }
            _ => {}
        }
    }

    fn check_below(&self, old: Option<&Value>, new: &Value) -> Result<(), Status> {
        let check = |node: Option<&Self>, old, new| match node {
            Some(node) if old != Some(new) => {
                node.check_own(old, new)?;
                node.check_below(old, new)
            }
            _ => Ok(()),
        };
        match new {
            Value::Object(members) => members.iter().try_for_each(|(name, member)| {
                check(self.member(name), old.and_then(|old| old.get(name)), member)
            }),
            Value::Array(items) => items
                .iter()
                .try_for_each(|item| check(self.elements.as_deref(), None, item)),
            _ => Ok(()),
        }
    }

    fn check_own(&self, old: Option<&Value>, new: &Value) -> Result<(), Status> {
        if self.rules.is_empty() || old == Some(new) {
            return Ok(());
        }
        let mut context = Context::with_env(Arc::clone(&ENV));
        context.add_function("fits", fits).unwrap();
        context.add_function("seconds", seconds).unwrap();
        context.add_variable_from_value("self", to_cel(new));
        context.add_variable_from_value("oldSelf", old.map(to_cel));
        for (text, program) in &self.rules {
            if old.is_some() || !text.contains("oldSelf") {
                match program.execute(&context) {
                    Ok(Cel::Bool(true)) => {}
                    other => return Err(Status::invalid(&format!("{text}: {other:?}"))),
                }
            }
        }
        Ok(())
    }
}

/// Replaces `matches`, which compiles its pattern in each call.
fn fits(This(text): This<Arc<String>>, pattern: Arc<String>) -> bool {
    static COMPILED: Mutex<BTreeMap<Arc<String>, Regex>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock();
    let entry = compiled.entry(pattern);
    entry
        .or_insert_with_key(|pattern| Regex::new(pattern).unwrap())
        .is_match(&text)
}

/// Replaces `duration`, which needs another feature of the CEL crate.
fn seconds(This(text): This<Arc<String>>) -> u64 {
    text.parse().map_or(0, Span::seconds)
}

fn to_cel(value: &Value) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(bool) => Cel::Bool(*bool),
        Value::Number(n) => n.as_i64().map_or(Cel::Float(n.as_f64().unwrap()), Cel::Int),
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => Cel::List(Arc::new(items.iter().map(to_cel).collect())),
        Value::Object(members) => {
            let members = members
                .iter()
                .map(|(name, one)| (name.clone(), to_cel(one)));
            members.collect::<HashMap<_, _>>().into()
        }
    }
}
