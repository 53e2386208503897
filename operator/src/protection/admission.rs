//! What admission changes: the stamp of a workload's template, and the references of its pods.
//!
//! Guarantees that a pod is led only to copies that exist and have its version's content, and to
//! all of them or none. Callers are not authenticated, so a request only chooses a stored version
//! of a protected workload, whose template says what is copied.

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use quorate_crds::{
    DistributedConfig, ProtectedWorkload, WorkloadKind, WorkloadRef,
    head::{Bundle, Head},
    names,
};
use quorate_resolve::{
    accidents::{self, Survey},
    change,
    workload::{MAX_SOURCES, is_name, references, uses},
};
use serde_json::{Value, json};

pub use super::copies::CopyError;
use super::{
    copies::{Copier, copy_name, read_record},
    parse::{self, controller, pod_template},
    workload::{self, Workload},
};
use crate::{
    api::{ApiError, call, found},
    decide::{facts::Times, verdict::rejected::NewVersion},
    observe::fetch,
    store::{
        ObservedWorkload, SourceSnapshot, Store, TemplateId, TemplateKind, TemplateVersion,
        protections::revision_name,
    },
    workloads::template,
};

/// The stamp of a workload that has had no restart.
const FIRST_STAMP: &str = "0";

/// The most bytes of sources that are read for one version.
const MAX_SOURCE_BYTES: usize = 4 << 20;

/// Decides on the requests of one namespace.
pub struct Admission<'a> {
    /// A client that may write without leadership.
    pub client: &'a Client,
    /// The configs, and the namespaces with the label.
    pub store: &'a Store,
    /// The namespace.
    pub namespace: &'a str,
}

