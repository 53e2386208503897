//! Keeps an old verdict of a config from failing the release that corrects it.
//!
//! Helm 4 and Flux apply a config after its workload and its sources, and fail at their first look
//! if it is `Stalled`. Its generation has not changed, so they cannot tell that the status is old.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api,
    api::{ApiResource, DynamicObject},
};
use quorate_crds::DistributedConfig;
use quorate_resolve::workload::is_name;
use tokio::time::{sleep, timeout};

use super::Admission;
use crate::{
    api::{ApiError, call, found},
    store::TemplateKind,
    workloads::resource,
};

/// The longest time that a write of the config is delayed, and the pause between two looks.
const LONGEST_DELAY: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(200);

impl Admission<'_> {
    /// Returns once a config is not `Stalled`, or is so for its present sources and workload.
    pub async fn await_current_status(&self, config: &str) {
        let current = async {
            while self.has_old_verdict(config).await.unwrap_or_default() {
                sleep(PAUSE).await;
            }
        };
        // After that time, the verdict stands.
        let _ = timeout(LONGEST_DELAY, current).await;
    }

    async fn has_old_verdict(&self, name: &str) -> Result<bool, ApiError> {
        let configs = Api::<DistributedConfig>::namespaced(self.client.clone(), self.namespace);
        let config = found(
            call(
                || format!("get DistributedConfig {name}"),
                configs.get(name),
            )
            .await,
        )?;
        let status = config.and_then(|config| config.status).unwrap_or_default();
        let mut conditions = status.conditions.iter();
        if !conditions.any(|condition| condition.type_ == "Stalled" && condition.status == "True") {
            return Ok(false);
        }
        for (object, observed) in &status.observed_sources {
            if self
                .version(object)
                .await?
                .is_some_and(|version| version != *observed)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The version of `KIND NAMESPACE/NAME`, in the form of `status.observedSources`.
    async fn version(&self, object: &str) -> Result<Option<String>, ApiError> {
        let parts = object
            .split_once(' ')
            .and_then(|(kind, rest)| Some((kind, rest.split_once('/')?.1)));
        let Some((kind, name)) = parts.filter(|(_, name)| is_name(name)) else {
            return Ok(None);
        };
        let (resource, is_workload) = match (kind, kind.parse()) {
            ("ConfigMap", _) => (ApiResource::erase::<ConfigMap>(&()), false),
            ("Secret", _) => (ApiResource::erase::<Secret>(&()), false),
            (_, Ok(kind)) => (resource(TemplateKind::Workload(kind)), true),
            (_, Err(_)) => return Ok(None),
        };
        let api =
            Api::<DynamicObject>::namespaced_with(self.client.clone(), self.namespace, &resource);
        let read = found(call(|| format!("get {object}"), api.get_metadata(name)).await)?;
        let metadata = read.map(|read| read.metadata).unwrap_or_default();
        let generation = metadata.generation.map(|number| number.to_string());
        Ok(Some(
            if is_workload {
                generation
            } else {
                metadata.resource_version
            }
            .unwrap_or_default(),
        ))
    }
}
