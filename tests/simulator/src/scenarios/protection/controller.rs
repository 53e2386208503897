//! The controllers of a Deployment and of a StatefulSet named `web`. The pods of a protected
//! workload pass the real admission of the operator.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use kube::{Api, api::ListParams};
use quorate_crds::DistributedConfig;
use quorate_operator::{protection::admission::Admission, store::Store};
use quorate_testing::history::meta;
use serde_json::{Value, json};

use super::kubelet::sources;
use crate::{
    cluster::NAMESPACE,
    link::Link,
    node::is_ready,
    world::{World, user},
};

/// How a workload replaces its pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One pod more than it wants, and none less.
    Rolling,
    Recreate,
    /// One pod after the other, and none while one is not ready.
    StatefulSet,
}

impl Shape {
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Rolling | Self::Recreate => "Deployment",
            Self::StatefulSet => "StatefulSet",
        }
    }
}

/// How the pods get their settings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Copies,
    /// The template has the sidecar already.
    Sidecar,
}

/// Returns the name of the version that a pod was made from.
pub fn version(pod: &Value) -> &str {
    pod["metadata"]["labels"]["controller-revision-hash"]
        .as_str()
        .unwrap()
}

/// Returns the pods that these controllers have made.
pub fn own_pods(world: &World) -> Vec<Arc<Value>> {
    let mut pods = world.list("Pod");
    pods.retain(|pod| pod["metadata"]["labels"]["controller-revision-hash"].is_string());
    pods
}

pub struct Controller {
    shape: Shape,
    delivery: Delivery,
    /// The template of each version, and how many pods it is to have.
    versions: BTreeMap<String, (Value, usize)>,
    /// The process that admits a pod.
    admission: Option<Link>,
    created: usize,
}

impl Controller {
    pub fn start(world: &mut World, shape: Shape, delivery: Delivery) {
        let mut controller = Self {
            shape,
            delivery,
            versions: BTreeMap::new(),
            admission: None,
            created: 0,
        };
        world.control(move |world| controller.sync(world));
    }

    fn sync(&mut self, world: &mut World) {
        if world.control_plane.is_away() {
            return;
        }
        let workload = world.get(self.shape.kind(), "web");
        let replicas = usize::try_from(workload["spec"]["replicas"].as_u64().unwrap()).unwrap();
        let current = self.store_version(world, &workload);
        if self
            .admission
            .as_ref()
            .is_none_or(|link| !link.process.is_alive())
        {
            if self.shape == Shape::StatefulSet {
                self.update_in_order(world, &current, replicas);
            } else {
                self.scale(world, &current, replicas);
                self.sync_replica_sets(world);
            }
        }
        let pods = own_pods(world);
        let ready = pods.iter().filter(|pod| is_ready(pod)).count();
        let mut status = json!({
            "observedGeneration": workload["metadata"]["generation"], "replicas": pods.len(),
            "updatedReplicas": pods.iter().filter(|pod| version(pod) == current).count(),
            "readyReplicas": ready, "availableReplicas": ready,
        });
        if let Some(conditions) = workload["status"].get("conditions") {
            status["conditions"] = conditions.clone();
        }
        if status != workload["status"] {
            world.api(self.shape.kind()).set_status("web", status);
        }
    }

    fn store_version(&mut self, world: &mut World, workload: &Value) -> String {
        let (mut template, mut hasher) =
            (workload["spec"]["template"].clone(), DefaultHasher::new());
        template.sort_all_objects();
        template.to_string().hash(&mut hasher);
        let name = format!("web-{:x}", hasher.finish());
        if !self.versions.contains_key(&name) {
            let metadata = json!({"labels": {"app": "web"}, "ownerReferences": [owner(workload)]});
            let spec = json!({"template": template});
            if self.shape == Shape::StatefulSet {
                let revision = json!({"metadata": metadata, "data": {"spec": spec}});
                world.api("ControllerRevision").apply(&name, revision);
            } else {
                world
                    .api("ReplicaSet")
                    .apply(&name, json!({"metadata": metadata, "spec": spec}));
            }
            self.versions.insert(name.clone(), (template, 0));
        }
        name
    }

    fn update_in_order(&mut self, world: &mut World, current: &str, replicas: usize) {
        let all = own_pods(world);
        let member = |ordinal| {
            let mut pods = all.iter();
            pods.find(|pod| meta(pod, "name").ends_with(&format!("-{ordinal}")))
                .cloned()
        };
        let pods: Vec<_> = (0..replicas)
            .map(|ordinal| member(ordinal).unwrap_or_default())
            .collect();
        match pods.iter().position(|pod| !is_ready(pod)) {
            Some(ordinal) if pods[ordinal].is_null() => {
                let owner = owner(&world.get("StatefulSet", "web"));
                // The simulated node keeps a sidecar's files under the name of its pod.
                let name = match self.delivery {
                    Delivery::Copies => format!("web-{ordinal}"),
                    Delivery::Sidecar => format!("web-{}-{ordinal}", self.created),
                };
                self.create(world, current, (name, owner));
            }
            Some(_) => {}
            None => {
                if let Some(pod) = pods.iter().rfind(|pod| version(pod) != current) {
                    world.api("Pod").delete(meta(pod, "name"));
                }
            }
        }
    }

