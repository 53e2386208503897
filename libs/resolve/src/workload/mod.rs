//! `spec.workload`: the content of a protected workload, from the sources that its pods use.
//!
//! A revision has the file `configmap/NAME/KEY` or `secret/NAME/KEY` for each key of a copied
//! source. A source without keys is the empty file `configmap/NAME`. Text from a ConfigMap's
//! `binaryData` has the mode 0644.

mod fields;
mod identity;
mod references;
mod view;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use quorate_crds::{
    DistributedConfig, File, KeyRef, ProtectedWorkload,
    head::{Bundle, BundleFile, MAX_BYTES, Salting},
};

use crate::{Keys, Problem, ProblemKind, limits::MAX_FILES};

pub use fields::{FieldChange, field_changes, main_changes};
pub(crate) use identity::renamed;
pub use identity::{aligned, without_hash};
pub use references::{Reference, Source, Use, is_name, pod_of, references, uses, uses_within};
pub use view::View;

/// The most sources of a workload that are read.
pub const MAX_SOURCES: usize = 64;

/// The longest name of a source that leaves room for the end of a copy's name.
const MAX_NAME: usize = 240;

/// What a file adds to the manifest, beside twice its path.
const ENTRY_BYTES: usize = 140;

/// The mode of a file that is text, and yet belongs into `binaryData`.
const BINARY_DATA_MODE: u32 = 0o644;

/// A source that exists.
#[derive(Clone, Copy, Debug)]
pub struct Found<'a> {
    /// Its keys.
    pub keys: &'a Keys,
    /// The controller that owns it.
    pub owner: Option<Owner>,
}

/// The kind of controller that owns a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A SealedSecret or a config, which only passes on what a person has written.
    Relay,
    /// Any other, which may rotate the source every hour.
    Machine,
}

impl Owner {
    /// The controller among the owners of an object.
    #[must_use]
    pub fn among(owners: &[OwnerReference]) -> Option<Self> {
        let controller = owners.iter().find(|owner| owner.controller == Some(true))?;
        let group = controller.api_version.split('/').next()?;
        Some(match (group, controller.kind.as_str()) {
            ("bitnami.com", "SealedSecret") | ("quorate.io", "DistributedConfig") => Self::Relay,
            _ => Self::Machine,
        })
    }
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
    /// The running pods read it directly, and it is not worth a restart of its own.
    UntilRollout,
    /// It is mounted, and the workload replaces no pod by itself.
    OnDelete,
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
            Self::UntilRollout => "it is copied from the workload's next rollout on",
            Self::OnDelete => "the strategy OnDelete would keep its changes from the pods",
            Self::Delivered => "another config delivers it",
            Self::TooLarge => "copies hold at most 1 MiB, 1,024 keys and 64 sources",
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
    /// The mounted Secrets of an [`Owner::Relay`] that are copied by default. Pods whose content
    /// lacks one read it directly.
    pub relayed: BTreeSet<Source>,
    /// The missing sources and keys without which no pod can start.
    pub problems: Vec<Problem>,
    /// The sources that these problems are about.
    pub incomplete: BTreeSet<Source>,
    /// Whether the change from the published files waits for a person. Those who compare them set
    /// it.
    pub is_held: bool,
    /// What has salted the files, and salts others that are made from them.
    pub salting: Salting,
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
                (None, Some(Found { keys, owner })) => {
                    let is_mounted_secret = source.is_secret && !usage.is_read_once;
                    if is_mounted_secret
                        && owner == Some(Owner::Relay)
                        && !asks_for_copy(workload, source)
                    {
                        content.relayed.insert(source.clone());
                    }
                    let mut required = usage.required_keys.iter();
                    if let Some(key) = required.find(|key| !keys.0.contains_key(*key)) {
                        content.lacks(source, &format!("has no key {key:?}"));
                    }
                    copied.push((source, keys));
                }
                (None, None) if usage.is_required => content.lacks(source, "does not exist"),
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

