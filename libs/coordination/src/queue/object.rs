//! Queues and items as Kubernetes objects. After a message is sent, clients write only the status
//! of either object.

use std::convert::Infallible;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt, api::ObjectMeta};
use quorate_crds::{
    DistributedQueue, MAX_VISIBILITY_SECONDS, QueueCounts, QueueItem, QueueItemSpec,
    QueueItemStatus, names,
};

use super::{item::Item, limits, state::QueueState};
use crate::{
    KubeState, OutOfRange,
    out_of_range::MAX_COUNT,
    restore::{self, Numbered, Restored},
};

/// Reasons why a DistributedQueue cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidQueue {
    /// The object exceeds a limit.
    #[error(transparent)]
    OutOfRange(#[from] OutOfRange),
    /// The object was restored from a backup.
    #[error(transparent)]
    Restored(#[from] Restored),
}

impl KubeState for QueueState {
    type Object = DistributedQueue;
    type Error = InvalidQueue;

    const IN_STATUS: bool = true;

    /// Users choose the settings, so they create the object.
    fn when_missing() -> Option<Self> {
        None
    }

    fn from_object(object: &DistributedQueue) -> Result<Self, InvalidQueue> {
        restore::check::<Self>(&object.metadata)?;
        limits::stored(object)?;
        Ok(Self {
            uid: object.metadata.uid.clone().unwrap_or_default(),
            spec: object.spec.clone(),
            status: object.status.clone().unwrap_or_default(),
        })
    }

    fn to_object(&self, metadata: ObjectMeta) -> DistributedQueue {
        DistributedQueue {
            metadata,
            spec: self.spec.clone(),
            status: Some(self.status.clone()),
        }
    }
}

impl Numbered for QueueState {
    const COMMAND: &'static str = "queue";
    /// A new queue has none of its predecessor's messages, so their numbers are free.
    const LEAVES_TRACE: bool = false;

    fn is_used(&self) -> bool {
        self.status.sequence > 0
    }

    fn last(object: &DistributedQueue) -> Option<i64> {
        Some(object.status.as_ref()?.sequence)
    }

    fn resume(&mut self, last: i64) {
        self.status.sequence = last;
        // The messages belonged to the old object.
        self.status.counts = Some(QueueCounts {
            sequence: last,
            sent_bytes: self.status.sent_bytes,
            ..QueueCounts::default()
        });
    }
}

/// Returns the uid of the queue that owns an item; an empty text if there is none.
pub(super) fn queue_uid(owners: &[OwnerReference]) -> String {
    let queue = (owners.iter()).find(|owner| owner.kind == DistributedQueue::kind(&()));
    queue.map_or_default(|queue| queue.uid.clone())
}

impl Item {
    /// Returns the state of an object with these parts.
    pub(super) fn stored(
        queue_uid: String,
        spec: QueueItemSpec,
        status: Option<QueueItemStatus>,
    ) -> Self {
        // One invalid message must not stop the queue, so its numbers are cut to their limits. The
        // API server rejects an extension that counts on from a cut number.
        let mut status = status.unwrap_or_default();
        status.extensions = status.extensions.min(MAX_COUNT);
        status.visibility_seconds = status.visibility_seconds.min(Some(MAX_VISIBILITY_SECONDS));
        Self {
            queue_uid,
            spec,
            status,
        }
    }
}

impl KubeState for Item {
    type Object = QueueItem;
    type Error = Infallible;

    const IN_STATUS: bool = true;

    fn when_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn from_object(object: &QueueItem) -> Result<Self, Infallible> {
        let queue_uid = queue_uid(object.owner_references());
        Ok(Self::stored(
            queue_uid,
            object.spec.clone(),
            object.status.clone(),
        ))
    }

    fn to_object(&self, mut metadata: ObjectMeta) -> QueueItem {
        if metadata.uid.is_none() {
            // Kubernetes deletes the items together with the queue.
            let owner = OwnerReference {
                api_version: DistributedQueue::api_version(&()).into_owned(),
                kind: DistributedQueue::kind(&()).into_owned(),
                name: self.spec.queue.clone(),
                uid: self.queue_uid.clone(),
                ..OwnerReference::default()
            };
            metadata.owner_references = Some(vec![owner]);
            metadata
                .labels
                .get_or_insert_default()
                .insert(names::LABEL_QUEUE.to_owned(), self.spec.queue.clone());
        }
        QueueItem {
            metadata,
            spec: self.spec.clone(),
            status: Some(self.status.clone()),
        }
    }
}
