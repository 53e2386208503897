//! The cache of a queue's live items. It is pure: callers
//! pass in what was seen, and when.
//!
//! A claim has expired if its heartbeat has not changed for its whole visibility timeout, plus a
//! margin, by the local clock. A delay ends in the same way, or earlier by the API server's clock.
//! Local wall clocks play no part.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use quorate_crds::{MAX_QUEUE_LENGTH, QueueItemState};

use super::{
    delay::{end_by_clock, end_by_length},
    item::{Heartbeat, Item},
};
use crate::{Version, Versioned, lock::observer_ttl};

/// The most bytes of cached payloads. Claiming an item beyond them begins with a read. A sidecar
/// has 64 MiB for all its queues.
const PAYLOADS: usize = 1 << 20;
/// The most cached items. Only a program that ignores `spec.maxLength` creates more.
pub(super) const MAX_ITEMS: usize = 2 * MAX_QUEUE_LENGTH as usize;

/// The live items of a queue.
pub(super) struct ItemCache<V> {
    entries: HashMap<Arc<str>, Entry<V>>,
    /// The same items by sequence number, each with its [`Entry::due`]. The first ones are usually
    /// claimed, and each consumer passes over them after each event.
    order: BTreeMap<(i64, Arc<str>), Option<Duration>>,
    payloads: usize,
    /// The version up to which the list and the watch have reported all changes.
    pub watched: u64,
    /// The highest version in a reply since the last list.
    pub replied: u64,
    /// Whether items were dropped for lack of room, since the last list began.
    pub overflowed: bool,
}

struct Entry<V> {
    at: Versioned<Item, V>,
    /// Since when its heartbeat has not changed.
    since: Duration,
    /// When its delay has certainly ended; zero if it has none.
    delay_end: Duration,
    /// Whether a consumer of this handle is claiming it.
    claiming: bool,
}

/// An item to claim.
#[derive(Debug)]
pub(super) struct Pick<V> {
    pub name: String,
    /// The item, if its payload is cached.
    pub known: Option<Versioned<Item, V>>,
    /// The expired claim, if there is one.
    pub expired: Option<Heartbeat>,
    /// The [`Item::progress`] of the item, whose delay has ended if it had one.
    pub progress: (i64, i64),
}

impl<V: Version> ItemCache<V> {
    pub fn new() -> Self {
        Self {
            entries: HashMap::new(),
            order: BTreeMap::new(),
            payloads: 0,
            watched: 0,
            replied: 0,
            overflowed: false,
        }
    }

    /// Records an item from the reply to a call. The watch may have reported its removal before the
    /// reply came, and will not report it again.
    pub fn record_reply(&mut self, name: &str, at: &Versioned<Item, V>, now: Duration) {
        let is_news = at.state.is_live() && at.version.token() > self.watched;
        if is_news || self.entries.contains_key(name) {
            self.replied = self.replied.max(at.version.token());
            self.upsert(name, at.clone(), now);
        }
    }

    /// Returns whether items were dropped, and there is room for them now.
    pub fn needs_list(&self) -> bool {
        self.overflowed && self.entries.len() < MAX_ITEMS / 2
    }

    /// Records an item, unless a newer version is known.
    pub fn upsert(&mut self, name: &str, mut at: Versioned<Item, V>, now: Duration) {
        let (name, kept, claiming) = match self.entries.get_key_value(name) {
            Some((_, old)) if old.at.version.token() >= at.version.token() => return,
            Some((name, old)) => {
                let (before, after) = (&old.at.state, &at.state);
                if before.spec.sequence != after.spec.sequence {
                    self.order.remove(&(before.spec.sequence, Arc::clone(name)));
                }
                self.payloads -= payload_bytes(before).unwrap_or_default();
                let is_same = before.state() == after.state()
                    && before.heartbeat() == after.heartbeat()
                    && before.progress() == after.progress()
                    && before.delay() == after.delay();
                let kept = is_same.then_some((old.since, old.delay_end));
                (Arc::clone(name), kept, old.claiming)
            }
            None => (name.into(), None, false),
        };
        let delay_end = at.state.delay().map(|delay| end_by_length(delay, now));
        let (since, delay_end) = kept.unwrap_or((now, delay_end.unwrap_or_default()));
        match payload_bytes(&at.state) {
            Some(size) if at.state.is_live() && self.payloads + size <= PAYLOADS => {
                self.payloads += size;
            }
            _ => (at.state.spec.payload, at.state.spec.binary_payload) = (None, None),
        }
        // The reason for a release is long, and the next write replaces it.
        at.state.status.message = None;
        let place = (at.state.spec.sequence, Arc::clone(&name));
        let entry = Entry {
            at,
            since,
            delay_end,
            claiming,
        };
        self.order.insert(place, entry.due());
        self.entries.insert(name, entry);
        if self.entries.len() > MAX_ITEMS
            && let Some(((_, last), _)) = self.order.pop_last()
        {
            self.remove(&last);
            self.overflowed = true;
        }
    }

