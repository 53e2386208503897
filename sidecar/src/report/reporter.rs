//! Writes this pod's `ConfigReplica` of one config: the revision that the pod runs, and its votes
//! in rollouts.
//!
//! Reporting is a task of its own, so that errors here never keep files from being published. A
//! report is written when it differs from the stored one. While a write is delayed, newer reports
//! replace older ones.

use std::{sync::Arc, time::Duration};

use futures::future::OptionFuture;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, MicroTime};
use kube::{Api, ResourceExt, api::PostParams};
use quorate_client::{Backoff, Jitter, timed};
use quorate_crds::{ConfigReplica, ConfigReplicaSpec, ReplicaState, names};
use quorate_telemetry::Category;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::{
    ConfigContext, Shared,
    report::replica_report::{PodIdentity, ReplicaReport},
};

/// The time limit of a call.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// The limits of the first and of the longest delay after an error. Even a rejection may be brief:
/// an API server that has just started does not know all roles yet.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// The delay while no API server responds.
const OUTAGE_DELAY: Duration = Duration::from_millis(1500);
/// The longest time between two looks at whether the config became stale.
const MAX_IDLE: Duration = Duration::from_secs(60);
/// How long the stored report is trusted without a read. It is not watched, and a deletion, a
/// restore of etcd, or a late write of an earlier container changes it.
const REREAD_INTERVAL: Duration = Duration::from_secs(300);
/// Reload hooks that answer within this time cause no write of their own.
const QUICK_RELOAD: Duration = Duration::from_secs(1);

/// Conflicts in a row before the reporter backs off. Reading again resolves one; more of them are
/// caused by another writer.
const MAX_ATTEMPTS: usize = 3;

/// The item of `spec.features` that marks the report of a pinned pod.
const PINNED: &str = "pinned";

/// What is known of the stored `ConfigReplica`.
enum StoredReplica {
    Unknown,
    Absent,
    Present(Box<ConfigReplica>),
}

/// Why a report was not written.
#[derive(Debug, thiserror::Error)]
enum ReportError {
    /// No API server responded.
    #[error("{0}")]
    Outage(String),
    /// The error may end by itself.
    #[error("{0}")]
    Transient(String),
    /// Somebody must fix the cause.
    #[error("{0}")]
    Permanent(String),
}

/// Writes the reports about one config.
pub struct Reporter {
    shared: Arc<Shared>,
    config: String,
    /// What the `ConfigReplica` has as its config: the head's name if the pod is pinned.
    subject: String,
    name: String,
    replicas: Api<ConfigReplica>,
    reports: watch::Receiver<Option<ReplicaReport>>,
    created_at: watch::Sender<Option<Timestamp>>,
    stored: StoredReplica,
    /// When a read or a write last showed what is stored.
    seen_at: Instant,
    /// Whether a failed write may have replaced `stored`, or may still do so. Only another write of
    /// that version rules it out.
    in_doubt: bool,
    last: Option<ReplicaReport>,
    /// When the routine report that waits is written.
    routine_at: Option<Instant>,
    /// When it is reported that reload hooks are due.
    due_at: Option<Instant>,
}

impl Reporter {
    /// Writes what comes from `reports`, and sends the creation time of the `ConfigReplica` to
    /// `created_at`.
    #[must_use]
    pub fn new(
        context: ConfigContext,
        reports: watch::Receiver<Option<ReplicaReport>>,
        created_at: watch::Sender<Option<Timestamp>>,
    ) -> Self {
        let ConfigContext {
            shared,
            client,
            config,
        } = context;
        let options = &shared.options;
        Self {
            name: ConfigReplica::name_for(&config, &options.pod_uid),
            replicas: Api::namespaced(client, &options.namespace),
            subject: config.clone(),
            config,
            reports,
            created_at,
            stored: StoredReplica::Unknown,
            seen_at: Instant::now(),
            in_doubt: false,
            last: None,
            routine_at: None,
            due_at: None,
            shared,
        }
    }

    /// Writes the verdicts of a pinned pod, from the first one on. They name the head in place of
    /// the config, because an operator takes a pod that reports on a config for one that follows
    /// it.
    pub(crate) async fn run_pinned(
        context: ConfigContext,
        mut verdicts: watch::Receiver<Option<ReplicaReport>>,
    ) {
        if verdicts.wait_for(Option::is_some).await.is_err() {
            return;
        }
        let subject = names::head_name(&context.config);
        let mut reporter = Self::new(context, verdicts, watch::Sender::default());
        reporter.name = ConfigReplica::name_for(&subject, &reporter.shared.options.pod_uid);
        reporter.subject = subject;
        reporter.run().await;
    }

