//! Reads one key of a ConfigMap or Secret: chooses its syntax, and then its documents.

use indexmap::IndexMap;
use quorate_crds::KeyStyle;

use super::{Reader, Typing, profiles, variables};
use crate::{
    Position, keys,
    notes::warning,
    parse::{self, Document, Doubts, ParseError, Syntax},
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
            (None, None) => self.guess(source.kind, bytes),
            (None, Some(Syntax::Ini)) if is_yaml_mapping(bytes) => Syntax::Yaml,
            (None, Some(syntax)) => syntax,
        };
        if matches!(
            syntax,
            Syntax::Properties | Syntax::Env | Syntax::Ini | Syntax::Text
        ) {
            self.typing = Typing::Strings;
        }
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
                .all(|document| matches!(document.value, Value::Object(_)))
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
        let documents = documents.into_iter();
        documents
            .map(|document| self.patch(document, Some(&text)))
            .collect()
    }

    /// Returns the documents that the layer asks for, and at least one.
    fn documents(&mut self, text: &Text<'_>) -> Result<Vec<Document>, Problem> {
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
            all = profiles::active(all, &layer.profiles, &mut self.notes.profiles)
                .map_err(invalid)?;
        }
        // An empty document says nothing, and deletes nothing either.
        all.retain(|document| document.value != Value::Null);
        if all.is_empty() {
            all.push(Value::Object(IndexMap::new()).into());
        }
        Ok(all)
    }

    /// Warns once of each kind of doubt.
    fn warn_of(&mut self, text: &Text<'_>, doubts: &Doubts) {
        for (first, doubt) in doubts {
            let alike = doubts.iter().filter(|(_, other)| other == doubt);
            if alike.clone().any(|(at, _)| at < first) {
                continue;
            }
            let lines: Vec<_> = alike.map(|(at, _)| at.line.to_string()).collect();
            let (key, lines) = (text.key, lines.join(", "));
            let reason = format!("line {lines} of key {key:?} {doubt}");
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
        let mut patch = self.patch(Value::Object(values.collect()).into(), Some(text))?;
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
