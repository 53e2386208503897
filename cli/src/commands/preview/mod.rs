//! `diff -f`: what applying manifests would publish, and which pods would be asked. Only reads.
//!
//! The objects of the manifests are `applied` to those in the cluster, and the operator's code
//! resolves each of their `dependents` in both `worlds`. `forecast` compares the two, and
//! `report` prints the result.

mod applied;
mod dependents;
mod forecast;
mod pods;
mod report;
mod workload;
mod worlds;

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::DistributedConfig;
use quorate_resolve::{SourceKind, SourceRef, files_from::selections, references};

use self::{
    dependents::{LiveConfigs, namespaces_of, readers_of},
    report::{Effect, Preview, Previews},
    worlds::Worlds,
};
use crate::{
    cluster::Cluster,
    commands::{
        lint::{self, diagnostics_text},
        readers::direct,
    },
    exit::{Exit, Result},
    format::{Style, printable},
    manifest::{files, objects::Manifests},
    options::DiffArgs,
    printer::{Printer, note},
    shared,
    values::{listing::describe_forbidden, reference_to},
};

/// Runs the command.
///
/// # Errors
/// Fails when a manifest cannot be read, or the API server fails.
pub async fn run(cluster: &Cluster, printer: Printer, options: &DiffArgs) -> Result {
    let texts = files::read_tree(&options.filename, options.recursive)?;
    let manifests = Manifests::of(&texts, &cluster.namespace);
    let problems = lint::check_forms(&manifests, &texts);
    if !problems.is_empty() {
        note(diagnostics_text(Style::default(), &problems).trim_end());
        return Ok(Exit::Failed);
    }
    let applied = applied::read(cluster, &manifests).await?;
    let live = LiveConfigs::list(cluster, &manifests, &applied.sources).await?;
    let mut worlds = Worlds::new(cluster, &manifests, applied, &live.configs);
    let mut previews = Box::pin(affected(&mut worlds)).await?;
    let mut reached = namespaces_of(&manifests, &cluster.namespace);
    for (config, preview) in &previews {
        if let Some(config) = worlds.configs.get(config)
            && !config.spec.shared_with.is_empty()
            && (preview.effect != Effect::Unchanged || worlds.has_other_values(config))
        {
            reached.extend(readers_of(config));
        }
    }
    if let Some(name) = &options.name {
        previews.retain(|config, _| config.name == *name);
        // One config was asked for, so its dependent configs are not missing.
        reached.retain(|_| previews.is_empty());
    }
    if !live.has_all && worlds.changes_labelled_map() {
        note(
            "a config of another namespace that selects ConfigMaps by their labels is not shown, because you may not list all configs",
        );
    }
    let unchecked = describe_forbidden(&live.forbidden_among(&reached));
    let previews = Previews::new(previews.into_values().collect(), Vec::from_iter(unchecked));
    if previews.configs.is_empty() && previews.complete {
        note("the manifests affect no such DistributedConfig");
    }
    printer.print(&previews, |style| previews.text(style))?;
    if options.name.is_none() {
        Box::pin(warn_of_cron_jobs(cluster, &manifests)).await;
    }
    Ok(previews.exit(options.exit_code))
}

/// Names the CronJobs that read a ConfigMap of the manifests directly.
async fn warn_of_cron_jobs(cluster: &Cluster, manifests: &Manifests) {
    let mut maps = BTreeMap::<&str, Vec<&str>>::new();
    let given = manifests.objects.iter().map(|object| &object.reference);
    for map in given.filter(|of| of.kind == SourceKind::ConfigMap) {
        maps.entry(&map.namespace).or_default().push(&map.name);
    }
    for (namespace, names) in maps {
        let cron_jobs = direct::cron_jobs(cluster, namespace).await;
        for text in names
            .iter()
            .filter_map(|map| direct::cron_job_note(&cron_jobs, map))
        {
            note(&format!("warning: {}", printable(&text)));
        }
    }
}

/// Previews each affected config, after those whose files it reads. The readers of a config that
/// would hold the change back keep reading what is published.
async fn affected(worlds: &mut Worlds<'_>) -> Result<BTreeMap<SourceRef, Preview>> {
    let (mut previews, mut changed) = (BTreeMap::new(), BTreeSet::new());
    for (file, owner) in shared::in_order(worlds.next_sources()) {
        if !is_affected(worlds, &owner, &changed) {
            continue;
        }
        if !previews.contains_key(&file.config) {
            let preview = Box::pin(forecast::preview(worlds, &owner)).await?;
            previews.insert(file.config.clone(), preview);
        }
        let may_publish = previews.get(&file.config).is_some_and(|preview| {
            matches!(
                preview.effect,
                Effect::Published | Effect::RolledOut | Effect::Unknown
            ) && preview.differs()
        });
        if may_publish && owner.spec.pin.is_none() && !owner.spec.suspend {
            changed.insert(file.config.clone());
            Box::pin(worlds.publish(file, &owner)).await?;
        }
    }
    for config in worlds.configs.clone().into_values() {
        let reference = reference_to(&config);
        if !previews.contains_key(&reference) && is_affected(worlds, &config, &changed) {
            previews.insert(
                reference,
                Box::pin(forecast::preview(worlds, &config)).await?,
            );
        }
    }
    Ok(previews)
}

fn is_affected(
    worlds: &Worlds<'_>,
    config: &DistributedConfig,
    changed: &BTreeSet<SourceRef>,
) -> bool {
    let (manifests, reference) = (worlds.manifests, reference_to(config));
    let is_given = |input: &SourceRef| manifests.find(input).is_some() || changed.contains(input);
    let live = worlds.live_config(&reference);
    is_given(&reference)
        || references(config, worlds.next_sources())
            .iter()
            .any(is_given)
        || workload::in_manifests(config, manifests, &worlds.cluster.namespace).is_some()
        || live.is_some_and(|live| workload::has_source(&live, manifests))
        || (selections(config).unwrap_or_default().iter()).any(|of| worlds.is_given_among(of))
}
