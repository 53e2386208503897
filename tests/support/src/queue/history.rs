//! Checks the history of a queue: what producers and consumers did and saw.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_coordination::queue::Item;
use quorate_crds::QueueItemState;
use serde::{Deserialize, Serialize};

/// The reason for a release with a delay. It shows that the release has landed, and not an expiry.
pub const DELAYED: &str = "later";

/// An action or an observation of a producer or consumer. All times are by one shared clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// A send was confirmed.
    Sent { payload: String, item: String },
    /// A repeated send under the same name was confirmed, as a duplicate or not.
    SentAgain { payload: String, duplicate: bool },
    /// A message was delivered.
    Delivered(Delivered),
    /// The consumer checked its delivery, which is valid until then.
    ValidUntil {
        item: String,
        receipt: String,
        until: Duration,
    },
    /// The consumer is about to release the message. From now on others may have it.
    Releases {
        item: String,
        receipt: String,
        at: Duration,
    },
    /// The client is about to send the message, or to release it under this receipt with the reason
    /// [`DELAYED`], with a delay that lasts until then.
    Delays {
        payload: String,
        receipt: Option<String>,
        until: Duration,
    },
    /// An acknowledgement was confirmed.
    Acknowledged { item: String, receipt: String },
}

/// A delivery.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Delivered {
    pub item: String,
    pub receipt: String,
    pub payload: String,
    pub attempt: i64,
    pub token: u64,
    pub sequence: i64,
    /// When the consumer received it.
    pub at: Duration,
    /// How long the consumer considers the message hidden from others.
    pub until: Duration,
}

/// Records events.
pub type Notes = Arc<dyn Fn(Event) + Send + Sync>;

/// The events of all clients.
#[derive(Debug, Default)]
pub struct History {
    events: Mutex<Vec<Event>>,
}

/// The events by kind.
#[derive(Debug, Default)]
struct Inside {
    /// The payloads of confirmed sends, and their items.
    sent: Vec<(String, String)>,
    /// Payloads whose repeated send was not recognised as a duplicate.
    doubled: Vec<String>,
    deliveries: Vec<Delivered>,
    /// The items and receipts of confirmed acknowledgements.
    acknowledged: Vec<(String, String)>,
    /// The ends of delays, by payload and receipt. The first try of a send counts.
    delays: BTreeMap<(String, Option<String>), Duration>,
}

/// A write of an item, in the order of the store.
#[derive(Clone, Debug)]
pub struct ItemChange {
    pub name: String,
    pub before: Option<Item>,
    pub after: Option<Item>,
    /// The time of the write, if it is known.
    pub at: Option<Duration>,
}

/// Violations of the queue's guarantees.
#[derive(Debug, PartialEq, Eq)]
pub enum Violation {
    /// A confirmed send has no item, or a live item was deleted.
    Lost(String),
    /// A message was sent twice.
    Doubled(String),
    /// Two acknowledgements were confirmed, or one that the store does not have.
    Acknowledged(String),
    /// Two deliveries have the same receipt.
    Receipt(String),
    /// A delivery differs from what was sent.
    Altered(String),
    /// A later delivery has no higher token.
    Token(String),
    /// A message was delivered during its delay, or while its consumer considered it hidden.
    Early(String),
    /// A message was delivered too often, or dead-lettered too early.
    Attempts(String),
    /// An item made a forbidden transition.
    Unlawful(String),
    /// A message was delivered before an earlier one.
    Order(i64, i64),
}

impl History {
    /// Creates a history from recorded events.
    pub fn of(events: Vec<Event>) -> Self {
        Self {
            events: Mutex::new(events),
        }
    }

    pub fn note(&self, event: Event) {
        self.events.lock().unwrap().push(event);
    }

    /// Returns a function that records events in this history.
    pub fn notes(self: &Arc<Self>) -> Notes {
        let history = Arc::clone(self);
        Arc::new(move |event| history.note(event))
    }

    pub fn deliveries(&self) -> Vec<Delivered> {
        Inside::of(&self.events.lock().unwrap()).deliveries
    }

