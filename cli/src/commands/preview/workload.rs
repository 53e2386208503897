//! The content that manifests would give to the config of a protected workload.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;
use quorate_crds::DistributedConfig;
use quorate_protection::{Level, Settings};
use quorate_resolve::{
    SourceKind, Sources,
    workload::{Live, Source, with_files},
};
use serde_json::Value;

use super::worlds::Side;
use crate::{
    cluster::Cluster,
    difference::{FileChange, FileDiff},
    exit::{CliError, Result},
    manifest::objects::Manifests,
    protection::{self, Inventory, Stored, lookup},
    values::{
        containers::{Contents, Item},
        copies::as_text,
    },
};

/// Returns the config's workload, if the manifests have it. `namespace` is their default.
pub fn in_manifests(
    config: &DistributedConfig,
    manifests: &Manifests,
    namespace: &str,
) -> Option<Value> {
    let workload = config.spec.workload.as_ref()?;
    let found = manifests.others.iter().rfind(|other| {
        let own = Some(other.text(&["metadata", "namespace"])).filter(|own| !own.is_empty());
        other.is(&format!("{:?}", workload.kind), &workload.name)
            && config.namespace().as_deref() == own.or(Some(namespace))
    });
    found.map(|found| found.node.value())
}

/// Whether the manifests have a source that the operator has seen the config's workload use.
pub fn has_source(live: &DistributedConfig, manifests: &Manifests) -> bool {
    let status = live.spec.workload.as_ref().and(live.status.as_ref());
    status.is_some_and(|status| {
        let mut sources = manifests.objects.iter();
        sources.any(|it| {
            let source = Source {
                is_secret: it.reference.kind == SourceKind::Secret,
                name: it.reference.name.clone(),
            };
            let is_live = it.reference.kind != SourceKind::DistributedConfig
                && live.namespace().as_ref() == Some(&it.reference.namespace)
                && status.live_sources.contains_key(&source.to_string());
            is_live
                || status
                    .observed_sources
                    .contains_key(&it.reference.to_string())
        })
    })
}

/// Reads the sources of a workload, where `given` does not replace them. Returns them with a config
/// that resolves to their content.
pub async fn expand(
    cluster: &Cluster,
    config: &DistributedConfig,
    workload: Option<Value>,
    given: &Sources,
) -> Result<Side> {
    let Some(protected) = &config.spec.workload else {
        return Err(CliError::new("the config protects no workload"));
    };
    let target = protected.reference();
    // The annotations in the manifests will fill a generated config anew.
    let annotated = (workload.as_ref()).filter(|_| lookup::is_generated(config, &target));
    let annotated = annotated.map(|workload| Settings::of(workload).choices(&target, Level::Off));
    let protected = annotated.as_ref().unwrap_or(protected);
    let workload = match workload {
        Some(workload) => workload,
        None => protection::read(cluster, &target).await?,
    };
    let mut inventory = Inventory::read(cluster, &workload).await?;
    let live = inventory.content(protected).live;
    let mut sources = Sources::default();
    for source in inventory.uses.keys() {
        let reference = source.within(&cluster.namespace);
        if let Some(Some(keys)) = given.keys.get(&reference) {
            let stored = Stored {
                keys: keys.clone(),
                ..inventory.stored.get(source).cloned().unwrap_or_default()
            };
            inventory.stored.insert(source.clone(), stored);
        } else if inventory.forbidden.contains_key(source)
            && live.get(source) != Some(&Live::Chosen)
        {
            sources.unknown.unread.insert(reference.clone());
        }
        let keys = inventory.stored.get(source).map(|it| it.keys.clone());
        sources.keys.insert(reference, keys);
    }
    let content = inventory.content(protected);
    let content = content.until_rollout(config).unwrap_or(content);
    match content.problems.first() {
        Some(problem) => Err(CliError::failed(problem.to_string())),
        None => Ok(Side {
            config: with_files(config, &content.bundle),
            sources,
            doubts: BTreeMap::new(),
        }),
    }
}

/// Compares the variables and files that the containers get now with those after the deploy. That
/// covers what no revision has: live sources, and the pod spec.
pub async fn container_differences(
    cluster: &Cluster,
    config: &DistributedConfig,
    manifest: Option<Value>,
    given: &Sources,
) -> Result<Vec<FileDiff>> {
    let Some(protected) = &config.spec.workload else {
        return Ok(Vec::new());
    };
    let present = protection::read(cluster, &protected.reference()).await?;
    let next = manifest.unwrap_or_else(|| present.clone());
    let mut stored = Inventory::read(cluster, &present).await?.stored;
    stored.extend(Inventory::read(cluster, &next).await?.stored);
    let before = |source: &Source| Some(&*stored.get(source)?.keys);
    let written = |source: &Source| {
        given
            .keys
            .get(&source.within(&cluster.namespace))?
            .as_deref()
    };
    let after = |source: &Source| written(source).or_else(|| before(source));
    let texts = |contents: Contents| -> BTreeMap<String, String> {
        let items = contents.items.into_iter();
        let text = |item: Item| {
            let name = item
                .path
                .unwrap_or_else(|| format!("variable {}", item.name));
            (name, as_text(&item.bytes))
        };
        items.map(text).collect()
    };
    let old = texts(Contents::of(&present["spec"]["template"], &before));
    let new = texts(Contents::of(&next["spec"]["template"], &after));
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let differs =
        |name: &String| FileDiff::of_texts(name, [&old, &new].map(|of| of.get(name).cloned()));
    let mut all: Vec<_> = names.into_iter().filter_map(differs).collect();
    let is_rewritten = |source: &&Source| source.is_secret && after(source) != before(source);
    all.extend(stored.keys().filter(is_rewritten).map(|source| FileDiff {
        path: source.to_string(),
        change: FileChange::Changed,
        secret: true,
        hidden_change: false,
        mode: None,
        diff: None,
        binary: None,
    }));
    Ok(all)
}
