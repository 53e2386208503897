//! Leads a pod to the copies of its version.

use std::collections::BTreeSet;

use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, WorkloadKind, WorkloadRef, head::Head, names};
use quorate_judge::{
    decide::delivery::{halt, rotation},
    observed::{ObservedWorkload, TemplateId, TemplateKind, TemplateVersion, revision_name},
};
use quorate_resolve::workload::{Source, is_name, references};
use serde_json::{Value, json};

use super::{Admission, annotate, content::NewTemplate, reference, refusal::Refusal};
use crate::{
    api::{call, of_kind},
    protection::{
        copies::{Copier, CopyError, copy_name},
        is_reported_as_failing,
        parse::{self, controller, pod_template},
        record::{self, Layout, Record},
    },
};

impl Admission<'_> {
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
        let config = self.config(&workload);
        if config.is_none() && !self.asks(&workload).await? {
            return Ok(Vec::new());
        }
        let (api, now) = (self.workload(&workload), self.store.clock.now());
        let (mut read, mut moves) = (None, Vec::new());
        if workload.kind != WorkloadKind::Deployment {
            read = Box::pin(api.get(now)).await?;
        }
        let steps_aside = self.steps_aside(pod, &stored, read.as_ref());
        if let Some(set) = read
            .as_ref()
            .filter(|_| workload.kind == WorkloadKind::StatefulSet)
        {
            // Its controller also makes pods from versions before the current one.
            if set.template.is_aside() {
                return Ok(Vec::new());
            }
            if let Some(current) = Box::pin(self.bypassed_version(set, &template)).await? {
                moves = move_to(&parse::version(&current));
                stored = current;
            }
        }
        let version = parse::version(&stored);
        let known = record::read(self.client, self.namespace, &version).await?;
        let are_new = known.is_none();
        if read.is_none() && (are_new || config.is_none()) {
            read = Box::pin(api.get(now)).await?;
        }
        let choices = match &read {
            Some(read) => Some(self.choices(read, config.as_deref())),
            None => config
                .as_ref()
                .and_then(|config| config.spec.workload.clone()),
        };
        let copier = Copier {
            client: self.client,
            namespace: self.namespace,
            kind,
            version: &version,
            labels: choices.as_ref().and_then(|choices| choices.labels.as_ref()),
        };
        let record = match (known, &read) {
            (Some(record), _) => record,
            (None, Some(read)) => {
                let first = self.first_record((read, config.as_deref()), pod_template(&stored));
                copier.fix(Box::pin(first).await?).await?
            }
            (None, None) => return Ok(Vec::new()),
        };
        let copied = Box::pin(copier.ensure(&record, are_new)).await?;
        let head = match config.filter(|config| {
            workload.kind == WorkloadKind::Deployment && may_be_halted(config, &record)
        }) {
            Some(config) => Box::pin(self.head(&config)).await?,
            None => None,
        };
        let rotation = head.as_ref().and_then(|head| {
            rotation::for_version(head, &record.content.hash, &version.template.code)
        });
        let is_renamed = |source: &Source| {
            let is_rotated =
                rotation.is_some_and(|rotation| rotation.secrets.contains(&source.to_string()));
            !is_rotated && (copied.contains(source) || record.layout.absent.contains(source))
        };
        let mut operations = if steps_aside {
            vec![annotate(
                ("", pod),
                names::COPIES,
                names::COPIES_REFUSED.into(),
            )]
        } else {
            rename(pod, &version, is_renamed)
        };
        operations.extend(rotation.map(|rotation| {
            annotate(("", pod), names::ROTATED_AT, rotation.at.to_string().into())
        }));
        operations.extend(moves);
        if head.is_some_and(|head| is_shut_off(&head, &version.template, &record)) {
            operations.extend(shut_off(pod));
        }
        Ok(operations)
    }

    /// Whether a pod keeps its sources, because the API server may refuse it with copies.
    /// `owner` is its workload, unless a ReplicaSet owns it.
    fn steps_aside(&self, pod: &Value, version: &Value, owner: Option<&ObservedWorkload>) -> bool {
        match owner.map_or_else(
            || Refusal::of_replica_set(version),
            |owner| Refusal::of_other(owner, pod),
        ) {
            Refusal::Unrelated => false,
            Refusal::OfCopies => true,
            Refusal::Unknown(attempt) => {
                (self.store.protections.refusals).steps_aside(&attempt, self.store.clock.now())
            }
        }
    }

    /// A ReplicaSet or ControllerRevision; null if there is none of that name.
    async fn stored_version(&self, kind: TemplateKind, name: &str) -> Result<Value, ApiError> {
        let read = quorate_client::get(of_kind(self.client, self.namespace, kind), name);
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
        let name = (set.update_revision.as_ref()).filter(|_| set.state.remakes_old_pods);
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

    /// Whether a workload without a config asks for one. Its first pod may come before that.
    async fn asks(&self, reference: &WorkloadRef) -> Result<bool, ApiError> {
        let read = self.workload(reference).get(self.store.clock.now()).await?;
        Ok(read.is_some_and(|read| read.state.marks.asks(self.label())))
    }

    /// Fixes the content of a version, for its first pod.
    async fn first_record(
        &self,
        (workload, config): (&ObservedWorkload, Option<&DistributedConfig>),
        pods: &Value,
    ) -> Result<Record, CopyError> {
        let template = NewTemplate::of(workload, pods);
        let choice = self.choose(&template, config).await?;
        let layout = Layout::of(&choice.bundle, &template.uses, &choice.present);
        Ok(Record::new(choice.bundle, layout))
    }
}

