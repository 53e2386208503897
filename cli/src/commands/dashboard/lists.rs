//! The pages that list the objects of one kind.

use std::future::ready;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt, api::ListParams};
use quorate_coordination::{KubeState, LockState};
use quorate_crds::{DistributedConfig, DistributedCounter, DistributedQueue, names};
use serde_json::{Value, json};

use super::{live::Page, mirror::Mirror};
use crate::{account::view::StatusView, commands::lock::show::LockView};

struct ListPage<V> {
    mirror: Mirror<V>,
    item: fn(&V) -> Value,
}

impl<V: Send + 'static> Page for ListPage<V> {
    async fn advance(&mut self) {
        self.mirror.advance().await;
    }

    fn document(&mut self) -> impl Future<Output = Option<Value>> {
        ready(self.mirror.is_settled().then(|| {
            let items: Value = self.mirror.views().map(self.item).collect();
            json!({"items": items, "problems": self.mirror.problems()})
        }))
    }
}

pub fn configs(api: Api<DistributedConfig>) -> impl Page {
    let view = |config| Some(Ok(StatusView::of(&config)));
    ListPage {
        mirror: Mirror::watch(api, ListParams::default(), view),
        item: |status| {
            let mut item = json!(status);
            item["phase"] = status.phase().into();
            item
        },
    }
}

pub fn locks(api: Api<Lease>) -> impl Page {
    let view = |lease: Lease| {
        lease.annotations().get(names::LOCK)?;
        Some(match LockState::from_object(&lease) {
            Ok(state) => Ok((lease, state)),
            Err(reason) => Err(format!("Lease {}: {reason}", lease.name_any())),
        })
    };
    ListPage {
        mirror: Mirror::watch(api, ListParams::default(), view),
        item: |(lease, state)| json!(LockView::of(lease, state, Timestamp::now())),
    }
}

pub fn counters(api: Api<DistributedCounter>) -> impl Page {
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
        mirror: Mirror::watch(api, ListParams::default(), view),
        item: Value::clone,
    }
}

pub fn queues(api: Api<DistributedQueue>) -> impl Page {
    let view = |queue: DistributedQueue| {
        Some(Ok(json!({
            "namespace": queue.namespace(), "name": queue.name_any(),
            "maxLength": queue.spec.max_length,
            "counts": queue.status.map(|status| status.counts),
        })))
    };
    ListPage {
        mirror: Mirror::watch(api, ListParams::default(), view),
        item: Value::clone,
    }
}