    fn scale(&mut self, world: &World, current: &str, replicas: usize) {
        let pods = own_pods(world);
        let ready = |name: &str| {
            pods.iter()
                .filter(|pod| version(pod) == name && is_ready(pod))
                .count()
        };
        let total: usize = self.versions.values().map(|(_, wanted)| wanted).sum();
        let own = self.versions[current].1;
        let (mut spare, own) = if self.shape == Shape::Recreate {
            let is_alone = pods.iter().all(|pod| version(pod) == current);
            (usize::MAX, if is_alone { replicas } else { own })
        } else {
            let spare = total.saturating_sub(replicas + own.saturating_sub(ready(current)));
            (
                spare,
                replicas.min(own + (replicas + 1).saturating_sub(total)),
            )
        };
        self.versions.get_mut(current).unwrap().1 = own;
        // Unready pods go first.
        for keeps_ready in [true, false] {
            for (name, (_, wanted)) in self
                .versions
                .iter_mut()
                .filter(|(name, _)| *name != current)
            {
                let cut = wanted
                    .saturating_sub(if keeps_ready { ready(name) } else { 0 })
                    .min(spare);
                (*wanted, spare) = (*wanted - cut, spare - cut);
            }
        }
    }

    fn sync_replica_sets(&mut self, world: &mut World) {
        let mut lacking = None;
        for (name, (_, wanted)) in &self.versions {
            // Under a quota, the operator gives up the copies of ReplicaSets without replicas.
            if world.has_quota() && world.get("ReplicaSet", name)["spec"]["replicas"] != *wanted {
                let patch = json!({"spec": {"replicas": wanted}});
                world.api("ReplicaSet").apply(name, patch);
            }
            let mut pods = own_pods(world);
            pods.retain(|pod| version(pod) == name);
            pods.sort_by_key(|pod| !is_ready(pod));
            for pod in pods.iter().skip(*wanted) {
                world.api("Pod").delete(meta(pod, "name"));
            }
            lacking = lacking.or_else(|| (pods.len() < *wanted).then(|| name.clone()));
        }
        if let Some(name) = lacking {
            let owner = owner(&world.get("ReplicaSet", &name));
            self.create(world, &name, (format!("web-pod-{}", self.created), owner));
        }
    }

    fn create(&mut self, world: &mut World, version: &str, (name, owner): (String, Value)) {
        let mut pod = self.versions[version].0.clone();
        pod["metadata"]["labels"]["controller-revision-hash"] = version.into();
        pod["metadata"]["ownerReferences"] = json!([owner]);
        self.created += 1;
        world.schedule(&mut pod);
        if self.delivery == Delivery::Sidecar {
            if self.shape != Shape::StatefulSet {
                let hash = version.trim_start_matches("web-");
                pod["metadata"]["labels"]["pod-template-hash"] = hash.into();
            }
            world.api("Pod").apply(&name, pod);
            return world
                .api("Pod")
                .set_status(&name, json!({"phase": "Pending"}));
        }
        let has_webhook = !world.running("operator").is_empty();
        self.admission = Some(world.spawn(user("webhook"), async move |link| {
            let (limit, sent) = (Duration::from_secs(5), pod.clone());
            if has_webhook
                && let Ok(Some(operations)) =
                    Box::pin(tokio::time::timeout(limit, admit(&link, &sent))).await
            {
                apply(&mut pod, &operations);
            }
            link.tell(move |world| {
                // The request has ended with the API server, and the controller repeats it.
                if world.control_plane.is_away() {
                    return;
                }
                let uid = world.api("Pod").apply(&name, pod.clone());
                super::pod_created(world, &uid, &pod, &sources(world, &pod));
            });
        }));
    }
}

fn owner(object: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": object["kind"], "name": meta(object, "name"),
           "uid": meta(object, "uid"), "controller": true})
}

async fn admit(link: &Link, pod: &Value) -> Option<Vec<Value>> {
    let (client, store) = (link.client(0), Arc::new(Store::default()));
    let configs: Api<DistributedConfig> = Api::default_namespaced(client.clone());
    for config in configs.list(&ListParams::default()).await.ok()? {
        store.config_applied(config);
    }
    let admission = Admission {
        client: &client,
        store: &store,
        namespace: NAMESPACE,
    };
    admission.lead_to_copies(pod).await.ok()
}

fn apply(pod: &mut Value, operations: &[Value]) {
    for operation in operations {
        let (parent, key) = operation["path"]
            .as_str()
            .unwrap()
            .rsplit_once('/')
            .unwrap();
        pod.pointer_mut(parent).unwrap()[key.replace("~1", "/")] = operation["value"].clone();
    }
}
