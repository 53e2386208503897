//! Lets a deploy tool read the verdict of its own change.
//!
//! Helm 4 writes a ConfigMap, applies the unchanged config, and reads its status at once. The
//! generation has not changed, so it cannot tell that this status is about the change before. The
//! webhook therefore holds that write until the status is about the present sources. It does the
//! same for a failed Deployment that keeps its template, whose correction may be in a ConfigMap.
//! Flux writes no unchanged object, so the webhook holds the write by which a Kustomization begins
//! its health checks. It admits every request, whatever goes wrong.

use std::{sync::Arc, time::Duration};

use axum::{Router, body::Body, extract::State, response::IntoResponse, routing::post};
use futures::{StreamExt, stream};
use http::StatusCode;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, WorkloadRef};
use quorate_injection::request::list;
use quorate_judge::{Key, observed::TemplateKind};
use quorate_resolve::workload::is_name;
use serde_json::{Value, json};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::{MAX_WAITING_BYTES, read_body, respond, review};
use crate::{
    Operator,
    api::{call, resource},
};

/// The longest time that a write is held. The API server gives up after five seconds.
const LONGEST_DELAY: Duration = Duration::from_secs(4);

/// The pause between two looks at the status.
const PAUSE: Duration = Duration::from_millis(100);

/// The most looks at the same time.
const LOOKS: usize = 8;

struct Holder {
    operator: Arc<Operator>,
    client: Client,
    waiting_bytes: Semaphore,
    turns: Semaphore,
}

pub fn routes(operator: Arc<Operator>, client: Client) -> Router {
    Router::new()
        .route("/await-status", post(answer))
        .with_state(Arc::new(Holder {
            operator,
            client,
            waiting_bytes: Semaphore::new(MAX_WAITING_BYTES),
            turns: Semaphore::new(LOOKS),
        }))
}

async fn answer(
    State(holder): State<Arc<Holder>>,
    body: Body,
) -> Result<impl IntoResponse, StatusCode> {
    let (body, _waiting) = read_body(body, &holder.waiting_bytes).await?;
    let (request, uid) = review::parse(&body)?;
    let configs = holder.configs_for(&request);
    drop(request);
    let current = |config: &Key| {
        let (holder, config) = (&holder, config.clone());
        async move {
            let is_old = || holder.has_old_status(&config.namespace, &config.name);
            while is_old().await.unwrap_or_default() {
                sleep(PAUSE).await;
            }
        }
    };
    let all = stream::iter(&configs).for_each_concurrent(LOOKS, current);
    if timeout(LONGEST_DELAY, Box::pin(all)).await.is_err() {
        tracing::warn!(
            config = configs.first().map(ToString::to_string),
            configs = configs.len(),
            "a deploy tool may read the status of the change before, because the new status is late"
        );
    }
    Ok(respond(&review::answer(&uid, json!({"allowed": true}))))
}

/// The namespace, name and kind of each object whose status the tool will read after this request.
fn objects_of(request: &Value) -> Vec<[&str; 3]> {
    fn text(value: &Value) -> &str {
        value.as_str().unwrap_or_default()
    }
    let kind = text(&request["kind"]["kind"]);
    if kind != "Kustomization" {
        return vec![[text(&request["namespace"]), text(&request["name"]), kind]];
    }
    let entries = list(&request["object"]["status"]["inventory"]["entries"]).iter();
    let ids = entries.map(|entry| text(&entry["id"]).split('_').collect::<Vec<_>>());
    let object = |id: Vec<_>| match id[..] {
        [namespace, name, "apps" | "quorate.io", kind] => Some([namespace, name, kind]),
        _ => None,
    };
    ids.filter_map(object).collect()
}

impl Holder {
    /// The configs whose status a request waits for.
    fn configs_for(&self, request: &Value) -> Vec<Key> {
        let config = |[namespace, name, kind]: [&str; 3]| {
            let is_served = is_name(namespace) && is_name(name) && self.operator.serves(namespace);
            let name = is_served.then(|| name.to_owned())?;
            if kind == "DistributedConfig" {
                let namespace = namespace.to_owned();
                return Some(Key { namespace, name });
            }
            let workload = WorkloadRef {
                kind: kind.parse().ok()?,
                name,
            };
            let protections = &self.operator.store.protections;
            protections
                .configs_of(namespace, &workload)
                .into_iter()
                .next()
        };
        let objects = objects_of(request).into_iter();
        let real = objects.filter(|_| request["dryRun"] != true);
        real.filter_map(config).collect()
    }

    /// Whether a source or the workload of a config has changed since its status was written. Any
    /// replica may be called, so this reads the API server and not the caches of the leader.
    async fn has_old_status(&self, namespace: &str, name: &str) -> Result<bool, ApiError> {
        let _turn = self.turns.acquire().await;
        let configs = Api::<DistributedConfig>::namespaced(self.client.clone(), namespace);
        let config = found(
            call(
                || format!("get DistributedConfig {name}"),
                configs.get(name),
            )
            .await,
        )?;
        let status = config.and_then(|config| config.status).unwrap_or_default();
        for (object, observed) in &status.observed_sources {
            let version = self.version(namespace, object).await?;
            if version.is_some_and(|version| version != *observed) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The version of `KIND NAMESPACE/NAME`, in the form of `status.observedSources`. Returns
    /// `None` for what a release in this namespace does not write beside the config.
    async fn version(&self, namespace: &str, object: &str) -> Result<Option<String>, ApiError> {
        let [kind, of_namespace, name] = object.split([' ', '/']).collect::<Vec<_>>()[..] else {
            return Ok(None);
        };
        let (resource, is_workload) = match (kind, kind.parse()) {
            _ if of_namespace != namespace || !is_name(name) => return Ok(None),
            ("ConfigMap", _) => (ApiResource::erase::<ConfigMap>(&()), false),
            ("Secret", _) => (ApiResource::erase::<Secret>(&()), false),
            (_, Ok(kind)) => (resource(TemplateKind::Workload(kind)), true),
            (_, Err(_)) => return Ok(None),
        };
        let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), namespace, &resource);
        let read = found(call(|| format!("get {object}"), api.get_metadata(name)).await)?;
        let metadata = read.map_or_default(|read| read.metadata);
        let version = if is_workload {
            metadata.generation.map(|number| number.to_string())
        } else {
            metadata.resource_version
        };
        Ok(Some(version.unwrap_or_default()))
    }
}
