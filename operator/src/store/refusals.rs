//! Finds out by experiment whether the API server refuses a pod because it names copies.
//!
//! Admission never hears what becomes of a pod. But a controller that asks for the same pod again
//! and again, while its own object stays as it is, was refused. For a moment, its pods then keep
//! their sources. If they are refused like that too, the next ones get copies again.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

/// The most pods that are remembered.
const MAX_PODS: usize = 4096;

/// How often a pod must be asked for, unless its controller reports a refusal.
const ATTEMPTS: u32 = 5;

/// How long refusals must last before the experiment.
const PATIENCE: SignedDuration = SignedDuration::from_secs(1);

/// How long the experiment lasts, so that it covers one batch of pods.
const EXPERIMENT: SignedDuration = SignedDuration::from_secs(2);

/// How long its result holds.
const MEMORY: SignedDuration = SignedDuration::from_secs(300);

/// One request of a controller that lacks pods.
pub struct Attempt {
    /// A digest of the pod's place, and of the version of the controller's object.
    pub id: [u8; 32],
    /// Whether that object says that a policy has denied a pod.
    pub is_denied: bool,
}

struct Series {
    began: Timestamp,
    attempts: u32,
    experiment: Option<Timestamp>,
}

/// The attempts that this replica has seen.
#[derive(Default)]
pub struct Refusals(Mutex<BTreeMap<[u8; 32], Series>>);

impl Refusals {
    /// Notes an attempt, and returns whether its pod is to go without copies.
    pub fn steps_aside(&self, attempt: &Attempt, now: Timestamp) -> bool {
        let mut all = self.0.lock();
        if all.len() >= MAX_PODS {
            let oldest = all
                .iter()
                .min_by_key(|(_, series)| series.began)
                .map(|(id, _)| *id);
            all.retain(|id, _| Some(*id) != oldest);
        }
        let series = all.entry(attempt.id).or_insert(Series {
            began: now,
            attempts: 0,
            experiment: None,
        });
        series.attempts = series.attempts.saturating_add(1);
        series
            .experiment
            .take_if(|began| now.duration_since(*began) >= MEMORY);
        let is_refused = (attempt.is_denied || series.attempts >= ATTEMPTS)
            && now.duration_since(series.began) >= PATIENCE;
        is_refused && now.duration_since(*series.experiment.get_or_insert(now)) < EXPERIMENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the attempts, in milliseconds, whose pods go without copies.
    fn plain(times: &[i64], id: fn(usize) -> u8, is_denied: bool) -> Vec<i64> {
        let refusals = Refusals::default();
        let steps_aside = |(index, time): &(usize, i64)| {
            let attempt = Attempt {
                id: [id(*index); 32],
                is_denied,
            };
            refusals.steps_aside(&attempt, Timestamp::from_millisecond(*time).unwrap())
        };
        times
            .iter()
            .copied()
            .enumerate()
            .filter(steps_aside)
            .map(|(_, time)| time)
            .collect()
    }

    #[test]
    fn a_pod_that_is_refused_either_way_gets_copies_again() {
        let back_off: Vec<_> = (0..17).map(|failures| 5 << failures).collect();
        assert_eq!(plain(&back_off, |_| 0, false), [1280, 2560, 327_680]);
    }

    #[test]
    fn only_repeated_or_reported_attempts_are_refusals() {
        let times = [0, 1000, 2000, 3000, 4000, 5000];
        assert!(plain(&times, |index| index.try_into().unwrap(), false).is_empty());
        assert!(plain(&times[..4], |_| 0, false).is_empty());
        assert_eq!(plain(&times[..2], |_| 0, true), [1000]);
    }
}
