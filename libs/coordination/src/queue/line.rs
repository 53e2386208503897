//! The line of a queue's consumers, by which they choose different items without further writes. It
//! is pure, and only saves conflicts: every claim is still a compare-and-swap.
//!
//! All consumers watch the same events in the same order. A consumer joins the line when it has
//! finished an item, and leaves it by its next claim. **The n-th in line claims the n-th ready
//! item.** A claim removes one such pair, and new consumers and items come last. So the other pairs
//! stay the same, and consumers agree on them even if their watches lag. A delayed item is in no
//! pair, because each consumer sees its delay end at another moment.
//!
//! Nothing shows that a consumer has ended, so it keeps its place until it misses its turn. A
//! consumer therefore passes over an item only while it sees others claim.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use super::{
    item::Item,
    item_cache::{ItemCache, MAX_ITEMS},
};
use crate::{Version, Versioned};

/// The most places in the line.
const MAX_PLACES: usize = 1024;
/// The most items over which consumers without a place spread.
const MAX_SPREAD: usize = 64;
/// After this many claims without one by another consumer, a consumer is alone.
const ALONE_AFTER: u32 = 8;
/// After this time without a claim by another consumer, all others may have ended.
const QUIET_AFTER: Duration = Duration::from_secs(2);
/// A turn lasts as long as this many claims, within the next two limits.
const CLAIMS_PER_TURN: u32 = 4;
const SHORTEST_TURN: Duration = Duration::from_millis(50);
const LONGEST_TURN: Duration = Duration::from_secs(1);
/// The duration of claims is forgotten after this time. Only a claim corrects it, and a consumer
/// that has measured an outage would leave all messages to others.
const CLAIM_TIME_LASTS: Duration = Duration::from_secs(10);

/// The line as one handle sees it.
#[derive(Default)]
pub(super) struct Line {
    /// The id of this handle.
    own: String,
    watched: Watched,
    /// The items that this handle claims or holds. It has each as another consumer, whose id is the
    /// handle's and this number.
    busy: BTreeMap<usize, String>,
    /// The first available item, and since when it is the first.
    first: Option<(String, Duration)>,
    /// Over how many items this handle spreads while it has no place; 0 while it is alone.
    spread: usize,
    /// Its claims since the last one by another consumer.
    in_a_row: u32,
    /// Until when other consumers count as present.
    company_until: Duration,
    /// The average duration of its claims, and when the last one ended.
    claim_time: Duration,
    claimed_at: Duration,
}

/// What follows from list and watch alone. Replies to own calls would make it differ between
/// consumers.
#[derive(Default)]
struct Watched {
    /// The ids of the consumers.
    places: VecDeque<String>,
    ready: BTreeMap<Arrival, String>,
    items: HashMap<String, WatchedItem>,
}

/// Orders ready items: redeliveries first, and then by version. By sequence number, a slow send
/// would come between the others, and change all pairs after it.
type Arrival = (bool, u64);

#[derive(PartialEq)]
enum WatchedItem {
    Ready(Arrival),
    /// The number of attempts so far.
    Delayed(i64),
    /// The number of the attempt, and its consumer.
    Claimed(i64, Option<String>),
}

/// A caller that looks for an item.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    /// A random number.
    pub lot: usize,
    /// The highest version in a reply before the call. Its event may give the caller a place.
    pub replied: u64,
}

/// Who claims an item, and at whose expense.
pub(super) struct Claimant {
    pub consumer: String,
    pub out_of_turn: bool,
    /// The consumer whose turn it is with this item, if that is another one.
    pub rival: Option<String>,
}

/// How a claim ended.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Race {
    Won,
    /// The consumer whose turn it was came first.
    LostToRival,
    Lost,
}

/// What a caller does next. Times are by the session's clock.
pub(super) enum Choice<T> {
    /// Claims this item.
    Claim(T, Claimant),
    /// Leaves the available items to other consumers, until a change or this time.
    Yield(Duration),
    /// Waits for an item, or for the claim or delay that ends at this time.
    Nothing(Option<Duration>),
}

impl Line {
    pub fn new(own: &str) -> Self {
        Self {
            own: own.to_owned(),
            ..Self::default()
        }
    }

