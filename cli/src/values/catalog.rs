//! The public values of many configs, for a search or a comparison.
//!
//! No Secret that a config names is read, so no result can depend on one. Each kind is listed once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, api::ListParams};
use quorate_crds::{DistributedConfig, WorkloadState, head::Head, names};
use quorate_resolve::{SourceRef, Sources};
use serde::Serialize;
use serde_json::Value;

use super::{
    copies, currency,
    explanation::{ExplainedKey, Explanation, explain},
    listing,
    reader::{Reader, read_head},
    reference_to,
    texts::{self, FileText},
    trace::{Traced, Tracer},
};
use crate::{cluster::Cluster, exit::Result, pointer, protection::argument, revision_store};

/// Up to this number, published Secrets are read one by one.
const FEW_HEADS: usize = 20;

/// What stands in a pointer for a key that only a Secret's document has.
const SECRET_KEY: &str = "/«key ";

/// Is told how many configs are done, and how many there are.
pub type Progress<'a> = &'a (dyn Fn(usize, usize) + Sync);

/// A value that is from no Secret.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    pub key: String,
    pub value: Value,
    pub origin: String,
    /// Whether a source that was not read may override it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// Whether it is known to be in the published files.
    pub published: bool,
}

/// The public values of one config.
#[derive(Debug, Default)]
pub struct Entry {
    pub namespace: String,
    pub name: String,
    /// The workload that it protects, as commands take it.
    pub workload: Option<String>,
    /// The published values if they are known, and else the written ones.
    pub rows: Vec<Row>,
    /// The written values that are known to differ from the published ones.
    pub unpublished: Vec<Row>,
    /// The pointers at and below which values may be secret or unknown.
    pub hidden: Vec<String>,
    /// The beginnings of the names of variables that a Secret may supply.
    pub secret_prefixes: Vec<String>,
    /// The files, by their names.
    pub files: BTreeMap<String, FileText>,
    /// Whether some pods have other values than the rows, because a change is on trial.
    pub is_split: bool,
    /// Why the rows are incomplete, or may not be what the pods have.
    pub limits: Vec<String>,
    /// What else a reader should know.
    pub notes: Vec<String>,
}

/// Lists the configs of the cluster's namespace or of all. A note names those that are left out.
pub async fn list(
    cluster: &Cluster,
    all_namespaces: bool,
    selector: Option<&str>,
) -> Result<(Vec<DistributedConfig>, Option<String>)> {
    let params = ListParams {
        label_selector: selector.map(str::to_owned),
        ..ListParams::default()
    };
    let places = listing::Places::<DistributedConfig>::of(cluster, all_namespaces).await?;
    let mut configs = Vec::new();
    for api in &places.apis {
        configs.extend(crate::cluster::list_readable(api, &params).await?);
    }
    if configs.is_empty() && !all_namespaces {
        listing::require_namespace(cluster, &cluster.namespace).await?;
    }
    Ok((configs, places.note))
}

/// Finds the public values of these configs.
pub async fn entries(
    cluster: &Cluster,
    configs: Vec<DistributedConfig>,
    progress: Progress<'_>,
) -> Result<Vec<Entry>> {
    let configs: Vec<_> = configs.into_iter().map(Arc::new).collect();
    progress(0, configs.len());
    let mut sources = Sources::default();
    let known = configs
        .iter()
        .map(|of| (reference_to(of), Some(Arc::clone(of))));
    sources.configs.extend(known);
    let mut reader = Reader::new(cluster, sources).without_secrets();
    reader.list_maps().await?;
    Box::pin(reader.list_templates()).await?;
    let (mut tracer, mut entries, mut open) = (Tracer::default(), Vec::new(), BTreeMap::new());
    for (index, config) in configs.iter().enumerate() {
        Box::pin(reader.read(config)).await?;
        let traced = tracer.trace(&reader.snapshot, config);
        let entry = Entry::of(&traced, None);
        if !entry.limits.is_empty() || entry.rows.iter().any(|row| row.unconfirmed) {
            open.insert(reference_to(config), (index, traced));
        }
        entries.push(entry);
        progress(index + 1, configs.len());
        // The dashboard answers other requests meanwhile.
        tokio::task::yield_now().await;
    }
    for (index, exact) in Box::pin(from_heads(cluster, &open)).await? {
        entries[index] = exact;
    }
    Ok(entries)
}

