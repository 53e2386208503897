//! A register on a server with two processors, where each request slows down all others. The costs
//! resemble those of kube-apiserver: a conflict costs as much as a write, and both grow with the
//! object.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, future::join_all, stream::BoxStream};
use quorate_coordination::{
    LockState, Random, Register, RegisterError, Versioned,
    counter::CounterState,
    lock::{MANY, address},
};
use tokio::{
    sync::{Semaphore, watch},
    time::sleep,
};

/// The longest delay of a request, a reply or an event.
const LATENCY: Duration = Duration::from_millis(2);

/// What the server knows about a state.
pub trait Served: Clone + Send + Sync + 'static {
    /// Returns the milliseconds of processor time that a write takes. A read takes a quarter.
    fn cost(&self) -> usize;
    /// Returns whether the selector of this client's watch matches.
    fn concerns(&self, client: &str) -> bool;
}

impl Served for LockState {
    fn cost(&self) -> usize {
        3 + (self.holders.len() * 8 + self.waiters.len()) / 256
    }

    fn concerns(&self, client: &str) -> bool {
        (self.granted.as_deref()).is_some_and(|to| [MANY, client, address(client)].contains(&to))
    }
}

impl Served for CounterState {
    fn cost(&self) -> usize {
        let writers = self.status.writers.values();
        let tenths = writers.map(|one| if one.by.is_empty() { 1 } else { 10 });
        3 + tenths.sum::<usize>() / 200
    }

    fn concerns(&self, client: &str) -> bool {
        self.status.next == client
    }
}

/// The server, with one object.
pub struct BusyServer<S> {
    object: watch::Sender<Versioned<S, u64>>,
    processors: Semaphore,
    random: Random,
}

/// A client's connection to the server.
pub struct Connection<S>(pub Arc<BusyServer<S>>, pub String);

impl<S: Served> BusyServer<S> {
    pub fn new(state: S) -> Arc<Self> {
        Arc::new(Self {
            object: watch::Sender::new(Versioned { state, version: 1 }),
            processors: Semaphore::new(2),
            random: Random::from_seed("latency"),
        })
    }

    /// Keeps the processors busy with this many requests of other programs.
    pub async fn load(&self, requests: usize) {
        join_all((0..requests).map(|_| self.serve(usize::MAX, || ()))).await;
    }

    async fn serve<T>(&self, millis: usize, effect: impl FnOnce() -> T) -> T {
        sleep(self.random.up_to(LATENCY)).await;
        for _ in 0..millis {
            let _processor = self.processors.acquire().await;
            sleep(Duration::from_millis(1)).await;
        }
        let reply = effect();
        sleep(self.random.up_to(LATENCY)).await;
        reply
    }
}

impl<S: Served> Register for Connection<S> {
    type State = S;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<S, u64>, RegisterError> {
        let object = &self.0.object;
        let cost = object.borrow().state.cost().div_ceil(4);
        Ok(self.0.serve(cost, || object.borrow().clone()).await)
    }

    async fn compare_and_swap(&self, base: &u64, next: &S) -> Result<u64, RegisterError> {
        let write = || {
            if self.0.object.borrow().version != *base {
                return Err(RegisterError::Conflict);
            }
            let (state, version) = (next.clone(), base + 1);
            self.0.object.send_replace(Versioned { state, version });
            Ok(version)
        };
        self.0.serve(next.cost(), write).await
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<S, u64>>> {
        self.watch_for(from, &self.1)
    }

    fn watch_for(&self, from: &u64, client: &str) -> BoxStream<'static, Option<Versioned<S, u64>>> {
        let watch = (Arc::clone(&self.0), client.to_owned(), *from);
        let events = futures::stream::unfold(watch, |(server, client, from)| async move {
            let mut versions = server.object.subscribe();
            let matching = versions.wait_for(|at| at.version > from && at.state.concerns(&client));
            let at = matching.await.ok()?.clone();
            sleep(server.random.up_to(LATENCY)).await;
            let version = at.version;
            Some((Some(at), (server, client, version)))
        });
        events.boxed()
    }

    fn is_selective(&self) -> bool {
        true
    }

    fn name(&self) -> String {
        "an object on a busy server".to_owned()
    }
}
