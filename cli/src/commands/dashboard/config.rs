//! The page of one config.

use std::time::Duration;

use k8s_openapi::{
    api::core::v1::Node,
    apimachinery::pkg::apis::meta::v1::{LabelSelector, Time},
};
use kube::{
    Api, ResourceExt,
    api::ListParams,
    core::{PartialObjectMeta, Selector},
};
use quorate_crds::{
    ConfigReplicaSpec, DistributedConfig, DistributedConfigStatus, Gate, RestartState, Span,
    WorkloadRef, ZONE_LABEL, names,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    actions::{Rights, offers},
    live::Page,
    mirror::Mirror,
    pods::{self, PodRow},
};
use crate::{
    cluster::Cluster,
    commands::{history, status::StatusDetail},
    exit::Result,
    protection,
    revision_store::{HeadAnnotations, head_annotations},
};

/// Rights cannot be watched.
const REVIEW_INTERVAL: Duration = Duration::from_secs(30);

pub struct ConfigPage {
    cluster: Cluster,
    name: String,
    config: Mirror<DistributedConfig>,
    reports: Mirror<ConfigReplicaSpec>,
    pods: Mirror<PodRow>,
    /// The selector of `pods`.
    selector: Option<Selector>,
    /// The protected workload, with its selector, which never changes.
    workload: Option<(WorkloadRef, LabelSelector)>,
    /// The zone of each node. It is optional, since few users may list nodes.
    zones: Mirror<(String, String)>,
    watches_nodes: bool,
    rights: Rights,
    next_review: Instant,
    head: HeadAnnotations,
    /// The version of the config for which `head` was read. A watch would need more than `get`.
    head_read_for: Option<String>,
}

impl ConfigPage {
    pub fn new(cluster: Cluster, name: String) -> Self {
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        let labelled = ListParams::default().labels(&format!("{}={name}", names::LABEL_CONFIG));
        Self {
            config: Mirror::watch(cluster.configs(), named, |config| Some(Ok(config))),
            reports: Mirror::watch(cluster.replicas(), labelled, |report| Some(Ok(report.spec))),
            pods: Mirror::empty(),
            selector: None,
            workload: None,
            zones: Mirror::empty(),
            watches_nodes: false,
            rights: Rights::default(),
            next_review: Instant::now(),
            head: HeadAnnotations::default(),
            head_read_for: None,
            cluster,
            name,
        }
    }

    async fn selector_of(&mut self, config: &DistributedConfig) -> Result<LabelSelector> {
        let Some(subject) = &config.spec.workload else {
            return Ok(config.spec.selector.clone().unwrap_or_default());
        };
        let workload = subject.reference();
        if let Some((_, selector)) = self.workload.as_ref().filter(|(of, _)| *of == workload) {
            return Ok(selector.clone());
        }
        let mut object = protection::read(&self.cluster, &workload).await?;
        let selector = serde_json::from_value(object["spec"]["selector"].take());
        Ok(self
            .workload
            .insert((workload, selector.unwrap_or_default()))
            .1
            .clone())
    }

    fn watch_pods(&mut self, selector: Option<LabelSelector>) {
        let selector = selector.and_then(|selector| Selector::try_from(selector).ok());
        if selector != self.selector {
            self.pods = selector.as_ref().map_or_else(Mirror::empty, |selector| {
                let api = Api::namespaced(self.cluster.client.clone(), &self.cluster.namespace);
                let (params, name) = (
                    ListParams::default().labels_from(selector),
                    self.name.clone(),
                );
                Mirror::watch(api, params, move |pod| Some(Ok(PodRow::of(&pod, &name))))
            });
            self.selector = selector;
        }
        if !self.watches_nodes && self.pods.views().any(PodRow::lacks_zone) {
            let zone = |node: PartialObjectMeta<Node>| {
                Some(Ok((
                    node.name_any(),
                    node.labels().get(ZONE_LABEL)?.clone(),
                )))
            };
            let params = ListParams::default().labels(ZONE_LABEL);
            self.zones = Mirror::watch(Api::all(self.cluster.client.clone()), params, zone);
            self.watches_nodes = true;
        }
    }

