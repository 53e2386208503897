//! Continues the list of a workload's changes.
//!
//! A *change* is what somebody has done to the pod template, to the sources, or to both within the
//! settle time. Guarantees that each change is listed once, however often it is tried, and that a
//! later outcome leaves the earlier outcomes in the list.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_core::ResourceExt;
use quorate_crds::{
    ChangeOutcome as Outcome, ChangedSource, RolledBack, WorkloadChange, WorkloadState,
    WorkloadVersion,
};

use super::Facts;
use crate::{
    decide::{
        delivery::{halt, settle_time},
        facts::proofs,
        sources::Hold,
    },
    observed::{LastWrite, TemplateVersion},
    status::{
        LackingSource,
        account::{
            About, Advice, Reading,
            history::{
                MAX_CHANGES, MAX_NAMES, conclude, explain_untried, note_change_cause, roll_back,
                waiting,
            },
        },
        whole_seconds,
    },
};

/// The changes during one run, newest first.
pub(super) struct Changes<'a> {
    facts: &'a Facts<'a>,
    changes: Vec<WorkloadChange>,
}

impl<'a> Changes<'a> {
    /// The earlier changes. If a newer edit joins the last change, that change is left out.
    pub fn continued(facts: &'a Facts<'a>) -> Self {
        let changes = facts.previous.map(|known| known.history.clone());
        let mut history = Self {
            facts,
            changes: changes.unwrap_or_default(),
        };
        let state = &facts.head.rollout_state;
        // The next change may have ended a rollback before any status showed it. So all remembered
        // rollbacks are applied to the list.
        let earlier = state
            .health
            .rejections
            .iter()
            .map(|rejected| &rejected.rollback);
        for rollback in earlier.chain(&state.rolled_back) {
            if let Some(index) = history.of_rollback(rollback) {
                roll_back(&mut history.changes[index], rollback);
            }
        }
        if !history.is_complete()
            && history
                .changes
                .first()
                .is_some_and(|last| history.is_joined(last))
        {
            history.changes.remove(0);
        }
        history
    }

    pub fn into_changes(mut self) -> Vec<WorkloadChange> {
        self.changes.truncate(MAX_CHANGES);
        self.changes
    }

    /// Whether a newer edit joins this change. A deploy tool writes the objects of one release one
    /// after the other, and they should be listed as one change.
    fn is_joined(&self, last: &WorkloadChange) -> bool {
        let settle_time = settle_time(&self.facts.config.spec).seconds();
        let is_recent = self.facts.inputs.seconds_since(last.time.0) <= settle_time;
        let is_open = match last.outcome {
            Outcome::Waiting => true,
            Outcome::Trying | Outcome::Untried | Outcome::Reverted => is_recent,
            _ => false,
        };
        is_open && last.earlier_outcomes.is_empty()
    }

    /// The position of the change that the workload got last.
    fn latest(&self) -> Option<usize> {
        let all = self.changes.iter().enumerate().rev();
        let delivered = all.filter_map(|(index, change)| Some((index, change.to.as_ref()?)));
        (delivered.max_by_key(|(_, to)| to.revision)).map(|(index, _)| index)
    }

    fn latest_version(&self) -> Option<&WorkloadVersion> {
        self.changes[self.latest()?].to.as_ref()
    }

    /// Whether the list has the present template and content. Restored content is nobody's change.
    fn is_complete(&self) -> bool {
        let (head, template) = (self.facts.head, self.facts.workload.template.digest());
        self.latest_version().is_some_and(|to| {
            to.template == template
                && (head.restored.is_some() || to.hash.as_ref() == Some(&head.hash))
        })
    }

    fn position_of_current(&self) -> Option<usize> {
        let is_published = self.latest_version()?.hash.as_ref() == Some(&self.facts.head.hash);
        self.latest().filter(|_| is_published)
    }

    /// The change that the workload has, or is getting.
    pub fn current(&self) -> Option<&WorkloadChange> {
        self.changes.get(self.position_of_current()?)
    }

    /// The position of the change that was rolled back. A restart has the same revision as the
    /// change before it, so a change with sources is preferred.
    fn of_rollback(&self, rollback: &RolledBack) -> Option<usize> {
        WorkloadChange::position_of(&self.changes, rollback.revision)
    }

    /// The position of a stopped change of these sources, unless they were written since.
    fn of_sources(&self, sources: &[ChangedSource]) -> Option<usize> {
        let written_at = self.last_write(sources).map(|write| write.at);
        let index = self
            .changes
            .iter()
            .position(|change| change.sources == sources)?;
        let change = &self.changes[index];
        let is_same = Some(change.time.0) >= written_at && change.outcome.is_failure();
        (is_same && !sources.is_empty()).then_some(index)
    }

