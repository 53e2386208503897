//! Reads the documents that a layer has or refers to, and makes patches of them.

pub mod dropped_nulls;
mod guess;
pub mod profiles;
mod text;
mod variables;
mod whole_files;

use indexmap::IndexMap;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, KeyStyle, Layer, ObjectRef};

use crate::{
    compat::Rules,
    keys,
    limits::MAX_PROBLEMS,
    notes::{Notes, warning},
    parse::{
        self, Document, ParseError, Syntax,
        number::{self, NumberError},
    },
    pointer,
    problem::{Problem, invalid, missing, missing_key},
    sources::{Keys, SourceKind, SourceRef, Sources},
    tree::{Dots, Origin, Tree},
    value::Value,
    weight::{Budget, Place},
};
use text::Text;

/// What the source of a layer can express.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Typing {
    /// Values of all types.
    Values,
    /// Only strings, as in properties.
    Strings,
    /// Only strings without nesting: the keys of a ConfigMap or Secret.
    Keys,
}

impl Typing {
    pub const fn has_only_strings(self) -> bool {
        !matches!(self, Self::Values)
    }
}

/// A layer without a configRef, and all that its patches are made from.
pub struct Reader<'r> {
    /// The config whose files are made, which may reach the layer through configRefs.
    pub root: &'r DistributedConfig,
    /// The layer's config.
    pub config: &'r DistributedConfig,
    /// The layer.
    pub layer: &'r Layer,
    /// What the earlier layers have at the layer's place.
    pub earlier: Option<&'r Tree>,
    /// The notes of the config.
    pub notes: &'r mut Notes,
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
    /// What the source can express, once it is read.
    pub typing: Typing,
}

impl Reader<'_> {
    /// Returns a patch for each document, with consecutive indexes; none if an optional source is
    /// missing.
    pub fn patches(&mut self) -> Result<Vec<Tree>, Problem> {
        let layer = self.layer;
        let patches = match (&layer.inline, &layer.config_map_ref, &layer.secret_ref) {
            (Some(inline), ..) => {
                self.check_dropped_nulls()?;
                vec![self.patch(self.inline(inline)?.into(), None)?]
            }
            (_, Some(object), _) => self.object(SourceKind::ConfigMap, object)?,
            (.., Some(object)) => self.object(SourceKind::Secret, object)?,
            _ => Vec::new(),
        };
        let placed = |patch: Tree| {
            let index = patch.layers().first().copied().unwrap_or_default();
            patch.nested_at(self.tokens, index)
        };
        Ok(patches.into_iter().map(placed).collect())
    }

    fn key_style(&self, text: Option<&Text<'_>>) -> KeyStyle {
        let is_flat = text.is_some_and(|text| text.syntax == Syntax::Properties);
        self.layer.keys.unwrap_or(if is_flat {
            KeyStyle::Nested
        } else {
            KeyStyle::Literal
        })
    }

    /// Makes the patch of the next document.
    fn patch(&mut self, document: Document, text: Option<&Text<'_>>) -> Result<Tree, Problem> {
        let Document {
            value,
            mut spelling,
        } = document;
        let place = Place::at(self.tokens);
        self.budget
            .take(&value, place)
            .map_err(|error| invalid(error.to_string()).pointer(&self.pointer(&[])))?;
        let unfollowed = profiles::unfollowed(&value, self.layer, &self.config.spec);
        self.notes.profiles.unfollowed.extend(unfollowed);
        let style = self.key_style(text);
        let origin = Origin {
            layer: self.index,
            secret: self.layer.secret_ref.is_some(),
            is_flat: style == KeyStyle::Nested,
            keeps_nulls: std::mem::take(&mut self.keeps_nulls),
        };
        self.index = self.index.saturating_add(1);
        let mut patch = match style {
            KeyStyle::Literal => Tree::patch(value, origin),
            KeyStyle::Nested => keys::nested_patch(value, origin, place.depth)
                .map_err(|error| self.key_problem(text, &error))?,
        };
        // A layer that names its version of YAML asks for the values, which all readers share.
        if self.layer.format.is_some() {
            spelling.keep_only_omissions();
        }
        if self.sources.rules >= Rules::V0_6 {
            patch.spell(spelling, origin);
        }
        if self.layer.keys == Some(KeyStyle::Literal) {
            patch.mark_literal();
        }
        match text.map(|text| text.syntax) {
            Some(Syntax::Env) => patch.mark_variables(),
            Some(Syntax::Ini) => patch.mark_verbatim(Syntax::Ini),
            _ => {}
        }
        // The names of a Secret's own keys are public, as in `kubectl describe`.
        if origin.secret && text.is_some() {
            patch.mark_secret_keys();
        }
        Ok(patch)
    }

    fn inline(&self, inline: &quorate_crds::Object) -> Result<Value, Problem> {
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
        Ok(value)
    }

    /// Reads a ConfigMap or Secret: the documents of one key, or all keys as strings.
    fn object(&mut self, kind: SourceKind, object: &ObjectRef) -> Result<Vec<Tree>, Problem> {
        let source = SourceRef::new(
            kind,
            &self.config.namespace().unwrap_or_default(),
            &object.name,
        );
        let keys = match self.sources.keys(&source) {
            Some(keys) => keys,
            None if object.optional => return Ok(Vec::new()),
            None => return Err(missing(&source)),
        };
        let Some(key) = &object.key else {
            return Ok(vec![self.all_keys(&source, keys)?]);
        };
        match keys.0.get(key) {
            Some(bytes) => self.key(source, key, bytes),
            None if object.optional => Ok(Vec::new()),
            None => Err(missing_key(&source, key)),
        }
    }

    fn all_keys(&mut self, source: &SourceRef, keys: &Keys) -> Result<Tree, Problem> {
        self.typing = Typing::Keys;
        let mut members = IndexMap::new();
        for (key, bytes) in &keys.0 {
            let files = self.config.spec.files.iter();
            let mut copied = files.filter_map(|file| {
                file.secret_key_ref
                    .as_ref()
                    .or(file.config_map_key_ref.as_ref())
            });
            if let Ok(text) = std::str::from_utf8(bytes) {
                self.check_whole_file(source, key, text)?;
                members.insert(key.clone(), Value::String(text.to_owned()));
            } else if !copied.any(|copy| copy.name == source.name && copy.key == *key) {
                self.warn(warning(format!(
                    "key {key:?} of {source} is not UTF-8 text, and is left out; copy its bytes with a \
                     file's configMapKeyRef or secretKeyRef"
                )));
            }
        }
        let mut patch = self.patch(Value::Object(members).into(), None)?;
        if let Tree::Object { members, .. } = &mut patch {
            for (name, member) in members {
                if name.contains('.') && self.is_used_as_text(source, name) {
                    member.change_key(|key| key.dots = Dots::Literal);
                }
            }
        }
        Ok(patch)
    }

    fn warn(&mut self, warning: Problem) {
        self.notes.warn(warning.layer(&self.layer.name));
    }

    fn key_problem(&self, text: Option<&Text<'_>>, error: &keys::KeyError) -> Problem {
        let path = error.path();
        let pointer = self.pointer(&path);
        let Some(text) = text else {
            return invalid(error.kind.to_string()).pointer(&pointer);
        };
        let position = parse::position_of(text.bytes, text.syntax, &path);
        let error = ParseError::new(position, error.kind.to_string());
        text.problem(&error, Some(pointer))
    }

    /// The pointer into the merged value of a part of the document.
    fn pointer(&self, path: &[String]) -> String {
        pointer::of(self.tokens.iter().chain(path))
    }
}
