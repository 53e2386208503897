//! Reads all that configs depend on, through shared configs too. Each object is read once, and one
//! that the user may not read becomes an unknown part.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt, api::ListParams};
use quorate_crds::{DistributedConfig, head::Head, names};
use quorate_resolve::{
    Keys, SourceKind, SourceRef, Sources,
    files_from::{ALL_NAMES, Labelled, selections},
    references, required,
    shared::{SharedRef, wanted},
};

use super::{
    copies::workload_maps,
    listing::{self, unless_forbidden},
    reference_to,
};
use crate::{
    cluster::{Cluster, call},
    exit::Result,
    revision_store, shared, sources,
};

/// Up to this number, ConfigMaps are read one by one, which is cheaper than listing all.
const FEW_MAPS: usize = 20;

/// The objects that were read.
#[derive(Default)]
pub struct Snapshot {
    pub sources: Sources,
    /// The resourceVersion of each ConfigMap; empty if it does not exist.
    pub versions: BTreeMap<SourceRef, String>,
}

pub struct Reader {
    cluster: Cluster,
    pub snapshot: Snapshot,
    /// Otherwise every Secret is an unknown part, whatever the user's rights.
    reads_secrets: bool,
    /// The shared configs whose sources were read.
    followed: BTreeSet<SourceRef>,
    /// The published files that were asked for.
    asked: BTreeSet<SharedRef>,
    /// The selectors that were listed, each with its namespaces.
    selected: BTreeSet<(String, BTreeSet<String>)>,
}

impl Reader {
    /// Starts with the objects that the caller has.
    pub fn new(cluster: &Cluster, sources: Sources) -> Self {
        Self {
            cluster: cluster.clone(),
            snapshot: Snapshot {
                sources,
                versions: BTreeMap::new(),
            },
            reads_secrets: true,
            followed: BTreeSet::new(),
            asked: BTreeSet::new(),
            selected: BTreeSet::new(),
        }
    }

    pub const fn without_secrets(mut self) -> Self {
        self.reads_secrets = false;
        self
    }

    /// Reads the sources of a config, and those of the configs whose files it reads.
    pub async fn read(&mut self, config: &DistributedConfig) -> Result<()> {
        self.read_own(config).await?;
        for file in wanted(config, &self.snapshot.sources) {
            self.read_file(file).await?;
        }
        Ok(())
    }

    /// Reads a shared file as it is published, and all that it is rendered from.
    pub async fn read_file(&mut self, file: SharedRef) -> Result<()> {
        let mut files = vec![file];
        while let Some(file) = files.pop() {
            if !self.snapshot.sources.configs.contains_key(&file.config) {
                Box::pin(self.get(file.config.clone())).await?;
            }
            let Some(Some(owner)) = self.snapshot.sources.configs.get(&file.config).cloned() else {
                continue;
            };
            if self.reads_secrets && self.asked.insert(file.clone()) {
                Box::pin(self.read_published(&owner, &file)).await?;
            }
            if self.followed.insert(file.config) {
                self.read_own(&owner).await?;
                files.extend(wanted(&owner, &self.snapshot.sources));
            }
        }
        Ok(())
    }

    /// Reads the objects that a config names or selects, but no published file.
    pub async fn read_own(&mut self, config: &DistributedConfig) -> Result<()> {
        loop {
            let sources = &self.snapshot.sources;
            let mut lacking = required(config, sources);
            lacking.extend(workload_maps(config).filter(|map| !sources.keys.contains_key(map)));
            if lacking.is_empty() {
                return Box::pin(self.select(config)).await;
            }
            for reference in lacking {
                Box::pin(self.get(reference)).await?;
            }
        }
    }

    /// Reads the ConfigMaps of many configs by a list, so that [`Self::read`] finds them.
    pub async fn list_maps(&mut self) -> Result<()> {
        let sources = &self.snapshot.sources;
        let configs = sources.configs.values().flatten();
        let mut maps = BTreeSet::new();
        for config in configs {
            maps.extend(references(config, sources));
            maps.extend(workload_maps(config));
        }
        maps.retain(|map| map.kind == SourceKind::ConfigMap && !sources.keys.contains_key(map));
        if maps.len() <= FEW_MAPS {
            return Ok(());
        }
        let namespaces = maps.iter().map(|map| map.namespace.clone()).collect();
        let view = |map: ConfigMap| maps.contains(&map_reference(&map)).then_some(map);
        let all = ListParams::default();
        for map in listing::within(&self.cluster, &namespaces, &all, view)
            .await?
            .items
        {
            self.add_map(map_reference(&map), Some(&map));
        }
        Ok(())
    }

