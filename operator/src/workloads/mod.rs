//! Watches workloads, restarts them, and knows the revisions that their pod templates pin.
//!
//! Calls the API server.

mod pinned_pods;
pub mod pins;
pub mod restart;
pub mod stuck;
pub(crate) mod template;
mod variables;

use std::time::Duration;

use futures::{StreamExt, future::join_all};
use kube::{
    Api,
    api::{DynamicObject, ListParams},
    runtime::watcher::{Error, Event},
};
use quorate_client::{Raw, error_chain};
use quorate_crds::WorkloadKind;
use quorate_judge::{Key, observed::TemplateKind};
use quorate_telemetry::Category;

use crate::{
    Operator,
    api::{resource, scopes},
};

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// How often a kind is listed again while some of its objects exceed a budget.
const RELIST_INTERVAL: Duration = Duration::from_secs(600);

/// Watches these kinds and the versions of their templates, forever. No config waits for the lists,
/// so the store learns of them before the result is polled.
pub fn watch(operator: &Operator, kinds: &[WorkloadKind]) -> impl Future<Output = ()> {
    let mut kinds: Vec<_> = kinds.iter().copied().map(TemplateKind::Workload).collect();
    if !kinds.is_empty() {
        kinds.extend([TemplateKind::ReplicaSet, TemplateKind::ControllerRevision]);
    }
    let mut watches = Vec::new();
    for scope in scopes(&operator.namespaces) {
        for &kind in &kinds {
            operator.store.expect_templates(scope, kind);
            watches.push(watch_kind(operator, scope, kind));
        }
    }
    async {
        join_all(watches).await;
        std::future::pending::<()>().await;
    }
}

async fn watch_kind(operator: &Operator, scope: Option<&str>, kind: TemplateKind) {
    let store = &operator.store;
    let start = || {
        quorate_client::watch(
            api(operator, scope, kind),
            ListParams::default(),
            LONGEST_DELAY,
        )
    };
    let (mut events, mut began) = (start(), 0);
    let mut relist = tokio::time::interval(RELIST_INTERVAL);
    loop {
        tokio::select! {
            Some(event) = events.next() => match event {
                Ok(Event::Init) => began = store.begin_templates(kind),
                Ok(Event::InitDone) => store.templates_listed(scope, kind, began),
                Ok(Event::InitApply(raw) | Event::Apply(raw)) => record(operator, kind, &raw),
                Ok(Event::Delete(raw)) => {
                    store.template_changed(kind, &raw.identity().into(), None);
                }
                // A kind that is not installed has no objects.
                Err(Error::InitialListFailed(kube::Error::Api(status))) if status.code == 404 => {
                    store.templates_listed(scope, kind, began);
                }
                Err(error) => {
                    operator.metrics.error(Category::ApiWatch);
                    let error = error_chain(&error);
                    tracing::warn!(?kind, scope, error, "a watch is interrupted; retrying");
                }
            },
            _ = relist.tick() => if store.has_dropped(scope, kind) {
                events = start();
            },
        }
    }
}

fn record(operator: &Operator, kind: TemplateKind, object: &Raw<DynamicObject>) {
    let (key, template) = (
        Key::from(object.identity()),
        template::parse(kind, object.json()),
    );
    operator.store.template_changed(kind, &key, template);
}

fn api(operator: &Operator, scope: Option<&str>, kind: TemplateKind) -> Api<DynamicObject> {
    let (client, resource) = (operator.client.clone(), resource(kind));
    match scope {
        Some(namespace) => Api::namespaced_with(client, namespace, &resource),
        None => Api::all_with(client, &resource),
    }
}
