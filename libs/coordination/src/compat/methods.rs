//! The deprecated names of methods.

use std::time::Duration;

use jiff::Timestamp;
use quorate_crds::QueueCounts;

use crate::{
    Delivery, Election, Hlc, KubeRegister, KubeState, Lamport, Lock, LockState, Process, Random,
    Register, RetryPolicy, Session, Stamp, Step, TooFarAhead,
    lock::{self, Observer, Repair},
    queue::{Item, QueueState, SequenceRange, Store, item},
    quorum::{
        AcceptorReply, AcceptorState, Member, Membership, ReconfigurableRegister, ReconfigureError,
        Transport, Value,
    },
    redlock::{self, MemberState},
};
#[cfg(feature = "simulation")]
use crate::{Fault, SimRegister, queue::SimStore};

impl<S: Store> Delivery<S> {
    /// The former name of `id`.
    #[deprecated(note = "use `id`")]
    #[must_use]
    pub fn item(&self) -> &str {
        self.id()
    }
}

impl<R: Register<State = LockState>> Election<R> {
    /// The former name of `drained`.
    #[deprecated(note = "use `drained`")]
    pub async fn taken_back(&self) {
        self.drained().await;
    }
}

impl Hlc {
    /// The former name of `observe`.
    #[deprecated(note = "use `observe`")]
    pub fn see(&self, stamp: Stamp, wall: Timestamp) -> Result<Stamp, TooFarAhead> {
        self.observe(stamp, wall)
    }
}

impl Item {
    /// The former name of `is_exhausted`.
    #[deprecated(note = "use `is_exhausted`")]
    #[must_use]
    pub fn is_spent(&self, max_attempts: u32) -> bool {
        self.is_exhausted(max_attempts)
    }

    /// The former name of `heartbeat`.
    #[deprecated(note = "use `heartbeat`")]
    #[must_use]
    pub fn sign(&self) -> Option<item::Heartbeat> {
        self.heartbeat()
    }
}

impl<S: KubeState> KubeRegister<S> {
    /// The former name of `with_writer`.
    #[deprecated(note = "use `with_writer`")]
    #[must_use]
    pub fn signed_by(self, session: &Session) -> Self {
        self.with_writer(session)
    }

    /// The former name of `with_label_selector`.
    #[deprecated(note = "use `with_label_selector`")]
    #[must_use]
    pub fn watching(self, selector: &str) -> Self {
        self.with_label_selector(selector)
    }
}

impl Lamport {
    /// The former name of `current`.
    #[deprecated(note = "use `current`")]
    #[must_use]
    pub fn present(&self) -> i64 {
        self.current()
    }

    /// The former name of `observe`.
    #[deprecated(note = "use `observe`")]
    pub fn see(&self, stamp: i64) {
        self.observe(stamp);
    }
}

impl<R: Register<State = LockState>> Lock<R> {
    /// The former name of `drained`.
    #[deprecated(note = "use `drained`")]
    pub async fn taken_back(&self) {
        self.drained().await;
    }
}

impl LockState {
    /// Grants what is free to the first waiters. Returns whether there were any.
    #[deprecated(note = "use `repair`, which passes over dead waiters")]
    #[must_use]
    pub fn settle(&self, now: Timestamp) -> Step<Self, bool> {
        if !self.is_vacant() {
            return Step::Answer(false);
        }
        let mut next = self.clone();
        next.promote(now);
        Step::Write(next, true)
    }

    /// Removes the holder that still has this heartbeat, and grants the lock to the next waiters.
    #[deprecated(note = "use `repair` with `Repair::Expire`")]
    #[must_use]
    pub fn steal(&self, heartbeat: &lock::Heartbeat, now: Timestamp) -> Step<Self, bool> {
        let mut step = self.repair(&Repair::Expire(vec![heartbeat.clone()]), "", now);
        if let Step::Write(next, _) = &mut step {
            next.promote(now);
        }
        step
    }

