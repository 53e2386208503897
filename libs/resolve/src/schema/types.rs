//! Gives strings the types that a schema asks for, and turns converted ones back where it asks for
//! text. The validator's own complaints say which, so every way of writing a schema works.

use jsonschema::{
    JsonType, ValidationError,
    error::{TypeKind, ValidationErrorKind as Kind},
};
use quorate_crds::Object;

use crate::{Tree, Value, compat::Rules, pointer, types, yaml::Written};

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

/// Whether a schema says that this text may replace the `old` value at a path, and does not merely
/// say nothing.
pub fn allows_text(
    schema: &Object,
    tree: &Tree,
    path: &[String],
    (text, old): (&str, &Value),
) -> bool {
    let Ok(validator) = super::validator(schema) else {
        return false;
    };
    let mut value = tree.to_json();
    let mut violations_with = |part: serde_json::Value| {
        *value.pointer_mut(&pointer::of(path))? = part;
        Some(validator.iter_errors(&value).count())
    };
    let nonsense = match old {
        Value::List(_) => serde_json::json!({"": []}),
        _ => serde_json::json!([[]]),
    };
    violations_with(text.into()) < violations_with(nonsense)
}

/// Converts the strings that these layers gave.
pub fn convert(schema: &Object, tree: &mut Tree, layers: &Convertible, rules: Rules) {
    // Validation reports an unusable schema.
    let Ok(validator) = super::validator(schema) else {
        return;
    };
    for _ in 0..ROUNDS {
        let value = tree.to_json();
        let converted = validator
            .iter_errors(&value)
            .filter(|error| correct(error, tree, layers, rules));
        if converted.count() == 0 {
            return;
        }
    }
}

/// Returns whether a value was converted.
fn correct(
    error: &ValidationError<'_>,
    tree: &mut Tree,
    layers: &Convertible,
    rules: Rules,
) -> bool {
    if let Kind::AnyOf { context } | Kind::OneOfNotValid { context } = error.kind() {
        // Only an alternative that lacks nothing but types.
        let has_cure = |error: &ValidationError<'_>| {
            wanted(error).is_some() || original(error, tree).is_some()
        };
        let lacks_only_types =
            |errors: &&Vec<_>| errors.iter().all(|error| ends_by(error, &has_cure));
        let Some(errors) = context.iter().find(lacks_only_types) else {
            return false;
        };
        return errors
            .iter()
            .filter(|error| correct(error, tree, layers, rules))
            .count()
            > 0;
    }
    let path = path_of(error);
    if let Some(text) = original(error, tree) {
        return replace(tree, &path, text, None);
    }
    let Some(part) = tree.at(&path).filter(|part| layers.covers(part)) else {
        return false;
    };
    let (Some(wanted), Some(text)) = (wanted(error), error.instance().as_str()) else {
        return false;
    };
    // A word of YAML is no string of its own.
    let word = part
        .written()
        .filter(|of| of.in_yaml_11().is_some())
        .cloned();
    replace(tree, &path, wanted, word.or(types::converted(text, rules)))
}

fn path_of(error: &ValidationError<'_>) -> Vec<String> {
    pointer::tokens(error.instance_path().as_str()).unwrap_or_default()
}

/// Returns whether the path leads to a value.
fn replace(tree: &mut Tree, path: &[String], new: Value, written: Option<Written>) -> bool {
    let Some((
        Tree::Leaf {
            value, spelling, ..
        },
        rest,
    )) = tree.leaf_mut(path)
    else {
        return false;
    };
    let Some(part) = (rest.iter()).try_fold(value, |value, token| value.part_mut(token)) else {
        return false;
    };
    *part = new;
    let spelling = spelling.get_or_insert_default().at_mut(rest);
    spelling.scalar = written;
    spelling.parts.clear();
    true
}

/// Whether converting strings could end a violation.
pub fn is_curable(error: &ValidationError<'_>) -> bool {
    ends_by(error, &|error| wanted(error).is_some())
}

/// Whether a violation ends if those that have a cure get it.
fn ends_by(error: &ValidationError<'_>, has_cure: &dyn Fn(&ValidationError<'_>) -> bool) -> bool {
    match error.kind() {
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => context
            .iter()
            .any(|errors| errors.iter().all(|error| ends_by(error, has_cure))),
        _ => has_cure(error),
    }
}

/// The number or boolean that ends the violation of a string.
fn wanted(error: &ValidationError<'_>) -> Option<Value> {
    let text = error.instance().as_str()?;
    let mut readings = types::number(text)
        .into_iter()
        .chain(types::boolean(text).map(Value::Bool));
    readings.find(|reading| is_asked_for(error, reading))
}

/// The string that a value was made from, if that ends its violation.
fn original(error: &ValidationError<'_>, tree: &Tree) -> Option<Value> {
    let part = tree.at(&path_of(error))?;
    let text = Value::String(part.written()?.original()?.to_owned());
    is_asked_for(error, &text).then_some(text)
}

fn is_asked_for(error: &ValidationError<'_>, reading: &Value) -> bool {
    let has = |wanted| {
        matches!(
            (wanted, reading),
            (JsonType::Boolean, Value::Bool(_))
                | (JsonType::Integer | JsonType::Number, Value::Number(_))
                | (JsonType::String, Value::String(_))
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
}
