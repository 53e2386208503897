//! The values of a stored revision, whose layers may be gone. None of them is from a Secret.
//!
//! They are read back from public or masked files of YAML, JSON and TOML. Templates and flat
//! formats lose keys and types, so the provenance keeps the values that those files show.

use std::collections::BTreeMap;

use quorate_crds::{DistributedConfigSpec, File};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::{
    Bundle, Provenance, Syntax, Tree,
    files::syntax_of,
    masked::{MaskedFiles, PLACEHOLDER},
    parse, pointer,
};

/// The most bytes of a revision's files that are parsed or searched. The operator parses them
/// outside of the workers and their limits.
const MAX_TEXT_BYTES: usize = 256 << 10;

/// The limit for the values in a provenance, which every sidecar receives too.
const MAX_STORED_BYTES: usize = 32 << 10;

/// What is known of the merged value behind a revision.
#[derive(Debug, Default)]
pub struct PublicValues {
    /// The layers of each leaf.
    pub provenance: Provenance,
    /// The leaves that the files show, by their pointers. One from a Secret is [`PLACEHOLDER`].
    pub values: BTreeMap<String, Json>,
}

impl PublicValues {
    /// Reads them from a revision of a config with this spec.
    #[must_use]
    pub fn of(spec: &DistributedConfigSpec, bundle: &Bundle) -> Self {
        let provenance: Provenance = serde_json::from_slice(&bundle.provenance).unwrap_or_default();
        let StoredValues { mut values } =
            serde_json::from_slice(&bundle.provenance).unwrap_or_default();
        let masked = MaskedFiles::of(bundle);
        let files = spec.files.iter().filter(|file| can_be_read_back(file));
        for (file, text) in public_texts(files, bundle, &masked) {
            let document = parse(text.as_bytes(), syntax_of(file)).ok();
            let document = document.and_then(|document| serde_json::to_value(document).ok());
            values.extend(provenance.leaves.keys().filter_map(|leaf| {
                let value = document.as_ref()?.pointer(within(file, leaf)?)?;
                Some((leaf.clone(), value.clone()))
            }));
        }
        Self { provenance, values }
    }
}

/// The values that cannot be read back from their files.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoredValues {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    values: BTreeMap<String, Json>,
}

impl StoredValues {
    /// Pods can read the provenance, so it gets no text that their files lack.
    pub(crate) fn of(
        spec: &DistributedConfigSpec,
        tree: &Tree,
        bundle: &Bundle,
        masked: &MaskedFiles,
    ) -> Self {
        let files = (spec.files.iter()).filter(|file| is_rendered(file) && !can_be_read_back(file));
        let texts = public_texts(files, bundle, masked);
        if texts.is_empty() {
            return Self::default();
        }
        let (mut values, mut room) = (BTreeMap::new(), MAX_STORED_BYTES);
        tree.visit_leaves(&mut |pointer, leaf| {
            let value = match leaf {
                _ if room == 0 => return,
                Tree::Leaf { secret: true, .. } => PLACEHOLDER.into(),
                Tree::Leaf { .. } => leaf.to_json(),
                Tree::Object { .. } | Tree::Deleted { .. } => return,
            };
            room = room.saturating_sub(pointer.len() + value.to_string().len());
            let shows_it = |(file, text): &(&File, &str)| match file.template {
                Some(_) => occurs_in(text, &value),
                None => within(file, pointer).is_some(),
            };
            if room > 0 && texts.iter().any(shows_it) {
                values.insert(pointer.to_owned(), value);
            }
        });
        Self { values }
    }
}

const fn is_rendered(file: &File) -> bool {
    file.config_map_key_ref.is_none() && file.secret_key_ref.is_none()
}

fn can_be_read_back(file: &File) -> bool {
    is_rendered(file)
        && file.template.is_none()
        && matches!(syntax_of(file), Syntax::Yaml | Syntax::Json | Syntax::Toml)
}

fn public_texts<'a>(
    files: impl Iterator<Item = &'a File>,
    bundle: &'a Bundle,
    masked: &'a MaskedFiles,
) -> Vec<(&'a File, &'a str)> {
    let mut room = MAX_TEXT_BYTES;
    let fitting = files.filter_map(|file| {
        let text = masked.public_text(bundle, &file.path)?;
        room = room.checked_sub(text.len())?;
        Some((file, text))
    });
    fitting.collect()
}

/// The pointer of a leaf within a file, if the file has that part of the value.
pub(crate) fn within<'a>(file: &File, leaf: &'a str) -> Option<&'a str> {
    let from = pointer::of(pointer::tokens(file.from.as_deref().unwrap_or_default())?);
    let rest = leaf.strip_prefix(&from)?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// Whether a text has all strings and numbers of a value. Booleans only choose a branch.
fn occurs_in(text: &str, value: &Json) -> bool {
    match value {
        Json::Null | Json::Bool(_) => true,
        Json::Number(number) => text.contains(&number.to_string()),
        Json::String(string) => text.contains(string),
        Json::Array(items) => items.iter().all(|item| occurs_in(text, item)),
        Json::Object(members) => members.values().all(|member| occurs_in(text, member)),
    }
}
