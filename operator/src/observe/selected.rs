//! Lists and reads the ConfigMaps that a config selects by label, if it may.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::future::try_join_all;
use k8s_openapi::{ByteString, api::core::v1::ConfigMap};
use kube::{Api, api::ListParams, core::PartialObjectMeta, runtime::watcher::Event};
use quorate_client::{ApiError, Raw, found, list_patiently};
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    observed::{Member, Members, Size, SourceChange, key_of},
};
use quorate_resolve::{
    Keys, Problem, ProblemKind, Problems, SourceKind, SourceRef,
    files_from::{ALL_NAMES, Labelled, Labels, Selection, selections},
};
use serde::Deserialize;

use super::{ReadError, sources::Consistency};
use crate::{
    Operator,
    api::{CALL_LIMIT, call, get_raw, in_scope, scopes},
    store::{Outdated, Store},
};

/// The most ConfigMaps that are fetched at the same time.
const FETCHES: usize = 4;

type Metadata = PartialObjectMeta<ConfigMap>;

/// Returns why a config may not select what it asks for. Nothing is listed then.
#[must_use]
pub fn denial(operator: &Operator, config: &DistributedConfig) -> Option<Problems> {
    let own = Key::of(config).namespace;
    let problem = selections(config).ok()?.iter().find_map(|selection| {
        let mut grants = operator.store.collectors.iter();
        if selection.is_foreign() && !grants.any(|of| of.namespace == own && selection.requires(&of.label)) {
            let reason = format!(
                "filesFrom selects \"{}\" in other namespaces: ask an administrator to add \
                 {{namespace: {own}, label: KEY}} to the chart's value collectors, with the key of \
                 a label that this selector requires",
                selection.selector
            );
            return Some(Problem::new(ProblemKind::ReferenceDenied, reason));
        }
        let unserved = selection.namespaces.iter().flatten().find(|of| !operator.serves(of))?;
        let reason = format!(
            "filesFrom: the operator does not serve namespace {unserved}; start it with --namespace {unserved} too"
        );
        Some(Problem::new(ProblemKind::SourceMissing, reason))
    })?;
    Some(Problems(vec![problem]))
}

/// Returns the selected ConfigMaps, with `limit` bytes of their content at most, and then those
/// that were known before; `None` if the config selects none or may not.
///
/// # Errors
/// Those of the API server. A list that fails is never taken for an empty one.
pub(super) async fn read(
    operator: &Operator,
    config: &DistributedConfig,
    consistency: Consistency,
    limit: usize,
) -> Result<Option<[Arc<Members>; 2]>, ReadError> {
    let (store, key) = (&operator.store, Key::of(config));
    let selections = selections(config).unwrap_or_default();
    let current = store.current_members(&key, &selections);
    if selections.is_empty() || denial(operator, config).is_some() {
        return Ok(None);
    }
    let is_cached = matches!(consistency, Consistency::Cached);
    if let Some(current) = current.filter(|_| is_cached) {
        return Ok(Some([Arc::clone(&current), current]));
    }
    let (known, outdated) = store.begin_selection(&key, &selections);
    let outdated = outdated.filter(|_| is_cached);
    let listed = list(operator, &selections, &known, outdated).await?;
    let mut room = Room {
        selections: &selections,
        limit,
        used: 0,
        namespaces: BTreeMap::new(),
    };
    let mut members = Members::new();
    for chunk in in_turns(listed).chunks(FETCHES) {
        let reads = chunk.iter().map(|(source, listed)| {
            let known = known.get(source).filter(|of| of.version == listed.version);
            let member = known.unwrap_or(listed);
            let is_needed = member.labelled.keys.is_err() && room.refusal(source, member).is_none();
            let selections = &selections;
            async move {
                let member = if is_needed {
                    fetch(operator, source, listed, selections).await?
                } else {
                    Some(member.clone())
                };
                Ok::<_, ReadError>(member.map(|member| (source.clone(), member)))
            }
        });
        let reads: Vec<_> = reads.collect();
        for (source, mut member) in try_join_all(reads).await?.into_iter().flatten() {
            room.take(&source, &mut member);
            members.insert(source, member);
        }
    }
    let members = Arc::new(members);
    store.finish_selection(&key, Arc::clone(&members));
    Ok(Some([members, known]))
}

