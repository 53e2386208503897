//! Adds the files of selected ConfigMaps, so that no team's ConfigMap stops another's.
//!
//! A ConfigMap that does not parse or fit is held back: it keeps its published files, and a warning
//! names it. The others are admitted in the order of their growth, so the largest ones wait.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{
    DistributedConfigSpec,
    head::{Bundle, BundleFile, MAX_BYTES, compressed_size},
};
use serde::de::IgnoredAny;

use super::{
    capacity,
    selection::{Labelled, Selection, prefix},
    top_of,
};
use crate::{
    Location, Notes, Problem, ProblemKind, SourceRef, Sources, limits::MAX_FILES, notes::warning,
    paths, yaml,
};

/// More than a file takes in the manifest, beside its path and its key.
const MANIFEST_ENTRY: usize = 160;

/// The namespaces that get a warning of their own. One more warning lists the others.
const NAMED_NAMESPACES: usize = 5;

/// The number of files, their bytes, and what they take of the Secret.
type Cost = [usize; 3];

/// The files of one ConfigMap.
#[derive(Default)]
struct Part {
    files: Vec<(String, BundleFile)>,
    cost: Cost,
}

struct Member<'a> {
    source: &'a SourceRef,
    selection: &'a Selection,
    /// Its current files, or why they cannot be used.
    new: Result<Part, String>,
    /// Its published files.
    old: Part,
}

pub struct Collector<'a> {
    spec: &'a DistributedConfigSpec,
    selections: &'a [Selection],
    sources: &'a Sources,
}

impl<'a> Collector<'a> {
    pub const fn new(
        spec: &'a DistributedConfigSpec,
        selections: &'a [Selection],
        sources: &'a Sources,
    ) -> Self {
        Self {
            spec,
            selections,
            sources,
        }
    }

    /// Adds the files. Returns a problem for each required selection that matches nothing.
    pub fn add_to(&self, bundle: &mut Bundle, notes: &mut Notes) -> Vec<Problem> {
        let declared = self.spec.files.iter().map(|file| &file.path);
        let taken: BTreeSet<&str> = bundle
            .files
            .keys()
            .chain(declared)
            .map(|path| top_of(path))
            .collect();
        let member = |(source, labelled): (&'a SourceRef, &Labelled)| {
            let mut selections = self.selections.iter();
            let selection = selections.find(|of| of.selects(source, &labelled.labels))?;
            Some(Member {
                source,
                selection,
                new: files_of(source, labelled, selection, &taken).map(|files| self.part(files)),
                old: Part::default(),
            })
        };
        let mut members: Vec<_> = self.sources.labelled.iter().filter_map(member).collect();
        let own = self.cost(bundle.files.iter());
        let mut held = self.admit(&members, own);
        if let Some(published) = self.sources.published.as_ref().filter(|_| !held.is_empty()) {
            for member in &mut members {
                member.old = self.part(published_files(published, member.source, &taken));
            }
            held = self.admit(&members, own);
        }
        for member in members {
            let part = match member.new {
                Ok(new) if !held.contains_key(member.source) => new,
                _ => member.old,
            };
            bundle.files.extend(part.files);
        }
        notes.holds_back = !held.is_empty();
        for text in warnings(&held) {
            notes.warn(warning(text).within(Location::Field("filesFrom")));
        }
        self.unmatched()
    }

    fn unmatched(&self) -> Vec<Problem> {
        let is_empty = |selection: &&Selection| {
            let mut all = self.sources.labelled.iter();
            !selection.optional && !all.any(|(source, of)| selection.selects(source, &of.labels))
        };
        let problem = |selection: &Selection| {
            let reason = format!(
                "no ConfigMap matches the selector \"{}\"; label one, or set `optional: true`",
                selection.selector
            );
            Problem::new(ProblemKind::SourceMissing, reason)
        };
        self.selections
            .iter()
            .filter(is_empty)
            .map(problem)
            .collect()
    }

