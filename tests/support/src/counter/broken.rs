//! Registers that each break one guarantee which the counter relies on. The checks must detect it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use futures::stream::BoxStream;
use quorate_coordination::{CounterState, Register, RegisterError, Versioned};
use quorate_crds::CounterWriter;

type At<R> = Versioned<CounterState, <R as Register>::Version>;
type Writers = BTreeMap<String, CounterWriter>;

/// A register that changes what is read and written.
pub struct Broken<R> {
    register: R,
    /// The writers as last read or written.
    known: Arc<Mutex<Writers>>,
    how: How,
}

#[derive(Clone, Copy, PartialEq)]
enum How {
    Amnesia,
    Forgetting,
    Registering,
    Unconditional,
}

impl<R> Broken<R> {
    fn new(register: R, how: How) -> Self {
        Self {
            register,
            known: Arc::default(),
            how,
        }
    }
}

/// Hides the number of each writer's last batch.
pub fn amnesia<R>(register: R) -> Broken<R> {
    Broken::new(register, How::Amnesia)
}

/// Removes all entries in each read.
pub fn forgetting<R>(register: R) -> Broken<R> {
    Broken::new(register, How::Forgetting)
}

/// Creates missing entries again, as if unregistered writers could write.
pub fn registering<R>(register: R) -> Broken<R> {
    Broken::new(register, How::Registering)
}

/// Ignores the base version.
pub fn unconditional<R>(register: R) -> Broken<R> {
    Broken::new(register, How::Unconditional)
}

impl<R: Register<State = CounterState>> Register for Broken<R> {
    type State = CounterState;
    type Version = R::Version;

    async fn read(&self) -> Result<At<R>, RegisterError> {
        let mut at = self.register.read().await?;
        let mut known = self.known.lock().unwrap();
        let writers = &mut at.state.status.writers;
        match self.how {
            How::Unconditional => {}
            How::Forgetting => writers.clear(),
            How::Registering => writers.clone_from(&known),
            How::Amnesia => known.clone_from(writers),
        }
        if self.how != How::Unconditional {
            for writer in writers.values_mut() {
                writer.sequence = 0;
            }
        }
        drop(known);
        Ok(at)
    }

    async fn compare_and_swap(
        &self,
        base: &R::Version,
        next: &CounterState,
    ) -> Result<R::Version, RegisterError> {
        let mut next = next.clone();
        match self.how {
            How::Forgetting => {}
            How::Registering => self
                .known
                .lock()
                .unwrap()
                .extend(next.status.writers.clone()),
            // The API server would reject lower numbers.
            How::Amnesia => {
                for (id, writer) in &*self.known.lock().unwrap() {
                    next.status
                        .writers
                        .entry(id.clone())
                        .and_modify(|next| next.sequence = next.sequence.max(writer.sequence));
                }
            }
            How::Unconditional => loop {
                let present = self.register.read().await?.version;
                match self.register.compare_and_swap(&present, &next).await {
                    Err(RegisterError::Conflict) => {}
                    answer => return answer,
                }
            },
        }
        self.register.compare_and_swap(base, &next).await
    }

    fn watch(&self, from: &R::Version) -> BoxStream<'static, Option<At<R>>> {
        self.register.watch(from)
    }

    fn name(&self) -> String {
        self.register.name()
    }
}
