//! The answers of `/livez` and `/readyz`, and the freshness of each config.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_coordination::Clock;
use quorate_crds::Freshness;
use tokio::{sync::Notify, time::Instant};

use crate::head::freshness::{FreshnessTracker, Stale};

/// A watch loop that made no progress for this long is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(120);

struct ConfigHealth {
    last_progress: Instant,
    revision: Option<i64>,
    problem: Option<String>,
    freshness: FreshnessTracker,
}

/// The health of each config.
pub struct Health {
    clock: Arc<dyn Clock>,
    configs: Mutex<BTreeMap<String, ConfigHealth>>,
    changed: Notify,
}

impl Health {
    /// Tracks these configs.
    #[must_use]
    pub fn new(configs: &[String], clock: Arc<dyn Clock>) -> Self {
        let freshness = FreshnessTracker::new(clock.now(), Freshness::default());
        let health = || ConfigHealth {
            last_progress: Instant::now(),
            revision: None,
            problem: None,
            freshness: freshness.clone(),
        };
        let configs = configs
            .iter()
            .map(|config| (config.clone(), health()))
            .collect();
        Self {
            clock,
            configs: Mutex::new(configs),
            changed: Notify::new(),
        }
    }

    /// Records that the config's watch loop makes progress.
    pub fn record_progress(&self, config: &str) {
        self.update(config, |health| health.last_progress = Instant::now());
    }

    /// Sets the revision of the config's files.
    pub fn set_revision(&self, config: &str, revision: i64) {
        self.update(config, |health| health.revision = Some(revision));
    }

    /// Sets what keeps the config from being up to date; `None` when nothing does. Returns whether
    /// that changed.
    pub fn set_problem(&self, config: &str, problem: Option<String>) -> bool {
        let changed = self.update(config, |health| {
            let changed = health.problem != problem;
            health.problem = problem;
            changed
        });
        changed.unwrap_or_default()
    }

    /// Records the success of a quorum read of the config's head that was sent at `sent`.
    pub fn confirm(&self, config: &str, sent: Duration) {
        self.update(config, |health| health.freshness.confirm(sent));
    }

    /// Sets the config's `spec.freshness`.
    pub fn set_freshness(&self, config: &str, freshness: Freshness) {
        self.update(config, |health| health.freshness.set_freshness(freshness));
    }

    /// The time by which freshness is measured.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.clock.now()
    }

    /// The time between two quorum reads of the config's head.
    #[must_use]
    pub fn read_interval(&self, config: &str) -> Duration {
        self.update(config, |health| health.freshness.read_interval())
            .unwrap_or(STUCK_AFTER)
    }

    /// Returns how long the config stays fresh.
    ///
    /// # Errors
    /// When it is stale.
    pub fn fresh_for(&self, config: &str) -> Result<Duration, Stale> {
        let now = self.now();
        self.update(config, |health| health.freshness.remaining(now))
            .unwrap_or(Ok(STUCK_AFTER))
    }

    /// The time since the config's head was last confirmed.
    #[must_use]
    pub fn age(&self, config: &str) -> Option<Duration> {
        let now = self.now();
        self.update(config, |health| health.freshness.age(now))
    }

    /// What keeps the config from being up to date.
    #[must_use]
    pub fn problem(&self, config: &str) -> Option<String> {
        self.update(config, |health| health.problem.clone())
            .flatten()
    }

    /// Each config's age, and whether it is stale.
    #[must_use]
    pub fn ages(&self) -> Vec<(String, Duration, bool)> {
        let now = self.now();
        let age = |(config, health): (&String, &ConfigHealth)| {
            (
                config.clone(),
                health.freshness.age(now),
                health.freshness.remaining(now).is_err(),
            )
        };
        self.configs.lock().iter().map(age).collect()
    }

    /// The configs whose watch loops are stuck. An unreachable API server does not block a loop.
    #[must_use]
    pub fn stuck(&self) -> Vec<String> {
        self.configs
            .lock()
            .iter()
            .filter(|(_, health)| health.last_progress.elapsed() > STUCK_AFTER)
            .map(|(config, _)| config.clone())
            .collect()
    }

    /// The configs that make the pod unready, each with the reason: their files are missing or too
    /// old.
    #[must_use]
    pub fn unready(&self) -> Vec<String> {
        let now = self.now();
        let describe = |(config, health): (&String, &ConfigHealth)| {
            let reason = match (health.revision, &health.problem) {
                (None, Some(problem)) => problem.clone(),
                (None, None) => "its published Secret is being read for the first time".into(),
                (Some(_), _) => health.freshness.unready_reason(now)?,
            };
            Some(format!("{config}: {reason}"))
        };
        self.configs.lock().iter().filter_map(describe).collect()
    }

    /// Waits until no config makes the pod unready. Only one task may wait.
    pub async fn until_ready(&self) {
        while !self.unready().is_empty() {
            self.changed.notified().await;
        }
    }

    fn update<T>(&self, config: &str, change: impl FnOnce(&mut ConfigHealth) -> T) -> Option<T> {
        let result = self.configs.lock().get_mut(config).map(change);
        self.changed.notify_one();
        result
    }
}
