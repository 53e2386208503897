//! Deletes a pod that keeps its workload from going on, and evicts one that is broken.

use std::time::Duration;

use http::{Method, Request};
use jiff::Timestamp;
use k8s_openapi::api::{core::v1 as core, events::v1::Event};
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, PostParams, Preconditions},
};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, RestartState, WorkloadKind};
use quorate_judge::{
    Key,
    decide::{
        delivery::{
            pin::named,
            replace::{Ending, Peers, Replacement},
        },
        facts::{PodRow, RolloutInputs, rollout_of},
        pods::starts,
    },
    observed::{HeadSnapshot, TemplateKind},
    status::{Means, PodEnding},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{Operator, api::call};

/// How long an eviction may go on after its run was given up.
const EVICTION_LIMIT: Duration = Duration::from_secs(30);

/// Deletes a pod, unless it has become ready or was replaced since it was listed.
///
/// # Errors
/// Those of the API server.
pub async fn delete(operator: &Operator, ending: &PodEnding<'_>) -> Result<(), ApiError> {
    let (config, pod) = (&Key::of(ending.config), ending.pod);
    let pods: Api<core::Pod> = Api::namespaced(operator.client.clone(), &config.namespace);
    let deleted = async {
        let read = pods.get(&pod.name).await?;
        let mut conditions = read
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        if conditions.any(|one| one.type_ == "Ready" && one.status == "True") {
            return Ok(());
        }
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: Some(pod.uid.clone()),
            resource_version: read.metadata.resource_version,
        });
        pods.delete(&pod.name, &params).await?;
        tracing::info!(%config, pod = pod.name, "deleted a stuck pod, so that it is replaced");
        let events = ending.events(Means::Deletion, Timestamp::now());
        tokio::spawn(announce(operator.client.clone(), events));
        Ok(())
    };
    let deleted = call(|| format!("delete Pod {}", pod.name), deleted).await;
    operator.store.expire_pods(config);
    match deleted {
        Err(error) if !matches!(error.code(), Some(404 | 409)) => Err(error),
        _ => Ok(()),
    }
}

/// Deletes the pinned pod at which a restarting StatefulSet is stuck.
///
/// # Errors
/// Those of the API server.
pub async fn replace_pinned(
    operator: &Operator,
    config: &DistributedConfig,
    (snapshot, inputs): (&HeadSnapshot, &RolloutInputs),
) -> Result<(), ApiError> {
    let (store, key) = (&operator.store, Key::of(config));
    let (Some(head), Ok(templates)) = (snapshot.head(), store.templates(&key, named(&config.spec)))
    else {
        return Ok(());
    };
    let kind = WorkloadKind::StatefulSet;
    for restart in store.delivery(config).restarts {
        let is_going = matches!(
            restart.state,
            RestartState::Restarting | RestartState::Failed
        );
        let workload =
            templates.get(&(TemplateKind::Workload(kind), restart.workload.name.clone()));
        let Some(workload) = workload.filter(|of| is_going && of.uid == restart.uid) else {
            continue;
        };
        let is_own = |row: &&PodRow| {
            (row.pod.health.origin.as_ref()).is_some_and(|origin| origin.owner == workload.uid)
        };
        let own = || inputs.pods.fixed().filter(is_own);
        let replacement = Replacement {
            is_cure: false,
            workload,
            restart: &restart,
            head,
            starts: starts(&rollout_of(&config.spec), head, inputs),
            peers: Peers {
                pods: own().map(|row| &row.pod).collect(),
                desired: Some(workload.desired),
            },
        };
        let outdated = own().filter(|row| {
            let origin = row.pod.health.origin.as_deref();
            origin.is_some_and(|origin| origin.pin != workload.pin(&key.name))
        });
        if let Some(pod) = replacement.stuck_with_pin(&outdated.collect::<Vec<_>>()) {
            let ending = PodEnding {
                config,
                workload: None,
                pod,
                ending: Ending::Outdated,
            };
            delete(operator, &ending).await?;
        }
    }
    Ok(())
}

/// An eviction keeps to the pod's disruption budget, which a deletion would not.
///
/// # Errors
/// Those of the API server, also if the budget forbids it.
pub async fn evict(operator: &Operator, ending: &PodEnding<'_>) -> Result<(), ApiError> {
    let (key, pod) = (&Key::of(ending.config), ending.pod);
    let events = ending.events(Means::Eviction, Timestamp::now());
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction",
        "metadata": {"name": pod.name, "namespace": key.namespace},
        "deleteOptions": {"preconditions": {"uid": pod.uid}},
    });
    let path = format!(
        "/api/v1/namespaces/{}/pods/{}/eviction",
        key.namespace, pod.name
    );
    let request = async {
        let request = Request::builder().method(Method::POST).uri(path);
        let request = request.header("content-type", "application/json");
        let request = request.body(eviction.to_string().into_bytes());
        let request = request.map_err(kube::Error::HttpError)?;
        // An eviction that is given up halfway marks its pod as leaving, and leaves it running.
        let client = operator.client.clone();
        let sent = tokio::spawn(timeout(EVICTION_LIMIT, async move {
            client.request::<Value>(request).await?;
            tokio::spawn(announce(client, events));
            Ok(())
        }));
        let answer = sent
            .await
            .map_err(|error| kube::Error::Service(error.into()))?;
        answer.map_err(|error| kube::Error::Service(error.into()))?
    };
    // Before the call, since a later run must see its result even if this one is given up.
    operator.store.expire_pods(key);
    call(|| format!("evict Pod {}", pod.name), request).await?;
    tracing::info!(config = %key, pod = pod.name, "evicted a pod that stays broken after a verdict");
    Ok(())
}

/// Emits the events about a pod that has ended. No later run could repeat them, so they are sent
/// even if this run is given up.
async fn announce(client: Client, events: Vec<Event>) {
    for event in events {
        let api = Api::namespaced(client.clone(), &event.namespace().unwrap_or_default());
        let params = PostParams::default();
        let created = call(|| "create an Event".to_owned(), api.create(&params, &event)).await;
        // The event exists if the same pod was ended before.
        if let Err(error) = created
            && error.code() != Some(409)
        {
            tracing::warn!(%error, "the event about an ended pod is missing");
        }
    }
}