    fn add_map(&mut self, reference: SourceRef, map: Option<&ConfigMap>) {
        let version = map.and_then(ResourceExt::resource_version);
        (self.snapshot.versions).insert(reference.clone(), version.unwrap_or_default());
        let keys = map.map(|map| Arc::new(Keys::from(map)));
        self.snapshot.sources.keys.insert(reference, keys);
    }

    async fn get(&mut self, reference: SourceRef) -> Result<()> {
        let is_read = match reference.kind {
            SourceKind::Secret if !self.reads_secrets => false,
            SourceKind::ConfigMap => {
                let api = Api::namespaced(self.cluster.client.clone(), &reference.namespace);
                let map = call(&format!("get {reference}"), api.get_opt(&reference.name)).await;
                let map = unless_forbidden(map)?;
                if let Some(map) = &map {
                    self.add_map(reference.clone(), map.as_ref());
                }
                map.is_some()
            }
            _ => {
                let read = sources::fetch(&self.cluster, &reference, &mut self.snapshot.sources);
                unless_forbidden(read.await)?.is_some()
            }
        };
        if !is_read {
            let sources = &mut self.snapshot.sources;
            if reference.kind == SourceKind::DistributedConfig {
                sources.configs.insert(reference.clone(), None);
            } else {
                sources.keys.insert(reference.clone(), None);
            }
            sources.unknown.unread.insert(reference);
        }
        Ok(())
    }

    async fn select(&mut self, config: &DistributedConfig) -> Result<()> {
        for selection in selections(config).unwrap_or_default() {
            let selector = selection.selector.to_string();
            let params = ListParams::default().labels(&selector);
            let all = || vec![listing::ALL.to_owned(), reference_to(config).namespace];
            let namespaces = BTreeSet::from_iter(selection.namespaces.unwrap_or_else(all));
            if !self.selected.insert((selector, namespaces.clone())) {
                continue;
            }
            let listed = listing::within(&self.cluster, &namespaces, &params, Some).await?;
            let sources = &mut self.snapshot.sources;
            for map in &listed.items {
                let entry = sources.labelled.entry(map_reference(map));
                entry.or_insert_with(|| Labelled {
                    labels: map.labels().clone(),
                    keys: Ok(Arc::new(Keys::from(map))),
                });
            }
            let unread = listed.forbidden.into_iter().map(|namespace| SourceRef {
                kind: SourceKind::ConfigMap,
                namespace,
                name: ALL_NAMES.to_owned(),
            });
            sources.unknown.unread.extend(unread);
        }
        Ok(())
    }

    /// Adds a published file. If the user may not read it, the tracer renders it instead.
    async fn read_published(&mut self, owner: &DistributedConfig, file: &SharedRef) -> Result<()> {
        let cluster = &self.cluster.within(&file.config.namespace);
        let published = match read_head(cluster, owner).await? {
            Published::Forbidden => return Ok(()),
            Published::Nothing => Err(file.unpublished()),
            Published::Head(head) => match shared::file(cluster, owner, *head, file).await {
                Ok(published) => published,
                // Some users may read the published Secret, but not the history.
                Err(_) => return Ok(()),
            },
        };
        self.snapshot.sources.shared.insert(file.clone(), published);
        Ok(())
    }
}

fn map_reference(map: &ConfigMap) -> SourceRef {
    SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: map.namespace().unwrap_or_default(),
        name: map.name_any(),
    }
}

/// What the user gets of a config's published Secret.
pub enum Published {
    Head(Box<Head>),
    Nothing,
    Forbidden,
}

impl Published {
    pub fn head(&self) -> Option<&Head> {
        match self {
            Self::Head(head) => Some(head),
            Self::Nothing | Self::Forbidden => None,
        }
    }
}

/// Reads the published Secret of a config in the cluster's namespace.
pub async fn read_head(cluster: &Cluster, config: &DistributedConfig) -> Result<Published> {
    let name = names::head_name(&config.name_any());
    Ok(
        match unless_forbidden(revision_store::get(cluster, &name).await)? {
            None => Published::Forbidden,
            Some(None) => Published::Nothing,
            Some(Some(secret)) => {
                let head = revision_store::verify(cluster, config, &secret, names::HEAD_TYPE)?;
                Published::Head(Box::new(head))
            }
        },
    )
}
