//! Records the pods that have started on older files while a change was pending.
//!
//! Without Quorate they would have started on the change. A reload brings them its files later, but
//! a program may read a setting only at its start, so the status warns until they start again. It
//! leaves out a scale-up beside older pods, because those pods need a restart anyway.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{Deploy, OlderStarts, Release, Turnover, pod_id};

use super::{
    Step,
    change::{Change, Standing},
};
use crate::{decide::facts::Times, observed::Pod};

/// The most pods that are recorded of a workload. Each costs a write of the published Secret.
const MAX_PODS: usize = 3;

impl Step<'_> {
    /// Adds the pods that have started on older files, and drops those that have ended or started
    /// again.
    pub(super) fn note_older_starts(
        self,
        release: &mut Release,
        change: &Change<'_>,
        turnover: Option<&Turnover>,
    ) {
        if let Some(deploy) = &mut release.deploy {
            return self.note_starts_of(deploy, change, turnover);
        }
        // A workload that has had its template since its installation has no record of a deploy.
        let mut deploy = release.current.templates.first().map(|template| Deploy {
            template: template.clone(),
            since: Timestamp::UNIX_EPOCH,
            restart: None,
            older_starts: None,
        });
        if let Some(deploy) = &mut deploy {
            self.note_starts_of(deploy, change, turnover);
        }
        release.deploy = deploy.filter(|deploy| deploy.older_starts.is_some());
    }

    fn note_starts_of(self, deploy: &mut Deploy, change: &Change<'_>, turnover: Option<&Turnover>) {
        let pods = self.pods(|template| template == deploy.template);
        let runs = pods.iter().filter_map(|(exposure, report)| {
            let started_at = exposure.pod.health.start.oldest_run?;
            let revision = report.reload.revision.or(report.running_revision)?;
            let is_older = change.was_lacking(started_at, (revision, exposure.since));
            Some((
                pod_id(&exposure.pod.uid),
                (started_at, is_older, exposure.pod),
            ))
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
            let has_restarted = runs.get(id).is_some_and(|(run, ..)| run > started_at);
            staying.contains(id) && !has_restarted
        });

        let is_known = starts.change.0 == change.hash && starts.change.1 > 0;
        let pending_since = is_known.then_some(starts.change.1);
        if let Some(since) = pending_since.or_else(|| self.pending_since(deploy, change)) {
            let is_new_template = deploy.since.as_second() >= since - Times::RELEASE_LEAD
                || self.is_rolling_out(deploy);
            let is_told = |pod: &Pod| {
                let is_new = pod.health.created_at >= since && !change.hash.is_empty();
                is_new_template || (is_new && !self.is_scale_up(pod, since, turnover))
            };
            let older = runs
                .iter()
                .filter(|(_, (run, is_older, pod))| *is_older && *run >= since && is_told(pod));
            for (id, (started_at, ..)) in older {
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

    /// Whether a new pod runs beside pods from before the Unix second `since`, and replaces none.
    fn is_scale_up(self, pod: &Pod, since: i64, turnover: Option<&Turnover>) -> bool {
        let pods = &self.context.inputs.pods;
        let staying = pods.templates().chain(pods.templates_away());
        let older = staying.filter(|of| of.workload == self.workload && of.created_at < since);
        let older = older.count();
        let replaces_none = turnover.is_none_or(|turnover| {
            let size = turnover.sizes.get(self.workload).copied();
            let is_seen = pod.health.created_at >= turnover.since.as_second();
            turnover.additions.contains(&pod_id(&pod.uid)) || (is_seen && Some(older) >= size)
        });
        older > 0 && replaces_none
    }

    /// The hash of the files that pods had before the change.
    fn files_before(&self, change: &Change<'_>) -> &str {
        match &self.head.previous_hash {
            Some(previous) if change.is_published() => previous,
            _ => &self.head.hash,
        }
    }

    /// The Unix second from which the pods of this template should have started on the change;
    /// `None` if the change is rejected, or was published a while ago.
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
        is_open.then(|| change.written_at(is_first_sight))
    }
}
