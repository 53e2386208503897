//! Lists the pods of a protected workload, so that a watch can continue the list.

use std::{collections::BTreeMap, future::ready, sync::Arc, time::Duration};

use futures::StreamExt;
use jiff::Timestamp;
use kube::{
    Client,
    api::ListParams,
    runtime::watcher::{Error, Event},
};
use quorate_client::{ApiError, Raw};
use quorate_crds::names;
use quorate_judge::{Key, observed::Pod};
use tokio::time::Instant;

use super::{
    fixed_content, health,
    pods::{self, PodObject},
};
use crate::{
    api::call,
    store::{Store, pod_watch::PodWatch},
};

/// The longest pause before a watch that the API server has closed goes on.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Lists the pods by a consistent read.
pub(super) async fn list(
    client: &Client,
    store: &Store,
    key: &Key,
    selector: &str,
) -> Result<(), ApiError> {
    let params = ListParams::default().labels(selector);
    let mut events =
        quorate_client::watch(pods::api(client, &key.namespace), params, LONGEST_PAUSE);
    let (began, pin, mut listed) = (Instant::now(), names::pin(&key.name), BTreeMap::new());
    let first_events = async {
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::InitApply(raw)) => {
                    listed.extend(read(&raw, &pin).map(|pod| (name(&raw), pod)));
                }
                Ok(Event::InitDone) => break,
                Ok(_) => {}
                Err(Error::InitialListFailed(error)) => return Err(error),
                Err(error) => return Err(kube::Error::Service(error.into())),
            }
        }
        Ok(())
    };
    call(|| format!("list the pods of {key}"), first_events).await?;
    store.pods_listed(key, began, (listed.values().cloned().collect(), Vec::new()));
    let until_it_breaks = events.scan(pin, |pin, event| {
        ready(match event {
            Ok(Event::Apply(raw)) => Some((name(&raw), read(&raw, pin))),
            Ok(Event::Delete(raw)) => Some((name(&raw), None)),
            _ => None,
        })
    });
    let watch = PodWatch::new(selector.to_owned(), listed, until_it_breaks.boxed());
    store
        .protections
        .amend(key, |known| known.pod_watch = Some(Arc::new(watch)));
    Ok(())
}

fn name(raw: &Raw<PodObject>) -> String {
    raw.identity().name.clone().unwrap_or_default()
}

fn read(raw: &Raw<PodObject>, pin: &str) -> Option<Pod> {
    let object = pods::parse(raw);
    let mut pod = pods::read_pod(&object, &[], Timestamp::now())?;
    pod.health.origin = Some(Box::new(fixed_content::origin(&object, pin)));
    pod.health.code = Some(health::code(&object.spec));
    Some(pod)
}
