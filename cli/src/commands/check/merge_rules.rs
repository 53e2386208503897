//! Names each config that the [old merge rules](quorate_resolve::compat) have published, and whose
//! next change comes out differently or is refused.

use futures::{StreamExt, stream};
use kube::{Api, ResourceExt};
use quorate_crds::{DistributedConfig, head::Bundle, names};
use quorate_resolve::{Sources, compat::MergeRules, has_same_value};

use super::{Checked, Finding, everywhere};
use crate::{
    cluster::{Cluster, list_readable},
    exit::Result,
    format::some_of,
    resolver::resolve,
    revision_store,
    values::reader,
};

/// The configs that are read at once.
const AT_ONCE: usize = 8;

/// Returns a finding for each such config, or one that there is none.
pub(super) async fn check(cluster: &Cluster) -> Vec<Checked> {
    let params = kube::api::ListParams::default();
    let list = async |api: Api<DistributedConfig>| list_readable(&api, &params).await;
    let all = Api::all(cluster.client.clone());
    let listed = Box::pin(everywhere(cluster, list(all), list(cluster.configs())));
    let (configs, place) = match listed.await {
        Ok(listed) => listed,
        // The check of the CRDs says so.
        Err(error) if error.code() == Some(404) => return Vec::new(),
        Err(error) => return vec![Err(error)],
    };
    let with_layers = (configs.iter()).filter(|config| config.spec.workload.is_none());
    let findings = stream::iter(with_layers).map(async |config| {
        let namespace = config.namespace().unwrap_or_default();
        let name = format!("{namespace}/{}", config.name_any());
        match Box::pin(of_config(&cluster.within(&namespace), config)).await {
            Ok(news) => news.map(|news| Finding::Warning(format!("{name}: {news}"))),
            Err(error) => Some(Finding::Skipped(format!("{name}: {error}"))),
        }
    });
    let findings: Vec<_> = findings.buffered(AT_ONCE).collect().await;
    let mut findings: Vec<Checked> = findings.into_iter().flatten().map(Ok).collect();
    if findings.is_empty() {
        let message = format!("no config {place} depends on the merge rules of 0.5.0");
        findings.push(Ok(Finding::Ok(message)));
    }
    findings
}

async fn of_config(cluster: &Cluster, config: &DistributedConfig) -> Result<Option<String>> {
    let name = names::head_name(&config.name_any());
    let head = revision_store::read(cluster, config, &name, names::HEAD_TYPE).await?;
    if !head.is_some_and(|head| MergeRules::of(&head.bundle).are_old()) {
        return Ok(None);
    }
    let sources = reader::read_whole(cluster, config).await?;
    Ok(news(config, sources))
}

/// Says what the current rules make of a config that the old ones accept.
fn news(config: &DistributedConfig, mut sources: Sources) -> Option<String> {
    let new = resolve(config, &sources);
    sources.has_old_rules = true;
    let old = resolve(config, &sources).ok()?;
    match new {
        Ok(new) => difference(config, &old, &new).map(|what| format!("its next change {what}")),
        Err(problems) => Some(format!(
            "its next edit is refused unless it corrects this: {problems}"
        )),
    }
}

fn difference(config: &DistributedConfig, old: &Bundle, new: &Bundle) -> Option<String> {
    let (mut values, mut spellings) = (Vec::new(), Vec::new());
    for file in &config.spec.files {
        let both = old.files.get(&file.path).zip(new.files.get(&file.path));
        match both.filter(|(old, new)| old.bytes != new.bytes) {
            Some((old, new)) if has_same_value(file, &old.bytes, &new.bytes) => {
                spellings.push(&file.path);
            }
            Some(_) => values.push(&file.path),
            None => {}
        }
    }
    let mut parts = Vec::new();
    if !values.is_empty() {
        parts.push(format!("gives other values in {}", some_of(&values)));
    }
    if !spellings.is_empty() {
        let files = some_of(&spellings);
        parts.push(format!("keeps the spelling of its YAML layers in {files}"));
    }
    let mut pairs = old.files.values().zip(new.files.values());
    if pairs.any(|(old, new)| old.mode != new.mode) {
        parts.push("gives the files with a Secret's value the mode 0444".to_owned());
    }
    (!parts.is_empty()).then(|| parts.join(", and "))
}
