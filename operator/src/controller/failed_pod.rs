//! Keeps the end of a failed pod's log, before a rollback has its workload delete that pod.
//!
//! Guarantees that the text reaches only the Secret `NAME.quorate-failure`, and that a rollback
//! waits at most [`ROLLBACK_DELAY`] for it.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::{
    ByteString,
    api::core::v1::{ContainerStatus, Pod, Secret},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{LogParams, ObjectMeta, PostParams},
};
use quorate_client::{ApiError, describe, found};
use quorate_crds::{DistributedConfig, head::Head, names};
use quorate_judge::{
    Key,
    decide::{ApplyOutcome, BlockReason, facts::Times},
    observed::health::Lifetime,
};
use quorate_resolve::{
    Sources,
    failure::{self, FailedContainer, FailedPod, crash, has_restarted, suspects},
    redaction::Redaction,
};
use tokio::{task::spawn_blocking, time::timeout};

use super::run::Run;
use crate::{
    Operator, api::call, logs, observe::pods, protection::is_reported_as_failing, revisions,
};

/// How long a rollback waits. A slower read goes on beside it, and may still find the pod.
const ROLLBACK_DELAY: Duration = Duration::from_secs(2);

/// How long kubelet may take for a log.
const LOG_TIME_LIMIT: Duration = Duration::from_secs(10);

/// The most lines and bytes that are read of a log.
const MAX_LINES: i64 = 100;
const MAX_READ_BYTES: u32 = 256 << 10;

/// What is kept of a failure.
enum Failure {
    /// The end of the log of this pod.
    InPod(String),
    /// These lines, by which the log of this pod has stopped the change.
    Quoted(String, FailedContainer),
}

/// The revision and the hash of the content whose rollback or failed release the status does not
/// show yet. A deploy tool may roll that release back, which deletes its pods too.
fn newly_failed<'a>(config: &DistributedConfig, run: &'a Run) -> Option<(i64, &'a String)> {
    let head = run.snapshot.head()?;
    let state = &head.rollout_state;
    let shown = config.status.as_ref().and_then(|status| status.rolled_back);
    let rollback = (state.rolled_back.as_ref()).filter(|rollback| Some(rollback.revision) != shown);
    let has_failed = matches!(run.outcome, ApplyOutcome::Blocked(BlockReason::Kept(_)));
    let is_new_failure =
        has_failed && config.spec.workload.is_some() && !is_reported_as_failing(config);
    (rollback.map(|rollback| (rollback.revision, &rollback.hash)))
        .or(is_new_failure.then_some((head.revision, &head.hash)))
}

/// Keeps the log after a new failure. An error is only logged.
pub(super) async fn keep(
    operator: &Operator,
    config: &Arc<DistributedConfig>,
    run: &Run,
    sources: &Sources,
) {
    let snapshot = &run.snapshot;
    let Some((revision, hash)) = newly_failed(config, run) else {
        return;
    };
    let inputs = pods::rollout_inputs(&operator.store, config, snapshot);
    let is_halted = snapshot.head().is_some_and(|head| head.hash == *hash);
    let tried = (inputs.pods.fixed())
        .filter(|row| row.hash() == Some(hash))
        .filter(|row| row.is_current() || !is_halted)
        .map(|row| &row.pod);
    // A pod with a sidecar stays with its log, unless the operator has the rights to evict it.
    let may_evict = operator.store.templates(&Key::of(&**config), &[]).is_ok();
    let victims = inputs.victims.as_ref().filter(|_| may_evict);
    let harmed = (inputs.pods.followers())
        .filter(|pod| victims.is_some_and(|victims| victims.has(&pod.uid)))
        .filter(|pod| !pod.ready || pod.health.crashes() > 0);
    let worst = tried
        .chain(harmed)
        .max_by_key(|pod| (!pod.terminating, !pod.ready, pod.health.crashes()));
    let worst = last_ended(operator, config).or(worst.map(|pod| pod.name.clone()));
    let quotes = operator.store.log_quotes(&Key::of(&**config));
    let failure = match (inputs.logs.culprit(revision).zip(quotes), worst) {
        (Some((container, quotes)), _) => Failure::Quoted(
            container.pod.clone(),
            FailedContainer {
                name: container.name.clone(),
                message: String::new(),
                log: quotes.0,
            },
        ),
        (None, Some(pod)) => Failure::InPod(pod),
        (None, None) => return,
    };
    let account =
        (operator.store.account(&Key::of(&**config))).filter(|_| config.spec.workload.is_none());
    let mut changes = account.iter().flat_map(|account| account.changes());
    let change = changes.find(|change| {
        change
            .to
            .as_ref()
            .is_some_and(|to| to.hash.as_ref() == Some(hash))
    });
    let keeper = Keeper {
        written_at: change.map(|change| change.time.0),
        client: operator.client.clone(),
        config: Arc::clone(config),
        sources: sources.clone(),
        revisions: snapshot.log.keys().copied().collect(),
        template: (inputs.workload.as_ref()).map(|workload| workload.template.digest()),
    };
    let hash = hash.clone();
    let task = tokio::spawn(async move {
        if let Err(error) = Box::pin(keeper.keep(failure, &hash)).await {
            tracing::info!(config = %Key::of(&*keeper.config), %error, "the log of a failed pod is not kept");
        }
    });
    let _ = timeout(ROLLBACK_DELAY, task).await;
}

