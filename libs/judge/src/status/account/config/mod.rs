//! Finds the state of a sidecar's config, and the other details of its status.
//!
//! 1. `changes` continues the list of changes, and `edit` names the keys and layers of a new
//!    change.
//! 2. `state` reads the decision of a run, and `readers` describes the pods.
//! 3. `uses`, `users` and `secrets` tell of other configs, and of Secrets that wait.

mod changes;
mod edit;
mod outputs;
mod readers;
mod secrets;
mod shared_origins;
mod state;
mod users;
mod uses;

use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, PinEffect, RolledBack, Strategy, WorkloadAction,
    WorkloadChange, WorkloadState as State, head::Head,
};
use quorate_resolve::{Problems, difference::ChangedKeys};

pub use self::changes::with_rollback;
use self::{changes::Changes, readers::Readers};
use super::{
    About, Advice, Builder, Detail, MAX_TEXT_BYTES, PinnedSources, Reading, Terms, Told, Wait,
    advice::{after_rollback, fitting},
    history::revision_of,
    refused_pods,
};
use crate::{
    Reason,
    decide::{
        ApplyOutcome, Desired,
        facts::{Progress, RolloutInputs, rollout_of, words::name_list},
        pods::Victims,
        rollout::passed,
        verdict::{fallback, good, offers},
    },
    observed::{Family, HeadSnapshot, SourceSnapshot},
    status::{
        ConditionSet, DeliveryInputs, Findings, Independence,
        conditions::stalled,
        count, grounds,
        health::{self, Troubles},
        pod_specs, rollbacks, truncated,
    },
};

/// The most notes about releases. Many workloads may share a config.
const MAX_RELEASE_NOTES: usize = 3;

/// The most pods that a command in a note names.
const MAX_NAMED_PODS: usize = 5;

/// What a config's layers and sources have now.
pub struct Written {
    /// Their files, or why pods cannot get any.
    pub content: Result<Desired, Problems>,
    /// The hash of the inputs, which also identifies a change without files.
    pub inputs: String,
    /// The sources.
    pub sources: SourceSnapshot,
}

impl Written {
    fn hash(&self) -> Option<&String> {
        Some(&self.content.as_ref().ok()?.hash)
    }

    fn is(&self, hash: &str, inputs: Option<&String>) -> bool {
        (self.content.as_ref()).is_ok_and(|content| content.is_known_as(hash, inputs))
    }

    /// Whether the content is not known. That happens to a pinned config, which goes on without the
    /// decision of its other clusters.
    fn is_unknown(&self) -> bool {
        self.content
            .as_ref()
            .is_err_and(|problems| problems.0.is_empty())
    }
}

/// What a run knows of a sidecar's config.
pub struct Facts<'a> {
    /// The config, as the run has read it.
    pub config: &'a DistributedConfig,
    /// The conditions that follow from the decision.
    pub conditions: &'a ConditionSet,
    /// The result of the decision.
    pub outcome: &'a ApplyOutcome,
    /// The progress of a rollout or a bake time.
    pub progress: Option<&'a Progress>,
    /// What was found of the sources.
    pub findings: &'a Findings,
    /// What the layers and sources have now.
    pub written: &'a Written,
    /// The revisions.
    pub snapshot: &'a HeadSnapshot,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
    /// Outputs and restarts.
    pub delivery: &'a DeliveryInputs,
    /// The status of the previous run.
    pub previous: Option<&'a Account>,
    /// The dependent configs.
    pub users: &'a Family,
    /// Whether a dependent config waits for the trials of this config.
    pub is_awaited: bool,
}