    /// Returns whether the delay of an item may not have ended.
    pub fn has_delays(&self, now: Duration) -> bool {
        self.entries.values().any(|entry| entry.delay_end > now)
    }

    /// Shortens the delays that began before they were seen, by a reading of the API server's
    /// clock.
    pub fn shorten_delays(&mut self, server: Timestamp, now: Duration) {
        for (name, entry) in &mut self.entries {
            let item = &entry.at.state;
            if let Some(end) = item
                .delay()
                .and_then(|delay| end_by_clock(delay, server, now))
                && end < entry.delay_end
            {
                entry.delay_end = end;
                (self.order).insert((item.spec.sequence, Arc::clone(name)), entry.due());
            }
        }
    }

    /// Removes an item that left the live items at this version, unless a newer version is known.
    pub fn remove_older(&mut self, name: &str, token: u64) {
        if self
            .entries
            .get(name)
            .is_some_and(|entry| entry.at.version.token() <= token)
        {
            self.remove(name);
        }
    }

    /// Removes all items that a list of this version does not have.
    pub fn retain_listed(&mut self, names: &HashSet<String>, token: u64) {
        (self.watched, self.replied) = (token, token);
        let old: Vec<Arc<str>> = self
            .entries
            .keys()
            .filter(|name| !names.contains(&name[..]))
            .cloned()
            .collect();
        for name in old {
            self.remove_older(&name, token);
        }
    }

    /// Removes an item.
    pub fn remove(&mut self, name: &str) {
        if let Some((name, Entry { at, .. })) = self.entries.remove_entry(name) {
            self.order.remove(&(at.state.spec.sequence, name));
            self.payloads -= payload_bytes(&at.state).unwrap_or_default();
        }
    }

    /// Returns an item to claim. It is not available again until [`ItemCache::finish_pick`].
    pub fn pick(&mut self, name: String) -> Option<Pick<V>> {
        let entry = self.entries.get_mut(name.as_str())?;
        entry.claiming = true;
        let known = payload_bytes(&entry.at.state).map(|_| entry.at.clone());
        Some(Pick {
            expired: entry.at.state.heartbeat(),
            progress: entry.at.state.progress(),
            known,
            name,
        })
    }

    /// Returns the items that can be claimed.
    pub fn available(&self, now: Duration) -> impl Iterator<Item = &str> {
        (self.order.iter())
            .filter(move |(_, due)| due.is_some_and(|due| due <= now))
            .map(|((_, name), _)| &**name)
            .filter(|name| !self.is_picked(name))
    }

    /// Returns whether an item can be claimed.
    pub fn is_available(&self, name: &str, now: Duration) -> bool {
        let entry = self.entries.get(name);
        entry.is_some_and(|entry| !entry.claiming && entry.due().is_some_and(|due| due <= now))
    }

    /// Returns whether an item has a claim or a delay, whose end each consumer times by itself.
    pub fn is_timed(&self, name: &str) -> bool {
        let item = self.entries.get(name).map(|entry| &entry.at.state);
        item.is_some_and(|item| item.state() == QueueItemState::Claimed || item.delay().is_some())
    }

    /// Returns whether this handle is claiming an item.
    pub fn is_picked(&self, name: &str) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.claiming)
    }

    /// Returns the id of the consumer that has an item.
    pub fn consumer(&self, name: &str) -> Option<&str> {
        let item = &self.entries.get(name)?.at.state;
        item.status.consumer.as_deref().filter(|_| item.is_live())
    }

    /// Makes a picked item available to others of this handle again.
    pub fn finish_pick(&mut self, name: &str) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.claiming = false;
        }
    }

    /// Returns the last known state of an item without its payload, which a write need not send.
    pub fn known(&self, name: &str) -> Option<Versioned<Item, V>> {
        let mut at = self.entries.get(name)?.at.clone();
        (at.state.spec.payload, at.state.spec.binary_payload) = (None, None);
        Some(at)
    }

    /// Returns when the next claim expires unless a heartbeat changes.
    pub fn next_expiry(&self) -> Option<Duration> {
        let claimed = self
            .entries
            .values()
            .filter(|entry| !entry.claiming && !entry.at.state.is_ready());
        claimed.filter_map(Entry::due).min()
    }

    /// Returns from when on the next item can be claimed.
    pub fn next_due(&self) -> Option<Duration> {
        let unpicked = self.entries.values().filter(|entry| !entry.claiming);
        unpicked.filter_map(Entry::due).min()
    }

    /// Returns the number of ready and claimed items.
    pub fn live(&self) -> usize {
        self.entries
            .values()
            .filter(|entry| entry.at.state.is_live())
            .count()
    }
}

