//! Carries out the plan for a protected workload.

use std::{sync::Arc, time::Duration};

use kube::api::Patch;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, RestartState, head::Head};
use quorate_judge::{
    Key,
    decide::{
        delivery::{missing_copies, stamp::Restart},
        facts::{PodRow, RolloutInputs},
        plan::{Earlier, Plan},
        pods::plain::is_plain,
        sources::choose::NewVersion,
    },
    observed::{HeadSnapshot, ObservedWorkload, TemplateKind, TemplateVersion},
    status::PodEnding,
};
use quorate_protection::pacing;
use quorate_resolve::workload::Content;
use serde_json::json;
use tokio::time::Instant;

use super::{
    CONFLICT_DELAY,
    copies::{Copier, CopyError},
    copy_check,
    follow::read_workload,
    is_reported_as_failing,
    record::{self, Layout, Record},
    workload::{Workload, if_unchanged},
};
use crate::{
    Operator,
    api::retry_delay,
    observe::pods,
    store::protections::Turn,
    workloads::{restart::explain, stuck},
};

/// The delay after a failed call.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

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

/// The plan, and what it was derived from.
struct Step<'a> {
    head: &'a Head,
    workload: Arc<ObservedWorkload>,
    inputs: RolloutInputs,
    plan: Plan,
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
        if step.as_ref().is_some_and(|step| self.gets_a_turn(step)) {
            step = self.advance();
        }
        if let Some(due) = step.as_ref().filter(|step| step.plan.ends_pods()) {
            // The same upgrade may have changed the template, which the watch has yet to show.
            let before = Some(due.workload.uses.clone());
            if due.plan.due_stamp().is_some() {
                read_workload(self.operator, self.config).await?;
            }
            pods::list(client, store, self.config).await?;
            step = self.advance();
            if step.as_ref().map(|step| &step.workload.uses) != before.as_ref() {
                return Ok(Some(Duration::ZERO));
            }
        }
        if let Some(planned) = &step
            && self.check_copies(planned).await?
        {
            self.advance();
            return Ok(Some(Duration::ZERO));
        }
        let Some(step) = step else {
            return Ok(None);
        };
        let has_patched = self.patch(&step).await?;
        if has_patched {
            read_workload(self.operator, self.config).await?;
            self.advance();
        } else {
            self.end_pods(&step.plan).await?;
        }
        self.repair_copies(&step).await?;
        if !has_patched && self.fix_content_of_plain_pods(&step).await? {
            return Ok(Some(Duration::ZERO));
        }
        let next_stamp = (step.plan.stamp.map(|stamp| stamp.due_in)).filter(|wait| !wait.is_zero());
        let is_held = missing_copies::endanger_new_pods(step.head, &step.inputs);
        Ok(next_stamp.or(is_held.then_some(RETRY_INTERVAL)))
    }

    /// Finds out whether a new version could get copies, if the plan needs that. Returns whether
    /// the answer has changed. A plan that would end a pod relies on no earlier permission.
    async fn check_copies(&self, step: &Step<'_>) -> Result<bool, ApiError> {
        let (protections, key) = (&self.operator.store.protections, Key::of(self.config));
        let (workload, known) = (&step.workload, &step.inputs.protected.copy_obstacle);
        let is_at_stake = known.is_none() && step.plan.ends_pods();
        let last = protections.get(&key).copy_check;
        let is_current = last.is_some_and(|(at, _)| at.elapsed() < RETRY_INTERVAL);
        let check = match workload.current().or(workload.versions.first()) {
            Some(_) if step.plan.needs_copy_check && is_current && !is_at_stake => {
                return Ok(false);
            }
            Some(version) if step.plan.needs_copy_check => {
                let copier = self.copier(&key.namespace, workload, version);
                let obstacle = Box::pin(copy_check::find_obstacle(&copier, workload)).await?;
                Some((Instant::now(), obstacle))
            }
            _ => None,
        };
        let has_changed = check.as_ref().and_then(|(_, found)| found.as_ref()) != known.as_ref();
        protections.amend(&key, |known| known.copy_check = check);
        Ok(has_changed)
    }

    /// Asks for a turn to get the first copies, or gives up one that is over.
    fn gets_a_turn(&self, step: &Step<'_>) -> bool {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let (protections, now) = (&store.protections, store.clock.now());
        if step.plan.wants_turn {
            return protections.take_turn(&key, now);
        }
        let is_over = match protections.get(&key).turn {
            Turn::Unwanted => false,
            Turn::Wanted => true,
            Turn::Taken(_) => !matches!(
                step.plan.restart.state,
                RestartState::Pending | RestartState::Restarting
            ),
        };
        if is_over {
            for next in protections.end_turn(&key, now) {
                store.queue.add(next);
            }
        }
        false
    }

    /// Records the next state of the restart. No call comes before that, so the status never has
    /// the state of an earlier template.
    fn advance(&self) -> Option<Step<'_>> {
        let (store, config) = (&self.operator.store, self.config);
        let known = store.protections.get(&Key::of(config));
        let inputs = pods::rollout_inputs(store, config, self.snapshot);
        let (Some(workload), Some(head), Some(sources)) =
            (inputs.workload.clone(), self.snapshot.head(), self.sources)
        else {
            store.amend_delivery(config, |delivery| delivery.restarts.clear());
            return None;
        };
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
        let earlier = Earlier {
            restart: before.first(),
            stamps: known.stamps_for(head.revision),
            attempts: known.attempts.unwrap_or_default(),
            has_reported_failure: is_reported_as_failing(config),
        };
        let plan = Plan::of(&facts, earlier);
        match plan.restart.state {
            state if before.first().is_none_or(|old| old.state == state) => {}
            RestartState::Restarted => self.operator.metrics.restart("succeeded"),
            RestartState::Failed => self.operator.metrics.restart("failed"),
            _ => {}
        }
        store.amend_delivery(config, |delivery| {
            (delivery.restarts, delivery.may_restart) =
                (vec![plan.restart.clone()], plan.may_restart);
        });
        Some(Step {
            head,
            workload,
            inputs,
            plan,
        })
    }

    /// Makes the next write of the plan. Returns whether there was one.
    async fn patch(&self, step: &Step<'_>) -> Result<bool, ApiError> {
        let Step {
            head,
            workload,
            plan,
            ..
        } = step;
        let key = Key::of(self.config);
        let api = Workload {
            client: &self.operator.client,
            namespace: &key.namespace,
            reference: &workload.reference,
        };
        let stamp = plan.due_stamp();
        let patch = pacing::patch(stamp, plan.wait, plan.batch.as_ref());
        match (workload.managed_entry, &plan.current_revision) {
            _ if !patch.is_null() => api.patch(workload, patch).await?,
            (Some(entry), _) => api.disown(entry).await?,
            (None, Some(name)) => {
                let patch = json!({"status": {"currentRevision": name}});
                api.patch_status(Patch::Merge(if_unchanged(workload, patch)))
                    .await?;
            }
            (None, None) => return Ok(false),
        }
        self.operator.store.protections.amend(&key, |known| {
            let earlier = known.stamps_for(head.revision);
            known.stamps = (head.revision, earlier + u8::from(stamp.is_some()));
        });
        Ok(true)
    }

    async fn end_pods(&self, plan: &Plan) -> Result<(), ApiError> {
        let (operator, key) = (self.operator, Key::of(self.config));
        operator
            .store
            .protections
            .amend(&key, |known| known.attempts = plan.attempts);
        let workload = operator.store.protections.get(&key).workload;
        let ending = |pod| PodEnding {
            config: self.config,
            workload: workload.as_deref(),
            pod,
            ending: plan.ending_of(pod),
        };
        for pod in &plan.delete {
            stuck::delete(operator, &ending(pod)).await?;
        }
        for pod in &plan.evict {
            if let Err(error) = stuck::evict(operator, &ending(pod)).await {
                tracing::debug!(config = %key, %error, "a pod that is to be replaced keeps running for now");
            }
        }
        Ok(())
    }

    fn copier<'c>(
        &'c self,
        namespace: &'c str,
        workload: &ObservedWorkload,
        version: &'c TemplateVersion,
    ) -> Copier<'c> {
        Copier {
            client: &self.operator.client,
            namespace,
            kind: TemplateKind::of_versions(workload.reference.kind),
            version,
            labels: (self.config.spec.workload.as_ref())
                .and_then(|choices| choices.labels.as_ref()),
        }
    }

    /// Gives a version whose pods have all missed the webhook the content that they run. Its next
    /// pod would otherwise get whatever the sources have by then. Returns whether it has done so.
    async fn fix_content_of_plain_pods(&self, step: &Step<'_>) -> Result<bool, ApiError> {
        let (protections, key) = (&self.operator.store.protections, Key::of(self.config));
        let Step {
            head,
            workload,
            inputs,
            ..
        } = step;
        let runs_head = |row: &PodRow| row.is_current() && is_plain(&row.pod) && row.has(head);
        let version = workload.current().filter(|version| {
            version.content.is_none()
                && inputs.protected.copy_obstacle.is_none()
                && version.template.stamp.is_some()
                && !version.template.is_aside()
                && protections.get(&key).fixed_version.as_ref() != Some(&version.uid)
                && inputs.pods.staying_fixed().any(runs_head)
        });
        let both = version.zip(self.sources);
        let Some((version, content)) = both.filter(|(_, content)| {
            content.problems.is_empty() && content.bundle.hash() == head.hash
        }) else {
            return Ok(false);
        };
        let layout = Layout::of(&content.bundle, &workload.uses, content);
        let copier = self.copier(&key.namespace, workload, version);
        match Box::pin(copier.fix(Record::new(content.bundle.clone(), layout))).await {
            Err(CopyError::Api(error)) if !error.is_rejection() => return Err(error),
            Err(error) => tracing::warn!(config = %key, %error, "a version stays without copies"),
            Ok(_) => {}
        }
        protections.amend(&key, |known| {
            (known.fixed_version, known.is_fresh) = (Some(version.uid.clone()), false);
        });
        Ok(true)
    }

    /// Makes deleted copies again. A pod needs them whenever one of its containers starts.
    async fn repair_copies(&self, step: &Step<'_>) -> Result<(), ApiError> {
        let (client, key) = (&self.operator.client, Key::of(self.config));
        let protections = &self.operator.store.protections;
        let is_blocked = |pod: &PodRow| pod.pod.health.start.lacks_source;
        let losses = protections.get(&key).losses;
        if losses == 0 && !step.inputs.pods.staying_fixed().any(is_blocked) {
            return Ok(());
        }
        let origins = || {
            let pods = step
                .inputs
                .pods
                .staying_fixed()
                .filter(|pod| pod.has_copies());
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
            let copier = self.copier(&key.namespace, workload, version);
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
