//! Brings the published revision to a protected workload.

use std::{sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_crds::{
    DistributedConfig, RestartState, RestartStatus, RolloutControl, WorkloadKind, head::Head, names,
};
use quorate_resolve::workload::Content;
use serde_json::{Value, json};

use super::{
    copies::{Copier, CopyError, read_record},
    events, read_workload,
    workload::Workload,
};
use crate::{
    Key, Operator,
    api::{ApiError, retry_delay},
    decide::{
        health,
        protection::{self, Restart, next_stamp},
        rollout::{PinnedPod, RolloutInputs},
        rollout_of,
        stuck::Replacement,
    },
    observe::pods,
    store::{HeadSnapshot, ObservedWorkload, TemplateKind},
    workloads::{restart::explain, stuck},
};

/// The delay after a failed call, and after a conflict.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_secs(10), Duration::from_millis(100));

/// The most stamps for one revision. Another controller may keep removing them.
const MAX_STAMPS: u8 = 3;

/// The restart of one run.
pub struct Restarter<'a> {
    /// The operator.
    pub operator: &'a Operator,
    /// The config.
    pub config: &'a DistributedConfig,
    /// Its head and log.
    pub snapshot: &'a HeadSnapshot,
    /// What the workload's sources amount to.
    pub sources: Option<&'a Content>,
}

/// The restart, and what it was derived from.
struct Step<'a> {
    head: &'a Head,
    workload: Arc<ObservedWorkload>,
    inputs: RolloutInputs,
    restart: RestartStatus,
    /// The time until a stamp is due; `None` if none is, or if it must not be written.
    stamp_in: Option<Duration>,
}

