//! Lets a deploy tool read the verdict of its own change.
//!
//! Helm 4 writes a ConfigMap, applies the unchanged config, and reads its status at once. The
//! generation has not changed, so it cannot tell that this status is about the change before. The
//! webhook therefore holds that write until the status is about the present sources. Flux writes no
//! unchanged object, so the webhook holds the write by which a Kustomization begins its health
//! checks. A protected workload that Helm applies gets a condition in place of a delay. The webhook
//! admits every request, whatever goes wrong.

use std::{sync::Arc, time::Duration};

use axum::{Router, body::Body, extract::State, response::IntoResponse, routing::post};
use futures::{StreamExt, stream};
use http::StatusCode;
use jiff::Timestamp;
use kube::{Api, Client};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, DistributedConfigStatus, WorkloadRef};
use quorate_injection::request::list;
use quorate_judge::{
    Key,
    observed::{Answer, Signal},
};
use quorate_resolve::workload::is_name;
use serde_json::{Value, json};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::{MAX_WAITING_BYTES, read_body, respond, review};
use crate::{
    Operator,
    api::call,
    observe::staleness,
    protection::{self, workload::Workload},
    workloads::template::marks_of,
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
        .route("/signal-helm", post(signal_helm))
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

async fn signal_helm(
    State(holder): State<Arc<Holder>>,
    body: Body,
) -> Result<impl IntoResponse, StatusCode> {
    let (body, _waiting) = read_body(body, &holder.waiting_bytes).await?;
    let (request, uid) = review::parse(&body)?;
    if let Some(config) = holder.configs_for(&request).first() {
        let signalled = timeout(LONGEST_DELAY, Box::pin(holder.signal(config, &request))).await;
        if !matches!(signalled, Ok(Ok(()))) {
            let error = signalled.ok().and_then(Result::err);
            let error = error.map(|error| error.to_string());
            tracing::warn!(%config, error, "Helm may not wait for the trial of its change");
        }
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
        let status = self.read_status(namespace, name).await?;
        staleness::has_changed(&self.client, namespace, status.observed_sources).await
    }

    async fn read_status(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<DistributedConfigStatus, ApiError> {
        let configs = Api::<DistributedConfig>::namespaced(self.client.clone(), namespace);
        let read = call(
            || format!("get DistributedConfig {name}"),
            configs.get(name),
        );
        let config = found(read.await)?;
        Ok(config.and_then(|config| config.status).unwrap_or_default())
    }

    /// Makes Helm wait for a workload whose pods may lack a change, until the leader has answered.
    ///
    /// The API server repeats a request whose object has changed meanwhile, so the last call for a
    /// request finds nothing to write.
    async fn signal(&self, config: &Key, request: &Value) -> Result<(), ApiError> {
        let (new, old) = (&request["object"], &request["oldObject"]);
        let shown = marks_of(old).signal;
        let is_waiting = shown.is_some_and(|signal| signal.answer == Answer::Wait);
        // Another webhook may still refuse a new template, so its sources must go on waiting.
        let keeps_template = new["spec"]["template"] == old["spec"]["template"];
        let must_wait = keeps_template && (is_waiting || self.may_lack_change(config).await?);
        let kind = new["kind"].as_str().and_then(|kind| kind.parse().ok());
        let name = request["name"].as_str().map(str::to_owned);
        let needs_write = Signal::needs_write(shown, must_wait, Timestamp::now());
        let (Some(kind), Some(name), true) = (kind, name, needs_write) else {
            return Ok(());
        };
        let workload = Workload {
            client: &self.client,
            namespace: &config.namespace,
            reference: &WorkloadRef { kind, name },
        };
        protection::begin_release(&workload, must_wait).await
    }

    async fn may_lack_change(&self, config: &Key) -> Result<bool, ApiError> {
        let _turn = self.turns.acquire().await;
        let status = self.read_status(&config.namespace, &config.name).await?;
        let mut conditions = status.conditions.iter();
        if conditions.any(|of| of.type_ == "Ready" && of.status == "False") {
            return Ok(status.revision.is_some());
        }
        staleness::has_changed(&self.client, &config.namespace, status.observed_sources).await
    }
}
