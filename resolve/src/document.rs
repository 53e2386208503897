//! Reads the document that a layer has or refers to, and makes a patch of it.

use indexmap::IndexMap;
use quorate_crds::{KeyStyle, Layer, ObjectRef};

use crate::{
    keys::{self, KeyError},
    limits::MAX_PROBLEMS,
    parse::{
        self, ParseError, Syntax,
        number::{self, NumberError},
    },
    pointer,
    problem::{Problem, invalid, missing, missing_key},
    sources::{Keys, SourceKind, SourceRef, Sources},
    tree::{Origin, Tree},
    value::Value,
    weight::{Budget, Place},
};

/// The inputs of a layer's patch, apart from the layer itself.
pub struct Reader<'r> {
    /// The namespace of the layer's config.
    pub namespace: &'r str,
    /// The objects that the layer may refer to.
    pub sources: &'r Sources,
    /// The weight that the value may have.
    pub budget: &'r Budget,
    /// The index of the layer in the merged value.
    pub index: u16,
    /// The tokens of the layer's `at`.
    pub tokens: &'r [String],
    /// Whether the layer's nulls are values. Otherwise, they delete.
    pub keeps_nulls: bool,
}

/// A document, and where it comes from.
struct Document<'r> {
    value: Value,
    /// The text, unless the value is inline or all keys of an object.
    text: Option<Text<'r>>,
    secret: bool,
}

/// The text that a key of an object has.
struct Text<'r> {
    source: SourceRef,
    key: &'r str,
    bytes: &'r [u8],
}

impl<'r> Reader<'r> {
    /// Returns the patch of a layer without a configRef, or `None` if its optional source is
    /// missing.
    pub fn patch(&self, layer: &'r Layer) -> Result<Option<Tree>, Problem> {
        let document = match (&layer.inline, &layer.config_map_ref, &layer.secret_ref) {
            (Some(inline), ..) => self.inline(inline).map(Some)?,
            (_, Some(object), _) => self.object(SourceKind::ConfigMap, object)?,
            (.., Some(object)) => self.object(SourceKind::Secret, object)?,
            _ => None,
        };
        let Some(Document {
            value,
            text,
            secret,
        }) = document
        else {
            return Ok(None);
        };
        let place = Place::at(self.tokens);
        self.budget
            .take(&value, place)
            .map_err(|error| invalid(error.to_string()).pointer(&self.pointer(&[])))?;
        if let Some(text) = &text
            && self.tokens.is_empty()
            && !matches!(value, Value::Object(_))
        {
            return Err(invalid(format!(
                "key {:?} of {} is read as {} because of its name, and is not an object; place it \
                 below one with `at`, such as /name, or choose a name that ends with another syntax, \
                 such as .env",
                text.key,
                text.source,
                text.syntax().name()
            )));
        }
        let syntax = text.as_ref().map(Text::syntax);
        let default = match syntax {
            Some(Syntax::Properties) => KeyStyle::Nested,
            _ => KeyStyle::Literal,
        };
        let style = layer.keys.unwrap_or(default);
        let origin = Origin {
            layer: self.index,
            secret,
            is_flat: style == KeyStyle::Nested,
            keeps_nulls: self.keeps_nulls,
        };
        let mut patch = match style {
            KeyStyle::Literal => Tree::patch(value, origin),
            KeyStyle::Nested => keys::nested_patch(value, origin, place.depth)
                .map_err(|error| self.key_problem(text.as_ref(), &error))?,
        };
        if syntax == Some(Syntax::Env) {
            patch.mark_variables();
        }
        // The names of a Secret's own keys are public, as in `kubectl describe`.
        if secret && text.is_some() {
            patch.mark_secret_keys();
        }
        Ok(Some(patch.nested_at(self.tokens, self.index)))
    }

