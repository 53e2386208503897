//! Puts all that is known of a config's pods into one table. Does not call the API server.

use std::collections::BTreeMap;

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::facts::{PodRow, PodTable, Runs},
    observed::{HeadSnapshot, Pod, ReplicaReport, health::Lifetime},
};

use super::{fixed_content, jobs, past, starting_pods};
use crate::store::{Store, protections::Protection};

/// The table, whose parts have yet to be assigned. `reports` has the reports by pod uid.
pub(super) fn of(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    protection: &Protection,
    reports: &BTreeMap<String, ReplicaReport>,
) -> PodTable {
    let workload = protection.workload.as_deref();
    let knows_workload = workload.is_some() == config.spec.workload.is_some();
    let row = |mut pod: Pod| {
        let report = reports.get(&pod.uid);
        let runs = if pod.health.lifetime == Lifetime::Failed {
            past::before_failure(&mut pod, report, snapshot, workload)?
        } else if pod.health.origin.is_none() {
            follows(&pod, report, config, snapshot).then_some(Runs::Files)?
        } else if knows_workload {
            fixed_content::runs(&pod, snapshot, protection)?
        } else {
            return None;
        };
        Some(PodRow::new(pod, runs))
    };
    let listed = store.pods(&Key::of(config)).into_iter();
    let mut table = PodTable {
        rows: listed.filter_map(row).collect(),
        whole_jobs: store.whole_jobs(&Key::of(config)),
    };
    for job in jobs::known(store, config) {
        let row = table.row_of(&job.uid, &job.name);
        row.job = Some(job);
    }
    for template in store.starting_pods.templates(config) {
        let row = table.row_of(&template.pod, &template.name);
        row.starts_from = Some(template);
    }
    for pod in starting_pods::without_access(store, config) {
        table.row_of(&pod.uid, &pod.name).access = Some(pod.wait);
    }
    table
}

/// Whether a listed pod counts as following the published Secret. One that has done its work counts
/// only for the candidate that it has tried.
fn follows(
    pod: &Pod,
    report: Option<&ReplicaReport>,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> bool {
    if pod.health.lifetime != Lifetime::Succeeded {
        return report.is_some() || config.spec.selector.is_some();
    }
    let both = snapshot.active_rollout().zip(report);
    both.is_some_and(|(active, report)| {
        active.mode.step().is_some() && report.refers_to(&active.proposal)
    })
}