    async fn read_unwatched(&mut self, config: &DistributedConfig) -> Result<()> {
        let version = config.resource_version();
        if self.next_review <= Instant::now() {
            self.rights = Rights::review(&self.cluster, config).await?;
            (self.next_review, self.head_read_for) = (Instant::now() + REVIEW_INTERVAL, None);
        }
        if !self.rights.get_head {
            self.head = HeadAnnotations::default();
        } else if self.head_read_for != version {
            self.head = head_annotations(&self.cluster, &self.name)
                .await?
                .unwrap_or_default();
            self.head_read_for = version;
        }
        Ok(())
    }
}

impl Page for ConfigPage {
    async fn advance(&mut self) {
        tokio::select! {
            () = self.config.advance() => {}
            () = self.reports.advance() => {}
            () = self.pods.advance() => {}
            () = self.zones.advance() => {}
        }
    }

    async fn document(&mut self) -> Option<Value> {
        let Some(config) = self.config.views().next().cloned() else {
            return self
                .config
                .is_settled()
                .then(|| json!({"problems": self.config.problems()}));
        };
        let selector = Box::pin(self.selector_of(&config)).await;
        self.watch_pods(selector.clone().ok());
        if !(self.reports.is_settled() && self.pods.is_settled()) {
            return None;
        }
        let read = Box::pin(self.read_unwatched(&config)).await;
        let mut problems = [
            self.config.problems(),
            self.reports.problems(),
            self.pods.problems(),
        ]
        .concat();
        let errors = selector.err().into_iter().chain(read.err());
        problems.extend(errors.map(|error| error.message));
        let detail = StatusDetail::of(&config, &self.head, &[]);
        let mut status = json!(detail);
        status["phase"] = detail.status.phase().into();
        if let Some(subject) = &detail.status.subject {
            status["revertedChange"] = json!(subject.reverted_change());
            status["warnings"] = json!(config.status.as_ref().map(|status| &status.warnings));
        }
        let history = history::summarize(&config, &self.head);
        let zones = self.zones.views().cloned().collect();
        Some(json!({
            "status": status,
            "generation": config.metadata.generation,
            "rollout": rollout(&config),
            "pods": pods::rows(&config, self.pods.views(), self.reports.views(), &zones),
            "history": history.revisions,
            "changes": history.changes,
            "rights": self.rights,
            "offers": offers(&config, &self.head, self.rights),
            "problems": problems,
        }))
    }
}

/// Returns the rules of the rollout, with times in seconds.
fn rollout(config: &DistributedConfig) -> Value {
    let rules = config.spec.rules();
    let status = config.status.as_ref();
    let voters = status.and_then(|status| status.candidate.as_ref()?.total.try_into().ok());
    let quorum = rules.quorum.unwrap_or_default();
    let steps = rules.steps.iter().map(|step| {
        let selector = step
            .selector
            .clone()
            .and_then(|it| Selector::try_from(it).ok());
        let selector = Vec::from_iter(selector.as_ref().map(Selector::to_string));
        let among = [selector, step.zones.clone(), step.nodes.clone()].concat();
        json!({
            "pods": step.pods, "among": among, "pause": step.pause.is_some(),
            "bakeTime": step.bake_time.map(Span::seconds),
        })
    });
    json!({
        "strategy": rules.strategy,
        "quorum": quorum,
        "votesNeeded": voters.map(|voters| quorum.needed(voters)),
        "steps": steps.collect::<Value>(),
        "gates": rules.gates.iter().map(gate).collect::<Value>(),
        "bakeTime": rules.bake_time.map(Span::seconds),
        "bakingSince": status.and_then(bake_start),
        "isRestarting": status.is_some_and(|status| {
            status.restarts.iter().any(|restart| restart.state == RestartState::Restarting)
        }),
    })
}

/// The bake time of the published revision counts from the last restart.
fn bake_start(status: &DistributedConfigStatus) -> Option<Time> {
    let restarts = status.restarts.iter();
    let ends = restarts.filter(|restart| restart.state == RestartState::Restarted);
    let published = status.baking_since.as_ref()?.0;
    Some(Time(ends.map(|end| end.since.0).fold(published, Ord::max)))
}

/// Leaves out addresses, which may have credentials in them.
fn gate(gate: &Gate) -> Value {
    let query = gate.prometheus.as_ref();
    json!({
        "name": gate.name,
        "podsReady": gate.pods_ready.is_some(),
        "query": query.map(|query| &query.query),
        "min": query.map(|query| query.min),
        "max": query.map(|query| query.max),
        "failureLimit": gate.failure_limit.unwrap_or_default(),
    })
}
