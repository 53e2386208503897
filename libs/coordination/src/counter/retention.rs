//! Bounds the number of entries in an object: old entries make room for new ones.
//!
//! Ages depend on the wall clocks of the writers, which may be wrong. So removing an entry too
//! early must be safe.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;

/// How many entries an object keeps, and for how long.
pub(super) struct Retention {
    /// The most entries.
    pub limit: usize,
    /// Older entries are always removed.
    pub max_age: Duration,
    /// Without room, the oldest entry is removed if it is at least this old.
    pub min_age: Duration,
}

impl Retention {
    /// Makes room for one more entry. Returns whether there is room.
    pub fn make_room<E>(
        &self,
        entries: &mut BTreeMap<String, E>,
        now: Timestamp,
        at: impl Fn(&E) -> Timestamp,
    ) -> bool {
        // An entry with a time in the future counts as new.
        let age = |entry: &E| Duration::try_from(now.duration_since(at(entry))).unwrap_or_default();
        entries.retain(|_, entry| age(entry) < self.max_age);
        while entries.len() >= self.limit {
            let oldest = entries.iter().max_by_key(|(_, entry)| age(entry));
            let Some((oldest, _)) = oldest.filter(|(_, entry)| age(entry) >= self.min_age) else {
                return false;
            };
            let oldest = oldest.clone();
            entries.remove(&oldest);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: Retention = Retention {
        limit: 3,
        max_age: Duration::from_secs(100),
        min_age: Duration::from_secs(10),
    };

    fn after(made: &[i64], now: i64) -> (bool, Vec<i64>) {
        let at = |second: &i64| Timestamp::from_second(*second).unwrap();
        let mut entries: BTreeMap<String, i64> = made
            .iter()
            .map(|second| (second.to_string(), *second))
            .collect();
        let room = RETENTION.make_room(&mut entries, at(&now), at);
        (room, entries.into_values().collect())
    }

    #[test]
    fn old_entries_make_room_for_new_ones() {
        assert_eq!(after(&[1_000, 1_050], 1_110), (true, vec![1_050]));
        assert_eq!(
            after(&[1_000, 1_001, 1_002], 1_050),
            (true, vec![1_001, 1_002])
        );
        assert_eq!(
            after(&[1_045, 1_046, 1_047], 1_050),
            (false, vec![1_045, 1_046, 1_047])
        );
        assert_eq!(
            after(&[2_000, 2_001, 2_002], 1_000),
            (false, vec![2_000, 2_001, 2_002]),
            "a clock that is behind"
        );
    }
}
