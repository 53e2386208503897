//! Records the pods of a new template that have started on older files while a change was pending.
//!
//! Without Quorate they would have started on the change. A reload brings them its files later, but
//! a program may read a setting only at its start, so the status warns until they start again.

use std::collections::BTreeMap;

use quorate_crds::{Deploy, OlderStarts, pod_id};

use super::{
    Step,
    change::{Change, Standing},
};
use crate::decide::facts::Times;

/// The most pods that are recorded of a workload. Each costs a write of the published Secret.
const MAX_PODS: usize = 3;

impl Step<'_> {
    /// Adds the pods that have started on older files, and drops those that have ended or started
    /// again.
    pub(super) fn note_older_starts(self, deploy: &mut Deploy, change: &Change<'_>) {
        let pods = self.pods(|template| template == deploy.template);
        let runs = pods.iter().filter_map(|(exposure, report)| {
            let started_at = exposure.pod.health.start.oldest_run?;
            let revision = report.reload.revision.or(report.running_revision)?;
            let is_older = change.was_lacking(started_at, (revision, exposure.since));
            Some((pod_id(&exposure.pod.uid), (started_at, is_older)))
        });
        let runs: BTreeMap<_, _> = runs.collect();

        let recorded = deploy.older_starts.take();
        let recorded = recorded.filter(|starts| starts.files != change.hash);
        let mut starts = recorded.unwrap_or_else(|| OlderStarts {
            files: self.files_before(change).to_owned(),
            change: (String::new(), 0),
            kind: None,
            pods: BTreeMap::new(),
        });
        let inputs = self.context.inputs;
        let staying = inputs.pods.templates().chain(inputs.pods.templates_away());
        let staying: Vec<_> = staying.map(|template| pod_id(&template.pod)).collect();
        starts.pods.retain(|id, started_at| {
            let has_restarted = runs.get(id).is_some_and(|(run, _)| run > started_at);
            staying.contains(id) && !has_restarted
        });

        let is_known = starts.change.0 == change.hash && starts.change.1 > 0;
        let pending_since = is_known.then_some(starts.change.1);
        if let Some(since) = pending_since.or_else(|| self.pending_since(deploy, change)) {
            let older = runs
                .iter()
                .filter(|(_, (run, is_older))| *is_older && *run >= since);
            for (id, (started_at, _)) in older {
                if starts.pods.len() < MAX_PODS && !starts.pods.contains_key(id) {
                    starts.pods.insert(id.clone(), *started_at);
                    starts.change = (change.hash.to_owned(), since);
                }
            }
        }
        let mut templates = pods.iter().flat_map(|(of, _)| &of.pod.health.template);
        starts.kind = (starts.kind).or_else(|| Some(templates.next()?.kind?.to_owned()));
        deploy.older_starts = (!starts.pods.is_empty()).then_some(starts);
    }

    /// The hash of the files that pods had before the change.
    fn files_before(&self, change: &Change<'_>) -> &str {
        match &self.head.previous_hash {
            Some(previous) if change.is_published() => previous,
            _ => &self.head.hash,
        }
    }

    /// The Unix second from which the pods of this template should have started on the change;
    /// `None` if the template has nothing to do with the change.
    fn pending_since(self, deploy: &Deploy, change: &Change<'_>) -> Option<i64> {
        let head = self.head;
        let is_open = match change.standing {
            Standing::Pending => true,
            // A pod may start just before the publication, and be listed only after it.
            Standing::Published => {
                let age = self.context.inputs.seconds_since(head.decided_at);
                head.previous_hash.is_some()
                    && head.restored.is_none()
                    && age.cast_signed() < Times::RELEASE_LEAD
            }
            Standing::Rejected(_) => false,
        };
        let before = head.rollout_state.health.releases.get(self.workload);
        let is_first_sight = before.is_some_and(|of| of.spec_of(&deploy.template).is_none());
        let written_at = change.written_at(is_first_sight);
        let is_new_template = deploy.since.as_second() >= written_at - Times::RELEASE_LEAD
            || self.is_rolling_out(deploy);
        (is_open && is_new_template).then_some(written_at)
    }
}
