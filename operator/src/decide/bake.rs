//! `spec.rollout.bakeTime`: observes a published revision, with every strategy, and restores the
//! last good content if it fails (docs/adr/054-bake-after-publication.md).

use jiff::Timestamp;
use quorate_crds::{Rollout, RolloutState, Span, Strategy, head::Head};

use super::{
    Action, Decision, DecisionInput, NoOpReason, health, reject, roll_back,
    rollout::{
        MAX_CLOCK_SKEW, Progress, RolloutInputs,
        gates::{Bake, GateResults},
        immediate::excess_rejections,
        inputs::rough_duration,
    },
    rollout_of,
};
use crate::store::PublishedHead;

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
    let Some(time) = rollout.bake_time.filter(|_| !is_promoted) else {
        return Some(set_start(head, None).into());
    };
    if since.as_second() > inputs.now.as_second() + MAX_CLOCK_SKEW {
        return Some(set_start(head, Some(inputs.now)).into());
    }
    let readers = health::readers(head, inputs);
    let time = Span::of_seconds(health::bake_time(&rollout, Some(time), &readers));
    let finding = health::of_head(&rollout, head, inputs);
    let pods = finding.witnesses(&readers.iter().map(|one| one.pod).collect::<Vec<_>>());
    let bake = Bake {
        since,
        seconds: seconds_of_restarts(since, inputs) + time.seconds(),
        pods: &pods,
    };
    let mut gates = bake.evaluate(&rollout.gates, inputs);
    if let Some(gate) = rollout.health_gate() {
        finding.amend(gate, &mut gates);
    }
    let failure = failure(&rollout, head, (&bake, &gates), inputs);
    let rollback = roll_back(context, head).or_else(|| Some(reject(context, head, failure?)));
    let action = match rollback {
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
        progress: Some(progress(gates, inputs, has_successor)),
        problems: context.desired.as_ref().err().cloned(),
    })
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

fn progress(gates: GateResults, inputs: &RolloutInputs, has_successor: bool) -> Progress {
    let mut message = match gates.remaining {
        _ if inputs.last_restart_age == Some(0) => {
            "the bake time begins when all workloads have restarted".to_owned()
        }
        0 => format!("bake time over; {}", gates.unmet.join("; ")),
        rest => format!("baking {} more", rough_duration(rest)),
    };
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
