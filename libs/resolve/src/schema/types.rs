//! Gives strings the types that a schema asks for. The validator's own complaints say which, so
//! every way of writing a schema works.

use jsonschema::{
    JsonType, ValidationError,
    error::{TypeKind, ValidationErrorKind as Kind},
};
use quorate_crds::Object;

use crate::{Tree, Value, pointer, types, yaml::Written};

/// A converted value may switch on further subschemas, through `if`.
const ROUNDS: usize = 4;

/// The layers whose values a schema may convert, by index.
#[derive(Default)]
pub struct Convertible {
    /// All their strings.
    pub strings: Vec<usize>,
    /// Only YAML's words without quotes, such as `off`.
    pub words: Vec<usize>,
}

impl Convertible {
    pub const fn is_empty(&self) -> bool {
        self.strings.is_empty() && self.words.is_empty()
    }

    fn covers(&self, part: &Tree) -> bool {
        let is_word = part.written().and_then(Written::in_yaml_11).is_some();
        part.layers().first().is_some_and(|layer| {
            let layer = usize::from(*layer);
            self.strings.contains(&layer) || (is_word && self.words.contains(&layer))
        })
    }
}

/// Whether a schema says that this text may stand at a path, and does not merely say nothing.
pub fn allows_text(schema: &Object, tree: &Tree, path: &[String], text: &str) -> bool {
    let Ok(validator) = super::validator(schema) else {
        return false;
    };
    let mut value = tree.to_json();
    let mut violations_with = |part: serde_json::Value| {
        *value.pointer_mut(&pointer::of(path))? = part;
        Some(validator.iter_errors(&value).count())
    };
    violations_with(text.into()) < violations_with(serde_json::json!([[]]))
}

/// Converts the strings that these layers gave.
pub fn convert(schema: &Object, tree: &mut Tree, layers: &Convertible) {
    // Validation reports an unusable schema.
    let Ok(validator) = super::validator(schema) else {
        return;
    };
    for _ in 0..ROUNDS {
        let value = tree.to_json();
        let converted = validator
            .iter_errors(&value)
            .filter(|error| correct(error, tree, layers));
        if converted.count() == 0 {
            return;
        }
    }
}

/// Returns whether a string was converted.
fn correct(error: &ValidationError<'_>, tree: &mut Tree, layers: &Convertible) -> bool {
    if let Kind::AnyOf { context } | Kind::OneOfNotValid { context } = error.kind() {
        // Only an alternative that lacks nothing but types.
        let Some(errors) = context.iter().find(|errors| errors.iter().all(is_curable)) else {
            return false;
        };
        return errors
            .iter()
            .filter(|error| correct(error, tree, layers))
            .count()
            > 0;
    }
    let path = pointer::tokens(error.instance_path().as_str()).unwrap_or_default();
    if tree.at(&path).is_some_and(|part| layers.covers(&part))
        && let Some((Tree::Leaf { value, .. }, rest)) = tree.leaf_mut(&path)
        && let Some((string, wanted)) = rest
            .iter()
            .try_fold(value, |value, token| part(value, token))
            .zip(wanted(error))
    {
        *string = wanted;
        return true;
    }
    false
}

fn part<'v>(value: &'v mut Value, token: &str) -> Option<&'v mut Value> {
    match value {
        Value::List(items) => items.get_mut(pointer::index(token)?),
        Value::Object(members) => members.get_mut(token),
        _ => None,
    }
}

/// Whether converting strings could end a violation.
pub fn is_curable(error: &ValidationError<'_>) -> bool {
    match error.kind() {
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
            context.iter().any(|errors| errors.iter().all(is_curable))
        }
        _ => wanted(error).is_some(),
    }
}

fn wanted(error: &ValidationError<'_>) -> Option<Value> {
    let text = error.instance().as_str()?;
    let mut readings = types::number(text)
        .into_iter()
        .chain(types::boolean(text).map(Value::Bool));
    readings.find(|reading| {
        let has = |wanted| {
            matches!(
                (wanted, reading),
                (JsonType::Boolean, Value::Bool(_))
                    | (JsonType::Integer | JsonType::Number, Value::Number(_))
            )
        };
        match error.kind() {
            Kind::Type {
                kind: TypeKind::Single(wanted),
            } => has(*wanted),
            Kind::Type {
                kind: TypeKind::Multiple(wanted),
            } => wanted.iter().any(has),
            Kind::Constant { expected_value } => **expected_value == reading.to_json(),
            Kind::Enum { options } => options
                .as_array()
                .is_some_and(|all| all.contains(&reading.to_json())),
            _ => false,
        }
    })
}