/// Returns the size of an item's payload. It has none if the cache had no room for it, or after
/// this handle has released the item.
fn payload_bytes(Item { spec, .. }: &Item) -> Option<usize> {
    let binary = spec.binary_payload.as_ref().map(|bytes| bytes.0.len());
    spec.payload.as_ref().map(String::len).or(binary)
}

impl<V> Entry<V> {
    /// Returns from when on the item can be claimed; `None` if never.
    fn due(&self) -> Option<Duration> {
        let seconds = || {
            self.at
                .state
                .status
                .visibility_seconds
                .unwrap_or_default()
                .max(0)
                .unsigned_abs()
        };
        match self.at.state.state() {
            QueueItemState::Ready => Some(self.delay_end),
            QueueItemState::Claimed => Some(
                self.since
                    .saturating_add(observer_ttl(Duration::from_secs(seconds()))),
            ),
            QueueItemState::Acknowledged | QueueItemState::Dead => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Step,
        queue::item::{Claim, Claimed},
    };
    use quorate_crds::QueueItemSpec;

    fn item(sequence: i64, payload: &str) -> Item {
        let spec = QueueItemSpec {
            queue: "q".into(),
            sequence,
            payload: Some(payload.into()),
            operation: "o".into(),
            ..QueueItemSpec::default()
        };
        Item {
            queue_uid: "u".into(),
            spec,
            ..Item::default()
        }
    }

    fn claimed(item: &Item, id: &str) -> Item {
        let claim = Claim {
            id: id.into(),
            by: "c".into(),
            visibility_seconds: 10,
            max_attempts: Some(5),
            consumer: "c".into(),
            out_of_turn: false,
            expired: item.heartbeat(),
        };
        let Step::Write(next, Claimed::Acquired) = item.claim(&claim) else {
            panic!("it is free")
        };
        next
    }

    fn at(state: Item, version: u64) -> Versioned<Item, u64> {
        Versioned { state, version }
    }

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn pick(cache: &mut ItemCache<u64>, now: Duration, skip: usize) -> Option<Pick<u64>> {
        let name = cache.available(now).nth(skip)?.to_owned();
        cache.pick(name)
    }

    fn picked(cache: &mut ItemCache<u64>, now: u64, skip: usize) -> Option<String> {
        let name = pick(cache, seconds(now), skip)?.name;
        cache.finish_pick(&name);
        Some(name)
    }

    #[test]
    fn items_are_picked_in_order_and_once() {
        let mut cache = ItemCache::new();
        for (name, sequence) in [("b", 2), ("c", 3), ("a", 1)] {
            cache.upsert(
                name,
                at(item(sequence, name), sequence.unsigned_abs()),
                seconds(0),
            );
        }
        assert_eq!(cache.live(), 3);
        assert_eq!(picked(&mut cache, 0, 0).as_deref(), Some("a"));
        assert_eq!(picked(&mut cache, 0, 1).as_deref(), Some("b"));
        assert_eq!(
            (
                picked(&mut cache, 0, 3),
                cache.available(seconds(0)).count()
            ),
            (None, 3),
            "there are no more"
        );
        let names: Vec<String> = std::iter::from_fn(|| pick(&mut cache, seconds(0), 0))
            .map(|pick| pick.name)
            .collect();
        assert_eq!(names, ["a", "b", "c"]);
        cache.finish_pick("b");
        assert_eq!(
            pick(&mut cache, seconds(0), 0)
                .map(|pick| pick.name)
                .as_deref(),
            Some("b")
        );
    }

    #[test]
    fn a_claim_expires_without_a_heartbeat() {
        let mut cache = ItemCache::new();
        let first = claimed(&item(1, "x"), "r");
        cache.upsert("a", at(first.clone(), 5), seconds(100));
        assert_eq!(cache.next_expiry(), Some(Duration::from_millis(110_500)));
        assert!(pick(&mut cache, seconds(110), 0).is_none());
        // A label was added: the version is newer, and the heartbeat is the same.
        cache.upsert("a", at(first.clone(), 6), seconds(108));
        let pick = pick(&mut cache, seconds(111), 0).unwrap();
        assert_eq!(
            (pick.expired, pick.known),
            (first.heartbeat(), Some(at(first.clone(), 6))),
            "a redelivery needs no read"
        );
        cache.finish_pick("a");
        let Step::Write(extended, _) = first.extend("1-r", 1, 20) else {
            panic!("it is held")
        };
        cache.upsert("a", at(extended.clone(), 7), seconds(111));
        assert_eq!(cache.next_expiry(), Some(seconds(132)));
        cache.upsert("a", at(claimed(&extended, "s"), 8), seconds(120));
        assert_eq!(cache.next_expiry(), Some(Duration::from_millis(130_500)));
    }

    #[test]
    fn outdated_events_are_ignored() {
        let mut cache = ItemCache::new();
        let first = item(1, "x");
        cache.upsert("a", at(claimed(&first, "r"), 5), seconds(0));
        cache.upsert("a", at(first.clone(), 4), seconds(1));
        assert!(picked(&mut cache, 1, 0).is_none());
        cache.remove_older("a", 4);
        assert_eq!(cache.live(), 1);
        // This handle acknowledged it, and the watch has reported only the claim so far.
        let Step::Write(done, Ok(())) = claimed(&first, "r").acknowledge("1-r") else {
            panic!("it is held")
        };
        cache.upsert("a", at(done, 6), seconds(2));
        cache.upsert("a", at(claimed(&first, "r"), 5), seconds(3));
        assert_eq!(
            (
                cache.live(),
                cache.next_expiry(),
                picked(&mut cache, 1000, 0)
            ),
            (0, None, None)
        );
        cache.remove_older("a", 6);
        assert!(cache.known("a").is_none());
        // An item missing from a list is gone, unless it is newer than the list.
        cache.upsert("b", at(item(2, "x"), 8), seconds(3));
        cache.upsert("c", at(item(3, "x"), 11), seconds(3));
        cache.retain_listed(&HashSet::new(), 10);
        assert_eq!(
            (cache.known("b").is_none(), cache.known("c").is_some()),
            (true, true)
        );
    }

    #[test]
    fn items_without_a_payload_are_read_again() {
        let mut cache = ItemCache::new();
        cache.upsert("a", at(claimed(&item(1, "x"), "r"), 5), seconds(0));
        let known = cache.known("a").unwrap().state;
        let Step::Write(back, Ok(())) =
            known.release("1-r", Some(5), crate::queue::Failure::CutOff, None)
        else {
            panic!("it is held")
        };
        cache.upsert("a", at(back, 6), seconds(0));
        assert!(pick(&mut cache, seconds(0), 0).unwrap().known.is_none());
    }

    #[test]
    fn a_reply_after_the_removal_leaves_nothing() {
        let mut cache = ItemCache::new();
        let held = claimed(&item(1, "x"), "r");
        let Step::Write(done, _) = held.acknowledge("1-r") else {
            panic!("it is held")
        };
        cache.upsert("a", at(held.clone(), 5), seconds(0));
        cache.remove_older("a", 6);
        cache.watched = 6;
        for late in [
            at(item(1, "x"), 4),
            at(held, 5),
            at(done.clone(), 6),
            at(done, 7),
        ] {
            cache.record_reply("a", &late, seconds(0));
            assert!(cache.entries.is_empty(), "{late:?}");
        }
        cache.record_reply("b", &at(item(2, "x"), 8), seconds(0));
        assert_eq!(cache.live(), 1, "a reply before its event is recorded");
    }

    #[test]
    fn the_cache_keeps_the_first_of_too_many_items() {
        let mut cache = ItemCache::new();
        for number in (1..=20_005).rev() {
            cache.upsert(&number.to_string(), at(item(number, ""), 1), seconds(0));
        }
        assert_eq!((cache.live(), cache.needs_list()), (MAX_ITEMS, false));
        assert!(cache.known("1").is_some() && cache.known("20001").is_none());
        for number in 1..=10_001 {
            cache.remove(&number.to_string());
        }
        assert!(cache.needs_list());
    }

    #[test]
    fn cached_payloads_are_bounded() {
        let mut cache = ItemCache::new();
        let payload = "x".repeat(1 << 16);
        for number in 1..=300 {
            cache.upsert(
                &format!("i{number}"),
                at(item(number, &payload), 1),
                seconds(0),
            );
        }
        assert_eq!((cache.payloads, cache.live()), (PAYLOADS, 300));
        assert!(pick(&mut cache, seconds(0), 15).unwrap().known.is_some());
        assert!(pick(&mut cache, seconds(0), 15).unwrap().known.is_none());
        for number in 1..=300 {
            cache.remove(&format!("i{number}"));
        }
        assert_eq!((cache.payloads, cache.live(), cache.order.len()), (0, 0, 0));
    }
}
