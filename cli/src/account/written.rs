//! Compares the files that the pods have with those that the present sources would give.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, head::Bundle, names};
use quorate_resolve::difference::unvalidated;

use crate::{
    cluster::Cluster,
    difference::{FileChange, FileDiff, compare_revisions},
    exit::{CliError, Result},
    protection::{self, Inventory},
    resolver::resolve,
    revision_store,
    values::{explanation::name_of, trace},
};

/// The files that differ, even if validation refuses them. There are none if the sources do not
/// parse. It fails if the user may not read them all.
pub async fn difference(cluster: &Cluster, config: &DistributedConfig) -> Result<Vec<FileDiff>> {
    let name = names::head_name(&config.name_any());
    let head = revision_store::read(cluster, config, &name, names::HEAD_TYPE).await?;
    let Some((head, written)) = head.zip(Box::pin(files(cluster, config)).await?) else {
        return Ok(Vec::new());
    };
    let mut files = compare_revisions(config, &head.bundle, &written);
    files.retain(|file| file.change != FileChange::Unchanged);
    Ok(files)
}

async fn files(cluster: &Cluster, config: &DistributedConfig) -> Result<Option<Bundle>> {
    let Some(spec) = &config.spec.workload else {
        let traced = trace(cluster, config).await?;
        let unknown: Vec<_> = traced.unknown().iter().map(name_of).collect();
        if !unknown.is_empty() {
            return Err(CliError::new(format!(
                "you may not read {}",
                unknown.join(", ")
            )));
        }
        let sources = &traced.sources;
        return Ok((unvalidated(config).iter()).find_map(|lenient| resolve(lenient, sources).ok()));
    };
    let workload = protection::read(cluster, &spec.reference()).await?;
    let sources = Inventory::read(cluster, &workload).await?;
    // A source that the user may not read would look deleted.
    if !sources.forbidden.is_empty() {
        return Err(CliError::new(
            "you may not read all ConfigMaps and Secrets of the workload",
        ));
    }
    let content = sources.content(spec);
    Ok(Some(
        content.until_rollout(config).unwrap_or(content).bundle,
    ))
}
