//! Collects, writes and reads histories. Their format is that of the simulator.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use quorate_coordination::{Boottime, Clock};
use quorate_testing::history::{Entry, Event};

/// A note that checks and reports read. Its text is `MARK: SUBJECT`.
#[derive(Clone, Copy, Debug)]
pub enum Mark {
    /// A fault begins.
    Fault,
    /// etcd returns to a backup. All its objects are recorded again.
    Restored,
    /// All faults have ended.
    Healed,
    /// `CLIENT TASK` must make progress.
    Expected,
    /// `CLIENT TASK` has completed an operation.
    Done,
    /// A liveness check passes for the first time since the faults.
    Recovered,
    /// A program has ended without a reason.
    Crashed,
}

impl Mark {
    pub fn note(self, subject: impl std::fmt::Display) -> Event {
        Event::Note(format!("{self:?}: {subject}"))
    }

    /// Returns the time and subject of each such note.
    pub fn find(self, history: &[Entry]) -> impl Iterator<Item = (Duration, &str)> {
        let prefix = format!("{self:?}: ");
        history.iter().filter_map(move |entry| match &entry.event {
            Event::Note(text) => Some((entry.at, text.strip_prefix(&prefix)?)),
            _ => None,
        })
    }

    pub fn time(self, history: &[Entry]) -> Option<Duration> {
        self.find(history).next().map(|(at, _)| at)
    }
}

/// Returns an entry by the clock that all processes share. No fault changes that clock.
pub fn now(event: Event) -> Entry {
    Entry {
        at: Boottime.now(),
        event,
    }
}

/// The history of a running round.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<Vec<Entry>>>);

impl History {
    pub fn add(&self, entry: Entry) {
        self.0.lock().push(entry);
    }

    pub fn record(&self, event: Event) {
        self.add(now(event));
    }

    /// Returns the events before a time, and all versions, since those are recorded late.
    pub fn before(&self, time: Duration) -> Vec<Entry> {
        let mut entries = self.0.lock().clone();
        entries.retain(|entry| entry.at < time || matches!(entry.event, Event::Stored { .. }));
        entries
    }
}

pub fn path(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.jsonl"))
}

/// Writes a history whole or not at all, so that an interrupted run repeats the round.
pub fn write(path: &Path, history: &[Entry]) -> Result<()> {
    let lines = history
        .iter()
        .map(|entry| Ok(serde_json::to_string(entry)? + "\n"));
    let partial = path.with_extension("partial");
    fs::write(&partial, lines.collect::<Result<String>>()?)?;
    Ok(fs::rename(partial, path)?)
}

pub fn read(path: &Path) -> Result<Vec<Entry>> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let entries = serde_json::Deserializer::from_str(&text).into_iter();
    entries
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is not a history", path.display()))
}
