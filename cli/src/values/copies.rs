//! The values in files that are copied whole from ConfigMaps: those of `filesFrom`, of
//! `configMapKeyRef`, and of protected workloads. Files from Secrets are left out. Pure.

use std::collections::BTreeSet;

use quorate_crds::{
    DistributedConfig, ProtectedWorkload,
    head::{Head, hex},
};
use quorate_resolve::{SourceKind, SourceRef, Sources, Syntax, accidents, parse, workload};
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{containers::Contents, reference_to, trace::Traced};
use crate::{format::short_hash, pointer};

/// A value in a copied file.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CopiedValue {
    /// The file's name, followed by the pointer into the file if that can be parsed.
    pub key: String,
    pub value: Value,
    /// The ConfigMap.
    pub origin: String,
    /// The folder of a workload's file within a revision, such as `/configmap/web`.
    #[serde(skip)]
    pub folder: String,
    /// Whether a Secret may override it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
}

/// The ConfigMap that a key of `status.observedSources` names.
pub fn observed_map(text: &str) -> Option<SourceRef> {
    let (namespace, name) = text.strip_prefix("ConfigMap ")?.split_once('/')?;
    Some(SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })
}

/// The ConfigMaps that the operator has seen a protected workload use.
pub fn workload_maps(config: &DistributedConfig) -> impl Iterator<Item = SourceRef> + use<> {
    let mut maps = BTreeSet::new();
    if let Some(status) = config.spec.workload.as_ref().and(config.status.as_ref()) {
        let namespace = reference_to(config).namespace;
        let observed = status.observed_sources.keys();
        maps.extend(observed.filter_map(|source| observed_map(source)));
        let live = status.live_sources.keys();
        let live = live.filter_map(|source| Some(workload::origin(source)?.0.within(&namespace)));
        maps.extend(live.filter(|source| source.kind == SourceKind::ConfigMap));
    }
    maps.into_iter()
}

/// The values in the published files or, without a head, in the ConfigMaps.
pub fn values(traced: &Traced, head: Option<&Head>) -> Vec<CopiedValue> {
    let (config, sources) = (&*traced.config, &traced.sources);
    if let Some(contents) = contents(traced, head) {
        return of_containers(config, contents);
    }
    if config.spec.workload.is_some() {
        return of_workload(config, sources, head);
    }
    let origins = accidents::origins(config, sources);
    let mut all = Vec::new();
    let Some(head) = head else {
        for (path, (source, key)) in origins {
            let named = sources.keys.get(&source).and_then(Option::as_ref);
            let selected = sources
                .labelled
                .get(&source)
                .and_then(|of| of.keys.as_ref().ok());
            let bytes = named.or(selected).and_then(|keys| keys.0.get(&key));
            if let Some(bytes) = bytes.filter(|_| source.kind == SourceKind::ConfigMap) {
                all.extend(of_file(&path, bytes, &source.to_string(), ""));
            }
        }
        return all;
    };
    for (path, file) in head.bundle.files.iter().filter(|(_, file)| !file.secret) {
        let is_declared = config.spec.files.iter().any(|of| of.path == *path);
        let origin = match origins.get(path) {
            Some((source, _)) if source.kind == SourceKind::ConfigMap => source.to_string(),
            None if !is_declared && !config.spec.files_from.is_empty() => "unknown".to_owned(),
            _ => continue,
        };
        all.extend(of_file(path, &file.bytes, &origin, ""));
    }
    all
}

/// What the containers of a protected workload get, if its pod template is known.
pub fn contents(traced: &Traced, head: Option<&Head>) -> Option<Contents> {
    let (template, namespace) = (
        traced.template.as_deref()?,
        reference_to(&traced.config).namespace,
    );
    let copied = head.map(|head| workload::copies(&head.bundle));
    let copied = copied.unwrap_or_default();
    let used = workload::uses(template);
    // After a rollback, the revision has a source under its earlier hashed name.
    let predecessor = |source: &workload::Source| {
        let mut former = copied
            .iter()
            .filter(|(of, _)| !of.is_secret && !used.contains_key(of));
        let stem = workload::without_hash(&source.name);
        former.find_map(|(of, keys)| (workload::without_hash(&of.name) == stem).then_some(keys))
    };
    let lookup = |source: &workload::Source| {
        let written = || {
            traced
                .sources
                .keys
                .get(&source.within(&namespace))?
                .as_deref()
        };
        copied
            .get(source)
            .or_else(|| predecessor(source))
            .or_else(written)
    };
    Some(Contents::of(template, &lookup))
}

