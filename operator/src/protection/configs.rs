//! Creates the config that an annotation or a namespace's label stands for, fills it from the
//! workload's annotations, and deletes it when the workload no longer asks for it or a user has
//! written their own.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions},
};
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, ProtectedWorkload, WorkloadKind, WorkloadRef, names};
use quorate_judge::{
    Key,
    observed::{Template, TemplateKind},
    status::workload_event,
};
use quorate_protection::Level;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{withdrawal::withdraw, workload::Workload};
use crate::{Operator, api::call, apply::write_event, workloads::template::digest_of_settings};

/// The pause after a pass, so that one pass covers many events.
const BATCH_DELAY: Duration = Duration::from_millis(50);

/// How soon a namespace is tried again: while its first lists last, and after a failure.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// The field manager of what the annotations set. Other fields of the config stay as they are.
const MANAGER: &str = "quorate-annotations";

/// The field manager that the API server records for the operator's other writes.
const UNNAMED_MANAGER: &str = "unknown";

/// Keeps the configs in step with what workloads ask for, forever.
pub async fn run(operator: &Operator) {
    let (mut due, mut delay) = (Due(operator, BTreeSet::new()), Duration::MAX);
    loop {
        let touched = timeout(delay, operator.store.protections.touched()).await;
        due.1.extend(touched.unwrap_or_default());
        delay = Duration::MAX;
        for namespace in due.1.clone() {
            match Box::pin(reconcile(operator, &namespace)).await {
                Some(retry) => delay = delay.min(retry),
                None => _ = due.1.remove(&namespace),
            }
        }
        sleep(BATCH_DELAY).await;
    }
}

/// The namespaces that are not in step yet. They stay due if the leadership ends.
struct Due<'a>(&'a Operator, BTreeSet<String>);

impl Drop for Due<'_> {
    fn drop(&mut self) {
        for namespace in &self.1 {
            self.0.store.protections.touch(namespace);
        }
    }
}

/// Returns when to try again.
async fn reconcile(operator: &Operator, namespace: &str) -> Option<Duration> {
    let store = &operator.store;
    if !operator.serves(namespace) {
        return None;
    }
    let workloads = store.select_templates(
        namespace,
        |kind, _, _| matches!(kind, TemplateKind::Workload(kind) if kind != WorkloadKind::Rollout),
    );
    let label = store
        .protections
        .label(namespace)
        .filter(|_| store.is_listed(namespace));
    let (Ok(workloads), Some(label)) = (workloads, label) else {
        return Some(RETRY_INTERVALS.0);
    };
    let mut retry = None;
    for ((kind, name), state) in workloads {
        let TemplateKind::Workload(kind) = kind else {
            continue;
        };
        let reference = &WorkloadRef { kind, name };
        let subject = Subject {
            operator,
            namespace,
            reference,
            state: &state,
            label,
        };
        if let Err(error) = Box::pin(subject.reconcile()).await {
            operator.metrics.error(&error);
            tracing::warn!(namespace, %reference, %error, "a workload's protection is delayed");
            if error.is_rejection() && error.code() != Some(409) {
                subject.tell("NotProtected", &error.to_string()).await;
            }
            retry = Some(RETRY_INTERVALS.1);
        }
    }
    retry
}

/// One workload.
struct Subject<'a> {
    operator: &'a Operator,
    namespace: &'a str,
    reference: &'a WorkloadRef,
    state: &'a Template,
    /// What the label of its namespace asks for.
    label: Level,
}

