//! Computes the published Secret that follows from an action, and which revisions to prune from the
//! history.

use quorate_crds::{
    DistributedConfigSpec, HeadMetadata, Rejection, RolledBack, SourceDigests, Span,
    head::{Bundle, Head},
};

use super::{
    delivery::{halt, rotation},
    facts::{Action, RestoreReason, RolloutInputs, Verdict, proofs, rollout_of},
    independent, pods,
    rejections::Rejections,
    releases,
    rollout::{bake, passed, records},
    sources::config_reader::reads_changes,
    verdict::{
        archive::archived_as,
        fallback, good,
        rejected::{self, Rollback},
        shared_undo,
    },
};
use crate::observed::{Log, ObservedHead, PublishedHead};

/// This many pods may report at once.
const REPORT_BURST: usize = 500;
/// Further pods report at about this rate.
const REPORTS_PER_SECOND: usize = 200;

/// What the next published Secret depends on, besides the action.
#[derive(Clone, Copy, Debug)]
pub struct NextHead<'a> {
    /// The config's spec.
    pub spec: &'a DistributedConfigSpec,
    /// The published Secret before the action. If it was lost, the last entry of the history.
    pub before: Option<&'a Head>,
    /// Whether the published Secret was lost, or never existed.
    pub is_lost: bool,
    /// The history.
    pub log: &'a Log,
    /// The highest known revision.
    pub highest: i64,
    /// The inputs that the decision was based on.
    pub inputs: &'a RolloutInputs,
}

