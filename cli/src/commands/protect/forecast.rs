//! Predicts what a bad change would meet in a workload, by the operator's own rules. Pure.

use quorate_crds::WorkloadKind;
use quorate_injection::request::list;
use quorate_logs::Ignored;
use quorate_protection::{
    Settings, metrics,
    restart::{FirstBatch, strategy},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::time_limit::AddedTime;

/// What a bad change meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Outcome {
    TakenBack,
    TakenBackAfterOutage,
    Halted,
    Reported,
    ReportedDuringOutage,
    /// The workload starts no pod for it.
    NotTried,
    /// Its sources stay live, or the annotation leaves releases out.
    NotCovered,
    NoSources,
}

impl Outcome {
    pub const fn text(self) -> &'static str {
        match self {
            Self::TakenBack => "rolled back",
            Self::TakenBackAfterOutage => "outage, rolled back",
            Self::Halted => "halted",
            Self::Reported => "reported",
            Self::ReportedDuringOutage => "outage, reported",
            Self::NotTried => "not tried",
            Self::NotCovered => "not covered",
            Self::NoSources => "no sources",
        }
    }
}

/// A workload, and what its protection covers.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    pub kind: WorkloadKind,
    pub workload: &'a Value,
    /// The spec of its config.
    pub spec: &'a Value,
    /// How many sources its pods name.
    pub sources: usize,
    /// How many of those stay live.
    pub live: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// For a change of a ConfigMap or Secret.
    pub bad_change: Outcome,
    /// For a change of the pod spec.
    pub bad_release: Outcome,
    pub pods: usize,
    /// How many of them get a change first.
    pub canary: usize,
    /// How much longer a good release takes, if it is tried.
    pub added_seconds: u64,
    /// What could find a failure.
    pub judges: Vec<&'static str>,
}

impl Forecast {
    pub fn of(subject: Subject<'_>) -> Self {
        let Subject {
            kind,
            workload,
            spec,
            ..
        } = subject;
        let (batch, strategy) = (FirstBatch::of(kind, workload), strategy(workload));
        let partition = strategy["rollingUpdate"]["partition"]
            .as_u64()
            .unwrap_or_default();
        let replaced = batch
            .pods
            .saturating_sub(partition.try_into().unwrap_or(usize::MAX));
        let keeps_its_pods = workload["spec"]["paused"] == true || strategy["type"] == "OnDelete";
        let canary = if keeps_its_pods {
            0
        } else {
            replaced.min(batch.ended + batch.surplus)
        };
        let is_outage = batch.ended >= batch.pods;
        let added = AddedTime::of(kind, workload, spec).filter(|_| batch.waits && canary > 0);
        Self {
            bad_change: match () {
                () if subject.sources == 0 => Outcome::NoSources,
                () if subject.sources == subject.live => Outcome::NotCovered,
                () if canary == 0 => Outcome::NotTried,
                () if is_outage => Outcome::TakenBackAfterOutage,
                () => Outcome::TakenBack,
            },
            bad_release: match () {
                () if spec["workload"]["releases"] != true => Outcome::NotCovered,
                () if canary == 0 => Outcome::NotTried,
                () if is_outage => Outcome::ReportedDuringOutage,
                () if batch.waits && kind == WorkloadKind::Deployment => Outcome::Halted,
                () => Outcome::Reported,
            },
            pods: batch.pods,
            canary,
            added_seconds: added.map_or(0, |added| added.bake_time.seconds()),
            judges: judges(workload, spec),
        }
    }
}

fn containers(workload: &Value) -> impl Iterator<Item = &Value> {
    let spec = &workload["spec"]["template"]["spec"];
    list(&spec["containers"])
        .iter()
        .chain(list(&spec["initContainers"]))
}

pub fn readiness_probes(workload: &Value) -> impl Iterator<Item = &Value> {
    let probes = containers(workload).map(|container| &container["readinessProbe"]);
    probes.filter(|probe| probe.is_object())
}

pub fn ports(workload: &Value) -> impl Iterator<Item = &Value> {
    containers(workload).flat_map(|container| list(&container["ports"]))
}

fn judges(workload: &Value, spec: &Value) -> Vec<&'static str> {
    let annotations = &workload["spec"]["template"]["metadata"]["annotations"];
    let named_ports = ports(workload).filter_map(|port| {
        let number = port["containerPort"].as_u64()?.try_into().ok()?;
        Some((port["name"].as_str().unwrap_or_default(), number))
    });
    let annotation = |name: &str| annotations[name].as_str().map(str::trim);
    let has_metrics = metrics::address(annotation, &named_ports.collect::<Vec<_>>()).is_some()
        || Settings::of(workload).metrics.is_some();
    let makes_request = readiness_probes(workload).any(|probe| probe["tcpSocket"].is_null());
    let has_probe = readiness_probes(workload).next().is_some();
    let has_gate = (list(&spec["rollout"]["gates"]).iter()).any(|gate| gate["podsReady"].is_null());
    let ignored = Vec::deserialize(&spec["rollout"]["ignoreLogs"]).unwrap_or_default();
    let all = [
        ("crashes", true),
        ("logs", !Ignored::is_everything(&ignored)),
        ("probe", makes_request),
        ("port", has_probe && !makes_request),
        ("metrics", has_metrics),
        ("gate", has_gate),
    ];
    (all.into_iter()
        .filter_map(|(judge, is_there)| is_there.then_some(judge)))
    .collect()
}