/// Lists the metadata by quorum: of the outdated ConfigMaps, or else of all. A namespace with too
/// many ConfigMaps gets one entry for all.
async fn list(
    operator: &Operator,
    selections: &[Selection],
    known: &Members,
    outdated: Outdated,
) -> Result<BTreeMap<String, Members>, ReadError> {
    let mut namespaces = BTreeMap::<String, Members>::new();
    // A namespace and a name each. A crowded namespace may have become small enough.
    let parts: Option<BTreeSet<_>> = outdated.map(|outdated| {
        let part = |source: SourceRef| {
            let mut whole = source.clone();
            ALL_NAMES.clone_into(&mut whole.name);
            let name = (!known.contains_key(&whole)).then_some(source.name);
            (source.namespace, name.unwrap_or(whole.name))
        };
        outdated.into_iter().map(part).collect()
    });
    for (source, member) in known {
        let part = (source.namespace.clone(), source.name.clone());
        if parts.as_ref().is_some_and(|parts| !parts.contains(&part)) {
            let members = namespaces.entry(part.0).or_default();
            members.insert(source.clone(), member.clone());
        }
    }
    for selection in selections {
        let mut add = |raw: Raw<Metadata>| {
            let (source, labels) = (source_of(&raw), labels_of(&raw, selections));
            if !selection.selects(&source, &labels) {
                return;
            }
            let members = namespaces.entry(source.namespace.clone()).or_default();
            let all = SourceRef {
                name: ALL_NAMES.to_owned(),
                ..source.clone()
            };
            if members.contains_key(&all) {
                return;
            }
            let identity = raw.identity().clone();
            let member = Member {
                version: (
                    identity.uid.unwrap_or_default(),
                    identity.resource_version.unwrap_or_default(),
                ),
                labelled: Labelled {
                    labels,
                    keys: Err(String::new()),
                },
                size: Size::default(),
                changed: None,
            };
            members.insert(source, member.clone());
            if members.len() > selection.max_files(&all.namespace) {
                *members = [(all, member)].into();
            }
        };
        let served = selection.namespaces.as_ref();
        let lists: Vec<(Option<&str>, &str)> = match &parts {
            Some(parts) => (parts.iter())
                .filter(|(namespace, _)| selection.covers(namespace))
                .map(|(namespace, name)| (Some(namespace.as_str()), name.as_str()))
                .collect(),
            None => (scopes(served.unwrap_or(&operator.namespaces)).into_iter())
                .map(|scope| (scope, ALL_NAMES))
                .collect(),
        };
        for (scope, name) in lists {
            let api: Api<Metadata> = in_scope(operator.client.clone(), scope);
            let mut params = ListParams::default().labels(&selection.selector.to_string());
            params.field_selector = (name != ALL_NAMES).then(|| format!("metadata.name={name}"));
            // The limit is for each object, since any team can make the whole list long.
            let listed = list_patiently(&api, &params, CALL_LIMIT, &mut add).await;
            listed.map_err(|cause| ApiError {
                call: format!(
                    "list the ConfigMaps with \"{}\" in {}",
                    selection.selector,
                    scope.unwrap_or("all namespaces")
                ),
                cause,
            })?;
        }
    }
    Ok(namespaces)
}

/// Orders the ConfigMaps so that namespaces take turns, and none uses up the limit alone.
fn in_turns(namespaces: BTreeMap<String, Members>) -> Vec<(SourceRef, Member)> {
    let ranked = namespaces
        .into_values()
        .flat_map(|members| members.into_iter().enumerate());
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, member)| member).collect()
}

