//! Writes the events and the status of a run.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::events::v1::Event;
use quorate_crds::{DistributedConfig, DistributedConfigStatus, WorkloadRef};

use super::run::Run;
use crate::{
    Key, Operator,
    api::ApiError,
    apply::{self, emit_events},
    decide::facts::RolloutInputs,
    observe::{pods, read_config},
    status::{self, ConditionSet, DeliveryInputs, Notice, StatusInputs},
    store::{AccessStatus, HeadSnapshot, STATUS_INTERVAL, has_same_spec},
    volume_refresh,
    workloads::pins,
};

/// How long the warning about a failed run may delay its status.
const WARNING_LIMIT: Duration = Duration::from_secs(1);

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
            emit_events(operator, config, vec![warning]).await?;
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
    /// The other conditions.
    pub conditions: &'a ConditionSet,
}

impl Report<'_> {
    fn snapshot(&self) -> Option<&HeadSnapshot> {
        self.run.map(|run| &run.snapshot)
    }

    /// The events of revisions and rollout steps.
    fn events(&self, config: &DistributedConfig, now: Timestamp) -> Vec<Event> {
        let outcome = self.run.map(|run| &run.outcome);
        let mut events = status::publication_events(config, outcome, self.snapshot(), now);
        if let Some(run) = self.run {
            let of_rollout = status::rollout_events(config, &run.snapshot, now);
            let wording = status::Wording::of(config, &run.findings.change);
            events.extend(wording.events(run.snapshot.head(), of_rollout));
        }
        events
    }

    /// The warnings about conditions.
    fn warnings(&self, config: &DistributedConfig, now: Timestamp) -> impl Iterator<Item = Event> {
        let warning = status::condition_warning(config, self.conditions, self.snapshot(), now);
        let access = self.access;
        let access = access.and_then(|access| status::access_warning(config, access, now));
        let archive = self
            .snapshot()
            .and_then(|snapshot| status::archive_warning(config, snapshot, now));
        warning.into_iter().chain(access).chain(archive)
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
            delivery: snapshot.map(|snapshot| DeliveryInputs {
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
            }),
            conditions: self.conditions,
            access: self.access,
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
        if let Some((head, inputs)) = report
            .snapshot()
            .and_then(HeadSnapshot::head)
            .zip(inputs.as_ref())
        {
            events.extend(status::health_warning(&newest, head, inputs, now));
            events.extend(status::grounds_event(
                &newest,
                report.conditions,
                (head, inputs),
                now,
            ));
        }
        events.extend(report.warnings(&newest, now));
        events.extend(
            report
                .run
                .and_then(|run| status::layer_warnings(&newest, &run.findings.warnings, now)),
        );
    }
    let emitted = emit_events(operator, config, events);
    if report.run.is_some() {
        emitted.await?;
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
                } = report.conditions;
                tracing::info!(config = %key, revision = status.revision, %reason, message);
            }
            operator.store.status_attempted(&key, false);
            let notice = Notice::of_status(&key, newest.status.as_ref(), &status);
            operator.notifier.tell(notice);
            if let Ok(mut written) = written.parse() {
                // The watch has the current managedFields.
                written
                    .metadata
                    .managed_fields
                    .clone_from(&newest.metadata.managed_fields);
                operator.store.status_written(written);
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

/// What the log says of a status.
fn summary(status: &DistributedConfigStatus) -> Option<(Option<i64>, &str, &str)> {
    let ready = status.conditions.iter().find(|c| c.type_ == "Ready")?;
    Some((status.revision, &ready.reason, &ready.message))
}