    /// Checks what clients saw and what the store did.
    pub fn check(&self, changes: &[ItemChange], max_attempts: i64) -> Result<(), Violation> {
        let inside = Inside::of(&self.events.lock().unwrap());
        lawful(changes, max_attempts)?;
        inside.sends(changes)?;
        inside.acknowledgements(changes)?;
        inside.hand_outs(changes)?;
        inside.delays(changes)
    }

    /// Checks that first deliveries are in the order of the sequence numbers.
    pub fn check_order(&self) -> Result<(), Violation> {
        let deliveries = self.deliveries();
        let first = deliveries.iter().filter(|delivered| delivered.attempt == 1);
        let sequences: Vec<i64> = first.map(|delivered| delivered.sequence).collect();
        let wrong = sequences.windows(2).find(|pair| pair[0] >= pair[1]);
        wrong.map_or(Ok(()), |pair| Err(Violation::Order(pair[0], pair[1])))
    }
}

impl Inside {
    fn of(events: &[Event]) -> Self {
        let (mut inside, mut index) = (Self::default(), HashMap::new());
        for event in events {
            match event.clone() {
                Event::Sent { payload, item } => inside.sent.push((payload, item)),
                Event::SentAgain {
                    payload,
                    duplicate: false,
                } => inside.doubled.push(payload),
                Event::SentAgain { .. } => {}
                Event::Delivered(delivered) => {
                    let key = (delivered.item.clone(), delivered.receipt.clone());
                    // Deliveries with the same receipt are both kept, and the checks report them.
                    index.entry(key).or_insert(inside.deliveries.len());
                    inside.deliveries.push(delivered);
                }
                Event::ValidUntil {
                    item,
                    receipt,
                    until,
                } => {
                    let of = &mut inside.deliveries[index[&(item, receipt)]];
                    of.until = of.until.max(until);
                }
                Event::Releases { item, receipt, at } => {
                    let of = &mut inside.deliveries[index[&(item, receipt)]];
                    of.until = of.until.min(at);
                }
                Event::Delays {
                    payload,
                    receipt,
                    until,
                } => {
                    inside.delays.entry((payload, receipt)).or_insert(until);
                }
                Event::Acknowledged { item, receipt } => inside.acknowledged.push((item, receipt)),
            }
        }
        inside
    }

    fn sends(&self, changes: &[ItemChange]) -> Result<(), Violation> {
        let made: Vec<&Item> = changes
            .iter()
            .filter(|c| c.before.is_none())
            .filter_map(|c| c.after.as_ref())
            .collect();
        if let Some(doubled) = self.doubled.first() {
            return Err(Violation::Doubled(doubled.clone()));
        }
        let mut by_payload = HashMap::new();
        for item in &made {
            let payload = item.spec.payload.clone().unwrap_or_default();
            if by_payload
                .insert(payload.clone(), item.spec.operation.clone())
                .is_some()
            {
                return Err(Violation::Doubled(payload));
            }
        }
        let names: BTreeSet<&str> = changes.iter().map(|change| change.name.as_str()).collect();
        for (payload, item) in &self.sent {
            if !by_payload.contains_key(payload) || !names.contains(item.as_str()) {
                return Err(Violation::Lost(payload.clone()));
            }
        }
        // Only acknowledged and dead items may be deleted.
        let gone = changes.iter().filter(|change| change.after.is_none());
        let mut lost = gone
            .filter(|change| change.before.as_ref().is_some_and(Item::is_live))
            .map(|change| &change.name);
        lost.next()
            .map_or(Ok(()), |name| Err(Violation::Lost(name.clone())))
    }

    fn acknowledgements(&self, changes: &[ItemChange]) -> Result<(), Violation> {
        let mut by_item = BTreeMap::new();
        for (item, receipt) in &self.acknowledged {
            let other = by_item.insert(item, receipt);
            if other.is_some_and(|other| other != receipt) {
                return Err(Violation::Acknowledged(item.clone()));
            }
        }
        for (item, receipt) in by_item {
            let of_item = changes
                .iter()
                .filter(|change| change.name == *item)
                .filter_map(|change| change.after.as_ref());
            let mut done = of_item.filter(|item| item.state() == QueueItemState::Acknowledged);
            if !done.any(|done| done.status.receipt.as_ref() == Some(receipt)) {
                return Err(Violation::Acknowledged(item.clone()));
            }
        }
        Ok(())
    }

