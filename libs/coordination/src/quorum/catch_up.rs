//! Catch-up of members outside the fast quorum. They were not asked to accept the latest values.
//! Shortly afterwards they receive the last one, so that they are nearly up to date when they are
//! needed.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{AcceptorState, Ballot, Member, Value};
use crate::Register;

/// The longest time that a reachable member lags behind.
const DELAY: Duration = Duration::from_millis(100);

/// A value for members that missed it.
pub(super) struct CatchUpWrite<S, R: Register> {
    pub members: Vec<Arc<Member<S, R>>>,
    pub ballot: Ballot,
    pub value: S,
    /// The ballot to promise with it.
    pub next: Ballot,
}

/// Writes the latest value to members that missed it.
pub(super) struct CatchUp<S, R: Register>(Arc<Mutex<State<S, R>>>);

struct State<S, R: Register> {
    last: Option<CatchUpWrite<S, R>>,
    /// Whether a task will deliver the next write.
    scheduled: bool,
}

impl<S, R: Register> Default for CatchUp<S, R> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(State {
            last: None,
            scheduled: false,
        })))
    }
}

impl<S: Value, R: Register<State = AcceptorState<S>>> CatchUp<S, R> {
    /// Delivers this value, or a later one that arrives in the meantime. A member that has accepted
    /// something newer rejects it.
    pub fn schedule(&self, late: CatchUpWrite<S, R>) {
        let mut state = self.0.lock();
        state.last = Some(late);
        if !std::mem::replace(&mut state.scheduled, true) {
            tokio::spawn(deliver(Arc::clone(&self.0)));
        }
    }
}

async fn deliver<S: Value, R: Register<State = AcceptorState<S>>>(
    catch_up: Arc<Mutex<State<S, R>>>,
) {
    loop {
        sleep(DELAY).await;
        let last = {
            let mut state = catch_up.lock();
            state.scheduled = state.last.is_some();
            state.last.take()
        };
        let Some(CatchUpWrite {
            members,
            ballot,
            value,
            next,
        }) = last
        else {
            return;
        };
        // The value is chosen already, so the replies do not matter.
        join_all(
            members
                .iter()
                .map(|member| member.accept(&ballot, &value, &next)),
        )
        .await;
    }
}