impl Admission<'_> {
    /// The operations that stamp a new template of a protected workload. A template that replaces
    /// a stamped one keeps that stamp, and an unchanged one is left to the operator.
    #[must_use]
    pub fn stamp(&self, [new, old]: [&Value; 2], is_labelled: bool) -> Vec<Value> {
        let Some(workload) =
            reference(&json!({"kind": new["kind"], "name": new["metadata"]["name"]}))
        else {
            return Vec::new();
        };
        let asks = template::marks_of(new).asks(is_labelled)
            || !self
                .store
                .protections
                .configs_of(self.namespace, &workload)
                .is_empty();
        let (pods, before) = (pod_template(new), pod_template(old));
        let stamp_of = |pods: &Value| pods["metadata"]["annotations"].get(names::STAMP).cloned();
        let stamp = stamp_of(before).or_else(|| (pods != before).then(|| FIRST_STAMP.into()));
        let stamp =
            stamp.filter(|_| asks && stamp_of(pods).is_none() && pods["metadata"].is_object());
        let operation = stamp.map(|stamp| annotate(("/spec/template", pods), names::STAMP, stamp));
        operation.into_iter().collect()
    }

    /// The operations that lead a pod to the copies of its version. The first pod makes them.
    ///
    /// # Errors
    /// [`CopyError`]. The pod then uses its sources.
    pub async fn lead_to_copies(&self, pod: &Value) -> Result<Vec<Value>, CopyError> {
        let is_done = pod["metadata"]["annotations"].get(names::COPIES).is_some();
        let Some((kind, name)) = version_of(pod).filter(|(_, name)| !is_done && is_name(name))
        else {
            return Ok(Vec::new());
        };
        let mut stored = self.stored_version(kind, &name).await?;
        let template = parse::identify(pod_template(&stored));
        let is_protected = template.stamp.is_some() && !template.is_aside();
        let Some(workload) = reference(controller(&stored)).filter(|_| is_protected) else {
            return Ok(Vec::new());
        };
        let configs = self.store.protections.configs_of(self.namespace, &workload);
        let config = configs.first().and_then(|key| self.store.config(key));
        if config.is_none() && !self.asks(&workload).await? {
            return Ok(Vec::new());
        }
        let mut moves = Vec::new();
        if workload.kind == WorkloadKind::StatefulSet
            && let Some(set) = Box::pin(self.read(&workload)).await?
        {
            // Its controller also makes pods from versions before the current one.
            if set.template.is_aside() {
                return Ok(Vec::new());
            }
            if let Some(current) = Box::pin(self.bypassed_version(&set, &template)).await? {
                moves = move_to(&parse::version(&current));
                stored = current;
            }
        }
        let version = parse::version(&stored);
        let copier = Copier {
            client: self.client,
            namespace: self.namespace,
            kind,
            version: &version,
        };
        let record = read_record(self.client, self.namespace, &version).await?;
        let are_new = record.is_none();
        let content = if let Some(record) = record {
            record.bundle
        } else {
            let chosen = self.choose(workload, config.as_deref(), pod_template(&stored));
            copier.fix(Box::pin(chosen).await?).await?
        };
        let copied = Box::pin(copier.ensure(&content, are_new)).await?;
        let renamed = references(pod).into_iter();
        let renamed = renamed.filter(|of| !of.usage.is_replaced && copied.contains(&of.source));
        let renames = renamed.map(|of| {
            json!({"op": "replace", "path": of.pointer, "value": copy_name(&of.source, &version)})
        });
        let mark = annotate(("", pod), names::COPIES, version.suffix().into());
        Ok(renames.chain([mark]).chain(moves).collect())
    }

    /// A ReplicaSet or ControllerRevision; null if there is none of that name.
    async fn stored_version(&self, kind: TemplateKind, name: &str) -> Result<Value, ApiError> {
        let read = quorate_client::get(workload::api(self.client, self.namespace, kind), name);
        let read = found(call(|| format!("get {kind:?} {name}"), read).await)?;
        let stored = read.and_then(|raw| serde_json::from_str(raw.json()).ok());
        Ok(stored.unwrap_or_default())
    }

    /// The current version of a StatefulSet, if its controller has made a pod from one that differs
    /// only in its stamp. Such a pod would get rejected content again, however often it is deleted.
    async fn bypassed_version(
        &self,
        set: &ObservedWorkload,
        of_pod: &TemplateId,
    ) -> Result<Option<Value>, ApiError> {
        let is_outdated = *of_pod != set.template && of_pod.is_like(&set.template);
        let name = set.bypassed_version.as_ref();
        let Some(name) =
            name.filter(|name| is_outdated && set.template.stamp.is_some() && is_name(name))
        else {
            return Ok(None);
        };
        let stored = self
            .stored_version(TemplateKind::ControllerRevision, name)
            .await?;
        let is_current = controller(&stored)["uid"] == set.state.uid
            && parse::identify(pod_template(&stored)) == set.template;
        Ok(is_current.then_some(stored))
    }

    async fn read(&self, reference: &WorkloadRef) -> Result<Option<ObservedWorkload>, ApiError> {
        let workload = Workload {
            client: self.client,
            namespace: self.namespace,
            reference,
        };
        workload.get(self.store.clock.now()).await
    }

    /// Whether a workload without a config asks for one. Its first pod may come before that.
    async fn asks(&self, reference: &WorkloadRef) -> Result<bool, ApiError> {
        let is_labelled = self.store.protections.is_labelled(self.namespace) == Some(true);
        let read = self.read(reference).await?;
        Ok(read.is_some_and(|read| read.state.marks.asks(is_labelled)))
    }

    /// The content for a new version, from reads by quorum.
    async fn choose(
        &self,
        workload: WorkloadRef,
        config: Option<&DistributedConfig>,
        pods: &Value,
    ) -> Result<Bundle, CopyError> {
        let (uses, mut sources) = (uses(pods), SourceSnapshot::default());
        let wanted: Vec<_> = uses
            .keys()
            .take(MAX_SOURCES)
            .map(|of| of.within(self.namespace))
            .collect();
        let read = stream::iter(wanted)
            .map(async |source| Ok::<_, ApiError>((fetch(self.client, &source).await?, source)));
        let mut read = read.buffer_unordered(4);
        while let Some((content, source)) = read.try_next().await? {
            content.add_to(&source, &mut sources);
            if sources.bytes > MAX_SOURCE_BYTES {
                return Err(CopyError::Unfit(
                    "its sources have more than 4 MiB".to_owned(),
                ));
            }
        }
        let choices = config.and_then(|config| config.spec.workload.clone());
        let choices = choices.unwrap_or_else(|| ProtectedWorkload::from(workload));
        let mut content = sources.of_workload(self.namespace, &choices, &uses);
        if let Some(config) = config
            && let Some(head) = self.head(config).await?
        {
            content.is_held = self.is_accident(config, &head, &content.bundle);
            let version = NewVersion {
                code: &parse::identify(pods).code,
                sources: &content,
                times: Times::scaled(self.store.time_scale),
                now: jiff::Timestamp::now(),
            };
            if version.gets_published(&config.spec, &head) {
                return Ok(head.bundle);
            }
        }
        // On its sources, the pod starts as soon as the missing part arrives.
        match content.problems.first() {
            Some(problem) => Err(CopyError::Unfit(problem.to_string())),
            None => Ok(content.bundle),
        }
    }

    /// Whether the operator holds these files back, which it may not have seen yet.
    fn is_accident(&self, config: &DistributedConfig, head: &Head, files: &Bundle) -> bool {
        let hash = files.hash();
        if !config.spec.holds_accidents()
            || hash == head.hash
            || change::is_allowed(config, &change::name(&head.hash, &hash))
        {
            return false;
        }
        let known = self.store.surveys.get(&head.hash);
        let old = known.unwrap_or_else(|| Survey::of(&head.bundle, None).into());
        let new = Survey::of(files, Some(&old));
        let found = accidents::find([&old, &new], self.store.clock.now());
        found.iter().any(|accident| accident.is_grave)
    }

    async fn head(&self, config: &DistributedConfig) -> Result<Option<Head>, ApiError> {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), self.namespace);
        let name = names::head_name(&config.name_any());
        let secret = found(call(|| format!("get Secret {name}"), secrets.get(&name)).await)?;
        let own = secret.filter(|secret| {
            secret.type_.as_deref() == Some(names::HEAD_TYPE)
                && (secret.owner_references().iter())
                    .any(|of| Some(&of.uid) == config.metadata.uid.as_ref())
        });
        Ok(own.and_then(|secret| Head::from_secret(&secret).ok()))
    }
}

