//! When a config runs again after a failed run. Pure.
//!
//! Each config backs off by itself. During an outage, one of them retries often, and finds the
//! return of the API server for all others (docs/design/scale.md#outages).

use std::{
    collections::{BTreeSet, HashMap},
    mem,
    time::Duration,
};

use quorate_client::Backoff;
use quorate_judge::Key;

/// The limits of the first and of the longest delay.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(30));

/// The configs whose last run failed.
#[derive(Default)]
pub struct Retries {
    backoffs: HashMap<Key, Backoff>,
    /// Those that got no response.
    in_outage: BTreeSet<Key>,
    /// The latest of them, which retries often. An earlier one may hang for a reason of its own.
    probe: Option<Key>,
}

impl Retries {
    /// Returns the delay after a failed run.
    pub fn failed(&mut self, key: &Key, is_outage: bool) -> Duration {
        if is_outage && self.in_outage.insert(key.clone()) {
            self.probe = Some(key.clone());
        }
        let backoff = self.backoffs.entry(key.clone());
        backoff
            .or_insert_with(|| Backoff::new(BACKOFF.0, BACKOFF.1, &key.to_string()))
            .after_error(is_outage && self.probe.as_ref() == Some(key))
    }

    /// Returns whether the last run of a config got no response.
    pub fn is_in_outage(&self, key: &Key) -> bool {
        self.in_outage.contains(key)
    }

    /// Records a run that met no outage. Returns the configs that are due because one has ended.
    pub fn responded(&mut self, key: &Key) -> BTreeSet<Key> {
        // The run of any other config may have needed no call.
        if self.in_outage.remove(key) {
            mem::take(&mut self.in_outage)
        } else {
            BTreeSet::new()
        }
    }

    /// Forgets the failures of a config.
    pub fn succeeded(&mut self, key: &Key) {
        self.backoffs.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> Key {
        Key {
            namespace: "shop".into(),
            name: name.into(),
        }
    }

    #[test]
    fn one_config_finds_the_end_of_an_outage() {
        let (mut retries, keys) = (Retries::default(), ["a", "b", "c"].map(key));
        let mut waited = [Duration::ZERO; 3];
        for _ in 0..30 {
            for (key, waited) in keys.iter().zip(&mut waited) {
                *waited += retries.failed(key, true);
            }
        }
        assert_eq!(waited.map(|time| time.as_secs() > 30), [true, true, false]);
        assert!(retries.responded(&key("other")).is_empty());
        assert_eq!(retries.responded(&keys[2]), [key("a"), key("b")].into());
        assert!(retries.responded(&keys[1]).is_empty());
    }

    #[test]
    fn a_config_that_is_rejected_backs_off() {
        let (mut retries, key) = (Retries::default(), key("a"));
        let waited: Duration = (0..30).map(|_| retries.failed(&key, false)).sum();
        assert!(waited.as_secs() > 120, "{waited:?}");
    }
}
