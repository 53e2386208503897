//! The sources of configs in the cluster as it is, and as it would be with the manifests.

use std::{collections::BTreeMap, sync::Arc};

use quorate_crds::DistributedConfig;
use quorate_resolve::{
    Bundle, SourceKind, SourceRef, Sources,
    files_from::{Labels, Selection},
    merge, references,
    shared::{SharedRef, wanted},
};

use super::{applied::Applied, workload};
use crate::{
    cluster::Cluster,
    difference::FileDiff,
    exit::Result,
    manifest::objects::Manifests,
    resolver::resolve_change,
    values::{
        reader::Reader,
        reference_to,
        trace::{Tracer, part_of},
    },
};

type Configs = BTreeMap<SourceRef, Arc<DistributedConfig>>;

/// A config with the sources that it resolves from.
pub struct Side {
    pub config: DistributedConfig,
    pub sources: Sources,
    /// Why sources are unknown, if the reason is not just that the user may not read them.
    pub doubts: BTreeMap<SourceRef, String>,
}

pub struct Worlds<'a> {
    pub cluster: &'a Cluster,
    pub manifests: &'a Manifests,
    /// The configs as they would be.
    pub configs: Configs,
    /// The objects of the manifests whose present keys the user may not read.
    unread: Vec<SourceRef>,
    /// The keys of those objects that the deploy may keep or remove.
    doubtful: BTreeMap<SourceRef, Vec<String>>,
    /// The labels of the manifests' ConfigMaps in the cluster.
    live_labels: Vec<(SourceRef, Labels)>,
    /// The objects of the manifests.
    given: Sources,
    live: Reader,
    next: Reader,
    tracer: Tracer,
    doubts: BTreeMap<SourceRef, String>,
}

impl<'a> Worlds<'a> {
    pub fn new(
        cluster: &'a Cluster,
        manifests: &'a Manifests,
        applied: Applied,
        live: &Configs,
    ) -> Self {
        let mut configs = live.clone();
        let given = applied.sources.configs.iter();
        configs.extend(given.filter_map(|(name, config)| Some((name.clone(), config.clone()?))));
        let with = |mut sources: Sources, configs: &Configs| {
            let all = configs
                .iter()
                .map(|(name, of)| (name.clone(), Some(Arc::clone(of))));
            sources.configs = all.collect();
            Reader::new(cluster, sources)
        };
        Self {
            cluster,
            manifests,
            live: with(Sources::default(), live),
            next: with(applied.sources.clone(), &configs),
            configs,
            unread: applied.unread,
            doubtful: applied.doubtful,
            live_labels: applied.live_labels,
            given: applied.sources,
            tracer: Tracer::default(),
            doubts: BTreeMap::new(),
        }
    }

    pub const fn next_sources(&self) -> &Sources {
        &self.next.snapshot.sources
    }

    pub fn live_config(&self, reference: &SourceRef) -> Option<Arc<DistributedConfig>> {
        self.live.snapshot.sources.configs.get(reference)?.clone()
    }

    /// Whether a ConfigMap of the manifests is selected, with its new labels or its present ones.
    pub fn is_given_among(&self, selection: &Selection) -> bool {
        let new = self
            .given
            .labelled
            .iter()
            .map(|(map, of)| (map, &of.labels));
        let mut all = new.chain(self.live_labels.iter().map(|(map, labels)| (map, labels)));
        all.any(|(map, labels)| selection.selects(map, labels))
    }

    /// Whether the manifests have a ConfigMap that a selector could match.
    pub fn changes_labelled_map(&self) -> bool {
        self.given.labelled.values().any(|of| !of.labels.is_empty())
    }

    /// The objects of the manifests that a config reads, and whose other keys are not known.
    pub fn unread_of(&self, side: &Side) -> Vec<&SourceRef> {
        let used = references(&side.config, &side.sources);
        self.unread.iter().filter(|of| used.contains(of)).collect()
    }

    /// Names the objects from which the deploy may remove a key that changes a config's files.
    pub fn doubts_about_removals(&self, side: &Side, files: &Bundle) -> Vec<String> {
        let matters = |(source, keys): &(&SourceRef, &Vec<String>)| {
            if source.kind == SourceKind::DistributedConfig {
                return **source == reference_to(&side.config);
            }
            let mut sources = side.sources.clone();
            let named = sources.keys.get_mut(source).and_then(Option::as_mut);
            let selected = (sources.labelled.get_mut(source)).and_then(|of| of.keys.as_mut().ok());
            let mut is_read = false;
            for content in named.into_iter().chain(selected) {
                Arc::make_mut(content)
                    .0
                    .retain(|key, _| !keys.contains(key));
                is_read = true;
            }
            is_read
                && !resolve_change(&side.config, &sources, None)
                    .is_ok_and(|without| without.bundle.files == files.files)
        };
        let doubt = |(source, keys): (&SourceRef, &Vec<String>)| {
            let what = match source.kind {
                SourceKind::Secret => "keys".to_owned(),
                _ => keys.join(", "),
            };
            format!(
                "{source} has {what}, which its manifest lacks and the deploy may remove; the object does not record its last manifest"
            )
        };
        self.doubtful.iter().filter(matters).map(doubt).collect()
    }

