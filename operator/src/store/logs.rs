//! Holds what the logs of a config's pods have shown.

use std::time::Duration;

use jiff::Timestamp;
use quorate_judge::{
    Key,
    observed::logs::{Logs, OldLogs, TrialLogs},
};
use quorate_logs::Quotes;

use super::Store;
use crate::logs::{Readings, Shown};

/// How long the counts of logs are kept when nothing reads them any more.
const READINGS_AGE: Duration = Duration::from_secs(90);

/// The logs of a config that has had a trial.
#[derive(Default)]
pub(super) struct KnownLogs {
    trial: Option<TrialLogs>,
    old: Option<OldLogs>,
    /// The lines that have stopped the change of that trial.
    quotes: Option<Quotes>,
    readings: Readings,
    /// Whether a task has taken the readings.
    is_reading: bool,
}

impl Store {
    /// What the logs have shown. The right to read them comes with that to restart workloads.
    #[must_use]
    pub fn logs(&self, key: &Key) -> Logs {
        let inner = self.lock();
        let known = inner
            .entries
            .get(key)
            .and_then(|entry| entry.logs.as_deref());
        Logs {
            are_readable: inner.workloads.are_watched,
            trial: known.and_then(|known| known.trial.clone()),
            old: known.and_then(|known| known.old.clone()),
        }
    }

    /// The lines that have stopped the change of the last trial. They are not redacted yet.
    #[must_use]
    pub fn log_quotes(&self, key: &Key) -> Option<Quotes> {
        self.lock().entries.get(key)?.logs.as_ref()?.quotes.clone()
    }

    /// Hands the readings to a task, unless another has them.
    #[must_use]
    pub fn begin_log_reads(&self, key: &Key) -> Option<Readings> {
        let mut inner = self.lock();
        let known = inner.live_entry(key)?.logs.get_or_insert_default();
        let is_free = !std::mem::replace(&mut known.is_reading, true);
        is_free.then(|| std::mem::take(&mut known.readings))
    }

    /// Takes the readings back, and triggers a run if they have news.
    pub fn end_log_reads(&self, key: &Key, readings: Readings, shown: Shown, began: Timestamp) {
        let mut inner = self.lock();
        let Some(known) = inner.live_entry(key).and_then(|entry| entry.logs.as_mut()) else {
            return;
        };
        (known.readings, known.is_reading) = (readings, false);
        let has_news = match shown {
            Shown::Trial(topic, outcome, quotes) => {
                let trial = TrialLogs::after(known.trial.take(), topic, outcome, began);
                let has_news = trial.since == began;
                if has_news {
                    known.quotes = quotes;
                }
                known.trial = Some(trial);
                has_news
            }
            Shown::Old(old) => {
                let old = old.continuing(known.old.as_ref());
                let old = known.old.insert(old);
                old.is_outage_over || !old.lines.is_empty() || old.restless().next().is_some()
            }
        };
        if has_news {
            self.queue.add(key.clone());
        }
    }

    /// Frees the counts of logs that are no longer read.
    pub fn drop_idle_readings(&self, key: &Key, now: Timestamp) {
        let mut inner = self.lock();
        let Some(known) = inner.live_entry(key).and_then(|entry| entry.logs.as_mut()) else {
            return;
        };
        let of_trial = known.trial.as_ref().map(|trial| trial.read_at);
        let read_at = of_trial.max(known.old.as_ref().map(|old| old.read_at));
        if read_at.is_some_and(|at| now.duration_since(at).unsigned_abs() > READINGS_AGE) {
            known.readings = Readings::default();
        }
    }
}