/// Settles what the sources leave open by the published revisions that the user may read.
async fn from_heads(
    cluster: &Cluster,
    open: &BTreeMap<SourceRef, (usize, Arc<Traced>)>,
) -> Result<Vec<(usize, Entry)>> {
    if open.len() <= FEW_HEADS {
        let mut entries = Vec::new();
        for (config, (index, traced)) in open {
            // A damaged Secret of one config must not fail the answer for all others.
            let published = read_head(&cluster.within(&config.namespace), &traced.config).await;
            let head = published.as_ref().ok().and_then(|of| of.head());
            entries.extend(head.map(|head| (*index, Entry::of(traced, Some(head)))));
        }
        return Ok(entries);
    }
    let by_secret = open.iter().map(|(config, open)| {
        (
            (config.namespace.clone(), names::head_name(&config.name)),
            open,
        )
    });
    let by_secret: BTreeMap<_, _> = by_secret.collect();
    let view = |secret: Secret| {
        let (index, traced) = by_secret.get(&(secret.namespace()?, secret.name_any()))?;
        let head = revision_store::verify(cluster, &traced.config, &secret, names::HEAD_TYPE);
        Some((*index, Entry::of(traced, Some(&head.ok()?))))
    };
    let namespaces: BTreeSet<_> = open.keys().map(|of| of.namespace.clone()).collect();
    let params = ListParams::default().fields(&format!("type={}", names::HEAD_TYPE));
    Ok(listing::within(cluster, &namespaces, &params, view)
        .await?
        .items)
}

impl Entry {
    pub fn of(traced: &Traced, head: Option<&Head>) -> Self {
        let config = &traced.config;
        let mut entry = Self {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            workload: (config.spec.workload.as_ref()).map(|of| argument(&of.reference())),
            ..Self::default()
        };
        let title = format!("{}/{}", entry.namespace, entry.name);
        let written = explain(traced, None, "", false);
        let published = head.and_then(|head| explain(traced, Some(head), "", false).ok());
        let shown = match published.as_ref().ok_or(()).or(written.as_ref()) {
            Ok(shown) => shown,
            Err(error) => {
                entry.hidden.push(String::new());
                entry
                    .limits
                    .push(format!("{title} is left out, because {error}"));
                return entry;
            }
        };
        entry.rows = rows(shown);
        // All places of Secrets count as hidden, so that no result tells which keys they have.
        let secrets = written
            .iter()
            .flat_map(|of| &of.unknown)
            .filter(|part| part.secret);
        entry
            .hidden
            .extend(secrets.filter_map(|part| part.at.clone()));
        for part in shown.unknown.iter().filter(|part| !part.secret) {
            entry.hidden.push(part.at.clone().unwrap_or_default());
            entry.limits.push(format!(
                "{title} lacks the values of {}, which you may not read",
                part.source
            ));
        }
        for key in shown
            .keys
            .iter()
            .filter(|key| !key.deleted && row(key, true).is_none())
        {
            let public = key.key.split(SECRET_KEY).next().unwrap_or_default();
            entry.hidden.push(public.to_owned());
            if !key.secret && public == key.key {
                entry
                    .limits
                    .push(format!("the files of {title} do not show {}", key.key));
            }
        }
        entry.add_files(traced, head.filter(|_| published.is_some()), &title);
        if !shown.published {
            let doubts = traced.doubts.join("; ");
            entry.limits.push(format!(
                "the pods of {title} may have other values: {doubts}"
            ));
        } else if traced.doubts.is_empty() {
            entry.notes.extend(currency::unfinished(config));
        } else {
            entry.notes.push(format!(
                "{title} has not published all that is written: {}",
                traced.doubts.join("; ")
            ));
            let known: BTreeMap<_, _> = entry.rows.iter().map(|of| (&of.key, &of.value)).collect();
            let mut written = written.as_ref().map_or_default(rows);
            written.retain(|row| {
                (!row.unconfirmed || entry.workload.is_some())
                    && known.get(&row.key) != Some(&&row.value)
            });
            entry.unpublished = written;
        }
        entry
    }

