//! Valid examples for the fields of the CRDs, to show beside a value of the wrong type or form.

use serde_json::{Map, Value, json};

/// Texts of which one fits each pattern of the CRDs.
const TEXTS: [&str; 8] = [
    "web",
    "/server",
    "30s",
    "50%",
    "https://example.com",
    "Opaque",
    "configmap/web",
    "64Mi",
];

/// Returns an example for the field at a path of keys and indices.
#[must_use]
pub fn at(root: &Value, path: &[String]) -> Option<Value> {
    let (mut schema, mut name) = (root, "");
    for token in path {
        if let Some(items) = schema.get("items") {
            schema = items;
        } else {
            schema = schema["properties"]
                .get(token)
                .or(schema.get("additionalProperties"))?;
            name = token;
        }
    }
    of(schema, name)
}

fn of(schema: &Value, name: &str) -> Option<Value> {
    let by_type: Vec<Value> = match schema["type"].as_str() {
        Some("array") => vec![json!([of(&schema["items"], name)?])],
        Some("object") => object(schema).into_iter().collect(),
        Some("boolean") => vec![json!(true)],
        Some("integer" | "number") => vec![json!(1), schema["minimum"].clone()],
        _ => TEXTS.map(Value::from).into(),
    };
    let validator = jsonschema::validator_for(schema).ok()?;
    let mut candidates = [by_name(name), schema["enum"][0].clone()]
        .into_iter()
        .chain(by_type);
    candidates.find(|example| !example.is_null() && validator.is_valid(example))
}

/// The examples that a schema does not imply, because rules or custom say more.
fn by_name(name: &str) -> Value {
    match name {
        "path" | "key" => json!("app.yaml"),
        "mode" => json!(0o440),
        "inline" => json!({"port": 8080}),
        "layers" => json!({"name": "base", "inline": {"port": 8080}}),
        "filesFrom" => json!({"configMapRef": {"name": "web"}}),
        "access" => json!({"serviceAccounts": ["web"]}),
        "selector" => json!({"matchLabels": {"app": "web"}}),
        "matchLabels" | "labels" => json!({"app": "web"}),
        "rollout" => json!({"strategy": "Immediate"}),
        "gates" => json!({"name": "health", "http": {"port": 8080, "path": "/health"}}),
        "steps" => json!({"pods": 1}),
        "rule" => json!("self.port > 0"),
        _ => Value::Null,
    }
}

/// Returns an object with the required fields, if there are any.
fn object(schema: &Value) -> Option<Value> {
    let required = schema["required"]
        .as_array()?
        .iter()
        .filter_map(Value::as_str);
    let fields =
        required.map(|name| Some((name.to_owned(), of(&schema["properties"][name], name)?)));
    fields.collect::<Option<Map<_, _>>>().map(Value::Object)
}
