//! Requests and watches through the API. A kubectl process takes as much CPU time as a hundred of
//! them.

use std::{
    path::Path,
    sync::{OnceLock, mpsc},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail};
use futures::StreamExt;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
    runtime::{
        WatchStreamExt,
        watcher::{self, watch_object},
    },
};
use serde_json::Value;
use tokio::{runtime::Runtime, time::timeout};

use crate::{cluster::client, wait::DEADLINE};

/// The time limit for a request, since a stopped API server never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The supported resources: kubectl's name, group, version and kind.
const RESOURCES: [(&str, &str, &str, &str); 17] = [
    ("acceptor", "quorate.io", "v1alpha1", "Acceptor"),
    ("crep", "quorate.io", "v1alpha1", "ConfigReplica"),
    ("cq", "quorate.io", "v1alpha1", "ClusterQuorum"),
    ("dcfg", "quorate.io", "v1alpha1", "DistributedConfig"),
    ("dctr", "quorate.io", "v1alpha1", "DistributedCounter"),
    ("qi", "quorate.io", "v1alpha1", "QueueItem"),
    ("configmap", "", "v1", "ConfigMap"),
    ("daemonset", "apps", "v1", "DaemonSet"),
    ("deployment", "apps", "v1", "Deployment"),
    ("event", "", "v1", "Event"),
    ("lease", "coordination.k8s.io", "v1", "Lease"),
    ("pod", "", "v1", "Pod"),
    ("role", "rbac.authorization.k8s.io", "v1", "Role"),
    (
        "rolebinding",
        "rbac.authorization.k8s.io",
        "v1",
        "RoleBinding",
    ),
    ("secret", "", "v1", "Secret"),
    ("service", "", "v1", "Service"),
    ("statefulset", "apps", "v1", "StatefulSet"),
];

/// A client for the objects of one cluster, with the administrator's permissions.
#[derive(Default)]
pub struct Objects(OnceLock<Client>);

impl Objects {
    /// Returns an object, or `None` if it does not exist. Can be called from any thread.
    ///
    /// # Errors
    /// When the API server does not respond, or returns an error.
    pub fn get(
        &self,
        kubeconfig: &Path,
        (resource, namespace, name): (&str, &str, &str),
    ) -> Result<Option<Value>> {
        let api = api(self.client(kubeconfig)?, resource, namespace)?;
        let name = name.to_owned();
        let found = run(REQUEST_TIMEOUT, async move { api.get_opt(&name).await })??;
        Ok(found.and_then(value))
    }

    /// Returns all objects of a resource in a namespace.
    ///
    /// # Errors
    /// As for [`Objects::get`], and those of the API server.
    pub fn list(&self, kubeconfig: &Path, resource: &str, namespace: &str) -> Result<Vec<Value>> {
        let api = api(self.client(kubeconfig)?, resource, namespace)?;
        let all = ListParams::default();
        let listed = run(REQUEST_TIMEOUT, async move { api.list(&all).await })??;
        Ok(listed.items.into_iter().filter_map(value).collect())
    }

    /// Sends a request, and returns the body of the response.
    ///
    /// # Errors
    /// When the API server does not respond within [`DEADLINE`], or with the message of its error.
    pub fn request(&self, kubeconfig: &Path, request: http::Request<Vec<u8>>) -> Result<String> {
        let client = self.client(kubeconfig)?;
        let answer = run(DEADLINE, async move { client.request_text(request).await })?;
        answer.map_err(|error| match error {
            kube::Error::Api(status) => anyhow!(status.message),
            other => other.into(),
        })
    }

    /// Watches an object until it satisfies a condition, and returns it.
    ///
    /// # Errors
    /// When the condition is not met within [`DEADLINE`], with the object's last state.
    pub async fn until(
        &self,
        (kubeconfig, resource, namespace, name): (&Path, &str, &str, &str),
        what: &str,
        is_so: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        // A new client, because connections end with the runtime that created them.
        let api = api(client(kubeconfig).await?, resource, namespace)?;
        let (mut last, mut watch_error) = (Value::Null, String::new());
        let mut events =
            std::pin::pin!(watch_object(api, name).backoff(watcher::DefaultBackoff::default()));
        let found = timeout(DEADLINE, async {
            loop {
                match events.next().await {
                    Some(Ok(seen)) => last = seen.and_then(value).unwrap_or_default(),
                    Some(Err(error)) => {
                        watch_error = format!("; its watch: {error}");
                        continue;
                    }
                    None => bail!("the watch on {resource} {name} has ended"),
                }
                if is_so(&last) {
                    return Ok(last.clone());
                }
            }
        });
        match found.await {
            Ok(found) => found,
            Err(_) => {
                bail!(
                    "waited {} s for {what}: {resource} {namespace}/{name} is {last}{watch_error}",
                    DEADLINE.as_secs()
                )
            }
        }
    }

    fn client(&self, kubeconfig: &Path) -> Result<Client> {
        if let Some(client) = self.0.get() {
            return Ok(client.clone());
        }
        let kubeconfig = kubeconfig.to_owned();
        let made = run(REQUEST_TIMEOUT, async move { client(&kubeconfig).await })??;
        Ok(self.0.get_or_init(|| made).clone())
    }
}

fn api(client: Client, resource: &str, namespace: &str) -> Result<Api<DynamicObject>> {
    let known = RESOURCES.iter().find(|(name, ..)| *name == resource);
    let (_, group, version, kind) =
        known.with_context(|| format!("{resource} is not in objects.rs"))?;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    Ok(Api::namespaced_with(client, namespace, &resource))
}

fn value(object: DynamicObject) -> Option<Value> {
    serde_json::to_value(object).ok()
}

/// Runs a request on the shared runtime. Fails if there is no response within `limit`.
fn run<T: Send + 'static>(
    limit: Duration,
    ask: impl Future<Output = T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = mpsc::sync_channel(1);
    runtime()?.spawn(async move {
        // The caller waits for the response.
        let _ = sender.send(timeout(limit, ask).await);
    });
    receiver.recv()?.context("no answer")
}

/// The runtime for requests, so that tests can call from any thread and any runtime.
fn runtime() -> Result<&'static Runtime> {
    static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();
    let start = || {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .ok()
    };
    RUNTIME
        .get_or_init(start)
        .as_ref()
        .context("no runtime for reads")
}
