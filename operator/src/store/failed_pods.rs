//! Remembers the pods that a watch has seen fail. A StatefulSet or DaemonSet deletes such a pod at
//! once, so no list would show it.

use std::{collections::VecDeque, time::Duration};

use jiff::Timestamp;
use quorate_judge::{Key, observed::Pod};
use tokio::time::Instant;

use super::Store;

/// How long a pod is remembered.
const MEMORY: Duration = Duration::from_mins(1);

/// How many pods of a workload are remembered.
const MAX_PODS: usize = 8;

/// The pods, the oldest first, each with the time at which it was seen.
#[derive(Default)]
pub(super) struct FailedPods(VecDeque<(Instant, Pod)>);

impl FailedPods {
    fn remember(&mut self, pod: Pod) {
        self.0.retain(|(_, known)| known.uid != pod.uid);
        if self.0.len() == MAX_PODS {
            self.0.pop_front();
        }
        self.0.push_back((Instant::now(), pod));
    }

    /// Adds the pods that a list lacks.
    pub(super) fn complete(&mut self, listed: &mut Vec<Pod>) {
        self.0.retain(|(seen_at, _)| seen_at.elapsed() < MEMORY);
        for (_, failed) in &self.0 {
            if listed.iter().all(|pod| pod.uid != failed.uid) {
                let mut pod = failed.clone();
                pod.health.listed_at = Timestamp::now().as_second();
                listed.push(pod);
            }
        }
    }
}

impl Store {
    /// Records that a pod of a protected workload has ended for good, by its own fault.
    pub fn pod_failed(&self, key: &Key, pod: Pod) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.failed_pods.remember(pod);
        }
    }
}
