//! An index of the namespaces, so that choosing a run need not look into each of them.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::{Inner, Lane, MAX_CHANGES_IN_A_ROW, Priority};

#[derive(Default)]
pub(super) struct Turns {
    /// For each [`Priority`], the namespaces with such work: their last run, the earliest time when
    /// any of it is due, and their name.
    pub waiting: [BTreeSet<(u64, Instant, String)>; 2],
    /// The namespaces with a run.
    pub running: BTreeSet<String>,
}

impl Inner {
    /// Changes a namespace's lane, and keeps the index in step. An empty lane is dropped.
    pub(super) fn update<T>(&mut self, namespace: &str, change: impl FnOnce(&mut Lane) -> T) -> T {
        let lane = self.lanes.entry(namespace.to_owned()).or_default();
        let before = places(lane);
        let result = change(lane);
        let after = places(lane);
        let entry = |(last_run, at)| (last_run, at, namespace.to_owned());
        for ((waiting, before), after) in self.turns.waiting.iter_mut().zip(before).zip(after) {
            if let Some(place) = before {
                waiting.remove(&entry(place));
            }
            waiting.extend(after.map(entry));
        }
        if lane.running.is_empty() {
            self.turns.running.remove(namespace);
            if after == [None, None] {
                self.lanes.remove(namespace);
            }
        } else {
            self.turns.running.insert(namespace.to_owned());
        }
        result
    }
}

/// A lane's place for each [`Priority`]. After many changes, its routine work may take their turn.
fn places(lane: &Lane) -> [Option<(u64, Instant)>; 2] {
    let [change, routine] = [Priority::Change, Priority::Routine].map(|priority| {
        let ((at, _), _) = lane.timetables[priority as usize].by_time.first()?;
        Some((lane.last_run, *at))
    });
    let overdue = routine.filter(|_| lane.changes_in_a_row >= MAX_CHANGES_IN_A_ROW);
    [change.into_iter().chain(overdue).min(), routine]
}
