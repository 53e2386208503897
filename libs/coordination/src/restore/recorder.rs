//! Keeps the annotations of counters and queues complete, which most clients may not. The operator
//! runs it.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use futures::{
    StreamExt,
    future::{join, join_all},
    stream::FuturesUnordered,
};
use kube::{Api, Client, api::ListParams, core::PartialObjectMeta, runtime::watcher::Event};
use quorate_client::{error_chain, watch};
use tokio::time::sleep;

use super::{LIMIT, Numbered, marks, warn_unrecorded};
use crate::{CounterState, KubeNamespace, RegisterError, queue::QueueState};

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(15);
/// The wait after a call without an answer.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a uid is tried to record. The object's next change starts anew.
const ATTEMPTS: usize = 20;

/// Records the uid of each new counter and queue, and keeps deploy tools from deleting a used one.
/// It runs forever, in these namespaces or, if there are none, in all. It needs permission to get,
/// list, watch and patch them, and to get, create and update counterkeybuckets.
pub async fn record_uids(client: Client, namespaces: &[String]) {
    let cluster = KubeNamespace::default_of(client);
    let all = namespaces.is_empty().then_some(None);
    let scopes = namespaces.iter().map(|name| Some(name.as_str())).chain(all);
    let mut watches = Vec::new();
    for scope in scopes {
        watches.push(join(
            record_new::<CounterState>(&cluster, scope),
            record_new::<QueueState>(&cluster, scope),
        ));
    }
    join_all(watches).await;
}

/// Each namespace has one write at a time, so a webhook that hangs delays no other namespace.
async fn record_new<S: Numbered>(cluster: &KubeNamespace, scope: Option<&str>) {
    let api: Api<PartialObjectMeta<S::Object>> = match scope {
        Some(namespace) => cluster.sibling(namespace).api(),
        None => Api::all(cluster.client().clone()),
    };
    let mut events = watch(api, ListParams::default(), LONGEST_DELAY);
    // The namespaces with a write, and the names of the existing objects that wait for its end.
    let mut waiting: HashMap<String, BTreeSet<String>> = HashMap::new();
    let mut writes = FuturesUnordered::new();
    loop {
        let event = tokio::select! {
            Some(event) = events.next() => event,
            Some(namespace) = writes.next() => {
                match waiting.get_mut::<String>(&namespace).and_then(BTreeSet::pop_first) {
                    Some(name) => writes.push(record_one::<S>(cluster, namespace, name)),
                    None => drop(waiting.remove(&namespace)),
                }
                continue;
            }
            else => return,
        };
        let (is_due, raw) = match event {
            Ok(Event::Apply(raw) | Event::InitApply(raw)) => (
                raw.parse()
                    .is_ok_and(|new| marks::are_incomplete(&new.metadata)),
                raw,
            ),
            Ok(Event::Delete(raw)) => (false, raw),
            Ok(Event::Init) => {
                waiting.values_mut().for_each(BTreeSet::clear);
                continue;
            }
            Ok(Event::InitDone) => continue,
            Err(error) => {
                let (error, kind) = (error_chain(&error), S::COMMAND);
                tracing::debug!(error, kind, "a watch was interrupted; trying again");
                continue;
            }
        };
        let namespace = raw.identity().namespace.clone().unwrap_or_default();
        let name = raw.identity().name.clone().unwrap_or_default();
        match waiting.get_mut(&namespace) {
            Some(names) if is_due => drop(names.insert(name)),
            Some(names) => drop(names.remove(&name)),
            None if is_due => {
                waiting.insert(namespace.clone(), BTreeSet::new());
                writes.push(record_one::<S>(cluster, namespace, name));
            }
            None => {}
        }
    }
}

/// Returns the namespace when the uid is recorded, or after the last attempt.
async fn record_one<S: Numbered>(
    cluster: &KubeNamespace,
    namespace: String,
    name: String,
) -> String {
    let place = cluster.sibling(&namespace);
    for left in (0..ATTEMPTS).rev() {
        match marks::complete::<S>(&place, &name, LIMIT).await {
            // A conflict is followed by another event.
            Ok(()) | Err(RegisterError::Conflict) => break,
            Err(error) if left == 0 || matches!(error, RegisterError::Refused(_)) => {
                warn_unrecorded::<S>(&place, &name, &error);
                break;
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
    namespace
}