/// The name of a pod that has just ended in the phase Failed. The table of pods has it only until
/// the rollback.
fn last_ended(operator: &Operator, config: &DistributedConfig) -> Option<String> {
    let is_fresh = |pod: &quorate_judge::observed::Pod| {
        let ended_at = pod.health.ends().map(|end| end.seen_at).max();
        pod.health.lifetime == Lifetime::Failed
            && ended_at >= Some(pod.health.listed_at - Times::GRACE)
    };
    let mut pods = operator.store.pods(&Key::of(config)).into_iter();
    pods.find(is_fresh).map(|pod| pod.name)
}

struct Keeper {
    client: Client,
    config: Arc<DistributedConfig>,
    sources: Sources,
    /// The kept revisions, which have the earlier values of Secrets.
    revisions: Vec<i64>,
    /// When a config's change was written. Older lines may have a password that no revision keeps.
    written_at: Option<Timestamp>,
    /// The digest of a protected workload's pod template.
    template: Option<String>,
}

impl Keeper {
    async fn keep(&self, failure: Failure, hash: &str) -> Result<(), ApiError> {
        let (name, containers) = match failure {
            Failure::Quoted(pod, lines) => (pod, vec![lines]),
            Failure::InPod(pod) => {
                let containers = self.failed_containers(&pod).await?;
                (pod, containers)
            }
        };
        if containers.is_empty() {
            return Ok(());
        }
        let failed = FailedPod {
            hash: hash.to_owned(),
            template: self.template.clone(),
            name,
            containers: self.redacted(containers).await?,
        };
        self.store(&failed).await
    }

    async fn failed_containers(&self, name: &str) -> Result<Vec<FailedContainer>, ApiError> {
        let pods: Api<Pod> =
            Api::namespaced(self.client.clone(), &Key::of(&*self.config).namespace);
        let pod = found(call(|| format!("get Pod {name}"), pods.get(name)).await)?;
        let status = pod.and_then(|pod| pod.status).unwrap_or_default();
        let statuses = [status.init_container_statuses, status.container_statuses];
        let statuses: Vec<_> = statuses.into_iter().flatten().flatten().collect();
        let read = suspects(&statuses).map(|status| self.last_words(&pods, name, status));
        let mut containers = join_all(read).await;
        containers.retain(|container| !container.is_silent());
        Ok(containers)
    }

    /// Takes the present, the earlier and the rejected values of Secrets out of the texts.
    async fn redacted(
        &self,
        containers: Vec<FailedContainer>,
    ) -> Result<Vec<FailedContainer>, ApiError> {
        let (client, config, sources) = (&self.client, &self.config, self.sources.clone());
        let candidate = found(revisions::candidate::read(client, config).await)?;
        let begin = move || {
            let mut redaction = Redaction::of(containers);
            redaction.hide_sources(&sources);
            if let Some(Ok(rejected)) = candidate.as_ref().map(Head::from_secret) {
                redaction.hide_revision(&rejected.bundle);
            }
            redaction
        };
        let mut so_far = spawn_blocking(begin).await.ok();
        for revision in &self.revisions {
            if let Some(entry) = revisions::log::read(client, config, *revision).await?
                && let Some(mut redaction) = so_far.take()
            {
                let hide = move || {
                    redaction.hide_revision(&entry.bundle);
                    redaction
                };
                so_far = spawn_blocking(hide).await.ok();
            }
        }
        Ok(so_far.map_or_default(Redaction::finish))
    }

