//! Restarts workloads, by pinning their pod templates to the published revision.

use std::{collections::BTreeMap, time::Duration};

use kube::{
    ResourceExt,
    api::{GetParams, ListParams, Patch, PatchParams},
    core::Request,
};
use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig, RestartState, RestartStatus, RolloutControl, WorkloadRef, names,
};
use quorate_judge::{
    Key,
    decide::{
        delivery::{
            checks::Verdicts,
            pin::{RestartInputs, named},
        },
        facts::RestartOutcome,
    },
    observed::{Checks, HeadSnapshot, Template, TemplateKind, WorkloadsUnknown},
};
use serde_json::{Value, json};

use super::{api, pinned_pods, record, template::parse};
use crate::{Operator, api::call, store::STATUS_INTERVAL};

/// The delay after a failed call.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Describes why a restart has not begun. The patch has only the annotations that the chart's
/// policy allows, so if that policy denies it, something has changed it on the way.
pub(crate) fn explain(error: &ApiError) -> String {
    let denial = error.cause.status().map_or("", |status| &status.message);
    if !denial.contains("Quorate's operator may only change the annotations") {
        return format!("{:.512}", error.to_string());
    }
    let part = denial.rsplit(", not ").next().unwrap_or_default();
    format!(
        "{:.150}: another mutating webhook or admission policy also changes {part:.40}, and \
         Quorate's policy forbids that in the operator's name: update the workload once yourself \
         (kubectl rollout restart), so that this change is stored, or exempt the operator's \
         service account from that mutation",
        error.call
    )
}

/// The restarts of one run.
pub struct Restarter<'a> {
    /// The operator.
    pub operator: &'a Operator,
    /// The config.
    pub config: &'a DistributedConfig,
    /// Its head and log.
    pub snapshot: &'a HeadSnapshot,
    /// Whether pods reject the published revision.
    pub is_rejected: bool,
}

