//! Creates the config that an annotation or a namespace's label stands for, and deletes it when the
//! workload no longer asks for it or a user has written their own.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, PostParams, Preconditions},
};
use quorate_crds::{DistributedConfig, ProtectedWorkload, WorkloadKind, WorkloadRef, names};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::workload::Workload;
use crate::{
    Key, Operator,
    api::{ApiError, call, found},
    apply::write_event,
    status::workload_event,
    store::{Template, TemplateKind, protections::is_generated},
};

/// The pause after a pass, so that one pass covers many events.
const BATCH_DELAY: Duration = Duration::from_millis(50);

/// How soon a namespace is tried again: while its first lists last, and after a failure.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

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
    let is_labelled = store
        .protections
        .is_labelled(namespace)
        .filter(|_| store.is_listed(namespace));
    let (Ok(workloads), Some(is_labelled)) = (workloads, is_labelled) else {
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
        };
        if let Err(error) = subject.reconcile(is_labelled).await {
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
}

impl Subject<'_> {
    async fn reconcile(&self, is_labelled: bool) -> Result<(), ApiError> {
        let store = &self.operator.store;
        let keys = store.protections.configs_of(self.namespace, self.reference);
        let configs: Vec<_> = keys.iter().filter_map(|key| store.config(key)).collect();
        let asks = self.state.marks.asks(is_labelled);
        match configs.iter().find(|config| is_generated(config)) {
            Some(generated) if configs.len() > 1 => self.delete(generated).await,
            Some(generated) if !asks && !self.still_asks().await? => {
                self.delete(generated).await?;
                let note = "the workload is no longer protected. New pods use the ConfigMaps and \
                    Secrets as they are now, and running pods keep their copies until they are \
                    replaced, as by `kubectl rollout restart`";
                self.tell("ProtectionEnded", note).await;
                Ok(())
            }
            None if configs.is_empty() && asks => self.create().await,
            None if configs.is_empty() && self.state.marks.may_wait => self.end_wait().await,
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
        Ok(read.state.marks.asks(label.is_some_and(|it| it == "true")))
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
        let WorkloadRef { kind, name } = self.reference;
        let owner =
            json!({"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": self.state.uid});
        let config = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": key.name, "namespace": key.namespace, "ownerReferences": [owner]},
            "spec": {"workload": ProtectedWorkload::from(self.reference.clone())},
        });
        let created = async {
            let config = serde_json::from_value(config).map_err(kube::Error::SerdeError)?;
            self.configs().create(&PostParams::default(), &config).await
        };
        match call(|| format!("create DistributedConfig {key}"), created).await {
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

    /// Removes a `minReadySeconds` that a deleted config has left behind.
    async fn end_wait(&self) -> Result<(), ApiError> {
        let workload = self.workload();
        match workload.get(Timestamp::now()).await? {
            Some(read) if read.wait.is_some_and(|wait| wait.seconds > 0) => {
                workload
                    .patch(&read, json!({"minReadySeconds": null}))
                    .await
            }
            _ => Ok(()),
        }
    }

    async fn tell(&self, reason: &str, note: &str) {
        let about = (self.namespace, self.reference, self.state.uid.as_str());
        let event = workload_event(about, reason, note, Timestamp::now());
        if let Err(error) = write_event(&self.operator.client, &event).await {
            tracing::warn!(%error, "an event is lost");
        }
    }
}