    fn delays(&self, changes: &[ItemChange]) -> Result<(), Violation> {
        for ((payload, receipt), until) in &self.delays {
            let all = || self.deliveries.iter().filter(|one| one.payload == *payload);
            let has_landed = |change: &ItemChange| {
                let (Some(before), Some(after)) = (&change.before, &change.after) else {
                    return false;
                };
                before.status.receipt == *receipt
                    && after.status.message.as_deref() == Some(DELAYED)
            };
            if receipt.is_some() && !changes.iter().any(has_landed) {
                continue;
            }
            let released = all().find(|one| Some(&one.receipt) == receipt.as_ref());
            let mut later = all().filter(|one| released.is_none_or(|old| one.token > old.token));
            if let Some(early) = later.find(|one| one.at < *until) {
                return Err(Violation::Early(early.item.clone()));
            }
        }
        Ok(())
    }

    fn hand_outs(&self, changes: &[ItemChange]) -> Result<(), Violation> {
        let mut of_item: BTreeMap<&str, Vec<&Delivered>> = BTreeMap::new();
        for delivered in &self.deliveries {
            of_item.entry(&delivered.item).or_default().push(delivered);
        }
        let sent: HashMap<&str, Option<&str>> = changes
            .iter()
            .filter_map(|change| {
                Some((
                    change.name.as_str(),
                    change.after.as_ref()?.spec.payload.as_deref(),
                ))
            })
            .collect();
        for (item, mut deliveries) in of_item {
            if deliveries
                .iter()
                .any(|delivered| sent.get(item) != Some(&Some(delivered.payload.as_str())))
            {
                return Err(Violation::Altered(item.to_owned()));
            }
            deliveries.sort_by_key(|delivered| delivered.attempt);
            for pair in deliveries.windows(2) {
                if pair[0].receipt == pair[1].receipt {
                    return Err(Violation::Receipt(item.to_owned()));
                }
                if pair[0].token >= pair[1].token {
                    return Err(Violation::Token(item.to_owned()));
                }
                // The store's time counts, not when the consumer learned of it.
                let claim = changes.iter().find(|change| {
                    let after = change.after.as_ref();
                    change.name == item
                        && after.is_some_and(|after| {
                            after.status.receipt.as_ref() == Some(&pair[1].receipt)
                        })
                });
                let claimed = claim.and_then(|claim| claim.at).unwrap_or(pair[1].at);
                if claimed < pair[0].until {
                    return Err(Violation::Early(item.to_owned()));
                }
            }
        }
        Ok(())
    }
}

/// Checks that every item made only allowed transitions.
fn lawful(changes: &[ItemChange], max_attempts: i64) -> Result<(), Violation> {
    let mut present: HashMap<&str, &Item> = HashMap::new();
    for ItemChange {
        name,
        before,
        after,
        ..
    } in changes
    {
        if before.as_ref() != present.get(name.as_str()).copied() {
            return Err(Violation::Unlawful(name.clone()));
        }
        let Some(after) = after else {
            present.remove(name.as_str());
            continue;
        };
        present.insert(name, after);
        if !step(before.as_ref(), after) {
            return Err(Violation::Unlawful(name.clone()));
        }
        let attempts = after.status.attempts - after.status.attempts_before_redrive;
        let dead = after.state() == QueueItemState::Dead;
        if attempts > max_attempts || (dead && attempts < max_attempts) {
            return Err(Violation::Attempts(name.clone()));
        }
        // An item without attempts left cannot be ready.
        if after.state() == QueueItemState::Ready && attempts >= max_attempts {
            return Err(Violation::Attempts(name.clone()));
        }
    }
    Ok(())
}

