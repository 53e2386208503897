//! Joins the pods of a config with their reports: who runs what, and where. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_crds::{ConfigReplicaSpec, DistributedConfig, ReplicaState, ZONE_LABEL, names};
use serde::Serialize;

/// The state of a pod. Those that need attention come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum PodState {
    /// Crashes or is not ready, whatever it runs.
    Unhealthy,
    Rejected,
    Stale,
    Orphaned,
    /// Runs neither the published revision nor the candidate.
    Outdated,
    /// Has no report that this version can read.
    #[default]
    Silent,
    /// Belongs to a protected workload, but uses its sources directly.
    Unprotected,
    Canary,
    Staged,
    Pinned,
    /// Uses copies of its sources.
    Protected,
    Applied,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct PodRow {
    uid: String,
    name: String,
    state: PodState,
    node: Option<String>,
    zone: Option<String>,
    /// The name of the controller.
    owner: Option<String>,
    running: Option<i64>,
    /// The revision that `message` is about.
    revision: Option<i64>,
    message: Option<String>,
    since: Option<Timestamp>,
    #[serde(skip)]
    has_ended: bool,
    #[serde(skip)]
    has_copies: bool,
    #[serde(skip)]
    trouble: Option<String>,
}

impl PodRow {
    /// Returns the row of a pod that has not reported.
    pub fn of(pod: &Pod, config: &str) -> Self {
        let pin = pod.annotations().get(&names::pin(config));
        let pinned = pin.and_then(|pin| names::pinned_revision(pin));
        let owner = pod
            .owner_references()
            .iter()
            .find(|owner| owner.controller == Some(true));
        let phase = pod
            .status
            .as_ref()
            .and_then(|status| status.phase.as_deref());
        Self {
            uid: pod.uid().unwrap_or_default(),
            name: pod.name_any(),
            state: pinned.map_or(PodState::Silent, |_| PodState::Pinned),
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            zone: pod.labels().get(ZONE_LABEL).cloned(),
            owner: owner.map(|owner| owner.name.clone()),
            running: pinned,
            has_ended: matches!(phase, Some("Succeeded" | "Failed")),
            has_copies: pod.annotations().contains_key(names::COPIES),
            trouble: trouble(pod),
            ..Self::default()
        }
    }

    /// Whether only the node can tell the zone, as before Kubernetes 1.35.
    pub const fn lacks_zone(&self) -> bool {
        self.node.is_some() && self.zone.is_none()
    }
}

/// Returns a row for each living pod that the config selects, or that reports or pins it.
pub fn rows<'a>(
    config: &DistributedConfig,
    pods: impl Iterator<Item = &'a PodRow>,
    reports: impl Iterator<Item = &'a ConfigReplicaSpec>,
    zones: &BTreeMap<String, String>,
) -> Vec<PodRow> {
    let mut silent: BTreeMap<_, _> = pods.map(|pod| (&pod.uid, pod)).collect();
    let reported = reports.map(|report| {
        let pod = silent.remove(&report.pod_uid).cloned().unwrap_or_default();
        PodRow {
            uid: report.pod_uid.clone(),
            name: report.pod.clone(),
            state: state(config, report),
            node: pod.node.or_else(|| report.node.clone()),
            running: report.running_revision,
            revision: report.revision,
            message: report
                .message
                .clone()
                .or_else(|| report.reload_error.clone()),
            since: Some(report.since.0),
            ..pod
        }
    });
    let mut rows: Vec<_> = reported.collect();
    let reads = |pod: &&PodRow| config.spec.selects_pods() || pod.state == PodState::Pinned;
    rows.extend(silent.into_values().filter(reads).cloned());
    rows.retain(|row| !row.has_ended);
    for row in rows.iter_mut().filter(|_| config.spec.workload.is_some()) {
        row.state = if row.has_copies {
            PodState::Protected
        } else {
            PodState::Unprotected
        };
    }
    for row in &mut rows {
        // A rejection or a stale report says more, and may be the cause.
        if let Some(trouble) = row
            .trouble
            .take()
            .filter(|_| row.state > PodState::Orphaned)
        {
            (row.state, row.message) = (PodState::Unhealthy, Some(trouble));
        }
    }
    for row in rows.iter_mut().filter(|row| row.lacks_zone()) {
        row.zone = row.node.as_ref().and_then(|node| zones.get(node)).cloned();
    }
    rows.sort_by(|a, b| (a.state, &a.name).cmp(&(b.state, &b.name)));
    rows
}

/// Why a pod does not serve, unless it is only being created or deleted.
fn trouble(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let mut conditions = status.conditions.iter().flatten();
    let ready = conditions.find(|one| one.type_ == "Ready")?;
    if ready.status == "True" || pod.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let containers = [&status.init_container_statuses, &status.container_statuses];
    let mut containers = containers.into_iter().flatten().flatten();
    let crash = containers.find_map(|container| {
        let mut states = container.state.iter().chain(&container.last_state);
        let end = states.find_map(|state| state.terminated.as_ref())?;
        let (name, code) = (&container.name, end.exit_code);
        (!container.ready && code != 0)
            .then(|| format!("container {name} has crashed with exit code {code}"))
    });
    let is_running = status.phase.as_deref() == Some("Running");
    crash.or_else(|| is_running.then(|| "the pod is not ready".to_owned()))
}

