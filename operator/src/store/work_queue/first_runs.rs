//! The first runs: those that were due when the operator began to lead, or a namespace opened.

use quorate_judge::Key;
use tokio::time::Instant;

use super::{Due, Inner, Priority, ROUTINE_SLOT_TIME, WorkQueue};

impl WorkQueue {
    /// Holds back the routine first runs of a namespace (`None` is all).
    pub(crate) fn hold_first_runs(&self, namespace: Option<&str>) {
        self.inner.lock().held.push(namespace.map(str::to_owned));
    }

    /// Lets them begin.
    pub(crate) fn release_first_runs(&self, namespace: Option<&str>) {
        self.inner
            .lock()
            .held
            .retain(|held| held.as_deref() != namespace);
        self.changed.notify_one();
    }

    /// Whether a config waits for its first run.
    pub(crate) fn awaits_first_run(&self, key: &Key) -> bool {
        let inner = self.inner.lock();
        inner.lanes.get(&key.namespace).is_some_and(|lane| {
            let due = lane.timetables[Priority::Routine as usize]
                .by_name
                .get(&key.name);
            due.is_some_and(|due| inner.is_first(due)) && !lane.running.contains_key(&key.name)
        })
    }

    /// Moves the first run of a config before the other routine ones. Changes still go before it.
    pub(crate) fn lead_first_runs(&self, key: &Key) {
        self.inner.lock().update(&key.namespace, |lane| {
            let routine = &mut lane.timetables[Priority::Routine as usize];
            if let Some(&((earliest, _), _)) = routine.by_time.first() {
                routine.remove(&key.name);
                routine.by_name.insert(key.name.clone(), (earliest, 0));
                routine.by_time.insert(((earliest, 0), key.name.clone()));
            }
        });
    }

    /// Whether any config of an open namespace does.
    pub(crate) fn has_first_runs(&self) -> bool {
        let inner = self.inner.lock();
        inner.lanes.iter().any(|(namespace, lane)| {
            let next = lane.timetables[Priority::Routine as usize].by_time.first();
            next.is_some_and(|(due, _)| inner.is_first(due)) && inner.is_open(namespace)
        })
    }

    /// Waits while first runs follow each other closely. Those that hang delay nobody.
    pub async fn after_first_runs(&self) {
        loop {
            let last = self.inner.lock().last_first_run;
            match last.map(|last| last + ROUTINE_SLOT_TIME) {
                Some(end) if end > Instant::now() => tokio::time::sleep_until(end).await,
                _ => return,
            }
        }
    }
}

impl Inner {
    fn is_first(&self, (at, _): &Due) -> bool {
        !self.is_served || Some(*at) <= self.began
    }

    /// If a namespace's first runs are held back, returns the time by which they were due.
    pub(super) fn held_up_to(&self, namespace: &str) -> Option<Instant> {
        let mut held = self.held.iter();
        self.began
            .filter(|_| held.any(|scope| scope.as_deref().is_none_or(|held| held == namespace)))
    }
}
