//! A queue stored as a DistributedQueue and its QueueItems.

use std::{pin::pin, time::Duration};

use futures::{StreamExt, future, stream, stream::BoxStream};
use jiff::Timestamp;
use kube::{
    Api,
    api::{DeleteParams, ListParams, Preconditions, WatchEvent, WatchParams},
    core::Request,
};
use quorate_client::{MAX_OBJECT_WEIGHT, Raw, describe};
use quorate_crds::QueueItem;
use tokio::{sync::Notify, time::sleep};

use super::{
    item::Item,
    listed_item::ListedItem,
    state::QueueState,
    store::{Event, MessageFilter, Store},
};
use crate::{
    KubeNamespace, KubeRegister, ObjectVersion, RegisterError, Version, Versioned,
    register::kube_register::watch_seconds, restore::RecordingRegister,
    time::server_time::server_time,
};

/// A queue on a Kubernetes API server.
pub struct KubeStore {
    namespace: KubeNamespace,
    items: Api<QueueItem>,
    queue: RecordingRegister<QueueState>,
    name: String,
    limit: Duration,
}

impl KubeStore {
    /// Creates a store for this queue. Each call to the API server has the time limit `limit`.
    #[must_use]
    pub fn new(namespace: &KubeNamespace, name: &str, limit: Duration) -> Self {
        Self {
            namespace: namespace.with_one_throttle(),
            items: namespace.api(),
            queue: RecordingRegister::new(namespace, name, limit),
            name: name.to_owned(),
            limit,
        }
    }

    /// Selects by fields, because users can change labels.
    fn selector(&self, filter: MessageFilter) -> String {
        let state = match filter {
            MessageFilter::Live => ",status.state!=Acknowledged,status.state!=Dead",
            MessageFilter::All => "",
            MessageFilter::Dead => ",status.state=Dead",
        };
        format!("spec.queue={}{state}", self.name)
    }
}

impl Store for KubeStore {
    type Queue = RecordingRegister<QueueState>;
    type Item = KubeRegister<Item>;

    fn queue(&self) -> &Self::Queue {
        &self.queue
    }

    fn item(&self, name: &str) -> Self::Item {
        KubeRegister::new(&self.namespace, name, self.limit)
    }

    async fn list(
        &self,
        filter: MessageFilter,
        each: &mut (dyn FnMut(String, Versioned<Item, ObjectVersion>) + Send),
    ) -> Result<u64, RegisterError> {
        let params = ListParams::default().fields(&self.selector(filter));
        let (throttle, arrived) = (self.namespace.throttle(), Notify::new());
        // A page of large messages has tens of megabytes, so only one item is in memory at a time.
        let mut list = pin!(quorate_client::list(&self.items, &params, |raw| {
            if let Some((name, at)) = readable(&raw).map(ListedItem::into_parts) {
                each(name, at);
            }
            arrived.notify_one();
        }));
        let mut has_begun = false;
        // The time limit applies to each item, so that a long list ends on a slow network too.
        loop {
            let step = async {
                tokio::select! {
                    // No random order, so that a simulation repeats exactly.
                    biased;
                    () = arrived.notified() => Ok(None),
                    version = &mut list => version.map(Some),
                }
            };
            match throttle.call(self.limit, "list", step).await {
                Ok(Some(version)) => return Ok(version.parse().unwrap_or_default()),
                Ok(None) => has_begun = true,
                // The list took too long, and the API server has dropped its snapshot. A new list
                // succeeds.
                Err(RegisterError::Refused(why)) if has_begun => {
                    return Err(RegisterError::Unknown(why));
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    fn watch(&self, from: u64) -> BoxStream<'static, Event<ObjectVersion>> {
        // The API server encodes an event once for all watches, unless the object leaves their
        // selection. So this also selects the items that have ended.
        let params = WatchParams::default()
            .fields(&self.selector(MessageFilter::All))
            .timeout(watch_seconds());
        let (api, limit, throttle) = (self.items.clone(), self.limit, self.namespace.throttle());
        let events = async move {
            let broken = |why: String| stream::once(future::ready(Event::Interrupted(why))).boxed();
            // An error would cost a list.
            sleep(throttle.remaining().unwrap_or_default()).await;
            let request = Request::new(api.resource_url()).watch(&params, &from.to_string());
            let client = api.into_client();
            let started = async {
                let request = request.map_err(kube::Error::BuildRequest)?;
                client.request_events::<ListedItem>(request).await
            };
            match throttle.call(limit, "watch", started).await {
                Ok(events) => events.map(event).boxed(),
                Err(cause) => broken(cause.to_string()),
            }
        };
        stream::once(events).flatten().boxed()
    }

    async fn remove(&self, name: &str, version: &ObjectVersion) -> Result<(), RegisterError> {
        let Some(metadata) = version.metadata() else {
            return Ok(());
        };
        let preconditions = Preconditions {
            uid: metadata.uid.clone(),
            resource_version: metadata.resource_version.clone(),
        };
        let params = DeleteParams {
            preconditions: Some(preconditions),
            ..DeleteParams::default()
        };
        let deleted = async {
            match self.items.delete(name, &params).await {
                Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
                answer => answer.map(drop),
            }
        };
        let throttle = self.namespace.throttle();
        throttle.call(self.limit, "delete", deleted).await
    }

    async fn time(&self) -> Result<Option<Timestamp>, RegisterError> {
        server_time(self.namespace.client(), self.limit)
            .await
            .map(Some)
    }
}

/// Parses an item of a list. An unreadable one must hide no other.
fn readable(raw: &Raw<QueueItem>) -> Option<ListedItem> {
    let json = (raw.weight() <= MAX_OBJECT_WEIGHT).then(|| raw.json())?;
    serde_json::from_str(json).ok()
}

fn event(event: kube::Result<WatchEvent<ListedItem>>) -> Event<ObjectVersion> {
    match event {
        Ok(WatchEvent::Added(object) | WatchEvent::Modified(object)) => {
            let (name, at) = object.into_parts();
            if at.state.is_live() {
                Event::Updated(name, Box::new(at))
            } else {
                Event::Removed(name, at.version.token())
            }
        }
        Ok(WatchEvent::Deleted(object)) => {
            let (name, at) = object.into_parts();
            Event::Removed(name, at.version.token())
        }
        Ok(WatchEvent::Bookmark(mark)) => mark
            .metadata
            .resource_version
            .parse()
            .map_or_else(|_| Event::Interrupted("no version".into()), Event::Bookmark),
        Ok(WatchEvent::Error(status)) => {
            Event::Interrupted(format!("{} ({})", status.message, status.code))
        }
        Err(error) => Event::Interrupted(describe(&error)),
    }
}