/// Returns whether the CRD's validation rules allow this transition.
pub fn step(before: Option<&Item>, after: &Item) -> bool {
    use QueueItemState::{Acknowledged, Claimed, Dead, Ready};
    let new = &after.status;
    let receipt = new.receipt.as_ref();
    let right_receipt =
        receipt.is_none_or(|receipt| receipt.starts_with(&format!("{}-", new.attempts)));
    if (receipt.is_some() != matches!(new.state, Claimed | Acknowledged)) || !right_receipt {
        return false;
    }
    let Some(before) = before else {
        return new.state == Ready && new.attempts == 0;
    };
    let old = &before.status;
    let same_receipt = old.receipt == new.receipt;
    let redrives =
        old.state == Dead && new.state == Ready && new.attempts_before_redrive == old.attempts;
    let gives_back = (old.state, new.state) == (Claimed, Ready)
        && new.attempts_before_redrive == old.attempts_before_redrive + 1;
    before.spec == after.spec
        && (new.attempts_before_redrive == old.attempts_before_redrive || redrives || gives_back)
        && match (old.state, new.state) {
            (Claimed, Claimed) if same_receipt => {
                new.attempts == old.attempts && new.extensions > old.extensions
            }
            (Ready | Claimed, Claimed) => new.attempts == old.attempts + 1,
            (Claimed, Acknowledged) => same_receipt && new.attempts == old.attempts,
            (Claimed | Ready, Ready | Dead) => new.attempts == old.attempts,
            (Dead, Ready) => redrives && new.attempts == old.attempts,
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crds::{QueueItemSpec, QueueItemStatus};

    fn item(status: QueueItemStatus) -> Item {
        let spec = QueueItemSpec {
            queue: "q".into(),
            sequence: 1,
            payload: Some("p".into()),
            operation: "o".into(),
            ..QueueItemSpec::default()
        };
        Item {
            queue_uid: "u".into(),
            spec,
            status,
        }
    }

    fn ready() -> Item {
        item(QueueItemStatus::default())
    }

    fn of(state: QueueItemState, attempts: i64, id: &str) -> Item {
        let receipt = (!id.is_empty()).then(|| format!("{attempts}-{id}"));
        item(QueueItemStatus {
            state,
            attempts,
            receipt,
            ..QueueItemStatus::default()
        })
    }

    fn changes(states: &[Option<Item>]) -> Vec<ItemChange> {
        let before = std::iter::once(&None).chain(states);
        let change = |(before, after): (&Option<Item>, &Option<Item>)| ItemChange {
            name: "q.a".into(),
            before: before.clone(),
            after: after.clone(),
            at: None,
        };
        before.zip(states).map(change).collect()
    }

    fn delivered(attempt: i64, id: &str, at: u64, until: u64) -> Delivered {
        let (at, until) = (Duration::from_secs(at), Duration::from_secs(until));
        let receipt = format!("{attempt}-{id}");
        let token = attempt.unsigned_abs();
        Delivered {
            item: "q.a".into(),
            receipt,
            payload: "p".into(),
            attempt,
            token,
            sequence: attempt,
            at,
            until,
        }
    }

    fn sent(payload: &str, item: &str) -> Event {
        Event::Sent {
            payload: payload.into(),
            item: item.into(),
        }
    }

    fn acknowledged(receipt: &str) -> Event {
        Event::Acknowledged {
            item: "q.a".into(),
            receipt: receipt.into(),
        }
    }

    #[test]
    fn the_checker_rejects_deliveries_during_a_delay() {
        use QueueItemState::{Claimed, Ready};
        let check = |receipt: Option<&str>, until: u64, why: &str| {
            let mut back = of(Ready, 1, "");
            back.status.message = Some(why.into());
            let states = [ready(), of(Claimed, 1, "r"), back, of(Claimed, 2, "s")];
            let events = vec![
                Event::Delays {
                    payload: "p".into(),
                    receipt: receipt.map(Into::into),
                    until: Duration::from_secs(until),
                },
                Event::Delivered(delivered(1, "r", 5, 6)),
                Event::Delivered(delivered(2, "s", 10, 20)),
            ];
            History::of(events).check(&changes(&states.map(Some)), 2)
        };
        let early = Err(Violation::Early("q.a".into()));
        assert_eq!(check(None, 5, ""), Ok(()));
        assert_eq!(check(None, 6, ""), early);
        assert_eq!(check(Some("1-r"), 10, DELAYED), Ok(()));
        assert_eq!(check(Some("1-r"), 11, DELAYED), early);
        assert_eq!(check(Some("1-r"), 11, "expired"), Ok(()));
    }

    #[test]
    fn the_checker_rejects_invalid_histories() {
        use QueueItemState::{Acknowledged, Claimed, Dead};
        let (claimed, again) = (of(Claimed, 1, "r"), of(Claimed, 2, "s"));
        let done = of(Acknowledged, 2, "s");
        let good = changes(&[
            Some(ready()),
            Some(claimed.clone()),
            Some(again.clone()),
            Some(done.clone()),
            None,
        ]);
        let history = || {
            let history = History::default();
            history.note(sent("p", "q.a"));
            history.note(Event::Delivered(delivered(1, "r", 0, 10)));
            history.note(Event::Delivered(delivered(2, "s", 11, 20)));
            history.note(acknowledged("2-s"));
            history
        };
        assert_eq!(history().check(&good, 2), Ok(()));
        assert_eq!(
            history().check(&good, 1),
            Err(Violation::Attempts("q.a".into()))
        );
        assert_eq!(history().check_order(), Ok(()));

        let altered = history();
        altered.note(acknowledged("1-r"));
        assert_eq!(
            altered.check(&good, 2),
            Err(Violation::Acknowledged("q.a".into()))
        );
        let altered = history();
        altered.note(sent("x", "q.x"));
        assert_eq!(altered.check(&good, 2), Err(Violation::Lost("x".into())));
        let altered = history();
        altered.note(Event::Delivered(Delivered {
            payload: String::new(),
            ..delivered(3, "t", 30, 40)
        }));
        assert_eq!(
            altered.check(&good, 2),
            Err(Violation::Altered("q.a".into()))
        );
        let altered = history();
        let (item, receipt, until) = ("q.a".into(), "1-r".into(), Duration::from_secs(12));
        altered.note(Event::ValidUntil {
            item,
            receipt,
            until,
        });
        assert_eq!(altered.check(&good, 2), Err(Violation::Early("q.a".into())));
        let altered = history();
        altered.note(Event::Delivered(Delivered {
            token: 9,
            ..delivered(2, "s", 30, 40)
        }));
        assert_eq!(
            altered.check(&good, 2),
            Err(Violation::Receipt("q.a".into()))
        );
        let altered = history();
        altered.note(Event::Delivered(Delivered {
            token: 2,
            ..delivered(3, "t", 30, 40)
        }));
        assert_eq!(altered.check(&good, 2), Err(Violation::Token("q.a".into())));

        let bad = |states: &[Option<Item>]| History::default().check(&changes(states), 2);
        let unlawful = Err(Violation::Unlawful("q.a".into()));
        // Acknowledged by another consumer; made ready again; claimed without an attempt; created
        // twice.
        assert_eq!(
            bad(&[
                Some(ready()),
                Some(claimed.clone()),
                Some(of(Acknowledged, 1, "x"))
            ]),
            unlawful
        );
        assert_eq!(
            bad(&[
                Some(ready()),
                Some(claimed.clone()),
                Some(of(Acknowledged, 1, "r")),
                Some(ready())
            ]),
            unlawful
        );
        assert_eq!(
            bad(&[
                Some(ready()),
                Some(claimed.clone()),
                Some(of(Claimed, 1, "x"))
            ]),
            unlawful
        );
        let mut twice = changes(&[Some(ready())]);
        twice.extend(twice.clone());
        assert_eq!(History::default().check(&twice, 2), unlawful);
        assert_eq!(
            bad(&[Some(ready()), Some(claimed.clone()), None]),
            Err(Violation::Lost("q.a".into()))
        );
        assert_eq!(
            bad(&[Some(ready()), Some(claimed), Some(of(Dead, 1, ""))]),
            Err(Violation::Attempts("q.a".into()))
        );
        assert_eq!(
            bad(&[
                Some(ready()),
                Some(of(Claimed, 1, "r")),
                Some(again),
                Some(of(Dead, 2, ""))
            ]),
            Ok(())
        );
        let mut doubled = changes(&[Some(ready())]);
        doubled.push(ItemChange {
            name: "q.b".into(),
            ..doubled[0].clone()
        });
        assert_eq!(
            History::default().check(&doubled, 2),
            Err(Violation::Doubled("p".into()))
        );

        let order = History::default();
        order.note(Event::Delivered(Delivered {
            sequence: 2,
            ..delivered(1, "r", 0, 1)
        }));
        order.note(Event::Delivered(Delivered {
            sequence: 1,
            ..delivered(1, "s", 0, 1)
        }));
        assert_eq!(order.check_order(), Err(Violation::Order(2, 1)));
    }
}
