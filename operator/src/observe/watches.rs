//! The watches: configs, ConfigReplicas and Acceptors, and ConfigMaps and Secrets by metadata only.

use std::{
    collections::HashSet,
    sync::{
        Arc, Once,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, future::join_all, stream::BoxStream};
use http::Request;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Client, Resource, ResourceExt,
    api::ListParams,
    client::Body,
    core::{NamespaceResourceScope, PartialObjectMeta, PartialObjectMetaExt},
    runtime::watcher::{self, Event},
};
use quorate_client::{Raw, describe};
use quorate_crds::{Acceptor, ConfigReplica, DistributedConfig, names};
use quorate_judge::{
    Key,
    observed::{Reload, ReplicaReport},
};
use quorate_resolve::{SourceKind, SourceRef};
use quorate_telemetry::Category;
use serde::Deserialize;

use super::{configs, selected};
use crate::{
    Operator,
    api::{in_scope, scopes},
};

/// The lists that a decision requires: configs, ConfigMaps, Secrets and ConfigReplicas.
const FIRST_LISTINGS: usize = 4;

/// The longest delay before a broken watch is retried. More would make a new installation look
/// broken.
const LONGEST_DELAY: Duration = Duration::from_secs(5);

/// The names of the watches in `/readyz`, for these namespaces (none is all).
#[must_use]
pub fn watch_names(namespaces: &[String]) -> Vec<String> {
    scopes(namespaces)
        .into_iter()
        .flat_map(|scope| {
            [
                "DistributedConfigs",
                "ConfigReplicas",
                "ConfigMaps",
                "Secrets",
                "Acceptors",
            ]
            .map(|kind| name(kind, scope))
        })
        .collect()
}

fn name(kind: &str, namespace: Option<&str>) -> String {
    namespace.map_or_else(
        || format!("watch on {kind}"),
        |n| format!("watch on {kind} in {n}"),
    )
}

/// Runs all watches forever.
///
/// The configs of a namespace are reconciled once its configs, sources and ConfigReplicas are
/// listed, since a decision requires all of them. Namespaces do not wait for one another.
pub async fn run(operator: Arc<Operator>) {
    let scopes = scopes(&operator.namespaces);
    join_all(scopes.iter().map(|scope| async {
        let scope = *scope;
        let remaining = AtomicUsize::new(FIRST_LISTINGS);
        let on_first_list = || {
            if remaining.fetch_sub(1, Ordering::Relaxed) == 1 {
                operator.store.queue.open(scope);
                operator.store.listed.reach(scope);
            }
        };
        futures::join!(
            configs(&operator, scope, &on_first_list),
            replicas(&operator, scope, &on_first_list),
            config_maps(&operator, scope, &on_first_list),
            secrets(&operator, scope, &on_first_list),
            acceptors(&operator, scope)
        )
    }))
    .await;
}

/// A watch on one kind, in one namespace or (`None`) all.
struct Watch<'a> {
    operator: &'a Arc<Operator>,
    name: String,
    namespace: Option<&'a str>,
}

impl<'a> Watch<'a> {
    fn new(operator: &'a Arc<Operator>, kind: &str, namespace: Option<&'a str>) -> Self {
        Self {
            operator,
            name: name(kind, namespace),
            namespace,
        }
    }

    /// Lists the objects that `listed` selects, and watches all.
    fn events<K>(&self, listed: ListParams) -> Events<Raw<K>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + 'static,
    {
        let api = in_scope(client_for_watch(self.operator, &self.name), self.namespace);
        quorate_client::watch_more(api, listed, ListParams::default(), LONGEST_DELAY)
    }

    /// The events with names and versions only. The other metadata may be large or unreadable.
    fn identities<K>(&self, listed: ListParams) -> Events<PartialObjectMeta<K>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + 'static,
    {
        self.events(listed).map_ok(identity_only).boxed()
    }
}

