//! The strategy Canary: a few pods, the canary pods, run the candidate first, in steps.
//!
//! A step chooses its canary pods among those that report ([`selection`]).
//! Pods created during a step run the published revision until the next step, unless the candidate
//! was deployed with them, or they replace a pod that has ended.
//!
//! A step is complete when the canary pods have applied the candidate, the bake time is over and
//! every gate has passed. Stale pods are not chosen. In a large cluster some pod is usually unable
//! to report, and would block the step, so silent pods are ignored after a while. A few pods must
//! not speak for many, so more than half of the canary pods must still have applied the candidate.
//! A canary pod whose node is lost gets a successor ([`Successors`]).
//!
//! A step waits while the old pods fail a gate too, and ends early if its pods are healthy while
//! the old pods fail ([`Sides`]). It does not pass while the reload hook of a canary pod fails,
//! because that application has not read the candidate.
//!
//! One more step follows if a workload has had no canary pod. This step comes
//! last for two reasons. A pause must not follow pods that the author of the steps did not choose,
//! and fifty workloads of one pod each must not all get the candidate first.

use jiff::Timestamp;
use quorate_crds::{
    ActiveRollout, Cure, Refuser, ReplicaState, RollbackCause, Rollout, RolloutMode, Step,
    Strategy, head::Head,
};

use super::{
    Evaluation, RolloutOutcome,
    selection::{self, Choice},
    steps::{self, rules_of_step},
    successors::Successors,
};
use crate::{
    decide::{
        facts::{
            Progress, RolloutInputs, Times, Turn, Verdict,
            words::{name_list, rejection_reasons, rough_duration},
        },
        pods::{self, Finding, Groups, Row, Sides, Stage, Victims},
        verdict::{
            gates::{self, Bake, GateResults},
            offers,
        },
    },
    observed::{Part, Pod, ReplicaReport, health::Lifetime},
};

/// The canary pods, by what they report about the candidate.
struct Tally<'a> {
    selected: usize,
    applied: Vec<&'a Pod>,
    rejected: Vec<&'a ReplicaReport>,
    /// Pods that did not report in time and are ignored.
    silent: Vec<&'a Pod>,
    /// How many of the pods that reject the candidate are no longer canary pods.
    former: usize,
    waiting: Vec<&'a Pod>,
    /// Whether one of the waiting pods has the files, and fails to reload them.
    has_failing_hook: bool,
}

impl Tally<'_> {
    /// The verdict when more than `allowed` pods reject the candidate.
    fn refusal(&self, allowed: usize) -> Verdict {
        let (rejected, total) = (self.rejected.len(), self.selected + self.former);
        let reasons = rejection_reasons(self.rejected.iter().copied());
        let by_check = |report: &&ReplicaReport| report.reload.refused_by == Some(Refuser::Check);
        Verdict {
            cause: if self.rejected.iter().any(by_check) {
                RollbackCause::RefusedByCanary
            } else {
                RollbackCause::Rejected
            },
            reason: format!(
                "{rejected} of {total} pods rejected it (allowed: {allowed}): {reasons}"
            ),
        }
    }

    fn has_applied(&self) -> bool {
        self.waiting.is_empty() && !self.applied.is_empty() && self.silent.len() * 2 < self.selected
    }
}