impl Facts<'_> {
    /// The revision that [`Self::tell`] needs compared with what was written, if that is new.
    #[must_use]
    pub fn revision_to_compare(&self) -> Option<i64> {
        Changes::continued(self).base_of_new_change()
    }

    /// Builds the status. `changed` is the result of that comparison, as far as it is known.
    #[must_use]
    pub fn tell(&self, changed: ChangedKeys) -> Told {
        let mut changes = Changes::continued(self);
        let pin = self.pin(changes.has_written());
        changes.record(changed);
        let readers = Readers::of(self);
        let troubles = self.head().map(|head| Troubles::of(head, self.inputs));
        let reading = state::read(self, &readers, troubles.as_ref(), pin.as_deref());
        let reading = outputs::explain(self, reading);
        let (change, history) = changes.settle(&reading, pin.as_deref());
        let subject = change.as_ref();
        let builder = Builder {
            config: self.config,
            conditions: self.conditions,
            previous: self.previous,
            rollback: self.head().zip(self.rollback()),
            reading: &reading,
            now: self.inputs.now,
        };
        let next = match (reading.state, reading.about, builder.rollback) {
            (State::TakenBack, About::Rejected, Some(rollback)) => {
                let next = after_rollback(self.config, subject, rollback);
                Some(match &self.findings.later_wave {
                    Some(later) => later.add_to(&next, self.config),
                    None => next,
                })
            }
            _ => (reading.advice.as_ref())
                .map(|advice| advice.next_step(&Terms::of(self.config, subject))),
        };
        let of_release = self
            .head()
            .filter(|_| self.conditions.reason != Reason::RolloutProgressing)
            .and_then(|head| pod_specs::next_step(self.config, head, self.inputs));
        let next = of_release.or(next);
        let account = Account {
            serving: outputs::serving(self, readers.len())
                .unwrap_or_else(|| readers.serving(&reading)),
            next,
            judged: (self.judged(subject)).filter(|_| reading.state == State::Stable),
            progress: self.progress(),
            desired: count(readers.len()),
            pods: readers.groups(&reading),
            notes: self.notes(&reading, &readers, &history),
            actions: actions(self, &reading),
            // The operator keeps the status of every config in memory, and most configs are at
            // rest. So a list that would only repeat the current change is left empty.
            history: if history == change.as_slice() {
                Vec::new()
            } else {
                history
            },
            pin,
            way_back: (self.head()).and_then(|head| pod_specs::way_back(self.config, head)),
            users: users::count(self).map(Box::new),
            uses: uses::files(self, &reading, &readers),
            ..builder.begin(subject)
        };
        let mut told = builder
            .finish_with_pods(account, self.head(), &self.wait(&reading, &readers))
            .with_stall(&self.config.spec, self.has_untried_change());
        if self.offered_rollback().is_some() && told.conditions.reason == Reason::RolloutProgressing
        {
            told.conditions = stalled(Reason::RolledBack, told.conditions.message);
        }
        told
    }

    /// Whether what was written is neither published, nor a candidate, nor rolled back.
    fn has_untried_change(&self) -> bool {
        let written = self.written;
        let is_proposed = (self.snapshot.active_rollout())
            .is_some_and(|active| written.is(&active.proposal.hash, active.inputs.as_ref()));
        let is_rejected =
            (self.rollback()).is_some_and(|last| written.is(&last.hash, last.inputs.as_ref()));
        !self.is_published() && !is_proposed && !is_rejected && !written.is_unknown()
    }

    /// The rollback of a change that one pod tries again after a pause. Its deploy stays failed
    /// until the change is published.
    fn offered_rollback(&self) -> Option<&RolledBack> {
        let hash = &self.snapshot.active_rollout()?.proposal.hash;
        Some(&offers::running(self.head()?, hash)?.rollback)
    }

    /// What the state waits for, if it is a wait.
    fn wait<'w>(&'w self, reading: &Reading, readers: &'w Readers<'_>) -> Wait<'w> {
        let progress = self.progress.filter(|_| reading.about == About::Tried);
        let step_began = (self.snapshot.active_rollout()).map(|active| active.since.as_second());
        let reports_end =
            (self.head()).map(|head| head.decided_at.as_second() + i64::from(head.report_window));
        let bake_ends_at = progress.and_then(|progress| progress.bake_ends_at);
        let reader = match progress {
            Some(progress) => (self.inputs.pods.followers())
                .find(|pod| progress.awaited_pod.as_ref() == Some(&pod.name)),
            None if reading.about == About::Current => readers.first_behind(),
            None => None,
        };
        let other = if let Some(reader) = progress.and_then(|of| of.awaited_reader.clone()) {
            Some(Advice::SeeOther(reader))
        } else if reading.about == About::Lacking && self.findings.awaits_other_config {
            uses::first_awaited(self).map(Advice::AwaitConfig)
        } else if progress.is_some_and(|of| of.total == 0) {
            (self.inputs.oldest_starting_pod.clone()).map(Advice::AwaitReadiness)
        } else {
            progress
                .is_some_and(|of| of.awaits_gate)
                .then_some(Advice::AskGates)
        };
        Wait {
            inputs: self.inputs,
            timer: step_began.max(reports_end).max(bake_ends_at),
            restarts: &self.delivery.delivery.restarts,
            reader,
            other,
        }
    }

    fn command(&self, verb: &str) -> String {
        Terms::of(self.config, None).command(verb)
    }

    fn head(&self) -> Option<&Head> {
        self.snapshot.head()
    }

    fn rollback(&self) -> Option<&RolledBack> {
        let standing = self
            .independence()
            .and_then(|found| found.rollback.as_ref());
        standing.or(self.head()?.rollout_state.rolled_back.as_ref())
    }

    fn independence(&self) -> Option<&Independence> {
        self.findings.independence.as_deref()
    }

    fn is_baking(&self) -> bool {
        self.snapshot.baking_since().is_some()
            && self
                .head()
                .is_some_and(|head| !head.is_pinned(&self.config.spec))
    }

    /// Whether the published files are what was written.
    fn is_published(&self) -> bool {
        (self.head()).is_some_and(|head| self.written.is(&head.hash, head.inputs.as_ref()))
    }

    /// The revision in which pods have had what was written, before it was rolled back.
    fn withdrawn_revision(&self) -> Option<i64> {
        let written = self.written;
        let rejected =
            (self.rollback()).filter(|last| written.is(&last.hash, last.inputs.as_ref()));
        let last_change = self
            .snapshot
            .log
            .iter()
            .rfind(|(_, entry)| entry.restored.is_none());
        let undone =
            last_change.filter(|(_, entry)| written.is(&entry.hash, entry.inputs.as_ref()));
        (rejected.map(|last| last.revision)).or(undone.map(|(revision, _)| *revision))
    }

    fn pin(&self, is_listed: bool) -> Option<Box<PinEffect>> {
        self.config.spec.pin.as_ref()?;
        if self.written.is_unknown() {
            return self.previous?.pin.clone();
        }
        let stuck = self.independence().and_then(Independence::behind_pin);
        let sources = PinnedSources {
            digest: stuck
                .as_ref()
                .or(self.written.hash())
                .unwrap_or(&self.written.inputs),
            predate_pin: is_listed || self.withdrawn_revision().is_some(),
            are_only_rendered_anew: self.snapshot.has_old_rules()
                && self.snapshot.is_described_by(self.config, |_| true),
            are_published: self.is_published(),
        };
        sources.effect(self.config, self.previous)
    }

    fn progress(&self) -> Option<String> {
        // The run that publishes a candidate still has the candidate's progress, which is outdated
        // by then. So progress is shown only by a run that changes nothing.
        let progress = self
            .progress
            .filter(|_| matches!(self.outcome, ApplyOutcome::NoOp(_)));
        let message = progress.map(|progress| truncated(&progress.message, MAX_TEXT_BYTES));
        match self.snapshot.active_rollout() {
            Some(_) => message,
            None => self
                .is_baking()
                .then(|| message.unwrap_or_else(|| "baking".into())),
        }
    }

    fn judged(&self, change: Option<&WorkloadChange>) -> Option<String> {
        let is_return = change.is_some_and(|change| change.outcome == ChangeOutcome::Reverted);
        let (head, rollout) = (
            self.head().filter(|_| !is_return)?,
            rollout_of(&self.config.spec),
        );
        health::untried(&rollout, head, self.inputs)
            .or_else(|| grounds::line(self.config, head, self.inputs))
    }

    /// Whether a vote, a canary or a gate has judged the published revision.
    fn was_tried(&self, head: &Head) -> bool {
        let rollout = rollout_of(&self.config.spec);
        passed::has_trial(&rollout)
            && !self.inputs.defaults.was_immediate(head.revision)
            && health::untried(&rollout, head, self.inputs).is_none()
    }

    /// Why [`Self::was_tried`] is false.
    fn why_untried(&self, head: &Head) -> String {
        let rollout = rollout_of(&self.config.spec);
        let reason = if passed::had_no_pod(head) {
            "no pod could read it at that time"
        } else if !passed::has_trial(&rollout) {
            "the strategy Immediate gives each change to all pods at once"
        } else if self.inputs.defaults.was_immediate(head.revision) {
            "it was published at once"
        } else {
            "no pod is known to have read it"
        };
        reason.to_owned()
    }

    /// Says so if the pods have the files of another cluster's layers.
    fn other_cluster(&self) -> Option<String> {
        let cluster = self.findings.decided_by.as_ref()?;
        self.is_published().then(|| {
            format!(
                "the files come from cluster {cluster}, which has made the last change, and not \
                 from this cluster's layers; values that differ between clusters belong in a \
                 second config"
            )
        })
    }

    /// Names the pods that have the current files, but needed older ones in order to start.
    fn reloaded_pods(&self) -> Option<String> {
        let pods = fallback::reloaded(self.head()?, self.inputs);
        let names = name_list(pods.map(|pod| pod.name.as_str()));
        (!names.is_empty()).then(|| {
            format!(
                "these pods could not start on the current files, and have got them after a start \
                 on older ones: {names}"
            )
        })
    }

    /// Gives the command for the pods that a rollback has not healed. The operator may lack the
    /// right to evict them, and a disruption budget may forbid it.
    fn deletion_of_victims(&self) -> Option<String> {
        let broken = Victims::of(self.inputs)?.beyond_recovery();
        let replaceable = broken.filter(|pod| !pod.health.workload.is_empty());
        let names: Vec<_> = (replaceable.take(MAX_NAMED_PODS))
            .map(|pod| pod.name.as_str())
            .collect();
        let namespace = self.config.metadata.namespace.as_deref()?;
        (!names.is_empty()).then(|| {
            format!(
                "if pods stay broken, replace them with `kubectl delete pod {} -n {namespace}`",
                names.join(" ")
            )
        })
    }

    fn notes(
        &self,
        reading: &Reading,
        readers: &Readers<'_>,
        changes: &[WorkloadChange],
    ) -> Vec<String> {
        let spec = &self.config.spec;
        let is_lacking = |last: &&WorkloadChange| {
            reading.about != About::Lacking
                && !self.is_published()
                && !self
                    .independence()
                    .is_some_and(Independence::lacks_only_values)
                && revision_of(last).is_none()
        };
        let lacking = changes.first().filter(is_lacking).map(|last| {
            let problems = self.written.content.as_ref().err();
            let reason = problems.map(|problems| format!(": {problems}"));
            format!(
                "the pods lack {}{}",
                last.subject(),
                reason.unwrap_or_default()
            )
        });
        let is_about_pin = matches!(
            reading.advice,
            Some(Advice::Unpin | Advice::CorrectAndUnpin)
        );
        let is_paused_at_rest = self.inputs.control.paused
            && rollout_of(spec).strategy != Strategy::Immediate
            && self.snapshot.active_rollout().is_none();
        let all = [
            self.head().and_then(crate::status::returns::note),
            lacking,
            (spec.pin.is_some() && !is_about_pin).then(|| {
                let unpin = self.command("unpin");
                format!("a pin keeps later changes from the pods until {unpin}")
            }),
            (spec.suspend && reading.advice != Some(Advice::Unsuspend))
                .then(|| "`spec.suspend` keeps later changes from the pods".to_owned()),
            is_paused_at_rest
                .then(|| format!("rollouts are paused until {}", self.command("resume"))),
            self.deletion_of_victims(),
            self.other_cluster(),
            self.findings.failure_elsewhere.clone(),
            readers.without_access().filter(|note| {
                reading.advice != Some(Advice::GrantAccess) && reading.cause.as_ref() != Some(note)
            }),
            refused_pods::note(self.config, self.inputs, reading),
            readers.strangers(),
            secrets::waiting(self, reading, changes.first()),
            (self.head()).and_then(|head| rollbacks::undone_values(head, &self.command("retry"))),
            self.reloaded_pods(),
            uses::awaited(self),
            users::trial(self, reading.state == State::Failing),
        ];
        let shown = self.rollback().filter(|_| reading.about == About::Rejected);
        let of_values = self
            .independence()
            .zip(self.head())
            .map(|(found, head)| found.notes(head, shown.map(|last| last.revision)));
        let is_withheld = !self.is_published() && reading.about != About::Rejected;
        let of_releases = (self.head())
            .map(|head| pod_specs::notes(self.config, head, (self.inputs, is_withheld)));
        all.into_iter()
            .flatten()
            .chain(of_releases.into_iter().flatten().take(MAX_RELEASE_NOTES))
            .chain(of_values.into_iter().flatten())
            .map(|note| truncated(&note, MAX_TEXT_BYTES))
            .collect()
    }
}

