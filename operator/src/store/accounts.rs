//! Holds an account until the status shows it. The status may not be written before the next run,
//! which must not lose an outcome.

use std::sync::Arc;

use quorate_crds::{Account, DistributedConfig};
use quorate_judge::Key;

use super::{ConfigEntry, Store};

impl Store {
    /// The last account of a config, by this operator or by the one before it.
    #[must_use]
    pub fn account(&self, key: &Key) -> Option<Arc<Account>> {
        let inner = self.lock();
        let entry = inner.entries.get(key)?;
        let shown = || Some(Arc::new(shown(entry.config.as_ref()?)?.clone()));
        entry.unshown_account.clone().or_else(shown)
    }

    /// Records the account of a run.
    pub fn keep_account(&self, config: &DistributedConfig, account: &Account) {
        if let Some(entry) = self.lock().live_entry(&Key::of(config))
            && let Some(known) = entry.config.as_ref()
            && known.metadata.uid == config.metadata.uid
        {
            entry.unshown_account = (shown(known) != Some(account)).then(|| account.clone().into());
        }
    }

    /// Makes the protected workloads due whose accounts describe this config.
    pub fn tell_readers(&self, config: &Key) {
        for reader in self.protections.readers_of(config) {
            self.queue.add(reader);
        }
    }
}

impl ConfigEntry {
    /// Drops the account if this version of the config shows it, or is another config.
    pub(super) fn forget_account(&mut self, new: &DistributedConfig) {
        let is_other =
            (self.config.as_ref()).is_none_or(|old| old.metadata.uid != new.metadata.uid);
        (self.unshown_account).take_if(|account| is_other || shown(new) == Some(account));
    }
}

fn shown(config: &DistributedConfig) -> Option<&Account> {
    config.status.as_ref()?.account.as_deref()
}

/// Frees the spare room that parsing has left in the lists of an account.
pub(super) fn compact(account: &mut Account) {
    account.pods.shrink_to_fit();
    account.history.shrink_to_fit();
    for change in account.change.iter_mut().chain(&mut account.history) {
        change.sources.shrink_to_fit();
        (change.sources.iter_mut()).for_each(|source| source.keys.shrink_to_fit());
    }
}
