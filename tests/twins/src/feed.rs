//! Watches the pods and configs of all namespaces, and hands each to the twin that it belongs to.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
    runtime::watcher::{self, Event},
};
use parking_lot::Mutex;
use quorate_crds::DistributedConfig;
use tokio::{task::JoinSet, time::sleep};

/// The pause after an error. It does not grow, so that the news are current soon after an outage.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub enum News {
    Pod(DynamicObject),
    PodGone(DynamicObject),
    Config(DynamicObject),
}

type Inboxes = Arc<Mutex<HashMap<String, Vec<News>>>>;

pub struct Feed {
    inboxes: Inboxes,
    _watches: JoinSet<()>,
}

impl Feed {
    pub fn start(client: &Client) -> Self {
        let (inboxes, mut watches) = (Inboxes::default(), JoinSet::new());
        for resource in [
            ApiResource::erase::<Pod>(&()),
            ApiResource::erase::<DistributedConfig>(&()),
        ] {
            watches.spawn(watch(client.clone(), resource, Arc::clone(&inboxes)));
        }
        Self {
            inboxes,
            _watches: watches,
        }
    }

    /// Returns the news of a namespace since the last call. The first call subscribes to them.
    pub fn take(&self, namespace: &str) -> Vec<News> {
        std::mem::take(self.inboxes.lock().entry(namespace.into()).or_default())
    }

    pub fn unsubscribe(&self, namespace: &str) {
        self.inboxes.lock().remove(namespace);
    }
}

async fn watch(client: Client, resource: ApiResource, inboxes: Inboxes) {
    let is_pod = resource.kind == "Pod";
    let api: Api<DynamicObject> = Api::all_with(client, &resource);
    let mut events = watcher::watcher(api, watcher::Config::default()).boxed();
    while let Some(event) = events.next().await {
        let (object, news): (_, fn(DynamicObject) -> News) = match event {
            Ok(Event::Apply(pod) | Event::InitApply(pod)) if is_pod => (pod, News::Pod),
            Ok(Event::Apply(config) | Event::InitApply(config)) => (config, News::Config),
            Ok(Event::Delete(pod)) if is_pod => (pod, News::PodGone),
            Ok(_) => continue,
            Err(_) => {
                sleep(RETRY_PAUSE).await;
                continue;
            }
        };
        let namespace = object.metadata.namespace.clone().unwrap_or_default();
        if let Some(inbox) = inboxes.lock().get_mut(&namespace) {
            inbox.push(news(object));
        }
    }
}
