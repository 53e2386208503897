//! Makes the store of a former leader that of a standby. What the watches feed stays, since they go
//! on. What runs have learnt is dropped, since another leader may change all of it.

use std::time::Duration;

use super::{ConfigEntry, Priority, Store, peers::Peers};

impl Store {
    /// Forgets the work of this operator's leadership, and makes all configs due for the next one.
    /// Call it when no run is left.
    pub fn stand_down(&self) {
        self.queue.stand_down();
        self.access_listed.reset();
        self.protections.forget_workloads();
        self.shortfalls.clear();
        let inner = &mut *self.lock();
        inner.peers = Peers::default();
        inner.access_watches.clear();
        inner.deliveries.clear();
        for (key, entry) in &mut inner.entries {
            let old = std::mem::take(&mut **entry);
            **entry = ConfigEntry {
                config: old.config,
                weight: old.weight,
                withheld: old.withheld,
                references: old.references,
                unarchived: old.unarchived,
                replicas: old.replicas,
                listings: old.listings,
                reported_at: old.reported_at,
                ..ConfigEntry::default()
            };
            if let Some(config) = &entry.config {
                inner.peers.expect(key, config);
            }
            if entry.config.is_some() || entry.withheld.is_some() {
                self.queue
                    .schedule(key.clone(), Duration::ZERO, Priority::Routine);
            }
        }
    }
}
