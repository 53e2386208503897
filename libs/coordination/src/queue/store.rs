//! The store of a queue: the queue and each item are registers, and all items can be listed and
//! watched.

use std::future::{Future, ready};

use futures::stream::BoxStream;
use jiff::Timestamp;

use super::{item::Item, state::QueueState};
use crate::{Register, RegisterError, Version, Versioned};

/// A store that holds a queue and its items.
pub trait Store: Send + Sync + 'static {
    /// The queue's register.
    type Queue: Register<State = QueueState>;
    /// An item's register. The default version is that of an item that does not exist.
    type Item: Register<State = Item, Version: Default + Version>;

    /// Returns the queue's register.
    fn queue(&self) -> &Self::Queue;

    /// Returns the register of this item.
    fn item(&self, name: &str) -> Self::Item;

    /// Calls `each` with every item that matches the filter, and returns the version of the list.
    /// It is a quorum read, never cached.
    ///
    /// # Errors
    /// See [`RegisterError`]. `each` may have been called with some items before.
    fn list(
        &self,
        filter: MessageFilter,
        each: &mut (dyn FnMut(String, Versioned<Item, VersionOf<Self>>) + Send),
    ) -> impl Future<Output = Result<u64, RegisterError>> + Send;

    /// Streams the changes of live items after this version, in order. The stream may end at any
    /// time, and can then be resumed from the last version.
    fn watch(&self, from: u64) -> BoxStream<'static, Event<VersionOf<Self>>>;

    /// Deletes an item if this is still its version.
    ///
    /// # Errors
    /// See [`RegisterError`].
    fn remove(
        &self,
        name: &str,
        version: &VersionOf<Self>,
    ) -> impl Future<Output = Result<(), RegisterError>> + Send;

    /// Returns the time by a clock that all clients of the store share, rounded down to a second.
    /// If there is none, each consumer waits for a whole delay from when it first sees the message.
    ///
    /// # Errors
    /// See [`RegisterError`].
    fn time(&self) -> impl Future<Output = Result<Option<Timestamp>, RegisterError>> + Send {
        ready(Ok(None))
    }
}

/// The version of an item.
pub type VersionOf<S> = <<S as Store>::Item as Register>::Version;

/// Selects messages by their state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageFilter {
    /// Ready and claimed messages.
    Live,
    /// Dead letters.
    Dead,
    /// All stored messages, also acknowledged ones.
    All,
}

/// An event of a watch.
#[derive(Clone, Debug)]
pub enum Event<V> {
    /// A live item was created or changed.
    Updated(String, Box<Versioned<Item, V>>),
    /// An item was acknowledged, dead-lettered or deleted at this version.
    Removed(String, u64),
    /// All events up to this version were reported.
    Bookmark(u64),
    /// Events may be missing, for this reason. The items must be listed again.
    Interrupted(String),
}