impl Subject<'_> {
    async fn reconcile(&self) -> Result<(), ApiError> {
        let store = &self.operator.store;
        let keys = store.protections.configs_of(self.namespace, self.reference);
        let configs: Vec<_> = keys.iter().filter_map(|key| store.config(key)).collect();
        let marks = self.state.marks;
        let asks = marks.asks(self.label);
        match configs
            .iter()
            .find(|config| quorate_judge::observed::is_generated(config))
        {
            Some(generated) if configs.len() > 1 => self.delete(generated).await,
            Some(generated) if !asks && !self.still_asks().await? => {
                self.delete(generated).await?;
                let WorkloadRef { kind, name, .. } = self.reference;
                let target = format!("{kind:?}/{name} -n {}", self.namespace).to_lowercase();
                let note = format!(
                    "the workload is no longer protected. New pods use the ConfigMaps and Secrets \
                     as they are now, and running pods keep their copies until they are replaced, \
                     as by `kubectl rollout restart {target}`"
                );
                self.tell("ProtectionEnded", &note).await;
                Ok(())
            }
            Some(generated)
                if generated.annotations().get(names::SETTINGS) != self.settings().as_ref() =>
            {
                self.fill().await
            }
            None if asks && matches!(&configs[..], [only] if self.is_orphan(only)) => {
                self.fill().await
            }
            None if configs.is_empty() && asks => self.create().await,
            None if configs.is_empty() && (marks.may_wait || marks.has_verdict) => {
                withdraw(&self.workload()).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    fn workload(&self) -> Workload<'_> {
        Workload {
            client: &self.operator.client,
            namespace: self.namespace,
            reference: self.reference,
        }
    }

    fn configs(&self) -> Api<DistributedConfig> {
        Api::namespaced(self.operator.client.clone(), self.namespace)
    }

    /// Asks by quorum, since the history is deleted with a config.
    async fn still_asks(&self) -> Result<bool, ApiError> {
        let Some(read) = self.workload().get(Timestamp::now()).await? else {
            return Ok(false);
        };
        let namespaces: Api<Namespace> = Api::all(self.operator.client.clone());
        let name = || format!("get Namespace {}", self.namespace);
        let namespace = found(call(name, namespaces.get_metadata(self.namespace)).await)?;
        let label = namespace.and_then(|it| it.labels().get(names::PROTECT).cloned());
        let label = label.and_then(|value| Level::parse(&value));
        Ok(read.state.marks.asks(label.unwrap_or(Level::Off)))
    }

    /// Says what the workload's annotations and its namespace's label set in the config, if
    /// anything.
    fn settings(&self) -> Option<String> {
        let marks = self.state.marks;
        describe_settings(marks.settings, marks.protect.unwrap_or(self.label))
    }

    /// Whether the operator has made a config for an earlier workload of this name, which was
    /// deleted without its dependents.
    fn is_orphan(&self, config: &DistributedConfig) -> bool {
        let is_own = |manager: &str| [MANAGER, UNNAMED_MANAGER].contains(&manager);
        let writes = config
            .managed_fields()
            .iter()
            .filter(|entry| entry.subresource.is_none());
        let mut managers = writes.filter_map(|entry| entry.manager.as_deref());
        config.owner_references().is_empty()
            && config.name_any() == self.reference.config_name()
            && config.creation_timestamp().map(|time| time.0) < self.state.created_at
            && managers.any(is_own)
            && !config
                .annotations()
                .contains_key(quorate_resolve::LAST_APPLIED)
    }

    fn manifest(&self, uid: &str, spec: &Value) -> Value {
        let WorkloadRef { kind, name } = self.reference;
        let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": uid});
        json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": self.reference.config_name(), "namespace": self.namespace, "ownerReferences": [owner]},
            "spec": spec,
        })
    }

    /// Applies the owner and the settings to the generated config, which need not exist.
    async fn fill(&self) -> Result<(), ApiError> {
        let Some(read) = self.workload().get(Timestamp::now()).await? else {
            return Ok(());
        };
        let spec = read.settings.config_spec(self.reference, self.label);
        let mut config = self.manifest(&read.state.uid, &spec);
        let level = read.settings.level.unwrap_or(self.label);
        if let Some(settings) = describe_settings(digest_of_settings(&read.settings.spec), level) {
            config["metadata"]["annotations"] = json!({names::SETTINGS: settings});
        }
        if let Some(labels) = spec["workload"].get("labels") {
            config["metadata"]["labels"] = labels.clone();
        }
        let (api, name) = (self.configs(), self.reference.config_name());
        let (params, patch) = (PatchParams::apply(MANAGER).force(), Patch::Apply(config));
        let applied = api.patch_metadata(&name, &params, &patch);
        (call(
            || format!("apply DistributedConfig {}/{name}", self.namespace),
            applied,
        )
        .await)
            .map(drop)
    }

    async fn create(&self) -> Result<(), ApiError> {
        let key = Key {
            namespace: self.namespace.to_owned(),
            name: self.reference.config_name(),
        };
        if self.operator.store.config(&key).is_some() {
            let note = format!(
                "the DistributedConfig {} is about something else: rename it, or write a config \
                 with spec.workload",
                key.name
            );
            self.tell("NotProtected", &note).await;
            return Ok(());
        }
        let spec = json!({"workload": ProtectedWorkload::from(self.reference.clone())});
        let config = self.manifest(&self.state.uid, &spec);
        let created = async {
            let config = serde_json::from_value(config).map_err(kube::Error::SerdeError)?;
            self.configs().create(&PostParams::default(), &config).await
        };
        let created = match self.settings() {
            Some(_) => self.fill().await,
            None => (call(|| format!("create DistributedConfig {key}"), created).await).map(drop),
        };
        match created {
            // The workload is about to go with its namespace.
            Err(error) if error.to_string().contains("is being terminated") => Ok(()),
            Err(error) if error.code() != Some(409) => Err(error),
            _ => Ok(()),
        }
    }

    async fn delete(&self, config: &DistributedConfig) -> Result<(), ApiError> {
        let (api, name) = (self.configs(), config.name_any());
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: config.uid(),
            resource_version: None,
        });
        let deleted = call(
            || format!("delete DistributedConfig {name}"),
            api.delete(&name, &params),
        );
        found(deleted.await).map(drop)
    }

    async fn tell(&self, reason: &str, note: &str) {
        let about = (self.namespace, self.reference, self.state.uid.as_str());
        let event = workload_event(about, reason, note, Timestamp::now());
        if let Err(error) = write_event(&self.operator.client, &event).await {
            tracing::warn!(%error, "an event is lost");
        }
    }
}

/// The value of the annotation by which a generated config says what it was filled from.
fn describe_settings(digest: Option<u64>, level: Level) -> Option<String> {
    let parts = [
        digest.map(|digest| format!("{digest:016x}")),
        (level == Level::Releases).then(|| names::PROTECT_RELEASES.to_owned()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(","))
}
