//! Remembers failed runs, and paces the writes of a config's status.

use std::time::Duration;

use quorate_crds::DistributedConfig;
use quorate_judge::Key;
use tokio::time::Instant;

use super::Store;

/// The shortest interval between two writes of a config's status.
pub const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// How often conflicts double that interval: up to 32 s.
const MAX_DOUBLINGS: u32 = 7;

/// The runs of a config that failed in a row.
#[derive(Clone, Copy, Debug)]
pub struct Failures {
    /// When the first of them began.
    pub since: Instant,
    /// Their number.
    pub count: u32,
}

/// The last attempts to write a config's status.
#[derive(Default)]
pub(super) struct StatusPace {
    last: Option<Instant>,
    conflicts: u32,
}

/// Whether the status reports a failed run of the current generation.
#[must_use]
pub fn shows_failure(config: &DistributedConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|c| {
        c.type_ == "Ready"
            && c.status == "Unknown"
            && c.observed_generation == config.metadata.generation
    })
}

impl Store {
    /// The failures since the last complete run.
    #[must_use]
    pub fn failures(&self, key: &Key) -> Option<Failures> {
        self.lock().live_entry(key)?.failures
    }

    /// Records that the run that began at this time has failed, or is overdue.
    pub fn run_failed(&self, key: &Key, began: Instant) {
        if let Some(entry) = self.lock().live_entry(key) {
            let failures = entry.failures.get_or_insert(Failures {
                since: began,
                count: 0,
            });
            failures.count = failures.count.saturating_add(1);
        }
    }

    /// Records a complete run.
    pub fn run_completed(&self, key: &Key) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.failures = None;
        }
    }

    /// How long to wait before the config's status may be written. Zero permits one write now.
    #[must_use]
    pub fn status_wait(&self, key: &Key) -> Duration {
        let (mut inner, now) = (self.lock(), Instant::now());
        let Some(pace) = inner.live_entry(key).map(|entry| &mut entry.status_pace) else {
            return Duration::ZERO;
        };
        // A single conflict is normal.
        let doublings = pace.conflicts.saturating_sub(1).min(MAX_DOUBLINGS);
        let interval = STATUS_INTERVAL * (1 << doublings);
        let wait = pace
            .last
            .map_or(Duration::ZERO, |last| interval.saturating_sub(now - last));
        if wait.is_zero() {
            pace.last = Some(now);
        }
        wait
    }

    /// The time since the last write of a config's status.
    #[must_use]
    pub fn status_age(&self, key: &Key) -> Option<Duration> {
        Some(self.lock().live_entry(key)?.status_pace.last?.elapsed())
    }

    /// Records whether a status write met a conflict. Conflicts in a row make the waits longer.
    pub fn status_attempted(&self, key: &Key, is_conflict: bool) {
        if let Some(entry) = self.lock().live_entry(key) {
            let conflicts = &mut entry.status_pace.conflicts;
            *conflicts = if is_conflict {
                conflicts.saturating_add(1)
            } else {
                0
            };
        }
    }
}