    /// Forgets all events, since some may be missing.
    pub fn clear(&mut self) {
        self.watched = Watched::default();
    }

    /// Records a live item from the list, or from an event of the watch that arrived at `event`.
    pub fn updated<V: Version>(
        &mut self,
        name: &str,
        at: &Versioned<Item, V>,
        event: Option<Duration>,
    ) {
        let status = &at.state.status;
        let item = if at.state.delay().is_some() {
            WatchedItem::Delayed(status.attempts)
        } else if at.state.is_ready() {
            WatchedItem::Ready((status.attempts == 0, at.version.token()))
        } else {
            WatchedItem::Claimed(status.attempts, status.consumer.clone())
        };
        if self.watched.items.get(name) == Some(&item) {
            return;
        }
        let before = self.watched.remove(name);
        if self.watched.items.len() >= MAX_ITEMS {
            return;
        }
        match &item {
            WatchedItem::Ready(arrival) => {
                self.watched.join(before);
                self.watched.ready.insert(*arrival, name.to_owned());
            }
            WatchedItem::Delayed(_) => self.watched.join(before),
            WatchedItem::Claimed(_, consumer) => {
                if consumer
                    .as_ref()
                    .and_then(|id| number(&self.own, id))
                    .is_none()
                {
                    self.in_a_row = 0;
                    if let Some(now) = event {
                        self.company_until = now + QUIET_AFTER;
                    }
                }
                self.watched.leave(consumer.as_ref(), status.out_of_turn);
            }
        }
        self.watched.items.insert(name.to_owned(), item);
    }

    /// Records that the watch has reported the end of an item.
    pub fn removed(&mut self, name: &str) {
        let consumer = self.watched.remove(name);
        self.watched.join(consumer);
    }

    /// Records a claim of this handle.
    pub fn claimed(&mut self, took: Duration, race: Race, now: Duration) {
        self.claim_time = took.max((self.claim_time(now) * 7 + took) / 8);
        self.claimed_at = now;
        self.in_a_row = match race {
            Race::Won => self.in_a_row.saturating_add(1),
            Race::LostToRival | Race::Lost => 0,
        };
        self.spread = match race {
            Race::Lost => (self.spread * 2).clamp(2, MAX_SPREAD),
            // A crowd of newcomers mostly loses to each other. Doubling would starve a lone one.
            Race::LostToRival => (self.spread + 1).clamp(2, MAX_SPREAD),
            Race::Won if self.in_a_row >= ALONE_AFTER => 0,
            Race::Won => self.spread.div_ceil(2),
        };
    }

    /// Chooses the name of the item to claim.
    pub fn choose<V: Version>(
        &mut self,
        cache: &ItemCache<V>,
        caller: Caller,
        now: Duration,
    ) -> Choice<String> {
        let Some(lowest) = cache.available(now).next() else {
            self.first = None;
            return Choice::Nothing(cache.next_due());
        };
        self.busy.retain(|own, name| {
            cache.is_picked(name)
                || cache.consumer(name).and_then(|id| number(&self.own, id)) == Some(*own)
        });
        let idle = (0..=self.busy.len())
            .find(|own| !self.busy.contains_key(own))
            .unwrap_or_default();
        if self.spread == 0 {
            return self.claim(idle, lowest.to_owned(), false);
        }
        let Watched { places, ready, .. } = &self.watched;
        let ready = || ready.values().map(String::as_str);
        let is_available = |name: &&str| cache.is_available(name, now);
        // An expired claim or delay comes before all ready items.
        let expired = Some(lowest).filter(|name| cache.is_timed(name));
        let has_company = now < self.company_until;
        let first = expired
            .or_else(|| ready().find(is_available).filter(|_| has_company))
            .unwrap_or(lowest);
        self.first.take_if(|(name, _)| name != first);
        let since = self.first.get_or_insert_with(|| (first.to_owned(), now)).1;

        let mut items = ready();
        let own = places.iter().enumerate().find_map(|(before, id)| {
            let item = items.next();
            let own = number(&self.own, id).filter(|own| !self.busy.contains_key(own))?;
            Some((own, before, item.filter(is_available)))
        });
        let (before, item) = match own {
            Some((_, 0, _)) if !has_company => (0, Some(first)),
            Some((_, 0, item)) => (0, expired.or(item)),
            Some((_, before, item)) => (before, item),
            None if cache.watched < caller.replied => (places.len(), None),
            // Only a claim gives a place. Without a spare item, it competes for a few of the new
            // ones. The claims of older ones are already on their way.
            None => {
                let before = places.len() + caller.lot % self.spread;
                let spare = ready().nth(before).filter(is_available);
                let newest = ready().rfind(is_available).unwrap_or(first);
                let lot = newest
                    .bytes()
                    .map(usize::from)
                    .fold(caller.lot, usize::wrapping_add);
                (
                    before,
                    spare.or(lot.is_multiple_of(self.spread).then_some(newest)),
                )
            }
        };
        let own = own.map_or(idle, |(own, ..)| own);
        let until = since + self.time_for(before, now);
        match item {
            Some(item) if item == first || (has_company && now < until) => {
                self.claim(own, item.to_owned(), false)
            }
            _ if now < until => Choice::Yield(until),
            _ => self.claim(own, first.to_owned(), true),
        }
    }

