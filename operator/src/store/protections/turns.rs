//! Lets a few workloads at a time restart for their first copies.

use jiff::Timestamp;
use quorate_judge::Key;

use super::{Inner, Protections};

/// The most turns at the same time, in one namespace and in all.
const MAX_IN_NAMESPACE: usize = 3;
const MAX_IN_ALL: usize = 10;

/// After this many seconds, a restart that is stuck no longer holds up the others.
const LONGEST_TURN: i64 = 600;

/// The place of one workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Turn {
    /// It needs no such restart now.
    #[default]
    Unwanted,
    /// It waits for others.
    Wanted,
    /// It has been free to restart since this time.
    Taken(Timestamp),
}

impl Protections {
    /// Asks for a turn, and returns whether the config has got one.
    #[must_use]
    pub fn take_turn(&self, config: &Key, now: Timestamp) -> bool {
        let mut inner = self.inner.lock();
        let has_room = has_room(&inner.turns(now), config);
        if let Some(known) = inner.configs.get_mut(config) {
            known.state.turn = if has_room {
                Turn::Taken(now)
            } else {
                Turn::Wanted
            };
        }
        has_room
    }

    /// Gives up a turn or the wish for one, and returns the configs that can have one now.
    #[must_use]
    pub fn end_turn(&self, config: &Key, now: Timestamp) -> Vec<Key> {
        self.amend(config, |known| known.turn = Turn::Unwanted);
        let inner = self.inner.lock();
        let (mut turns, mut next) = (inner.turns(now), Vec::new());
        for (key, other) in &inner.configs {
            if other.state.turn == Turn::Wanted && has_room(&turns, key) {
                turns.push(key);
                next.push(key.clone());
            }
        }
        next
    }
}

impl Inner {
    fn turns(&self, now: Timestamp) -> Vec<&Key> {
        let lasts = |turn| matches!(turn, Turn::Taken(at) if now.duration_since(at).as_secs() < LONGEST_TURN);
        self.configs
            .iter()
            .filter(|(_, config)| lasts(config.state.turn))
            .map(|(key, _)| key)
            .collect()
    }
}

fn has_room(turns: &[&Key], config: &Key) -> bool {
    let neighbours = turns
        .iter()
        .filter(|other| other.namespace == config.namespace);
    turns.len() < MAX_IN_ALL && neighbours.count() < MAX_IN_NAMESPACE
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_few_workloads_restart_at_a_time() {
        let (protections, start) = (Protections::default(), Timestamp::UNIX_EPOCH);
        let key = |namespace: usize, name: usize| Key {
            namespace: namespace.to_string(),
            name: name.to_string(),
        };
        let asks = |key: Key| {
            let config = json!({"metadata": {}, "spec": {"workload": {"kind": "Deployment", "name": key.name}}});
            protections.config_changed(&key, Some(&from_value(config).unwrap()));
            protections.take_turn(&key, start)
        };
        let granted = [0, 1, 2, 3, 4]
            .map(|namespace| (0..4).filter(|name| asks(key(namespace, *name))).count());
        assert_eq!(granted, [3, 3, 3, 1, 0]);
        assert!(protections.end_turn(&key(4, 0), start).is_empty());
        assert_eq!(protections.end_turn(&key(1, 0), start), [key(1, 3)]);
        let after = |seconds| Timestamp::from_second(seconds).unwrap();
        assert!(!protections.take_turn(&key(0, 3), after(599)));
        assert!(protections.take_turn(&key(0, 3), after(600)));
    }
}