/// Counts the canary pods that a step matches.
fn tally<'a>(
    (rollout, active): (&Rollout, &ActiveRollout),
    among: &Step,
    inputs: &'a RolloutInputs,
) -> Tally<'a> {
    let mut tally = Tally {
        selected: 0,
        applied: Vec::new(),
        rejected: Vec::new(),
        silent: Vec::new(),
        former: 0,
        waiting: Vec::new(),
        has_failing_hook: false,
    };
    let timed_out = inputs.seen_since(active.since) >= Times::REPORT_TIMEOUT;
    let awaits_hooks = inputs.seen_since(active.since) < rollout.progress_deadline().seconds();
    let needs_every_hook = !inputs.defaults.tolerates_all
        && !inputs.defaults.began_earlier(active.proposal.revision)
        && !inputs.changes_only_secrets;
    let (matches, victims) = (
        among.matcher(),
        Victims::of(inputs).filter(|victims| victims.obstacle().is_some()),
    );
    for (pod, replica) in inputs
        .reporting()
        .filter(|(pod, _)| matches(&pod.placement) && pod.rights().tries)
    {
        let state = replica.refers_to(&active.proposal).then_some(replica.state);
        // A pod that has kept a value from the last rollback refuses any files until it is
        // replaced. Its refusal says nothing about this candidate, so the step waits for the pod.
        let is_stuck = state == Some(ReplicaState::Rejected)
            && replica.reload.has_hook_worked
            && victims.is_some_and(|victims| victims.has(pod));
        let rejects = state == Some(ReplicaState::Rejected) && !is_stuck;
        if rejects {
            tally.rejected.push(replica);
        }
        if !active.selects(&pod.uid, replica.created_at) || replica.is_stale() {
            tally.former += usize::from(rejects);
            continue;
        }
        tally.selected += 1;
        // The application has not read the files while its hook fails, so its bake time has not
        // begun. A new password must not wait for a hook that has never worked, and waits for one
        // in an outage only until the deadline.
        let has_lapsed = replica.reload.has_hook_worked && awaits_hooks;
        let lacks_reload = replica.reload.error.is_some() && (needs_every_hook || has_lapsed);
        match state {
            Some(ReplicaState::Applied) if lacks_reload => {
                tally.waiting.push(pod);
                tally.has_failing_hook = true;
            }
            Some(ReplicaState::Applied) => tally.applied.push(pod),
            Some(ReplicaState::Rejected) if is_stuck => tally.waiting.push(pod),
            Some(ReplicaState::Rejected) => {}
            _ if timed_out && replica.reload.revision.is_none() => tally.silent.push(pod),
            _ => tally.waiting.push(pod),
        }
    }
    // If all pods belong to Jobs, possibly none of them lives as long as a bake time, and the step
    // would never end. So a pod that has succeeded with the candidate counts as having applied it.
    let matching = || {
        inputs
            .pods
            .followers()
            .filter(|pod| matches(&pod.placement))
    };
    if matching().all(|pod| pod.health.lifetime != Lifetime::Service && pod.rights().tries) {
        for pod in matching().filter(|pod| pod.health.lifetime == Lifetime::Succeeded) {
            let report = inputs.replicas.get(&pod.uid);
            if report
                .is_some_and(|report| report.running_revision == Some(active.proposal.revision))
            {
                tally.selected += 1;
                tally.applied.push(pod);
            }
        }
    }
    tally
}

/// When the step's bake time began. Only time in which the pods could judge the candidate counts.
/// So the bake time begins after the step was resumed, after the last outage, and after the first
/// pod that has started on the candidate has become ready, unless a running pod has reloaded it.
fn bake_start(active: &ActiveRollout, groups: &Groups<'_>, inputs: &RolloutInputs) -> Timestamp {
    let recorded = inputs
        .baking_since
        .filter(|at| *at >= active.since)
        .map_or(inputs.now, |at| at.min(inputs.now));
    let outages = inputs.gates.values().filter_map(|gate| gate.shared_at);
    let have_all_started = groups.new.iter().all(|one| one.has_started_with_files());
    let canaries = groups.new.iter().map(|canary| canary.pod);
    let first_ready = canaries
        .filter(|pod| pod.part == Part::New || have_all_started)
        .filter_map(|pod| Timestamp::from_second(pod.health.start.ready?.at).ok())
        .min()
        .map(|at| at.min(inputs.now));
    outages.chain(first_ready).fold(recorded, Ord::max)
}