    /// The former name of `heartbeats`.
    #[deprecated(note = "use `heartbeats`")]
    pub fn signs(&self) -> impl Iterator<Item = (lock::Heartbeat, Duration)> {
        self.heartbeats()
    }
}

impl<S: Clone + PartialEq + Send + Sync + 'static, R: Register<State = AcceptorState<S>>>
    Member<S, R>
{
    /// The former name of `read_accepted`.
    #[deprecated(note = "use `read_accepted`")]
    pub async fn show(&self) -> AcceptorReply<S> {
        self.read_accepted().await
    }
}

impl MemberState {
    /// The former name of `heartbeat`.
    #[deprecated(note = "use `heartbeat`")]
    #[must_use]
    pub fn sign(&self) -> Option<redlock::Heartbeat> {
        self.heartbeat()
    }
}

impl Observer {
    /// Returns the time of the first expiry, unless the state changes.
    #[deprecated(note = "use `next_repair`")]
    #[must_use]
    pub fn next(&self, state: &LockState) -> Option<Duration> {
        self.next_expiry(state)
    }

    /// The former name of `observe`.
    #[deprecated(note = "use `observe`")]
    pub fn see(&mut self, state: &LockState, now: Duration) {
        self.observe(state, now);
    }
}

impl QueueState {
    /// The former form of `with_counts`.
    #[deprecated(note = "use `with_counts`")]
    #[must_use]
    pub fn counted(&self, counts: QueueCounts) -> Step<Self, bool> {
        self.with_counts(&self.uid, counts)
    }

    /// The former form of `allocate`. The sizes of the messages are unknown until the next count.
    #[deprecated(note = "use `allocate`")]
    #[must_use]
    pub fn number(&self, wanted: i64, length: Option<i64>) -> Step<Self, SequenceRange> {
        let count = usize::try_from(wanted.min(self.spec.max_length.into()));
        self.allocate(&vec![0; count.unwrap_or_default()], length)
    }

    /// The former name of `estimated_length`.
    #[deprecated(note = "use `estimated_length`")]
    #[must_use]
    pub fn longest(&self) -> i64 {
        self.estimated_length()
    }
}

impl<S: Value, L: Transport<S>> ReconfigurableRegister<S, L> {
    /// The former name of `reconfigure`.
    #[deprecated(note = "use `reconfigure`")]
    pub async fn change(&self, clusters: &[String]) -> Result<Membership, ReconfigureError> {
        self.reconfigure(clusters).await
    }

    /// The former name of `membership`.
    #[deprecated(note = "use `membership`")]
    #[must_use]
    pub fn place(&self) -> Membership {
        self.membership()
    }
}

impl RetryPolicy {
    /// The former name of `after_conflict`.
    #[deprecated(note = "use `after_conflict`")]
    pub fn conflict(&mut self, random: &Random) -> Duration {
        self.after_conflict(random)
    }

    /// The former name of `after_failure`.
    #[deprecated(note = "use `after_failure`")]
    pub fn failure(&mut self, random: &Random) -> Duration {
        self.after_failure(random)
    }
}

impl Session {
    /// The former name of `with_process`.
    #[deprecated(note = "use `with_process`")]
    #[must_use]
    pub fn of_process(self, process: Process) -> Self {
        self.with_process(process)
    }
}

#[cfg(feature = "simulation")]
impl<S: Clone + Send + Sync + 'static> SimRegister<S> {
    /// The former name of `inject`.
    #[deprecated(note = "use `inject`")]
    pub fn befall(&self, faults: impl IntoIterator<Item = Fault>) {
        self.inject(faults);
    }
}

#[cfg(feature = "simulation")]
impl SimStore {
    /// The former name of `inject`.
    #[deprecated(note = "use `inject`")]
    pub fn befall(&self, faults: impl IntoIterator<Item = Fault>) {
        self.inject(faults);
    }
}