fn identity_only<K>(event: Event<Raw<PartialObjectMeta<K>>>) -> Event<PartialObjectMeta<K>>
where
    K: Resource<DynamicType = ()>,
{
    let identity = |raw: Raw<PartialObjectMeta<K>>| raw.identity().clone().into_response_partial();
    match event {
        Event::Init => Event::Init,
        Event::InitApply(raw) => Event::InitApply(identity(raw)),
        Event::InitDone => Event::InitDone,
        Event::Apply(raw) => Event::Apply(identity(raw)),
        Event::Delete(raw) => Event::Delete(identity(raw)),
    }
}

type Events<K> = BoxStream<'static, watcher::Result<Event<K>>>;

/// A client that marks the watch as up when the API server accepts it. A resumed watch may bring no
/// event for a long time.
fn client_for_watch(operator: &Arc<Operator>, watch: &str) -> Client {
    let (client, operator, watch) = (
        operator.client.clone(),
        Arc::clone(operator),
        Arc::<str>::from(watch),
    );
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, operator, watch) = (client.clone(), Arc::clone(&operator), Arc::clone(&watch));
        async move {
            let starts = quorate_client::is_watch(request.uri());
            let response = client.send(request).await?;
            if starts && response.status().is_success() {
                mark_up(&operator, &watch);
            }
            Ok::<_, kube::Error>(response)
        }
    });
    Client::new(service, namespace)
}

/// Records that the list is complete and the watch is up.
fn mark_up(operator: &Operator, watch: &str) {
    if operator.health.set_up(watch) {
        tracing::info!(watch, "up to date");
    }
}

/// Passes events on, and reports errors to `/readyz`, the log and the metrics.
///
/// Calls `on_first_list` once: when the first list is complete, or when the API server rejects it.
/// In the latter case, runs report what they cannot read.
async fn consume<K>(
    watch: &Watch<'_>,
    mut events: Events<K>,
    mut handle: impl FnMut(Event<K>),
    on_first_list: impl Fn(),
) {
    let is_of_one_namespace = watch.namespace.is_some();
    let (operator, watch) = (watch.operator, watch.name.as_str());
    let first = Once::new();
    while let Some(event) = events.next().await {
        match event {
            Ok(event) => {
                let listing = matches!(event, Event::Init | Event::InitApply(_));
                let is_complete = matches!(event, Event::InitDone);
                handle(event);
                if is_complete {
                    first.call_once(&on_first_list);
                }
                if !listing {
                    mark_up(operator, watch);
                }
            }
            Err(error) => {
                if is_forbidden(&error) {
                    first.call_once(&on_first_list);
                }
                operator.metrics.error(Category::ApiWatch);
                let reason = describe_error(&error);
                let is_news = if is_of_one_namespace && lacks_rights(&error) {
                    operator.health.set_locked_out(watch, &reason)
                } else {
                    operator.health.set_down(watch, &reason)
                };
                if is_news {
                    tracing::warn!(watch, reason, "interrupted; retrying");
                }
            }
        }
    }
}

/// Whether the API server forbids the list or does not know the kind.
fn is_forbidden(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::InitialListFailed(kube::Error::Api(status))
        if status.is_forbidden() || status.is_not_found())
}

fn lacks_rights(error: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchStartFailed};
    matches!(error, InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status)) if status.code == 403)
}

fn describe_error(error: &watcher::Error) -> String {
    let cause = match error {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => e,
        other => return other.to_string(),
    };
    match cause {
        kube::Error::Api(status) if status.code == 404 => {
            "its CustomResourceDefinition is not installed: kubectl apply -f crds/".into()
        }
        other => describe(other),
    }
}

async fn configs(operator: &Arc<Operator>, namespace: Option<&str>, on_first_list: &impl Fn()) {
    let store = &operator.store;
    let mut listed = HashSet::new();
    let watch = Watch::new(operator, "DistributedConfigs", namespace);
    let events = watch.events(ListParams::default());
    let handle = |event: Event<Raw<DistributedConfig>>| match event {
        Event::Init => listed.clear(),
        Event::InitApply(object) => {
            listed.insert(Key::from(object.identity()));
            configs::record(operator, &object);
        }
        Event::InitDone => {
            store.configs_listed(namespace, &listed);
            listed = HashSet::new();
        }
        Event::Apply(object) => configs::record(operator, &object),
        Event::Delete(object) => store.config_deleted(&Key::from(object.identity())),
    };
    consume(&watch, events, handle, on_first_list).await;
}

