//! Finds a change that is on its way to a config through the configs that it reads. Such a change
//! shows in no status of that config before the other one has published it.

use std::collections::BTreeSet;

use kube::{Api, ResourceExt};
use quorate_crds::DistributedConfig;
use quorate_resolve::config_reference;

use super::{Subject, freshness};
use crate::{
    cluster::{Cluster, call},
    observed::Awaited,
    outcome::ConfigOutcome,
};

/// The most configs that are read.
const MAX_CONFIGS: usize = 32;

/// A config that another one reads, directly or through others.
struct Upstream {
    config: DistributedConfig,
    /// Whether its reader has `waitForRollout`.
    is_awaited: bool,
}

/// Reads the configs that a config follows. Those that the user may not read are left out.
async fn read(cluster: &Cluster, config: &DistributedConfig) -> Vec<Upstream> {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    let mut readers = vec![config.clone()];
    while let Some(reader) = readers.pop() {
        if reader.spec.pin.is_some() || reader.spec.suspend {
            continue;
        }
        for reference in reader.spec.config_refs() {
            let target = config_reference(&reader, reference);
            if seen.len() == MAX_CONFIGS || !seen.insert(target.clone()) {
                continue;
            }
            let api =
                Api::<DistributedConfig>::namespaced(cluster.client.clone(), &target.namespace);
            if let Ok(config) = call(&format!("get {target}"), api.get(&target.name)).await {
                readers.push(config.clone());
                found.push(Upstream {
                    config,
                    is_awaited: reference.wait_for_rollout,
                });
            }
        }
    }
    found
}

fn name(config: &DistributedConfig) -> String {
    format!(
        "{}/{}",
        config.namespace().unwrap_or_default(),
        config.name_any()
    )
}

/// Names a config that has yet to see a change, or that tries one which this config waits for.
pub async fn awaited(cluster: &Cluster, config: &DistributedConfig) -> Option<String> {
    for Upstream { config, is_awaited } in read(cluster, config).await {
        if is_awaited && ConfigOutcome::of(&config) == ConfigOutcome::InProgress {
            return Some(format!(
                "the config {} is still trying a change",
                name(&config)
            ));
        }
        let unseen = freshness::awaited(cluster, &config, &mut Awaited::quiet()).await;
        if let Ok(Some(unseen)) = unseen {
            return Some(unseen);
        }
    }
    None
}

/// Names a config that has refused a change at this time or later, which therefore does not arrive.
pub async fn refusal(
    cluster: &Cluster,
    config: &DistributedConfig,
    since: jiff::Timestamp,
) -> Option<String> {
    read(cluster, config)
        .await
        .iter()
        .find_map(|Upstream { config, .. }| {
            let subject = Subject::of(config)?;
            let is_news = subject.account.since.0.as_second() >= since.as_second();
            (is_news && ConfigOutcome::of(config) == ConfigOutcome::Failed).then(|| {
                format!(
                    "the change has failed in the config {}; {} says why",
                    name(config),
                    subject.command("status")
                )
            })
        })
}