/// The commands that have an effect on what the state is about.
fn actions(facts: &Facts<'_>, reading: &Reading) -> Vec<WorkloadAction> {
    let spec = &facts.config.spec;
    if spec.pin.is_some() {
        return vec![WorkloadAction::Unpin];
    }
    let Some(head) = facts.head().filter(|_| !spec.suspend) else {
        return Vec::new();
    };
    let is_tried = facts.snapshot.is_active();
    let is_undone = facts
        .independence()
        .is_some_and(Independence::has_rejected_edit);
    let can_retry = reading.about == About::Rejected
        || matches!(
            reading.advice,
            Some(Advice::CorrectOrRetry | Advice::MendJobs)
        )
        || (is_tried && facts.progress.is_some_and(|of| of.awaited_reader.is_some()));
    let can_undo = matches!(reading.about, About::Current | About::Pods)
        && good::before_last_change(head, &facts.snapshot.log).is_some();
    fitting(&[
        (WorkloadAction::Allow, facts.findings.denied.is_some()),
        (WorkloadAction::Retry, can_retry),
        (
            WorkloadAction::Promote,
            is_tried || facts.is_awaited && passed::is_open(head),
        ),
        (WorkloadAction::Undo, (is_tried && !is_undone) || can_undo),
    ])
}