pub(super) fn evaluate(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    inputs: &RolloutInputs,
) -> Evaluation {
    let index = active.mode.step().unwrap_or_default();
    let Some(rules) = &rules_of_step(rollout, index) else {
        return (RolloutOutcome::Wait, Progress::default());
    };
    // The pods of earlier steps say nothing about the zone or the nodes that this step names, so
    // the pods that match this step are also counted by themselves.
    let own = tally((rollout, active), rules, inputs);
    let tally = tally((rollout, active), &Step::default(), inputs);
    let (total, accepted, rejected) = (tally.selected, tally.applied.len(), tally.rejected.len());
    let groups = Groups::of_candidate(active, inputs);
    let full_bake = steps::bake_time((rollout, head), active, inputs);
    let cure = Cure {
        revision: active.proposal.revision,
        step: index,
    };
    let is_cured = head.rollout_state.health.cure == Some(cure);
    let bake = if is_cured { 0 } else { full_bake };
    let limit = full_bake + rollout.progress_deadline().seconds();
    let remaining = limit.saturating_sub(inputs.seen_since(active.since));
    let all_applied = rules.pause.is_none() && tally.has_applied() && own.has_applied();
    let baking_since = bake_start(active, &groups, inputs);
    let steps = rollout.steps.len().max(index + 1);
    let progress = Progress {
        total,
        accepted,
        rejected,
        step: Some(index),
        steps: Some(steps),
        baking_since: all_applied.then_some(baking_since),
        recheck_after: Some(remaining.max(1)),
        ..Progress::default()
    };
    let step_name = format!("step {} of {steps}", index + 1);

    let allowed = rollout.max_rejected().at_most(total);
    if rejected > allowed {
        let verdict = tally.refusal(allowed).within(&step_name);
        return (RolloutOutcome::RollBack(verdict), progress);
    }
    // A pod that crashes on its reload never reports that it has applied the candidate. So health
    // is judged now, and not only when all pods have reported.
    let health = pods::of_candidate(
        (rollout, head),
        active,
        (bake, allowed.saturating_sub(rejected)),
        inputs,
    );
    let choice = Choice {
        head,
        proposal: &active.proposal,
        inputs,
    };
    let successors = Successors { choice, active };
    let verdict = verdict_of_health(rollout, active, &health, inputs);
    let verdict = verdict.or_else(|| successors.verdict());
    if let Some(verdict) = verdict.filter(|_| !inputs.defaults.tolerates_all) {
        return (
            RolloutOutcome::RollBack(verdict.within(&step_name)),
            progress,
        );
    }
    if inputs.control.promote == Some(active.proposal.revision) {
        return (RolloutOutcome::Accept, progress);
    }
    let step = RunningStep {
        rollout,
        active,
        inputs,
        tally,
        choice,
        sides: Sides::compare((&groups, &health), (rollout, head), inputs),
        health,
        aftermath: Victims::of(inputs).and_then(Victims::obstacle),
        index,
        bake,
        remaining,
        step_name,
    };
    if let Some((next, lost)) = successors.replace((index, rules)) {
        (RolloutOutcome::Replace(next, lost), progress)
    } else if let Some(next) = step.with_release() {
        (RolloutOutcome::Update(next), progress)
    } else if rules.pause.is_some() {
        step.wait_for_person(progress)
    } else if index == 0
        && own.selected == 0
        && step.choice.guests().is_first_pod_coming(active.since)
    {
        step.wait_for_first_pod(progress)
    } else if index == 0
        && !step.choice.has_judges(&active.mode)
        && step.choice.awaits_release(active.since)
    {
        step.wait_for_release(progress)
    } else if step.choice.awaits_turn(active) {
        step.wait_for_turn(progress)
    } else if own.selected == 0 {
        step.select_other_pods(rules, progress)
    } else if all_applied {
        step.bake(rules, baking_since, progress)
    } else {
        step.wait_for_pods(progress)
    }
}

/// A rollout that began without a health gate fails only for a pod that keeps crashing.
fn verdict_of_health(
    rollout: &Rollout,
    active: &ActiveRollout,
    health: &Finding<'_>,
    inputs: &RolloutInputs,
) -> Option<Verdict> {
    let verdict = health.blame().or_else(|| health.shared_failure())?;
    let counts = !inputs.defaults.is_inherited(active.proposal.revision)
        || (health.failed()).any(|failed| Stage::of(failed.pod) == Stage::Crashing);
    counts.then(|| health.by_gate(rollout.health_gate_name(), verdict))
}

