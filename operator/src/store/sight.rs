//! Knows when nobody has seen a config's pods: during the outages of the API server, and before
//! this operator took the config over.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use jiff::Timestamp;
use parking_lot::Mutex;
use quorate_judge::{
    Key,
    observed::{Blindness, Gap, HeadSnapshot, Sight},
};
use tokio::time::Instant;

use super::Store;

/// The shortest silence of the API server that counts as an outage.
const SHORTEST_OUTAGE: Duration = Duration::from_secs(5);

/// A read that is dropped after a silence of this length has timed out, and was not just cancelled.
const PATIENCE: Duration = Duration::from_secs(1);

/// The most outages that are remembered.
const MAX_OUTAGES: usize = 32;

/// A time without sight. It has no date, so a step of the clock cannot move it into the future.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch {
    length: Duration,
    end: Instant,
}

impl Stretch {
    fn ending_now(length: Duration) -> Self {
        let end = Instant::now();
        Self { length, end }
    }

    fn dated(self, cause: Blindness, now: Timestamp) -> Gap {
        let before = |time: Timestamp, length| time.checked_sub(length).unwrap_or(Timestamp::MIN);
        let until = before(now, self.end.elapsed());
        let from = before(until, self.length);
        Gap { cause, from, until }
    }
}

/// How the API server has answered this process. All clones share it.
#[derive(Clone, Default)]
pub struct Contact(Arc<Mutex<Answers>>);

#[derive(Default)]
struct Answers {
    /// How many reads wait for their answer.
    waiting: usize,
    /// Whether a read has failed since the last answer.
    has_failed: bool,
    /// Since when reads have waited or failed, and no request has got an answer.
    silent_since: Option<Instant>,
    outages: VecDeque<Stretch>,
}

impl Answers {
    /// The outage that lasts now.
    fn outage(&self) -> Option<Stretch> {
        let length = self.silent_since?.elapsed();
        (length >= SHORTEST_OUTAGE).then(|| Stretch::ending_now(length))
    }
}

/// A read that waits for its answer, until this is dropped.
pub struct WaitingRead(Contact);

impl Contact {
    /// Records the start of a read. Only reads show an outage, because a write also waits for
    /// other people's webhooks, and fails with them.
    #[must_use]
    pub fn begin_read(&self) -> WaitingRead {
        let mut answers = self.0.lock();
        answers.waiting += 1;
        answers.silent_since.get_or_insert_with(Instant::now);
        WaitingRead(self.clone())
    }

    /// Records that the API server has served a request, which ends an outage.
    pub fn answered(&self) {
        let mut answers = self.0.lock();
        if let Some(outage) = answers.outage() {
            answers.outages.truncate(MAX_OUTAGES - 1);
            answers.outages.push_front(outage);
        }
        answers.has_failed = false;
        answers.silent_since = (answers.waiting > 0).then(Instant::now);
    }

    fn outages(&self) -> Vec<Stretch> {
        let answers = self.0.lock();
        let past = answers.outages.iter().copied();
        past.chain(answers.outage()).collect()
    }
}

impl WaitingRead {
    /// Records that the read has got no answer, or an error of the server.
    pub fn failed(self) {
        self.0.0.lock().has_failed = true;
    }
}

impl Drop for WaitingRead {
    fn drop(&mut self) {
        let mut answers = self.0.0.lock();
        answers.waiting -= 1;
        let has_given_up = (answers.silent_since).is_some_and(|since| since.elapsed() >= PATIENCE);
        answers.has_failed |= has_given_up;
        if answers.waiting == 0 && !answers.has_failed {
            answers.silent_since = None;
        }
    }
}

impl Store {
    /// Records when an operator has last written the status of a config.
    pub fn status_seen(&self, key: &Key, written_at: Option<Timestamp>) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.reported_at = written_at;
        }
    }

    /// What nobody has seen of a config. The first call of a leadership ends the absence, which
    /// began with the last write of the status or the last confirmation of a step.
    #[must_use]
    pub fn sight(&self, key: &Key, snapshot: &HeadSnapshot, now: Timestamp) -> Sight {
        let absence = self.lock().live_entry(key).map(|entry| {
            let last_sign = snapshot.head().map_or(now, |head| {
                let confirmed_at = head.rollout_state.confirmed_at();
                confirmed_at.max(entry.reported_at).unwrap_or_default()
            });
            let length = now.duration_since(last_sign).try_into();
            *(entry.absence).get_or_insert(Stretch::ending_now(length.unwrap_or_default()))
        });
        let absence = absence.filter(|absence| !absence.length.is_zero());
        let outages = self.contact.outages().into_iter();
        outages
            .map(|outage| outage.dated(Blindness::Outage, now))
            .chain(absence.map(|absence| absence.dated(Blindness::Absence, now)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn seconds(contact: &Contact) -> Vec<u64> {
        let outages = contact.outages().into_iter();
        outages.map(|outage| outage.length.as_secs()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_lasts_from_the_first_failed_read_to_the_next_answer() {
        let contact = Contact::default();
        contact.begin_read().failed();
        advance(Duration::from_secs(20)).await;
        contact.begin_read().failed();
        assert_eq!(seconds(&contact), [20]);
        advance(Duration::from_secs(10)).await;
        contact.answered();
        advance(Duration::from_secs(60)).await;
        assert_eq!(seconds(&contact), [30]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_frozen_server_is_down_unless_it_serves_other_requests() {
        for (serves_others, outages) in [(false, &[8][..]), (true, &[])] {
            let contact = Contact::default();
            let read = contact.begin_read();
            advance(Duration::from_secs(4)).await;
            if serves_others {
                contact.answered();
            }
            advance(Duration::from_secs(4)).await;
            drop(read);
            contact.answered();
            assert_eq!(seconds(&contact), outages);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn reads_with_short_time_limits_add_up_to_an_outage() {
        let contact = Contact::default();
        for _ in 0..5 {
            let _read = contact.begin_read();
            advance(Duration::from_secs(2)).await;
        }
        assert_eq!(seconds(&contact), [10]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_time_after_a_cancelled_read_is_no_outage() {
        let contact = Contact::default();
        drop(contact.begin_read());
        advance(Duration::from_secs(60)).await;
        contact.answered();
        assert!(seconds(&contact).is_empty());
    }
}
