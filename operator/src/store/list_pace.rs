//! Shares a budget of pod lists among all configs that poll their pods.
//!
//! One edit of shared defaults can put a thousand configs on trial at once. Each then lists its
//! pods less often, in the same proportion. A decision that changes anything still lists them
//! first.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use quorate_judge::Key;

/// The most lists that all configs together aim at, in 1,000 seconds.
const BUDGET: u64 = 50_000;

/// No interval is stretched beyond this, so that a step is confirmed in time.
const LONGEST: Duration = Duration::from_secs(30);

/// How often the configs want to list their pods.
#[derive(Default)]
pub struct ListPace(Mutex<Demand>);

/// In lists per 1,000 seconds.
#[derive(Default)]
struct Demand {
    by_config: HashMap<Key, u64>,
    total: u64,
}

impl ListPace {
    /// Records the interval that a config wants, or that it wants none. Returns the one that it
    /// gets.
    pub fn stretched(&self, key: &Key, wanted: Option<Duration>) -> Option<Duration> {
        let mut demand = self.0.lock();
        demand.total -= demand.by_config.remove(key).unwrap_or_default();
        let wanted = wanted?;
        let millis = u64::try_from(wanted.as_millis()).unwrap_or(u64::MAX);
        let own = 1_000_000 / millis.max(1);
        demand.by_config.insert(key.clone(), own);
        demand.total += own;
        let stretched = Duration::from_millis(millis.saturating_mul(demand.total) / BUDGET);
        Some(stretched.min(LONGEST).max(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_configs_on_trial_list_fifty_times_a_second() {
        let (pace, second) = (ListPace::default(), Some(Duration::from_secs(1)));
        let key = |index: usize| Key {
            namespace: "shop".into(),
            name: format!("config-{index}"),
        };
        for index in 0..50 {
            assert_eq!(pace.stretched(&key(index), second), second);
        }
        for index in 50..1000 {
            pace.stretched(&key(index), second);
        }
        assert_eq!(
            pace.stretched(&key(0), second),
            Some(Duration::from_secs(20))
        );

        for index in 1..1000 {
            assert_eq!(pace.stretched(&key(index), None), None);
        }
        assert_eq!(pace.stretched(&key(0), second), second);
    }
}