async fn replicas(operator: &Arc<Operator>, namespace: Option<&str>, on_first_list: &impl Fn()) {
    let store = &operator.store;
    let mut listed = HashSet::new();
    let watch = Watch::new(operator, "ConfigReplicas", namespace);
    let events = watch.events(ListParams::default());
    let forget = |raw: &Raw<ConfigReplica>| {
        if let Some((key, pod_uid)) = subject(raw) {
            store.replica_deleted(&key, &pod_uid);
        }
    };
    let read = |raw: Raw<ConfigReplica>| match raw.parse() {
        Ok(object) => Some(parse_replica(&object)),
        Err(error) => {
            operator.metrics.error(Category::Content);
            tracing::error!(%error, "a ConfigReplica is ignored");
            forget(&raw);
            None
        }
    };
    let handle = |event| match event {
        Event::Init => {
            listed.clear();
            store.replicas_relisting(namespace);
        }
        Event::InitApply(object) => {
            if let Some((key, replica)) = read(object) {
                listed.insert((key.clone(), replica.pod_uid.clone()));
                store.replica_reported(&key, replica);
            }
        }
        Event::InitDone => store.replicas_listed(namespace, &std::mem::take(&mut listed)),
        Event::Apply(object) => {
            if let Some((key, replica)) = read(object) {
                store.replica_reported(&key, replica);
            }
        }
        Event::Delete(object) => forget(&object),
    };
    consume(&watch, events, handle, on_first_list).await;
}

/// Returns the config and the pod's uid of a ConfigReplica, even of an unreadable one.
fn subject(raw: &Raw<ConfigReplica>) -> Option<(Key, String)> {
    #[derive(Deserialize)]
    struct Object {
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        config: String,
        #[serde(rename = "podUID", alias = "podUid")]
        pod_uid: String,
        #[serde(default)]
        features: Vec<String>,
    }
    let Object { spec } = serde_json::from_str(raw.json()).ok()?;
    let namespace = raw.identity().namespace.clone()?;
    let key = Key::of_report(namespace, spec.config, &spec.features);
    Some((key, spec.pod_uid))
}

/// Converts a ConfigReplica into a pod's report, and the key of its config.
#[must_use]
pub fn parse_replica(object: &ConfigReplica) -> (Key, ReplicaReport) {
    let spec = object.spec.clone();
    let namespace = object.namespace().unwrap_or_default();
    let key = Key::of_report(namespace, spec.config, &spec.features);
    let replica = ReplicaReport {
        pod_uid: spec.pod_uid,
        pod: spec.pod,
        running_revision: spec.running_revision,
        state: spec.state,
        revision: spec.revision,
        hash: spec.hash,
        proposal: spec.proposal,
        message: spec.message,
        lamport: spec.lamport,
        reads_gzip: spec.features.iter().any(|name| name == ConfigReplica::GZIP),
        reload: Reload {
            applied_at: spec.applied_at.map(|time| time.0),
            since: Some(spec.since.0),
            revision: spec.reloading_revision,
            error: spec.reload_error,
            has_hook_worked: spec
                .features
                .iter()
                .any(|name| name == ConfigReplica::HOOK_WORKED),
            refused_by: spec.refused_by,
            has_subscriber: object.spec.has_subscriber(),
        },
        created_at: object.creation_timestamp().map_or_default(|time| time.0),
    };
    (key, replica)
}

async fn config_maps(operator: &Arc<Operator>, namespace: Option<&str>, on_first_list: &impl Fn()) {
    let watch = Watch::new(operator, "ConfigMaps", namespace);
    let events = watch.events::<PartialObjectMeta<ConfigMap>>(ListParams::default());
    let mut sources = SourceListing::new(operator, SourceKind::ConfigMap, namespace);
    let handle = |event| {
        selected::notice(&operator.store, namespace, &event);
        sources.handle(&identity_only(event));
    };
    consume(&watch, events, handle, on_first_list).await;
}

