//! Holds whether the metrics of a config's pods have a counter of requests.

use std::time::Duration;

use quorate_judge::Key;
use tokio::time::Instant;

use super::Store;

/// The time between two looks at metrics without a counter. A counter often appears only with the
/// first request.
const PAUSE: Duration = Duration::from_secs(30);

/// What a look at the metrics was about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CounterLook {
    /// The generation of the config.
    pub generation: Option<i64>,
    /// The digest of the pod's spec.
    pub spec: Option<String>,
}

/// The last look of a config.
pub(super) struct Counters {
    look: CounterLook,
    began: Instant,
    /// Whether it has found a counter; `None` while no pod has answered.
    found: Option<bool>,
}

impl Store {
    /// Returns whether a look is due, and records that it begins.
    #[must_use]
    pub fn begin_counter_look(&self, key: &Key, look: CounterLook) -> bool {
        let mut inner = self.lock();
        let Some(entry) = inner.live_entry(key) else {
            return false;
        };
        let last = entry.counters.as_deref();
        let is_settled = last.is_some_and(|last| {
            last.look == look && (last.found == Some(true) || last.began.elapsed() < PAUSE)
        });
        if !is_settled {
            entry.counters = Some(Box::new(Counters {
                look,
                began: Instant::now(),
                found: last.and_then(|last| last.found).filter(|found| !found),
            }));
        }
        !is_settled
    }

    /// Records the result of a look, and triggers a run if the status must change.
    pub fn end_counter_look(&self, key: &Key, found: Option<bool>) {
        let mut inner = self.lock();
        let last = inner
            .live_entry(key)
            .and_then(|entry| entry.counters.as_mut());
        if let Some(last) = last.filter(|_| found.is_some()) {
            let lacked = last.found == Some(false);
            last.found = found;
            if lacked != (found == Some(false)) {
                self.queue.add(key.clone());
            }
        }
    }

    /// Whether the last answer of a pod had no counter.
    #[must_use]
    pub fn lacks_counter(&self, key: &Key) -> bool {
        let inner = self.lock();
        let last = inner
            .entries
            .get(key)
            .and_then(|entry| entry.counters.as_ref());
        last.is_some_and(|last| last.found == Some(false))
    }
}