/// Reads a listed ConfigMap; `None` if it is gone. Its other metadata may be unreadable.
async fn fetch(
    operator: &Operator,
    source: &SourceRef,
    listed: &Member,
    selections: &[Selection],
) -> Result<Option<Member>, ReadError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Content {
        data: Option<BTreeMap<String, String>>,
        binary_data: Option<BTreeMap<String, ByteString>>,
    }
    let key = key_of(source);
    let read = call(
        || format!("get {source}"),
        get_raw::<ConfigMap>(&operator.client, &key),
    );
    let Some(raw) = found(read.await)? else {
        return Ok(None);
    };
    let keys = serde_json::from_str(raw.json()).map(|Content { data, binary_data }| {
        Arc::new(Keys::from(&ConfigMap {
            data,
            binary_data,
            ..ConfigMap::default()
        }))
    });
    let size = keys.as_ref().map_or_else(
        |_| Size::default(),
        |keys| Size {
            keys: keys.0.len(),
            bytes: keys.0.values().map(Vec::len).sum(),
        },
    );
    let metadata = serde_json::from_str::<Metadata>(raw.json()).ok();
    Ok(Some(Member {
        version: listed.version.clone(),
        // The label is the owner's consent, and may have been removed since the list.
        labelled: Labelled {
            labels: labels_of(&raw, selections),
            keys: keys.map_err(|_| "its data cannot be read".to_owned()),
        },
        size,
        changed: metadata.and_then(|object| SourceChange::of(&object, "ConfigMap")),
    }))
}

/// Bounds what is fetched and kept. A namespace may have twice its share here, so that resolving
/// can choose among its ConfigMaps.
struct Room<'a> {
    selections: &'a [Selection],
    limit: usize,
    used: usize,
    /// What each namespace keeps, and the weight of all that was read of it.
    namespaces: BTreeMap<String, (Size, usize)>,
}

impl Room<'_> {
    fn refusal(&self, source: &SourceRef, member: &Member) -> Option<String> {
        let mut selections = self.selections.iter();
        let selection = selections.find(|of| of.selects(source, &member.labelled.labels))?;
        let (namespace, size) = (&source.namespace, member.size);
        let (kept, read) = self.namespaces.get(namespace).copied().unwrap_or_default();
        let exceeds = |own, kept, share| own > share || own + kept > 2 * share;
        if source.name == ALL_NAMES
            || read > self.limit
            || exceeds(size.bytes, kept.bytes, selection.max_bytes(namespace))
            || exceeds(size.keys, kept.keys, selection.max_files(namespace))
        {
            return Some(selection.excess(namespace));
        }
        (self.used + size.weight() > self.limit).then(|| {
            let kib = self.limit >> 10;
            format!("the selected ConfigMaps have more than {kib} KiB together; select fewer")
        })
    }

    /// Accounts for a ConfigMap, and drops its keys if they do not fit.
    fn take(&mut self, source: &SourceRef, member: &mut Member) {
        let refusal = self.refusal(source, member);
        let (kept, read) = self.namespaces.entry(source.namespace.clone()).or_default();
        *read += member.size.weight();
        if let Some(reason) = refusal {
            member.labelled.keys = Err(reason);
        } else {
            kept.keys += member.size.keys;
            kept.bytes += member.size.bytes;
            self.used += member.size.weight();
        }
    }
}

/// Passes an event of the watch on ConfigMaps to the selections.
pub(super) fn notice(store: &Store, namespace: Option<&str>, event: &Event<Raw<Metadata>>) {
    match event {
        Event::Apply(raw) | Event::Delete(raw) if store.has_selections() => {
            let is_deleted = matches!(event, Event::Delete(_));
            store.labelled_changed(&source_of(raw), &all_labels(raw), is_deleted);
        }
        Event::InitDone => store.labelled_relisted(namespace),
        _ => {}
    }
}

fn source_of<K>(raw: &Raw<K>) -> SourceRef {
    let Key { namespace, name } = Key::from(raw.identity());
    SourceRef {
        kind: SourceKind::ConfigMap,
        namespace,
        name,
    }
}

/// The labels that decide on a selection. The others may be large.
fn labels_of<K>(raw: &Raw<K>, selections: &[Selection]) -> Labels {
    let mut labels = all_labels(raw);
    labels.retain(|label, _| selections.iter().any(|of| of.depends_on(label)));
    labels
}

fn all_labels<K>(raw: &Raw<K>) -> Labels {
    #[derive(Deserialize)]
    struct Object {
        metadata: Part,
    }
    #[derive(Deserialize)]
    struct Part {
        labels: Option<Labels>,
    }
    let object = serde_json::from_str::<Object>(raw.json()).ok();
    object.and_then(|of| of.metadata.labels).unwrap_or_default()
}