async fn secrets(operator: &Arc<Operator>, namespace: Option<&str>, on_first_list: &impl Fn()) {
    let store = &operator.store;
    // Log entries are many and never change, so only their deletion is of interest.
    let params = ListParams::default().fields(&format!("type!={}", names::REVISION_TYPE));
    let watch = Watch::new(operator, "Secrets", namespace);
    let events = watch.identities(params);
    let mut sources = SourceListing::new(operator, SourceKind::Secret, namespace);
    let mut heads = HashSet::new();
    let handle = |event: Event<PartialObjectMeta<Secret>>| {
        sources.handle(&event);
        match &event {
            Event::Init => store.inputs.relisting(namespace),
            Event::InitApply(secret) | Event::Apply(secret) => {
                store.inputs.seen(&secret.metadata, None);
            }
            Event::Delete(secret) => store.inputs.forget(&Key::from(&secret.metadata)),
            Event::InitDone => {}
        }
        match event {
            Event::Init => heads.clear(),
            Event::InitApply(head) => {
                let name = head.name_any();
                if name.ends_with(&names::head_name(""))
                    || name.ends_with(&names::candidate_name(""))
                {
                    heads.insert((head.namespace().unwrap_or_default(), name));
                }
                store.head_changed(&head, false);
            }
            Event::InitDone => store.heads_listed(namespace, &std::mem::take(&mut heads)),
            Event::Apply(head) => store.head_changed(&head, false),
            Event::Delete(secret) => {
                store.head_changed(&secret, true);
                store.entry_vanished(&secret);
            }
        }
    };
    consume(&watch, events, handle, on_first_list).await;
}

/// Triggers a config when this cluster's Acceptor changes, since the ClusterQuorum may have
/// decided.
async fn acceptors(operator: &Arc<Operator>, namespace: Option<&str>) {
    let watch = Watch::new(operator, "Acceptors", namespace);
    let events = watch.identities::<Acceptor>(ListParams::default());
    let handle = |event| {
        if let Event::Apply(acceptor) | Event::InitApply(acceptor) = event {
            operator.store.agreement_changed(&acceptor);
        }
    };
    consume(&watch, events, handle, || {}).await;
}

/// Handles the events of one kind of source.
struct SourceListing<'a> {
    operator: &'a Operator,
    kind: SourceKind,
    namespace: Option<&'a str>,
    listed: HashSet<SourceRef>,
}

impl<'a> SourceListing<'a> {
    fn new(operator: &'a Operator, kind: SourceKind, namespace: Option<&'a str>) -> Self {
        Self {
            operator,
            kind,
            namespace,
            listed: HashSet::new(),
        }
    }

    fn handle<K: Resource>(&mut self, event: &Event<PartialObjectMeta<K>>)
    where
        PartialObjectMeta<K>: ResourceExt,
    {
        let store = &self.operator.store;
        let source = |o: &PartialObjectMeta<K>| SourceRef {
            kind: self.kind,
            namespace: o.metadata.namespace.clone().unwrap_or_default(),
            name: o.metadata.name.clone().unwrap_or_default(),
        };
        if let Event::InitApply(object) | Event::Apply(object) | Event::Delete(object) = event {
            store.output_changed(&Key::from(&object.metadata));
        }
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(object) => {
                let source = source(object);
                store.source_changed(&source, object.metadata.resource_version.as_deref());
                if store.is_referenced(&source) {
                    self.listed.insert(source);
                }
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut self.listed);
                for gone in store.unlisted(self.kind, self.namespace, &listed) {
                    store.source_changed(&gone, None);
                }
                store.outputs_listed(self.namespace);
            }
            Event::Apply(object) => {
                store.source_changed(&source(object), object.metadata.resource_version.as_deref());
            }
            Event::Delete(object) => {
                store.source_changed(&source(object), None);
                if let Some(config) = store.protections.object_deleted(&(&object.metadata).into()) {
                    store.queue.add(config);
                }
            }
        }
    }
}
