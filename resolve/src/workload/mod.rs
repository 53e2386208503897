//! `spec.workload`: the content of a protected workload, from the sources that its pods use.
//!
//! A revision has the file `configmap/NAME/KEY` or `secret/NAME/KEY` for each key of a copied
//! source. A source without keys is the empty file `configmap/NAME`.

mod references;

use std::{collections::BTreeMap, fmt};

use quorate_crds::{
    DistributedConfig, File, KeyRef, ProtectedWorkload,
    head::{Bundle, BundleFile, MAX_BYTES},
};

use crate::{Keys, Problem, ProblemKind, limits::MAX_FILES};

pub use references::{Reference, Source, Use, is_name, references, uses};

/// The most sources of a workload that are read.
pub const MAX_SOURCES: usize = 64;

/// The longest name of a source that leaves room for the end of a copy's name.
const MAX_NAME: usize = 240;

/// What a file adds to the manifest, beside twice its path.
const ENTRY_BYTES: usize = 140;

/// A source that exists.
#[derive(Clone, Copy, Debug)]
pub struct Found<'a> {
    /// Its keys.
    pub keys: &'a Keys,
    /// Whether a controller owns it.
    pub has_controller: bool,
}

/// Why pods use a source directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Live {
    /// The config says so.
    Chosen,
    /// It holds certificates.
    Certificate,
    /// It holds the token of a service account.
    Token,
    /// A controller owns the Secret, and kubelet updates its files.
    Rotated,
    /// Quorate delivers it in another way.
    Delivered,
    /// It does not fit into a revision.
    TooLarge,
    /// Its name leaves no room for that of a copy.
    LongName,
}

impl Live {
    /// Whether the user would want the source to be copied.
    #[must_use]
    pub const fn is_unwanted(self) -> bool {
        matches!(self, Self::TooLarge | Self::LongName)
    }
}

impl fmt::Display for Live {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Chosen => "spec.workload.live names it",
            Self::Certificate => "certificates are renewed in place",
            Self::Token => "tokens are renewed in place",
            Self::Rotated => "a controller renews it in place",
            Self::Delivered => "another config delivers it",
            Self::TooLarge => "a revision holds at most 1 MiB, 1,024 keys and 64 sources",
            Self::LongName => "its name has more than 240 characters",
        })
    }
}

/// What the sources of a workload amount to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The files of the copied sources.
    pub bundle: Bundle,
    /// The sources that stay live.
    pub live: BTreeMap<Source, Live>,
    /// The missing sources and keys without which no pod can start.
    pub problems: Vec<Problem>,
    /// Whether the change from the published files waits for a person. Those who compare them set
    /// it.
    pub is_held: bool,
}

impl Content {
    /// Sorts the sources into copied, live and missing ones. `find` is asked for the first
    /// [`MAX_SOURCES`] of them.
    pub fn of<'a>(
        workload: &ProtectedWorkload,
        uses: &BTreeMap<Source, Use>,
        find: impl Fn(&Source) -> Option<Found<'a>>,
    ) -> Self {
        let (mut content, mut copied) = (Self::default(), Vec::new());
        for (index, (source, usage)) in uses.iter().enumerate() {
            let found = (index < MAX_SOURCES).then(|| find(source)).flatten();
            let excess = (index >= MAX_SOURCES).then_some(Live::TooLarge);
            match (live(workload, source, usage, found).or(excess), found) {
                (Some(reason), _) => drop(content.live.insert(source.clone(), reason)),
                (None, Some(Found { keys, .. })) => {
                    let mut required = usage.required_keys.iter();
                    if let Some(key) = required.find(|key| !keys.0.contains_key(*key)) {
                        content.lacks(&format!("{source} has no key {key:?}"));
                    }
                    copied.push((source, keys));
                }
                (None, None) if usage.is_required => {
                    content.lacks(&format!("{source} does not exist"));
                }
                (None, None) => {}
            }
        }
        // The largest sources are those that do not fit.
        copied.sort_by_key(|(source, keys)| size(source, keys));
        let mut room = MAX_BYTES - ENTRY_BYTES;
        for (source, keys) in copied {
            let has_room = content.bundle.files.len() + keys.0.len() < MAX_FILES;
            let Some(rest) = room.checked_sub(size(source, keys)).filter(|_| has_room) else {
                content.live.insert(source.clone(), Live::TooLarge);
                continue;
            };
            room = rest;
            content.bundle.files.extend(files(source, keys));
        }
        content
    }

    fn lacks(&mut self, what: &str) {
        let reason = format!("{what}, and the pods require it");
        self.problems
            .push(Problem::new(ProblemKind::SourceMissing, reason));
    }
}