/// The workload that an object with `kind` and `name` stands for, if it can be protected.
fn reference(object: &Value) -> Option<WorkloadRef> {
    let kind = object["kind"].as_str()?.parse().ok();
    Some(WorkloadRef {
        kind: kind.filter(|kind| *kind != WorkloadKind::Rollout)?,
        name: object["name"]
            .as_str()
            .filter(|name| is_name(name))?
            .to_owned(),
    })
}

/// The object that stores the template of a pod.
fn version_of(pod: &Value) -> Option<(TemplateKind, String)> {
    let owner = controller(pod);
    if owner["kind"] == "ReplicaSet" {
        return Some((TemplateKind::ReplicaSet, owner["name"].as_str()?.to_owned()));
    }
    let label = pod["metadata"]["labels"]["controller-revision-hash"].as_str()?;
    Some((
        TemplateKind::ControllerRevision,
        revision_name(&reference(owner)?, label),
    ))
}

/// The operations that make the pod of a StatefulSet one of this version.
fn move_to(version: &TemplateVersion) -> Vec<Value> {
    let stamp = format!("/metadata/annotations/{}", names::STAMP.replace('/', "~1"));
    vec![
        json!({"op": "add", "path": "/metadata/labels/controller-revision-hash", "value": version.name}),
        json!({"op": "add", "path": stamp, "value": version.template.stamp}),
    ]
}

/// The operation that annotates the pod or template at this pointer.
fn annotate((pointer, pods): (&str, &Value), key: &str, value: Value) -> Value {
    let path = format!("{pointer}/metadata/annotations");
    let (path, value) = if pods["metadata"]["annotations"].is_object() {
        (format!("{path}/{}", key.replace('/', "~1")), value)
    } else {
        (path, json!({key: value}))
    };
    json!({"op": "add", "path": path, "value": value})
}
