//! Reads one key of a ConfigMap or Secret: chooses its syntax, and then its documents.

use indexmap::IndexMap;
use quorate_crds::{KeyStyle, LayerFormat};

use super::{Reader, empty_keys, profiles, variables};
use crate::{
    Position, keys,
    notes::warning,
    parse::{self, Doubt, Doubts, ParseError, Syntax},
    problem::{Problem, invalid},
    sources::{SourceKind, SourceRef},
    tree::Tree,
    value::Value,
};

/// The text that a key of an object has.
pub struct Text<'t> {
    source: SourceRef,
    key: &'t str,
    pub bytes: &'t [u8],
    pub syntax: Syntax,
}

impl Reader<'_> {
    pub(super) fn key(
        &mut self,
        source: SourceRef,
        key: &str,
        bytes: &[u8],
    ) -> Result<Vec<Tree>, Problem> {
        let layer = self.layer;
        let syntax = match (layer.format, Syntax::of_extension(key)) {
            (Some(format), _) => format.into(),
            (None, None) => self.guess(bytes),
            (None, Some(Syntax::Ini)) if is_yaml_mapping(bytes) => Syntax::Yaml,
            (None, Some(syntax)) => syntax,
        };
        if parse::text(bytes).is_ok_and(|text| text.trim().is_empty()) {
            self.notes.blank.push(layer.name.clone());
            if syntax == Syntax::Json {
                self.warn(warning(format!(
                    "key {key:?} is empty, which is not JSON, and counts as {{}}; write {{}} if that is meant"
                )));
            }
        }
        let text = Text {
            source,
            key,
            bytes,
            syntax,
        };
        if syntax == Syntax::Env {
            return Ok(vec![self.env(&text)?]);
        }
        if layer.variables.is_some() {
            return Err(invalid(
                "`variables` needs an .env document; remove it, or set `format: Env`",
            ));
        }
        let documents = self.documents(&text)?;
        if self.tokens.is_empty()
            && !documents
                .iter()
                .all(|value| matches!(value, Value::Object(_)))
        {
            return Err(invalid(format!(
                "key {key:?} of {} is read as {}, and is not an object; place it below one with `at`, \
                 such as /name, or set the layer's `format`, such as Env{}",
                text.source,
                syntax.name(),
                match text.source.kind {
                    SourceKind::Secret => String::new(),
                    _ => parse::invisible(bytes, 1..=usize::MAX),
                }
            )));
        }
        let (empty_keys, mut patches) = (empty_keys::find(&text, &documents), Vec::new());
        for document in documents {
            self.note_empty_keys(&empty_keys, &document, &patches);
            patches.push(self.patch(document, Some(&text))?);
        }
        Ok(patches)
    }

    /// Chooses between YAML and text for a key such as `password`.
    fn guess(&mut self, bytes: &[u8]) -> Syntax {
        if self.tokens.is_empty() {
            return Syntax::Yaml;
        }
        let (Ok(text), Ok(value)) = (parse::text(bytes), parse::parse(bytes, Syntax::Yaml)) else {
            return Syntax::Yaml;
        };
        let line = text.trim_end_matches(['\r', '\n']);
        let is_quoted = ['"', '\'']
            .iter()
            .any(|quote| line.starts_with(*quote) && line.ends_with(*quote));
        let doubt = match &value {
            // A document without overrides.
            Value::Null if self.earlier.is_some_and(Tree::has_live_member) => return Syntax::Yaml,
            Value::List(_) | Value::Object(_) if line.contains('\n') => return Syntax::Yaml,
            Value::List(_) | Value::Object(_) => "a list or an object",
            Value::Bool(_) | Value::Number(_) if value.to_json().to_string().as_str() == line => {
                return Syntax::Yaml;
            }
            Value::String(read) if read == line && line != text => {
                "a string without the final line break"
            }
            Value::String(_) if is_quoted => "a string without the quotes",
            _ => return Syntax::Text,
        };
        self.warn(warning(format!("its key is read as YAML, which gives {doubt}; set the layer's `format: Yaml` if that is meant, or `format: Text`")));
        Syntax::Yaml
    }

    /// Returns the documents that the layer asks for, and at least one.
    fn documents(&mut self, text: &Text<'_>) -> Result<Vec<Value>, Problem> {
        let layer = self.layer;
        let is_single = layer.document.is_none() && layer.profiles.is_empty();
        let (mut all, doubts) =
            parse::documents(text.bytes, text.syntax, is_single).map_err(|error| {
                let below = Some(error.pointer.as_str()).filter(|below| !below.is_empty());
                text.problem(&error, below.map(|below| self.pointer(&[]) + below))
            })?;
        self.warn_of(text, &doubts);
        if let Some(index) = layer.document {
            let count = all.len();
            let chosen = usize::try_from(index)
                .ok()
                .and_then(|index| all.into_iter().nth(index));
            all = vec![chosen.ok_or_else(|| {
                invalid(format!(
                    "key {:?} of {} has {count} documents, and `document` counts them from 0",
                    text.key, text.source
                ))
            })?];
        }
        if !layer.profiles.is_empty() {
            all = profiles::active(all, &layer.profiles).map_err(invalid)?;
        }
        // An empty document says nothing, and deletes nothing either.
        all.retain(|value| *value != Value::Null);
        if all.is_empty() {
            all.push(Value::Object(IndexMap::new()));
        }
        Ok(all)
    }

    /// Warns once of each kind of doubt that the layer's `format` does not settle.
    fn warn_of(&mut self, text: &Text<'_>, doubts: &Doubts) {
        for (first, doubt) in doubts {
            let alike = doubts.iter().filter(|(_, other)| other == doubt);
            if alike.clone().any(|(at, _)| at < first) {
                continue;
            }
            let lines: Vec<_> = alike.map(|(at, _)| at.line.to_string()).collect();
            let (key, lines) = (text.key, lines.join(", "));
            let reason = match (doubt, self.layer.format) {
                (Doubt::Word, None) => format!(
                    "key {key:?} has a word such as off, no or 1_000 in line {lines}, which is a string in the files; set \
                     the layer's `format: Yaml11` if your program reads it as a boolean or a number, or `format: Yaml`"
                ),
                (Doubt::Date, None | Some(LayerFormat::Yaml11)) => format!(
                    "key {key:?} has a date or time in line {lines}, which is a string in quotes in the files; \
                     quote it to confirm that, or write the file by a template or copy it whole"
                ),
                (Doubt::Ini(reason), _) => format!("line {lines} of key {key:?} {reason}"),
                (Doubt::Word | Doubt::Date, Some(_)) => continue,
            };
            self.warn(warning(reason).position(Some(*first)));
        }
    }

    fn env(&mut self, text: &Text<'_>) -> Result<Tree, Problem> {
        let read = variables::read(text.bytes, self.layer.variables, self.earlier)
            .map_err(|error| text.problem(&error, None))?;
        if let Some(at @ Position { line, .. }) = read.undecided {
            let reason = format!(
                "line {line} of key {:?} refers to a variable, but files have it as plain text; set the \
                 layer's `variables: Expand` or `Keep`, or put the value in single quotes",
                text.key
            );
            self.warn(warning(reason).position(Some(at)));
        }
        let values = read
            .variables
            .iter()
            .map(|(name, variable)| (name.clone(), Value::String(variable.text.clone())));
        let mut patch = self.patch(Value::Object(values.collect()), Some(text))?;
        for (name, variable) in read.variables {
            let path = match self.key_style(Some(text)) {
                KeyStyle::Nested => keys::tokens(&name),
                KeyStyle::Literal => vec![name],
            };
            if let Some((Tree::Leaf { secret, key, .. }, _)) = patch.leaf_mut(&path) {
                *secret |= variable.is_secret;
                key.verbatim = variable.has_references.then_some(Syntax::Env);
            }
        }
        Ok(patch)
    }
}

/// Whether a key with the extension of INI holds YAML instead.
fn is_yaml_mapping(bytes: &[u8]) -> bool {
    matches!(parse::parse(bytes, Syntax::Yaml), Ok(Value::Object(members)) if members.keys().all(|key| !key.contains(['=', ';'])))
}

impl Text<'_> {
    /// Describes what is wrong with the text. Whatever quotes it is left out if it is secret.
    pub fn problem(&self, error: &ParseError, pointer: Option<String>) -> Problem {
        let is_secret = self.source.kind == SourceKind::Secret;
        let error = error.clone().naming_invisible(self.bytes);
        let reason = if is_secret {
            "details are withheld because it is in a Secret"
        } else {
            &error.reason
        };
        let other = match Syntax::of_extension(self.key) {
            None => {
                "; if it is something else, set the layer's `format`, such as Text, Toml or Ini"
            }
            Some(_) => "",
        };
        let copy = if reason.contains("KeyRef") {
            ""
        } else {
            "; correct it, or copy it unparsed with a file's configMapKeyRef or secretKeyRef"
        };
        let problem = invalid(format!(
            "key {:?} of {} is not usable as {} at line {} column {}: {reason}{other}{copy}",
            self.key,
            self.source,
            self.syntax.name(),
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
