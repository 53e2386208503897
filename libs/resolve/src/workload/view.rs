//! A revision as the pods of one template see it.
//!
//! Pods see neither the name of a source nor the keys that no container gets. So a generator's new
//! name is a change only by its content, and an unused key is none.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::head::{Bundle, BundleFile, hex};
use sha2::{Digest, Sha256};

use super::{Content, Source, Use, identity::predecessors, origin};

/// The files of one source, by key. A source without keys has one file without a key.
type Files<'a> = BTreeMap<Option<&'a str>, &'a BundleFile>;

/// A revision as the pods of one template see it.
pub struct View<'a> {
    /// The sources of the template that are not live.
    uses: BTreeMap<&'a Source, &'a Use>,
    files: BTreeMap<Source, Files<'a>>,
    /// The source of the revision that takes the place of each source of the template.
    origins: BTreeMap<&'a Source, Source>,
}

impl<'a> View<'a> {
    /// `present` says which of the template's sources are live.
    #[must_use]
    pub fn new(bundle: &'a Bundle, uses: &'a BTreeMap<Source, Use>, present: &Content) -> Self {
        let mut files = BTreeMap::<Source, Files<'a>>::new();
        for (path, file) in &bundle.files {
            if let Some((source, key)) = origin(path) {
                files.entry(source).or_default().insert(key, file);
            }
        }
        let former: Vec<_> = (files.keys().filter(|source| !uses.contains_key(source))).collect();
        let uses = uses.iter();
        let uses: BTreeMap<_, _> =
            (uses.filter(|(source, _)| !present.live.contains_key(source))).collect();
        let (known, new): (Vec<_>, Vec<_>) = uses
            .keys()
            .copied()
            .partition(|source| files.contains_key(source));
        let mut origins: BTreeMap<_, _> = known
            .into_iter()
            .map(|source| (source, source.clone()))
            .collect();
        let is_required = |source: &Source| uses.get(source).is_some_and(|usage| usage.is_required);
        origins.extend(predecessors(&new, &former, is_required));
        Self {
            uses,
            files,
            origins,
        }
    }

    /// The sources of the template that are not live.
    pub fn sources(&self) -> impl Iterator<Item = &'a Source> {
        self.uses.keys().copied()
    }

    /// The name that a source of the template has in the revision; `None` if that lacks it.
    #[must_use]
    pub fn origin(&self, source: &Source) -> Option<&Source> {
        self.origins.get(source)
    }

    /// Whether the revision has a source that the template does not use, or uses live.
    #[must_use]
    pub fn has_surplus(&self) -> bool {
        self.files.len() > self.origins.len()
    }

    fn files_of(&self, source: &Source) -> impl Iterator<Item = (Option<&'a str>, &'a BundleFile)> {
        let files = self.origin(source).and_then(|name| self.files.get(name));
        files.into_iter().flatten().map(|(key, file)| (*key, *file))
    }

    fn seen(&self, source: &Source) -> BTreeMap<&'a str, &'a [u8]> {
        let is_seen = |key: &&str| self.uses.get(source).is_some_and(|usage| usage.sees(key));
        let all = self.files_of(source);
        all.filter_map(|(key, file)| Some((key.filter(is_seen)?, file.bytes.as_slice())))
            .collect()
    }

    /// Whether the revision lacks a source without which no pod starts.
    fn misses(&self, source: &Source) -> bool {
        self.origin(source).is_none()
            && self.uses.get(source).is_some_and(|usage| usage.is_required)
    }

    /// Whether pods would see another revision's source as they see this one's.
    #[must_use]
    pub fn agrees_with(&self, other: &Self, source: &Source) -> bool {
        self.misses(source) == other.misses(source) && self.seen(source) == other.seen(source)
    }

    /// The keys of a source in which pods would see a difference from another revision.
    #[must_use]
    pub fn changed_keys(&self, other: &Self, source: &Source) -> BTreeSet<String> {
        let (own, others) = (self.seen(source), other.seen(source));
        let all = own.keys().chain(others.keys());
        let changed = all.filter(|key| own.get(*key) != others.get(*key));
        changed.map(|key| (*key).to_owned()).collect()
    }

    /// A digest of what pods would see of a source.
    #[must_use]
    pub fn digest(&self, source: &Source) -> String {
        let mut digest = Sha256::new().chain_update([u8::from(source.is_secret)]);
        for (key, bytes) in self.seen(source) {
            digest.update(Sha256::digest(key));
            digest.update(Sha256::digest(bytes));
        }
        hex(&digest.finalize()[..12])
    }

    /// The files of a source, under the name that the template gives it.
    pub fn files(&self, source: &Source) -> impl Iterator<Item = (String, BundleFile)> {
        self.files_of(source).map(move |(key, file)| {
            let path = key.map_or_else(|| source.to_string(), |key| format!("{source}/{key}"));
            (path, file.clone())
        })
    }
}
