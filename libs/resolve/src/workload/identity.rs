//! Recognises a source under another name, as generators give it one for each content.

use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use quorate_crds::{DistributedConfigSpec, head::Bundle};

use super::{Source, origin};

/// The characters of Kustomize's hashes, and of hexadecimal ones.
const HASH_ALPHABET: &str = "0123456789abcdefghkmt";
const SHORTEST_HASH: usize = 6;

/// The length from which letters alone are taken for a hexadecimal hash. `facade` is a word.
const SHORTEST_HASH_OF_LETTERS: usize = 8;

/// Pairs each new source with the former one whose place it takes, if there is one. Between equally
/// like names, a required source comes first.
pub(super) fn predecessors<'a>(
    new: &[&'a Source],
    former: &[&Source],
    is_required: impl Fn(&Source) -> bool,
) -> BTreeMap<&'a Source, Source> {
    let pairs = (new.iter()).flat_map(|new| former.iter().map(move |old| (*new, *old)));
    let mut pairs: Vec<_> = pairs
        .filter(|(new, old)| new.is_secret == old.is_secret)
        .collect();
    pairs.sort_by_key(|(new, old)| Reverse((likeness(&new.name, &old.name), is_required(new))));
    let mut found = BTreeMap::new();
    for (new, old) in pairs {
        if !found.contains_key(new) && found.values().all(|taken| taken != old) {
            found.insert(new, old.clone());
        }
    }
    found
}

/// How many characters two names share at their start, and at their end. Most generators keep the
/// start.
fn likeness(one: &str, other: &str) -> (usize, usize) {
    let is_equal = |(left, right): &(u8, u8)| left == right;
    let start = one.bytes().zip(other.bytes()).take_while(is_equal).count();
    let end = one.bytes().rev().zip(other.bytes().rev());
    (start, end.take_while(is_equal).count())
}

fn sources_of<V>(files: &BTreeMap<String, V>) -> BTreeSet<Source> {
    files
        .keys()
        .filter_map(|path| Some(origin(path)?.0))
        .collect()
}

fn path_of(source: &Source, key: Option<&str>) -> String {
    key.map_or_else(|| source.to_string(), |key| format!("{source}/{key}"))
}

/// The `old` files of a workload, under the names that their sources have in the `new` ones.
/// Returns `None` if no name differs, or if the config protects no workload.
pub(crate) fn renamed<V: Clone, W>(
    spec: &DistributedConfigSpec,
    old: &BTreeMap<String, V>,
    new: &BTreeMap<String, W>,
) -> Option<BTreeMap<String, V>> {
    spec.workload.as_ref()?;
    let (before, now) = (sources_of(old), sources_of(new));
    let added: Vec<_> = now.difference(&before).collect();
    let removed: Vec<_> = before.difference(&now).collect();
    let pairs = predecessors(&added, &removed, |_| false).into_iter();
    let successors: BTreeMap<Source, &Source> = pairs.map(|(new, old)| (old, new)).collect();
    let moved = |path: &String| {
        let (source, key) = origin(path)?;
        Some(path_of(successors.get(&source)?, key))
    };
    let files = old
        .iter()
        .map(|(path, file)| (moved(path).unwrap_or_else(|| path.clone()), file.clone()));
    (!successors.is_empty()).then(|| files.collect())
}

/// The `old` revision of a config, for a comparison with the `new` one: each source of a workload
/// has its new name.
#[must_use]
pub fn aligned<'a>(spec: &DistributedConfigSpec, old: &'a Bundle, new: &Bundle) -> Cow<'a, Bundle> {
    match renamed(spec, &old.files, &new.files) {
        Some(files) => Cow::Owned(Bundle {
            files,
            ..old.clone()
        }),
        None => Cow::Borrowed(old),
    }
}

/// A name without the hash that a generator has appended.
#[must_use]
pub fn without_hash(name: &str) -> &str {
    match name.rsplit_once('-') {
        Some((stem, end)) if is_hash(end) => stem,
        _ => name,
    }
}

/// Whether the end of a name is a hash, and no word such as `memcached`. Kustomize's hashes have no
/// vowels.
fn is_hash(end: &str) -> bool {
    let is_word = end.contains(['a', 'e']) && !end.contains(|c: char| c.is_ascii_digit());
    let is_hexadecimal =
        end.len() >= SHORTEST_HASH_OF_LETTERS && end.chars().all(|c| c.is_ascii_hexdigit());
    end.len() >= SHORTEST_HASH
        && end.chars().all(|c| HASH_ALPHABET.contains(c))
        && (is_hexadecimal || !is_word)
}

/// The file of a revision that a rule's path means, if the path has another hash or none. The end
/// of the path's name counts as a hash only if no source has that whole name before its own hash.
pub(super) fn meant(path: &str, bundle: &Bundle) -> Option<String> {
    let (named, key) = origin(path)?;
    let sources = sources_of(&bundle.files);
    if sources.contains(&named) {
        return None;
    }
    let with_stem = |stem: &str| -> Vec<&Source> {
        let has_it = |source: &&Source| {
            source.is_secret == named.is_secret && without_hash(&source.name) == stem
        };
        sources.iter().filter(has_it).collect()
    };
    let mut found = with_stem(&named.name);
    if found.is_empty() {
        found = with_stem(without_hash(&named.name));
    }
    match found[..] {
        [only] => Some(path_of(only, key)),
        _ => None,
    }
}