fn live(
    workload: &ProtectedWorkload,
    source: &Source,
    usage: &Use,
    found: Option<Found<'_>>,
) -> Option<Live> {
    let name = source.to_string();
    if workload.live.contains(&name) {
        return Some(Live::Chosen);
    }
    if usage.is_replaced || source.is_secret && source.name.ends_with(".quorate") {
        return Some(Live::Delivered);
    }
    if source.name.len() > MAX_NAME {
        return Some(Live::LongName);
    }
    let found = found.filter(|_| !workload.copied.contains(&name))?;
    let keys = &found.keys.0;
    let is_certificate = |key: &String| {
        key.rsplit_once('.')
            .is_some_and(|(_, extension)| ["crt", "pem", "cer"].contains(&extension))
    };
    if keys.contains_key("tls.crt") || !keys.is_empty() && keys.keys().all(is_certificate) {
        Some(Live::Certificate)
    } else if !source.is_secret {
        None
    } else if ["token", "namespace", "ca.crt"]
        .iter()
        .all(|key| keys.contains_key(*key))
    {
        Some(Live::Token)
    } else {
        (found.has_controller && !usage.is_read_once).then_some(Live::Rotated)
    }
}

/// At least what a source adds to a revision, in bytes.
fn size(source: &Source, keys: &Keys) -> usize {
    let entry = |key: usize| ENTRY_BYTES + 2 * (source.name.len() + key + 16);
    let files = keys
        .0
        .iter()
        .map(|(key, bytes)| entry(key.len()) + bytes.len());
    files.sum::<usize>().max(entry(0))
}

fn files(source: &Source, keys: &Keys) -> Vec<(String, BundleFile)> {
    let file = |secret: bool, bytes: &[u8]| BundleFile {
        mode: if secret { 0o440 } else { 0o444 },
        secret,
        bytes: bytes.to_vec(),
    };
    if keys.0.is_empty() {
        return vec![(source.to_string(), file(false, b""))];
    }
    let all = keys.0.iter();
    all.map(|(key, bytes)| (format!("{source}/{key}"), file(source.is_secret, bytes)))
        .collect()
}

/// The source and the key that a path of a revision stands for.
fn origin(path: &str) -> Option<(Source, Option<&str>)> {
    let mut parts = path.splitn(3, '/');
    let source = Source {
        is_secret: parts.next()? == "secret",
        name: parts.next()?.to_owned(),
    };
    Some((source, parts.next()))
}

/// The copied sources in a revision, with their keys.
#[must_use]
pub fn copies(bundle: &Bundle) -> BTreeMap<Source, Keys> {
    let mut all: BTreeMap<Source, Keys> = BTreeMap::new();
    for (path, file) in &bundle.files {
        if let Some((source, key)) = origin(path) {
            let keys = &mut all.entry(source).or_default().0;
            keys.extend(key.map(|key| (key.to_owned(), file.bytes.clone())));
        }
    }
    all
}

/// Returns a config that resolves to these files, so that its rules apply as for any config.
#[must_use]
pub fn with_files(config: &DistributedConfig, bundle: &Bundle) -> DistributedConfig {
    let file = |path: &String| {
        let (source, key) = origin(path)?;
        let copied = key.map(|key| KeyRef {
            name: source.name,
            key: key.to_owned(),
            optional: false,
        });
        Some(File {
            path: path.clone(),
            template: key.is_none().then(String::new),
            config_map_key_ref: copied.clone().filter(|_| !source.is_secret),
            secret_key_ref: copied.filter(|_| source.is_secret),
            ..File::default()
        })
    };
    let mut config = config.clone();
    config.spec.files = bundle.files.keys().filter_map(file).collect();
    config
}

#[cfg(test)]
mod tests;
