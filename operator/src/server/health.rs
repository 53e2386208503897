//! The operator's liveness and readiness.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The main loop counts as stuck after this time without an iteration.
const STUCK: Duration = Duration::from_secs(60);

/// The state behind `/livez` and `/readyz`.
pub struct Health {
    watches: Mutex<BTreeMap<String, Option<Problem>>>,
    last_turn: Mutex<Instant>,
}

#[derive(Clone, PartialEq, Eq)]
struct Problem {
    reason: String,
    is_tolerated: bool,
}

impl Problem {
    fn new(reason: &str) -> Self {
        Self {
            reason: reason.to_owned(),
            is_tolerated: false,
        }
    }
}

impl Health {
    /// Begins as not ready, until [`Health::set_up`] was called for each of these watches.
    #[must_use]
    pub fn new(watches: impl IntoIterator<Item = String>) -> Self {
        let watches = watches
            .into_iter()
            .map(|name| (name, Some(Problem::new("its first list is not complete"))))
            .collect();
        Self {
            watches: Mutex::new(watches),
            last_turn: Mutex::new(Instant::now()),
        }
    }

    /// Records that a watch is complete and up. Returns whether that is a change.
    pub fn set_up(&self, watch: &str) -> bool {
        self.set(watch, None)
    }

    /// Records that a watch is down. Returns whether that is a change.
    pub fn set_down(&self, watch: &str, reason: &str) -> bool {
        self.set(watch, Some(Problem::new(reason)))
    }

    /// Records that a watch is forbidden in one served namespace. A deleted namespace takes the
    /// operator's Role with it, so the operator stays ready. Returns whether that is a change.
    pub fn set_locked_out(&self, watch: &str, reason: &str) -> bool {
        let problem = Problem {
            reason: format!(
                "{reason}; if the namespace was deleted, remove it from operator.namespaces"
            ),
            is_tolerated: true,
        };
        self.set(watch, Some(problem))
    }

    fn set(&self, watch: &str, problem: Option<Problem>) -> bool {
        let previous = self
            .watches
            .lock()
            .insert(watch.to_owned(), problem.clone());
        previous != Some(problem)
    }

    /// Records an iteration of the main loop.
    pub fn record_turn(&self) {
        *self.last_turn.lock() = Instant::now();
    }

    /// Whether the main loop is running. An unreachable API server does not affect it.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.last_turn.lock().elapsed() < STUCK
    }

    /// Whether all watches are up, but for those that are locked out of their namespace.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let watches = self.watches.lock();
        (watches.values().flatten()).all(|problem| problem.is_tolerated)
    }

    /// The watches that are down and why, one line each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let watches = self.watches.lock();
        watches
            .iter()
            .filter_map(|(name, problem)| Some(format!("{name}: {}", problem.as_ref()?.reason)))
            .collect()
    }
}
