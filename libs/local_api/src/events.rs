//! Events for the application: changed configuration and lost locks.
//!
//! The last events are kept in a ring buffer, and each subscriber has a position in it. A
//! subscriber that falls out of the buffer gets a lagged event and continues from the present,
//! so neither slow nor many subscribers cost memory.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::watch;

use crate::subscribers::Subscribers;

/// The number of events that are kept.
pub const CAPACITY: usize = 256;

/// An event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Event {
    /// `config`: another set of files is active.
    Config(ConfigChanged),
    /// `lock-lost`: this pod lost a lock that it held.
    LockLost(LockLost),
}

/// Another set of files is active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ConfigChanged {
    /// The config's name.
    pub config: String,
    /// The revision.
    pub revision: i64,
    /// The hash of the content.
    pub hash: String,
}

/// A lock is lost: the application must stop using what the lock protects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct LockLost {
    /// The lock's name.
    pub lock: String,
    /// The fencing token that the lock was held with.
    pub token: u64,
    /// Why the lock was lost.
    pub reason: String,
}

impl Event {
    /// The name of the event in server-sent event streams.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Config(_) => "config",
            Self::LockLost(_) => "lock-lost",
        }
    }
}

/// Events were missed: they are no longer kept, or an earlier process sent them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lagged;

struct Ring {
    next: u64,
    kept: VecDeque<Event>,
    /// Whether there ever was one. Most pods have none, and so keep no events.
    has_subscriber: bool,
    configs: BTreeMap<String, ConfigChanged>,
}

/// The ring buffer of events, and the current state of each config.
pub struct Events {
    epoch: String,
    ring: Mutex<Ring>,
    next: watch::Sender<u64>,
    subscribers: Subscribers,
}

impl Default for Events {
    fn default() -> Self {
        // No two processes of a pod start in the same microsecond.
        let epoch = format!("{:x}", Timestamp::now().as_microsecond());
        let ring = Ring {
            next: 0,
            kept: VecDeque::new(),
            has_subscriber: false,
            configs: BTreeMap::new(),
        };
        Self {
            epoch,
            ring: Mutex::new(ring),
            next: watch::Sender::new(0),
            subscribers: Subscribers::default(),
        }
    }
}

impl Events {
    /// Publishes an event to all subscribers. A config's event that repeats its last one is
    /// dropped.
    pub fn publish(&self, event: Event) {
        if let Event::Config(ConfigChanged { config, hash, .. }) = &event {
            self.subscribers.switched(config, hash);
        }
        let mut ring = self.ring.lock();
        if let Event::Config(config) = &event
            && ring
                .configs
                .insert(config.config.clone(), config.clone())
                .as_ref()
                == Some(config)
        {
            return;
        }
        if ring.kept.len() == CAPACITY {
            ring.kept.pop_front();
        }
        if ring.has_subscriber {
            ring.kept.push_back(event);
        }
        ring.next += 1;
        let next = ring.next;
        drop(ring);
        self.next.send_replace(next);
    }

    /// Returns the subscribers that answer the events of configs.
    #[must_use]
    pub const fn subscribers(&self) -> &Subscribers {
        &self.subscribers
    }

    /// Returns the current state of every config, and the position of the events that follow.
    /// Events are kept from the first call on.
    #[must_use]
    pub fn snapshot(&self) -> (Vec<Event>, u64) {
        let mut ring = self.ring.lock();
        ring.has_subscriber = true;
        (
            ring.configs.values().cloned().map(Event::Config).collect(),
            ring.next,
        )
    }

    /// Returns the events from a position on.
    ///
    /// # Errors
    /// When some of them are no longer kept.
    pub fn since(&self, position: u64) -> Result<Vec<Event>, Lagged> {
        let ring = self.ring.lock();
        let missed = ring
            .next
            .checked_sub(position)
            .and_then(|missed| usize::try_from(missed).ok())
            .ok_or(Lagged)?;
        let skipped = ring.kept.len().checked_sub(missed).ok_or(Lagged)?;
        Ok(ring.kept.iter().skip(skipped).cloned().collect())
    }

    /// Returns a channel that changes with every event.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.next.subscribe()
    }

    /// Returns the event id that stands for this position.
    #[must_use]
    pub fn id(&self, position: u64) -> String {
        format!("{}-{position}", self.epoch)
    }

    /// Returns the position that an event id stands for.
    ///
    /// # Errors
    /// When another process gave out the id.
    pub fn position(&self, id: &str) -> Result<u64, Lagged> {
        let (epoch, position) = id.rsplit_once('-').ok_or(Lagged)?;
        if epoch == self.epoch {
            position.parse().map_err(|_| Lagged)
        } else {
            Err(Lagged)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(token: u64) -> Event {
        Event::LockLost(LockLost {
            lock: "l".into(),
            token,
            reason: "r".into(),
        })
    }

    fn config(revision: i64) -> Event {
        Event::Config(ConfigChanged {
            config: "web".into(),
            revision,
            hash: format!("h{revision}"),
        })
    }

    #[test]
    fn no_event_is_kept_before_the_first_subscriber() {
        let events = Events::default();
        events.publish(config(1));
        assert_eq!(events.since(0), Err(Lagged));
        let (state, position) = events.snapshot();
        assert_eq!(state, [config(1)]);
        events.publish(config(2));
        assert_eq!(events.since(position), Ok(vec![config(2)]));
    }

    #[test]
    fn subscribers_resume_or_learn_that_they_lagged() {
        let events = Events::default();
        let (first, position) = events.snapshot();
        assert!(first.is_empty());
        events.publish(lost(1));
        events.publish(lost(2));
        assert_eq!(events.since(position), Ok(vec![lost(1), lost(2)]));
        assert_eq!(events.since(position + 1), Ok(vec![lost(2)]));
        assert_eq!(events.since(position + 2), Ok(vec![]));
        assert_eq!(
            events.since(position + 3),
            Err(Lagged),
            "a place that was never reached"
        );
        for token in 0..CAPACITY as u64 {
            events.publish(lost(token));
        }
        assert_eq!(events.since(position + 1), Err(Lagged));
        assert_eq!(
            events.since(position + 2).map(|events| events.len()),
            Ok(CAPACITY)
        );
    }

    #[test]
    fn republished_files_cause_no_event() {
        let events = Events::default();
        let (_, position) = events.snapshot();
        for revision in [1, 1, 2, 2, 1] {
            events.publish(config(revision));
        }
        assert_eq!(
            events.since(position),
            Ok(vec![config(1), config(2), config(1)])
        );
        assert_eq!(events.snapshot(), (vec![config(1)], 3));
    }

    #[test]
    fn event_ids_of_another_process_are_rejected() {
        let events = Events::default();
        assert_eq!(events.position(&events.id(7)), Ok(7));
        for id in ["", "7", "0-7", &format!("{}x", events.id(7))] {
            assert_eq!(events.position(id), Err(Lagged), "{id}");
        }
    }
}
