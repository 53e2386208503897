//! What a restart does to a workload's service.

use quorate_crds::{IntOrPercent, WorkloadKind};
use quorate_injection::request::list;
use serde_json::Value;

use super::{
    batch::{self, Limit},
    pacing,
};

/// The strategy of any kind of workload.
#[must_use]
pub fn strategy(workload: &Value) -> &Value {
    let spec = &workload["spec"];
    spec.get("strategy").unwrap_or(&spec["updateStrategy"])
}

/// How many pods a workload wants.
pub(crate) fn desired_pods(kind: WorkloadKind, workload: &Value) -> usize {
    let pods = match kind {
        WorkloadKind::DaemonSet => &workload["status"]["desiredNumberScheduled"],
        _ => &workload["spec"]["replicas"],
    };
    usize::try_from(pods.as_u64().unwrap_or_default()).unwrap_or_default()
}

/// How a rollout begins.
#[derive(Clone, Copy)]
pub struct FirstBatch {
    /// How many pods the workload wants.
    pub pods: usize,
    /// How many old pods end before a new one is ready.
    pub ended: usize,
    /// How many new pods start beyond those that replace them.
    pub surplus: usize,
    /// Whether the rollout then waits.
    pub waits: bool,
}

impl FirstBatch {
    /// `workload` has the API server's defaults. Each controller rounds percentages in its own way.
    #[must_use]
    pub fn of(kind: WorkloadKind, workload: &Value) -> Self {
        let pods = desired_pods(kind, workload);
        let waits = pacing::wait(kind, workload).is_some_and(|wait| wait.limit > 0);
        let batch = batch::wanted([&pacing::batch([workload; 2]); 2], pods, waits);
        let share = |field: &str, limit: &Limit| {
            let share = match (limit, &strategy(workload)["rollingUpdate"][field]) {
                (Limit::Lowered(text), _) | (_, Value::String(text)) => text.parse().ok(),
                (_, Value::Null) => Some(IntOrPercent::Count(0)),
                (_, count) => count.to_string().parse().ok(),
            };
            // Kubernetes also allows a surge of more than that.
            share.unwrap_or(IntOrPercent::Percent(100))
        };
        let surplus = share("maxSurge", &batch.surge).at_least(pods);
        let unavailable = share("maxUnavailable", &batch.unavailable);
        let ended = match kind {
            _ if strategy(workload)["type"] == "Recreate" => pods,
            WorkloadKind::DaemonSet => unavailable.at_least(pods),
            _ => unavailable.at_most(pods),
        };
        Self {
            pods,
            ended: ended.max((surplus == 0).into()),
            surplus,
            waits,
        }
    }
}

/// What a workload loses while its pods are replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestartCost {
    /// No pod ends before its successor is ready.
    #[default]
    Nothing,
    /// Some pods end first, while others serve.
    SomePods,
    /// It may be out of service, for the reason in this clause.
    Outage(&'static str),
}

impl RestartCost {
    /// `workload` has the API server's defaults.
    #[must_use]
    pub fn of(kind: WorkloadKind, workload: &Value) -> Self {
        let (batch, template) = (
            FirstBatch::of(kind, workload),
            &workload["spec"]["template"],
        );
        match () {
            () if batch.pods == 0 => Self::Nothing,
            () if batch.ended >= batch.pods => {
                Self::Outage("a restart would take it out of service")
            }
            () if batch.pods == 1 && shares_a_volume(template) => {
                Self::Outage("a restart would start a second pod on the same volume")
            }
            () if listens_without_a_probe(template) => Self::Outage(
                "it has no readiness probe, so a restart could end all pods before a new one serves",
            ),
            () if batch.ended > 0 => Self::SomePods,
            () => Self::Nothing,
        }
    }
}

fn listens_without_a_probe(template: &Value) -> bool {
    let containers = list(&template["spec"]["containers"]);
    let any_has = |field: &str| {
        containers
            .iter()
            .any(|container| !container[field].is_null())
    };
    any_has("ports") && !any_has("readinessProbe") && !any_has("startupProbe")
}

/// Whether the pods of a template have a volume in common that they can write to.
#[must_use]
pub fn shares_a_volume(pods: &Value) -> bool {
    let volumes = list(&pods["spec"]["volumes"]).iter();
    let mut sources = volumes
        .flat_map(|volume| ["persistentVolumeClaim", "hostPath", "nfs"].map(|kind| &volume[kind]));
    sources.any(|source| source.is_object() && source["readOnly"] != true)
}

/// Whether what a pod writes outlasts it, so that its successor may have to read that at its start.
#[must_use]
pub fn keeps_data(workload: &Value) -> bool {
    let spec = &workload["spec"];
    !list(&spec["volumeClaimTemplates"]).is_empty() || shares_a_volume(&spec["template"])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_restart_costs_what_the_strategy_ends_first() {
        use WorkloadKind::{DaemonSet, Deployment, StatefulSet};
        let rolling = |surge: &str, unavailable: &str| json!({"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}});
        let (usual, none) = (rolling("25%", "25%"), json!({}));
        let claim = json!({"volumes": [{"persistentVolumeClaim": {}}]});
        let unprobed = json!({"containers": [{"ports": [{}]}]});
        let probed = json!({"containers": [{"ports": [{}], "readinessProbe": {}}]});
        for (kind, pods, strategy, spec, expected) in [
            (Deployment, 1, &usual, &probed, "Nothing"),
            (Deployment, 1, &usual, &claim, "same volume"),
            (Deployment, 2, &usual, &claim, "Nothing"),
            (Deployment, 2, &usual, &unprobed, "no readiness probe"),
            (Deployment, 4, &usual, &none, "SomePods"),
            (
                Deployment,
                4,
                &rolling("25%", "100%"),
                &none,
                "out of service",
            ),
            (
                Deployment,
                4,
                &json!({"type": "Recreate"}),
                &none,
                "out of service",
            ),
            (StatefulSet, 0, &none, &none, "Nothing"),
            (StatefulSet, 1, &none, &none, "out of service"),
            (StatefulSet, 3, &none, &none, "SomePods"),
            (
                StatefulSet,
                3,
                &json!({"type": "Recreate"}),
                &none,
                "out of service",
            ),
            (DaemonSet, 1, &rolling("0%", "10%"), &none, "out of service"),
            (DaemonSet, 1, &rolling("10%", "0%"), &none, "Nothing"),
        ] {
            let workload = json!({
                "spec": {"replicas": pods, "strategy": strategy, "template": {"spec": spec}},
                "status": {"desiredNumberScheduled": pods},
            });
            let cost = format!("{:?}", RestartCost::of(kind, &workload));
            assert!(cost.contains(expected), "{kind:?} {workload}: {cost}");
        }
    }
}
