//! Says what a Helm release that waits for a protected workload is told.
//!
//! Helm answers only for what its release has brought. A change that somebody else has made, or an
//! outage, must not fail the deploy that may be the cure.

use quorate_crds::{ChangeOutcome, RestartState, WorkloadChange, WorkloadKind};

use super::Facts;
use crate::{
    decide::{ApplyOutcome, BlockReason, delivery::halt},
    observed::{Answer, Tool},
    status::{
        ConditionSet, LackingSource,
        account::{About, Reading},
    },
};

/// For how many seconds the first pod of a template is awaited. Pods without copies never show
/// their content.
const FIRST_POD: u64 = 60;

/// `newest` is the last change of the workload.
pub(super) fn answer(
    facts: &Facts<'_>,
    reading: &Reading,
    newest: Option<&WorkloadChange>,
    conditions: &ConditionSet,
) -> Option<Answer> {
    let (workload, own) = (facts.workload, facts.findings.awaiting_release.as_ref()?);
    let lacking = || facts.lacking().filter(|of| own.contains(&of.source));
    let waits_by_itself =
        |of: &LackingSource| of.hold.as_ref().is_some_and(|hold| !hold.is_lasting());
    let is_newest_own = newest.is_some_and(|change| {
        let is_changed = |name: String| change.sources.iter().any(|source| source.name == name);
        change.outcome != ChangeOutcome::First
            && own.iter().map(ToString::to_string).any(is_changed)
    });
    // Somebody else's edit may have joined the trial of the release's change.
    let was_waiting = workload.state.marks.signal.is_some();
    let is_concerned = is_newest_own || was_waiting;

    // Only the run after a publication knows which changes the pods lack, and only the first pod of
    // a template shows which content that template has brought.
    let awaits_first_pod = facts.replaces_pods()
        && workload.current().is_none_or(|of| of.content.is_none())
        && facts.inputs.seconds_since(workload.template_seen_at) < FIRST_POD
        && !facts.findings.is_template_refused;
    if awaits_first_pod || matches!(facts.outcome, ApplyOutcome::Published { .. }) {
        return (is_concerned || lacking().next().is_some()).then_some(Answer::Wait);
    }

    // A halt leaves the first pods time to recover, before the release counts as failed.
    let failure = halt::failure(facts.head, facts.inputs);
    let may_recover = workload.can_halt() && failure.is_some_and(|of| of.told_at.is_none());
    let has_failed_trial = reading.about == About::Current
        && matches!(
            facts.outcome,
            ApplyOutcome::Blocked(BlockReason::Kept(_) | BlockReason::NoGoodRevision(_))
        );
    let is_stuck = lacking().any(|of| !waits_by_itself(of));
    if conditions.stalled && (is_stuck || has_failed_trial) && !may_recover {
        return Some(Answer::Fail);
    }

    let is_restarting = facts.restart.is_some_and(|restart| {
        matches!(
            restart.state,
            RestartState::Pending | RestartState::Restarting
        )
    });
    let is_on_its_way =
        lacking().next().is_some() || (is_concerned && (facts.is_baking() || is_restarting));
    (is_on_its_way && facts.replaces_pods()).then_some(Answer::Wait)
}

/// Says so if Helm or Flux has reported success for a change that was then rolled
/// back.
pub(super) fn missed_rollback(facts: &Facts<'_>, reading: &Reading) -> Option<String> {
    let writes = (facts.lacking()).filter_map(|of| facts.findings.writes.get(&of.source));
    let by_helm = writes.filter(|write| matches!(write.tool, Tool::Helm | Tool::Flux));
    let write = by_helm.max_by_key(|write| write.at)?;
    let revision = (facts.helm_history.iter()).rfind(|revision| revision.began <= write.at)?;
    if reading.about != About::Rejected || !revision.has_succeeded {
        return None;
    }
    let mut note = if write.tool == Tool::Flux {
        "Flux has reported success for this change, because it did not wait for the trial. It \
         waits from the next upgrade on if the HelmRelease has \
         `spec.upgrade.serverSideApply: enabled`, and neither `waitStrategy` nor `disableWait`"
            .to_owned()
    } else {
        format!(
            "Helm has reported success for this change, because it did not wait for the trial. \
             Helm 4 does so with `--wait --server-side=true`, and after Helm 3 you can run {}",
            facts.inputs.command("watch")
        )
    };
    if facts.workload.reference.kind == WorkloadKind::StatefulSet {
        let protect = facts.inputs.command("protect");
        note +=
            &format!(". Before Kubernetes 1.37, add the config that {protect} prints to the chart");
    }
    Some(note)
}
