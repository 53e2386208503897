//! `spec.rollout.bakeTime`: observes a published revision, with every strategy, and restores the
//! last good content if it fails (docs/adr/054-bake-after-publication.md).

use jiff::Timestamp;
use quorate_crds::{RollbackCause, Rollout, RolloutState, Span, Strategy, head::Head};

use crate::{
    decide::{
        delivery::{halt, stamp},
        facts::{
            Action, BlockReason, Decision, DecisionInput, Desired, Kept, NoOpReason, Progress,
            RolloutInputs, Rule, Stay, Times, Verdict, words::rough_duration,
        },
        pods::{self, Exposure, Row, Sides, Stage},
        verdict::{
            Case, comparisons,
            gates::{self, Bake, GateResults},
            returns,
        },
    },
    observed::{Availability, ObservedWorkload, PublishedHead},
};

/// How long a bake time is, as far as can be told now.
struct Length {
    /// The seconds from the publication to its end.
    seconds: u64,
    /// What the bake time waits for, unless its end is fixed.
    waits: Option<String>,
}

/// How long a published revision bakes. If all pods have fixed content, the steps of a Canary have
/// no pod to watch, so the revision bakes after the restarts instead.
#[must_use]
pub fn time(rollout: &Rollout, inputs: &RolloutInputs) -> Option<Span> {
    let of_steps = rollout.steps.iter().filter_map(|step| step.bake_time).max();
    let is_due = inputs.is_for_restarts() && rollout.strategy == Strategy::Canary;
    let at_least = is_due.then_some(of_steps.unwrap_or(Span::of_seconds(1)));
    rollout.bake_time.or(at_least)
}