    /// Whether the merged values of a config would change, which a reference without a file passes
    /// on even if the config's own files stay.
    pub fn has_other_values(&self, config: &DistributedConfig) -> bool {
        let Some(live) = self.live_config(&reference_to(config)) else {
            return true;
        };
        let values = |config, reader: &Reader| {
            let merged = merge(config, &reader.snapshot.sources);
            merged.ok().map(|merged| merged.tree.to_json())
        };
        live.spec.shared_with != config.spec.shared_with
            || values(&live, &self.live) != values(config, &self.next)
    }

    /// Gives the readers of a shared file its new content. If that lacks an unknown source, they
    /// must compare it with an old content that lacks the source too, or its values would look
    /// removed.
    pub async fn publish(&mut self, file: SharedRef, owner: &DistributedConfig) -> Result<()> {
        let sources = part_of(self.next_sources(), owner);
        let new = resolve_change(owner, &sources, None);
        if new.as_ref().is_ok_and(|new| !new.notes.unknown.is_empty())
            && let Some(live) = self.live_config(&file.config)
            && let Ok(old) = resolve_change(&live, &self.before(&live).await?.sources, None)
        {
            let content = file.pick_resolved(&live, &old);
            (self.live.snapshot.sources.shared).insert(file.clone(), content);
        }
        let content = match new {
            Ok(new) => file.pick_resolved(owner, &new),
            Err(_) => Ok(file.unknown()),
        };
        self.next.snapshot.sources.shared.insert(file, content);
        Ok(())
    }

    /// A config in the cluster, with its present sources.
    pub async fn before(&mut self, config: &DistributedConfig) -> Result<Side> {
        if config.spec.workload.is_some() {
            let cluster = self.cluster.within(&reference_to(config).namespace);
            return workload::expand(&cluster, config, None, &Sources::default()).await;
        }
        self.live.read_own(config).await?;
        for file in wanted(config, &self.live.snapshot.sources) {
            Box::pin(self.read_file(&file)).await?;
        }
        Ok(self.side(&self.live, config))
    }

    /// What would change in the containers of a protected workload that exists.
    pub async fn container_differences(&self, config: &DistributedConfig) -> Result<Vec<FileDiff>> {
        let cluster = self.cluster.within(&reference_to(config).namespace);
        let manifest = workload::in_manifests(config, self.manifests, &self.cluster.namespace);
        workload::container_differences(&cluster, config, manifest, &self.given).await
    }

    /// A config with the sources that it would have.
    pub async fn after(&mut self, config: &DistributedConfig) -> Result<Side> {
        if config.spec.workload.is_some() {
            let cluster = self.cluster.within(&reference_to(config).namespace);
            let workload = workload::in_manifests(config, self.manifests, &self.cluster.namespace);
            return workload::expand(&cluster, config, workload, &self.given).await;
        }
        self.next.read_own(config).await?;
        for file in wanted(config, self.next_sources()) {
            if self.next_sources().shared.contains_key(&file) {
                continue;
            }
            Box::pin(self.read_file(&file)).await?;
            if let Some(content) = self.live.snapshot.sources.shared.get(&file) {
                self.next
                    .snapshot
                    .sources
                    .shared
                    .insert(file, content.clone());
            }
        }
        Ok(self.side(&self.next, config))
    }

    fn side(&self, reader: &Reader, config: &DistributedConfig) -> Side {
        Side {
            config: config.clone(),
            sources: part_of(&reader.snapshot.sources, config),
            doubts: self.doubts.clone(),
        }
    }

    /// Adds a shared file as it is published. If the user may not read that, the file is rendered
    /// from its sources, provided that its config has published what they have.
    async fn read_file(&mut self, file: &SharedRef) -> Result<()> {
        if self.live.snapshot.sources.shared.contains_key(file) {
            return Ok(());
        }
        self.live.read_file(file.clone()).await?;
        let snapshot = &self.live.snapshot;
        if !snapshot.sources.shared.contains_key(file)
            && let Some(owner) = self.tracer.owner(snapshot, file)
        {
            let doubts = owner.doubts_about(file);
            let content = if doubts.is_empty() {
                owner.render(file)
            } else {
                self.doubts.insert(file.config.clone(), doubts.join("; "));
                Ok(file.unknown())
            };
            self.live
                .snapshot
                .sources
                .shared
                .insert(file.clone(), content);
        }
        Ok(())
    }
}