    fn last_write(&self, sources: &[ChangedSource]) -> Option<&'a LastWrite> {
        let writes = self.facts.findings.writes.iter();
        let own = writes.filter(|(source, _)| is_among(sources, &source.to_string()));
        own.map(|(_, write)| write).max_by_key(|write| write.at)
    }

    /// Whether the pods are going back to a template and a content with which they have worked.
    fn has_worked(&self) -> bool {
        let (head, code) = (self.facts.head, &self.facts.workload.template.code);
        proofs::of_content(head, &head.hash, code).is_some() || self.facts.inputs.is_held
    }

    /// The version that a new change is compared with. This is the version that has worked last,
    /// because a failed change in between is still a part of the new change. A return is compared
    /// with the version that it leaves.
    fn base(&self) -> Option<WorkloadVersion> {
        let Facts {
            head,
            workload,
            inputs,
            log,
            ..
        } = *self.facts;
        if self.has_worked() {
            return self.latest_version().cloned();
        }
        let has_pods = |version: &TemplateVersion| {
            let mut origins =
                (inputs.pods.staying_fixed()).filter_map(|row| row.pod.health.origin.as_deref());
            origins.any(|origin| {
                workload
                    .version_of(origin)
                    .is_some_and(|own| own.uid == version.uid)
            })
        };
        let is_proven = |version: &&TemplateVersion| {
            (version.hash()).is_some_and(|hash| {
                proofs::of_content(head, hash, &version.template.code).is_some()
            })
        };
        let proven = workload.versions.iter().filter(is_proven);
        let Some(version) = proven.max_by_key(|version| (has_pods(version), version.number)) else {
            return self.latest_version().cloned();
        };
        let entry = log
            .iter()
            .rfind(|(_, entry)| Some(&entry.hash) == version.hash());
        Some(WorkloadVersion {
            template: version.template.digest(),
            name: Some(version.name.clone()),
            hash: version.hash().cloned(),
            revision: entry.map(|(revision, _)| *revision),
        })
    }

    pub fn revisions_to_compare(&self) -> Option<[i64; 2]> {
        let head = self.facts.head;
        let base = self.base().filter(|_| !self.is_complete())?;
        let revision = base
            .revision
            .filter(|_| base.hash.as_ref() != Some(&head.hash))?;
        Some([revision, head.revision])
    }

    fn present_version(&self) -> WorkloadVersion {
        let Facts { head, workload, .. } = *self.facts;
        WorkloadVersion {
            template: workload.template.digest(),
            name: workload.current().map(|version| version.name.clone()),
            hash: Some(head.hash.clone()),
            revision: Some(head.revision),
        }
    }

    fn new_change(&self, sources: Vec<ChangedSource>, outcome: Outcome) -> WorkloadChange {
        // A write that only removes keys leaves no entry in managedFields, so the last entry may
        // belong to a change that is listed already. Such an entry gives neither time nor tool.
        let is_new = |write: &&LastWrite| {
            let mut listed = self.changes.iter().filter(|change| {
                change.outcome == Outcome::First
                    || change
                        .sources
                        .iter()
                        .any(|source| is_among(&sources, &source.name))
            });
            listed.all(|change| {
                change.time.0 < write.at
                    || (change.outcome == Outcome::First && change.time.0 == write.at)
            })
        };
        let write = self.last_write(&sources).filter(is_new);
        let lacking = self.facts.findings.lacking.iter();
        let own = lacking.filter(|lacking| is_among(&sources, &lacking.source.to_string()));
        let seen_at = own
            .map(|lacking| lacking.since)
            .max()
            .unwrap_or(self.facts.inputs.now);
        let by = write.map(|write| write.tool.to_string());
        let mut new = WorkloadChange {
            outcome,
            ..waiting(write.map_or(seen_at, |write| write.at), by, sources)
        };
        let writes = self.facts.findings.writes.iter();
        let own = writes.filter(|(source, _)| is_among(&new.sources, &source.to_string()));
        let described = own.filter(|(_, write)| write.change_cause.is_some());
        let newest = described
            .map(|(_, write)| write)
            .max_by_key(|write| write.at);
        note_change_cause(&mut new, newest, &self.changes);
        new
    }

    /// Adds the present template and content, if they are new. Without `changed`, the sources are
    /// those that this run has published.
    pub fn record(&mut self, changed: Option<Vec<ChangedSource>>) {
        if self.is_complete() {
            return;
        }
        let Some(from) = self.base() else {
            let mut first = self.new_change(Vec::new(), Outcome::First);
            // An earlier operator may have delivered changes of which there is no record. So the
            // first change gets the config's creation time only if the config is new.
            let config = self.facts.config;
            let is_new = (config.status.as_ref()).is_none_or(|status| status.revision.is_none());
            first.time = (config.creation_timestamp().filter(|_| is_new)).unwrap_or(first.time);
            first.to = Some(self.present_version());
            return self.changes.insert(0, first);
        };
        let is_same_template = (self.latest_version())
            .is_some_and(|last| last.template == self.facts.workload.template.digest());
        let new = self.describe(from, changed);
        if is_same_template && new.sources.is_empty() && self.rejected_sources().next().is_some() {
            return;
        }
        let is_open =
            |change: &WorkloadChange| matches!(change.outcome, Outcome::Waiting | Outcome::Trying);
        if let Some(last) = self.latest().filter(|last| is_open(&self.changes[*last])) {
            conclude(&mut self.changes[last], Outcome::Replaced, None);
        }
        match self
            .of_sources(&new.sources)
            .filter(|_| new.fields.is_empty())
        {
            Some(index) => (self.changes[index].from, self.changes[index].to) = (new.from, new.to),
            None => self.changes.insert(0, new),
        }
    }

    fn describe(
        &self,
        from: WorkloadVersion,
        changed: Option<Vec<ChangedSource>>,
    ) -> WorkloadChange {
        let Facts {
            head,
            workload,
            findings,
            ..
        } = *self.facts;
        let published = findings
            .lacking
            .iter()
            .filter(|lacking| lacking.hold.is_none());
        let mut sources =
            changed.unwrap_or_else(|| published.map(LackingSource::as_changed).collect());
        // Content that Quorate has restored differs from the content that was rolled back. Nobody
        // wrote that difference, so it is not listed as a change of sources.
        let is_restored_only = head.restored.is_some()
            && (head.rollout_state.rolled_back.is_some() || self.facts.config.spec.pin.is_some());
        sources.retain(|source| {
            !self
                .rejected_sources()
                .any(|rejected| rejected.name == source.name)
        });
        sources.truncate(if is_restored_only { 0 } else { MAX_NAMES });
        let last = self.latest().map(|last| &self.changes[last]);
        let is_return = self.has_worked()
            && !is_restored_only
            && last.is_some_and(|last| last.outcome.is_failure());
        let mut new = self.new_change(
            sources,
            if is_return {
                Outcome::Reverted
            } else {
                Outcome::Waiting
            },
        );
        let to = self.present_version();
        if from.template != to.template {
            let mut versions = workload.versions.iter();
            let earlier = versions.find(|version| version.template.digest() == from.template);
            // A template that differs only in a checksum or a generated name just brings the new
            // sources, so no fields are listed for it.
            let only_brings_sources = !new.sources.is_empty()
                && earlier.is_some_and(|version| version.template.code == workload.template.code);
            let fields = earlier
                .map(|version| version.differences.clone())
                .filter(|fields| !fields.is_empty());
            if !only_brings_sources {
                new.fields = fields.unwrap_or_else(|| vec!["pod template".to_owned()]);
            }
        }
        if self
            .latest_version()
            .is_none_or(|last| last.template != to.template)
            && from.template != to.template
        {
            // A write that only removes fields leaves no entry in managedFields, so an entry that
            // is older than the last change is ignored.
            let earliest = last.map_or(Timestamp::MIN, |last| last.time.0);
            let write = workload
                .template_write
                .as_ref()
                .filter(|write| write.at >= earliest);
            new.time = Time(whole_seconds(
                write.map_or(self.facts.inputs.now, |write| write.at),
            ));
            // The tool that has written the template need not own the sources. So a change without
            // fields names the tool that has written the sources.
            let of_sources = self
                .last_write(&new.sources)
                .filter(|_| new.fields.is_empty());
            new.by = of_sources.or(write).map(|write| write.tool.to_string());
            if !new.fields.is_empty() {
                note_change_cause(&mut new, write, &self.changes);
            }
        }
        (new.from, new.to) = (Some(from), Some(to));
        new
    }

    /// Brings the outcomes up to date, and returns the change that the state is about.
    pub fn settle(&mut self, reading: &Reading) -> Option<WorkloadChange> {
        if let Some(index) = self.position_of_current() {
            let outcome = self.outcome_of_current(self.changes[index].outcome, reading);
            let cause = reading
                .cause
                .as_deref()
                .filter(|_| reading.about == About::Current && outcome.is_failure());
            let mut to = self.present_version();
            let change = &mut self.changes[index];
            to.name = to.name.or_else(|| change.to.take()?.name);
            change.to = Some(to);
            let reason = self.facts.why_untried(change);
            explain_untried(change, outcome, || reason.to_owned());
            conclude(change, outcome, cause);
        }
        self.record_reverted_sources(reading);
        match reading.about {
            About::Current | About::Tried | About::Pods => self.current().cloned(),
            About::Rejected => self.rejected(),
            About::Lacking => self.lacking(reading),
        }
    }

    fn outcome_of_current(&self, before: Outcome, reading: &Reading) -> Outcome {
        let Facts {
            head,
            inputs,
            workload,
            ..
        } = *self.facts;
        let state = (reading.about == About::Current).then_some(reading.state);
        let was_tried = head.rollout_state.health.baked_code.as_ref()
            == Some(&workload.template.code)
            && before != Outcome::Waiting
            && !inputs.is_held;
        match (state, before) {
            (Some(WorkloadState::Halted), _) => Outcome::Halted,
            (Some(WorkloadState::Failing), _) => Outcome::Failed,
            (_, Outcome::Reverted) | (Some(WorkloadState::Waiting), Outcome::Waiting) => before,
            _ if halt::standing(head, inputs).is_some() => before,
            _ if before.is_failure() && inputs.is_held => before,
            _ if self.facts.is_baking() => Outcome::Trying,
            (_, Outcome::First | Outcome::Passed | Outcome::Untried | Outcome::Promoted) => before,
            _ if inputs.control.force_promote == Some(head.revision) && was_tried => {
                Outcome::Promoted
            }
            _ if was_tried => Outcome::Passed,
            _ => Outcome::Untried,
        }
    }

    /// Adds a change when the sources have returned to what the pods run. Such a return makes no
    /// revision, so nothing else would list it.
    fn record_reverted_sources(&mut self, reading: &Reading) {
        let is_settled = self.facts.lacking().next().is_none()
            && self.facts.head.rollout_state.rolled_back.is_none()
            && !matches!(reading.about, About::Lacking | About::Rejected);
        let mut changes = self.changes.iter();
        let last = changes.find(|change| change.outcome != Outcome::Untried);
        let is_stopped =
            |change: &&WorkloadChange| matches!(change.outcome, Outcome::Held | Outcome::TakenBack);
        if let Some(stopped) = last.filter(is_stopped).filter(|_| is_settled) {
            let mut revert = self.new_change(stopped.sources.clone(), Outcome::Reverted);
            revert.to = Some(self.present_version());
            self.changes.insert(0, revert);
        }
    }

    /// The sources whose present content was rolled back.
    fn rejected_sources(&self) -> impl Iterator<Item = ChangedSource> {
        let lacking = self.facts.lacking();
        let rejected = lacking.filter(|lacking| lacking.hold == Some(Hold::Rejected));
        rejected.map(LackingSource::as_changed)
    }

    /// The change that was rolled back. It is added if the list lacks it, which happens if the
    /// rollback came before the first `status.account`.
    fn rejected(&mut self) -> Option<WorkloadChange> {
        let rollback = self.facts.head.rollout_state.rolled_back.as_ref()?;
        let sources: Vec<_> = self.rejected_sources().take(MAX_NAMES).collect();
        let known = self
            .of_rollback(rollback)
            .or_else(|| self.of_sources(&sources));
        let index = known.or_else(|| self.add(sources))?;
        roll_back(&mut self.changes[index], rollback);
        Some(self.changes[index].clone())
    }

    /// The change that the pods lack. A held change is listed now, and a change that only waits is
    /// listed when it reaches the workload.
    fn lacking(&mut self, reading: &Reading) -> Option<WorkloadChange> {
        let lacking = self
            .facts
            .lacking()
            .filter(|lacking| lacking.hold != Some(Hold::Rejected));
        let sources: Vec<_> = lacking
            .take(MAX_NAMES)
            .map(LackingSource::as_changed)
            .collect();
        if reading.state != WorkloadState::Held {
            return (!sources.is_empty()).then(|| self.new_change(sources, Outcome::Waiting));
        }
        let known = self.of_sources(&sources);
        // The deletion of a source must not replace the cause of its failure.
        if let Some(index) = known.filter(|_| reading.advice == Some(Advice::Create)) {
            return Some(self.changes[index].clone());
        }
        let index = known.or_else(|| self.add(sources))?;
        conclude(
            &mut self.changes[index],
            Outcome::Held,
            reading.cause.as_deref(),
        );
        Some(self.changes[index].clone())
    }

    /// Adds a change of these sources, if there are any, and returns its position.
    fn add(&mut self, sources: Vec<ChangedSource>) -> Option<usize> {
        let new = (!sources.is_empty()).then(|| self.new_change(sources, Outcome::Waiting))?;
        self.changes.insert(0, new);
        Some(0)
    }
}

fn is_among(sources: &[ChangedSource], name: &str) -> bool {
    sources.iter().any(|source| source.name == name)
}
