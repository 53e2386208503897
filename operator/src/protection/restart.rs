//! Brings the published revision to a protected workload.

use std::{sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_crds::{
    DistributedConfig, RestartState, RestartStatus, Rollout, RolloutControl, WorkloadKind,
    head::Head, names,
};
use quorate_resolve::workload::Content;
use serde_json::json;

use super::{
    CONFLICT_DELAY,
    copies::{Copier, CopyError},
    events, is_reported_as_failing, read_workload, record,
    workload::Workload,
};
use crate::{
    Key, Operator,
    api::{ApiError, retry_delay},
    decide::{
        delivery::{
            halt,
            replace::{Peers, Replacement},
            stamp::{Restart, Stamp},
        },
        facts::{PinnedPod, RolloutInputs, Times, rollout_of},
        pods::starts,
        verdict::rejected::NewVersion,
    },
    observe::pods,
    store::{Availability, HeadSnapshot, ObservedWorkload, Pod, TemplateKind},
    workloads::{restart::explain, stuck},
};

/// The delay after a failed call.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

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
    /// The next stamp; `None` if none is needed, or if it must not be written.
    stamp: Option<Stamp>,
}

impl Step<'_> {
    fn due_stamp(&self) -> Option<&str> {
        let due = self.stamp.as_ref().filter(|stamp| stamp.due_in.is_zero());
        due.map(|stamp| stamp.value.as_str())
    }

    /// The `minReadySeconds` to write, if the Deployment has another.
    ///
    /// A Deployment passes the field on to the ReplicaSet of its present template, which keeps it.
    /// Young pods of that ReplicaSet then count as unavailable, and are the first that the next
    /// rollout ends. So only a template with the published content gets a longer wait.
    fn next_wait(&self, rollout: &Rollout) -> Option<i64> {
        let (head, workload) = (self.head, &self.workload);
        let present = workload.wait?.seconds;
        let wanted = halt::canary_wait(rollout, head, &self.inputs)?;
        let content = workload.current().and_then(|version| version.hash());
        let age = self.inputs.seconds_since(workload.template_seen_at);
        // Admission has set the wait of a release whose content may be about to be published.
        let is_ahead_of_head =
            present > 0 && content != Some(&head.hash) && age.cast_signed() < Times::GRACE;
        let has_head = self.restart.state != RestartState::Pending
            && content.is_none_or(|content| *content == head.hash);
        let next = if self.due_stamp().is_some() {
            wanted
        } else if self.stamp.is_some() || is_ahead_of_head {
            present
        } else if has_head {
            wanted
        } else {
            wanted.min(present)
        };
        (next != present).then_some(next)
    }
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
            return Some(CONFLICT_DELAY);
        }
        self.operator.metrics.error(&error);
        tracing::warn!(config = %key, %error, "a protected workload is not updated yet");
        self.show(explain(&error));
        Some(retry_delay(&error, RETRY_INTERVAL))
    }

    async fn take_steps(&self) -> Result<Option<Duration>, ApiError> {
        let (client, store) = (&self.operator.client, &self.operator.store);
        let mut step = self.advance();
        if step.as_ref().is_some_and(|step| step.due_stamp().is_some()) {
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
            self.follow_halt(&step).await?;
        }
        self.repair_copies(&step).await?;
        events::tell_sources(self.operator, self.config, step.head).await?;
        Ok((step.stamp.map(|stamp| stamp.due_in)).filter(|wait| !wait.is_zero()))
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
        let new_version = NewVersion {
            code: &workload.template.code,
            sources,
            times: inputs.times,
            now: inputs.now,
        };
        let facts = Restart {
            spec: &config.spec,
            head,
            workload: &workload,
            inputs: &inputs,
            gets_head: sources.bundle.hash() == head.hash
                || new_version.gets_published(&config.spec, head),
            live: &sources.live,
            now: store.clock.now(),
        };
        let before = store.delivery(config).restarts;
        let mut restart = facts.advance(before.first());
        let for_content = facts.stamp_for_content(&restart);
        let keeps_losing_it = for_content.is_some() && known.stamps == (head.revision, MAX_STAMPS);
        if keeps_losing_it {
            restart.message = Some(format!(
                "{} keeps losing the annotation {} of its pod template, so it is not restarted \
                 again: have its controller keep that, or stop protecting it",
                workload.reference,
                names::STAMP
            ));
        }
        let is_halted = config.spec.suspend
            || RolloutControl::from_annotations(config.annotations()).paused
            || keeps_losing_it;
        let has_stepped_aside =
            (known.stepped_aside).is_some_and(|template| template.is_like(&workload.template));
        let stamp = (for_content.filter(|_| !is_halted))
            .or_else(|| facts.stamp_for_refusal(has_stepped_aside));
        if has_stepped_aside && workload.state.availability == Availability::Available {
            (store.protections).amend(&Key::of(config), |known| known.stepped_aside = None);
        }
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
            stamp,
        })
    }

    /// Writes the stamp and `minReadySeconds`, if either is due. Returns whether one was.
    async fn patch(&self, step: &Step<'_>) -> Result<bool, ApiError> {
        let Step { head, workload, .. } = step;
        let (key, mut spec) = (Key::of(self.config), json!({}));
        let api = Workload {
            client: &self.operator.client,
            namespace: &key.namespace,
            reference: &workload.reference,
        };
        let stamp = step.due_stamp();
        if let Some(stamp) = stamp {
            let annotations = json!({names::STAMP: stamp});
            spec["template"] = json!({"metadata": {"annotations": annotations}});
        }
        if let Some(seconds) = step.next_wait(&rollout_of(&self.config.spec)) {
            spec["minReadySeconds"] = json!((seconds > 0).then_some(seconds));
        }
        if spec == json!({}) {
            if let Some(entry) = workload.wait.and_then(|wait| wait.entry) {
                api.disown(entry).await?;
                return Ok(true);
            }
            return Ok(false);
        }
        api.patch(workload, spec).await?;
        let steps_aside = stamp == Some(names::STAMP_ASIDE);
        let is_for_content = stamp.is_some() && !steps_aside && !workload.template.is_aside();
        self.operator.store.protections.amend(&key, |known| {
            if steps_aside {
                known.stepped_aside = Some(workload.template.clone());
            }
            let earlier = if known.stamps.0 == head.revision {
                known.stamps.1
            } else {
                0
            };
            known.stamps = (head.revision, earlier + u8::from(is_for_content));
        });
        Ok(true)
    }

    /// Deletes the pod at which a workload is stuck, or one that fails on the sources because it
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
            starts: starts(&rollout_of(&self.config.spec), head, inputs),
            peers: Peers {
                pods: inputs.pinned.iter().map(|pinned| &pinned.pod).collect(),
                desired: Some(workload.state.desired),
            },
        };
        let version = |pod: &PinnedPod| workload.version_of(pod.pod.health.origin.as_ref()?);
        let stamped = || {
            let all = inputs.pinned.iter();
            all.filter(|pod| version(pod).is_some_and(|of| of.template.stamp.is_some()))
        };
        let is_stuck_behind_pods = match workload.reference.kind {
            WorkloadKind::StatefulSet => true,
            WorkloadKind::DaemonSet => workload.state.availability == Availability::Paused,
            WorkloadKind::Deployment | WorkloadKind::Rollout => false,
        };
        let outdated = stamped().filter(|pod| is_stuck_behind_pods && !pod.is_current);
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

    /// Takes the traffic from the pods of a release that has failed a gate, and has them replaced
    /// when its halt ends.
    async fn follow_halt(&self, step: &Step<'_>) -> Result<(), ApiError> {
        let (operator, key) = (self.operator, Key::of(self.config));
        if halt::standing(step.head, &step.inputs).is_some_and(|failure| failure.is_closed) {
            // Admission goes by the status, so an earlier successor would get traffic too.
            let is_known = is_reported_as_failing(self.config);
            if let Some(pod) = halt::pod_to_evict(step.head, &step.inputs).filter(|_| is_known)
                && let Err(error) = stuck::evict(operator, &key, pod).await
            {
                tracing::info!(config = %key, %error, "a pod of a halted release keeps its traffic for now");
            }
            return Ok(());
        }
        let is_shut_off = |pod: &&Pod| {
            let origin = pod
                .health
                .origin
                .as_deref()
                .filter(|origin| origin.is_shut_off);
            !pod.terminating
                && origin.is_some_and(|origin| step.workload.version_of(origin).is_some())
        };
        let pods = operator.store.pods(&key);
        for pod in pods.iter().filter(is_shut_off) {
            stuck::delete(operator, &key, pod).await?;
        }
        Ok(())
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
                labels: (self.config.spec.workload.as_ref())
                    .and_then(|choices| choices.labels.as_ref()),
            };
            if let Some(record) = record::read(client, &key.namespace, version).await? {
                match copier.ensure(&record, false).await {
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