/// Decides on a published revision in its bake time. Returns `None` if the revision does not bake,
/// or if new content replaces it at once. A new candidate waits for the end of the bake time,
/// because gates could not tell its faults from those of the published revision.
#[must_use]
pub fn decide(context: &DecisionInput<'_>, published: &PublishedHead) -> Option<Decision> {
    let since = published.head.rollout_state.baking_since?;
    let case = Case::new(context, &published.head);
    let (head, inputs, rollout) = (case.head, case.inputs, &*case.rollout);
    // Desired content that was rolled back is not going to be published. It does not count as a
    // successor, or the bake time would never end.
    let is_held = |desired: &Desired| {
        head.rollout_state
            .rolled_back
            .as_ref()
            .is_some_and(|rollback| {
                desired.is_known_as(&rollback.hash, rollback.inputs.as_ref())
                    && inputs.control.retry != Some(rollback.revision)
            })
    };
    let has_successor = match context.desired {
        Ok(desired) if is_held(desired) => false,
        Ok(desired) if !desired.is_known_as(&head.hash, head.inputs.as_ref()) => true,
        Ok(desired) if !desired.is_explained_by(published) => {
            return Some(Action::UpdateProvenance(desired.clone()).by(Rule::ProvenanceChanged));
        }
        _ => false,
    };
    let is_undone = (context.desired.iter()).any(|desired| case.skips_trial(desired));
    // The new pods of a release may be unable to start without the content that came with the
    // release, so that content does not wait for the bake time.
    let is_awaited =
        (context.desired.iter()).any(|new| head.rollout_state.comes_with_deploy(&new.hash));
    // Only a bake time that the user has asked for delays a change that needs no candidate.
    let needs_no_candidate = rollout.strategy == Strategy::Immediate
        || (inputs.has_no_pod_for_steps() && rollout.bake_time.is_none());
    if has_successor && (needs_no_candidate || is_undone || is_awaited) {
        return None;
    }
    let is_promoted = inputs.control.force_promote == Some(head.revision);
    // A workload that is scaled to zero has no pod to try the revision. The bake time then ends
    // without a record of a successful start, and the revision is judged when a pod runs it.
    let has_no_pods = inputs.wants_no_pods();
    let is_halted = halt::standing(head, inputs).is_some();
    let is_untried = inputs.is_held || inputs.stays_aside() || (has_no_pods && !is_halted);
    let Some(time) = time(rollout, inputs).filter(|_| !is_promoted && !is_untried) else {
        return Some(set_start(head, None).by(Rule::BakeSkipped));
    };
    if since.as_second() > inputs.now.as_second() + Times::CLOCK_SKEW {
        return Some(set_start(head, Some(inputs.now)).by(Rule::ClockSetBack));
    }
    let mut readers = pods::readers(head, inputs);
    let started = pods::started(head, inputs).into_iter();
    readers.extend(started.filter(|exposure| Stage::of(exposure.pod).is_witness()));
    let time = Span::of_seconds(pods::bake_time_of_head(head, Some(time), &readers, inputs));
    let finding = case.finding();
    let witnesses = finding.witnesses(&readers.iter().map(|reader| reader.pod).collect::<Vec<_>>());
    let Length { seconds, waits } = match &inputs.workload {
        Some(workload) => of_workload(&case, workload, since, time),
        None => Length {
            seconds: seconds_of_restarts(since, inputs) + time.seconds(),
            waits: (inputs.last_restart_age == Some(0))
                .then(|| "the bake time begins when all workloads have restarted".to_owned()),
        },
    };
    let bake = Bake {
        since,
        seconds,
        pods: &witnesses,
    };
    let is_late = inputs.seen_since(since) >= seconds + rollout.progress_deadline().seconds();
    let binding = gates::binding(rollout, head.revision, inputs);
    let mut gates = bake.evaluate(&binding, is_late, inputs);
    // The logs take longest to tell, and must not replace the cause of a halt.
    if is_halted && gates.have_only_logs_failed {
        gates.failure = case.verdict_of_failed_release();
    }
    // Gates ask the old pods while the first new pod is awaited. If no new pod ever runs, they
    // would ask forever, so they stop at the deadline.
    let is_pod_expected = inputs.seen_since(since) < rollout.progress_deadline().seconds();
    if inputs.workload.is_some() && readers.is_empty() && !is_pod_expected && !is_halted {
        gates.due.clear();
    }
    let mut excused = None;
    if inputs.defaults.heeds_health(head.revision) {
        let of_others = gates.failure.clone();
        gates.add_health(rollout.health_gate_name(), &finding);
        let is_of_health = |verdict: &Verdict| verdict.cause != RollbackCause::Gate;
        if returns::excuses(head, &finding, inputs)
            && gates.failure.as_ref().is_some_and(is_of_health)
        {
            excused = std::mem::replace(&mut gates.failure, of_others);
            gates.has_unready_pods = false;
        }
    }
    let excused = excused.map(|verdict| Kept::in_spite_of(verdict, Stay::OldContentFails));
    let kept = excused
        .or_else(|| lack_of_pods(&case, since, time))
        .or_else(|| comparisons::unexplained_failure(&case));
    let verdict = case.verdict_while_baking(&bake, &gates);
    let remedy = verdict.map(|verdict| case.act_on(verdict));
    let decision = match remedy.or(kept.map(|kept| Action::Block(BlockReason::Kept(kept)))) {
        // The revision has failed and nothing is restored, so only the newer content can help, and
        // it need not wait. The bake time stays open, so the revision never counts as good.
        Some(Action::Block(_)) if has_successor => return None,
        Some(action) => action.by(Rule::BakeFails),
        None if gates.remaining > 0 || !gates.unmet.is_empty() => {
            Action::NoOp(NoOpReason::Progressing).by(Rule::Baking)
        }
        None => set_start(head, None)
            .if_relisted(inputs)
            .by(Rule::BakePassed),
    };
    Some(Decision {
        progress: Some(Progress {
            bake_ends_at: waits.is_none().then_some(gates.ends_at),
            ..progress(gates, waits, has_successor)
        }),
        problems: context.desired.as_ref().err().cloned(),
        ..decision
    })
}

