//! Files with a placeholder for each value from a Secret, which `diff` may show.
//!
//! They are rendered from a value without the Secrets, so no format or template can reveal one.
//! They are stored in the provenance, because the layers of an earlier revision are gone.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{DistributedConfig, File};
use serde::{Deserialize, Serialize};

use crate::{
    Bundle, Provenance, Sources, Tree, Value, compat::MergeRules, files::Renderer, pointer,
    public_values::StoredValues, shared::syntax_on_offer, template::Templates,
};

/// Stands for a value from a Secret. Every format writes it without escapes.
pub const PLACEHOLDER: &str = "(secret)";

/// The limit for all masked files of a revision, which every sidecar receives too.
const MAX_MASKED_BYTES: usize = 128 << 10;

/// The masked form of the files that mix values from Secrets with others.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct MaskedFiles {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    masked: BTreeMap<String, String>,
    /// The secret files that other configs may read, and that have no masked text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rendered: Vec<String>,
}

impl MaskedFiles {
    /// Reads those that are stored with a revision.
    #[must_use]
    pub fn of(bundle: &Bundle) -> Self {
        serde_json::from_slice(&bundle.provenance).unwrap_or_default()
    }

    /// Returns the masked text of a file.
    #[must_use]
    pub fn get(&self, path: &str) -> Option<&str> {
        self.masked.get(path).map(String::as_str)
    }

    /// Whether a secret file was made from the merged value, and is no copy of a key.
    pub(crate) fn is_rendered(&self, path: &String) -> bool {
        self.masked.contains_key(path) || self.rendered.contains(path)
    }

    /// Returns what anybody may see of a file: all of it, or its masked text.
    pub(crate) fn public_text<'a>(&'a self, bundle: &'a Bundle, path: &str) -> Option<&'a str> {
        let file = bundle.files.get(path)?;
        if file.secret {
            self.get(path)
        } else {
            str::from_utf8(&file.bytes).ok()
        }
    }

    /// Leaves out a file that is too large, or whose template fails on the placeholder.
    pub(crate) fn render(config: &DistributedConfig, tree: &Tree, bundle: &Bundle) -> Self {
        if !tree.secret() {
            return Self::default();
        }
        let mut public = tree.clone();
        let texts = config
            .spec
            .files
            .iter()
            .flat_map(|file| [&file.template, &file.from])
            .flatten();
        let is_separator = |letter: char| !letter.is_alphanumeric() && !"_-".contains(letter);
        let named = texts.flat_map(|text| text.split(is_separator)).collect();
        mask(&mut public, &named);
        let mut renderer = Renderer {
            config,
            // Without sources, no key of a Secret can be copied.
            sources: &Sources::default(),
            tree: Some(&public),
            templates: Templates::default(),
        };
        let (mut masked, mut room) = (BTreeMap::new(), MAX_MASKED_BYTES);
        for file in &config.spec.files {
            let is_wanted = (bundle.files.get(&file.path))
                .is_some_and(|real| real.secret && real.bytes.len() <= room);
            if is_wanted
                && has_public_part(file, tree)
                && let Ok(Some(result)) = renderer.render(file)
                && let Ok(text) = String::from_utf8(result.bytes)
                && text.len() <= room
            {
                room -= text.len();
                masked.insert(file.path.clone(), text);
            }
        }
        let is_unmasked_secret = |path: &String| {
            !masked.contains_key(path) && bundle.files.get(path).is_some_and(|real| real.secret)
        };
        let offered = (config.spec.files.iter()).filter(|file| syntax_on_offer(file).is_some());
        let rendered = offered
            .map(|file| file.path.clone())
            .filter(is_unmasked_secret)
            .collect();
        Self { masked, rendered }
    }

    /// Encodes the files, the values and the rules as further fields of the provenance.
    pub(crate) fn to_json_with(
        &self,
        provenance: &Provenance,
        values: &StoredValues,
        rules: &MergeRules,
    ) -> Vec<u8> {
        #[derive(Serialize)]
        struct Stored<'a> {
            #[serde(flatten)]
            provenance: &'a Provenance,
            #[serde(flatten)]
            files: &'a MaskedFiles,
            #[serde(flatten)]
            values: &'a StoredValues,
            #[serde(flatten)]
            rules: &'a MergeRules,
        }
        // Strings and integers always serialize.
        serde_json::to_vec(&Stored {
            provenance,
            files: self,
            values,
            rules,
        })
        .unwrap_or_default()
    }
}

fn has_public_part(file: &File, tree: &Tree) -> bool {
    let from = file
        .from
        .as_deref()
        .and_then(pointer::tokens)
        .unwrap_or_default();
    file.template.is_some() || tree.at(&from).is_some_and(|part| has_public_leaf(&part))
}

fn has_public_leaf(tree: &Tree) -> bool {
    matches!(tree, Tree::Leaf { secret: false, .. })
        || tree
            .live_members()
            .any(|(_, member)| has_public_leaf(member))
}

/// Replaces the values from Secrets, and the keys that only their documents have. A key that the
/// spec has `named` stays, because a template needs it.
fn mask(tree: &mut Tree, named: &BTreeSet<&str>) {
    match tree {
        Tree::Leaf {
            value,
            spelling,
            secret: true,
            key,
            ..
        } => {
            // The spelling has the text of a converted password.
            spelling.take_if(|of| of.scalar.as_ref().is_some_and(|of| of.original().is_some()));
            *value = Value::String(PLACEHOLDER.to_owned());
            key.verbatim = None;
        }
        Tree::Object { members, own, .. } => {
            let mut secret_keys = 0;
            for (mut name, member) in std::mem::take(members) {
                if member.key().is_secret && !named.contains(name.as_str()) {
                    secret_keys += 1;
                    name = format!("secret_key_{secret_keys}");
                }
                members.insert(name, member);
            }
            for part in members.values_mut().chain(own.as_deref_mut()) {
                mask(part, named);
            }
        }
        Tree::Leaf { .. } | Tree::Deleted { .. } => {}
    }
}
