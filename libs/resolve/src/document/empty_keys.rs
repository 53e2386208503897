//! Warns of YAML keys that were left empty. Such a key is null, which deletes, but its author
//! mostly means an empty string, or has commented out the lines below it.

use quorate_crds::{DistributedConfigSpec, KeyStyle};

use super::{Reader, text::Text};
use crate::{
    Merged, Position, Syntax, Tree, Value, files, keys, notes::warning, parse, pointer, yaml,
};

/// The most empty keys of a config that are looked at.
const MAX_KEYS: usize = 256;

/// A key with nothing after its colon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmptyKey {
    layer: String,
    /// Its path in the merged value.
    path: Vec<String>,
    position: Position,
    effect: Effect,
    /// Whether its name is secret.
    is_secret: bool,
    /// Whether its layer has `profiles`.
    is_for_spring: bool,
}

/// What the null of an empty key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// It is a value, because nothing comes before its document.
    Stays,
    /// Only the key itself is lost.
    Vanishes,
    /// It deletes earlier values.
    Deletes,
}

/// Returns the empty keys of all documents of a text. Most texts have no null, and so are not
/// parsed again.
pub fn find(text: &Text<'_>, documents: &[Value]) -> Vec<(Vec<String>, Position)> {
    let has_null = |document: &Value| document.find(&|part| *part == Value::Null).is_some();
    if !matches!(text.syntax, Syntax::Yaml | Syntax::Yaml11) || !documents.iter().any(has_null) {
        return Vec::new();
    }
    parse::text(text.bytes).map_or_else(|_| Vec::new(), |text| yaml::empty_keys(text, MAX_KEYS))
}

impl Reader<'_> {
    /// Notes those of the `found` keys that the next document has. `before` are the patches of the
    /// layer's earlier documents.
    pub(super) fn note_empty_keys(
        &mut self,
        found: &[(Vec<String>, Position)],
        document: &Value,
        before: &[Tree],
    ) {
        for (written, position) in found {
            if document.at(written) != Some(&Value::Null) || self.notes.empty_keys.len() >= MAX_KEYS
            {
                continue;
            }
            let path: Vec<String> = match self.layer.keys {
                Some(KeyStyle::Nested) => {
                    written.iter().flat_map(|key| keys::tokens(key)).collect()
                }
                _ => written.clone(),
            };
            let mut earlier = self.earlier.into_iter().chain(before);
            let effect = if self.keeps_nulls {
                Effect::Stays
            } else if earlier.any(|tree| tree.at(&path).is_some_and(|part| !is_null(&part))) {
                Effect::Deletes
            } else {
                Effect::Vanishes
            };
            self.notes.empty_keys.push(EmptyKey {
                layer: self.layer.name.clone(),
                path: [self.tokens, &path].concat(),
                position: *position,
                effect,
                is_secret: self.layer.secret_ref.is_some(),
                is_for_spring: !self.layer.profiles.is_empty(),
            });
        }
    }
}

fn is_null(part: &Tree) -> bool {
    matches!(
        part,
        Tree::Leaf {
            value: Value::Null,
            ..
        }
    )
}

/// Warns of the noted keys by which the files lose something, now that all layers are merged.
pub fn warn(spec: &DistributedConfigSpec, merged: &mut Merged) {
    let mut found = std::mem::take(&mut merged.notes.empty_keys);
    // Only a few warnings are listed.
    found.sort_by_key(|key| key.effect != Effect::Deletes);
    let mut rendered = spec.files.iter().filter(|file| {
        file.template.is_none()
            && file.config_map_key_ref.is_none()
            && file.secret_key_ref.is_none()
    });
    let has_properties = rendered.any(|file| files::syntax_of(file) == Syntax::Properties);
    for key in found {
        let result = merged.tree.at(&key.path);
        let loss = match (key.effect, result.as_deref()) {
            (Effect::Deletes, None | Some(Tree::Object { .. })) => {
                "so it deletes what came before it; remove it to keep that, write \"\" for an \
                 empty string, or null to delete"
            }
            (Effect::Vanishes, None) => {
                "so the files do not have it; write \"\" or {} if they should, or null if not"
            }
            (Effect::Stays, Some(part)) if is_null(part) && key.is_for_spring && has_properties => {
                "so a .properties file does not have it; write \"\" if it should, or null if not"
            }
            _ => continue,
        };
        let problem = if key.is_secret {
            warning(format!(
                "the key in line {} has no value, {loss}",
                key.position.line
            ))
        } else {
            warning(format!("the key has no value, {loss}")).pointer(&pointer::of(&key.path))
        };
        merged
            .notes
            .warn(problem.position(Some(key.position)).layer(&key.layer));
    }
}