    /// Runs until the sender of reports is dropped.
    pub async fn run(mut self) {
        let seed = self.shared.seed(&self.config);
        let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1, &seed);
        let mut jitter = Jitter::new(&seed);
        let mut warned = None;
        let reread_interval = jitter.apply(REREAD_INTERVAL);
        loop {
            let delay = match self.sync(&mut jitter).await {
                Ok(routine_at) => {
                    if routine_at.is_none() || self.due_at.is_none() {
                        self.routine_at = routine_at;
                    }
                    backoff.reset();
                    warned = None;
                    let idle = self
                        .shared
                        .health
                        .fresh_for(&self.config)
                        .unwrap_or(MAX_IDLE)
                        .min(MAX_IDLE);
                    let reread_at = self.seen_at + reread_interval;
                    tokio::select! {
                        changed = self.reports.changed() => if changed.is_err() { return },
                        // One more millisecond, so that the config is stale then.
                        () = sleep(idle + Duration::from_millis(1)) => {}
                        Some(()) = OptionFuture::from(routine_at.map(sleep_until)) => {}
                        () = sleep_until(reread_at) => {
                            self.stored = StoredReplica::Unknown;
                        }
                    }
                    continue;
                }
                Err(ReportError::Outage(reason)) => {
                    tracing::debug!(config = self.config, "not reported yet: {reason}");
                    self.shared.metrics.error(Category::Report);
                    // All pods may have something to report when the API server returns. A new
                    // report shows that it has.
                    let window = self.last.as_ref().map(|report| report.window);
                    let delay = OUTAGE_DELAY + jitter.up_to(window.unwrap_or_default());
                    if let Ok(Err(_)) = timeout(delay, self.reports.changed()).await {
                        return;
                    }
                    continue;
                }
                Err(ReportError::Transient(reason)) => {
                    tracing::debug!(config = self.config, "not reported yet: {reason}");
                    backoff.next_delay()
                }
                Err(ReportError::Permanent(reason)) => {
                    self.warn_once(&mut warned, &reason);
                    backoff.next_delay()
                }
            };
            self.shared.metrics.error(Category::Report);
            // Reports that come in the meantime wait for the next attempt.
            sleep(delay).await;
        }
    }

    fn warn_once(&self, warned: &mut Option<String>, reason: &str) {
        if warned.as_deref() != Some(reason) {
            tracing::warn!(
                config = self.config,
                "the pod's state cannot be reported; retrying: {reason}"
            );
            *warned = Some(reason.to_owned());
        }
    }

    /// Writes the current report, unless it is stored already. Returns its time if it has to wait.
    async fn sync(&mut self, jitter: &mut Jitter) -> Result<Option<Instant>, ReportError> {
        for _ in 0..MAX_ATTEMPTS {
            if matches!(self.stored, StoredReplica::Unknown) {
                self.read().await?;
            }
            let Some(report) = self.current_report() else {
                return Ok(None);
            };
            self.due_at = report.awaits_hooks().then(|| {
                let window = if report.in_rollout {
                    Duration::ZERO
                } else {
                    report.window
                };
                self.due_at
                    .unwrap_or_else(|| Instant::now() + QUICK_RELOAD + jitter.up_to(window))
            });
            if self.due_at.is_some_and(|at| at > Instant::now()) {
                return Ok(self.due_at);
            }
            if let StoredReplica::Present(replica) = &self.stored {
                let is_stored = !report.differs_from(&replica.spec);
                if is_stored && !self.in_doubt {
                    return Ok(None);
                }
                // After an outage, all pods are in doubt whether they have reported themselves
                // stale.
                if is_stored || !self.in_doubt && report.is_routine(&replica.spec) {
                    // In the first tenth, the head is still on its way to other pods. Further
                    // revisions can only bring the time forward, or a pod might never report.
                    let (now, tenth) = (Instant::now(), report.window / 10);
                    let at = self
                        .routine_at
                        .unwrap_or_else(|| now + tenth + jitter.up_to(tenth * 9))
                        .min(now + report.window);
                    if at > now {
                        return Ok(Some(at));
                    }
                }
            }
            if self.write(&report).await? {
                return Ok(None);
            }
        }
        Err(ReportError::Transient(format!(
            "another writer keeps changing ConfigReplica {}",
            self.name
        )))
    }

    fn current_report(&mut self) -> Option<ReplicaReport> {
        let sent = self.reports.borrow_and_update().clone();
        if let Some(report) = sent {
            self.last = Some(report.or_last_rejection(self.last.as_ref()));
        } else if self.shared.health.fresh_for(&self.config).is_ok() {
            // The head was not read yet: the report of the container before stays valid.
            return None;
        }
        let report = self.last.clone()?;
        Some(match self.shared.health.fresh_for(&self.config) {
            Err(stale) if report.state != ReplicaState::Stale => {
                report.into_stale(&stale.to_string())
            }
            _ => report,
        })
    }

    async fn read(&mut self) -> Result<(), ReportError> {
        match call("reading", &self.name, self.replicas.get_opt(&self.name)).await {
            Ok(Some(replica)) if replica.spec.pod_uid != self.shared.options.pod_uid => {
                let (name, uid) = (&self.name, &replica.spec.pod_uid);
                Err(ReportError::Permanent(format!(
                    "ConfigReplica {name} belongs to another pod (uid {uid}): delete it"
                )))
            }
            Ok(Some(replica)) => {
                self.last
                    .get_or_insert_with(|| ReplicaReport::from_spec(&replica.spec));
                self.set_stored(replica);
                Ok(())
            }
            Ok(None) => {
                self.seen_at = Instant::now();
                self.stored = StoredReplica::Absent;
                Ok(())
            }
            Err(failed) => Err(failed.error),
        }
    }

    /// Returns whether the report was written; if not, the stored object changed in the meantime.
    async fn write(&mut self, report: &ReplicaReport) -> Result<bool, ReportError> {
        let options = &self.shared.options;
        let pod = PodIdentity {
            config: &self.subject,
            name: &options.pod_name,
            uid: &options.pod_uid,
            node: &options.node_name,
        };
        let since = match &self.stored {
            StoredReplica::Present(old) if report.continues(&old.spec) => old.spec.since.clone(),
            _ => MicroTime(Timestamp::now()),
        };
        // The operator takes a report with a lower stamp for an outdated one.
        let stamp = match &self.stored {
            StoredReplica::Present(old) => self.shared.lamport.tick_above(old.spec.lamport),
            _ => self.shared.lamport.tick(),
        };
        let mut spec = report.to_spec(pod, stamp, since);
        if self.subject != self.config {
            spec.features.push(PINNED.into());
        }
        let files = |spec: &ConfigReplicaSpec| spec.reloading_revision.or(spec.running_revision);
        if let StoredReplica::Present(old) = &self.stored
            && spec.applied_at.is_none()
            && files(&old.spec) == files(&spec)
        {
            spec.applied_at.clone_from(&old.spec.applied_at);
        }
        let (verb, params) = ("writing", PostParams::default());
        let written = match &self.stored {
            StoredReplica::Present(old) => {
                // The known resourceVersion and uid keep other writers' changes from being lost.
                let mut replica = ConfigReplica {
                    metadata: old.metadata.clone(),
                    spec,
                };
                // One empty entry ends the tracking of field owners (ADR 067).
                replica.metadata.managed_fields = Some(vec![ManagedFieldsEntry::default()]);
                call(
                    verb,
                    &self.name,
                    self.replicas.replace(&self.name, &params, &replica),
                )
                .await
            }
            StoredReplica::Absent | StoredReplica::Unknown => {
                let replica = ConfigReplica::of_pod(&options.namespace, spec);
                call(verb, &self.name, self.replicas.create(&params, &replica)).await
            }
        };
        match written {
            Ok(replica) => {
                self.set_stored(replica);
                Ok(true)
            }
            Err(FailedCall {
                code: Some(409), ..
            }) => {
                self.stored = StoredReplica::Unknown;
                Ok(false)
            }
            Err(FailedCall {
                code: Some(404), ..
            }) if matches!(self.stored, StoredReplica::Present(_)) => {
                self.stored = StoredReplica::Absent;
                Ok(false)
            }
            Err(failed) => {
                self.in_doubt = true;
                Err(failed.error)
            }
        }
    }

    fn set_stored(&mut self, mut replica: ConfigReplica) {
        self.in_doubt = false;
        self.seen_at = Instant::now();
        self.shared.lamport.observe(replica.spec.lamport);
        let created_at = replica.creation_timestamp().map(|time| time.0);
        self.created_at.send_if_modified(|known| {
            let changed = *known != created_at;
            *known = created_at;
            changed
        });
        replica.metadata.managed_fields = None;
        self.stored = StoredReplica::Present(Box::new(replica));
    }
}

/// A call that failed, with the status code if the API server answered.
struct FailedCall {
    code: Option<u16>,
    error: ReportError,
}

async fn call<T>(
    verb: &str,
    name: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, FailedCall> {
    let what = format!("{verb} ConfigReplica {name}");
    let cause = match timed(CALL_LIMIT, request).await {
        Ok(answer) => return Ok(answer),
        Err(cause) => cause,
    };
    let reason = match cause.status() {
        Some(status) if status.code == 403 => format!(
            "{what}: {}; the service account needs get, create and update (RBAC, spec.access), and \
             the sidecar needs the token that kubelet mounts into its pod",
            status.message
        ),
        Some(status) if status.code == 404 => format!(
            "{what}: not found: is Quorate's CustomResourceDefinition ConfigReplica installed?"
        ),
        _ => format!("{what}: {cause}"),
    };
    // Without a response, the write may have landed. Writing it again then gives a 409.
    // kubelet replaces an expired token (401) by itself.
    let error = if cause.is_outage() {
        ReportError::Outage(reason)
    } else if cause.is_rejection() && cause.code() != Some(401) {
        ReportError::Permanent(reason)
    } else {
        ReportError::Transient(reason)
    };
    Err(FailedCall {
        code: cause.code(),
        error,
    })
}
