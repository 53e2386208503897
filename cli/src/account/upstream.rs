//! Finds a change that is on its way to a config through the configs that it reads. Such a change
//! shows in no status of that config before the other one has published it.

use std::collections::BTreeSet;

use kube::{Api, ResourceExt};
use quorate_crds::DistributedConfig;
use quorate_resolve::config_reference;

use super::{Subject, freshness};
use crate::{
    cluster::{Cluster, call},
    exit::Result,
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

/// Reads the configs that a config follows. Those that are missing, or that the user may not read,
/// are left out.
async fn read(cluster: &Cluster, config: &DistributedConfig) -> Result<Vec<Upstream>> {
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
            let config = match call(&format!("get {target}"), api.get(&target.name)).await {
                Err(error) if error.is_rejection() => continue,
                read => read?,
            };
            readers.push(config.clone());
            found.push(Upstream {
                config,
                is_awaited: reference.wait_for_rollout,
            });
        }
    }
    Ok(found)
}

fn name(config: &DistributedConfig) -> String {
    format!(
        "{}/{}",
        config.namespace().unwrap_or_default(),
        config.name_any()
    )
}

/// Names a config that has yet to see a change, or that tries one which this config waits for.
pub async fn awaited(cluster: &Cluster, config: &DistributedConfig) -> Result<Option<String>> {
    for Upstream { config, is_awaited } in read(cluster, config).await? {
        if is_awaited && ConfigOutcome::of(&config) == ConfigOutcome::InProgress {
            return Ok(Some(format!(
                "the config {} is still trying a change",
                name(&config)
            )));
        }
        let unseen = freshness::awaited(cluster, &config, &mut Awaited::quiet()).await?;
        if unseen.is_some() {
            return Ok(unseen);
        }
    }
    Ok(None)
}

/// Names a config that has refused a change at this time or later, which therefore does not arrive.
pub async fn refusal(
    cluster: &Cluster,
    config: &DistributedConfig,
    since: jiff::Timestamp,
) -> Result<Option<String>> {
    Ok(read(cluster, config)
        .await?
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
        }))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::{Client, client::Body};
    use serde_json::json;

    use super::*;
    use crate::testing::config_with;

    #[tokio::test]
    async fn only_a_config_that_is_missing_or_forbidden_is_left_out() {
        let reader = config_with(&|config| {
            let layers = json!([{"name": "base", "configRef": {"name": "staging"}}]);
            config.spec.layers = serde_json::from_value(layers).unwrap();
        });
        for (code, is_left_out) in [(403, true), (404, true), (500, false)] {
            let answer = move |_: Request<Body>| async move {
                let status = json!({"kind": "Status", "status": "Failure", "code": code});
                let body = Body::from(status.to_string().into_bytes());
                Ok::<_, Infallible>(Response::builder().status(code).body(body).unwrap())
            };
            let cluster = Cluster {
                client: Client::new(tower::service_fn(answer), "shop"),
                namespace: "shop".into(),
                named: Vec::new(),
                has_pod_token: false,
            };
            let awaited = awaited(&cluster, &reader).await;
            assert_eq!(awaited.ok(), is_left_out.then_some(None), "{code}");
        }
    }
}