/// The bake time of a protected workload ends when the first new pod has been ready for `time`, and
/// the workload has replaced the other pods that it can.
fn of_workload(
    case: &Case<'_>,
    workload: &ObservedWorkload,
    since: Timestamp,
    time: Span,
) -> Length {
    let (head, inputs, name) = (case.head, case.inputs, &workload.reference);
    let (passed, tried) = (
        inputs.seen_since(since),
        pods::working_times(head, inputs).max(),
    );
    let end = (passed + time.seconds()).saturating_sub(tried.unwrap_or_default());
    let sides = Sides::of(&case.rollout, head, inputs);
    let is_outage =
        sides.row == Row::Outage && sides.old_failing_for.is_some() && !sides.old.had_failed;
    let waits = match tried {
        None if workload.state.availability == Availability::Paused => {
            Some(format!("{name} replaces no pod until a person does"))
        }
        _ if is_outage => Some(format!(
            "the old pods of {name} fail too, so the trial waits until they are healthy"
        )),
        None => Some(format!(
            "waiting for a pod of {name} to become ready with it"
        )),
        Some(_) if let Some(gate) = &sides.owed_gate => Some(format!(
            "waiting for the new pods to pass gate {gate}, which they have failed before"
        )),
        Some(_) if end > passed || stamp::has_settled(&case.rollout, head, inputs) => None,
        Some(_) => Some(format!("waiting for {name} to replace its other pods")),
    };
    Length {
        seconds: if waits.is_some() {
            end.max(passed + 1)
        } else {
            end
        },
        waits,
    }
}

/// Reports that no pod of a protected workload has run the revision by the deadline. The content is
/// not to blame for that, so it stays, and is judged when a pod runs it.
fn lack_of_pods(case: &Case<'_>, since: Timestamp, time: Span) -> Option<Kept> {
    let (inputs, deadline) = (case.inputs, case.rollout.progress_deadline());
    let workload = inputs.workload.as_ref()?;
    let waits_for_person =
        inputs.control.paused || workload.state.availability == Availability::Paused;
    let has_run = |exposure: &Exposure<'_>| {
        !matches!(
            Stage::of(exposure.pod),
            Stage::Unscheduled | Stage::Lost | Stage::Preparing
        )
    };
    let is_late = inputs.seen_since(since) >= time.seconds() + deadline.seconds();
    let has_pod = pods::started(case.head, inputs).iter().any(has_run);
    (is_late && !waits_for_person && !has_pod).then(|| Kept {
        failure: format!("no new pod has started within {deadline}"),
        cause: None,
        stay: Stay::NoPodStarted,
    })
}

/// How long the restarts have taken so far. Gates watch the restarts too, and the bake time follows
/// them.
fn seconds_of_restarts(since: Timestamp, inputs: &RolloutInputs) -> u64 {
    let age = inputs.last_restart_age;
    age.map_or(0, |age| inputs.seen_since(since).saturating_sub(age))
}

fn progress(gates: GateResults, waits: Option<String>, has_successor: bool) -> Progress {
    let mut message = waits.unwrap_or_else(|| match gates.remaining {
        0 => format!("bake time over; {}", gates.unmet.join("; ")),
        rest => format!("baking {} more", rough_duration(rest)),
    });
    if has_successor {
        message += "; newer content waits for this, for `abort` or for `promote --force`";
    }
    Progress {
        message,
        awaits_gate: gates.awaits_gate(),
        gates_due: gates.due,
        recheck_after: Some(gates.recheck_after),
        ..Progress::default()
    }
}

fn set_start(head: &Head, baking_since: Option<Timestamp>) -> Action {
    Action::UpdateRollout(Box::new(RolloutState {
        baking_since,
        ..head.rollout_state.clone()
    }))
}