fn state(config: &DistributedConfig, report: &ConfigReplicaSpec) -> PodState {
    let status = config.status.as_ref();
    let published = status.and_then(|status| status.revision);
    let candidate = status.and_then(|status| Some(status.candidate.as_ref()?.revision));
    let runs = |revision: Option<i64>| revision.is_some() && revision == report.running_revision;
    match report.state {
        ReplicaState::Rejected => PodState::Rejected,
        ReplicaState::Stale => PodState::Stale,
        ReplicaState::Orphaned => PodState::Orphaned,
        ReplicaState::Unknown => PodState::Silent,
        ReplicaState::Staged if report.revision == candidate => PodState::Staged,
        _ if runs(published) => PodState::Applied,
        _ if runs(candidate) => PodState::Canary,
        _ => PodState::Outdated,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{candidate, config, replica};

    #[test]
    fn pods_of_a_protected_workload_need_no_report() {
        let mut config = config();
        config.spec.workload =
            serde_json::from_value(json!({"kind": "Deployment", "name": "web"})).unwrap();
        let pods =
            [("protected", names::COPIES), ("unprotected", names::STAMP)].map(|(name, key)| {
                let pod =
                    json!({"metadata": {"name": name, "uid": name, "annotations": {key: "1"}}});
                PodRow::of(&serde_json::from_value(pod).unwrap(), "web")
            });
        let rows = rows(&config, pods.iter(), [].iter(), &BTreeMap::new());
        assert_eq!(rows.len(), 2);
        assert!(
            rows.iter().all(|row| json!(row.state) == row.name),
            "{rows:?}"
        );
    }

    #[test]
    fn a_pod_that_crashes_is_not_shown_as_applied() {
        let crashed = json!([{
            "name": "app", "image": "", "imageID": "", "ready": false, "restartCount": 3,
            "state": {"waiting": {}}, "lastState": {"terminated": {"exitCode": 1}},
        }]);
        let report = ConfigReplicaSpec {
            running_revision: Some(3),
            ..replica("a", ReplicaState::Applied, None).spec
        };
        for (ready, containers, state, message) in [
            (
                "False",
                crashed,
                "unhealthy",
                json!("container app has crashed with exit code 1"),
            ),
            (
                "False",
                json!([]),
                "unhealthy",
                json!("the pod is not ready"),
            ),
            ("True", json!([]), "applied", json!(null)),
        ] {
            let pod = json!({"metadata": {"name": "a", "uid": "a-uid"}, "status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": ready}],
                "containerStatuses": containers,
            }});
            let pod = [PodRow::of(&serde_json::from_value(pod).unwrap(), "web")];
            let rows = rows(
                &config(),
                pod.iter(),
                [&report].into_iter(),
                &BTreeMap::new(),
            );
            assert_eq!(
                json!([rows[0].state, rows[0].message]),
                json!([state, message])
            );
        }
    }

    #[test]
    fn pods_that_need_attention_come_first() {
        let mut config = config();
        config.status.as_mut().unwrap().candidate = Some(candidate());
        let reports = [
            ("applied", ReplicaState::Applied, 3),
            ("canary", ReplicaState::Applied, 4),
            ("ended", ReplicaState::Applied, 1),
            ("outdated", ReplicaState::Applied, 2),
            ("rejected", ReplicaState::Rejected, 3),
            ("stale", ReplicaState::Stale, 3),
        ]
        .map(|(pod, state, running)| ConfigReplicaSpec {
            running_revision: Some(running),
            ..replica(pod, state, None).spec
        });
        let pods = [
            ("ended", "Failed", ""),
            ("pinned", "Running", "2"),
            ("silent", "Running", ""),
        ]
        .map(|(name, phase, pin)| {
            let pod = json!({"status": {"phase": phase}, "metadata": {
                "name": name, "uid": format!("{name}-uid"), "annotations": {names::pin("web"): pin}
            }});
            PodRow::of(&serde_json::from_value(pod).unwrap(), "web")
        });
        let order = |config: &DistributedConfig| {
            let rows = rows(config, pods.iter(), reports.iter(), &BTreeMap::new());
            assert!(
                rows.iter().all(|row| json!(row.state) == row.name),
                "{rows:?}"
            );
            rows.into_iter()
                .map(|row| row.name)
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(
            order(&config),
            "rejected stale outdated canary pinned applied"
        );
        config.spec.selector.get_or_insert_default();
        assert_eq!(
            order(&config),
            "rejected stale outdated silent canary pinned applied"
        );
    }
}
