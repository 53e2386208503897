//! Writes the events and the status of a run.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::events::v1::Event;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, DistributedConfigStatus, WorkloadRef, WorkloadState};
use quorate_judge::{
    Key, Reason,
    decide::facts::RolloutInputs,
    observed::{AccessStatus, HeadSnapshot},
    status::{
        self, ConditionSet, DeliveryInputs, Notice, StatusInputs,
        account::{self, Told, workload::news_for_readers},
    },
};

use super::run::Run;
use crate::{
    Operator,
    apply::{self, emit_events},
    observe::{pods, read_config},
    protection,
    store::{STATUS_INTERVAL, Store, has_same_spec},
    volume_refresh,
    workloads::pins,
};

/// How long the warning about a failed run may delay its status.
const WARNING_LIMIT: Duration = Duration::from_secs(1);

/// How often the status of a rollout that goes well counts its pods anew.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);

/// Annotates pods without a sidecar. Warns once for each revision if the API server rejects it.
pub(super) async fn refresh_volumes(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Result<Option<Duration>, ApiError> {
    match volume_refresh::refresh(operator, config, snapshot).await {
        Ok(next) => Ok(next),
        Err(error) => {
            operator.metrics.error(&error);
            let warning =
                status::volume_refresh_warning(config, snapshot, &error, Timestamp::now());
            emit_events(operator, config, vec![warning], None).await?;
            Ok(None)
        }
    }
}

/// What the status shows of a run.
pub(super) struct Report<'a> {
    /// The run, unless it failed.
    pub run: Option<&'a Run>,
    /// The condition about `spec.access`.
    pub access: Option<&'a AccessStatus>,
    /// The account and the other conditions.
    pub told: &'a Told,
}

impl Report<'_> {
    fn snapshot(&self) -> Option<&HeadSnapshot> {
        self.run.map(|run| &run.snapshot)
    }

    /// Whether the event of a rollback has the words of the account.
    fn words_the_rollback(&self, config: &DistributedConfig) -> bool {
        config.spec.workload.is_some() && self.told.account.state == WorkloadState::TakenBack
    }

    /// The notice that goes with that event.
    fn rollback_notice(&self, config: &DistributedConfig) -> Option<Notice> {
        if self.words_the_rollback(config) {
            return Some(Notice::of_account(config, "RolledBack", self.told));
        }
        Notice::of_rollback(config, self.snapshot()?, Some(&self.told.account))
    }

    /// The events of revisions and rollout steps.
    fn events(&self, config: &DistributedConfig, now: Timestamp) -> Vec<Event> {
        let outcome = self.run.map(|run| &run.outcome);
        let mut events = status::publication_events(config, outcome, self.snapshot(), now);
        if let Some(run) = self.run {
            let account = Some(&self.told.account);
            events.extend(status::rollout_events(config, &run.snapshot, account, now));
        }
        if self.words_the_rollback(config) {
            let is_rollback =
                |event: &&mut Event| event.reason.as_deref() == Some(Reason::RolledBack.as_str());
            for event in events.iter_mut().filter(is_rollback) {
                status::reword(event, &self.told.conditions.message);
            }
        }
        events
    }

    /// The event about the conditions, or about the state of a protected workload.
    fn state_event(
        &self,
        operator: &Operator,
        config: &DistributedConfig,
        now: Timestamp,
    ) -> Option<Event> {
        if config.spec.workload.is_none() {
            return status::condition_warning(config, &self.told.conditions, self.snapshot(), now);
        }
        let key = Key::of(config);
        let workload = (operator.store.protections.get(&key).workload).map(|workload| {
            status::reference((&key.namespace, &workload.reference, &workload.state.uid))
        });
        account::state_event((config, workload), self.told, now)
    }

    /// The warning about unhealthy pods. A protected workload needs it only if nothing else says
    /// so.
    fn health_warning(
        &self,
        config: &DistributedConfig,
        inputs: &RolloutInputs,
        now: Timestamp,
    ) -> Option<Event> {
        let mut warning = status::health_warning(config, self.snapshot()?.head()?, inputs, now)?;
        let state = self.told.account.state;
        let is_degraded = config.spec.workload.is_some() && state == WorkloadState::Waiting;
        let is_failing = state == WorkloadState::Failing || is_degraded;
        if is_failing {
            status::reword(&mut warning, &self.told.conditions.message);
        }
        let is_untold = is_failing && self.told.conditions.ready == Some(true);
        (is_untold || config.spec.workload.is_none()).then_some(warning)
    }

    /// The warnings about access and the history.
    fn warnings(&self, config: &DistributedConfig, now: Timestamp) -> impl Iterator<Item = Event> {
        let access = self.access;
        let access = access.and_then(|access| status::access_warning(config, access, now));
        let archive = self
            .snapshot()
            .and_then(|snapshot| status::archive_warning(config, snapshot, now));
        access.into_iter().chain(archive)
    }

    /// The status to write, or `None` if it is unchanged.
    fn status(
        &self,
        operator: &Operator,
        config: &DistributedConfig,
        (rollout, now): (Option<&RolloutInputs>, Timestamp),
    ) -> Option<DistributedConfigStatus> {
        let snapshot = self.snapshot();
        let agreement = config.spec.agreement.as_ref();
        let store = &operator.store;
        let inputs = StatusInputs {
            delivery: snapshot.map(|snapshot| delivery_inputs(store, config, snapshot)),
            conditions: &self.told.conditions,
            access: self.access,
            account: Some(&self.told.account),
            snapshot,
            rollout,
            progress: self.run.and_then(|run| run.progress.as_ref()),
            agreement: agreement
                .and_then(|with| operator.agreements.status(&Key::of(config), with)),
            now,
        };
        let new = status::new_status(config, &inputs);
        match self.run {
            Some(run) => run.findings.add_to(config, new, now),
            None => new,
        }
    }
}