    async fn last_words(
        &self,
        pods: &Api<Pod>,
        pod: &str,
        status: &ContainerStatus,
    ) -> FailedContainer {
        let has_restarted = has_restarted(status);
        let read = async {
            let log = read_log(pods, pod, &status.name, has_restarted, self.written_at).await?;
            if log.is_empty() && crash(status).is_some() {
                // The container may have started again since its status was read.
                return read_log(pods, pod, &status.name, !has_restarted, self.written_at).await;
            }
            Ok(log)
        };
        let log = match timeout(LOG_TIME_LIMIT, read).await {
            Ok(read) => read.map_err(|error| describe(&error)),
            Err(error) => Err(error.to_string()),
        };
        let log = log.unwrap_or_else(|problem| {
            tracing::info!(config = %Key::of(&*self.config), pod, problem, "the log of a failed pod cannot be read");
            Vec::new()
        });
        FailedContainer::new(status, String::from_utf8_lossy(&log).into_owned())
    }

    /// Replaces the Secret of an earlier rollback, and no other Secret of that name.
    async fn store(&self, failed: &FailedPod) -> Result<(), ApiError> {
        let key = Key::of(&*self.config);
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &key.namespace);
        let mut secret = secret(&self.config, failed);
        let (name, params) = (secret.name_any(), PostParams::default());
        let earlier = found(call(|| format!("get Secret {name}"), secrets.get(&name)).await)?;
        let write = || format!("write Secret {name}");
        match earlier.filter(|earlier| earlier.type_ == secret.type_) {
            Some(earlier) => {
                secret.metadata.resource_version = earlier.metadata.resource_version;
                call(write, secrets.replace(&name, &params, &secret)).await?
            }
            None => call(write, secrets.create(&params, &secret)).await?,
        };
        Ok(())
    }
}

async fn read_log(
    pods: &Api<Pod>,
    pod: &str,
    container: &str,
    previous: bool,
    since_time: Option<Timestamp>,
) -> kube::Result<Vec<u8>> {
    let params = LogParams {
        container: Some(container.to_owned()),
        previous,
        since_time,
        tail_lines: Some(MAX_LINES),
        ..LogParams::default()
    };
    logs::bounded(pods, pod, params, MAX_READ_BYTES).await
}