impl NextHead<'_> {
    /// The published Secret that results from an action, or `None` if the action does not write it.
    ///
    /// `source` is the candidate or the older revision with its files, for actions that publish it.
    #[must_use]
    pub fn after(&self, action: &Action, source: Option<Head>) -> Option<Head> {
        let Self {
            spec,
            before,
            inputs,
            ..
        } = *self;
        let mut head = match action {
            Action::Publish(desired) => {
                let mut head = self.revision(desired.bundle.clone());
                head.inputs.clone_from(&desired.inputs);
                Rejections::of(&mut head.rollout_state).begin_trial(desired);
                head.changed_by.clone_from(&inputs.changed_by);
                head
            }
            Action::UpdateProvenance(desired) => Head {
                bundle: desired.bundle.clone(),
                inputs: desired.inputs.clone(),
                ..before?.clone()
            },
            Action::UpdateRollout(rollout_state) => Head {
                rollout_state: (**rollout_state).clone(),
                ..before?.clone()
            },
            Action::PublishCandidate => {
                let active = before?.rollout_state.rollout.as_ref()?;
                let (revision, candidate) = (active.proposal.revision, source?);
                let mut head = Head::next(before, revision, candidate.bundle, inputs.now);
                head.inputs.clone_from(&active.inputs);
                head.last_good = self.last_good();
                Rejections::of(&mut head.rollout_state).forget_last();
                // The last change of the config may only have been the command to promote the
                // candidate, so the author is taken from the candidate.
                head.changed_by = candidate.changed_by;
                head
            }
            Action::Restore { revision, reason } => {
                let source = source?;
                let mut head = self.revision(source.bundle);
                head.inputs = source.inputs;
                head.restored = Some(*revision);
                match (reason, before) {
                    (RestoreReason::Rejected(verdict), Some(before)) => {
                        self.record_rollback(before, &mut head, verdict);
                    }
                    // Pods run the restored revision, which may not be true of the last entry of
                    // the history. So the restored revision counts as the last good one.
                    (RestoreReason::InvalidLayers(_) | RestoreReason::HeadLost, _) => {
                        head.last_good = Some(*revision);
                    }
                    _ => {}
                }
                head
            }
            Action::NoOp(_)
            | Action::CreateCandidate(_)
            | Action::DeleteCandidate(_)
            | Action::Relist
            | Action::Block(_) => return None,
        };
        // Before the first content exists, no pod can be healthy and no gate can pass. So the first
        // content does not bake, except for a protected workload.
        let publishes_for_workload =
            matches!(action, Action::Publish(_)) && inputs.workload.is_some();
        let is_change = head.restored.is_none()
            && before.is_some_and(|before| before.hash != head.hash || publishes_for_workload);
        let is_undo = self.is_undo(action);
        if is_change && !is_undo && bake::time(&rollout_of(spec), inputs).is_some() {
            head.rollout_state.baking_since = Some(inputs.now);
        }
        let state = &mut head.rollout_state;
        let lacks_code = state.baking_since.is_some() && state.health.baked_code.is_none();
        if is_change
            || lacks_code
            || state.baking_since != before.and_then(|before| before.rollout_state.baking_since)
        {
            // A bake time that ends because the workload is scaled to zero has tried nothing, so
            // the pod spec is not recorded as baked.
            let is_tried = state.baking_since.is_some() || !inputs.wants_no_pods();
            state.health.baked_code = inputs.code().filter(|_| is_tried).cloned();
        }
        if is_change {
            state.health.standbys = state.health.next_standbys;
        }
        // If pods always delayed their reports, a config that keeps changing might never get a good
        // revision. So reports are spread out only if the revision before is good.
        if before.is_some_and(|before| before.revision != head.revision && self.is_good(before)) {
            head.report_window = report_window(spec, inputs.replicas.len());
        }
        if let Some(before) = before.filter(|_| inputs.workload.is_some()) {
            self.record_evidence(before, &mut head);
        }
        let has_no_reader = inputs.has_no_pod_for_steps() || passed::are_all_blind(inputs);
        if is_change && !is_undo && has_no_reader && !inputs.is_for_restarts() {
            head.rollout_state.health.untried = Some(head.revision);
        }
        records::update(&rollout_of(spec), before, &mut head, inputs);
        let published = before.filter(|_| !self.is_lost);
        releases::holds::record(spec, action, published, &mut head, (self.log, inputs));
        independent::record(spec, action, published, &mut head, (self.log, inputs));
        self.record_sources(action, &mut head);
        head.rollout_state.health.open_trial =
            passed::open_trial(spec, action, published, &head, self.log, inputs);
        let was_undo =
            before.is_some_and(|before| before.rollout_state.health.undo == Some(head.revision));
        head.rollout_state.health.undo = (is_undo || was_undo).then_some(head.revision);
        head.freshness = spec.freshness.clone().unwrap_or_default();
        *head.template = HeadMetadata::of(spec);
        head.lamport = inputs.lamport(before.map_or(0, |before| before.lamport));
        head.term = inputs.term_after(before.map_or(0, |before| before.term));
        Some(head)
    }

    /// Records which of the sources that others may read too a new revision has.
    fn record_sources(&self, action: &Action, head: &mut Head) {
        let (inputs, record) = (self.inputs, &mut head.rollout_state.health.sources);
        match (action, &inputs.sharing.digests) {
            (Action::Restore { revision, .. }, _) => {
                if let Some(record) = record.as_mut().filter(|of| *revision <= of.before) {
                    let edited = std::mem::take(&mut record.edited);
                    record.digests.retain(|name, _| !edited.contains(name));
                }
            }
            (Action::Publish(_) | Action::PublishCandidate, Some(digests)) => {
                if record.as_ref().is_some_and(|of| of.digests == *digests) {
                    return;
                }
                let has_had_steps = matches!(action, Action::PublishCandidate)
                    && ![inputs.control.promote, inputs.control.force_promote]
                        .contains(&Some(head.revision));
                let earlier = record.take();
                *record = Some(Box::new(SourceDigests {
                    digests: digests.clone(),
                    edited: earlier.as_ref().map_or_default(|of| of.changed(digests)),
                    before: self.before.map_or(0, |before| before.revision),
                    was_tried: has_had_steps && reads_changes(inputs),
                    alone_with: earlier
                        .and_then(|of| of.alone_with)
                        .filter(|of| of == digests),
                }));
            }
            _ => {}
        }
    }

    /// Whether an action returns to earlier content because a person has asked for that, either in
    /// this config or in a config whose files this config reads.
    fn is_undo(&self, action: &Action) -> bool {
        match (action, self.before) {
            _ if self.spec.workload.is_some() => false,
            (Action::Restore { reason, .. }, _) => reason.is_by_person(),
            (Action::Publish(desired), Some(before)) => {
                shared_undo::skips_trial(self.spec, desired, (before, self.log), self.inputs)
            }
            _ => false,
        }
    }

    /// Carries over what the next trial of a protected workload must know.
    fn record_evidence(&self, before: &Head, head: &mut Head) {
        let stall = halt::next_stall(before, head, self.inputs);
        let has_rotation_ended = rotation::has_ended(before, head, self.inputs);
        // The observation period begins when all pods have the content.
        let has_bake_ended =
            head.revision == before.revision && head.rollout_state.baking_since.is_none();
        let early = proofs::of_running_bake(before).filter(|_| has_bake_ended);
        let mut proven = head.rollout_state.proven.iter_mut();
        if let Some(proof) = proven.find(|proof| Some(&**proof) == early) {
            proof.at = self.inputs.now;
        }
        let health = &mut head.rollout_state.health;
        health.stall = stall;
        health.rotation.take_if(|_| has_rotation_ended);
    }

    fn record_rollback(&self, before: &Head, head: &mut Head, verdict: &Verdict) {
        let (rollout, inputs) = (&rollout_of(self.spec), self.inputs);
        // The rollback may have skipped revisions that are still under observation. They must not
        // count as good, so the restored revision becomes the last good one.
        head.last_good = head.restored;
        if rejected::alternative(before) == head.restored {
            return rejected::record_alternative(&mut head.rollout_state, inputs.now);
        }
        let mut others = good::choices(rollout, before, self.log, inputs).into_iter();
        let rollback = Rollback {
            rollout,
            finding: &pods::of_head(rollout, before, inputs),
            inputs,
            cause: verdict.cause,
            alternative: others.find(|other| Some(*other) != head.restored),
            has_passed: good::has_passed_trial(before, inputs),
            is_published: true,
        };
        let rolled_back = RolledBack {
            revision: before.revision,
            hash: before.hash.clone(),
            inputs: before.inputs.clone(),
            reason: verdict.reason.clone(),
            at: inputs.now,
        };
        rollback.record(&mut head.rollout_state, &rolled_back);
        good::take_back_early_proof(before, &mut head.rollout_state);
    }

    /// The next revision, with these files.
    fn revision(&self, bundle: Bundle) -> Head {
        let number = self.highest.saturating_add(1);
        let mut head = Head::next(self.before, number, bundle, self.inputs.now);
        head.last_good = self.last_good();
        head
    }

    /// The newest archived revision before the next one that is good to roll back to.
    fn last_good(&self) -> Option<i64> {
        let before = self.before?;
        if self.is_good(before) {
            archived_as(before, self.log).or(before.last_good)
        } else {
            before.last_good
        }
    }

    fn is_good(&self, head: &Head) -> bool {
        good::is_good(&rollout_of(self.spec), head, self.inputs)
    }
}