/// What is known of a config's outputs and workloads.
pub(super) fn delivery_inputs(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> DeliveryInputs {
    DeliveryInputs {
        delivery: store.delivery(config),
        templates: store.templates(&Key::of(config), &[]),
        retained: pins::retained(store, config, &snapshot.log),
        workload: store.protections.get(&Key::of(config)).workload.map(|of| {
            let (namespace, WorkloadRef { kind, name }) =
                (Key::of(config).namespace, &of.reference);
            (
                format!("{kind:?} {namespace}/{name}"),
                of.generation.to_string(),
            )
        }),
    }
}

/// Emits events, then writes the status. A status that shows a revision therefore implies that its
/// event was emitted, or rejected. Returns the wait if the status may not be written yet.
pub(super) async fn write_status(
    operator: &Operator,
    config: &DistributedConfig,
    report: Report<'_>,
) -> Result<Option<Duration>, ApiError> {
    let key = Key::of(config);
    // The newest version is needed, since an earlier status write may have changed the
    // resourceVersion.
    let Some(newest) = operator.store.config(&key) else {
        return Ok(None);
    };
    // If the spec has changed, these conditions do not apply to it, and another run is due already.
    let is_current = has_same_spec(&newest, config);
    let now = Timestamp::now();
    let mut events = report.events(config, now);
    let restarts = operator.store.delivery(config).restarts;
    events.extend(status::restart_events(config, &restarts, now));
    let inputs = report
        .snapshot()
        .map(|snapshot| pods::rollout_inputs(&operator.store, &newest, snapshot));
    if is_current {
        let of_health =
            (inputs.as_ref()).and_then(|inputs| report.health_warning(&newest, inputs, now));
        events.extend(of_health);
        let account = &report.told.account;
        events.extend((inputs.as_ref()).and_then(|of| status::noise_event(&newest, account, of)));
        events.extend(report.state_event(operator, &newest, now));
        events.extend(report.warnings(&newest, now));
        events.extend(
            report
                .run
                .and_then(|run| status::layer_warnings(&newest, &run.findings.warnings, now)),
        );
    }
    let emitted = emit_events(operator, config, events, report.rollback_notice(config));
    if let Some(run) = report.run {
        emitted.await?;
        if config.spec.workload.is_some()
            && let Some(head) = run.snapshot.head()
        {
            Box::pin(protection::tell_sources(operator, config, head)).await?;
        }
    } else {
        // Events may be what fails, and this status shows no new revision.
        let _ = tokio::time::timeout(WARNING_LIMIT, emitted).await;
    }
    if !is_current {
        return Ok(None);
    }
    let Some(status) = report.status(operator, &newest, (inputs.as_ref(), now)) else {
        return Ok(None);
    };
    let is_routine = config.spec.workload.is_some()
        && newest
            .status
            .as_ref()
            .is_some_and(|shown| only_counts_pods(shown, &status));
    if is_routine
        && let Some(rest) = operator
            .store
            .status_age(&key)
            .and_then(|age| COUNT_INTERVAL.checked_sub(age))
            .filter(|rest| !rest.is_zero())
    {
        return Ok(Some(rest));
    }
    let wait = operator.store.status_wait(&key);
    if !wait.is_zero() {
        return Ok(Some(wait));
    }
    match apply::write_status(&operator.client, &newest, &status).await {
        Ok(written) => {
            // Most writes only count pods.
            if newest.status.as_ref().and_then(summary) != summary(&status) {
                let ConditionSet {
                    reason, message, ..
                } = &report.told.conditions;
                tracing::info!(config = %key, revision = status.revision, %reason, message);
            }
            operator.store.status_attempted(&key, false);
            let notice = Notice::of_status(&newest, &status, report.told);
            operator.notifier.tell(notice);
            if let Ok(mut written) = written.parse() {
                // The watch has the current managedFields.
                written
                    .metadata
                    .managed_fields
                    .clone_from(&newest.metadata.managed_fields);
                let has_news = news_for_readers(&written) != news_for_readers(&newest)
                    || status.observed_generation
                        != newest
                            .status
                            .as_ref()
                            .and_then(|old| old.observed_generation);
                operator.store.status_written(written);
                if has_news && config.spec.workload.is_none() {
                    operator.store.tell_readers(&key);
                }
            }
            Ok(None)
        }
        // The config has changed or was deleted, which a lagging watch may not show for long.
        Err(error) if matches!(error.code(), Some(404 | 409)) => {
            let current = Box::pin(read_config(operator, &key)).await?;
            // A user who changes the spec in quick succession must not delay its status.
            let is_same = current.is_some_and(|current| has_same_spec(&current, config));
            operator.store.status_attempted(&key, is_same);
            Ok(Some(STATUS_INTERVAL))
        }
        Err(error) => Err(error),
    }
}

/// Whether a workload that replaces its other pods has nothing else to tell.
fn only_counts_pods(shown: &DistributedConfigStatus, new: &DistributedConfigStatus) -> bool {
    let accounts = shown.account.as_ref().zip(new.account.as_ref());
    let goes_on = accounts.is_some_and(|(shown, new)| {
        [shown.state, new.state] == [WorkloadState::RollingOut; 2]
            && new.cause.is_none()
            && shown.observed_commands == new.observed_commands
    });
    goes_on
        && shown.revision == new.revision
        && shown.observed_generation == new.observed_generation
        && shown.observed_sources == new.observed_sources
        && shown.waiting_sources == new.waiting_sources
}

/// What the log says of a status.
fn summary(status: &DistributedConfigStatus) -> Option<(Option<i64>, &str, &str)> {
    let ready = status.conditions.iter().find(|c| c.type_ == "Ready")?;
    Some((status.revision, &ready.reason, &ready.message))
}