impl Restarter<'_> {
    /// Follows the restart, and takes its next steps. Returns when to look again.
    pub async fn reconcile(&self) -> Option<Duration> {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let error = match Box::pin(self.take_steps()).await {
            Ok(next) => return next,
            Err(error) => error,
        };
        store
            .protections
            .amend(&key, |known| known.is_fresh = false);
        if error.code() == Some(409) {
            return Some(RETRY_INTERVALS.1);
        }
        self.operator.metrics.error(&error);
        tracing::warn!(config = %key, %error, "a protected workload is not updated yet");
        self.show(explain(&error));
        Some(retry_delay(&error, RETRY_INTERVALS.0))
    }

    async fn take_steps(&self) -> Result<Option<Duration>, ApiError> {
        let (client, store) = (&self.operator.client, &self.operator.store);
        let mut step = self.advance();
        if step
            .as_ref()
            .is_some_and(|step| step.stamp_in == Some(Duration::ZERO))
        {
            // The same upgrade may have changed the template, which the watch has yet to show.
            let before = step.map(|step| step.workload.uses.clone());
            read_workload(self.operator, self.config).await?;
            pods::list(client, store, self.config).await?;
            step = self.advance();
            if step.as_ref().map(|step| &step.workload.uses) != before.as_ref() {
                return Ok(Some(Duration::ZERO));
            }
        }
        let Some(step) = step else {
            return Ok(None);
        };
        let has_patched = self.patch(&step).await?;
        if has_patched {
            read_workload(self.operator, self.config).await?;
            self.advance();
        } else {
            self.replace_stuck_pod(&step).await?;
        }
        self.repair_copies(&step).await?;
        events::tell_sources(self.operator, self.config, step.head).await?;
        Ok(step.stamp_in.filter(|wait| !wait.is_zero()))
    }

    /// Records the next state of the restart. No call comes before that, so the status never has
    /// the state of an earlier template.
    fn advance(&self) -> Option<Step<'_>> {
        let (store, config) = (&self.operator.store, self.config);
        let known = store.protections.get(&Key::of(config));
        let (Some(workload), Some(head), Some(sources)) =
            (known.workload, self.snapshot.head(), self.sources)
        else {
            store.amend_delivery(config, |delivery| delivery.restarts.clear());
            return None;
        };
        let inputs = pods::rollout_inputs(store, config, self.snapshot);
        let facts = Restart {
            spec: &config.spec,
            head,
            workload: &workload,
            inputs: &inputs,
            gets_head: sources.bundle.hash() == head.hash
                || protection::gets_published(
                    &config.spec,
                    head,
                    &workload.template.code,
                    (sources, jiff::Timestamp::now()),
                ),
            now: store.clock.now(),
        };
        let before = store.delivery(config).restarts;
        let mut restart = facts.advance(before.first());
        let is_pending = restart.state == RestartState::Pending;
        if is_pending && known.stamps == (head.revision, MAX_STAMPS) {
            restart.message = Some(format!(
                "{} keeps losing the annotation {} of its pod template, so it is not restarted \
                 again: have its controller keep that, or stop protecting it",
                workload.reference,
                names::STAMP
            ));
        }
        let is_halted = config.spec.suspend
            || RolloutControl::from_annotations(config.annotations()).paused
            || is_pending && restart.message.is_some();
        let stamp_in = (is_pending && !is_halted).then(|| facts.settle_time_left(&restart));
        match restart.state {
            state if before.first().is_none_or(|old| old.state == state) => {}
            RestartState::Restarted => self.operator.metrics.restart("succeeded"),
            RestartState::Failed => self.operator.metrics.restart("failed"),
            _ => {}
        }
        store.amend_delivery(config, |delivery| {
            (delivery.restarts, delivery.may_restart) = (vec![restart.clone()], !is_halted);
        });
        Some(Step {
            head,
            workload,
            inputs,
            restart,
            stamp_in,
        })
    }

    /// Writes the stamp and `minReadySeconds`, if either is due. Returns whether one was.
    async fn patch(&self, step: &Step<'_>) -> Result<bool, ApiError> {
        let Step {
            head,
            workload,
            inputs,
            ..
        } = step;
        let (key, mut spec) = (Key::of(self.config), json!({}));
        let api = Workload {
            client: &self.operator.client,
            namespace: &key.namespace,
            reference: &workload.reference,
        };
        let stamps = step.stamp_in == Some(Duration::ZERO);
        if stamps {
            let annotations = json!({names::STAMP: next_stamp(workload, head)});
            spec["template"] = json!({"metadata": {"annotations": annotations}});
        }
        let wanted = protection::canary_wait(&rollout_of(&self.config.spec), head, inputs);
        if wanted != workload.wait.map(|wait| wait.seconds) {
            spec["minReadySeconds"] = wanted
                .filter(|seconds| *seconds > 0)
                .map_or(Value::Null, Value::from);
        }
        if spec == json!({}) {
            if let Some(entry) = workload.wait.and_then(|wait| wait.entry) {
                api.disown(entry).await?;
                return Ok(true);
            }
            return Ok(false);
        }
        api.patch(workload, spec).await?;
        self.operator.store.protections.amend(&key, |known| {
            let earlier = if known.stamps.0 == head.revision {
                known.stamps.1
            } else {
                0
            };
            known.stamps = (head.revision, earlier + u8::from(stamps));
        });
        Ok(true)
    }

    /// Deletes the pod at which a StatefulSet is stuck, or one that fails on the sources because it
    /// has missed its copies.
    async fn replace_stuck_pod(&self, step: &Step<'_>) -> Result<(), ApiError> {
        let Step {
            head,
            workload,
            inputs,
            restart,
            ..
        } = step;
        let replacement = Replacement {
            workload: &workload.state,
            restart,
            head,
            starts: health::starts(&rollout_of(&self.config.spec), head, inputs),
        };
        let version = |pod: &PinnedPod| workload.version_of(pod.pod.health.origin.as_ref()?);
        let stamped = || {
            let all = inputs.pinned.iter();
            all.filter(|pod| version(pod).is_some_and(|of| of.template.stamp.is_some()))
        };
        let is_set = workload.reference.kind == WorkloadKind::StatefulSet;
        let outdated = stamped().filter(|pod| is_set && !pod.is_current);
        let plain = stamped().filter(|pod| {
            let missed = version(pod).is_some_and(|version| version.content.is_some());
            missed && !pod.has_copies() && pod.pod.health.is_backing_off
        });
        match replacement
            .stuck(outdated)
            .or_else(|| replacement.broken(plain))
        {
            Some(pod) if restart.state != RestartState::Pending => {
                stuck::delete(self.operator, &Key::of(self.config), pod).await
            }
            _ => Ok(()),
        }
    }

    /// Makes deleted copies again. A pod needs them whenever one of its containers starts.
    async fn repair_copies(&self, step: &Step<'_>) -> Result<(), ApiError> {
        let (client, key) = (&self.operator.client, Key::of(self.config));
        let protections = &self.operator.store.protections;
        let is_blocked = |pod: &PinnedPod| pod.pod.health.start.lacks_source;
        let losses = protections.get(&key).losses;
        if losses == 0 && !step.inputs.staying_pinned().any(is_blocked) {
            return Ok(());
        }
        let origins = || {
            let pods = step.inputs.staying_pinned().filter(|pod| pod.has_copies());
            pods.filter_map(|of| of.pod.health.origin.as_deref())
        };
        let workload = &step.workload;
        let used = workload.versions.iter().filter(|version| {
            origins().any(|origin| {
                workload
                    .version_of(origin)
                    .is_some_and(|of| of.uid == version.uid)
            })
        });
        for version in used.collect::<Vec<_>>() {
            let copier = Copier {
                client,
                namespace: &key.namespace,
                kind: TemplateKind::of_versions(workload.reference.kind),
                version,
            };
            if let Some(record) = read_record(client, &key.namespace, version).await? {
                match copier.ensure(&record.bundle, false).await {
                    Err(CopyError::Api(error)) => return Err(error),
                    Err(error) => self.show(error.to_string()),
                    Ok(_) => {}
                }
            }
        }
        // A copy may have been deleted since it was read.
        protections.amend(&key, |known| {
            known.losses = known.losses.saturating_sub(losses);
        });
        Ok(())
    }

    fn show(&self, message: String) {
        self.operator.store.amend_delivery(self.config, |delivery| {
            if let Some(restart) = delivery.restarts.first_mut() {
                restart.message = Some(message);
            }
        });
    }
}
