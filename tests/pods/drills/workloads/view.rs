//! The pods and the config of a namespace, as watches report them.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
    core::GroupVersionKind,
    runtime::{
        WatchStreamExt,
        watcher::{Config, Event, watcher},
    },
};
use quorate_harness::test_env::condition;
use serde_json::Value;
use tokio::sync::watch::Sender;

#[derive(Clone, Default)]
pub struct View {
    /// The objects that exist, by kind and uid.
    objects: BTreeMap<String, BTreeMap<String, Value>>,
    /// Each version of the pod template that has had a pod.
    pub versions: BTreeSet<String>,
}

impl View {
    /// Keeps the objects of a kind up to date, until it is dropped.
    pub async fn follow(view: Sender<Self>, api: (Client, String), kind: GroupVersionKind) {
        let resource = ApiResource::from_gvk(&kind);
        let api = Api::<DynamicObject>::namespaced_with(api.0, &api.1, &resource);
        let mut events = watcher(api, Config::default()).default_backoff().boxed();
        let entry = |object: DynamicObject| {
            let uid = object.metadata.uid.clone().unwrap();
            (uid, serde_json::to_value(object).unwrap())
        };
        let mut objects = BTreeMap::new();
        while let Some(event) = events.next().await {
            let is_whole = !matches!(event, Ok(Event::Init | Event::InitApply(_)) | Err(_));
            match event {
                Ok(Event::Init) => objects.clear(),
                Ok(Event::InitApply(new) | Event::Apply(new)) => objects.extend([entry(new)]),
                Ok(Event::Delete(old)) => drop(objects.remove(&entry(old).0)),
                Ok(Event::InitDone) | Err(_) => {}
            }
            if is_whole {
                view.send_modify(|view| {
                    view.objects.insert(kind.kind.clone(), objects.clone());
                    let versions: Vec<_> = view.all("Pod").filter_map(version).collect();
                    view.versions.extend(versions);
                });
            }
        }
    }

    fn all(&self, kind: &str) -> impl Iterator<Item = &Value> + use<'_> {
        let objects = self.objects.get(kind).into_iter();
        objects.flat_map(BTreeMap::values)
    }

    /// The pods that are not being deleted.
    pub fn pods(&self) -> impl Iterator<Item = &Value> {
        self.all("Pod")
            .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
    }

    pub fn pod_uids(&self) -> BTreeSet<&str> {
        let uids = self.pods().map(|pod| pod["metadata"]["uid"].as_str());
        uids.flatten().collect()
    }

    /// The only config, or null.
    pub fn config(&self) -> &Value {
        self.all("DistributedConfig").next().unwrap_or(&Value::Null)
    }
}

fn version(pod: &Value) -> Option<String> {
    let label = |name: &str| pod["metadata"]["labels"][name].as_str();
    let hash = label("pod-template-hash").or_else(|| label("controller-revision-hash"));
    hash.map(str::to_owned)
}

pub fn is_ready(object: &Value) -> bool {
    condition(object, "Ready")["status"] == "True"
}

pub fn has_copies(pod: &Value) -> bool {
    pod["metadata"]["annotations"]["quorate.io/copies"].is_string()
}
