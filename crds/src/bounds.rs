//! Bounds for the fields whose types state none, such as the selectors, conditions and times of
//! Kubernetes. With them, every typed field has a largest size, and every time can be read.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;

/// The format `date-time` checks the calendar, but admits offsets such as `+99:99`, any character
/// before a fraction of any length, and times beyond those that these programs represent.
const TIME: &str = "^[0-8][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?\
                    (Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$";
/// That of a condition's message in Kubernetes.
const MAX_LENGTH: i64 = 32_768;
const MAX_ENTRIES: i64 = 256;

/// Adds the bound that a field lacks.
pub fn complete(schema: &mut JSONSchemaProps) {
    let (bound, default) = match schema.type_.as_deref() {
        Some("string") if schema.format.as_deref() == Some("date-time") => {
            schema.pattern = Some(TIME.to_owned());
            return;
        }
        Some("string") if schema.enum_.is_none() => (&mut schema.max_length, MAX_LENGTH),
        Some("array") => (&mut schema.max_items, MAX_ENTRIES),
        Some("object") if is_typed_map(schema) => (&mut schema.max_properties, MAX_ENTRIES),
        _ => return,
    };
    bound.get_or_insert(default);
}

fn is_typed_map(schema: &JSONSchemaProps) -> bool {
    schema.additional_properties.is_some()
        && schema.x_kubernetes_preserve_unknown_fields != Some(true)
}