impl Restarter<'_> {
    /// Follows the restarts, and begins the next ones. Returns when to look again.
    pub async fn reconcile(&self) -> Option<Duration> {
        self.advance().await.unwrap_or_else(|error| {
            self.operator.metrics.error(&error);
            tracing::warn!(config = %Key::of(self.config), %error, "a restart is delayed");
            Some(crate::api::retry_delay(&error, RETRY_INTERVAL))
        })
    }

    fn inputs(&self) -> Option<RestartInputs<'_>> {
        let (store, config) = (&self.operator.store, self.config);
        let templates = store.templates(&Key::of(config), named(&config.spec));
        if templates == Err(WorkloadsUnknown::Disabled)
            && !store.delivery(config).restarts.is_empty()
        {
            store.amend_delivery(config, |known| known.restarts.clear());
        }
        let now = store.clock.now();
        let forced = RolloutControl::from_annotations(config.annotations()).force_promote;
        Some(RestartInputs {
            config: config.metadata.name.as_deref()?,
            created_at: config.creation_timestamp().map(|time| time.0),
            spec: &config.spec,
            head: self.snapshot.head()?,
            log: &self.snapshot.log,
            templates: templates.ok()?,
            remapped: store.delivery(config).remapped(),
            is_forced: forced == self.snapshot.published(),
            sight: store.sight(&Key::of(config), self.snapshot, now),
            now,
        })
    }

    async fn advance(&self) -> Result<Option<Duration>, ApiError> {
        let (store, config) = (&self.operator.store, self.config);
        let before = store.delivery(config);
        let Some(cached) = self.inputs() else {
            return Ok(None);
        };
        // A lagging watch can look like a failure, or like somebody's choice.
        for restart in cached.advance(&before.restarts) {
            let is_final = matches!(restart.state, RestartState::Failed | RestartState::Held);
            // With a newer revision, `Held` has become `Pending` at once.
            let marks = |of: &RestartStatus| (of.pinned, of.revision, of.remapped);
            let has_moved = restart.state != RestartState::Restarting
                && before
                    .restarts
                    .iter()
                    .any(|old| old.uid == restart.uid && marks(old) != marks(&restart));
            if has_moved || is_final && !before.restarts.contains(&restart) {
                self.send(&restart.workload, None).await?;
            }
        }
        let Some(inputs) = self.inputs().map(|read| RestartInputs {
            now: cached.now,
            ..read
        }) else {
            return Ok(None);
        };
        let (head, restarts) = (inputs.head, inputs.advance(&before.restarts));
        if restarts.is_empty() && before.restarts.is_empty() {
            return Ok(None);
        }
        let outcome = RestartOutcome::of(&restarts, &head.hash);
        let has_failed = matches!(outcome, RestartOutcome::Failed(_));
        let is_rollback = head.restored.is_some() && !head.is_pinned(&config.spec);
        let checks = Box::pin(self.checks(&inputs, &restarts)).await?;
        let is_halted = self.is_rejected
            || checks != Checks::Passed
            // A rollback must reach all workloads, even if one stays broken.
            || has_failed && !is_rollback
            || restarts.iter().any(|r| r.outputs_only && r.state == RestartState::Failed)
            || config.spec.suspend
            || RolloutControl::from_annotations(config.annotations()).paused;
        // New pods read the log entry and the outputs. Restored content may lack a file that an
        // output names by now, which must not keep workloads on the bad revision.
        let mut outputs = before.outputs.iter().take(config.spec.outputs.len());
        let has_outputs = config.spec.outputs.is_empty()
            || before.passed == Some((config.metadata.generation, head.revision))
                && (head.restored.is_some() || outputs.all(|output| output.message.is_none()));
        // A restart for outputs alone pins nothing, so no entry is granted for it.
        let is_granted = restarts
            .iter()
            .all(|r| r.due.is_none() || r.hash == head.hash)
            || self.is_granted(head.revision);
        let is_readable = self.snapshot.unarchived().is_none() && is_granted && has_outputs;
        let may_restart =
            is_readable && !is_halted && inputs.config.len() <= names::MAX_PINNED_NAME;
        store.amend_delivery(config, |known| {
            (known.restarts, known.may_restart) = (restarts.clone(), may_restart);
            known.hash.clone_from(&head.hash);
            known.checks.clone_from(&checks);
        });
        for restart in restarts.iter().filter(|r| !before.restarts.contains(r)) {
            match restart.state {
                RestartState::Restarted => self.operator.metrics.restart("succeeded"),
                RestartState::Failed => self.operator.metrics.restart("failed"),
                _ => {}
            }
        }
        if has_failed && outcome != RestartOutcome::of(&before.restarts, &head.hash)
            || matches!(checks, Checks::Rejected(..)) && checks != before.checks
        {
            return Ok(Some(Duration::ZERO));
        }
        // The next run grants the revision that has become due.
        if !is_granted && restarts != before.restarts {
            return Ok(Some(STATUS_INTERVAL));
        }
        let next = inputs.next(&restarts);
        if !may_restart || next.is_empty() {
            let left = restarts.iter().filter_map(|r| inputs.time_left(r));
            return Ok(left.chain(checks.patience()).min());
        }
        for restart in next {
            if let Some(template) = inputs.template(&restart.workload) {
                let begun = self.restart(&restart.workload, template).await;
                begun.inspect_err(|error| self.record_error(template, error))?;
            }
        }
        Ok(Some(STATUS_INTERVAL))
    }

    /// What the checks of pinned pods say about all restarts, so that no workload begins with
    /// content that the next one rejects.
    async fn checks(
        &self,
        inputs: &RestartInputs<'_>,
        restarts: &[RestartStatus],
    ) -> Result<Checks, ApiError> {
        let (operator, key) = (self.operator, Key::of(self.config));

        let mut all = Checks::Passed;
        if inputs.is_forced {
            return Ok(all);
        }
        let reports = &operator.store.replicas(&key.clone().of_pinned());
        let verdicts = Verdicts { inputs, reports };
        for restart in restarts.iter().filter(|restart| verdicts.concern(restart)) {
            let Some(template) = inputs.template(&restart.workload) else {
                continue;
            };
            // A running pod has checked these files beside the old ones of its other configs.
            let due = operator.store.due_restarts(&key.namespace, template);
            if restart.state == RestartState::Pending && due.keys().any(|name| *name != key.name) {
                continue;
            }
            let pods = pinned_pods::list(&operator.client, &key, &template.selector).await?;
            match verdicts.judge(restart, &pods) {
                Checks::Passed => {}
                Checks::Awaited(left) => {
                    all = Checks::Awaited(all.patience().map_or(left, |other| other.min(left)));
                }
                rejected @ Checks::Rejected(..) => {
                    // A lagging watch may hide that the workload has a new template.
                    self.send(&restart.workload, None).await?;
                    let read = self.inputs();
                    if read.as_ref().and_then(|of| of.template(&restart.workload)) == Some(template)
                    {
                        return Ok(rejected);
                    }
                    all = Checks::Awaited(STATUS_INTERVAL);
                }
            }
        }
        Ok(all)
    }

    /// Whether the accounts of `spec.access`, if any, may read the log entry of a revision.
    fn is_granted(&self, revision: i64) -> bool {
        let access = self.config.spec.access.as_ref();
        let cached = self.operator.store.access(&Key::of(self.config));
        access.is_none_or(|access| access.service_accounts.is_empty())
            || cached.is_some_and(|(cached, _)| {
                cached.of.2.contains(&revision)
                    && cached.status.is_some_and(|status| status.granted)
            })
    }

    /// Begins the due restarts of all configs by one write, unless the workload has changed.
    async fn restart(&self, workload: &WorkloadRef, template: &Template) -> Result<(), ApiError> {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let due = || {
            Some(store.due_restarts(&key.namespace, template))
                .filter(|due| due.contains_key(&key.name))
        };
        if due().is_none() {
            return Ok(());
        }
        self.list_versions(workload, template).await?;
        let Some(due) = due() else {
            return Ok(());
        };
        let annotations: BTreeMap<_, _> = due
            .into_values()
            .flatten()
            .map(|(name, number)| (name, number.to_string()))
            .collect();
        let patch = json!({
            "metadata": {"uid": template.uid, "resourceVersion": template.version.to_string()},
            "spec": {"template": {"metadata": {"annotations": annotations}}},
        });
        match self.send(workload, Some(&patch)).await {
            Err(error) if error.code() == Some(409) => self.send(workload, None).await,
            sent => sent,
        }
    }

    /// Shows in the status why a restart has not begun.
    fn record_error(&self, workload: &Template, error: &ApiError) {
        self.operator.store.amend_delivery(self.config, |known| {
            for restart in known.restarts.iter_mut().filter(|r| r.uid == workload.uid) {
                restart.message = Some(explain(error));
            }
        });
    }

    /// Records the versions of a workload's template, by quorum. After a restart and its undo, the
    /// workload looks untouched. Only a version shows the difference, and its watch may lag.
    async fn list_versions(
        &self,
        workload: &WorkloadRef,
        template: &Template,
    ) -> Result<(), ApiError> {
        let kind = TemplateKind::of_versions(workload.kind);
        let (operator, own) = (
            self.operator,
            ListParams::default().labels(&template.selector),
        );
        let versions = api(operator, self.config.metadata.namespace.as_deref(), kind);
        let listed = quorate_client::list(&versions, &own, |raw| {
            if parse(kind, raw.json()).is_some_and(|version| version.is_version_of(template, None))
            {
                record(operator, kind, &raw);
            }
        });
        call(|| format!("list the versions of {workload}"), listed)
            .await
            .map(drop)
    }

    /// Patches a workload, or reads it by quorum, and records the response.
    async fn send(&self, workload: &WorkloadRef, patch: Option<&Value>) -> Result<(), ApiError> {
        let (operator, kind) = (self.operator, TemplateKind::Workload(workload.kind));
        let key = Key {
            name: workload.name.clone(),
            ..Key::of(self.config)
        };
        let collection = Request::new(api(operator, Some(&key.namespace), kind).resource_url());
        let params = PatchParams::apply("quorate-operator");
        let (verb, request) = match patch {
            Some(patch) => (
                "patch",
                collection.patch(&key.name, &params, &Patch::Merge(patch)),
            ),
            None => ("get", collection.get(&key.name, &GetParams::default())),
        };
        let response = async {
            let request = request.map_err(kube::Error::BuildRequest)?;
            operator.client.request(request).await
        };
        match found(call(|| format!("{verb} {workload}"), response).await)? {
            Some(object) => record(operator, kind, &object),
            None => operator.store.template_changed(kind, &key, None),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn a_denial_by_our_policy_names_other_mutators() {
        let policy = include_str!("../../../charts/quorate/templates/policy-restarts.yaml");
        let (_, denial) = policy.split_once("message: ").unwrap();
        let denial = denial.split("{{").next().unwrap().to_owned() + "spec.template";
        let explained = |message: &str| {
            let status = Status::failure(message, "Forbidden").with_code(403);
            explain(&ApiError {
                call: "patch Deployment web".into(),
                cause: kube::Error::Api(status.boxed()).into(),
            })
        };
        let message = explained(&denial);
        assert!(message.contains("also changes spec.template,"), "{message}");
        assert_eq!(explained("no"), "patch Deployment web: no (403)");
    }
}