    /// This content without the relayed Secrets that the config's status lists as live, if there
    /// are any. It is what the pods have until their next rollout.
    #[must_use]
    pub fn until_rollout(&self, config: &DistributedConfig) -> Option<Self> {
        let shown = &config.status.as_ref()?.live_sources;
        let is_shown = |source: &&Source| shown.contains_key(&source.to_string());
        let live: BTreeSet<&Source> = self.relayed.iter().filter(is_shown).collect();
        if live.is_empty() {
            return None;
        }
        let mut content = self.clone();
        let is_copied = |path: &str| origin(path).is_none_or(|(source, _)| !live.contains(&source));
        content.bundle.files.retain(|path, _| is_copied(path));
        let reasons = live
            .iter()
            .map(|source| ((*source).clone(), Live::UntilRollout));
        content.live.extend(reasons);
        Some(content)
    }

    /// Salts the files.
    #[must_use]
    pub fn salted(mut self, salting: Salting) -> Self {
        salting.apply(&mut self.bundle);
        self.salting = salting;
        self
    }

    /// Records that a key of a ConfigMap is in its `binaryData`, of which kubelet makes no
    /// variable.
    pub fn mark_as_binary(&mut self, source: &Source, key: &str) {
        let file = self.bundle.files.get_mut(&format!("{source}/{key}"));
        if let Some(file) = file.filter(|file| str::from_utf8(&file.bytes).is_ok()) {
            file.mode = BINARY_DATA_MODE;
        }
    }

    fn lacks(&mut self, source: &Source, what: &str) {
        self.incomplete.insert(source.clone());
        let reason = format!("{source} {what}, and the pods require it");
        self.problems
            .push(Problem::new(ProblemKind::SourceMissing, reason));
    }
}

fn asks_for_copy(workload: &ProtectedWorkload, source: &Source) -> bool {
    let mut entries = workload.copied.iter();
    entries.any(|entry| entry == ProtectedWorkload::ALL || *entry == source.to_string())
}

fn live(
    workload: &ProtectedWorkload,
    source: &Source,
    usage: &Use,
    found: Option<Found<'_>>,
) -> Option<Live> {
    let name = source.to_string();
    let has_all = |list: &[String]| list.iter().any(|entry| entry == ProtectedWorkload::ALL);
    let is_named_copy = workload.copied.contains(&name);
    if workload.live.contains(&name) || (has_all(&workload.live) && !is_named_copy) {
        return Some(Live::Chosen);
    }
    if usage.is_replaced || source.is_secret && source.name.ends_with(".quorate") {
        return Some(Live::Delivered);
    }
    if source.name.len() > MAX_NAME {
        return Some(Live::LongName);
    }
    if is_named_copy {
        return None;
    }
    let by_default = (found.and_then(|found| renewed_in_place(source, usage, found)))
        .or_else(|| usage.needs_updates.then_some(Live::OnDelete));
    // A copy of a token would outlive its account.
    by_default.filter(|reason| *reason == Live::Token || !has_all(&workload.copied))
}

fn renewed_in_place(source: &Source, usage: &Use, found: Found<'_>) -> Option<Live> {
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
        (found.owner == Some(Owner::Machine) && !usage.is_read_once).then_some(Live::Rotated)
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
#[must_use]
pub fn origin(path: &str) -> Option<(Source, Option<&str>)> {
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

/// Whether a key of a revision is text that its ConfigMap has in `binaryData`.
#[must_use]
pub fn is_binary_data(bundle: &Bundle, source: &Source, key: &str) -> bool {
    let file = bundle.files.get(&format!("{source}/{key}"));
    file.is_some_and(|file| file.mode == BINARY_DATA_MODE)
}

/// Returns a config that resolves to these files, so that its rules apply as for any config.
#[must_use]
pub fn with_files(config: &DistributedConfig, bundle: &Bundle) -> DistributedConfig {
    let file = |(path, file): (&String, &BundleFile)| {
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
            mode: Some(file.mode.cast_signed()),
            ..File::default()
        })
    };
    let mut config = config.clone();
    config.spec.files = bundle.files.iter().filter_map(file).collect();
    if let Some(validation) = &mut config.spec.validation {
        let transitions = validation
            .transitions
            .iter_mut()
            .filter_map(|of| of.file.as_mut());
        for path in validation
            .files
            .iter_mut()
            .map(|of| &mut of.path)
            .chain(transitions)
        {
            if let Some(meant) = identity::meant(path, bundle) {
                *path = meant;
            }
        }
    }
    config
}

#[cfg(test)]
mod tests;