/// Whether the head may have a say in a pod with this content. An ordinary pod costs no read of it.
fn may_be_halted(config: &DistributedConfig, record: &Record) -> bool {
    let published = config
        .status
        .as_ref()
        .and_then(|status| status.hash.as_ref());
    is_reported_as_failing(config) || published.is_some_and(|hash| *hash != record.content.hash)
}

/// Whether the pods of a version are to get no traffic, because its release has failed a gate.
fn is_shut_off(head: &Head, template: &TemplateId, record: &Record) -> bool {
    let failure = halt::of_template(head, &template.digest());
    head.hash == record.content.hash && failure.is_some_and(|failure| failure.is_closed)
}

/// The operations that lead a pod's references to the copies of a version.
fn rename(
    pod: &Value,
    version: &TemplateVersion,
    is_renamed: impl Fn(&Source) -> bool,
) -> Vec<Value> {
    let mut renamed = references(pod);
    renamed.retain(|reference| !reference.usage.is_replaced && is_renamed(&reference.source));
    // This list is replaced as a whole, so it comes before the changes within it.
    let mut operations = keep_in_use(
        pod,
        &renamed.iter().map(|reference| &reference.source).collect(),
    );
    operations.extend(renamed.iter().map(|reference| {
        let name = copy_name(&reference.source, version);
        json!({"op": "replace", "path": reference.pointer, "value": name})
    }));
    operations.push(annotate(("", pod), names::COPIES, version.suffix().into()));
    operations
}

/// The operations that name each source in a volume that no container mounts. Kubelet ignores such
/// a volume, and cleaners of unused objects see that the source is in use.
fn keep_in_use(pod: &Value, sources: &BTreeSet<&Source>) -> Vec<Value> {
    let volume = |(number, source): (usize, &&Source)| {
        let name = format!("quorate-source-{number}");
        if source.is_secret {
            json!({"name": name, "secret": {"secretName": source.name, "optional": true}})
        } else {
            json!({"name": name, "configMap": {"name": source.name, "optional": true}})
        }
    };
    append(
        pod,
        "volumes",
        sources.iter().enumerate().map(volume).collect(),
    )
}

/// The operations that keep a pod from running, so that no load balancer or queue reaches it.
/// Refusing it instead would make an autoscaler scale down.
fn shut_off(pod: &Value) -> Vec<Value> {
    let label = format!("/metadata/labels/{}", names::HALTED.replace('/', "~1"));
    // The API server refuses a scheduling gate on a pod that names its node.
    let mut operations = if pod["spec"]["nodeName"].is_string() {
        append(
            pod,
            "readinessGates",
            vec![json!({"conditionType": names::HALTED})],
        )
    } else {
        append(pod, "schedulingGates", vec![json!({"name": names::HALTED})])
    };
    operations.push(json!({"op": "add", "path": label, "value": "true"}));
    operations
}

/// The operation that extends a list in the spec of a pod.
fn append(pod: &Value, field: &str, items: Vec<Value>) -> Vec<Value> {
    if items.is_empty() {
        return Vec::new();
    }
    let present = pod["spec"][field].as_array().into_iter().flatten().cloned();
    let all: Vec<_> = present.chain(items).collect();
    vec![json!({"op": "add", "path": format!("/spec/{field}"), "value": all})]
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
