//! Requests for strong reads. A strong read needs the head's current content, which only the
//! config's [`HeadWatcher`](crate::head::watcher::HeadWatcher) finds out.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_crds::ContentRef;
use tokio::sync::{Notify, oneshot};

/// The content that the head expects this pod to have, or why it is unknown.
pub type Expected = Result<ContentRef, HeadUnknown>;

/// Why it is unknown what the head expects. Names are those of Secrets, with their namespace.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeadUnknown {
    /// The sidecar has just started.
    #[error("it was not read yet")]
    NotRead,
    /// Nothing is published, or somebody has deleted the head.
    #[error("Secret {0} does not exist")]
    Missing(String),
    /// The Secret is not a head, or is damaged.
    #[error("Secret {0} is not a valid published Secret")]
    Invalid(String),
    /// The quorum read failed.
    #[error("{0}")]
    ReadFailed(String),
}

#[derive(Default)]
struct Slot {
    requested: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    expected: Option<ContentRef>,
    waiting: Vec<oneshot::Sender<Expected>>,
}

/// The pending strong reads of each config, and the content last expected of it.
pub struct StrongReads(BTreeMap<String, Slot>);

/// The strong reads that one quorum read answers.
pub struct Batch(Vec<oneshot::Sender<Expected>>);

impl Batch {
    /// Answers all reads that still wait.
    pub fn complete(self, expected: &Expected) {
        for waiting in self.0 {
            let _ = waiting.send(expected.clone());
        }
    }
}

impl StrongReads {
    /// Accepts reads of these configs.
    #[must_use]
    pub fn new(configs: &[String]) -> Self {
        Self(
            configs
                .iter()
                .map(|config| (config.clone(), Slot::default()))
                .collect(),
        )
    }

    /// Requests a quorum read of the config's head; `None` when this sidecar does not watch it.
    #[must_use]
    pub fn request(&self, config: &str) -> Option<oneshot::Receiver<Expected>> {
        let slot = self.0.get(config)?;
        let (sender, receiver) = oneshot::channel();
        let mut state = slot.state.lock();
        // Requests that were given up must not pile up while no quorum read succeeds.
        state.waiting.retain(|waiting| !waiting.is_closed());
        state.waiting.push(sender);
        drop(state);
        slot.requested.notify_one();
        Some(receiver)
    }

    /// Waits for a request.
    pub async fn requested(&self, config: &str) {
        let Some(slot) = self.0.get(config) else {
            return std::future::pending().await;
        };
        while slot
            .state
            .lock()
            .waiting
            .iter()
            .all(oneshot::Sender::is_closed)
        {
            slot.requested.notified().await;
        }
    }

    /// Takes the requests that came before a quorum read begins, which may answer them.
    #[must_use]
    pub fn begin(&self, config: &str) -> Batch {
        Batch(
            self.0
                .get(config)
                .map_or_default(|slot| std::mem::take(&mut slot.state.lock().waiting)),
        )
    }

    /// Sets the content that the head expects this pod to have.
    pub fn set_expected(&self, config: &str, expected: Option<ContentRef>) {
        if let Some(slot) = self.0.get(config) {
            slot.state.lock().expected = expected;
        }
    }

    /// Returns the content that the head expected this pod to have when it was last read.
    #[must_use]
    pub fn expected(&self, config: &str) -> Option<ContentRef> {
        self.0.get(config)?.state.lock().expected.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_quorum_read_answers_only_earlier_requests() {
        let reads = StrongReads::new(&["web".to_owned()]);
        assert!(reads.request("db").is_none());
        let early = reads.request("web").unwrap();
        reads.requested("web").await;
        let batch = reads.begin("web");
        let mut late = reads.request("web").unwrap();
        batch.complete(&Err(HeadUnknown::NotRead));
        assert_eq!(early.await.unwrap(), Err(HeadUnknown::NotRead));
        assert!(
            late.try_recv().is_err(),
            "it waits for the next quorum read"
        );
        reads.requested("web").await;
        drop(late);
        let nobody =
            tokio::time::timeout(std::time::Duration::from_millis(20), reads.requested("web"));
        assert!(nobody.await.is_err(), "no request waits any more");
    }
}
