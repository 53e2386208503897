//! A config with the default steps as one of the readers of its ConfigMaps and shared files.

use std::collections::{BTreeMap, BTreeSet};

use kube_core::ResourceExt;
use quorate_crds::{
    Digests, DistributedConfig, Rejection, ReturnReason, RollbackCause, RolledBack, SourceDigests,
    head::Head,
};
use quorate_resolve::{
    SourceKind, SourceRef,
    inputs::{Input, edit_by_object},
};

use super::{
    Hold,
    pace::outcome_of,
    turns::{Others, SharedChange},
};
use crate::{
    decide::{
        facts::{Desired, RestartOutcome, RolloutInputs, Times, Turn, rollout_of, shared_digest},
        pods::{
            self, Stage, Victims,
            stage::{down_for, running_for},
        },
        verdict::good::good_revisions,
    },
    observed::{
        Log, Pod, SourceSnapshot,
        peers::{Outcome, Peer, Reader, Risk, Stance},
    },
};

/// The most objects of a config that takes turns. Each pod gets their digests with each write.
const MAX_OBJECTS: usize = 32;

/// What a config reads that others may read too.
pub struct SharedReads {
    /// The digest of each object of its edit, including its own spec.
    pub digests: Digests,
    /// Its ConfigMaps, and the configs whose files it reads, without any outcome.
    pub stances: Vec<Stance>,
}

impl SharedReads {
    /// Returns `None` if the config takes no turns.
    #[must_use]
    pub fn of(config: &DistributedConfig, sources: &SourceSnapshot) -> Option<Self> {
        if !config.spec.has_default_steps() || config.spec.agreement.is_some() {
            return None;
        }
        let mut reads = BTreeMap::<SourceRef, Option<BTreeSet<String>>>::new();
        for input in Input::all(config).iter().filter(|of| of.belongs_to_edit()) {
            for object in input.objects(&sources.content) {
                let keys = reads
                    .entry(object.clone())
                    .or_insert_with(|| Some(BTreeSet::new()));
                match (keys.as_mut(), input.key()) {
                    (Some(keys), Some(key)) => drop(keys.insert(key.to_owned())),
                    _ => *keys = None,
                }
            }
        }
        reads.first_key_value()?;
        // A shared file may have a password, which nobody must be able to guess from its digest.
        let salt_of = |object: &SourceRef| {
            (sources.publications.get(object)).map_or("", |published| published.uid.as_str())
        };
        let digests = edit_by_object(config, &sources.content, salt_of).into_iter();
        let digests: Digests = digests
            .map(|(of, digest)| (of.to_string(), digest))
            .collect();
        let stance = |(source, only_keys): (SourceRef, _)| Stance {
            version: version_of(&source, sources),
            source,
            only_keys,
            outcome: Outcome::Untried,
            is_affected: false,
            withheld_keys: BTreeSet::new(),
        };
        let stances = reads.into_iter().map(stance).collect();
        (digests.len() <= MAX_OBJECTS).then_some(Self { digests, stances })
    }
}

fn version_of(source: &SourceRef, sources: &SourceSnapshot) -> String {
    if source.kind != SourceKind::DistributedConfig {
        return sources.content_version(source);
    }
    let files = (sources.content.shared.keys()).filter(|file| file.config == *source);
    files
        .filter_map(|file| shared_digest(sources, file))
        .collect()
}

/// Whether the applications of a config would read a change, so that their trial says something.
#[must_use]
pub fn reads_changes(inputs: &RolloutInputs) -> bool {
    let mut pods = inputs.following();
    pods.any(|(pod, report)| pod.ready && pod.health.is_told && report.reload.error.is_none())
}

/// A config during one run.
pub struct ConfigReader<'a> {
    /// The config.
    pub config: &'a DistributedConfig,
    /// What it reads.
    pub reads: &'a SharedReads,
    /// The published revision.
    pub head: &'a Head,
    /// The history.
    pub log: &'a Log,
    /// The content of all sources, if they have any.
    pub written: Option<&'a Desired>,
    /// The rollback that keeps their edit from the pods, if other values have passed it.
    pub passed_rollback: Option<&'a RolledBack>,
    /// Whether a Secret has a new value that was not written with that edit, and goes before it.
    pub has_own_values: bool,
    /// The pods.
    pub inputs: &'a RolloutInputs,
}

