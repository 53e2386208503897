//! The gauge that tells the state of each protected workload, by which alerts reach its owner.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_crds::{Account, DistributedConfig, WorkloadState};

use crate::Key;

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

/// A stopped change must not hide an outage, whose alert is the more urgent one.
fn reported_state(account: &Account) -> WorkloadState {
    use WorkloadState::{Failing, Halted, Held, TakenBack};
    match account.state {
        Halted | Held | TakenBack if account.ready_pods() * 2 < account.desired => Failing,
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
}
