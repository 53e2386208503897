//! Follows which namespaces have the label that protects their workloads.

use std::{collections::BTreeMap, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client, ResourceExt, api::ListParams, core::PartialObjectMeta, runtime::watcher::Event,
};
use quorate_client::{ApiError, Raw, error_chain};
use quorate_crds::names;
use quorate_protection::Level;
use serde_json::Value;

use crate::{api::call, store::Protections};

/// How often named namespaces are read, and the longest delay before a broken watch is retried.
const INTERVAL: Duration = Duration::from_secs(30);

/// Follows these namespaces (none is all), forever.
pub async fn watch_namespaces(client: &Client, served: &[String], protections: &Protections) {
    if served.is_empty() {
        return watch_all(client, protections).await;
    }
    // A Role can allow to get its own namespace, but not to watch it.
    loop {
        match read_each(client, served).await {
            Ok(labelled) => protections.set_labelled(&labelled),
            Err(error) => {
                tracing::warn!(%error, "the labels of namespaces are not known; retrying");
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn read_each(
    client: &Client,
    served: &[String],
) -> Result<BTreeMap<String, Level>, ApiError> {
    let (api, mut labelled) = (Api::<Namespace>::all(client.clone()), BTreeMap::new());
    for name in served {
        match call(|| format!("get Namespace {name}"), api.get_metadata(name)).await {
            Ok(read) => {
                let level = read
                    .labels()
                    .get(names::PROTECT)
                    .and_then(|value| Level::parse(value));
                labelled.extend(level.map(|level| (name.clone(), level)));
            }
            // The Role is deleted with its namespace.
            Err(error) if !matches!(error.code(), Some(403 | 404)) => return Err(error),
            Err(_) => {}
        }
    }
    Ok(labelled)
}

async fn watch_all(client: &Client, protections: &Protections) {
    let api: Api<PartialObjectMeta<Namespace>> = Api::all(client.clone());
    let params = ListParams::default().labels(names::PROTECT);
    let (mut events, mut labelled) = (
        quorate_client::watch(api, params, INTERVAL),
        BTreeMap::new(),
    );
    let name = |raw: &Raw<_>| raw.identity().name.clone().unwrap_or_default();
    while let Some(event) = events.next().await {
        let is_complete = matches!(
            event,
            Ok(Event::InitDone | Event::Apply(_) | Event::Delete(_))
        );
        match event {
            Ok(Event::Init) => labelled.clear(),
            Ok(Event::InitApply(raw) | Event::Apply(raw)) => {
                let object: Value = serde_json::from_str(raw.json()).unwrap_or_default();
                let level = object["metadata"]["labels"][names::PROTECT]
                    .as_str()
                    .and_then(Level::parse);
                labelled.insert(name(&raw), level.unwrap_or(Level::Off));
            }
            Ok(Event::Delete(raw)) => drop(labelled.remove(&name(&raw))),
            Ok(Event::InitDone) => {}
            Err(error) => {
                let error = error_chain(&error);
                tracing::warn!(error, "the watch on namespaces is interrupted; retrying");
            }
        }
        if is_complete {
            protections.set_labelled(&labelled);
        }
    }
}
