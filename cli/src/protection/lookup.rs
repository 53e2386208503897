//! Finds the config that an argument such as `deployment/web` stands for.

use std::time::Duration;

use futures::StreamExt;
use kube::{ResourceExt, api::ListParams, runtime::watcher::Event};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, WorkloadRef};
use quorate_protection::Level;

use super::{Support, argument, describe, read, requested_level};
use crate::{
    cluster::{Cluster, list_views},
    exit::{CliError, Result},
    options::{Command, Options, workload_ref},
    printer::note,
};

/// How long `watch` waits for the operator to create the config of an annotated workload.
const PATIENCE: Duration = Duration::from_secs(30);

/// Returns the options with the name of a config in place of a workload.
pub async fn resolve(cluster: &Cluster, options: &Options) -> Result<Options> {
    let patience = match &options.command {
        Command::Watch(watch) => {
            let timeout = watch.limit.timeout.map(Duration::from);
            Some(timeout.unwrap_or(PATIENCE).min(PATIENCE))
        }
        _ => None,
    };
    let mut options = options.clone();
    if let Some(name) = options.command.config_mut()
        && let Ok(workload) = workload_ref(name)
    {
        *name = require(cluster, &workload, patience).await?.name_any();
    }
    Ok(options)
}

/// Returns the config that protects a workload.
pub async fn find(cluster: &Cluster, workload: &WorkloadRef) -> Result<Option<DistributedConfig>> {
    Ok(read_config(cluster, workload).await?)
}

/// The same in a cluster that may lack Quorate, whose API server refuses the kind or does not know
/// it.
pub async fn find_if_installed(
    cluster: &Cluster,
    workload: &WorkloadRef,
) -> Result<Option<DistributedConfig>> {
    match read_config(cluster, workload).await {
        Err(error) if error.code() == Some(404) => Ok(None),
        Err(error) if error.code() == Some(403) => {
            note("you may not list DistributedConfigs, so this goes by the annotations alone");
            Ok(None)
        }
        config => Ok(config?),
    }
}

async fn read_config(
    cluster: &Cluster,
    workload: &WorkloadRef,
) -> std::result::Result<Option<DistributedConfig>, ApiError> {
    let view = |config| Some(config).filter(|config| protects(config, workload));
    let listed = list_views(&cluster.configs(), &ListParams::default(), view).await?;
    Ok(choose(listed.readable, workload))
}

/// The same among the configs of its namespace.
pub fn find_among(
    configs: &[DistributedConfig],
    workload: &WorkloadRef,
) -> Option<DistributedConfig> {
    let own = configs.iter().filter(|config| protects(config, workload));
    choose(own.cloned().collect(), workload)
}

fn protects(config: &DistributedConfig, workload: &WorkloadRef) -> bool {
    let named = config.spec.workload.as_ref();
    config.metadata.deletion_timestamp.is_none()
        && named.is_some_and(|named| named.reference() == *workload)
}

/// The oldest config that a user has written goes before the one that the workload owns.
fn choose(configs: Vec<DistributedConfig>, workload: &WorkloadRef) -> Option<DistributedConfig> {
    configs.into_iter().min_by_key(|config| {
        let is_created = is_generated(config, workload);
        (is_created, config.creation_timestamp(), config.name_any())
    })
}

/// Whether the operator has made a config from the annotations of this workload.
pub fn is_generated(config: &DistributedConfig, workload: &WorkloadRef) -> bool {
    let kind = format!("{:?}", workload.kind);
    let mut owners = config.owner_references().iter();
    owners.any(|owner| owner.kind == kind && owner.name == workload.name)
}

async fn require(
    cluster: &Cluster,
    workload: &WorkloadRef,
    patience: Option<Duration>,
) -> Result<DistributedConfig> {
    if let Some(config) = find(cluster, workload).await? {
        return Ok(config);
    }
    let (what, argument) = (describe(cluster, workload), argument(workload));
    if requested_level(cluster, &read(cluster, workload).await?).await? == Level::Off {
        return Err(CliError::not_found(format!(
            "{what} is not protected: `kubectl quorate protect {argument} -n {}` shows what that would do, and --apply does it",
            cluster.namespace
        )));
    }
    let support = Support::read(cluster).await?;
    if let Some(patience) = patience.filter(|_| support != Support::Disabled) {
        note(&format!(
            "waiting for the operator to begin protecting {what}"
        ));
        // The list below decides, however the wait ends.
        let _ = tokio::time::timeout(patience, appearance(cluster, workload)).await;
        if let Some(config) = find(cluster, workload).await? {
            return Ok(config);
        }
    }
    let advice = match support {
        Support::Enabled => &format!(
            "try again, or see the events of `kubectl describe {argument} -n {}`",
            cluster.namespace
        ),
        _ => support.text(),
    };
    Err(CliError::not_found(format!(
        "{what} asks for protection, but the operator has not begun it yet; {advice}"
    )))
}

/// Ends when a config protects the workload.
async fn appearance(cluster: &Cluster, workload: &WorkloadRef) {
    let (all, delay) = (ListParams::default(), Duration::from_secs(5));
    let mut events = quorate_client::watch(cluster.configs(), all, delay);
    while let Some(event) = events.next().await {
        if let Ok(Event::Apply(raw) | Event::InitApply(raw)) = event
            && raw.parse().is_ok_and(|config| protects(&config, workload))
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_oldest_own_config_goes_first() {
        let config = |name: &str, day: u8, owner: &str| -> DistributedConfig {
            let owner = json!({"apiVersion": "v1", "kind": owner, "name": "web", "uid": "u"});
            let created = format!("2026-01-0{day}T00:00:00Z");
            let metadata =
                json!({"name": name, "creationTimestamp": created, "ownerReferences": [owner]});
            from_value(json!({"metadata": metadata, "spec": {}})).unwrap()
        };
        let all = [
            config("deployment-web", 1, "Deployment"),
            config("a", 3, "Application"),
            config("b", 2, "Application"),
        ];
        let workload = workload_ref("deploy/web").unwrap();
        let chosen = [1, 2, 3].map(|n| choose(all[..n].to_vec(), &workload).unwrap().name_any());
        assert_eq!(chosen, ["deployment-web", "a", "b"]);
    }
}
