//! A register in memory with the faults of a real one, for models and property tests.

use std::{collections::VecDeque, fmt::Debug, sync::Arc, time::Duration};

use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{Random, Register, RegisterError, Version, Versioned};

/// A fault that one call meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No fault: the write is done and answered.
    None,
    /// The write is done, and the reply is lost.
    LostReply,
    /// The write is not done, and the reply is lost.
    LostRequest,
    /// The reply is lost, and the write is done right before the call after the next.
    Delayed,
    /// The write is not done, and the reply reports a conflict.
    FalseConflict,
}

impl Version for u64 {
    fn token(&self) -> u64 {
        *self
    }
}

struct Inner<S> {
    versions: watch::Sender<Versioned<S, u64>>,
    faults: VecDeque<Fault>,
    lost_reads: VecDeque<bool>,
    delayed: Vec<(u8, u64, S)>,
}

/// A register in memory. Clones are the same register.
pub struct SimRegister<S> {
    inner: Arc<Mutex<Inner<S>>>,
    lag: Option<(Arc<Random>, Duration)>,
}

impl<S> Clone for SimRegister<S> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            lag: self.lag.clone(),
        }
    }
}

impl<S: Clone + Send + Sync + 'static> SimRegister<S> {
    /// Creates a register with this value.
    #[must_use]
    pub fn new(state: S) -> Self {
        let versions = watch::Sender::new(Versioned { state, version: 0 });
        let (faults, lost_reads, delayed) = (VecDeque::new(), VecDeque::new(), Vec::new());
        Self {
            inner: Arc::new(Mutex::new(Inner {
                versions,
                faults,
                lost_reads,
                delayed,
            })),
            lag: None,
        }
    }

    /// Adds latency: each request and each reply takes a random time up to `longest`.
    #[must_use]
    pub fn far(self, random: Arc<Random>, longest: Duration) -> Self {
        Self {
            lag: Some((random, longest)),
            ..self
        }
    }

    /// Injects these faults into the next writes, one each.
    pub fn inject(&self, faults: impl IntoIterator<Item = Fault>) {
        self.inner.lock().faults.extend(faults);
    }

    /// Sets for each of the next reads whether its reply is lost.
    pub fn lose_reads(&self, lost: impl IntoIterator<Item = bool>) {
        self.inner.lock().lost_reads.extend(lost);
    }

    /// Returns the current value, without faults.
    #[must_use]
    pub fn now(&self) -> Versioned<S, u64> {
        self.inner.lock().versions.borrow().clone()
    }

    async fn delay(&self) {
        match &self.lag {
            Some((random, longest)) => tokio::time::sleep(random.up_to(*longest)).await,
            None => tokio::task::yield_now().await,
        }
    }

    fn read_at_once(&self) -> Result<Versioned<S, u64>, RegisterError> {
        let mut inner = self.inner.lock();
        inner.land_delayed();
        if inner.lost_reads.pop_front().unwrap_or_default() {
            return Err(RegisterError::Unknown("the reply was lost".to_owned()));
        }
        let now = inner.versions.borrow().clone();
        Ok(now)
    }

    fn write_at_once(&self, base: u64, next: &S) -> Result<u64, RegisterError> {
        let mut inner = self.inner.lock();
        inner.land_delayed();
        let lost = Err(RegisterError::Unknown("the reply was lost".to_owned()));
        match inner.faults.pop_front().unwrap_or(Fault::None) {
            Fault::None => inner.write(base, next),
            Fault::LostReply => inner.write(base, next).and(lost),
            Fault::LostRequest => lost,
            Fault::Delayed => {
                inner.delayed.push((2, base, next.clone()));
                lost
            }
            Fault::FalseConflict => Err(RegisterError::Conflict),
        }
    }
}

impl<S: Clone + Send + Sync + 'static> Inner<S> {
    fn write(&self, base: u64, next: &S) -> Result<u64, RegisterError> {
        let present = self.versions.borrow().version;
        if present != base {
            return Err(RegisterError::Conflict);
        }
        self.versions.send_replace(Versioned {
            state: next.clone(),
            version: present + 1,
        });
        Ok(present + 1)
    }

    /// Applies delayed writes that are due and whose base is still current.
    fn land_delayed(&mut self) {
        for (calls, ..) in &mut self.delayed {
            *calls -= 1;
        }
        let (due, rest): (Vec<_>, Vec<_>) =
            self.delayed.drain(..).partition(|(calls, ..)| *calls == 0);
        self.delayed = rest;
        for (_, base, next) in due {
            // Most delayed writes end in a conflict.
            let _ = self.write(base, &next);
        }
    }
}

impl<S: Clone + Send + Sync + Debug + 'static> Register for SimRegister<S> {
    type State = S;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<S, u64>, RegisterError> {
        self.delay().await;
        let answer = self.read_at_once();
        self.delay().await;
        answer
    }

    async fn compare_and_swap(&self, base: &u64, next: &S) -> Result<u64, RegisterError> {
        self.delay().await;
        let answer = self.write_at_once(*base, next);
        self.delay().await;
        answer
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<S, u64>>> {
        let (versions, from) = (self.inner.lock().versions.subscribe(), *from);
        futures::stream::unfold((versions, from), |(mut versions, from)| async move {
            let newer = versions
                .wait_for(|at| at.version > from)
                .await
                .ok()?
                .clone();
            let version = newer.version;
            Some((Some(newer), (versions, version)))
        })
        .boxed()
    }

    fn name(&self) -> String {
        "a register in memory".to_owned()
    }
}
