//! Lists locks, counters and queues for the metrics.
//!
//! A watch would deliver each of their writes. A list follows a scrape instead, so it costs nothing
//! where nobody reads metrics, and no scrape waits for the API server.
//!
//! Calls the API server.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Resource, api::ListParams, core::NamespaceResourceScope};
use quorate_client::{error_chain, list};
use quorate_coordination::{KubeState, LockState};
use quorate_crds::{DistributedCounter, DistributedQueue, names};
use quorate_judge::Key;
use serde::de::DeserializeOwned;

use crate::{
    Operator,
    api::{call, in_scope, scopes},
    server::gauges::{Metric, Objects, Sample},
};

/// The least time between two inventories, however often metrics are read.
const PAUSE: Duration = Duration::from_secs(10);
/// The most objects of one kind in a namespace that have metrics.
const MOST_OBJECTS: i64 = 100;

const LOCK_CLAIMS: &Metric = &Metric("lock_claims", "Holders and waiters of a lock in use");
const COUNTER_VALUE: &Metric = &Metric("counter_value", "Value of the counter");
const COUNTER_MAX: &Metric = &Metric("counter_max", "spec.max of the counter");
const MESSAGES: &Metric = &Metric("queue_messages", "Messages of the queue");
const MAX_MESSAGES: &Metric = &Metric("queue_max_messages", "spec.maxLength of the queue");
const BYTES: &Metric = &Metric("queue_bytes", "Size of the stored messages of the queue");
const MAX_BYTES: &Metric = &Metric("queue_max_bytes", "spec.maxBytes of the queue");
const OMITTED: &Metric = &Metric(
    "omitted_objects",
    "Locks, counters and queues without metrics, since their namespace has too many",
);

/// Takes an inventory after each scrape, forever.
pub async fn run(operator: &Operator) {
    let (all, locks) = (
        ListParams::default(),
        ListParams::default().labels(names::LOCK_GRANTED),
    );
    loop {
        operator.metrics.scraped.notified().await;
        let mut inventory = Inventory::default();
        inventory.list(operator, &locks, of_lock).await;
        inventory.list(operator, &all, of_counter).await;
        inventory.list(operator, &all, of_queue).await;
        operator.metrics.inventory.set(inventory.finish());
        tokio::time::sleep(PAUSE).await;
    }
}

#[derive(Default)]
struct Inventory {
    objects: Objects,
    /// The number of objects, by namespace and by their first metric, which stands for the kind.
    counts: BTreeMap<String, BTreeMap<&'static Metric, i64>>,
}

impl Inventory {
    /// Adds the objects of one kind. A failed list leaves a gap, since old values would mislead.
    async fn list<K>(
        &mut self,
        operator: &Operator,
        params: &ListParams,
        describe: fn(&K) -> Option<Vec<Sample>>,
    ) where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned,
    {
        for scope in scopes(&operator.namespaces) {
            let api = in_scope::<K>(operator.client.clone(), scope);
            let listing = list(&api, params, |raw| {
                let samples = raw.parse().ok().as_ref().and_then(describe);
                self.add(Key::from(raw.identity()), samples.unwrap_or_default());
            });
            if let Err(error) = call(|| format!("list {}", K::plural(&())), listing).await {
                operator.metrics.error(&error);
                tracing::warn!(error = error_chain(&error), "some metrics are missing");
            }
        }
    }

    fn add(&mut self, key: Key, samples: Vec<Sample>) {
        let Some(&(kind, ..)) = samples.first() else {
            return;
        };
        let counts = self.counts.entry(key.namespace.clone()).or_default();
        let count = counts.entry(kind).or_default();
        *count += 1;
        if *count <= MOST_OBJECTS {
            self.objects.push((key, samples));
        }
    }

    fn finish(mut self) -> Objects {
        for (namespace, counts) in self.counts {
            let omitted = counts.values().map(|count| (count - MOST_OBJECTS).max(0));
            let key = Key {
                namespace,
                name: String::new(),
            };
            self.objects.push((key, vec![(OMITTED, "", omitted.sum())]));
        }
        self.objects
    }
}

fn of_lock(lease: &Lease) -> Option<Vec<Sample>> {
    let state = LockState::from_object(lease).ok()?;
    let holders = i64::try_from(state.holders.len()).ok()? + i64::from(state.foreign.is_some());
    let waiters = i64::try_from(state.waiters.len()).ok()?;
    (holders + waiters > 0).then(|| {
        vec![
            (LOCK_CLAIMS, "holding", holders),
            (LOCK_CLAIMS, "waiting", waiters),
        ]
    })
}

fn of_counter(counter: &DistributedCounter) -> Option<Vec<Sample>> {
    let DistributedCounter { spec, status, .. } = counter;
    let value = status.as_ref().map_or(spec.initial, |status| status.value);
    let mut samples = vec![(COUNTER_VALUE, "", value)];
    samples.extend(spec.max.map(|max| (COUNTER_MAX, "", max)));
    // A counter over several clusters has its value in their register.
    spec.cluster_quorum_ref.is_none().then_some(samples)
}

fn of_queue(queue: &DistributedQueue) -> Option<Vec<Sample>> {
    let counts = queue.status.as_ref()?.counts?;
    Some(vec![
        (MESSAGES, "ready", counts.ready),
        (MESSAGES, "claimed", counts.claimed),
        (MESSAGES, "dead", counts.dead),
        (MAX_MESSAGES, "", queue.spec.max_length.into()),
        (BYTES, "", counts.bytes),
        (MAX_BYTES, "", queue.spec.max_bytes),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::metrics::Metrics;

    #[test]
    fn a_namespace_has_a_bounded_number_of_series() {
        let mut inventory = Inventory::default();
        for (namespace, metric, count) in [
            ("greedy", COUNTER_VALUE, 130),
            ("greedy", BYTES, 1),
            ("shop", COUNTER_VALUE, 1),
        ] {
            for index in 0..count {
                let (namespace, name) = (namespace.to_owned(), format!("n{index}"));
                inventory.add(Key { namespace, name }, vec![(metric, "", 7)]);
            }
        }
        let metrics = Metrics::default();
        metrics.inventory.set(inventory.finish());
        for (part, count) in [
            (r#"counter_value{namespace="greedy""#, 100),
            (r#"omitted_objects{namespace="greedy"} 30"#, 1),
            (r#"queue_bytes{namespace="greedy",name="n0"} 7"#, 1),
            (r#"counter_value{namespace="shop",name="n0"} 7"#, 1),
        ] {
            assert_eq!(metrics.text().matches(part).count(), count, "{part}");
        }
    }
}