impl ConfigReader<'_> {
    fn record(&self) -> Option<&SourceDigests> {
        self.head.rollout_state.health.sources.as_deref()
    }

    fn is_published(&self) -> bool {
        let head = self.head;
        (self.written).is_some_and(|written| written.is_known_as(&head.hash, head.inputs.as_ref()))
    }

    /// The objects whose changes the published files lack.
    #[must_use]
    pub fn lacking(&self) -> BTreeSet<String> {
        let record = self.record().filter(|_| !self.is_published());
        record.map_or_default(|record| record.changed(&self.reads.digests))
    }

    /// The objects whose changes have come with the published files, and are still the newest.
    fn edited(&self) -> BTreeSet<String> {
        (self.record()).map_or_default(|of| &of.edited - &of.changed(&self.reads.digests))
    }

    /// Whether any pod would try a change, by a reload or a restart.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        !self.inputs.has_no_pod_for_steps() || self.inputs.is_for_restarts()
    }

    fn pods(&self) -> impl Iterator<Item = &Pod> {
        let fixed = self.inputs.pods.staying_fixed().map(|row| &row.pod);
        self.inputs.pods.staying_followers().chain(fixed)
    }

    /// The rejection that keeps the edit from the pods.
    #[must_use]
    pub fn rejection(&self) -> Option<&Rejection> {
        let state = &self.head.rollout_state;
        let is_of_edit = |last: &&RolledBack| {
            (self.written).is_some_and(|of| of.is_known_as(&last.hash, last.inputs.as_ref()))
        };
        let rollback = (self.passed_rollback).or(state.rolled_back.as_ref().filter(is_of_edit))?;
        state.rejection_of(rollback).filter(|of| of.stands())
    }

    /// What the config says about the objects whose changes its published files lack.
    fn outcome_of_pending(&self, changed: usize) -> Outcome {
        let (spec, state) = (&self.config.spec, &self.head.rollout_state);
        let Some(written) = self.written.filter(|_| spec.pin.is_none() && !spec.suspend) else {
            return Outcome::Untried;
        };
        if let Some(rejection) = self.rejection() {
            // It can begin as soon as the failure elsewhere is gone.
            if rejection.cause == RollbackCause::Elsewhere {
                return Outcome::Lacking;
            }
            let mut contents = state.health.releases.values().flat_map(|of| &of.content);
            let has_other_cause = rejection.parts.len() > 1
                || contents.any(|content| content.hash == rejection.rollback.hash);
            return if has_other_cause {
                Outcome::Untried
            } else {
                outcome_of(rejection, changed)
            };
        }
        let active = (state.rollout.as_ref())
            .filter(|active| written.is_known_as(&active.proposal.hash, active.inputs.as_ref()));
        let Some(active) = active else {
            return Outcome::Lacking;
        };
        let mut canaries = (self.inputs.following())
            .filter(|(pod, report)| active.selects(&pod.uid, report.created_at))
            .peekable();
        if canaries.peek().is_none() {
            Outcome::Lacking
        } else if !canaries.any(|(pod, _)| pod.health.is_told) {
            Outcome::Untried
        } else if active.mode.step() > Some(0) {
            Outcome::Passed
        } else {
            Outcome::Baking
        }
    }

    /// The same about those that have come with the published files.
    fn outcome_of_published(&self) -> Outcome {
        let (state, inputs) = (&self.head.rollout_state, self.inputs);
        let is_forced = inputs.control.force_promote == Some(self.head.revision);
        let has_restarted =
            inputs.is_for_restarts() && inputs.restarts == RestartOutcome::Succeeded && !is_forced;
        if state.blamed.is_some() {
            Outcome::Untried
        } else if self.record().is_some_and(|record| record.was_tried) {
            Outcome::Passed
        } else if state.baking_since.is_some() {
            Outcome::Baking
        } else if has_restarted {
            Outcome::Passed
        } else {
            Outcome::Untried
        }
    }

    /// The config as the other readers see it.
    #[must_use]
    pub fn peer(&self) -> Peer {
        let (spec, inputs) = (&self.config.spec, self.inputs);
        let (lacking, edited) = (self.lacking(), self.edited());
        let with_outcome = |stance: &Stance| {
            let name = stance.source.to_string();
            let outcome = if lacking.contains(&name) {
                Some(self.outcome_of_pending(lacking.len()))
            } else {
                edited.contains(&name).then(|| self.outcome_of_published())
            };
            Stance {
                outcome: outcome.unwrap_or(Outcome::Untried),
                is_affected: lacking.contains(&name),
                ..stance.clone()
            }
        };
        let ready = self.pods().filter(|pod| pod.ready).count();
        let is_stopped = self.has_own_values
            || spec.suspend
            || spec.pin.is_some()
            || inputs.control.paused
            || Victims::of(inputs).and_then(Victims::obstacle).is_some();
        Peer {
            can_try: !is_stopped
                && (reads_changes(inputs) || (inputs.is_for_restarts() && ready > 0)),
            risk: if ready > 1 {
                Risk::OnePod
            } else {
                Risk::Outage
            },
            is_blind: rollout_of(spec).own_gates().next().is_none()
                && self.pods().all(|pod| pod.health.probes.recovery == 0),
            sources: self.reads.stances.iter().map(with_outcome).collect(),
            ..Peer::unknown(Reader {
                name: self.config.name_any(),
                kind: None,
            })
        }
    }

    /// Whether the change may be what the failing pods need.
    fn is_in_trouble(&self) -> bool {
        let starts = pods::starts(&rollout_of(&self.config.spec), self.head, self.inputs);
        let fails = |pod: &&Pod| match Stage::of(pod) {
            Stage::Starting => running_for(pod) >= starts.expected(pod),
            Stage::Unready => down_for(pod) >= Times::GRACE,
            stage => matches!(stage, Stage::Crashing | Stage::Uncreatable),
        };
        let failing = self.pods().filter(fails).count();
        (failing > 0 && failing * 2 >= self.pods().count())
            || (self.inputs.gates.values()).any(|gate| gate.old_failing_for().is_some())
    }

    /// Whether the sources have content again that was good here, and has not been rolled back
    /// since.
    fn returns_to_good_content(&self, desired: &Desired) -> bool {
        let (head, log) = (self.head, self.log);
        let mut good = (head.last_good.into_iter()).flat_map(|newest| good_revisions(newest, log));
        let is_same = |revision| log.get(&revision).is_some_and(|of| of.hash == desired.hash);
        let newest = log.iter().rfind(|(_, entry)| entry.hash == desired.hash);
        let mut successor = newest
            .into_iter()
            .filter_map(|(own, _)| log.range(own + 1..).next());
        good.any(is_same) && successor.all(|(_, entry)| entry.restored.is_none())
    }

    /// Whether an outage, a pause or the failure of the old content has brought the change back.
    /// That it now comes with other sources does not undo a failure elsewhere.
    fn is_tried_again(&self, desired: &Desired) -> bool {
        let trial = (self.head.rollout_state.rejected(&desired.hash)).and_then(Rejection::trial);
        trial.is_some_and(|trial| trial.reason != ReturnReason::Changed)
    }

    /// Whether no pod is there to judge the published edit, so that the other readers do.
    fn follows_verdict(&self) -> bool {
        !self.has_pods()
            && self.record().is_some_and(|record| !record.was_tried)
            && self.inputs.seconds_since(self.head.decided_at) < Times::SHARED_VERDICT
    }

    /// Whether the desired content has the edit of the sources, and not only new values.
    #[must_use]
    pub const fn has_edit(desired: &Desired) -> bool {
        !desired.is_rotation && !desired.changes_only_secrets
    }

    /// The turn of the desired content. `others_of` gives the other readers of a source, and
    /// `lead_time` says for how many seconds this operator has led.
    pub fn turn(
        &self,
        desired: &Desired,
        lead_time: i64,
        others_of: impl Fn(&SourceRef) -> Others,
    ) -> Turn {
        let (state, inputs) = (&self.head.rollout_state, self.inputs);
        let names = if !self.is_published() {
            self.lacking()
        } else if self.follows_verdict() {
            self.edited()
        } else {
            BTreeSet::new()
        };
        let is_alone = (self.record())
            .is_some_and(|record| record.alone_with.as_ref() == Some(&self.reads.digests));
        let is_exempt = || {
            is_alone
                || (!self.is_published() && !Self::has_edit(desired))
                || self.is_tried_again(desired)
                || state.comes_with_deploy(&desired.hash)
                || self.is_in_trouble()
                || (!self.is_published() && self.returns_to_good_content(desired))
        };
        if names.is_empty() || is_exempt() {
            return Turn::Free;
        }
        let active = (state.rollout.as_ref()).filter(|active| active.proposal.hash == desired.hash);
        let waited = active.map_or(0, |active| inputs.seconds_since(active.since));
        let own = self.peer();
        let changed = (own.sources.iter()).filter(|of| names.contains(&of.source.to_string()));
        let holds = changed.filter_map(|stance| {
            let change = SharedChange {
                source: &stance.source,
                version: &stance.version,
                keys: stance.only_keys.as_ref(),
                age: if self.rejection().is_some() {
                    lead_time
                } else {
                    lead_time.min(waited.cast_signed())
                },
                is_overdue: waited >= Times::TURN || inputs.sharing.has_other_trial,
            };
            change.hold(&own, &others_of(&stance.source))
        });
        match holds.max_by_key(Hold::is_lasting) {
            Some(Hold::RejectedBy(reader)) => Turn::Failed(reader),
            Some(Hold::Pioneer(Some(reader))) => Turn::After(reader),
            Some(_) => Turn::Unknown,
            None => Turn::Free,
        }
    }
}