    fn inline(&self, inline: &quorate_crds::Object) -> Result<Document<'r>, Problem> {
        let value = Value::from(serde_json::Value::Object(inline.clone()));
        let is_rounded =
            |part: &Value| matches!(part, Value::Number(number) if number::may_be_rounded(number));
        let rounded = value.find_some(MAX_PROBLEMS, &is_rounded);
        if let Some((first, others)) = rounded.split_first() {
            let mut reason = NumberError::Rounded.to_string();
            let others: Vec<_> = others.iter().map(|path| self.pointer(path)).collect();
            if !others.is_empty() {
                reason += &format!("; the same is true for {}", others.join(", "));
            }
            return Err(invalid(reason).pointer(&self.pointer(first)));
        }
        Ok(Document {
            value,
            text: None,
            secret: false,
        })
    }

    /// Returns the value of a ConfigMap or Secret: the document of one key, or all keys as strings.
    fn object(
        &self,
        kind: SourceKind,
        object: &'r ObjectRef,
    ) -> Result<Option<Document<'r>>, Problem> {
        let source = SourceRef::new(kind, self.namespace, &object.name);
        let keys = match self.sources.keys(&source) {
            Some(keys) => keys,
            None if object.optional => return Ok(None),
            None => return Err(missing(&source)),
        };
        let secret = kind == SourceKind::Secret;
        let Some(key) = &object.key else {
            return Ok(Some(Document {
                value: all_keys(&source, keys)?,
                text: None,
                secret,
            }));
        };
        let bytes = match keys.0.get(key) {
            Some(bytes) => bytes,
            None if object.optional => return Ok(None),
            None => return Err(missing_key(&source, key)),
        };
        let text = Text { source, key, bytes };
        let value = match parse::parse(bytes, text.syntax()) {
            // An empty document says nothing, and deletes nothing either.
            Ok(Value::Null) => Value::Object(IndexMap::new()),
            Ok(value) => value,
            Err(error) => {
                let pointer = Some(error.pointer.as_str()).filter(|below| !below.is_empty());
                return Err(text.problem(&error, pointer.map(|below| self.pointer(&[]) + below)));
            }
        };
        Ok(Some(Document {
            value,
            text: Some(text),
            secret,
        }))
    }

    fn key_problem(&self, text: Option<&Text<'_>>, error: &KeyError) -> Problem {
        let path = error.path();
        let pointer = self.pointer(&path);
        let Some(text) = text else {
            return invalid(error.kind.to_string()).pointer(&pointer);
        };
        let position = parse::position_of(text.bytes, text.syntax(), &path);
        let error = ParseError::new(position, error.kind.to_string());
        text.problem(&error, Some(pointer))
    }

    /// The pointer into the merged value of a part of the document.
    fn pointer(&self, path: &[String]) -> String {
        pointer::of(self.tokens.iter().chain(path))
    }
}

impl Text<'_> {
    fn syntax(&self) -> Syntax {
        Syntax::of(self.key)
    }

    /// Describes what is wrong with the text. Whatever quotes it is left out if it is secret.
    fn problem(&self, error: &ParseError, pointer: Option<String>) -> Problem {
        let is_secret = self.source.kind == SourceKind::Secret;
        let reason = if is_secret {
            "details are withheld because it is in a Secret"
        } else {
            &error.reason
        };
        let problem = invalid(format!(
            "key {:?} of {} is not usable as {} at line {} column {}: {reason}",
            self.key,
            self.source,
            self.syntax().name(),
            error.position.line,
            error.position.column,
        ))
        .position(Some(error.position));
        match pointer {
            Some(pointer) if !is_secret => problem.pointer(&pointer),
            _ => problem,
        }
    }
}

fn all_keys(source: &SourceRef, keys: &Keys) -> Result<Value, Problem> {
    let text = |key: &String, bytes: &[u8]| match std::str::from_utf8(bytes) {
        Ok(text) => Ok((key.clone(), Value::String(text.to_owned()))),
        Err(_) => Err(invalid(format!(
            "key {key:?} of {source} is not UTF-8 text; name the keys to use, or copy the bytes \
             with a file's {}",
            if source.kind == SourceKind::Secret {
                "secretKeyRef"
            } else {
                "configMapKeyRef"
            }
        ))),
    };
    keys.0
        .iter()
        .map(|(key, bytes)| text(key, bytes))
        .collect::<Result<_, _>>()
        .map(Value::Object)
}
