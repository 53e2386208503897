//! The `OpenAPI` 3.1 document. It is generated from the table of routes and the types of the
//! bodies.

use schemars::{SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

use super::{
    operation::{Operation, SchemaOf},
    parameters::{in_header, in_path},
    problem::{PROBLEM, ProblemBody},
};

/// Problems that every operation may return. Each takes stamps, which may be too far ahead (409).
const COMMON_PROBLEMS: [u16; 5] = [400, 403, 404, 409, 421];
/// Problems that operations with a body may return.
const BODY_PROBLEMS: [u16; 3] = [408, 413, 415];

/// Generates the document.
pub fn document(operations: impl Iterator<Item = Operation>) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut generator = settings.into_generator();
    let problem = generator.subschema_for::<ProblemBody>();
    let mut paths: Map<String, Value> = Map::new();
    for operation in operations {
        let path = operation.path.replace("{*", "{");
        let object = operation_object(&operation, &path, &mut generator);
        let methods = paths.entry(path).or_insert_with(|| json!({}));
        methods[operation.method] = object;
    }
    let schemas = generator.take_definitions(true);
    json!({
        "openapi": "3.1.1",
        "info": {
            "title": "Quorate's local API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Locks, counters, queues, clocks and configuration for the containers \
                            of a pod. Times are numbers of seconds. Every response has the pod's \
                            stamps in the headers Quorate-Lamport and Quorate-Hlc; a request may \
                            carry stamps that the client has seen in the same headers.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "http://localhost:8082"}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Problem": {"description": "RFC 9457", "content": {PROBLEM: {"schema": problem}}}},
        },
    })
}

fn operation_object(operation: &Operation, path: &str, generator: &mut SchemaGenerator) -> Value {
    let mut parameters: Vec<Value> = path
        .split(['{', '}'])
        .skip(1)
        .step_by(2)
        .map(|name| in_path(path, name))
        .collect();
    if let Some(query) = operation.query {
        parameters.extend(query_parameters(&inline_schema(query)));
    }
    parameters.extend(operation.headers.iter().copied().map(in_header));
    let mut object = json!({
        "operationId": operation.id,
        "summary": operation.summary,
        "parameters": parameters,
        "responses": responses(operation, generator),
    });
    if let Some(body) = operation.body {
        let schema = body(generator);
        // A missing body counts as an empty object.
        let fields = inline_schema(body);
        let required = fields["required"].is_array() || fields["minProperties"].is_number();
        object["requestBody"] =
            json!({"required": required, "content": {"application/json": {"schema": schema}}});
    }
    object
}

fn responses(operation: &Operation, generator: &mut SchemaGenerator) -> Value {
    let response = &operation.response;
    let schema = response
        .schema
        .map_or_else(|| json!({}), |schema| json!(schema(generator)));
    let content = response
        .media_type
        .map(|media_type| json!({media_type: {"schema": schema}}));
    let mut responses = Map::new();
    let mut success = json!({"description": response.description});
    if let Some(content) = content {
        success["content"] = content;
    }
    responses.insert(response.status.to_string(), success);
    if operation.headers.contains(&"if-none-match") {
        responses.insert(
            "304".to_owned(),
            json!({"description": "The file has not changed"}),
        );
    }
    let body_problems: &[u16] = if operation.body.is_some() {
        &BODY_PROBLEMS
    } else {
        &[]
    };
    for status in COMMON_PROBLEMS
        .iter()
        .chain(body_problems)
        .chain(operation.problems)
    {
        responses.insert(
            status.to_string(),
            json!({"$ref": "#/components/responses/Problem"}),
        );
    }
    Value::Object(responses)
}

/// The schema of a type, with all referenced schemas inlined.
fn inline_schema(of: SchemaOf) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    json!(of(&mut settings.into_generator()))
}

/// Converts each field of a query to a parameter.
fn query_parameters(schema: &Value) -> Vec<Value> {
    let required = |name: &String| {
        schema["required"]
            .as_array()
            .is_some_and(|all| all.iter().any(|one| one == name))
    };
    let fields = schema["properties"].as_object().into_iter().flatten();
    fields
        .map(|(name, field)| json!({"name": name, "in": "query", "required": required(name), "schema": field}))
        .collect()
}
