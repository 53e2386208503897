//! The pages that list the objects of one kind.

use std::future::ready;

use futures::future::select_all;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Resource, ResourceExt, api::ListParams};
use quorate_coordination::{KubeState, LockState};
use quorate_crds::{DistributedConfig, DistributedCounter, DistributedQueue, names};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    live::Page,
    mirror::{Mirror, Viewed},
};
use crate::{account::view::StatusView, commands::lock::show::LockView, values::listing::Places};

struct ListPage<V> {
    /// One for each place that is listed.
    mirrors: Vec<Mirror<V>>,
    /// Says which namespaces are left out.
    note: Option<String>,
    item: fn(&V) -> Value,
}

impl<V: Send + 'static> Page for ListPage<V> {
    async fn advance(&mut self) {
        select_all(self.mirrors.iter_mut().map(|of| Box::pin(of.advance()))).await;
    }

    fn document(&mut self) -> impl Future<Output = Option<Value>> {
        ready(self.mirrors.iter().all(Mirror::is_settled).then(|| {
            let views = self.mirrors.iter().flat_map(Mirror::views);
            let items: Value = views.map(self.item).collect();
            let problems = self.mirrors.iter().flat_map(Mirror::problems);
            let problems: Vec<_> = problems.chain(self.note.clone()).collect();
            json!({"items": items, "problems": problems})
        }))
    }
}

fn mirrors<K, V>(apis: Vec<Api<K>>, view: fn(K) -> Viewed<V>) -> Vec<Mirror<V>>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Send + 'static,
    V: Send + 'static,
{
    let mirror = |api| Mirror::watch(api, ListParams::default(), view);
    apis.into_iter().map(mirror).collect()
}

pub fn configs(places: Places<DistributedConfig>) -> impl Page {
    let view = |config| Some(Ok(StatusView::of(&config)));
    ListPage {
        mirrors: mirrors(places.apis, view),
        note: places.note,
        item: |status| {
            let mut item = json!(status);
            item["phase"] = status.phase().into();
            item
        },
    }
}

pub fn locks(places: Places<Lease>) -> impl Page {
    let view = |lease: Lease| {
        lease.annotations().get(names::LOCK)?;
        Some(match LockState::from_object(&lease) {
            Ok(state) => Ok((lease, state)),
            Err(reason) => Err(format!("Lease {}: {reason}", lease.name_any())),
        })
    };
    ListPage {
        mirrors: mirrors(places.apis, view),
        note: places.note,
        item: |(lease, state)| json!(LockView::of(lease, state, Timestamp::now())),
    }
}

pub fn counters(places: Places<DistributedCounter>) -> impl Page {
    let view = |counter: DistributedCounter| {
        let (spec, status) = (&counter.spec, counter.status.as_ref());
        // No single cluster knows the value of a counter that several decide on.
        let value = spec
            .cluster_quorum_ref
            .is_none()
            .then(|| status.map_or(spec.initial, |status| status.value));
        // As text, since JavaScript rounds large integers.
        let [value, min, max] = [value, spec.min, spec.max].map(|n| n.map(|n| n.to_string()));
        Some(Ok(json!({
            "namespace": counter.namespace(), "name": counter.name_any(),
            "value": value, "min": min, "max": max,
            "clusterQuorum": spec.cluster_quorum_ref,
            "lastWrite": status.map(|status| &status.last_write),
        })))
    };
    ListPage {
        mirrors: mirrors(places.apis, view),
        note: places.note,
        item: Value::clone,
    }
}

pub fn queues(places: Places<DistributedQueue>) -> impl Page {
    let view = |queue: DistributedQueue| {
        Some(Ok(json!({
            "namespace": queue.namespace(), "name": queue.name_any(),
            "maxLength": queue.spec.max_length,
            "counts": queue.status.map(|status| status.counts),
        })))
    };
    ListPage {
        mirrors: mirrors(places.apis, view),
        note: places.note,
        item: Value::clone,
    }
}
