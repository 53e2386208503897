//! Watches one config's head, and applies its content.
//!
//! Each session begins with a quorum read and then watches from the version that was read. During
//! the watch, the read is repeated as often as `spec.freshness` demands, and soon after an error. A
//! watch that reaches its time or falls silent is renewed from a recent read, if there is one.
//! Otherwise the session ends. It also ends when the watch breaks, misses a change, or shows an
//! older revision than a read did: only another quorum read may take the pod back to an older one.

mod restarts;

use std::{
    future, iter,
    ops::ControlFlow::{self, Break, Continue},
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt, Stream, StreamExt, future::OptionFuture, stream::Peekable};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    ResourceExt,
    api::{ListParams, ObjectMeta, WatchEvent, WatchParams},
};
use quorate_client::{Backoff, WATCH_SILENCE};
use quorate_crds::{ContentRef, ReplicaState, head::Head, names};
use quorate_telemetry::Category;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    ConfigContext, Shared,
    files::{content::ContentManager, disk::Disk},
    head::{
        confirmation::Confirmation,
        error::WatchError,
        rollout::{Participant, with_reloads},
        schedule::{BACKOFF, Schedule, SessionEnd},
        secrets::Secrets,
        strong_reads::{Expected, HeadUnknown},
    },
    report::replica_report::ReplicaReport,
};

/// The watch loop records its progress at least this often.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// A watch that has not shown a change this long after a read did is replaced.
const MAX_WATCH_LAG: Duration = Duration::from_secs(10);

/// Watches the head of one config.
pub struct HeadWatcher<D> {
    shared: Arc<Shared>,
    config: String,
    secrets: Secrets,
    content: ContentManager<D>,
    reports: watch::Sender<Option<ReplicaReport>>,
    /// The last report, without what the reload hooks add to it.
    last_report: Option<ReplicaReport>,
    replica_created_at: watch::Receiver<Option<Timestamp>>,
    /// The head's highest revision.
    highest_revision: Option<i64>,
    /// The resource version of the newest head that was read.
    newest_version: Option<u64>,
    /// The content that the head expects this pod to have.
    expected: Expected,
    /// Whether a canary rollout is active, which may select this pod.
    has_canary: bool,
    confirmation: Confirmation,
    /// The head, while the pod has a candidate that it may have to leave without an API server.
    way_back: Option<(ContentRef, Arc<Head>)>,
    /// The metadata of the head that is saved for the next sidecar as its way back.
    saved_head: Option<ObjectMeta>,
    /// The head, while the pod waits for the operator to choose its first files.
    undecided: Option<(ContentRef, Arc<Head>)>,
    /// When that wait began.
    wait_start: Option<Instant>,
    /// When the pod takes the published files instead.
    wait_end: Option<Instant>,
    /// When the head is read again, by the clock of its freshness.
    next_read_at: Duration,
    /// The metadata of the head that needs no more work. While a read shows the same, the files are
    /// not read again.
    settled: Option<ObjectMeta>,
    schedule: Schedule,
    backoff: Backoff,
}

