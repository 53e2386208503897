//! What holding a change back needs beyond a single reconcile.

use std::time::Duration;

use quorate_judge::Key;
use tokio::time::Instant;

use super::Store;

/// What has become of a config's layers, by the hashes of their inputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The inputs that are published, and past their bake time.
    pub accepted: Option<String>,
    /// The inputs that were rolled back.
    pub rejected: Option<String>,
    /// The inputs that a rule, a pin or a suspension keeps from the pods.
    pub held: Option<String>,
}

impl Store {
    /// The verdict of a config's last reconcile.
    #[must_use]
    pub fn verdict(&self, key: &Key) -> Verdict {
        self.lock()
            .entries
            .get(key)
            .map_or_default(|entry| entry.verdict.clone())
    }

    /// Records a verdict. A new one triggers the configs that merge this one's layers.
    pub fn set_verdict(&self, key: &Key, verdict: Verdict) {
        let mut inner = self.lock();
        if let Some(entry) = inner
            .live_entry(key)
            .filter(|entry| entry.verdict != verdict)
        {
            entry.verdict = verdict;
            let mut due = inner.referrers_of(key);
            due.retain(|user| {
                let mut all = inner
                    .config(user)
                    .into_iter()
                    .flat_map(|user| user.spec.config_refs());
                all.any(|reference| reference.file.is_none())
            });
            self.trigger(&mut inner, due);
        }
    }

    /// Records whether a config waits for the successor of a source, and returns for how long it
    /// has.
    pub fn awaits_successor(&self, key: &Key, is_waiting: bool) -> Option<Duration> {
        let mut inner = self.lock();
        let since = &mut inner.live_entry(key)?.awaits_successor;
        *since = is_waiting.then(|| since.unwrap_or_else(Instant::now));
        since.map(|since| since.elapsed())
    }

    /// Records which of a config's sources have vanished, and returns for how long these have.
    pub fn vanished_for(&self, key: &Key, sources: &[String]) -> Duration {
        let mut inner = self.lock();
        let Some(entry) = inner.live_entry(key) else {
            return Duration::ZERO;
        };
        entry.vanished.take_if(|(known, _)| known != sources);
        entry
            .vanished
            .get_or_insert_with(|| (sources.to_vec(), Instant::now()))
            .1
            .elapsed()
    }
}
