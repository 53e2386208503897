//! Finds the holders of locks that have stopped renewing (docs/adr/071-silent-holders.md).

use std::{collections::BTreeMap, time::Duration};

use quorate_coordination::{LockState, lock::Heartbeat};
use quorate_judge::Key;
use tokio::time::Instant;

/// The silence after which a holder is removed, in TTLs. Clients that wait do it after one.
pub(super) const SILENT_TTLS: u32 = 2;

/// The delay until a holder that is still there is due again.
const RETRY: Duration = Duration::from_secs(60);

/// When each heartbeat is overdue, by Lease.
#[derive(Default)]
pub(super) struct Silence(BTreeMap<Key, BTreeMap<Heartbeat, Instant>>);

impl Silence {
    /// Records the holders of a lock. Those of other programs, such as client-go, are left alone.
    pub(super) fn observe(&mut self, lease: &Key, state: &LockState, now: Instant) {
        let known = self.0.remove(lease).unwrap_or_default();
        let holders: BTreeMap<_, _> = state
            .heartbeats()
            .filter(|(heartbeat, _)| matches!(heartbeat, Heartbeat::Claim(..)))
            .filter_map(|(heartbeat, ttl)| {
                let new = now.checked_add(ttl.saturating_mul(SILENT_TTLS));
                let due = known.get(&heartbeat).copied().or(new)?;
                Some((heartbeat, due))
            })
            .collect();
        if !holders.is_empty() {
            self.0.insert(lease.clone(), holders);
        }
    }

    pub(super) fn forget(&mut self, lease: &Key) {
        self.0.remove(lease);
    }

    /// Returns the overdue heartbeats of each Lease that has some.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<(Key, Vec<Heartbeat>)> {
        let mut all = Vec::new();
        for (lease, holders) in &mut self.0 {
            let mut overdue = Vec::new();
            for (heartbeat, due) in holders.iter_mut().filter(|(_, due)| **due <= now) {
                *due = now + RETRY;
                overdue.push(heartbeat.clone());
            }
            if !overdue.is_empty() {
                all.push((lease.clone(), overdue));
            }
        }
        all
    }
}