/// Says why running pods of a protected workload may have other values than its next pod gets.
pub fn running_pods_may_differ(traced: &Traced) -> Option<String> {
    let status = traced.config.status.as_ref()?;
    let items = contents(traced, None)?.items.into_iter();
    let read_once =
        items.filter_map(|item| Some(item.source.filter(|_| item.is_read_once)?.to_string()));
    let live: BTreeSet<_> = read_once
        .filter(|of| status.live_sources.contains_key(of))
        .collect();
    let has_pods = status.account.as_ref().is_some_and(|of| of.desired > 0);
    (has_pods && !live.is_empty()).then(|| {
        format!(
            "the pods of {} keep what they have read at their start from {}, which is live",
            reference_to(&traced.config),
            Vec::from_iter(live).join(", ")
        )
    })
}

fn of_containers(config: &DistributedConfig, contents: Contents) -> Vec<CopiedValue> {
    let namespace = reference_to(config).namespace;
    let workload = config
        .spec
        .workload
        .as_ref()
        .map(ProtectedWorkload::reference);
    let workload = workload.map(|of| format!("{:?} {namespace}/{}", of.kind, of.name));
    let mut all = Vec::new();
    for item in contents.items {
        let (origin, folder) = match &item.source {
            Some(source) => (source.within(&namespace).to_string(), format!("/{source}")),
            None => (workload.clone().unwrap_or_default(), String::new()),
        };
        // The name of a variable says nothing about its syntax.
        let syntax = item.path.as_ref().and(Syntax::of_extension(&item.name));
        let values = of_bytes(&item.name, syntax, &item.bytes, &origin, &folder).into_iter();
        all.extend(values.map(|value| CopiedValue {
            unconfirmed: item.is_unconfirmed,
            ..value
        }));
    }
    all
}

/// All keys of the workload's ConfigMaps, for a user who may not read its pod template.
fn of_workload(
    config: &DistributedConfig,
    sources: &Sources,
    head: Option<&Head>,
) -> Vec<CopiedValue> {
    let namespace = reference_to(config).namespace;
    let copied = head.map_or_default(|head| workload::copies(&head.bundle));
    let mut maps: BTreeSet<_> = workload_maps(config).map(|map| map.name).collect();
    maps.extend(
        copied
            .keys()
            .filter(|of| !of.is_secret)
            .map(|of| of.name.clone()),
    );
    let mut all = Vec::new();
    for name in maps {
        let source = workload::Source {
            is_secret: false,
            name,
        };
        let map = source.within(&namespace);
        let keys = copied
            .get(&source)
            .or_else(|| sources.keys.get(&map)?.as_deref());
        for (key, bytes) in keys.into_iter().flat_map(|keys| &keys.0) {
            all.extend(of_file(key, bytes, &map.to_string(), &format!("/{source}")));
        }
    }
    all
}

/// The leaves of a file whose extension names its syntax, or else its text as one value.
fn of_file(path: &str, bytes: &[u8], origin: &str, folder: &str) -> Vec<CopiedValue> {
    of_bytes(path, Syntax::of_extension(path), bytes, origin, folder)
}

/// A file as text, or else its hash.
pub fn as_text(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(
        |_| format!("(binary, {})", short_hash(&hex(&Sha256::digest(bytes)))),
        str::to_owned,
    )
}

fn of_bytes(
    path: &str,
    syntax: Option<Syntax>,
    bytes: &[u8],
    origin: &str,
    folder: &str,
) -> Vec<CopiedValue> {
    let document = syntax.and_then(|syntax| parse(bytes, syntax).ok());
    let document = document.and_then(|document| serde_json::to_value(document).ok());
    let value = (document.filter(Value::is_object)).unwrap_or_else(|| as_text(bytes).into());
    let mut leaves = Vec::new();
    add_leaves(format!("/{path}"), value, &mut leaves);
    let copied = leaves.into_iter().map(|(key, value)| CopiedValue {
        key,
        value,
        origin: origin.to_owned(),
        folder: folder.to_owned(),
        unconfirmed: false,
    });
    copied.collect()
}

fn add_leaves(key: String, value: Value, leaves: &mut Vec<(String, Value)>) {
    match value {
        Value::Object(members) if !members.is_empty() => {
            for (name, member) in members {
                add_leaves(format!("{key}/{}", pointer::escaped(&name)), member, leaves);
            }
        }
        leaf => leaves.push((key, leaf)),
    }
}