    fn add_files(&mut self, traced: &Traced, head: Option<&Head>, title: &str) {
        self.files = texts::of(traced, head);
        let status = traced.config.status.as_ref();
        let state = status.and_then(|of| Some(of.account.as_ref()?.state));
        self.is_split = status.is_some_and(|of| of.candidate.is_some());
        let has_two_versions = matches!(
            state,
            Some(WorkloadState::Trying | WorkloadState::RollingOut | WorkloadState::Halted)
        );
        if self.workload.is_some() && has_two_versions {
            let state = currency::unfinished(&traced.config).unwrap_or_default();
            (self.limits).push(format!(
                "the values of the older pods of {title} are left out: {state}"
            ));
        }
        self.limits.extend(copies::running_pods_may_differ(traced));
        for file in traced.skipped_files() {
            self.limits.push(format!(
                "{title} lacks the values of file {} of {}, because that file also has a value from a Secret",
                file.file, file.config
            ));
        }
        let may_be_outdated = head.is_some() && !traced.doubts.is_empty();
        for (path, file) in &self.files {
            if may_be_outdated && file.template.is_some() && file.content.is_none() {
                self.limits.push(format!(
                    "the published file {path} of {title} may come from an earlier template"
                ));
            }
        }
        match (copies::contents(traced, head), &self.workload) {
            (Some(contents), _) => {
                self.secret_prefixes = contents.secret_prefixes;
            }
            (None, Some(workload)) => self.limits.push(format!(
                "{title} has all keys of its ConfigMaps in place of what the containers get, because you may not read {workload}"
            )),
            (None, None) => {}
        }
    }

    /// Whether a key that the rows lack may be secret or unknown.
    pub fn may_hide(&self, key: &str) -> bool {
        let is_variable = |prefix: &String| {
            key.strip_prefix(prefix)
                .is_some_and(|rest| !rest.contains('/'))
        };
        let mut places = self.hidden.iter();
        places.any(|place| pointer::is_within(key, place.trim_end_matches('/')))
            || self.secret_prefixes.iter().any(is_variable)
    }
}

fn row(key: &ExplainedKey, published: bool) -> Option<Row> {
    if key.secret || key.key.contains(SECRET_KEY) {
        return None;
    }
    Some(Row {
        key: key.key.clone(),
        value: key.value.clone().or(key.unconfirmed_value.clone())?,
        origin: key.origin.clone().unwrap_or_default(),
        unconfirmed: key.value.is_none(),
        published,
    })
}

pub fn rows(explanation: &Explanation) -> Vec<Row> {
    let published = explanation.published;
    // A config without values has an empty object at its root.
    let keys = explanation.keys.iter().filter(|key| key.key != "/");
    let mut rows: Vec<_> = keys.filter_map(|key| row(key, published)).collect();
    let mut counts = BTreeMap::<_, usize>::new();
    for copied in &explanation.copied_values {
        *counts.entry(&copied.key).or_default() += 1;
    }
    rows.extend(explanation.copied_values.iter().map(|copied| {
        // Without the pod template, two ConfigMaps may give the same key.
        let folder = if counts[&copied.key] > 1 {
            &copied.folder
        } else {
            ""
        };
        Row {
            key: format!("{folder}{}", copied.key),
            value: copied.value.clone(),
            origin: copied.origin.clone(),
            unconfirmed: copied.unconfirmed,
            published,
        }
    }));
    rows
}