impl<D: Disk + Send + Sync + 'static> HeadWatcher<D> {
    /// Watches the head of the config that `content` manages. Sends the pod's reports to `reports`,
    /// and learns from `replica_created_at` when the pod's `ConfigReplica` was created.
    #[must_use]
    pub fn new(
        context: ConfigContext,
        content: ContentManager<D>,
        reports: watch::Sender<Option<ReplicaReport>>,
        replica_created_at: watch::Receiver<Option<Timestamp>>,
    ) -> Self {
        let ConfigContext {
            shared,
            client,
            config,
        } = context;
        let seed = shared.seed(&config);
        let is_pinned = shared.options.pins.contains_key(&config);
        Self {
            secrets: Secrets::new(client, &shared.options.namespace, is_pinned),
            config,
            content,
            reports,
            last_report: None,
            replica_created_at,
            highest_revision: None,
            newest_version: None,
            expected: Err(HeadUnknown::NotRead),
            has_canary: false,
            confirmation: Confirmation::default(),
            way_back: None,
            saved_head: None,
            undecided: None,
            wait_start: None,
            wait_end: None,
            next_read_at: Duration::ZERO,
            settled: None,
            schedule: Schedule::new(&seed),
            backoff: Backoff::new(BACKOFF.0, BACKOFF.1, &seed),
            shared,
        }
    }

    /// Watches forever; with `--once`, until the first set is active.
    pub async fn run(mut self) {
        self.content.recover().await;
        Box::pin(self.recover_way_back()).await;
        let mut end = SessionEnd::Other;
        loop {
            self.record_progress();
            let began = Instant::now();
            end = match self.session().await {
                Ok(end) => end,
                // The attempts of one outage fail with various words. The first one is logged.
                Err(error) if error.is_outage() => {
                    if end == SessionEnd::Outage {
                        self.shared.metrics.error(error.category());
                    } else {
                        self.handle_error(&error);
                    }
                    SessionEnd::Outage
                }
                Err(error) => {
                    self.handle_error(&error);
                    SessionEnd::Other
                }
            };
            if self.is_done() {
                return;
            }
            let read_interval = self.shared.health.read_interval(&self.config);
            let delay = self.schedule.delay(end, began.elapsed(), read_interval);
            self.pause(delay + self.secrets.requested_wait()).await;
            self.shared.metrics.reconnects.inc();
        }
    }

    /// Waits between two sessions. Refused files are taken back without an API server too.
    async fn pause(&mut self, delay: Duration) {
        let end = Instant::now() + delay;
        loop {
            tokio::select! {
                biased;
                Some(()) = OptionFuture::from(self.limit().map(sleep_until)) => self.give_up().await,
                () = sleep_until(end) => return,
                () = self.shared.strong_reads.requested(&self.config) => return,
                () = self.content.reloads_changed() => self.follow_reloads().await,
            }
        }
    }

    /// When the pod must take the published files, unless it hears from the operator before.
    fn limit(&self) -> Option<Instant> {
        let of_candidate = self.way_back.as_ref().and(self.confirmation.end());
        self.undecided.as_ref().and(self.wait_end).or(of_candidate)
    }

    /// Takes the published files, because that limit has passed.
    async fn give_up(&mut self) {
        let Some((own, head)) = self.undecided.take() else {
            return self.leave_candidate().await;
        };
        tracing::info!(
            config = self.config,
            "starting on the published files, since no operator has chosen others in time"
        );
        if let Err(error) = Box::pin(self.reconcile(&own, &head)).await {
            self.handle_error(&error);
        }
    }

    /// Returns to the published files.
    async fn leave_candidate(&mut self) {
        let Some((own, head)) = self.way_back.take() else {
            return;
        };
        tracing::warn!(
            config = self.config,
            "no operator has confirmed the candidate in time; returning to the published files"
        );
        let result = Box::pin(self.reconcile(&own, &head)).await;
        self.forget_way_back_after(&result).await;
        if let Err(error) = result {
            self.handle_error(&error);
            // A full disk may pass, and no read may come that repeats this.
            self.way_back = Some((own, head));
            self.confirmation.put_off(self.backoff.next_delay());
        }
    }

    /// Acts on the answers of the reload hooks, and reports the result.
    async fn follow_reloads(&mut self) {
        match self.content.follow_reloads().await {
            Ok(must_apply_again) => {
                if must_apply_again {
                    (self.settled, self.next_read_at) = (None, Duration::ZERO);
                }
                let report = self
                    .last_report
                    .clone()
                    .map(|last| with_reloads(&self.content, last));
                if report != *self.reports.borrow() {
                    self.reports.send_replace(report);
                }
            }
            Err(error) => {
                self.settled = None;
                self.handle_error(&error.into());
            }
        }
    }

    /// The revision that the pod is pinned to.
    fn pin(&self) -> Option<i64> {
        self.shared.options.pins.get(&self.config).copied()
    }

    /// The Secret to follow. A pinned pod takes a log entry for its head, which never changes.
    fn secret_name(&self) -> String {
        match self.pin() {
            Some(revision) => names::revision_name(&self.config, revision),
            None => names::head_name(&self.config),
        }
    }

    /// Whether `--once` is set and fulfilled.
    fn is_done(&self) -> bool {
        self.shared.options.once && self.content.active().is_some()
    }

    fn record_progress(&self) {
        self.shared.health.record_progress(&self.config);
    }

    async fn session(&mut self) -> Result<SessionEnd, WatchError> {
        let mut version = self.read().await?;
        while !self.is_done() {
            version = match self.watch(&version).await? {
                Continue(version) => version,
                Break(end) => return Ok(end),
            };
            self.shared.metrics.reconnects.inc();
        }
        Ok(SessionEnd::Other)
    }

    /// Reads the head by quorum and applies it, then answers the strong reads that were requested
    /// before. Returns the version to watch from.
    async fn read(&mut self) -> Result<String, WatchError> {
        let strong_reads = self.shared.strong_reads.begin(&self.config);
        let read = self.list().await;
        strong_reads.complete(&match &read {
            Ok(_) => self.expected.clone(),
            Err(error) => Err(HeadUnknown::ReadFailed(error.to_string())),
        });
        read
    }

    /// Lists rather than gets the head: a list has a version to watch from even without a head.
    async fn list(&mut self) -> Result<String, WatchError> {
        let name = self.secret_name();
        let selector = format!("metadata.name={name}");
        let params = ListParams::default().fields(&selector);
        // During a canary, the same head may select this pod later.
        if self.settled.is_some() && !self.has_canary {
            let sent = self.shared.health.now();
            let listed = self
                .call(&name, self.secrets.api.list_metadata(&params))
                .await?;
            if listed.items.first().map(|head| &head.metadata) == self.settled.as_ref() {
                self.shared.health.confirm(&self.config, sent);
                self.next_read_at = self.regular_read();
                self.recovered();
                // A pod that reported itself stale is fresh again.
                self.reports.send_modify(|_| {});
                return Ok(listed.metadata.resource_version.unwrap_or_default());
            }
        }
        self.settled = None;
        let sent = self.shared.health.now();
        let listed = self.call(&name, self.secrets.api.list(&params)).await?;
        let version = listed.metadata.resource_version.clone().unwrap_or_default();
        self.next_read_at = self.regular_read();
        match listed.items.first() {
            None => {
                self.shared.health.confirm(&self.config, sent);
                self.handle_missing_head();
                self.expect_nothing(HeadUnknown::Missing(self.secrets.with_namespace(&name)));
            }
            Some(secret) => match self.verify(secret) {
                Some(head) => {
                    self.shared.health.confirm(&self.config, sent);
                    self.handle_head(secret, head).await;
                }
                None => {
                    self.expect_nothing(HeadUnknown::Invalid(self.secrets.with_namespace(&name)));
                }
            },
        }
        Ok(version)
    }

    /// Follows one watch. Returns the version for the next one, unless the session ends.
    async fn watch(
        &mut self,
        version: &str,
    ) -> Result<ControlFlow<SessionEnd, String>, WatchError> {
        let name = self.secret_name();
        let selector = format!("metadata.name={name}");
        let seconds = self.schedule.watch_seconds();
        // The clock of the API server may be a little faster.
        let regular_end = Instant::now() + Duration::from_secs((seconds - 1).into());
        let params = WatchParams::default().fields(&selector).timeout(seconds);
        let events = self
            .call(&name, self.secrets.api.watch(&params, version))
            .await?;
        let mut events = pin!(events.peekable());
        let mut last_event = Instant::now();
        let (mut last_read, mut event_due) = (None, None);
        while !self.is_done() {
            self.record_progress();
            let read_in = self.next_read_at.saturating_sub(self.shared.health.now());
            if read_in.is_zero() {
                let known = self.newest_version;
                match self.read().await {
                    Ok(version) => last_read = Some((version, Instant::now())),
                    // The API server checks the rights of a watch only at its start.
                    Err(
                        error @ WatchError::Api {
                            code: Some(401 | 403),
                            ..
                        },
                    ) => return Err(error),
                    Err(error) => self.handle_error(&error),
                }
                if self.newest_version != known {
                    event_due.get_or_insert_with(|| Instant::now() + MAX_WATCH_LAG);
                }
                continue;
            }
            let limit = self.limit();
            let event = tokio::select! {
                biased;
                event = events.next() => event,
                () = self.content.reloads_changed() => {
                    self.follow_reloads().await;
                    continue;
                }
                Some(()) = OptionFuture::from(limit.map(sleep_until)) => {
                    self.give_up().await;
                    continue;
                }
                () = sleep_until(last_event + WATCH_SILENCE) => break,
                Some(()) = OptionFuture::from(event_due.map(sleep_until)) => break,
                () = changed(&mut self.replica_created_at), if self.has_canary => {
                    self.next_read_at = Duration::ZERO;
                    continue;
                }
                () = self.shared.strong_reads.requested(&self.config) => {
                    self.next_read_at = Duration::ZERO;
                    continue;
                }
                () = sleep(read_in.min(PROGRESS_INTERVAL)) => continue,
            };
            last_event = Instant::now();
            match event {
                Some(Ok(WatchEvent::Added(mut secret) | WatchEvent::Modified(mut secret))) => {
                    if self.content.let_watchers_catch_up().await {
                        secret = newest_waiting(events.as_mut()).unwrap_or(secret);
                    }
                    (last_read, event_due) = (None, None);
                    let Some(head) = self.verify(&secret) else {
                        continue;
                    };
                    if self
                        .highest_revision
                        .is_some_and(|highest| head.revision < highest)
                    {
                        // The next session begins with a quorum read, which decides.
                        return Ok(Break(SessionEnd::Other));
                    }
                    if self.is_newer(&secret) {
                        self.handle_head(&secret, head).await;
                    }
                }
                // A quorum read finds out whether the head is gone or was recreated.
                Some(Ok(WatchEvent::Deleted(_))) => self.next_read_at = Duration::ZERO,
                Some(Ok(WatchEvent::Bookmark(_))) => {}
                None if last_event >= regular_end => break,
                // The watch broke, or its version is too old (410): the next session reads again.
                None => return Ok(Break(SessionEnd::Interrupted)),
                Some(Ok(WatchEvent::Error(status))) => {
                    self.secrets.obey(&kube::Error::Api(status).into());
                    return Ok(Break(SessionEnd::Interrupted));
                }
                Some(Err(error)) => {
                    self.handle_error(&self.secrets.api_error(
                        &name,
                        "list and watch",
                        &error.into(),
                    ));
                    return Ok(Break(SessionEnd::Interrupted));
                }
            }
        }
        // The API server may have forgotten the version of an older read.
        Ok(match last_read {
            Some((version, at)) if at.elapsed() < WATCH_SILENCE => Continue(version),
            _ => Break(SessionEnd::Other),
        })
    }

    /// The time of the next regular read, with jitter.
    fn regular_read(&mut self) -> Duration {
        let interval = self.shared.health.read_interval(&self.config);
        self.shared.health.now() + self.schedule.read_delay(interval)
    }

    /// Whether the head is newer than the last one: a read may have overtaken the watch.
    fn is_newer(&self, secret: &Secret) -> bool {
        self.newest_version
            .is_none_or(|known| version_of(secret).is_none_or(|version| version > known))
    }

    /// Follows a new version of the head. After an error, the head is soon read again.
    async fn handle_head(&mut self, secret: &Secret, head: Head) {
        (self.highest_revision, self.newest_version) = (Some(head.revision), version_of(secret));
        self.shared.lamport.observe(head.lamport);
        self.content.set_freshness(&head.freshness).await;
        self.next_read_at = self.next_read_at.min(self.regular_read());
        let content = content_of(secret, &head);
        self.settled = None;
        let result = self.reconcile(&content, &Arc::new(head)).await;
        self.forget_way_back_after(&result).await;
        if result.is_ok() {
            Box::pin(self.save_way_back(secret)).await;
        }
        match result {
            Ok(()) if self.content.checks_again() => {
                self.next_read_at = self.shared.health.now() + self.backoff.next_delay();
            }
            Ok(()) => {
                self.settled = self.content.active().map(|_| secret.metadata.clone());
                self.recovered();
            }
            Err(error) => self.handle_error(&error),
        }
    }

    /// Forgets earlier errors.
    fn recovered(&mut self) {
        self.backoff.reset();
        // Older files may be active, because the check rejected the expected ones.
        let expected = self.expected.as_ref();
        if expected.is_ok_and(|expected| self.content.is_active(expected)) {
            self.shared.health.set_problem(&self.config, None);
        }
    }

    /// Applies the content that a head determines for this pod, and reports the result.
    async fn reconcile(&mut self, own: &ContentRef, head: &Arc<Head>) -> Result<(), WatchError> {
        let rollout = head.rollout_state.rollout.as_ref();
        self.has_canary = rollout.is_some_and(|rollout| rollout.mode.step().is_some());
        self.confirmation.observe(head.rollout_state.confirmed_at());
        let is_unconfirmed = self.confirmation.has_lapsed();
        let is_limited = self.confirmation.end().is_some() && !is_unconfirmed;
        self.way_back = is_limited.then(|| (own.clone(), Arc::clone(head)));
        let window = Duration::from_secs(head.report_window.into());
        self.schedule.spread_like_reports(window);
        let shared = &self.shared;
        let replica_created_at = *self.replica_created_at.borrow_and_update();
        let participant = Participant {
            config: &self.config,
            uid: if shared.reports() {
                &shared.options.pod_uid
            } else {
                ""
            },
            replica_created_at,
            is_unconfirmed,
            template: shared.options.template.as_deref(),
            job: shared.options.job.as_deref(),
            waited: self
                .wait_start
                .map_or(Duration::ZERO, |start| start.elapsed()),
            content: &mut self.content,
            expected: &mut self.expected,
            secrets: &self.secrets,
            strong_reads: &shared.strong_reads,
            health: &shared.health,
            lamport: &shared.lamport,
        };
        self.undecided = None;
        let outcome = participant.follow(own, head).await?;
        if let Some(limit) = outcome.wait {
            self.undecided = Some((own.clone(), Arc::clone(head)));
            let end = *self.wait_start.get_or_insert_with(Instant::now) + limit;
            if self.wait_end.replace(end) != Some(end) {
                tracing::info!(
                    config = self.config,
                    "waiting up to {} s for the first files, since a change is on trial",
                    limit.as_secs()
                );
            }
        }
        if rollout.is_none_or(|active| !self.content.is_active(&active.proposal)) {
            self.way_back = None;
        }
        if let Some(report) = outcome.report {
            self.report(ReplicaReport {
                in_rollout: rollout.is_some(),
                window,
                ..report
            });
        }
        outcome.obstacle.map_or(Ok(()), Err)
    }

    /// Records why no head says what content this pod should have.
    fn expect_nothing(&mut self, reason: HeadUnknown) {
        self.shared.strong_reads.set_expected(&self.config, None);
        self.expected = Err(reason);
    }

    fn report(&mut self, report: ReplicaReport) {
        self.last_report = Some(report.clone());
        self.reports
            .send_replace(Some(with_reloads(&self.content, report)));
    }

    async fn call<T>(
        &self,
        name: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, WatchError> {
        self.record_progress();
        self.secrets.call(name, "list and watch", request).await
    }

    /// Logs and reports an error, and schedules the next read.
    fn handle_error(&mut self, error: &WatchError) {
        self.shared.metrics.error(error.category());
        self.set_problem(&format!("{error}; the files stay as they are"));
        if let Some(report) = error.report() {
            self.report(report);
        }
        let delay = if error.is_outage() {
            let read_interval = self.shared.health.read_interval(&self.config);
            self.schedule
                .delay(SessionEnd::Outage, Duration::ZERO, read_interval)
        } else {
            self.backoff.next_delay()
        };
        self.next_read_at = self.shared.health.now() + self.secrets.requested_wait() + delay;
    }

    /// Reports that a quorum read found no head.
    fn handle_missing_head(&mut self) {
        let name = self.secrets.with_namespace(&self.secret_name());
        let remedy = match self.pin() {
            Some(_) => {
                "pin the pod to a revision of the config's history, or remove the pin of its \
                 workload with `kubectl quorate start CONFIG`"
            }
            None => "waiting for the operator to publish",
        };
        self.set_problem(&format!(
            "Secret {name} does not exist: {remedy}; the files stay as they are"
        ));
        if let Some(active) = self.content.active() {
            let content = ContentRef {
                uid: String::new(),
                revision: active.revision,
                hash: active.hash.clone(),
            };
            self.report(
                ReplicaReport::new(ReplicaState::Orphaned, content).with_message(
                    "the config's published Secret does not exist; the files stay as they are",
                ),
            );
        }
    }

    /// Sets what keeps the config from being up to date, and logs it once.
    fn set_problem(&self, problem: &str) {
        if self
            .shared
            .health
            .set_problem(&self.config, Some(problem.to_owned()))
        {
            tracing::warn!(config = self.config, "{problem}");
        }
    }

    fn verify(&self, secret: &Secret) -> Option<Head> {
        let type_ = self
            .pin()
            .map_or(names::HEAD_TYPE, |_| names::REVISION_TYPE);
        let reason = match Head::from_secret(secret) {
            Ok(head) if secret.type_.as_deref() == Some(type_) => return Some(head),
            Ok(_) => format!("it is not of type {type_}"),
            Err(error) => error.to_string(),
        };
        self.shared.metrics.error(Category::Content);
        let name = self.secrets.with_namespace(&self.secret_name());
        self.set_problem(&format!(
            "Secret {name} is not a valid published Secret: {reason}; the files stay as they are"
        ));
        None
    }
}

/// Takes the changes that have arrived already, and returns the last. Otherwise a pod that pauses
/// between its switches would fall ever further behind.
fn newest_waiting<S>(mut events: Pin<&mut Peekable<S>>) -> Option<Secret>
where
    S: Stream<Item = kube::Result<WatchEvent<Secret>>>,
{
    let is_change = |event: &S::Item| matches!(event, Ok(WatchEvent::Modified(_)));
    let next = || match events.as_mut().next_if(is_change).now_or_never()?? {
        Ok(WatchEvent::Modified(secret)) => Some(secret),
        _ => None,
    };
    iter::from_fn(next).last()
}

/// The content that a published Secret has itself.
fn content_of(secret: &Secret, head: &Head) -> ContentRef {
    ContentRef {
        uid: secret.uid().unwrap_or_default(),
        revision: head.revision,
        hash: head.hash.clone(),
    }
}

/// The resource version as a number: the versions of one object rise.
fn version_of(secret: &Secret) -> Option<u64> {
    secret.resource_version()?.parse().ok()
}

/// Waits until the value changes; forever when its sender is gone.
async fn changed<T>(value: &mut watch::Receiver<T>) {
    if value.changed().await.is_err() {
        future::pending::<()>().await;
    }
}