fn secret(config: &DistributedConfig, failed: &FailedPod) -> Secret {
    let workload = config.spec.workload.as_ref();
    let mut labels = (workload.and_then(|workload| workload.labels.clone())).unwrap_or_default();
    let own = [
        ("app.kubernetes.io/managed-by", "quorate".to_owned()),
        (names::LABEL_CONFIG, config.name_any()),
        (names::LABEL_KIND, "failure".to_owned()),
    ];
    labels.extend(own.map(|(key, value)| (key.to_owned(), value)));
    // Strings: serializing them cannot fail.
    let json = serde_json::to_vec(failed).unwrap_or_default();
    Secret {
        metadata: ObjectMeta {
            name: Some(failure::secret_name(&config.name_any())),
            namespace: config.namespace(),
            labels: Some(labels),
            owner_references: config.owner_ref(&()).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        type_: Some(failure::TYPE.to_owned()),
        data: Some([(failure::KEY.to_owned(), ByteString(json))].into()),
        ..Secret::default()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Method, Request, Response};
    use kube::client::Body;
    use parking_lot::Mutex;
    use quorate_resolve::{Keys, SourceKind, SourceRef};
    use serde_json::{Value, json};

    use super::*;

    fn container(name: &str, ready: bool, state: &Value, last: &Value) -> Value {
        json!({"name": name, "ready": ready, "state": state, "lastState": last,
            "image": "", "imageID": "", "restartCount": 0})
    }

    /// Returns what is stored for a pod. Each log names its container and run, and has a password.
    async fn kept(containers: &[Value], kubelet_hangs: bool) -> Vec<[String; 3]> {
        let pod = json!({"status": {"containerStatuses": containers}}).to_string();
        let stored = Arc::new(Mutex::new(None));
        let written = Arc::clone(&stored);
        let service = tower::service_fn(move |request: Request<Body>| {
            let (pod, written) = (pod.clone(), Arc::clone(&written));
            async move {
                let uri = request.uri().to_string();
                let (code, body) = if request.method() == Method::POST {
                    let body = request.into_body().collect_bytes().await.unwrap();
                    *written.lock() = Some(serde_json::from_slice::<Secret>(&body).unwrap());
                    (201, "{}".to_owned())
                } else if let Some((_, rest)) = uri.split_once("container=") {
                    if kubelet_hangs {
                        std::future::pending::<()>().await;
                    }
                    let name = rest.split('&').next().unwrap();
                    let run = ["current", "previous"][usize::from(uri.contains("previous=true"))];
                    (200, format!("{run} {name} hunter2"))
                } else if uri.contains("/pods/") {
                    (200, pod)
                } else {
                    let status = json!({"status": "Failure", "reason": "NotFound", "code": 404});
                    (404, status.to_string())
                };
                let response = Response::builder().status(code);
                Ok::<_, Infallible>(response.body(Body::from(body.into_bytes())).unwrap())
            }
        });
        let config = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {}});
        let secret = SourceRef {
            kind: SourceKind::Secret,
            namespace: "shop".into(),
            name: "db".into(),
        };
        let keys = Keys([("db.yaml".into(), "password: hunter2".into())].into());
        let mut sources = Sources::default();
        sources.keys.insert(secret, Some(keys.into()));
        let keeper = Keeper {
            written_at: None,
            client: Client::new(service, "shop"),
            template: None,
            config: Arc::new(serde_json::from_value(config).unwrap()),
            sources,
            revisions: Vec::new(),
        };
        keeper
            .keep(Failure::InPod("web-1".into()), "sha256:1")
            .await
            .unwrap();
        let data = stored.lock().take().and_then(|secret| secret.data);
        let failed = data.map(|data| serde_json::from_slice(&data[failure::KEY].0).unwrap());
        let containers = failed.map(|failed: FailedPod| failed.containers);
        let texts = |kept: FailedContainer| [kept.name, kept.message, kept.log];
        containers.into_iter().flatten().map(texts).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_failed_run_of_the_failed_container_is_kept() {
        let (none, running) = (json!({}), json!({"running": {}}));
        let waiting = json!({"waiting": {"message": "back-off"}});
        let crashed = json!({"terminated": {"exitCode": 3, "message": "bad hunter2"}});
        let done = json!({"terminated": {"exitCode": 0}});
        let others = [
            container("init", true, &done, &crashed),
            container("proxy", true, &running, &none),
        ];
        for (state, last, message, log) in [
            (&waiting, &crashed, "bad «redacted»", "current"),
            (&crashed, &none, "bad «redacted»", "current"),
            (&running, &crashed, "bad «redacted»", "previous"),
            (&running, &none, "", "current"),
            (&waiting, &none, "back-off", "current"),
        ] {
            let all = [&others[..], &[container("app", false, state, last)]].concat();
            let log = format!("{log} app «redacted»");
            assert_eq!(kept(&all, false).await, [["app", message, &log]]);
        }
        // After a failed gate, every running container is a witness.
        let expected = [["proxy", "", "current proxy «redacted»"]];
        assert_eq!(kept(&others, false).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_kubelet_that_hangs_costs_only_the_log() {
        let crashed = json!({"terminated": {"exitCode": 3, "message": "bad"}});
        let with_message = [container("app", false, &crashed, &json!({}))];
        assert_eq!(kept(&with_message, true).await, [["app", "bad", ""]]);
        let silent = [container("app", false, &json!({"running": {}}), &json!({}))];
        assert!(kept(&silent, true).await.is_empty());
    }
}
