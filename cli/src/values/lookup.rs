//! Finds the pointers that a key with dots stands for. Pure.

use std::collections::BTreeSet;

use super::explanation::Explanation;
use crate::pointer;

/// Returns the pointers of the existing keys and subtrees whose tokens, joined by dots, give `key`.
/// In a copied file, the name of the file may be left out.
pub fn pointers(all: &Explanation, key: &str) -> BTreeSet<String> {
    let merged = all.keys.iter().map(|of| (of.key.clone(), 0));
    let files = all.files.keys().map(|path| (format!("/{path}"), 0));
    let copied = all.copied_values.iter();
    let copied = copied.flat_map(|of| [0, 1].map(|skipped| (of.key.clone(), skipped)));
    let matching = |(existing, skipped): (String, usize)| {
        let tokens = quorate_resolve::pointer::tokens(&existing)?;
        let mut ends = skipped + 1..=tokens.len();
        let end = ends.find(|end| tokens[skipped..*end].join(".") == key)?;
        Some(pointer::of(&tokens[..end]))
    };
    merged
        .chain(files)
        .chain(copied)
        .filter_map(matching)
        .collect()
}