/// The seconds over which this many pods spread their reports (docs/design/scale.md). All of them
/// must arrive well before the deadline, and before the end of the bake time.
fn report_window(spec: &DistributedConfigSpec, pods: usize) -> u16 {
    let wanted = pods.saturating_sub(REPORT_BURST) / REPORTS_PER_SECOND;
    let rollout = rollout_of(spec);
    let bake_time = rollout.bake_time.map_or(u64::MAX, Span::seconds);
    let longest = rollout.progress_deadline().seconds().min(bake_time) / 4;
    u16::try_from(longest.min(wanted as u64)).unwrap_or(u16::MAX)
}

/// The revisions of the history beyond `spec.revisionHistoryLimit`.
///
/// The published, the pinned, the last good and the last passed revision are never pruned, nor are
/// revisions that pods may need to start. Without a valid published Secret, nothing is pruned.
#[must_use]
pub fn prunable_revisions(
    spec: &DistributedConfigSpec,
    observed: &ObservedHead,
    log: &Log,
) -> Vec<i64> {
    let ObservedHead::Owned(PublishedHead { head, .. }) = observed else {
        return Vec::new();
    };
    let (current, last_good, needed) = (&head.revision, &head.last_good, fallback::needed(head));
    let limit = usize::try_from(spec.revision_history_limit)
        .unwrap_or(1)
        .max(1);
    let pinned = spec.pin.as_ref().map(|pin| pin.revision);
    let unneeded = log.keys().copied().filter(|old| !needed.contains(old));
    let removable = unneeded.filter(|revision| {
        revision != current && ![*last_good, pinned, head.last_passed()].contains(&Some(*revision))
    });
    // A quota may leave no room for the published revision's own entry in the history. So that
    // revision counts even without an entry, and pruning makes room for it.
    let revisions = log.len() + usize::from(!log.contains_key(current));
    let mut removable: Vec<_> = removable.collect();
    removable.sort_by_key(|revision| !is_repetition(head, log, *revision));
    removable.truncate(revisions.saturating_sub(limit));
    removable.sort_unstable();
    removable
}

/// Whether an entry of the history is a try or a rollback that a later entry has repeated, while a
/// change is being tried again. These go first, so that tries push no earlier change out.
fn is_repetition(head: &Head, log: &Log, revision: i64) -> bool {
    let all = head.rollout_state.health.rejections.iter();
    let first_try = all.filter(|of| of.last_try.is_some()).map(Rejection::since);
    let (Some(entry), Some(since)) = (log.get(&revision), first_try.min()) else {
        return false;
    };
    let mut later = log.range(revision + 1..);
    entry.time >= since && later.any(|(_, later)| later.hash == entry.hash)
}