    fn claim(&mut self, own: usize, name: String, out_of_turn: bool) -> Choice<String> {
        self.busy.insert(own, name.clone());
        let consumer = format!("{}-{own}", self.own);
        let mut pairs = self.watched.places.iter().zip(self.watched.ready.values());
        let rival = pairs.find(|(id, item)| **item == name && **id != consumer);
        let rival = rival.map(|(id, _)| id.clone());
        Choice::Claim(
            name,
            Claimant {
                consumer,
                out_of_turn,
                rival,
            },
        )
    }

    fn claim_time(&self, now: Duration) -> Duration {
        if now < self.claimed_at + CLAIM_TIME_LASTS {
            self.claim_time
        } else {
            Duration::ZERO
        }
    }

    /// Returns how long the first item is left to this many consumers. It grows slowly, since all
    /// of them may have ended.
    fn time_for(&self, consumers: usize, now: Duration) -> Duration {
        let turn = (self.claim_time(now) * CLAIMS_PER_TURN).clamp(SHORTEST_TURN, LONGEST_TURN);
        let consumers = f64::from(u16::try_from(consumers.max(1)).unwrap_or(u16::MAX));
        turn.mul_f64((consumers + 1.0).log2())
    }
}

/// Returns the number of a consumer, if it belongs to this handle.
fn number(handle: &str, consumer: &str) -> Option<usize> {
    consumer
        .strip_prefix(handle)?
        .strip_prefix('-')?
        .parse()
        .ok()
}

impl Watched {
    /// Removes an item, and returns the consumer that had it.
    fn remove(&mut self, name: &str) -> Option<String> {
        match self.items.remove(name)? {
            WatchedItem::Ready(arrival) => {
                self.ready.remove(&arrival);
                None
            }
            WatchedItem::Delayed(_) => None,
            WatchedItem::Claimed(_, consumer) => consumer,
        }
    }

    fn join(&mut self, consumer: Option<String>) {
        self.places.extend(consumer);
        if self.places.len() > MAX_PLACES {
            self.places.pop_front();
        }
    }

    /// Removes the place of a consumer that has claimed, and those that it waited for in vain.
    fn leave(&mut self, consumer: Option<&String>, out_of_turn: bool) {
        let place = self.places.iter().position(|id| Some(id) == consumer);
        match place {
            Some(place) if out_of_turn => drop(self.places.drain(..=place)),
            Some(place) => drop(self.places.remove(place)),
            None if out_of_turn => self.places.clear(),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_that_met_an_outage_is_forgotten() {
        let (mut line, stall) = (Line::new("a"), Duration::from_secs(30));
        line.claimed(stall, Race::Lost, stall);
        assert_eq!(line.time_for(1, stall), LONGEST_TURN);
        assert_eq!(line.time_for(1, stall + CLAIM_TIME_LASTS), SHORTEST_TURN);
    }
}
