//! `spec.rollout.bakeTime`: observes a published revision, with every strategy, and restores the
//! last good content if it fails (docs/adr/054-bake-after-publication.md).

use jiff::Timestamp;
use quorate_crds::{Rollout, RolloutState, Span, Strategy, head::Head};

use super::{
    Action, BlockReason, Decision, DecisionInput, NoOpReason,
    blame::{reject, roll_back},
    health, protection,
    rollout::{
        MAX_CLOCK_SKEW, Progress, RolloutInputs,
        gates::{Bake, GateResults},
        immediate::excess_rejections,
        inputs::rough_duration,
    },
    rollout_of, second_try,
};
use crate::store::{Availability, ObservedWorkload, PublishedHead};

/// How long a published revision bakes. A Canary whose pods are all pinned cannot bake in its
/// steps, so it does after its restarts.
pub(super) fn time(rollout: &Rollout, inputs: &RolloutInputs) -> Option<Span> {
    let of_steps = rollout.steps.iter().filter_map(|step| step.bake_time).max();
    let is_gated = inputs.is_for_restarts() && !rollout.gates.is_empty();
    let at_least = is_gated.then_some(of_steps.unwrap_or(Span::of_seconds(1)));
    rollout.bake_time.or(at_least)
}

/// Decides on a head that bakes. Returns `None` if it does not, or if new content replaces it at
/// once. A candidate waits: gates could not tell its faults from those of the head.
pub(super) fn decide(context: &DecisionInput<'_>, published: &PublishedHead) -> Option<Decision> {
    let (head, inputs, rollout) = (&published.head, context.inputs, rollout_of(context.spec));
    let since = head.rollout_state.baking_since?;
    let has_successor = match context.desired {
        Ok(desired) if !desired.is_known_as(&head.hash, head.inputs.as_ref()) => true,
        Ok(desired) if !desired.is_explained_by(published) => {
            return Some(Action::UpdateProvenance(desired.clone()).into());
        }
        _ => false,
    };
    if has_successor && rollout.strategy == Strategy::Immediate {
        return None;
    }
    let is_promoted = inputs.control.force_promote == Some(head.revision);
    // No pod is going to try it now. It stays unproven, and is judged when one does.
    let is_untried = inputs.is_held
        || inputs
            .workload
            .as_ref()
            .is_some_and(|of| of.state.is_scaled_to_zero);
    let Some(time) = time(&rollout, inputs).filter(|_| !is_promoted && !is_untried) else {
        return Some(set_start(head, None).into());
    };
    if since.as_second() > inputs.now.as_second() + MAX_CLOCK_SKEW {
        return Some(set_start(head, Some(inputs.now)).into());
    }
    let mut readers = health::readers(head, inputs);
    readers.extend(health::started(head, inputs));
    let time = Span::of_seconds(health::bake_time(&rollout, Some(time), &readers));
    let finding = health::of_head(&rollout, head, inputs);
    let pods = finding.witnesses(&readers.iter().map(|one| one.pod).collect::<Vec<_>>());
    let (seconds, waits) = match &inputs.workload {
        Some(workload) => of_workload(workload, (head, since), time, inputs),
        None => (
            seconds_of_restarts(since, inputs) + time.seconds(),
            (inputs.last_restart_age == Some(0))
                .then(|| "the bake time begins when all workloads have restarted".to_owned()),
        ),
    };
    let bake = Bake {
        since,
        seconds,
        pods: &pods,
    };
    let mut gates = bake.evaluate(&rollout.gates, inputs);
    // What a gate says before the first new pod runs, it says of the old content.
    if inputs.workload.is_some() && protection::seconds_tried(head, inputs).is_none() {
        gates.due.clear();
    }
    let mut kept = None;
    if let Some(gate) = rollout.health_gate() {
        let of_others = gates.failure.clone();
        finding.amend(gate, &mut gates);
        if second_try::excuses(head, &finding) && gates.failure != of_others {
            kept = std::mem::replace(&mut gates.failure, of_others);
            gates.has_unready_pods = false;
        }
    }
    let failure = failure(&rollout, head, (&bake, &gates), inputs);
    let rollback = roll_back(context, head).or_else(|| Some(reject(context, head, failure?)));
    let kept = kept.map(|how| {
        let why = "it stays, since the last good content has failed too: look for another cause";
        Action::Block(BlockReason::Kept(format!("{how}; {why}")))
    });
    let action = match rollback.or(kept) {
        // There is nothing to restore, so only the new content can help. The head keeps baking, and
        // so never counts as good.
        Some(Action::Block(_)) if has_successor => return None,
        Some(action) => action,
        None if gates.remaining > 0 || !gates.unmet.is_empty() => {
            Action::NoOp(NoOpReason::Progressing)
        }
        None if inputs.relisted => set_start(head, None),
        None => Action::Relist,
    };
    Some(Decision {
        action,
        progress: Some(progress(gates, waits, has_successor)),
        problems: context.desired.as_ref().err().cloned(),
    })
}

/// The length of the bake time of a protected workload, and what it waits for. It ends when the
/// first new pod has been ready for `time`, and the workload has replaced all others.
fn of_workload(
    workload: &ObservedWorkload,
    (head, since): (&Head, Timestamp),
    time: Span,
    inputs: &RolloutInputs,
) -> (u64, Option<String>) {
    let (passed, tried) = (
        inputs.seconds_since(since),
        protection::seconds_tried(head, inputs),
    );
    let end = (passed + time.seconds()).saturating_sub(tried.unwrap_or_default());
    let has_content = inputs
        .staying_pinned()
        .any(|pod| pod.is_current && pod.has(head));
    let name = &workload.reference;
    let waits = match (workload.state.availability, tried) {
        (Availability::Paused, _) => format!("{name} replaces no pod until a person does"),
        (_, None) => format!("waiting for a pod of {name} to become ready with it"),
        (Availability::Available, _) if has_content => return (end, None),
        _ if end > passed => return (end, None),
        _ => format!("waiting for {name} to replace its other pods"),
    };
    (end.max(passed + 1), Some(waits))
}

/// How long the restarts have taken so far. Gates watch them too, and the bake time follows.
fn seconds_of_restarts(since: Timestamp, inputs: &RolloutInputs) -> u64 {
    let age = inputs.last_restart_age;
    age.map_or(0, |age| inputs.seconds_since(since).saturating_sub(age))
}

fn failure(
    rollout: &Rollout,
    head: &Head,
    (bake, gates): (&Bake<'_>, &GateResults),
    inputs: &RolloutInputs,
) -> Option<String> {
    if inputs.control.abort == Some(head.revision) {
        return Some("aborted by a user".into());
    }
    let rejected = excess_rejections(rollout, head, inputs);
    // Other gates end by their failure limit. A deadline would blame them for an absent operator.
    let deadline = rollout.progress_deadline();
    let is_late = gates.has_unready_pods
        && inputs.seconds_since(bake.since) >= bake.seconds + deadline.seconds();
    let late =
        is_late.then(|| format!("{deadline} after the bake time: {}", gates.unmet.join("; ")));
    rejected.or_else(|| gates.failure.clone()).or(late)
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