/// A step, with what its pods report.
struct RunningStep<'a> {
    rollout: &'a Rollout,
    active: &'a ActiveRollout,
    inputs: &'a RolloutInputs,
    tally: Tally<'a>,
    choice: Choice<'a>,
    health: Finding<'a>,
    sides: Sides,
    /// Why the step must spare healthy pods: other pods have yet to recover from the last rollback.
    aftermath: Option<String>,
    index: usize,
    /// The bake time, and the time until the time-out, in seconds.
    bake: u64,
    remaining: u64,
    step_name: String,
}

impl RunningStep<'_> {
    const fn heeds_health(&self) -> bool {
        (self.inputs.defaults).heeds_health(self.active.proposal.revision)
    }

    fn counts(&self) -> String {
        let untried = if self.heeds_health() && self.health.is_untried() {
            " (untried: no pod is known to have read it)"
        } else {
            ""
        };
        format!(
            "{}: {} of {} applied{untried}",
            self.step_name,
            self.tally.applied.len(),
            self.tally.selected
        )
    }

    /// The step with the new pods of a release, and without the pods that they replace. The step's
    /// time begins anew if it has no canary pod so far.
    fn with_release(&self) -> Option<ActiveRollout> {
        let mode = self.choice.with_release(self.active)?;
        let is_first = self.tally.selected == 0 && self.choice.has_judges(&mode);
        Some(ActiveRollout {
            mode,
            since: if is_first {
                self.inputs.now
            } else {
                self.active.since
            },
            ..self.active.clone()
        })
    }

    fn wait_for_first_pod(&self, progress: Progress) -> Evaluation {
        let progress = Progress {
            message: format!(
                "{}: waiting for the first pod of the restart",
                self.step_name
            ),
            recheck_after: Some(1),
            ..progress
        };
        (RolloutOutcome::Wait, progress)
    }

    fn wait_for_release(&self, progress: Progress) -> Evaluation {
        let progress = Progress {
            message: format!(
                "{}: waiting to see whether a new version comes with it",
                self.step_name
            ),
            awaits_start: true,
            recheck_after: Some(1),
            ..progress
        };
        (RolloutOutcome::Wait, progress)
    }

    fn wait_for_turn(&self, progress: Progress) -> Evaluation {
        let sharing = &self.inputs.sharing;
        let awaited_reader = match &sharing.turn {
            Turn::After(reader) => Some(reader.clone()),
            _ => None,
        };
        let why = awaited_reader.as_ref().map_or_else(
            || "another reader may try it first".to_owned(),
            |reader| format!("{reader} tries it first"),
        );
        let progress = Progress {
            message: format!("{}: {why}", self.step_name),
            awaited_reader,
            awaits_start: true,
            recheck_after: Some(1),
            ..progress
        };
        let outcome = sharing.verdict().map(RolloutOutcome::RollBack);
        (outcome.unwrap_or(RolloutOutcome::Wait), progress)
    }

    /// Whether the pods cannot judge the candidate, for a reason that is not the candidate's fault.
    fn is_held(&self) -> bool {
        self.heeds_health() && (self.health.is_held() || self.aftermath.is_some())
    }

    /// Whether the deadline has passed. It does not apply while the pods cannot judge.
    fn is_late(&self) -> bool {
        self.remaining == 0 && !self.is_held()
    }

    /// Evaluates the gates for a bake time.
    fn gates(&self, since: Timestamp, seconds: u64) -> GateResults {
        let mut pods = self.health.witnesses(&self.tally.applied);
        pods.retain(|pod| !pod.terminating);
        let bake = Bake {
            since,
            seconds,
            pods: &pods,
        };
        let gates = gates::binding(self.rollout, self.active.proposal.revision, self.inputs);
        let mut results = bake.evaluate(&gates, self.is_late(), self.inputs);
        if self.heeds_health() {
            results.add_health(self.rollout.health_gate_name(), &self.health);
        }
        results.failure = results.failure.or_else(|| self.outage());
        results.unmet.extend(self.aftermath.clone());
        results
    }

    /// Whether the canary pods work while the other pods fail. Healthy pods are chosen first, so a
    /// few pods that are always down can be most of the others, and any candidate would look like a
    /// cure. Pods that are down therefore count only if they are at least half of all pods.
    fn is_cure(&self) -> bool {
        let earlier = self.choice.head.rollout_state.health.cure;
        let has_cured = earlier.is_some_and(|cure| cure.revision == self.active.proposal.revision);
        let down = self
            .inputs
            .following()
            .filter(|(pod, _)| !pod.ready)
            .count();
        let is_widespread =
            self.sides.old.down_for.is_none() || down * 2 >= self.inputs.following().count();
        self.sides.row == Row::Cure
            && self.sides.new_well_for >= Some(Times::GRACE)
            && (has_cured || is_widespread)
    }

    /// The verdict of an outage that the step no longer waits out. If the old pods had passed the
    /// gate, the candidate may have caused the outage, so the step waits only briefly. Otherwise
    /// the candidate may be the cure, so it stays until the deadline.
    fn outage(&self) -> Option<Verdict> {
        let mut gates = self.inputs.gates.values();
        let began_in_this_step = gates.any(|gate| gate.is_shared() && gate.old_passed_at.is_some());
        let patience = if self.remaining == 0
            && self
                .rollout
                .steps
                .get(self.index)
                .is_none_or(|step| step.pause.is_none())
        {
            0
        } else if began_in_this_step {
            Times::SHARED_OUTAGE
        } else {
            return None;
        };
        self.sides.shared_gate_failure(patience, self.inputs)
    }

    /// Handles a step without canary pods: they have ended, are stale, or none has reported yet.
    /// The step chooses other pods, because scaling down must not block a rollout.
    fn select_other_pods(&self, rules: &Step, mut progress: Progress) -> Evaluation {
        let Self {
            rollout,
            active,
            inputs,
            step_name,
            ..
        } = self;
        // Pods that the last rollback has affected are replaced whatever the candidate does. So if
        // the step had only such pods, their end does not count against the candidate.
        let had_victims = matches!((&active.mode, &inputs.victims),
            (RolloutMode::CanaryPods { pods, .. }, Some(victims))
                if pods.is_subset(&victims.pods));
        let was_shown = self.choice.has_judges(&active.mode) && !had_victims;
        let (wanted, late) = if rules.is_targeted() {
            (
                " with the step's labels, zones and nodes",
                "no pod with the step's labels, zones and nodes ran it",
            )
        } else {
            ("", "every pod that ran it ended or became stale")
        };
        if was_shown && self.remaining == 0 {
            let reason = format!("{step_name}: {late} within {}", rollout.progress_deadline());
            return (RolloutOutcome::TimeOut(reason), progress);
        }
        if self.choice.guests().is_replacement_coming(active) {
            progress.message = format!("{step_name}: waiting for a new pod that starts on it");
            progress.awaits_start = true;
            progress.recheck_after = Some(1);
            return (RolloutOutcome::Wait, progress);
        }
        let mode = self.choice.first_pods(self.chosen(), (self.index, rules));
        if was_shown && selection::awaits_successor(active, &mode, inputs) {
            progress.message = format!(
                "{step_name}: waiting for the successor of its canary pod, since the only other pod that is ready must keep serving"
            );
            return (RolloutOutcome::Wait, progress);
        }
        if mode != active.mode {
            progress.message = if was_shown {
                format!(
                    "{step_name}: choosing other canary pods: the former ones ended or are stale"
                )
            } else {
                format!("{step_name}: choosing its canary pods")
            };
            // If the candidate kills its pods, a new deadline for each choice would let it spread
            // from pod to pod. So the step's time runs on once any pod has had the candidate.
            let since = if was_shown { active.since } else { inputs.now };
            let next = ActiveRollout {
                mode,
                since,
                ..(*active).clone()
            };
            return (RolloutOutcome::Update(next), progress);
        }
        progress.is_held = self.is_held();
        let is_of_release =
            (self.choice.head.rollout_state).comes_with_release(&active.proposal.hash);
        progress.message = match &self.aftermath {
            Some(aftermath) => format!("{step_name}: {aftermath}"),
            None if is_of_release && !rules.is_targeted() => {
                format!("{step_name}: waiting for a pod of the new version")
            }
            None => format!(
                "{step_name}: no pod{wanted} reports that it follows the published Secret, so none can run it"
            ),
        };
        (RolloutOutcome::Wait, progress)
    }

    /// Waits until all canary pods applied the candidate.
    fn wait_for_pods(&self, mut progress: Progress) -> Evaluation {
        let (counts, ignored) = (self.counts(), self.tally.silent.len());
        let describe = |pod: &&Pod| match self.inputs.replicas.get(&pod.uid) {
            Some(report) if report.reload.revision.is_some() || report.reload.error.is_some() => {
                let why = report.reload.error.as_deref().unwrap_or("still reloading");
                format!("{} ({why})", pod.name)
            }
            _ => pod.name.clone(),
        };
        let waiting: Vec<_> = self.tally.waiting.iter().map(describe).collect();
        let waiting = name_list(waiting.iter().map(String::as_str));
        if self.is_late() {
            let within = self.rollout.progress_deadline();
            let waiting_for = if waiting.is_empty() {
                String::new()
            } else if self.tally.has_failing_hook {
                format!("; no reload in {waiting}")
            } else {
                format!("; no report from {waiting}")
            };
            return (
                RolloutOutcome::TimeOut(format!(
                    "{counts} within {within}; {ignored} did not report{waiting_for}"
                )),
                progress,
            );
        }
        progress.is_held = self.aftermath.is_some();
        progress.has_failing_hook = self.tally.has_failing_hook;
        let awaited = self.tally.waiting.iter().chain(&self.tally.silent);
        progress.awaited_pod = awaited.map(|pod| &pod.name).min().cloned();
        progress.message = if let Some(aftermath) = &self.aftermath {
            format!("{counts}; {aftermath}")
        } else if waiting.is_empty() {
            format!(
                "{counts}; {ignored} do not report, too many to ignore; times out in {}",
                rough_duration(self.remaining)
            )
        } else if self.tally.has_failing_hook {
            format!("{counts}; a reload hook fails, so it is waiting for {waiting}")
        } else {
            format!("{counts}; waiting for {waiting}")
        };
        let until_timeout =
            Times::REPORT_TIMEOUT.saturating_sub(self.inputs.seen_since(self.active.since));
        progress.recheck_after = Some(until_timeout.min(self.remaining).max(1));
        (RolloutOutcome::Wait, progress)
    }

    /// Waits until the bake time is over and all gates passed.
    fn bake(&self, rules: &Step, since: Timestamp, mut progress: Progress) -> Evaluation {
        let gates = self.gates(since, self.bake);
        if let Some(failure) = gates.failure {
            return (self.failed(failure), progress);
        }
        if self.aftermath.is_some() && self.sides.new_well_for >= Some(Times::GRACE) {
            let mode = self
                .choice
                .with_awaited_pods(self.active.mode.clone(), rules);
            if mode != self.active.mode {
                let next = ActiveRollout {
                    mode,
                    since: self.inputs.now,
                    ..self.active.clone()
                };
                return (RolloutOutcome::Update(next), progress);
            }
        }
        let (counts, unmet) = (self.counts(), gates.unmet.join("; "));
        progress.bake_ends_at = Some(gates.ends_at);
        progress.awaits_gate = gates.awaits_gate();
        progress.gates_due = gates.due;
        progress.recheck_after = Some(gates.recheck_after);
        let shared = self.inputs.gates.iter().find(|(_, gate)| gate.is_shared());
        if let Some((name, error)) = shared.and_then(|(name, gate)| Some((name, gate.error()?))) {
            progress.message =
                format!("{counts}, waiting for the end of an outage; gate {name}: {error}");
            (RolloutOutcome::Wait, progress)
        } else if gates.remaining > 0 && self.bake > 0 && self.is_cure() {
            let cure = Cure {
                revision: self.active.proposal.revision,
                step: self.index,
            };
            (RolloutOutcome::Cure(cure), progress)
        } else if gates.remaining > 0 {
            progress.message = format!("{counts}, baking {} more", rough_duration(gates.remaining));
            (RolloutOutcome::Wait, progress)
        } else if unmet.is_empty() {
            self.complete(progress)
        } else if self.is_late()
            && (gates.has_unready_pods
                || self.inputs.seen_since(since) >= self.bake + Times::LAST_GATE_CHECK)
        {
            let within = self.rollout.progress_deadline();
            let reason = format!(
                "{counts}, bake time over, but not all gates passed within {within}: {unmet}"
            );
            (RolloutOutcome::TimeOut(reason), progress)
        } else {
            progress.is_held = self.is_held();
            progress.message = format!("{counts}, bake time over; {unmet}");
            (RolloutOutcome::Wait, progress)
        }
    }

    /// Waits in a pause step. The canary pods run the candidate meanwhile, so the gates go on.
    fn wait_for_person(&self, mut progress: Progress) -> Evaluation {
        progress.recheck_after = None;
        let mut unmet = Vec::new();
        if !self.tally.applied.is_empty() {
            let gates = self.gates(self.active.since, u64::MAX);
            if let Some(failure) = gates.failure {
                return (self.failed(failure), progress);
            }
            progress.gates_due = gates.due;
            progress.recheck_after = Some(gates.recheck_after);
            // A person may end the pause at any time, so the gates are also evaluated as if the
            // bake time were over, by their latest results.
            unmet = self.gates(self.active.since, 0).unmet;
        }
        progress.awaits_resume =
            self.inputs.control.resume != Some((self.active.proposal.revision, self.index + 1));
        if progress.awaits_resume {
            unmet.insert(0, format!("waiting for {}", self.inputs.command("resume")));
        } else if unmet.is_empty() {
            return self.complete(progress);
        }
        progress.is_held = self.is_held();
        progress.message = format!("{}; {}", self.counts(), unmet.join("; "));
        (RolloutOutcome::Wait, progress)
    }

    fn failed(&self, verdict: Verdict) -> RolloutOutcome {
        RolloutOutcome::RollBack(verdict.within(&self.step_name))
    }

    /// Begins the next step, or accepts the candidate after the last one.
    fn complete(&self, mut progress: Progress) -> Evaluation {
        progress.message = format!("{}; the step is complete", self.counts());
        let mode = self.after_offer().or_else(|| self.next_step());
        let Some(mode) = mode else {
            // A deploy tool takes the Deployment's state as final once the config has succeeded.
            let guard = self.choice.guests().undecided_guard();
            if let Some(workload) = guard.filter(|_| self.remaining > 0) {
                progress.message = format!(
                    "{}; waiting for the release of {workload} to pass its own trial",
                    self.counts()
                );
                return (RolloutOutcome::Wait, progress);
            }
            return (RolloutOutcome::Accept, progress);
        };
        let next = ActiveRollout {
            mode,
            since: self.inputs.now,
            ..self.active.clone()
        };
        (RolloutOutcome::Update(next), progress)
    }

    /// What follows when one pod has accepted an offer: the vote, or the rest of the first step.
    fn after_offer(&self) -> Option<RolloutMode> {
        offers::running(self.choice.head, &self.active.proposal.hash)?;
        if self.rollout.strategy == Strategy::Quorum {
            return Some(RolloutMode::Vote);
        }
        let first = self.rollout.steps.first().filter(|_| self.index == 0)?;
        let mode = self.choice.extend(self.chosen(), (0, first));
        (mode != self.active.mode).then_some(mode)
    }

    /// A default step that adds no pod would show nothing new, and is skipped.
    fn next_step(&self) -> Option<RolloutMode> {
        let steps = &self.rollout.steps;
        let later = steps.iter().enumerate().skip(self.index + 1);
        let mut modes = later.map(|step| self.choice.extend(self.chosen(), step));
        let is_worthwhile = |mode: &RolloutMode| {
            !self.inputs.defaults.has_default_steps || selection::adds_pods(&self.active.mode, mode)
        };
        let may_add_step = self.index < steps.len() && self.heeds_health();
        modes.find(is_worthwhile).or_else(|| {
            selection::for_other_workloads(self.active, steps.len(), self.inputs)
                .filter(|_| may_add_step)
        })
    }

    /// The canary pods so far. Until a pod is chosen, the pods that report decide whether the step
    /// uses a list or a threshold.
    fn chosen(&self) -> RolloutMode {
        if selection::has_pods(&self.active.mode) {
            self.active.mode.clone()
        } else {
            selection::nobody(self.rollout, self.inputs)
        }
    }
}
