//! Reads what the decisions about a config need to know of one of its pods. Pure.

use std::{borrow::Cow, collections::BTreeMap};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Rollout, names};
use quorate_judge::{
    Key,
    decide::facts::rollout_of,
    observed::{Pod, ReplicaReport, health::Lifetime},
};

use super::{
    fixed_content, health,
    pods::{PodObject, read_pod},
};
use crate::store::Store;

/// The most other configs of a pod whose canary pods are looked at.
const MAX_OTHER_CONFIGS: usize = 16;

/// Reads the pods of one list, whether a selector or their reports have led to them.
pub(super) struct PodReader<'a> {
    config: &'a DistributedConfig,
    name: String,
    rollout: Cow<'a, Rollout>,
    /// The reports, by pod uid.
    pub reports: BTreeMap<String, ReplicaReport>,
}

impl<'a> PodReader<'a> {
    pub fn new(store: &Store, config: &'a DistributedConfig) -> Self {
        Self {
            config,
            name: config.name_any(),
            rollout: rollout_of(&config.spec),
            reports: store.replicas(&Key::of(config)),
        }
    }

    /// Whether a pod that has ended can matter: a Job's may have run a candidate, and kubelet may
    /// have evicted one because of it.
    pub fn needs_ended_pods(&self) -> bool {
        !self.rollout.steps.is_empty()
    }

    /// Returns `None` for a pod that plays no part.
    pub fn read(&self, object: &PodObject) -> Option<Pod> {
        let (config, name) = (self.config, &self.name);
        let mut pod = read_pod(object, &self.rollout.steps, Timestamp::now())?;
        let is_reporting = self.reports.contains_key(&pod.uid);
        if pod.health.lifetime == Lifetime::Succeeded {
            return is_reporting.then_some(pod);
        }
        // A sidecar that reports does not know of the pin, and follows the head.
        let pin = names::pin(name);
        if object.annotations().contains_key(&pin) && !is_reporting
            || config.spec.workload.is_some()
        {
            pod.health.origin = Some(Box::new(fixed_content::origin(object, &pin)));
        }
        if pod.health.lifetime == Lifetime::Failed {
            return Some(pod);
        }
        pod.health.code = Some(health::code(&object.spec));
        pod.health.is_told = health::readers::is_told(&object.metadata, name);
        let others = health::waiting::named_configs(&object.metadata).filter(|other| other != name);
        pod.health.other_configs = others.take(MAX_OTHER_CONFIGS).map(str::to_owned).collect();
        pod.health.has_sidecar = health::waiting::has_sidecar(&object.metadata, &object.spec, name);
        if pod.health.has_sidecar || is_reporting {
            let template = health::template::read(&object.metadata, &object.spec);
            pod.health.template = template.map(|mut template| {
                template.start.is_told = pod.health.is_told;
                Box::new(template)
            });
        }
        if let Some(status) = object.status.as_ref().filter(|_| !pod.terminating) {
            let parts = (&object.metadata, &object.spec, status);
            pod.health.lacks_files = health::waiting::read(config, parts, pod.health.listed_at);
        }
        let may_read_otherwise = is_reporting
            || object.spec.mount(&names::head_name(name))
            || !config.spec.outputs.is_empty();
        if !may_read_otherwise && health::waiting::lacks_label(object, name) {
            health::waiting::note_missing_label(&mut pod);
        }
        Some(pod)
    }
}
