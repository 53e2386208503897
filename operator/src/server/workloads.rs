//! The gauge that tells the state of each protected workload, by which alerts reach its owner.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_crds::{Account, ChangeOutcome, DistributedConfig, PodVersion, WorkloadState};
use quorate_judge::Key;

type Labels = [(&'static str, String); 5];

/// The protected workloads. All are replaced together, so that none outlives its config.
#[derive(Clone, Debug, Default)]
pub struct Workloads(Arc<Mutex<Vec<Labels>>>);

impl Workloads {
    /// Replaces the configs.
    pub fn set(&self, configs: &[Arc<DistributedConfig>]) {
        let series = configs.iter().filter_map(|config| {
            let (workload, Key { namespace, name }) =
                (config.spec.workload.as_ref()?, Key::of(&**config));
            let state = reported_state(config.status.as_ref()?.account.as_ref()?);
            Some([
                ("namespace", namespace),
                ("name", name),
                ("kind", format!("{:?}", workload.kind)),
                ("workload", workload.name.clone()),
                ("state", state.to_string()),
            ])
        });
        *self.0.lock() = series.collect();
    }
}

impl Collector for Workloads {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "1 for the state of each protected workload";
        let mut family =
            encoder.encode_descriptor("workload_state", help, None, MetricType::Gauge)?;
        for labels in self.0.lock().iter() {
            ConstGauge::new(1_i64).encode(family.encode_family(labels)?)?;
        }
        Ok(())
    }
}

/// Only an outage pages. A stopped change must not hide one, and a failed change is none while it
/// gets no traffic and all wanted pods serve without it. A restart is none while it takes its usual
/// course, so that the account asks nothing of a person.
fn reported_state(account: &Account) -> WorkloadState {
    use WorkloadState::{Failing, Halted, Held, RollingOut, TakenBack, Trying};
    let has_failed_change = account
        .change
        .as_ref()
        .is_some_and(|change| change.outcome == ChangeOutcome::Failed);
    let old_pods_suffice = account.ready_pods() >= account.desired
        && account
            .pods
            .iter()
            .all(|group| !group.ready || group.version == PodVersion::Old);
    let most_are_down = account.ready_pods() * 2 < account.desired;
    match account.state {
        Failing if has_failed_change && old_pods_suffice => Halted,
        Halted | Held | TakenBack if most_are_down => Failing,
        Trying | RollingOut if most_are_down && account.required_step().is_some() => Failing,
        state => state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_halt_in_an_outage_counts_as_failing() {
        let state = |name: &str| {
            let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../cli/tests/states");
            let text = std::fs::read(format!("{folder}/{name}.json")).unwrap();
            reported_state(&serde_json::from_slice(&text).unwrap())
        };
        assert_eq!(state("halted"), WorkloadState::Halted);
        assert_eq!(state("halted-in-an-outage"), WorkloadState::Failing);
    }

    #[test]
    fn a_trial_pages_if_its_outage_is_no_ordinary_restart() {
        let state = |desired, next: Option<&str>| {
            let since =
                k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(jiff::Timestamp::UNIX_EPOCH);
            reported_state(&Account {
                desired,
                next: next.map(Into::into),
                ..Account::new(WorkloadState::Trying, since)
            })
        };
        assert_eq!(state(1, Some("read the log")), WorkloadState::Failing);
        assert_eq!(state(1, None), WorkloadState::Trying);
        assert_eq!(state(0, Some("read the log")), WorkloadState::Trying);
    }

    #[test]
    fn a_failed_change_pages_only_if_it_costs_pods() {
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../cli/tests/states/halted.json"
        );
        let mut account: Account = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
        account.state = WorkloadState::Failing;
        account.change.as_mut().unwrap().outcome = ChangeOutcome::Failed;
        account.desired = account.ready_pods();
        assert_eq!(reported_state(&account), WorkloadState::Halted);
        account.desired += 1;
        assert_eq!(reported_state(&account), WorkloadState::Failing);
    }
}
