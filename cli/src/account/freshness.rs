//! Finds out whether an account is older than a command, a source or the pods. An operator that has
//! stopped leaves its last account behind, which must not pass for the present.

use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, CustomResourceExt, ResourceExt};
use quorate_crds::{DistributedConfig, WorkloadState};
use tokio::time::{Instant, sleep};

use super::{Subject, upstream};
use crate::{
    cluster::{Cluster, call},
    exit::Result,
    installation::operators,
    observed::Awaited,
    outcome::ConfigOutcome,
    pending,
    printer::note,
    protection::{self, Support},
};

/// How long the operator has to answer before its account is called outdated.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// The time between two looks.
const INTERVAL: Duration = Duration::from_millis(200);

const UNINSTALLED: &str = "Quorate has been uninstalled, so its last status is stale";

/// Gives the operator a moment, and returns the config with the reason why its account is outdated.
pub async fn settled(
    cluster: &Cluster,
    mut config: DistributedConfig,
) -> Result<(DistributedConfig, Option<String>)> {
    let (mut sources, end) = (Awaited::quiet(), Instant::now() + PATIENCE);
    loop {
        let awaited = match awaited(cluster, &config, &mut sources).await? {
            None => lost_pods(cluster, &config).await,
            awaited => awaited,
        };
        if awaited.is_none() || Instant::now() >= end {
            return Ok((config, awaited));
        }
        sleep(INTERVAL).await;
        config = cluster.config(&config.name_any()).await?;
    }
}

/// Why no operator keeps the accounts true.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    Uninstalled,
    /// The operator's Deployment has no available pod.
    Stopped,
}

impl Absence {
    /// Says why the account of this config must not pass for the present.
    ///
    /// A stopped operator casts doubt only on a success that nothing else confirms. A failure keeps
    /// its details, and [`settled`] compares a protected workload with its own count of pods.
    pub fn doubt(self, config: &DistributedConfig) -> Option<String> {
        let is_success = ConfigOutcome::overall(config, false) == ConfigOutcome::Ready;
        let is_unconfirmed_success = is_success && config.spec.workload.is_none();
        match self {
            Self::Uninstalled => Some(UNINSTALLED.to_owned()),
            Self::Stopped => is_unconfirmed_success.then(|| {
                "the operator has no available pod, so nobody watches the pods".to_owned()
            }),
        }
    }
}

/// Warns if one of these namespaces has no operator to keep the accounts true, and returns why.
pub async fn warn_of_stopped_operator(cluster: &Cluster, namespaces: &[&str]) -> Option<Absence> {
    let absence = absence(cluster, namespaces).await?;
    match absence {
        Absence::Uninstalled => note(&format!("warning: {UNINSTALLED}")),
        Absence::Stopped => note(&format!(
            "warning: states and counts of pods may be outdated, because {}",
            Support::Unavailable.text()
        )),
    }
    Some(absence)
}

/// Why one of these namespaces has no operator, if one has none.
pub async fn absence(cluster: &Cluster, namespaces: &[&str]) -> Option<Absence> {
    namespaces.first()?;
    let operators = operators(cluster).await.ok()?;
    if operators.is_empty() && has_had_the_chart(cluster).await {
        return Some(Absence::Uninstalled);
    }
    let is_stopped = |namespace: &&str| {
        let own = operators.iter().find(|operator| operator.serves(namespace));
        own.is_some_and(|operator| operator.available == 0)
    };
    namespaces
        .iter()
        .any(is_stopped)
        .then_some(Absence::Stopped)
}

/// Says why a current status must not pass for the last word, although it reports success.
pub async fn doubt(
    cluster: &Cluster,
    config: &DistributedConfig,
    absence: Option<Absence>,
) -> Result<Option<String>> {
    if let Some(doubt) = absence.and_then(|absence| absence.doubt(config)) {
        return Ok(Some(doubt));
    }
    if ConfigOutcome::overall(config, false) != ConfigOutcome::Ready {
        return Ok(None);
    }
    match lost_pods(cluster, config).await {
        None => upstream::awaited(cluster, config).await,
        lost => Ok(lost),
    }
}

/// An uninstallation leaves the chart's CRDs behind. Without them, the operator may run in a way
/// that the plugin cannot see.
async fn has_had_the_chart(cluster: &Cluster) -> bool {
    let crds = Api::<CustomResourceDefinition>::all(cluster.client.clone());
    let crd = call(
        "get the CRD of configs",
        crds.get_metadata(DistributedConfig::crd_name()),
    )
    .await;
    crd.is_ok_and(|crd| crd.labels().contains_key("helm.sh/chart"))
}

/// Says which command or change the status does not answer yet.
pub async fn awaited(
    cluster: &Cluster,
    config: &DistributedConfig,
    sources: &mut Awaited,
) -> Result<Option<String>> {
    let reported = config
        .status
        .as_ref()
        .and_then(quorate_crds::DistributedConfigStatus::reported_generation);
    if pending::has_command(config) || reported < config.metadata.generation {
        return Ok(Some("Quorate has yet to answer the last command".into()));
    }
    let source = sources.unobserved(cluster, config).await?;
    Ok(source.map(|source| format!("Quorate has yet to see the last change of {source}")))
}

/// Says so if the workload itself counts fewer ready pods than a green account does.
async fn lost_pods(cluster: &Cluster, config: &DistributedConfig) -> Option<String> {
    let protected = Subject::protected(config)?;
    let account =
        Some(&protected.account).filter(|account| account.state == WorkloadState::Stable)?;
    let workload = protection::read(cluster, protected.workload.as_ref()?)
        .await
        .ok()?;
    let counts = ["readyReplicas", "numberReady"].map(|field| workload["status"][field].as_i64());
    let ready = counts.into_iter().flatten().next().unwrap_or_default();
    let has_lost = ready < account.ready_pods().min(account.desired).into();
    has_lost.then(|| {
        format!(
            "only {ready} of {} pods are ready, and Quorate has not said why",
            account.desired
        )
    })
}

#[cfg(test)]
mod tests {
    use quorate_crds::Phase;
    use serde_json::json;

    use super::*;
    use crate::testing::{config, config_with};

    #[test]
    fn a_stopped_operator_casts_doubt_only_on_an_unconfirmed_success() {
        let failed = config_with(&|config| {
            config.status.as_mut().unwrap().phase = Some(Phase::RolledBack);
        });
        let protected = config_with(&|config| {
            let workload = json!({"kind": "Deployment", "name": "web"});
            config.spec.workload = serde_json::from_value(workload).unwrap();
        });
        let configs = [config(), failed, protected];
        let doubted = |absence: Absence| configs.each_ref().map(|of| absence.doubt(of).is_some());
        assert_eq!(doubted(Absence::Stopped), [true, false, false]);
        assert_eq!(doubted(Absence::Uninstalled), [true; 3]);
    }
}
