//! Buckets, which keep a counter's idempotency keys outside of its object. Pure.
//!
//! A key is recorded in the counter, in the write that applies its operation. Later it is copied to
//! its bucket, and only then removed from the counter. So a client may end at any point: a key is
//! always in one of the two. **A writer reads the counter first, and the bucket afterwards**, and
//! reads the bucket again if keys were moved since.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use quorate_crds::{CounterKey, MAX_BUCKET_KEYS};

use super::{key::IdempotencyKey, state::CounterState};
use crate::Step;

/// How long the result of an operation with an idempotency key is kept at least.
pub const KEY_LIFETIME: Duration = Duration::from_secs(3600);
/// How much longer it is kept, since a write takes time and the clocks of API servers differ.
const MARGIN: Duration = Duration::from_secs(300);

/// The entries of idempotency keys, by their hashes.
pub type Keys = BTreeMap<String, CounterKey>;

/// The keys of a counter whose hashes begin with the same three hexadecimal digits. The default is
/// a bucket that does not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bucket {
    /// The counter's name.
    pub counter: String,
    /// The keys.
    pub keys: Keys,
}

impl Bucket {
    /// Adds the keys of `moved`, and drops expired ones. Returns whether there was room.
    #[must_use]
    pub fn merge(&self, moved: &Self, now: Timestamp) -> Step<Self, bool> {
        let mut next = moved.clone();
        for (hash, entry) in &self.keys {
            // A key has two entries if it was used again after its expiry.
            if moved.keys.get(hash).is_none_or(|new| new.at < entry.at) {
                next.keys.insert(hash.clone(), entry.clone());
            }
        }
        next.keys.retain(|_, entry| is_kept(entry, now));
        let room = next.keys.len() <= MAX_BUCKET_KEYS;
        if room && next.keys != self.keys {
            Step::Write(next, true)
        } else {
            Step::Answer(room)
        }
    }
}

/// What a writer has read, besides the counter, for a batch with keys.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyLookup {
    /// The time by the API server's clock.
    pub now: Timestamp,
    /// The buckets by their digits.
    pub buckets: BTreeMap<String, Bucket>,
    /// The counter's uid and number of moves before the buckets were read.
    after: (String, i64),
}

impl KeyLookup {
    /// Drops what is outdated for `state`. Returns the buckets that must be read before these keys
    /// are applied to it.
    pub fn unread(&mut self, state: &CounterState, keys: &[IdempotencyKey]) -> BTreeSet<String> {
        let after = (state.uid.clone(), state.status.key_moves);
        if self.after != after {
            self.after = after;
            self.buckets.clear();
        }
        keys.iter()
            .filter(|key| state.status.key_moves > 0 && !state.status.keys.contains_key(key.hash()))
            .map(|key| digits(key.hash()).to_owned())
            .filter(|digits| !self.buckets.contains_key(digits))
            .collect()
    }

    /// Returns the entry of a key that was moved.
    pub(super) fn entry(&self, key: &IdempotencyKey) -> Option<&CounterKey> {
        self.buckets.get(digits(key.hash()))?.keys.get(key.hash())
    }

    /// Returns whether the bucket of a new key has room for it, after the keys that wait in the
    /// counter. So no move meets a full bucket.
    pub(super) fn has_room(&self, key: &IdempotencyKey, waiting: &Keys) -> bool {
        let own = digits(key.hash());
        let moved = self
            .buckets
            .get(own)
            .into_iter()
            .flat_map(|bucket| &bucket.keys);
        let kept: BTreeSet<&String> = moved
            .chain(waiting)
            .filter(|(hash, entry)| hash.starts_with(own) && is_kept(entry, self.now))
            .map(|(hash, _)| hash)
            .collect();
        kept.len() < MAX_BUCKET_KEYS
    }
}

/// Returns the digits that name the bucket of a hash.
pub(super) fn digits(hash: &str) -> &str {
    hash.get(..3).unwrap_or(hash)
}

/// Returns whether an entry must still be kept.
pub(super) fn is_kept(entry: &CounterKey, now: Timestamp) -> bool {
    Duration::try_from(now.duration_since(entry.at.0)).unwrap_or_default() < KEY_LIFETIME + MARGIN
}
