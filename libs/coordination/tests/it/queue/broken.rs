//! Stores that each break one guarantee which the queue relies on. The checks must detect it.

use futures::stream::BoxStream;
use jiff::Timestamp;
use quorate_coordination::{
    Register, RegisterError, Versioned,
    queue::{Event, Item, MessageFilter, SimItem, SimQueue, SimStore, Store},
};

/// The broken guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// Writes ignore the base version.
    Unconditional,
    /// The creation of an item is confirmed but not done.
    Forgetful,
    /// Items that are acknowledged in their first attempt become ready again.
    Reverted,
}

/// A store with a broken guarantee.
#[derive(Clone)]
pub struct Broken(pub SimStore, pub Fault);

/// Returns a store without a defect. It has the type of the others, so that the queue is compiled
/// once.
pub const fn intact(store: SimStore) -> Broken {
    Broken(store, Fault::None)
}

pub struct BrokenItem {
    item: SimItem,
    fault: Fault,
}

impl Register for BrokenItem {
    type State = Item;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<Item, u64>, RegisterError> {
        self.item.read().await
    }

    async fn compare_and_swap(&self, base: &u64, next: &Item) -> Result<u64, RegisterError> {
        match self.fault {
            Fault::Unconditional => loop {
                let now = self.item.read().await?.version;
                match self.item.compare_and_swap(&now, next).await {
                    Err(RegisterError::Conflict) => {}
                    answer => return answer,
                }
            },
            Fault::Forgetful if *base == 0 => Ok(1),
            Fault::Reverted
                if next.state() == quorate_crds::QueueItemState::Acknowledged
                    && next.status.attempts == 1 =>
            {
                let version = self.item.compare_and_swap(base, next).await?;
                let again = Item {
                    status: quorate_crds::QueueItemStatus {
                        attempts: 1,
                        ..Default::default()
                    },
                    ..next.clone()
                };
                self.item.compare_and_swap(&version, &again).await
            }
            _ => self.item.compare_and_swap(base, next).await,
        }
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<Item, u64>>> {
        self.item.watch(from)
    }

    fn name(&self) -> String {
        self.item.name()
    }
}

impl Store for Broken {
    type Queue = SimQueue;
    type Item = BrokenItem;

    fn queue(&self) -> &SimQueue {
        self.0.queue()
    }

    fn item(&self, name: &str) -> BrokenItem {
        BrokenItem {
            item: self.0.item(name),
            fault: self.1,
        }
    }

    async fn list(
        &self,
        filter: MessageFilter,
        each: &mut (dyn FnMut(String, Versioned<Item, u64>) + Send),
    ) -> Result<u64, RegisterError> {
        self.0.list(filter, each).await
    }

    fn watch(&self, from: u64) -> BoxStream<'static, Event<u64>> {
        self.0.watch(from)
    }

    async fn remove(&self, name: &str, version: &u64) -> Result<(), RegisterError> {
        self.0.remove(name, version).await
    }

    async fn time(&self) -> Result<Option<Timestamp>, RegisterError> {
        self.0.time().await
    }
}
