//! Reads all that configs depend on, through shared configs too. Each object is read once, and one
//! that the user may not read becomes an unknown part.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        apps::v1::{DaemonSet, Deployment, StatefulSet},
        core::v1::ConfigMap,
    },
};
use kube::{Api, Resource, ResourceExt, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, ProtectedWorkload, WorkloadKind, head::Head, names};
use quorate_resolve::{
    Keys, SourceKind, SourceRef, Sources, config_reference,
    files_from::{ALL_NAMES, Labelled, selections},
    merged_configs, references, required,
    shared::{SharedRef, wanted},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    copies::workload_maps,
    explanation::name_of,
    listing::{self, unless_forbidden},
    reference_to,
    trace::part_of,
};
use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
    protection, revision_store, shared,
};

/// Up to this number, ConfigMaps or workloads are read one by one, which is cheaper than listing
/// all.
const FEW_MAPS: usize = 20;

/// The objects that were read.
#[derive(Default)]
pub struct Snapshot {
    pub sources: Sources,
    /// The resourceVersion of each ConfigMap; empty if it does not exist.
    pub versions: BTreeMap<SourceRef, String>,
    /// The pod template of each config's protected workload, if it was asked for.
    pub templates: BTreeMap<SourceRef, Option<Arc<Value>>>,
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
                ..Snapshot::default()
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
        Box::pin(self.read_template(config)).await?;
        for file in wanted(config, &self.snapshot.sources) {
            self.read_file(file).await?;
        }
        Ok(())
    }

    async fn read_template(&mut self, config: &DistributedConfig) -> Result<()> {
        let (reference, templates) = (reference_to(config), &mut self.snapshot.templates);
        let workload = config
            .spec
            .workload
            .as_ref()
            .map(ProtectedWorkload::reference);
        let Some(workload) = workload.filter(|_| !templates.contains_key(&reference)) else {
            return Ok(());
        };
        let cluster = self.cluster.within(&reference.namespace);
        let api = protection::api(&cluster, &workload);
        let what = format!("get {}", protection::describe(&cluster, &workload));
        let object = unless_forbidden(call(&what, api.get_opt(&workload.name)).await)?.flatten();
        let template = object.map(|mut of| Arc::new(of.data["spec"]["template"].take()));
        templates.insert(reference, template);
        Ok(())
    }

    /// Reads the pod templates of many protected workloads by a list of each kind.
    pub async fn list_templates(&mut self) -> Result<()> {
        self.list_kind::<Deployment>(WorkloadKind::Deployment)
            .await?;
        self.list_kind::<StatefulSet>(WorkloadKind::StatefulSet)
            .await?;
        self.list_kind::<DaemonSet>(WorkloadKind::DaemonSet).await
    }

    async fn list_kind<K>(&mut self, kind: WorkloadKind) -> Result<()>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + Serialize,
    {
        let mut configs = BTreeMap::new();
        for (reference, config) in &self.snapshot.sources.configs {
            let workload = config.as_ref().and_then(|of| of.spec.workload.as_ref());
            if let Some(workload) = workload
                .map(ProtectedWorkload::reference)
                .filter(|of| of.kind == kind)
            {
                configs.insert(
                    (reference.namespace.clone(), workload.name),
                    reference.clone(),
                );
            }
        }
        if configs.len() <= FEW_MAPS {
            return Ok(());
        }
        let namespaces = configs.keys().map(|(of, _)| of.clone()).collect();
        let view = |object: K| {
            let config = configs.get(&(object.namespace()?, object.name_any()))?;
            let template = json!(object)["spec"]["template"].take();
            Some((config.clone(), Some(Arc::new(template))))
        };
        let all = ListParams::default();
        let listed = Box::pin(listing::within(&self.cluster, &namespaces, &all, view)).await?;
        self.snapshot.templates.extend(listed.items);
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
        let is_read = (self.reads_secrets || reference.kind != SourceKind::Secret)
            && unless_forbidden(self.fetch(&reference).await)?.is_some();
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

    async fn fetch(&mut self, reference: &SourceRef) -> std::result::Result<(), ApiError> {
        let (what, name) = (format!("get {reference}"), &reference.name);
        let cluster = self.cluster.within(&reference.namespace);
        match reference.kind {
            SourceKind::ConfigMap => {
                let api = Api::namespaced(cluster.client, &reference.namespace);
                let map = call(&what, api.get_opt(name)).await?;
                self.add_map(reference.clone(), map.as_ref());
            }
            SourceKind::Secret => {
                let secret = call(&what, cluster.secrets().get_opt(name)).await?;
                let keys = secret.map(|secret| Arc::new(Keys::from(&secret)));
                self.snapshot.sources.keys.insert(reference.clone(), keys);
            }
            SourceKind::DistributedConfig => {
                let config = call(&what, cluster.configs().get_opt(name)).await?;
                (self.snapshot.sources.configs).insert(reference.clone(), config.map(Arc::new));
            }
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

/// Reads all that a config is rendered from, for a caller that cannot do with a part.
pub async fn read_whole(cluster: &Cluster, config: &DistributedConfig) -> Result<Sources> {
    let mut reader = Reader::new(cluster, Sources::default());
    Box::pin(reader.read(config)).await?;
    let mut sources = reader.snapshot.sources;
    // What lies behind a published file is not needed.
    let users = merged_configs(config, &sources).into_iter();
    let named: BTreeSet<SourceRef> = users
        .flat_map(|user| (user.spec.config_refs()).map(|target| config_reference(user, target)))
        .collect();
    let unread = part_of(&sources, config).unknown.unread.into_iter();
    let needed = unread.filter(|of| of.kind != SourceKind::DistributedConfig || named.contains(of));
    let is_lacking = |file: &SharedRef| {
        let has_owner = matches!(sources.configs.get(&file.config), Some(Some(_)));
        has_owner && !sources.shared.contains_key(file)
    };
    let files = wanted(config, &sources).into_iter().filter(is_lacking);
    if let Some(source) = needed.chain(files.map(|file| file.secret())).next() {
        return Err(CliError::new(format!(
            "you may not read {}",
            name_of(&source)
        )));
    }
    sources = part_of(&sources, config);
    sources.unknown.unread.clear();
    if !selections(config).unwrap_or_default().is_empty() {
        // A selected ConfigMap that is held back keeps its published files. The caller reports a
        // head that cannot be read.
        let published = read_head(cluster, config).await.ok();
        let head = published.as_ref().and_then(Published::head);
        sources.published = head.map(|head| Arc::new(head.bundle.clone()));
    }
    Ok(sources)
}

/// Reads the keys of a ConfigMap or Secret that must exist.
pub async fn read_keys(cluster: &Cluster, reference: &SourceRef) -> Result<Arc<Keys>> {
    let mut reader = Reader::new(cluster, Sources::default());
    reader.fetch(reference).await?;
    let keys = reader.snapshot.sources.keys.remove(reference).flatten();
    keys.ok_or_else(|| CliError::not_found(format!("{reference} does not exist")))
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
