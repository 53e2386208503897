//! The keyword `format` of schemas. The library checks the formats of the JSON Schema standard.
//! This module adds those of Kubernetes' schemas, also for numbers.

use base64::{Engine, engine::general_purpose::STANDARD};
use jsonschema::{Draft, Keyword, ValidationError, ValidationOptions, Validator, paths::Location};
use quorate_crds::Object;
use serde_json::{Map, Value, json};

/// Formats that only describe a value.
const DESCRIPTIVE: [&str; 4] = ["password", "binary", "float", "double"];

/// Returns the options of a validator that checks the formats of texts and of numbers.
pub fn options(schema: &Object) -> ValidationOptions<'static> {
    let draft = draft(schema);
    jsonschema::options().with_keyword(
        "format",
        move |_: &Map<String, Value>, name: &Value, _: Location| {
            let schema = name
                .as_str()
                .and_then(of_number)
                .unwrap_or_else(|| json!({"format": name}));
            let validator = checked(jsonschema::options())
                .with_draft(draft)
                .build(&schema)?;
            Ok(Box::new(Format { validator }) as _)
        },
    )
}

struct Format {
    validator: Validator,
}

impl<'i> Keyword<'i> for Format {
    fn validate(&self, instance: &'i Value) -> Result<(), ValidationError<'i>> {
        // The value may be secret, so the message begins after it.
        self.validator.validate(instance).map_err(|error| {
            ValidationError::custom(error.masked_with("").to_string().trim_start())
        })
    }

    fn is_valid(&self, instance: &'i Value) -> bool {
        self.validator.is_valid(instance)
    }
}

fn draft(schema: &Object) -> Draft {
    let uri = schema.get("$schema").and_then(Value::as_str);
    uri.map(Draft::from_schema_uri)
        .filter(|draft| *draft != Draft::Unknown)
        .unwrap_or_default()
}

/// Returns the options with the formats of texts checked.
fn checked(options: ValidationOptions<'_>) -> ValidationOptions<'_> {
    options
        .should_validate_formats(true)
        .with_format("byte", |text| STANDARD.decode(text).is_ok())
}

/// Returns the schema of the numbers that a format allows. The library checks formats of texts
/// only.
fn of_number(format: &str) -> Option<Value> {
    match format {
        "int32" => Some(json!({"minimum": i32::MIN, "maximum": i32::MAX})),
        "int64" => Some(json!({"minimum": i64::MIN, "maximum": i64::MAX})),
        _ => None,
    }
}

/// Whether a schema's `format` of this name has a meaning. All others are ignored, so `lint` warns
/// of them.
#[must_use]
pub fn is_known_format(schema: &Object, format: &str) -> bool {
    DESCRIPTIVE.contains(&format)
        || of_number(format).is_some()
        || checked(jsonschema::options()).is_known_format(draft(schema), format)
}