    /// Replaces old parts by new ones while there is room. Returns why the others are held back.
    fn admit(&self, members: &[Member<'a>], own: Cost) -> BTreeMap<&'a SourceRef, String> {
        let (mut total, mut shares) = (own, BTreeMap::<&str, Cost>::new());
        let (mut held, mut candidates) = (BTreeMap::new(), Vec::new());
        for member in members {
            let share = shares.entry(&member.source.namespace).or_default();
            *share = replaced(*share, Cost::default(), member.old.cost);
            total = replaced(total, Cost::default(), member.old.cost);
            match &member.new {
                Ok(new) => candidates.push((member, member.old.cost, new.cost)),
                Err(reason) => drop(held.insert(member.source, reason.clone())),
            }
        }
        candidates.sort_by_key(|(_, old, new)| new[2].saturating_sub(old[2]));
        let room = [MAX_FILES, capacity(self.spec), MAX_BYTES];
        for (member, old, new) in candidates {
            let (namespace, selection) = (member.source.namespace.as_str(), member.selection);
            let share = shares.entry(namespace).or_default();
            let fits = |used: Cost, limit: Cost| {
                let after = replaced(used, old, new);
                (0..3).all(|n| after[n] <= limit[n].max(used[n]))
            };
            let limit = [
                selection.max_files(namespace),
                selection.max_bytes(namespace),
                selection.max_stored(namespace),
            ];
            if !fits(*share, limit) {
                held.insert(member.source, selection.excess(namespace));
            } else if fits(total, room) {
                (*share, total) = (replaced(*share, old, new), replaced(total, old, new));
            } else {
                held.insert(member.source, self.fullness());
            }
        }
        held
    }

    fn fullness(&self) -> String {
        let advice = if self.spec.compression.is_some() {
            "select fewer ConfigMaps"
        } else {
            "set `compression: Gzip`, or select fewer ConfigMaps"
        };
        format!(
            "the config has no room for more bytes, or for more than {MAX_FILES} files; {advice}"
        )
    }

    fn part(&self, files: Vec<(String, BundleFile)>) -> Part {
        let cost = self.cost(files.iter().map(|(path, file)| (path, file)));
        Part { files, cost }
    }

    fn cost<'f>(&self, files: impl Iterator<Item = (&'f String, &'f BundleFile)>) -> Cost {
        files.fold(Cost::default(), |[count, bytes, stored], (path, file)| {
            let content = if self.spec.compression.is_some() {
                compressed_size(&file.bytes)
            } else {
                file.bytes.len()
            };
            let entry = MANIFEST_ENTRY + 2 * path.len();
            [
                count + 1,
                bytes + file.bytes.len(),
                stored + entry + content,
            ]
        })
    }
}

fn replaced(used: Cost, old: Cost, new: Cost) -> Cost {
    [0, 1, 2].map(|n| used[n] + new[n] - old[n])
}

/// Returns the files of a ConfigMap, or why one of them cannot be used.
fn files_of(
    source: &SourceRef,
    labelled: &Labelled,
    selection: &Selection,
    taken: &BTreeSet<&str>,
) -> Result<Vec<(String, BundleFile)>, String> {
    let keys = &labelled.keys.as_ref().map_err(String::clone)?.0;
    if keys.len() > selection.max_files(&source.namespace)
        || keys.values().map(Vec::len).sum::<usize>() > selection.max_bytes(&source.namespace)
    {
        return Err(selection.excess(&source.namespace));
    }
    let file = |(key, bytes): (&String, &Vec<u8>)| {
        let path = prefix(source) + key;
        let clash = || {
            let is_taken = taken.contains(path.as_str());
            is_taken.then(|| "the config has another file of that name; rename one".to_owned())
        };
        let error = paths::path_error(&path).or_else(clash);
        if let Some(reason) = error.or_else(|| syntax_error(key, bytes)) {
            return Err(format!("key {key:?}: {reason}"));
        }
        let file = BundleFile {
            mode: selection.mode,
            secret: false,
            bytes: bytes.clone(),
        };
        Ok((path, file))
    };
    keys.iter().map(file).collect()
}

/// Checks only what every reader demands, so duplicate keys and tags pass.
fn syntax_error(key: &str, bytes: &[u8]) -> Option<String> {
    let (syntax, line) = match key.rsplit_once('.')?.1 {
        "json" => (
            "JSON",
            serde_json::from_slice::<IgnoredAny>(bytes).err()?.line(),
        ),
        "yaml" | "yml" => (
            "YAML",
            yaml::malformed_line(&String::from_utf8_lossy(bytes))?,
        ),
        _ => return None,
    };
    Some(format!("line {line} is not valid {syntax}; correct it"))
}

fn published_files(
    published: &Bundle,
    source: &SourceRef,
    taken: &BTreeSet<&str>,
) -> Vec<(String, BundleFile)> {
    let prefix = prefix(source);
    let files = published.files.range(prefix.clone()..);
    files
        .take_while(|(path, _)| path.starts_with(&prefix))
        .filter(|(path, file)| {
            !file.secret && !path.contains('/') && !taken.contains(path.as_str())
        })
        .map(|(path, file)| (path.clone(), file.clone()))
        .collect()
}

/// One warning for each namespace, so that no team's mistakes hide those of another.
fn warnings(held: &BTreeMap<&SourceRef, String>) -> Vec<String> {
    let held: Vec<_> = held.iter().collect();
    let (mut warnings, mut others) = (Vec::new(), Vec::new());
    for group in held.chunk_by(|a, b| a.0.namespace == b.0.namespace) {
        let [(source, reason), rest @ ..] = group else {
            continue;
        };
        if warnings.len() == NAMED_NAMESPACES {
            others.push(source.namespace.as_str());
            continue;
        }
        let mut text =
            format!("{source} is held back, and any published files of it stay: {reason}");
        if !rest.is_empty() {
            let names: Vec<_> = rest.iter().map(|(of, _)| of.name.as_str()).collect();
            text += &format!(". Also held back there: {}", names.join(", "));
        }
        warnings.push(text);
    }
    if !others.is_empty() {
        let others = others.join(", ");
        warnings.push(format!(
            "ConfigMaps are also held back in the namespaces {others}"
        ));
    }
    warnings
}
